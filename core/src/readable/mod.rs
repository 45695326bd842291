//! The public methods that read. A store that this process writes and a reader beside another
//! process share them.

mod backlog;
mod delayed;
mod filters;
mod finished;
pub(crate) mod job_report;
mod later_records;
mod listing;
mod log_tail;
mod reader;
mod scans;
mod snapshot;
mod tails;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::internals::{ScanEnd, check_queue_id, check_topic};
use cairnlog_log::{Batch, MessageView, ReadableLog, Scan};

pub(crate) use delayed::listed;
pub use reader::StoreReader;
pub use snapshot::LogSnapshot;

use crate::collections::Sort;
use crate::delivery::read::{
    AnyQueues, KeyKind, QueueBatch, ReadRequest, Reading, RemoteQueues, Search, Source,
    TimeBoundary, WaitFuture, WatchedStore,
};
use crate::files::clock::{Clock, SystemClock};
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::without_queues;
use crate::job_types::item_id::message_id_of;
use crate::jobs::Identity;
use crate::opening::Dispatching;
use crate::options::StoreOptions;
use crate::runtime::error::{Result, unsupported};
use crate::runtime::metrics::Metrics;
use crate::sys::disk::OsDisk;
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::{PhysicalOffset, QueueOffset};
#[cfg(doc)]
use crate::types::status::Status;
use crate::writer::Writer;

/// The methods that read. [`Store`](crate::Store) and [`StoreReader`] both have them.
///
/// A function that takes a `&ReadableStore` works with both, because both deref to it.
///
/// These errors are possible in all methods that return a [`Result`]:
///
/// - [`Status::StoreClosed`], [`Status::Forked`]: the store or the reader was closed, or the store
///   belongs to the parent of this process.
/// - [`Status::InvalidArgument`]: the store was opened with `consume_queue_enable` off, and the
///   method uses queues.
/// - [`Status::WrongFileSize`], [`Status::Io`]: another program shortened the log file, or its
///   device fails.
#[derive(Debug)]
pub struct ReadableStore {
    path: PathBuf,
    pub(crate) log: Arc<MappedFileQueue>,
    /// `None` on a cluster.
    local: Option<ReadableLog>,
    /// `None` if `consume_queue_enable` is off.
    reading: Option<Reading>,
    written_by: WrittenBy,
    /// The options of a reader, with which it opens the job table, or those of a cluster.
    reader_options: Option<Arc<StoreOptions>>,
}

/// What writes the store.
#[derive(Debug)]
enum WrittenBy {
    ThisProcess(Arc<Writer>),
    OtherProcess(Arc<WatchedStore>),
    Cluster(Arc<dyn RemoteQueues>),
}

impl ReadableStore {
    /// For a store that this process writes. Without queues, it has no `dispatching`.
    pub(crate) fn of_writer(
        path: PathBuf,
        writer: &Arc<Writer>,
        dispatching: Option<&Dispatching>,
    ) -> Self {
        let log = Arc::clone(writer.log.files());
        let crc = writer.options.crc_check_on_read();
        let mut local = ReadableLog::clone(&writer.log);
        if let Some(registry) = &writer.registry {
            local.deletions = Arc::clone(&registry.topics) as _;
        }
        let reading = dispatching.map(|dispatching| Reading {
            log: Arc::clone(&log),
            queues: Arc::clone(dispatching.queues()),
            index: dispatching.index().cloned(),
            source: Source::Dispatcher(Arc::clone(&dispatching.dispatcher)),
            crc,
            clock: Arc::clone(&writer.clock),
            deletions: Arc::clone(&local.deletions),
        });
        let written_by = WrittenBy::ThisProcess(Arc::clone(writer));
        Self { path, log, local: Some(local), reading, written_by, reader_options: None }
    }

