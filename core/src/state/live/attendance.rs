//! The blocks that tell readers which filters of a group have a consumer. They belong to no
//! position, because a topic can have consumers before it has a queue.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use super::{CONTENT_AT, KIND_AT, LivePositions, MAX_BYTES, SUFFIX, block_indexes};
use crate::files::config::file::beside;
use crate::sys::disk::{Disk, IfExists};

const ATTENDANCE: u64 = 8;
/// A hash of group, topic and filter.
const NAME_AT: usize = CONTENT_AT;
const HAS_CONSUMER_AT: usize = NAME_AT + 1;
const LENGTH: usize = HAS_CONSUMER_AT + 1;

impl LivePositions {
    pub(in crate::state) fn store_attendance(&self, name: u64, has_consumer: bool) {
        let mut table = self.table.lock();
        if let Some((block_index, words)) = table.attendance.get(&name).zip(table.words.as_ref()) {
            words.store(block_index + HAS_CONSUMER_AT, has_consumer.into());
        } else if let Some(block) = table.reserve(LENGTH) {
            block.set(KIND_AT, ATTENDANCE);
            block.set(NAME_AT, name);
            block.set(HAS_CONSUMER_AT, has_consumer.into());
            block.set(0, LENGTH as u64);
            table.attendance.insert(name, block.block_index);
        }
    }
}

/// Whether each filter has a consumer, by its name. `path` is that of the state file.
pub(in crate::state) fn read_attendance(
    disk: &dyn Disk,
    path: &Path,
) -> io::Result<HashMap<u64, bool>> {
    let bytes = disk.read_whole(&beside(path, SUFFIX), MAX_BYTES).if_exists()?.unwrap_or_default();
    let (words, _) = bytes.as_chunks::<8>();
    let word = |at: usize| words.get(at).map_or(0, |word| u64::from_ne_bytes(*word));
    let is_own = |at: &usize| word(*at) == LENGTH as u64 && word(at + KIND_AT) == ATTENDANCE;
    let own = block_indexes(&word).filter(is_own);
    Ok(own.map(|at| (word(at + NAME_AT), word(at + HAS_CONSUMER_AT) != 0)).collect())
}
