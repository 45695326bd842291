//! Moves the readable end over a long part of the log without reading it.
//!
//! The checkpoint and the file `metrics` name offsets before which the log is complete. The block
//! index only gives a border before such an offset, because the log can have holes before its
//! entries. All three can belong to a log that was cut and written again. So the reader jumps
//! only where the log shows a border, too. It never searches for a record, because a body can
//! imitate one.

use std::time::{Duration, Instant};

use super::WatchedLog;
use crate::commit_log::BlockIndex;
use crate::files::codec::record::BLANK_BYTES;
use crate::files::mapped::MappedFile;
use crate::sys::region::PAGE_BYTES;

/// A shorter distance takes less time to walk than the system calls of a jump.
const LEAST_JUMP_BYTES: u64 = 256 << 10;
/// The size of the field with the size of a record.
const SIZE_BYTES: u64 = size_of::<u32>() as u64;

impl WatchedLog {
    /// Whether a physical offset is so far after the readable end that a jump pays.
    pub(super) fn is_far(&self, offset: u64) -> bool {
        offset.saturating_sub(self.log.committed().get()) >= LEAST_JUMP_BYTES
    }

    /// Jumps near the end of the log, if that has grown much since the last look.
    #[cold]
    pub(super) fn catch_up(&self, listed: &mut Instant) {
        let committed = self.find_writer_again().map_or(0, |writer| writer.committed());
        let Some(known) = self.read_checkpoint(self.log.committed().get()) else { return };
        // The log of a copy may still be on its way.
        let Some(notes) = known.notes.filter(|notes| !notes.copied) else { return };
        // The listing shows whether the checkpoint belongs to this log.
        if self.is_far(committed.max(notes.durable_offset)) && self.list(listed, Duration::ZERO) {
            self.jump(notes.durable_offset, self.may_have_same_cache(&known));
        }
    }

    /// Jumps to the durable offset that the checkpoint has `recorded`. Continues as far as the last
    /// writer shows, if the page cache is still the one that it has used.
    pub(super) fn jump(&self, recorded: u64, has_same_cache: bool) {
        self.jump_to(recorded);
        self.jump_near(recorded);
        let (durable, committed) = self.shown(|writer| (writer.durable(), writer.committed()));
        if has_same_cache && self.is_far(committed) {
            self.jump_to(durable);
            // Nothing shows whether this word is damaged, so it serves only as a limit.
            self.jump_near(committed);
        }
    }

    /// Jumps to the last border before a physical offset that the block index knows, if that pays.
    fn jump_near(&self, offset: u64) {
        if self.is_far(offset)
            && let Some(border) = BlockIndex::of(&self.log).border_before(offset - 1)
        {
            self.jump_to(border);
        }
    }

    fn jump_to(&self, offset: u64) {
        let end = self.log.committed().get();
        if offset > end && self.log.find(offset).is_some_and(|file| self.is_border(&file, offset)) {
            self.log.jumped_over(end..offset);
            self.log.follow_to(offset);
        }
    }

    /// Whether a record or a blank begins at a physical offset, or the written part of the file
    /// ends there.
    fn is_border(&self, file: &MappedFile, offset: u64) -> bool {
        let is_zero = |at: u64| file.size_stored_at(at) == 0;
        if !is_zero(offset) {
            return self.complete_record_end(file, offset, u64::MAX).is_some();
        }
        // Only the room for a blank is sure to have disk space. On a full tmpfs, a later page
        // cannot even be read.
        let page_end = (offset + u64::from(BLANK_BYTES)).next_multiple_of(PAGE_BYTES);
        // The last byte of the topic or of the properties is never zero.
        offset >= file.start() + SIZE_BYTES
            && !is_zero(offset - SIZE_BYTES)
            && (offset..=page_end - SIZE_BYTES).step_by(SIZE_BYTES as usize).all(is_zero)
    }
}
