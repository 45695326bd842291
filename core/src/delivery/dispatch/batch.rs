//! The units and keys of records that were read together.

use std::sync::Arc;

use crate::collections::QueueMap;
use crate::files::codec::QueueKind;
use crate::indexes::consume_queue::{ConsumeQueue, ConsumeQueues, Unit};
use crate::indexes::index::Keyed;

/// A batch with few queues is full at so many records.
const USUAL_RECORDS: u64 = 4096;
/// A batch with many queues takes so many records for each, because the first unit that is staged
/// in a queue causes several cache misses.
const RECORDS_PER_QUEUE: u64 = 16;
/// Such a batch is full at so many units and keys together.
const MAX_ITEMS: usize = 1 << 16;

/// The queue units and index keys of some records.
#[derive(Debug, Default)]
pub(super) struct DispatchBatch {
    /// The beginning of the first record.
    pub(super) begin: u64,
    /// The end of the last record.
    pub(super) end: u64,
    /// The store time of the last record. `None` without a record.
    pub(super) timestamp_ms: Option<i64>,
    /// The store time of the first record.
    pub(super) oldest_ms: Option<i64>,
    pub(super) records: u64,
    /// In the order of the log.
    pub(super) keys: Vec<Keyed>,
    /// In the order of the log, each with the index of its queue in `queues`.
    units: Vec<(Unit, usize)>,
    queues: Vec<Arc<ConsumeQueue>>,
    /// The indexes of the units, sorted by their queues.
    order: Vec<usize>,
    /// For each queue, the end of its part of `order`.
    ends: Vec<usize>,
}

/// The queues that a thread has found in the log, each with its index in the last batch that had
/// it.
#[derive(Debug, Default)]
pub(super) struct SeenQueues(QueueMap<(Arc<ConsumeQueue>, usize)>);

impl SeenQueues {
    /// Adds a unit to a batch. Its queue is created if it is new. Returns `None` if there can be no
    /// such queue.
    #[inline(always)]
    pub(super) fn add(
        &mut self,
        batch: &mut DispatchBatch,
        queues: &ConsumeQueues,
        (topic, queue_id): (&[u8], i32),
        kind: QueueKind,
        unit: Unit,
    ) -> Option<()> {
        let number = self.0.find(topic, queue_id).or_else(|| {
            let queue = queues.queue(std::str::from_utf8(topic).ok()?, queue_id, kind)?;
            Some(self.0.insert(topic, queue_id, (queue, 0)))
        })?;
        let (queue, index) = &mut self.0[number];
        if !batch.queues.get(*index).is_some_and(|listed| Arc::ptr_eq(listed, queue)) {
            *index = batch.queues.len();
            batch.queues.push(Arc::clone(queue));
        }
        batch.units.push((unit, *index));
        Some(())
    }
}

impl DispatchBatch {
    pub(super) fn unit_count(&self) -> usize {
        self.units.len()
    }

    #[inline(always)]
    pub(super) fn is_full(&self) -> bool {
        self.records >= USUAL_RECORDS
            && (self.records >= RECORDS_PER_QUEUE * self.queues.len() as u64
                || self.units.len() + self.keys.len() >= MAX_ITEMS)
    }

    /// Moves the units to their queues. Adds the queues to `touched` that had no staged units.
    pub(super) fn stage_units(&mut self, touched: &mut Vec<Arc<ConsumeQueue>>) {
        self.sort_by_queue();
        let mut begin = 0;
        for (queue, &end) in self.queues.drain(..).zip(&self.ends) {
            if queue.stage(self.order[begin..end].iter().map(|index| &self.units[*index].0)) {
                touched.push(queue);
            }
            begin = end;
        }
        self.units.clear();
    }

    /// Fills `order` and `ends` with a counting sort, which keeps the order within each queue.
    fn sort_by_queue(&mut self) {
        let Self { units, queues, order, ends, .. } = self;
        order.clear();
        order.extend(0..units.len());
        ends.clear();
        if queues.len() == 1 {
            ends.push(units.len());
            return;
        }
        ends.resize(queues.len(), 0);
        for (_, queue) in &*units {
            ends[*queue] += 1;
        }
        // Each part begins empty, after the room for the parts before it.
        let mut begin = 0;
        for end in &mut *ends {
            begin += std::mem::replace(end, begin);
        }
        for (index, (_, queue)) in units.iter().enumerate() {
            order[ends[*queue]] = index;
            ends[*queue] += 1;
        }
    }
}
