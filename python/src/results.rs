//! The classes of results.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::path::PathBuf;

use pyo3::prelude::*;

use crate::job_state::JobState;
use crate::restorer::{Restore, restorers};
use crate::time::Moment;
use crate::view::MessageView;

pub(crate) const RESTORERS: &[(&str, Restore)] = restorers![
    Backlog,
    JobError,
    JobInfo,
    JobPage,
    SeriesInfo,
    WorkerInfo,
    FollowerInfo,
    GroupProgress,
    ListenerState,
    RemovedFiles,
    BackupReport,
    RecoveryReport,
    TopicStats,
    StoreStats
];

pub(crate) fn add_classes(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<Backlog>()?;
    module.add_class::<JobError>()?;
    module.add_class::<JobInfo>()?;
    module.add_class::<JobPage>()?;
    module.add_class::<SeriesInfo>()?;
    module.add_class::<WorkerInfo>()?;
    module.add_class::<FollowerInfo>()?;
    module.add_class::<GroupProgress>()?;
    module.add_class::<ListenerState>()?;
    module.add_class::<RemovedFiles>()?;
    module.add_class::<BackupReport>()?;
    module.add_class::<RecoveryReport>()?;
    module.add_class::<TopicStats>()?;
    module.add_class::<StoreStats>()?;
    Ok(())
}

/// How many jobs of one topic a group has in each state. Two are equal if these counts are.
#[pyclass(frozen, get_all, eq, hash, module = "cairnlog")]
#[derive(Clone, FromPyObject, Debug)]
pub(crate) struct Backlog {
    /// The number of jobs that a consumer can get now. Jobs that the group's filters or a TTL will
    /// skip count, too.
    ready: u64,
    /// The number of jobs that consumers have not acknowledged yet.
    running: u64,
    /// The number of jobs that wait for their time or for a retry. A series counts as one.
    scheduled: u64,
    /// The number of dead letters that were neither retried nor deleted.
    dead: u64,
    /// The time for which the oldest ready job has been ready, or zero without one. In seconds.
    oldest_ready_age_seconds: f64,
    /// Whether the group is paused, or this topic of it.
    paused: bool,
}

impl PartialEq for Backlog {
    fn eq(&self, other: &Self) -> bool {
        (self.ready, self.running, self.scheduled, self.dead)
            == (other.ready, other.running, other.scheduled, other.dead)
    }
}

impl Hash for Backlog {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.ready, self.running, self.scheduled, self.dead).hash(hasher);
    }
}

impl From<&cairnlog::Backlog> for Backlog {
    fn from(it: &cairnlog::Backlog) -> Self {
        Self {
            ready: it.ready,
            running: it.running,
            scheduled: it.scheduled,
            dead: it.dead,
            oldest_ready_age_seconds: it.oldest_ready_age.as_secs_f64(),
            paused: it.paused,
        }
    }
}

#[pymethods]
impl Backlog {
    fn __repr__(&self) -> String {
        let fields = [
            format!("ready={}", self.ready),
            format!("running={}", self.running),
            format!("scheduled={}", self.scheduled),
            format!("dead={}", self.dead),
        ];
        format!("Backlog({})", fields.join(", ") + if self.paused { ", paused=True" } else { "" })
    }
}

/// Why one attempt of a job has failed.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct JobError {
    /// The number of the attempt, from 1. It begins again when a dead letter is retried.
    attempt: u32,
    /// The time of the failure.
    time: Moment,
    /// The exception with its causes, or the text that the program noted.
    text: String,
    /// The traceback of the exception, or None. Only the newest error of a job keeps it.
    traceback: Option<String>,
}

impl From<&cairnlog::JobError> for JobError {
    fn from(it: &cairnlog::JobError) -> Self {
        Self {
            attempt: it.attempt,
            time: Moment(it.time_ms),
            text: it.text.clone(),
            traceback: it.traceback.clone(),
        }
    }
}

#[pymethods]
impl JobError {
    fn __repr__(&self) -> String {
        let fields = [format!("attempt={}", self.attempt), format!("text={:?}", self.text)];
        format!("JobError({})", fields.join(", "))
    }
}

