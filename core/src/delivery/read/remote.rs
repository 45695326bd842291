//! The queues of a cluster, which are read through requests and not from files.

use std::future::{Future, poll_fn};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use cairnlog_log::MessageView;
use cairnlog_log::internals::SyncingEnd;

use super::{QueueBatch, ReadRequest, Reading, TailRules, TimeBoundary, WaitFuture, poll_any};
use crate::runtime::error::Result;
use crate::runtime::opaque::opaque_debug;
use crate::runtime::watermark::Watermark;
use crate::types::offset::QueueOffset;
use crate::types::status::ReadOutcome;

/// Methods without a text are those of [`ReadableStore`](crate::ReadableStore).
pub(crate) trait RemoteQueues: Send + Sync {
    fn check(&self) -> Result<()>;
    fn is_closed(&self) -> bool;
    /// Whether the name servers list the topic now. Other calls would wait for the first broker.
    fn is_listed(&self, topic: &str) -> Result<bool>;
    fn read(&self, request: &ReadRequest<'_>) -> Result<QueueBatch>;
    fn queue_range(&self, topic: &str, queue_id: i32) -> Result<Option<Range<QueueOffset>>>;
    fn offset_at_time(
        &self,
        topic: &str,
        queue_id: i32,
        time_ms: i64,
        boundary: TimeBoundary,
    ) -> Result<Option<QueueOffset>>;
    fn topics(&self) -> Result<Vec<String>>;
    fn queues_of(&self, topic: &str) -> Result<Vec<i32>>;
    /// Also the queues that never had a message.
    fn all_queues_of(&self, topic: &str) -> Result<Vec<i32>>;
    fn query_key(
        &self,
        topic: &str,
        key: &str,
        times: (i64, i64),
        max_messages: usize,
    ) -> Result<Vec<MessageView>>;
    fn find_by_message_id(&self, topic: &str, id: &str) -> Result<Option<MessageView>>;
    /// The queue offset after the last message of a queue. It rises while the caller keeps it.
    fn end_of(&self, topic: &str, queue_id: i32) -> Result<Arc<Watermark>>;
    /// Rises at least when the topic gets a queue.
    fn routes_changed(&self, topic: &str) -> Arc<Watermark>;
}

opaque_debug!(RemoteQueues);

/// The queues of a directory or of a cluster.
#[derive(Debug, Clone)]
pub(crate) enum AnyQueues {
    Local(Reading),
    Remote(Arc<dyn RemoteQueues>),
}

impl AnyQueues {
    /// For a tail, which ends without an error when its store is closed.
    pub(super) fn read(
        &self,
        request: &ReadRequest<'_>,
        rules: &mut TailRules,
        end: Option<&SyncingEnd>,
    ) -> Result<QueueBatch> {
        let nothing = || QueueBatch::new(ReadOutcome::NoMessageInQueue, Vec::new(), 0, 0..0);
        let no_queue = || QueueBatch::new(ReadOutcome::NoMatchedLogicQueue, Vec::new(), 0, 0..0);
        match self {
            Self::Local(reading) => rules.read(reading, end, request),
            Self::Remote(queues) => {
                let read = |is_listed| {
                    if is_listed {
                        rules.check_remote(request, queues.read(request)?)
                    } else {
                        Ok(no_queue())
                    }
                };
                unless_closed(&**queues, queues.is_listed(request.topic).and_then(read), nothing)
            }
        }
    }

    pub(crate) fn wait_message(
        &self,
        topic: &str,
        queue_id: i32,
        offset: u64,
        deadline: Option<Instant>,
    ) -> Result<bool> {
        Ok(match self {
            Self::Local(reading) => reading.wait_message(topic, queue_id, offset, deadline),
            Self::Remote(queues) => end_of(&**queues, topic, queue_id)?.wait_past(offset, deadline),
        })
    }

    pub(crate) fn wait_message_async(
        &self,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> Result<WaitFuture> {
        match self {
            Self::Local(reading) => reading.wait_message_async(topic, queue_id, offset),
            Self::Remote(queues) => {
                Ok(WaitFuture::new(end_of(&**queues, topic, queue_id)?, offset.saturating_add(1)))
            }
        }
    }

    /// Waits until one of the queues can be read at its offset, or the topic has another queue.
    pub(crate) fn wait_topic_async(
        &self,
        topic: &str,
        known: &[(i32, QueueOffset)],
    ) -> Result<impl Future<Output = ()> + Send + use<>> {
        let mut waits = match self {
            Self::Local(reading) => reading.waits_for_topic(topic, known)?,
            Self::Remote(queues) => {
                let changed = queues.routes_changed(topic);
                let mut waits = vec![WaitFuture::new(Arc::clone(&changed), changed.get() + 1)];
                let is_listed = queues.is_listed(topic)?;
                for queue_id in if is_listed { queues.all_queues_of(topic)? } else { Vec::new() } {
                    let offset = known.iter().find(|(id, _)| *id == queue_id);
                    let offset = offset.map_or(0, |(_, offset)| offset.get());
                    waits.push(self.wait_message_async(topic, queue_id, offset)?);
                }
                waits
            }
        };
        Ok(poll_fn(move |context| poll_any(&mut waits, context)))
    }
}

/// Replaces the error of a call that the close has ended.
fn unless_closed<T>(queues: &dyn RemoteQueues, result: Result<T>, ended: fn() -> T) -> Result<T> {
    result.or_else(|error| if queues.is_closed() { Ok(ended()) } else { Err(error) })
}

fn end_of(queues: &dyn RemoteQueues, topic: &str, queue_id: i32) -> Result<Arc<Watermark>> {
    unless_closed(queues, queues.end_of(topic, queue_id), || {
        let closed = Arc::<Watermark>::default();
        closed.close();
        closed
    })
}
