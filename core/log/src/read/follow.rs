//! Follows a store that another process writes, and finds the end of its log.
//!
//! The bytes after the end of the log are zero, and a writer stores the size of a record last. So
//! the word at the end shows in memory whether there is a new record. The records of a batch become
//! readable together ([`atomic_batch`](crate::files::codec::atomic_batch)). After a crash of the
//! writer, everything that was read stays. Only if the next writer cuts the log (`damage_policy`),
//! the reader may find damage, and must be opened again. [`super::walk`] decides which records are
//! complete. [`super::end`] keeps damage from ending the log.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use super::{KnownEnds, WatchedLog};
use crate::commit_log::durable::check_has_next_file;
use crate::commit_log::last_shutdown::LastShutdown;
use crate::commit_log::presence::{has_store, not_found};
use crate::commit_log::{ScanEnd, open_log, paths_of};
use crate::files::lock::is_locked;
use crate::files::mapped::MappedFileQueue;
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::metrics::{Dispatched, Metrics, RemoteWriter};
use crate::runtime::wait::Awaited;
use crate::runtime::{metrics, paths};
use crate::sys::disk::{Disk, OsDisk};
use crate::sys::guard;
use crate::sys::sync::Mutex;

/// The least time between two listings of a directory, while the log is empty or a caller asks
/// for the beginning of the log.
pub(super) const LIST_SOON: Duration = Duration::from_millis(10);
/// The least time between two listings of a directory, while there are records to read.
pub(super) const LIST_LATER: Duration = Duration::from_secs(1);

/// Where a walk to the end of the log has found no complete record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stop {
    pub(super) position: u64,
    /// Whether a record begins there that is not pending. It is being written, or is damaged.
    pub(super) has_size: bool,
}

impl WatchedLog {
    /// Maps the log of a store, and finds its end.
    pub fn open(disk: &Arc<dyn Disk>, path: &Path, options: &StoreOptions) -> Result<Arc<Self>> {
        options.validate()?;
        guard::install_if(options.sigbus_guard_enable);
        let path = paths::absolute(path)?;
        let (known, found, log) = open_log(disk, &path, options)?;
        let boot_id = crate::sys::boot_id();
        let before = LastShutdown::examine(&**disk, &path, &known, found.is_empty(), boot_id)?;
        if found.is_empty() && !has_store(&**disk, &path) {
            return Err(not_found(&path));
        }
        let watched = Self::new(log, path, options, boot_id);
        watched.find_writer_again();
        watched.find_end(before);
        check_has_next_file(&watched.log, watched.log.committed().get(), before, options)?;
        if watched.log.min_offset() > 0 {
            watched.read_removed_ends();
        }
        Ok(Arc::new(watched))
    }

    /// Finds the end of a log that is mapped already, or of a part of one. The reader keeps these
    /// files, and never looks for others.
    pub fn of_fixed_files(
        files: &MappedFileQueue,
        path: &Path,
        options: &StoreOptions,
        before: LastShutdown,
    ) -> Result<Arc<Self>> {
        let mut log = files.with_all_readable();
        log.store_path.clone_from(&files.store_path);
        let mut watched = Self::new(log, paths::absolute(path)?, options, crate::sys::boot_id());
        watched.has_fixed_files = true;
        watched.find_writer_again();
        watched.find_end(before);
        Ok(Arc::new(watched))
    }

    /// Lets a reader of fixed files read the intact records that a crash has left after holes.
    pub fn pass_holes_to(&self, end: u64) {
        if self.has_fixed_files {
            self.log.follow_to(end);
        }
    }

    fn new(
        log: MappedFileQueue,
        path: PathBuf,
        options: &StoreOptions,
        boot_id: Option<u64>,
    ) -> Self {
        Self {
            paths: paths_of(&path, options),
            store_path: path,
            boot_id,
            log: Arc::new(log),
            has_fixed_files: false,
            writer: Mutex::default(),
            last_committed: AtomicU64::new(0),
            committed_at_close: AtomicU64::new(0),
            without_metrics_at: AtomicU64::new(u64::MAX),
            activity: Mutex::default(),
            incomplete: Mutex::default(),
            durable: Default::default(),
            checked_limit: Mutex::default(),
            durable_in_files: Mutex::default(),
            highest_shown: AtomicU64::new(0),
            listed: Mutex::new(Instant::now()),
            spin: Duration::from_micros(options.reader_spin_us as u64),
            spinning: Mutex::default(),
            exchanged: Mutex::default(),
            next_file: Default::default(),
            own_sync: Mutex::default(),
            sync_request: Mutex::default(),
            poller: Default::default(),
            watch: Mutex::default(),
            leader: OnceLock::new(),
            failure: OnceLock::new(),
            closed: AtomicBool::new(false),
        }
    }

    /// The metrics of the process that writes. `None` if there is none.
    pub fn metrics(&self) -> Result<Option<Metrics>> {
        let path = &self.store_path;
        if is_locked(path) { metrics::read_file(&OsDisk, path) } else { Ok(None) }
    }

