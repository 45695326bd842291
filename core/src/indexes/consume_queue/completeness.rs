//! From where on queues and key index have each record that was dispatched. The writer learns this
//! while it dispatches, and other processes from its checkpoint.

use std::sync::atomic::{AtomicU64, Ordering};

use cairnlog_log::internals::CompleteFrom;

#[derive(Debug, Default)]
pub(crate) struct Completeness {
    queues: AtomicU64,
    index: AtomicU64,
}

impl Completeness {
    pub(crate) fn get(&self) -> CompleteFrom {
        CompleteFrom {
            queues: self.queues.load(Ordering::Acquire),
            index: self.index.load(Ordering::Acquire),
        }
    }

    /// Records that the queues can lack a record before this border.
    pub(crate) fn mark_queues_lack(&self, end: u64) {
        self.queues.fetch_max(end, Ordering::Release);
    }

    /// Records that the key index can lack a record before this border.
    pub(crate) fn mark_index_lacks(&self, end: u64) {
        self.index.fetch_max(end, Ordering::Release);
    }
}
