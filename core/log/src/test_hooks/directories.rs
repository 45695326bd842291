//! Copies and compares the directories of stores.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::sys::disk::{Access, Disk, IfExists, OsDisk};

/// Copies the content of a directory, and keeps the holes in files. Leaves out sockets, and what an
/// open store removes in the meantime.
pub fn copy_directory(source: &Path, target: &Path) {
    assert!(source.is_dir(), "{} is no directory", source.display());
    copy_if_present(source, target);
}

pub(super) fn copy_if_present(source: &Path, target: &Path) {
    let Some(names) = OsDisk.names(source).if_exists().unwrap() else { return };
    std::fs::create_dir_all(target).unwrap();
    for name in names {
        let path = source.join(&name);
        if path.is_dir() {
            copy_if_present(&path, &target.join(name));
        } else if path.is_file() {
            copy_file(&path, &target.join(name));
        }
    }
}

fn copy_file(source: &Path, target: &Path) {
    let Some(from) = OsDisk.open(source, Access::Read).if_exists().unwrap() else { return };
    let size_bytes = from.length().unwrap().unwrap_or_default();
    let to = OsDisk.create(target, size_bytes).unwrap();
    from.read_data(size_bytes, |part, position| to.write_all_at(part, position)).unwrap();
}

/// Returns all directories (`None`) and files with their bytes, sorted by relative path.
pub fn snapshot(root: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    fn visit(root: &Path, at: &Path, found: &mut BTreeMap<PathBuf, Option<Vec<u8>>>) {
        for entry in std::fs::read_dir(at).unwrap() {
            let path = entry.unwrap().path();
            let relative = path.strip_prefix(root).unwrap().to_path_buf();
            if relative == Path::new("metrics") {
                // An open store counts there what it refuses.
                continue;
            }
            if path.is_dir() {
                found.insert(relative, None);
                visit(root, &path, found);
            } else {
                found.insert(relative, Some(std::fs::read(&path).unwrap()));
            }
        }
    }
    let mut found = BTreeMap::new();
    visit(root, root, &mut found);
    found
}

/// Compares two snapshots of a directory. Panics at the first difference and names it.
#[track_caller]
pub fn assert_unchanged(
    before: &BTreeMap<PathBuf, Option<Vec<u8>>>,
    after: &BTreeMap<PathBuf, Option<Vec<u8>>>,
) {
    let names = |look: &BTreeMap<PathBuf, _>| look.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names(before), names(after));
    for (path, bytes) in before {
        assert!(after[path] == *bytes, "{} changed", path.display());
    }
}
