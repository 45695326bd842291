//! Lets async tasks wait for the messages of a consumer without a thread.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

#[cfg(doc)]
use super::consumer::Consumer;
use super::delivery::Delivery;
use crate::delivery::read::{WaitFuture, poll_any};

/// The result of [`Consumer::poll_async`].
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
#[derive(Debug)]
#[must_use = "a future does nothing unless it is polled"]
pub struct ConsumerWait {
    /// The first that is over ends the wait.
    waits: Vec<WaitFuture>,
    due: Option<Instant>,
}

impl ConsumerWait {
    pub(crate) fn new(waits: Vec<WaitFuture>, due: Option<Instant>) -> Self {
        Self { waits, due }
    }

    /// When a pause or the time of a message in hand ends. A future has no clock, so it is not
    /// ready then. `None` if there is no such time.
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
