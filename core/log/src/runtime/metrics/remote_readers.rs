//! Tells readers in other processes that the log has grown.
//!
//! With queues, the dispatcher wakes these readers. Without queues, the log does. A signal is a
//! system call, and the writer cannot know whether a reader waits, because readers write nothing.
//! So appends and commits signal only once in each millisecond of the clock. For the rest of that
//! millisecond, a woken reader polls at its shortest interval.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use super::Recorder;
use crate::sys::wall_time;

/// For so long after a signal, the log can grow without another one.
pub(crate) const SIGNAL_INTERVAL: Duration = Duration::from_millis(1);

/// The readers in other processes, as a writer of the log sees them.
#[derive(Debug)]
pub struct RemoteReaders {
    metrics: Arc<Recorder>,
    has_dispatcher: bool,
    /// The time of the last signal, in milliseconds since the Unix epoch.
    signalled_ms: AtomicI64,
}

impl RemoteReaders {
    pub(crate) fn new(metrics: &Arc<Recorder>, has_dispatcher: bool) -> Self {
        Self {
            metrics: Arc::clone(metrics),
            has_dispatcher,
            signalled_ms: AtomicI64::new(i64::MIN),
        }
    }

    /// Call this after the log is committed up to `end`.
    pub(crate) fn committed(&self, end: u64) {
        self.committed_at(end, now_ms());
    }

    /// Like [`Self::committed`], for an append, which has read the clock already.
    #[inline(always)]
    pub(crate) fn committed_at(&self, end: u64, now_ms: i64) {
        self.metrics.show_committed(end);
        if self.is_due(now_ms) {
            self.signal(now_ms);
        }
    }

    /// Call this after a sync has raised the limit of tails. While readers wait, each sync signals,
    /// because it takes much longer than the signal.
    pub(crate) fn synced(&self) {
        let now_ms = now_ms();
        if self.is_due(now_ms) || self.metrics.has_remote_reader() {
            self.signal(now_ms);
        }
    }

    #[inline(always)]
    fn is_due(&self, now_ms: i64) -> bool {
        self.signalled_ms.load(Ordering::Relaxed) != now_ms
    }

    #[cold]
    #[inline(never)]
    fn signal(&self, now_ms: i64) {
        self.signalled_ms.store(now_ms, Ordering::Relaxed);
        if !self.has_dispatcher {
            self.metrics.wake_remote_readers();
        }
    }
}

fn now_ms() -> i64 {
    wall_time().unwrap_or_default().0
}
