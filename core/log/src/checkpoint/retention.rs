//! The block with the notes of retention. Versions before 0.5.0 write zeros there.

use crate::files::codec::read_i64;
use crate::files::mapped::RemovedEnds;

const MAGIC: &[u8; 8] = b"CAIRNRET";
/// Two offsets, a flag, and a checksum.
pub(super) const RETENTION_BYTES: usize = 24;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RetentionNote {
    pub(crate) removed_ends: RemovedEnds,
    /// Whether the store was ever opened with automatic retention under the rule `jobs`.
    pub has_deleted_finished: bool,
}

impl RetentionNote {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut block = self.removed_ends.0.map(u64::to_be_bytes).concat();
        block.extend(u32::from(self.has_deleted_finished).to_be_bytes());
        block.extend(crc32fast::hash(&[&MAGIC[..], &block].concat()).to_be_bytes());
        block
    }

    pub(super) fn decode(block: &[u8]) -> Option<Self> {
        let ends = [read_i64(block, 0)?, read_i64(block, 8)?].map(i64::cast_unsigned);
        let has_deleted_finished = *block.get(19)? == 1;
        let note = Self { removed_ends: RemovedEnds(ends), has_deleted_finished };
        block.starts_with(&note.encode()).then_some(note)
    }
}
