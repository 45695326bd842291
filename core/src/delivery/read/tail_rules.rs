//! What the tail of a queue adds to a read: it returns only durable messages, and fails if
//! messages that it has not returned are gone.

use std::ops::Range;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{ScanEnd, SyncingEnd};

use super::{Loss, QueueBatch, ReadRequest, Reading, signed};
use crate::runtime::error::{Error, Result};
use crate::types::status::{ReadOutcome, Status};

/// What a tail remembers of one queue between its reads. By default it has none of these rules, as
/// for a tail of the store itself, which saves no offset.
#[derive(Debug, Default)]
pub(crate) struct TailRules {
    is_strict: bool,
    /// `None` if the tail asks for no sync.
    end: Option<SyncingEnd>,
    /// The physical offsets of the log when the tail was opened, if it began with the oldest
    /// message. What was removed before then is no loss.
    log_at_opening: Option<Range<u64>>,
    /// The physical offset of the message before the first one, until that is durable.
    begins_after: Option<u64>,
    /// The physical offset of the message at which the tail stays, because it is not durable.
    unsynced: Option<u64>,
    /// The tail wants none of the messages from there up to this queue offset.
    examined_to: i64,
    /// Whether it wants the next one.
    wants_unsynced: bool,
    /// Whether the queue could lack messages at the last read, because they were not durable.
    was_held_back: bool,
    /// Whether a broker has shown that the queue reaches the offset at which the tail has begun.
    is_within_queue: bool,
}

impl TailRules {
    /// For a tail of a program.
    pub(crate) fn new(is_strict: bool, end: Option<SyncingEnd>) -> Self {
        Self { is_strict, end, ..Self::default() }
    }

    /// For a queue that the topic of the tail has got since its opening.
    pub(super) fn for_new_queue(&self) -> Self {
        let log_at_opening = self.log_at_opening.clone();
        Self { log_at_opening, ..Self::new(self.is_strict, self.end.clone()) }
    }

    /// Replaces the end, if it has one.
    pub(super) fn use_end(&mut self, end: Option<SyncingEnd>) {
        self.end = self.end.take().and(end);
    }

    /// Whom a tail at the end of its queue must ask for a sync, if it needs one.
    pub(super) fn awaited_sync(&self) -> Option<&SyncingEnd> {
        let awaits = self.wants_unsynced || self.was_held_back || self.begins_after.is_some();
        self.end.as_ref().filter(|_| awaits)
    }

    /// The physical offset of the next message of the queue, if that is not durable.
    pub(super) fn unsynced(&self) -> Option<u64> {
        self.unsynced
    }

    pub(super) fn examined_to(&self) -> i64 {
        self.examined_to
    }

    /// Whether another read at a position finds nothing, until the queue grows or is synced.
    pub(super) fn has_seen_all(&self, position: i64, queue_end: u64) -> bool {
        let seen_to = if self.unsynced.is_some() { self.examined_to } else { position };
        self.wants_unsynced || seen_to >= signed(queue_end)
    }

    /// The queue offsets from the one at which a new tail begins to the end of its queue. 0 stands
    /// for the oldest message. Fails if the messages at any other offset are gone.
    pub(super) fn begin(
        &mut self,
        reading: &Reading,
        request: &ReadRequest<'_>,
    ) -> Result<Range<u64>> {
        let ReadRequest { topic, queue_id, .. } = *request;
        let mut from = request.offset.cast_unsigned();
        let end = reading.end(topic, queue_id)?;
        if from > end && !reading.was_appended(topic, queue_id, from - 1)? {
            if self.is_strict {
                return Err(after_end(from, end));
            }
            if end > 0 {
                tracing::warn!(topic, queue_id, from, end, "a tail begins at the end of its queue");
                from = end;
            }
        }
        if self.is_strict {
            from = self.first_left(reading, request)?;
        }
        if let Some(last) = from.checked_sub(1).filter(|_| self.end.is_some()) {
            self.begins_after = match reading.queue(topic, queue_id)? {
                // The first read reports damage.
                Some(queue) if last < queue.range().end => {
                    let is_kept = queue.range().contains(&last);
                    is_kept.then(|| queue.physical_offset_before(from).ok()?).flatten()
                }
                // A reader has found it in the log.
                _ => reading.log.committed().get().checked_sub(1).filter(|_| from <= end),
            };
        }
        Ok(from..end)
    }

    /// The queue offset of the first message of a strict tail.
    fn first_left(&mut self, reading: &Reading, request: &ReadRequest<'_>) -> Result<u64> {
        let from = request.offset.cast_unsigned();
        if from == 0 {
            self.log_at_opening = Some(reading.log.min_offset()..reading.log.published());
        }
        // The first read of the tail reports any other failure, or waits for its end.
        let before_all = reading.read(&ReadRequest::new(request.topic, request.queue_id, -1));
        let first = before_all.ok().filter(|batch| batch.outcome == ReadOutcome::OffsetTooSmall);
        let Some(first) = first.map(|batch| batch.range.start).filter(|first| *first > from) else {
            return Ok(from);
        };
        if from == 0 {
            return Ok(first);
        }
        let Ok(batch) = reading.read(&request.clone().max_messages(1)) else { return Ok(from) };
        match self.check_none_gone(reading, request, &batch) {
            Err(error) if error.status() == Status::OffsetOutOfRange => Err(error),
            _ => Ok(from),
        }
    }

