//! Transactions: consumers see a message only after it is committed.
//!
//! 1. A half message waits in a topic of its own. A commit appends the message itself to its queue,
//!    then an op message that ends the half message. A rollback appends only the op message.
//! 2. If the process crashes between the two records of a commit, the message is in its queue, but
//!    the transaction is open again. It can then be committed a second time, but the message is
//!    never lost.

mod checks;
mod half_messages;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cairnlog_log::MessageView;
use cairnlog_log::internals::{self, Finish, Limits, RecordWriter};

use checks::Checking;
pub(crate) use checks::{CheckerThread, CountedCheck};
pub use checks::{TransactionAnswer, TransactionCheck, TransactionChecker};
use half_messages::{ENDED_TAG, OpenHalf, OpenHalves, QUEUE_ID};

pub(crate) use self::half_messages::beginning;
use crate::delivery::delay::real_queue;
use crate::files::codec::QueueKind;
use crate::files::codec::inherited::own_properties;
use crate::files::codec::properties::without_sender;
use crate::files::codec::properties::{PROPERTY_CHECK_IMMUNITY_TIME, PROPERTY_UNIQUE_KEY};
use crate::options::delay_levels::{with_begin, without_own_delay};
use crate::runtime::error::{Error, Result};
use crate::sys::sync::Mutex;
use crate::types::message::Message;
use crate::types::names::{HALF_TOPIC, OP_TOPIC, SCHEDULE_TOPIC};
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;
use crate::writer::Writer;

/// The open transactions of a store.
pub(crate) struct Transactions {
    pub(crate) open: Mutex<OpenHalves>,
    writer: Arc<Writer>,
    pub(crate) checking: Checking,
    /// The age at which the store first asks about a transaction, unless its message sets another
    /// one.
    timeout_ms: u64,
    /// The time between two checks of a transaction.
    interval_ms: u64,
}

/// Ends transactions, in the engine or through the leader of a shared store.
pub(crate) trait EndTransactions: Send + Sync {
    fn commit(&self, half: PhysicalOffset) -> Result<AppendResult>;
    fn rollback(&self, half: PhysicalOffset) -> Result<()>;
    /// Whether a transaction that is not open was ended without its message, and not by this
    /// process. The engine tells the [`Transaction`] itself.
    fn was_discarded_elsewhere(&self, half: PhysicalOffset) -> Result<bool>;
}

impl EndTransactions for Transactions {
    fn commit(&self, half: PhysicalOffset) -> Result<AppendResult> {
        self.commit(half)
    }

    fn rollback(&self, half: PhysicalOffset) -> Result<()> {
        self.rollback(half, EndedBy::Program)
    }

    fn was_discarded_elsewhere(&self, _: PhysicalOffset) -> Result<bool> {
        Ok(false)
    }
}

/// An open transaction. Its message is stored, but consumers do not see it yet.
///
/// Dropping this value does not end the transaction. It stays open, also when the store is closed
/// and opened again.
pub struct Transaction {
    transactions: Arc<dyn EndTransactions>,
    half: AppendResult,
    id: Option<String>,
    /// Whether the store itself ended the transaction without its message.
    discarded: Arc<AtomicBool>,
}

impl std::fmt::Debug for Transaction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Transaction({})", self.half.physical_offset)
    }
}

impl Transaction {
    /// The transaction of a message whose half message is stored.
    pub(crate) fn new(
        transactions: Arc<dyn EndTransactions>,
        half: AppendResult,
        message: &Message<'_>,
    ) -> Self {
        let id = property(message, PROPERTY_UNIQUE_KEY).map(str::to_owned);
        Self { transactions, half, id, discarded: Arc::default() }
    }

    /// The physical offset of the half message. It identifies the transaction for
    /// [`Store::commit_transaction`] and [`Store::rollback_transaction`] until it ends, also after
    /// a check appended the half message again, or the store was closed and opened.
    ///
    /// [`Store::commit_transaction`]: crate::Store::commit_transaction
    /// [`Store::rollback_transaction`]: crate::Store::rollback_transaction
    #[must_use]
    pub fn half_offset(&self) -> PhysicalOffset {
        self.half.physical_offset
    }

