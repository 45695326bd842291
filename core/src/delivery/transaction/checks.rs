//! Asks the transaction checker about transactions that stay open.
//!
//! 1. The store counts a check before it makes it: it appends the half message again with the new
//!    count, and ends the older copy by an op message. So a check that crashes the process counts,
//!    too. Without a limit of checks, it counts only the first ones so, and the others in memory.
//! 2. When a store is opened, the times in the half messages and the wall clock decide when the
//!    next check is due. After that only the steady clock counts, because it cannot be set.
//! 3. The thread starts when there is a checker and an open transaction. It sleeps until the next
//!    check is due. While no transaction is open, it does not wake.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Finish, Limits, store_closed};

use super::half_messages::{OpenHalves, QUEUE_ID, name_beginning};
use super::{EndedBy, Transactions};
use crate::delivery::delay::real_queue;
use crate::files::codec::RecordView;
use crate::files::codec::properties::{
    PROPERTY_TRANSACTION_CHECK_TIMES, PROPERTY_UNIQUE_KEY, with_number, without_sender,
};
use crate::files::codec::record::{NewRecord, RecordFields};
use crate::runtime::error::Result;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake, catch_panic};
use crate::sys::sync::Mutex;
use crate::types::names::{CHECK_MAX_TIME_TOPIC, HALF_TOPIC};
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

/// The longest sleep while a transaction is open. A sleep takes longer if the machine is suspended
/// meanwhile.
const MAX_SLEEP: Duration = Duration::from_secs(30);
/// The shortest sleep. Checks that become due within it are made together.
const MIN_SLEEP: Duration = Duration::from_millis(50);
/// The `transaction_check_max` that is no limit.
const NO_LIMIT: u32 = u32::MAX;
/// Without a limit, so many checks of a transaction append its message again. The copies of further
/// ones would fill the disk.
const MAX_STORED_CHECKS: u32 = 15;

/// The checker's decision about an open transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionAnswer {
    /// Commit it: its message gets to its queue.
    Commit,
    /// Roll it back: its message never gets to a queue.
    Rollback,
    /// Leave it open, and ask again later.
    Unknown,
}

/// Decides about transactions that stay open. The program provides it, for example as a closure.
///
/// The store calls it on a thread of its own, for one transaction at a time. It can use the store,
/// but must not close it. A panic counts as [`TransactionAnswer::Unknown`]. The store keeps the
/// checker until it is closed, so the checker must not own the store: neither would ever be
/// dropped.
pub trait TransactionChecker: Send + Sync {
    /// Decides about one transaction.
    fn check(&self, check: &TransactionCheck) -> TransactionAnswer;
}

impl<F: Fn(&TransactionCheck) -> TransactionAnswer + Send + Sync> TransactionChecker for F {
    fn check(&self, check: &TransactionCheck) -> TransactionAnswer {
        self(check)
    }
}

/// A question about an open transaction.
#[derive(Debug, Clone)]
pub struct TransactionCheck {
    message: MessageView,
    half: PhysicalOffset,
    topic: String,
    queue_id: i32,
    times: u32,
    /// Whether the checker was stopped before it had an answer.
    is_stopped: Arc<AtomicBool>,
}

impl TransactionCheck {
    /// The question that another process has counted.
    pub(crate) fn counted(counted: &CountedCheck, message: MessageView) -> Result<Self> {
        let (topic, queue_id) = real_queue(&message)?;
        let half = counted.half;
        let times = counted.times;
        let is_stopped = Arc::default();
        Ok(Self { message, half, topic, queue_id, times, is_stopped })
    }

    /// The physical offset of the half message, for [`Store::commit_transaction`] and
    /// [`Store::rollback_transaction`].
    ///
    /// [`Store::commit_transaction`]: crate::Store::commit_transaction
    /// [`Store::rollback_transaction`]: crate::Store::rollback_transaction
    #[must_use]
    pub fn half_offset(&self) -> PhysicalOffset {
        self.half
    }

    /// The half message, as it was before this check. Its topic is the topic of half messages.
    #[must_use]
    pub fn message(&self) -> &MessageView {
        &self.message
    }

    /// The topic to which a commit appends the message.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// The id of the queue to which a commit appends the message.
    #[must_use]
    pub fn queue_id(&self) -> i32 {
        self.queue_id
    }

    /// The unique key of the message (property `UNIQ_KEY`), which RocketMQ uses as the id of the
    /// transaction.
    #[must_use]
    pub fn id(&self) -> Option<String> {
        self.message.property(PROPERTY_UNIQUE_KEY).map(std::borrow::Cow::into_owned)
    }

