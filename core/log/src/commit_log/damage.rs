//! Tells a damaged record from a physical offset at which no record begins.

use super::message_view::MessageView;
use super::walk::{check_pages, defect_at, find_at, find_record};
use crate::files::codec::record::{CrcCheck, parse};
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::Result;

/// How far the first search for an earlier record goes back, in bytes.
const FIRST_DISTANCE_BYTES: u64 = 1 << 10;

/// The last good record that begins before a physical offset, in the file of the byte before it.
pub fn record_before(queue: &MappedFileQueue, offset: u64) -> Option<MessageView> {
    let start = queue.find(offset.checked_sub(1)?)?.start();
    let mut distance = FIRST_DISTANCE_BYTES;
    loop {
        let from = offset.saturating_sub(distance).max(start);
        let first_from = |at| find_at(queue, find_record(queue, at..offset)?);
        let next = |message: &MessageView| first_from(message.end_offset().get());
        let last = std::iter::successors(first_from(from), next).last();
        if last.is_some() || from == start {
            return last;
        }
        distance *= 8;
    }
}

/// Fails if a physical offset is in a damaged part of the log. Succeeds if it is in a good record
/// or in a blank, or outside the readable log.
#[cold]
pub fn check_undamaged_at(queue: &MappedFileQueue, offset: u64) -> Result<()> {
    let Some(start) = queue.pin(offset).map(|pin| pin.file().start()) else { return Ok(()) };
    let good_end = record_before(queue, offset).map_or(0, |it| it.end_offset().get()).max(start);
    if good_end > offset {
        return Ok(());
    }
    let Some(pin) = queue.pin(good_end) else { return Ok(()) };
    let parsed = parse(pin.bytes(), good_end, CrcCheck::Verify);
    check_pages(&pin, &parsed)?;
    parsed.map(drop).map_err(|defect| defect_at(&pin, good_end, defect))
}