/// A job in one group.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct JobInfo {
    /// The state.
    state: JobState,
    /// The id, which is the same for each attempt.
    id: String,
    /// The topic to which the job was first appended.
    topic: String,
    /// The number of attempts that have failed.
    attempts: u32,
    /// The number of times that its worker has died, or has let it time out, if consumers have
    /// `max_crashes`.
    crashes: u32,
    /// The time at which a scheduled job is due. For others, that at which they became ready, or a
    /// dead letter.
    due: Moment,
    /// The error of the last attempt, or None.
    error: Option<String>,
    /// The last five errors, the oldest first. The newest has at most 1024 bytes, and 2 KiB of its
    /// traceback. The others have at most 256 bytes.
    errors: Vec<JobError>,
    /// The schedule for the next run of a series, or None.
    schedule: Option<String>,
    /// The time at which its process got it, or that of the last failover, or None.
    running_since: Option<Moment>,
    /// The id of the process that runs the job, or None. A reader does not know it.
    process: Option<u32>,
    /// Whether it was cancelled or purged. It can still be running.
    cancelled: bool,
    /// The message. Its own topic can be one of the store.
    message: MessageView,
}

impl From<&cairnlog::JobInfo> for JobInfo {
    fn from(it: &cairnlog::JobInfo) -> Self {
        Self {
            state: JobState(it.state),
            id: it.id.clone(),
            topic: it.topic.clone(),
            attempts: it.attempts,
            crashes: it.crashes,
            due: Moment(it.due_ms),
            error: it.error.clone(),
            errors: it.errors.iter().map(JobError::from).collect(),
            schedule: it.schedule.clone(),
            running_since: it.running_since_ms.map(Moment),
            process: it.process,
            cancelled: it.cancelled,
            message: it.message.clone().into(),
        }
    }
}

#[pymethods]
impl JobInfo {
    fn __repr__(&self) -> String {
        let fields = [
            format!("id={:?}", self.id),
            format!("topic={:?}", self.topic),
            format!("state={:?}", self.state.0.name()),
            format!("attempts={}", self.attempts),
            format!(
                "error={}",
                self.error.as_ref().map_or("None".to_owned(), |it| format!("{it:?}"))
            ),
        ];
        format!("JobInfo({})", fields.join(", "))
    }
}

/// A part of a list of jobs.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct JobPage {
    /// The jobs. There can be none, although more follow.
    jobs: Vec<JobInfo>,
    /// The cursor of the next page, or None after the last.
    cursor: Option<String>,
}

impl From<&cairnlog::JobPage> for JobPage {
    fn from(it: &cairnlog::JobPage) -> Self {
        Self { jobs: it.jobs.iter().map(JobInfo::from).collect(), cursor: it.cursor.clone() }
    }
}

#[pymethods]
impl JobPage {
    fn __repr__(&self) -> String {
        let fields = [
            format!("jobs=<{}>", self.jobs.len()),
            format!(
                "cursor={}",
                self.cursor.as_ref().map_or("None".to_owned(), |it| format!("{it:?}"))
            ),
        ];
        format!("JobPage({})", fields.join(", "))
    }
}

/// A recurring job.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct SeriesInfo {
    /// Whether a run is delivered although the last one is unfinished.
    overlap: bool,
    /// The topic of its runs.
    topic: String,
    /// The key that names it in this topic.
    key: String,
    /// The schedule, with its time zone.
    schedule: String,
    /// The time of the next run.
    next_run: Moment,
    /// The id of the next run.
    id: String,
}

impl From<&cairnlog::SeriesInfo> for SeriesInfo {
    fn from(it: &cairnlog::SeriesInfo) -> Self {
        Self {
            overlap: it.overlap,
            topic: it.topic.clone(),
            key: it.key.clone(),
            schedule: it.schedule.clone(),
            next_run: Moment(it.next_run_ms),
            id: it.id.clone(),
        }
    }
}

