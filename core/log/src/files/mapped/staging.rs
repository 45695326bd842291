//! `StagingBuffer`: holds the records of a store with synchronous flush until one write copies a
//! whole group of them to the file.
//!
//! After each sync, the kernel protects the pages that it wrote. The first store to each page
//! through a mapping would then cause a page fault. One write per group from the process's own
//! memory costs less.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use super::region_writer::published;
use crate::runtime::error::{Error, Result};
use crate::sys::region::Region;

/// A ring buffer for bytes that are published but not committed. Its content is lost when the
/// process ends.
///
/// The index of a byte is its physical offset modulo the ring's size. The bytes of one append form
/// a piece that is never split. Memory after the ring has room for the end of a piece that began in
/// it.
#[derive(Debug)]
pub(crate) struct StagingBuffer {
    region: Region,
    ring_bytes: u64,
    /// The end of the newest piece that goes past the ring's end, as a physical offset.
    overrun: AtomicU64,
}

impl StagingBuffer {
    /// Maps a ring of `ring_bytes`, with a quarter of that after it.
    pub(crate) fn new(ring_bytes: u64) -> Result<Self> {
        let length = usize::try_from(ring_bytes + ring_bytes / 4).unwrap_or(usize::MAX);
        let region = Region::anonymous(length)
            .map_err(|source| Error::io("cannot map the staging buffer", source))?;
        Ok(Self { region, ring_bytes, overrun: AtomicU64::new(0) })
    }

    /// The most bytes that a piece may have.
    pub(crate) fn max_bytes(&self) -> u64 {
        self.ring_bytes / 4
    }

    /// The index at which to write a piece of at most [`StagingBuffer::max_bytes`] at a physical
    /// offset. `None` while uncommitted bytes from before `position` are still there. The caller
    /// holds the append lock, and everything between `committed` and `position` is in the ring.
    pub(crate) fn index_of(&self, position: u64, length: u64, committed: u64) -> Option<usize> {
        let index = position % self.ring_bytes;
        let overruns = index + length > self.ring_bytes;
        let overlaps = position + length > committed.saturating_add(self.ring_bytes);
        if overlaps || (overruns && committed < self.overrun.load(Ordering::Relaxed)) {
            return None;
        }
        if overruns {
            // The piece is published after this. So a thread that sees the piece also sees where it
            // ends.
            self.overrun.store(position + length, Ordering::Relaxed);
        }
        usize::try_from(index).ok()
    }

    pub(crate) fn region(&self) -> &Region {
        &self.region
    }

    /// The published, uncommitted bytes of a range that begins and ends at the borders of pieces.
    /// Returns two slices, each with its physical offset. The second one may be empty.
    pub(crate) fn bytes(&self, range: Range<u64>) -> [(u64, &[u8]); 2] {
        let index = range.start % self.ring_bytes;
        let overrun = self.overrun.load(Ordering::Relaxed);
        let lap_end = range.start - index + self.ring_bytes;
        // Bytes after the ring's end belong to a piece that began in the ring. The next piece is at
        // its own index inside the ring.
        let middle =
            if range.end <= lap_end { range.end } else { overrun.clamp(lap_end, range.end) };
        [(range.start, self.slice(range.start, middle)), (middle, self.slice(middle, range.end))]
    }

    fn slice(&self, from: u64, to: u64) -> &[u8] {
        let index = from % self.ring_bytes;
        let (Ok(start), Ok(end)) = (usize::try_from(index), usize::try_from(index + to - from))
        else {
            return &[];
        };
        published(&self.region, start..end)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::files::codec::ByteSink;
    use crate::files::mapped::RegionWriter;

    const RING: u64 = 64;

    /// Does what a store does: places pieces, and commits from time to time and whenever there is
    /// no room.
    struct User {
        staging: StagingBuffer,
        position: u64,
        committed: u64,
        written: Vec<u8>,
    }

    impl User {
        fn new(start: u64) -> Self {
            let staging = StagingBuffer::new(RING).unwrap();
            Self { staging, position: start, committed: start, written: Vec::new() }
        }

        fn commit(&mut self) {
            let mut position = self.committed;
            for (at, bytes) in self.staging.bytes(self.committed..self.position) {
                assert_eq!(at, position);
                self.written.extend_from_slice(bytes);
                position += bytes.len() as u64;
            }
            assert_eq!(position, self.position);
            self.committed = position;
        }

        fn append(&mut self, bytes: &[u8]) {
            let length = bytes.len() as u64;
            let index =
                self.staging.index_of(self.position, length, self.committed).or_else(|| {
                    self.commit();
                    self.staging.index_of(self.position, length, self.committed)
                });
            let mut writer =
                RegionWriter::new(&self.staging.region, index.unwrap(), bytes.len()).unwrap();
            writer.put_size(bytes[..4].try_into().unwrap());
            writer.put(&bytes[4..]);
            assert!(writer.finish());
            self.position += length;
        }
    }

    proptest! {
        #[test]
        fn what_is_placed_is_committed_unchanged(
            start in 0..4 * RING,
            lengths in prop::collection::vec((4..=RING / 4, prop::bool::weighted(0.2)), 0..200),
        ) {
            let mut user = User::new(start);
            let mut expected = Vec::new();
            for (number, (length, commit)) in lengths.into_iter().enumerate() {
                let byte = |at| (number as u64 * 37 + at) as u8;
                let piece: Vec<u8> = (0..length).map(byte).collect();
                user.append(&piece);
                expected.extend_from_slice(&piece);
                if commit {
                    user.commit();
                }
            }
            user.commit();
            prop_assert_eq!(user.written, expected);
        }
    }

    #[test]
    fn nothing_is_placed_over_what_is_not_committed() {
        let staging = StagingBuffer::new(RING).unwrap();
        assert_eq!(staging.index_of(0, 16, 0), Some(0));
        assert_eq!(staging.index_of(48, 16, 0), Some(48));
        assert_eq!(staging.index_of(64, 4, 0), None, "the first piece stands there");
        assert_eq!(staging.index_of(64, 4, 4), Some(0));
        // One piece goes past the ring's end, and another one does a lap later. Their ends share
        // the same memory.
        assert_eq!(staging.index_of(60, 16, 20), Some(60));
        assert_eq!(staging.index_of(124, 8, 75), None, "the end of the piece before stands there");
        assert_eq!(staging.index_of(124, 8, 76), Some(60));
    }
}
