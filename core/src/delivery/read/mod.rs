//! Reads messages by queue. The consume queue gives the position of a message, and the log its
//! record.

mod async_tail;
mod broker_queues;
mod follow;
mod gap;
mod key;
mod locator;
mod lost_queues;
mod moved_span;
mod remote;
mod removed;
mod search;
mod tail;
mod tail_keys;
mod tail_rules;
mod tail_steps;
mod time_hint;
mod topic;
mod undispatched;
mod unindexed;
mod visible;
mod wait;

pub use async_tail::AsyncTail;
pub(crate) use key::KeyKind;
pub(crate) use moved_span::{MOVES_FILE, has_moved, newest_span, span_text};
pub(crate) use remote::{AnyQueues, RemoteQueues};
pub(crate) use removed::{Loss, Unread};
pub(crate) use search::Search;
pub use tail::Tail;
pub(crate) use tail_rules::TailRules;
use time_hint::TimeHint;
pub use topic::TopicTail;
pub use wait::WaitFuture;
pub(crate) use wait::poll_any;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Deletions, KnownEnds, WatchedLog, later_packed_at, layout_at};

use gap::QueueGaps;
use tail_keys::TailKeys;
use unindexed::IndexLook;

use crate::delivery::dispatch::Dispatcher;
use crate::files::clock::Clock;
use crate::files::codec::record::{CrcCheck, RecordLayout, parse_usual};
use crate::files::codec::{QueueKind, RecordView};
use crate::files::mapped::{MappedFileQueue, Pin};
use crate::filter::Filter;
use crate::indexes::consume_queue::{
    ConsumeQueue, ConsumeQueues, DecodedUnit, Unit, Units, WatchedLogBounds, partition_point,
};
use crate::indexes::index::Index;
use crate::jobs::Identity;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::Mutex;
use crate::types::offset::{QueueOffset, decode_offset_message_id};
use crate::types::status::{ReadOutcome, Status};

/// The most units that one read looks at, or `max_messages` if that is more.
const SCANNED_UNITS: u64 = 800;
/// The fewest units that a read takes from the file at first.
const FIRST_UNITS: u64 = 16;
/// While a read checks a record, the processor fetches the one that is so many units later.
const FETCH_DISTANCE_UNITS: u64 = 16;
/// The most bytes of a record that are fetched. The processor fetches the others by itself.
const FETCHED_BYTES: usize = 512;

/// Which messages to read from a queue.
///
/// ```
/// use cairnlog::{Filter, ReadRequest};
///
/// let wanted = Filter::tags("a || b")?;
/// let request = ReadRequest::new("orders", 0, 42).max_messages(100).filter(wanted);
/// # Ok::<(), cairnlog::Error>(())
/// ```
#[derive(Debug, Clone)]
pub struct ReadRequest<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The queue.
    pub queue_id: i32,
    /// The queue offset of the first wanted message. A negative one is before every message.
    pub offset: i64,
    /// The maximum number of messages to return; at least one. An inner batch in a batch queue is
    /// returned as one message and counts as all that it holds. Default 32.
    pub max_messages: usize,
    /// The maximum size of the returned records, in bytes. The first message is returned in any
    /// case. Default 128 MiB.
    pub max_bytes: usize,
    /// Which messages are wanted. Default all.
    pub filter: Filter,
}

impl<'a> ReadRequest<'a> {
    /// Asks for up to 32 messages, from a queue offset on.
    #[must_use]
    pub fn new(topic: &'a str, queue_id: i32, offset: i64) -> Self {
        let filter = Filter::all();
        Self { topic, queue_id, offset, max_messages: 32, max_bytes: 128 << 20, filter }
    }

    /// Sets the maximum number of messages to return.
    #[must_use]
    pub fn max_messages(mut self, max_messages: usize) -> Self {
        self.max_messages = max_messages;
        self
    }

    /// Sets the maximum size of the returned records, in bytes. The first message is returned in
    /// any case.
    #[must_use]
    pub fn max_bytes(mut self, max_bytes: usize) -> Self {
        self.max_bytes = max_bytes;
        self
    }

