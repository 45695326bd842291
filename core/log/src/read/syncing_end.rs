//! The end of the log for a tail, or for a scan with a name. It returns only durable messages, and
//! asks for the sync of the others. Otherwise a saved offset could outlive its messages in a power
//! failure, and would then skip new ones.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use super::readable_log::WrittenBy;
use super::{DurableUnlessBroker, ReadableLog, TailLimit, WatchedLog};
use crate::append::Pending;
use crate::commit_log::{AskForSync, ScanEnd};
use crate::flush::store_closed;
use crate::runtime::error::Result;
use crate::runtime::wait::{Awaited, MarkPassed};

/// The durable end of a log, for a scan that can ask its writer to move it.
#[derive(Debug, Clone)]
pub struct SyncingEnd {
    log: ReadableLog,
    durable: Arc<dyn ScanEnd>,
}

impl SyncingEnd {
    /// For a tail.
    pub fn of(log: &ReadableLog) -> Self {
        let of_reader = log.of_reader().map(|it| Arc::new(DurableUnlessBroker::of(it)) as _);
        Self::at(log, of_reader.unwrap_or_else(|| log.durable_end()))
    }

    /// For a scan with a name, which fails beside RocketMQ.
    pub(super) fn of_name(log: &ReadableLog) -> Self {
        Self::at(log, log.durable_end())
    }

    fn at(log: &ReadableLog, durable: Arc<dyn ScanEnd>) -> Self {
        log.of_reader().iter().for_each(|watched| watched.begin_following());
        Self { log: log.clone(), durable }
    }

    /// Lets the writer or a client ask for the sync of all that was appended, at the pace that tails
    /// share. In a client, the wait also ends without that sync if the leader is stalled.
    pub fn request(&self) -> Result<Pending> {
        self.log.check()?;
        match &self.log.written_by {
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
        match &self.log.written_by {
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
        if let WrittenBy::ThisProcess(appender) = &self.log.written_by
            && appender.options.transient_store_pool_enable
            && self.log.check().is_ok()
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
        match &self.log.written_by {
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
        match self.log.of_reader() {
            Some(watched) => {
                self.log.check().and_then(|()| watched.ask_for_sync(Arc::clone(&self.durable)))
            }
            None => Ok(Box::new(Synced(self.request()?))),
        }
    }
}

impl ReadableLog {
    /// `None` in the writer and its clients.
    fn of_reader(&self) -> Option<&Arc<WatchedLog>> {
        match &self.written_by {
            WrittenBy::OtherProcess(watched) if !watched.has_leader() => Some(watched),
            _ => None,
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