    /// The position of the half message, as its append returned it.
    #[must_use]
    pub fn half(&self) -> AppendResult {
        self.half
    }

    /// The unique key of the message (property `UNIQ_KEY`), which RocketMQ uses as the id of the
    /// transaction.
    #[must_use]
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// Commits the transaction: appends its message to its queue, as [`Store::commit_transaction`]
    /// does.
    ///
    /// # Errors
    ///
    /// Those of [`Store::commit_transaction`].
    ///
    /// [`Store::commit_transaction`]: crate::Store::commit_transaction
    pub fn commit(&self) -> Result<AppendResult> {
        self.transactions.commit(self.half_offset())
    }

    /// Commits the transaction if it is still open. Use this at the end of work that may have
    /// committed it or rolled it back.
    ///
    /// # Errors
    ///
    /// - [`Status::NoSuchTransaction`]: the store ended the transaction without its message,
    ///   because the transaction checker answered [`TransactionAnswer::Rollback`], or did not
    ///   know the answer `transaction_check_max` times.
    /// - Those of [`Store::commit_transaction`](crate::Store::commit_transaction).
    ///
    /// [`TransactionAnswer::Rollback`]: crate::TransactionAnswer::Rollback
    pub fn commit_if_open(&self) -> Result<()> {
        match self.commit() {
            Err(error) if error.status() == Status::NoSuchTransaction => {
                if !self.discarded.load(Ordering::Acquire)
                    && !self.transactions.was_discarded_elsewhere(self.half_offset())?
                {
                    return Ok(());
                }
                let what = "the store ended the transaction without its message";
                Err(Error::new(Status::NoSuchTransaction, what)
                    .at_offset(self.half_offset().get())
                    .advise("look at the answers of the transaction checker"))
            }
            committed => committed.map(|_| ()),
        }
    }

    /// Rolls the transaction back: its message never gets to a queue.
    ///
    /// # Errors
    ///
    /// Those of [`Store::rollback_transaction`](crate::Store::rollback_transaction).
    pub fn rollback(&self) -> Result<()> {
        self.transactions.rollback(self.half_offset())
    }
}

/// Who rolls a transaction back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndedBy {
    /// A call of the program.
    Program,
    /// The store, because of a check.
    Store,
}

impl Transactions {
    pub(crate) fn new(writer: &Arc<Writer>) -> Self {
        Self {
            open: Mutex::default(),
            writer: Arc::clone(writer),
            checking: Checking::default(),
            timeout_ms: writer.options.transaction_timeout_ms,
            interval_ms: writer.options.transaction_check_interval_ms,
        }
    }

    /// Appends the half message of a new transaction, and waits until it is acknowledged.
    pub(crate) fn begin(self: &Arc<Self>, message: &Message<'_>) -> Result<Transaction> {
        let discarded = Arc::default();
        let half = self.append_half(message, &discarded, Finish::Acknowledge(message))?;
        Ok(Transaction { discarded, ..Transaction::new(Arc::clone(self) as _, half, message) })
    }

    /// Appends a half message and adds its transaction to the open ones.
    pub(crate) fn append_half(
        self: &Arc<Self>,
        message: &Message<'_>,
        discarded: &Arc<AtomicBool>,
        finish: Finish<'_>,
    ) -> Result<AppendResult> {
        self.writer.log.append_internal(Limits::OfNewMessage(message), finish, |records| {
            self.write_half(records, &self.writer.with_queue(message)?, discarded)
        })
    }

    fn write_half(
        self: &Arc<Self>,
        records: &RecordWriter<'_>,
        message: &Message<'_>,
        discarded: &Arc<AtomicBool>,
    ) -> Result<AppendResult> {
        let real = self.writer.topics.queue(message.topic, message.queue_id);
        real.topic.check_kind(QueueKind::Simple)?;
        // Do not use the store time: it can come from a clock that was ahead.
        let now_ms = self.writer.clock.wall_ms();
        let born_ms = message.born_timestamp_ms.unwrap_or(now_ms);
        let message = &Message {
            born_timestamp_ms: Some(born_ms),
            prepared_transaction_offset: 0,
            properties: &own_properties(message)?,
            ..*message
        };
        let new_record = records.builder().half(message, HALF_TOPIC, QUEUE_ID)?;
        self.prepare_checks()?;
        let half = records.write_record(&new_record, HALF_TOPIC, QUEUE_ID)?;
        self.writer.register_queue(message.topic, message.queue_id);
        let immunity = property(message, PROPERTY_CHECK_IMMUNITY_TIME);
        let ask_at_ms = self.first_check_ms(born_ms, immunity);
        let open = OpenHalf {
            index: half.queue_offset.get(),
            times: 0,
            ask_at_ms,
            former: Vec::new(),
            unended: Vec::new(),
            discarded: Arc::downgrade(discarded),
        };
        self.open.lock().insert(half.physical_offset.get(), open);
        self.notice_half(ask_at_ms);
        Ok(half)
    }

