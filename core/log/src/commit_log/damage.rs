//! The one rule for where damage ends: at the next *intact* record, which names its own physical
//! offset and has right CRCs.
//!
//! A body can have the bytes of such a record. So the search leaves out all that is known to belong
//! to a damaged record:
//!
//! | What is left of the record | The search begins |
//! |---|---|
//! | all but a CRC: its *frame* | after it. So it does after each later frame |
//! | its magic or its physical offset | after its size or its body, whichever ends first |
//! | neither | at its second byte |

use std::ops::Range;

use memchr::memmem::Finder;

use super::walk::{check_pages, damage_at, defect_at};
use crate::files::codec::record::{
    CrcCheck, MAGIC_V1, Parsed, RecordLayout, at, least_size, parse, parse_usual,
};
use crate::files::mapped::{MappedFileQueue, Pin, chunks_of};
use crate::runtime::error::{Error, Result};

/// The bytes that the magic numbers of all records begin with.
const MAGIC_PREFIX: &[u8] = MAGIC_V1.to_be_bytes().split_at(3).0;

/// What is between two borders of a log file.
#[derive(Debug, Clone, Copy)]
pub(super) enum Part {
    Record(RecordLayout),
    Blank,
    Damage { end: u64 },
}

impl Part {
    /// The next border, if the part begins at `at` in the pinned file.
    #[inline(always)]
    pub(super) fn end(self, pin: &Pin, at: u64) -> u64 {
        match self {
            Self::Record(layout) => at + u64::from(layout.size),
            Self::Blank => pin.file().end(),
            Self::Damage { end } => end,
        }
    }
}

/// The part at the beginning of a pin, which is at the start of `range`. Damage ends with the range
/// at the latest, unless it is one record. Fails if the bytes cannot be read.
#[inline(always)]
pub(super) fn part_at(pin: &Pin, range: Range<u64>, crc: CrcCheck) -> Result<Part> {
    match parse_usual(pin.bytes(), range.start, crc) {
        Some(layout) if pin.is_intact(layout.size as usize) => Ok(Part::Record(layout)),
        _ => unusual_part_at(pin, range, crc),
    }
}

#[cold]
fn unusual_part_at(pin: &Pin, range: Range<u64>, crc: CrcCheck) -> Result<Part> {
    let parsed = parse(pin.bytes(), range.start, crc);
    check_pages(pin, &parsed)?;
    match parsed {
        Ok(Parsed::Record(layout)) => Ok(Part::Record(layout)),
        Ok(Parsed::Blank(_)) => Ok(Part::Blank),
        Err(_) => end_of_damage(pin, range).map(|end| Part::Damage { end }),
    }
}

/// The physical offset of the first intact record in a range, after the damage at its start.
pub(crate) fn record_after_damage(log: &MappedFileQueue, range: Range<u64>) -> Result<Option<u64>> {
    let mut at = range.start;
    loop {
        // Retention can remove files meanwhile.
        at = at.max(log.min_offset());
        let Some(pin) = log.pin(at).filter(|_| at < range.end) else { return Ok(None) };
        let rest = at..range.end.min(pin.end());
        let next = match part_at(&pin, rest.clone(), CrcCheck::Verify)? {
            Part::Record(_) if at > range.start => return Ok(Some(at)),
            Part::Blank if at + u64::from(pin.file().size_stored_at(at)) != pin.file().end() => {
                end_of_damage(&pin, rest)?
            }
            part => part.end(&pin, at),
        };
        log.passed_forwards(at..next);
        at = next;
    }
}

/// The next border after the damage at the beginning of a pin, which is at the start of `range`.
fn end_of_damage(pin: &Pin, range: Range<u64>) -> Result<u64> {
    let next_intact = || {
        // On a full tmpfs, a page after the range cannot be read if it was never written.
        let head = bytes_in(pin, range.clone());
        let own_bytes = least_size(head, range.start, pin.bytes().len()).unwrap_or(1);
        search(pin, range.start + own_bytes as u64..range.end)
    };
    let end = end_of_frame(pin, range.start).or_else(next_intact).unwrap_or(range.end);
    // The search has read zeros in place of a page that is lost.
    pin.check(usize::MAX).map(|()| end)
}

/// The end of the record at a physical offset, if at most its CRCs are wrong.
fn end_of_frame(pin: &Pin, at: u64) -> Option<u64> {
    match parse(pin.bytes_at(at), at, CrcCheck::Skip) {
        Ok(Parsed::Record(layout)) => Some(at + u64::from(layout.size)),
        Ok(Parsed::Blank(_)) | Err(_) => None,
    }
}

/// Finds the first intact record that begins in a range of a pin, and is in no frame.
fn search(pin: &Pin, range: Range<u64>) -> Option<u64> {
    let finder = Finder::new(MAGIC_PREFIX);
    let mut frame_end = 0;
    for chunk in chunks_of(range.clone()) {
        pin.file().unmap_pages(range.start..chunk.start);
        // Here are the magic numbers of the records that begin in the chunk.
        let magics_end = chunk.end + (at::MAGIC + MAGIC_PREFIX.len() - 1) as u64;
        let magics = bytes_in(pin, chunk.start + at::MAGIC as u64..magics_end);
        for start in finder.find_iter(magics).map(|index| chunk.start + index as u64) {
            if start < frame_end {
                continue;
            }
            let Some(end) = end_of_frame(pin, start) else { continue };
            if parse(pin.bytes_at(start), start, CrcCheck::Verify).is_ok() {
                return Some(start);
            }
            frame_end = end;
        }
    }
    None
}

/// The bytes that a pin has in a range of physical offsets.
fn bytes_in(pin: &Pin, range: Range<u64>) -> &[u8] {
    let bytes = pin.bytes_at(range.start);
    let length = usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX);
    bytes.get(..length).unwrap_or(bytes)
}

/// The error for the damage at the beginning of a pin.
pub(super) fn damage_of(pin: &Pin, at: u64) -> Error {
    match parse(pin.bytes(), at, CrcCheck::Verify) {
        Err(defect) => defect_at(pin, at, defect),
        Ok(_) => damage_at(pin.file(), at, "the record has changed while it was read"),
    }
}
