//! A file that only holds disk space back, for the day when the disk is completely full.

use std::io;
use std::path::Path;

use crate::sys::disk::{Access, Disk, IfExists};
use crate::types::names::BALLAST_FILE;

/// The room that a store needs for state files, queues, and the records of an operator.
pub(crate) const STATE_BYTES: u64 = 256 << 10;
/// The ballast grows only to one of so many parts of the free space.
const PARTS_OF_FREE: u64 = 4;

/// The ballast of the store in a directory.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ballast<'a>(pub(crate) &'a dyn Disk, pub(crate) &'a Path);

impl Ballast<'_> {
    /// 0 if there is none.
    pub(crate) fn bytes(self) -> u64 {
        self.0.find(&self.1.join(BALLAST_FILE)).ok().flatten().map_or(0, |file| file.size_bytes)
    }

    /// Gives it a size, unless the disk has too little room for that.
    pub(super) fn resize(self, bytes: u64) -> io::Result<()> {
        let Self(disk, store) = self;
        let path = self.1.join(BALLAST_FILE);
        let file = match disk.find(&path)?.filter(|file| file.size_bytes == bytes) {
            Some(file) if file.allocated_bytes >= bytes => return Ok(()),
            _ if disk.usage(store)?.available_bytes < PARTS_OF_FREE * bytes => return Ok(()),
            Some(_) => disk.open(&path, Access::Write)?,
            None => disk.remove(&path).if_exists().and_then(|_| disk.create(&path, bytes))?,
        };
        file.allocate(0, bytes)
    }

    /// Takes back as much of the space as the disk has, after an opening that has failed.
    pub(crate) fn restore(self, bytes: u64) {
        if self.bytes() >= bytes {
            return;
        }
        let path = self.1.join(BALLAST_FILE);
        let free = self.0.usage(self.1).map_or(0, |usage| usage.available_bytes);
        let bytes = bytes.min(free);
        if bytes > 0
            && let Err(error) = self.0.create(&path, bytes).and_then(|it| it.allocate(0, bytes))
        {
            tracing::debug!(%error, "no space is held back for a full disk");
        }
    }

    /// Frees its space. Returns whether there was any.
    pub(crate) fn release(self) -> bool {
        self.bytes() > 0 && self.0.remove(&self.1.join(BALLAST_FILE)).is_ok()
    }

    /// Whether it exists, and the store has less than [`STATE_BYTES`] beside it.
    pub(crate) fn is_needed(self) -> bool {
        self.bytes() > 0 && self.0.usage(self.1).is_ok_and(|it| it.available_bytes < STATE_BYTES)
    }
}
