//! `AllocateMappedFileService`: creates the next log file, reserves disk space and takes page
//! faults ahead of the append position. While the service keeps up, no append waits for any of
//! these. Twice a second, it also checks that the current file still exists and that the disk has
//! room for the reserve, and unmaps memory that appends will not need soon. An idle store does that
//! once a second. In its spare time, it does the `SpareWork`.

mod burst;
mod reserve;
mod small_folios;

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use burst::Burst;
use reserve::WithoutAppends;
use small_folios::SmallFolios;

use crate::files::mapped::write_policy::{BULK_BYTES, Demand, LARGE_FOLIO_BYTES};
use crate::files::mapped::{
    MappedFile, MappedFileQueue, PoolBuffer, Progress, QueuePaths, TransientStorePool,
};
use crate::files::space::SpaceAccount;
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::fence::Fence;
use crate::runtime::opaque::opaque_debug;
use crate::runtime::pool::{Needs, Next, Service};
use crate::runtime::running_time::RunningTime;
use crate::runtime::service::{Signal, Wake};
use crate::sys::disk::IfExists;
use crate::sys::sync::{Condvar, Mutex, MutexGuard};
use crate::types::status::Status;

/// The time between two checks. In an idle store, it is twice as long.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long an append waits for a file or for space, while its process runs.
const ALLOCATION_TIMEOUT: Duration =
    Duration::from_secs(if cfg!(any(test, feature = "test-hooks")) { 60 } else { 5 });
/// How often the waiting append looks at the time.
const ALLOCATION_STEP: Duration = Duration::from_millis(100);
/// How long a finished file stays locked in memory, so that its dirty pages can be flushed.
const UNLOCK_DELAY: Duration = Duration::from_secs(6);
/// Before it creates the next file, the service populates this many times as much memory as usual
/// for a fast appender.
const POPULATED_BEFORE_A_FILE: u64 = 4;
/// The next file is due when one part in this many of the current file is used. Creating a file
/// takes as long as the file system's journal does, and a fast appender may fill much of a file in
/// that time.
const USED_BEFORE_THE_NEXT: u64 = 8;
/// How much memory the service populates ahead of a slow appender. It doubles the amount whenever
/// an appender nearly catches up.
const LEAST_POPULATED_BYTES: u64 = 1 << 20;
/// The service populates only this much after the opening, until half of it is used. The first
/// append waits for these pages, and its sync writes them.
const FIRST_POPULATED_BYTES: u64 = 64 << 10;
/// After each sync of this size, the service populates small folios. For fewer pages, waking it
/// costs as much as their faults. Such syncs have zeros ahead, which it populates together.
const LEAST_POPULATED_SYNC_BYTES: u64 = 96 << 10;
/// The service populates small folios in steps of this size, because appends can overtake it.
const POPULATED_STEP_BYTES: u64 = 64 << 10;
/// The service unmaps populated memory that is this many times what the log grows between two
/// checks.
const MOST_POPULATED_CHECKS: u64 = 4;

/// Stores how far the log can have been written, so that recovery need not read the rest.
pub trait WriteLimit: Send + Sync {
    /// After this, the log may be written up to the physical offset `end`.
    fn raise(&self, end: u64) -> Result<()>;
    /// Begins to keep a limit, unless there is one. The log may be written up to `end` already.
    fn keep(&self, end: u64);
    /// After this, the log may be written anywhere, and [`WriteLimit::raise`] does nothing.
    fn remove(&self) -> Result<()>;
}

opaque_debug!(WriteLimit);

/// Work for which no append waits. It is done in short steps.
pub(crate) trait SpareWork: Send + Sync {
    /// Takes a step, each time that the service wakes. `is_check` says that it has just made its
    /// checks. Returns whether another step is due at once.
    fn step(&self, is_check: bool) -> bool;
}

opaque_debug!(SpareWork);

