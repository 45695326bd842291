//! The end of the log for a scan that returns only durable messages.
//!
//! A reader learns it from the word that the writer sets in the file `metrics` after each sync.
//! Versions before 0.6.0 lack that word, and it can be damaged or old. So the checkpoint counts,
//! too. Each of these sources is only ever too low. If no writer lives, the reader
//! [syncs the rest itself](super::own_sync).

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::tail_limit::CHECK_INTERVAL;
use super::{TailLimit, WatchedLog};
use crate::commit_log::last_shutdown::ends_in_zero;
use crate::commit_log::{LogItem, Records, ScanEnd};
use crate::files::codec::record::CrcCheck;
use crate::files::lock::{AbortMarker, LockMark, is_locked};
use crate::runtime::error::{Error, Result};
use crate::runtime::wait::{Awaited, MarkPassed};
use crate::runtime::watermark::ReadOnlyWatermark;
use crate::types::status::Status;

/// The durable end of a log that this process writes.
#[derive(Debug)]
pub struct DurableHere(pub ReadOnlyWatermark);

impl ScanEnd for DurableHere {
    fn update_end(&self) {}

    fn limit(&self, _position: u64) -> u64 {
        self.0.get()
    }

    fn arrival(self: Arc<Self>, position: u64) -> Box<dyn Awaited> {
        Box::new(MarkPassed::new(self.0.clone(), position))
    }

    fn check(&self) -> Result<()> {
        Ok(())
    }
}

/// The durable end of a log that another process writes, or has written.
#[derive(Debug)]
pub(super) struct DurableThere(pub(super) Arc<WatchedLog>);

impl ScanEnd for DurableThere {
    fn update_end(&self) {
        self.0.update_end();
    }

    fn limit(&self, position: u64) -> u64 {
        let Self(watched) = self;
        let shown = watched.writer().map_or(0, |writer| writer.durable());
        let told = watched.leader().map_or(0, |leader| leader.known_durable());
        let known = shown.max(told);
        // A writer that opens the store shows 0 at first.
        let known = known.max(watched.highest_shown.fetch_max(known, Ordering::Relaxed));
        if known > position { known } else { known.max(watched.durable_in_files()) }
    }

    fn arrival(self: Arc<Self>, position: u64) -> Box<dyn Awaited> {
        Arc::clone(&self.0).limit_passed(self, position)
    }

    fn check(&self) -> Result<()> {
        self.0.check()?;
        self.0.check_own_sync()?;
        if self.0.knows_durable() {
            return Ok(());
        }
        let what = "the store does not show how far it is durable, because RocketMQ writes it, or \
                    its checkpoint is damaged";
        Err(Error::new(Status::Unsupported, what)
            .at_path(&self.0.store_path)
            .advise("scan it without the option durable"))
    }

    fn catch_up(self: Arc<Self>) -> Option<Box<dyn Awaited>> {
        self.0.catch_up_or_sync()
    }
}

/// The same for a tail. RocketMQ does not show how far its log is durable, so a tail reads all of
/// that.
#[derive(Debug)]
pub(super) struct DurableUnlessBroker(DurableThere, TailLimit);

impl DurableUnlessBroker {
    pub(super) fn of(watched: &Arc<WatchedLog>) -> Self {
        Self(DurableThere(Arc::clone(watched)), TailLimit(Arc::clone(watched)))
    }
}

impl ScanEnd for DurableUnlessBroker {
    fn update_end(&self) {
        self.0.update_end();
    }

    fn limit(&self, position: u64) -> u64 {
        let Self(durable @ DurableThere(watched), of_broker) = self;
        match durable.limit(position) {
            limit if limit > position || !watched.durable_in_files.lock().may_be_of_broker => limit,
            limit => limit.max(of_broker.limit(position)),
        }
    }

    fn arrival(self: Arc<Self>, position: u64) -> Box<dyn Awaited> {
        Arc::clone(&self.0.0).limit_passed(self, position)
    }

    fn check(&self) -> Result<()> {
        self.1.check()
    }