    /// Sets which messages are wanted.
    #[must_use]
    pub fn filter(mut self, filter: Filter) -> Self {
        self.filter = filter;
        self
    }
}

/// Messages that were read from a queue, and the offset of the next read.
#[derive(Debug, Clone)]
pub struct QueueBatch {
    outcome: ReadOutcome,
    messages: Vec<MessageView>,
    next_offset: i64,
    range: std::ops::Range<u64>,
    /// The queue offset after the last message that the read has passed because retention has
    /// removed it, or 0.
    removed_end: u64,
}

impl QueueBatch {
    pub(crate) fn new(
        outcome: ReadOutcome,
        messages: Vec<MessageView>,
        next_offset: i64,
        range: std::ops::Range<u64>,
    ) -> Self {
        Self { outcome, messages, next_offset, range, removed_end: 0 }
    }

    /// The outcome, which says why there are no messages if there are none.
    #[must_use]
    pub fn outcome(&self) -> ReadOutcome {
        self.outcome
    }

    /// The messages, in the order of the queue. Each pins its log file.
    #[must_use]
    pub fn messages(&self) -> &[MessageView] {
        &self.messages
    }

    /// The messages, without the batch.
    #[must_use]
    pub fn into_messages(self) -> Vec<MessageView> {
        self.messages
    }

    /// The queue offset at which to continue reading.
    #[must_use]
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// The queue offset of the queue's first message, at the time of the read.
    #[must_use]
    pub fn min_offset(&self) -> QueueOffset {
        QueueOffset::new(self.range.start)
    }

    /// The queue offset after the queue's last message, at the time of the read. Before the last
    /// batch, it may not yet count what another process has just appended.
    #[must_use]
    pub fn max_offset(&self) -> QueueOffset {
        QueueOffset::new(self.range.end)
    }
}

/// Which message to find around a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeBoundary {
    /// The first message stored at or after the time. The end of the queue if there is none.
    Lower,
    /// The last message stored at or before the time. The first message if there is none.
    Upper,
}

/// The parts of a store that reading needs.
#[derive(Debug, Clone)]
pub(crate) struct Reading {
    pub(crate) log: Arc<MappedFileQueue>,
    pub(crate) queues: Arc<ConsumeQueues>,
    /// `None` in a store without a key index.
    pub(crate) index: Option<Arc<Index>>,
    pub(crate) source: Source,
    /// Whether reads check the CRC of a message.
    pub(crate) crc: CrcCheck,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) deletions: Arc<dyn Deletions>,
}

/// The process that writes the queues.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    /// This process.
    Dispatcher(Arc<Dispatcher>),
    /// Another process, which this one follows.
    WatchedStore(Arc<WatchedStore>),
}

/// Follows the log, the queues and the index of a store that another process writes.
#[derive(Debug)]
pub(crate) struct WatchedStore {
    pub(crate) of_log: Arc<WatchedLog>,
    queues: Arc<ConsumeQueues>,
    index: Option<Arc<Index>>,
    index_look: Mutex<IndexLook>,
    tail_keys: TailKeys,
    known_groups: Mutex<follow::KnownGroups>,
    lacking: QueueGaps,
    undispatched: undispatched::Undispatched,
    /// Not set until a call needs to know where a queue ends.
    lost: OnceLock<lost_queues::LostQueues>,
    queue_check: locator::QueueCheck,
    /// Whether the caller takes from the log what the queues lack, so that this is no error.
    accepts_lost_queues: AtomicBool,
    /// Set in a shared store.
    leader: OnceLock<Weak<dyn LeaderLog>>,
}

