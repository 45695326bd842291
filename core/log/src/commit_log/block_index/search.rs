//! Finds the blocks that can have a wanted record.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use super::{BlockIndex, index_in, offsets};
use crate::commit_log::Locator;
use crate::commit_log::scan::LEAST_CREDIT_BYTES;
use crate::files::blocks::{BLOCK_BYTES, Key, Node, Summary};
use crate::files::mapped::{MappedFile, MappedFileQueue};

/// What a wanted record has.
#[derive(Debug, Clone)]
pub(crate) struct Query {
    pub(crate) topic: Option<Key>,
    /// It has one of these. `None` if it needs no tag.
    pub(crate) tags: Option<Vec<Key>>,
    pub(crate) store_times: RangeInclusive<i64>,
    /// A record with a later store time than this one can be earlier than that says.
    pub(crate) now_ms: i64,
}

impl Query {
    /// Wants each record with one of these store times.
    pub(crate) fn stored(store_times: RangeInclusive<i64>) -> Self {
        Self { topic: None, tags: None, store_times, now_ms: i64::MAX }
    }

    pub(crate) fn is_everything(&self) -> bool {
        self.topic.is_none() && self.tags.is_none() && self.store_times == (i64::MIN..=i64::MAX)
    }

    fn may_be_in(&self, Summary { oldest_ms, newest_ms, filter }: &Summary) -> bool {
        let has_one = |tags: &Vec<Key>| tags.iter().any(|tag| filter.has_tag(self.topic, *tag));
        self.topic.is_none_or(|topic| filter.has_topic(topic))
            && newest_ms >= self.store_times.start()
            && (oldest_ms <= self.store_times.end() || *newest_ms > self.now_ms)
            && self.tags.as_ref().is_none_or(has_one)
    }
}

/// Lets a scan jump over blocks.
#[derive(Debug)]
pub(crate) struct BlockLocator {
    log: Arc<MappedFileQueue>,
    query: Query,
    /// Whether its last answer has saved more than it cost. The next one then needs no credit.
    has_jumped: bool,
}

impl BlockLocator {
    pub(crate) fn new(log: &Arc<MappedFileQueue>, query: Query) -> Self {
        Self { log: Arc::clone(log), query, has_jumped: false }
    }
}

impl Locator for BlockLocator {
    fn prepare(&mut self, _range: Range<u64>, credit_bytes: &mut u64) -> bool {
        self.has_jumped || *credit_bytes >= LEAST_CREDIT_BYTES
    }

    fn first_in(&mut self, range: Range<u64>) -> Range<u64> {
        let part = BlockIndex::of(&self.log).first_in(&self.query, range.clone());
        self.has_jumped = part.start >= range.start + BLOCK_BYTES;
        part
    }

    fn last_in(&mut self, range: Range<u64>) -> Range<u64> {
        let part = BlockIndex::of(&self.log).last_in(&self.query, range.clone());
        self.has_jumped = part.end + BLOCK_BYTES <= range.end;
        part
    }
}

/// Two parts of a range of physical offsets. Each can be empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimeSplit {
    /// All records that begin here are earlier than the time. It is at the start of the range.
    pub earlier: Range<u64>,
    /// None of the records that begin here is. It is after the other part.
    pub later: Range<u64>,
}

