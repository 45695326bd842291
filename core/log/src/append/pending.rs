//! Waiting until appends are durable: in one call, in slices, or as a future.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use super::Appender;
use crate::flush::{
    Acknowledged, Completion, CompletionSink, FlushGroup, store_closed, sync_too_late,
};
use crate::runtime::error::Result;
use crate::runtime::replica_acks::ReplicaAcks;
use crate::runtime::watermark::Registration;
use crate::sys::sync::{Condvar, Mutex};
use crate::types::offset::AppendResult;

/// The sync of an append or a flush, which may still be running. Dropping this value does not undo
/// the append.
///
/// A task can await it. As a future it has the output of [`Pending::wait`], but no limit of time.
#[must_use = "the append or flush may not be durable yet"]
pub struct Pending {
    /// `None` when there is nothing to wait for.
    awaited: Option<Awaited>,
    deadline: Option<Instant>,
    appended: Option<AppendResult>,
}

/// How the caller waits for its sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller {
    /// It blocks at once, so the flush service may sync on its thread.
    WaitsHere,
    /// It does something else first, or waits in slices.
    WaitsLater,
}

impl Caller {
    /// A caller that blocks at once, for at most this time. A sync on its thread could outlast
    /// that, unless it is a century or more, which is how a program asks for no limit.
    pub fn with_timeout(timeout: Duration) -> Self {
        const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
        if timeout >= CENTURY { Self::WaitsHere } else { Self::WaitsLater }
    }
}

/// The sync and the slaves for which a [`Pending`] waits.
struct Awaited {
    /// `None` if the append waits only for slaves.
    group: Option<Arc<FlushGroup>>,
    /// The position that must reach `end`. `None` if another process has the log: then only `group`
    /// counts.
    acknowledged: Option<Acknowledged>,
    end: u64,
    /// Keeps the waker of a task that waits for slaves.
    registration: Option<Registration>,
}

impl std::fmt::Debug for Pending {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pending")
            .field("done", &self.awaited.is_none())
            .field("appended", &self.appended)
            .finish_non_exhaustive()
    }
}

impl Pending {
    /// For an append: joins the group of callers that the next sync covers, unless the message is
    /// acknowledged already.
    #[doc(hidden)]
    pub fn of_append(appender: &Appender, appended: AppendResult, caller: Caller) -> Self {
        let end = appended.end_offset().get();
        let awaited = Awaited::new(appender, end, appender.acknowledged.clone(), caller);
        let deadline = Instant::now().checked_add(appender.longest_wait());
        Self { awaited, deadline, appended: Some(appended) }
    }

    /// For a flush of the log up to `end`. Waits for the sync here, and for `copies`.
    pub(crate) fn of_flush(
        appender: &Appender,
        end: u64,
        copies: Arc<ReplicaAcks>,
        caller: Caller,
    ) -> Self {
        let log = Arc::clone(appender.commit_log.files());
        let waits_for_sync = log.durable().get() < end;
        let acknowledged = Acknowledged { log, waits_for_sync, copies };
        let awaited = Awaited::new(appender, end, acknowledged, caller);
        Self { awaited, deadline: None, appended: None }
    }

    /// For a sync that another process does. Its outcome comes to `group`.
    #[doc(hidden)]
    pub fn of_group(
        group: Arc<FlushGroup>,
        deadline: Option<Instant>,
        appended: Option<AppendResult>,
    ) -> Self {
        let group = Some(group);
        let awaited = Awaited { group, acknowledged: None, end: 0, registration: None };
        Self { awaited: Some(awaited), deadline, appended }
    }

    /// Returns a value with nothing to wait for.
    #[doc(hidden)]
    pub fn done() -> Self {
        Self { awaited: None, deadline: None, appended: None }
    }

    /// Waits until the append or flush is durable. For an append at most `sync_flush_timeout_ms`,
    /// for a flush without a limit.
    ///
    /// # Errors
    ///
    /// For an append, [`Error::appended`](crate::Error::appended) has the position of the message.
    ///
    /// - [`crate::Status::FlushTimeout`]: the time ran out.
    /// - [`crate::Status::Io`], [`crate::Status::DiskFull`], [`crate::Status::Fenced`]: the sync
    ///   failed. The store is now fenced.
    /// - [`crate::Status::StoreClosed`]: the store was closed before the sync.
    pub fn wait(self) -> Result<()> {
        self.with_position(self.wait_until(self.deadline).unwrap_or_else(|| self.too_late()))
    }

    /// Adds the position of the message to an error.
    fn with_position(&self, outcome: Result<()>) -> Result<()> {
        outcome.map_err(|error| match self.appended {
            Some(appended) => error.with_appended(appended),
            None => error,
        })
    }

    /// Waits at most for `slice`. Returns `None` if the sync has not ended and there is time left.
    ///
    /// For programs that must look at something else from time to time, such as signals. The errors
    /// are those of [`Pending::wait`].
    pub fn wait_for(&self, slice: Duration) -> Option<Result<()>> {
        if self.awaited.is_none() {
            return Some(Ok(()));
        }
        let end = Instant::now().checked_add(slice);
        let until = match (self.deadline, end) {
            (Some(deadline), Some(end)) => Some(deadline.min(end)),
            (one, other) => one.or(other),
        };
        let outcome = match self.wait_until(until) {
            None if self.deadline.is_some_and(|at| at <= Instant::now()) => Some(self.too_late()),
            other => other,
        };
        outcome.map(|outcome| self.with_position(outcome))
    }

    fn wait_until(&self, until: Option<Instant>) -> Option<Result<()>> {
        self.awaited.as_ref().map_or(Some(Ok(())), |awaited| awaited.wait(until))
    }

