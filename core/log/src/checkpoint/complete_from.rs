//! The checkpoint's note on the records that queues and key index cannot have: damaged ones, those
//! whose queue offset was given twice, and those that RocketMQ has not indexed. Scans do not jump
//! through these files before the last such record. Most stores have none, and no such note.

use crate::files::codec::read_i64;

const MAGIC: &[u8; 8] = b"CAIRNCPL";
/// A physical offset, and a checksum.
pub(super) const COMPLETE_FROM_BYTES: usize = 12;

pub(super) fn encode(offset: u64) -> Vec<u8> {
    let number = offset.to_be_bytes();
    let crc = crc32fast::hash(&[&MAGIC[..], &number].concat());
    [&number[..], &crc.to_be_bytes()].concat()
}

pub(super) fn decode(block: &[u8]) -> Option<u64> {
    read_i64(block, 0).map(i64::cast_unsigned).filter(|offset| block.starts_with(&encode(*offset)))
}
