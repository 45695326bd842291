//! Puts the records of several cursors in the order of a scan. All positions and ranges are
//! [oriented](Direction::orient), unless they are called physical.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use cairnlog_log::internals::Direction;

use crate::files::codec::RecordView;
use crate::files::codec::record::{CrcCheck, Parsed, parse, parse_usual};
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{Error, Result};
use crate::runtime::opaque::opaque_debug;
use crate::types::status::Status;

/// To read a gap of this size costs less than a jump.
const MAX_GAP_BYTES: u64 = 512;
/// A part takes no further records after this size, because the scan may not need them.
const MAX_PART_BYTES: u64 = 16 << 10;
/// If the scan has moved at most so far after the last answer, the cursors need no search.
const NEAR_BYTES: u64 = 64 << 10;

/// Queues, or the topics for which to ask the key index.
#[derive(Debug)]
pub(super) struct Complete<T> {
    /// The physical offsets for which they give all wanted records.
    pub(super) part: Range<u64>,
    pub(super) sources: Vec<T>,
}

/// Gives the records of a queue or of a key.
pub(super) trait Cursor: Send + Sync {
    /// The first record at or after a position, which is after the last record that it has given.
    /// Fails if the entries may be wrong.
    fn next_from(&mut self, position: u64) -> Result<Option<Range<u64>>>;
}

opaque_debug!(Cursor);

#[derive(Debug)]
pub(super) struct Merge {
    /// The part of the log in which the cursors have all wanted records.
    complete: Range<u64>,
    cursors: Vec<Box<dyn Cursor>>,
    /// The start and the end of the next record of each cursor, and the index of that cursor.
    heads: BinaryHeap<Reverse<(u64, u64, usize)>>,
    /// What a search in one cursor costs, as bytes that a scan reads in that time.
    search_bytes: u64,
    last_answer_end: Option<u64>,
}

impl Merge {
    pub(super) fn new(
        complete: Range<u64>,
        cursors: Vec<Box<dyn Cursor>>,
        search_bytes: u64,
    ) -> Self {
        let heads = (0..cursors.len()).map(|index| Reverse((0, 0, index))).collect();
        Self { complete, cursors, heads, search_bytes, last_answer_end: None }
    }

    pub(super) fn reaches_past(&self, position: u64) -> bool {
        !self.complete.is_empty() && position < self.complete.end
    }

    /// The cost of the searches that [`Merge::next_part`] needs.
    pub(super) fn cost_bytes(&self, position: u64) -> u64 {
        let is_near =
            self.last_answer_end.is_some_and(|end| position <= end.saturating_add(NEAR_BYTES));
        let has_passed_head = self.heads.peek().is_some_and(|Reverse(head)| head.1 <= position);
        let must_search = position >= self.complete.start && has_passed_head && !is_near;
        if must_search { self.search_bytes * self.cursors.len() as u64 } else { 0 }
    }

    /// The next part of the log that can have wanted records. Call it again only from its end on.
    pub(super) fn next_part(&mut self, position: u64) -> Result<Range<u64>> {
        if position < self.complete.start {
            return Ok(position..self.complete.start);
        }
        let nothing = self.complete.end..self.complete.end;
        let Some(mut part) = self.next_record(position)? else { return Ok(nothing) };
        while part.end - part.start < MAX_PART_BYTES
            && let Some(next) = self.next_record(part.end)?
            && next.start.saturating_sub(part.end) <= MAX_GAP_BYTES
        {
            part.end = next.end;
        }
        self.last_answer_end = Some(part.end);
        Ok(part)
    }

    fn next_record(&mut self, position: u64) -> Result<Option<Range<u64>>> {
        while let Some(&Reverse((start, end, index))) = self.heads.peek() {
            if end > position {
                return Ok((start < self.complete.end).then_some(start..end));
            }
            self.heads.pop();
            let next = self.cursors[index].next_from(position)?;
            self.heads.extend(next.map(|next| Reverse((next.start, next.end, index))));
        }
        Ok(None)
    }
}

/// Whether a scan at a position has passed the record at a physical offset.
#[inline]
pub(super) fn is_passed(physical_offset: u64, position: u64, direction: Direction) -> bool {
    direction.orient(physical_offset..physical_offset.saturating_add(1)).start < position
}

/// The physical range of the record that an entry names. Fails if no record begins there, or if it
/// is not the right one. This checks no CRC.
pub(super) fn checked_record(
    log: &MappedFileQueue,
    physical_offset: u64,
    is_right: impl FnOnce(&RecordView<'_>) -> bool,
) -> Result<Range<u64>> {
    let size_bytes = log.pin(physical_offset).and_then(|pin| {
        let usual = parse_usual(pin.bytes(), physical_offset, CrcCheck::Skip);
        let layout =
            usual.or_else(|| match parse(pin.bytes(), physical_offset, CrcCheck::Skip) {
                Ok(Parsed::Record(layout)) => Some(layout),
                Ok(Parsed::Blank(_)) | Err(_) => None,
            })?;
        let is_right = is_right(&RecordView::new(pin.bytes(), layout));
        (is_right && pin.is_intact(layout.size as usize)).then_some(layout.size)
    });
    let wrong = || Error::new(Status::Corruption, "an entry does not fit its record");
    let size_bytes = size_bytes.ok_or_else(|| wrong().at_offset(physical_offset))?;
    Ok(physical_offset..physical_offset + u64::from(size_bytes))
}
