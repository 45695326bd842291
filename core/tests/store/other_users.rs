//! What users outside the owner and the group of a store's directory may do with its files.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cairnlog::{DamagePolicy, Message, QueueOffset, Store, StoreOptions, backup};

use crate::common::{LONG, patient_options};

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 65_536;
    options.consume_queue_file_size_bytes = 2000;
    options.max_hash_slot_num = 100;
    options.max_index_num = 100;
    options.shared = true;
    options.damage_policy = DamagePolicy::Truncate;
    options
}

fn existing(path: PathBuf, mode: u32) -> PathBuf {
    fs::create_dir(&path).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
    path
}

fn chmod(arguments: &[&str], path: &Path) {
    assert!(Command::new("chmod").args(arguments).arg(path).status().unwrap().success());
}

/// Makes the store create files of each kind, and leaves it open.
fn fill(path: &Path, options: &StoreOptions, topic: &str) -> Store {
    let store = Store::open(path, options).unwrap();
    for _ in 0..9 {
        store.append(&Message::new(topic, &[1; 20_000]).keys(&["Ada"])).unwrap();
    }
    store.append(&Message::new(topic, b"later").delay(Duration::from_hours(1))).unwrap();
    store.wait_dispatched(store.max_offset(), LONG).unwrap();
    store.commit_offset("billing", topic, 0, QueueOffset::new(1)).unwrap();
    store
}

/// The modes of everything below a directory.
fn modes(directory: &Path) -> BTreeMap<PathBuf, u32> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        found.insert(path.clone(), path.metadata().unwrap().permissions().mode() & 0o777);
        if path.is_dir() {
            found.extend(modes(&path));
        }
    }
    found
}

/// Checks these `bits` of each mode below a directory.
#[track_caller]
fn assert_all(directory: &Path, bits: u32, expected: u32) {
    let found = modes(directory);
    assert!(!found.is_empty());
    for (path, mode) in found {
        assert_eq!(mode & bits, expected, "{}: {mode:o}", path.display());
    }
}

#[test]
fn a_new_store_is_closed_to_them_but_not_to_the_group() {
    for mode in [0o755, 0o775, 0o777] {
        let directory = tempfile::tempdir().unwrap();
        let path = existing(directory.path().join("store"), mode);
        let store = fill(&path, &options(), "orders");
        assert_eq!(path.join("socket").metadata().unwrap().permissions().mode() & 0o007, 0);
        let end = store.max_offset().get();
        store.close().unwrap();
        let last = path.join(format!("commitlog/{:020}", end - end % 65_536));
        let last = fs::File::options().write(true).open(last).unwrap();
        last.write_all_at(b"the rest of a message", end % 65_536).unwrap();
        // A store decides by its lock file if it has lost its checkpoint.
        fs::remove_file(path.join("checkpoint")).unwrap();
        fill(&path, &options(), "mails").close().unwrap();
        for name in ["index", "blockindex", "jobtable", "lost+found", "config/consumerOffset.json"]
        {
            assert!(path.join(name).exists(), "{name}");
        }
        assert_all(&path, 0o067, mode & 0o060);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, mode);
    }
}

#[test]
fn further_directories_follow_the_store() {
    let directory = tempfile::tempdir().unwrap();
    let [path, log] = ["store", "log"].map(|name| existing(directory.path().join(name), 0o755));
    let queues = existing(path.join("consumequeue"), 0o755);
    let mut options = options();
    options.commit_log_paths = vec![log.clone()];
    fill(&path, &options, "orders").close().unwrap();
    assert_all(&log, 0o007, 0);
    assert_all(&queues, 0o007, 0);
    chmod(&["-R", "o+rX"], directory.path());
    fill(&path, &options, "mails").close().unwrap();
    assert_all(directory.path(), 0o006, 0o004);
}

#[test]
fn chmod_holds_for_new_files() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    Store::open(&path, &options()).unwrap().close().unwrap();
    for (change, topic, of_others) in [("o+rX", "orders", 0o004), ("o-rwx", "mails", 0)] {
        chmod(&["-R", change], &path);
        // systemd gives its directories this mode at each start.
        chmod(&["755"], &path);
        fs::remove_file(path.join("lock")).unwrap();
        fill(&path, &options(), topic).close().unwrap();
        assert_all(&path, 0o006, of_others);
    }
}

#[test]
fn a_backup_is_closed_to_them_until_it_is_opened_up_itself() {
    let directory = tempfile::tempdir().unwrap();
    let path = existing(directory.path().join("store"), 0o755);
    let named = |name| directory.path().join(name);
    fill(&path, &options(), "orders").close().unwrap();
    chmod(&["-R", "o+rX"], &path);
    let restored = existing(named("restored"), 0o755);
    for copy in [named("new"), existing(named("existing"), 0o755)] {
        backup(&path, &copy, &options()).unwrap();
        fill(&path, &options(), "mails").close().unwrap();
        backup(&path, &copy, &options()).unwrap();
        assert_all(&copy, 0o006, 0);
        chmod(&["-R", "o+rX"], &copy);
        fill(&path, &options(), "mails").close().unwrap();
        backup(&path, &copy, &options()).unwrap();
        assert_all(&copy, 0o006, 0o004);
    }
    backup(named("existing"), &restored, &options()).unwrap();
    assert_all(&restored, 0o006, 0);
}
