//! Finds the parts of the log whose keys the index lacks.

use std::ops::Range;

use cairnlog_log::internals::{Notes, Records, WalkStart, find_at};

use super::read_ahead::index_keys;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::index::Index;
use crate::runtime::error::Result;

/// The position from which the log must be added to the index. If the index has all keys up to
/// those of the record at `checkpointed`, this is the position of the queues. Otherwise it is that
/// of the last record with a key in the index.
///
/// `checkpointed` comes from the checkpoint: the last record that had a key in the index.
pub(crate) fn index_start(
    index: &Index,
    log: &MappedFileQueue,
    checkpointed: u64,
    queues: WalkStart,
) -> Result<u64> {
    let end = index.end_offset();
    let lacks = match end {
        Some(end) if end > checkpointed => false,
        // The checkpoint has 0 also for an index without keys. If the record at 0 has keys, they
        // were in an index file that is missing.
        None if checkpointed == 0 => keys_at(log, 0) > 0,
        Some(end) if end == checkpointed => {
            keys_at(log, checkpointed) > index.keys_at_borders(checkpointed)?
        }
        _ => true,
    };
    let from = end.unwrap_or(0).clamp(log.min_offset(), queues.position);
    Ok(if lacks { from } else { queues.position })
}

/// The parts of the log before the end of the index whose keys were in files that are gone. Each
/// begins at the first record that lacks a key.
///
/// If the index has the files that the checkpoint says, it is complete up to the dispatched offset.
/// Otherwise the log decides, because retention and RocketMQ remove files, too.
pub(crate) fn lost_keys(
    index: &Index,
    log: &MappedFileQueue,
    notes: Option<Notes>,
) -> Result<Vec<Range<u64>>> {
    let notes = notes.filter(|notes| notes.index_files.is_some());
    let matching =
        notes.filter(|it| it.index_files.is_some_and(|files| index.has_files(files, it.index_end)));
    let complete_to = matching.map_or(0, |notes| notes.dispatched_offset).max(log.min_offset());
    let mut lost = Vec::new();
    for gap in index.gaps(notes.is_some()) {
        let first = first_without_keys(index, log, gap.start.max(complete_to)..gap.end)?;
        lost.extend(first.map(|first| first..gap.end));
    }
    Ok(lost)
}

/// The first record in a gap of the index that has more keys than the index has of it. A damaged
/// record proves nothing.
pub(crate) fn first_without_keys(
    index: &Index,
    log: &MappedFileQueue,
    gap: Range<u64>,
) -> Result<Option<u64>> {
    let mut records = Records::new(log, gap, CrcCheck::Verify);
    let mut keys = Vec::new();
    while let Some(message) = records.next_intact()? {
        let offset = message.physical_offset().get();
        keys.clear();
        index_keys(&message.record(), &mut keys);
        if !keys.is_empty() && keys.len() > index.keys_at_borders(offset)? {
            return Ok(Some(offset));
        }
    }
    Ok(None)
}

/// The number of keys that the record at `offset` has in an index. 0 if there is no such record.
fn keys_at(log: &MappedFileQueue, offset: u64) -> usize {
    if offset < log.min_offset() {
        return 0;
    }
    let mut keys = Vec::new();
    if let Some(message) = find_at(log, offset) {
        index_keys(&message.record(), &mut keys);
    }
    keys.len()
}