impl BlockIndex<'_> {
    /// Divides a range of the log at a store time, as far as the index can. It looks at each file.
    pub fn split_at_time(self, range: Range<u64>, time_ms: i64) -> TimeSplit {
        let mut rest = range.clone();
        while !rest.is_empty() {
            let part = self.first_in(&Query::stored(time_ms..=i64::MAX), rest.clone());
            rest.start = part.start;
            if !part.is_empty() {
                break;
            }
        }
        let known_end = |it: Arc<_>| self.known_end(&it, &self.outline(&it, range.clone()));
        let end = self.log.find(range.end).map_or(range.end, known_end).clamp(rest.start, rest.end);
        rest.end = end;
        while !rest.is_empty() {
            let part =
                self.last_in(&Query::stored(i64::MIN..=time_ms.saturating_sub(1)), rest.clone());
            rest.end = part.end;
            if !part.is_empty() {
                break;
            }
        }
        TimeSplit { earlier: range.start..rest.start, later: rest.end..end }
    }

    /// Like [`Locator::first_in`]. It looks only at one file.
    fn first_in(self, query: &Query, range: Range<u64>) -> Range<u64> {
        let Some(file) = self.file_worth_searching(&range, range.start) else { return range };
        let range = range.start..range.end.min(file.end());
        let outline = self.outline(&file, range.clone());
        let search = Search::new(self, &file, query, &range);
        let found = outline.nodes().into_iter().find_map(|node| search.first_below(node));
        let unknown = || self.known_end(&file, &outline)..file.end();
        within(found.map_or_else(unknown, |found| offsets(&file, found)), &range)
    }

    /// Like [`Locator::last_in`]. It looks only at one file.
    fn last_in(self, query: &Query, range: Range<u64>) -> Range<u64> {
        let last = range.end.saturating_sub(1);
        let Some(file) = self.file_worth_searching(&range, last) else { return range };
        let range = range.start.max(file.start())..range.end;
        let outline = self.outline(&file, range.clone());
        let search = Search::new(self, &file, query, &range);
        let known_end = self.known_end(&file, &outline);
        if known_end < range.end {
            return known_end.max(range.start)..range.end;
        }
        let found = outline.nodes().into_iter().rev().find_map(|node| search.last_below(node));
        within(offsets(&file, found.unwrap_or(0..0)), &range)
    }

    /// The file of an offset, unless the range is so short that a walk costs less, as for a tail.
    fn file_worth_searching(self, range: &Range<u64>, offset: u64) -> Option<Arc<MappedFile>> {
        (range.end > range.start + BLOCK_BYTES).then(|| self.log.find(offset))?
    }
}

/// The part of a range that is in `limits`. If there is none, it is empty and at the nearer limit.
fn within(range: Range<u64>, limits: &Range<u64>) -> Range<u64> {
    range.start.clamp(limits.start, limits.end)..range.end.clamp(limits.start, limits.end)
}

/// A search in the tree of one file. Its positions are indexes in that file.
struct Search<'s> {
    index: BlockIndex<'s>,
    file: &'s MappedFile,
    query: &'s Query,
    range: Range<u32>,
}

impl<'s> Search<'s> {
    fn new(
        index: BlockIndex<'s>,
        file: &'s MappedFile,
        query: &'s Query,
        range: &Range<u64>,
    ) -> Self {
        Self { index, file, query, range: index_in(file, range.start)..index_in(file, range.end) }
    }

    fn may_be_in(&self, node: &Node, at: usize) -> bool {
        self.query.may_be_in(&node.entries[at].summary)
    }

    /// The first wanted blocks below a node that follow one another.
    fn first_below(&self, node: &Node) -> Option<Range<u32>> {
        let entries = node.overlapping(&self.range);
        entries.clone().filter(|at| self.may_be_in(node, *at)).find_map(|at| {
            if let Some(child) = self.index.child(self.file, node, at) {
                return self.first_below(&child);
            }
            let is_more = |next: &usize| node.is_leaf() && self.may_be_in(node, *next);
            let last = (at + 1..entries.end).take_while(is_more).last().unwrap_or(at);
            Some(node.anchor_before(at).end..node.entries[last].anchor.end)
        })
    }

    /// The last ones.
    fn last_below(&self, node: &Node) -> Option<Range<u32>> {
        let entries = node.overlapping(&self.range);
        entries.clone().rev().filter(|at| self.may_be_in(node, *at)).find_map(|at| {
            if let Some(child) = self.index.child(self.file, node, at) {
                return self.last_below(&child);
            }
            let is_more = |next: &usize| node.is_leaf() && self.may_be_in(node, *next);
            let first = (entries.start..at).rev().take_while(is_more).last().unwrap_or(at);
            Some(node.anchor_before(first).end..node.entries[at].anchor.end)
        })
    }
}
