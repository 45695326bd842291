//! Reads all units of a queue whose records the log still has, from either end.
//!
//! Unlike a read by queue offset, this must not miss a record. So it ignores the first index of the
//! queue, which retention raises before it removes the records. And it fails for each gap and each
//! unit out of order, because files may be lost or damaged there.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::internals::Direction;

use super::queue::ConsumeQueue;
use super::unit::{DecodedUnit, Unit, partition_point};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// A search stops so many units early. They show whether damage has misled it.
const MARGIN_UNITS: u64 = 2;

/// The units that a scan has not read yet.
#[derive(Debug)]
pub(crate) struct UnreadUnits {
    queue: Arc<ConsumeQueue>,
    direction: Direction,
    numbers: Range<u64>,
}

impl UnreadUnits {
    /// The units that a queue has now, in a log that begins at `log_min`.
    pub(crate) fn new(
        queue: Arc<ConsumeQueue>,
        direction: Direction,
        log_min: u64,
    ) -> Result<Self> {
        let numbers = queue.numbers_of(queue.range())?;
        let mut unread = Self { queue, direction, numbers };
        if !unread.begins_with_log(log_min, true)? {
            unread.numbers.start = unread.queue.files.first();
            unread.numbers.start = unread.first_from(log_min)?;
            if !unread.begins_with_log(log_min, false)? {
                return Err(unread.doubt(unread.numbers.start));
            }
        }
        Ok(unread)
    }

    pub(crate) fn queue(&self) -> &ConsumeQueue {
        &self.queue
    }

    /// Adds up to `count` units to a list, in the direction of the scan. Adds none only at the end.
    pub(crate) fn read(&mut self, count: u64, into: &mut VecDeque<Unit>) -> Result<()> {
        let Range { start, end } = self.numbers;
        if start >= end {
            return Ok(());
        }
        let files = &self.queue.files;
        let numbers = match self.direction {
            Direction::Forwards => start..end.min(start + count).min(files.end_beside(start)),
            Direction::Backwards => {
                start.max(end.saturating_sub(count)).max(files.first_beside(end - 1))..end
            }
        };
        let units = files.read(numbers.start, numbers.end)?;
        let mut last_end = 0;
        for number in numbers.clone() {
            let unit = units.get(number).filter(|unit| unit.physical_offset >= last_end);
            let unit = unit.ok_or_else(|| self.doubt(number))?;
            last_end = unit.physical_end();
            match self.direction {
                Direction::Forwards => into.push_back(unit),
                Direction::Backwards => into.push_front(unit),
            }
        }
        match self.direction {
            Direction::Forwards => self.numbers.start = numbers.end,
            Direction::Backwards => self.numbers.end = numbers.start,
        }
        Ok(())
    }

    /// Leaves out the units that a scan at a physical offset has passed, but for the last few.
    pub(crate) fn skip_to(&mut self, physical_offset: u64) -> Result<()> {
        let number = self.first_from(physical_offset)?;
        let Range { start, end } = &mut self.numbers;
        match self.direction {
            Direction::Forwards => *start = number.saturating_sub(MARGIN_UNITS).max(*start),
            Direction::Backwards => *end = (number + MARGIN_UNITS).min(*end),
        }
        Ok(())
    }

    /// The number of the first unit at or after a physical offset, if there is no gap.
    fn first_from(&self, physical_offset: u64) -> Result<u64> {
        partition_point(self.numbers.clone(), |number| {
            let unit = self.queue.unit(number)?.unit();
            Ok(unit.is_none_or(|unit| unit.physical_offset < physical_offset))
        })
    }

    /// Whether the log has the record of the first unit, and of none before it. Fillers prove this
    /// only before the first index of the queue.
    fn begins_with_log(&self, log_min: u64, is_first_index: bool) -> Result<bool> {
        let first = self.numbers.start;
        if first == 0 && log_min == 0 {
            return Ok(true);
        }
        let offset_of = |number| -> Result<_> {
            Ok(self.queue.unit(number)?.unit().map(|unit| unit.physical_offset))
        };
        if !self.numbers.is_empty() && offset_of(first)?.is_none_or(|offset| offset < log_min) {
            return Ok(false);
        }
        let Some(before) = first.checked_sub(1) else { return Ok(true) };
        Ok(match self.queue.unit(before)? {
            DecodedUnit::Free => false,
            DecodedUnit::Filler => is_first_index,
            DecodedUnit::Unit(unit) => {
                let earlier = before.checked_sub(1).map(offset_of).transpose()?.flatten();
                unit.physical_offset < log_min && earlier < Some(unit.physical_offset)
            }
        })
    }

    fn doubt(&self, number: u64) -> Error {
        let (path, position) = self.queue.locate(number);
        let what = "a unit is missing or out of order";
        Error::new(Status::Corruption, what).at_path(path).at_offset(position)
    }
}
