//! Consumer groups.

use std::sync::Arc;

use super::Engine;
use crate::backend::Consuming;
use crate::delivery::filter::Filter;
use crate::delivery::group::{
    Consumer, ConsumerOptions, GroupProgress, LocalConsumer, Origin, Retry,
};
use crate::files::state::consumer_offsets::check_group;
use crate::log::commit_log::{check_queue_id, check_topic};
use crate::runtime::error::{Error, Result};
use crate::types::jobs::Backlog;
use crate::types::names::DEAD_LETTER_TOPIC_PREFIX;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

impl Engine {
    /// Adds a member to a group, for a consumer in any process.
    pub(crate) fn add_member(
        &self,
        group: &str,
        options: ConsumerOptions,
        origin: Origin,
    ) -> Result<LocalConsumer> {
        self.writer.log.check_open()?;
        let reading = self.readable.reading_now()?.clone();
        let dispatcher = Arc::clone(&self.dispatching()?.dispatcher);
        let (writer, groups) = (Arc::clone(&self.writer), self.all_groups()?);
        LocalConsumer::join(writer, reading, dispatcher, groups, group, options, origin)
    }

    pub(crate) fn has_dead_letter(&self, _group: &str, _id: &str) -> Result<bool> {
        todo!()
    }

    /// A number that grows by one with each dead letter that the group tries again.
    pub(crate) fn dead_letters_passed(&self, group: &str) -> Result<u64> {
        let (groups, topic) = (self.all_groups()?, format!("{DEAD_LETTER_TOPIC_PREFIX}{group}"));
        let ranges = groups.ranges_of(&self.writer, &topic).into_iter();
        let next = |queue_id| groups.offset(group, &topic, queue_id).unwrap_or_default();
        Ok(ranges.map(|(queue_id, range)| next(queue_id).max(range.start).get()).sum())
    }

    /// The number of messages that a group sent back and that wait for their next try.
    fn waiting_retries(&self, group: &str) -> Result<u64> {
        self.commit_log();
        let dispatched = self.dispatching()?.dispatcher.dispatched().get();
        self.delays.as_ref().map_or(Ok(0), |delays| delays.count_retries(group, dispatched))
    }
}

impl Consuming for Engine {
    fn join(&self, group: &str, options: ConsumerOptions, is_listener: bool) -> Result<Consumer> {
        let origin = Origin { process: std::process::id(), session: None, is_listener };
        let member = self.add_member(group, options, origin)?;
        Ok(Consumer::new(Arc::new(member)))
    }

    /// Messages that are not in their queue yet count.
    fn group_progress(&self, group: &str) -> Result<Vec<GroupProgress>> {
        let groups = self.all_groups()?;
        // Count waiting messages first. One that becomes due meanwhile is then counted twice.
        // Otherwise it could be missed.
        let waiting = self.waiting_retries(group)?;
        groups.collect();
        groups.offsets.progress(group, waiting, |topic| Ok(groups.ranges_of(&self.writer, topic)))
    }

    fn groups(&self) -> Result<Vec<String>> {
        Ok(self.all_groups()?.names())
    }

    fn consumer_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
    ) -> Result<Option<QueueOffset>> {
        Ok(self.all_groups()?.offset(group, topic, queue_id))
    }

    fn commit_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<()> {
        let groups = self.all_groups()?;
        self.writer.log.check_open()?;
        check_group(group)?;
        check_topic(topic)?;
        check_queue_id(queue_id)?;
        let end = QueueOffset::new(self.readable.reading_now()?.end(topic, queue_id)?);
        if offset > end {
            let what = format!("the queue ends at {end}: there is nothing");
            return Err(Error::new(Status::OffsetOutOfRange, what).at_offset(offset.get()));
        }
        groups.set_offset(group, topic, queue_id, offset);
        self.dispatching()?.dispatcher.interrupt();
        Ok(())
    }

    fn retry_dead_letters(&self, group: &str) -> Result<u64> {
        check_group(group)?;
        let groups = self.all_groups()?;
        let topic = format!("{DEAD_LETTER_TOPIC_PREFIX}{group}");
        let mut count = 0;
        for queue_id in self.readable.queues_of(&topic)? {
            let next = groups.offset(group, &topic, queue_id).unwrap_or_default();
            let mut letters = self.readable.tail(&topic, queue_id, next, Filter::all())?;
            while let Some(letter) = letters.next() {
                Retry { group }.revive(&self.writer, &letter?)?;
                groups.set_offset(group, &topic, queue_id, letters.offset());
                count += 1;
            }
        }
        groups.persist()?;
        Ok(count)
    }

    fn delete_group(&self, group: &str) -> Result<bool> {
        self.writer.log.check_open()?;
        self.all_groups()?.delete(group)
    }

    fn persist_offsets(&self) -> Result<()> {
        self.all_groups()?.persist()
    }

    fn retry_dead_letter(&self, _group: &str, _id: &str) -> Result<bool> {
        todo!()
    }

    fn delete_dead_letter(&self, _group: &str, _id: &str) -> Result<bool> {
        todo!()
    }

    fn backlog(&self, _group: &str, _topic: &str) -> Result<Backlog> {
        todo!()
    }
}
