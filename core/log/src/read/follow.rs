//! Follows a store that another process writes: finds the end of its log, and its files.
//!
//! The bytes after the end of the log are zero, and a writer stores the size of a record last. So
//! the word at the end shows in memory whether there is a new record. The records of a batch become
//! readable together ([`atomic_batch`](crate::files::codec::atomic_batch)). A waiting thread looks
//! at it at intervals that double while the log does not grow. Through the file `metrics`, the
//! writer wakes it earlier. Directories are listed when the end reaches the end of the last known
//! file, when the writer shows records that the known files lack, and about once per second. If the
//! log was removed or replaced for three seconds, all calls fail. A copy of the same log, such as a
//! restored backup, is followed. After a crash of the writer, everything that was read stays. Only
//! if the next writer cuts the log (`damage_policy`), the reader may find damage, and must be
//! opened again. [`super::walk`] decides which records are complete. [`super::end`] keeps damage
//! from ending the log.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use super::{KnownEnds, WatchedLog};
use crate::checkpoint;
use crate::commit_log::durable::check_has_next_file;
use crate::commit_log::last_shutdown::LastShutdown;
use crate::commit_log::presence::{has_store, not_found};
use crate::commit_log::{ScanEnd, open_log, paths_of};
use crate::files::lock::is_locked;
use crate::files::mapped::{FoundFile, MappedFile, MappedFileQueue, list_files};
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::{Dispatched, Metrics, RemoteWriter};
use crate::runtime::{metrics, paths};
use crate::sys::disk::{Access, Disk, OsDisk};
use crate::sys::guard;
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// The least time between two listings of a directory, while the log is empty or a caller asks
/// for the beginning of the log.
pub(super) const LIST_SOON: Duration = Duration::from_millis(10);
/// The least time between two listings of a directory, while there are records to read.
pub(super) const LIST_LATER: Duration = Duration::from_secs(1);

/// The polling interval after the log has grown.
pub const LEAST_PAUSE: Duration = Duration::from_micros(200);

/// The polling interval after the log has not grown for a while.
pub const MAX_PAUSE: Duration = Duration::from_millis(50);

/// How long the files on disk may belong to another log, for example while a backup is being copied
/// to their place.
const PATIENCE: Duration = Duration::from_secs(3);
/// How many of the last readable bytes are compared to tell one log from another.
const COMPARED_BYTES: u64 = 4096;

/// Where a walk to the end of the log has found no complete record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stop {
    pub(super) position: u64,
    /// Whether a record begins there that is not pending. It is being written, or is damaged.
    pub(super) has_size: bool,
}

/// How the files on disk compare with the followed ones.
enum Compared {
    Same,
    /// Other files, which have everything that was read so far. New records are only in them.
    Copy,
    Other,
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
        self.end_watch();
        self.log.committed().writable().close();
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
        self.writer.lock().take();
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

    /// Looks until `there` is true: when the writer tells of new messages, and at intervals that
    /// double while the log does not grow. False if the deadline passes or the reader is closed
    /// first.
    pub fn wait(&self, deadline: Option<Instant>, there: impl Fn() -> bool) -> bool {
        let mut pause = LEAST_PAUSE;
        let mut end = self.log.committed().get();
        loop {
            let writer = self.writer();
            // This comes first, so that no message is missed that comes after the look.
            let signals = writer.as_ref().map(|writer| (writer, writer.signals()));
            if there() {
                return true;
            }
            let now = Instant::now();
            if self.is_closed() || deadline.is_some_and(|deadline| deadline <= now) {
                return false;
            }
            if self.may_grow_without_signal(signals.map(|(_, seen)| seen)) {
                pause = LEAST_PAUSE;
            }
            let left = deadline.map_or(MAX_PAUSE, |deadline| deadline - now);
            match signals {
                Some((writer, seen)) => writer.wait(seen, pause.min(left)),
                None => std::thread::sleep(pause.min(left)),
            }
            self.update_end();
            let before = std::mem::replace(&mut end, self.log.committed().get());
            pause = if before < end { LEAST_PAUSE } else { MAX_PAUSE.min(pause * 2) };
        }
    }

    /// Waits until `there` is true. Spins first, for the time that is left to `position`.
    pub(crate) fn spin_and_wait(
        &self,
        position: u64,
        deadline: Option<Instant>,
        there: impl Fn() -> bool,
    ) -> bool {
        if !self.spin.is_zero() {
            // A binding waits in slices, which share one time to spin.
            let mut last = self.spinning.lock();
            let (_, end) = match *last {
                Some(known) if known.0 == position => known,
                _ => *last.insert((position, Instant::now() + self.spin)),
            };
            drop(last);
            let end = deadline.map_or(end, |deadline| deadline.min(end));
            while !there() && !self.is_closed() && Instant::now() < end {
                std::hint::spin_loop();
                self.update_end();
            }
        }
        self.wait(deadline, there)
    }

