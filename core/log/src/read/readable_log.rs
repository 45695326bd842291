//! The public methods that read the log.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::deletions::SavedDeletions;
use super::end_by_time::EndByTime;
use super::written_by::WrittenBy;
use super::{OnDamage, ScanOptions, SyncingEnd, WatchedLog};
use crate::append::Appender;
use crate::commit_log::presence::check_none_lost;
use crate::commit_log::{
    self, Batch, Bookmark, Deletions, MessageView, Positions, SavedIn, Scan, ScanContext, ScanEnd,
    TimeLimit, check_range,
};
use crate::files::clock::{Clock, SystemClock};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::filter::Selection;
use crate::followers::{self, HeldNames};
use crate::options::Role;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Metrics;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The methods that read. [`Log`](crate::Log) and [`ReadOnlyLog`](crate::ReadOnlyLog) have them
/// through `Deref`.
#[derive(Debug, Clone)]
pub struct ReadableLog {
    files: Arc<MappedFileQueue>,
    #[doc(hidden)]
    pub crc: CrcCheck,
    pub(super) written_by: WrittenBy,
    scans: Arc<ScanContext>,
    #[doc(hidden)]
    pub deletions: Arc<dyn Deletions>,
    pub(super) names: Arc<HeldNames>,
}

impl ReadableLog {
    pub(crate) fn of_appender(appender: &Arc<Appender>, store_path: &Path) -> Self {
        let files = appender.commit_log.files();
        Self {
            files: Arc::clone(files),
            crc: appender.options.crc_check_on_read(),
            written_by: WrittenBy::ThisProcess(Arc::clone(appender)),
            scans: Arc::default(),
            deletions: Arc::new(SavedDeletions::new(files, store_path, None)),
            names: Arc::default(),
        }
    }

    #[doc(hidden)]
    pub fn of_watched(watched: &Arc<WatchedLog>, crc: CrcCheck) -> Self {
        let files = Arc::clone(&watched.log);
        let written_by = WrittenBy::OtherProcess(Arc::clone(watched));
        let saved = SavedDeletions::new(&files, &watched.store_path, Some(watched));
        Self {
            files,
            crc,
            written_by,
            scans: Arc::default(),
            deletions: Arc::new(saved),
            names: Arc::default(),
        }
    }

    /// The size of each commit log file, in bytes.
    #[must_use]
    pub fn segment_size_bytes(&self) -> u64 {
        self.files.file_size_bytes()
    }

    /// Whether the store or the reader was closed.
    #[must_use]
    #[inline]
    pub fn is_closed(&self) -> bool {
        match &self.written_by {
            WrittenBy::ThisProcess(appender) => appender.is_closed(),
            WrittenBy::OtherProcess(watched) => watched.is_closed(),
        }
    }

    /// The physical offset at which the log begins. A reader looks for it at most every 10 ms.
    #[must_use]
    pub fn min_offset(&self) -> PhysicalOffset {
        if let WrittenBy::OtherProcess(watched) = &self.written_by {
            watched.refresh_files();
        }
        PhysicalOffset::new(self.files.min_offset())
    }

    /// The physical offset after the last byte that was appended. For a `StoreReader`, after the
    /// last byte that can be read.
    #[must_use]
    pub fn max_offset(&self) -> PhysicalOffset {
        if let WrittenBy::OtherProcess(watched) = &self.written_by {
            watched.update_end();
        }
        PhysicalOffset::new(self.files.published())
    }

    /// Reads the message that has a physical offset, also one in a pack. Always verifies its CRC.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the physical offset is outside the readable log.
    /// - [`Status::NotARecord`]: no message begins there.
    /// - [`Status::Corruption`]: the record is damaged.
    pub fn read_at(&self, offset: PhysicalOffset) -> Result<MessageView> {
        commit_log::read_message_at(self.files_now()?, offset)
    }

