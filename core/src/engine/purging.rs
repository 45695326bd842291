//! Purges and deletes topics, and deletes groups.
//!
//! One control record revokes all jobs of a topic. They are then marked as done, so that offsets,
//! brokers and retention know it. If a crash comes in between, consumers still skip them. The same
//! control record for a retry topic revokes the retries and the moved jobs of its group.

use std::iter::once;

use cairnlog_log::internals::find_at;

use super::Engine;
use super::succession::Successor;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::Groups;
use crate::delivery::group::backlog::Selection;
use crate::job_types::jobs::{Effect, JobQuery, JobSet};
use crate::jobs::Revocation;
use crate::runtime::error::{Error, Result};
use crate::types::names::{
    CHECK_MAX_TIME_TOPIC, CLUSTER_RETRY_PREFIX, DEAD_LETTER_TOPIC_PREFIX, HALF_TOPIC,
    LIGHT_QUEUE_PREFIX, OP_TOPIC, RETRY_TOPIC_PREFIX, SCHEDULE_TOPIC, SYSTEM_TOPIC_PREFIX,
    group_of_failed, is_store_topic, retry_topics, topics_of_failed,
};
use crate::types::status::Status;
use crate::writer::Writer;

/// The beginnings of the names of topics that belong to the store.
const OF_THE_STORE: [&str; 9] = [
    RETRY_TOPIC_PREFIX,
    CLUSTER_RETRY_PREFIX,
    DEAD_LETTER_TOPIC_PREFIX,
    LIGHT_QUEUE_PREFIX,
    SYSTEM_TOPIC_PREFIX,
    SCHEDULE_TOPIC,
    HALF_TOPIC,
    OP_TOPIC,
    CHECK_MAX_TIME_TOPIC,
];

/// Fails for a topic that cannot be purged.
pub(crate) fn check_is_not_of_store(topic: &str) -> Result<()> {
    if OF_THE_STORE.iter().any(|beginning| topic.starts_with(beginning)) {
        let what = format!("topic {topic:?} belongs to the store, and cannot be purged");
        return Err(Error::new(Status::TopicIllegal, what)
            .advise("name the topic to which the jobs were appended"));
    }
    Ok(())
}

/// The queue offset at which each queue of a purged topic ended.
fn ends_of(purge: &Revocation) -> OrderedMap<i32, u64> {
    purge.queued.iter().map(|(queue_id, _, end)| (*queue_id, *end)).collect()
}

/// Records the deletions that the log has, and `topics.json` lacks. A slave copies that file only
/// now and then, it can be lost, and after damage an older copy of it is used.
pub(super) fn restore_deletions(writer: &Writer, groups: &Groups) -> Result<()> {
    let mut has_changed = false;
    for purge in writer.jobs()?.deletions()? {
        let ends = ends_of(&purge);
        has_changed |= groups.topics().restore_deletion(&purge.topic, ends, purge.before);
    }
    if has_changed { groups.topics().persist().map(drop) } else { Ok(()) }
}

impl Engine {
    /// Revokes all jobs of a topic. Returns the control record, which says where the topic ended.
    ///
    /// A call that is repeated after a failover names the end of the log at which it `began`. If
    /// the topic was purged since, this only completes that purge.
    pub(crate) fn purge(&self, topic: &str, began: Option<u64>) -> Result<Revocation> {
        self.purge_with(topic, began, false)
    }

    /// Like [`Self::purge`]. The control record says whether the caller `deletes` the topic, too.
    fn purge_with(&self, topic: &str, began: Option<u64>, deletes: bool) -> Result<Revocation> {
        self.check_revocation(topic)?;
        check_is_not_of_store(topic)?;
        let groups = self.all_groups()?;
        if self.lacks_room_to_dispatch() {
            for group in &groups.consumers_of(topic) {
                let ready = Selection::of(JobQuery::new(group, topic, JobSet::Ready))?;
                self.delete_dispatched(ready, Effect::Apply)?;
            }
        }
        let purge = self.writer.with_job_table_and_time(|table, now_ms| {
            let earlier = began.map(|began| table.purge_since(topic, began)).transpose()?;
            earlier.flatten().map_or_else(|| self.write_purge(groups, topic, deletes, now_ms), Ok)
        })?;
        self.flush()?;
        self.writer.after_change(self.finish_purged(topic, &ends_of(&purge)))?;
        Ok(purge)
    }

