//! Removes log files, and then the parts of queues and index that point to them.

use std::cell::Cell;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use cairnlog_log::RemovedFiles;
use cairnlog_log::internals::{Caller, FollowerProgress, Removal};

use super::CleanerParts;
use super::age::NewestTime;
use super::claims::Queued;
use super::copy_forward::{copy_forward, copy_waiting, wait_for_master, wait_for_queues};
use super::finished::{MoveEstimate, Verdict};
use super::missed::warn_of_missed;
use super::moving::Move;
use super::need::NeedEstimate;
use super::room::{self, HeldFiles};
use super::unconsumed::Unconsumed;
use crate::delivery::read::WatchedStore;
use crate::files::lock::mark_removal;
use crate::files::mapped::MappedFile;
use crate::files::space::{Pressure, SpaceAccount};
use crate::options::RetentionRule;
use crate::replication::ask_log_of_master;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::Signal;
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// Closing reads no larger file to find its newest message. Such a file goes when the first message
/// of the next one has expired, too.
const MAX_READ_AT_CLOSING_BYTES: u64 = 16 << 20;

/// The state of the cleaner. Only the thread that holds its lock removes files.
#[derive(Debug, Default)]
struct CleanerState {
    newest: NewestTime,
    /// The first offset of the log when the queues were last cut.
    followed: u64,
    held: HeldFiles,
    estimate: MoveEstimate,
    need: NeedEstimate,
    unconsumed: Unconsumed,
    /// In a slave: the log of its master, until the slave has copied all of that.
    master_log: Option<Range<u64>>,
    /// In a slave: the physical offset before which its master is known to have removed its files.
    released: u64,
    /// In a slave: whether the oldest file stays for what only its master can end or copy.
    waits_for_master: bool,
    /// In an opening without queues: how far the log has no record that may still wait.
    searched: u64,
    /// Whether the oldest file stays because copying would free too little.
    is_dense: bool,
}

/// Removes old log files of one store.
pub(crate) struct Cleaner {
    parts: CleanerParts,
    state: Mutex<CleanerState>,
    closed: AtomicBool,
    /// The end of the log when the store was opened.
    opened_at: u64,
    /// In a shared store, this process has a second mapping of each file.
    watched: OnceLock<Weak<WatchedStore>>,
}

/// Why the cleaner looks for files to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Its interval is over, or the program has called it.
    Round,
    /// A log file has begun, or an append was refused at the limit.
    Woken,
    Closing,
}

/// The oldest file, which is the next to be removed, and the file after it.
type Oldest = [Arc<MappedFile>; 2];

impl Cleaner {
    /// Call this before a group can begin.
    pub(crate) fn new(parts: CleanerParts) -> Self {
        Self {
            opened_at: parts.writer.log.files().published(),
            parts,
            state: Mutex::default(),
            closed: AtomicBool::new(false),
            watched: OnceLock::new(),
        }
    }

    /// Lets a reader unmap each file at its removal. The next move needs that disk space.
    pub(crate) fn tell(&self, watched: &Arc<WatchedStore>) {
        self.watched.get_or_init(|| Arc::downgrade(watched));
    }

