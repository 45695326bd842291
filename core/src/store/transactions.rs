//! The calls for transactions.

use std::sync::Arc;

use super::Store;
use crate::delivery::transaction::{Transaction, TransactionChecker};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset};

impl Store {
    /// Begins a transaction: stores a message that gets to its queue only when the transaction is
    /// committed.
    ///
    /// The call ignores the transaction bits in `sys_flag`. A delay level begins with the commit.
    ///
    /// # Errors
    ///
    /// - Those of [`Store::append`].
    pub fn begin_transaction(&self, message: &Message<'_>) -> Result<Transaction> {
        self.kind.with_stored_body(message, |message| self.backend().begin_transaction(message))
    }

    /// Commits an open transaction: appends its message to its queue. `half` is the physical offset
    /// of its half message, as [`Store::begin_transaction`], a check or
    /// [`Store::open_transactions`] gave it.
    ///
    /// Returns the position of the message when it is as safe as `flush_mode` promises.
    ///
    /// # Errors
    ///
    /// - [`Status::NoSuchTransaction`]: no open transaction has its half message at this physical
    ///   offset.
    /// - Those of [`Store::append`], except [`Status::DiskUsageHigh`]. If nothing was stored, the
    ///   transaction stays open. If [`Error::appended`] has a position, it is committed, but a
    ///   crash can open it again.
    ///
    /// [`Error::appended`]: crate::Error::appended
    /// [`Status::NoSuchTransaction`]: crate::Status::NoSuchTransaction
    /// [`Status::DiskUsageHigh`]: crate::Status::DiskUsageHigh
    pub fn commit_transaction(&self, half: PhysicalOffset) -> Result<AppendResult> {
        self.backend().commit_transaction(half)
    }

    /// Rolls an open transaction back: its message never gets to a queue. `half` is the physical
    /// offset of its half message.
    ///
    /// # Errors
    ///
    /// - [`Status::NoSuchTransaction`]: no open transaction has its half message at this physical
    ///   offset.
    /// - Those of [`Store::append`], except [`Status::DiskUsageHigh`]. If nothing was stored, the
    ///   transaction stays open.
    ///
    /// [`Status::NoSuchTransaction`]: crate::Status::NoSuchTransaction
    /// [`Status::DiskUsageHigh`]: crate::Status::DiskUsageHigh
    pub fn rollback_transaction(&self, half: PhysicalOffset) -> Result<()> {
        self.backend().rollback_transaction(half)
    }

    /// The physical offsets of the half messages of all open transactions, in log order. If a check
    /// appended a half message again, this is its newest offset.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn open_transactions(&self) -> Result<Vec<PhysicalOffset>> {
        self.backend().open_transactions()
    }

    /// Sets the checker that the store asks about transactions that stay open. Replaces an earlier
    /// one.
    ///
    /// The store asks first when the message is older than `transaction_timeout_ms`, or than the
    /// seconds in its property `CHECK_IMMUNITY_TIME_IN_SECONDS`. While the answer is unknown, it
    /// asks again every `transaction_check_interval_ms`.
    ///
    /// If you name `transaction_check_max`, it asks at most so many times, and the count continues
    /// when the store is opened again. Then it copies the half message to queue 0 of the topic
    /// `TRANS_CHECK_MAX_TIME_TOPIC` and ends the transaction.
    ///
    /// In a shared store, any process that has a checker can be asked about each transaction.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn set_transaction_checker(&self, checker: Arc<dyn TransactionChecker>) -> Result<()> {
        self.backend().set_transaction_checker(checker)
    }
}
