//! Waits until messages are durable, or in their queues.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::Pending;
use cairnlog_log::internals::Caller;

use super::Engine;
use crate::backend::{Positions, Waiting};
use crate::delivery::read::WaitFuture;
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;

impl Engine {
    /// Syncs everything that was appended before the call.
    pub(crate) fn flush(&self) -> Result<()> {
        self.writer.log.flush()
    }

    /// Makes everything readable that was appended before the call, and returns its end.
    pub(crate) fn commit_appends(&self) -> u64 {
        let log = self.writer.log.files();
        if log.committed().get() < log.published() {
            // If the commit fails, it fences the store.
            let _ = self.writer.log.commit();
        }
        log.committed().get()
    }

    /// Lets the messages before a physical offset get to their queues without delay. A sync store
    /// dispatches only what is durable.
    pub(crate) fn sync_for_readers(&self, end: u64) -> Result<()> {
        let is_held_back = self.writer.log.syncs_appends() && !self.writer.options.read_uncommitted;
        if is_held_back && self.writer.log.files().durable().get() < end {
            self.flush()?;
        }
        Ok(())
    }

    /// Dispatches everything that may be dispatched.
    pub(crate) fn dispatch(&self) -> Result<()> {
        self.dispatching()?.dispatcher.refresh();
        Ok(())
    }
}

impl Waiting for Engine {
    fn positions(&self) -> Positions {
        let log = self.writer.log.files();
        let queues = self.queues.as_ref();
        let dispatched = queues.map(|queues| queues.dispatching.dispatcher.dispatched().get());
        // The positions follow each other, so the last one is read first.
        let dispatched = dispatched.unwrap_or_else(|| log.min_offset());
        let offsets = [dispatched, log.durable().get(), log.committed().get()];
        let [dispatched, durable, end] = offsets.map(PhysicalOffset::new);
        Positions { end, durable, dispatched }
    }

    fn begin_flush(&self, caller: Caller) -> Result<Pending> {
        self.writer.log.pending_flush(caller)
    }

    fn wait_durable(&self, end: PhysicalOffset, timeout: Duration) -> Result<()> {
        self.writer.log.wait_durable(end, timeout)
    }

    fn begin_wait_durable(&self, end: PhysicalOffset, caller: Caller) -> Result<Pending> {
        self.writer.log.begin_wait_durable(end, caller)
    }

    fn dispatch_error(&self) -> Option<Error> {
        self.queues.as_ref()?.dispatching.dispatcher.blocked()
    }

    fn wait_dispatched(&self, end: PhysicalOffset, timeout: Duration) -> Result<bool> {
        let dispatcher = &self.dispatching()?.dispatcher;
        let Some(before) = end.get().checked_sub(1) else {
            return Ok(true);
        };
        let deadline = Instant::now().checked_add(timeout);
        Ok(dispatcher.wait_past(dispatcher.dispatched(), before, deadline, || false))
    }

    fn wait_dispatched_async(&self, end: PhysicalOffset) -> Result<WaitFuture> {
        let dispatcher = &self.dispatching()?.dispatcher;
        let mark = Arc::clone(dispatcher.dispatched());
        Ok(WaitFuture::new(mark, end.get()).watching(dispatcher))
    }
}
