//! Keeps a reader from taking damage for the end of the log.
//!
//! The readable end is never before an offset up to which the log is known to be durable. A read
//! before that end finds a record, or fails.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::WatchedLog;
use super::follow::{LIST_LATER, LIST_SOON, Stop};
use crate::checkpoint::{self, Checkpoint};
use crate::commit_log::durable::raise_durable_offset;
use crate::commit_log::last_shutdown::LastShutdown;
use crate::commit_log::next_offsets::SavedOffsets;
use crate::commit_log::{find_at, record_after_damage, record_before, used_range};
use crate::files::lock::is_locked;
use crate::sys::sync::Mutex;

/// The end of a record before which no crash can cut the log.
#[derive(Debug, Default)]
pub(super) struct KnownDurable {
    offset: AtomicU64,
    /// When the checkpoint was last read for it.
    read_at: Mutex<Option<Instant>>,
    is_due: AtomicBool,
}

impl KnownDurable {
    pub(super) fn get(&self) -> u64 {
        self.offset.load(Ordering::Relaxed)
    }

    /// Each new scan can list the files, so not each listing makes the checkpoint due.
    pub(super) fn note_listing(&self, now: Instant) {
        let is_due = self.read_at.lock().is_none_or(|at| now - at >= LIST_LATER / 2);
        self.is_due.store(is_due, Ordering::Relaxed);
    }

    /// Whether it is time to read the checkpoint again.
    pub(super) fn is_due(&self) -> bool {
        self.is_due.load(Ordering::Relaxed)
    }

    fn raise(&self, offset: u64) {
        self.offset.fetch_max(offset, Ordering::Relaxed);
    }
}

impl WatchedLog {
    /// Walks to the end of the log, from as far as it can jump. It begins at least in the newest
    /// file that has a record, because a file always begins with one.
    pub(super) fn find_end(&self, before: LastShutdown) {
        let log = &self.log;
        let recorded = before.notes.map_or(0, |notes| notes.durable_offset);
        let newest = log.first_two().and_then(|_| log.last_used());
        log.set_end(newest.map_or_else(|| log.min_offset(), |file| file.start()));
        self.jump(recorded, before.same_boot());
        // The checkpoint of a copy of an open store can be ahead of its log.
        let mut known = if before.is_copy_of_open() { 0 } else { recorded };
        let mut listed = self.listed.lock();
        loop {
            self.durable.raise(known);
            let stop = self.walk_to_durable(&mut listed);
            let next = self.record_after_damage(stop, before);
            let Some(next) = next.filter(|next| *next > known) else { return };
            // A writer may have completed the record meanwhile.
            let again = self.walk(&mut listed, known);
            if again.position != stop.position || log.is_pending_at(stop.position) {
                return;
            }
            known = next;
        }
    }

    /// Where the log continues, if a walk has stopped at damage that the checkpoint does not prove.
    /// As in recovery, a later record proves it, unless a crash can have left a hole.
    fn record_after_damage(&self, stop: Stop, before: LastShutdown) -> Option<u64> {
        let Stop { position, has_size } = stop;
        let log = self.log.with_all_readable();
        let recorded = before.notes.map_or(0, |notes| notes.durable_offset);
        if position < recorded {
            let next = record_after_damage(&log, position..recorded).unwrap_or_default();
            return next.or(has_size.then_some(recorded));
        }
        let is_recorded = before.clean_stop && before.notes.is_some();
        if before.may_have_holes_at(position)
            || !has_size
                && (is_recorded || log.is_pending_at(position) || is_locked(&self.store_path))
        {
            return None;
        }
        let used = used_range(&log, position, before.notes).ok()??;
        let next = find_at(&log, record_after_damage(&log, position..used.end).ok()??)?;
        // RocketMQ leaves the records that its recovery has cut off, and overwrites them later.
        let newest_ms = record_before(&log, position).map(|last| last.store_timestamp_ms());
        (newest_ms <= Some(next.store_timestamp_ms())).then(|| next.physical_offset().get())
    }

    /// Reads the checkpoint. Its notes get the highest offset that is known to be durable, if that
    /// is after `needed_from`.
    pub(super) fn read_checkpoint(&self, needed_from: u64) -> Option<Checkpoint> {
        let disk = self.log.disk();
        let path = &self.store_path;
        let mut known = checkpoint::read(disk, path).ok()??;
        let saved = SavedOffsets::read(disk, path).unwrap_or_default();
        let saved = saved.filter(|saved| saved.start.position > needed_from);
        raise_durable_offset(&mut known, saved, path, &self.log).ok()?;
        Some(known)
    }

    /// Finds out how far the log is durable now, and moves the readable end there.
    #[cold]
    pub(super) fn pass_damage(&self, listed: &mut Instant) {
        let mut durable = self.leader().map_or(0, |leader| leader.known_durable());
        let mut read_at = self.durable.read_at.lock();
        if read_at.is_none_or(|at| at.elapsed() >= LIST_SOON) {
            *read_at = Some(Instant::now());
            self.durable.is_due.store(false, Ordering::Relaxed);
            let known = self.read_checkpoint(self.log.committed().get());
            // The log of a copy may still be on its way.
            if let Some(known) = known
                && let Some(notes) = known.notes.filter(|notes| !notes.copied)
            {
                let writer = self.writer().filter(|_| self.may_have_same_cache(&known));
                let shown = writer.map_or(0, |writer| writer.durable());
                durable = durable.max(notes.durable_offset).max(shown);
            }
        }
        drop(read_at);
        // The listing shows whether the checkpoint belongs to this log.
        if durable > self.log.committed().get() && self.list(listed, Duration::ZERO) {
            self.durable.raise(durable);
            self.walk_to_durable(listed);
        }
    }

    /// Walks to the end of the log. If it cannot read all that is durable, it continues after that.
    /// The files must have been listed after the durable offset was read.
    fn walk_to_durable(&self, listed: &mut Instant) -> Stop {
        let durable = self.durable.get();
        let stop = self.walk(listed, durable);
        if self.log.committed().get() >= durable {
            return stop;
        }
        self.log.follow_to(durable);
        self.walk(listed, durable)
    }
}
