//! Removes old files on request, and makes a slave the master.

use cairnlog_log::RemovedFiles;
use cairnlog_log::internals::check_within;

use super::Engine;
use super::purging::restore_deletions;
use crate::backend::{Consuming, Maintaining};
use crate::collections::OrderedMap;
use crate::delivery::read::ReadRequest;
use crate::opening::StateFiles;
use crate::options::{Preset, RetentionRule, Role};
use crate::replication::{BrokerSettings, ReplicationStatus};
use crate::runtime::error::Result;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, SYSTEM_GROUP_PREFIX, is_store_topic};
use crate::types::offset::{PhysicalOffset, QueueOffset};

impl Maintaining for Engine {
    fn preset(&self) -> Preset {
        self.writer.options.preset
    }

    fn remove_expired(&self) -> Result<RemovedFiles> {
        self.writer.log.check_usable()?;
        self.writer.options.check_has_rule()?;
        self.prepare_removal()?;
        self.cleaner.remove_expired()
    }

    fn remove_consumed(&self) -> Result<RemovedFiles> {
        self.prepare_removal()?;
        // Later messages may be missing in the queues, so their files stay.
        let mut first_needed = self.dispatching()?.dispatcher.dispatched().get();
        // The newest file stays in any case.
        let newest = self.writer.log.files().last().map_or(0, |file| file.start());
        for (topic, queue_id, next) in self.first_needed()? {
            if let Some(first) = self.first_message_from(&topic, queue_id, next)? {
                first_needed = first_needed.min(first.get());
                if first.get() < newest {
                    self.warn_of_filters(&topic, queue_id, next)?;
                }
            }
        }
        self.cleaner.remove_consumed_before(first_needed.min(self.first_running()?))
    }

    fn remove_before(&self, offset: PhysicalOffset) -> Result<RemovedFiles> {
        self.writer.log.check_usable()?;
        check_within(offset, self.writer.log.files().published())?;
        self.prepare_removal()?;
        self.cleaner.remove_before(offset.get())
    }

    fn promote_to(&self, role: Role) -> Result<()> {
        self.writer.log.check_usable()?;
        self.replication.promote(role, || self.load_copied(), || self.deliver_copied())
    }

    fn settings_for_broker(&self) -> Result<BrokerSettings> {
        self.replication.parts.settings_for_broker()
    }

    fn replication_status(&self) -> ReplicationStatus {
        self.replication.status()
    }
}

impl Engine {
    /// Syncs the log and completes the queues, because other files cannot be removed.
    fn prepare_removal(&self) -> Result<()> {
        self.flush()?;
        self.cleaner.make_room();
        if let Some(queues) = &self.queues {
            let end = self.writer.log.files().durable().get();
            // On a full disk, the queues may have no room. The files before that can go.
            if let Err(error) = queues.dispatching.dispatcher.dispatch_to(end) {
                tracing::warn!(%error, "log files stay whose messages are not in their queues");
            }
        }
        Ok(())
    }

    /// Names the filters without a consumer that keep a group at this offset of a queue.
    fn warn_of_filters(&self, topic: &str, queue_id: i32, next: QueueOffset) -> Result<()> {
        let groups = self.all_groups()?;
        for group in groups.consumers_of(topic) {
            if groups.offset(&group, topic, queue_id).unwrap_or_default() <= next
                && let Some(filter) = groups.absent_filter(&group, (topic, queue_id), next.get())
            {
                let what = "log files stay for a filter that no consumer of the group has; start \
                            such a consumer, or drop the filter with forget_filter";
                tracing::warn!(group, topic, filter = filter.to_string(), "{what}");
            }
        }
        Ok(())
    }

