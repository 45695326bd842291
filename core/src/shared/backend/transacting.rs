//! Transactions.

use std::collections::VecDeque;
use std::sync::Arc;

use cairnlog_log::internals::{Caller, store_closed};

use super::Shared;
use crate::backend::Submission::Half;
use crate::backend::Transacting;
use crate::delivery::transaction::{EndTransactions, Transaction, TransactionChecker, beginning};
use crate::files::codec::RecordView;
use crate::files::codec::record::sys_flag;
use crate::runtime::error::{Error, Result};
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::transport::{Limit, malformed};
use crate::types::message::Message;
use crate::types::names::OP_TOPIC;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

/// How many ended transactions a process remembers. It looks for earlier ones in the log.
const MAX_ENDED: usize = 4096;

pub(super) type Ended = VecDeque<PhysicalOffset>;

fn is_not_open(error: &Error) -> bool {
    error.status() == Status::NoSuchTransaction
}

impl Shared {
    fn mark_ended(&self, half: PhysicalOffset) {
        let mut ended = self.ended.lock();
        if ended.len() == MAX_ENDED {
            ended.pop_front();
        }
        ended.push_back(half);
    }

    /// Looks at the log from a physical offset on. Returns the message of a transaction if it was
    /// committed there, and whether any transaction was ended there.
    fn find_end(&self, half: PhysicalOffset, since: u64) -> Result<(Option<AppendResult>, bool)> {
        // Each check appends the half message again, and a commit names the newest copy.
        let began_at =
            |half| Some(beginning(&self.view.reader.read_record_at(half).ok()?.record()));
        let own = began_at(half).unwrap_or(half.get());
        let is_commit = |record: &RecordView<'_>| {
            let named =
                u64::try_from(record.prepared_transaction_offset()).map(PhysicalOffset::new);
            record.sys_flag() & sys_flag::TRANSACTION_TYPE == sys_flag::TRANSACTION_COMMIT
                && named.is_ok_and(|named| named == half || began_at(named) == Some(own))
        };
        let mut committed = None;
        let mut has_ends = false;
        self.view.look_up(since, Limit::NONE, &mut |record| {
            committed = committed.or_else(|| is_commit(record).then(|| record.append_result()));
            has_ends |= record.topic() == OP_TOPIC;
        })?;
        Ok((committed, has_ends))
    }
}

impl Transacting for Shared {
    fn begin_transaction(&self, message: &Message<'_>) -> Result<Transaction> {
        let mut results = Vec::new();
        let (pending, appended) =
            self.append_submission(Half(message), Caller::WaitsHere, &mut results);
        let half = appended.and(pending.wait()).and(results.pop().ok_or_else(malformed))?;
        Ok(Transaction::new(self.own.upgrade().ok_or_else(store_closed)?, half, message))
    }

    /// After a failover, the log tells whether the message was appended.
    fn commit_transaction(&self, half: PhysicalOffset) -> Result<AppendResult> {
        let ask = self.ask()?;
        let since = self.view.positions(Limit::NONE)?.end.get();
        let appended = loop {
            if let Outcome::Answered(appended) = ask.commit_transaction(half)? {
                break appended;
            }
            if let (Some(appended), _) = self.find_end(half, since)? {
                // The leader may have gone before it recorded the end. A rollback records just
                // that.
                while let Ok(Outcome::Lost) = ask.rollback_transaction(half) {}
                break appended;
            }
        };
        self.mark_ended(half);
        self.finish_append(appended)
    }

    /// After a failover, the log tells whether the transaction was ended without its message.
    fn rollback_transaction(&self, half: PhysicalOffset) -> Result<()> {
        let ask = self.ask()?;
        let since = self.view.positions(Limit::NONE)?.end.get();
        let mut is_lost = false;
        loop {
            match ask.rollback_transaction(half) {
                Ok(Outcome::Answered(())) => break,
                Ok(Outcome::Lost) => is_lost = true,
                Err(error)
                    if is_lost
                        && is_not_open(&error)
                        && self.find_end(half, since)? == (None, true) =>
                {
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        self.mark_ended(half);
        self.view.sync_if_wanted()
    }

    fn open_transactions(&self) -> Result<Vec<PhysicalOffset>> {
        self.ask()?.open_transactions()
    }

    fn set_transaction_checker(&self, checker: Arc<dyn TransactionChecker>) -> Result<()> {
        // This also fails in a store without queues.
        self.view.reader.reading_now()?;
        self.checker.set_checker(checker)
    }
}

impl EndTransactions for Shared {
    fn commit(&self, half: PhysicalOffset) -> Result<AppendResult> {
        self.commit_transaction(half)
    }

    fn rollback(&self, half: PhysicalOffset) -> Result<()> {
        self.rollback_transaction(half)
    }

    fn was_discarded_elsewhere(&self, half: PhysicalOffset) -> Result<bool> {
        let is_own = self.ended.lock().iter().rev().any(|ended| *ended == half);
        Ok(!is_own && self.find_end(half, half.get())?.0.is_none())
    }
}
