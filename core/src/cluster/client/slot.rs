//! A result that one thread gives to another.

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::error::{Error, Result};
use crate::sys::sync::{Condvar, Mutex};
use crate::types::status::Status;

/// After so long, the program is asked whether to keep waiting, and then at each [`ASK_EVERY`].
const PATIENCE: Duration = Duration::from_secs(1);
const ASK_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(in crate::cluster) struct Slot<T> {
    result: Mutex<Option<Result<T>>>,
    filled: Condvar,
}

impl<T> Slot<T> {
    pub(in crate::cluster) fn new() -> Arc<Self> {
        Arc::new(Self { result: Mutex::new(None), filled: Condvar::new() })
    }

    pub(in crate::cluster) fn fill(&self, result: Result<T>) {
        *self.result.lock() = Some(result);
        self.filled.notify_one();
    }

    /// Waits for the result. The thread that fills the slot keeps the time limit.
    pub(super) fn take(&self, keeps_waiting: impl Fn() -> bool) -> Result<T> {
        let mut limit = PATIENCE;
        loop {
            let mut result = self.result.lock();
            while result.is_none() && !self.filled.wait_for(&mut result, limit).timed_out() {}
            if let Some(result) = result.take() {
                return result;
            }
            drop(result);
            if !keeps_waiting() {
                return Err(interrupted());
            }
            limit = ASK_EVERY;
        }
    }
}

pub(super) fn interrupted() -> Error {
    let what = "the wait for the cluster was interrupted, and the call may still take effect";
    Error::new(Status::Interrupted, what)
}
