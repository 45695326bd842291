//! The counts of a group's jobs, and its dead letters.

use super::Store;
use crate::job_types::item_id::job_id_of;
use crate::job_types::jobs::{Backlog, GroupBacklog};
use crate::runtime::error::Result;
#[cfg(doc)]
use crate::types::status::Status;

impl Store {
    /// How many jobs of a topic a group has in each state. Retries and dead letters count for the
    /// topic to which their job was first appended. Before the group's first consumer, the counts
    /// are those of a group that begins with the first message. The call creates no group.
    ///
    /// A job that changes its state during the call can count twice, but it is never missed. So if
    /// [`Backlog::unfinished`] is 0, the group has finished all jobs that were appended before.
    ///
    /// The call reads the group's retries and dead letters, and the messages that wait for a delay
    /// level. Its time does not depend on the number of other jobs.
    ///
    /// ```
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = cairnlog::StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// # let store = cairnlog::Store::open(directory.path(), &options)?;
    /// store.append(&cairnlog::Message::new("mails", b"remind Ada"))?;
    /// assert_eq!(store.backlog("senders", "mails")?.ready, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Status::GroupIllegal`], [`Status::TopicEmpty`], [`Status::TopicTooLong`],
    ///   [`Status::TopicIllegal`]: there can be no such group or topic.
    /// - Those of [`crate::ReadableStore::read`].
    pub fn backlog(&self, group: &str, topic: &str) -> Result<Backlog> {
        let found = self.backend().backlogs(Some(group), Some(topic))?;
        Ok(found.first().map(|found| found.counts).unwrap_or_default())
    }

    /// The [`Store::backlog`] of each group in each of its topics, sorted. The list ends with the
    /// topics that have jobs, but no group. Messages with
    /// [`PROPERTY_RESULT`](crate::PROPERTY_RESULT) are no jobs.
    ///
    /// # Errors
    ///
    /// Those of [`crate::ReadableStore::read`].
    pub fn backlogs(&self) -> Result<Vec<GroupBacklog>> {
        self.backend().backlogs(None, None)
    }

    /// The counts of [`Store::backlogs`] in the text format of Prometheus: the gauge
    /// `cairnlog_jobs` with the labels `store`, `group`, `topic` and `state`, and without the last
    /// label `cairnlog_oldest_ready_job_seconds` and `cairnlog_paused`. You can add the text to
    /// that of [`Metrics::to_prometheus`](crate::Metrics::to_prometheus).
    ///
    /// # Errors
    ///
    /// Those of [`Store::backlogs`].
    pub fn backlogs_to_prometheus(&self, store: &str) -> Result<String> {
        Ok(GroupBacklog::to_prometheus(&self.backlogs()?, store))
    }

    /// Redelivers one dead letter to its group, with all its retries. Returns whether there was
    /// one. `id` is the one that the append of the job returned, or
    /// [`Delivery::id`](crate::Delivery::id).
    ///
    /// If the call fails or the power does before it returns, the job can be retried and also stay
    /// a dead letter.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: `id` is no id, or an unfinished job has the unique key of the
    ///   dead letter.
    /// - Those of [`Store::retry_dead_letters`].
    pub fn retry_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        self.backend().retry_dead_letter(group, job_id_of(id))
    }

    /// Deletes one dead letter durably. Returns whether there was one with this id. Its record
    /// stays in the dead-letter topic until retention deletes it.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: `id` is no id.
    /// - [`Status::GroupIllegal`]: there can be no such group.
    /// - Those of [`crate::ReadableStore::read`] and [`Store::persist_offsets`].
    pub fn delete_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        self.backend().delete_dead_letter(group, job_id_of(id))
    }
}