#[derive(Debug)]
pub struct AllocateSettings {
    pub paths: QueuePaths,
    pub write_limit: Arc<dyn WriteLimit>,
    pub(crate) spare_work: Arc<dyn SpareWork>,
    pub space: Arc<SpaceAccount>,
    pub reserve_ahead_bytes: u64,
    /// The end of the log at the opening, if the reserve grows with what is appended after it.
    pub(crate) grows_from: Option<u64>,
    /// Whether every append may be synced at once. If so, the service populates little memory,
    /// because populated pages are dirty and the next sync writes them.
    pub(crate) synced_often: bool,
    pub warm: bool,
    pub pool: Option<TransientStorePool>,
    pub(crate) fail_without_buffer: bool,
}

impl AllocateSettings {
    fn max_populated_bytes(&self) -> u64 {
        if self.synced_often { LEAST_POPULATED_BYTES } else { self.reserve_ahead_bytes }
    }
}

/// The file to append to. In pool mode, also the buffer that gets the appends first.
#[derive(Debug, Clone)]
pub struct AppendTarget {
    pub file: Arc<MappedFile>,
    pub buffer: Option<Arc<PoolBuffer>>,
}

impl AppendTarget {
    /// Takes the page faults for a range of physical offsets.
    fn populate(&self, range: Range<u64>) {
        let file = &self.file;
        let region = self.buffer.as_ref().map_or(Some(file.region()), |buffer| buffer.region());
        if let Some(region) = region.filter(|_| !range.is_empty()) {
            region.populate(file.index(range.start)..file.index(range.end));
        }
    }
}

#[derive(Debug, Default)]
struct NextFiles {
    current: Option<AppendTarget>,
    next: Option<AppendTarget>,
    /// The start of the file that an appender waits for.
    wanted_file: Option<u64>,
    /// The end of the space that an appender waits for.
    wanted_space: Option<u64>,
    /// How often an appender began to wait.
    waits: u64,
    /// Why the service could not do what the waiting appender wants.
    failure: Option<Error>,
    unlock_later: VecDeque<(Instant, Arc<MappedFile>)>,
    /// The position of the first append after the opening.
    first: Option<u64>,
    populated: u64,
    populate_ahead: u64,
    /// The end of the populated memory that is still mapped, also if `populated` has forgotten it.
    mapped: u64,
    burst: Burst,
    /// A file that a failed attempt to create it may have left on the disk.
    leftover: Option<PathBuf>,
    stopped: bool,
}

/// The last time that the service has made its checks.
#[derive(Debug, Clone, Copy)]
struct Check {
    at: Instant,
    log_end: u64,
    /// The end of the log, if the store was idle then.
    idle_end: Option<u64>,
}

impl Check {
    fn due_at(self, log_end: u64) -> Instant {
        self.at + if self.idle_end == Some(log_end) { 2 * CHECK_INTERVAL } else { CHECK_INTERVAL }
    }
}

#[derive(Debug)]
struct Allocator {
    queue: Arc<MappedFileQueue>,
    settings: AllocateSettings,
    state: Mutex<NextFiles>,
    changed: Condvar,
    signal: Arc<Signal>,
    small_folios: Mutex<SmallFolios>,
    without_appends: OnceLock<WithoutAppends>,
    fence: Arc<Fence>,
}

#[derive(Debug)]
pub struct AllocateMappedFileService {
    shared: Arc<Allocator>,
    service: Service,
}

impl AllocateMappedFileService {
    /// Starts the service. It fences the store if the current file is gone or the service panics.
    pub fn start(
        queue: Arc<MappedFileQueue>,
        settings: AllocateSettings,
        fence: &Arc<Fence>,
    ) -> Result<Self> {
        let signal = Arc::new(Signal::default());
        let shared = Arc::new(Allocator {
            queue,
            settings,
            state: Mutex::default(),
            changed: Condvar::new(),
            signal: Arc::clone(&signal),
            small_folios: Mutex::default(),
            without_appends: OnceLock::new(),
            fence: Arc::clone(fence),
        });
        let allocator = Arc::clone(&shared);
        let stopped = Arc::clone(&shared);
        let log_end = shared.queue.published();
        let mut check = Check { at: Instant::now(), log_end, idle_end: None };
        let mut progress = Progress::begin_at(log_end);
        let first = Next::Wait(Some(CHECK_INTERVAL));
        let step = move |wake| allocator.step(wake, &mut check, &mut progress);
        let service = Service::start(signal, Needs::Nothing, first, step, move |message| {
            stopped.state.lock().stopped = true;
            stopped.changed.notify_all();
            stopped.fence.raise_after_panic("AllocateMappedFileService", &message);
        })?;
        Ok(Self { shared, service })
    }

