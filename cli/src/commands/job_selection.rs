//! The jobs of one topic and state that a group has, or that wait for a group. A key selects some.

use std::fmt;
use std::path::Path;

use cairnlog::bindings::{JobChange, JobQuery, StoreHandle};
use cairnlog::{JobInfo, JobPage, JobSet, JobState, Result, Store, StoreOptions, StoreReader};

use crate::failure::Failure;
use crate::open;

/// A request of the page has room for so many ids.
const MAX_RUNNING: u32 = 1000;

/// A message is called a job if a group or the store takes it as one.
pub(super) fn noun(has_group: bool, dir: &Path, options: &StoreOptions) -> &'static str {
    if has_group || open::is_job_queue(dir, options) { "job" } else { "message" }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct JobSelection<'a> {
    /// `None` for the jobs that wait for a group.
    pub(super) group: Option<&'a str>,
    pub(super) topic: &'a str,
    pub(super) set: JobSet,
    pub(super) key: Option<&'a str>,
    /// The end of the log at a question about them. A change leaves later jobs alone.
    pub(super) before: Option<u64>,
    /// What one of them is called; see [`Self::named_for`].
    pub(super) noun: &'static str,
}

impl<'a> JobSelection<'a> {
    pub(super) fn new(
        group: Option<&'a str>,
        topic: &'a str,
        set: JobSet,
        key: Option<&'a str>,
    ) -> Self {
        Self { group, topic, set, key, before: None, noun: "job" }
    }

    /// Gives them their [`noun`].
    pub(super) fn named_for(self, dir: &Path, options: &StoreOptions) -> Self {
        Self { noun: noun(self.group.is_some(), dir, options), ..self }
    }

    fn query(self) -> JobQuery<'a> {
        let Self { group, topic, set, key, .. } = self;
        JobQuery { group: group.unwrap_or(JobQuery::NO_GROUP), topic, set, key }
    }

    /// The running jobs that a deletion of these would hit if they were given back.
    pub(super) fn running_ids(self, reader: &StoreReader) -> Result<Vec<String>> {
        let (Some(group), JobSet::Ready) = (self.group, self.set) else { return Ok(Vec::new()) };
        let page = reader.job_page(group, self.topic, JobSet::Running, None, MAX_RUNNING)?;
        Ok(page.jobs.into_iter().map(|job| job.id).collect())
    }

    /// Call this before a deletion, with the [`Self::running_ids`] of its question.
    pub(super) fn check_none_is_ready(
        self,
        store: &Store,
        ids: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> std::result::Result<(), Failure> {
        for id in ids {
            if store.job_state(self.query().group, id.as_ref())? == JobState::Ready {
                let why = "a job that was running has become ready, so look at them again";
                return Err(Failure::failed("nothing was deleted", why));
            }
        }
        Ok(())
    }

    pub(super) fn page(
        self,
        store: &StoreHandle,
        cursor: Option<&str>,
        limit: u32,
    ) -> Result<JobPage> {
        let JobQuery { group, topic, set, key } = self.query();
        match key {
            Some(key) => store.job_page_with_key(group, topic, set, key, cursor, limit),
            None => store.job_page(group, topic, set, cursor, limit),
        }
    }

    /// Their number without the runs of series, for a store that has no queues for a dry run.
    pub(super) fn count_in_log(self, reader: &StoreReader) -> Result<u64> {
        let JobQuery { group, topic, set, key } = self.query();
        if let Some(key) = key {
            let count = |job: JobInfo| match job.schedule {
                Some(_) => 0,
                None => u64::from(job.message.record().message_count()),
            };
            return reader.jobs_with_key(group, topic, set, key).map(|job| job.map(count)).sum();
        }
        let rows = reader.backlogs_of(self.group, Some(topic))?;
        let own = rows.iter().find(|row| row.group.as_deref() == self.group);
        let backlog = own.map(|row| row.counts).unwrap_or_default();
        Ok(match set {
            JobSet::Ready => backlog.ready,
            JobSet::Running => backlog.running,
            JobSet::Retrying => backlog.retrying,
            JobSet::Dead => backlog.dead,
            _ => backlog.scheduled.saturating_sub(reader.series(Some(topic))?.len() as u64),
        })
    }

    /// What [`Self::change`] would return now.
    pub(super) fn dry_run(self, store: &Store, change: JobChange) -> Result<u64> {
        store.count_changes(self.query(), change, self.before)
    }

    pub(super) fn change(self, store: &Store, change: JobChange) -> Result<u64> {
        store.change_jobs(self.query(), change, self.before)
    }
}

/// As in "dead jobs of topic mails with the key acme".
impl fmt::Display for JobSelection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}s of topic {}", self.set.name(), self.noun, self.topic)?;
        self.key.map_or(Ok(()), |key| write!(f, " with the key {key}"))
    }
}
