//! Waiting until messages are in their queues or durable, and futures for async tasks.

use std::time::Duration;

use cairnlog_log::Pending;
use cairnlog_log::internals::Caller;

use super::Store;
use crate::delivery::read::{AsyncTail, WaitFuture};
use crate::filter::Filter;
use crate::runtime::error::{Error, Result};
use crate::types::offset::{PhysicalOffset, QueueOffset};
#[cfg(doc)]
use crate::types::status::Status;

impl Store {
    /// Returns a stream that reads a queue from a queue offset on and waits for new messages. A
    /// waiting task needs no thread.
    ///
    /// # Errors
    ///
    /// Those of [`crate::ReadableStore::tail`].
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
        self.backend().positions().dispatched
    }

    /// The reason why new messages do not get to the queues at present. `None` if they do.
    ///
    /// Appends still work then, but reads and consumers find nothing new. The error has the status
    /// [`Status::DispatchBlocked`]. The store tries again every second.
    #[must_use]
    pub fn dispatch_error(&self) -> Option<Error> {
        self.backend().dispatch_error()
    }

    /// Waits until all messages before `end`, a physical offset, are in the queues. Returns false
    /// if the time ran out or the store was closed meanwhile.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn wait_dispatched(&self, end: PhysicalOffset, timeout: Duration) -> Result<bool> {
        self.backend().wait_dispatched(end, timeout)
    }

    /// Returns a future that waits as [`Store::wait_dispatched`] does, without a thread.
    ///
    /// # Errors
    ///
    /// Those of [`Store::wait_dispatched`].
    pub fn wait_dispatched_async(&self, end: PhysicalOffset) -> Result<WaitFuture> {
        self.backend().wait_dispatched_async(end)
    }

    /// Returns a future that waits as [`Store::wait_durable`] does, without a thread. Starts a sync
    /// if one is needed.
    ///
    /// # Errors
    ///
    /// Those of [`Store::wait_durable`], except that the future has the errors of the sync.
    pub fn wait_durable_async(&self, end: PhysicalOffset) -> Result<Pending> {
        self.backend().begin_wait_durable(end, Caller::WaitsLater)
    }

    /// Like [`Store::wait_durable_async`], for a caller that waits at once and without a limit. The
    /// sync may run on its thread.
    #[doc(hidden)]
    pub fn begin_wait_durable(&self, end: PhysicalOffset) -> Result<Pending> {
        self.backend().begin_wait_durable(end, Caller::WaitsHere)
    }
}