    /// Updates the known files, if the last listing is older than `interval`. If the files cannot
    /// be listed or mapped at the moment, or belong to another log, the known ones stay. Returns
    /// whether it has updated them.
    pub(super) fn list(&self, listed: &mut Instant, interval: Duration) -> bool {
        if listed.elapsed() < interval || self.is_closed() || self.has_fixed_files {
            return false;
        }
        *listed = Instant::now();
        self.durable.note_listing(*listed);
        if let Err(error) = self.take_in_files() {
            tracing::debug!(%error, "the log's files could not be looked at");
            return false;
        }
        self.exchanged.lock().is_none()
    }

    /// Whether the log has a new record at or after a physical offset.
    fn has_grown_beyond(&self, offset: u64) -> bool {
        let end = self.log.committed().get();
        end >= offset && self.log.size_stored_at(end) != 0
    }

    /// Call this after a listing, because the writer records a removal before it.
    pub(crate) fn read_removed_ends(&self) {
        if let Ok(Some(known)) = checkpoint::read(self.log.disk(), &self.store_path) {
            self.log.set_removed_ends(known.removed_ends());
        }
    }

    /// Compares the files on disk with the mapped ones. Another directory may have replaced the
    /// store, or a copy may have replaced a file. So this compares the last bytes that were read,
    /// and whether a record follows them.
    fn compare(&self, found: &[FoundFile]) -> Result<Compared> {
        let size = self.log.file_size_bytes();
        let end = self.log.committed().get();
        if found.iter().any(|file| file.size_bytes != size) {
            return Ok(Compared::Other);
        }
        let Some(known) = end.checked_sub(1).and_then(|last| self.log.find(last)) else {
            return Ok(Compared::Same);
        };
        let start = known.start();
        let Some(file) = found.iter().find(|file| file.start == start) else {
            // Retention may have removed it.
            let removed = found.first().is_some_and(|first| first.start > start);
            return Ok(if removed { Compared::Same } else { Compared::Other });
        };
        let from = end.saturating_sub(COMPARED_BYTES).max(start);
        let mut bytes = vec![0; usize::try_from(end - from).unwrap_or(0) + size_of::<u32>()];
        let opened = self.log.disk().open(&file.path, Access::Read);
        let read = opened.and_then(|opened| opened.read_full_at(&mut bytes, from - start));
        read.map_err(|source| Error::io("cannot read", source).at_path(&file.path))?;
        let (last, next) = bytes.split_at(bytes.len() - size_of::<u32>());
        if self.log.pin(from).is_none_or(|pin| !pin.bytes().starts_with(last)) {
            return Ok(Compared::Other);
        }
        let follows = next.iter().any(|byte| *byte != 0) && end < known.end();
        // The mapped file is read second, so that a record that is stored meanwhile is in both. If
        // only the mapped file has data here, a crash left it, and the files count as the same.
        let is_copy = follows && self.log.size_stored_at(end).to_be_bytes() != next;
        Ok(if is_copy { Compared::Copy } else { Compared::Same })
    }

    pub(super) fn take_in_files(&self) -> Result<()> {
        let disk = self.log.disk();
        let found = list_files(disk, &self.paths)?;
        if let Some(first) = found.first()
            && self.log.last().is_none()
        {
            // The reader was opened before the log had a file.
            self.log.set_file_size(first.size_bytes);
        }
        let compared = self.compare(&found)?;
        let mut exchanged = self.exchanged.lock();
        if matches!(compared, Compared::Other) {
            if exchanged.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                let what = "the log that the reader follows was removed or replaced";
                let directory = self.paths.writable().first().cloned().unwrap_or_default();
                let error = Error::new(Status::Corruption, what).at_path(directory);
                let _ = self.failure.set(error.advise("open the reader again"));
            }
            return Ok(());
        }
        *exchanged = None;
        drop(exchanged);
        let Some(first) = found.first() else {
            return Ok(());
        };
        let is_copy = matches!(compared, Compared::Copy);
        if is_copy {
            self.writer.lock().take();
        }
        let known = self.log.files();
        let end = self.log.committed().get();
        let mut files = Vec::with_capacity(found.len());
        for file in &found {
            let is_same = |known: &Arc<MappedFile>| known.start() == file.start && file.start < end;
            let same = known.iter().find(|known| !is_copy && is_same(known));
            files.push(match same {
                Some(known) => Arc::clone(known),
                None => Arc::new(self.log.open_file(file)?),
            });
        }
        if first.start != self.log.min_offset() {
            self.read_removed_ends();
        }
        self.log.set_files(files);
        // If all known files were removed, the log continues at the first new one.
        self.log.follow_to(first.start);
        Ok(())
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

    fn wait_past(&self, position: u64, deadline: Option<Instant>) -> bool {
        let there = || self.log.committed().get() > position || self.check().is_err();
        self.spin_and_wait(position, deadline, there)
    }

    fn check(&self) -> Result<()> {
        self.failure.get().map_or(Ok(()), |error| Err(error.clone()))
    }

    fn is_closed_reader(&self) -> bool {
        self.is_closed() && !self.has_leader()
    }
}
