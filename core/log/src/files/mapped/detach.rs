//! Frees the disk space of a removed log file although this process holds messages of it.
//!
//! A job that waits for room to store its outcome holds its file, and the room may have to come
//! from just that file. So the process takes a copy in memory, at the same address.
#![allow(unsafe_code, reason = "replaces a mapping that other threads may be reading")]

use super::MappedFile;
use crate::files::codec::record::{BLANK_BYTES, CrcCheck, Parsed, parse};

/// A larger file is not worth its memory.
const MAX_DETACHED_BYTES: u64 = 64 << 20;

impl MappedFile {
    /// A record of the file begins at `position`.
    pub fn detach_if_removed(&self, position: u64) {
        let is_removed = matches!(self.disk.find(self.path()), Ok(None));
        if !is_removed || self.size_bytes() > MAX_DETACHED_BYTES {
            return;
        }
        let mut is_detached = self.is_detached.lock();
        if std::mem::replace(&mut *is_detached, true) {
            return;
        }
        let Some(blank) = find_blank(self, position) else { return };
        let length = self.index(blank) + BLANK_BYTES as usize;
        // SAFETY: a file that has its blank never changes, and has no record after it.
        if let Err(error) = unsafe { self.region().copy_to_memory(length) } {
            tracing::debug!(%error, "a removed log file keeps its space while a job holds it");
        }
    }
}

/// Follows the records from `position` on. `None` if the file has no blank, or is damaged.
fn find_blank(file: &MappedFile, mut position: u64) -> Option<u64> {
    loop {
        match parse(file.stored_at(position)?, position, CrcCheck::Skip).ok()? {
            Parsed::Record(layout) => position += u64::from(layout.size),
            Parsed::Blank(_) => return Some(position),
        }
    }
}