/// The leader of a shared store, which a reader can ask.
pub(crate) trait LeaderLog: KnownEnds {
    /// Reads through the engine if this process leads, which needs no look at the files.
    fn read_here(&self, request: &ReadRequest<'_>) -> Option<QueueBatch>;
    /// The queues have at least the messages before this physical offset.
    fn dispatched(&self) -> u64;
    /// Brings all messages into their queues. Returns false if one cannot be written there.
    fn dispatch(&self) -> bool;
    /// Like [`LeaderLog::dispatch`], if the queues may lack a message of this process.
    fn dispatch_own_appends(&self);
    /// Whether the last [`LeaderLog::dispatch`] got no answer.
    fn is_stalled(&self) -> bool;
    /// Fails if the last [`LeaderLog::dispatch`] did, and the log has the message of this offset.
    fn check_goes_on(&self, topic: &str, queue_id: i32, offset: u64) -> Result<()>;
}

/// The progress of a read that fills a batch.
struct Filling {
    /// Pins the file of an earlier record, from that record to the readable end. The next record is
    /// usually in the same file.
    near: Option<Pin>,
    messages: usize,
    bytes: usize,
    next: u64,
}

impl Reading {
    /// Reads messages through the files of a queue, starting at a queue offset. At their end, it
    /// first lets the store dispatch what was appended before the call.
    pub(crate) fn read_files(&self, request: &ReadRequest<'_>) -> Result<QueueBatch> {
        if let Source::WatchedStore(watched) = &self.source {
            let of_leader = watched.leader().and_then(|leader| leader.read_here(request));
            if let Some(batch) = of_leader.or_else(|| self.read_unchanged(watched, request)) {
                return Ok(batch);
            }
        }
        let before = self.dispatched();
        let batch = self.read_dispatched(request)?;
        // The dispatcher may have written the message to its queue since the first read.
        if batch.is_at_end() && (self.refresh() || self.dispatched() != before) {
            return self.read_dispatched(request);
        }
        Ok(batch)
    }

    /// Reads before the end of a queue that has not grown, without a look at its files. `None` if
    /// the read gets no further, because the files may have been replaced.
    fn read_unchanged(
        &self,
        watched: &WatchedStore,
        request: &ReadRequest<'_>,
    ) -> Option<QueueBatch> {
        let queue = watched.unchanged_queue(request.topic, request.queue_id)?;
        let range = queue.range();
        let offset = u64::try_from(request.offset).ok().filter(|offset| range.contains(offset))?;
        let batch = self.read_units(&queue, offset, range, request).ok()?;
        matches!(batch.outcome, ReadOutcome::Found | ReadOutcome::NoMatchedMessage)
            .then_some(batch)
            .filter(|batch| batch.next_offset > request.offset)
    }

    /// The physical offset up to which the log is known to be dispatched.
    fn dispatched(&self) -> u64 {
        match &self.source {
            Source::Dispatcher(dispatcher) => dispatcher.dispatched().get(),
            Source::WatchedStore(watched) => {
                watched.leader().map_or(0, |leader| leader.dispatched())
            }
        }
    }

    /// Dispatches what was appended before this call, or asks the leader of a shared store for it.
    /// Returns false if that was dispatched already.
    pub(crate) fn refresh(&self) -> bool {
        match &self.source {
            Source::Dispatcher(dispatcher) => dispatcher.refresh(),
            Source::WatchedStore(watched) => {
                let Some(leader) = watched.leader() else { return false };
                let before = leader.dispatched();
                // Without a new message, the leader would only repeat its last answer.
                watched.dispatched_end() != Some(before)
                    && (!leader.dispatch() || leader.dispatched() != before)
            }
        }
    }

    fn read_dispatched(&self, request: &ReadRequest<'_>) -> Result<QueueBatch> {
        let end = |outcome, next_offset, range| {
            Ok(QueueBatch::new(outcome, Vec::new(), next_offset, range))
        };
        let offset = u64::try_from(request.offset).unwrap_or(0);
        let Some(queue) = self.queue(request.topic, request.queue_id)? else {
            self.check_goes_on(request.topic, request.queue_id, offset)?;
            return end(ReadOutcome::NoMatchedLogicQueue, 0, 0..0);
        };
        let range = queue.range();
        if offset < range.start && self.will_come(&queue, offset..range.start)? {
            return end(ReadOutcome::OffsetFoundNull, request.offset, range);
        }
        if range.end > 0 && (offset < range.start || request.offset < 0) {
            return end(ReadOutcome::OffsetTooSmall, signed(range.start), range);
        }
        if offset < range.end {
            return self.read_units(&queue, offset, range, request);
        }
        self.check_goes_on(request.topic, request.queue_id, offset)?;
        if range.end == 0 {
            return end(ReadOutcome::NoMessageInQueue, 0, range);
        }
        if offset <= self.appended_end(request.topic, request.queue_id, range.end) {
            return end(ReadOutcome::OffsetOverflowOne, request.offset, range);
        }
        end(ReadOutcome::OffsetOverflowBadly, signed(range.end), range)
    }

