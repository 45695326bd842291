//! Lets async tasks wait for the messages of a consumer without a thread.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use super::delivery::Delivery;
use crate::delivery::group::rules::state::Awaited;
use crate::delivery::read::{WaitFuture, poll_any};
use crate::files::clock::Clock;

/// The result of [`Consumer::poll_async`](crate::Consumer::poll_async).
#[derive(Debug)]
pub enum Polled {
    /// There are messages: at least one.
    Messages(Vec<Delivery>),
    /// There are none at present.
    Nothing(ConsumerWait),
}

/// A future that is ready when a consumer that had no message may have one. Poll the consumer
/// again then, and also at [`ConsumerWait::due`].
///
/// It works with every runtime and without one, and it has no thread. A thread that appends,
/// dispatches or acknowledges messages wakes the task, so the waker must neither block nor use the
/// store.
///
/// The wait counts as a poll, so the consumer keeps its queues. If the task does not poll again
/// after the wait is over, the consumer can lose them to others of its group.
#[derive(Debug)]
#[must_use = "a future does nothing unless it is polled"]
pub struct ConsumerWait {
    /// The first that is over ends the wait.
    waits: Vec<WaitFuture>,
    due: Option<Instant>,
    /// `None` if the group is in another process.
    waiter: Option<Waiter>,
}

/// A task that waits for the messages of a member, until this is dropped.
#[derive(Debug)]
struct Waiter {
    clock: Arc<dyn Clock>,
    awaited: Arc<Awaited>,
}

impl Drop for Waiter {
    fn drop(&mut self) {
        // This takes no lock of the group, because a waker or a forked child can drop a wait.
        self.awaited.dropped_at.get_or_init(|| self.clock.now());
    }
}

impl ConsumerWait {
    pub(crate) fn new(waits: Vec<WaitFuture>, due: Option<Instant>) -> Self {
        Self { waits, due, waiter: None }
    }

    /// Lets this wait count as a poll of a member. The caller has given `awaited` to the group.
    pub(in crate::delivery::group) fn of(
        mut self,
        awaited: Arc<Awaited>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        self.waiter = Some(Waiter { clock, awaited });
        self
    }

    /// When a backoff or a visibility timeout ends, or another consumer of the group may stall. A
    /// future has no clock, so it is not ready then. `None` if there is no such time.
    #[must_use]
    pub fn due(&self) -> Option<Instant> {
        self.due
    }
}

impl Future for ConsumerWait {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        poll_any(&mut self.get_mut().waits, context)
    }
}
