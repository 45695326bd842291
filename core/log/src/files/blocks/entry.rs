//! An entry of the block index, and its bytes.

use super::filter::{BloomFilter, FILTER_WORDS};
use crate::sys::crc;

pub(super) const ENTRY_BYTES: usize = 96;
/// The checksum follows these bytes.
const CHECKED_BYTES: usize = ENTRY_BYTES - size_of::<u32>();
/// Each checksum begins with it. So the entries of another format count as damaged.
const MAGIC: &[u8; 8] = b"CAIRNBI1";

/// Identifies a record, and with it all that is before it in its log file. The default stands for
/// the beginning of the file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Anchor {
    /// Where the record begins in its file.
    pub(crate) start: u32,
    pub(crate) end: u32,
    /// The CRC of its bytes without the body.
    pub(crate) crc: u32,
}

impl Anchor {
    fn to_bytes(self) -> [[u8; 4]; 3] {
        [self.start, self.end, self.crc].map(u32::to_be_bytes)
    }
}

/// What the records of a part of the log can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Summary {
    /// The lowest store time.
    pub(crate) oldest_ms: i64,
    /// The highest store time.
    pub(crate) newest_ms: i64,
    pub(crate) filter: BloomFilter,
}

impl Summary {
    pub(super) const NOTHING: Self =
        Self { oldest_ms: i64::MAX, newest_ms: i64::MIN, filter: BloomFilter::NOTHING };
    pub(super) const EVERYTHING: Self =
        Self { oldest_ms: i64::MIN, newest_ms: i64::MAX, filter: BloomFilter::EVERYTHING };

    pub(super) fn add_time(&mut self, time_ms: i64) {
        self.oldest_ms = self.oldest_ms.min(time_ms);
        self.newest_ms = self.newest_ms.max(time_ms);
    }

    pub(super) fn join(&mut self, other: &Self) {
        self.add_time(other.oldest_ms);
        self.add_time(other.newest_ms);
        self.filter.join(&other.filter);
    }
}

/// Describes the log from the anchor of the entry before it to the end of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) anchor: Anchor,
    pub(crate) summary: Summary,
}

impl Entry {
    pub(super) fn encode(&self, previous: Anchor, bytes: &mut Vec<u8>) {
        let start = bytes.len();
        let Summary { oldest_ms, newest_ms, filter } = self.summary;
        bytes.extend_from_slice(&oldest_ms.to_be_bytes());
        bytes.extend_from_slice(&newest_ms.to_be_bytes());
        bytes.extend_from_slice(filter.0.map(u64::to_be_bytes).as_flattened());
        bytes.extend_from_slice(self.anchor.to_bytes().as_flattened());
        let checksum = checksum(previous, &bytes[start..]);
        bytes.extend_from_slice(&checksum.to_be_bytes());
    }

    /// `None` if the entry is damaged, or was written after another anchor.
    pub(super) fn decode(bytes: &[u8; ENTRY_BYTES], previous: Anchor) -> Option<Self> {
        let (longs, shorts) = bytes.split_at((2 + FILTER_WORDS) * size_of::<u64>());
        let longs: [[u8; 8]; 2 + FILTER_WORDS] = longs.as_chunks().0.try_into().ok()?;
        let shorts: [[u8; 4]; 4] = shorts.as_chunks().0.try_into().ok()?;
        let [oldest, newest, words @ ..] = longs.map(u64::from_be_bytes);
        let [start, end, crc, stored] = shorts.map(u32::from_be_bytes);
        let summary = Summary {
            oldest_ms: oldest.cast_signed(),
            newest_ms: newest.cast_signed(),
            filter: BloomFilter(words),
        };
        ((previous.end..end).contains(&start)
            && stored == checksum(previous, &bytes[..CHECKED_BYTES]))
        .then_some(Self { anchor: Anchor { start, end, crc }, summary })
    }
}

fn checksum(previous: Anchor, checked: &[u8]) -> u32 {
    let mut sum = crc::Pieces::new();
    sum.put(MAGIC);
    sum.put(previous.to_bytes().as_flattened());
    sum.put(checked);
    sum.sum()
}
