//! The parts of the log whose keys a reader does not find in the key index.
//!
//! The index lacks the newest messages while the store is in use, after a crash, and after the
//! store was open without an index. It lacks more if its files were removed or damaged.
//!
//! A reader need not know the newest state of the index. The entries that it has seen stay as
//! they are, and the log has the keys of all later records. So it looks at the files only once a
//! second, and when the log has grown much.

use std::ops::Range;

use cairnlog_log::internals::{LastRefresh, Notes, ScanEnd, WalkStart, read_checkpoint};

use super::WatchedStore;
use crate::delivery::dispatch::{index_start, lost_keys};
use crate::indexes::index::Index;
use crate::runtime::error::Result;

/// A look at the files takes about as long as reading so many bytes of the log.
const MAX_GROWTH_BYTES: u64 = 64 << 10;

/// The parts of the log whose keys may not be in the index.
#[derive(Debug, Clone, Default)]
pub(super) struct Unindexed {
    /// The parts whose index files are gone.
    pub(super) lost: Vec<Range<u64>>,
    /// The part after the end of the index. It reaches from a border to the end of the log.
    pub(super) tail: Range<u64>,
    /// Those of the checkpoint that was read with the index.
    pub(super) notes: Option<Notes>,
}

/// The last look at the index files, and its result.
#[derive(Debug, Default)]
pub(super) struct IndexLook {
    last: LastRefresh,
    unindexed: Unindexed,
}

impl WatchedStore {
    /// The parts of the log, as far as it is known, for which a query of the index is not enough.
    pub(super) fn unindexed(&self, index: &Index) -> Result<Unindexed> {
        let mut look = self.index_look.lock();
        let log_min = self.log.min_offset();
        let growth = self.log.committed().get().saturating_sub(look.unindexed.tail.end);
        if look.last.is_old(log_min) || growth > MAX_GROWTH_BYTES {
            // After an error, the index may differ from the last result.
            *look = IndexLook::default();
            let unindexed = self.find_unindexed(index)?;
            *look = IndexLook { last: LastRefresh::now(log_min), unindexed };
        }
        let Unindexed { lost, tail, notes } = &look.unindexed;
        Ok(Unindexed {
            lost: lost.clone(),
            tail: tail.start..self.log.committed().get(),
            notes: *notes,
        })
    }

    /// Lets the next [`WatchedStore::unindexed`] open the index files again.
    pub(super) fn forget_index(&self, index: &Index) {
        *self.index_look.lock() = IndexLook::default();
        index.close_readers();
    }

    fn find_unindexed(&self, index: &Index) -> Result<Unindexed> {
        // Read these before the log and the index, which then have everything that they say.
        let notes = read_checkpoint(self.log.disk(), &self.store_path)?.and_then(|it| it.notes);
        let dispatched = self.dispatched();
        self.update_end();
        index.refresh()?;
        let log = &self.log;
        let end = log.committed().get();
        let index_end = index.end_offset().unwrap_or(0);
        // Each is a position with the last record before it that has a key.
        let shown = dispatched.indexed_to(index_end).map(|position| (position, index_end));
        let recorded = notes.map(|notes| (notes.dispatched_offset, notes.index_end));
        let mut start = index_end.max(log.min_offset());
        for (position, last_with_key) in shown.into_iter().chain(recorded) {
            if start < position && position <= end {
                let queues = WalkStart { position, timestamp_ms: 0 };
                start = start.max(index_start(index, log, last_with_key, queues)?);
            }
        }
        // The checkpoint does not vouch for the keys of the files that retention has removed.
        let vouching = |notes: Notes| {
            if self.has_removed_files() { Notes { dispatched_offset: 0, ..notes } } else { notes }
        };
        let lost = lost_keys(index, log, notes.map(vouching))?;
        // The index of a copy can be ahead of its log. Other records will get these offsets.
        Ok(Unindexed { lost, tail: start.min(end)..end, notes })
    }

    /// Whether this process still reads a log file that the store has removed. Call this after a
    /// look at the index, because retention removes its files after those of the log.
    fn has_removed_files(&self) -> bool {
        let oldest = self.log.find(self.log.min_offset());
        oldest.is_some_and(|file| !matches!(self.log.disk().find(file.path()), Ok(Some(_))))
    }
}
