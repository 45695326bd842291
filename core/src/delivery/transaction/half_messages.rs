//! The half messages of open transactions: where they are, and how recovery finds them.
//!
//! 1. The queues of half and op messages tell which half messages are open.
//! 2. A half message can be appended again, to count a check or before its file is removed. The
//!    copy names the offset at which the transaction began, and an op message ends the older copy.
//!    A copy that RocketMQ made does not name it. Its unique key and its time of creation tell.
//! 3. So all copies of a half message are one transaction. The offset of each copy identifies it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering};

use cairnlog_log::MessageView;
use cairnlog_log::internals;

use super::Transactions;
use crate::collections::OrderedMap;
use crate::delivery::group::Groups;
use crate::files::codec::RecordView;
use crate::files::codec::properties::{
    PROPERTY_CHECK_IMMUNITY_TIME, PROPERTY_TRANSACTION_CHECK_TIMES,
    PROPERTY_TRANSACTION_PREPARED_QUEUE_OFFSET, PROPERTY_UNIQUE_KEY,
};
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::{ConsumeQueues, Unit};
use crate::runtime::error::Result;
use crate::types::names::{HALF_TOPIC, OP_TOPIC};
use crate::types::offset::{PhysicalOffset, QueueOffset};

/// The tag of an op message.
pub(super) const ENDED_TAG: &str = "d";
/// Half and op messages are in the first queues of their topics.
pub(super) const QUEUE_ID: i32 = 0;
/// The group whose offsets say where recovery begins to read half and op messages.
const GROUP: &str = "CID_RMQ_SYS_TRANS";

/// The open half messages by physical offset.
#[derive(Debug, Default)]
pub(crate) struct OpenHalves {
    pub(crate) by_offset: BTreeMap<u64, OpenHalf>,
    /// From the offset of an older copy to that of the newest.
    moved: BTreeMap<u64, u64>,
    /// The offsets of half messages whose transactions a call is ending. If that fails, they are
    /// open again.
    pub(super) ending: BTreeSet<u64>,
}

/// The newest copy of the half message of an open transaction.
#[derive(Debug)]
pub(crate) struct OpenHalf {
    /// Its queue offset.
    pub(super) index: u64,
    /// How often the store has asked about the transaction.
    pub(super) times: u32,
    /// When the store asks next, by the steady clock.
    pub(super) ask_at_ms: u64,
    /// The physical offsets of the older copies.
    pub(super) former: Vec<u64>,
    /// The queue offsets of older copies that no op message has ended yet.
    pub(super) unended: Vec<u64>,
    /// The `discarded` of the [`Transaction`](super::Transaction) that began here.
    pub(super) discarded: Weak<AtomicBool>,
}

/// A half message in the log.
struct Found {
    index: u64,
    offset: u64,
    /// The physical offset at which its transaction began.
    begun: u64,
    ended: bool,
    half: OpenHalf,
}

/// An open transaction in the log.
struct FoundOpen {
    /// The queue offset from which recovery must read to find all copies.
    first_index: u64,
    offset: u64,
    half: OpenHalf,
}

/// The prepared transaction offset of a half message that is appended again: -1 minus the physical
/// offset at which the transaction began. Other records have no negative one.
pub(super) fn name_beginning(half: &RecordView<'_>) -> i64 {
    !beginning(half).cast_signed()
}

/// The physical offset at which the transaction of a half message began.
pub(crate) fn beginning(half: &RecordView<'_>) -> u64 {
    let named = u64::try_from(!half.prepared_transaction_offset()).ok();
    let own = half.physical_offset().get();
    named.filter(|named| *named < own).unwrap_or(own)
}

impl OpenHalves {
    /// Removes the transaction that has or had its half message at this offset. Returns the offset
    /// of the newest copy, too.
    pub(super) fn take(&mut self, half: u64) -> Option<(u64, OpenHalf)> {
        let offset =
            if self.by_offset.contains_key(&half) { half } else { *self.moved.get(&half)? };
        self.by_offset.remove(&offset).map(|open| (offset, open))
    }

    /// Adds a transaction whose newest copy is at this offset.
    pub(super) fn insert(&mut self, offset: u64, half: OpenHalf) {
        self.moved.extend(half.former.iter().map(|former| (*former, offset)));
        let known = self.by_offset.insert(offset, half);
        debug_assert!(known.is_none(), "two open transactions have their message at {offset}");
    }

    /// Forgets the older copies of a transaction that has ended.
    pub(super) fn forget_former(&mut self, half: &OpenHalf) {
        for offset in &half.former {
            self.moved.remove(offset);
        }
    }
}

impl OpenHalf {
    /// Tells the [`Transaction`](super::Transaction) whether the store itself ended it without its
    /// message.
    pub(super) fn set_discarded(&self, discarded: bool) {
        if let Some(told) = self.discarded.upgrade() {
            told.store(discarded, Ordering::Release);
        }
    }
}