#[pymethods]
impl SeriesInfo {
    fn __repr__(&self) -> String {
        let fields = [
            format!("topic={:?}", self.topic),
            format!("key={:?}", self.key),
            format!("schedule={:?}", self.schedule),
        ];
        format!("SeriesInfo({})", fields.join(", "))
    }
}

/// A present consumer or listener of a group.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct WorkerInfo {
    /// The id of its process.
    process: u32,
    /// The topics, sorted by name.
    topics: Vec<String>,
    /// The ids of its running jobs.
    running: Vec<String>,
}

impl From<&cairnlog::WorkerInfo> for WorkerInfo {
    fn from(it: &cairnlog::WorkerInfo) -> Self {
        Self { process: it.process, topics: it.topics.clone(), running: it.running.clone() }
    }
}

#[pymethods]
impl WorkerInfo {
    fn __repr__(&self) -> String {
        let fields = [
            format!("process={}", self.process),
            format!("topics={:?}", self.topics),
            format!("running={:?}", self.running),
        ];
        format!("WorkerInfo({})", fields.join(", "))
    }
}

/// A name under which a program scans the log.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct FollowerInfo {
    /// Whether a scan holds the name.
    is_open: bool,
    /// The name.
    name: String,
    /// The only topic that it reads, or None.
    topic: Option<String>,
    /// What it selects, such as `topic=orders filter=paid`, or `*` for all messages. A long text is
    /// shortened. It is None until a scan of version 0.8.0 or later has opened the name.
    selection: Option<String>,
    /// The physical offset that it has committed.
    offset: u64,
    /// The size of the log after that offset, in bytes.
    lag_bytes: u64,
    /// The reason why no scan can continue at that offset, or None.
    problem: Option<String>,
}

impl From<&cairnlog::FollowerInfo> for FollowerInfo {
    fn from(it: &cairnlog::FollowerInfo) -> Self {
        Self {
            is_open: it.is_open,
            name: it.name.clone(),
            topic: it.topic.clone(),
            selection: it.selection.clone(),
            offset: it.offset.get(),
            lag_bytes: it.lag_bytes,
            problem: it.problem_text.clone(),
        }
    }
}

#[pymethods]
impl FollowerInfo {
    fn __repr__(&self) -> String {
        let fields = [
            format!("name={:?}", self.name),
            format!(
                "selection={}",
                self.selection.as_ref().map_or("None".to_owned(), |it| format!("{it:?}"))
            ),
            format!("offset={}", self.offset),
            format!("lag_bytes={}", self.lag_bytes),
        ];
        format!("FollowerInfo({})", fields.join(", "))
    }
}

/// The progress of a consumer group in one queue.
#[pyclass(frozen, get_all, eq, hash, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Eq, Hash, Debug)]
pub(crate) struct GroupProgress {
    /// The queue of the topic.
    queue_id: i32,
    /// The topic.
    topic: String,
    /// The queue offset at which the group resumes.
    committed: u64,
    /// The queue offset of the queue's first message.
    min_offset: u64,
    /// The queue offset after the queue's last message.
    max_offset: u64,
    /// The number of messages that the group has not consumed. Messages that retention has deleted
    /// do not count.
    lag: u64,
}

impl From<&cairnlog::GroupProgress> for GroupProgress {
    fn from(it: &cairnlog::GroupProgress) -> Self {
        Self {
            queue_id: it.queue_id,
            topic: it.topic.clone(),
            committed: it.committed.get(),
            min_offset: it.min_offset.get(),
            max_offset: it.max_offset.get(),
            lag: it.lag(),
        }
    }
}

#[pymethods]
impl GroupProgress {
    fn __repr__(&self) -> String {
        let fields = [
            format!("{:?}", self.topic),
            format!("{}", self.queue_id),
            format!("committed={}", self.committed),
            format!("min_offset={}", self.min_offset),
            format!("max_offset={}", self.max_offset),
            format!("lag={}", self.lag),
        ];
        format!("GroupProgress({})", fields.join(", "))
    }
}