    /// The queues with messages that are not consumed, each with the first such message.
    ///
    /// A message is consumed if its topic has groups, and all of them have had it. A group has had
    /// nothing of a queue in which it has no offset.
    fn first_needed(&self) -> Result<Vec<(String, i32, QueueOffset)>> {
        // The offsets of each topic, by group and queue id.
        let mut topics: OrderedMap<String, OrderedMap<&str, OrderedMap<i32, QueueOffset>>> =
            OrderedMap::new();
        for topic in self.readable.topics()?.into_iter().filter(|topic| !is_store_topic(topic)) {
            topics.entry(topic).or_default();
        }
        let groups = self.groups()?;
        for group in groups.iter().filter(|group| !group.starts_with(SYSTEM_GROUP_PREFIX)) {
            for progress in self.group_progress(group)? {
                let offsets = topics.entry(progress.topic).or_default().entry(group).or_default();
                offsets.insert(progress.queue_id, progress.committed);
            }
        }
        if self.writer.options.retention_rule == RetentionRule::Jobs {
            // A dead letter waits for its own group, also if another one has consumed it.
            for group in &groups {
                let letters = format!("{DEAD_LETTER_TOPIC_PREFIX}{group}");
                if let Some(readers) = topics.get_mut(&letters) {
                    readers.entry(group).or_default();
                }
            }
        }
        let mut needed = Vec::new();
        for (topic, groups) in topics {
            for (queue_id, range) in self.all_groups()?.ranges_of(&self.writer, &topic) {
                let offsets = groups.values().map(|offsets| offsets.get(&queue_id).copied());
                let next = offsets.min().flatten().unwrap_or_default().max(range.start);
                if next < range.end {
                    needed.push((topic.clone(), queue_id, next));
                }
            }
        }
        Ok(needed)
    }

    /// The physical offset of the first job that runs, or `u64::MAX`. If its topic was deleted, no
    /// read returns it.
    fn first_running(&self) -> Result<u64> {
        let groups = self.all_groups()?;
        let mut first = u64::MAX;
        for queue in self.dispatching()?.queues().all() {
            let topic = queue.topic();
            let queue_id = queue.queue_id();
            let start = queue.range().start;
            for group in groups.consumers_of(topic) {
                for run in groups.with_queue(&group, topic, queue_id, |queue| queue.running()) {
                    if let Some(unit) = queue.units(run.start.max(start)..run.end).next() {
                        first = first.min(unit?.physical_offset);
                    }
                }
            }
        }
        Ok(first)
    }

    /// The physical offset of the first message of a queue at or after a queue offset.
    fn first_message_from(
        &self,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
    ) -> Result<Option<PhysicalOffset>> {
        let mut next = from.to_i64();
        loop {
            let request = ReadRequest::new(topic, queue_id, next).max_messages(1);
            let batch = self.readable.read(&request)?;
            match batch.messages().first() {
                Some(message) => return Ok(Some(message.physical_offset())),
                // Retention has removed the message meanwhile.
                None if batch.next_offset() > next => next = batch.next_offset(),
                None => return Ok(None),
            }
        }
    }

    /// Loads what opening loads in a master: the state that the copied log and files describe.
    fn load_copied(&self) -> Result<()> {
        let log = self.writer.log.files();
        let dispatching = self.dispatching()?;
        dispatching.dispatcher.dispatch_to(log.committed().get())?;
        self.writer.jobs()?.end_copying(self.writer.log.last_timestamp_ms());
        let groups = self.all_groups()?;
        groups.fit_offsets(&self.writer.topics);
        let unknown_retries = groups.unknown_retries(Role::AsyncMaster, false);
        groups.end_copied_originals(log, Role::AsyncMaster, self.writer.options.retention_rule)?;
        groups.end_failed_originals(self.writer.jobs()?, &unknown_retries);
        groups.follow_pauses();
        restore_deletions(&self.writer, groups)?;
        groups.persist()?;
        self.writer.load_queue_counts(groups.topics());
        self.transactions.load(log, dispatching.queues(), groups)
    }

    /// Starts to deliver the delayed messages that the old master has left.
    fn deliver_copied(&self) -> Result<()> {
        let (disk, path) = self.dispatching()?.queues().disk_and_path();
        let offsets = StateFiles::delay_offsets(disk, path, &self.writer.options)?;
        if let Some((delays, offsets)) = self.delays.as_ref().zip(offsets) {
            delays.take_over(&offsets)?;
            self.deliver_delayed();
        }
        Ok(())
    }
}
