//! Reads the log backwards, in *stretches*. A stretch reaches from a [known border](BlockIndex)
//! to the position of the scan. It is read forwards, and its records are returned in reverse.

use std::ops::Range;
use std::sync::Arc;

use super::{Scan, was_closed, was_removed};
use crate::commit_log::block_index::BlockIndex;
use crate::commit_log::damage::{Part, damage_of, part_at};
use crate::commit_log::message_view::MessageView;
use crate::commit_log::presence::check_none_lost;
use crate::files::codec::record::{CrcCheck, RecordLayout};
use crate::files::mapped::{MappedFileQueue, Pin};
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The state of a reverse scan.
#[derive(Debug)]
pub(super) struct Reverse {
    /// The file of the stretch.
    pin: Option<Pin>,
    /// The parts of the stretch that are before the scan's position, with their physical offsets.
    parts: Vec<(u64, Part)>,
    /// The scan may return each record that ends after this offset, without a look at its locators.
    allowed_from: u64,
    /// Whether a locator has named that offset as a border.
    is_border: bool,
}

/// A stretch begins at the border that a locator has named, if it then has at most so many bytes.
const MAX_LOCATED_STRETCH_BYTES: u64 = 64 << 10;

/// Begins a reverse scan. It returns the records that end at or before `from`, and begin at or
/// after `until`. For 0, these are all that the log still has.
pub(crate) fn open_reverse(
    queue: &Arc<MappedFileQueue>,
    Range { start: until, end: from }: Range<u64>,
    crc: CrcCheck,
) -> Scan {
    let reverse = Some(Box::new(Reverse {
        pin: None,
        parts: Vec::new(),
        allowed_from: from,
        is_border: false,
    }));
    Scan { reverse, until, ..Scan::new(queue, PhysicalOffset::new(from), crc) }
}

impl Scan {
    /// Moves before the previous record, and pins it. `None` at the end of the scan.
    #[inline]
    pub(super) fn step_back(&mut self) -> Result<Option<RecordLayout>> {
        let (at, layout) = loop {
            if self.reverse.as_ref().is_some_and(|it| self.cursor.position <= it.allowed_from) {
                self.extend_limit_backwards();
            }
            match self.previous_part()? {
                None => return Ok(None),
                Some((at, Part::Damage { .. })) => return Err(self.damage_at(at)),
                Some((at, _)) if at < self.until => return Ok(None),
                Some((at, Part::Blank)) => self.move_back_to(at),
                Some((at, Part::Record(layout))) => break (at, layout),
            }
        };
        self.move_back_to(at);
        let pin = self.reverse.as_mut().and_then(|reverse| reverse.pin.as_mut());
        let Some(pin) = pin else { return Ok(None) };
        pin.seek(at);
        pin.check(layout.size as usize)?;
        Ok(Some(layout))
    }

    /// Moves to the previous part that can have a wanted record.
    #[inline(never)]
    fn extend_limit_backwards(&mut self) {
        self.refresh_deletions();
        let position = self.cursor.position;
        let (allowed_from, is_border) = self.jump_backwards();
        if let Some(reverse) = &mut self.reverse {
            (reverse.allowed_from, reverse.is_border) = (allowed_from, is_border);
            if self.cursor.position != position {
                reverse.parts.clear();
            }
        }
    }

    /// Moves before all damage that ends at the position and is in one file, and returns its range.
    pub(super) fn skip_backwards(&mut self) -> Range<u64> {
        let end = self.cursor.position;
        // After an error, the next step fails in the same way.
        while let Ok(Some((at, Part::Damage { .. }))) = self.previous_part() {
            self.move_back_to(at.max(self.until));
            if at.is_multiple_of(self.queue.file_size_bytes()) {
                break;
            }
        }
        self.cursor.position..end
    }

