//! The states of jobs, and their counts.

/// How many jobs of one topic a group has in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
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