/// What the threads of a listener are doing.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct ListenerState {
    /// Whether the listener gets no more messages.
    stopped: bool,
    /// The number of threads that have not ended.
    threads: u64,
    /// The number of threads that are in a call of the listener.
    busy_threads: u64,
    /// The age of the oldest running call, or zero. In seconds.
    oldest_call_seconds: f64,
}

impl From<&cairnlog::ListenerState> for ListenerState {
    fn from(it: &cairnlog::ListenerState) -> Self {
        Self {
            stopped: it.stopped,
            threads: it.threads,
            busy_threads: it.busy_threads,
            oldest_call_seconds: it.oldest_call.as_secs_f64(),
        }
    }
}

#[pymethods]
impl ListenerState {
    fn __repr__(&self) -> String {
        let fields = [
            format!("stopped={}", if self.stopped { "True" } else { "False" }),
            format!("threads={}", self.threads),
            format!("busy_threads={}", self.busy_threads),
            format!("oldest_call_seconds={:.6}", self.oldest_call_seconds),
        ];
        format!("ListenerState({})", fields.join(", "))
    }
}

/// The log files that a call has deleted. Their disk space is free when no message from them is in
/// use.
#[pyclass(frozen, get_all, eq, hash, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Eq, Hash, Debug)]
pub(crate) struct RemovedFiles {
    /// The number of deleted log files.
    files: u64,
    /// The size of the deleted log files, in bytes.
    bytes: u64,
}

impl From<&cairnlog::RemovedFiles> for RemovedFiles {
    fn from(it: &cairnlog::RemovedFiles) -> Self {
        Self { files: it.files, bytes: it.bytes }
    }
}

#[pymethods]
impl RemovedFiles {
    fn __repr__(&self) -> String {
        let fields = [format!("files={}", self.files), format!("bytes={}", self.bytes)];
        format!("RemovedFiles({})", fields.join(", "))
    }
}

/// What a backup has done.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct BackupReport {
    /// The physical offset at which the log of the copy begins.
    min_offset: u64,
    /// The physical offset at which the log of the copy ends. The copy has all messages before it.
    end_offset: u64,
    /// The number of bytes that were copied. An older copy needs only what is new.
    bytes_copied: u64,
    /// The number of log files that were removed from an older copy, because the store has removed
    /// them.
    files_removed: u64,
    /// The duration of the backup. In seconds.
    duration_seconds: f64,
}

impl From<&cairnlog::BackupReport> for BackupReport {
    fn from(it: &cairnlog::BackupReport) -> Self {
        Self {
            min_offset: it.min_offset.get(),
            end_offset: it.end_offset.get(),
            bytes_copied: it.bytes_copied,
            files_removed: it.files_removed,
            duration_seconds: it.duration.as_secs_f64(),
        }
    }
}

#[pymethods]
impl BackupReport {
    fn __repr__(&self) -> String {
        let fields = [
            format!("min_offset={}", self.min_offset),
            format!("end_offset={}", self.end_offset),
            format!("bytes_copied={}", self.bytes_copied),
            format!("files_removed={}", self.files_removed),
            format!("duration_seconds={:.6}", self.duration_seconds),
        ];
        format!("BackupReport({})", fields.join(", "))
    }
}

/// What opening a store has found and done, or would do.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct RecoveryReport {
    /// Whether there was no store before.
    created: bool,
    /// Whether the last use of the store ended with a clean shutdown.
    clean_stop: bool,
    /// The number of log files.
    files: u64,
    /// The number of records that recovery read.
    records: u64,
    /// The physical offset at which the log begins.
    min_offset: u64,
    /// The physical offset after the last good record.
    end_offset: u64,
    /// The number of bytes that recovery removed from the end of the log, after copying them to
    /// `lost+found/`.
    bytes_set_aside: u64,
    /// The number of log files that recovery deleted after the end of the log.
    files_removed: u64,
    /// The duration of the recovery. In seconds.
    duration_seconds: f64,
    /// The file in `lost+found/` with the removed bytes, or None if there are none.
    set_aside: Option<PathBuf>,
    /// What was wrong at the end of the log, or None.
    damage: Option<String>,
}

