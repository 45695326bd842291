//! The queues of a directory or of a cluster, as tails and waits use them. Those of a cluster are
//! read through requests.

use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use cairnlog_log::MessageView;
use cairnlog_log::internals::ScanEnd;

use super::wait::{AnyOf, MessageArrival};
use super::{
    QueueBatch, ReadRequest, Reading, Source, TailRules, TimeBoundary, WaitFuture, WatchedStore,
};
use crate::collections::OrderedMap;
use crate::runtime::error::Result;
use crate::runtime::opaque::opaque_debug;
use crate::runtime::wait::Awaited;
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
    /// Reads for a tail.
    pub(super) fn read(
        &self,
        request: &ReadRequest<'_>,
        rules: &mut TailRules,
    ) -> Result<QueueBatch> {
        match self {
            Self::Local(reading) => rules.read(reading, request),
            Self::Remote(queues) if queues.is_listed(request.topic)? => {
                rules.check_remote(request, queues.read(request)?)
            }
            Self::Remote(_) => {
                Ok(QueueBatch::new(ReadOutcome::NoMatchedLogicQueue, Vec::new(), 0, 0..0))
            }
        }
    }

    /// The ids of a topic's queues that have had messages. A tail waits for a topic that a cluster
    /// does not list.
    pub(super) fn queue_ids(&self, topic: &str) -> Result<Vec<i32>> {
        match self {
            Self::Local(reading) => {
                reading.refresh();
                reading.queue_ids(topic)
            }
            Self::Remote(queues) if queues.is_listed(topic)? => queues.queues_of(topic),
            Self::Remote(_) => Ok(Vec::new()),
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        match self {
            // A reader ends its waits a moment before it closes its log.
            Self::Local(Reading { source: Source::WatchedStore(watched), .. }) => {
                watched.of_log.is_closed()
            }
            Self::Local(reading) => reading.log.committed().is_closed(),
            Self::Remote(queues) => queues.is_closed(),
        }
    }

    /// The readable end of the log, as far as it is known.
    pub(super) fn log_end(&self) -> u64 {
        let Self::Local(reading) = self else { return 0 };
        reading.log.committed().get()
    }

    /// The end of a queue with all that was appended. 0 on a cluster, whose reads see to that.
    pub(super) fn end_now(&self, topic: &str, queue_id: i32) -> Result<u64> {
        let Self::Local(reading) = self else { return Ok(0) };
        reading.refresh();
        reading.end(topic, queue_id)
    }

    /// The end of a queue without a look at any file.
    pub(super) fn last_known_end(&self, topic: &str, queue_id: i32) -> u64 {
        let Self::Local(reading) = self else { return 0 };
        let end = reading.queues.find(topic, queue_id).map_or(0, |queue| queue.range().end);
        reading.appended_end(topic, queue_id, end)
    }

    /// Whether another process has appended since the log had this end, perhaps to any queue.
    pub(super) fn may_hide_messages(&self, log_end: u64) -> bool {
        self.watched().is_some() && (self.log_end() > log_end || self.catch_up().is_some())
    }

    /// See [`ScanEnd::catch_up`].
    pub(super) fn catch_up(&self) -> Option<Box<dyn Awaited>> {
        Arc::clone(&self.watched()?.of_log).catch_up()
    }

    fn watched(&self) -> Option<&WatchedStore> {
        match self {
            Self::Local(Reading { source: Source::WatchedStore(watched), .. }) => Some(watched),
            _ => None,
        }
    }

    /// Happens when a queue can be read at an offset.
    pub(crate) fn arrival(
        &self,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> Result<Box<dyn Awaited>> {
        let Self::Local(reading) = self else {
            return Ok(AnyOf::boxed(vec![self.wait_message_async(topic, queue_id, offset)?]));
        };
        let reading = reading.clone();
        let topic = topic.to_owned();
        Ok(Box::new(MessageArrival { reading, topic, queue_id, offset, future: None }))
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

    /// Happens when one of the `known` queues of a topic can be read at its offset, or the topic
    /// has another queue.
    pub(super) fn arrival_in_topic(
        &self,
        topic: &str,
        known: OrderedMap<i32, u64>,
    ) -> Result<Box<dyn Awaited>> {
        // The count comes first, so that no queue is missed that is made after the list.
        let next_move =
            |count: Arc<Watermark>| WaitFuture::new(Arc::clone(&count), count.get() + 1);
        let (more_queues, queue_ids) = match self {
            Self::Local(reading @ Reading { source: Source::WatchedStore(watched), .. }) => {
                let reading = reading.clone();
                let topic = topic.to_owned();
                let brings = move || reading.ends_wait_in_topic(&topic, &known);
                return Ok(Arc::clone(&watched.of_log).polled(None, Arc::new(brings)));
            }
            Self::Local(reading) => {
                let count = next_move(reading.queues.count_of(topic));
                let others = reading.queues.numbers(topic).into_iter();
                // A known queue need not exist. A close ends the wait for it all the same.
                let others = others.filter(|id| !known.contains_key(id));
                (count, known.keys().copied().chain(others).collect())
            }
            Self::Remote(queues) => {
                let changed = next_move(queues.routes_changed(topic));
                let is_listed = queues.is_listed(topic)?;
                (changed, if is_listed { queues.all_queues_of(topic)? } else { Vec::new() })
            }
        };
        let mut waits = vec![more_queues];
        for queue_id in queue_ids {
            let offset = known.get(&queue_id).copied().unwrap_or(0);
            waits.push(self.wait_message_async(topic, queue_id, offset)?);
        }
        Ok(AnyOf::boxed(waits))
    }
}

/// A close ends the wait without an error.
fn end_of(queues: &dyn RemoteQueues, topic: &str, queue_id: i32) -> Result<Arc<Watermark>> {
    queues.end_of(topic, queue_id).or_else(|error| {
        let closed = Arc::<Watermark>::default();
        closed.close();
        if queues.is_closed() { Ok(closed) } else { Err(error) }
    })
}
