//! What the tail of a queue adds to a read: it returns only durable messages, and fails if
//! messages that it has not returned are gone.

use std::ops::Range;

use cairnlog_log::internals::{ScanEnd, SyncingEnd};

use super::{Loss, QueueBatch, ReadRequest, Reading, signed};
use crate::runtime::error::Result;
use crate::types::offset::QueueOffset;
use crate::types::status::{ReadOutcome, Status};

/// What a tail remembers of one queue between its reads.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct TailRules {
    /// Whether it is a tail of the store itself, which has none of these rules.
    is_own: bool,
    is_strict: bool,
    /// The physical offsets of the log when the tail was opened, if it began with the oldest
    /// message. What was removed before then is no loss.
    log_at_opening: Option<Range<u64>>,
    /// The physical offset of the message before which the last read has ended, because that one
    /// was not durable.
    unsynced: Option<u64>,
    /// Whether the queue could lack messages at the last read, because they were not durable.
    was_held_back: bool,
}

impl TailRules {
    /// For a tail of a program.
    pub(crate) fn new(is_strict: bool) -> Self {
        Self { is_strict, ..Self::default() }
    }

    /// For a tail of the store itself, such as that of results. It saves no offset.
    #[must_use]
    pub fn of_store() -> Self {
        Self { is_own: true, ..Self::default() }
    }

    /// Whether a tail at the end of its queue must read again after a sync.
    #[must_use]
    pub fn awaits_sync(&self) -> bool {
        self.unsynced.is_some() || self.was_held_back
    }

    /// The physical offset of the next message of the queue, if that waits for its sync.
    #[must_use]
    pub fn unsynced(&self) -> Option<u64> {
        self.unsynced
    }

    /// The queue offset at which a new tail begins. 0 stands for the oldest message. Fails if the
    /// messages at any other offset are gone.
    pub(crate) fn begin(
        &mut self,
        reading: &Reading,
        request: &ReadRequest<'_>,
    ) -> Result<QueueOffset> {
        let from = QueueOffset::from_i64(request.offset).unwrap_or_default();
        if !self.is_strict {
            return Ok(from);
        }
        if request.offset == 0 {
            self.log_at_opening = Some(reading.log.min_offset()..reading.log.published());
        }
        // The first read of the tail reports any other failure, or waits for its end.
        let before_all = reading.read(&ReadRequest::new(request.topic, request.queue_id, -1));
        let first = before_all.ok().filter(|batch| batch.outcome == ReadOutcome::OffsetTooSmall);
        let Some(first) = first.map(|batch| batch.min_offset()).filter(|first| *first > from)
        else {
            return Ok(from);
        };
        if request.offset == 0 {
            return Ok(first);
        }
        let Ok(batch) = reading.read(request) else { return Ok(from) };
        match self.check_none_gone(reading, request, &batch) {
            Err(error) if error.status() == Status::OffsetOutOfRange => Err(error),
            _ => Ok(from),
        }
    }

    /// Checks a read for a tail of a cluster, whose brokers do not tell whose messages they have
    /// removed.
    pub(crate) fn check_remote(
        &self,
        request: &ReadRequest<'_>,
        batch: QueueBatch,
    ) -> Result<QueueBatch> {
        if self.is_strict && request.offset > 0 && batch.outcome == ReadOutcome::OffsetTooSmall {
            return Err(Loss::Certain.error(request.offset.cast_unsigned()));
        }
        Ok(batch)
    }

    /// Reads for a tail. If it has an `end`, the batch stops there.
    pub(crate) fn read(
        &mut self,
        reading: &Reading,
        end: Option<&SyncingEnd>,
        request: &ReadRequest<'_>,
    ) -> Result<QueueBatch> {
        let end = end.filter(|_| !self.is_own);
        self.unsynced = None;
        // This comes first, because the sync can end during the read.
        self.was_held_back = end.is_some_and(SyncingEnd::holds_messages_back);
        let mut batch = reading.read(request)?;
        if self.is_strict {
            self.check_none_gone(reading, request, &batch)?;
        }
        if let Some(end) = end
            && batch.next_offset > request.offset
        {
            self.end_before_unsynced(reading, end, request, &mut batch)?;
        }
        Ok(batch)
    }

    /// Fails if a read has passed messages of the tail that are gone.
    fn check_none_gone(
        &self,
        reading: &Reading,
        request: &ReadRequest<'_>,
        batch: &QueueBatch,
    ) -> Result<()> {
        let from = request.offset.cast_unsigned();
        let is_at_gap = batch.outcome == ReadOutcome::OffsetFoundNull;
        let has_jumped = is_at_gap || batch.outcome == ReadOutcome::OffsetTooSmall;
        let gone =
            from..if has_jumped { batch.next_offset.cast_unsigned() } else { batch.removed_end };
        if gone.is_empty() {
            return Ok(());
        }
        let Some(queue) = reading.queue(request.topic, request.queue_id)? else { return Ok(()) };
        // Retention leaves no unit before a gap. A log of RocketMQ can skip queue offsets.
        if is_at_gap && queue.unit_before(from)?.is_some() {
            return Ok(());
        }
        let at_opening = self.log_at_opening.as_ref();
        let physical_from = at_opening.map_or(0, |log| log.start);
        // A slave that was empty begins where the log of its master does.
        let has_same_beginning =
            |log: &Range<u64>| log.is_empty() || log.start == reading.log.min_offset();
        match reading.loss_in_queue(&queue, gone, physical_from, &|unit| {
            Loss::of_record(unit, &request.filter)
        })? {
            Loss::None => Ok(()),
            Loss::Possible if from == 0 && at_opening.is_some_and(has_same_beginning) => Ok(()),
            loss => Err(loss.error(from)),
        }
    }

    /// Ends a batch before the first message that is not durable. This includes those that the
    /// filter has left out, because the offset of the tail must not pass them either.
    fn end_before_unsynced(
        &mut self,
        reading: &Reading,
        end: &SyncingEnd,
        request: &ReadRequest<'_>,
        batch: &mut QueueBatch,
    ) -> Result<()> {
        let ReadRequest { topic, queue_id, .. } = *request;
        let last = batch.messages.last().filter(|last| {
            last.offset_as_read_from(topic, queue_id).to_i64() + 1 == batch.next_offset
        });
        // A leader can dispatch what this process has not seen in the log yet.
        let needed = last.map_or(u64::MAX, |last| last.physical_offset().get());
        let durable = end.limit(needed.min(reading.log.committed().get().saturating_sub(1)));
        if durable > needed {
            return Ok(());
        }
        let Some(queue) = reading.queue(topic, queue_id)? else { return Ok(()) };
        let passed = request.offset.cast_unsigned().max(batch.range.start);
        let passed = passed..batch.next_offset.cast_unsigned();
        for unit in queue.units(passed.clone()) {
            let unit = unit?;
            if unit.physical_offset >= durable && unit.index < passed.end {
                batch.messages.retain(|message| message.physical_offset().get() < durable);
                batch.next_offset = signed(unit.index.max(passed.start));
                self.unsynced = Some(unit.physical_offset);
                break;
            }
        }
        Ok(())
    }
}