impl From<&cairnlog::RecoveryReport> for RecoveryReport {
    fn from(it: &cairnlog::RecoveryReport) -> Self {
        Self {
            created: it.created,
            clean_stop: it.clean_stop,
            files: it.files,
            records: it.records,
            min_offset: it.min_offset.get(),
            end_offset: it.end_offset.get(),
            bytes_set_aside: it.bytes_set_aside,
            files_removed: it.files_removed,
            duration_seconds: it.duration.as_secs_f64(),
            set_aside: it.set_aside.clone(),
            damage: it.damage.clone(),
        }
    }
}

#[pymethods]
impl RecoveryReport {
    fn __repr__(&self) -> String {
        let fields = [
            format!("clean_stop={}", if self.clean_stop { "True" } else { "False" }),
            format!("files={}", self.files),
            format!("records={}", self.records),
            format!("end_offset={}", self.end_offset),
            format!("bytes_set_aside={}", self.bytes_set_aside),
            format!("duration_seconds={:.6}", self.duration_seconds),
        ];
        format!("RecoveryReport({})", fields.join(", "))
    }
}

/// Statistics of one topic since the store was opened.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct TopicStats {
    /// The number of appended messages.
    messages: u64,
    /// The size of their records, in bytes.
    bytes: u64,
}

impl From<&cairnlog::TopicStats> for TopicStats {
    fn from(it: &cairnlog::TopicStats) -> Self {
        Self { messages: it.messages, bytes: it.bytes }
    }
}

#[pymethods]
impl TopicStats {
    fn __repr__(&self) -> String {
        let fields = [format!("messages={}", self.messages), format!("bytes={}", self.bytes)];
        format!("TopicStats({})", fields.join(", "))
    }
}

/// Statistics of a store since it was opened.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct StoreStats {
    /// The number of appended messages.
    messages: u64,
    /// The size of their records, in bytes.
    bytes: u64,
    /// The number of calls that appended nothing, because they failed.
    refused: u64,
    /// The number of syncs of log files.
    syncs: u64,
    /// The duration of the longest append, in milliseconds. If a message has only a body and waits
    /// for nothing, one append in 16 is measured.
    append_latency_max_ms: u64,
    /// The number of appends by duration, including the wait for the sync. The buckets are
    /// RocketMQ's: up to 0, 10, 50, 100, 200, 500 ms, 1, 2, 3, 4, 5, 10 s, and longer.
    append_latency_counts: Vec<u64>,
    /// The number of delayed messages that the store has put into their queues.
    delayed_delivered: u64,
    /// The number of delayed messages that the store has given up when they were due: they are
    /// damaged, retention has deleted them, or their topic or queue cannot exist.
    delayed_undeliverable: u64,
    /// The number of messages that consumers skipped, because their TTL had passed. Each group
    /// counts.
    expired: u64,
    /// The statistics of each topic.
    topics: HashMap<String, TopicStats>,
}

impl From<&cairnlog::StoreStats> for StoreStats {
    fn from(it: &cairnlog::StoreStats) -> Self {
        Self {
            messages: it.messages,
            bytes: it.bytes,
            refused: it.refused,
            syncs: it.syncs,
            append_latency_max_ms: it.append_latency_max_ms,
            append_latency_counts: it.append_latency_counts.to_vec(),
            delayed_delivered: it.delayed_delivered,
            delayed_undeliverable: it.delayed_undeliverable,
            expired: it.expired,
            topics: it
                .topics
                .iter()
                .map(|one| (one.topic.clone(), TopicStats::from(one)))
                .collect(),
        }
    }
}

#[pymethods]
impl StoreStats {
    fn __repr__(&self) -> String {
        let fields = [
            format!("messages={}", self.messages),
            format!("bytes={}", self.bytes),
            format!("refused={}", self.refused),
            format!("syncs={}", self.syncs),
        ];
        format!("StoreStats({})", fields.join(", "))
    }
}
