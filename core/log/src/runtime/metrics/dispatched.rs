//! How far the queues and the key index are written, as one word of the file `metrics`.
//!
//! The word can be damaged, or left from an earlier writer, and has no room for a checksum of its
//! own. So a reader uses it only if it agrees with the log, or with the key index.

use crate::sys::crc;

/// The low bits have the physical offset, and the others the tag of the key index.
const OFFSET_BITS: u32 = 48;
const MAX_OFFSET: u64 = (1 << OFFSET_BITS) - 1;

/// The position of a dispatcher, as other processes see it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Dispatched(pub(super) u64);

impl Dispatched {
    /// The queues have all records before `offset`. If the index files have all their keys,
    /// `index_end` is the physical offset of the last record in these files, or 0.
    pub fn new(offset: u64, index_end: Option<u64>) -> Self {
        let tag = index_end.map_or(0, |index_end| tag_of(offset, index_end));
        Self(if offset <= MAX_OFFSET { tag << OFFSET_BITS | offset } else { 0 })
    }

    /// Whether the queues have exactly the records before this end of the log.
    pub(crate) fn is_at(self, log_end: u64) -> bool {
        self.offset() == log_end
    }

    /// The physical offset before which all keys are in index files that end at `index_end`. `None`
    /// if the writer has other files, or keys in memory.
    pub fn indexed_to(self, index_end: u64) -> Option<u64> {
        (self.0 >> OFFSET_BITS == tag_of(self.offset(), index_end)).then_some(self.offset())
    }

    /// The physical offset before which the queues have all records, if the word is intact.
    #[must_use]
    pub fn offset(self) -> u64 {
        self.0 & MAX_OFFSET
    }
}

/// A hash that is never 0.
fn tag_of(offset: u64, index_end: u64) -> u64 {
    let sum = crc::sum([offset, index_end].map(u64::to_be_bytes).as_flattened());
    u64::from(sum) % (u64::MAX >> OFFSET_BITS) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_count_only_with_the_index_of_the_writer() {
        let shown = Dispatched::new(5000, Some(4000));
        assert!(shown.is_at(5000) && !shown.is_at(5001));
        assert_eq!([shown.indexed_to(4000), shown.indexed_to(3000)], [Some(5000), None]);
        assert_eq!(Dispatched::new(5000, None).indexed_to(0), None);
        assert!((0..64).all(|bit| Dispatched(shown.0 ^ 1 << bit).indexed_to(4000).is_none()));
    }

    #[test]
    fn an_offset_that_is_too_large_is_not_shown() {
        let shown = Dispatched::new(MAX_OFFSET + 5001, Some(0));
        assert!(!shown.is_at(5000) && shown.indexed_to(0).is_none());
    }
}