    /// The number of this check of the transaction, counted from 1. Unless you name
    /// `transaction_check_max`, the count continues from at most 15 after a restart.
    #[must_use]
    pub fn times(&self) -> u32 {
        self.times
    }

    /// Asks the checker. `None` if it was stopped before it had an answer.
    pub(crate) fn put_to(&self, checker: &dyn TransactionChecker) -> Option<TransactionAnswer> {
        let half = self.half;
        let times = self.times;
        match catch_panic(|| checker.check(self)) {
            Ok(TransactionAnswer::Unknown) if self.is_stopped.load(Ordering::Relaxed) => None,
            Ok(answer) => Some(answer),
            Err(cause) => {
                tracing::error!(%half, times, cause, "a transaction's checker panicked");
                Some(TransactionAnswer::Unknown)
            }
        }
    }

    /// Says that the program was stopped before it knew the answer. If the checker then returns
    /// [`TransactionAnswer::Unknown`], this check does not count, unless the store is closed before
    /// the next one.
    pub fn do_not_count(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }
}

/// A check that the store has counted, and that another process makes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CountedCheck {
    /// Where the message was before this check.
    pub(crate) message: PhysicalOffset,
    pub(crate) half: PhysicalOffset,
    pub(crate) times: u32,
}

/// The checker of the program, and the thread that calls it.
#[derive(Default)]
pub(crate) struct CheckerThread {
    checker: Mutex<Option<Arc<dyn TransactionChecker>>>,
    pub(crate) thread: OnDemandThread,
}

impl CheckerThread {
    /// Sets the checker, in place of an earlier one.
    pub(crate) fn set(&self, checker: Arc<dyn TransactionChecker>) -> Result<()> {
        let former = {
            // `shutdown` stops the thread and then drops the checker. It would never drop one that
            // is set later.
            let mut current = self.checker.lock();
            if self.thread.is_stopped() {
                return Err(store_closed());
            }
            current.replace(checker)
        };
        drop(former);
        Ok(())
    }

    pub(crate) fn checker(&self) -> Option<Arc<dyn TransactionChecker>> {
        self.checker.lock().clone()
    }

    /// Waits for the answer to a check that is under way, stops the thread, and drops the checker.
    pub(crate) fn shutdown(&self) {
        self.thread.stop_and_join();
        let checker = self.checker.lock().take();
        drop(checker);
    }
}

/// The service that asks the checker.
pub(crate) struct Checking {
    pub(crate) program: CheckerThread,
    has_checker: AtomicBool,
    /// When the thread wakes next, by the steady clock. Changed only while `Transactions::open`
    /// is locked.
    wakes_at_ms: AtomicU64,
    /// Held during one round of checks.
    round: Mutex<()>,
}

impl Default for Checking {
    fn default() -> Self {
        Self {
            program: CheckerThread::default(),
            has_checker: AtomicBool::new(false),
            wakes_at_ms: AtomicU64::new(u64::MAX),
            round: Mutex::default(),
        }
    }
}

impl Transactions {
    /// Sets the checker, in place of an earlier one. Fails if transactions are open, and the thread
    /// that asks it cannot be started.
    pub(crate) fn set_checker(
        self: &Arc<Self>,
        checker: Arc<dyn TransactionChecker>,
    ) -> Result<()> {
        let has_open = || !self.open.lock().by_offset.is_empty();
        if has_open() {
            self.start_checks()?;
        }
        self.checking.program.set(checker)?;
        self.checking.has_checker.store(true, Ordering::SeqCst);
        if has_open() {
            self.wake_checks();
        }
        Ok(())
    }

    fn start_checks(self: &Arc<Self>) -> Result<()> {
        self.checking.program.thread.start(|signal| {
            let transactions = Arc::clone(self);
            let fence = Arc::clone(&self.writer.fence);
            let body = move |signal: &Signal| transactions.serve_checks(signal);
            ServiceThread::start_for_program("cairn-check", signal, body, move |text| {
                fence.raise_after_panic("TransactionalMessageCheckService", &text);
            })
        })
    }

    /// Starts the thread if there is a checker. Call this before a half message is written.
    pub(super) fn prepare_checks(self: &Arc<Self>) -> Result<()> {
        if self.checking.has_checker.load(Ordering::SeqCst) { self.start_checks() } else { Ok(()) }
    }

    /// The thread runs already, unless the first checker and the first half message came at once.
    fn wake_checks(self: &Arc<Self>) {
        self.checking.program.thread.signal().wakeup();
        if let Err(error) = self.start_checks() {
            // The next half message tries again.
            tracing::error!(%error, "open transactions cannot be checked");
        }
    }

