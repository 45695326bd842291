//! The blocks that only some positions need. Each has its kind and the index of its position.
//!
//! A reader skips a block of an unknown kind by its length. No extra block has the length of a done
//! block, which has no word for a kind.

use std::ops::Range;

use super::deliveries::{DELIVERIES, Slots};
use super::leases::{ClockReading, LEASES};
use super::{BITS, Block, CONTENT_AT, KIND_AT, LivePosition, MAX_END, OWNER_AT, RING_WORDS};

/// The kind of a ring that is like that of a done block, but larger.
const LARGE_RING: u64 = 1;
/// The words of each large ring. The last one reaches 67,108,864 messages, and takes 16 MiB.
const LARGE_RING_WORDS: [u64; 4] =
    [RING_WORDS << 3, RING_WORDS << 6, RING_WORDS << 9, RING_WORDS << 12];

/// The kinds of blocks with counts. Such a block has two lists of pairs: a number and its count. A
/// change fills the list that is not in use and then switches to it, so that a kill cannot leave
/// half of a change. If a position has several blocks of one kind, the last one counts.
///
/// [`DeliveryState`](crate::state::consumer_offsets::DeliveryState) describes the pairs.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Counts {
    Attempts = 2,
    Crashes = 3,
    Recent = 4,
    /// Two pairs for each [`PendingRetry`]: its two numbers, each with the count 1.
    PendingRetries = 6,
    Expired = 9,
    Deleted = 10,
}

impl Counts {
    pub(in crate::state) const ALL: [Self; 6] = [
        Self::Attempts,
        Self::Crashes,
        Self::Recent,
        Self::Expired,
        Self::Deleted,
        Self::PendingRetries,
    ];

    fn index(self) -> usize {
        match self {
            Self::Attempts => 0,
            Self::Crashes => 1,
            Self::Recent => 2,
            Self::Expired => 3,
            Self::Deleted => 4,
            Self::PendingRetries => 5,
        }
    }
}

/// A message whose retry or dead letter is being appended, and that is not done yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingRetry {
    /// Its queue offset.
    pub(crate) offset: u64,
    /// The end of the log before that append.
    pub(crate) log_end: u64,
}

/// The number of pairs in use, times 2, plus the number of their list.
const IN_USE_AT: usize = CONTENT_AT;
const LISTS_AT: usize = IN_USE_AT + 1;
/// A block has room for at least so many pairs in each list.
const MIN_PAIRS: usize = 4;

/// The kind of a block with one word: the queue offset after the last delivered message.
const DELIVERED: u64 = 5;
/// The kind of a block with one word: `unrecorded_before` after a new offset of the group.
const UNRECORDED: u64 = 12;

/// The extra blocks of a position.
#[derive(Debug, Default)]
pub(super) struct Extras {
    pub(super) rings: Vec<Block>,
    counts: [Option<Block>; Counts::ALL.len()],
    delivered: Option<Block>,
    unrecorded: Option<Block>,
    pub(super) slots: Slots,
    pub(super) leases: Option<Block>,
    pub(super) clock: Option<ClockReading>,
}

impl Extras {
    pub(super) fn new(blocks: impl Iterator<Item = Block>) -> Self {
        let mut extras = Self::default();
        for block in blocks {
            let kind = block.get(KIND_AT);
            match Counts::ALL.into_iter().find(|counts| *counts as u64 == kind) {
                Some(counts) => extras.counts[counts.index()] = Some(block),
                None if kind == DELIVERED => extras.delivered = Some(block),
                None if kind == UNRECORDED => extras.unrecorded = Some(block),
                None if kind == DELIVERIES => extras.slots = Slots::new(block),
                None if kind == LEASES => extras.leases = Some(block),
                None => extras.rings.push(block),
            }
        }
        extras
    }

    pub(super) fn has_delivered(&self) -> bool {
        self.delivered.as_ref().is_some_and(|block| block.get(CONTENT_AT) > 0)
    }

    pub(super) fn clear(&mut self) {
        self.slots.clear();
        self.counts.iter().flatten().for_each(|block| block.set(IN_USE_AT, 0));
        self.delivered.iter().for_each(|block| block.set(CONTENT_AT, 0));
    }
}

impl LivePosition {
    /// Stores that messages of one word are done, in the smallest large ring that reaches them from
    /// `offset`. Leaves them out if no ring does, or if there is no room for the ring.
    #[inline(never)]
    pub(super) fn store_far(&mut self, offset: u64, messages: &Range<u64>) {
        let reaches = |words: &u64| messages.start / BITS < offset / BITS + words;
        let Some(words) = LARGE_RING_WORDS.into_iter().find(reaches) else { return };
        let length = CONTENT_AT + words as usize;
        let has_length = |ring: &Block| ring.get(0) == length as u64;
        if !self.extras.rings.iter().any(has_length) {
            let ring = self.add_extra(LARGE_RING, length, |_| ());
            self.extras.rings.extend(ring);
        }
        if let Some(ring) = self.extras.rings.iter().find(|ring| has_length(ring)) {
            self.mark(ring, CONTENT_AT, words, messages);
        }
    }

