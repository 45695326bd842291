//! The cursor of a queue.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::internals::Direction;

use super::merge::{Complete, Cursor, Merge, checked_record, is_passed};
use crate::collections::OrderedSet;
use crate::delivery::read::{Reading, is_in_own_queue};
use crate::files::codec::properties::PROPERTY_TAGS;
use crate::files::codec::{RecordView, continue_java_hash};
use crate::files::mapped::MappedFileQueue;
use crate::filter::Filter;
use crate::indexes::consume_queue::{ConsumeQueue, Unit, UnreadUnits};
use crate::runtime::error::Result;

/// What a binary search in a queue costs, as bytes that a scan reads in that time.
const SEARCH_BYTES: u64 = 16 << 10;
/// A cursor reads so many units at first, and after a search. Then the number doubles.
const FIRST_UNITS: u64 = 32;
const MAX_UNITS: u64 = 1024;
/// The cursors of a scan share the memory for so many units, and for as many tags codes.
const SHARED_UNITS: u64 = 1 << 15;

#[derive(Debug)]
struct QueueCursor {
    log: Arc<MappedFileQueue>,
    direction: Direction,
    unread: UnreadUnits,
    units: VecDeque<Unit>,
    units_per_read: u64,
    max_units: u64,
    filter: Option<Filter>,
    /// The tags codes that the filter does not want, and that were seen to be the hash of a tag.
    /// Any other code can be damaged, the time of a delayed message, or an address of RocketMQ.
    unwanted_codes: OrderedSet<i64>,
}

/// Merges the queues of a topic.
pub(super) fn merge(
    reading: &Reading,
    complete: Complete<Arc<ConsumeQueue>>,
    filter: Option<&Filter>,
    direction: Direction,
) -> Result<Merge> {
    let Complete { part, sources: queues } = complete;
    let max_units = (SHARED_UNITS / queues.len().max(1) as u64).clamp(FIRST_UNITS, MAX_UNITS);
    let mut cursors = Vec::<Box<dyn Cursor>>::new();
    for queue in queues {
        cursors.push(Box::new(QueueCursor {
            log: Arc::clone(&reading.log),
            direction,
            unread: UnreadUnits::new(queue, direction, reading.log.min_offset())?,
            units: VecDeque::new(),
            units_per_read: FIRST_UNITS,
            max_units,
            filter: filter.cloned(),
            unwanted_codes: OrderedSet::new(),
        }));
    }
    Ok(Merge::new(direction.orient(part), cursors, SEARCH_BYTES))
}

impl QueueCursor {
    /// The oriented range of a unit's record.
    fn check(&mut self, unit: Unit) -> Result<Range<u64>> {
        let code = unit.tags_code;
        let is_unwanted = self.filter.as_ref().is_some_and(|it| !it.may_match_tags_code(code));
        let has_room = (self.unwanted_codes.len() as u64) < self.max_units;
        let record = checked_record(&self.log, unit.physical_offset, |record| {
            if is_unwanted && has_room && hash_of_tag(record) == code {
                self.unwanted_codes.insert(code);
            }
            is_in_own_queue(record, self.unread.queue(), unit.index)
        })?;
        Ok(self.direction.orient(record))
    }

    /// Drops the units before a position, and returns whether there were any.
    fn pass(&mut self, position: u64) -> Result<bool> {
        let direction = self.direction;
        let is_behind = |unit: &Unit| is_passed(unit.physical_offset, position, direction);
        // As a rule there are none, which needs no search.
        if !self.units.front().is_some_and(is_behind) {
            return Ok(false);
        }
        let count = self.units.partition_point(is_behind);
        let last = self.units.drain(..count).next_back();
        // If its offset is wrong, its record can be ahead.
        Ok(last.map(|last| self.check(last)).transpose()?.is_some())
    }
}

impl Cursor for QueueCursor {
    /// It also gives the last record of each read of units, whatever its tag. So each call is
    /// short, and the block index gets its turn.
    fn next_from(&mut self, position: u64) -> Result<Option<Range<u64>>> {
        loop {
            let has_passed = self.pass(position)?;
            while let Some(unit) = self.units.pop_front() {
                if self.units.is_empty() || !self.unwanted_codes.contains(&unit.tags_code) {
                    return self.check(unit).map(Some);
                }
            }
            if has_passed {
                let physical_offset = self.direction.orient(position..position).start;
                self.unread.skip_to(physical_offset)?;
                self.units_per_read = FIRST_UNITS;
            }
            self.unread.read(self.units_per_read, &mut self.units)?;
            self.units_per_read = (2 * self.units_per_read).min(self.max_units);
            if self.units.is_empty() {
                return Ok(None);
            }
        }
    }
}

fn hash_of_tag(record: &RecordView<'_>) -> i64 {
    record.properties().find(PROPERTY_TAGS).map_or(0, |tag| continue_java_hash(0, tag).into())
}
