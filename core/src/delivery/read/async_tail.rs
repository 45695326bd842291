//! Reads a queue in an async task, and waits for new messages.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use cairnlog_log::MessageView;
use futures_core::Stream;

use super::Tail;
use super::tail_steps::advance;
use crate::runtime::error::Result;
use crate::runtime::step::{Call, Step};
use crate::runtime::wait::Wait;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// The most steps in one poll. Otherwise a filter without matches would keep other tasks from
/// running.
const MAX_STEPS: usize = 16;

/// A stream of the messages of a queue, from [`Store::tail_async`](crate::Store::tail_async).
///
/// It works with every runtime and without one, and it has no thread. While it waits, the queue
/// keeps the waker of its task. The thread that dispatches or syncs messages wakes it, so the waker
/// must not block. Each poll reads the messages that are there from mapped files.
///
/// The stream ends when the store is closed. If messages are left then, it fails first. Any other
/// error does not end it: the next poll tries again.
///
/// ```
/// # use cairnlog::{Filter, Message, QueueOffset, Result, Store, StoreOptions};
/// async fn greet(store: &Store) -> Result<()> {
///     let mut tail = store.tail_async("orders", 0, QueueOffset::new(0), Filter::all())?;
///     while let Some(message) = tail.next().await {
///         let message = message?; // a view on the mapped file: nothing is copied
///         println!("{}", String::from_utf8_lossy(message.body()));
///         # return Ok(());
///     }
///     Ok(())
/// }
/// # let directory = tempfile::tempdir()?;
/// # let mut options = StoreOptions::default();
/// # options.segment_size_bytes = 1 << 20;
/// # let store = Store::open(directory.path(), &options)?;
/// # store.append(&Message::new("orders", b"20 pears"))?;
/// # store.flush()?;
/// # store.wait_dispatched(store.max_offset(), std::time::Duration::from_secs(10))?;
/// # let mut context = std::task::Context::from_waker(std::task::Waker::noop());
/// # assert!(std::pin::pin!(greet(&store)).poll(&mut context).is_ready());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "a stream does nothing unless it is polled"]
pub struct AsyncTail {
    tail: Tail,
    /// The current wait. It wakes the task unless it is dropped first.
    waiting: Option<Wait>,
    call: Call,
    has_ended: bool,
}

impl AsyncTail {
    pub(crate) fn new(tail: Tail) -> Self {
        Self { tail, waiting: None, call: Call::new(Duration::MAX), has_ended: false }
    }

    /// The queue offset after the last returned message. A later tail can resume there.
    #[must_use]
    pub fn offset(&self) -> QueueOffset {
        self.tail.offset()
    }

    /// Returns the next message, and waits for it if there is none yet. `None` if the store is
    /// closed. Dropping the future before it is ready loses no message.
    ///
    /// # Errors
    ///
    /// Those of [`Tail::next_timeout`].
    pub async fn next(&mut self) -> Option<Result<MessageView>> {
        poll_fn(|context| self.poll(context)).await
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<MessageView>>> {
        if let Some(message) = self.tail.ahead.pop_front() {
            return Poll::Ready(Some(Ok(message)));
        }
        if self.has_ended {
            return Poll::Ready(None);
        }
        let next = ready!(self.take_steps(context));
        self.waiting = None;
        self.call = Call::new(Duration::MAX);
        self.has_ended = next.as_ref().is_err_and(|error| error.status() == Status::StoreClosed);
        Poll::Ready(next.transpose())
    }

    fn take_steps(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<MessageView>>> {
        // The store also wakes a task whose queue is blocked, and only a step finds that out.
        self.waiting.take_if(|wait| wait.is_optional());
        for _ in 0..MAX_STEPS {
            if let Some(wait) = &mut self.waiting {
                ready!(Pin::new(wait).poll(context))?;
                self.waiting = None;
            }
            match advance(&mut self.tail, &mut self.call)? {
                Step::Pause => {}
                Step::Wait(wait) => self.waiting = Some(wait),
                Step::Read { .. } | Step::TimedOut | Step::End => {
                    return Poll::Ready(Ok(self.tail.ahead.pop_front()));
                }
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

impl Stream for AsyncTail {
    type Item = Result<MessageView>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.get_mut().poll(context)
    }
}
