//! The offsets that brokers keep for consumer groups, and the counts that follow from them.
//!
//! With POP, a group's offset passes a message when it is delivered. So it does not tell which
//! messages are running.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::client::{Answer, Call, Client, Queue, code, now_ms};
use super::queues::{Queues, SERIES_TOPIC};
use super::retry_queues::RetryQueues;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::{GroupProgress, StartFrom, has_failed_jobs_of, log_start};
use crate::delivery::read::{QueueBatch, ReadRequest, RemoteQueues, TimeBoundary};
use crate::files::codec::pop::pop_origin;
use crate::job_types::jobs::{Backlog, GroupBacklog};
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, SYSTEM_GROUP_PREFIX, retry_topics};
use crate::types::offset::QueueOffset;

#[derive(Debug, Clone)]
pub(super) struct Offsets {
    pub(super) client: Arc<Client>,
    pub(super) queues: Arc<Queues>,
}

/// A request about a queue.
#[derive(Clone)]
struct QueueCall<'q> {
    queue: &'q Queue,
    call: Call,
}

fn commit<'q>(group: &str, topic: &str, queue: &'q Queue, offset: u64) -> QueueCall<'q> {
    let call = Call::new(Request::SetOffset).on(topic, queue.id).with("consumerGroup", group);
    QueueCall { queue, call: call.with("commitOffset", offset) }
}

impl Offsets {
    pub(super) fn get(&self, group: &str, topic: &str, queue: &Queue) -> Result<Option<u64>> {
        Ok(self.get_all(group, topic, &[queue])?.pop().flatten())
    }

    fn get_all(&self, group: &str, topic: &str, queues: &[&Queue]) -> Result<Vec<Option<u64>>> {
        let call = Call::new(Request::Offset).with("consumerGroup", group);
        let call = call.with("setZeroIfNotFound", false);
        let offset = |answer: Answer| {
            answer.unless(code::NOT_FOUND)?.map(|it| it.number("offset")).transpose()
        };
        self.ask_each(&call, topic, queues)?.into_iter().map(offset).collect()
    }

    pub(super) fn set(&self, group: &str, topic: &str, queue: &Queue, offset: u64) -> Result<()> {
        self.set_all(group, &[commit(group, topic, queue, offset)])
    }

