//! Consumer groups on a cluster.

use std::sync::Arc;

use super::Cluster;
use crate::backend::Consuming;
use crate::cluster::consumer::{ClusterConsumer, Copies};
use crate::delivery::group::{Consumer, ConsumerOptions, GroupProgress, Member};
use crate::delivery::read::{ReadRequest, RemoteQueues};
use crate::job_types::jobs::GroupBacklog;
use crate::runtime::error::{Error, Result, unsupported};
use crate::state::consumer_offsets::check_group;
use crate::types::names::DEAD_LETTER_TOPIC_PREFIX;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

impl Cluster {
    /// What the filter of one member skips, no other member gets.
    fn check_filters(&self, group: &str, options: &ConsumerOptions) -> Result<()> {
        let differs = |other: &Arc<ClusterConsumer>| {
            let mut subscriptions = other.session.options.subscriptions.iter();
            subscriptions.any(|(topic, filter)| {
                options
                    .subscriptions
                    .get(topic)
                    .is_some_and(|it| it.identity() != filter.identity())
            })
        };
        let mut members = self.consumers();
        members.retain(|other| other.group() == group && !other.is_closed());
        if members.iter().any(differs) {
            Err(unsupported("a group with two filters for one topic"))
        } else {
            Ok(())
        }
    }
}

impl Consuming for Cluster {
    fn join(&self, group: &str, options: ConsumerOptions, is_listener: bool) -> Result<Consumer> {
        self.client().check()?;
        self.check_filters(group, &options)?;

        let member = ClusterConsumer::join(
            &self.producer,
            &self.offsets,
            &self.series,
            &self.expired,
            group,
            options,
            is_listener,
        )?;
        let mut consumers = self.consumers.lock();
        consumers.retain(|other| other.strong_count() > 0);
        consumers.push(Arc::downgrade(&member));
        Ok(Consumer::new(member))
    }

    fn groups(&self) -> Result<Vec<String>> {
        Ok(self.offsets.groups()?.into_keys().collect())
    }

    fn group_progress(&self, group: &str) -> Result<Vec<GroupProgress>> {
        self.offsets.progress(group)
    }

    fn consumer_offset(
        &self,
        group: &str,
        topic: &str,
        number: i32,
    ) -> Result<Option<QueueOffset>> {
        let Some(queue) = self.offsets.queues.find(topic, number)? else { return Ok(None) };
        Ok(self.offsets.get(group, topic, &queue)?.map(QueueOffset::new))
    }

    fn commit_offset(&self, group: &str, topic: &str, number: i32, to: QueueOffset) -> Result<()> {
        check_group(group)?;
        let queue = self.offsets.queues.find(topic, number)?.ok_or_else(|| {
            Error::new(Status::QueueIdIllegal, format!("{topic} has no queue {number}"))
        })?;
        let end = self.offsets.queues.range(topic, &queue)?.end;
        if to.get() > end {
            return Err(Error::new(
                Status::OffsetOutOfRange,
                "the offset is after the queue's end",
            )
            .expected(format!("at most {end}"), to));
        }
        self.offsets.set(group, topic, &queue, to.get())
    }

    /// The offset of the group in its dead-letter topic tells which ones were tried again.
    fn retry_dead_letters(&self, group: &str) -> Result<u64> {
        check_group(group)?;
        let topic = format!("{DEAD_LETTER_TOPIC_PREFIX}{group}");
        let queues = &self.offsets.queues;
        let copies = Copies::new(&self.producer, group);
        let mut count = 0;
        self.client().check()?;
        self.client().fresh_route(&topic)?;
        for progress in self.offsets.progress_in(group, &topic)? {
            let Some(queue) = queues.find(&topic, progress.queue_id)? else { continue };
            let mut next = progress.committed.max(progress.min_offset).to_i64();
            while next < progress.max_offset.to_i64() {
                let left =
                    usize::try_from(progress.max_offset.to_i64() - next).unwrap_or(usize::MAX);
                let request = ReadRequest::new(&topic, progress.queue_id, next);
                let batch = queues.read(&request.max_messages(left.min(32)))?;
                batch
                    .messages()
                    .iter()
                    .try_for_each(|letter| copies.revive(&queue.broker, letter))?;
                count += batch.messages().len() as u64;
                next = batch.next_offset().max(next + 1);
                self.offsets.set(group, &topic, &queue, next.cast_unsigned())?;
            }
        }
        Ok(count)
    }

    fn retry_dead_letter(&self, _: &str, _: &str) -> Result<bool> {
        self.refuse("retry_dead_letter")
    }

    fn delete_dead_letter(&self, _: &str, _: &str) -> Result<bool> {
        self.refuse("delete_dead_letter")
    }

    fn backlogs(&self, group: Option<&str>, topic: Option<&str>) -> Result<Vec<GroupBacklog>> {
        self.offsets.backlogs(group, topic)
    }

    fn delete_group(&self, _: &str) -> Result<bool> {
        self.refuse("delete_group")
    }

    fn persist_offsets(&self) -> Result<()> {
        self.refuse("persist_offsets")
    }
}