    /// For a store that another process can write.
    fn of_watched(
        path: PathBuf,
        watched: Arc<WatchedStore>,
        local: ReadableLog,
        reading: Reading,
        options: Arc<StoreOptions>,
    ) -> Self {
        let log = Arc::clone(&reading.log);
        let local = Some(local);
        let written_by = WrittenBy::OtherProcess(watched);
        Self { path, log, local, reading: Some(reading), written_by, reader_options: Some(options) }
    }

    /// For a cluster, which has no files here. Its log is always empty.
    pub(crate) fn of_cluster(
        address: PathBuf,
        queues: Arc<dyn RemoteQueues>,
        options: Arc<StoreOptions>,
    ) -> Self {
        let log = Arc::new(MappedFileQueue::new(Arc::new(OsDisk), 0, Vec::new()));
        let written_by = WrittenBy::Cluster(queues);
        Self {
            path: address,
            log,
            local: None,
            reading: None,
            written_by,
            reader_options: Some(options),
        }
    }

    /// The directory of the store, or the address of its cluster.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The size of each commit log file, in bytes.
    #[must_use]
    pub fn segment_size_bytes(&self) -> u64 {
        self.log.file_size_bytes()
    }

    /// Whether the store or the reader was closed.
    #[must_use]
    #[inline]
    pub fn is_closed(&self) -> bool {
        match &self.written_by {
            WrittenBy::ThisProcess(writer) => writer.log.is_closed(),
            WrittenBy::OtherProcess(watched) => watched.is_closed(),
            WrittenBy::Cluster(queues) => queues.is_closed(),
        }
    }

    /// The physical offset at which the log begins. A reader looks for it at most every 10 ms.
    #[must_use]
    pub fn min_offset(&self) -> PhysicalOffset {
        self.local.as_ref().map_or(PhysicalOffset::new(0), ReadableLog::min_offset)
    }

    /// The physical offset after the last byte that was appended. For a [`StoreReader`], after the
    /// last byte that can be read.
    #[must_use]
    pub fn max_offset(&self) -> PhysicalOffset {
        self.local.as_ref().map_or(PhysicalOffset::new(0), ReadableLog::max_offset)
    }

    /// Reads the message that has a physical offset, also one in a pack. Always verifies its CRC.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the physical offset is outside the readable log.
    /// - [`Status::NotARecord`]: no message begins there.
    /// - [`Status::Corruption`]: the record is damaged.
    pub fn read_at(&self, offset: PhysicalOffset) -> Result<MessageView> {
        self.log_for("read_at")?.read_at(offset)
    }

    /// Like [`Self::read_at`], for a record as it is stored.
    #[doc(hidden)]
    pub fn read_record_at(&self, offset: PhysicalOffset) -> Result<MessageView> {
        self.log_for("read_at")?.read_record_at(offset)
    }

    /// The pack or inner batch from which a message was unpacked. `None` for any other message.
    #[doc(hidden)]
    pub fn pack_of(&self, message: &MessageView) -> Result<Option<MessageView>> {
        self.log_for("read_at")?.pack_of(message)
    }

    /// Reads all records in log order, from the one at a physical offset on. Unlike a scan, this
    /// includes those that the store writes for itself, and leaves packs whole.
    ///
    /// Returns at most `max_messages`, and at most `max_bytes` of records, but always the first
    /// message. At the end of the log the batch is empty. If a record after the first is damaged,
    /// the call returns the messages before it, and the next call fails.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the physical offset is outside the readable log.
    /// - [`Status::NotARecord`]: no record begins there.
    /// - [`Status::Corruption`]: the first record is damaged.
    pub fn read_log(
        &self,
        from: PhysicalOffset,
        max_messages: usize,
        max_bytes: usize,
    ) -> Result<Batch> {
        self.log_for("read_log")?.read_log(from, max_messages, max_bytes)
    }

