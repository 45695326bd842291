//! The block with the notes of retention, and flags. Versions before 0.5.0 write zeros there.

use crate::files::codec::read_i64;
use crate::files::mapped::RemovedEnds;

const MAGIC: &[u8; 8] = b"CAIRNRET";
/// Two offsets, the flags, and a checksum.
pub(super) const RETENTION_BYTES: usize = 24;
const IS_LOG_ALONE: u8 = 2;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RetentionNote {
    pub(crate) removed_ends: RemovedEnds,
    /// Whether the store had only its log at an opening without queues, and none had queues since.
    pub is_log_alone: bool,
}

fn checksum(fields: &[u8]) -> [u8; 4] {
    crc32fast::hash(&[&MAGIC[..], fields].concat()).to_be_bytes()
}

impl RetentionNote {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut block = self.removed_ends.0.map(u64::to_be_bytes).concat();
        block.extend(u32::from(u8::from(self.is_log_alone) * IS_LOG_ALONE).to_be_bytes());
        block.extend(checksum(&block));
        block
    }

    pub(super) fn decode(block: &[u8]) -> Option<Self> {
        let ends = [read_i64(block, 0)?, read_i64(block, 8)?].map(i64::cast_unsigned);
        let (fields, stored) = block.get(..RETENTION_BYTES)?.split_last_chunk()?;
        let is_log_alone = fields.last()? & IS_LOG_ALONE != 0;
        (checksum(fields) == *stored)
            .then_some(Self { removed_ends: RemovedEnds(ends), is_log_alone })
    }
}
