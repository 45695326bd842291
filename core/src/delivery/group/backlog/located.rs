//! One job as an operator sees it.
//!
//! A leader finds jobs, and its client reads their records from its own view of the files.

use cairnlog_log::MessageView;

use crate::delivery::group::rules::errors::{self, errors_of};
use crate::files::codec::properties::{PROPERTY_ERROR, PROPERTY_EVERY};
use crate::job_types::jobs::{JobError, JobState};
use crate::jobs::Identity;
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;

/// A job in one group.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct JobInfo {
    /// The id, which is the same for each attempt.
    pub id: String,
    /// The topic to which the job was first appended.
    pub topic: String,
    /// The state.
    pub state: JobState,
    /// The number of attempts that have failed.
    pub attempts: u32,
    /// How often its worker has died, or has let it time out, if consumers have `max_crashes`.
    pub crashes: u32,
    /// When a scheduled job is due. Otherwise when it became ready, or a dead letter. In
    /// milliseconds since 1970.
    pub due_ms: i64,
    /// Why the last attempt has failed, if the program has said it.
    pub error: Option<String>,
    /// The last five errors, the oldest first. All but the newest have at most 256 bytes.
    pub errors: Vec<JobError>,
    /// For the next run of a series, its schedule.
    pub schedule: Option<String>,
    /// The id of the process that runs the job. A reader does not know it.
    pub process: Option<u32>,
    /// Since when that process has run it, or since the last failover. In milliseconds since 1970.
    /// A reader knows it unless the writer has had no room for it in `consumerOffset.json.live`.
    pub running_since_ms: Option<i64>,
    /// Whether the job was cancelled or purged. It can still be running.
    pub cancelled: bool,
    /// The present record of the job. Its own topic can be one of the store.
    pub message: MessageView,
}

/// A part of a list of jobs.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct JobPage {
    /// The jobs. There can be fewer than were asked for, or none, although more pages follow.
    pub jobs: Vec<JobInfo>,
    /// Where the next page begins. `None` after the last one.
    pub cursor: Option<String>,
}

/// Where the record of a job is, and what that does not tell.
#[derive(Debug, Clone)]
pub(crate) struct Located {
    pub(crate) offset: PhysicalOffset,
    pub(crate) id: String,
    pub(crate) topic: String,
    pub(crate) state: JobState,
    pub(crate) due_ms: i64,
    pub(crate) is_revoked: bool,
    /// The failed attempts in an orderly queue, and their errors.
    pub(crate) failed_attempts: i32,
    pub(crate) errors: Vec<JobError>,
    pub(crate) crashes: u32,
    /// The process that runs it, and since when.
    pub(crate) running: Option<(u32, i64)>,
}

#[derive(Debug, Default)]
pub(crate) struct LocatedPage {
    pub(crate) jobs: Vec<Located>,
    pub(crate) cursor: Option<String>,
}

/// Reads a record, and checks its CRC. `None` if retention has just deleted it.
pub(crate) type ReadRecord<'a> = &'a dyn Fn(PhysicalOffset) -> Result<Option<MessageView>>;

impl Located {
    pub(crate) fn read(self, read: ReadRecord<'_>) -> Result<Option<JobInfo>> {
        let Some(message) = read(self.offset)? else { return Ok(None) };
        // A program can copy the properties of a retry to a new job.
        let has_failed = Identity::of(&message.record()).group.is_some();
        let mut errors = if has_failed { errors_of(&message) } else { Vec::new() };
        let has_error = match self.errors.last() {
            Some(_) => true,
            None => has_failed && message.property(PROPERTY_ERROR).is_some(),
        };
        self.errors.into_iter().for_each(|error| errors::add(&mut errors, error));
        let last = if has_error { errors.last() } else { None };
        // The dead letter of an orderly queue has the number of attempts only in its error.
        let attempts =
            u32::try_from(message.reconsume_times().saturating_add(self.failed_attempts));
        let attempts = attempts.unwrap_or(0).max(last.map_or(0, |last| last.attempt));
        let schedule =
            if self.state == JobState::Scheduled { message.property(PROPERTY_EVERY) } else { None };
        Ok(Some(JobInfo {
            id: self.id,
            topic: self.topic,
            state: self.state,
            attempts,
            crashes: self.crashes,
            due_ms: self.due_ms,
            error: last.map(|last| last.text.clone()),
            schedule: schedule.map(Into::into),
            errors,
            process: self.running.map(|(process, _)| process),
            running_since_ms: self.running.map(|(_, since_ms)| since_ms),
            cancelled: self.is_revoked || self.state == JobState::Cancelled,
            message,
        }))
    }
}

/// Locates a job and reads it. Does so again if retention has moved the job in between.
pub(crate) fn until_read(
    locate: impl Fn() -> Result<Option<Located>>,
    read: ReadRecord<'_>,
) -> Result<Option<JobInfo>> {
    while let Some(located) = locate()? {
        if let Some(job) = located.read(read)? {
            return Ok(Some(job));
        }
    }
    Ok(None)
}

impl LocatedPage {
    /// Leaves out the jobs that have just been finished or moved. A later page has the copies.
    pub(crate) fn read(self, read: ReadRecord<'_>) -> Result<JobPage> {
        let jobs = self.jobs.into_iter().filter_map(|job| job.read(read).transpose());
        Ok(JobPage { jobs: jobs.collect::<Result<_>>()?, cursor: self.cursor })
    }
}
