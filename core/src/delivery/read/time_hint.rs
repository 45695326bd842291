//! Saves most steps of the binary search for a time in a queue.
//!
//! The block index knows a part of the log that is earlier than the time, and one that is not. The
//! units of a queue are in the order of the log, so a few reads find those of both parts. The
//! search takes the same steps as without the hint, and so has the same result if store times fall.

use std::ops::Range;

use cairnlog_log::internals::BlockIndex;

use crate::files::codec::QueueKind;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::{ConsumeQueue, DecodedUnit, Unit, Units, partition_point};
use crate::runtime::error::Result;

/// So many units are read at once. That takes little longer than to read one.
const WINDOW_UNITS: u64 = 256;
/// The block index looks at each log file. For more of them, the binary search is sooner done.
const MAX_FILES: u64 = 16;
/// After so many guesses, each other step halves the range, because the queue is uneven.
const GUESSES: u32 = 3;

/// What is known about the store times of a queue's units, by their numbers.
#[derive(Debug, Default)]
pub(super) struct TimeHint {
    /// The units before this one are earlier than the time.
    earlier_end: u64,
    /// These are not.
    later: Range<u64>,
    /// The numbers of all units.
    numbers: Range<u64>,
    /// The units that were read last. As a rule, the search needs no others.
    window: Option<Units>,
}

/// The number of a unit, and the physical offset of its message.
#[derive(Debug, Clone, Copy)]
struct Known {
    number: u64,
    offset: u64,
}

impl TimeHint {
    /// `None` if it would not pay, or if a unit cannot be read. The search then reports that.
    pub(super) fn find(
        log: &MappedFileQueue,
        queue: &ConsumeQueue,
        numbers: &Range<u64>,
        time_ms: i64,
    ) -> Option<Self> {
        // The units of a batch queue have their times.
        if queue.kind() != QueueKind::Simple || numbers.end <= numbers.start + WINDOW_UNITS {
            return None;
        }
        let mut hint = Self { numbers: numbers.clone(), ..Self::default() };
        let offset = queue.unit(numbers.start).ok()?.unit()?.physical_offset;
        let first = Known { number: numbers.start, offset };
        let last = hint.read_around(queue, numbers.end - 1)?.1;
        if last.offset.checked_sub(first.offset)? > MAX_FILES * log.file_size_bytes() {
            return None;
        }
        let split = BlockIndex::of(log).split_at_time(first.offset..last.offset, time_ms);
        if split.earlier.is_empty() && split.later.is_empty() {
            return None;
        }
        let later_end = hint.first_from(queue, split.later.end, first, last)?;
        hint.earlier_end = hint.first_from(queue, split.earlier.end, first, last)?;
        hint.later = hint.first_from(queue, split.later.start, first, last)?..later_end;
        Some(hint)
    }

    /// Searches the first unit for which `is_earlier` is false. `None` if the hint was wrong, which
    /// a damaged unit can cause.
    pub(super) fn search(
        &self,
        queue: &ConsumeQueue,
        is_earlier: &dyn Fn(u64, DecodedUnit) -> Result<bool>,
    ) -> Result<Option<u64>> {
        let numbers = &self.numbers;
        let test = |number| match self.unit(number) {
            Some(unit) => is_earlier(number, DecodedUnit::Unit(unit)),
            None => is_earlier(number, queue.unit(number)?),
        };
        let found = partition_point(numbers.clone(), |number| {
            let is_known = number < self.earlier_end || self.later.contains(&number);
            if is_known { Ok(number < self.earlier_end) } else { test(number) }
        })?;
        let is_right =
            (found == numbers.start || test(found - 1)?) && (found == numbers.end || !test(found)?);
        Ok(is_right.then_some(found))
    }

    /// A unit that it has read.
    fn unit(&self, number: u64) -> Option<Unit> {
        self.window.as_ref()?.get(number)
    }

    fn known(&self, number: u64) -> Option<Known> {
        Some(Known { number, offset: self.unit(number)?.physical_offset })
    }

    /// Reads the units around one. Returns the first and the last of them.
    fn read_around(&mut self, queue: &ConsumeQueue, number: u64) -> Option<(Known, Known)> {
        let Range { start, end } = self.numbers;
        let from = number.saturating_sub(WINDOW_UNITS / 2).clamp(start, end - WINDOW_UNITS);
        self.window = queue.read(from, WINDOW_UNITS).ok();
        if self.unit(number).is_none() {
            // It is in the next file.
            self.window = queue.read(number, WINDOW_UNITS.min(end - number)).ok();
        }
        self.unit(number).and(self.ends_of_window())
    }

    fn ends_of_window(&self) -> Option<(Known, Known)> {
        let window = self.window.as_ref()?;
        let last = (window.first + window.len() as u64).checked_sub(1)?;
        self.known(window.first).zip(self.known(last))
    }

    /// The number of the first unit at or after a physical offset, which is not after `high`.
    fn first_from(
        &mut self,
        queue: &ConsumeQueue,
        offset: u64,
        mut low: Known,
        mut high: Known,
    ) -> Option<u64> {
        if offset <= low.offset {
            return Some(low.number);
        }
        let mut probes = self.ends_of_window().map(|(first, last)| [first, last])?;
        let mut reads = 0;
        loop {
            for probe in probes {
                if (low.number + 1..high.number).contains(&probe.number) {
                    *(if probe.offset < offset { &mut low } else { &mut high }) = probe;
                }
            }
            let count = high.number - low.number;
            if count == 1 {
                return Some(high.number);
            }
            let middle = low.number + count / 2;
            probes = if let Some(known) = self.known(middle) {
                [known; 2]
            } else {
                reads += 1;
                let share = u128::from(offset - low.offset) * u128::from(count)
                    / u128::from(high.offset.checked_sub(low.offset).filter(|it| *it > 0)?);
                let guess = low.number.saturating_add(u64::try_from(share).ok()?);
                let number = if reads > GUESSES && reads % 2 == 0 { middle } else { guess };
                self.read_around(queue, number.clamp(low.number + 1, high.number - 1))?.into()
            };
        }
    }
}
