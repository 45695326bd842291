//! Removing old files on request.

use std::collections::BTreeSet;

use super::Store;
use super::shared::calls::Calls;
use crate::delivery::read::ReadRequest;
use crate::log::commit_log::MessageView;
use crate::retention::RemovedFiles;
use crate::runtime::error::{Error, Result};
use crate::types::names::{
    HALF_TOPIC, OP_TOPIC, SCHEDULE_TOPIC, SYSTEM_GROUP_PREFIX, SYSTEM_TOPIC_PREFIX,
};
use crate::types::offset::{PhysicalOffset, QueueOffset};
use crate::types::status::Status;

impl Store {
    /// Removes old commit log files now: those older than `file_reserved_time_hours`, and the
    /// oldest ones while the log is larger than `max_total_bytes`. Then removes their entries from
    /// the queues.
    ///
    /// It does so at any hour, and also when `retention_enable` is off. With the default options,
    /// all files go whose newest message is older than 72 hours.
    ///
    /// First syncs the log, because only durable files can go. Only whole files are removed, the
    /// oldest first. These files stay, and so do all after them: the newest file, and files that
    /// are not dispatched or in a read-only directory. A [`MessageView`](crate::MessageView) into a
    /// removed file stays valid and keeps the space on the disk.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::PermissionDenied`], [`Status::DiskFull`]: a file cannot be
    ///   removed. It stays, and so do all after it. Call again.
    /// - Those of [`Store::flush`].
    pub fn remove_expired(&self) -> Result<RemovedFiles> {
        if let Some(office) = self.office() {
            return office.remove_expired();
        }
        self.prepare_removal()?;
        self.own()?.cleaner.remove_expired()
    }

    /// Syncs the log and completes the queues, because other files cannot be removed.
    fn prepare_removal(&self) -> Result<()> {
        self.flush()?;
        if let Some(queues) = &self.own()?.queues {
            let end = self.own()?.writer.log.queue().durable().get();
            // On a full disk, the queues may have no room. The files before that can go.
            if let Err(error) = queues.dispatching.dispatcher.dispatch_to(end) {
                tracing::warn!(%error, "log files stay whose messages are not in their queues");
            }
        }
        Ok(())
    }

    /// Removes the commit log files whose messages all groups have had. A file stays if it has a
    /// message of a topic that no group consumes. The same files stay as with
    /// [`Store::remove_expired`].
    ///
    /// Messages that were delivered and not yet acknowledged count as not had.
    ///
    /// # Errors
    ///
    /// Those of [`Store::remove_expired`] and [`Store::read`].
    pub fn remove_consumed(&self) -> Result<RemovedFiles> {
        if let Some(office) = self.office() {
            return office.remove_consumed();
        }
        self.prepare_removal()?;
        let end = self.max_offset();
        let mut first_needed = end.get();
        for (topic, queue_id, next) in self.first_needed()? {
            let request = ReadRequest::new(&topic, queue_id, next.to_i64()).max_messages(1);
            let batch = self.read(&request)?;
            let next = batch.messages().first().map(MessageView::physical_offset);
            first_needed = next.map_or(first_needed, |next| first_needed.min(next.get()));
        }
        self.own()?.cleaner.remove_before(first_needed)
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
        for topic in self.topics()? {
            if !consumed.contains(&topic) && !is_own(&topic) {
                let ranges = self.own()?.ranges_of(&topic)?.into_iter();
                needed
                    .extend(ranges.map(|(queue_id, range)| (topic.clone(), queue_id, range.start)));
            }
        }
        Ok(needed)
    }

    /// Removes the commit log files that end at or before a physical offset. The same files stay as
    /// with [`Store::remove_expired`].
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the offset is after the end of the log.
    /// - Those of [`Store::remove_expired`].
    pub fn remove_before(&self, offset: PhysicalOffset) -> Result<RemovedFiles> {
        if let Some(office) = self.office() {
            return office.remove_before(offset);
        }
        self.own()?.writer.check()?;
        let end = self.own()?.writer.log.queue().published();
        if offset.get() > end {
            let what = format!("the log ends at {end}: there is nothing");
            return Err(Error::new(Status::OffsetOutOfRange, what).at_offset(offset.get()));
        }
        self.prepare_removal()?;
        self.own()?.cleaner.remove_before(offset.get())
    }
}
