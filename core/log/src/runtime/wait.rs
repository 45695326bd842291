//! What a [step](super::step) tells its caller to wait for. A thread blocks on it, or a task polls
//! it.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use crate::runtime::error::Result;
use crate::runtime::opaque::opaque_debug;
use crate::runtime::watermark::{ReadOnlyWatermark, Registration};
use crate::types::status::Status;

/// An event in a store.
pub trait Awaited: Send + Sync {
    /// Returns true when it has happened. Returns false when the deadline has passed, and earlier
    /// if the event can no longer happen.
    fn block(&mut self, deadline: Option<Instant>) -> Result<bool>;

    /// Is ready when it has happened, or can no longer happen.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<()>>;

    /// Whether it is a sync that may never come, so that a call waits only while it has time.
    fn is_overdue(&self) -> bool {
        false
    }
}

opaque_debug!(Awaited);

/// The wait between two steps of a call. Its error is that of the call.
///
/// As a future, it has no clock. So its task sleeps for at most [`Wait::time_left`].
#[derive(Debug)]
#[must_use = "the next step would only return the same wait"]
pub struct Wait {
    awaited: Box<dyn Awaited>,
    kind: Kind,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    /// For new messages, until the deadline of the call.
    Optional(Option<Instant>),
    /// For what the call needs to find its end.
    Required { fails_at_close: bool },
}

impl Wait {
    pub(super) fn optional(awaited: Box<dyn Awaited>, deadline: Option<Instant>) -> Self {
        Self { awaited, kind: Kind::Optional(deadline) }
    }

    pub(super) fn required(awaited: Box<dyn Awaited>, fails_at_close: bool) -> Self {
        Self { awaited, kind: Kind::Required { fails_at_close } }
    }

    /// Whether the next step may come before the wait is over. If not, only a failure or a
    /// cancellation of the whole call may end it early.
    #[must_use]
    pub fn is_optional(&self) -> bool {
        matches!(self.kind, Kind::Optional(_))
    }

    /// `None` if there is no limit.
    #[must_use]
    pub fn time_left(&self) -> Option<Duration> {
        self.deadline().map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    /// Blocks until the wait is over.
    pub fn block(mut self) -> Result<()> {
        let happened = self.awaited.block(self.deadline());
        self.unless_closed(happened.map(drop))
    }

    /// Blocks for at most a slice of time. Returns whether the wait is over.
    pub fn block_for(&mut self, slice: Duration) -> Result<bool> {
        let slice_end = Instant::now() + slice;
        let until = self.deadline().map_or(slice_end, |deadline| deadline.min(slice_end));
        match self.awaited.block(Some(until)) {
            Ok(happened) => Ok(happened || until < slice_end || Instant::now() < until),
            Err(error) => self.unless_closed(Err(error)).map(|()| true),
        }
    }

    fn deadline(&self) -> Option<Instant> {
        match self.kind {
            Kind::Optional(deadline) => deadline,
            Kind::Required { .. } => None,
        }
    }

    /// Leaves it to the next step to report a close, unless that is known to take messages.
    fn unless_closed(&self, outcome: Result<()>) -> Result<()> {
        let fails_at_close = matches!(self.kind, Kind::Required { fails_at_close: true });
        match outcome {
            Err(error) if error.status() == Status::StoreClosed && !fails_at_close => Ok(()),
            outcome => outcome,
        }
    }
}

impl Future for Wait {
    type Output = Result<()>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.awaited.poll(context).map(|outcome| self.unless_closed(outcome))
    }
}

/// A watermark moves past a position.
#[derive(Debug)]
pub(crate) struct MarkPassed {
    mark: ReadOnlyWatermark,
    position: u64,
    registration: Option<Registration>,
}

impl MarkPassed {
    pub(crate) fn new(mark: ReadOnlyWatermark, position: u64) -> Self {
        Self { mark, position, registration: None }
    }
}

impl Awaited for MarkPassed {
    fn block(&mut self, deadline: Option<Instant>) -> Result<bool> {
        Ok(self.mark.wait_past(self.position, deadline))
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.registration = self.mark.register(self.position, context.waker().clone());
        if self.registration.is_some() { Poll::Pending } else { Poll::Ready(Ok(())) }
    }
}
