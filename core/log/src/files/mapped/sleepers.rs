//! Lets the services that work at intervals sleep while the log has nothing for them.
//!
//! An append pays nothing for this. It wakes the service that prepares the log files, with the
//! comparison that it makes anyway, and that service wakes the sleepers.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::MappedFileQueue;
use crate::runtime::pool::Next;
use crate::runtime::service::{Signal, Wake};

/// The wait of a service for a wakeup, or for the end of an interval. If all of the log was durable
/// during a whole interval, it waits for the next append instead, which counts as a wakeup.
pub(crate) struct IntervalWait {
    log: Arc<MappedFileQueue>,
    signal: Arc<Signal>,
    interval: Duration,
    /// The end of the log when the wait began.
    log_end: u64,
    /// Whether the service is among the sleepers.
    sleeps: bool,
}

impl IntervalWait {
    pub(crate) fn new(
        log: &Arc<MappedFileQueue>,
        signal: &Arc<Signal>,
        interval: Duration,
    ) -> Self {
        let log = Arc::clone(log);
        let signal = Arc::clone(signal);
        Self { log, signal, interval, log_end: 0, sleeps: false }
    }

    pub(crate) fn begin(&mut self) -> Next {
        self.log_end = self.log.published();
        Next::Wait(Some(self.interval))
    }

    /// Call this first in each step. Returns how the wait continues, unless it is over.
    pub(crate) fn prolong(&mut self, wake: Wake) -> Option<Next> {
        let Self { ref log, ref signal, log_end, .. } = *self;
        let is_idle =
            wake == Wake::TimedOut && log.published() == log_end && log.durable().get() >= log_end;
        match (is_idle, std::mem::replace(&mut self.sleeps, is_idle)) {
            (true, false) => {
                log.sleepers.lock().push((Arc::clone(signal), log_end));
                log.wake_after(log_end);
                // An append that runs now can miss the mark. After one more interval, it has ended.
                Some(Next::Wait(Some(self.interval)))
            }
            (true, true) => Some(Next::Wait(None)),
            (false, true) => {
                log.sleepers.lock().retain(|(other, _)| !Arc::ptr_eq(other, signal));
                None
            }
            (false, false) => None,
        }
    }
}

impl MappedFileQueue {
    /// Lets the first append after a physical offset wake the service that prepares the log files.
    pub(crate) fn wake_after(&self, end: u64) {
        self.write_policy().wake_at.fetch_min(end + 1, Ordering::Relaxed);
    }

    /// Wakes the sleepers if the log has grown. That service calls this each time before it waits.
    pub(crate) fn wake_sleepers(&self) {
        let published = self.published();
        self.sleepers.lock().retain(|(signal, end)| {
            if published > *end {
                signal.wakeup()
            } else {
                self.wake_after(*end)
            }
            published <= *end
        });
    }
}