    /// Makes the last file of a log that was just opened the current one, in which the service
    /// reserves space.
    pub(crate) fn set_current(&self, target: AppendTarget) {
        if let Err(error) = self.shared.take_kept(&target.file) {
            tracing::debug!(%error, "no space is reserved from the last opening");
        }
        self.shared.state.lock().adopt(target, self.shared.queue.published());
        self.shared.signal.wakeup();
    }

    /// Returns the file that starts at `start`, and makes it the current one. Waits for the service
    /// if the file does not exist yet.
    pub fn take(&self, start: u64) -> Result<AppendTarget> {
        let mut state = self.shared.state.lock();
        state.wanted_file = Some(start);
        let taken = self
            .shared
            .wait(&mut state, |state| state.next.take_if(|next| next.file.start() == start));
        state.wanted_file = None;
        let target = taken?;
        if let Err(error) = self.shared.settings.write_limit.raise(target.file.reserved_end()) {
            state.next = Some(target);
            return Err(error);
        }
        state.adopt(target.clone(), start);
        if !self.shared.settings.warm {
            // Releases finished files at once: a file that stays mapped keeps its disk space after
            // retention has removed it.
            state.unlock_later.clear();
        }
        drop(state);
        self.shared.wake_at().store(u64::MAX, Ordering::Relaxed);
        self.shared.signal.wakeup();
        self.shared.settings.space.cleaner.wakeup();
        Ok(target)
    }

    /// Waits until the space below `end` in the current file is reserved.
    pub(crate) fn wait_reserved(&self, file: &MappedFile, end: u64) -> Result<()> {
        let mut state = self.shared.state.lock();
        state.wanted_space = Some(end);
        let reserved = self.shared.wait(&mut state, |_| (file.reserved_end() >= end).then_some(()));
        state.wanted_space = None;
        reserved
    }

    /// Tells the service the position that appends have reached. Most calls cost only a comparison.
    #[inline]
    pub(crate) fn appended_to(&self, position: u64) {
        self.shared.appended_to(position);
    }

    /// Ends the service, frees the space after the end of the log, and removes the next file if it
    /// was created but not used. Nothing may be appended afterwards.
    pub fn shutdown(&self) -> Result<()> {
        self.service.stop_and_join();
        let (current, unused) = {
            let mut state = self.shared.state.lock();
            state.stopped = true;
            (state.current.take(), state.next.take())
        };
        self.shared.changed.notify_all();
        // After a failure, nothing is known about the end of the log.
        if let Some(current) = current
            && self.shared.fence.cause().is_none()
        {
            self.shared.release_reserve(&current.file);
        }
        let Some(unused) = unused else { return Ok(()) };
        let disk = self.shared.queue.disk();
        let path = unused.file.path();
        disk.remove_durably(path).or_fail("cannot remove the unused file", path)
    }
}

impl NextFiles {
    /// Whether the file that starts at `start` was already created.
    fn has(&self, start: u64) -> bool {
        let made = |target: &AppendTarget| target.file.start() >= start;
        self.next.as_ref().is_some_and(made) || self.current.as_ref().is_some_and(made)
    }

    /// Forgets what was populated, and how fast the appender was.
    fn populate_from(&mut self, position: u64) {
        self.populated = position;
        self.populate_ahead = LEAST_POPULATED_BYTES;
    }

    fn adopt(&mut self, target: AppendTarget, position: u64) {
        self.first.get_or_insert(position);
        self.populated = position;
        self.populate_ahead = self.populate_ahead.max(LEAST_POPULATED_BYTES);
        if let Some(finished) = self.current.replace(target) {
            self.unlock_later.push_back((Instant::now() + UNLOCK_DELAY, finished.file));
        }
    }
}

impl Allocator {
    /// The log position at which an append wakes the service.
    fn wake_at(&self) -> &AtomicU64 {
        &self.queue.write_policy().wake_at
    }