    /// Looks at units until the batch is full, the queue's file ends, or the limit of units is
    /// reached.
    fn read_units(
        &self,
        queue: &ConsumeQueue,
        offset: u64,
        range: std::ops::Range<u64>,
        request: &ReadRequest<'_>,
    ) -> Result<QueueBatch> {
        let wanted = request.max_messages as u64;
        let max = request.max_units().min(range.end - offset);
        // The unit after the wanted ones shows that the batch is full. If a filter leaves out
        // messages, the loop below reads more units.
        let first = wanted.saturating_add(1).max(FIRST_UNITS).min(max);
        let units = queue.read(offset, first)?;
        let count = units.len();
        if let Some(next) = self.index_after_gap(queue, offset, &units)? {
            let will_come = self.will_come(queue, offset..next)?;
            if will_come || count == 0 {
                let next_offset = signed(if will_come { offset } else { next });
                let outcome = ReadOutcome::OffsetFoundNull;
                return Ok(QueueBatch::new(outcome, Vec::new(), next_offset, range));
            }
        }
        let mut batch = QueueBatch {
            outcome: ReadOutcome::NoMatchedMessage,
            messages: Vec::with_capacity(request.max_messages.min(count)),
            next_offset: signed(offset),
            range,
            removed_end: 0,
        };
        let mut filling = Filling { near: None, messages: 0, bytes: 0, next: offset };
        let mut units = units;
        let mut seen = 0;
        let first = units.first;
        loop {
            let full = self.fill(&mut batch, &mut filling, queue, &units, request)?;
            let count = units.len() as u64;
            seen += count;
            if full || seen >= max {
                break;
            }
            units = queue.read_on(&units, count.saturating_mul(2).min(max - seen))?;
            if units.len() == 0 {
                break;
            }
        }
        // With a reader this is no error: another process is building the queue again, and the
        // reader waits for it.
        if filling.next == offset && matches!(self.source, Source::Dispatcher(_)) {
            return Err(mismatch(queue, first, "a unit belongs to other queue offsets"));
        }
        batch.next_offset = signed(filling.next);
        Ok(batch)
    }

    /// The fast path of [`Reading::fill`] for a simple queue without a filter. Adds the messages of
    /// the first units, and returns their number. It stops before a unit that needs a decision: if
    /// the batch is full, the record is in another file or is not usual, or a check fails.
    #[inline(never)]
    fn fill_usual(
        &self,
        batch: &mut QueueBatch,
        filling: &mut Filling,
        queue: &ConsumeQueue,
        units: &Units,
        request: &ReadRequest<'_>,
    ) -> usize {
        if queue.kind() != QueueKind::Simple || !request.filter.is_all() {
            return 0;
        }
        if filling.near.is_none() {
            filling.near = units.get(units.first).and_then(|it| self.log.pin(it.physical_offset));
        }
        let Some(near) = &filling.near else { return 0 };
        let room = request.max_messages.saturating_sub(filling.messages);
        let mut bytes = filling.bytes;
        let mut taken = 0;
        let messages = &mut batch.messages;
        for (number, decoded) in units.iter().take(room) {
            let DecodedUnit::Unit(unit) = decoded else { break };
            let with_unit = bytes.saturating_add(unit.size_bytes as usize);
            if with_unit > request.max_bytes || number >= batch.range.end {
                break;
            }
            fetch_later_record(near, units, number, &request.filter);
            let stored = near.bytes_at(unit.physical_offset);
            let Some(layout) = parse_usual(stored, unit.physical_offset, self.crc) else { break };
            let record = RecordView::new(stored, layout);
            let is_right = layout.size == unit.size_bytes
                && record.queue_kind() == QueueKind::Simple
                && is_in_own_queue(&record, queue, number)
                && near.is_intact(usize::MAX);
            if !is_right {
                break;
            }
            // With this check, the compiler writes the view in place. Copying a new view would
            // stall the processor.
            if messages.len() == messages.capacity() {
                break;
            }
            let Some(pin) = near.at(unit.physical_offset) else { break };
            messages.push(MessageView::new(pin, layout));
            bytes = with_unit;
            taken += 1;
        }
        if taken > 0 {
            batch.outcome = ReadOutcome::Found;
            filling.messages += taken;
            filling.bytes = bytes;
            filling.next = filling.next.max(units.first + taken as u64);
        }
        taken
    }

