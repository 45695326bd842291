//! The states and the results of jobs.

use std::ffi::c_char;

use engine::{JobSet, JobState, Result};

use crate::arguments::{invalid, wait_limit};
use crate::error::cairn_error;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::{cairn_bytes, cairn_str};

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

/// Waits until a group has finished a job, and sets `out_result` to what its worker has given to
/// `cairn_delivery_acknowledge_with_result`. Free the bytes with `cairn_bytes_free`. Their `data`
/// is NULL if the job has finished without a result.
///
/// `id` is that of the append, of a delivery, or of a row of an outbox. All callers get the same
/// result, also if the job runs twice.
///
/// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out. Gives `CAIRN_STATUS_JOB_DEAD`,
/// `CAIRN_STATUS_JOB_CANCELLED` or `CAIRN_STATUS_JOB_EXPIRED` as soon as the job has ended in this
/// way, and `CAIRN_STATUS_JOB_UNKNOWN` if the store has neither the job nor its result.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_result(
    store: *const cairn_store,
    group: cairn_str,
    id: cairn_str,
    timeout_ms: u64,
    out_result: *mut cairn_bytes,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_result = require!(out out_result);
        out_result.set(cairn_bytes { data: std::ptr::null(), length: 0 });
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter();
        if let Some(result) = store.writer()?.result(group, id, wait_limit(timeout_ms))? {
            out_result.set(cairn_bytes::of(Box::leak(result.into_boxed_slice())));
        }
        Ok(())
    })
}
