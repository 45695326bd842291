//! The reports of a store: positions, recovery, statistics, progress of groups, and removed files.

use std::collections::HashMap;
use std::path::PathBuf;

use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;

use crate::backup::BackupReport;
use crate::metrics::{Histogram, Metrics};
use crate::progress::RecoveryProgress;
use crate::read::QueueRange;
use crate::replication::{ReplicationPeer, ReplicationStatus};

/// Four physical offsets of the log. Each of them only grows.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct Positions {
    /// The physical offset of the first readable byte.
    pub(crate) min_offset: u64,
    /// The physical offset after the last readable byte.
    pub(crate) max_offset: u64,
    /// Everything before this physical offset survives a crash of the process.
    pub(crate) committed_offset: u64,
    /// Everything before this physical offset survives a power failure.
    pub(crate) durable_offset: u64,
}

#[pymethods]
impl Positions {
    fn __repr__(&self) -> String {
        format!(
            "Positions(min_offset={}, max_offset={}, committed_offset={}, durable_offset={})",
            self.min_offset, self.max_offset, self.committed_offset, self.durable_offset
        )
    }
}

/// What `Store.open` found and did, or what it would do.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct RecoveryReport {
    /// Whether there was no store before.
    pub(crate) created: bool,
    /// Whether the last close was a clean shutdown.
    pub(crate) clean_stop: bool,
    /// The number of log files.
    pub(crate) files: u64,
    /// The number of records that recovery checked.
    pub(crate) records: u64,
    /// The physical offset at which the log begins.
    pub(crate) min_offset: u64,
    /// The physical offset at which the log ends, after recovery removed damaged records.
    pub(crate) end_offset: u64,
    /// What is wrong at the end of the log, if there are bytes after it; else None.
    pub(crate) damage: Option<String>,
    /// The number of bytes that recovery copied to `lost+found/` and then set to zero in the log.
    pub(crate) bytes_set_aside: u64,
    /// The file in `lost+found/` that has these bytes, or None.
    pub(crate) set_aside: Option<PathBuf>,
    /// The number of log files after the end of the log that recovery removed.
    pub(crate) files_removed: u64,
    /// How long recovery took, in seconds.
    pub(crate) duration_seconds: f64,
}

impl From<&cairnlog::RecoveryReport> for RecoveryReport {
    fn from(report: &cairnlog::RecoveryReport) -> Self {
        Self {
            created: report.created,
            clean_stop: report.clean_stop,
            files: report.files,
            records: report.records,
            min_offset: report.min_offset.get(),
            end_offset: report.end_offset.get(),
            bytes_set_aside: report.bytes_set_aside,
            set_aside: report.set_aside.clone(),
            damage: report.damage.clone(),
            files_removed: report.files_removed,
            duration_seconds: report.duration.as_secs_f64(),
        }
    }
}

#[pymethods]
impl RecoveryReport {
    fn __repr__(&self) -> String {
        format!(
            "RecoveryReport(clean_stop={}, files={}, records={}, end_offset={}, \
             bytes_set_aside={}, duration_seconds={:.6})",
            if self.clean_stop { "True" } else { "False" },
            self.files,
            self.records,
            self.end_offset,
            self.bytes_set_aside,
            self.duration_seconds
        )
    }
}

/// What was appended to one topic since the store was opened.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct TopicStats {
    /// The number of messages.
    pub(crate) messages: u64,
    /// The size of their records, in bytes.
    pub(crate) bytes: u64,
}

#[pymethods]
impl TopicStats {
    fn __repr__(&self) -> String {
        format!("TopicStats(messages={}, bytes={})", self.messages, self.bytes)
    }
}

/// Counters of a store, from the time it was opened.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct StoreStats {
    /// The number of appended messages.
    pub(crate) messages: u64,
    /// The size of their records, in bytes.
    pub(crate) bytes: u64,
    /// The number of appends that failed.
    pub(crate) refused: u64,
    /// The number of syncs of the log.
    pub(crate) syncs: u64,
    /// The number of appends by how long they took, in the 13 buckets of RocketMQ's store
    /// statistics.
    pub(crate) append_latency_counts: Vec<u64>,
    /// The duration of the slowest append, in milliseconds. If a message has only a body and waits
    /// for nothing, one append in 16 is measured.
    pub(crate) append_latency_max_ms: u64,
    /// The number of delayed messages that reached their queues.
    pub(crate) delayed_delivered: u64,
    /// The number of delayed messages that were skipped when they were due, because they can never
    /// be appended to a queue.
    pub(crate) delayed_undeliverable: u64,
    /// The number of messages that consumers skipped, because their TTL (`expires`) had expired.
    /// Each group counts.
    pub(crate) expired: u64,
    /// `TopicStats` by topic.
    pub(crate) topics: HashMap<String, TopicStats>,
}