    /// Moves to the beginning of the previous part.
    #[inline]
    fn move_back_to(&mut self, position: u64) {
        self.cursor.position = position;
        self.reverse.as_mut().and_then(|reverse| reverse.parts.pop());
    }

    /// The part of the log that ends at the position. `None` at the end of the scan.
    #[inline]
    fn previous_part(&mut self) -> Result<Option<(u64, Part)>> {
        let position = self.cursor.position;
        let Some(reverse) = self.reverse.as_mut().filter(|_| position > self.until) else {
            return Ok(None);
        };
        let needs_file = reverse.parts.is_empty() || reverse.pin.is_none();
        if needs_file && !reverse.pin_file_before(&self.queue, position) {
            return self.check_is_complete().map(|()| None);
        }
        if reverse.parts.is_empty() {
            reverse
                .read_stretch(&self.queue, position, self.cursor.crc)
                .inspect_err(|_| reverse.parts.clear())?;
        }
        Ok(reverse.parts.last().copied())
    }

    /// Call this if the log has no file before the position. Fails if the scan lacks messages.
    #[cold]
    fn check_is_complete(&self) -> Result<()> {
        self.scan_end.as_ref().map_or(Ok(()), |scan_end| scan_end.check())?;
        if self.queue.committed().is_closed() {
            return Err(was_closed());
        }
        self.queue.check_has_file(self.cursor.position - 1)?;
        check_none_lost(&self.queue, self.until)?;
        let first = self.queue.min_offset();
        let has_missed_none = self.queue.after_last_removed(self.until) == Some(first);
        if self.until == 0 || has_missed_none {
            Ok(())
        } else {
            Err(was_removed(self.until, first))
        }
    }

    #[cold]
    fn damage_at(&mut self, at: u64) -> Error {
        match self.reverse.as_mut().and_then(|reverse| reverse.pin.as_mut()) {
            Some(pin) => {
                pin.seek(at);
                damage_of(pin, at)
            }
            None => Error::new(Status::Internal, "a stretch has no file"),
        }
    }
}

impl Reverse {
    /// Begins at the record of the last step.
    #[inline]
    pub(super) fn pin(&self) -> Option<&Pin> {
        self.pin.as_ref()
    }

    /// Makes the last message a part of the stretch again.
    pub(super) fn put_back(&mut self, message: &MessageView) {
        self.parts.push((message.physical_offset().get(), Part::Record(message.layout())));
    }

    /// Releases the file, and keeps the stretch.
    pub(super) fn unpin(&mut self) {
        self.pin = None;
    }

    /// Pins the file of the byte before a position. Returns false if the log lacks it.
    fn pin_file_before(&mut self, queue: &MappedFileQueue, position: u64) -> bool {
        if self.pin.as_ref().is_none_or(|pin| pin.file().start() >= position) {
            self.pin = queue.pin(position - 1);
        }
        self.pin.is_some()
    }

    /// Reads the parts of the pinned file from a known border up to `end`.
    fn read_stretch(&mut self, queue: &MappedFileQueue, end: u64, crc: CrcCheck) -> Result<()> {
        let Some(pin) = &mut self.pin else { return Ok(()) };
        let located = self.allowed_from.max(pin.file().start());
        let is_near = located < end && end - located <= MAX_LOCATED_STRETCH_BYTES;
        let mut at = if self.is_border && is_near {
            located
        } else {
            BlockIndex::of(queue).near_border_before(pin, end)?
        };
        queue.passed_backwards(at..end);
        while at < end {
            pin.seek(at);
            let part = part_at(pin, at..pin.end(), crc)?;
            let next = part.end(pin, at);
            // A position in damage can have been a border.
            if next > end && !matches!(part, Part::Damage { .. }) {
                let error = Error::new(Status::NotARecord, "no record begins or ends");
                return Err(error.at_path(pin.file().path()).at_offset(end));
            }
            self.parts.push((at, part));
            at = next;
        }
        Ok(())
    }
}
