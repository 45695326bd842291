//! The calls on the log and its queues that the engine has in another form.

use std::time::Duration;

use super::service::Service;
use crate::backend::{Appending, Backend, Positions, Waiting};
use crate::engine::Engine;
use crate::runtime::error::{Error, Result};
use crate::types::offset::{PhysicalOffset, QueueOffset};
use crate::types::stats::StoreStats;

pub(super) struct LogCalls<'s> {
    engine: &'s Engine,
}

impl Service {
    pub(super) fn log(&self) -> LogCalls<'_> {
        LogCalls { engine: &self.engine }
    }
}

impl LogCalls<'_> {
    pub(super) fn positions(&self) -> Result<Positions> {
        Ok(self.engine.positions())
    }

    pub(super) fn flush(&self) -> Result<Positions> {
        self.engine.flush().and_then(|()| self.positions())
    }

    /// Like [`Self::flush`], at the pace that all tails share.
    pub(super) fn sync_for_tails(&self) -> Result<Positions> {
        self.engine.writer.log.syncing_end().request()?.wait().and_then(|()| self.positions())
    }

    /// Brings all messages into their queues that may be there, and those before `appended`.
    /// Also returns whether the dispatcher is blocked.
    pub(super) fn dispatch(&self, appended: u64) -> Result<(Positions, bool)> {
        self.engine.sync_for_readers(appended)?;
        self.engine.dispatch()?;
        Ok((self.engine.positions(), self.engine.dispatch_error().is_some()))
    }

    /// Why the message of this queue offset is in the log, but does not get into its queue.
    pub(super) fn blocked_at(
        &self,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> Result<Option<Error>> {
        let is_in_log = offset < self.engine.next_queue_offset(topic, queue_id).get();
        Ok(if is_in_log { self.engine.dispatch_error() } else { None })
    }

    pub(super) fn wait_dispatched(&self, end: PhysicalOffset, wait_ms: u64) -> Result<bool> {
        self.engine.wait_dispatched(end, Duration::from_millis(wait_ms))
    }

    pub(super) fn dispatch_error(&self) -> Result<Option<Error>> {
        Ok(self.engine.dispatch_error())
    }

    pub(super) fn stats(&self) -> Result<StoreStats> {
        Ok(self.engine.stats())
    }

    pub(super) fn next_queue_offset(&self, topic: &str, queue_id: i32) -> Result<QueueOffset> {
        Ok(self.engine.next_queue_offset(topic, queue_id))
    }

    pub(super) fn min_offset(&self) -> Result<PhysicalOffset> {
        Ok(self.engine.readable().min_offset())
    }
}