    /// Replaces all counts of a kind. If there is no room for more, keeps the first ones.
    pub(crate) fn store_counts(&mut self, kind: Counts, counts: &[(u64, i32)]) {
        let room = self.extras.counts[kind.index()].as_ref().map(|block| pairs_in(block.get(0)));
        if room.is_none_or(|room| room < counts.len()) {
            let pairs = counts.len().next_power_of_two().max(MIN_PAIRS);
            let fill = |block: &Block| switch_to(block, pairs, counts);
            if let Some(block) = self.add_extra(kind as u64, LISTS_AT + 4 * pairs, fill) {
                self.extras.counts[kind.index()] = Some(block);
                return;
            }
        }
        if let Some((block, pairs)) = self.extras.counts[kind.index()].as_ref().zip(room) {
            switch_to(block, pairs, counts);
        }
    }

    /// Replaces the messages whose retry or dead letter is being appended.
    pub(crate) fn store_pending_retries(&mut self, pending_retries: &[PendingRetry]) {
        let pairs = pending_retries.iter().flat_map(|it| [(it.offset, 1), (it.log_end, 1)]);
        self.store_counts(Counts::PendingRetries, &pairs.collect::<Vec<_>>());
    }

    /// Stores the queue offset after the last message that the group has delivered.
    #[inline]
    pub(crate) fn store_delivered(&mut self, end: u64) {
        let fill = |block: &Block| block.set(CONTENT_AT, end);
        match &self.extras.delivered {
            Some(block) => fill(block),
            None => self.extras.delivered = self.add_extra(DELIVERED, CONTENT_AT + 1, fill),
        }
    }

    /// Stores the physical offset before which a new offset can have skipped jobs.
    pub(crate) fn store_unrecorded(&mut self, before: u64) {
        let fill = |block: &Block| block.set(CONTENT_AT, before.max(block.get(CONTENT_AT)));
        match &self.extras.unrecorded {
            Some(block) => fill(block),
            None => self.extras.unrecorded = self.add_extra(UNRECORDED, CONTENT_AT + 1, fill),
        }
    }

    /// Adds a block. A reader finds it only after `fill` has stored its content.
    pub(super) fn add_extra(
        &self,
        kind: u64,
        length: usize,
        fill: impl FnOnce(&Block),
    ) -> Option<Block> {
        let mut table = self.positions.table.lock();
        if table.used + length > MAX_END {
            return None;
        }
        let block = table.reserve(length)?;
        block.set(KIND_AT, kind);
        block.set(OWNER_AT, self.position.block_index as u64);
        fill(&block);
        block.set(0, length as u64);
        table.extras.entry(self.position.block_index).or_default().push(block.block_index);
        Some(block)
    }
}

/// How many pairs fit into each list of a block of counts with this length.
fn pairs_in(length: u64) -> usize {
    (length.min(MAX_END as u64) as usize).saturating_sub(LISTS_AT) / 4
}

/// Stores counts in the list that is not in use, and then uses it.
fn switch_to(block: &Block, pairs: usize, counts: &[(u64, i32)]) {
    let list = !block.get(IN_USE_AT) & 1;
    let start = LISTS_AT + list as usize * 2 * pairs;
    for (index, (number, count)) in counts.iter().take(pairs).enumerate() {
        block.set(start + 2 * index, *number);
        block.set(start + 2 * index + 1, count.cast_unsigned().into());
    }
    block.set(IN_USE_AT, counts.len().min(pairs) as u64 * 2 + list);
}

/// The counts in an extra block. `None` for other kinds.
pub(super) fn counts_at(
    word: impl Fn(usize) -> u64,
    block_index: usize,
    kind: Counts,
) -> Option<Vec<(u64, i32)>> {
    let pairs = pairs_in(word(block_index));
    let in_use = word(block_index + IN_USE_AT);
    let start = block_index + LISTS_AT + (in_use & 1) as usize * 2 * pairs;
    let block_indexes = (start..).step_by(2).take((in_use / 2).min(pairs as u64) as usize);
    let least = i32::from(!matches!(kind, Counts::Attempts | Counts::Expired | Counts::Deleted));
    let pair = |at| Some((word(at), i32::try_from(word(at + 1)).ok().filter(|it| *it >= least)?));
    (word(block_index + KIND_AT) == kind as u64).then(|| block_indexes.filter_map(pair).collect())
}

/// The queue offset after the last delivered message. `None` for other kinds of extra blocks.
pub(super) fn delivered_at(word: impl Fn(usize) -> u64, block_index: usize) -> Option<u64> {
    (word(block_index + KIND_AT) == DELIVERED).then(|| word(block_index + CONTENT_AT))
}