    /// Marks the purged jobs of a topic as done in all groups.
    fn finish_purged(&self, topic: &str, ends: &OrderedMap<i32, u64>) -> Result<()> {
        let groups = self.all_groups()?;
        self.dispatch_appended()?;
        for group in groups.consumers_of(topic) {
            for (queue_id, end) in ends {
                groups.with_queue(&group, topic, *queue_id, |queue| queue.finish(0..*end));
            }
        }
        groups.names().iter().try_for_each(|group| self.finish_revoked_failed(groups, group))?;
        self.dispatching()?.dispatcher.interrupt();
        Ok(())
    }

    /// The control record that revokes what a topic has now. The caller has the job table.
    pub(super) fn begin_purge(&self, topic: &str) -> Result<Revocation> {
        let writer = &self.writer;
        let mut revocation = Revocation::new(topic);
        writer.jobs()?.begin_revocation();
        // Under the append lock, the ends of the queues fit the end of the log.
        let look = || (writer.topics.next_offsets(topic), writer.log.files().published());
        let (ends, log_end) = writer.log.between_appends(look)?;
        let mut ends = OrderedMap::from_iter(ends);
        revocation.before = log_end;
        ends.retain(|_, end| *end > 0);
        revocation.queued = ends.iter().map(|(queue_id, end)| (*queue_id, 0, *end)).collect();
        Ok(revocation)
    }

    /// Writes the control record of a purge. The caller has the job table.
    fn write_purge(
        &self,
        groups: &Groups,
        topic: &str,
        deletes: bool,
        now_ms: i64,
    ) -> Result<Revocation> {
        let writer = &self.writer;
        let mut revocation = self.begin_purge(topic)?;
        revocation.deletes = deletes;
        for group in groups.consumers_of(topic) {
            for searched_topic in once(topic.to_owned()).chain(topics_of_failed(&group)) {
                for (queue_id, _) in groups.ranges_of(writer, &searched_topic) {
                    groups.with_queue(&group, &searched_topic, queue_id, |queue| {
                        let name = (&*searched_topic, queue_id);
                        for offsets in once(0..queue.next()).chain(queue.done()) {
                            revocation.spare(&group, name, offsets);
                        }
                        for offsets in queue.running() {
                            revocation.add_running(&group, name, offsets);
                        }
                    });
                }
            }
        }
        writer.write_revocation(None, &revocation, now_ms)?;
        Ok(revocation)
    }

    /// Marks the revoked retries and dead letters of a group as done.
    fn finish_revoked_failed(&self, groups: &Groups, group: &str) -> Result<()> {
        let jobs = self.writer.jobs()?;
        let queues = self.dispatching()?.queues();
        for queue in topics_of_failed(group).flat_map(|topic| queues.of_topic(&topic)) {
            let topic = queue.topic();
            let queue_id = queue.queue_id();
            let range = queue.range();
            let next = groups.with_queue(group, topic, queue_id, |queue| queue.next());
            for unit in queue.units(next.max(range.start)..range.end) {
                let unit = unit?;
                if let Some(message) = find_at(self.writer.log.files(), unit.physical_offset)
                    && jobs.is_revoked(&message.record())?
                {
                    let offsets = unit.index..unit.index + 1;
                    groups.with_queue(group, topic, queue_id, |queue| queue.finish(offsets));
                }
            }
        }
        Ok(())
    }

