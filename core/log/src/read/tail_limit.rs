//! The end of the log for a reader's reads by queue, and for its tails that ask for no sync. If the
//! writer has synchronous flush, they return only durable messages. After its death, the reader
//! [syncs the rest itself](super::own_sync).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::WatchedLog;
use crate::checkpoint::{Checkpoint, Notes, UNTRUSTED_CACHE};
use crate::commit_log::ScanEnd;
use crate::files::lock::is_locked;
use crate::runtime::error::Result;
use crate::runtime::metrics::RemoteWriter;
use crate::runtime::wait::Awaited;

/// The least time between two readings of the checkpoint, while messages wait for their sync.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The end that another process allows to tails. It shows it in the file `metrics`.
#[derive(Debug)]
pub struct TailLimit(pub Arc<WatchedLog>);

impl TailLimit {
    /// Like [`ScanEnd::limit`], but notices at once that the writer has died. Fails if the rest
    /// of the log then cannot be synced.
    pub fn limit_now(&self, position: u64) -> Result<u64> {
        let Self(watched) = self;
        let limit = self.limit(position);
        if limit >= watched.log.committed().get() || is_locked(&watched.store_path) {
            return Ok(limit);
        }
        watched.check_limit_again();
        self.limit(position);
        watched.sync_itself();
        watched.check_own_sync().map(|()| self.limit(position))
    }
}

impl ScanEnd for TailLimit {
    fn update_end(&self) {
        self.0.update_end();
    }

    fn limit(&self, _position: u64) -> u64 {
        let Self(watched) = self;
        match watched.shown_limit() {
            Some(limit) if limit >= watched.log.committed().get() => limit,
            Some(limit) => watched.check_limit(limit),
            None => u64::MAX,
        }
    }

    fn arrival(self: Arc<Self>, position: u64) -> Box<dyn Awaited> {
        Arc::clone(&self.0).limit_passed(self, position)
    }

    fn catch_up(self: Arc<Self>) -> Option<Box<dyn Awaited>> {
        self.0.catch_up_or_sync()
    }

    fn check(&self) -> Result<()> {
        self.0.check()?;
        self.0.check_own_sync()
    }
}

/// The result of the last comparison of a limit with the checkpoint.
#[derive(Debug, Default)]
pub(super) struct CheckedLimit {
    checked_at: Option<Instant>,
    shown: u64,
    effective: u64,
}

impl WatchedLog {
    /// Makes the next limit compare the file `metrics` with the checkpoint.
    pub(super) fn check_limit_again(&self) {
        self.checked_limit.lock().checked_at = None;
    }

    /// The limit in the file `metrics`. A writer creates that file before it appends. So if it is
    /// missing, this looks for it again only when the log has grown.
    fn shown_limit(&self) -> Option<u64> {
        let end = self.log.committed().get();
        if self.without_metrics_at.load(Ordering::Relaxed) == end {
            return self.shown(RemoteWriter::tail_limit);
        }
        let writer = self.writer();
        if writer.is_none() {
            self.without_metrics_at.store(end, Ordering::Relaxed);
        }
        writer?.tail_limit()
    }

    /// The limit that holds while the file `metrics` shows one before the end of the log.
    ///
    /// The file may be damaged or old, so a limit is at least what is known to be durable. It says
    /// nothing about the present log if, since its writer has ended, the machine was rebooted, the
    /// disk was mounted again, the store was copied, or RocketMQ has continued it. Neither does a
    /// file that is damaged or older than the log, unless a writer is there whose checkpoint will
    /// raise it.
    fn check_limit(&self, shown: u64) -> u64 {
        let mut last = self.checked_limit.lock();
        if last.shown != shown {
            (last.shown, last.effective) = (shown, shown);
        }
        let is_due = || last.checked_at.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL);
        let end = self.log.committed().get();
        if last.effective < end && is_due() {
            last.checked_at = Some(Instant::now());
            if let Some(known) = self.read_checkpoint(shown) {
                let notes = known.notes.filter(|_| self.may_have_same_cache(&known));
                last.effective = notes.map_or(u64::MAX, |notes| notes.durable_offset.max(shown));
            }
            let writer = self.find_writer_again();
            let is_doubtful =
                writer.is_none_or(|it| it.is_older_than(end) || !it.has_intact_limit());
            if last.effective < end && !is_locked(&self.store_path) {
                self.check_files_again();
                let readable = if is_doubtful { end } else { self.durable_in_files() };
                last.effective = last.effective.max(readable);
            }
        }
        last.effective
    }

    /// Whether the page cache can be the one that the last writer has used. It is not if the
    /// machine was rebooted, the disk was mounted again, or the store was copied.
    pub fn may_have_same_cache(&self, known: &Checkpoint) -> bool {
        let is_of_this_boot = |notes: Notes| {
            let is_unknown = [0, UNTRUSTED_CACHE].contains(&notes.boot_id);
            !notes.copied && (is_unknown || self.boot_id.is_none_or(|id| id == notes.boot_id))
        };
        known.notes.is_some_and(is_of_this_boot)
            && !known.is_remounted(self.log.disk(), &self.store_path)
    }
}
