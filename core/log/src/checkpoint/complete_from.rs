//! The checkpoint's note on the records that queues and key index lack, although their files are
//! whole. Scans do not jump through these files before the last such record. Most stores have none.

use crate::files::codec::read_i64;

const MAGIC: &[u8; 8] = b"CAIRNCPL";
/// Two physical offsets, and a checksum.
pub(super) const COMPLETE_FROM_BYTES: usize = 20;

/// The borders from which queues and key index have each record that was dispatched.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CompleteFrom {
    /// An earlier record can be damaged, or repeat a queue offset.
    pub queues: u64,
    /// An earlier record can be damaged, or be older than an index of RocketMQ.
    pub index: u64,
}

impl CompleteFrom {
    /// The checksum also covers `dispatched_offset`, because that is in another sector. So the note
    /// is void if a power failure has left only one of the two.
    pub(super) fn encode(self, dispatched_offset: u64) -> Vec<u8> {
        let borders = [self.queues, self.index].map(u64::to_be_bytes).concat();
        let covered = [&MAGIC[..], &dispatched_offset.to_be_bytes(), &borders].concat();
        [&borders[..], &crc32fast::hash(&covered).to_be_bytes()].concat()
    }

    pub(super) fn decode(block: &[u8], dispatched_offset: u64) -> Option<Self> {
        let field = |at: usize| read_i64(block, at).map(i64::cast_unsigned);
        let note = Self { queues: field(0)?, index: field(8)? };
        block.starts_with(&note.encode(dispatched_offset)).then_some(note)
    }
}
