//! The methods of a [`Log`] that only the engine calls. With the public ones, they are all its ways
//! to append, commit, sync and remove.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Weak};

use super::Log;
use crate::append::{
    Appends, Caller, Finish, JobWriter, Limits, Partitioner, Pending, RecordWriter,
};
use crate::commit_log::RecordBuilder;
use crate::files::mapped::MappedFileQueue;
use crate::flush::Completions;
use crate::followers::FollowerProgress;
use crate::removal::Remover;
use crate::runtime::error::Result;
use crate::runtime::replica_acks::ReplicaAcks;
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::stats::Counters;

/// Its parts and its state.
#[doc(hidden)]
impl Log {
    /// The log files, and how far the log is published, committed and durable.
    #[inline]
    pub fn files(&self) -> &Arc<MappedFileQueue> {
        self.appender.commit_log.files()
    }

    #[inline]
    pub fn builder(&self) -> &RecordBuilder {
        &self.appender.builder
    }

    pub fn partitioner(&self) -> &Partitioner {
        &self.appender.partitioner
    }

    pub fn counters(&self) -> &Counters {
        &self.appender.counters
    }

    /// What the slaves have confirmed.
    pub fn copies(&self) -> &Arc<ReplicaAcks> {
        &self.appender.acknowledged.copies
    }

    pub fn completions(&self) -> &Arc<Completions> {
        &self.appender.flush.completions
    }

    pub fn remover(&self) -> &Remover {
        &self.remover
    }

    /// The host in the ids of new records.
    pub fn store_host(&self) -> SocketAddr {
        self.appender.commit_log.store_host()
    }

    /// The store time of the newest record.
    pub fn last_timestamp_ms(&self) -> i64 {
        self.appender.commit_log.last_timestamp_ms()
    }

    /// Whether the log has reached the limit at which it refuses appends.
    pub fn is_log_full(&self) -> bool {
        self.appender.is_log_full()
    }

    /// What the names say about the oldest file. `None` unless the log has a limit at which it
    /// refuses appends, and the removal of that file depends on them.
    pub fn oldest_followed(&self) -> Option<FollowerProgress> {
        (self.appender.max_log_bytes > 0).then(|| self.appender.oldest_followed())?
    }

    /// Whether this is a forked child of the process that has opened the log.
    #[inline]
    pub fn is_of_parent(&self) -> bool {
        self.appender.origin.is_parent()
    }

    /// Whether an append waits for its sync, unless its message says no.
    #[inline]
    pub fn syncs_appends(&self) -> bool {
        self.appender.syncs_appends()
    }

    /// Whether it waits for its sync or for slaves.
    #[inline]
    pub fn appends_wait(&self) -> bool {
        self.appender.appends_wait()
    }

    /// Checks the block index, and writes all that it lacks.
    pub fn complete_block_index(&self) -> Result<()> {
        self.appender.check()?;
        self.appender.commit_log.block_index().complete()
    }

    /// From now on, the log passes jobs to this writer.
    pub fn set_job_writer(&self, writer: Weak<dyn JobWriter>) {
        self.appender.job_writer.get_or_init(|| writer);
    }
}

/// The checks before a call that does more than append.
#[doc(hidden)]
impl Log {
    /// Fails if the log was closed, or belongs to the parent process.
    #[inline]
    pub fn check_readable(&self) -> Result<()> {
        self.appender.check_readable()
    }

    /// Also fails if it is fenced.
    #[inline]
    pub fn check_usable(&self) -> Result<()> {
        self.appender.check()
    }

    /// Also fails if the message waits for slaves, and there are too few.
    #[inline]
    pub fn check_writable(&self, message: &Message<'_>) -> Result<()> {
        self.appender.check_writable(message)
    }

    /// Fails if the log is closed or fenced, or is that of a slave.
    #[inline]
    pub fn check_open(&self) -> Result<()> {
        self.appender.commit_log.check_open()
    }

    /// The queue that a message names, or that the log chooses for it.
    #[inline]
    pub fn queue_id_of(&self, message: &Message<'_>) -> Result<i32> {
        self.appender.queue_id_of(message)
    }
}

