//! The public type [`Log`].

mod appends;
mod closing;
mod for_engine;
mod start;

use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub use closing::Dependents;
use closing::Ending;

use start::{check_is_no_cluster, options_of_log};

use crate::append::{Appender, Caller, Pending, check_within, not_durable_in_time};
use crate::checkpoint::CheckpointFile;
use crate::commit_log::recover::RecoveryReport;
use crate::opening::{self, Environment, NoDerivedFiles, Opening};
use crate::options::StoreOptions;
use crate::read::{ReadOnlyLog, ReadableLog};
use crate::removal::{RemovedFiles, Remover};
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Metrics;
use crate::sys::remove_socket;
use crate::sys::sync::Mutex;
use crate::types::offset::{PhysicalOffset, QueueOffset};
use crate::types::stats::StoreStats;
#[cfg(doc)]
use crate::types::status::Status;

/// A commit log that is open for writing. Threads can share it without a lock.
///
/// [`ReadableLog`] has the methods that read.
pub struct Log {
    pub(crate) appender: Arc<Appender>,
    remover: Arc<Remover>,
    readable: ReadableLog,
    report: RecoveryReport,
    checkpoint: Arc<CheckpointFile>,
    /// Closing locks this until it is done. So a second call waits for the outcome of the first.
    ending: Arc<Mutex<Ending>>,
    /// False below the engine, which must end its services with it.
    closes_on_drop: bool,
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Log({}, {})", self.path().display(), self.max_offset())
    }
}

impl Deref for Log {
    type Target = ReadableLog;

    fn deref(&self) -> &ReadableLog {
        &self.readable
    }
}

impl Log {
    /// Opens the log in a directory or creates one, and recovers it after a crash. It is a store
    /// with `consume_queue_enable=false`.
    ///
    /// # Errors
    ///
    /// - [`Status::Unsupported`]: the store has queues, or the options ask for sharing,
    ///   replication, jobs, retention by age or size, or by [`StoreOptions::set`] for queues. The
    ///   crate `cairnlog` has these. `retention_enable` and `max_total_bytes` need
    ///   `when_full=refuse`.
    /// - [`Status::InvalidArgument`]: `max_total_bytes` is less than two log files.
    /// - [`Status::StoreLocked`]: it is open for writing already.
    /// - [`Status::Corruption`], [`Status::MissingFile`]: the log is damaged. Nothing was changed.
    /// - [`Status::Io`], [`Status::DiskFull`], [`Status::PermissionDenied`]: a system call failed.
    pub fn open(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Self> {
        Self::open_in(path.as_ref(), options, &Environment::of_this_machine())
    }

    pub(crate) fn open_in(
        path: &Path,
        options: &StoreOptions,
        environment: &Environment,
    ) -> Result<Self> {
        let options = options_of_log(path, options)?;
        let when_locked = || {
            // The leader of a shared store may have left it.
            remove_socket(path);
            Ok(|| ())
        };
        let start = |it: Opening<NoDerivedFiles>| Self::new(&it.recovered, it.services, it.abort);
        let mut log = Self::open_with(path, &options, environment, when_locked, start, |log| log)?;
        log.closes_on_drop = true;
        if options.deletes_behind_followers() {
            log.ending.lock().cleaner = Some(log.remover.start_freeing()?);
        }
        Ok(log)
    }

    /// Opens the log of any store for reading, also one with queues, and beside its writer.
    ///
    /// # Errors
    ///
    /// - [`Status::StoreNotFound`], [`Status::MissingFile`]: the log or a part of it is not there.
    /// - [`Status::Io`], [`Status::PermissionDenied`]: a file cannot be read.
    pub fn open_reader(path: impl AsRef<Path>, options: &StoreOptions) -> Result<ReadOnlyLog> {
        check_is_no_cluster(path.as_ref())?;
        ReadOnlyLog::open(path.as_ref(), options)
    }

    /// Tells how [`Log::open`] would recover the log, with its errors, and changes nothing.
    pub fn plan_recovery(path: impl AsRef<Path>, options: &StoreOptions) -> Result<RecoveryReport> {
        opening::plan::<NoDerivedFiles>(path.as_ref(), &options_of_log(path.as_ref(), options)?)
    }

    /// What the opening has found and repaired.
    #[must_use]
    pub fn recovery_report(&self) -> &RecoveryReport {
        &self.report
    }

    /// The directory, as an absolute path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.appender.space.store_path
    }