    /// Adds the messages of units to the batch. True if the batch is complete.
    fn fill(
        &self,
        batch: &mut QueueBatch,
        filling: &mut Filling,
        queue: &ConsumeQueue,
        units: &Units,
        request: &ReadRequest<'_>,
    ) -> Result<bool> {
        let taken = self.fill_usual(batch, filling, queue, units, request);
        for (number, decoded) in units.iter().skip(taken) {
            if let Some(near) = &filling.near {
                fetch_later_record(near, units, number, &request.filter);
            }
            if decoded == DecodedUnit::Free {
                // A queue has no free units before its end, so this is damage.
                let lacked = filling.next..batch.range.end;
                if batch.messages.is_empty() && !self.will_be_written(queue, number, lacked)? {
                    return Err(mismatch(queue, number, "a unit is missing"));
                }
                return Ok(true);
            }
            let DecodedUnit::Unit(unit) = decoded else {
                // This queue offset has no message, or it is inside an inner batch that was already
                // read.
                filling.next = filling.next.max(number + 1);
                continue;
            };
            let messages = filling.messages.saturating_add(unit.messages as usize);
            let bytes = filling.bytes.saturating_add(unit.size_bytes as usize);
            let full = messages > request.max_messages || bytes > request.max_bytes;
            if full && !batch.messages.is_empty() || unit.index >= batch.range.end {
                return Ok(true);
            }
            filling.next = filling.next.max(unit.index_end());
            if !unit.may_match(&request.filter) {
                batch.outcome = batch.unless_found(ReadOutcome::NoMatchedMessage);
                continue;
            }
            let message = match self.message(queue, number, unit, &mut filling.near) {
                Ok(Some(message)) => message,
                Ok(None) => {
                    batch.outcome = batch.unless_found(ReadOutcome::MessageWasRemoving);
                    batch.removed_end = unit.index_end();
                    continue;
                }
                Err(error) if batch.messages.is_empty() => return Err(error),
                Err(_) => {
                    // Returns the good messages first. The next read reports the damage.
                    filling.next = unit.index;
                    return Ok(true);
                }
            };
            if !request.filter.matches_record(&message.record()) {
                batch.outcome = batch.unless_found(ReadOutcome::NoMatchedMessage);
                continue;
            }
            filling.messages = messages;
            filling.bytes = bytes;
            if queue.kind() == QueueKind::Simple {
                let count = message.record().message_count_in(queue.topic());
                filling.next = filling.next.max(unit.index + u64::from(count));
            }
            batch.messages.push(message);
            batch.outcome = ReadOutcome::Found;
        }
        Ok(false)
    }

    /// The message of a unit. `None` if retention removed it. `near` pins an earlier message, which
    /// is usually in the same file.
    // Inlined, because the call alone would take a tenth of the time.
    #[inline(always)]
    fn message(
        &self,
        queue: &ConsumeQueue,
        number: u64,
        unit: Unit,
        near: &mut Option<Pin>,
    ) -> Result<Option<MessageView>> {
        let pin = match near.as_ref().and_then(|pin| pin.at(unit.physical_offset)) {
            Some(pin) => pin,
            None => match self.pin(queue, number, unit)? {
                Some(pin) => near.insert(pin).clone(),
                None => return Ok(None),
            },
        };
        let usual = parse_usual(pin.bytes(), unit.physical_offset, self.crc);
        let layout = match usual.filter(|layout| pin.is_intact(layout.size as usize)) {
            Some(layout) => layout,
            None => self
                .layout_at(&pin, unit.physical_offset)?
                .ok_or_else(|| mismatch(queue, number, "a unit points to no record"))?,
        };
        let message = MessageView::new(pin, layout);
        if !belongs(&message.record(), queue, unit.index) || message.size_bytes() != unit.size_bytes
        {
            return Err(mismatch(queue, number, "a unit points to another message"));
        }
        Ok(Some(message))
    }