impl Transactions {
    /// When the store first asks about a message that was created at this time and has this
    /// property.
    pub(super) fn first_check_ms(&self, born_ms: i64, immunity: Option<&str>) -> u64 {
        let seconds = immunity.and_then(|seconds| seconds.parse::<u32>().ok());
        let wait_ms = seconds.map_or(self.timeout_ms, |seconds| u64::from(seconds) * 1000);
        self.end_of_wait_ms(born_ms, wait_ms)
    }

    /// When a wait ends, by the steady clock. `begun_ms` is when it began, by the wall clock. If
    /// that is in the future, the clock was ahead, and the wait begins now.
    fn end_of_wait_ms(&self, begun_ms: i64, wait_ms: u64) -> u64 {
        let passed_ms = self.writer.clock.wall_ms().saturating_sub(begun_ms);
        let passed_ms = u64::try_from(passed_ms).unwrap_or(0);
        self.writer.clock.steady_ms().saturating_add(wait_ms.saturating_sub(passed_ms))
    }

    /// The state of an open transaction, as its half message has it.
    fn open_half(&self, index: u64, message: &MessageView) -> OpenHalf {
        let times = message.property(PROPERTY_TRANSACTION_CHECK_TIMES);
        let times = times.and_then(|times| times.parse().ok()).unwrap_or(0);
        // If the clock was set ahead since then, the check must not be earlier.
        let set_by_ms =
            self.writer.clock_steps.since(message.physical_offset().get()).set_by_ms.max(0);
        let stored_ms = message.store_timestamp_ms().saturating_add(set_by_ms);
        let ask_at_ms = match times {
            0 => {
                let immunity = message.property(PROPERTY_CHECK_IMMUNITY_TIME);
                let born_ms = message.born_timestamp_ms().saturating_add(set_by_ms).min(stored_ms);
                self.first_check_ms(born_ms, immunity.as_deref())
            }
            // The last check appended this copy.
            _ => self.end_of_wait_ms(stored_ms, self.interval_ms),
        };
        let former = Vec::new();
        let unended = Vec::new();
        let discarded = Weak::new();
        OpenHalf { index, times, ask_at_ms, former, unended, discarded }
    }

    /// Finds the open transactions when the store is opened, and again when a slave is promoted.
    /// All messages must be dispatched by then.
    pub(crate) fn load(
        &self,
        log: &MappedFileQueue,
        queues: &ConsumeQueues,
        groups: &Groups,
    ) -> Result<()> {
        let offsets = &groups.offsets;
        if offsets.log_end().is_some_and(|end| end > log.committed().get()) {
            // The offsets were saved when the log was longer. Transactions that had ended by then
            // can be open in this log, so read all half messages.
            for topic in [HALF_TOPIC, OP_TOPIC] {
                offsets.reset(GROUP, topic, QUEUE_ID, QueueOffset::new(0));
            }
            offsets.set_log_end(log.committed().get());
        }
        let found = self.find_open(log, queues, groups)?;
        let mut open = self.open.lock();
        // The master may have ended those that were open when its slave was opened.
        *open = OpenHalves::default();
        found.into_iter().for_each(|found| open.insert(found.offset, found.half));
        Ok(())
    }

    /// Whether a transaction is open in a slave whose message begins before `end`.
    pub(crate) fn are_open_in_slave(
        &self,
        end: u64,
        queues: &ConsumeQueues,
        groups: &Groups,
    ) -> Result<bool> {
        let log = self.writer.log.files();
        let open = self.find_open(log, queues, groups)?;
        let before = open.iter().map(|found| found.offset).filter(|offset| *offset < end);
        let mut halves =
            before.filter_map(|offset| self.read_half(PhysicalOffset::new(offset)).ok());
        Ok(halves.any(|half| !self.is_too_old(&half)))
    }

    /// Saves where the oldest open transaction begins, so that the next recovery starts there. Call
    /// this only when everything is durable. Otherwise a power failure could lose a commit or
    /// rollback, and recovery would not find that this transaction is open.
    ///
    /// Reads the queues to find the open transactions, because a program can also append half
    /// messages without [`Store::begin_transaction`](super::Store::begin_transaction).
    pub(crate) fn save_progress(
        &self,
        log: &MappedFileQueue,
        queues: &ConsumeQueues,
        groups: &Groups,
    ) -> Result<()> {
        let end = |topic| queues.find(topic, QUEUE_ID).map_or(0, |queue| queue.range().end);
        let half_end = end(HALF_TOPIC);
        let op_end = end(OP_TOPIC);
        if half_end == 0 {
            return Ok(());
        }
        let open = self.find_open(log, queues, groups)?;
        let first = open.iter().map(|found| found.first_index).min();
        let done = |topic, next| {
            let next = QueueOffset::new(next);
            if groups.offsets.get(GROUP, topic, QUEUE_ID) != Some(next) {
                groups.offsets.reset(GROUP, topic, QUEUE_ID, next);
                groups.offsets.set_log_end(log.committed().get());
            }
        };
        done(HALF_TOPIC, first.unwrap_or(half_end));
        if first.is_none() && op_end > 0 {
            done(OP_TOPIC, op_end);
        }
        Ok(())
    }

