//! Compares the log of a slave with what its master sends.

use std::ops::Range;

use super::incoming::{Piece, for_each_record};
use crate::files::codec::RecordView;
use crate::files::codec::record::{CrcCheck, Parsed, parse};
use crate::files::mapped::MappedFileQueue;

/// The physical offset of the first record in a piece of the master's log that is not the same in
/// this log.
pub(super) fn first_difference(
    log: &MappedFileQueue,
    range: &Range<u64>,
    piece: &Piece<'_>,
) -> Option<u64> {
    let pin = log.pin(range.start);
    let ours = pin.as_ref().map(|pin| pin.bytes()).unwrap_or_default();
    match piece {
        Piece::Records(theirs) if ours.starts_with(theirs) => None,
        Piece::Records(theirs) => {
            let mut first = None;
            for_each_record(theirs, range.start, |record| {
                let at = record.physical_offset().get();
                let ours = usize::try_from(at - range.start).ok().and_then(|at| ours.get(at..));
                if !ours.is_some_and(|ours| ours.starts_with(record.bytes())) {
                    first = first.or(Some(at));
                }
            });
            first.or(Some(range.start))
        }
        Piece::Blank(theirs) => {
            let rest = ours.strip_prefix(&**theirs);
            let same = ours.len() as u64 == range.end - range.start
                && rest.is_some_and(|rest| rest.iter().all(|byte| *byte == 0));
            (!same).then_some(range.start)
        }
    }
}

/// Describes the record at the beginning of `bytes`, for an error message.
pub(super) fn describe(bytes: &[u8], at: u64) -> String {
    match parse(bytes, at, CrcCheck::Skip) {
        Ok(Parsed::Record(layout)) => {
            let record = RecordView::new(bytes, layout);
            format!(
                "message {} of {}/{}, stored at {} ms",
                record.queue_offset(),
                record.topic(),
                record.queue_id(),
                record.store_timestamp_ms()
            )
        }
        Ok(Parsed::Blank(_)) => "the end of a file".to_owned(),
        Err(_) => "no record".to_owned(),
    }
}