    /// Pins the log from the beginning of a unit's record to the readable end of the file. `None`
    /// if retention removed the record.
    fn pin(&self, queue: &ConsumeQueue, number: u64, unit: Unit) -> Result<Option<Pin>> {
        if unit.physical_offset < self.log.min_offset() {
            return Ok(None);
        }
        let pin = self.log.pin(unit.physical_offset);
        if pin.is_none() && unit.physical_offset >= self.log.min_offset() {
            self.log.check_has_file(unit.physical_offset)?;
            return Err(mismatch(queue, number, "a unit points beyond the end of the log"));
        }
        Ok(pin)
    }

    /// The queue offset of the message that was stored around a time. In a batch queue, this is the
    /// first offset of the batch.
    ///
    /// After the clock was set back, a store time can be in the future, and the real one is not
    /// known. Such a message counts for both boundaries if it may have been stored then.
    pub(crate) fn offset_at_time(
        &self,
        queue: &ConsumeQueue,
        time_ms: i64,
        boundary: TimeBoundary,
    ) -> Result<u64> {
        let now_ms = self.clock.wall_ms();
        let range = queue.range();
        let numbers = queue.numbers_of(range.clone())?;
        let before = |number: u64, unit: DecodedUnit| {
            let Some(time) = self.time_of(queue, number, unit)? else {
                return Ok(true);
            };
            Ok(match boundary {
                TimeBoundary::Lower => time < time_ms,
                TimeBoundary::Upper if time > now_ms => {
                    let message = self.message_of(queue, number)?;
                    message.is_none_or(|message| {
                        message.record().may_be_stored_within(i64::MIN, time_ms, now_ms)
                    })
                }
                TimeBoundary::Upper => time <= time_ms,
            })
        };
        let hint = match boundary {
            TimeBoundary::Lower => TimeHint::find(&self.log, queue, &numbers, time_ms),
            TimeBoundary::Upper => None,
        };
        let hinted = hint.map_or(Ok(None), |hint| hint.search(queue, &before))?;
        let search = || partition_point(numbers.clone(), |it| before(it, queue.unit(it)?));
        let first_after = hinted.map_or_else(search, Ok)?;
        let number = match boundary {
            TimeBoundary::Lower => first_after,
            TimeBoundary::Upper => first_after.saturating_sub(1).max(numbers.start),
        };
        Ok(queue.index_of(number)?.clamp(range.start, range.end))
    }

    /// The current state of a queue. `None` if it never had a message.
    #[inline]
    pub(crate) fn queue(&self, topic: &str, queue_id: i32) -> Result<Option<Arc<ConsumeQueue>>> {
        match &self.source {
            Source::Dispatcher(_) => {
                Ok(self.queues.find(topic, queue_id).filter(|queue| queue.exists()))
            }
            // What keeps this process from the files may keep the dispatcher from them, too.
            Source::WatchedStore(watched) => watched.queue(topic, queue_id).or_else(|error| {
                self.refresh();
                self.check_goes_on(topic, queue_id, 0).and(Err(error))
            }),
        }
    }

    /// The queue offset after the last appended message of a queue, whose files end at `end`. A
    /// reader knows only `end` without reading the log.
    fn appended_end(&self, topic: &str, queue_id: i32, end: u64) -> u64 {
        match &self.source {
            Source::Dispatcher(dispatcher) => end.max(dispatcher.next_offset(topic, queue_id)),
            Source::WatchedStore(_) => end,
        }
    }