    /// Ends all waits.
    pub fn close(&self) {
        self.refuse_calls();
        self.log.committed().writable().close();
        self.end_following();
        self.end_watch();
    }

    /// The part of [`WatchedLog::close`] that takes no lock, for a copy in a forked child.
    pub fn refuse_calls(&self) {
        self.closed.store(true, Ordering::Release);
    }

    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// From now on, a read finds every message whose append has returned.
    pub fn set_leader(&self, leader: Weak<dyn KnownEnds>) {
        let _ = self.leader.set(leader);
    }

    pub fn has_leader(&self) -> bool {
        self.leader.get().is_some()
    }

    pub(super) fn leader(&self) -> Option<Arc<dyn KnownEnds>> {
        self.leader.get().and_then(Weak::upgrade)
    }

    /// Lists the files, unless that was done a moment ago.
    pub fn refresh_files(&self) {
        let mut listed = self.listed.lock();
        self.list(&mut listed, LIST_SOON);
    }

    /// Unmaps all files of a reader that is closed. Messages and scans keep the file that they
    /// are in.
    pub fn forget_files(&self) {
        let _listed = self.listed.lock();
        self.log.clear();
        let shown = self.writer.lock().take().map_or(0, |writer| writer.committed());
        self.committed_at_close.fetch_max(shown, Ordering::Relaxed);
    }

    /// Lists the files now.
    pub fn list_now(&self) {
        let mut listed = self.listed.lock();
        self.list(&mut listed, Duration::ZERO);
    }

    /// The writer, if it tells this process of new messages.
    pub fn writer(&self) -> Option<Arc<RemoteWriter>> {
        let mut writer = self.writer.lock();
        if writer.is_none() && !self.is_closed() {
            *writer = RemoteWriter::find(self.log.disk(), &self.store_path).map(Arc::new);
        }
        writer.clone()
    }

    /// Reads from the file `metrics` if it is mapped, so that polling needs no system call.
    pub(super) fn shown<T: Default>(&self, read: impl FnOnce(&RemoteWriter) -> T) -> T {
        self.writer.lock().as_deref().map(read).unwrap_or_default()
    }

    /// How far the writer has written its queues and its key index.
    pub fn dispatched(&self) -> Dispatched {
        self.shown(RemoteWriter::dispatched)
    }

    /// Whether the writer shows that its log ends at this offset, and that its queues have all of
    /// it.
    pub fn is_all_dispatched(&self, log_end: u64) -> bool {
        self.shown(|writer| writer.dispatched().is_at(log_end) && !writer.has_more_than(log_end))
    }

    /// Maps the file `metrics` again. If it was deleted, the next writer has another one.
    pub(super) fn find_writer_again(&self) -> Option<Arc<RemoteWriter>> {
        self.writer.lock().take();
        self.writer()
    }

    /// Whether the log has a new record at or after a physical offset.
    fn has_grown_beyond(&self, offset: u64) -> bool {
        let end = self.log.committed().get();
        end >= offset && self.log.size_stored_at(end) != 0
    }
}

impl ScanEnd for WatchedLog {
    fn update_end(&self) {
        let known_end = self.leader().map_or(0, |leader| leader.known_end());
        let kept = known_end.max(self.durable.get());
        let mut listed = self.listed.lock();
        self.list(&mut listed, LIST_LATER);
        let committed = self.shown(RemoteWriter::committed);
        // The word can be damaged, so each of its values causes system calls only once.
        let is_new = self.last_committed.swap(committed, Ordering::Relaxed) != committed;
        let shown_end = if is_new { committed } else { 0 };
        if self.is_far(shown_end) || self.durable.is_due() && self.has_grown_beyond(committed) {
            self.catch_up(&mut listed);
        }
        let mut stop = self.walk(&mut listed, kept);
        if self.log.committed().get() < known_end.max(shown_end) {
            // The rest is in a file that this process has not seen yet.
            self.list(&mut listed, Duration::ZERO);
            stop = self.walk(&mut listed, kept);
        }
        if stop.has_size || stop.position < kept || self.durable.is_due() {
            self.pass_damage(&mut listed);
        }
    }

    fn check(&self) -> Result<()> {
        self.failure.get().map_or_else(|| self.check_has_next_file(), |error| Err(error.clone()))
    }

    fn arrival(self: Arc<Self>, position: u64) -> Box<dyn Awaited> {
        Arc::clone(&self).limit_passed(self, position)
    }

    fn catch_up(self: Arc<Self>) -> Option<Box<dyn Awaited>> {
        let has_missed = || {
            let shown = self.shown(RemoteWriter::committed);
            shown.max(self.committed_at_close.load(Ordering::Relaxed)) > self.log.committed().get()
        };
        if !(self.lacks_next_file() || self.is_closed() && has_missed()) {
            return None;
        }
        let watched = Arc::clone(&self);
        Some(self.polled(None, Arc::new(move || !watched.awaits_next_file())))
    }
}
