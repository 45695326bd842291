//! Counts the jobs of groups and lists their dead letters, from the files alone.

use std::sync::Arc;

use cairnlog_log::MessageView;

use super::StoreReader;
use crate::delivery::group::backlog::dead_letters::DeadLetters;
use crate::delivery::group::backlog::{JobSource, MAX_COUNTS, SavedPositions};
use crate::files::lock::is_locked;
use crate::job_types::jobs::{Backlog, GroupBacklog};
use crate::log_reader::LogReader;
use crate::opening::schedule_of;
use crate::options::RetentionRule;
use crate::runtime::error::{Error, Result};
use crate::state::{ConsumerOffsets, Topics, boot_id_of_seals};
use crate::types::status::Status;

impl StoreReader {
    /// How many jobs of a topic a group has in each state; see
    /// [`Store::backlog`](crate::Store::backlog). Each call opens the files of the store anew.
    ///
    /// While retention frees a log file, a job that it has moved or dropped can still count. With
    /// `transient_store_pool_enable`, the files have only the saved offsets, and no running jobs.
    ///
    /// # Errors
    ///
    /// - [`Status::StoreClosed`]: the reader was closed.
    /// - [`Status::GroupIllegal`], [`Status::TopicEmpty`], [`Status::TopicTooLong`],
    ///   [`Status::TopicIllegal`]: there can be no such group or topic.
    /// - Those of [`LogReader::open`] and [`LogReader::delays`].
    pub fn backlog(&self, group: &str, topic: &str) -> Result<Backlog> {
        let found = self.backlogs_of(Some(group), Some(topic))?;
        Ok(found.first().map(|found| found.counts).unwrap_or_default())
    }

    /// The counts of all groups in all their topics; see
    /// [`Store::backlogs`](crate::Store::backlogs).
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    pub fn backlogs(&self) -> Result<Vec<GroupBacklog>> {
        self.backlogs_of(None, None)
    }

    /// The counts of [`StoreReader::backlogs`] in the text format of Prometheus; see
    /// [`Store::backlogs_to_prometheus`](crate::Store::backlogs_to_prometheus).
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    pub fn backlogs_to_prometheus(&self, store: &str) -> Result<String> {
        Ok(GroupBacklog::to_prometheus(&self.backlogs()?, store))
    }

    /// The counts of one group or of all, in one topic or in all.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    #[doc(hidden)]
    pub fn backlogs_of(
        &self,
        group: Option<&str>,
        topic: Option<&str>,
    ) -> Result<Vec<GroupBacklog>> {
        self.with_jobs(false, |source| source.backlogs(group, topic, || self.positions()))
    }

    /// The dead letters of a group in the order of their queue, each with the id and the first
    /// topic of its job.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    #[doc(hidden)]
    pub fn dead_letters(&self, group: &str) -> Result<Vec<(String, String, MessageView)>> {
        self.with_jobs(false, |source| DeadLetters::new(source, group)?.list(&self.positions()?))
    }

    pub(super) fn positions(&self) -> Result<SavedPositions> {
        let path = self.path();
        let offsets = ConsumerOffsets::read_in_boot(path, self.boot_id)?;
        let is_open = is_locked(path);
        if !is_open && let Some(boot_id) = boot_id_of_seals(path, self.boot_id) {
            offsets.take_sealed(boot_id, self.max_offset().get())?;
        }
        Ok(SavedPositions { offsets, is_open })
    }

    /// Calls `work` with the files that the store has now. Calls it again if the writer has added
    /// or deleted a log file meanwhile. With `follows_ids`, the job table leads from an id to all
    /// records of its job, also if it must be built first.
    pub(super) fn with_jobs<T: Default>(
        &self,
        follows_ids: bool,
        work: impl Fn(JobSource<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut outcome = T::default();
        self.repeat_with_jobs(follows_ids, &mut |jobs| work(jobs).map(|found| outcome = found))?;
        Ok(outcome)
    }

    /// This is not generic, so that it is compiled once.
    fn repeat_with_jobs(
        &self,
        follows_ids: bool,
        work: &mut dyn FnMut(JobSource<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut found = Ok(());
        for _ in 0..MAX_COUNTS {
            self.log_now()?;
            let log_min = self.min_offset();
            let mut reader = match LogReader::open_with(self.path(), &self.options) {
                // A copy of a store without messages may lack the directory of the log.
                Err(error) if error.status() == Status::StoreNotFound => break,
                reader => reader?,
            };
            let files_end = reader.files_end()?;
            reader.clock = Arc::clone(&self.clock);
            reader.boot_id = self.boot_id;
            found = self.work_on(&reader, follows_ids, work);
            // Otherwise the list of the files could be some milliseconds old.
            self.watched.list_now();
            // Retention removes the files of queues after those of the log.
            let has_lost_file = found.as_ref().is_err_and(Error::is_not_found);
            if self.min_offset() == log_min
                && self.max_offset().get() <= files_end
                && !has_lost_file
            {
                break;
            }
        }
        found
    }

    fn work_on(
        &self,
        reader: &LogReader,
        follows_ids: bool,
        work: &mut dyn FnMut(JobSource<'_>) -> Result<()>,
    ) -> Result<()> {
        // Read this before the queues. They then have all messages up to this offset.
        let dispatched = reader.dispatched_offset()?.get();
        let jobs = &mut schedule_of(reader, dispatched, |_| true)?.jobs;
        jobs.parts.rebuilds_retry_links = follows_ids;
        jobs.parts.keeps_jobs = self.options.retention_rule == RetentionRule::Jobs;
        let log = &*jobs.parts.log;
        let queues = &*jobs.parts.queues;
        let settings = &Topics::read(self.path())?;
        work(JobSource { log, queues, jobs, settings, dispatched })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use crate::{Message, Store, StoreOptions};

    #[test]
    fn a_count_begins_again_if_the_writer_has_begun_a_log_file() {
        let directory = tempfile::tempdir().unwrap();
        let options = StoreOptions::default().with(|it| it.segment_size_bytes = 64 << 10);
        let store = Store::open(directory.path(), &options).unwrap();
        let job = Message::new("mails", &[1; 40_000]);
        store.append(&job).unwrap();
        let reader = Store::open_reader(directory.path(), &options).unwrap();

        let last_job = Cell::new(None);
        let counted_end = reader.with_jobs(false, |source| {
            let end = source.log.committed().get();
            if last_job.get().is_none() {
                // A reader lists the files only at intervals. This begins one.
                reader.watched.list_now();
                while store.max_offset().get() <= end {
                    last_job.set(Some(store.append(&job)?.physical_offset.get()));
                }
            }
            Ok(end)
        });
        assert!(last_job.get().unwrap() < counted_end.unwrap());
    }
}