    /// Wakes the service if appends have reached the position that it asked for.
    #[inline]
    fn appended_to(&self, position: u64) {
        if position >= self.wake_at().load(Ordering::Relaxed) {
            self.wake_at().store(u64::MAX, Ordering::Relaxed);
            self.signal.wakeup();
        }
    }

    /// Wakes the service and waits until `ready` returns a value. Fails if the service fails or
    /// takes longer than [`ALLOCATION_TIMEOUT`].
    fn wait<T>(
        &self,
        state: &mut MutexGuard<'_, NextFiles>,
        mut ready: impl FnMut(&mut NextFiles) -> Option<T>,
    ) -> Result<T> {
        let mut time = RunningTime::begin();
        state.failure = None;
        state.waits += 1;
        loop {
            if let Some(value) = ready(state) {
                return Ok(value);
            }
            if let Some(error) = state.failure.take() {
                if error.status() == Status::DiskFull {
                    self.settings.space.report_full();
                }
                return Err(error);
            }
            if state.stopped {
                let what = "the service that creates log files has ended";
                return Err(Error::new(Status::NotWriteable, what));
            }
            if time.elapsed() >= ALLOCATION_TIMEOUT {
                let what = "the file system reserved no space for the message within 5 seconds";
                return Err(Error::new(Status::NotWriteable, what).advise("try again"));
            }
            self.signal.wakeup();
            self.changed.wait_for(state, ALLOCATION_STEP);
        }
    }

    /// Asks appends to wake the service when they reach `mark`. At least one more append must come
    /// first, so that the service does not run in a loop on its own.
    fn wake_past(&self, position: u64, mark: u64) {
        self.wake_at().fetch_min(mark.max(position + 1), Ordering::Relaxed);
    }

    fn step(&self, wake: Wake, check: &mut Check, progress: &mut Progress) -> Next {
        let now = Instant::now();
        if wake == Wake::Stopped {
            self.check_name();
            self.unlock_finished(now + UNLOCK_DELAY);
            return Next::Wait(None);
        }
        let position = self.queue.published();
        self.unlock_finished(now);
        check.idle_end.take_if(|end| *end != position);
        let is_check = now >= check.due_at(position);
        if is_check {
            self.check_name();
            self.give_back();
            self.settings.space.show_reserves();
            let grown_bytes = position.saturating_sub(check.log_end);
            self.unmap_surplus(position, grown_bytes);
            let idle_end = (grown_bytes == 0).then_some(position);
            *check = Check { at: now, log_end: position, idle_end };
        }
        if wake == Wake::Notified {
            self.work_and_tell();
            progress.move_to(position, &self.queue);
            self.wake_past(position, progress.due_at());
        }
        let has_spare_work = self.settings.spare_work.step(is_check);
        self.queue.wake_sleepers();
        // The first append ends the idle time.
        check.idle_end.inspect(|end| self.queue.wake_after(*end));
        let check_at = check.due_at(self.queue.published());
        let limit = self.state.lock().unlock_later.front().map_or(check_at, |(due, _)| *due);
        let limit = limit.min(check_at).saturating_duration_since(Instant::now());
        Next::Wait(Some(if has_spare_work { Duration::ZERO } else { limit }))
    }

    /// Does the work for appends, and tells those that wait.
    fn work_and_tell(&self) {
        let waits = self.state.lock().waits;
        match self.work() {
            // An append may have passed the new mark during the work, before the mark was set.
            Ok(()) => self.appended_to(self.queue.published()),
            Err(error) => {
                tracing::warn!(%error, "no space can be reserved for new messages");
                let mut state = self.state.lock();
                // Who began to wait during the work gets an attempt of its own: the cause may be
                // gone by now.
                if state.waits == waits {
                    state.failure = Some(error);
                }
            }
        }
        self.changed.notify_all();
        self.settings.space.show_reserves();
    }

    /// Fences the store if the current file is gone, because everything appended to it would be
    /// lost.
    fn check_name(&self) {
        let current = self.state.lock().current.as_ref().map(|current| Arc::clone(&current.file));
        let Some(file) = current else { return };
        match file.check_name() {
            Err(error) if error.status() == Status::PathNotFound => self.fence.raise(&error),
            // If the check itself fails, that is no reason to refuse messages.
            _ => {}
        }
    }

