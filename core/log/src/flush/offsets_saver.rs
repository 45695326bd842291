//! Saves the next queue offsets of a store without consume queues as its log grows, so that
//! recovery reads only the end. They are taken before a sync, and written when that has succeeded.
//! The file gets no sync of its own, because no message depends on it.

use std::path::PathBuf;
use std::sync::Arc;

use crate::commit_log::next_offsets::NextOffsets;
use crate::commit_log::{BetweenAppends, TopicTable};
use crate::files::mapped::MappedFileQueue;

const TARGET: &str = "cairnlog::log::commit_log::next_offsets";

/// With very many queues, the log must grow by so many times the size of the file.
const LOG_BYTES_PER_SAVED_BYTE: u64 = 128;

#[derive(Debug)]
pub(crate) struct OffsetsSaver {
    pub store_path: PathBuf,
    pub topics: Arc<TopicTable>,
    pub(crate) between_appends: BetweenAppends,
    pub(crate) every_bytes: u64,
    /// The end of the log from which on the offsets are taken again.
    pub(crate) due_at: u64,
    /// They wait until the log is durable up to their position.
    pub taken: Option<NextOffsets>,
}

impl OffsetsSaver {
    pub(super) fn before_sync(&mut self, log: &MappedFileQueue) {
        if self.taken.is_none() && log.published() >= self.due_at {
            self.taken = self.between_appends.try_run(|end| NextOffsets::take(&self.topics, end));
        }
    }

    pub(super) fn after_sync(&mut self, log: &MappedFileQueue) {
        let Some(offsets) = self.taken.take_if(|it| it.position() <= log.durable().get()) else {
            return;
        };
        let distance = self.every_bytes.max(offsets.size_bytes() * LOG_BYTES_PER_SAVED_BYTE);
        self.due_at = offsets.position() + distance;
        if let Err(error) = offsets.write(&self.store_path, log, |_| Ok(())) {
            tracing::debug!(target: TARGET, %error, "a recovery would read the whole log");
        }
    }
}
