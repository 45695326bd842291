//! Lets the flush service write after the end of the log, where appends store through the mapping.
//!
//! No distance from the end would be safe by itself: one batch, or one piece of a master's log, can
//! fill the rest of a file before it is published. So such a write holds the append lock.

use std::fmt::Debug;
use std::ops::Range;

use super::append_lock::AppendLock;

/// The part of the log files that has no records yet.
pub(crate) trait FreeSpace: Debug + Send + Sync {
    /// Calls `write` with the free part of a range of physical offsets, which may be empty. No
    /// append runs meanwhile.
    ///
    /// Returns false at once if an append is running, because that may wait long for disk space.
    fn try_write(&self, range: Range<u64>, write: &mut dyn FnMut(Range<u64>)) -> bool;
}

/// The state that the append lock protects.
pub(crate) trait LogEnd: Debug + Send {
    /// The physical offset of the next record. The records before it may not be published yet.
    fn log_end(&self) -> u64;
}

impl<T: LogEnd> FreeSpace for AppendLock<T> {
    fn try_write(&self, range: Range<u64>, write: &mut dyn FnMut(Range<u64>)) -> bool {
        let Some(state) = self.try_lock() else { return false };
        write(range.start.max(state.log_end()).min(range.end)..range.end);
        true
    }
}
