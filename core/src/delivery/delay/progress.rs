//! How far each delay level was delivered.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::runs::Runs;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::runtime::error::Result;

/// How far one level was delivered.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) runs: Runs,
    /// Whether messages were delivered or skipped whose offsets are neither staged nor stored.
    pub(super) moved: bool,
    /// How often in a row the next unit failed.
    pub(super) failures: u32,
    /// The monotonic time at which the next unit is retried.
    pub(super) retry_at_ms: u64,
    /// The physical offsets at which the runs were divided.
    bounds: BTreeSet<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Rounds {
    /// By queue id.
    pub(super) progress: BTreeMap<i32, Progress>,
    /// Whether any level has moved and its offsets are neither staged nor stored.
    pub(super) moved: bool,
    /// The monotonic time at which offsets are stored again.
    pub(super) store_at_ms: Option<u64>,
    pub(super) staged: Option<StagedOffsets>,
}

/// Offsets that may be stored as soon as the log is durable up to `end`.
#[derive(Debug)]
pub(super) struct StagedOffsets {
    pub(super) end: u64,
    pub(super) levels: Vec<(i32, Vec<Range<u64>>)>,
}

impl Rounds {
    /// Whether any message waits.
    pub(super) fn waits(&self) -> bool {
        self.progress.values().any(|progress| progress.runs.first() < progress.runs.end())
    }
}

impl Progress {
    pub(super) fn new(runs: Runs) -> Self {
        Self { runs, moved: false, failures: 0, retry_at_ms: 0, bounds: BTreeSet::new() }
    }

    /// Adds the units that were dispatched since the last call, and forgets those that retention
    /// removed.
    pub(super) fn take_in(&mut self, queue: &ConsumeQueue) -> Result<()> {
        let range = queue.range();
        let lost = self.runs.forget_before(range.start);
        if lost > 0 {
            let level = level_of(queue.queue_id());
            tracing::warn!(level, "{lost} delayed messages were removed with their log files");
        }
        for unit in queue.units(self.runs.end()..range.end) {
            let unit = unit?;
            self.runs.skip_to(unit.index);
            self.runs.push(unit.tags_code);
        }
        self.runs.skip_to(range.end);
        Ok(())
    }

    /// Divides the runs where a change of the clock has moved only the messages on one side.
    /// `bounds` are the physical offsets of these places.
    pub(super) fn split_at(&mut self, queue: &ConsumeQueue, bounds: &[u64]) -> Result<()> {
        for bound in bounds {
            if *bound > queue.last_offset().unwrap_or(0) || !self.bounds.insert(*bound) {
                continue;
            }
            let (mut low, mut high) = (self.runs.first(), self.runs.end());
            while low < high {
                let middle = low.midpoint(high);
                match queue.units(middle..high).next().transpose()? {
                    Some(unit) if unit.physical_offset < *bound => low = unit.index + 1,
                    _ => high = middle,
                }
            }
            if low == self.runs.end() {
                // The first message after it is not taken in yet.
                self.bounds.remove(bound);
            }
            self.runs.split_at(low);
        }
        Ok(())
    }

    /// Whether the last message that counts as delivered was due only after the newest record of
    /// the log. Then RocketMQ wrote the offset for a later copy of the store.
    pub(super) fn is_after(&self, queue: &ConsumeQueue, last_timestamp_ms: i64) -> Result<bool> {
        let first = self.runs.first();
        if first <= queue.range().start {
            return Ok(false);
        }
        let last = queue.units(first - 1..first).next().transpose()?;
        Ok(last.is_some_and(|last| last.tags_code > last_timestamp_ms))
    }

    /// Sets the queue offset at which a run continues.
    pub(super) fn advance(&mut self, run: usize, next: u64) {
        self.runs.advance(run, next);
        self.moved = true;
    }
}

/// The delay level of a queue of the schedule topic.
pub(super) fn level_of(queue_id: i32) -> i32 {
    queue_id.saturating_add(1)
}

/// The runs of each level that still wait, as `delayOffset.json` stores them.
pub(super) fn waiting(progress: &BTreeMap<i32, Progress>) -> Vec<(i32, Vec<Range<u64>>)> {
    progress.iter().map(|(id, progress)| (level_of(*id), progress.runs.waiting())).collect()
}
