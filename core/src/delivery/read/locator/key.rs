//! The cursor of a key in one topic.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::internals::Direction;

use super::merge::{Complete, Cursor, Merge, checked_record, is_passed};
use crate::delivery::dispatch::index_keys;
use crate::delivery::read::Reading;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::index::{KeyHistory, Keyed};
use crate::runtime::error::Result;

/// What the first page of a key usually costs, as bytes that a scan reads in that time.
const SEARCH_BYTES: u64 = 4 << 10;
/// The first page has about so many records. Then the number doubles.
const FIRST_RECORDS: usize = 16;
const MAX_RECORDS: usize = 4096;

#[derive(Debug)]
struct KeyCursor {
    log: Arc<MappedFileQueue>,
    direction: Direction,
    history: KeyHistory,
    /// The physical offsets for which the index is complete.
    complete: Range<u64>,
    /// The physical offsets of the last page that are left.
    offsets: VecDeque<u64>,
    /// Where that page ends, oriented.
    page_end: u64,
    records_per_page: usize,
    /// A buffer for the keys of a record.
    keys: Vec<Keyed>,
}

/// Merges the records of a key in several topics.
pub(super) fn merge(
    reading: &Reading,
    complete: Complete<String>,
    key: &str,
    direction: Direction,
) -> Result<Merge> {
    let Complete { part, sources: topics } = complete;
    let mut cursors = Vec::<Box<dyn Cursor>>::new();
    for (index, topic) in reading.index.iter().cycle().zip(&topics) {
        cursors.push(Box::new(KeyCursor {
            log: Arc::clone(&reading.log),
            direction,
            history: index.history(topic, key),
            complete: part.clone(),
            offsets: VecDeque::new(),
            page_end: 0,
            records_per_page: FIRST_RECORDS,
            keys: Vec::new(),
        }));
    }
    Ok(Merge::new(direction.orient(part), cursors, SEARCH_BYTES))
}

impl KeyCursor {
    /// The oriented range of the record at a physical offset. `None` if it is outside the complete
    /// part. Its key can be another one with the same hash.
    fn check(&mut self, offset: u64) -> Result<Option<Range<u64>>> {
        if !self.complete.contains(&offset) {
            return Ok(None);
        }
        let record = checked_record(&self.log, offset, |record| {
            self.keys.clear();
            index_keys(record, &mut self.keys);
            self.keys.iter().any(|key| key.hash == self.history.hash())
        })?;
        Ok(Some(self.direction.orient(record)))
    }

    fn read_page(&mut self, position: u64) -> Result<()> {
        let physical_offset = self.direction.orient(position..position).start;
        let count = self.records_per_page;
        let mut page = match self.direction {
            Direction::Forwards => self.history.page_from(physical_offset, count)?,
            Direction::Backwards => self.history.page_before(physical_offset, count)?,
        };
        if self.direction == Direction::Forwards {
            page.offsets.reverse();
        }
        self.offsets = page.offsets.into();
        self.page_end = self.direction.orient(page.part).end;
        self.records_per_page = (2 * count).min(MAX_RECORDS);
        Ok(())
    }
}

impl Cursor for KeyCursor {
    fn next_from(&mut self, position: u64) -> Result<Option<Range<u64>>> {
        let direction = self.direction;
        loop {
            let count = self.offsets.partition_point(|it| is_passed(*it, position, direction));
            let last_passed = self.offsets.drain(..count).next_back();
            // If this offset is wrong, its record can be ahead.
            last_passed.map(|offset| self.check(offset)).transpose()?;
            if let Some(offset) = self.offsets.pop_front() {
                return self.check(offset);
            }
            if self.page_end >= direction.orient(self.complete.clone()).end {
                return Ok(None);
            }
            self.read_page(position.max(self.page_end))?;
        }
    }
}