    fn unlock_finished(&self, now: Instant) {
        loop {
            let mut state = self.state.lock();
            if state.unlock_later.front().is_none_or(|(due, _)| *due > now) {
                return;
            }
            let finished = state.unlock_later.pop_front();
            drop(state);
            if let (Some((_, file)), true) = (finished, self.settings.warm)
                && let Err(error) = file.region().unlock()
            {
                tracing::warn!(%error, path = %file.path().display(), "cannot unlock");
            }
        }
    }

    fn work(&self) -> Result<()> {
        let (current, wanted_file, wanted_space) = {
            let state = self.state.lock();
            (state.current.clone(), state.wanted_file, state.wanted_space)
        };
        if let Some(start) = wanted_file {
            self.make(start)?;
        }
        let Some(current) = current else {
            return Ok(());
        };
        let position = self.queue.published();
        self.state.lock().burst.observe(position, Instant::now());
        let end = current.file.end();
        let size = current.file.size_bytes();
        let mark = current.file.start() + size / USED_BEFORE_THE_NEXT;
        let wants_next = position >= mark && !self.state.lock().has(end);
        let is_growing = self.growing_reserve(position).is_some();
        self.reserve(&current.file, position, wanted_space, wants_next && !is_growing)?;
        // A store that has written little may be closed before it needs another file.
        let next_is_due = wants_next && !(is_growing && current.file.reserved_end() < end);
        let demand = if current.buffer.is_some() { Demand::LargeFolios } else { self.demand() };
        match demand {
            Demand::Nothing => {}
            Demand::SmallFolios { sync_bytes } => {
                self.prepare_small_folios(&current, position, sync_bytes);
            }
            Demand::LargeFolios => self.populate(&current, position, next_is_due),
        }
        if next_is_due {
            self.make(end)?;
        } else if position < mark {
            self.wake_past(position, mark);
        }
        Ok(())
    }

    /// The memory that appends need in the mapping of a file.
    fn demand(&self) -> Demand {
        if self.queue.staging().is_some() {
            return Demand::Nothing;
        }
        self.queue.write_policy().demand(self.queue.unsynced_bytes())
    }

    /// Keeps small folios ahead of `position`, and takes the page faults for the next syncs.
    fn prepare_small_folios(&self, current: &AppendTarget, position: u64, sync_bytes: u64) {
        let policy = self.queue.write_policy();
        let due = self.small_folios.lock().extend(policy, &current.file, position);
        self.wake_past(position, due.min(self.queue.durable().get() + BULK_BYTES));
        let small = policy.small_folios();
        // The memory that was populated for an import is evicted, or will be.
        self.state.lock().populate_from(position);
        let zeros_end = policy.take_zeros_to_populate();
        let wanted = if sync_bytes >= LEAST_POPULATED_SYNC_BYTES {
            self.wake_past(position, position + sync_bytes);
            position..position + 2 * sync_bytes
        } else if let Some(zeros_end) = zeros_end {
            // The sync of the next zeros would write the pages before them, if these were dirty.
            position + sync_bytes..zeros_end.saturating_sub(sync_bytes)
        } else {
            return;
        };
        let end = wanted.end.min(small.end).min(current.file.reserved_end());
        for start in (wanted.start.max(small.start)..end).step_by(POPULATED_STEP_BYTES as usize) {
            // A page that is synced already would be written again.
            let start_now = start.max(self.queue.published());
            current.populate(start_now..end.min(start + POPULATED_STEP_BYTES));
        }
    }

    /// Begins to populate anew if the kernel has written the populated memory back, as after a
    /// pause. An append would then take a fault for each page, and after the unmapping only for
    /// each folio.
    fn forget_written_back(&self, file: &MappedFile, position: u64) {
        let populated = self.state.lock().populated;
        // The folio at the end of the log says nothing, because each sync writes it.
        let next_folio = position + LARGE_FOLIO_BYTES;
        if next_folio < populated && file.region().is_written_back(file.index(next_folio)) {
            file.region().unmap(file.index(position)..file.index(populated));
            self.state.lock().populate_from(position);
        }
    }