    /// Returns an iterator over the messages of the log, from the record at a physical offset on.
    /// It also returns messages that are appended later, and can wait for them.
    ///
    /// It returns what the reads of all topics return: a delayed message when it is due, and that
    /// of a transaction when it is committed. It leaves out retries and dead letters, which are
    /// copies for one group. [`Self::read_log`] has these, the records that the store writes for
    /// itself, and the messages of deleted topics.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the physical offset is outside the readable log.
    /// - [`Status::MissingFile`]: the oldest log file is lost, and the scan would need it.
    pub fn scan(&self, from: PhysicalOffset) -> Result<Scan> {
        self.log_for("scan")?.scan(from)
    }

    /// Like [`Self::scan`], with all the records of [`Self::read_log`].
    #[doc(hidden)]
    pub fn scan_records(&self, from: PhysicalOffset) -> Result<Scan> {
        self.log_for("scan")?.scan_records(from)
    }

    /// See [`ReadableLog::with_metrics_of_scans`].
    pub(crate) fn with_metrics_of_scans(&self, metrics: Metrics) -> Metrics {
        self.local.iter().fold(metrics, |metrics, log| log.with_metrics_of_scans(metrics))
    }

    /// Like [`Self::scan`], but 0 stands for the oldest message.
    ///
    /// # Errors
    ///
    /// Those of [`Self::scan`].
    #[doc(hidden)]
    pub fn scan_from(&self, from: PhysicalOffset) -> Result<Scan> {
        self.log_for("scan")?.scan_from(from)
    }

    /// Waits until the byte at a physical offset can be read. Returns false if the time ran out or
    /// the store or reader was closed meanwhile.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`ReadableStore`].
    pub fn wait_readable(&self, offset: PhysicalOffset, timeout: Duration) -> Result<bool> {
        self.log_for("wait_readable")?.wait_readable(offset, timeout)
    }

    /// Returns a future that waits as [`ReadableStore::wait_readable`] does. In a `Store` it
    /// needs no thread. All futures of a [`StoreReader`] share one, which looks for new messages.
    ///
    /// # Errors
    ///
    /// - [`Status::OutOfMemory`]: the thread cannot be started.
    pub fn wait_readable_async(&self, offset: PhysicalOffset) -> Result<WaitFuture> {
        self.log_for("wait_readable")?;
        self.check()?;
        match &self.written_by {
            WrittenBy::ThisProcess(_) | WrittenBy::Cluster(_) => {
                let mark = self.log.committed().clone();
                Ok(WaitFuture::new(mark, offset.get().saturating_add(1)))
            }
            WrittenBy::OtherProcess(watched) => {
                watched.update_end();
                let of_log = Arc::clone(&watched.of_log);
                watched.wait_async(move || {
                    of_log.log.committed().get() > offset.get() || of_log.check().is_err()
                })
            }
        }
    }

    /// Reads messages of a queue, from a queue offset on. [`QueueBatch::outcome`] says why there
    /// are none, if there are none. With a filter, a batch can be empty before the end.
    ///
    /// The read finds everything whose append has returned. In a store with
    /// [`FlushMode::Sync`](crate::FlushMode::Sync), a message must be durable first, unless
    /// `read_uncommitted` is set. After a topic was [deleted](crate::Store::delete_topic), its
    /// queues begin where they had ended.
    ///
    /// While a writer builds lost files of the queue again, a [`StoreReader`] may read only up to
    /// the first message that the queue lacks.
    ///
    /// # Errors
    ///
    /// - [`Status::DispatchBlocked`]: the log has the message, but the store cannot write it to its
    ///   queue at present. It tries again every second.
    /// - [`Status::Corruption`]: the message is damaged, or the queue points to something else.
    /// - [`Status::Io`], [`Status::TooManyOpenFiles`]: a queue file cannot be read.
    pub fn read(&self, request: &ReadRequest<'_>) -> Result<QueueBatch> {
        if let WrittenBy::Cluster(queues) = &self.written_by {
            return queues.read(request);
        }
        let found = self.reading()?.read_page(request);
        self.or_closed(found, |batch| !batch.messages().is_empty())
    }

