//! A queue whose units another process writes.
//!
//! That process does not announce the units of a single queue, so readers that wait must look for
//! them again and again. A unit counts once it was read twice with the same bytes and the log is
//! readable up to the end of its record.
//!
//! The files stay open. Each look asks whether the newest one still has its name. If it has not,
//! and once a second, all files are opened again.

use std::sync::atomic::Ordering;

use cairnlog_log::internals::LastRefresh;

use super::{ConsumeQueue, DecodedUnit, Unit};
use crate::files::codec::QueueKind;
use crate::runtime::error::Result;

/// The number of units to read at once.
const UNITS_AT_ONCE: u64 = 256;

/// The log of a store that another process writes.
pub(crate) trait WatchedLogBounds {
    /// The physical offset at which the log begins.
    fn min(&self) -> u64;
    /// Looks for new records, and returns the physical offset at which the log ends.
    fn end_now(&self) -> u64;
    /// The end of the log, if the writer shows that the queues have all records before it.
    fn dispatched_end(&self) -> Option<u64> {
        None
    }
    /// The topic of the record at a physical offset. `None` if there is no record.
    fn topic_at(&self, _position: u64) -> Option<String> {
        None
    }
}

/// What happened to a queue since the last look.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::indexes::consume_queue) enum QueueChange {
    /// It is unchanged or has more units.
    GoesOn,
    /// Its files were removed or built again.
    Changed,
}

/// What the last look at a queue has seen.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Seen {
    /// When all files were last opened again.
    opened: LastRefresh,
    /// An end of the log before which the queue is known to have all its messages.
    complete_to: Option<u64>,
}

impl ConsumeQueue {
    /// Whether it is known without a system call that the queue has not grown since the last look.
    pub(crate) fn is_unchanged(&self, log: &dyn WatchedLogBounds) -> bool {
        let Seen { opened, complete_to } = *self.seen.lock();
        complete_to.is_some_and(|end| end == log.end_now()) && !opened.is_old(log.min())
    }

    /// Adds the units after the known end whose records end at or below the log's readable end.
    pub(in crate::indexes::consume_queue) fn follow(
        &self,
        dispatched_end: Option<u64>,
        log: &dyn WatchedLogBounds,
    ) -> Result<QueueChange> {
        let log_min = log.min();
        let mut opened = self.seen.lock().opened;
        let last = self.end.load(Ordering::Acquire).saturating_sub(1);
        if opened.is_old(log_min) || !self.files.keeps_file_of(last) {
            *self.seen.lock() = Seen::default();
            self.files.close();
            if !self.is_as_known(log_min)? {
                return Ok(QueueChange::Changed);
            }
            opened = LastRefresh::now(log_min);
        }
        let has_all = self.add_new_units(log)?;
        *self.seen.lock() = Seen { opened, complete_to: dispatched_end.filter(|_| has_all) };
        Ok(QueueChange::GoesOn)
    }

    /// Returns false if the newest unit is being written.
    fn add_new_units(&self, log: &dyn WatchedLogBounds) -> Result<bool> {
        loop {
            let end = self.end.load(Ordering::Acquire);
            let units = self.files.read_new(end, UNITS_AT_ONCE)?;
            // This comes second, because the log has a record before its queue does.
            let log_end = log.end_now();
            let is_in_log = |unit: Unit| unit.physical_end() <= log_end;
            let there = units.iter().take_while(|(_, decoded)| decoded.passes(is_in_log));
            let Some((last, decoded)) = there.last() else {
                return Ok(true);
            };
            self.files.add_file_of(last);
            // The newest unit may be only half written. The open file may also be one that was
            // removed.
            if self.files.unit(last)? != decoded {
                self.files.close();
                return Ok(false);
            }
            let max = match (self.kind(), decoded) {
                (QueueKind::Batch, DecodedUnit::Unit(unit)) => unit.index_end(),
                (QueueKind::Batch, _) => return Ok(false),
                _ => last + 1,
            };
            self.end.fetch_max(last + 1, Ordering::AcqRel);
            self.max.advance(max);
            if last + 1 < end + units.len() as u64 {
                return Ok(true);
            }
        }
    }

    /// Whether the last unit is still there, and the log still has the record of the first index.
    fn is_as_known(&self, log_min: u64) -> Result<bool> {
        let Some(last) = self.end.load(Ordering::Acquire).checked_sub(1) else {
            return Ok(false);
        };
        let there = self.files.unit(last)? != DecodedUnit::Free;
        let range = self.range();
        if !there || range.is_empty() {
            return Ok(there);
        }
        let first = self.numbers_of(range.start..range.start + 1)?.start;
        Ok(self.files.unit(first)?.passes(|unit| unit.physical_offset >= log_min))
    }

    /// Whether an index can be read now.
    pub(crate) fn has(&self, index: u64) -> Result<bool> {
        let is_there = |unit: Unit| unit.index <= index;
        Ok(self.range().contains(&index)
            && self.read(index, 1)?.iter().any(|(_, decoded)| decoded.passes(is_there)))
    }

    /// Whether there is a unit before the first index. If so, retention removed its message.
    pub(crate) fn begins_after_a_unit(&self) -> Result<bool> {
        let first = self.number_of(self.range().start, self.end.load(Ordering::Acquire))?;
        let before = first.checked_sub(1).map(|before| self.files.unit(before)).transpose()?;
        Ok(matches!(before, Some(DecodedUnit::Unit(_))))
    }

    /// The physical offset of a message before `index`. It is the nearest one that can be found
    /// without a search. Returns `None` if the files have no such message.
    pub(crate) fn physical_offset_before(&self, index: u64) -> Result<Option<u64>> {
        let number = self.number_of(index, self.end.load(Ordering::Acquire))?;
        Ok(self.files.unit_before(number)?.map(|unit| unit.physical_offset))
    }

    /// Finds the range from the files, which must have been listed after `dispatched_end` was read.
    pub(in crate::indexes::consume_queue) fn load(
        &self,
        dispatched_end: Option<u64>,
        log: &dyn WatchedLogBounds,
    ) -> Result<()> {
        let log_min = log.min();
        self.find_range(log_min, log.end_now())?;
        *self.seen.lock() = Seen { opened: LastRefresh::now(log_min), complete_to: dispatched_end };
        Ok(())
    }
}
