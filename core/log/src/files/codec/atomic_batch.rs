//! The two signs in the log that make a batch of records atomic.
//!
//! - **The pending magic** is for a kill, and for readers in other processes. The first record has
//!   it until the last record is written. Then one byte turns it into the right magic.
//! - **The batch mark** is for a power failure and for slaves, which
//!   can get any part of a write. Each record but the last has it for ever, and it says that
//!   another record of its batch follows.

use super::record::{MAGIC_V1, MAGIC_V2};

/// The length of a record's size and magic.
pub(crate) const SIZE_AND_MAGIC_BYTES: usize = 8;
/// The position of the byte that makes the magic pending. It is the last byte of the magic.
pub const PENDING_AT: usize = SIZE_AND_MAGIC_BYTES - 1;
/// The value of that byte. It differs in many bits from that of both right magics.
pub const PENDING_BYTE: u8 = 0x5C;
/// The magic of a record that begins a write which is not complete.
pub(crate) const MAGIC_PENDING: u32 = MAGIC_V1 & !0xFF | PENDING_BYTE as u32;

/// The size and the magic of the record at the beginning of `bytes`, with the magic pending, and
/// the byte that completes it. `None` if no record begins there.
pub fn pending_head(bytes: &[u8]) -> Option<([u8; SIZE_AND_MAGIC_BYTES], u8)> {
    let mut head: [u8; SIZE_AND_MAGIC_BYTES] = *bytes.first_chunk()?;
    let magic = u32::from_be_bytes(*head.last_chunk()?);
    let last = std::mem::replace(&mut head[PENDING_AT], PENDING_BYTE);
    [MAGIC_V1, MAGIC_V2].contains(&magic).then_some((head, last))
}
