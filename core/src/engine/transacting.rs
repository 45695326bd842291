//! Transactions.

use std::sync::Arc;

use super::Engine;
use crate::backend::Transacting;
use crate::delivery::transaction::{
    CountedCheck, EndedBy, Transaction, TransactionAnswer, TransactionChecker,
};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset};

impl Transacting for Engine {
    fn begin_transaction(&self, message: &Message<'_>) -> Result<Transaction> {
        self.dispatching()?;
        self.transactions.begin(message)
    }

    fn commit_transaction(&self, half: PhysicalOffset) -> Result<AppendResult> {
        self.dispatching()?;
        self.transactions.commit(half)
    }

    fn rollback_transaction(&self, half: PhysicalOffset) -> Result<()> {
        self.dispatching()?;
        self.transactions.rollback(half, EndedBy::Program)
    }

    fn open_transactions(&self) -> Result<Vec<PhysicalOffset>> {
        self.writer.log.check_readable()?;
        let open = self.transactions.open.lock();
        Ok(open.by_offset.keys().map(|offset| PhysicalOffset::new(*offset)).collect())
    }

    fn set_transaction_checker(&self, checker: Arc<dyn TransactionChecker>) -> Result<()> {
        self.dispatching()?;
        self.transactions.set_checker(checker)
    }
}

/// For a caller that asks a checker itself.
impl Engine {
    /// Counts a check that is due, if there is one.
    pub(crate) fn next_check(&self) -> Result<Option<CountedCheck>> {
        self.dispatching()?;
        self.writer.log.check_usable()?;
        Ok(self.transactions.next_check())
    }

    pub(crate) fn take_answer(
        &self,
        half: PhysicalOffset,
        times: u32,
        answer: Option<TransactionAnswer>,
    ) -> Result<()> {
        self.writer.log.check_usable()?;
        self.transactions.take_answer(half, times, answer);
        Ok(())
    }
}
