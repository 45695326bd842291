//! The jobs that a group has in one topic and state, or only those of them with a key.

use std::fmt;

use cairnlog::{JobInfo, JobPage, JobSet, Result, Store, StoreHandle, StoreReader};

#[derive(Debug, Clone, Copy)]
pub(super) struct JobSelection<'a> {
    pub(super) group: &'a str,
    pub(super) topic: &'a str,
    pub(super) set: JobSet,
    pub(super) key: Option<&'a str>,
}

impl JobSelection<'_> {
    pub(super) fn page(
        self,
        store: &StoreHandle,
        cursor: Option<&str>,
        limit: u32,
    ) -> Result<JobPage> {
        let Self { group, topic, set, key } = self;
        match key {
            Some(key) => store.job_page_with_key(group, topic, set, key, cursor, limit),
            None => store.job_page(group, topic, set, cursor, limit),
        }
    }

    /// How many jobs a retry or a deletion would change now. Both leave out the runs of series.
    pub(super) fn count(self, reader: &StoreReader) -> Result<u64> {
        let Self { group, topic, set, key } = self;
        if let Some(key) = key {
            let count = |job: JobInfo| match job.schedule {
                Some(_) => 0,
                None => u64::from(job.message.record().message_count()),
            };
            return reader.jobs_with_key(group, topic, set, key).map(|job| job.map(count)).sum();
        }
        let backlog = reader.backlog(group, topic)?;
        Ok(match set {
            JobSet::Ready => backlog.ready,
            JobSet::Running => backlog.running,
            JobSet::Retrying => backlog.retrying,
            JobSet::Dead => backlog.dead,
            _ => backlog.scheduled.saturating_sub(reader.series(Some(topic))?.len() as u64),
        })
    }

    pub(super) fn retry(self, store: &Store) -> Result<u64> {
        let Self { group, topic, set, key } = self;
        match key {
            Some(key) => store.retry_jobs_with_key(group, topic, set, key),
            None => store.retry_jobs(group, topic, set),
        }
    }

    pub(super) fn delete(self, store: &Store) -> Result<u64> {
        let Self { group, topic, set, key } = self;
        match key {
            Some(key) => store.delete_jobs_with_key(group, topic, set, key),
            None => store.delete_jobs(group, topic, set),
        }
    }
}

/// As in "dead jobs of topic mails with the key acme".
impl fmt::Display for JobSelection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} jobs of topic {}", self.set.name(), self.topic)?;
        self.key.map_or(Ok(()), |key| write!(f, " with the key {key}"))
    }
}
