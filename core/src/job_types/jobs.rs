//! The states of jobs, their counts and errors, their series and their workers.

use std::time::Duration;

/// How many jobs of one topic a group has in each state. Two are equal if these counts are.
#[derive(Debug, Clone, Copy, Default, Eq)]
#[non_exhaustive]
pub struct Backlog {
    /// The jobs that a consumer can get now. Jobs that the group's filters or an expiry will skip
    /// count, too.
    pub ready: u64,
    /// The jobs that were delivered to a consumer and are unacknowledged.
    pub running: u64,
    /// The jobs that wait for their due time or for a retry.
    pub scheduled: u64,
    /// The dead letters that were neither retried nor deleted.
    pub dead: u64,
    /// For how long the oldest ready job has been ready. Zero without one.
    pub oldest_ready_age: Duration,
    /// Whether the group gets no jobs of the topic; see [`Store::pause`](crate::Store::pause).
    pub paused: bool,
    /// The jobs that are in [`JobSet::Retrying`]. Only a reader has this count.
    #[doc(hidden)]
    pub retrying: u64,
}

impl PartialEq for Backlog {
    fn eq(&self, other: &Self) -> bool {
        let counts = |it: &Self| [it.ready, it.running, it.scheduled, it.dead];
        counts(self) == counts(other)
    }
}

impl Backlog {
    /// The jobs that are ready, running or scheduled. A recurring job always has a scheduled one.
    #[must_use]
    pub fn unfinished(&self) -> u64 {
        self.ready + self.running + self.scheduled
    }
}

/// The [`Backlog`] of one group in one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupBacklog {
    /// The group. `None` for a topic that has jobs, but no group.
    pub group: Option<String>,
    /// The topic to which the jobs were first appended.
    pub topic: String,
    /// The number of jobs in each state.
    pub counts: Backlog,
}

/// The state of one job in one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobState {
    /// The store does not have the job. It never had it, or retention has deleted it.
    Unknown,
    /// The job waits for its due time or for a retry.
    Scheduled,
    /// A consumer can get the job now.
    Ready,
    /// The job was delivered to a consumer and is unacknowledged.
    Running,
    /// The group has acknowledged or skipped the job, or its dead letter was deleted.
    Finished,
    /// The job is a dead letter.
    Dead,
    /// The job was cancelled, replaced or purged.
    Cancelled,
}

impl JobState {
    /// The name in lower case, as in `ready`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Scheduled => "scheduled",
            Self::Ready => "ready",
            Self::Running => "running",
            Self::Finished => "finished",
            Self::Dead => "dead",
            Self::Cancelled => "cancelled",
        }
    }
}

/// How a job has ended in one group. [`JobState::Finished`] alone does not say that it has run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobOutcome {
    /// A worker has acknowledged the job.
    Acknowledged,
    /// The job is a dead letter.
    Dead,
    /// The job was cancelled, replaced or purged, or deleted while it was scheduled.
    Cancelled,
    /// Its TTL has ended before a worker took it. It stays ready until a consumer skips it.
    Expired,
    /// The job was deleted while it was ready.
    Deleted,
    /// The job became a dead letter, and that was deleted.
    DeadLetterDeleted,
    /// The job is finished, and the store cannot tell whether it was acknowledged or skipped.
    MaybeSkipped,
}

impl JobOutcome {
    /// The name in lower case, as in `maybe_skipped`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Acknowledged => "acknowledged",
            Self::Dead => "dead",
            Self::Cancelled => "cancelled",
            Self::Expired => "expired",
            Self::Deleted => "deleted",
            Self::DeadLetterDeleted => "dead_letter_deleted",
            Self::MaybeSkipped => "maybe_skipped",
        }
    }
}

/// Some of the jobs that a group has in a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobSet {
    /// Those that a consumer can get now.
    Ready,
    /// Those that consumers have not acknowledged yet.
    Running,
    /// Those that wait for their time or for a retry.
    Scheduled,
    /// Those that have failed, and are scheduled or ready for another attempt. In an orderly
    /// group, also those that run again.
    Retrying,
    /// The dead letters.
    Dead,
}

impl JobSet {
    /// All of them.
    pub const ALL: &[Self] =
        &[Self::Ready, Self::Running, Self::Scheduled, Self::Retrying, Self::Dead];

    /// The name in lower case, as in `ready`. [`str::parse`] reads it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Running => "running",
            Self::Scheduled => "scheduled",
            Self::Retrying => "retrying",
            Self::Dead => "dead",
        }
    }
}

/// The jobs that a caller lists, retries or deletes. Its names are not checked yet.
#[derive(Debug, Clone, Copy)]
pub struct JobQuery<'a> {
    /// The group that has them, or [`Self::NO_GROUP`].
    pub group: &'a str,
    /// The topic to which they were first appended.
    pub topic: &'a str,
    /// Their state.
    pub set: JobSet,
    /// Only the jobs that have this among their keys.
    pub key: Option<&'a str>,
}

impl<'a> JobQuery<'a> {
    /// Selects the jobs that wait for the next group of their topic. No group can have this name.
    pub const NO_GROUP: &'static str = "(no group)";

    pub(crate) fn new(group: &'a str, topic: &'a str, set: JobSet) -> Self {
        Self { group, topic, set, key: None }
    }

    pub(crate) fn with_key(self, key: &'a str) -> Self {
        Self { key: Some(key), ..self }
    }
}

/// What a call does with the jobs of a [`JobSet`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobChange {
    /// Makes them ready.
    Retry,
    /// Deletes them for one group.
    Delete,
    /// Like [`Self::Delete`], but also takes scheduled jobs away from other groups.
    Cancel,
}

/// Whether a call on many jobs changes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Apply,
    /// The call changes nothing, and returns how many jobs it would change.
    OnlyCount,
}

impl Effect {
    pub(crate) fn applies(self) -> bool {
        self == Self::Apply
    }
}

/// Why one attempt of a job has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobError {
    /// The number of the attempt, from 1. It begins again when a dead letter is retried.
    pub attempt: u32,
    /// When it failed, in milliseconds since 1970.
    pub time_ms: i64,
    /// The exception with its causes, or the text that the program has recorded.
    pub text: String,
    /// Where the exception came from. Only the newest error of a job keeps it.
    pub traceback: Option<String>,
}

/// A recurring job.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SeriesInfo {
    /// The topic of its runs.
    pub topic: String,
    /// The key that names it in this topic.
    pub key: String,
    /// Its schedule, with the time zone.
    pub schedule: String,
    /// When the next run is due, in milliseconds since 1970.
    pub next_run_ms: i64,
    /// The id of that run.
    pub id: String,
    /// Whether a run is delivered although the last one is unfinished.
    pub overlap: bool,
}

/// A present consumer of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerInfo {
    /// The id of its process.
    pub process: u32,
    /// Its topics, sorted.
    pub topics: Vec<String>,
    /// The ids of its running jobs.
    pub running: Vec<String>,
}