    /// Like [`Self::read_at`], for a record as it is stored.
    #[doc(hidden)]
    pub fn read_record_at(&self, offset: PhysicalOffset) -> Result<MessageView> {
        commit_log::read_at(self.files_now()?, offset)
    }

    /// The pack or inner batch from which a message was unpacked. `None` for any other message.
    #[doc(hidden)]
    pub fn pack_of(&self, message: &MessageView) -> Result<Option<MessageView>> {
        if !message.record().is_unpacked() {
            return Ok(None);
        }
        let offset = message.physical_offset();
        let around = commit_log::pack_around(self.files_now()?, offset.get());
        self.read_record_at(around.map_or(offset, |pack| pack.physical_offset())).map(Some)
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
        let found =
            commit_log::read_log(self.files_now()?, from, max_messages, max_bytes, self.crc);
        self.or_closed(found, |batch| !batch.messages().is_empty())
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
        Ok(self.scan_records(from)?.unpacking_packs().hiding(&self.deletions))
    }

    /// Like [`Self::scan`], with all the records of [`Self::read_log`].
    #[doc(hidden)]
    pub fn scan_records(&self, from: PhysicalOffset) -> Result<Scan> {
        let scan = commit_log::open_scan(self.files_now()?, from, self.crc)?;
        Ok(scan.with_end(self.readable_end()))
    }

