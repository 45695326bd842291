//! Removes old files on request, and makes a slave the master.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Engine;
use crate::backend::{Consuming, Maintaining, check_within};
use crate::delivery::delay::Delays;
use crate::delivery::read::ReadRequest;
use crate::files::state::DelayOffsets;
use crate::log::commit_log::MessageView;
use crate::options::Role;
use crate::replication::{BrokerSettings, ReplicationStatus};
use crate::retention::RemovedFiles;
use crate::runtime::error::Result;
use crate::types::names::{
    HALF_TOPIC, OP_TOPIC, SCHEDULE_TOPIC, SYSTEM_GROUP_PREFIX, SYSTEM_TOPIC_PREFIX,
};
use crate::types::offset::{PhysicalOffset, QueueOffset};

impl Maintaining for Engine {
    fn remove_expired(&self) -> Result<RemovedFiles> {
        self.prepare_removal()?;
        self.cleaner.remove_expired()
    }

    fn remove_consumed(&self) -> Result<RemovedFiles> {
        self.prepare_removal()?;
        let end = self.readable.max_offset();
        let mut first_needed = end.get();
        for (topic, queue_id, next) in self.first_needed()? {
            let request = ReadRequest::new(&topic, queue_id, next.to_i64()).max_messages(1);
            let batch = self.readable.read(&request)?;
            let next = batch.messages().first().map(MessageView::physical_offset);
            first_needed = next.map_or(first_needed, |next| first_needed.min(next.get()));
        }
        self.cleaner.remove_before(first_needed)
    }

    fn remove_before(&self, offset: PhysicalOffset) -> Result<RemovedFiles> {
        self.writer.check()?;
        check_within(offset, self.writer.log.queue().published())?;
        self.prepare_removal()?;
        self.cleaner.remove_before(offset.get())
    }

    fn promote_to(&self, role: Role) -> Result<()> {
        self.writer.check()?;
        self.replication.promote(role, || self.load_copied(), || self.deliver_copied())
    }

    fn settings_for_broker(&self) -> Result<BrokerSettings> {
        self.delays.as_deref().map_or(Ok(()), Delays::wait_for_timer)?;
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
        if let Some(queues) = &self.queues {
            let end = self.writer.log.queue().durable().get();
            // On a full disk, the queues may have no room. The files before that can go.
            if let Err(error) = queues.dispatching.dispatcher.dispatch_to(end) {
                tracing::warn!(%error, "log files stay whose messages are not in their queues");
            }
        }
        Ok(())
    }

    /// The queues in which a group has not had all messages, or which no group consumes. Each with
    /// its first such message.
    fn first_needed(&self) -> Result<Vec<(String, i32, QueueOffset)>> {
        let (mut needed, mut consumed) = (Vec::new(), BTreeSet::new());
        let groups = self.groups()?;
        for group in groups.iter().filter(|group| !group.starts_with(SYSTEM_GROUP_PREFIX)) {
            for progress in self.group_progress(group)? {
                if progress.lag() > 0 {
                    let next = progress.committed.max(progress.min_offset);
                    needed.push((progress.topic.clone(), progress.queue_id, next));
                }
                consumed.insert(progress.topic);
            }
        }
        let is_own = |topic: &str| {
            [SCHEDULE_TOPIC, HALF_TOPIC, OP_TOPIC].contains(&topic)
                || topic.starts_with(SYSTEM_TOPIC_PREFIX)
        };
        for topic in self.readable.topics()? {
            if !consumed.contains(&topic) && !is_own(&topic) {
                let ranges = self.all_groups()?.ranges_of(&self.writer, &topic).into_iter();
                needed
                    .extend(ranges.map(|(queue_id, range)| (topic.clone(), queue_id, range.start)));
            }
        }
        Ok(needed)
    }

    /// Loads what opening loads in a master: the state that the copied log and files describe.
    fn load_copied(&self) -> Result<()> {
        let (log, dispatching) = (self.writer.log.queue(), self.dispatching()?);
        dispatching.dispatcher.dispatch_to(log.committed().get())?;
        let groups = self.all_groups()?;
        groups.fit_offsets();
        groups.persist()?;
        self.writer.partitioner.load(groups.topics());
        self.transactions.load(log, dispatching.queues(), groups)
    }

    /// Starts to deliver the delayed messages that the old master has left.
    fn deliver_copied(&self) -> Result<()> {
        if let Some(delays) = self.delays.as_ref().filter(|_| self.writer.options.schedule_enable) {
            let (disk, path) = self.dispatching()?.queues().place();
            delays.load(DelayOffsets::load(Arc::clone(disk), path)?)?;
            self.deliver_delayed();
        }
        Ok(())
    }
}