    fn serve_checks(&self, signal: &Signal) {
        loop {
            let sleep = self.check_due();
            if signal.wait(sleep.map(|sleep| sleep.clamp(MIN_SLEEP, MAX_SLEEP))) == Wake::Stopped {
                return;
            }
        }
    }

    /// Makes sure that the thread wakes in time for the first check of a new half message.
    /// `ask_at_ms` is the time of this check by the steady clock.
    pub(super) fn notice_half(self: &Arc<Self>, ask_at_ms: u64) {
        let checking = &self.checking;
        if !checking.has_checker.load(Ordering::SeqCst) {
            return;
        }
        if !checking.program.thread.is_started()
            || ask_at_ms < checking.wakes_at_ms.load(Ordering::Relaxed)
        {
            self.wake_checks();
        }
    }

    /// Asks about all transactions that are due. Returns the time until the next check. `None` if
    /// there is nothing to wait for until a transaction begins.
    pub(crate) fn check_due(&self) -> Option<Duration> {
        let _round = self.checking.round.lock();
        let checker = self.checking.program.checker()?;
        let due = self.open.lock().due(self.writer.clock.steady_ms());
        for offset in due {
            if self.writer.log.check_usable().is_err() {
                return None;
            }
            if let Some(check) = self.count_check(offset) {
                self.ask(&*checker, &check);
            }
        }
        let halves = self.open.lock();
        let next_ms = halves.by_offset.values().map(|open| open.ask_at_ms).min();
        self.checking.wakes_at_ms.store(next_ms.unwrap_or(u64::MAX), Ordering::Relaxed);
        next_ms
            .map(|next| Duration::from_millis(next.saturating_sub(self.writer.clock.steady_ms())))
    }

    /// Counts a check that is due now, for a checker in another process.
    pub(crate) fn next_check(&self) -> Option<CountedCheck> {
        let due = self.open.lock().due(self.writer.clock.steady_ms());
        let check = due.into_iter().find_map(|offset| self.count_check(offset))?;
        let message = check.message.physical_offset();
        let half = check.half;
        let times = check.times;
        Some(CountedCheck { message, half, times })
    }

    fn ask(&self, checker: &dyn TransactionChecker, check: &TransactionCheck) {
        self.take_answer(check.half, check.times, check.put_to(checker));
    }

    /// Ends a transaction as the checker has decided. Without an answer, the check does not count.
    pub(crate) fn take_answer(
        &self,
        half: PhysicalOffset,
        times: u32,
        answer: Option<TransactionAnswer>,
    ) {
        let ended = match answer {
            Some(TransactionAnswer::Commit) => self.commit(half).map(|_| ()),
            Some(TransactionAnswer::Rollback) => self.rollback(half, EndedBy::Store),
            Some(TransactionAnswer::Unknown) => Ok(()),
            None => {
                if let Some(open) = self.open.lock().by_offset.get_mut(&half.get()) {
                    open.times = times.saturating_sub(1);
                }
                Ok(())
            }
        };
        match ended {
            // Not an error: the checker or another thread ended the transaction, or the store is
            // being closed.
            Ok(()) => {}
            Err(error)
                if matches!(error.status(), Status::NoSuchTransaction | Status::StoreClosed) => {}
            Err(error) => tracing::error!(%error, %half, times, "a transaction cannot be ended"),
        }
    }

    /// Counts a check of a transaction, if it is still open and due, and returns the question for
    /// the checker. If the store has asked too often, it ends the transaction instead.
    fn count_check(&self, offset: u64) -> Option<TransactionCheck> {
        let mut halves = self.open.lock();
        let now_ms = self.writer.clock.steady_ms();
        let open = halves.by_offset.get_mut(&offset)?;
        if open.ask_at_ms > now_ms {
            return None;
        }
        // Set this first, so that a check that fails is not retried at once.
        open.ask_at_ms = now_ms.saturating_add(self.interval_ms);
        let half = PhysicalOffset::new(offset);
        if offset < self.writer.log.files().min_offset() {
            if let Some((_, open)) = halves.take(offset) {
                open.set_discarded(true);
                halves.forget_former(&open);
            }
            tracing::warn!(%half, "retention removed the message of an open transaction");
            return None;
        }
        let times = open.times;
        let max = self.writer.options.transaction_check_max;
        let message = match self.read_half(half) {
            Ok(message) => message,
            Err(error) => {
                tracing::error!(%error, %half, "the message of an open transaction is unreadable");
                return None;
            }
        };
        match real_queue(&message) {
            Ok((topic, queue_id)) if max == NO_LIMIT || times < max => {
                let times = times.saturating_add(1);
                let half = if max == NO_LIMIT && times > MAX_STORED_CHECKS {
                    open.times = times;
                    half
                } else {
                    let record = message.record();
                    let name = PROPERTY_TRANSACTION_CHECK_TIMES;
                    let properties = with_number(record.properties_raw(), name, times);
                    let appended = self.append_renewed(&record, &properties);
                    self.move_half(&mut halves, half, appended, times)?
                };
                let is_stopped = Arc::default();
                Some(TransactionCheck { message, half, topic, queue_id, times, is_stopped })
            }
            // The store has asked often enough, or the message has an illegal queue and can never
            // be committed.
            _ => {
                drop(halves);
                self.set_aside(half, &message);
                None
            }
        }
    }

