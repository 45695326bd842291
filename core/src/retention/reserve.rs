//! Divides the last space of a disk under the rule `jobs`.
//!
//! A retry, a due job and a result first need space, and free it only when their old file goes.
//! Before that, retention must copy the unfinished jobs out of it. So these appends leave it room
//! for two files, and while that is all there is, it also copies files that are more than half
//! live. The ballast keeps the room for one from new jobs and from other programs.

use std::sync::atomic::Ordering;

use crate::files::ballast::{Ballast, STATE_BYTES};
use crate::log::writer::Writer;

/// With this much free space, a disk is not too full, however large it is.
pub(super) const AMPLE_BYTES: u64 = 1 << 30;
/// The most room that is kept for copies.
const MAX_COPY_BYTES: u64 = 16 << 20;
/// A log with fewer files has little to free.
const LEAST_FILES: u64 = 3;
/// The ballast of such a log has half its size, and changes in these steps.
const BALLAST_STEP: u64 = 1 << 20;
/// At most one of so many parts of a disk is kept for copies. That is half of the usual reserve.
const PARTS_OF_DISK: u64 = 20;

#[derive(Clone, Copy)]
pub(super) struct Reserve<'w>(pub(super) &'w Writer);

impl<'w> Reserve<'w> {
    pub(super) fn ballast(self) -> Ballast<'w> {
        Ballast(self.0.log.queue().disk(), &self.0.disk_limit.store_path)
    }

    fn log_bytes(self) -> u64 {
        let log = self.0.log.queue();
        log.published().saturating_sub(log.min_offset())
    }

    /// The number of log files after so many more bytes.
    fn files_with(self, bytes: u64) -> u64 {
        (self.log_bytes() + bytes).div_ceil(self.0.log.queue().file_size_bytes())
    }

    fn copy_bytes(self) -> u64 {
        self.0.log.queue().file_size_bytes().min(MAX_COPY_BYTES)
    }

    /// Lets the ballast grow and shrink with the log.
    pub(super) fn keep_ballast(self) {
        let ballast = self.ballast();
        let files = self.files_with(0);
        let was_large = ballast.bytes() >= STATE_BYTES + self.copy_bytes();
        let more_bytes = if files >= LEAST_FILES || files > 1 && was_large {
            self.copy_bytes()
        } else {
            // Nothing is copied, but retries take space in the log, the queues and the index.
            (self.log_bytes() / 2 / BALLAST_STEP * BALLAST_STEP).min(self.copy_bytes())
        };
        let mut resized = ballast.resize(STATE_BYTES + more_bytes);
        if more_bytes > 0 && ballast.bytes() == 0 {
            resized = ballast.resize(STATE_BYTES);
        }
        if let Err(error) = resized {
            tracing::debug!(%error, "no space is held back for a full disk");
        }
    }

    /// Limits the appends that finish jobs. If the log `is_dense`, nothing can be freed before more
    /// jobs have finished. Returns how much retention can copy, if these appends wait for it.
    pub(super) fn divide(self, is_dense: bool) -> Option<u64> {
        let log = self.0.log.queue();
        let limit = &self.0.disk_limit;
        let end = log.published();
        let last = log.last();
        let usage = last.as_ref().and_then(|file| log.disk().usage(file.path().parent()?).ok());
        // With several directories, the next file can go to another disk.
        let usage = if self.0.options.commit_log_paths.len() <= 1 { usage } else { None };
        let Some(usage) = usage.filter(|it| it.total_bytes > 0 && it.available_bytes < AMPLE_BYTES)
        else {
            limit.finishing_end.store(u64::MAX, Ordering::Relaxed);
            return None;
        };
        let allocated = last.map_or(0, |file| file.reserved_end().saturating_sub(end));
        let free = (usage.available_bytes + allocated).saturating_sub(STATE_BYTES);
        let held = self.ballast().bytes().saturating_sub(STATE_BYTES);
        let for_copies = match self.files_with(free) {
            // Copies are larger than their originals, and the first files can be all live.
            LEAST_FILES.. => (2 * self.copy_bytes()).min(usage.total_bytes / PARTS_OF_DISK),
            _ => 0,
        };
        let room = free + held;
        let left = free.saturating_sub(for_copies.saturating_sub(held));
        let granted = if is_dense { room.min(self.copy_bytes() / 4) } else { 0 };
        limit.finishing_end.store(end + left.max(granted), Ordering::Relaxed);
        let is_tight = left < self.copy_bytes();
        if is_tight && held > 0 {
            self.ballast().release();
        }
        is_tight.then_some(room)
    }
}