    /// Stops the cleaner. When this returns, no file is removed any more. A disk that is completely
    /// full gets room for closing the store.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        drop(self.state.lock());
        self.space_for_moves().inspect(|space| space.keep_ballast());
        self.make_room();
    }

    /// Frees the ballast if the disk is completely full, and measures the room of retention.
    pub(crate) fn make_room(&self) {
        self.space_for_moves().inspect(|space| space.keep_room());
    }

    /// `None` unless the store moves jobs by itself, and may write.
    fn space_for_moves(&self) -> Option<&SpaceAccount> {
        let CleanerParts { writer, rules, .. } = &self.parts;
        let moves = rules.keeps_jobs && writer.options.retention_enable && !writer.log.is_copy();
        (moves && writer.fence.cause().is_none()).then_some(&writer.space)
    }

    /// Keeps retention from moving messages until the result is dropped. The caller has no other
    /// lock of the store.
    pub(crate) fn pause_moves(&self) -> Option<impl Sized> {
        (self.parts.writer.options.retention_rule == RetentionRule::Jobs).then(|| self.pause())
    }

    /// Like [`Self::pause_moves`], under any rule.
    pub(crate) fn pause(&self) -> impl Sized {
        self.state.lock()
    }

    fn check_open(&self) -> Result<()> {
        if self.closed.load(Ordering::Acquire) {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        self.parts.writer.fence.check()
    }

    /// Removes all files that have expired or exceed `max_total_bytes`, at any hour. With the rule
    /// `jobs`, removes those whose jobs are finished.
    pub(crate) fn remove_expired(&self) -> Result<RemovedFiles> {
        if self.parts.rules.keeps_jobs {
            self.state.lock().estimate.forget();
            return self.remove_finished(&|_| false);
        }
        let is_due = |state: &mut _, oldest: &Oldest| {
            Ok(self.is_behind_followers(&oldest[0])? || self.is_due(state, oldest, Pass::Round))
        };
        self.remove_while(is_due, &|_| false)
    }

    /// Removes the files that end at or before a physical offset.
    pub(crate) fn remove_before(&self, offset: u64) -> Result<RemovedFiles> {
        self.remove_while(|_, [oldest, _]| Ok(oldest.end() <= offset), &|_| false)
    }

    /// Like [`Self::remove_before`], but a file stays until all names have passed it.
    pub(crate) fn remove_consumed_before(&self, offset: u64) -> Result<RemovedFiles> {
        self.remove_while(|_, [oldest, _]| self.is_consumed(oldest, offset), &|_| false)
    }

    /// Whether a file ends at or before a physical offset, and no name needs it.
    fn is_consumed(&self, file: &MappedFile, offset: u64) -> Result<bool> {
        Ok(file.end() <= offset && self.have_followers_passed(file)?)
    }

    /// Warns of a name that has not.
    fn have_followers_passed(&self, file: &MappedFile) -> Result<bool> {
        Ok(match self.parts.writer.log.remover().wait_for_followers(file)? {
            Removal::Allowed => true,
            Removal::Blocked(reason) => self.keep(file, &reason),
        })
    }

    /// Whether the names of a log without queues release a file.
    fn is_behind_followers(&self, file: &MappedFile) -> Result<bool> {
        let CleanerParts { writer, rules, .. } = &self.parts;
        Ok(rules.behind_followers && writer.log.remover().is_behind_followers(file)?)
    }

    /// Removes the oldest files, until `wanted` does not want the next one or `is_enough` returns
    /// true after one.
    fn remove_while(
        &self,
        wanted: impl Fn(&mut CleanerState, &Oldest) -> Result<bool>,
        is_enough: &dyn Fn(RemovedFiles) -> bool,
    ) -> Result<RemovedFiles> {
        let has_waited = std::mem::take(&mut self.state.lock().waits_for_master);
        if has_waited && !self.follows_master() {
            self.released_by_master();
        }
        let release = |state: &mut CleanerState, oldest: &Oldest, end| {
            let wanted = |state: &mut _, oldest: &Oldest| {
                Ok(oldest[0].end() <= end && wanted(state, oldest)?)
            };
            if !wanted(state, oldest)? {
                return Ok(false);
            }
            let copy = || {
                if !self.parts.writer.log.is_copy() {
                    return wait_for_queues(&self.parts, &oldest[0], &mut state.searched)?
                        .and_then(|| {
                            copy_forward(&self.parts, &oldest[0], |later| {
                                wanted(state, later).unwrap_or(false)
                            })
                        });
                }
                let removal = wait_for_master(&self.parts, &oldest[0], state.released)?;
                state.waits_for_master = matches!(removal, Removal::Blocked(_));
                Ok(removal)
            };
            match self.prepare(&oldest[0])?.and_then(copy)? {
                Removal::Allowed => Ok(true),
                Removal::Blocked(reason) => Ok(self.keep(&oldest[0], &reason)),
            }
        };
        self.remove_released(&release, is_enough)
    }

    /// Removes the files that the rule `jobs` releases.
    fn remove_finished(&self, is_enough: &dyn Fn(RemovedFiles) -> bool) -> Result<RemovedFiles> {
        if self.follows_master() {
            let released = self.released_by_master();
            return self
                .remove_while(|_, [oldest, _]| self.is_consumed(oldest, released), is_enough);
        }
        let release =
            |state: &mut CleanerState, [oldest, _]: &Oldest, end| match self.parts.queued() {
                Some(queued) if oldest.end() <= end && self.wants_finished(state) => {
                    self.release_finished(state, queued, oldest)
                }
                _ => Ok(false),
            };
        self.make_room();
        let removed = self.remove_released(&release, is_enough);
        if let Some(space) = self.space_for_moves()
            && self.check_open().is_ok()
        {
            space.keep_ballast();
            self.update_need()?;
        }
        removed
    }

    /// Whether a finished file goes now.
    fn wants_finished(&self, state: &CleanerState) -> bool {
        let CleanerParts { writer, rules, .. } = &self.parts;
        !rules.only_for_room
            || self.is_near_limit()
            || writer.space.needs_room(state.held.coming_bytes(writer.clock.monotonic_ms()))
    }

    /// Whether the limit needs the room of the finished files that were kept until now.
    pub(super) fn is_near_limit(&self) -> bool {
        let log = self.parts.writer.log.files();
        self.parts.rules.is_near_limit(log, log.min_offset())
    }

    /// Lets appends at the limit wait for the cleaner's service, if it keeps finished files and
    /// `can_free` some. Returns whether they wait.
    pub(super) fn let_appends_wait(&self, can_free: bool) -> bool {
        let CleanerParts { writer, rules, .. } = &self.parts;
        let waits = can_free && rules.only_for_room && rules.has_extra_passes;
        writer.space.set_can_free_log(waits);
        waits
    }

    /// Like [`Self::let_appends_wait`], for the appends that find that all names have passed the
    /// oldest file. A commit does not wake the cleaner, because another process can make it.
    pub(super) fn let_appends_wait_behind_names(&self, can_free: bool) {
        let CleanerParts { writer, rules, .. } = &self.parts;
        writer.space.set_can_free_behind_names(can_free && rules.has_extra_passes);
    }

    /// Whether the log has a limit, and all names have passed its oldest file. `None` if no name
    /// counts.
    pub(super) fn have_names_passed(&self) -> Option<bool> {
        match self.parts.writer.log.oldest_followed()? {
            FollowerProgress::ByNobody => None,
            FollowerProgress::Passed => Some(true),
            FollowerProgress::Needed(_) => Some(false),
        }
    }

    /// The physical offset before which the master has removed its files, if this slave has the
    /// copies that the master made for that. Otherwise 0.
    fn released_by_master(&self) -> u64 {
        let writer = &self.parts.writer;
        let log = self.parts.writer.log.files();
        if log.first_two().is_none() {
            return 0;
        }
        let earlier = self.state.lock().master_log.take();
        let has = |told: &Range<u64>| told.end <= log.durable().get();
        // Without its master, the slave keeps everything. Replication logs why.
        let told = match &earlier {
            Some(earlier) if !has(earlier) => Some(earlier.clone()),
            _ => ask_log_of_master(&writer.options).ok(),
        };
        let released = [&earlier, &told].into_iter().flatten().filter(|told| has(told));
        let released = released.map(|told| told.start).max().unwrap_or(0);
        let mut state = self.state.lock();
        state.master_log = told.filter(|told| told.start > released);
        state.released = released;
        released
    }

    /// Makes the oldest file ready for its removal under the rule `jobs`. Returns whether it goes.
    fn release_finished(
        &self,
        state: &mut CleanerState,
        queued: Queued<'_>,
        file: &MappedFile,
    ) -> Result<bool> {
        let parts = &self.parts;
        let log = self.parts.writer.log.files();
        let dispatched = parts.queues.as_ref().map_or(0, |it| it.dispatcher.dispatched().get());
        if file.end() > dispatched.min(log.durable().get()) {
            return Ok(false);
        }
        let room = parts.writer.space.room();
        let verdict = state.estimate.decide(parts, queued, file, dispatched, room)?;
        state.is_dense = matches!(verdict, Verdict::IsNeeded);
        match verdict {
            Verdict::Goes => {}
            Verdict::IsPinned(reason) => return Ok(self.keep(file, &reason)),
            Verdict::IsNeeded if parts.rules.is_too_much(log, file.start()) => {
                let reason = "the log is larger than max_total_bytes, but its jobs are unfinished, \
                              or their results are still kept";
                return Ok(self.keep(file, reason));
            }
            Verdict::IsNeeded => return Ok(false),
        }
        if parts.writer.log.copies().is_wanted(&(file.start()..file.end())) {
            return Ok(self.keep(file, "a slave has not copied it yet"));
        }
        if !self.have_followers_passed(file)? {
            return Ok(false);
        }
        parts.writer.space.end_grant();
        // The copies of the last move keep their order only if this one finds them.
        parts.queues.iter().for_each(|queues| _ = queues.dispatcher.refresh());
        let mut moving = Move::new(queued, file);
        let removal = self
            .prepare(file)?
            .and_then(|| moving.copy())?
            .and_then(|| copy_waiting(parts, file))?;
        if matches!(removal, Removal::Allowed) && moving.hide()? {
            return Ok(true);
        }
        state.estimate.forget();
        match removal {
            Removal::Allowed => Ok(false),
            Removal::Blocked(reason) => Ok(self.keep(file, &reason)),
        }
    }

    /// Removes the oldest files, until `release` returns false for the next one or `is_enough`
    /// returns true after one. `release` also gets the end of the log when this call began.
    fn remove_released(
        &self,
        release: &dyn Fn(&mut CleanerState, &Oldest, u64) -> Result<bool>,
        is_enough: &dyn Fn(RemovedFiles) -> bool,
    ) -> Result<RemovedFiles> {
        self.check_open()?;
        let mut removed = RemovedFiles::default();
        // Copies can make further files due. They are left to the next call, so that this one ends.
        let end = self.parts.writer.log.files().published();
        let outcome = loop {
            match self.remove_oldest(&|state, oldest| release(state, oldest, end)) {
                Ok(0) => break Ok(()),
                Ok(bytes) => {
                    removed.files += 1;
                    removed.bytes += bytes;
                    if is_enough(removed) {
                        break Ok(());
                    }
                }
                Err(error)
                    if error.status() == Status::DiskFull
                        && self.parts.writer.space.release_ballast() => {}
                Err(error) => break Err(error),
            }
        };
        outcome.and(self.finish_removal()).and(self.follow()).map(|()| removed)
    }

    /// Saves what a full disk had no room for. In a closed store, closing does that.
    fn finish_removal(&self) -> Result<()> {
        let _state = self.state.lock();
        if self.check_open().is_ok() { self.parts.writer.log.remover().finish() } else { Ok(()) }
    }

    /// Measures the disk for the appends before the first round.
    pub(crate) fn begin(&self) {
        self.measure();
        if let Err(error) = self.update_need() {
            tracing::debug!(%error, "the room that retention needs is not known yet");
        }
        self.warn_of_unconsumed();
    }

    /// Only in a job queue, because a log needs no group.
    fn warn_of_unconsumed(&self) {
        if let (Some(_), Some(queued)) = (self.space_for_moves(), self.parts.queued())
            && !self.parts.rules.only_for_room
            && let Err(error) = self.state.lock().unconsumed.warn(queued)
        {
            tracing::debug!(%error, "the jobs without a group cannot be counted");
        }
    }

    /// One round of the cleaner's service. It measures the disk and removes the files that are due,
    /// up to the limit in the rules. `pause` waits between two files, and returns whether to stop.
    pub(crate) fn round(&self, pause: impl Fn() -> bool) -> Result<RemovedFiles> {
        self.warn_of_unconsumed();
        self.pass(Pass::Round, &pause)
    }

    /// Whether the cleaner's service calls [`Self::extra_pass`] when it is woken.
    pub(super) fn has_extra_passes(&self) -> bool {
        self.parts.rules.has_extra_passes
    }

    /// Wakes the cleaner's service.
    pub(super) fn signal(&self) -> &Arc<Signal> {
        &self.parts.writer.space.cleaner
    }

    /// Like [`Self::round`], but nothing holds back the files beyond the size limit.
    pub(super) fn extra_pass(&self, pause: impl Fn() -> bool) -> Result<RemovedFiles> {
        let writer = &self.parts.writer;
        // The new file is in the log only when its first append is done.
        writer.log.wait_for_append();
        if writer.log.files().first_two().is_none() || self.follows_master() {
            return self.update_need().map(|()| RemovedFiles::default());
        }
        if writer.log.is_log_full() {
            self.catch_up()?;
        }
        self.pass(Pass::Woken, &pause)
    }

    /// Like [`Self::extra_pass`], without pauses. It reads little unless it can remove a file.
    pub(crate) fn closing_pass(&self) -> Result<RemovedFiles> {
        let CleanerParts { writer, groups, rules, .. } = &self.parts;
        let log = writer.log.files();
        if !rules.has_extra_passes || log.first_two().is_none() || writer.log.is_copy() {
            return Ok(RemovedFiles::default());
        }
        if rules.keeps_jobs {
            self.catch_up()?;
            // A look at all waiting jobs takes time, and finds something new only after a change.
            let has_changed = log.last().is_some_and(|newest| newest.start() >= self.opened_at)
                || groups.as_ref().is_some_and(|it| it.has_had_member.load(Ordering::Relaxed))
                || writer.log.is_log_full();
            let estimate = &mut self.state.lock().estimate;
            if has_changed { estimate.forget() } else { estimate.postpone() }
        }
        self.pass(Pass::Closing, &|| false)
    }

    /// Whether this is a slave that asks its master which files to remove.
    fn follows_master(&self) -> bool {
        self.parts.rules.keeps_jobs && self.parts.writer.log.is_copy()
    }

    fn pass(&self, pass: Pass, pause: &dyn Fn() -> bool) -> Result<RemovedFiles> {
        let CleanerParts { writer, rules, .. } = &self.parts;
        let log = writer.log.files();
        let pressure = Cell::new(self.measure());
        let is_enough = |removed: RemovedFiles| {
            pressure.set(self.measure());
            let is_urgent = pass != Pass::Round
                && (rules.only_for_room
                    || rules.behind_followers
                    || rules.is_too_much(log, log.min_offset()));
            !is_urgent && (removed.files >= rules.batch_max || pause())
        };
        if self.is_near_limit() && !writer.log.is_copy() {
            self.catch_up()?;
        }
        if rules.keeps_jobs {
            return self.remove_finished(&is_enough);
        }
        let is_wanted = |state: &mut _, oldest: &Oldest| {
            // A slave has the time until the next round to copy a burst of appends.
            let file = oldest[0].start()..oldest[0].end();
            Ok((pass == Pass::Round || !writer.log.copies().is_wanted(&file))
                && (self.is_behind_followers(&oldest[0])?
                    || self.is_due_now(pressure.get(), state, oldest, pass)))
        };
        self.remove_while(is_wanted, &is_enough)
    }

    /// Syncs and dispatches the log, unless all files but the newest are durable and dispatched.
    fn catch_up(&self) -> Result<()> {
        let CleanerParts { writer, queues, .. } = &self.parts;
        let log = writer.log.files();
        let end = log.last().map_or(0, |newest| newest.start());
        if log.durable().get() < end {
            writer.log.pending_flush(Caller::WaitsHere)?.wait()?;
        }
        if let Some(queues) = queues.as_ref().filter(|it| it.dispatcher.dispatched().get() < end) {
            // If the queues cannot be written, the files before that can still go.
            let _ = queues.dispatcher.dispatch_to(log.durable().get());
        }
        Ok(())
    }

    /// Like `is_due`, but files that have only expired wait for the hour of removal. On a disk that
    /// is too full, a file is removed although no rule makes it due.
    fn is_due_now(
        &self,
        pressure: Pressure,
        state: &mut CleanerState,
        oldest: &Oldest,
        pass: Pass,
    ) -> bool {
        let rules = &self.parts.rules;
        let thresholds = self.parts.writer.space.thresholds;
        if rules.is_due_by_size(self.parts.writer.log.files(), oldest[0].start()) {
            return true;
        }
        if rules.clean_forcibly
            && pressure.is_above(thresholds.forcibly)
            && room::helps(&self.parts, &state.held, thresholds.forcibly)
        {
            return true;
        }
        let any_hour = pressure.is_unknown()
            || pressure.is_above(thresholds.any_hour)
            || rules.is_delete_hour(self.parts.writer.clock.local_hour());
        any_hour && self.is_due(state, oldest, pass)
    }

    fn is_due(&self, state: &mut CleanerState, [oldest, next]: &Oldest, pass: Pass) -> bool {
        let writer = &self.parts.writer;
        let log = writer.log.files();
        let is_too_long = pass == Pass::Closing && oldest.size_bytes() > MAX_READ_AT_CLOSING_BYTES;
        let stop = || is_too_long || self.closed.load(Ordering::Acquire);
        let newest = &mut state.newest;
        self.parts.rules.is_due(log, &writer.clock_steps, newest, [oldest, next], stop)
    }

    /// Removes the oldest file if `release` returns true. Returns its size, or 0.
    fn remove_oldest(
        &self,
        release: &dyn Fn(&mut CleanerState, &Oldest) -> Result<bool>,
    ) -> Result<u64> {
        let mut state = self.state.lock();
        self.check_open()?;
        let Some(oldest) = self.parts.writer.log.files().first_two() else {
            return Ok(0);
        };
        let _marked = mark_removal(&self.parts.path);
        if !release(&mut state, &oldest)? {
            return Ok(0);
        }
        let [file, _] = oldest;
        let bytes = file.size_bytes();
        state.held.remove_file(&self.parts.writer, file, |file| {
            self.parts.writer.log.remover().remove(file)?;
            self.watched.get().and_then(Weak::upgrade).inspect(|watched| watched.list_now());
            Ok(())
        })?;
        Ok(bytes)
    }

    /// Logs once why a file stays. Returns false.
    fn keep(&self, file: &MappedFile, reason: &str) -> bool {
        self.parts.writer.log.remover().warn_of_kept(file, reason);
        false
    }

    /// Syncs the oldest file and the queues of its messages, or returns why the file must stay.
    fn prepare(&self, file: &MappedFile) -> Result<Removal> {
        let CleanerParts { writer, queues, .. } = &self.parts;
        if file.end()
            > queues.as_ref().map_or(writer.log.durable_offset().get(), |it| it.checkpointed())
        {
            self.catch_up()?;
        }
        if let blocked @ Removal::Blocked(_) = writer.log.remover().prepare(file)? {
            return Ok(blocked);
        }
        if let Some(queues) = queues.as_ref().filter(|queues| file.end() > queues.checkpointed()) {
            queues.flush()?;
            if file.end() > queues.checkpointed() {
                // The checkpoint gets the queues only when the log is durable as far as they are.
                writer.log.pending_flush(Caller::WaitsHere)?.wait()?;
                queues.flush()?;
            }
            if let Some(error) = queues.queues.sync_failure() {
                return Err(error.clone());
            }
            if file.end() > queues.checkpointed() {
                return Ok(Removal::Blocked("its messages are not in their queues yet".to_owned()));
            }
        }
        Ok(Removal::Allowed)
    }

    /// Removes the units that point to messages before the first one of the log.
    fn follow(&self) -> Result<()> {
        let mut state = self.state.lock();
        let log_min = self.parts.writer.log.files().min_offset();
        if log_min == state.followed || self.check_open().is_err() {
            return Ok(());
        }
        if let Some(queues) = &self.parts.queues {
            let remove = || queues.remove_before(log_min);
            match &self.parts.groups {
                Some(groups) => warn_of_missed(groups, &queues.queues, remove)?,
                None => remove()?,
            }
        }
        state.followed = log_min;
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn measure_now(&self) {
        self.measure();
    }

    /// Measures how full the file systems are, and refuses or allows appends accordingly.
    fn measure(&self) -> Pressure {
        self.make_room();
        self.parts.writer.space.measure()
    }

    /// Tells the account of the disk's space how much room the next moves need, and whether they
    /// must wait until more jobs are finished.
    fn update_need(&self) -> Result<()> {
        let (Some(space), Some(queued)) = (self.space_for_moves(), self.parts.queued()) else {
            return Ok(());
        };
        let mut state = self.state.lock();
        self.check_open()?;
        let now_ms = self.parts.writer.clock.monotonic_ms();
        let held_bytes = state.held.bytes(now_ms);
        let coming_bytes = state.held.coming_bytes(now_ms);
        let find = |room| {
            self.parts.queues.iter().for_each(|queues| _ = queues.dispatcher.refresh());
            state.need.find(&self.parts, queued, room)
        };
        space.update_need(held_bytes, coming_bytes, find)?;
        if std::mem::take(&mut state.is_dense) && coming_bytes == 0 {
            space.grant_step();
        }
        Ok(())
    }
}
