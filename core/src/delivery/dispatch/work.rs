//! Stages the units and keys of a round: the records that the dispatcher writes together.
//!
//! A write to a queue costs as much as reading dozens of records, and several times that if its
//! file must be opened. So a round takes batches until its queues have enough units for a write.
//! It never waits for records: only a dispatcher that is behind has rounds of several batches.

use std::sync::Arc;

use super::DispatchParts;
use super::batch::DispatchBatch;
use super::read_ahead::Reader;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::indexes::index::{Keyed, MAX_PENDING_KEYS};
use crate::runtime::error::Result;

/// A round ends when it has so many records for each of its queues.
const RECORDS_PER_QUEUE: u64 = 256;
/// A round ends at so many units, which limits its memory. In simple queues, they have 20 MiB.
const MAX_UNITS: usize = 1 << 20;
/// A round ends at so many keys, for the same reason.
const MAX_KEYS: usize = 2 * MAX_PENDING_KEYS;
/// A round ends at so many queues, because readers wait until all are written.
const MAX_QUEUES: usize = 1 << 15;

/// Returns the next batch that another thread has read, if there is such a thread.
pub(super) type ReadAhead<'a> = &'a dyn Fn() -> Option<DispatchBatch>;

/// The records of a round.
#[derive(Debug, Clone, Copy)]
pub(super) struct Round {
    /// The beginning of the first record.
    pub(super) begin: u64,
    /// The store time of the first record.
    pub(super) oldest_ms: Option<i64>,
    pub(super) records: u64,
    units: usize,
}

/// The state of the thread that dispatches.
#[derive(Debug, Default)]
pub(super) struct Work {
    /// The end of the last staged record.
    pub(super) position: u64,
    pub(super) timestamp_ms: i64,
    pub(super) reader: Reader,
    /// The queues with staged units. The last one is written first.
    pub(super) touched: Vec<Arc<ConsumeQueue>>,
    /// The keys of the round, in the order of the log.
    pub(super) keys: Vec<Keyed>,
    /// The round that is staged and not completely written.
    round: Option<Round>,
    /// Empty between calls. Its buffers are used again.
    batch: DispatchBatch,
}

impl Work {
    pub(super) fn new(position: u64, timestamp_ms: i64) -> Self {
        Self { position, timestamp_ms, ..Self::default() }
    }

    /// Whether the last round is completely written.
    pub(super) fn is_written(&self) -> bool {
        self.round.is_none()
    }

    /// Ends the round after its units and keys were written.
    pub(super) fn finish(&mut self) -> Option<Round> {
        self.keys.clear();
        self.round.take()
    }

    /// Stages the next round, with records below `limit`. After an error, nothing is staged.
    pub(super) fn stage(
        &mut self,
        parts: &DispatchParts,
        limit: u64,
        ahead: ReadAhead<'_>,
    ) -> Result<()> {
        self.stage_batch(parts, limit, ahead)?;
        while self.position < limit && self.wants_more() {
            // The next round begins with the record that cannot be read, and reports the error.
            if self.stage_batch(parts, limit, ahead).is_err() {
                break;
            }
        }
        if self.touched.len() > 1 {
            self.prefer_open_files();
        }
        Ok(())
    }

    /// Lets the queues with open files be written first. Otherwise their files would be closed to
    /// make room for others, and then be opened again in the same round.
    fn prefer_open_files(&mut self) {
        let mut closed = 0;
        for index in 0..self.touched.len() {
            if !self.touched[index].has_open_file() {
                self.touched.swap(closed, index);
                closed += 1;
            }
        }
    }

    fn wants_more(&self) -> bool {
        let queues = self.touched.len();
        self.round.is_some_and(|round| {
            round.records < RECORDS_PER_QUEUE * queues as u64
                && round.units < MAX_UNITS
                && self.keys.len() < MAX_KEYS
                && queues < MAX_QUEUES
        })
    }

    /// Adds the next batch to the round. Uses the batch that was read ahead, or reads one.
    fn stage_batch(
        &mut self,
        parts: &DispatchParts,
        limit: u64,
        ahead: ReadAhead<'_>,
    ) -> Result<()> {
        match ahead().filter(|ahead| ahead.begin == self.position) {
            Some(ahead) => self.batch = ahead,
            None => {
                let read = self.reader.read(parts, self.position, limit, &mut self.batch);
                read.inspect_err(|_| self.batch = DispatchBatch::default())?;
            }
        }
        let batch = &mut self.batch;
        debug_assert!(
            batch.begin == self.position && self.position < batch.end,
            "a batch begins where the last one ended"
        );
        let empty = Round { begin: batch.begin, oldest_ms: batch.oldest_ms, records: 0, units: 0 };
        let round = self.round.get_or_insert(empty);
        round.records += batch.records;
        round.units += batch.unit_count();
        batch.stage_units(&mut self.touched);
        self.keys.append(&mut batch.keys);
        self.position = batch.end;
        self.timestamp_ms = batch.timestamp_ms.unwrap_or(self.timestamp_ms);
        Ok(())
    }
}
