//! The files of a directory in memory, and what a power failure leaves of them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::ErrorKind;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::sys::disk::DiskFile;
use crate::tests::scene::Random;

const PAGE: usize = 4096;
const SECTOR: usize = 512;
static ZEROS: [u8; PAGE] = [0; PAGE];

/// The bytes of a file. Pages of zeros are left out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Content {
    length: u64,
    pages: BTreeMap<u64, Vec<u8>>,
}

impl Content {
    pub(super) fn zeros(length: u64) -> Self {
        Self { length, pages: BTreeMap::new() }
    }

    fn of(file: &dyn DiskFile) -> Self {
        let mut content = Self::default();
        content.update(file, 0..u64::MAX);
        content
    }

    /// Reads the length of a file, and the pages that a range touches.
    pub(super) fn update(&mut self, file: &dyn DiskFile, range: Range<u64>) {
        self.length = file.length().unwrap().unwrap();
        let page = PAGE as u64;
        let range = range.start / page * page..range.end.min(self.length).next_multiple_of(page);
        self.pages.retain(|start, _| !range.contains(start));
        for data in file.data_ranges(range.start..range.end.min(self.length)).unwrap() {
            let first = data.start / page * page;
            let mut bytes = vec![0; (data.end.next_multiple_of(page) - first) as usize];
            file.read_full_at(&mut bytes, first).unwrap();
            let pages = (first..).step_by(PAGE).zip(bytes.chunks(PAGE));
            let pages = pages.filter(|(_, bytes)| **bytes != ZEROS);
            self.pages.extend(pages.map(|(start, bytes)| (start, bytes.to_vec())));
        }
    }

    fn page(&self, start: u64) -> &[u8] {
        self.pages.get(&start).map_or(&ZEROS, |page| page)
    }

    /// The content after a power failure: nothing that is new since `synced`, all, the first
    /// sectors, or random pages.
    pub(super) fn after_power_cut(&self, synced: &Self, random: &mut Random) -> Self {
        let starts: BTreeSet<u64> = self.pages.keys().chain(synced.pages.keys()).copied().collect();
        let sectors =
            starts.iter().flat_map(|start| (0..PAGE).step_by(SECTOR).map(|at| (*start, at)));
        let mut new: Vec<_> = sectors.collect();
        new.retain(|&(start, at)| {
            self.page(start)[at..][..SECTOR] != synced.page(start)[at..][..SECTOR]
        });
        match random.below(5) {
            0 => return synced.clone(),
            1 => return self.clone(),
            2 => {
                let lost: Vec<_> = starts.iter().filter(|_| random.below(3) == 0).collect();
                new.retain(|(start, _)| !lost.contains(&start));
            }
            _ => new.truncate(random.below(new.len() as u64 + 1) as usize),
        }
        let mut left = Self { length: self.length, pages: synced.pages.clone() };
        for (start, at) in new {
            let page = left.pages.entry(start).or_insert_with(|| ZEROS.to_vec());
            page[at..][..SECTOR].copy_from_slice(&self.page(start)[at..][..SECTOR]);
        }
        left
    }

    /// Changes only the pages that differ, because a client can have mapped the file.
    fn write(&self, path: &Path, old: Option<&Self>) {
        let file = File::options().write(true).create(true).truncate(false).open(path).unwrap();
        let old = old.map(|old| &old.pages);
        for start in old.iter().flat_map(|it| it.keys()).filter(|it| !self.pages.contains_key(it)) {
            file.write_all_at(&ZEROS, *start).unwrap();
        }
        let is_new = |(start, page): &(&u64, _)| old.is_none_or(|it| it.get(start) != Some(*page));
        for (start, page) in self.pages.iter().filter(is_new) {
            file.write_all_at(page, *start).unwrap();
        }
        file.set_len(self.length).unwrap();
    }
}

/// Directories and files, by their absolute paths.
#[derive(Debug, Clone, Default)]
pub(super) struct Image {
    directories: BTreeSet<PathBuf>,
    pub(super) files: BTreeMap<PathBuf, Content>,
}

impl Image {
    pub(super) fn read(root: &Path) -> Self {
        let mut image = Self::default();
        let mut unread = vec![root.to_owned()];
        while let Some(directory) = unread.pop() {
            for entry in fs::read_dir(&directory).unwrap().map(Result::unwrap) {
                let kind = entry.file_type().unwrap();
                if kind.is_dir() {
                    unread.push(entry.path());
                } else if kind.is_file() {
                    let file = match File::open(entry.path()) {
                        // A thread of the store is saving the job table, because it has grown.
                        Err(error) if error.kind() == ErrorKind::NotFound => {
                            return Self::read(root);
                        }
                        file => file.unwrap(),
                    };
                    image.files.insert(entry.path(), Content::of(&file));
                }
            }
            image.directories.insert(directory);
        }
        image
    }

    /// The same files below another root.
    pub(super) fn moved(self, from: &Path, to: &Path) -> Self {
        let moved = |path: PathBuf| to.join(path.strip_prefix(from).unwrap());
        Self {
            directories: self.directories.into_iter().map(moved).collect(),
            files: self.files.into_iter().map(|(path, content)| (moved(path), content)).collect(),
        }
    }

    /// Changes the directory so that it equals the image.
    pub(super) fn write(&self, root: &Path) {
        let found = Self::read(root);
        for path in found.files.keys().filter(|path| !self.files.contains_key(*path)) {
            fs::remove_file(path).unwrap();
        }
        let extra: Vec<_> = found.directories.difference(&self.directories).collect();
        extra.iter().rev().for_each(|path| fs::remove_dir(path).unwrap());
        for path in self.directories.difference(&found.directories) {
            fs::create_dir(path).unwrap();
        }
        for (path, content) in &self.files {
            if found.files.get(path) != Some(content) {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                content.write(path, found.files.get(path));
            }
        }
    }
}

/// Random numbers for one file or directory, which do not depend on the other files.
pub(super) fn random_for(luck: u8, name: impl Hash) -> Random {
    let mut hasher = DefaultHasher::new();
    (luck, name).hash(&mut hasher);
    Random::new(hasher.finish())
}
