//! Pauses groups, runs jobs before their time, and retries or deletes the jobs of one topic.

use super::Store;
use crate::job_types::item_id::job_id_of;
use crate::job_types::jobs::{JobChange, JobQuery, JobSet};
use crate::runtime::error::Result;
#[cfg(doc)]
use crate::types::status::Status;

impl Store {
    /// Lets a group get no more jobs of one topic, or of any, until [`Store::resume`]. Its
    /// consumers stay, and their running jobs finish. The pause holds in all processes, and is
    /// durable when this returns. If the group has had no consumer, the call logs a warning.
    ///
    /// Scheduled jobs, retries and the runs of series still become ready, and TTLs still pass.
    ///
    /// Jobs that a worker has prefetched still run, and appends continue. Deleting the group ends
    /// the pause.
    ///
    /// ```
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = cairnlog::StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// # let store = cairnlog::Store::open(directory.path(), &options)?;
    /// store.pause("senders", Some("mails"))?;
    /// assert!(store.backlog("senders", "mails")?.paused);
    /// store.resume("senders", None)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Status::GroupIllegal`], [`Status::TopicIllegal`]: there can be no such group or topic.
    /// - Those of [`Store::persist_offsets`]. Nothing is paused then.
    pub fn pause(&self, group: &str, topic: Option<&str>) -> Result<()> {
        self.backend().pause(group, topic)?;
        if self.backend().groups().is_ok_and(|known| !known.iter().any(|name| name == group)) {
            tracing::warn!(group, "an unknown group is paused: it has had no consumer");
        }
        Ok(())
    }

    /// Ends the pause of one topic, or all pauses of a group. Without one, does nothing.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: a topic is named, but the whole group is paused.
    /// - Those of [`Store::pause`].
    pub fn resume(&self, group: &str, topic: Option<&str>) -> Result<()> {
        self.backend().resume(group, topic)
    }

    /// Makes a scheduled job or a waiting retry ready now. Returns false if the job does not wait
    /// in this group. A job that has not run yet becomes ready in all groups of its topic. For the
    /// next run of a series, this is [`Store::run_series_now`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::job_state`] and [`Store::run_series_now`].
    pub fn run_now(&self, group: &str, id: &str) -> Result<bool> {
        self.backend().run_now(group, job_id_of(id))
    }

    /// Delivers one extra run of a series now. Its next run keeps its time. Returns whether there
    /// is such a series.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the runs must not overlap, and the last one is unfinished.
    /// - Those of [`Store::append`].
    pub fn run_series_now(&self, topic: &str, key: &str) -> Result<bool> {
        self.backend().run_series_now(topic, key)
    }

    /// Cancels the next run of a series, which continues with the run after it. `id` is the id of
    /// that next run, as [`Store::series`] lists it. Returns false if no run with this id waits.
    ///
    /// # Errors
    ///
    /// Those of [`Store::cancel_job`].
    pub fn skip_run(&self, id: &str) -> Result<bool> {
        self.backend().skip_run(job_id_of(id))
    }

    /// Makes the jobs ready that a group has waiting in a topic, and returns their number. The next
    /// poll finds them. Series keep their times. A job that fails during the call is left alone.
    ///
    /// - [`JobSet::Dead`]: as with [`Store::retry_dead_letters`].
    /// - [`JobSet::Retrying`]: the retries skip the rest of their backoff.
    /// - [`JobSet::Scheduled`]: so do they, and jobs with a delay or a time become ready in all
    ///   groups.
    ///
    /// [`Store::delete_jobs`] says what a failover or a failure of the disk does to such a call.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: such jobs do not wait.
    /// - Those of [`Store::retry_dead_letters`].
    /// - [`Status::DiskFull`]: the disk has no room to retry all of them.
    pub fn retry_jobs(&self, group: &str, topic: &str, set: JobSet) -> Result<u64> {
        self.backend().retry_jobs(JobQuery::new(group, topic, set), None)
    }

    /// Makes only those waiting jobs ready that have `key` among their keys, such as the dead
    /// letters of one customer. Otherwise this is [`Store::retry_jobs`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::retry_jobs`] and [`Store::job_page_with_key`].
    pub fn retry_jobs_with_key(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
        key: &str,
    ) -> Result<u64> {
        self.backend().retry_jobs(JobQuery::new(group, topic, set).with_key(key), None)
    }