    /// Makes all messages durable whose appends have returned. They then survive a power failure.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::DiskFull`], [`Status::Fenced`]: this sync or an earlier one has
    ///   failed. The log takes no more writes until it is opened again.
    /// - [`Status::StoreClosed`], [`Status::Forked`]: the log is not open in this process.
    pub fn flush(&self) -> Result<()> {
        self.appender.pending_flush(Caller::WaitsHere)?.wait()
    }

    /// Like [`Log::flush`], but leaves the wait to the caller, which can be an async task.
    pub fn begin_flush(&self) -> Result<Pending> {
        self.appender.pending_flush(Caller::WaitsLater)
    }

    /// Like [`Log::flush`], for the messages before a physical offset.
    ///
    /// # Errors
    ///
    /// - [`Status::WaitTimeout`]: the time ran out.
    /// - [`Status::OffsetOutOfRange`]: the log ends before that offset.
    /// - Those of [`Log::flush`].
    pub fn wait_durable(&self, end: PhysicalOffset, timeout: Duration) -> Result<()> {
        let pending = self.appender.begin_wait_durable(end, Caller::with_timeout(timeout))?;
        pending.wait_for(timeout).unwrap_or_else(|| Err(not_durable_in_time(end)))
    }

    /// The physical offset up to which the log can be read, and survives a crash of the process.
    #[must_use]
    pub fn committed_offset(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.appender.commit_log.files().committed().get())
    }

    /// The physical offset up to which the log survives a power failure.
    #[must_use]
    pub fn durable_offset(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.appender.commit_log.files().durable().get())
    }

    /// The queue offset that the next message of a queue gets.
    #[must_use]
    pub fn next_queue_offset(&self, topic: &str, queue_id: i32) -> QueueOffset {
        QueueOffset::new(self.appender.topics.end_of(topic, queue_id))
    }

    /// Flushes, and deletes the log files that end at or before a physical offset. The newest
    /// stays.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the log ends before that offset.
    /// - [`Status::Io`], [`Status::PermissionDenied`]: a file cannot be deleted.
    /// - Those of [`Log::flush`].
    pub fn remove_before(&self, offset: PhysicalOffset) -> Result<RemovedFiles> {
        let files = self.appender.commit_log.files();
        self.appender.check()?;
        check_within(offset, files.published())?;
        self.flush()?;
        self.remover.remove_while(&|oldest| Ok(oldest.end() <= offset.get()))
    }

    /// The failed write or sync after which the log refuses writes, if there was one.
    #[must_use]
    pub fn failure(&self) -> Option<Error> {
        self.appender.fence.cause().cloned()
    }

    /// The counts of appends and syncs since the opening.
    #[must_use]
    pub fn stats(&self) -> StoreStats {
        let Appender { counters, metrics, commit_log, topics, .. } = &*self.appender;
        counters.read(metrics.refused_count(), commit_log.files().syncs(), topics.stats())
    }

    /// The durations of appends and syncs since the opening.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        self.with_metrics_of_scans(self.appender.metrics.read())
    }

    /// Makes everything durable, and releases the directory. Dropping the log does this, too, but
    /// only logs a failure.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::DiskFull`]: a write or a sync has failed. The log is closed, and
    ///   the next opening recovers it.
    pub fn close(&self) -> Result<()> {
        self.close_with(&())
    }
}
