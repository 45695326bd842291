//! The offsets that brokers keep for consumer groups, and the counts that follow from them.
//!
//! With POP, a group's offset passes a message when it is delivered. So it does not tell which
//! messages are running.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::client::{Call, Client, Queue, code, now_ms};
use super::queues::{Queues, SERIES_TOPIC};
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::{GroupProgress, StartFrom, has_failed_jobs_of};
use crate::delivery::read::{QueueBatch, ReadRequest, RemoteQueues, TimeBoundary};
use crate::files::codec::pop::pop_origin;
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;
use crate::types::jobs::{Backlog, GroupBacklog};
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, SYSTEM_GROUP_PREFIX, retry_topics};
use crate::types::offset::QueueOffset;

#[derive(Debug, Clone)]
pub(super) struct Offsets {
    pub(super) client: Arc<Client>,
    pub(super) queues: Arc<Queues>,
}

impl Offsets {
    pub(super) fn get(&self, group: &str, topic: &str, queue: &Queue) -> Result<Option<u64>> {
        let call = Call::new(Request::Offset).on(topic, queue.id).with("consumerGroup", group);
        let answer = self.client.call(&queue.broker, &call.with("setZeroIfNotFound", false))?;
        answer.unless(code::NOT_FOUND)?.map(|answer| answer.number("offset")).transpose()
    }

    pub(super) fn set(&self, group: &str, topic: &str, queue: &Queue, offset: u64) -> Result<()> {
        let call = Call::new(Request::SetOffset).on(topic, queue.id).with("consumerGroup", group);
        let call = call.with("commitOffset", offset);
        if self.client.call(&queue.broker, &call)?.unless(code::NO_GROUP)?.is_none() {
            self.client.ensure_group(&queue.broker, group)?;
            self.client.call(&queue.broker, &call)?.accepted()?;
        }
        Ok(())
    }

    /// Decides where a group begins with a topic, unless it has begun. The broker's own "last" is
    /// not the end of a queue, so POP always begins with the first message of a queue without an
    /// offset.
    pub(super) fn begin(&self, group: &str, topic: &str, from: StartFrom) -> Result<()> {
        let route = self.client.ensure_topic(topic)?;
        let (up, down): (Vec<_>, Vec<_>) = route.queues.iter().partition(|it| !it.broker.is_down());
        let has_begun = |queues: &[&Queue]| {
            let mut found = queues.iter().map(|queue| self.get(group, topic, queue));
            found.find_map(Result::transpose).transpose().map(|offset| offset.is_some())
        };
        if has_begun(&up)? {
            return Ok(());
        }
        let queues = if from == StartFrom::First { up } else { [up, down].concat() };
        let start = |queue: &&Queue| match from {
            StartFrom::First => self.queues.offset(Request::MinOffset, topic, queue),
            StartFrom::Last => self.queues.range(topic, queue).map(|range| range.end),
            StartFrom::Timestamp(ms) => self.queues.at_time(topic, queue, ms, TimeBoundary::Lower),
        };
        let starts = queues.iter().map(start).collect::<Result<Vec<_>>>()?;
        // Another member may begin at the same time. These offsets are from before it could return,
        // so they skip nothing that it must get.
        if has_begun(&queues)? {
            return Ok(());
        }
        queues.iter().zip(starts).try_for_each(|(queue, at)| self.set(group, topic, queue, at))
    }

    /// The topics of each group.
    pub(super) fn groups(&self) -> Result<OrderedMap<String, OrderedSet<String>>> {
        let mut groups = OrderedMap::<_, OrderedSet<_>>::new();
        for broker in self.client.present_brokers()? {
            let all = self.client.call(&broker, &Call::new(Request::GroupOffsets))?;
            let all = all.accepted()?.json()?;
            let table = all.get("offsetTable").and_then(Value::as_object).into_iter().flatten();
            for (topic, group) in table.filter_map(|(name, _)| name.split_once('@')) {
                if !group.starts_with(SYSTEM_GROUP_PREFIX) && topic != SERIES_TOPIC {
                    groups.entry(group.to_owned()).or_default().insert(topic.to_owned());
                }
            }
        }
        Ok(groups)
    }

