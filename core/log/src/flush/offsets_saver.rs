//! Saves the next queue offsets of a store without consume queues as its log grows. Recovery then
//! reads only the end of the log, and knows the queue offsets of damaged records.
//!
//! They are taken before a sync or a checkpoint, and written when the log is durable that far. The
//! file gets no sync of its own, because no message depends on it.

use std::path::PathBuf;
use std::sync::Arc;

use crate::commit_log::next_offsets::NextOffsets;
use crate::commit_log::{BetweenAppends, TopicTable};
use crate::files::mapped::MappedFileQueue;

/// With very many queues, the log must grow by so many times the size of the file.
const LOG_BYTES_PER_SAVED_BYTE: u64 = 128;
/// Up to this size, the file follows each checkpoint. It fits into one page.
const SMALL_BYTES: u64 = 4000;

#[derive(Debug)]
pub(crate) struct OffsetsSaver {
    pub store_path: PathBuf,
    pub topics: Arc<TopicTable>,
    pub(crate) between_appends: BetweenAppends,
    /// A sync takes the offsets when the log has grown by so many bytes.
    pub(crate) every_bytes: u64,
    /// The position and the size of the offsets that were last saved.
    pub(crate) saved_at: u64,
    pub(crate) saved_bytes: u64,
    /// The offsets that are taken, but not saved until the log is durable up to their position.
    pub taken: Option<NextOffsets>,
}

impl OffsetsSaver {
    pub(super) fn before_sync(&mut self, log: &MappedFileQueue) {
        self.take_if_grown(log, self.every_bytes.max(self.saved_bytes * LOG_BYTES_PER_SAVED_BYTE));
    }

    pub(super) fn before_checkpoint(&mut self, log: &MappedFileQueue) {
        let is_small = self.saved_bytes <= SMALL_BYTES;
        let distance = if is_small { 1 } else { self.saved_bytes * LOG_BYTES_PER_SAVED_BYTE };
        self.take_if_grown(log, distance);
        self.after_sync(log);
    }

    fn take_if_grown(&mut self, log: &MappedFileQueue, distance: u64) {
        if self.taken.is_none() && log.published() >= self.saved_at + distance {
            self.taken = self.between_appends.try_run(|end| NextOffsets::take(&self.topics, end));
        }
    }

    pub(super) fn after_sync(&mut self, log: &MappedFileQueue) {
        let Some(offsets) = self.taken.take_if(|it| it.position() <= log.durable().get()) else {
            return;
        };
        (self.saved_at, self.saved_bytes) = (offsets.position(), offsets.size_bytes());
        if let Err(error) = offsets.write(&self.store_path, log, |_| Ok(())) {
            tracing::debug!(%error, "a recovery would read the whole log");
        }
    }
}
