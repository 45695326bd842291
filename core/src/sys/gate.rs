//! Lets many threads wait for one event, at the cost of one system call for all of them.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use super::Waiters;

/// A gate that opens once. Threads wait on the word itself. With a lock and a condition variable,
/// each woken thread would have to take the lock.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    is_open: AtomicU32,
    /// Whether a thread may wait, so that opening the gate must wake it.
    is_awaited: AtomicBool,
    waiters: Waiters,
}

impl Gate {
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Acquire) != 0
    }

    /// Waits until the gate is open, or until `limit` has passed. May return earlier.
    pub(crate) fn wait(&self, limit: Option<Duration>) {
        self.is_awaited.store(true, Ordering::SeqCst);
        // Returns at once if the gate has opened since.
        self.waiters.wait(&self.is_open, 0, limit);
    }

    /// Opens the gate for ever, and wakes all threads.
    pub(crate) fn open(&self) {
        self.is_open.store(1, Ordering::SeqCst);
        if self.is_awaited.load(Ordering::SeqCst) {
            self.waiters.wake_all(&self.is_open);
        }
    }
}
