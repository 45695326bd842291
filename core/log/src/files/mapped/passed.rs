//! Unmaps the pages that writers and readers have passed.
//!
//! A mapped page counts as memory of the process, although it belongs to the page cache. So a
//! process that has written or read a long log would look as large as that log. An unmapped page
//! stays in the page cache, and the next access maps it again. So each view stays valid.
//!
//! To map a page takes as long as to read a hundred messages. So if scans jump to the same few
//! chunks again and again, as for a rare topic, these stay mapped.

use std::ops::Range;
use std::sync::atomic::Ordering;

use super::MappedFileQueue;

/// The log is unmapped in chunks of this size. It is a multiple of the largest folio.
const CHUNK_BYTES: u64 = 4 << 20;
/// So many chunks stay mapped after they were passed, for readers that are a little behind.
const KEPT_CHUNKS: usize = 8;
/// The visits of scans are counted for so many chunks.
const COUNTED_CHUNKS: usize = 128;
/// From so many visits on, a chunk stays mapped while it is one of these.
const FREQUENT_VISITS: u32 = 4;

/// Divides a range of physical offsets at the borders of chunks.
pub(crate) fn chunks_of(range: Range<u64>) -> impl DoubleEndedIterator<Item = Range<u64>> {
    let numbers = range.start / CHUNK_BYTES..range.end.div_ceil(CHUNK_BYTES);
    let starts = numbers.map(|number| number * CHUNK_BYTES);
    starts.map(move |start| start.max(range.start)..range.end.min(start + CHUNK_BYTES))
}

impl MappedFileQueue {
    /// Lets all pages stay mapped.
    pub(crate) fn keep_pages_mapped(&self) {
        self.keeps_pages_mapped.store(true, Ordering::Relaxed);
    }

    /// Records that a reader has moved forwards over a range of physical offsets.
    #[inline]
    pub fn passed_forwards(&self, range: Range<u64>) {
        Progress::begin_at(range.start).move_to(range.end, self);
    }

    /// Records that a reader has jumped over a range of physical offsets, without reading it.
    pub(crate) fn jumped_over(&self, range: Range<u64>) {
        let left = range.start / CHUNK_BYTES;
        self.pass_chunks(left..(left + 1).min(range.end / CHUNK_BYTES));
    }

    /// Records that a reader has moved backwards over a range of physical offsets.
    pub(crate) fn passed_backwards(&self, range: Range<u64>) {
        self.pass_chunks(range.start / CHUNK_BYTES + 1..range.end / CHUNK_BYTES + 1);
    }

    /// Records that a scan has jumped from one physical offset to another, in either direction. It
    /// has mapped nothing between them.
    pub(crate) fn jumped(&self, from: u64, to: u64) {
        let chunk = from / CHUNK_BYTES;
        if chunk == to / CHUNK_BYTES {
            return;
        }
        let mut visited = self.visited_chunks.lock();
        let index = visited.iter().position(|(other, _)| *other == chunk);
        let earlier_visits = index.and_then(|it| visited.remove(it)).map_or(0, |(_, count)| count);
        let visits = earlier_visits.saturating_add(1);
        visited.push_back((chunk, visits));
        let oldest = if visited.len() > COUNTED_CHUNKS { visited.pop_front() } else { None };
        drop(visited);
        if visits < FREQUENT_VISITS {
            self.pass_chunks(chunk..chunk + 1);
        }
        if let Some((oldest, FREQUENT_VISITS..)) = oldest {
            self.pass_chunks(oldest..oldest + 1);
        }
    }

    fn pass_chunks(&self, chunks: Range<u64>) {
        if chunks.is_empty() || self.keeps_pages_mapped.load(Ordering::Relaxed) {
            return;
        }
        for chunk in chunks.start.max(self.min_offset() / CHUNK_BYTES)..chunks.end {
            let mut kept = self.passed_chunks.lock();
            kept.retain(|other| *other != chunk);
            kept.push_back(chunk);
            let oldest = if kept.len() > KEPT_CHUNKS { kept.pop_front() } else { None };
            drop(kept);
            if let Some(oldest) = oldest {
                self.unmap(oldest * CHUNK_BYTES..(oldest + 1) * CHUNK_BYTES);
            }
        }
    }

    fn unmap(&self, range: Range<u64>) {
        let mut start = range.start.max(self.min_offset());
        while start < range.end
            && let Some(file) = self.find(start)
        {
            file.unmap_pages(start..range.end.min(file.end()));
            start = file.end();
        }
    }
}

/// Tells a log which chunks a writer or a reader has passed on its way forwards.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Progress {
    chunk_end: u64,
}

impl Progress {
    #[inline]
    pub(crate) fn begin_at(position: u64) -> Self {
        Self { chunk_end: (position | (CHUNK_BYTES - 1)).saturating_add(1) }
    }

    /// The physical offset from which [`Progress::move_to`] has something to do.
    #[inline(always)]
    pub(crate) fn due_at(self) -> u64 {
        self.chunk_end
    }

    #[inline(always)]
    pub(crate) fn move_to(&mut self, position: u64, log: &MappedFileQueue) {
        if position >= self.chunk_end {
            self.leave_chunk(position, log);
        }
    }

    #[cold]
    fn leave_chunk(&mut self, position: u64, log: &MappedFileQueue) {
        log.pass_chunks(self.chunk_end / CHUNK_BYTES - 1..position / CHUNK_BYTES);
        *self = Self::begin_at(position);
    }
}
