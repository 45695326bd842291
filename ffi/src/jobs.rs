//! The states of jobs.

use std::ffi::c_char;

use engine::{JobSet, JobState, Result};

use crate::arguments::invalid;

/// The state of one job in one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_job_state {
    /// The store never had the job, or retention has deleted it.
    Unknown = 0,
    /// The job is scheduled: it waits for its time or for a retry.
    Scheduled = 1,
    /// The job is ready: a consumer can get it now.
    Ready = 2,
    /// The job is running: a consumer has it, and has not acknowledged it.
    Running = 3,
    /// The group has acknowledged or skipped the job, or its dead letter was deleted.
    Finished = 4,
    /// The job is a dead letter.
    Dead = 5,
    /// The job was cancelled, replaced or purged.
    Cancelled = 6,
}

impl From<JobState> for cairn_job_state {
    fn from(state: JobState) -> Self {
        match state {
            JobState::Unknown => Self::Unknown,
            JobState::Scheduled => Self::Scheduled,
            JobState::Ready => Self::Ready,
            JobState::Running => Self::Running,
            JobState::Finished => Self::Finished,
            JobState::Dead => Self::Dead,
            JobState::Cancelled => Self::Cancelled,
        }
    }
}

/// Some of the jobs that a group has in a topic. Those with the name of a state have its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_job_set {
    /// Those that wait for their time or for a retry.
    Scheduled = 1,
    /// Those that a consumer can get now.
    Ready = 2,
    /// Those that consumers have not acknowledged yet.
    Running = 3,
    /// The dead letters.
    Dead = 5,
    /// Those that have failed, and are scheduled or ready for another attempt.
    Retrying = 100,
}

pub(crate) fn job_set(number: i32) -> Result<JobSet> {
    let sets = [
        (cairn_job_set::Scheduled, JobSet::Scheduled),
        (cairn_job_set::Ready, JobSet::Ready),
        (cairn_job_set::Running, JobSet::Running),
        (cairn_job_set::Dead, JobSet::Dead),
        (cairn_job_set::Retrying, JobSet::Retrying),
    ];
    let found = sets.into_iter().find(|(known, _)| *known as i32 == number);
    let wrong = || invalid("state is wrong").expected("a cairn_job_set", number);
    found.map(|(_, set)| set).ok_or_else(wrong)
}

/// Returns the name of a `cairn_job_state`, for example `"READY"`, or `"UNKNOWN"`. The text is
/// never freed.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_job_state_name(state: i32) -> *const c_char {
    let names = [c"SCHEDULED", c"READY", c"RUNNING", c"FINISHED", c"DEAD", c"CANCELLED"];
    let known = (cairn_job_state::Scheduled as i32..).zip(names).find(|(code, _)| *code == state);
    known.map_or(c"UNKNOWN", |(_, name)| name).as_ptr()
}
