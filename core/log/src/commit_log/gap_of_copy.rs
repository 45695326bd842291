//! Tells damage from a gap that comes from copying a log file while records were appended.
//!
//! The program that made the copy read pages that ended with free space. When it read the next
//! page, the writer had filled all of them. So the gap begins inside a page, with a record that has
//! no size yet, and has zeros that end with a page. After that comes the end of another record.
//!
//! A disk loses whole sectors. So if the record begins with a sector, the same bytes can be damage
//! in the copy of a killed store.

use std::ops::Range;

use super::last_shutdown::PROPERTIES_LENGTH_BYTES;
use super::used::used_range;
use crate::checkpoint::Notes;
use crate::files::codec::SECTOR_BYTES;
use crate::files::mapped::MappedFileQueue;

/// The size of a page. Programs that copy files read whole pages.
const PAGE_BYTES: usize = 4096;
/// The size of the field with the size of a record.
const SIZE_BYTES: usize = 4;
/// A record has fewer zeros in a row, except in its body.
const ZERO_RUN_BYTES: usize = 32;
/// A program lists the files before it copies them. Then only the newest two can still grow.
const GROWING_FILES: u64 = 2;

/// Whether the bytes between a record and the next good one look like such a gap.
pub(super) fn is_gap_of_copy(log: &MappedFileQueue, gap: Range<u64>) -> bool {
    let Some(pin) = log.pin(gap.start).and_then(|pin| pin.before(gap.end)) else { return false };
    let files_end = log.last().map_or(0, |last| last.end());
    let within = usize::try_from(gap.start - pin.file().start()).unwrap_or(0);
    files_end - pin.file().start() <= GROWING_FILES * log.file_size_bytes()
        && has_zeros_of_gap(pin.bytes(), within.next_multiple_of(PAGE_BYTES) - within)
}

/// Whether lost sectors explain such a gap at `start` just as well. The log was `durable` up to a
/// physical offset after it.
pub(super) fn may_be_lost_sectors(
    log: &MappedFileQueue,
    start: u64,
    durable: u64,
    notes: Option<Notes>,
) -> bool {
    // The record before can end with zeros.
    let within_sector = start % log.file_size_bytes() % SECTOR_BYTES as u64;
    within_sector <= PROPERTIES_LENGTH_BYTES as u64 && !lacks_durable_end(log, durable, notes)
}

/// Whether a copied log ends before its checkpoint says. Then its store was running.
fn lacks_durable_end(log: &MappedFileQueue, durable: u64, notes: Option<Notes>) -> bool {
    // A record without properties ends with zeros, and so does a full file.
    let last_used = durable.saturating_sub(PROPERTIES_LENGTH_BYTES as u64 + 1);
    !durable.is_multiple_of(log.file_size_bytes())
        && matches!(used_range(log, last_used, notes), Ok(None))
}

/// The first page of the gap ends at the index `page_end`.
fn has_zeros_of_gap(gap: &[u8], page_end: usize) -> bool {
    let is_zero = |part| gap.get(part).is_some_and(|it: &[u8]| it.iter().all(|byte| *byte == 0));
    if page_end == 0 || !is_zero(0..SIZE_BYTES.min(page_end)) {
        return false;
    }
    let mut page_ends = (page_end..=gap.len()).step_by(PAGE_BYTES);
    let free_end = page_ends.find(|end| is_zero(end.saturating_sub(ZERO_RUN_BYTES)..*end));
    let Some(after) = free_end.and_then(|end| gap.get(end..)) else { return false };
    let zeros = after.iter().take_while(|byte| **byte == 0).count();
    zeros % PAGE_BYTES < ZERO_RUN_BYTES || after.get(zeros..).is_some_and(is_what_follows_a_body)
}

/// Whether these are a topic and properties, each after its length.
fn is_what_follows_a_body(bytes: &[u8]) -> bool {
    let after_topic = bytes.split_first().and_then(|(length, it)| it.get(usize::from(*length)..));
    after_topic
        .and_then(<[u8]>::split_first_chunk)
        .is_some_and(|(length, it)| usize::from(u16::from_be_bytes(*length)) == it.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_zeros_that_end_with_a_page_are_a_gap() {
        let is_gap = |parts: &[&[u8]]| has_zeros_of_gap(&parts.concat(), 500);
        assert!(is_gap(&[&[0; 500], &[7; 90]]));
        assert!(is_gap(&[&[0; 500 + 2 * PAGE_BYTES]]), "a record begins with the next page");
        assert!(is_gap(&[&[0; 4], &[7; 96], &[0; 400], &[7; 90]]), "a record was being written");
        assert!(
            is_gap(&[&[0; 900], b"\x01t\x00\x02ab"]),
            "the next page begins in a body of zeros"
        );
        assert!(!is_gap(&[&[0; 8], &[7; 900]]));
        assert!(!is_gap(&[&[0; 300]]));
        assert!(!is_gap(&[&[0; 900], &[7; 90]]));
        assert!(!is_gap(&[&[7; 100], &[0; 400], &[7; 90]]));
    }
}
