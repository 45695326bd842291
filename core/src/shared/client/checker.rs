//! Asks the checker of this process about the transactions of a shared store.

use std::sync::Arc;
use std::time::Duration;

use super::log_view::LogView;
use crate::delivery::transaction::{CheckerThread, TransactionCheck, TransactionChecker};
use crate::runtime::error::Result;
use crate::runtime::service::{ServiceThread, Signal, Wake};
use crate::shared::leader::calls::Calls;

/// How often a process asks whether a check is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The checker of this process.
pub(crate) struct ClientChecker {
    view: Arc<LogView>,
    pub(crate) program: CheckerThread,
}

impl ClientChecker {
    pub(crate) fn new(view: &Arc<LogView>) -> Arc<Self> {
        Arc::new(Self { view: Arc::clone(view), program: CheckerThread::default() })
    }

    pub(crate) fn set_checker(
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
            if signal.wait(Some(CHECK_INTERVAL)) == Wake::Stopped {
                return;
            }
        }
    }

    /// Makes a check that is due. Returns whether there was one.
    fn make_next(&self) -> Result<bool> {
        let Some(checker) = self.program.checker() else {
            return Ok(false);
        };
        let Some(counted) = self.view.election.ask().next_check()? else {
            return Ok(false);
        };
        let message = self.view.read_named(counted.message)?;
        let answer = TransactionCheck::counted(&counted, message)?.put_to(&*checker);
        self.view.election.ask().take_answer(counted.half, counted.times, answer)?;
        Ok(true)
    }
}
