//! Finds the unfinished jobs that retention has moved out of a topic.

use std::collections::HashMap;
use std::ops::Range;

use cairnlog_log::MessageView;

use super::{Consumed, Contents, JobSource, Positions, Selection, without};
use crate::collections::Sort;
use crate::delivery::group::rules::position::Attempts;
use crate::delivery::group::rules::record::{first_queue_offset, is_moved_unfailed};
use crate::files::codec::properties::{PROPERTY_MOVED, PROPERTY_STORED};
use crate::job_types::jobs::JobSet;
use crate::jobs::{Identity, Table};
use crate::options::RetentionRule;
use crate::runtime::error::Result;
use crate::state::consumer_offsets::Departure;
use crate::state::{ConsumerOffsets, RetryQueue};
use crate::types::names::RETRY_TOPIC_PREFIX;
use crate::types::offset::PhysicalOffset;
use crate::writer::Writer;

/// The copy of a job in the retry topic of one group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MovedJob {
    /// The physical offset in the id of the job, which the messages of an inner batch share, and
    /// the CRC of its body.
    name: (u64, u32),
    /// When it came to its topic. A copy of version 0.1.0 has only the time of its birth.
    pub(crate) stored_ms: i64,
    pub(crate) copy: PhysicalOffset,
    /// The queue of the retry topic that has the copy.
    queue_id: i32,
    /// See [`JobSource::first_place`].
    first_place: Option<(i32, u64)>,
    pub(crate) size_bytes: u32,
}

/// Shows running jobs as ready, so that one pass finds all unfinished ones.
struct WithoutConsumers<'a>(&'a dyn Positions);

impl Positions for WithoutConsumers<'_> {
    fn offsets(&self) -> &ConsumerOffsets {
        self.0.offsets()
    }

    fn consumed(&self, group: &str, topic: &str, queue_id: i32) -> Consumed {
        Consumed { running: Vec::new(), ..self.0.consumed(group, topic, queue_id) }
    }

    fn attempts(&self, group: &str, topic: &str, queue_id: i32, offset: u64) -> Attempts {
        self.0.attempts(group, topic, queue_id, offset)
    }
}