/// Appends.
#[doc(hidden)]
impl Log {
    /// Appends a program's messages up to the first that fails, and adds their positions to
    /// `results`.
    #[inline]
    pub fn append_all(
        &self,
        appends: Appends<'_>,
        caller: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        self.appender.append_all(appends, caller, results)
    }

    /// Like [`Log::append_all`], but the caller must commit or sync. The leader of a shared store
    /// does that once for the appends of many clients.
    #[inline]
    pub fn write_all(&self, appends: Appends<'_>, results: &mut Vec<AppendResult>) -> Result<()> {
        self.appender.write_all(appends, results)
    }

    /// Appends records that the engine builds. Checks the `limits`, calls `write`, which returns
    /// the position of its last record, and then does what `finish` says.
    #[inline]
    pub fn append_internal(
        &self,
        limits: Limits<'_>,
        finish: Finish<'_>,
        write: impl FnOnce(&RecordWriter<'_>) -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        let records = self.appender.begin_internal(limits, finish)?;
        self.appender.finish_internal(finish, write(&records))
    }

    /// Runs an append, and counts its duration and whether it was refused.
    #[inline]
    pub fn timed<T>(&self, append: impl FnOnce() -> Result<T>) -> Result<T> {
        self.appender.timed(append)
    }

    /// Calls `look` while no thread appends.
    pub fn between_appends<T>(&self, look: impl FnOnce() -> T) -> Result<T> {
        let _locked = self.appender.commit_log.lock()?;
        Ok(look())
    }

    /// Waits for the append that holds the lock, if there is one.
    pub fn wait_for_append(&self) {
        self.appender.commit_log.wait_for_append();
    }

    /// Whether another thread asked for the append lock while it was held.
    #[cfg(any(test, feature = "test-hooks"))]
    pub fn is_asked_for(&self) -> bool {
        self.appender.commit_log.is_asked_for()
    }
}

/// Commits and syncs. A failure of either fences the log.
#[doc(hidden)]
impl Log {
    /// Writes all that is published to the page cache.
    pub fn commit(&self) -> Result<()> {
        self.appender.commit_log.commit()
    }

    /// Finishes a [`Log::write_all`] that waits for no sync.
    #[inline]
    pub fn after_async_append(&self) -> Result<()> {
        self.appender.after_async_append()
    }

    /// Waits until a message that was written is as safe as the options promise.
    #[inline]
    pub fn acknowledge_now(
        &self,
        appended: AppendResult,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        self.appender.acknowledge_now(appended, message)
    }

    /// Asks for the sync and the copies for which an append waits.
    pub fn pending_append(&self, appended: AppendResult, caller: Caller) -> Pending {
        Pending::of_append(&self.appender, appended, caller)
    }

    /// Asks for a sync of all that was appended.
    pub fn pending_flush(&self, caller: Caller) -> Result<Pending> {
        self.appender.pending_flush(caller)
    }

    /// Asks for a sync, unless the log is durable up to `end`.
    pub fn begin_wait_durable(&self, end: PhysicalOffset, caller: Caller) -> Result<Pending> {
        self.appender.begin_wait_durable(end, caller)
    }

    /// Waits for the end of the running sync, if there is one and syncs are short.
    pub fn wait_for_running_sync(&self) {
        self.appender.flush.sync.wait_until_idle();
    }
}

/// The log of a slave, which is a copy of its master's.
#[doc(hidden)]
impl Log {
    #[inline]
    pub fn is_copy(&self) -> bool {
        self.appender.commit_log.is_copy()
    }

    /// Begins an empty log at a physical offset other than 0.
    pub fn begin_copy_at(&self, position: u64) -> Result<()> {
        self.remover.record_beginning(position)?;
        self.appender.commit_log.lock_for_copy().map(|mut locked| locked.begin_at(position))
    }

    /// Writes bytes of the master's log at the same physical offsets: whole records, or the end of
    /// a file. If `range` is longer than `bytes`, zeros follow them.
    pub fn write_copy(&self, bytes: &[u8], range: Range<u64>, newest_ms: i64) -> Result<()> {
        self.appender.commit_log.lock_for_copy()?.write_copy(bytes, range, newest_ms)
    }

    /// Makes the log take appends, and nothing more from a master.
    pub fn take_appends(&self) {
        self.appender.commit_log.take_appends();
    }
}
