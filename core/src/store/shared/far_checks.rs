//! Asks the checker of this process about the transactions of a shared store.

use std::sync::Arc;
use std::time::Duration;

use super::calls::Calls;
use super::office::Election;
use crate::delivery::transaction::{
    CheckerThread, CountedCheck, TransactionAnswer, TransactionCheck, TransactionChecker,
};
use crate::readable::StoreReader;
use crate::runtime::error::Result;
use crate::runtime::service::{ServiceThread, Signal, Wake};
use crate::sharing::{choices, structs};
use crate::store::Store;
use crate::types::offset::PhysicalOffset;

/// How often a process asks whether a check is due.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The checker of this process.
pub(in crate::store) struct ClientChecker {
    office: Arc<Election>,
    reader: Arc<StoreReader>,
    pub(in crate::store) program: CheckerThread,
}

impl ClientChecker {
    pub(in crate::store) fn new(office: Arc<Election>, reader: Arc<StoreReader>) -> Arc<Self> {
        Arc::new(Self { office, reader, program: CheckerThread::default() })
    }

    pub(in crate::store) fn set_checker(
        self: &Arc<Self>,
        checker: Arc<dyn TransactionChecker>,
    ) -> Result<()> {
        self.program.set(checker)?;
        self.program.thread.wakeup(|signal| {
            let checks = Arc::clone(self);
            let on_panic = |text: String| tracing::error!(text, "checks of transactions panicked");
            let body = move |signal: &Signal| checks.serve(signal);
            ServiceThread::start_for_program("cairn-check", signal, body, on_panic)
        })
    }

    fn serve(&self, signal: &Signal) {
        while !signal.is_stopped() {
            match self.make_next() {
                Ok(true) => continue,
                Ok(false) => {}
                Err(error) => tracing::warn!(%error, "a transaction cannot be checked yet"),
            }
            if signal.wait(Some(LOOK_EVERY)) == Wake::Stopped {
                return;
            }
        }
    }

    /// Makes a check that is due. Returns whether there was one.
    fn make_next(&self) -> Result<bool> {
        let Some(checker) = self.program.checker() else {
            return Ok(false);
        };
        let Some(counted) = self.office.next_check()? else {
            return Ok(false);
        };
        let message = self.reader.read_at(counted.message)?;
        let answer = TransactionCheck::counted(&counted, message)?.put_to(&*checker);
        self.office.take_answer(counted.half, counted.times, answer)?;
        Ok(true)
    }
}

impl Store {
    pub(in crate::store) fn next_check(&self) -> Result<Option<CountedCheck>> {
        let inner = self.own()?;
        inner.dispatching()?;
        inner.writer.check()?;
        Ok(inner.transactions.next_check())
    }

    pub(in crate::store) fn take_answer(
        &self,
        half: PhysicalOffset,
        times: u32,
        answer: Option<TransactionAnswer>,
    ) -> Result<()> {
        self.own()?.transactions.take_answer(half, times, answer);
        Ok(())
    }
}

structs! {
    CountedCheck { message, half, times }
}

choices! {
    TransactionAnswer { Commit, Rollback, Unknown }
}
