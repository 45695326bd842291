//! The messages that the log has and their queues lack, as a reader finds them.
//!
//! The queues are behind the log while the dispatcher works, after its process was killed, and
//! while the store is written without queues. A reader cannot dispatch. So at the end of a queue's
//! files it reads the rest of the log once, and remembers where each queue continues.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{
    LastRefresh, LogItem, Records, TailLimit, is_border, read_checkpoint_if_possible,
};

use super::broker_queues::Filled;
use super::{QueueBatch, ReadRequest, Reading, Source, TimeBoundary, WatchedStore, signed};
use crate::collections::OrderedMap;
use crate::files::codec::light_queue::light_positions;
use crate::files::codec::record::CrcCheck;
use crate::files::codec::{MAX_INDEX, RecordView};
use crate::runtime::error::Result;
use crate::sys::sync::Mutex;
use crate::types::status::ReadOutcome;

/// Each message begins within so many bytes after a mark of its queue.
const MARK_SPAN_BYTES: u64 = 4 << 10;

/// What a reader knows about the end of the log.
#[derive(Debug, Default)]
pub(super) struct Undispatched {
    checkpoint: Mutex<KnownCheckpoint>,
    part: Mutex<Part>,
}

#[derive(Debug, Default)]
struct KnownCheckpoint {
    last: LastRefresh,
    /// `None` if the store has no queues.
    dispatched_offset: Option<u64>,
    /// Where that offset is from, if the checkpoint does not have it.
    filled: Option<Filled>,
    /// Whether the queues still have what the writer has dispatched since then without a sync.
    has_same_cache: bool,
}

/// A part of the log that was read, and its messages by topic and queue id.
#[derive(Debug, Default)]
struct Part {
    range: Range<u64>,
    topics: OrderedMap<String, OrderedMap<i32, QueueRest>>,
}

/// The messages of one queue in a [`Part`].
#[derive(Debug, Default)]
struct QueueRest {
    indexes: Range<u64>,
    /// The queue offset and the physical offset of some of them, ascending.
    marks: Vec<(u64, u64)>,
}

/// A physical offset before which the queues have all messages. Take it before a look at a queue,
/// so that no message is between that queue and the rest of the log.
#[derive(Debug, Clone, Copy)]
pub(super) struct DispatchedTo<'a> {
    reading: &'a Reading,
    watched: &'a WatchedStore,
    offset: u64,
}

/// Gets a message with its queue offsets, and decides whether to continue.
type Visitor<'a> = dyn FnMut(&MessageView, Range<u64>) -> Result<ControlFlow<()>> + 'a;

impl Part {
    fn add_record(&mut self, record: &RecordView<'_>) {
        if !record.is_queued() {
            return;
        }
        let offset = record.physical_offset().get();
        let index = record.queue_offset().get();
        self.add(&record.topic(), record.queue_id(), index, record.message_count(), offset);
        for light in light_positions(record) {
            self.add(light.topic, light.queue_id, light.index, 1, offset);
        }
    }

    fn add(&mut self, topic: &str, queue_id: i32, index: u64, count: u32, offset: u64) {
        if index > MAX_INDEX || queue_id < 0 {
            return;
        }
        let queues = match self.topics.get_mut(topic) {
            Some(queues) => queues,
            None => self.topics.entry(topic.to_owned()).or_default(),
        };
        let new = || QueueRest { indexes: index..index, marks: Vec::new() };
        let rest = queues.entry(queue_id).or_insert_with(new);
        // The dispatcher also skips a queue offset that is repeated.
        if index < rest.indexes.end {
            return;
        }
        rest.indexes.end = index + u64::from(count);
        if rest.marks.last().is_none_or(|(_, mark)| offset - mark >= MARK_SPAN_BYTES) {
            rest.marks.push((index, offset));
        }
    }

    fn rest_of(&self, topic: &str, queue_id: i32) -> Option<&QueueRest> {
        self.topics.get(topic)?.get(&queue_id)
    }
}

