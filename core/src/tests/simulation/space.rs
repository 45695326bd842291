//! The space of a disk that can be completely full. A file has all its pages up to the last one
//! that was allocated or written.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const PAGE_BYTES: u64 = 4096;

#[derive(Debug, Default)]
pub(super) struct Space {
    /// `None` without a limit.
    pub(super) free_bytes: Option<u64>,
    /// The bytes of the files that have grown since the disk was made.
    used: BTreeMap<PathBuf, u64>,
}

impl Space {
    fn used_by(&self, path: &Path) -> u64 {
        let of_older_file = || path.metadata().map_or(0, |file| file.blocks() * 512);
        self.used.get(path).copied().unwrap_or_else(of_older_file)
    }

    /// Gives a file the space up to an offset.
    pub(super) fn grow(&mut self, path: &Path, end: u64) -> io::Result<()> {
        let used = self.used_by(path);
        let end = end.next_multiple_of(PAGE_BYTES);
        if let Some(free) = &mut self.free_bytes {
            let left = free.checked_sub(end.saturating_sub(used));
            *free = left.ok_or_else(|| io::Error::from_raw_os_error(libc::ENOSPC))?;
        }
        self.used.insert(path.to_owned(), used.max(end));
        Ok(())
    }

    /// Call this before a file is removed or replaced.
    pub(super) fn free(&mut self, path: &Path) {
        self.free_bytes = self.free_bytes.map(|free| free + self.used_by(path));
        self.used.remove(path);
    }

    /// Call this before a file is renamed.
    pub(super) fn rename(&mut self, from: &Path, to: &Path) {
        self.free(to);
        if let Some(used) = self.used.remove(from) {
            self.used.insert(to.to_owned(), used);
        }
    }
}