    pub(crate) fn commit(&self, half: PhysicalOffset) -> Result<AppendResult> {
        self.end(half, EndedBy::Program, |records, half| {
            self.write_committed(records, half).map(Some)
        })
    }

    pub(crate) fn rollback(&self, half: PhysicalOffset, by: EndedBy) -> Result<()> {
        self.end(half, by, |_, _| Ok(None)).map(drop)
    }

    /// Ends a transaction with an op message, and waits for its sync. The transaction is not among
    /// the open ones meanwhile, and is added again if nothing was stored.
    ///
    /// Before the op message, `write_copy` can write a copy of the newest half message, whose
    /// physical offset it gets. Returns the position of that copy, or else of the op message.
    fn end(
        &self,
        half: PhysicalOffset,
        by: EndedBy,
        write_copy: impl FnOnce(&RecordWriter<'_>, PhysicalOffset) -> Result<Option<AppendResult>>,
    ) -> Result<AppendResult> {
        self.writer.log.check_usable()?;
        let (offset, mut open) = {
            let mut halves = self.open.lock();
            let Some((offset, open)) = halves.take(half.get()) else {
                let what = "no open transaction has its half message";
                return Err(Error::new(Status::NoSuchTransaction, what).at_offset(half.get()));
            };
            open.set_discarded(by == EndedBy::Store);
            let is_first = halves.ending.insert(offset);
            debug_assert!(is_first, "two calls end the transaction at {offset}");
            (offset, open)
        };
        open.unended.push(open.index);
        let log = &self.writer.log;
        let mut copy = None;
        let op = log.append_internal(Limits::None, Finish::CallerWaits, |records| {
            copy = write_copy(records, PhysicalOffset::new(offset))?;
            self.write_op(records, &open.unended)
        });
        let mut halves = self.open.lock();
        halves.ending.remove(&offset);
        if op.is_err() && copy.is_none() {
            open.unended.pop();
            open.set_discarded(false);
            halves.insert(offset, open);
            return op;
        }
        halves.forget_former(&open);
        drop(halves);
        let op = op.and_then(|op| log.acknowledge_now(op, &Message::new(OP_TOPIC, b"")));
        match copy {
            Some(copy) => op.map(|_| copy).map_err(|error| error.with_appended(copy)),
            None => op,
        }
    }

    /// Reads the half message at a physical offset, also if it is not committed to the page cache
    /// yet.
    fn read_half(&self, half: PhysicalOffset) -> Result<MessageView> {
        let queue = self.writer.log.files();
        if queue.committed().get() <= half.get() {
            self.writer.log.commit()?;
        }
        internals::read_at(queue, half)
    }

    /// Writes an op message, which ends the half messages at these queue offsets.
    fn write_op(&self, records: &RecordWriter<'_>, indexes: &[u64]) -> Result<AppendResult> {
        let body: String = indexes.iter().map(|index| format!("{index},")).collect();
        let message = Message::new(OP_TOPIC, body.as_bytes()).tag(ENDED_TAG);
        let mut new_record = self.writer.log.builder().message(&message, OP_TOPIC, QUEUE_ID);
        self.writer.log.builder().check(&message, &mut new_record)?;
        records.write_record(&new_record, OP_TOPIC, QUEUE_ID)
    }

    /// Writes the message of a transaction to its real queue, or to the delay queue if it has a
    /// delay.
    fn write_committed(
        &self,
        records: &RecordWriter<'_>,
        half: PhysicalOffset,
    ) -> Result<AppendResult> {
        let message = self.read_half(half)?;
        let record = message.record();
        let (topic, queue_id) = real_queue(&message)?;
        let level = self.writer.log.builder().stored_delay_level(&record);
        let clock = (level > 0).then(|| self.writer.clock_steps.hold());
        let (topic, queue_id) = match level.checked_sub(1) {
            Some(waiting) => (SCHEDULE_TOPIC, waiting.cast_signed()),
            None => (&*topic, queue_id),
        };
        let all = record.own_properties_raw();
        let rest = without_own_delay(&record);
        let waiting = clock.as_ref().map(|clock| {
            let own_delay = all.strip_suffix(rest).unwrap_or_default();
            [&with_begin(own_delay, self.writer.begin_of_delay(clock.now_ms)), rest].concat()
        });
        let properties = without_sender(waiting.as_deref().unwrap_or(rest));
        let new_record =
            self.writer.log.builder().committed(&record, &properties, topic, queue_id)?;
        records.write_record(&new_record, topic, queue_id)
    }

    /// Returns the half messages of open transactions that begin before `end`. The second list has
    /// those that have reached the age of retention. Returns `None` while a call ends one of these
    /// transactions, because the transaction is open again if that call fails.
    ///
    /// Leaves out unreadable half messages, because they cannot be committed.
    pub(crate) fn halves_before(&self, end: u64) -> Option<(Vec<MessageView>, Vec<MessageView>)> {
        let offsets: Vec<u64> = {
            let halves = self.open.lock();
            if halves.ending.range(..end).next().is_some() {
                return None;
            }
            halves.by_offset.range(..end).map(|(offset, _)| *offset).collect()
        };
        let halves = offsets.into_iter().map(PhysicalOffset::new);
        let readable = halves.filter_map(|offset| self.read_half(offset).ok());
        Some(readable.partition(|half| !self.is_too_old(half)))
    }

    /// Whether the transaction of a half message has reached the age of retention, if one applies.
    pub(crate) fn is_too_old(&self, half: &MessageView) -> bool {
        let Some(hours) = self.writer.options.max_age_hours() else { return false };
        let old_ms = hours.saturating_mul(3_600_000);
        // A half message that was appended again keeps the time at which its transaction began.
        let begun = beginning(&half.record());
        let age_ms = self.writer.clock_steps.age_ms(begun, half.born_timestamp_ms());
        u64::try_from(age_ms).unwrap_or(0) >= old_ms
    }

    /// Appends a half message again, unless its transaction has ended. Returns false if this is not
    /// possible, or not yet, for example while a call ends the transaction.
    pub(crate) fn keep_half(&self, message: &MessageView) -> bool {
        let half = message.physical_offset();
        let mut halves = self.open.lock();
        let Some(times) = halves.by_offset.get(&half.get()).map(|open| open.times) else {
            return !halves.ending.contains(&half.get());
        };
        let record = message.record();
        // Append it with unchanged properties, because the record may have no room for a check
        // count.
        let appended = self.append_renewed(&record, record.own_properties_raw());
        self.move_half(&mut halves, half, appended, times).is_some_and(|moved| moved != half)
    }
}

/// The value of a property. If there are several with this name, the last one counts.
fn property<'m>(message: &Message<'m>, name: &str) -> Option<&'m str> {
    message.properties.iter().rev().find(|(other, _)| *other == name).map(|(_, value)| *value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Store, StoreOptions};

    /// If the call that ends it fails, the transaction is open again and needs its message.
    #[test]
    fn a_half_message_stays_while_its_transaction_ends() {
        let directory = tempfile::tempdir().unwrap();
        let options = StoreOptions::default().with(|it| it.segment_size_bytes = 64 * 1024);
        let store = Store::open(directory.path(), &options).unwrap();
        let half = store.begin_transaction(&Message::new("t", b"x")).unwrap();
        let transactions = store.transactions();
        let message = transactions.read_half(half.half_offset()).unwrap();
        let ended = transactions.end(half.half_offset(), EndedBy::Program, |_, _| {
            assert!(!transactions.keep_half(&message), "its file can go");
            Err(Error::new(Status::DiskFull, "on purpose"))
        });
        assert_eq!(ended.unwrap_err().status(), Status::DiskFull);
        assert!(transactions.keep_half(&message));
    }
}