    /// The queue offset of a queue's first message, and the one after its last. `None` if the
    /// queue never had a message.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::TooManyOpenFiles`]: a queue file cannot be read.
    pub fn queue_range(&self, topic: &str, queue_id: i32) -> Result<Option<Range<QueueOffset>>> {
        if let WrittenBy::Cluster(queues) = &self.written_by {
            return queues.queue_range(topic, queue_id);
        }
        let reading = self.reading_now()?;
        if let WrittenBy::OtherProcess(watched) = &self.written_by {
            watched.refresh_files();
        }
        reading.check_queues(Some(topic), Some(queue_id))?;
        let range = self.or_closed(reading.range(topic, queue_id), Option::is_some)?;
        Ok(range.map(|range| QueueOffset::new(range.start)..QueueOffset::new(range.end)))
    }

    /// Finds the queue offset of the message that was stored around a time, in milliseconds since
    /// the Unix epoch. `None` if the queue never had a message.
    ///
    /// After the clock was set back, new messages get the store time of the newest message, until
    /// the clock has reached it. A search finds such a message for each time since its born time. A
    /// message that was stored while the clock was behind is found by the time that the clock
    /// showed.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the time can only be in seconds.
    /// - [`Status::Corruption`]: a message is damaged, or the queue points to something else.
    /// - [`Status::Io`], [`Status::TooManyOpenFiles`]: a queue file cannot be read.
    pub fn offset_at_time(
        &self,
        topic: &str,
        queue_id: i32,
        time_ms: i64,
        boundary: TimeBoundary,
    ) -> Result<Option<QueueOffset>> {
        if let WrittenBy::Cluster(queues) = &self.written_by {
            SystemClock.check_not_seconds(time_ms, "the time")?;
            return queues.offset_at_time(topic, queue_id, time_ms, boundary);
        }
        let reading = self.reading_now()?;
        reading.clock.check_not_seconds(time_ms, "the time")?;
        reading.check_queues(Some(topic), Some(queue_id))?;
        let found = reading.find_time(topic, queue_id, time_ms, boundary);
        Ok(self.or_closed(found, Option::is_some)?.map(QueueOffset::new))
    }

    /// The topics that have had messages, sorted. A topic that was
    /// [deleted](crate::Store::delete_topic) is left out until its next message.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`]: a directory cannot be listed.
    pub fn topics(&self) -> Result<Vec<String>> {
        if let WrittenBy::Cluster(queues) = &self.written_by {
            return queues.topics();
        }
        self.reading_now()?.topics()
    }

    /// The ids of a topic's queues that have had messages, ascending.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`]: a directory cannot be listed.
    pub fn queues_of(&self, topic: &str) -> Result<Vec<i32>> {
        if let WrittenBy::Cluster(queues) = &self.written_by {
            return queues.queues_of(topic);
        }
        self.reading_now()?.queue_ids(topic)
    }