    fn too_late(&self) -> Result<()> {
        let Some(Awaited { acknowledged, end, .. }) = &self.awaited else { return Ok(()) };
        Err(acknowledged.as_ref().map_or_else(sync_too_late, |it| it.too_late(*end)))
    }
}

impl Awaited {
    /// `None` if everything below `end` is acknowledged already.
    fn new(
        appender: &Appender,
        end: u64,
        acknowledged: Acknowledged,
        caller: Caller,
    ) -> Option<Self> {
        if acknowledged.get() >= end {
            return None;
        }
        // This comes first, so that the slaves copy during a sync on this thread.
        appender.hurry_copies();
        let group = acknowledged.waits_for_sync.then(|| match caller {
            Caller::WaitsHere => appender.flush.sync.request_flush_here(),
            Caller::WaitsLater => appender.flush.sync.request_flush(),
        });
        Some(Self { group, acknowledged: Some(acknowledged), end, registration: None })
    }

    /// The slaves, if they are waited for.
    fn copies(&self) -> Option<&Arc<ReplicaAcks>> {
        self.acknowledged.as_ref().map(|it| &it.copies).filter(|copies| copies.are_needed())
    }

    fn wait(&self, until: Option<Instant>) -> Option<Result<()>> {
        // The slaves come first. They need longer than the sync here, so the thread sleeps once.
        let lagging = self.copies().filter(|it| !it.copied().wait_past(self.end - 1, until));
        let synced = self.group.as_ref().map_or(Some(Ok(())), |group| group.wait(until))?;
        if let (Ok(()), Some(copies)) = (&synced, lagging) {
            return copies.end().map(Err);
        }
        Some(self.settle(synced))
    }

    /// If everything below `end` is acknowledged, the wait succeeds, although the store was closed
    /// or a later sync failed.
    fn settle(&self, outcome: Result<()>) -> Result<()> {
        let is_acknowledged = self.acknowledged.as_ref().is_some_and(|it| it.get() >= self.end);
        if is_acknowledged { Ok(()) } else { outcome }
    }

    fn poll(&mut self, waker: &Waker) -> Poll<Result<()>> {
        if let Some(group) = &self.group {
            match group.poll(waker) {
                Poll::Ready(Ok(())) => {}
                other => return other.map(|outcome| self.settle(outcome)),
            }
        }
        if let Some(copies) = self.copies().cloned() {
            self.registration = copies.copied().register(self.end - 1, waker.clone());
            if self.registration.is_some() {
                return Poll::Pending;
            }
            if copies.copied().get() < self.end {
                return Poll::Ready(Err(copies.end().unwrap_or_else(store_closed)));
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl Future for Pending {
    type Output = Result<()>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        let polled = match &mut self.awaited {
            Some(awaited) => awaited.poll(context.waker()),
            None => Poll::Ready(Ok(())),
        };
        polled.map(|outcome| self.with_position(outcome))
    }
}

#[derive(Default)]
struct FutureState {
    result: Option<Result<AppendResult>>,
    /// The position in the result, which stays when that is taken.
    placed: Option<AppendResult>,
    waker: Option<Waker>,
}

/// The sink of one [`AppendFuture`].
#[derive(Default)]
struct FutureSink {
    state: Mutex<FutureState>,
    done: Condvar,
}

impl CompletionSink for FutureSink {
    fn complete(&self, group: Vec<Completion>) {
        let mut state = self.state.lock();
        state.result = group.into_iter().next().map(|completion| completion.result);
        let placed = state.result.clone().and_then(|it| it.map_or_else(|it| it.appended(), Some));
        state.placed = Some(placed.unwrap_or(AppendResult::NOWHERE));
        let waker = state.waker.take();
        drop(state);
        self.done.notify_all();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// An append that resolves when the message is acknowledged. Works with every runtime and without
/// one.
#[must_use = "the message may not be acknowledged yet"]
pub struct AppendFuture {
    sink: Arc<FutureSink>,
    /// `None` on a cluster, where only the answer has it.
    placed: Option<AppendResult>,
}

impl std::fmt::Debug for AppendFuture {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AppendFuture").field("placed", &self.placed).finish_non_exhaustive()
    }
}

impl AppendFuture {
    /// A future for the append that `submit` gives to the sink.
    #[doc(hidden)]
    pub fn new(
        submit: impl FnOnce(&Arc<dyn CompletionSink>) -> Result<Option<AppendResult>>,
    ) -> Result<Self> {
        let sink = Arc::new(FutureSink::default());
        let placed = submit(&(Arc::clone(&sink) as _))?;
        Ok(Self { sink, placed })
    }

    /// The position of the message, which is known before the message is acknowledged.
    ///
    /// On a cluster, this waits for the answer. If the append has failed there, the result has a
    /// `message_count` of 0.
    #[must_use]
    pub fn placed(&self) -> AppendResult {
        self.placed.unwrap_or_else(|| {
            let mut state = self.sink.state.lock();
            while state.placed.is_none() {
                self.sink.done.wait(&mut state);
            }
            state.placed.unwrap_or(AppendResult::NOWHERE)
        })
    }

    /// Blocks the thread until the message is acknowledged.
    ///
    /// # Errors
    ///
    /// Those of [`Pending::wait`].
    pub fn wait(self) -> Result<AppendResult> {
        let mut state = self.sink.state.lock();
        loop {
            if let Some(result) = state.result.take() {
                return result;
            }
            self.sink.done.wait(&mut state);
        }
    }
}

impl Future for AppendFuture {
    type Output = Result<AppendResult>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut state = self.sink.state.lock();
        if let Some(result) = state.result.take() {
            return Poll::Ready(result);
        }
        state.waker = Some(context.waker().clone());
        Poll::Pending
    }
}