    /// Checks a read for a tail of a cluster, whose brokers do not tell whose messages they have
    /// removed.
    pub(super) fn check_remote(
        &mut self,
        request: &ReadRequest<'_>,
        batch: QueueBatch,
    ) -> Result<QueueBatch> {
        let from = request.offset.cast_unsigned();
        if self.is_strict && from > 0 && batch.outcome == ReadOutcome::OffsetTooSmall {
            return Err(Loss::Certain.error(from));
        }
        // Later, a slave that is behind can stand in for the master.
        let is_known = batch.outcome != ReadOutcome::NoMatchedLogicQueue;
        if self.is_strict && is_known && !self.is_within_queue && from > batch.range.end {
            return Err(after_end(from, batch.range.end));
        }
        self.is_within_queue |= is_known;
        Ok(batch)
    }

    /// Reads for a tail. If it asks for syncs, the batch has only durable messages.
    pub(super) fn read(
        &mut self,
        reading: &Reading,
        request: &ReadRequest<'_>,
    ) -> Result<QueueBatch> {
        if let Some(end) = &self.end {
            // This comes first, because the sync can end during the read.
            self.was_held_back = end.holds_messages_back();
            self.begins_after.take_if(|offset| end.limit(*offset) > *offset);
            if self.unsynced.is_some_and(|offset| end.limit(offset) <= offset) {
                return self.examine(reading, request);
            }
        }
        self.unsynced = None;
        self.wants_unsynced = false;
        let mut batch = reading.read(request)?;
        reading.check_is_open()?;
        if self.is_strict {
            self.check_none_gone(reading, request, &batch)?;
        }
        if batch.next_offset > request.offset && !batch.is_at_end() {
            self.end_before_unsynced(reading, request, &mut batch)?;
        }
        Ok(batch)
    }

    /// Looks for a wanted message among those that are not durable. The batch is empty.
    fn examine(&mut self, reading: &Reading, request: &ReadRequest<'_>) -> Result<QueueBatch> {
        let later = ReadRequest { offset: self.examined_to, max_messages: 1, ..request.clone() };
        let found = reading.read(&later)?;
        reading.check_is_open()?;
        if found.is_plain() || found.is_at_end() {
            self.note_examined(request, found.messages.first(), found.next_offset);
        } else {
            // Messages are gone. After the sync, a read finds out whether the tail wants them.
            self.wants_unsynced = true;
        }
        Ok(QueueBatch::new(ReadOutcome::NoMatchedMessage, Vec::new(), request.offset, found.range))
    }

    /// Call this after a read that has found this message first among those that are not durable.
    fn note_examined(&mut self, request: &ReadRequest<'_>, first: Option<&MessageView>, end: i64) {
        let offset_of = |it: &MessageView| it.offset_as_read_from(request.topic, request.queue_id);
        self.wants_unsynced = first.is_some();
        self.examined_to = self.examined_to.max(first.map_or(end, |it| offset_of(it).to_i64()));
    }

    /// Fails if a read has passed messages of the tail that are gone.
    fn check_none_gone(
        &self,
        reading: &Reading,
        request: &ReadRequest<'_>,
        batch: &QueueBatch,
    ) -> Result<()> {
        let from = request.offset.max(self.examined_to).cast_unsigned();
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
        request: &ReadRequest<'_>,
        batch: &mut QueueBatch,
    ) -> Result<()> {
        let Some(end) = &self.end else { return Ok(()) };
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
        let passed = request.offset.cast_unsigned().max(batch.range.start);
        let passed = passed..batch.next_offset.cast_unsigned();
        let is_durable = |it: &MessageView| it.physical_offset().get() < durable;
        let count = batch.messages.partition_point(is_durable);
        let queue = reading.queue(topic, queue_id)?;
        let files_end = queue.as_ref().map_or(0, |queue| queue.range().end);
        let mut first = None;
        for unit in queue.iter().flat_map(|queue| queue.units(passed.clone())) {
            let unit = unit?;
            if unit.physical_offset >= durable && unit.index < passed.end {
                first = Some((unit.index, unit.physical_offset));
                break;
            }
        }
        // A reader takes the rest from the log. There, it knows only the messages that it wants.
        if first.is_none() && files_end < passed.end && durable < reading.log.committed().get() {
            let end_of = |it: &MessageView| {
                let count = it.record().message_count_in(topic);
                it.offset_as_read_from(topic, queue_id).get() + u64::from(count)
            };
            first =
                Some((batch.messages[..count].last().map_or(0, end_of).max(files_end), durable));
        }
        if let Some((index, physical_offset)) = first {
            self.note_examined(request, batch.messages.get(count), batch.next_offset);
            batch.messages.truncate(count);
            batch.next_offset = signed(index.max(passed.start));
            self.unsynced = Some(physical_offset);
        }
        Ok(())
    }
}

fn after_end(from: u64, end: u64) -> Error {
    Error::new(Status::OffsetOutOfRange, "the tail would begin after the end of its queue")
        .at_offset(from)
        .expected(format!("at most {end}"), from)
        .advise("if the store was restored, choose again where to begin")
}
