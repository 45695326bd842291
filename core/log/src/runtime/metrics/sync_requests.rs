//! Lets a reader in another process ask the writer for a sync, with only the right to read.
//!
//! A reader that follows the log holds a read lock on one byte of the file `metrics`. The number of
//! that byte is the physical offset up to which it has last wanted the log, at first 0. So a sync
//! ends each request that it covers, even if its reader is stopped. The writer only tests the
//! locks.

use std::io;
use std::ops::Range;
use std::path::Path;

use super::recorder::METRICS_FILE;
use crate::sys::{FileLock, LAST_BYTE, is_other_byte_locked};

/// Asks for the log to be durable up to a physical offset, until the lock is dropped.
pub(crate) fn request_sync(store_path: &Path, end: u64) -> io::Result<FileLock> {
    FileLock::shared_byte(&store_path.join(METRICS_FILE), end)
}

/// Whether a reader follows the log, and so may ask at any time.
pub(crate) fn is_followed(store_path: &Path) -> bool {
    is_other_byte_locked(&store_path.join(METRICS_FILE), 0..LAST_BYTE, &[])
}

/// Whether a reader has asked for some of these physical offsets.
pub(crate) fn is_sync_requested(store_path: &Path, unsynced: Range<u64>) -> bool {
    is_other_byte_locked(&store_path.join(METRICS_FILE), unsynced.start + 1..unsynced.end + 1, &[])
}
