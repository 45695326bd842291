//! Lets async tasks wait for messages, and threads for several queues at once.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use super::{Reading, Source, WatchedStore};
use crate::delivery::dispatch::{Dispatcher, WaitingReader};
use crate::runtime::error::{Error, Result};
use crate::runtime::wait::Awaited;
use crate::runtime::watermark::{ReadOnlyWatermark, Registration, Watermark};
use crate::types::status::Status;

/// A future that is ready when a store has what a task waits for, from
/// [`crate::ReadableStore::wait_message_async`] and the methods beside it.
///
/// Its output is true, or false if the store was closed first. It works with every runtime and
/// without one, and it has no thread. A thread that appends or dispatches wakes the task, so the
/// waker must neither block nor use the store.
#[derive(Debug)]
#[must_use = "a future does nothing unless it is polled"]
pub struct WaitFuture {
    mark: ReadOnlyWatermark,
    /// The wait is over when `mark` reaches this value.
    end: u64,
    /// The dispatcher, which moves `mark` if this is the end of a queue.
    dispatcher: Option<Arc<Dispatcher>>,
    waiting: Option<Registered>,
}

/// The registrations of a waiting task. Dropping this ends both.
#[derive(Debug)]
struct Registered {
    _registration: Registration,
    _watching: Option<WaitingReader<Arc<Dispatcher>>>,
}

impl WaitFuture {
    /// Waits until `mark` reaches `end`.
    pub(crate) fn new(mark: impl Into<ReadOnlyWatermark>, end: u64) -> Self {
        Self { mark: mark.into(), end, dispatcher: None, waiting: None }
    }

    /// For a mark that the dispatcher moves. The dispatcher then knows that a task waits.
    pub(crate) fn watching(mut self, dispatcher: &Arc<Dispatcher>) -> Self {
        self.dispatcher = Some(Arc::clone(dispatcher));
        self
    }
}

impl Future for WaitFuture {
    type Output = bool;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<bool> {
        let wait = self.get_mut();
        if wait.mark.get() < wait.end {
            // This comes first, because the dispatcher must not gather appends while a task waits.
            let watching = wait.dispatcher.as_ref().map(Dispatcher::count_waiting_task);
            let registration = wait.mark.register(wait.end - 1, context.waker().clone());
            if let Some(registration) = registration {
                let waiting = Registered { _registration: registration, _watching: watching };
                wait.waiting = Some(waiting);
                return Poll::Pending;
            }
        }
        wait.waiting = None;
        Poll::Ready(wait.mark.get() >= wait.end)
    }
}

/// Is ready when one of the waits is over.
pub(crate) fn poll_any(waits: &mut [WaitFuture], context: &mut Context<'_>) -> Poll<()> {
    if waits.iter_mut().any(|wait| Pin::new(wait).poll(context).is_ready()) {
        Poll::Ready(())
    } else {
        Poll::Pending
    }
}

/// One of several waits is over, or the store wants them looked at again.
pub(super) struct AnyOf {
    waits: Vec<WaitFuture>,
    woken: Arc<Woken>,
}

/// Moves past 0 when it is woken.
#[derive(Default)]
struct Woken(Watermark);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.advance(1);
    }
}

impl AnyOf {
    pub(super) fn boxed(waits: Vec<WaitFuture>) -> Box<dyn Awaited> {
        Box::new(Self { waits, woken: Arc::default() })
    }
}

impl Awaited for AnyOf {
    fn block(&mut self, deadline: Option<Instant>) -> Result<bool> {
        let waker = Waker::from(Arc::clone(&self.woken));
        let is_over = self.poll(&mut Context::from_waker(&waker)).is_ready();
        Ok(is_over || self.woken.0.wait_past(0, deadline))
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        poll_any(&mut self.waits, context).map(Ok)
    }
}

/// A queue can be read at an offset.
pub(super) struct MessageArrival {
    pub(super) reading: Reading,
    pub(super) topic: String,
    pub(super) queue_id: i32,
    pub(super) offset: u64,
    pub(super) future: Option<WaitFuture>,
}

impl Awaited for MessageArrival {
    fn block(&mut self, deadline: Option<Instant>) -> Result<bool> {
        Ok(self.reading.wait_message(&self.topic, self.queue_id, self.offset, deadline))
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        let Self { reading, topic, queue_id, offset, future } = self;
        let future = match future {
            Some(future) => future,
            None => future.insert(reading.wait_message_async(topic, *queue_id, *offset)?),
        };
        Pin::new(future).poll(context).map(|_| Ok(()))
    }
}

impl WatchedStore {
    /// Waits until `is_there` returns true or the reader is closed.
    pub(crate) fn wait_async(
        &self,
        is_there: impl Fn() -> bool + Send + 'static,
    ) -> Result<WaitFuture> {
        Ok(WaitFuture::new(self.of_log.mark_when(Box::new(is_there))?, 1))
    }
}

impl Reading {
    /// Like [`Reading::wait_message`], for an async task.
    pub(crate) fn wait_message_async(
        &self,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> Result<WaitFuture> {
        match &self.source {
            Source::Dispatcher(dispatcher) => {
                let end = self.queues.end_of(topic, queue_id).ok_or_else(|| {
                    Error::new(Status::TopicIllegal, "there can be no such queue")
                })?;
                Ok(WaitFuture::new(end, offset.saturating_add(1)).watching(dispatcher))
            }
            Source::WatchedStore(watched) => {
                let reading = self.clone();
                let topic = topic.to_owned();
                watched.wait_async(move || reading.ends_wait(&topic, queue_id, offset))
            }
        }
    }
}
