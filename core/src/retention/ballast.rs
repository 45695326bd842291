//! Disk space that is held back for retention and for closing.
//!
//! Before retention can delete a file, it must copy the unfinished jobs out of it. On a disk that
//! is completely full, one such job would keep all finished files for ever.

use std::io;
use std::path::PathBuf;

use crate::files::mapped::MappedFileQueue;
use crate::log::writer::Writer;
use crate::sys::disk::{Disk, IfExists};
use crate::types::names::BALLAST_FILE;

/// The most bytes that are held back for copies.
const MAX_COPY_BYTES: u64 = 16 << 20;
/// What is held back for the state files and queues that copies need.
const STATE_BYTES: u64 = 256 << 10;
/// A log with fewer files has little to free.
const LEAST_FILES: u64 = 3;
/// The ballast takes at most one of so many parts of the free space.
const PARTS_OF_FREE: u64 = 4;

#[derive(Debug)]
pub(super) struct Ballast {
    path: PathBuf,
    /// Whether the file has its space. `None` if it is not known whether there is one.
    is_held: Option<bool>,
}

impl Ballast {
    pub(super) fn new(writer: &Writer) -> Self {
        Self { path: writer.disk_limit.store_path.join(BALLAST_FILE), is_held: None }
    }

    /// Takes the space when the log has grown, and gives it back when the log has shrunk.
    pub(super) fn adjust(&mut self, log: &MappedFileQueue) {
        let (disk, file_bytes) = (log.disk(), log.file_size_bytes());
        let files = (log.published() - log.min_offset()).div_ceil(file_bytes);
        if files <= 1 {
            self.release(disk);
        } else if files >= LEAST_FILES && self.is_held != Some(true) {
            match self.allocate(disk, file_bytes.min(MAX_COPY_BYTES) + STATE_BYTES) {
                Ok(is_held) => self.is_held = Some(is_held),
                Err(error) => {
                    tracing::debug!(%error, "no space is held back for retention");
                    self.is_held = None;
                }
            }
        }
    }

    /// Returns false if the disk has too little room.
    fn allocate(&self, disk: &dyn Disk, bytes: u64) -> io::Result<bool> {
        if disk.find(&self.path)?.is_some_and(|file| file.allocated_bytes >= bytes) {
            return Ok(true);
        }
        disk.remove(&self.path).if_exists()?;
        if self.available_bytes(disk)? < PARTS_OF_FREE * bytes {
            return Ok(false);
        }
        disk.create(&self.path, bytes)?.allocate(0, bytes).map(|()| true)
    }

    fn available_bytes(&self, disk: &dyn Disk) -> io::Result<u64> {
        Ok(disk.usage(self.path.parent().unwrap_or(&self.path))?.available_bytes)
    }

    /// Frees the space if queues and state files may have no room.
    pub(super) fn release_if_full(&mut self, disk: &dyn Disk) {
        if self.available_bytes(disk).is_ok_and(|bytes| bytes < STATE_BYTES) {
            self.release(disk);
        }
    }

    /// Frees the space. Returns whether there was any.
    pub(super) fn release(&mut self, disk: &dyn Disk) -> bool {
        self.is_held.replace(false) != Some(false) && disk.remove(&self.path).is_ok()
    }
}