    /// The queue offset after the last message of a queue, also if that is not dispatched yet.
    pub(crate) fn end(&self, topic: &str, queue_id: i32) -> Result<u64> {
        let end = self.range(topic, queue_id)?.map_or(0, |range| range.end);
        Ok(self.appended_end(topic, queue_id, end))
    }

    /// Fails if the log has the message of a queue offset, but the message cannot be written to its
    /// queue at present.
    pub(crate) fn check_goes_on(&self, topic: &str, queue_id: i32, index: u64) -> Result<()> {
        match &self.source {
            Source::Dispatcher(dispatcher) => dispatcher.check_goes_on(topic, queue_id, index),
            Source::WatchedStore(watched) => match watched.leader() {
                Some(leader) => leader.check_goes_on(topic, queue_id, index),
                None => watched.check_queues(|lost_topic, lost_id, last| {
                    let end = || self.queues.find(topic, queue_id).map_or(0, |it| it.range().end);
                    (lost_topic, lost_id) == (topic, queue_id) && last >= index.max(end())
                }),
            },
        }
    }

    /// Whether another process writes the store, and does that without queues.
    pub(crate) fn follows_log_alone(&self) -> Result<bool> {
        let Source::WatchedStore(watched) = &self.source else { return Ok(false) };
        watched.is_log_alone()
    }

    /// Fails if the store is written without queues. Also fails if files of a topic's queues are
    /// lost, or of one of them, or of any queue.
    pub(crate) fn check_queues(&self, topic: Option<&str>, queue_id: Option<i32>) -> Result<()> {
        let Source::WatchedStore(watched) = &self.source else { return Ok(()) };
        watched.check_queues(|lost_topic, lost_id, _| {
            let is_asked = topic.is_none_or(|topic| topic == lost_topic);
            // A list of queues or topics is wrong only if a whole queue is gone.
            let is_gone = || self.queues.find(lost_topic, lost_id).is_none_or(|it| !it.exists());
            is_asked && queue_id.map_or_else(is_gone, |queue_id| queue_id == lost_id)
        })
    }