impl Reading {
    /// `None` unless this is a reader that must look for messages in the log. The process of a
    /// shared store asks its leader to dispatch them, unless that one is stalled.
    pub(super) fn dispatched_to(&self) -> Result<Option<DispatchedTo<'_>>> {
        let Source::WatchedStore(watched) = &self.source else { return Ok(None) };
        let relies_on_leader =
            watched.has_leader() && !watched.leader().is_some_and(|leader| leader.is_stalled());
        if relies_on_leader || watched.accepts_lost_queues.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let offset = watched.dispatched_offset()?;
        Ok(offset.map(|offset| DispatchedTo { reading: self, watched, offset }))
    }
}

impl WatchedStore {
    fn dispatched_offset(&self) -> Result<Option<u64>> {
        let shown = self.dispatched().offset();
        let end = self.log.committed().get();
        let mut known = self.undispatched.checkpoint.lock();
        let is_usable = known.dispatched_offset.is_some() && known.has_same_cache;
        if !(is_usable && shown >= end) && known.last.is_old(0) {
            *known = self.read_known_checkpoint(known.filled)?;
        }
        let Some(synced) = known.dispatched_offset else { return Ok(None) };
        // The file with this word can be damaged.
        let is_plausible = || shown > end || is_border(&self.log, shown);
        let is_later = known.has_same_cache && shown > synced && is_plausible();
        Ok(Some(if is_later { shown } else { synced }))
    }

    fn read_known_checkpoint(&self, last: Option<Filled>) -> Result<KnownCheckpoint> {
        let known = read_checkpoint_if_possible(self.log.disk(), &self.store_path)?;
        let has_same_cache = known.as_ref().is_some_and(|known| self.may_have_same_cache(known));
        let mut filled = None;
        let dispatched_offset = match known.as_ref().and_then(|known| known.notes) {
            Some(_) if self.is_log_alone()? => None,
            Some(notes) => Some(notes.dispatched_offset),
            None => Some(filled.insert(self.find_filled(known.as_ref(), last)?).offset),
        };
        Ok(KnownCheckpoint { last: LastRefresh::now(0), dispatched_offset, filled, has_same_cache })
    }
}

