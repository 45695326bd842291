//! The structs of results.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use crate::jobs::cairn_job_state;
use crate::open_struct::OpenStruct;
use crate::text::cairn_str;

/// How many jobs of one topic a group has in each state. Two are equal if these counts are.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_backlog {
    /// Set by `CAIRN_BACKLOG_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// The number of jobs that a consumer can get now. Jobs that the group's filters or a TTL will
    /// skip count, too.
    pub ready: u64,
    /// The number of jobs that consumers have not acknowledged yet.
    pub running: u64,
    /// The number of jobs that wait for their time or for a retry. A series counts as one.
    pub scheduled: u64,
    /// The number of dead letters that were neither retried nor deleted.
    pub dead: u64,
    /// The time for which the oldest ready job has been ready, or zero without one. In
    /// microseconds.
    pub oldest_ready_age_us: u64,
    /// Whether the group is paused, or this topic of it. 1 or 0.
    pub paused: u32,
    /// Always 0.
    pub reserved_2: u32,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_backlog {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_backlog, oldest_ready_age_us);
}

impl From<&engine::Backlog> for cairn_backlog {
    fn from(it: &engine::Backlog) -> Self {
        Self {
            struct_size: size_of::<cairn_backlog>() as u32,
            reserved: 0,
            ready: it.ready,
            running: it.running,
            scheduled: it.scheduled,
            dead: it.dead,
            oldest_ready_age_us: u64::try_from(it.oldest_ready_age.as_micros()).unwrap_or(u64::MAX),
            paused: u32::from(it.paused),
            reserved_2: 0,
        }
    }
}

/// Why one attempt of a job has failed.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_job_error {
    /// Set by `CAIRN_JOB_ERROR_INIT`.
    pub struct_size: u32,
    /// The number of the attempt, from 1. It begins again when a dead letter is retried.
    pub attempt: u32,
    /// The time of the failure. In milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The exception with its causes, or the text that the program noted. Valid until you free the
    /// object from which you have the struct.
    pub text: cairn_str,
    /// The traceback of the exception, or empty. Only the newest error of a job keeps it. Valid
    /// until you free the object from which you have the struct.
    pub traceback: cairn_str,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_job_error {
    const MIN_SIZE: usize = size_of::<cairn_job_error>();
}

impl From<&engine::JobError> for cairn_job_error {
    fn from(it: &engine::JobError) -> Self {
        Self {
            struct_size: size_of::<cairn_job_error>() as u32,
            attempt: it.attempt,
            time_ms: it.time_ms,
            text: cairn_str::of(it.text.as_bytes()),
            traceback: cairn_str::of_optional(it.traceback.as_deref()),
        }
    }
}

/// A job in one group.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_job {
    /// Set by `CAIRN_JOB_INIT`.
    pub struct_size: u32,
    /// The state. A `cairn_job_state`.
    pub state: i32,
    /// The id, which is the same for each attempt. Valid until you free the object from which you
    /// have the struct.
    pub id: cairn_str,
    /// The topic to which the job was first appended. Valid until you free the object from which
    /// you have the struct.
    pub topic: cairn_str,
    /// The number of attempts that have failed.
    pub attempts: u32,
    /// The number of times that its worker has died, or has let it time out, if consumers have
    /// `max_crashes`.
    pub crashes: u32,
    /// The time at which a scheduled job is due. For others, that at which they became ready, or a
    /// dead letter. In milliseconds since the Unix epoch.
    pub due_ms: i64,
    /// The error of the last attempt, or empty. Valid until you free the object from which you have
    /// the struct.
    pub error: cairn_str,
    /// The number of elements that `cairn_job_list_errors` has.
    pub errors_count: u64,
    /// The schedule for the next run of a series, or empty. Valid until you free the object from
    /// which you have the struct.
    pub schedule: cairn_str,
    /// The time at which its process got it, or that of the last failover, or -1. In milliseconds
    /// since the Unix epoch.
    pub running_since_ms: i64,
    /// The id of the process that runs the job, or 0. A reader does not know it.
    pub process: u32,
    /// Whether it was cancelled or purged. It can still be running. 1 or 0.
    pub cancelled: u32,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_job {
    const MIN_SIZE: usize = size_of::<cairn_job>();
}

impl From<&engine::JobInfo> for cairn_job {
    fn from(it: &engine::JobInfo) -> Self {
        Self {
            struct_size: size_of::<cairn_job>() as u32,
            state: cairn_job_state::from(it.state) as i32,
            id: cairn_str::of(it.id.as_bytes()),
            topic: cairn_str::of(it.topic.as_bytes()),
            attempts: it.attempts,
            crashes: it.crashes,
            due_ms: it.due_ms,
            error: cairn_str::of_optional(it.error.as_deref()),
            errors_count: it.errors.len() as u64,
            schedule: cairn_str::of_optional(it.schedule.as_deref()),
            running_since_ms: it.running_since_ms.unwrap_or(-1),
            process: it.process.unwrap_or(0),
            cancelled: u32::from(it.cancelled),
        }
    }
}