    /// Whether a topic has settings, messages or scheduled jobs, and was not deleted since.
    pub(crate) fn has_topic(&self, topic: &str) -> Result<bool> {
        let settings = self.all_groups()?.topics();
        let jobs = self.writer.jobs()?;
        let is_used = |(queue_id, end)| end > 0 && !settings.is_deleted(topic, queue_id, end);
        let has_scheduled = || jobs.with(|table| Ok(table.summary.topics.count(Some(topic)) > 0));
        Ok(settings.get(topic).is_some()
            || self.writer.topics.next_offsets(topic).into_iter().any(is_used)
            || jobs.may_have_jobs() && has_scheduled()?)
    }

    /// [Purges](Self::purge) a topic and forgets it. Returns whether there was one.
    pub(crate) fn delete(&self, topic: &str, began: Option<u64>) -> Result<bool> {
        self.check_revocation(topic)?;
        // A message that reaches its queue later would create the topic again.
        self.dispatch_appended()?;
        let was_there = self.has_topic(topic)?;
        let purge = self.purge_with(topic, began, true)?;
        let groups = self.all_groups()?;
        for group in groups.consumers_of(topic) {
            groups.remove_topic(&group, topic);
        }
        for group in groups.offsets.paused_groups() {
            groups.forget_pause(&group, topic);
        }
        groups.offsets.forget_leftovers(topic);
        groups.topics().delete(topic, ends_of(&purge), purge.before);
        self.writer.log.partitioner().end(topic);
        self.save_change()?;
        // Readers in other processes look for deleted topics after a signal.
        self.writer.metrics.wake_remote_readers();
        Ok(was_there)
    }

    /// Forgets a group, and revokes its retries and moved jobs. Returns whether there was one.
    pub(super) fn forget_group(&self, group: &str) -> Result<bool> {
        let groups = self.all_groups()?;
        let _paused = self.cleaner.pause_moves();
        let mut topics = Vec::new();
        let can_leave = !groups.has_members(group) && !self.writer.log.is_copy();
        if can_leave && self.keeps_jobs() {
            let committed = groups.offsets.queues_of(group).into_iter().map(|(topic, ..)| topic);
            topics.extend(committed.chain(groups.offsets.begun(group)).collect::<OrderedSet<_>>());
            topics.retain(|topic| group_of_failed(topic).is_none() && !is_store_topic(topic));
            self.leave_topics(group, &topics, Successor::Unknown)?;
        }
        if can_leave {
            self.keep_dead_letters(group)?;
        }
        let forgotten = self.forget_with_retries(groups, group);
        if topics.is_empty() {
            return forgotten;
        }
        self.writer.after_change(forgotten.map(drop)).map(|()| true)
    }

    fn forget_with_retries(&self, groups: &Groups, group: &str) -> Result<bool> {
        if !self.has_own_retries(groups, group)? {
            let was_known = groups.forget(group, || Ok(()))?;
            return self.save_change().map(|()| was_known);
        }
        let [usual, of_cluster] = retry_topics(group);
        self.check_revocation(&usual)?;
        let was_known = self.writer.with_job_table_and_time(|_, now_ms| {
            let purge =
                |topic| self.writer.write_revocation(None, &self.begin_purge(topic)?, now_ms);
            let was_on_cluster = !self.writer.topics.next_offsets(&of_cluster).is_empty();
            let mut topics = once(&*usual).chain(was_on_cluster.then_some(&*of_cluster));
            groups.forget(group, || topics.try_for_each(purge))
        })?;
        self.flush()?;
        self.writer.after_change(self.dispatch_appended())?;
        self.save_change().map(|()| was_known)
    }

    /// Whether a group has retries or moved jobs that no other group consumes, and that this store
    /// can revoke.
    fn has_own_retries(&self, groups: &Groups, group: &str) -> Result<bool> {
        let topics = retry_topics(group);
        let mut readers = topics.iter().flat_map(|topic| groups.consumers_of(topic));
        if self.writer.log.is_copy() || readers.any(|reader| reader != group) {
            return Ok(false);
        }
        let waiting = self.waiting_retries(group)?;
        let mut queues = topics.iter().flat_map(|topic| groups.ranges_of(&self.writer, topic));
        Ok(waiting > 0 || queues.any(|(_, range)| !range.is_empty()))
    }
}
