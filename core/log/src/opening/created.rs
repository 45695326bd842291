//! The files and directories that `open` creates. If it fails, it removes them again.

use std::path::{Path, PathBuf};

use crate::files::mapped::start_of;
use crate::sys::disk::Disk;

/// Files that `open` creates in the directory of a new store.
const FILES: [&str; 6] = ["abort", "abort.tmp", "checkpoint", "metrics", "topicqueuetable", "lock"];

#[derive(Debug, Default)]
pub(super) struct CreatedPaths {
    /// Whether there was no store and no log before.
    pub(super) is_new: bool,
    /// The directories that `open` created, parents first.
    pub(super) directories: Vec<PathBuf>,
}

impl CreatedPaths {
    /// Removes the directories that `open` created and, if the store was new, its files. Call this
    /// only while the store is locked: then no other process can have created these files. Leaves
    /// everything that cannot be removed.
    pub(super) fn remove(&self, disk: &dyn Disk, store_path: &Path, log_paths: &[PathBuf]) {
        if self.is_new {
            for directory in log_paths.iter().filter(|path| self.directories.contains(path)) {
                let files = disk.list(directory).unwrap_or_default();
                for file in files.iter().filter(|file| start_of(&file.name).is_some()) {
                    let _ = disk.remove(&directory.join(&file.name));
                }
            }
            for name in FILES {
                let _ = disk.remove(&store_path.join(name));
            }
        }
        self.remove_directories();
    }

    /// Removes the created directories that are empty.
    pub(super) fn remove_directories(&self) {
        for directory in self.directories.iter().rev() {
            let _ = std::fs::remove_dir(directory);
        }
    }
}