    /// The transactions with a half message that no op message has ended.
    fn find_open(
        &self,
        log: &MappedFileQueue,
        queues: &ConsumeQueues,
        groups: &Groups,
    ) -> Result<Vec<FoundOpen>> {
        let mut halves = OrderedMap::new();
        // RocketMQ also appends half messages again without a check. A producer then ends the queue
        // offset that it knows, and with it the copies.
        let mut copies = OrderedMap::new();
        let mut beginnings = OrderedMap::new();
        for_each_message(log, queues, groups, HALF_TOPIC, |index, message| {
            let prepared = message.property(PROPERTY_TRANSACTION_PREPARED_QUEUE_OFFSET);
            if let Some(prepared) = prepared.and_then(|prepared| prepared.parse::<u64>().ok()) {
                copies.entry(prepared).or_insert_with(Vec::new).push(index);
            }
            let offset = message.physical_offset().get();
            let mut begun = beginning(&message.record());
            let half = self.open_half(index, message);
            if let Some(key) = message.property(PROPERTY_UNIQUE_KEY) {
                let created = (key.into_owned(), message.born_timestamp_ms());
                let first = *beginnings.entry(created).or_insert(begun);
                if half.times > 0 && begun == offset {
                    begun = first;
                }
            }
            halves.insert(index, Found { index, offset, begun, ended: false, half });
        })?;
        for_each_message(log, queues, groups, OP_TOPIC, |_, message| {
            if message.tag().as_deref() != Some(ENDED_TAG) {
                return;
            }
            // If retention removed all half messages and the queue was lost, queue offsets are
            // given out a second time. So an op message ends only half messages that are before it
            // in the log.
            let op_offset = message.physical_offset().get();
            let mut end = |index| {
                if let Some(half) = halves.get_mut(&index).filter(|half| half.offset < op_offset) {
                    half.ended = true;
                }
            };
            for digits in message.record().body().split(|byte| *byte == b',') {
                let digits = std::str::from_utf8(digits).unwrap_or_default();
                if let Ok(index) = digits.parse::<u64>() {
                    end(index);
                    copies.get(&index).into_iter().flatten().for_each(|copy| end(*copy));
                }
            }
        })?;
        Ok(join_copies(halves.into_values()))
    }
}

/// Joins all copies of a half message into one transaction. The newest open copy counts.
fn join_copies(halves: impl Iterator<Item = Found>) -> Vec<FoundOpen> {
    let mut transactions: OrderedMap<u64, Vec<Found>> = OrderedMap::new();
    // A first copy that has ended is not needed, because all later copies contain its offset.
    for half in halves.filter(|half| !half.ended || half.begun < half.offset) {
        transactions.entry(half.begun).or_default().push(half);
    }
    let open = transactions.into_iter().filter_map(|(begun, mut copies)| {
        let first_index = copies.first()?.index;
        let newest = copies.iter().rposition(|copy| !copy.ended)?;
        let Found { offset, mut half, .. } = copies.remove(newest);
        half.former.extend((begun < offset).then_some(begun));
        for copy in copies {
            half.former.extend((copy.offset > begun).then_some(copy.offset));
            half.unended.extend((!copy.ended).then_some(copy.index));
        }
        Some(FoundOpen { first_index, offset, half })
    });
    open.collect()
}

/// Reads the messages of a queue from the offset of [`GROUP`] on.
fn for_each_message(
    log: &MappedFileQueue,
    queues: &ConsumeQueues,
    groups: &Groups,
    topic: &str,
    mut look: impl FnMut(u64, &MessageView),
) -> Result<()> {
    let Some(queue) = queues.find(topic, QUEUE_ID) else {
        return Ok(());
    };
    let done = groups.offsets.get(GROUP, topic, QUEUE_ID).map_or(0, QueueOffset::get);
    let range = queue.range();
    for unit in queue.units(range.start.max(done)..range.end) {
        let Unit { index, physical_offset, .. } = unit?;
        if physical_offset < log.min_offset() {
            continue;
        }
        match internals::read_at(log, PhysicalOffset::new(physical_offset)) {
            Ok(message) => look(index, &message),
            Err(error) => {
                let what = "a message of a transaction is unreadable";
                tracing::error!(%error, topic, index, "{what}");
            }
        }
    }
    Ok(())
}
