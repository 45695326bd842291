//! The block with the notes of retention, and flags. Versions before 0.5.0 write zeros there.

use crate::files::codec::read_i64;
use crate::files::mapped::RemovedEnds;

const MAGIC: &[u8; 8] = b"CAIRNRET";
/// Two offsets, the flags, and a checksum.
pub(super) const RETENTION_BYTES: usize = 24;
const HAS_DELETED_FINISHED: u8 = 1;
const IS_LOG_ALONE: u8 = 2;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RetentionNote {
    pub(crate) removed_ends: RemovedEnds,
    /// Whether the store was ever opened with automatic retention under the rule `jobs`.
    pub has_deleted_finished: bool,
    /// Whether the store had only its log at an opening without queues, and none had queues since.
    pub is_log_alone: bool,
}

impl RetentionNote {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut block = self.removed_ends.0.map(u64::to_be_bytes).concat();
        let flags = (u8::from(self.has_deleted_finished) * HAS_DELETED_FINISHED)
            | (u8::from(self.is_log_alone) * IS_LOG_ALONE);
        block.extend(u32::from(flags).to_be_bytes());
        block.extend(crc32fast::hash(&[&MAGIC[..], &block].concat()).to_be_bytes());
        block
    }

    pub(super) fn decode(block: &[u8]) -> Option<Self> {
        let ends = [read_i64(block, 0)?, read_i64(block, 8)?].map(i64::cast_unsigned);
        let flags = *block.get(19)?;
        let note = Self {
            removed_ends: RemovedEnds(ends),
            has_deleted_finished: flags & HAS_DELETED_FINISHED != 0,
            is_log_alone: flags & IS_LOG_ALONE != 0,
        };
        block.starts_with(&note.encode()).then_some(note)
    }
}