    /// Waits until a queue can be read at a queue offset. The queue need not exist yet. Returns
    /// false if the time ran out or the store or reader was closed meanwhile.
    ///
    /// # Errors
    ///
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`],
    ///   [`Status::QueueIdIllegal`]: there can be no such queue.
    /// - [`Status::DispatchBlocked`]: the log has the message, but the store cannot write it to its
    ///   queue at present. It tries again every second.
    pub fn wait_message(
        &self,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
        timeout: Duration,
    ) -> Result<bool> {
        let deadline = Instant::now().checked_add(timeout);
        if let Some(queues) = self.remote() {
            self.check()?;
            return queues.wait_message(topic, queue_id, offset.get(), deadline);
        }
        let reading = self.reading_of(topic, queue_id)?;
        let is_there = reading.wait_message(topic, queue_id, offset.get(), deadline);
        if !is_there {
            reading.check_goes_on(topic, queue_id, offset.get())?;
        }
        Ok(is_there)
    }

    /// Returns a future that waits as [`ReadableStore::wait_message`] does. In a `Store` it needs
    /// no thread. All futures of a [`StoreReader`] share one, which looks for new messages.
    ///
    /// # Errors
    ///
    /// Those of [`ReadableStore::wait_message`], and [`Status::OutOfMemory`]: the thread cannot be
    /// started.
    pub fn wait_message_async(
        &self,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<WaitFuture> {
        if let Some(queues) = self.remote() {
            self.check()?;
            return queues.wait_message_async(topic, queue_id, offset.get());
        }
        self.reading_of(topic, queue_id)?.wait_message_async(topic, queue_id, offset.get())
    }

    /// Finds the newest messages of a topic that have a key. Returns at most `max_messages`, in log
    /// order. With `usize::MAX`, it returns all.
    ///
    /// `key` is one of the message's keys, or the unique key that a RocketMQ client gave it. The
    /// messages were stored from `begin_ms` to `end_ms`, both included, in milliseconds since the
    /// Unix epoch. A key of a pack that none of its messages has finds all of them.
    ///
    /// If retention has deleted the message of a job, its newest copy, retry or dead letter stands
    /// for it.
    ///
    /// If the key index lacks a part of the log, because it is missing, damaged or behind, a
    /// [`StoreReader`] searches that part. This takes longer. It reads the end of the log
    /// backwards until it has enough messages, and remembers the newest keys for the next call. A
    /// store searches the log for the messages that it cannot dispatch at present.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the store or the reader was opened with
    ///   `message_index_enable` off, or a time can only be in seconds.
    /// - [`Status::Corruption`]: a message is damaged.
    /// - [`Status::Io`]: an index file cannot be read.
    pub fn query_key(
        &self,
        topic: &str,
        key: &str,
        begin_ms: i64,
        end_ms: i64,
        max_messages: usize,
    ) -> Result<Vec<MessageView>> {
        if let WrittenBy::Cluster(queues) = &self.written_by {
            SystemClock.check_not_seconds(begin_ms, "the earliest time")?;
            SystemClock.check_not_seconds(end_ms, "the latest time")?;
            return queues.query_key(topic, key, (begin_ms, end_ms), max_messages);
        }
        let reading = self.reading_now()?;
        reading.clock.check_not_seconds(begin_ms, "the earliest time")?;
        reading.clock.check_not_seconds(end_ms, "the latest time")?;
        let records = self.search_jobs(topic, key, KeyKind::Any, begin_ms, end_ms, max_messages)?;
        KeyKind::Any.messages_in(records, key, max_messages)
    }

    /// The newest stored records of a topic that have a key as their own, in log order.
    pub(crate) fn records_with_key(
        &self,
        topic: &str,
        key: &str,
        max_records: usize,
    ) -> Result<Vec<MessageView>> {
        self.reading_now()?;
        self.search_jobs(topic, key, KeyKind::OfRecord, 0, i64::MAX, max_records)
    }

    /// The newest stored records with a key in a topic, in the order of the log. A reader can also
    /// search all topics. Call `reading_now` first.
    fn search(
        &self,
        topic: Option<&str>,
        key: &str,
        kind: KeyKind,
        begin_ms: i64,
        end_ms: i64,
        max_messages: usize,
    ) -> Result<Vec<MessageView>> {
        let reading = self.reading()?;
        let now_ms = reading.clock.wall_ms();
        // The table comes first. A job that leaves it meanwhile is then in the index.
        let mut found = match (topic, kind) {
            (None | Some(TIMER_TOPIC), KeyKind::Any | KeyKind::OfRecord | KeyKind::OwnId) => {
                self.scheduled_with(key)?
            }
            _ => Vec::new(),
        };
        found.retain(|job| job.record().may_be_stored_within(begin_ms, end_ms, now_ms));
        let limit = self.end_for_reads().map_or(u64::MAX, |end| end.limit_when_known(0));
        let times = (begin_ms, end_ms);
        let deleted = &*reading.deletions.now();
        let search = Search { topic, key, kind, times, max_messages, limit, deleted };
        found.extend(search.run(reading)?);
        found.order_by(MessageView::physical_offset);
        found.dedup_by_key(|message| message.physical_offset());
        Ok(found.split_off(found.len().saturating_sub(max_messages)))
    }

    /// Finds the message with an id: RocketMQ's `offsetMsgId`, or the unique key that a RocketMQ
    /// client gave it. A message without a unique key is also found by its other keys. `None` if
    /// there is no such message in this topic.
    ///
    /// The id of a delayed message finds the record in which it waits, or has waited. If retention
    /// has deleted the message of a job, its newest record stands for it.
    ///
    /// # Errors
    ///
    /// Those of [`ReadableStore::query_key`].
    pub fn find_by_message_id(&self, topic: &str, id: &str) -> Result<Option<MessageView>> {
        let id = &*message_id_of(id);
        if let WrittenBy::Cluster(queues) = &self.written_by {
            return queues.find_by_message_id(topic, id);
        }
        if let Some(message) = self.reading_now()?.find_by_offset_id(id)? {
            return Ok(Identity::is_for_topic(&message.record(), topic).then_some(message));
        }
        if let Some(later) = self.later_record(id)? {
            return Ok((Identity::of(&later.record()).topic == topic).then_some(later));
        }
        KeyKind::find_id(id, |kind| self.search_jobs(topic, id, kind, 0, i64::MAX, 1))
    }

    /// Fails if the store or reader was closed, or belongs to the parent process.
    pub(crate) fn check(&self) -> Result<()> {
        match &self.written_by {
            WrittenBy::Cluster(queues) => queues.check(),
            _ => self.local.as_ref().map_or(Ok(()), ReadableLog::check),
        }
    }

    /// The log, for a call that a cluster does not have.
    #[inline]
    fn log_for(&self, call: &str) -> Result<&ReadableLog> {
        self.local.as_ref().ok_or_else(|| self.check().err().unwrap_or_else(|| unsupported(call)))
    }

    fn remote(&self) -> Option<AnyQueues> {
        let WrittenBy::Cluster(queues) = &self.written_by else { return None };
        Some(AnyQueues::Remote(Arc::clone(queues)))
    }

    /// While the store closes, its log and its queues may be gone already. So a read that did not
    /// find what it looked for fails with the close, if there was one.
    fn or_closed<T>(&self, found: Result<T>, is_there: impl FnOnce(&T) -> bool) -> Result<T> {
        if !found.as_ref().is_ok_and(is_there) {
            self.check()?;
        }
        found
    }

    /// The log. If another process writes it, looks for new messages first, and checks that the
    /// reader can continue.
    #[inline(always)]
    fn log_now(&self) -> Result<&Arc<MappedFileQueue>> {
        match &self.local {
            Some(local) => local.files_now(),
            None => self.check().map(|()| &self.log),
        }
    }

    /// Like `log_now`, for a method that uses queues.
    pub(crate) fn reading_now(&self) -> Result<&Reading> {
        let reading = self.reading()?;
        reading.refresh();
        Ok(reading)
    }

    /// Like `reading_now`, for a method that needs the newest messages only at the end of a queue.
    fn reading(&self) -> Result<&Reading> {
        self.log_now()?;
        self.reading.as_ref().ok_or_else(without_queues)
    }

    /// Like `reading_now`. Fails also if there can be no such queue.
    fn reading_of(&self, topic: &str, queue_id: i32) -> Result<&Reading> {
        let reading = self.reading_now()?;
        check_topic(topic)?;
        check_queue_id(queue_id)?;
        Ok(reading)
    }
}
