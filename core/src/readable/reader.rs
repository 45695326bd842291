//! A store that is open for reading only. Another process can write to it meanwhile.

use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use cairnlog_log::internals::{WatchedLog, paths_of, read_checkpoint};
use cairnlog_log::{MessageView, ReadableLog};

use super::ReadableStore;
use crate::delivery::read::{KeyKind, Reading, Source, WatchedStore};
use crate::files::clock::{Clock, SystemClock};
use crate::files::lock::is_locked;
use crate::files::mapped::MappedFile;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::indexes::index::{Index, IndexSettings};
use crate::job_types::item_id::message_id_of;
use crate::log_reader::LogFile;
use crate::options::{RetentionRule, StoreOptions};
use crate::replication::ReplicationStatus;
use crate::retention::removable_files;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Metrics;
use crate::sys::disk::{Access, Disk, OsDisk};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// A store that is open for reading only. Another process, or this one, can write to it meanwhile.
///
/// A reader keeps no writer out, creates no file and changes nothing, so the right to read the
/// directory is enough. Each call sees what the writer has stored by then. It sees a record in the
/// log as soon as the record is complete. It sees the message in its queue then, too, also if the
/// writer was killed or has turned the queues off. In a store with
/// [`FlushMode::Sync`](crate::FlushMode::Sync), the message must be durable for that.
///
/// On Linux, the writer wakes the calls that wait. They also poll, every 0.2 ms at first. While the
/// log does not grow, the interval doubles, up to 50 ms.
///
/// The writer can close the store, crash, and open it again; the reader continues. These things can
/// happen:
///
/// - Retention removes a file. The reader notices it within one second, also while it is idle, and
///   can then no longer read its messages. A [`MessageView`] that you hold stays valid.
/// - The writer builds lost queues again. Until it is done, a queue ends where the writer is.
/// - Files of a queue are missing at its front or in the middle. The reader then looks into the
///   log. It waits for messages that the log has, until a writer has built the files again. It
///   skips only messages that the log does not have. But if the reader has found the queue so and
///   no writer has the store open, a call that needs these files fails with [`Status::Corruption`].
///   A tail first waits for a writer as long as its timeout allows.
/// - The store never had queues, because its writer has `consume_queue_enable` off. The calls that
///   read or list queues fail with [`Status::Corruption`], as if their files were lost. A tail of a
///   queue first waits as long as its timeout allows, because a later writer can build them. Scans,
///   tails of topics and searches by key or id read the log, and work.
/// - A record is damaged. The calls that need it fail with [`Status::Corruption`]. The log never
///   seems to end before the offset up to which it is durable.
/// - Another directory, such as a backup, takes the place of the store. If its log has everything
///   that the reader has seen, the reader continues there. Otherwise all reads fail with
///   [`Status::Corruption`] after a few seconds: open the reader again.
/// - The writer cuts the log below what was read. It does so only after damage, with
///   `damage_policy = truncate`. Reads there fail with [`Status::Corruption`]: open the reader
///   again.
///
/// Every method can be called from any thread.
///
/// [`Status::Corruption`]: crate::Status::Corruption
pub struct StoreReader {
    readable: ReadableStore,
    pub(crate) watched: Arc<WatchedStore>,
    pub(crate) options: Arc<StoreOptions>,
    /// The clock and the boot id with which it counts jobs.
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) boot_id: Option<u64>,
}

impl fmt::Debug for StoreReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = self.readable.log.committed().get();
        write!(f, "StoreReader({}, {end})", self.path().display())
    }
}

impl Deref for StoreReader {
    type Target = ReadableStore;

    fn deref(&self) -> &ReadableStore {
        &self.readable
    }
}

impl StoreReader {
    pub(crate) fn open(path: &Path, options: &StoreOptions) -> Result<Self> {
        Self::open_on(Arc::new(OsDisk), path, options)
    }

    /// Lets a queue end where its files end, also if some are lost. This is for a caller that reads
    /// the rest from the log.
    #[doc(hidden)]
    pub fn accept_lost_queues(&self) {
        self.watched.accept_lost_queues();
    }

    /// The queue offset at which a queue ended when its topic was deleted, or 0.
    #[doc(hidden)]
    #[must_use]
    pub fn end_of_deleted(&self, topic: &str, queue_id: i32) -> u64 {
        self.readable.reading.as_ref().map_or(0, |reading| reading.end_of_deleted(topic, queue_id))
    }

    /// The files as a process of a shared store reads them. Unlike a reader, it has no queues if
    /// the store keeps none.
    pub(crate) fn of_shared(
        disk: Arc<dyn Disk>,
        path: &Path,
        options: &StoreOptions,
    ) -> Result<Self> {
        Ok(Self::open_on(disk, path, options)?.with_queues_of(options))
    }

    /// Takes the queues and the key index away, unless the options have queues.
    pub(super) fn with_queues_of(mut self, options: &StoreOptions) -> Self {
        self.readable.reading.take_if(|_| !options.consume_queue_enable);
        self
    }

    fn open_on(disk: Arc<dyn Disk>, path: &Path, options: &StoreOptions) -> Result<Self> {
        let of_log = WatchedLog::open(&disk, path, options)?;
        Ok(Self::of_watched(disk, of_log, options))
    }

