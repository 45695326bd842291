//! Counts jobs, finds their states, and withdraws them.

use std::ffi::c_char;

use engine::JobState;

use crate::error::cairn_error;
use crate::open_struct::OpenStruct;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::{cairn_bytes, cairn_str};

/// How many jobs of one topic a group has in each state.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_backlog {
    /// Set by `CAIRN_BACKLOG_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// The jobs that a consumer can get now. Jobs that the group's filters or a TTL will skip
    /// count, too.
    pub ready: u64,
    /// The jobs that a consumer has, and has not acknowledged.
    pub running: u64,
    /// The jobs that wait for their time or for a retry. A series counts as one.
    pub scheduled: u64,
    /// The dead letters that were neither retried nor deleted.
    pub dead: u64,
}

// SAFETY: the struct has only numbers, without padding.
unsafe impl OpenStruct for cairn_backlog {
    const MIN_SIZE: usize = size_of::<cairn_backlog>();
}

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

/// Gives how many jobs of a topic a group has in each state. A retry counts for the topic to which
/// the job was first appended. A group that has had no consumer yet counts from the first message,
/// and this call does not create it. The store can be open for reading only.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_backlog(
    store: *const cairn_store,
    group: cairn_str,
    topic: cairn_str,
    out_backlog: *mut cairn_backlog,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_backlog = require!(struct out_backlog);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter();
        let backlog = store.opened.backlog(group, topic)?;
        out_backlog.write(cairn_backlog {
            struct_size: size_of::<cairn_backlog>() as u32,
            reserved: 0,
            ready: backlog.ready,
            running: backlog.running,
            scheduled: backlog.scheduled,
            dead: backlog.dead,
        });
        Ok(())
    })
}

/// Gives the counts of `cairn_store_backlog` for all groups and topics in the text format of
/// Prometheus, as the gauge `cairnlog_jobs`. You can add the text to that of `cairn_metrics_text`.
/// `name` becomes the label `store`. Free the text with `cairn_bytes_free`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_backlogs_text(
    store: *const cairn_store,
    name: cairn_str,
    out_lines: *mut cairn_bytes,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_lines = require!(out out_lines);
        out_lines.set(cairn_bytes { data: std::ptr::null(), length: 0 });
        let store = require!(store);
        let name = text!(name, InvalidArgument);
        let _inside = store.fence.enter();
        let lines = store.opened.backlogs_to_prometheus(name)?.into_bytes().into_boxed_slice();
        out_lines.set(cairn_bytes::of(Box::leak(lines)));
        Ok(())
    })
}

/// Gives the state of a job in a group, a `cairn_job_state`. `id` comes from
/// `cairn_append_result_message_id` or `cairn_delivery_id`.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for a malformed id.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_job_state(
    store: *const cairn_store,
    group: cairn_str,
    id: cairn_str,
    out_state: *mut i32,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_state = require!(out out_state);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter();
        let state = store.writer()?.job_state(group, id)?;
        out_state.set(cairn_job_state::from(state) as i32);
        Ok(())
    })
}

/// Returns the name of a `cairn_job_state`, for example `"READY"`, or `"UNKNOWN"`. The text is
/// never freed.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_job_state_name(state: i32) -> *const c_char {
    let names = [c"SCHEDULED", c"READY", c"RUNNING", c"FINISHED", c"DEAD", c"CANCELLED"];
    let known = (cairn_job_state::Scheduled as i32..).zip(names).find(|(code, _)| *code == state);
    known.map_or(c"UNKNOWN", |(_, name)| name).as_ptr()
}

/// Cancels the jobs of a topic with this key or id that are scheduled, are ready or wait for a
/// retry, for all groups. The arguments are those of `cairn_store_cancel`.
///
/// A running job is not counted. It finishes, but is not retried if it fails. Dead letters stay.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_cancel_ready(
    store: *mut cairn_store,
    topic: cairn_str,
    key: cairn_str,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = optional!(out out_count);
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let key = text!(key, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let count = store.writer()?.cancel_ready(topic, key)?;
        out_count.inspect(|out| out.set(count));
        Ok(())
    })
}

/// Redelivers one dead letter to its group, with all its retries. `id` is that of
/// `cairn_store_job_state`. `*out_found` is false if the group has no such dead letter. `out_found`
/// can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_retry_dead_letter(
    store: *mut cairn_store,
    group: cairn_str,
    id: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let found = store.writer()?.retry_dead_letter(group, id)?;
        out_found.inspect(|out| out.set(found));
        Ok(())
    })
}

/// Deletes one dead letter. The arguments are those of `cairn_store_retry_dead_letter`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delete_dead_letter(
    store: *mut cairn_store,
    group: cairn_str,
    id: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let found = store.writer()?.delete_dead_letter(group, id)?;
        out_found.inspect(|out| out.set(found));
        Ok(())
    })
}

/// Withdraws all jobs of a topic, for all groups: scheduled and ready ones, series, retries and
/// dead letters. Their unique keys are free again. Running jobs finish, but are not retried.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_purge_topic(
    store: *mut cairn_store,
    topic: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        store.writer()?.purge_topic(topic)
    })
}

/// Purges a topic, and forgets it with its settings and the progress of its groups. A later append
/// creates it again. `*out_found` is false if there was no such topic. `out_found` can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delete_topic(
    store: *mut cairn_store,
    topic: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        let found = store.writer()?.delete_topic(topic)?;
        out_found.inspect(|out| out.set(found));
        Ok(())
    })
}