    /// Deletes some of the jobs that a group has in a topic durably, and returns their number.
    /// Series stay, and other groups keep their jobs.
    ///
    /// A scheduled job is cancelled. Any other one counts as finished, so a unique key with a time
    /// limit still counts.
    ///
    /// The call changes only the jobs that existed when it began, and each of them once, even if
    /// the leader changes. If the disk has no room to change them all, it changes none. If the disk
    /// fails or fills up during the call, repeat it to change the others.
    ///
    /// If the offsets cannot be saved afterwards, the call succeeds and the store logs a warning.
    /// Until the store has saved them, a crash can bring back deleted jobs. That also holds for
    /// retried dead letters, and for the settings of a deleted topic.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the set is [`JobSet::Running`]; or it is [`JobSet::Ready`],
    ///   and the group has never consumed the topic; or it is [`JobSet::Scheduled`], and another
    ///   group has.
    /// - Those of [`Store::purge_topic`].
    pub fn delete_jobs(&self, group: &str, topic: &str, set: JobSet) -> Result<u64> {
        self.backend().delete_jobs(JobQuery::new(group, topic, set), None)
    }

    /// Deletes only those jobs that have `key` among their keys. Otherwise this is
    /// [`Store::delete_jobs`]. The call reads each job of the set.
    ///
    /// # Errors
    ///
    /// Those of [`Store::delete_jobs`] and [`Store::job_page_with_key`].
    pub fn delete_jobs_with_key(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
        key: &str,
    ) -> Result<u64> {
        self.backend().delete_jobs(JobQuery::new(group, topic, set).with_key(key), None)
    }

    /// Like [`Store::retry_jobs_with_key`] and [`Store::delete_jobs_with_key`]. It changes only the
    /// jobs that were there when the log ended at `before`, as for a question that has named them.
    ///
    /// Ready jobs without a group are cancelled, so that no later group gets them.
    #[doc(hidden)]
    pub fn change_jobs(
        &self,
        jobs: JobQuery<'_>,
        change: JobChange,
        before: Option<u64>,
    ) -> Result<u64> {
        match change {
            JobChange::Retry => self.backend().retry_jobs(jobs, before),
            JobChange::Delete => self.backend().delete_jobs(jobs, before),
            JobChange::Cancel => self.backend().cancel_jobs(jobs, before),
        }
    }

    /// What [`Store::change_jobs`] would return now. It changes nothing.
    #[doc(hidden)]
    pub fn count_changes(
        &self,
        jobs: JobQuery<'_>,
        change: JobChange,
        before: Option<u64>,
    ) -> Result<u64> {
        self.backend().count_changes(jobs, change, before.unwrap_or(u64::MAX))
    }

    /// Lets a group forget a filter that it has had for a topic, as the consumer option
    /// `forget_filter` does. Returns whether the group had a filter with this text.
    ///
    /// The group skips the jobs that none of its other filters wants. Their retries go to any
    /// consumer of the topic. If it has no other filter, all jobs wait for its next consumer.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: a consumer of the group has the filter.
    /// - Those of [`Store::pause`].
    #[doc(hidden)]
    pub fn forget_filter(&self, group: &str, topic: &str, filter: &str) -> Result<bool> {
        self.backend().forget_filter(group, topic, filter)
    }

    /// Takes a topic away from a group. The group forgets its positions, filters and pause there,
    /// and loses its retries of the topic. Its dead letters stay. For a later consumer of the
    /// group, the topic is new. Returns whether the group had the topic.
    ///
    /// In a job queue, its unfinished jobs wait for the next group, unless another group of the
    /// topic has got them. Jobs that waited for a retry are then ready, with all their attempts.
    /// The next group gets no finished or deleted job, unless it names its
    /// [`start_from`](crate::ConsumerOptions::start_from).
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: a consumer of the group subscribes to the topic.
    /// - Those of [`Store::delete_jobs`]. Call it again then.
    pub fn unsubscribe(&self, group: &str, topic: &str) -> Result<bool> {
        self.backend().unsubscribe(group, topic)
    }
}