    pub(super) fn of_watched(
        disk: Arc<dyn Disk>,
        of_log: Arc<WatchedLog>,
        options: &StoreOptions,
    ) -> Self {
        let path = of_log.store_path.clone();
        let log = Arc::clone(&of_log.log);
        let queues = ConsumeQueues::new(Arc::clone(&disk), &path, options, Access::Read);
        let queues = Arc::new(queues);
        let settings =
            IndexSettings { slots: options.max_hash_slot_num, entries: options.max_index_num };
        let index =
            options.message_index_enable.then(|| Arc::new(Index::unread(disk, &path, settings)));
        let watched = Arc::new(WatchedStore::new(of_log, &queues, index.as_ref()));
        let source = Source::WatchedStore(Arc::clone(&watched));
        let crc = options.crc_check_on_read();
        let clock = Arc::new(SystemClock);
        let local = ReadableLog::of_watched(&watched.of_log, crc);
        let deletions = Arc::clone(&local.deletions);
        let reading = Reading { log, queues, index, source, crc, clock, deletions };
        let options = Arc::new(options.clone());
        let readable = ReadableStore::of_watched(
            path,
            Arc::clone(&watched),
            local,
            reading,
            Arc::clone(&options),
        );
        let clock = Arc::new(SystemClock);
        Self { readable, boot_id: watched.boot_id, watched, options, clock }
    }

    /// Finds the message with an id in any topic, as [`ReadableStore::find_by_message_id`] does in
    /// one. This includes the scheduled job with this unique key.
    ///
    /// # Errors
    ///
    /// Those of [`ReadableStore::query_key`].
    pub fn find_message(&self, id: &str) -> Result<Option<MessageView>> {
        let id = &*message_id_of(id);
        let reading = self.reading_now()?;
        if let Some(message) = reading.find_by_offset_id(id)? {
            return Ok(Some(message));
        }
        if let Some(later) = self.later_record(id)? {
            return Ok(Some(later));
        }
        let found = KeyKind::find_id(id, |kind| self.search(None, id, kind, 0, i64::MAX, 1))?;
        Ok(found.filter(|message| !reading.is_deleted(&message.record())))
    }

    /// The metrics of the process that has the store open; see [`Store::metrics`]. `None` if there
    /// is none, or if it is RocketMQ.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::PermissionDenied`]: the file `metrics` cannot be read.
    ///
    /// [`Store::metrics`]: crate::Store::metrics
    pub fn metrics(&self) -> Result<Option<Metrics>> {
        Ok(self.watched.metrics()?.map(|metrics| self.with_metrics_of_scans(metrics)))
    }

    /// The replication of the process that has the store open; see [`Store::replication_status`],
    /// which this shows up to a second later. `None` if there is none.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::PermissionDenied`]: the file `replication` cannot be read.
    ///
    /// [`Store::replication_status`]: crate::Store::replication_status
    pub fn replication_status(&self) -> Result<Option<ReplicationStatus>> {
        if is_locked(self.path()) { ReplicationStatus::read(self.path()) } else { Ok(None) }
    }

    /// The log files that [`Store::remove_before`](crate::Store::remove_before) and then
    /// [`Store::remove_expired`](crate::Store::remove_expired) would remove now from a store with
    /// these options. Changes nothing.
    ///
    /// Scheduled messages and transactions can keep a file longer. With the retention rule `jobs`,
    /// the list ends before the first file with an unfinished job. The store can remove more,
    /// because it moves such jobs.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the offset is after the end of the log.
    /// - Those of every method of [`ReadableStore`].
    pub fn removable_files(
        &self,
        before: PhysicalOffset,
        options: &StoreOptions,
    ) -> Result<Vec<LogFile>> {
        let log = self.log_now()?;
        let end = self.max_offset();
        if before > end {
            let what = format!("the log ends at {end}: there is nothing");
            return Err(Error::new(Status::OffsetOutOfRange, what).at_offset(before.get()));
        }
        let first_unfinished = match options.retention_rule {
            RetentionRule::Age => before,
            // Without queues, there are no jobs.
            RetentionRule::Jobs
                if !options.consume_queue_enable && self.watched.is_log_alone()? =>
            {
                end
            }
            RetentionRule::Jobs => self.first_unfinished()?,
        };
        let paths = paths_of(self.path(), options);
        let clock = read_checkpoint(&OsDisk, self.path())?.unwrap_or_default().clock;
        let files =
            removable_files(log, &paths, options, before.get(), first_unfinished.get(), &clock)?;
        let file_of = |file: &Arc<MappedFile>| LogFile {
            path: file.path().to_owned(),
            start_offset: PhysicalOffset::new(file.start()),
            size_bytes: file.size_bytes(),
        };
        Ok(files.iter().map(file_of).collect())
    }

    /// Closes the reader: ends all waits, refuses further calls, and releases the files. A
    /// [`MessageView`] that you hold stays valid, and keeps its log file. A second call changes
    /// nothing.
    pub fn close(&self) {
        self.watched.close();
        self.release_names();
        self.watched.join_poller();
        self.watched.forget_files();
    }
}

impl Drop for StoreReader {
    /// Does not wait for the thread that wakes tasks, because such a task may need a lock that the
    /// caller holds.
    fn drop(&mut self) {
        self.watched.close();
    }
}