    pub(super) fn progress(&self, group: &str) -> Result<Vec<GroupProgress>> {
        let Some(mut topics) = self.groups()?.remove(group) else { return Ok(Vec::new()) };
        topics.extend(retry_topics(group));
        let of_topics = topics.iter().map(|topic| self.progress_in(group, topic));
        let mut all = of_topics.collect::<Result<Vec<_>>>()?.concat();
        all.retain(|queue| queue.max_offset.get() > 0 || !has_failed_jobs_of(group, &queue.topic));
        Ok(all)
    }

    pub(super) fn progress_in(&self, group: &str, topic: &str) -> Result<Vec<GroupProgress>> {
        let route = self.client.route(topic)?;
        let progress = |(queue_id, queue)| {
            let range = self.queues.range(topic, queue)?;
            let committed = self.get(group, topic, queue)?.unwrap_or(range.start);
            let [committed, min_offset, max_offset] =
                [committed, range.start, range.end].map(QueueOffset::new);
            Ok(GroupProgress {
                topic: topic.to_owned(),
                queue_id,
                committed,
                min_offset,
                max_offset,
            })
        };
        route.iter().flat_map(|route| route.numbered()).map(progress).collect()
    }

    /// The age of the oldest message of a topic that a group has not got. Retries do not count.
    fn age_of_oldest(&self, group: &str, topic: &str) -> Result<Duration> {
        let (now_ms, mut age_ms) = (now_ms(), 0);
        for queue in self.progress_in(group, topic)?.iter().filter(|queue| queue.lag() > 0) {
            let next = queue.committed.max(queue.min_offset).to_i64();
            let request = ReadRequest::new(topic, queue.queue_id, next).max_messages(1);
            // Counts need no permission to read.
            let batch = self.queues.read(&request).ok();
            for message in batch.iter().flat_map(QueueBatch::messages) {
                age_ms = now_ms.saturating_sub(message.store_timestamp_ms()).max(age_ms);
            }
        }
        Ok(Duration::from_millis(age_ms.cast_unsigned()))
    }

    /// Brokers do not tell from which topic a retry or a dead letter is. So these count for each
    /// topic of their group.
    pub(super) fn backlogs(
        &self,
        group: Option<&str>,
        topic: Option<&str>,
    ) -> Result<Vec<GroupBacklog>> {
        let mut groups = self.groups()?;
        if let (Some(group), Some(topic)) = (group, topic) {
            groups.entry(group.to_owned()).or_default().insert(topic.to_owned());
        }
        let mut found = Vec::new();
        for (name, topics) in groups.iter().filter(|it| group.is_none_or(|group| group == it.0)) {
            let lag = |topic: &str| -> Result<u64> {
                Ok(self.progress_in(name, topic)?.iter().map(GroupProgress::lag).sum())
            };
            let with_revived = |topic: &str| {
                let mut revived = topics.iter().filter(|it| pop_origin(name, it) == Some(topic));
                revived.try_fold(lag(topic)?, |sum, it| lag(it).map(|count| sum + count))
            };
            let [inherited, copies] = retry_topics(name);
            let retries = lag(&inherited)? + with_revived(&copies)?;
            let dead = lag(&format!("{DEAD_LETTER_TOPIC_PREFIX}{name}"))?;
            let wanted =
                |own: &&String| topic.map_or(!has_failed_jobs_of(name, own), |it| it == *own);
            for own in topics.iter().filter(wanted) {
                let ready = with_revived(own)? + retries;
                let oldest_ready_age = self.age_of_oldest(name, own)?;
                let counts = Backlog { ready, dead, oldest_ready_age, ..Backlog::default() };
                found.push(GroupBacklog { group: Some(name.clone()), topic: own.clone(), counts });
            }
        }
        Ok(found)
    }
}
