//! Lets a scan jump over what its [locators](Locator) leave out.
//!
//! A scan begins by reading, and asks a locator only after it has read in vain. So it pays nothing
//! while it finds messages, and it notices if no record begins where it starts. It reads what all
//! locators that it has asked leave in. While it has not asked one, it reads in *strides*, and
//! offers that locator its credit after each.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::Scan;
use super::locator::{Direction, Locator};
use crate::collections::Sort;
use crate::commit_log::lookup::{border_from, is_border};
use crate::files::mapped::Progress;

/// A stride is as long as all that was read since the last jump, within these limits.
const LEAST_STRIDE_BYTES: u64 = 2 << 10;
const MAX_STRIDE_BYTES: u64 = 64 << 10;
/// To read all is as fast as to jump, if the scan wants one of so many bytes.
const BYTES_PER_WANTED: u64 = 8;

/// The state of a scan that selects messages.
#[derive(Debug, Default)]
pub(super) struct Jumps {
    /// In the order in which they are asked.
    locators: Vec<Asked>,
    /// The parts of the log that the scan reads in any case. They ascend, and do not overlap.
    included: Vec<Range<u64>>,
    /// The size of the wanted records since the last stop. Only the scan's thread changes it.
    pub(super) wanted_bytes: Arc<AtomicU64>,
    /// The physical offset at which the scan has continued after its last stop.
    continued_at: Option<u64>,
    bytes_since_jump: u64,
}

#[derive(Debug)]
struct Asked {
    locator: Box<dyn Locator>,
    /// Its last answer, [oriented](Direction::orient).
    part: Range<u64>,
    credit_bytes: u64,
}

/// What a scan reads next.
#[derive(Debug)]
struct NextPart {
    /// Physical offsets.
    range: Range<u64>,
    /// Whether a locator has named the far end of the part. Backwards, that is a border.
    is_whole: bool,
}

impl Asked {
    /// The answer for an oriented range. `None` if the locator shall not be asked yet.
    fn part_of(&mut self, range: Range<u64>, direction: Direction) -> Option<Range<u64>> {
        if self.part.end <= range.start {
            let asked = direction.orient(range.clone());
            if !self.locator.prepare(asked.clone(), &mut self.credit_bytes) {
                return None;
            }
            let part = direction.ask(&mut *self.locator, asked);
            debug_assert!(part.end > range.start, "{part:?} is no answer for {range:?}");
            self.part = if part.end > range.start { part } else { range.clone() };
        }
        let start = self.part.start.clamp(range.start, range.end);
        Some(start..self.part.end.clamp(start, range.end))
    }
}

impl Jumps {
    /// Counts what the scan has read on its way to a physical offset.
    fn stop_at(&mut self, position: u64) {
        let read_bytes = self.continued_at.replace(position).map_or(0, |at| at.abs_diff(position));
        let wanted_bytes = self.wanted_bytes.swap(0, Ordering::Relaxed);
        self.bytes_since_jump += read_bytes;
        for Asked { credit_bytes, .. } in &mut self.locators {
            *credit_bytes =
                (*credit_bytes + read_bytes).saturating_sub(wanted_bytes * BYTES_PER_WANTED);
        }
    }

    /// The part of a range of physical offsets that the scan reads next. It is empty only if the
    /// whole range has nothing to read.
    fn next_part(&mut self, range: Range<u64>, direction: Direction) -> NextPart {
        let included = self.next_included(&range, direction);
        let Range { start: position, end } = direction.orient(range);
        let mut part = position..end;
        let mut has_asked_all = true;
        let mut next = 0;
        while part.start < end
            && let Some(asked) = self.locators.get_mut(next)
        {
            next += 1;
            match asked.part_of(part.start..end, direction) {
                None => has_asked_all = false,
                Some(answer) if answer.start == part.start => part.end = part.end.min(answer.end),
                // Each locator must agree to the new start.
                Some(answer) => (part, has_asked_all, next) = (answer.start..end, true, 0),
            }
        }
        let mut is_whole = part.end < end;
        if let Some(included) = included.filter(|it| it.start.max(position) < part.start) {
            part = included.start.max(position)..included.end.min(part.start);
            is_whole = false;
        } else if !has_asked_all {
            let read_bytes = if part.start == position { self.bytes_since_jump } else { 0 };
            let stride = read_bytes.clamp(LEAST_STRIDE_BYTES, MAX_STRIDE_BYTES);
            is_whole &= part.end - part.start <= stride;
            part.end = part.end.min(part.start.saturating_add(stride));
        }
        NextPart { range: direction.orient(part), is_whole }
    }