impl From<cairnlog::StoreStats> for StoreStats {
    fn from(stats: cairnlog::StoreStats) -> Self {
        let topic = |topic: cairnlog::TopicStats| {
            (topic.topic, TopicStats { messages: topic.messages, bytes: topic.bytes })
        };
        Self {
            messages: stats.messages,
            bytes: stats.bytes,
            refused: stats.refused,
            syncs: stats.syncs,
            append_latency_counts: stats.append_latency_counts.to_vec(),
            append_latency_max_ms: stats.append_latency_max_ms,
            delayed_delivered: stats.delayed_delivered,
            delayed_undeliverable: stats.delayed_undeliverable,
            expired: stats.expired,
            topics: stats.topics.into_iter().map(topic).collect(),
        }
    }
}

#[pymethods]
impl StoreStats {
    fn __repr__(&self) -> String {
        format!(
            "StoreStats(messages={}, bytes={}, refused={}, syncs={})",
            self.messages, self.bytes, self.refused, self.syncs
        )
    }
}

/// The position of a consumer group in one queue.
#[pyclass(frozen, get_all, eq, hash, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Eq, Hash, Debug)]
pub(crate) struct GroupProgress {
    /// The topic.
    pub(crate) topic: String,
    /// The number of the queue inside the topic.
    pub(crate) queue_id: i32,
    /// The queue offset of the next message for the group.
    pub(crate) committed: u64,
    /// The queue offset of the first message in the queue.
    pub(crate) min_offset: u64,
    /// The queue offset after the last message in the queue.
    pub(crate) max_offset: u64,
    /// The number of messages in the queue that the group has not consumed.
    pub(crate) lag: u64,
}

impl From<cairnlog::GroupProgress> for GroupProgress {
    fn from(progress: cairnlog::GroupProgress) -> Self {
        Self {
            lag: progress.lag(),
            queue_id: progress.queue_id,
            committed: progress.committed.get(),
            min_offset: progress.min_offset.get(),
            max_offset: progress.max_offset.get(),
            topic: progress.topic,
        }
    }
}

#[pymethods]
impl GroupProgress {
    fn __repr__(&self) -> String {
        format!(
            "GroupProgress({:?}, {}, committed={}, min_offset={}, max_offset={}, lag={})",
            self.topic, self.queue_id, self.committed, self.min_offset, self.max_offset, self.lag
        )
    }
}

/// How many jobs of one topic a group has in each state, from `Store.backlog`.
#[pyclass(frozen, get_all, eq, hash, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Backlog {
    /// The jobs that a consumer can get now. Jobs that the group's filters or an expiry will skip
    /// count, too.
    pub(crate) ready: u64,
    /// The jobs that a consumer has, and has not acknowledged.
    pub(crate) running: u64,
    /// The jobs that are not due yet: delayed jobs, and retries in their backoff.
    pub(crate) scheduled: u64,
    /// The dead letters that were neither retried nor deleted.
    pub(crate) dead: u64,
}

impl From<cairnlog::Backlog> for Backlog {
    fn from(backlog: cairnlog::Backlog) -> Self {
        let cairnlog::Backlog { ready, running, scheduled, dead, .. } = backlog;
        Self { ready, running, scheduled, dead }
    }
}

#[pymethods]
impl Backlog {
    fn __repr__(&self) -> String {
        let Self { ready, running, scheduled, dead } = self;
        format!("Backlog(ready={ready}, running={running}, scheduled={scheduled}, dead={dead})")
    }
}

/// The log files that a call removed. Their disk space is free once you keep no message that was
/// read from them.
#[pyclass(frozen, get_all, eq, hash, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Eq, Hash, Debug)]
pub(crate) struct RemovedFiles {
    /// The number of log files.
    pub(crate) files: u64,
    /// Their size, in bytes.
    pub(crate) bytes: u64,
}

impl From<cairnlog::RemovedFiles> for RemovedFiles {
    fn from(removed: cairnlog::RemovedFiles) -> Self {
        Self { files: removed.files, bytes: removed.bytes }
    }
}

#[pymethods]
impl RemovedFiles {
    fn __repr__(&self) -> String {
        format!("RemovedFiles(files={}, bytes={})", self.files, self.bytes)
    }
}

macro_rules! restore {
    ($($class:ident),+) => {
        /// Makes a result again from an object with the same attributes, for `copy` and `pickle`.
        #[pyfunction]
        #[pyo3(signature = (class, fields, /))]
        pub(crate) fn _restore<'py>(
            class: &str,
            fields: &Bound<'py, PyAny>,
        ) -> PyResult<Bound<'py, PyAny>> {
            // Statistics that an earlier version has pickled do not have this field.
            if class == "StoreStats" && !fields.hasattr("expired")? {
                fields.setattr("expired", 0)?;
            }
            match class {
                $(stringify!($class) => {
                    Ok(Bound::new(fields.py(), fields.extract::<$class>()?)?.into_any())
                })+
                _ => Err(PyTypeError::new_err(format!("{class} is not a result"))),
            }
        }

        /// The classes that `_restore` makes.
        pub(crate) const RESTORED: &[&str] = &[$(stringify!($class)),+];
    };
}

restore!(
    Backlog,
    BackupReport,
    GroupProgress,
    Histogram,
    Metrics,
    Positions,
    QueueRange,
    RecoveryProgress,
    RecoveryReport,
    RemovedFiles,
    ReplicationPeer,
    ReplicationStatus,
    StoreStats,
    TopicStats
);
