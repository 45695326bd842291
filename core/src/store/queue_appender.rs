//! Appends to a prepared queue.

use std::sync::Arc;

use cairnlog_log::QueueAppender as LogQueue;
use cairnlog_log::internals::{Caller, check_queue_id, check_topic, out_of_line};
use cairnlog_log::{AppendFuture, CompletionSink, Pending};

use super::kind::Kind;
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

/// A prepared queue of a topic. Its appends do not look up the queue.
///
/// They ignore the topic and the queue id of the message. This value can outlive the store, but its
/// appends then fail with [`Status::StoreClosed`](crate::Status::StoreClosed).
#[derive(Clone)]
pub struct QueueAppender(PreparedQueue);

#[derive(Clone)]
enum PreparedQueue {
    /// A queue of an exclusive store.
    Direct(LogQueue),
    Named {
        store: Kind,
        topic: String,
        queue_id: i32,
    },
}

impl std::fmt::Debug for QueueAppender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "QueueAppender({}, {})", self.topic(), self.queue_id())
    }
}

impl QueueAppender {
    pub(super) fn new(store: &Kind, topic: &str, queue_id: i32) -> Result<Self> {
        Ok(Self(match store {
            Kind::Exclusive(engine) => {
                PreparedQueue::Direct(engine.writer.log.queue(topic, queue_id)?)
            }
            Kind::Shared(_) | Kind::Cluster(_) => {
                store.backend().readable().check()?;
                check_topic(topic)?;
                check_queue_id(queue_id)?;
                PreparedQueue::Named { store: store.clone(), topic: topic.to_owned(), queue_id }
            }
        }))
    }

    /// The topic.
    #[must_use]
    pub fn topic(&self) -> &str {
        match &self.0 {
            PreparedQueue::Direct(queue) => queue.topic(),
            PreparedQueue::Named { topic, .. } => topic,
        }
    }

    /// The queue id.
    #[must_use]
    pub fn queue_id(&self) -> i32 {
        match &self.0 {
            PreparedQueue::Direct(queue) => queue.queue_id(),
            PreparedQueue::Named { queue_id, .. } => *queue_id,
        }
    }

    #[inline(always)]
    fn append_with<T>(
        &self,
        message: &Message<'_>,
        direct: impl FnOnce(&LogQueue, &Message<'_>) -> Result<T>,
        named: impl FnOnce(&Kind, &Message<'_>) -> Result<T>,
    ) -> Result<T> {
        match &self.0 {
            PreparedQueue::Direct(queue) => direct(queue, message),
            PreparedQueue::Named { store, topic, queue_id } => out_of_line(move || {
                named(store, &Message { topic, queue_id: *queue_id, ..*message })
            }),
        }
    }

    /// Appends a message to this queue and waits as [`Store::append`](crate::Store::append) does.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`](crate::Store::append).
    #[inline]
    pub fn append(&self, message: &Message<'_>) -> Result<AppendResult> {
        self.append_with(message, LogQueue::append, Kind::append)
    }

    /// Appends a message to this queue without waiting for its sync. To wait, use the returned
    /// [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`](crate::Store::append). A failure of the sync shows only in the
    /// [`Pending`].
    #[inline]
    pub fn begin_append(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        self.append_with(message, LogQueue::begin_append, |store, message| {
            store.begin_append(message, Caller::WaitsLater)
        })
    }

    /// Like [`QueueAppender::begin_append`], for a caller that waits at once; see
    /// [`Store::begin_append_and_wait`](crate::Store::begin_append_and_wait).
    #[doc(hidden)]
    #[inline]
    pub fn begin_append_and_wait(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        self.append_with(message, LogQueue::begin_append, |store, message| {
            store.begin_append(message, Caller::WaitsHere)
        })
    }

    /// Appends a message to this queue and returns a future that resolves when the message is
    /// acknowledged.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_async`](crate::Store::append_async).
    pub fn append_async(&self, message: &Message<'_>) -> Result<AppendFuture> {
        AppendFuture::new(|sink| self.send(message, sink, 0))
    }

    /// Appends a message to this queue and reports its acknowledgement to a [`CompletionSink`], as
    /// [`Store::append_to_sink`](crate::Store::append_to_sink) does.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_to_sink`](crate::Store::append_to_sink).
    #[inline]
    pub fn append_to_sink(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        self.append_with(
            message,
            |queue, message| queue.append_to_sink(message, sink, token),
            |store, message| store.submit(message, sink, token),
        )
    }

    /// Like [`Store::submit`](crate::Store::submit), for this queue.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_to_sink`](crate::Store::append_to_sink).
    #[inline]
    pub fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        self.send(message, sink, token).map(drop)
    }

    #[inline(always)]
    fn send(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<Option<AppendResult>> {
        match &self.0 {
            PreparedQueue::Direct(_) => self.append_to_sink(message, sink, token).map(Some),
            PreparedQueue::Named { store, topic, queue_id } => out_of_line(move || {
                store.send(&Message { topic, queue_id: *queue_id, ..*message }, sink, token)
            }),
        }
    }
}