    /// Updates the open transactions after a half message was appended again. `appended` is the
    /// result of that append, and `times` the new count of checks. Returns the physical offset of
    /// the newest copy, or `None` if the half message cannot be appended at present.
    pub(super) fn move_half(
        &self,
        halves: &mut OpenHalves,
        half: PhysicalOffset,
        appended: Result<AppendResult>,
        times: u32,
    ) -> Option<PhysicalOffset> {
        let appended = match appended {
            Ok(appended) => appended,
            // The record has no room for the count, and never will. So count in memory only.
            Err(error) if (1..100).contains(&error.status().code()) => {
                tracing::warn!(%error, %half, times, "a transaction's check cannot be stored");
                halves.by_offset.get_mut(&half.get())?.times = times;
                return Some(half);
            }
            Err(error) => {
                tracing::warn!(%error, %half, times, "a transaction cannot be checked yet");
                return None;
            }
        };
        debug_assert!(
            half < appended.physical_offset,
            "the newest copy is the last one in the log"
        );
        let (_, mut open) = halves.take(half.get())?;
        open.former.push(half.get());
        open.unended.push(open.index);
        let op = self.writer.log.append_internal(Limits::None, Finish::Commit, |records| {
            self.write_op(records, &open.unended)
        });
        match op {
            Ok(_) => open.unended.clear(),
            // The next op message of this transaction ends the older copy, too.
            Err(error) => tracing::warn!(%error, %half, "an older half message is not ended yet"),
        }
        open.index = appended.queue_offset.get();
        open.times = times;
        halves.insert(appended.physical_offset.get(), open);
        Some(appended.physical_offset)
    }

    /// Appends a half message again, with these properties. The copy contains the physical offset
    /// at which its transaction began, so that this offset identifies the transaction also after a
    /// restart.
    pub(super) fn append_renewed(
        &self,
        half: &RecordView<'_>,
        properties: &[u8],
    ) -> Result<AppendResult> {
        let properties = without_sender(properties);
        let new_record = self.writer.log.builder().copy(half, &properties, HALF_TOPIC, QUEUE_ID)?;
        let prepared_transaction_offset = name_beginning(half);
        let fields = RecordFields { prepared_transaction_offset, ..*new_record.fields() };
        self.writer.log.append_internal(Limits::None, Finish::Commit, |records| {
            records.write_record(&NewRecord::new(fields)?, HALF_TOPIC, QUEUE_ID)
        })
    }

    /// Ends a transaction without an answer, and copies its half message to
    /// [`CHECK_MAX_TIME_TOPIC`].
    fn set_aside(&self, half: PhysicalOffset, message: &MessageView) {
        let set_aside = self.end(half, EndedBy::Store, |records, _| {
            let record = message.record();
            let properties = without_sender(record.own_properties_raw());
            let new_record =
                records.builder().copy(&record, &properties, CHECK_MAX_TIME_TOPIC, QUEUE_ID)?;
            records.write_record(&new_record, CHECK_MAX_TIME_TOPIC, QUEUE_ID).map(Some)
        });
        match set_aside {
            Ok(appended) => {
                let kept = appended.physical_offset;
                tracing::warn!(%half, %kept, "a transaction was ended without an answer");
            }
            Err(error) if error.status() == Status::NoSuchTransaction => {}
            Err(error) => tracing::error!(%error, %half, "a transaction cannot be ended yet"),
        }
    }
}

impl OpenHalves {
    /// The offsets of the half messages about which the store must ask now.
    fn due(&self, now_ms: u64) -> Vec<u64> {
        let due = self.by_offset.iter().filter(|(_, open)| open.ask_at_ms <= now_ms);
        due.map(|(offset, _)| *offset).collect()
    }
}