    /// Creates the group on the brokers that lack it.
    fn set_all(&self, group: &str, commits: &[QueueCall<'_>]) -> Result<()> {
        let mut refused = Vec::new();
        let mut created = OrderedSet::new();
        for (commit, answer) in commits.iter().zip(self.call_all(commits)?) {
            if answer.unless(code::NO_GROUP)?.is_none() {
                if created.insert(&commit.queue.broker.name) {
                    self.client.ensure_group(&commit.queue.broker, group)?;
                }
                refused.push(commit.clone());
            }
        }
        self.call_all(&refused)?.into_iter().try_for_each(|answer| answer.accepted().map(drop))
    }

    /// Asks for the first or the last offset of each queue.
    fn bounds(&self, request: Request, topic: &str, queues: &[&Queue]) -> Result<Vec<u64>> {
        if request == Request::MaxOffset {
            for queue in queues.iter().filter(|queue| queue.id == 0) {
                self.queues.wait_dispatched(&queue.broker)?;
            }
        }
        let offset =
            |it: Answer| Ok(it.accepted()?.number::<i64>("offset")?.max(0).cast_unsigned());
        self.ask_each(&Call::new(request), topic, queues)?.into_iter().map(offset).collect()
    }

    fn ask_each(&self, call: &Call, topic: &str, queues: &[&Queue]) -> Result<Vec<Answer>> {
        let calls =
            queues.iter().map(|queue| QueueCall { queue, call: call.clone().on(topic, queue.id) });
        self.call_all(&calls.collect::<Vec<_>>())
    }

    /// Sends the requests for one broker together, so that they take one round trip.
    fn call_all(&self, calls: &[QueueCall<'_>]) -> Result<Vec<Answer>> {
        let mut answers = Vec::with_capacity(calls.len());
        for part in calls.chunk_by(|one, next| one.queue.broker.name == next.queue.broker.name) {
            let Some(first) = part.first() else { continue };
            let calls: Vec<_> = part.iter().map(|it| it.call.clone()).collect();
            answers.extend(self.client.call_each(&first.queue.broker, &calls)?);
        }
        Ok(answers)
    }

    /// Decides where a group begins with a topic, unless it has begun. The broker's own "last" is
    /// not the end of a queue, so POP always begins with the first message of a queue without an
    /// offset.
    pub(super) fn begin(&self, group: &str, topic: &str, from: StartFrom) -> Result<()> {
        let route = self.client.ensure_topic(topic)?;
        let (up, down): (Vec<_>, Vec<_>) = route.queues.iter().partition(|it| !it.broker.is_down());
        let has_begun = |queues: &[&Queue]| {
            self.get_all(group, topic, queues).map(|offsets| offsets.iter().any(Option::is_some))
        };
        if has_begun(&up)? {
            return Ok(());
        }
        let queues = if from == StartFrom::First { up } else { [up, down].concat() };
        let starts = match from {
            StartFrom::Auto | StartFrom::First => {
                self.bounds(Request::MinOffset, topic, &queues)?
            }
            StartFrom::Last => self.bounds(Request::MaxOffset, topic, &queues)?,
            StartFrom::Timestamp(ms) => {
                let start = |it: &&Queue| self.queues.at_time(topic, it, ms, TimeBoundary::Lower);
                queues.iter().map(start).collect::<Result<_>>()?
            }
        };
        // Another member may begin at the same time. These offsets are from before it could return,
        // so they skip nothing that it must get.
        if has_begun(&queues)? {
            return Ok(());
        }
        let commits = queues.iter().zip(&starts).map(|(it, at)| commit(group, topic, it, *at));
        self.set_all(group, &commits.collect::<Vec<_>>())?;
        if from != StartFrom::Last
            && let Ok(ends) = self.bounds(Request::MaxOffset, topic, &queues)
        {
            let count = |(start, end): (&u64, &u64)| end.saturating_sub(*start);
            log_start(group, topic, starts.iter().zip(&ends).map(count).sum());
        }
        Ok(())
    }

    /// The topics of each group.
    pub(super) fn groups(&self) -> Result<OrderedMap<String, OrderedSet<String>>> {
        let mut groups = OrderedMap::<_, OrderedSet<_>>::new();
        for broker in self.client.await_brokers()? {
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
        let route = self.client.certain_route(topic)?;
        let queues: Vec<_> = route.iter().flat_map(|route| &route.queues).collect();
        let starts = self.bounds(Request::MinOffset, topic, &queues)?;
        let ends = self.bounds(Request::MaxOffset, topic, &queues)?;
        let ranges = starts.into_iter().zip(ends).map(|(start, end)| start..end);
        let offsets = self.get_all(group, topic, &queues)?;
        let mut all = Vec::new();
        for (queue_id, (range, committed)) in (0..).zip(ranges.zip(offsets)) {
            all.push(GroupProgress {
                topic: topic.to_owned(),
                queue_id,
                committed: QueueOffset::new(committed.unwrap_or(range.start)),
                min_offset: QueueOffset::new(range.start),
                max_offset: QueueOffset::new(range.end),
            });
        }
        Ok(all)
    }

    /// Counts the ready jobs in the retry topic of a group, by the topic that has claimed their
    /// queue. `None` has those of the shared queues.
    fn ready_copies(&self, group: &str, copies: &str) -> Result<OrderedMap<Option<String>, u64>> {
        let assignment = RetryQueues::load(&self.client, group).assignment();
        let mut counts = OrderedMap::new();
        for progress in self.progress_in(group, copies)? {
            let queue = self.queues.find(copies, progress.queue_id)?;
            let claim = queue.and_then(|it| assignment.claim_of(&it.broker.name, it.id));
            *counts.entry(claim.map(|it| it.topic.clone())).or_default() += progress.lag();
        }
        Ok(counts)
    }

    /// The age of the oldest message of a topic that a group has not got. Retries do not count.
    fn age_of_oldest(&self, group: &str, topic: &str) -> Result<Duration> {
        let now_ms = now_ms();
        let mut age_ms = 0;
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

    /// Brokers do not tell from which topic a dead letter is, or a retry in a shared queue. So
    /// these count for each topic of their group.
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
            let revived = |topic: &str| {
                let mut revived = topics.iter().filter(|it| pop_origin(name, it) == Some(topic));
                revived.try_fold(0, |sum, it| lag(it).map(|count| sum + count))
            };
            let [inherited, copies] = retry_topics(name);
            let ready_copies = self.ready_copies(name, &copies)?;
            let copies_for = |topic| ready_copies.get(&topic).copied().unwrap_or(0);
            let shared = lag(&inherited)? + revived(&copies)? + copies_for(None);
            let dead = lag(&format!("{DEAD_LETTER_TOPIC_PREFIX}{name}"))?;
            let wanted =
                |own: &&String| topic.map_or(!has_failed_jobs_of(name, own), |it| it == *own);
            for own in topics.iter().filter(wanted) {
                let ready = lag(own)? + revived(own)? + copies_for(Some(own.clone())) + shared;
                let oldest_ready_age = self.age_of_oldest(name, own)?;
                let counts = Backlog { ready, dead, oldest_ready_age, ..Backlog::default() };
                found.push(GroupBacklog { group: Some(name.clone()), topic: own.clone(), counts });
            }
        }
        Ok(found)
    }
}
