//! The end of the log for a tail, or for a scan with a name. It returns only durable messages, and
//! asks for the sync of the others. Otherwise a saved offset could outlive its messages in a power
//! failure, and would then skip new ones.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use super::written_by::WrittenBy;
use super::{DurableUnlessBroker, TailLimit};
use crate::append::Pending;
use crate::commit_log::{AskForSync, ScanEnd};
use crate::flush::store_closed;
use crate::runtime::error::Result;
use crate::runtime::wait::{Awaited, MarkPassed};

/// The durable end of a log, for a scan that can ask its writer to move it.
#[derive(Debug, Clone)]
pub struct SyncingEnd {
    written_by: WrittenBy,
    durable: Arc<dyn ScanEnd>,
}

impl SyncingEnd {
    pub(super) fn of_tail(written_by: &WrittenBy) -> Self {
        let of_reader = written_by.of_reader().map(|it| Arc::new(DurableUnlessBroker::of(it)) as _);
        Self::at(written_by, of_reader.unwrap_or_else(|| written_by.durable_end()))
    }

    /// For a scan with a name, which fails beside RocketMQ.
    pub(super) fn of_name(written_by: &WrittenBy) -> Self {
        Self::at(written_by, written_by.durable_end())
    }

    fn at(written_by: &WrittenBy, durable: Arc<dyn ScanEnd>) -> Self {
        written_by.of_reader().iter().for_each(|watched| watched.begin_following());
        Self { written_by: written_by.clone(), durable }
    }

    /// Lets the writer or a client ask for the sync of all that was appended, at the pace that
    /// tails share. In a client, the wait also ends without that sync if the leader is stalled.
    pub fn request(&self) -> Result<Pending> {
        self.written_by.check()?;
        match &self.written_by {
            WrittenBy::ThisProcess(appender) => {
                Ok(Pending::of_group(appender.flush.sync.request_for_tails(), None, None))
            }
            WrittenBy::OtherProcess(watched) => {
                watched.leader().ok_or_else(store_closed)?.begin_sync_for_tails()
            }
        }
    }

    /// Whether the queues lack messages that a sync would bring: they get only durable ones, or the
    /// messages are still in a buffer.
    pub fn holds_messages_back(&self) -> bool {
        match &self.written_by {
            WrittenBy::ThisProcess(appender) => {
                let log = appender.commit_log.files();
                let appended = log.published();
                self.update_end();
                let takes_durable = appender.options.reads_only_durable();
                let in_queues = if takes_durable { log.durable() } else { log.committed() };
                in_queues.get() < appended
            }
            WrittenBy::OtherProcess(watched) => {
                watched.update_end();
                watched.log.committed().get() > TailLimit(Arc::clone(watched)).limit(0)
            }
        }
    }
}

impl ScanEnd for SyncingEnd {
    /// The messages in the pool can be examined only after their commit. Those in the buffer of a
    /// store with sync flush are about to be synced in any case.
    fn update_end(&self) {
        self.durable.update_end();
        if let WrittenBy::ThisProcess(appender) = &self.written_by
            && appender.options.transient_store_pool_enable
            && self.written_by.check().is_ok()
        {
            // A failure fences the store, which the next sync reports.
            let _ = appender.commit_log.commit();
        }
    }

    fn limit(&self, position: u64) -> u64 {
        self.durable.limit(position)
    }

    fn check(&self) -> Result<()> {
        self.durable.check()
    }

    fn arrival(self: Arc<Self>, position: u64) -> Box<dyn Awaited> {
        match &self.written_by {
            WrittenBy::ThisProcess(appender) => {
                Box::new(MarkPassed::new(appender.commit_log.files().committed().clone(), position))
            }
            WrittenBy::OtherProcess(watched) => Arc::clone(watched).arrival(position),
        }
    }

    fn catch_up(self: Arc<Self>) -> Option<Box<dyn Awaited>> {
        Arc::clone(&self.durable).catch_up()
    }

    fn syncs(&self) -> Option<&dyn AskForSync> {
        Some(self)
    }
}

impl AskForSync for SyncingEnd {
    fn begin_sync(&self) -> Result<Box<dyn Awaited>> {
        match self.written_by.of_reader() {
            Some(watched) => self
                .written_by
                .check()
                .and_then(|()| watched.ask_for_sync(Arc::clone(&self.durable))),
            None => Ok(Box::new(Synced(self.request()?))),
        }
    }
}

/// The end of a sync.
struct Synced(Pending);

impl Awaited for Synced {
    fn block(&mut self, deadline: Option<Instant>) -> Result<bool> {
        let left =
            deadline.map_or(Duration::MAX, |it| it.saturating_duration_since(Instant::now()));
        Ok(self.0.wait_for(left).transpose()?.is_some())
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.0).poll(context)
    }
}
