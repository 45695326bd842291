//! Reads a queue in an async task, and waits for new messages.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use cairnlog_log::{MessageView, Pending};

use futures_core::Stream;

use super::{Tail, WaitFuture};
use crate::runtime::error::{Error, Result};
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// The most reads in one poll. Otherwise a filter without matches would keep other tasks from
/// running.
const MAX_READS: usize = 16;

/// A stream of the messages of a queue, from [`Store::tail_async`](crate::Store::tail_async).
///
/// It works with every runtime and without one, and it has no thread. While it waits, the queue
/// keeps the waker of its task. The thread that dispatches or syncs messages wakes it, so the waker
/// must not block. Each poll reads the messages that are there from mapped files.
///
/// The stream ends when the store is closed. An error does not end it: the next poll tries again.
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
    waiting: Option<WaitFuture>,
    /// The sync for which the tail has asked, until it has ended.
    sync: Option<Pending>,
}

impl AsyncTail {
    pub(crate) fn new(tail: Tail) -> Self {
        Self { tail, waiting: None, sync: None }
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
        self.waiting = None;
        for _ in 0..MAX_READS {
            if let Some(message) = self.tail.next_read() {
                return Poll::Ready(Some(Ok(message)));
            }
            if let Some(sync) = &mut self.sync {
                let synced = ready!(Pin::new(sync).poll(context));
                self.sync = None;
                if let Err(error) = synced {
                    return Poll::Ready(self.after_failed_sync(error));
                }
            }
            match self.tail.read_on().or_else(|error| self.tail.accept(error).map(|()| false)) {
                Err(error) => return Poll::Ready(Some(Err(error))),
                Ok(true) => continue,
                Ok(false) => {}
            }
            match self.tail.begin_sync() {
                Some(Ok(sync)) => {
                    self.sync = Some(sync);
                    continue;
                }
                Some(Err(error)) => return Poll::Ready(self.after_failed_sync(error)),
                None => {}
            }
            let mut wait = match self.tail.wait_async() {
                Ok(wait) => wait,
                Err(error) => return Poll::Ready(Some(Err(error))),
            };
            match Pin::new(&mut wait).poll(context) {
                Poll::Pending => {
                    self.waiting = Some(wait);
                    return Poll::Pending;
                }
                Poll::Ready(true) => {}
                // The store was closed. Its last messages may still be readable, or this reports
                // why they are not.
                Poll::Ready(false) => return Poll::Ready(self.tail.next()),
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }

    /// Closing syncs the log, and ends the stream without an error.
    fn after_failed_sync(&mut self, error: Error) -> Option<Result<MessageView>> {
        if error.status() == Status::StoreClosed { self.tail.next() } else { Some(Err(error)) }
    }
}

impl Stream for AsyncTail {
    type Item = Result<MessageView>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.get_mut().poll(context)
    }
}