    /// The first included part that the scan has not passed, oriented.
    fn next_included(&self, range: &Range<u64>, direction: Direction) -> Option<Range<u64>> {
        let parts = &self.included;
        let index = match direction {
            Direction::Forwards => parts.partition_point(|part| part.end <= range.start),
            Direction::Backwards => {
                parts.partition_point(|part| part.start < range.end).checked_sub(1)?
            }
        };
        parts.get(index).map(|part| direction.orient(part.clone()))
    }
}

impl Scan {
    /// Lets a new scan jump over what a locator leaves out. It asks this one before those that it
    /// has already, so add the most exact one last.
    #[doc(hidden)]
    #[must_use]
    pub fn locating(mut self, locator: Box<dyn Locator>) -> Self {
        let asked = Asked { locator, part: 0..0, credit_bytes: 0 };
        self.jumps.get_or_insert_default().locators.insert(0, asked);
        self
    }

    /// Makes a new scan read these parts of the log, whatever its locators say. Each begins and
    /// ends at a border.
    #[doc(hidden)]
    #[must_use]
    pub fn including(mut self, parts: &[Range<u64>]) -> Self {
        let included = &mut self.jumps.get_or_insert_default().included;
        included.extend_from_slice(parts);
        included.order_by(|part| part.start);
        included.dedup_by(|part, before| {
            let overlaps = part.start < before.end;
            if overlaps {
                before.end = before.end.max(part.end);
            }
            overlaps
        });
        self
    }

    /// Moves to the next part that can have a wanted record, but not past `end`. Returns the offset
    /// at which the scan must call this again.
    pub(super) fn jump_forwards(&mut self, end: u64) -> u64 {
        let position = self.cursor.position;
        match self.jump(position..end, Direction::Forwards) {
            Some(part) => part.range.end,
            // A tail jumps again after it has passed the removed files.
            None => self.queue.removed_up_to(position).map_or(end, |first| first.min(end)),
        }
    }

    /// Like [`Scan::jump_forwards`]. Also returns whether that offset is a border.
    pub(super) fn jump_backwards(&mut self) -> (u64, bool) {
        let part = self.jump(self.until..self.cursor.position, Direction::Backwards);
        part.map_or((self.until, false), |part| (part.range.start, part.is_whole))
    }

    /// Moves to the next part of a range. `None` if the scan must read all of it.
    ///
    /// A jump stays within the files of the log. So the scan meets a file that is lost or removed,
    /// as it would without locators.
    fn jump(&mut self, range: Range<u64>, direction: Direction) -> Option<NextPart> {
        let jumps = self.jumps.as_mut().filter(|jumps| !jumps.locators.is_empty())?;
        let position = self.cursor.position;
        let files = self.queue.extent();
        let range = range.start.max(files.start)..range.end.min(files.end);
        if range.is_empty() || !(files.start..=files.end).contains(&position) {
            return None;
        }
        jumps.stop_at(position);
        let part = jumps.next_part(range, direction);
        let mut target = match direction {
            Direction::Forwards => part.range.start,
            Direction::Backwards => part.range.end,
        };
        if target == self.until {
            // It can be inside a record, and the offset of a scan is a border also at its end.
            target = border_from(&self.queue, target).ok()?;
        }
        if target != position {
            // Retention removes the entries of a file after the file.
            let is_removed = position < self.queue.min_offset();
            // A reader takes its limit from a file that can be damaged.
            let is_at_limit = part.range.is_empty() && target < self.until;
            if is_removed || is_at_limit && target > position && !is_border(&self.queue, target) {
                return None;
            }
            jumps.continued_at = Some(target);
            jumps.bytes_since_jump = 0;
            self.queue.jumped(position, target);
            self.progress = Progress::begin_at(target);
            self.cursor.move_to(target);
            self.on_boundary = true;
        }
        Some(part)
    }
}