/// A recurring job.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_series {
    /// Set by `CAIRN_SERIES_INIT`.
    pub struct_size: u32,
    /// Whether a run is delivered although the last one is unfinished. 1 or 0.
    pub overlap: u32,
    /// The topic of its runs. Valid until you free the object from which you have the struct.
    pub topic: cairn_str,
    /// The key that names it in this topic. Valid until you free the object from which you have the
    /// struct.
    pub key: cairn_str,
    /// The schedule, with its time zone. Valid until you free the object from which you have the
    /// struct.
    pub schedule: cairn_str,
    /// The time of the next run. In milliseconds since the Unix epoch.
    pub next_run_ms: i64,
    /// The id of the next run. Valid until you free the object from which you have the struct.
    pub id: cairn_str,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_series {
    const MIN_SIZE: usize = size_of::<cairn_series>();
}

impl From<&engine::SeriesInfo> for cairn_series {
    fn from(it: &engine::SeriesInfo) -> Self {
        Self {
            struct_size: size_of::<cairn_series>() as u32,
            overlap: u32::from(it.overlap),
            topic: cairn_str::of(it.topic.as_bytes()),
            key: cairn_str::of(it.key.as_bytes()),
            schedule: cairn_str::of(it.schedule.as_bytes()),
            next_run_ms: it.next_run_ms,
            id: cairn_str::of(it.id.as_bytes()),
        }
    }
}

/// A present consumer or listener of a group.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_worker {
    /// Set by `CAIRN_WORKER_INIT`.
    pub struct_size: u32,
    /// The id of its process.
    pub process: u32,
    /// The number of elements that `cairn_worker_list_topics` has.
    pub topics_count: u64,
    /// The number of elements that `cairn_worker_list_running` has.
    pub running_count: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_worker {
    const MIN_SIZE: usize = size_of::<cairn_worker>();
}

impl From<&engine::WorkerInfo> for cairn_worker {
    fn from(it: &engine::WorkerInfo) -> Self {
        Self {
            struct_size: size_of::<cairn_worker>() as u32,
            process: it.process,
            topics_count: it.topics.len() as u64,
            running_count: it.running.len() as u64,
        }
    }
}

/// The progress of a consumer group in one queue.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_queue_progress {
    /// Set by `CAIRN_QUEUE_PROGRESS_INIT`.
    pub struct_size: u32,
    /// The queue of the topic.
    pub queue_id: i32,
    /// The topic. Valid until you free the object from which you have the struct.
    pub topic: cairn_str,
    /// The queue offset at which the group resumes.
    pub committed: i64,
    /// The queue offset of the queue's first message.
    pub min_offset: i64,
    /// The queue offset after the queue's last message.
    pub max_offset: i64,
    /// The number of messages that the group has not consumed. Messages that retention has deleted
    /// do not count.
    pub lag: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_queue_progress {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_queue_progress, min_offset);
}

impl From<&engine::GroupProgress> for cairn_queue_progress {
    fn from(it: &engine::GroupProgress) -> Self {
        Self {
            struct_size: size_of::<cairn_queue_progress>() as u32,
            queue_id: it.queue_id,
            topic: cairn_str::of(it.topic.as_bytes()),
            committed: it.committed.to_i64(),
            min_offset: it.min_offset.to_i64(),
            max_offset: it.max_offset.to_i64(),
            lag: it.lag(),
        }
    }
}

/// What the threads of a listener are doing.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_listener_state {
    /// Set by `CAIRN_LISTENER_STATE_INIT`.
    pub struct_size: u32,
    /// Whether the listener gets no more messages. 1 or 0.
    pub stopped: u32,
    /// The number of threads that have not ended.
    pub threads: u64,
    /// The number of threads that are in a call of the listener.
    pub busy_threads: u64,
    /// The age of the oldest running call, or zero. In microseconds.
    pub oldest_call_us: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_listener_state {
    const MIN_SIZE: usize = size_of::<cairn_listener_state>();
}

impl From<&engine::ListenerState> for cairn_listener_state {
    fn from(it: &engine::ListenerState) -> Self {
        Self {
            struct_size: size_of::<cairn_listener_state>() as u32,
            stopped: u32::from(it.stopped),
            threads: it.threads,
            busy_threads: it.busy_threads,
            oldest_call_us: u64::try_from(it.oldest_call.as_micros()).unwrap_or(u64::MAX),
        }
    }
}