/// The offset of [`LivePosition::store_unrecorded`]. `None` for other kinds of extra blocks.
pub(super) fn unrecorded_at(word: impl Fn(usize) -> u64, block_index: usize) -> Option<u64> {
    (word(block_index + KIND_AT) == UNRECORDED).then(|| word(block_index + CONTENT_AT))
}

/// Where the ring of an extra block begins, and its number of words. `None` for other kinds.
pub(super) fn ring_at(word: impl Fn(usize) -> u64, block_index: usize) -> Option<(usize, u64)> {
    let words = word(block_index).checked_sub(CONTENT_AT as u64)?;
    let is_ring = word(block_index + KIND_AT) == LARGE_RING && LARGE_RING_WORDS.contains(&words);
    is_ring.then_some((block_index + CONTENT_AT, words))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::super::{
        DONE_WORDS, HEAD_WORDS, IS_POSITION, LivePositions, LogEnd, RecoveredPosition, SUFFIX,
    };
    use super::super::{beside, recover_positions};
    use super::*;
    use crate::sys::disk::{Disk, OsDisk};

    fn start(path: &Path) -> Arc<LivePositions> {
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        LivePositions::start(&disk, path, 7, 1, LogEnd::new(|| 9)).unwrap()
    }

    fn recovered(path: &Path) -> Vec<RecoveredPosition> {
        recover_positions(&OsDisk, path, 7, 1).unwrap().unwrap()
    }

    fn done(recovered: &RecoveredPosition) -> Vec<u64> {
        recovered.done.runs().flatten().collect()
    }

    #[test]
    #[cfg_attr(cairnlog_sanitizer, ignore = "slow: it fills each ring many times")]
    fn each_ring_keeps_its_messages_in_each_lap() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("offsets.json");
        let live = start(&path);
        let reaches = [RING_WORDS].into_iter().chain(LARGE_RING_WORDS).map(|words| words * BITS);
        let edges: Vec<_> = reaches.flat_map(|reach| [reach - 1, reach]).collect();
        let (last, edges) = edges.split_last().unwrap();
        let mut expected = std::collections::BTreeSet::new();
        for offset in [0, 64, 1 << 17, 1 << 20, 3 << 26] {
            let mut position = live.position("t@g", 0).unwrap();
            position.store(offset);
            for message in edges.iter().chain([last]).map(|edge| offset + edge) {
                position.store_done(offset, message..message + 1);
            }
            expected.extend(edges.iter().map(|edge| offset + edge));
            expected.retain(|message| *message > offset);
            assert!(done(&recovered(&path)[0]).iter().eq(&expected), "at {offset}");
        }
        let table_words = live.table.lock().used as u64;
        assert!(table_words < 1000 + LARGE_RING_WORDS.iter().sum::<u64>(), "one of each size");
        live.position("t@g", 0).unwrap().set(3 << 26);
        assert!(recovered(&path)[0].done.is_empty());
    }

    #[test]
    fn the_last_list_of_attempts_is_found_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("offsets.json");
        let live = start(&path);
        live.position("t@g", 0).unwrap().store(0);
        assert_eq!(recovered(&path)[0].counts[0], None);
        for length in [1, 4, 3, 5, 0, 5000, 2] {
            let attempts: Vec<_> = (1..=length).map(|at| (at as u64 * 3, at + length)).collect();
            live.position("t@g", 0).unwrap().store_counts(Counts::Attempts, &attempts);
            assert_eq!(recovered(&path)[0].counts[0], Some(attempts));
        }
        live.position("t@g", 0).unwrap().set(0);
        assert_eq!(recovered(&path)[0].counts[0], Some(Vec::new()));
    }

    #[test]
    fn a_reader_that_skips_extra_blocks_finds_the_near_messages_and_all_positions() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("offsets.json");
        let live = start(&path);
        for key in ["t@g", "t@h"] {
            let mut position = live.position(key, 0).unwrap();
            position.store(0);
            [20_000, 5, 200_000].into_iter().for_each(|at| position.store_done(0, at..at + 1));
        }
        assert!(recovered(&path).iter().map(done).eq([[5, 20_000, 200_000]; 2]));
        let words = live.table.lock().words.clone().unwrap();
        let mut block_index = HEAD_WORDS;
        while words.load(block_index) != 0 {
            let first = words.load(block_index);
            if first & IS_POSITION == 0 && first != DONE_WORDS as u64 {
                words.store(block_index + KIND_AT, 99);
            }
            block_index += (first & !IS_POSITION) as usize;
        }
        assert!(recovered(&path).iter().map(done).eq([[5]; 2]));
        // A file that was cut short loses only what is missing.
        let file = std::fs::read(beside(&path, SUFFIX)).unwrap();
        let other = directory.path().join("other.json");
        std::fs::write(beside(&other, SUFFIX), &file[..10_000]).unwrap();
        assert!(recovered(&other).iter().map(done).eq([[5]]));
    }
}
