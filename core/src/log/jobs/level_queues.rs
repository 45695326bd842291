//! The queues of the schedule topic, one for each delay level, and how far a broker has read them.

use std::sync::Arc;

use crate::files::codec::RecordView;
use crate::files::mapped::MappedFileQueue;
use crate::files::state::DelayOffsets;
use crate::indexes::consume_queue::{ConsumeQueue, ConsumeQueues, Unit};
use crate::log::commit_log::find_at;
use crate::options::delay_levels::{DelayLevels, begin_ms};
use crate::runtime::error::Result;
use crate::types::message::milliseconds;
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::offset::QueueOffset;

/// The delay levels of a store, and their queues.
#[derive(Debug, Clone)]
pub(crate) struct Levels {
    pub(crate) queues: Arc<ConsumeQueues>,
    pub(crate) delays: Arc<DelayLevels>,
}

/// The delay level of a queue of the schedule topic.
pub(crate) fn level_of(queue_id: i32) -> i32 {
    queue_id.saturating_add(1)
}

fn unit_at(queue: &ConsumeQueue, index: u64) -> Result<Option<Unit>> {
    queue.units(index..queue.range().end.min(index.saturating_add(1))).next().transpose()
}

impl Levels {
    /// The queues that have ever had a message.
    pub(crate) fn used(&self) -> Vec<Arc<ConsumeQueue>> {
        let mut queues = self.queues.of_topic(SCHEDULE_TOPIC);
        queues.retain(|queue| queue.exists());
        queues
    }

    /// When a record is due, by the clock as it was when the record was appended. Its unit comes
    /// first, because a broker may have stored the record while the level had another delay.
    pub(crate) fn due_ms(&self, record: &RecordView<'_>) -> Result<i64> {
        let Some(delay) = self.delays.delay_of(record) else { return Ok(begin_ms(record)) };
        let queue = self.queues.find(SCHEDULE_TOPIC, record.queue_id());
        let unit = queue.map_or(Ok(None), |queue| unit_at(&queue, record.queue_offset().get()))?;
        let unit = unit.filter(|unit| unit.physical_offset == record.physical_offset().get());
        Ok(unit.map_or(begin_ms(record).saturating_add(milliseconds(delay)), |it| it.tags_code))
    }

    /// Reads `delayOffset.json`, without what does not [fit](Self::fit) the log.
    pub(super) fn offsets(&self, log: &MappedFileQueue, newest_ms: i64) -> Result<DelayOffsets> {
        let (disk, store) = self.queues.disk_and_path();
        let offsets = DelayOffsets::load(Arc::clone(disk), store)?;
        self.fit(&offsets, log, newest_ms).map(|_| offsets)
    }

    /// Forgets the offsets that are from a later copy of the store, whose newest record has the
    /// time `newest_ms`. Returns whether there were any.
    pub(crate) fn fit(
        &self,
        offsets: &DelayOffsets,
        log: &MappedFileQueue,
        newest_ms: i64,
    ) -> Result<bool> {
        let log_end = offsets.log_end();
        if log_end.is_some_and(|noted| noted > log.committed().get()) {
            offsets.forget();
            return Ok(true);
        }
        let mut is_later = false;
        for (level, next) in offsets.levels() {
            let Some(queue) = self.queues.find(SCHEDULE_TOPIC, level.saturating_sub(1)) else {
                // The next queue of this level begins at queue offset 0.
                offsets.set(level, QueueOffset::new(0));
                continue;
            };
            let runs = offsets.waiting(level).unwrap_or_default();
            // A broker does not say to which log its offsets belong.
            let last = next.get().checked_sub(1).filter(|_| log_end.is_none());
            let last = last.map_or(Ok(None), |last| unit_at(&queue, last))?;
            if runs.last().is_some_and(|run| run.end > queue.range().end)
                || last.is_some_and(|last| last.tags_code > newest_ms)
            {
                offsets.set(level, QueueOffset::new(0));
                offsets.forget_log_end();
                is_later = true;
            }
        }
        Ok(is_later)
    }

    /// The queue offset from which a rebuild makes rows. This is that of the first message that
    /// waits, or of an earlier one whose delivery could be taken for its delivery.
    pub(super) fn first_to_apply(
        queue: &ConsumeQueue,
        offsets: &DelayOffsets,
        log: &MappedFileQueue,
    ) -> Result<u64> {
        let born_ms = |index| -> Result<Option<i64>> {
            let record = unit_at(queue, index)?.and_then(|it| find_at(log, it.physical_offset));
            Ok(record.map(|record| record.born_timestamp_ms()))
        };
        let (start, next) = (queue.range().start, offsets.get(level_of(queue.queue_id())));
        let mut first = next.map_or(0, QueueOffset::get).max(start);
        let waiting_ms = born_ms(first)?;
        while first > start && waiting_ms.is_some() && born_ms(first - 1)? == waiting_ms {
            first -= 1;
        }
        Ok(first)
    }
}