impl JobSource<'_> {
    /// The jobs that have moved for a group and are no longer in their topic, in the order of each
    /// queue.
    fn moved_for(
        &self,
        positions: &dyn Positions,
        group: &str,
        topic: &str,
    ) -> Result<Vec<MovedJob>> {
        let mut jobs = Vec::new();
        let selection = Selection::unchecked(group, topic, JobSet::Ready);
        selection.for_each_copy(*self, &WithoutConsumers(positions), &mut |copy| {
            if is_moved_unfailed(copy)
                && self.jobs.with(|table| self.record_in_topic(table, topic, copy))?.is_none()
            {
                let stored_ms = copy.property(PROPERTY_STORED).and_then(|it| it.parse().ok());
                jobs.push(MovedJob {
                    name: (Identity::of(&copy.record()).id, copy.body_crc()),
                    stored_ms: stored_ms.unwrap_or_else(|| copy.born_timestamp_ms()),
                    copy: copy.physical_offset(),
                    queue_id: copy.queue_id(),
                    first_place: self.first_place(copy),
                    size_bytes: copy.size_bytes(),
                });
            }
            Ok(())
        })?;
        Ok(jobs)
    }

    /// The queue offsets of the revoked jobs in a queue of a topic, or in a queue of moved jobs.
    /// Sorted.
    pub(in crate::delivery::group) fn revoked_in(
        &self,
        contents: &Contents<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<Vec<Range<u64>>> {
        let revoked = self.jobs.revoked_in(topic, queue_id)?;
        let Some(first) = self.ordered_topic(topic, queue_id) else { return Ok(revoked) };
        let Some(purge) = self.jobs.last_purge(&first)? else { return Ok(revoked) };
        // A purged job does not move, so all its copies are before the purge.
        let range = contents.ranges(topic).find(|(id, _)| *id == queue_id).unwrap_or_default().1;
        let purged = 0..contents.first_from(topic, queue_id, range, purge)?;
        let later = without(revoked, std::slice::from_ref(&purged));
        Ok(std::iter::once(purged).chain(later).collect())
    }

    /// The jobs of a topic that have moved for the `others` and not for a group, each once, the
    /// oldest first. Leaves out those that its predecessor has finished.
    pub(crate) fn moved_for_others(
        &self,
        positions: &dyn Positions,
        group: &str,
        others: &[String],
        topic: &str,
        predecessor: Option<&Departure>,
    ) -> Result<Vec<MovedJob>> {
        let groups: Vec<_> = others.iter().filter(|other| *other != group).collect();
        if groups.is_empty() {
            return Ok(Vec::new());
        }
        let mut lacking = Vec::new();
        let mut known = HashMap::<_, usize>::new();
        for job in self.moved_for(positions, group, topic)? {
            *known.entry(job.name).or_default() += 1;
        }
        for other in &groups {
            // Equal messages of a batch are in one queue. The same name in two queues is one job,
            // which a power failure has left beside its later attempt.
            let mut counts = HashMap::<_, usize>::new();
            for job in self.moved_for(positions, other, topic)? {
                let count = counts.entry((job.queue_id, job.name)).or_default();
                let known = known.entry(job.name).or_default();
                *count += 1;
                if count > known {
                    *known = *count;
                    lacking.push(job);
                }
            }
        }
        if let Some(predecessor) = predecessor {
            let is_unfinished = |(queue_id, offset)| {
                predecessor.queues.get(&queue_id).is_none_or(|it| !it.finished.contains(offset))
            };
            lacking.retain(|job| job.first_place.is_some_and(is_unfinished));
        }
        lacking.order_by(|job| job.stored_ms);
        Ok(lacking)
    }

    /// The moved jobs that a group would get when it begins with a topic. None after that.
    pub(in crate::delivery::group) fn moved_for_new_group(
        &self,
        positions: &dyn Positions,
        group: &str,
        topic: &str,
    ) -> Result<Vec<MovedJob>> {
        let offsets = positions.offsets();
        if offsets.consumes(group, topic) {
            return Ok(Vec::new());
        }
        let others = offsets.consumers_of(topic);
        let predecessor = offsets.predecessor(group, topic);
        self.moved_for_others(positions, group, &others, topic, predecessor.as_ref())
    }

    /// If the jobs in a queue of a retry topic keep their places in the order of another topic,
    /// that topic.
    pub(crate) fn ordered_topic(&self, retry_topic: &str, queue_id: i32) -> Option<String> {
        match self.settings.retry_queue(retry_topic, queue_id)? {
            RetryQueue::Moved { topic, .. } => Some(topic),
            RetryQueue::Retries { .. } => None,
        }
    }

    /// The queue id and the queue offset that a moved job had in its topic, if they are known.
    pub(crate) fn first_place(&self, copy: &MessageView) -> Option<(i32, u64)> {
        match self.settings.retry_queue(&copy.topic(), copy.queue_id())? {
            RetryQueue::Moved { queue_id, .. } => Some((queue_id, first_queue_offset(copy)?)),
            RetryQueue::Retries { .. } => None,
        }
    }

    /// The record that a queue of its topic has of a moved job or a retry: its first one, or one
    /// that a leaving group has returned.
    pub(crate) fn record_in_topic(
        &self,
        table: &Table,
        topic: &str,
        copy: &MessageView,
    ) -> Result<Option<MessageView>> {
        let is_there = |record: &MessageView| {
            let start =
                || self.queues.find(topic, record.queue_id()).map_or(0, |it| it.range().start);
            record.topic() == topic
                && record.born_timestamp_ms() == copy.born_timestamp_ms()
                && record.queue_offset().get() >= start()
        };
        Ok(table.records_of(Identity::of(&copy.record()).id)?.into_iter().rfind(is_there))
    }
}

/// The newest copy of a job that retention has moved to the retry topic of a group.
pub(in crate::delivery::group) fn newest_copy(
    writer: &Writer,
    group: &str,
    job: u64,
) -> Option<MessageView> {
    if writer.options.retention_rule != RetentionRule::Jobs {
        return None;
    }
    let records = writer.jobs().ok()?.with(|table| table.records_of(job)).ok()?;
    records.into_iter().rfind(|copy| {
        copy.topic().strip_prefix(RETRY_TOPIC_PREFIX) == Some(group)
            && copy.property(PROPERTY_MOVED).is_some()
    })
}
