//! Proves that the acknowledgements of a position hold, although its pages come from the disk.
//!
//! An ordinary unmount writes all pages, but a power failure writes any of them. An acknowledgement
//! can then rely on a record that is lost, such as the retry of its job. So each one also stores a
//! *seal*: the end of the log, plus a checksum of the offset and the rings of its position. If
//! these words are from different times, the seal minus their checksum is far beyond any log.
//!
//! The seal is stored before and after each word, in two places. So one of them fits after a kill.

use std::fmt;

use super::{Block, IS_POSITION, LivePosition};

/// The last words of a position: the two seals, and the checksum alone.
pub(super) const SEAL_WORDS: usize = 3;
const CHECKSUM_AT: usize = 2;

/// Reads the end of the log.
pub(crate) struct LogEnd(Box<dyn Fn() -> u64 + Send + Sync>);

impl LogEnd {
    pub(crate) fn new(read: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self(Box::new(read))
    }
}

impl fmt::Debug for LogEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogEnd")
    }
}

/// What a word with this index in the file adds to the checksum. Zero adds nothing.
#[inline]
fn share_of(index: usize, word: u64) -> u64 {
    let factor = (2 * index as u64 + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let product = word.wrapping_mul(factor);
    (product ^ product >> 32).wrapping_mul(0xBF58_476D_1CE4_E5B9)
}

impl LivePosition {
    /// Where the seal begins in the position.
    #[inline]
    pub(super) fn seal_at(&self) -> usize {
        ((self.position.get(0) & !IS_POSITION) as usize).saturating_sub(SEAL_WORDS)
    }

    /// Stores the offset, or a word of a ring.
    #[inline]
    pub(super) fn set_sealed(&self, block: &Block, at: usize, word: u64) {
        let index = block.block_index + at;
        let change = share_of(index, word).wrapping_sub(share_of(index, block.get(at)));
        let seal_at = self.seal_at();
        let checksum = self.position.get(seal_at + CHECKSUM_AT).wrapping_add(change);
        let seal = checksum.wrapping_add((self.positions.log_end.0)());
        self.position.set(seal_at, seal);
        block.set(at, word);
        self.position.set(seal_at + 1, seal);
        self.position.set(seal_at + CHECKSUM_AT, checksum);
    }
}

/// The end of the log in the seal at an index, which is for the words with the `sealed` indexes.
pub(super) fn log_end_in(
    word: impl Fn(usize) -> u64,
    seal_at: usize,
    sealed: impl Iterator<Item = usize>,
) -> u64 {
    let checksum = sealed.map(|index| share_of(index, word(index))).fold(0, u64::wrapping_add);
    word(seal_at).wrapping_sub(checksum).min(word(seal_at + 1).wrapping_sub(checksum))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::super::{LivePositions, SUFFIX, beside, recover_positions};
    use super::*;
    use crate::sys::disk::{Disk, OsDisk};

    /// Each mix of the words before and after an acknowledgement, as a kill or a disk can leave it.
    #[test]
    fn an_acknowledgement_counts_only_with_its_end_of_the_log() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("offsets.json");
        let file = beside(&path, SUFFIX);
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let log_end = Arc::new(AtomicU64::new(100));
        let read = Arc::clone(&log_end);
        let read = LogEnd::new(move || read.load(Ordering::Relaxed));
        let live = LivePositions::start(&disk, &path, 7, 1, read).unwrap();
        let mut position = live.position("t@g", 0).unwrap();
        position.store(3);
        position.store_done(3, 5..6);
        let before = std::fs::read(&file).unwrap();
        log_end.store(200, Ordering::Relaxed);
        position.store_done(3, 70..71);
        let after = std::fs::read(&file).unwrap();

        let words = (0..after.len()).step_by(8).map(|at| at..at + 8);
        let changed: Vec<_> = words.filter(|at| before[at.clone()] != after[at.clone()]).collect();
        let [first_seal, second_seal, _, ring] = &changed[..] else { panic!("{changed:?}") };
        let sealed_at = |written: &[&std::ops::Range<usize>]| {
            let mut bytes = before.clone();
            for at in written {
                bytes[(*at).clone()].copy_from_slice(&after[(*at).clone()]);
            }
            let other = directory.path().join("other.json");
            std::fs::write(beside(&other, SUFFIX), bytes).unwrap();
            recover_positions(&OsDisk, &other, 7, 1).unwrap().unwrap()[0].sealed_at
        };
        assert_eq!(sealed_at(&[]), 100);
        assert_eq!(sealed_at(&[first_seal]), 100);
        assert_eq!(sealed_at(&[first_seal, ring]), 200);
        assert_eq!(sealed_at(&[first_seal, ring, second_seal]), 200);
        assert!(sealed_at(&[ring]) > 1 << 50);
        assert!(sealed_at(&[first_seal, second_seal]) > 1 << 50);
    }
}
