//! Removes log files, and then the parts of queues and index that point to them.

use std::cell::Cell;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::age::NewestTime;
use super::missed::warn_of_missed;
use super::room::{self, HeldFiles};
use super::{CleanerParts, Pressure, RemovedFiles};
use crate::files::codec::QueueKind;
use crate::files::mapped::MappedFile;
use crate::log::writer::Caller;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The state of the cleaner. Only the thread that holds its lock removes files.
#[derive(Debug, Default)]
struct CleanerState {
    newest: NewestTime,
    /// The first offset of the log when the queues were last cut.
    followed: u64,
    held: HeldFiles,
    /// The beginning of the file of which it was last said why it stays.
    stays: Option<u64>,
}

/// Removes old log files of one store.
pub(crate) struct Cleaner {
    parts: CleanerParts,
    state: Mutex<CleanerState>,
    closed: AtomicBool,
}

/// The oldest file, which is the next to be removed, and the file after it.
type Oldest = [Arc<MappedFile>; 2];

impl Cleaner {
    pub(crate) fn new(parts: CleanerParts) -> Self {
        Self { parts, state: Mutex::default(), closed: AtomicBool::new(false) }
    }

    /// Stops the cleaner. When this returns, no file is removed any more.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        drop(self.state.lock());
    }

    fn check_open(&self) -> Result<()> {
        if self.closed.load(Ordering::Acquire) {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        self.parts.writer.fence.check()
    }

    /// Removes all files that have expired or exceed `max_total_bytes`, at any hour.
    pub(crate) fn remove_expired(&self) -> Result<RemovedFiles> {
        self.remove_while(|state, oldest| self.is_due(state, oldest), |_| false)
    }

    /// Removes the files that end at or before a physical offset.
    pub(crate) fn remove_before(&self, offset: u64) -> Result<RemovedFiles> {
        self.remove_while(|_, [oldest, _]| oldest.end() <= offset, |_| false)
    }

    /// Removes the oldest files, until `wanted` does not want the next one or `is_enough` returns
    /// true after one.
    fn remove_while(
        &self,
        wanted: impl Fn(&mut CleanerState, &Oldest) -> bool,
        is_enough: impl Fn(RemovedFiles) -> bool,
    ) -> Result<RemovedFiles> {
        self.check_open()?;
        let mut removed = RemovedFiles::default();
        let outcome = loop {
            match self.remove_oldest(&wanted) {
                Ok(0) => break Ok(()),
                Ok(bytes) => {
                    removed.files += 1;
                    removed.bytes += bytes;
                    if is_enough(removed) {
                        break Ok(());
                    }
                }
                Err(error) => break Err(error),
            }
        };
        outcome.and(self.follow()).map(|()| removed)
    }

    /// One round of the cleaner's thread. It measures the disk and removes the files that are due,
    /// up to the limit in the rules. `pause` waits between two files, and returns whether to stop.
    pub(crate) fn round(&self, pause: impl Fn() -> bool) -> Result<RemovedFiles> {
        let pressure = Cell::new(self.measure());
        let wanted = |state: &mut _, oldest: &_| self.is_due_now(pressure.get(), state, oldest);
        self.remove_while(wanted, |removed| {
            pressure.set(self.measure());
            removed.files >= self.parts.rules.batch_max || pause()
        })
    }

    /// Like `is_due`, but files that have only expired wait for the hour of removal. On a disk that
    /// is too full, a file is removed although no rule makes it due.
    fn is_due_now(&self, pressure: Pressure, state: &mut CleanerState, oldest: &Oldest) -> bool {
        let rules = &self.parts.rules;
        // Above either limit files are removed at once, so the lower one counts.
        let at_once = rules.clean_forcibly_per_cent.min(rules.warning_per_cent);
        if self.is_too_much() {
            return true;
        }
        if rules.clean_forcibly
            && pressure.is_above(at_once)
            && room::helps(&self.parts, &state.held, at_once)
        {
            return true;
        }
        let any_hour = pressure.is_unknown()
            || pressure.is_above(rules.max_used_per_cent.min(at_once))
            || rules.is_delete_hour(self.parts.writer.clock.local_hour());
        any_hour && self.is_due(state, oldest)
    }

    fn is_too_much(&self) -> bool {
        let log = self.parts.writer.log.queue();
        self.parts.rules.is_too_much(log, log.min_offset())
    }

    fn is_due(&self, state: &mut CleanerState, [oldest, next]: &Oldest) -> bool {
        let writer = &self.parts.writer;
        let stop = || self.closed.load(Ordering::Acquire);
        let (log, newest) = (writer.log.queue(), &mut state.newest);
        self.parts.rules.is_due(log, &writer.jumps, newest, [oldest, next], stop)
    }

    /// Removes the oldest file if `wanted` says so and if it may be removed. Returns its size, or
    /// 0.
    fn remove_oldest(&self, wanted: impl Fn(&mut CleanerState, &Oldest) -> bool) -> Result<u64> {
        let mut state = self.state.lock();
        self.check_open()?;
        let Some(oldest) = self.parts.writer.log.queue().first_two() else {
            return Ok(0);
        };
        if !wanted(&mut state, &oldest) || !self.may_go(&oldest[0])? {
            return Ok(0);
        }
        let file = &oldest[0];
        // If more than half of a file still waits, the file stays. Otherwise the same messages
        // would be written again and again.
        let most_bytes = file.size_bytes() / 2;
        if !self.keep_waiting(file.end(), most_bytes)? {
            if state.stays.replace(file.start()) != Some(file.start()) {
                let what = "a log file stays, because delayed messages or transactions in it wait";
                tracing::info!(path = %file.path().display(), "{what}");
            }
            return Ok(0);
        }
        let log = self.parts.writer.log.queue();
        state.held.note(log.disk(), file, || log.remove_first())?;
        tracing::info!(path = %file.path().display(), "a commit log file was removed");
        Ok(file.size_bytes())
    }

    /// Whether a file may be removed. It must be durable, its records must be in durable queues,
    /// and its directory must not be read-only.
    fn may_go(&self, file: &MappedFile) -> Result<bool> {
        let parts = &self.parts;
        if !parts.paths.is_writable(file.path())
            || file.end() > parts.writer.log.queue().durable().get()
        {
            return Ok(false);
        }
        let Some(queues) = &parts.queues else {
            return Ok(true);
        };
        if file.end() > queues.noted() {
            queues.flush()?;
            if let Some(error) = queues.queues.sync_failure() {
                return Err(error.clone());
            }
        }
        Ok(file.end() <= queues.noted())
    }

    /// Appends the messages again that wait and begin before `end`: delayed messages, and those of
    /// open transactions. Then waits until the copies are durable.
    ///
    /// Returns false if these messages have more than `most_bytes`, or cannot be appended yet. Then
    /// the files before `end` must stay.
    fn keep_waiting(&self, end: u64, most_bytes: u64) -> Result<bool> {
        let CleanerParts { writer, transactions, delays, .. } = &self.parts;
        if writer.log.is_copy() {
            return Ok(!self.wait_in_slave(end)?);
        }
        let before = writer.log.queue().published();
        // Delayed messages and half messages may each use half of the limit.
        let most_bytes = most_bytes / 2;
        let Some((halves, too_old)) = transactions.halves_before(end) else {
            return Ok(false);
        };
        let keep_delays = || match delays {
            Some(delays) => delays.keep_before(end, most_bytes),
            None => Ok(true),
        };
        let advise = |error: Error| match error.status() {
            Status::DiskFull => error.advise(
                "delayed messages must be appended again before their log file can be removed: \
                 free a little space by other means",
            ),
            _ => error,
        };
        let bytes: u64 = halves.iter().map(|half| u64::from(half.size_bytes())).sum();
        let kept = bytes <= most_bytes
            && keep_delays().map_err(advise)?
            && halves.iter().all(|half| transactions.keep_half(half));
        debug_assert!(
            !kept || transactions.halves_before(end).is_none_or(|(left, _)| left.is_empty()),
            "the message of an open transaction is about to be removed"
        );
        if writer.log.queue().published() > before {
            writer.pending_flush(Caller::WaitsHere)?.wait()?;
        }
        for half in too_old.iter().filter(|_| kept) {
            let half = half.physical_offset();
            tracing::warn!(%half, "the message of an open transaction is removed: it is too old");
        }
        Ok(kept)
    }

    /// Whether messages wait in this slave that begin before `end`. It cannot append them again, so
    /// their file stays until its master has delivered them or appended them again.
    fn wait_in_slave(&self, end: u64) -> Result<bool> {
        let CleanerParts { transactions, delays, queues, groups, .. } = &self.parts;
        let (Some(queues), Some(groups), Some(delays)) = (queues, groups, delays) else {
            return Ok(false);
        };
        Ok(transactions.are_open_in_slave(end, &queues.queues, groups)?
            || delays.wait_in_slave(end)?)
    }

    /// Removes the units that point to messages before the first one of the log.
    fn follow(&self) -> Result<()> {
        let mut state = self.state.lock();
        let log_min = self.parts.writer.log.queue().min_offset();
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

    /// Measures how full the file systems are, and refuses or allows appends accordingly.
    pub(super) fn measure(&self) -> Pressure {
        let parts = &self.parts;
        let disk = parts.writer.log.queue().disk();
        let used = |path: &PathBuf| disk.usage(path).map(|usage| usage.used_per_cent()).ok();
        let log_per_cent = parts.paths.writable().iter().filter_map(used).min();
        let queues = QueueKind::ALL.into_iter().filter_map(|kind| parts.usage_of_queues(kind));
        let queues_per_cent = queues.map(|(usage, _)| usage.used_per_cent()).max();
        let pressure = Pressure { log_per_cent, queues_per_cent };
        let full = pressure.is_above(parts.rules.warning_per_cent);
        let per_cent = log_per_cent.max(queues_per_cent).filter(|_| full).unwrap_or(0);
        let before = parts.writer.disk_limit.refusing_per_cent.swap(per_cent, Ordering::Relaxed);
        let path = parts.writer.disk_limit.store_path.display();
        match (before, per_cent) {
            (0, 1..) => {
                tracing::warn!(%path, per_cent, "the file system is too full: appends fail");
            }
            (1.., 0) => tracing::info!(%path, "there is space again: appends work"),
            _ => {}
        }
        pressure
    }
}