    fn catch_up(self: Arc<Self>) -> Option<Box<dyn Awaited>> {
        self.0.0.catch_up_or_sync()
    }
}

/// How far the files of a store prove that it is durable.
#[derive(Debug, Default)]
pub(super) struct DurableInFiles {
    checked_at: Option<Instant>,
    pub(super) offset: u64,
    /// What the last look has found that this process must sync.
    pub(super) unsynced: Option<Range<u64>>,
    /// Whether the last look has found that the files cannot tell.
    is_unknown: bool,
    /// Whether it has found that RocketMQ was the last writer, or may have been.
    may_be_of_broker: bool,
    /// The end of what this process has failed to sync, and the error. It never tries again,
    /// because the system reports a failed write only once.
    pub(super) failed_sync: Option<(u64, Error)>,
}

impl WatchedLog {
    /// Lets a new scan find out at once if the writer has died.
    pub(super) fn check_files_again(&self) {
        self.durable_in_files.lock().checked_at = None;
    }

    /// Fails if a sync of this process has, until a writer has recovered the store.
    pub(super) fn check_own_sync(&self) -> Result<()> {
        if self.durable_in_files.lock().failed_sync.is_some() {
            self.durable_in_files();
        }
        self.durable_in_files.lock().failed_sync.clone().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// False if the files could not tell how far the log is durable, and still cannot.
    fn knows_durable(&self) -> bool {
        if self.durable_in_files.lock().is_unknown {
            self.durable_in_files();
        }
        !self.durable_in_files.lock().is_unknown
    }

    pub(super) fn durable_in_files(&self) -> u64 {
        let mut last = self.durable_in_files.lock();
        if last.checked_at.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL) {
            last.checked_at = Some(Instant::now());
            let found = self.find_durable(&mut last);
            last.is_unknown = found.is_none();
            last.may_be_of_broker = last.is_unknown && !is_locked(&self.store_path)
                || matches!(LockMark::is_set(self.log.disk(), &self.store_path), Ok(false));
            let offset = last.offset.max(found.unwrap_or(0));
            last.offset = offset;
            // The next writer can have cut the log.
            last.failed_sync.take_if(|(end, _)| *end <= offset || is_locked(&self.store_path));
            // The file can have been deleted. The next writer then has another one.
            self.find_writer_again();
        }
        last.offset
    }

    /// Reads how far the log is durable, after what the `last` look has found.
    fn find_durable(&self, last: &mut DurableInFiles) -> Option<u64> {
        let known = last.offset;
        last.unsynced = None;
        // This is read first, because a writer can open the store at any time.
        let end = self.log.committed().get();
        if matches!(AbortMarker::exists(self.log.disk(), &self.store_path), Ok(false)) {
            return Some(end);
        }
        let checkpoint = self.read_checkpoint(known)?;
        let durable = checkpoint.notes?.durable_offset.max(known);
        if is_locked(&self.store_path) {
            return Some(durable);
        }
        let shown = self.writer().map_or(0, |writer| writer.durable());
        let from = durable.max(shown).max(self.log.min_offset());
        if !self.may_have_same_cache(&checkpoint) {
            // All that is there has come from the disk. But the next recovery cuts the log at a
            // hole.
            return Some(self.intact_end(from, end));
        }
        if from >= end || last.failed_sync.is_some() || !self.may_sync_itself() {
            return Some(durable);
        }
        last.unsynced = Some(from..self.intact_end(from, end)).filter(|range| !range.is_empty());
        Some(durable)
    }

    /// The end of the intact records and whole batches that follow a border, at most `end`.
    fn intact_end(&self, from: u64, end: u64) -> u64 {
        let mut records = Records::new(&self.log, from..end, CrcCheck::Verify).until_damage();
        let mut intact_end = from;
        loop {
            match records.visit(|record| (!ends_in_zero(record)).then(|| record.has_batch_mark())) {
                Ok(Some(LogItem::Record(Some(true)))) => {}
                Ok(Some(LogItem::Record(Some(false)) | LogItem::Blank(..))) => {
                    intact_end = records.offset();
                }
                _ => return intact_end,
            }
        }
    }
}
