//! Units for the messages whose records were too damaged to be read when their queue was built.
//!
//! Such a unit points into the damage. So a read fails there, as it does if the queue is older than
//! the damage. Fillers would let it skip the message without an error.

use std::ops::Range;

use super::unit::{PLACEHOLDER_BYTES, Unit};
use crate::files::codec::{MAX_BATCH_MESSAGES, QueueKind};

/// The size of the smallest message, which is an empty item of a batch.
const MIN_MESSAGE_BYTES: u64 = 22;
/// Not the hash of any tag, so that a filter needs the record, too.
const UNKNOWN_TAG: i64 = i32::MIN as i64 - 1;

/// The parts of the log in which recovery has found no topics and queue offsets.
#[derive(Debug, Default)]
pub(crate) struct UnreadableParts {
    /// In the order of the log.
    pub(crate) parts: Vec<Range<u64>>,
    /// Whether retention has removed nothing, so that each queue begins at 0.
    pub(crate) has_whole_log: bool,
}

impl UnreadableParts {
    /// The first part that ends after a physical offset.
    pub(crate) fn next_after(&self, physical_offset: u64) -> Option<&Range<u64>> {
        self.parts.get(self.parts.partition_point(|part| part.end <= physical_offset))
    }

    /// The units for the indexes that a queue lacks, whose messages are in the range `between` of
    /// the log. None if no damage there can have hidden so many.
    pub(super) fn units(
        &self,
        kind: QueueKind,
        lacked: Range<u64>,
        between: Range<u64>,
    ) -> Vec<Unit> {
        let parts = self.parts.iter().filter(|part| between.contains(&part.start));
        let room = parts.clone().map(|part| part.end - part.start).sum::<u64>() / MIN_MESSAGE_BYTES;
        let is_hidden =
            (lacked.start > 0 || self.has_whole_log) && lacked.end - lacked.start <= room;
        let Some(part) = parts.clone().next_back().filter(|_| is_hidden) else { return Vec::new() };
        let most = if kind == QueueKind::Simple { 1 } else { MAX_BATCH_MESSAGES };
        let unit = |(index, physical_offset): (u64, u64)| Unit {
            index,
            messages: u32::try_from(lacked.end - index).map_or(most, |left| left.min(most)),
            physical_offset: physical_offset.min(part.end - 1),
            size_bytes: PLACEHOLDER_BYTES,
            tags_code: UNKNOWN_TAG,
            store_timestamp_ms: None,
        };
        lacked.clone().step_by(most as usize).zip(part.start..).map(unit).collect()
    }
}