    /// Unmaps the memory that was populated for a fast appender which has slowed down or stopped.
    /// Otherwise it would count as memory of the process until appends reach it. The log has grown
    /// by `grown_bytes` since the last check.
    fn unmap_surplus(&self, position: u64, grown_bytes: u64) {
        let needed = grown_bytes.max(LEAST_POPULATED_BYTES);
        let mut state = self.state.lock();
        let Some(AppendTarget { file, buffer: None }) = state.current.clone() else { return };
        if self.settings.warm || state.mapped <= position + MOST_POPULATED_CHECKS * needed {
            return;
        }
        let used = position.saturating_sub(file.start());
        let kept_end = file.start() + (used + needed).next_multiple_of(LARGE_FOLIO_BYTES);
        state.mapped = kept_end;
        state.populated = state.populated.min(kept_end);
        state.populate_ahead = state.populate_ahead.min(needed);
        drop(state);
        file.unmap_pages(kept_end..file.end());
        self.wake_past(position, kept_end - needed / 2);
    }

    /// Takes the page faults ahead of `position`, starting where the last call stopped.
    ///
    /// Creating the next file may take as long as a sync. So if it is due, this first populates
    /// more memory for a fast appender.
    fn populate(&self, current: &AppendTarget, position: u64, next_is_due: bool) {
        if current.buffer.is_none() {
            self.forget_written_back(&current.file, position);
        }
        let (from, mut ahead) = {
            let mut state = self.state.lock();
            let used = position.saturating_sub(state.first.unwrap_or_default());
            let first = (used < FIRST_POPULATED_BYTES / 2).then(|| FIRST_POPULATED_BYTES - used);
            if first.is_none() && state.populated < position + state.populate_ahead / 4 {
                // The appender nearly caught up, so it is faster than assumed.
                let max = self.settings.max_populated_bytes();
                state.populate_ahead = (state.populate_ahead * 2).min(max);
            }
            (state.populated.max(position), first.unwrap_or(state.populate_ahead))
        };
        let fast = ahead == self.settings.max_populated_bytes();
        if next_is_due && fast && !self.settings.synced_often {
            ahead *= POPULATED_BEFORE_A_FILE;
        }
        let file = &current.file;
        let to = (position + ahead).min(file.reserved_end());
        if to > from {
            current.populate(from..to);
            let mut state = self.state.lock();
            state.populated = to;
            state.mapped = state.mapped.max(to);
        }
        if to < file.end() {
            self.wake_past(position, to.max(from).saturating_sub(ahead / 2));
        }
    }

    /// Removes the file that a failed attempt to create it may have left. No other process creates
    /// log files here, because this one holds the store's lock.
    fn remove_leftover(&self) -> Result<()> {
        let Some(path) = self.state.lock().leftover.clone() else { return Ok(()) };
        let removed = self.queue.disk().remove(&path).if_exists();
        removed.or_fail("cannot remove the unused file", path)?;
        self.state.lock().leftover = None;
        Ok(())
    }

    /// The possible paths of the file that starts at `start`, the best one first.
    ///
    /// A file reserves its space in steps, and cannot move when its disk is full. So a directory
    /// loses its turn unless it has room for two files: the new one and the rest of the current
    /// one. Of the others, the emptiest comes first.
    fn paths_by_room(&self, start: u64) -> Vec<PathBuf> {
        let size_bytes = self.queue.file_size_bytes();
        let enough = size_bytes.saturating_mul(2);
        let mut paths: Vec<_> = self.settings.paths.file(start, size_bytes).collect();
        if paths.len() > 1 {
            paths.sort_by_cached_key(|path| {
                let usage = path.parent().and_then(|parent| self.queue.disk().usage(parent).ok());
                let usage = usage.filter(|usage| usage.total_bytes > 0);
                Reverse(usage.map_or(enough, |usage| usage.available_bytes.min(enough)))
            });
        }
        paths
    }

