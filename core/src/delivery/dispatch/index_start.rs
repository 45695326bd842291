//! Finds the part of the log whose keys the index lacks.

use super::read_ahead::index_keys;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::index::Index;
use crate::log::commit_log::find_at;
use crate::log::commit_log::walk_files::WalkStart;
use crate::runtime::error::Result;

/// The position from which the log must be added to the index. If the index has all keys up to
/// those of the record at `noted`, this is the position of the queues. Otherwise it is that of the
/// last record with a key in the index.
///
/// `noted` comes from the checkpoint: the last record that had a key in the index.
pub(crate) fn index_start(
    index: &Index,
    log: &MappedFileQueue,
    noted: u64,
    queues: WalkStart,
) -> Result<u64> {
    let end = index.end_offset();
    let lacks = match end {
        Some(end) if end > noted => false,
        // The checkpoint has 0 also for an index without keys. If the record at 0 has keys, they
        // were in an index file that is missing.
        None if noted == 0 => keys_at(log, 0) > 0,
        Some(end) if end == noted => keys_at(log, noted) > index.keys_of_last()? as usize,
        _ => true,
    };
    let from = end.unwrap_or(0).clamp(log.min_offset(), queues.position);
    Ok(if lacks { from } else { queues.position })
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
