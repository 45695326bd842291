//! Appends to a prepared queue.

use std::sync::Arc;

use super::shared::Shared;
use crate::log::commit_log::QueueState;
use crate::log::flush::CompletionSink;
use crate::log::writer::{AppendFuture, Pending, Writer};
use crate::runtime::error::Result;
use crate::sharing::Appends;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

/// A prepared queue of a topic. Its appends do not look up the queue.
///
/// They ignore the topic and the queue id of the message. This value can outlive the store, but its
/// appends then fail with [`Status::StoreClosed`](crate::Status::StoreClosed).
#[derive(Clone)]
pub struct QueueAppender(pub(super) PreparedQueue);

/// The queue, and who writes to it.
#[derive(Clone)]
pub(super) enum PreparedQueue {
    Own { writer: Arc<Writer>, queue: Arc<QueueState> },
    Shared { shared: Arc<Shared>, topic: String, queue_id: i32 },
}

impl std::fmt::Debug for QueueAppender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "QueueAppender({}, {})", self.topic(), self.queue_id())
    }
}

impl QueueAppender {
    /// The topic.
    #[must_use]
    pub fn topic(&self) -> &str {
        match &self.0 {
            PreparedQueue::Own { queue, .. } => queue.topic_name(),
            PreparedQueue::Shared { topic, .. } => topic,
        }
    }

    /// The queue id.
    #[must_use]
    pub fn queue_id(&self) -> i32 {
        match &self.0 {
            PreparedQueue::Own { queue, .. } => queue.queue_id,
            PreparedQueue::Shared { queue_id, .. } => *queue_id,
        }
    }

    /// Appends here, or through the process that writes to the store.
    #[inline(always)]
    fn append_with<T>(
        &self,
        message: &Message<'_>,
        here: impl FnOnce(&Writer, &QueueState, &Message<'_>) -> Result<T>,
        there: impl FnOnce(&Shared, &Message<'_>) -> Result<T>,
    ) -> Result<T> {
        match &self.0 {
            PreparedQueue::Own { writer, queue } => here(writer, queue, message),
            PreparedQueue::Shared { shared, topic, queue_id } => {
                let shared = shared.of_this_process();
                let message = &Message { topic, queue_id: *queue_id, ..*message };
                match shared.office.here() {
                    Some(store) => {
                        let writer = &store.own()?.writer;
                        here(writer, &writer.topics.queue(topic, *queue_id), message)
                    }
                    None => there(shared, message),
                }
            }
        }
    }

    /// Appends a message to this queue and waits as [`Store::append`](crate::Store::append) does.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`](crate::Store::append).
    pub fn append(&self, message: &Message<'_>) -> Result<AppendResult> {
        let here = |writer: &Writer, queue: &QueueState, message: &Message<'_>| {
            let append = || writer.acknowledge_now(writer.write_to_queue(message, queue)?, message);
            writer.quickly_or(message, Some(queue), |placed| placed, append)
        };
        self.append_with(message, here, |shared, message| shared.append_now(Appends::one(message)))
    }

    /// Appends a message to this queue without waiting for its sync. To wait, use the returned
    /// [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`](crate::Store::append). A failure of the sync shows only in the
    /// [`Pending`].
    pub fn begin_append(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        self.append_with(message, begin, |shared, message| {
            shared.append_later(Appends::one(message))
        })
    }

    /// Like [`QueueAppender::begin_append`], for a caller that waits at once; see
    /// [`Store::begin_append_and_wait`](crate::Store::begin_append_and_wait).
    #[doc(hidden)]
    pub fn begin_append_and_wait(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        self.append_with(message, begin, |shared, message| {
            Ok((shared.append_now(Appends::one(message))?, Pending::done()))
        })
    }

    /// Appends a message to this queue and returns a future that resolves when the message is
    /// acknowledged.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_async`](crate::Store::append_async).
    pub fn append_async(&self, message: &Message<'_>) -> Result<AppendFuture> {
        AppendFuture::new(|sink| self.append_to_sink(message, sink, 0))
    }

    /// Appends a message to this queue and reports its acknowledgement to a [`CompletionSink`], as
    /// [`Store::append_to_sink`](crate::Store::append_to_sink) does.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_to_sink`](crate::Store::append_to_sink).
    pub fn append_to_sink(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        let here = |writer: &Writer, queue: &QueueState, message: &Message<'_>| {
            let write = || writer.write_to_queue(message, queue);
            let placed = writer.quickly_or(message, Some(queue), |placed| placed, write)?;
            writer.submit(placed, message, sink, token)
        };
        self.append_with(message, here, |shared, message| {
            shared.append_to_sink(message, sink, token)
        })
    }
}

fn begin(
    writer: &Writer,
    queue: &QueueState,
    message: &Message<'_>,
) -> Result<(AppendResult, Pending)> {
    let append = || writer.acknowledge_later(writer.write_to_queue(message, queue)?, message);
    let done = |placed| (placed, Pending::done());
    writer.quickly_or(message, Some(queue), done, append)
}