    /// Call this after a read. A store that has closed meanwhile has taken its files away, which
    /// looks like retention.
    fn check_is_open(&self) -> Result<()> {
        if self.log.committed().is_closed() {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        Ok(())
    }

    /// Waits until a queue can be read at a queue offset. False if the deadline passes or the store
    /// is closed first. Also false if there can be no such queue, or if the next message cannot be
    /// written to the queue at present.
    pub(crate) fn wait_message(
        &self,
        topic: &str,
        queue_id: i32,
        offset: u64,
        deadline: Option<Instant>,
    ) -> bool {
        match &self.source {
            Source::Dispatcher(dispatcher) => {
                let Some(end) = self.queues.end_of(topic, queue_id) else {
                    return false;
                };
                loop {
                    let failures = dispatcher.failures();
                    if dispatcher.check_goes_on(topic, queue_id, offset).is_err() {
                        return end.get() > offset;
                    }
                    let failed = || dispatcher.failures() != failures;
                    if dispatcher.wait_past(&end, offset, deadline, failed) {
                        return true;
                    }
                    if !failed() {
                        return false;
                    }
                }
            }
            Source::WatchedStore(watched) => {
                watched.wait(deadline, &|| self.ends_wait(topic, queue_id, offset))
            }
        }
    }

    /// The message with this `offsetMsgId`.
    pub(crate) fn find_by_offset_id(&self, id: &str) -> Result<Option<MessageView>> {
        let Some((_, offset)) = decode_offset_message_id(id) else {
            return Ok(None);
        };
        let message = match self.message_at(offset.get())? {
            Some(stored) => stored.message_number(0)?,
            None => later_packed_at(&self.log, offset)?,
        };
        Ok(message.filter(|message| {
            message.offset_message_id().eq_ignore_ascii_case(id)
                && message.record().is_queued()
                && !self.is_deleted(&message.record())
        }))
    }

    /// Whether a record is a message of a deleted topic, or has waited to become one.
    pub(crate) fn is_deleted(&self, record: &RecordView<'_>) -> bool {
        let deleted = self.deletions.now();
        deleted.has_record(record)
            || Identity::of_delayed(record).is_some_and(|job| deleted.has_job(job.topic, job.id))
    }

    /// The message whose record begins at this physical offset. `None` if no record does.
    pub(crate) fn message_at(&self, offset: u64) -> Result<Option<MessageView>> {
        let Some(pin) = self.log.pin(offset) else {
            return self.log.check_has_file(offset).map(|()| None);
        };
        Ok(self.layout_at(&pin, offset)?.map(|layout| MessageView::new(pin, layout)))
    }

    /// The layout of the record at the beginning of a pin. `None` if there is no record.
    #[inline(never)]
    fn layout_at(&self, pin: &Pin, offset: u64) -> Result<Option<RecordLayout>> {
        layout_at(&self.log, pin, offset, self.crc)
    }

    /// The store time of a unit's message. `None` if the message is gone.
    fn time_of(&self, queue: &ConsumeQueue, number: u64, unit: DecodedUnit) -> Result<Option<i64>> {
        let DecodedUnit::Unit(unit) = unit else {
            return Ok(None);
        };
        if unit.store_timestamp_ms.is_some() && unit.physical_offset >= self.log.min_offset() {
            return Ok(unit.store_timestamp_ms);
        }
        let message = self.message(queue, number, unit, &mut None)?;
        Ok(message.map(|message| message.store_timestamp_ms()))
    }

    /// The message of the unit with this number. `None` if the message is gone.
    fn message_of(&self, queue: &ConsumeQueue, number: u64) -> Result<Option<MessageView>> {
        match queue.unit(number)? {
            DecodedUnit::Unit(unit) => self.message(queue, number, unit, &mut None),
            DecodedUnit::Free | DecodedUnit::Filler => Ok(None),
        }
    }
}

impl QueueBatch {
    /// Whether the read began at or after the end of its queue.
    #[inline]
    fn is_at_end(&self) -> bool {
        matches!(
            self.outcome,
            ReadOutcome::NoMatchedLogicQueue
                | ReadOutcome::NoMessageInQueue
                | ReadOutcome::OffsetOverflowOne
                | ReadOutcome::OffsetOverflowBadly
        )
    }

    /// Returns `outcome`, or `Found` if the batch already has messages.
    fn unless_found(&self, outcome: ReadOutcome) -> ReadOutcome {
        if self.messages.is_empty() { outcome } else { ReadOutcome::Found }
    }
}

/// Whether a record is the message at a queue offset, in its own queue or in a light queue.
#[inline(always)]
fn belongs(record: &RecordView<'_>, queue: &ConsumeQueue, index: u64) -> bool {
    is_in_own_queue(record, queue, index)
        || record
            .queue_offset_in(queue.topic(), queue.queue_id())
            .is_some_and(|offset| offset.get() == index)
}

#[inline(always)]
fn is_in_own_queue(record: &RecordView<'_>, queue: &ConsumeQueue, index: u64) -> bool {
    record.queue_offset().get() == index
        && record.queue_id() == queue.queue_id()
        && record.topic_bytes() == queue.topic().as_bytes()
        && record.is_queued()
}

/// Asks the processor to fetch the record of a unit that the read reaches soon after this number.
/// If other queues have records in between, the processor cannot predict where it is.
#[inline(always)]
fn fetch_later_record(near: &Pin, units: &Units, number: u64, filter: &Filter) {
    if let Some(unit) = units.get(number + FETCH_DISTANCE_UNITS)
        && filter.may_match_tags_code(unit.tags_code)
    {
        near.fetch_at(unit.physical_offset, FETCHED_BYTES.min(unit.size_bytes as usize));
    }
}

fn mismatch(queue: &ConsumeQueue, number: u64, what: &'static str) -> Error {
    let (path, position) = queue.locate(number);
    Error::new(Status::Corruption, what).at_path(path).at_offset(position)
}

/// A queue offset as the signed number that RocketMQ's clients use.
fn signed(index: u64) -> i64 {
    QueueOffset::new(index).to_i64()
}
