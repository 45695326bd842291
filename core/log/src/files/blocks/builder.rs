//! Divides the records of a log file into blocks. Appends feed it, and so does a walk of the log.
//!
//! A block ends with the first record that makes it [`BLOCK_BYTES`] long. A record with a rare
//! topic or tag gets a block of its own, so that a scan for it reads no other record.

use std::ops::Range;

use super::entry::Summary;
use super::filter::{BloomFilter, Keys};

pub(crate) const BLOCK_BYTES: u64 = 16 << 10;
/// On average, one record in [`BLOCK_BYTES`] may get a block of its own. Up to so many may get one
/// at once. So a file of 1 GiB needs at most three quarters of the entries that its tree can have.
const MAX_RARE_AT_ONCE: u64 = 4;

/// Records that follow one another in one log file. All positions are physical offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) start: u64,
    /// The block ends with it.
    pub(crate) last_record: Range<u64>,
    pub(crate) summary: Summary,
}

impl Block {
    fn begin_at(start: u64) -> Self {
        Self { start, last_record: start..start, summary: Summary::NOTHING }
    }
}

#[derive(Debug)]
pub(crate) struct Builder {
    block: Block,
    /// The keys since the beginning of the last block of full size. Others are rare.
    recent: BloomFilter,
    /// Whether these are few. Otherwise most keys would count as rare.
    has_few_keys: bool,
    /// From this physical offset on, a rare record may get a block of its own.
    next_rare_at: u64,
}

impl Builder {
    pub(crate) fn begin_at(border: u64) -> Self {
        let block = Block::begin_at(border);
        Self { block, recent: BloomFilter::EVERYTHING, has_few_keys: false, next_rare_at: border }
    }

    /// Adds the next record, and passes on the blocks that this finishes.
    #[inline(always)]
    pub(crate) fn add(
        &mut self,
        record: Range<u64>,
        time_ms: i64,
        keys: Keys,
        finished: &mut impl FnMut(Block),
    ) {
        let Block { start, last_record, summary } = &mut self.block;
        if record.end < *start + BLOCK_BYTES
            && time_ms == summary.newest_ms
            && summary.filter.has(keys)
        {
            *last_record = record;
        } else {
            self.add_news(record, time_ms, keys, finished);
        }
    }

    #[cold]
    fn add_news(
        &mut self,
        record: Range<u64>,
        time_ms: i64,
        keys: Keys,
        finished: &mut dyn FnMut(Block),
    ) {
        let is_rare = record.start >= self.next_rare_at && self.is_rare(keys);
        if is_rare {
            let unused_from = record.start.saturating_sub((MAX_RARE_AT_ONCE - 1) * BLOCK_BYTES);
            self.next_rare_at = self.next_rare_at.max(unused_from) + BLOCK_BYTES;
            self.finish(finished);
        }
        self.block.summary.add_time(time_ms);
        self.block.summary.filter.add(keys);
        self.block.last_record = record;
        if is_rare || self.is_full() {
            self.finish(finished);
        }
    }

    /// A tag can also be rare among many topics.
    fn is_rare(&self, keys: Keys) -> bool {
        let Self { recent, block: Block { summary, .. }, .. } = self;
        if self.has_few_keys {
            return !recent.has(keys) && !summary.filter.has(keys);
        }
        recent.lacks_tag(keys) && summary.filter.lacks_tag(keys) && recent.has_few_tags()
    }

    /// Adds damage, which can have been any record. Only a record after it can finish its block.
    pub(crate) fn add_damage(&mut self) {
        self.block.summary = Summary::EVERYTHING;
    }

    fn is_full(&self) -> bool {
        self.block.last_record.end >= self.block.start + BLOCK_BYTES
    }

    /// Ends the block with its last record, if it has one.
    pub(crate) fn finish(&mut self, finished: &mut dyn FnMut(Block)) {
        if self.block.last_record.is_empty() {
            return;
        }
        if self.is_full() {
            self.recent = BloomFilter::NOTHING;
        }
        self.recent.join(&self.block.summary.filter);
        self.has_few_keys = self.recent.has_few_keys();
        let next = Block::begin_at(self.block.last_record.end);
        finished(std::mem::replace(&mut self.block, next));
    }
}
