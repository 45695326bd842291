//! Waiting until messages are in their queues or durable, and futures for async tasks.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Store;
use crate::delivery::filter::Filter;
use crate::delivery::read::{AsyncTail, WaitFuture};
use crate::log::flush::Acknowledged;
use crate::log::writer::{Caller, Pending};
use crate::runtime::error::{Error, Result};
use crate::sharing::Positions;
use crate::types::offset::{PhysicalOffset, QueueOffset};
use crate::types::status::Status;

impl Store {
    /// Returns a stream that reads a queue from a queue offset on and waits for new messages. A
    /// waiting task needs no thread.
    ///
    /// # Errors
    ///
    /// Those of [`Store::tail`].
    pub fn tail_async(
        &self,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
        filter: Filter,
    ) -> Result<AsyncTail> {
        self.tail(topic, queue_id, from, filter).map(AsyncTail::new)
    }

    /// The physical offset up to which all messages are in the queues and in the key index. In a
    /// store without queues, the beginning of the log.
    #[must_use]
    pub fn dispatched_offset(&self) -> PhysicalOffset {
        self.positions().dispatched
    }

    /// The reason why new messages do not get to the queues at present. `None` if they do.
    ///
    /// Appends still work then, but reads and consumers find nothing new. The error has the status
    /// [`Status::DispatchBlocked`]. The store tries again every second.
    #[must_use]
    pub fn dispatch_error(&self) -> Option<Error> {
        self.here().ok()?.queues.as_ref()?.dispatching.dispatcher.blocked()
    }

    /// Waits until all messages before `end`, a physical offset, are in the queues. Returns false
    /// if the time ran out or the store was closed meanwhile.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn wait_dispatched(&self, end: PhysicalOffset, timeout: Duration) -> Result<bool> {
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => return shared.wait_dispatched(end, timeout),
        };
        let dispatcher = &here.dispatching()?.dispatcher;
        let Some(before) = end.get().checked_sub(1) else {
            return Ok(true);
        };
        let deadline = Instant::now().checked_add(timeout);
        Ok(dispatcher.wait_past(dispatcher.dispatched(), before, deadline, || false))
    }

    /// Returns a future that waits as [`Store::wait_dispatched`] does, without a thread.
    ///
    /// # Errors
    ///
    /// Those of [`Store::wait_dispatched`].
    pub fn wait_dispatched_async(&self, end: PhysicalOffset) -> Result<WaitFuture> {
        let dispatcher = &self.own()?.dispatching()?.dispatcher;
        let mark = Arc::clone(dispatcher.dispatched());
        Ok(WaitFuture::new(mark, end.get()).watching(dispatcher))
    }

    /// Returns a future that waits as [`Store::wait_durable`] does, without a thread. Starts a sync
    /// if one is needed.
    ///
    /// # Errors
    ///
    /// Those of [`Store::wait_durable`], except that the future has the errors of the sync.
    pub fn wait_durable_async(&self, end: PhysicalOffset) -> Result<Pending> {
        let check_end = |log_end: u64| {
            let what = || format!("the log ends at {log_end}: there is nothing");
            let error = || Error::new(Status::OffsetOutOfRange, what()).at_offset(end.get());
            if end.get() > log_end { Err(error()) } else { Ok(()) }
        };
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => {
                let Positions { end: log_end, durable, .. } = shared.office.positions()?;
                if end <= durable {
                    return Ok(Pending::done());
                }
                check_end(log_end.get())?;
                return shared.syncs.pending(end.get(), None);
            }
        };
        let writer = &here.writer;
        writer.check_readable()?;
        let acknowledged = Acknowledged { waits_for_sync: true, ..writer.acknowledged.clone() };
        if end.get() <= acknowledged.get() {
            return Ok(Pending::done());
        }
        writer.fence.check()?;
        check_end(writer.log.queue().published())?;
        Ok(Pending::of_flush(writer, end.get(), acknowledged.copies, Caller::WaitsLater))
    }
}