    /// Creates the file in the first directory that has room for it.
    fn create_where_room_is(&self, start: u64) -> Result<MappedFile> {
        let mut paths = self.paths_by_room(start).into_iter().peekable();
        let mut fullest = None;
        while let Some(path) = paths.next() {
            self.remove_leftover()?;
            match self.create(path.clone(), start) {
                Ok(file) => return Ok(file),
                Err(error) => {
                    // The failed attempt may have left the file, which would be in the way of the
                    // next one. But a file that existed before belongs to another program and is
                    // left alone.
                    self.state.lock().leftover = (!error.is_already_there()).then_some(path);
                    if error.status() != Status::DiskFull || paths.peek().is_none() {
                        return Err(fullest.unwrap_or(error));
                    }
                    fullest.get_or_insert(error);
                }
            }
        }
        Err(Error::new(Status::Internal, "the log has no directory for a new file"))
    }

    /// Creates a file and reserves space in it. On a nearly full disk this is only the first page,
    /// and the appender then waits for what its message needs.
    fn create(&self, path: PathBuf, start: u64) -> Result<MappedFile> {
        let created = self.queue.create_file(path, start);
        let file = created.map_err(|error| self.advise_size(error))?;
        let is_warm = self.settings.warm;
        let reserved = if is_warm && self.settings.space.max_reserve(&file) >= file.size_bytes() {
            file.reserve(u64::MAX).map_err(|error| self.advise_size(error))
        } else {
            self.reserve_first(&file)
        };
        match reserved {
            Ok(()) => Ok(file),
            Err(error) => {
                // A file without space is useless. If it cannot be removed either, the first error
                // is still the one to report.
                let _ = self.queue.disk().remove(file.path());
                Err(error)
            }
        }
    }

    /// If the disk has no room for a whole log file, a store without messages can still have
    /// smaller ones.
    fn advise_size(&self, error: Error) -> Error {
        let is_too_large = matches!(error.status(), Status::DiskFull | Status::FileTooLarge);
        if !is_too_large || self.queue.last().is_some() {
            return error;
        }
        error.advise("free space, or create a new store with a smaller segment_size_bytes")
    }

    /// Keeps a write limit if recovery would otherwise have to read all of this new file.
    fn choose_write_limit(&self, new: &MappedFile) {
        let limit = &self.settings.write_limit;
        if new.hides_holes_after(new.start()) {
            let current = self.state.lock().current.as_ref().map(|it| it.file.reserved_end());
            limit.keep(current.unwrap_or(new.start()));
        } else if let Err(error) = limit.remove() {
            tracing::debug!(%error, "the write limit stays");
        }
    }

    /// Creates the file that starts at `start`, unless it was already created.
    fn make(&self, start: u64) -> Result<()> {
        // An appender may have taken the file since the caller looked at the state.
        if self.state.lock().has(start) {
            return Ok(());
        }
        let settings = &self.settings;
        let buffer = settings.pool.as_ref().and_then(TransientStorePool::borrow).map(Arc::new);
        if settings.pool.is_some() && buffer.is_none() {
            if settings.fail_without_buffer {
                let what = "all buffers of the transient pool are in use";
                return Err(Error::new(Status::PoolExhausted, what)
                    .advise("try again, or set a larger transient_store_pool_size"));
            }
            tracing::warn!(start, "no transient pool buffer is free: appends go to the file");
        }
        let file = Arc::new(self.create_where_room_is(start)?);
        settings.space.add_created(&file);
        self.choose_write_limit(&file);
        if settings.warm && file.reserved_end() == file.end() {
            file.region().populate(0..file.index(file.end()));
            if let Err(error) = file.region().lock() {
                tracing::warn!(%error, path = %file.path().display(), "cannot lock in memory");
            }
        } else if settings.warm {
            tracing::warn!(path = %file.path().display(), "the disk is too full to warm the file");
        } else if buffer.is_none() && self.demand() == Demand::LargeFolios {
            let first = (start + LEAST_POPULATED_BYTES).min(file.reserved_end());
            file.region().populate(0..file.index(first));
        }
        if let Some(buffer) = &buffer {
            file.attach_buffer(Arc::clone(buffer));
        }
        self.state.lock().next = Some(AppendTarget { file, buffer });
        self.changed.notify_all();
        Ok(())
    }
}