    /// Like [`Self::scan`], with options: for one topic or key, between offsets or times,
    /// backwards, only durable messages, or past damage.
    ///
    /// The scan jumps over other topics, tags and times, as far as the block index shows them. It
    /// finds a key by reading.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the scan would begin after the end of the log, or forwards
    ///   at a message that was removed. Or a reverse scan would end after the end of the log.
    /// - [`Status::InvalidArgument`]: a reverse scan would end after the offset at which it begins,
    ///   or its `from_time` is after its `until_time`. Or the key is empty or has a space, or a
    ///   time can only be in seconds.
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`]: there can be
    ///   no such topic.
    /// - [`Status::MissingFile`]: the oldest log file is lost, and the scan would need it.
    /// - [`Status::Corruption`]: the log before its bookmark or its name has changed.
    pub fn scan_with(&self, options: &ScanOptions<'_>) -> Result<Scan> {
        Ok(self.select(self.scan_unselected(options)?, Selection::of(options)))
    }

    /// Makes a new scan of this log return only the selected messages.
    #[doc(hidden)]
    pub fn select(&self, scan: Scan, selection: Selection) -> Scan {
        let scan = if selection.all_records { scan } else { scan.hiding(&self.deletions) };
        if selection.is_everything() {
            return scan;
        }
        scan.selecting(selection)
    }

    /// Like [`Self::scan_with`], but leaves it to the caller to [select](Self::select) messages.
    #[doc(hidden)]
    pub fn scan_unselected(&self, options: &ScanOptions<'_>) -> Result<Scan> {
        let ScanOptions { reverse, durable, on_damage, .. } = *options;
        options.check(self.clock())?;
        if let Some(name) = options.name {
            return self.scan_named(name, options);
        }
        let files = self.files_now()?;
        if durable && let WrittenBy::OtherProcess(watched) = &self.written_by {
            watched.check_files_again();
        }
        let skips = on_damage == OnDamage::Skip;
        let crc = if skips { CrcCheck::Verify } else { self.crc };
        let end = match options.held_name {
            Some(_) => Some(Arc::new(SyncingEnd::of_name(&self.written_by)) as _),
            None if durable => Some(self.written_by.durable_end()),
            None => self.readable_end(),
        };
        let mut scan = if reverse {
            let range = reverse_range(files, options, end.as_ref())?;
            commit_log::open_reverse(files, range, crc).with_positions(self.positions_for(options))
        } else {
            self.check_bookmark_of_scan(options)?;
            let from = options.first_offset().unwrap_or_default();
            let start = self.start_of_scan(from);
            let scan = match start.and_then(|start| commit_log::open_scan(files, start, crc)) {
                // Its first step skips the lost files, and reports them.
                Err(error) if skips && error.status() == Status::MissingFile => {
                    Scan::new(files, from, crc)
                }
                opened => opened?,
            };
            if scan.offset() > from {
                // A bookmark at 0 must not miss what was just removed.
                self.check_bookmark_of_scan(options)?;
            }
            self.with_end(scan.with_positions(self.positions_for(options)), options)
        };
        if skips {
            scan = scan.skipping_damage(&self.scans);
        }
        scan = scan.unpacking(options.unpacked());
        if let Some(name) = &options.held_name {
            scan = scan.holding(Arc::clone(name));
        }
        Ok(scan.with_end(end))
    }

    /// `None` if the scan needs none until the program asks for a position.
    fn positions_for(&self, options: &ScanOptions<'_>) -> Option<Arc<Positions>> {
        options.positions.clone().or_else(|| {
            let limit = TimeLimit::new(&self.files, options.until_time?, self.clock());
            let begin = options.began_at.or(options.first_offset()).unwrap_or_default();
            Some(Arc::new(Positions::new(&self.files, begin.get(), Some(limit))))
        })
    }

    /// Fails if the options have a bookmark at which no scan can continue.
    pub(super) fn check_bookmark_of_scan(&self, options: &ScanOptions<'_>) -> Result<()> {
        let Some(Bookmark(position)) = &options.bookmark else { return Ok(()) };
        self.refresh_now();
        let skips = options.on_damage == OnDamage::Skip;
        let checked = position.check_for_scan(&self.files, SavedIn::Bookmark, skips);
        self.check().and(checked)
    }

    /// The offset of the bookmark of a tail, if it has one. Fails if the log before it has changed.
    /// The tail has its own rule for removed files.
    #[doc(hidden)]
    pub fn check_bookmark(&self, options: &ScanOptions<'_>) -> Result<Option<PhysicalOffset>> {
        options.check_start()?;
        let Some(bookmark @ Bookmark(position)) = &options.bookmark else { return Ok(None) };
        let checked = position.check(self.files_now()?, SavedIn::Bookmark, false);
        self.check().and(checked).map(|()| Some(bookmark.offset()))
    }

    /// Makes a new scan that reads forwards end where its options say.
    fn with_end(&self, scan: Scan, options: &ScanOptions<'_>) -> Scan {
        let scan = scan.ending_at(options.until.map_or(u64::MAX, PhysicalOffset::get));
        let Some(limit) = scan.time_limit().cloned() else { return scan };
        if options.from_time > Some(limit.until_ms) {
            return scan.ending_at(0);
        }
        let followed_store = match &self.written_by {
            // Its master can be RocketMQ.
            WrittenBy::ThisProcess(appender) if appender.options.role == Role::Slave => {
                return scan;
            }
            WrittenBy::ThisProcess(_) => None,
            WrittenBy::OtherProcess(watched) => Some(watched.store_path.clone()),
        };
        let end = EndByTime { files: Arc::clone(&self.files), limit, followed_store };
        scan.ending_if(move |border| end.is_reached(border))
    }

    /// Finds the present beginning and end of a log that another process writes.
    pub(super) fn refresh_now(&self) {
        if let WrittenBy::OtherProcess(watched) = &self.written_by {
            watched.list_now();
            watched.update_end();
        }
    }

    fn clock(&self) -> &dyn Clock {
        match &self.written_by {
            WrittenBy::ThisProcess(appender) => &*appender.clock,
            WrittenBy::OtherProcess(_) => &SystemClock,
        }
    }

    /// Where a scan begins if 0 stands for the oldest message.
    fn start_of_scan(&self, from: PhysicalOffset) -> Result<PhysicalOffset> {
        if from.get() > 0 {
            return Ok(from);
        }
        let first = self.min_offset();
        check_none_lost(&self.files, 0).map(|()| first)
    }

    /// The end of the log for scans. `None` if that is the committed position of this process.
    fn readable_end(&self) -> Option<Arc<dyn ScanEnd>> {
        match &self.written_by {
            WrittenBy::ThisProcess(_) => None,
            WrittenBy::OtherProcess(watched) => Some(Arc::clone(watched) as _),
        }
    }

    /// The end of the log for tails, which ask for syncs.
    #[doc(hidden)]
    #[must_use]
    pub fn syncing_end(&self) -> SyncingEnd {
        SyncingEnd::of_tail(&self.written_by)
    }

    /// Adds the lags of followers to the metrics of the writer, and what the scans of this store or
    /// reader have counted.
    #[doc(hidden)]
    #[must_use]
    pub fn with_metrics_of_scans(&self, metrics: Metrics) -> Metrics {
        let lags = || followers::lags(&self.files, &|| self.refresh_now());
        Metrics {
            skipped_bytes: self.scans.skipped_bytes.load(Ordering::Relaxed),
            follower_lag_bytes: self.check().map_or(Vec::new(), |()| lags()),
            ..metrics
        }
    }

    /// Like [`Self::scan`], but 0 stands for the oldest message.
    ///
    /// # Errors
    ///
    /// Those of [`Self::scan`].
    #[doc(hidden)]
    pub fn scan_from(&self, from: PhysicalOffset) -> Result<Scan> {
        self.scan(self.start_of_scan(from)?)
    }

    /// Waits until the byte at a physical offset can be read. Returns false if the time ran out or
    /// the store or reader was closed meanwhile.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`ReadableLog`].
    pub fn wait_readable(&self, offset: PhysicalOffset, timeout: Duration) -> Result<bool> {
        self.check()?;
        let deadline = Instant::now().checked_add(timeout);
        Ok(match &self.written_by {
            WrittenBy::ThisProcess(_) => self.files.committed().wait_past(offset.get(), deadline),
            WrittenBy::OtherProcess(watched) => {
                watched.update_end();
                Arc::clone(watched).arrival(offset.get()).block(deadline)?
            }
        })
    }

    /// Fails if the store or reader was closed, or belongs to the parent process.
    #[doc(hidden)]
    #[inline]
    pub fn check(&self) -> Result<()> {
        self.written_by.check()
    }

    /// While the store closes, its log and its queues may be gone already. So a read that did not
    /// find what it looked for fails with the close, if there was one.
    pub(crate) fn or_closed<T>(
        &self,
        found: Result<T>,
        is_there: impl FnOnce(&T) -> bool,
    ) -> Result<T> {
        if !found.as_ref().is_ok_and(is_there) {
            self.check()?;
        }
        found
    }

    /// The log. If another process writes it, looks for new messages first, and checks that the
    /// reader can continue.
    #[inline(always)]
    #[doc(hidden)]
    pub fn files_now(&self) -> Result<&Arc<MappedFileQueue>> {
        self.check()?;
        if let WrittenBy::OtherProcess(watched) = &self.written_by {
            watched.update_end();
            watched.check_after_wait_for_file()?;
            self.files.check_after_end()?;
        }
        Ok(&self.files)
    }
}

/// The part of the log that a reverse scan reads. `end` says how far it may.
fn reverse_range(
    files: &MappedFileQueue,
    options: &ScanOptions<'_>,
    end: Option<&Arc<dyn ScanEnd>>,
) -> Result<Range<u64>> {
    let committed = files.committed().get();
    let from = options.from_offset.map_or(committed, PhysicalOffset::get);
    let until = options.until.map_or(0, PhysicalOffset::get);
    if from.max(until) > committed {
        check_range(files, PhysicalOffset::new(from.max(until)))?;
    }
    if until > from {
        let what = "a reverse scan goes from the higher offset to the lower one";
        return Err(Error::new(Status::InvalidArgument, what)
            .expected(format!("an until of at most {from}"), until));
    }
    let Some(end) = end.filter(|_| from > until) else { return Ok(until..from) };
    let limit = Arc::clone(end).limit_when_known(from - 1);
    if limit < from {
        end.check()?;
    }
    Ok(until..limit.clamp(until, from))
}
