//! The end of the log for a tail in the writer or in one of its clients. The tail returns only
//! durable messages, and asks for the sync of the others. Otherwise a saved offset could outlive
//! its messages in a power failure, and would then skip new ones.

use std::sync::Arc;
use std::time::Instant;

use super::readable_log::WrittenBy;
use super::{ReadableLog, TailLimit};
use crate::append::Pending;
use crate::commit_log::ScanEnd;
use crate::flush::store_closed;
use crate::runtime::error::Result;
use crate::types::status::Status;

/// The durable end of a log, for a scan that can ask its writer to move it.
#[derive(Debug, Clone)]
pub struct SyncingEnd {
    log: ReadableLog,
    durable: Arc<dyn ScanEnd>,
}

#[doc(hidden)]
impl ReadableLog {
    /// `None` in a reader, which cannot ask for a sync.
    pub fn syncing_end(&self) -> Option<SyncingEnd> {
        let can_ask = match &self.written_by {
            WrittenBy::ThisProcess(_) => true,
            WrittenBy::OtherProcess(watched) => watched.has_leader(),
        };
        can_ask.then(|| SyncingEnd { log: self.clone(), durable: self.durable_end() })
    }

    /// The [syncing end](Self::syncing_end) where there is one, and else the durable one.
    pub fn durable_end_with_syncs(&self) -> Arc<dyn ScanEnd> {
        self.syncing_end().map_or_else(|| self.durable_end(), |end| Arc::new(end))
    }

    /// Asks for the sync of all that was appended, at the pace that tails share. In a client, the
    /// wait also ends without that sync if the leader is stalled.
    pub fn begin_sync_for_tails(&self) -> Result<Pending> {
        self.check()?;
        match &self.written_by {
            WrittenBy::ThisProcess(appender) => {
                Ok(Pending::of_group(appender.flush.sync.request_for_tails(), None, None))
            }
            WrittenBy::OtherProcess(watched) => {
                watched.leader().ok_or_else(store_closed)?.begin_sync_for_tails()
            }
        }
    }
}

impl SyncingEnd {
    /// See [`ReadableLog::begin_sync_for_tails`].
    pub fn begin_sync(&self) -> Result<Pending> {
        self.log.begin_sync_for_tails()
    }

    /// Whether the queues lack messages that a sync would bring: they get only durable ones, or the
    /// messages are still in a buffer.
    pub fn holds_messages_back(&self) -> bool {
        match &self.log.written_by {
            WrittenBy::ThisProcess(appender) => {
                let log = appender.commit_log.files();
                let takes_durable = appender.options.reads_only_durable();
                let in_queues = if takes_durable { log.durable() } else { log.committed() };
                in_queues.get() < log.published()
            }
            WrittenBy::OtherProcess(watched) => {
                watched.update_end();
                watched.log.committed().get() > TailLimit(Arc::clone(watched)).limit(0)
            }
        }
    }
}

impl ScanEnd for SyncingEnd {
    fn update_end(&self) {
        self.durable.update_end();
    }

    fn limit(&self, position: u64) -> u64 {
        self.durable.limit(position)
    }

    /// Ends as soon as there is something to sync.
    fn wait_past(&self, position: u64, deadline: Option<Instant>) -> bool {
        match &self.log.written_by {
            WrittenBy::ThisProcess(appender) => {
                appender.commit_log.files().committed().wait_past(position, deadline)
            }
            WrittenBy::OtherProcess(watched) => watched.wait_past(position, deadline),
        }
    }

    fn check(&self) -> Result<()> {
        self.durable.check()
    }

    fn asks_for_syncs(&self) -> bool {
        true
    }

    fn sync(&self) -> Result<()> {
        match self.begin_sync().and_then(Pending::wait) {
            // Closing syncs the log, and ends a tail without an error.
            Err(error) if error.status() == Status::StoreClosed => Ok(()),
            synced => synced,
        }
    }
}