impl DispatchedTo<'_> {
    /// Reads the log as far as a reader may, and shows the result to `look`.
    fn with_part(self, look: &mut dyn FnMut(&Part) -> Result<()>) -> Result<()> {
        let Self { watched, offset, .. } = self;
        let log = &watched.log;
        let start = offset.max(log.min_offset());
        let mut end = log.committed().get();
        if start < end {
            end = end.min(TailLimit(Arc::clone(&watched.of_log)).limit_now(start)?);
        }
        let mut part = watched.undispatched.part.lock();
        let known = part.range.clone();
        // The messages that were dispatched since may stay, while they are the smaller half.
        let is_of_use = (log.min_offset()..=start).contains(&known.start)
            && start <= known.start.midpoint(known.end);
        if !is_of_use {
            *part = Part { range: start..start, topics: OrderedMap::new() };
        }
        let mut records = Records::new(log, part.range.end..end, CrcCheck::Skip);
        while let Some(item) = records.visit(|record| part.add_record(record))? {
            if let LogItem::Damaged { error, .. } = item {
                return Err(error);
            }
            part.range.end = records.offset();
        }
        look(&part)
    }

    /// The topics that have messages in the rest of the log.
    pub(super) fn topics(self) -> Result<Vec<String>> {
        let mut topics = Vec::new();
        self.with_part(&mut |part| {
            topics.extend(part.topics.keys().cloned());
            Ok(())
        })?;
        Ok(topics)
    }

    /// The queues of a topic that have messages in the rest of the log.
    pub(super) fn queue_ids(self, topic: &str) -> Result<Vec<i32>> {
        let mut ids = Vec::new();
        self.with_part(&mut |part| {
            ids.extend(part.topics.get(topic).into_iter().flat_map(OrderedMap::keys));
            Ok(())
        })?;
        Ok(ids)
    }

    /// The queue offsets of a queue, of which its files have `in_files`. It does not reach over
    /// messages whose queue files are lost.
    pub(super) fn range(self, topic: &str, id: i32, in_files: Range<u64>) -> Result<Range<u64>> {
        let mut range = in_files.clone();
        self.with_part(&mut |part| {
            let Some(QueueRest { indexes, .. }) = part.rest_of(topic, id) else { return Ok(()) };
            if indexes.start <= in_files.end {
                range.end = indexes.end.max(in_files.end);
            } else if self.offset < self.watched.log.min_offset() {
                // Retention has removed those in between, and all before them.
                range = indexes.clone();
            }
            Ok(())
        })?;
        Ok(range)
    }

    /// Shows the messages of a queue from a queue offset on, each with its queue offsets.
    fn for_each(
        self,
        (topic, queue_id): (&str, i32),
        mut next: u64,
        see: &mut Visitor<'_>,
    ) -> Result<()> {
        self.with_part(&mut |part| {
            let Some(QueueRest { marks, .. }) = part.rest_of(topic, queue_id) else {
                return Ok(());
            };
            let first = marks.partition_point(|(index, _)| *index <= next).saturating_sub(1);
            for &(_, mark) in marks.iter().skip(first) {
                let span = mark..part.range.end.min(mark + MARK_SPAN_BYTES);
                let mut records = Records::new(&self.watched.log, span, CrcCheck::Skip);
                while let Some(message) = records.next_or_fail()? {
                    let record = message.record();
                    let Some(index) = record.queue_offset_in(topic, queue_id) else { continue };
                    let end = index.get() + u64::from(record.message_count_in(topic));
                    if end > next && index.get() <= MAX_INDEX {
                        next = end;
                        if see(&message, index.get()..end)?.is_break() {
                            return Ok(());
                        }
                    }
                }
            }
            Ok(())
        })
    }

    /// Continues a read that has found nothing at the end of the queue's files.
    pub(super) fn read(self, request: &ReadRequest<'_>, at_end: QueueBatch) -> Result<QueueBatch> {
        let ReadRequest { topic, queue_id, .. } = *request;
        let range = self.range(topic, queue_id, at_end.range.clone())?;
        if range == at_end.range {
            return Ok(at_end);
        }
        let empty = |outcome, next| QueueBatch::new(outcome, Vec::new(), next, range.clone());
        let offset = match u64::try_from(request.offset).ok().filter(|it| *it >= range.start) {
            None => return Ok(empty(ReadOutcome::OffsetTooSmall, signed(range.start))),
            Some(offset) if offset > range.end => {
                return Ok(empty(ReadOutcome::OffsetOverflowBadly, signed(range.end)));
            }
            Some(offset) if offset == range.end => {
                return Ok(empty(ReadOutcome::OffsetOverflowOne, request.offset));
            }
            Some(offset) => offset,
        };
        let mut batch = empty(ReadOutcome::NoMatchedMessage, request.offset);
        let mut room = request.room();
        let read = self.for_each((topic, queue_id), offset, &mut |message, indexes| {
            if indexes.start >= range.end.min(offset.saturating_add(request.max_units())) {
                return Ok(ControlFlow::Break(()));
            }
            if request.filter.matches(message) {
                if !room.take(message, topic) {
                    return Ok(ControlFlow::Break(()));
                }
                // This checks the CRC.
                batch.messages.extend(self.reading.message_at(message.physical_offset().get())?);
                batch.outcome = ReadOutcome::Found;
            }
            batch.next_offset = signed(indexes.end);
            Ok(ControlFlow::Continue(()))
        });
        // The intact messages come first. The next read reports the damage.
        if batch.messages.is_empty() { read.map(|()| batch) } else { Ok(batch) }
    }

    /// Continues a search by time after the queue's files, which end at `from`. `None` if the
    /// message for [`TimeBoundary::Upper`] is not there.
    pub(super) fn offset_at_time(
        self,
        queue: (&str, i32),
        from: u64,
        time_ms: i64,
        boundary: TimeBoundary,
    ) -> Result<Option<u64>> {
        let now_ms = self.reading.clock.wall_ms();
        let mut found = None;
        self.for_each(queue, from, &mut |message, indexes| {
            let record = message.record();
            found = Some(match boundary {
                TimeBoundary::Lower if record.store_timestamp_ms() < time_ms => indexes.end,
                TimeBoundary::Upper if record.may_be_stored_within(i64::MIN, time_ms, now_ms) => {
                    indexes.start
                }
                TimeBoundary::Lower | TimeBoundary::Upper => return Ok(ControlFlow::Break(())),
            });
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(found)
    }
}
