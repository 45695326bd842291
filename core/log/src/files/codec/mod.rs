//! The byte layouts of records and their parts, as pure functions over slices. They use no files,
//! clocks or locks.
//!
//! All integers are big-endian. `docs/internals/formats.md` shows the layouts.

pub mod atomic_batch;
pub mod batch;
pub mod batch_encoder;
pub mod batch_place;
pub(crate) mod compression;
#[cfg(feature = "compression")]
mod compressors;
pub(crate) mod content;
pub mod inherited;
pub mod kept;
pub mod light_queue;
mod origin;
pub mod pack;
pub mod plain;
pub mod pop;
pub mod properties;
mod queue_kind;
pub mod record;
mod record_view;
pub mod reserved;
mod tagging;
pub(crate) mod unpack;

pub use content::content_of;
pub use properties::PropertyIter;
pub use queue_kind::BATCH_UNIT_BYTES;
pub use queue_kind::QueueKind;
pub(crate) use queue_kind::UNIT_BYTES;
pub use queue_kind::{MAX_BATCH_MESSAGES, MAX_INDEX};
pub use record_view::{CopiedRecord, RecordView};
pub use tagging::Tagging;

/// Receives encoded bytes in order. The log's writer is a sink, and so is `Vec`.
pub trait ByteSink {
    /// Takes the size of a record or blank, which is its first four bytes. The log's writer stores
    /// it last, because a record exists for readers as soon as its size is there.
    #[inline]
    fn put_size(&mut self, size: [u8; 4]) {
        self.put(&size);
    }

    fn put(&mut self, bytes: &[u8]);

    /// Takes the next `N` bytes, which `fill` writes. The log's writer passes the destination
    /// itself to `fill`, which saves a copy.
    #[inline]
    fn put_filled<const N: usize>(&mut self, fill: impl FnOnce(&mut [u8; N])) {
        let mut bytes = [0; N];
        fill(&mut bytes);
        self.put(&bytes);
    }

    /// The same for any number of bytes. If `fill` returns `None`, they are not taken.
    fn put_with(&mut self, length: usize, fill: impl FnOnce(&mut [u8]) -> Option<()>) {
        let mut bytes = vec![0; length];
        if fill(&mut bytes).is_some() {
            self.put(&bytes);
        }
    }
}

impl ByteSink for Vec<u8> {
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// The big-endian i32 at `at`. `None` if the slice is too short.
#[inline]
pub fn read_i32(bytes: &[u8], at: usize) -> Option<i32> {
    let field = bytes.get(at..at.checked_add(4)?)?;
    field.try_into().ok().map(i32::from_be_bytes)
}

/// The big-endian i64 at `at`. `None` if the slice is too short.
#[inline]
pub fn read_i64(bytes: &[u8], at: usize) -> Option<i64> {
    let field = bytes.get(at..at.checked_add(8)?)?;
    field.try_into().ok().map(i64::from_be_bytes)
}

/// The big-endian i16 at `at`. `None` if the slice is too short.
pub fn read_i16(bytes: &[u8], at: usize) -> Option<i16> {
    let field = bytes.get(at..at.checked_add(2)?)?;
    field.try_into().ok().map(i16::from_be_bytes)
}

/// Java's `String.hashCode`, over UTF-16 code units and with wrapping arithmetic. RocketMQ uses it
/// for tag codes and key hashes.
pub fn java_hash(text: &str) -> i32 {
    continue_java_hash(0, text.as_bytes())
}

/// Continues a [`java_hash`] with more text. Bytes that are no UTF-8 count as U+FFFD.
pub fn continue_java_hash(hash: i32, text: &[u8]) -> i32 {
    let add = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(i32::from(unit));
    if text.is_ascii() {
        return text.iter().map(|byte| u16::from(*byte)).fold(hash, add);
    }
    String::from_utf8_lossy(text).encode_utf16().fold(hash, add)
}

/// The 64-bit FNV-1a hash (Fowler, Noll and Vo), which is the same on every machine.
pub fn fnv_1a(parts: &[&[u8]]) -> u64 {
    parts.iter().copied().flatten().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Whether the name of a topic or group has only letters, digits, `%`, `-`, `_` and `|`.
#[inline]
pub fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| LEGAL_IN_NAME[usize::from(byte)])
}

/// A table, because every append by name checks each byte of its topic.
static LEGAL_IN_NAME: [bool; 256] = {
    let mut legal = [false; 256];
    let mut byte = 0;
    while byte < legal.len() {
        let character = byte as u8;
        legal[byte] =
            character.is_ascii_alphanumeric() || matches!(character, b'%' | b'-' | b'_' | b'|');
        byte += 1;
    }
    legal
};

/// A device loses at least so many bytes, from a multiple of this on.
pub(crate) const SECTOR_BYTES: usize = 512;

#[cfg(test)]
mod tests {
    use super::{continue_java_hash, java_hash};

    #[test]
    fn hashes_are_java_s() {
        assert_eq!(java_hash("TagA"), 2_598_919);
        assert_eq!(java_hash("polygenelubricants"), i32::MIN);
        assert_eq!(java_hash("TopicTest#k1"), 2_746_024);
        // A code point outside the basic plane has two UTF-16 units.
        assert_eq!(java_hash("\u{1F680}"), 0xD83D * 31 + 0xDE80);
        assert_eq!(continue_java_hash(java_hash("a"), b"b\xFF"), java_hash("ab\u{FFFD}"));
    }
}
