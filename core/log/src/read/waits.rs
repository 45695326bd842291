//! Waits for a log that another process writes.
//!
//! A thread looks at the log at intervals that double while it does not grow. Through the file
//! `metrics`, the writer wakes it earlier. For tasks, [one thread](super::poller) does that.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use super::WatchedLog;
use crate::commit_log::ScanEnd;
use crate::runtime::error::Result;
use crate::runtime::wait::{Awaited, MarkPassed};

/// The polling interval after the log has grown.
pub(super) const LEAST_PAUSE: Duration = Duration::from_micros(200);

/// The polling interval after the log has not grown for a while.
pub(super) const MAX_PAUSE: Duration = Duration::from_millis(50);

/// A condition that a reader tests again and again.
struct Polled {
    watched: Arc<WatchedLog>,
    is_there: Arc<dyn Fn() -> bool + Send + Sync>,
    /// The position of a scan, whose thread may spin.
    spins_at: Option<u64>,
    marked: Option<MarkPassed>,
}

impl Awaited for Polled {
    fn block(&mut self, deadline: Option<Instant>) -> Result<bool> {
        Ok(match self.spins_at {
            Some(position) => self.watched.spin_and_wait(position, deadline, &*self.is_there),
            None => self.watched.wait(deadline, &*self.is_there),
        })
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        let marked = match &mut self.marked {
            Some(marked) => marked,
            None => {
                let is_there = Arc::clone(&self.is_there);
                let mark = self.watched.mark_when(Box::new(move || is_there()))?;
                self.marked.insert(MarkPassed::new(mark.into(), 0))
            }
        };
        marked.poll(context)
    }
}

impl WatchedLog {
    /// Happens when `is_there` returns true.
    pub fn polled(
        self: Arc<Self>,
        spins_at: Option<u64>,
        is_there: Arc<dyn Fn() -> bool + Send + Sync>,
    ) -> Box<dyn Awaited> {
        Box::new(Polled { watched: self, is_there, spins_at, marked: None })
    }

    /// Happens when a scan with this end can continue at a position, or has another step to take.
    pub(super) fn limit_passed(
        self: Arc<Self>,
        end: Arc<dyn ScanEnd>,
        position: u64,
    ) -> Box<dyn Awaited> {
        let watched = Arc::clone(&self);
        let is_there = move || {
            watched.log.committed().get() > position
                && (end.limit(position) > position || watched.needs_own_sync())
                || end.check().is_err()
        };
        self.polled(Some(position), Arc::new(is_there))
    }

    /// Looks until `there` is true: when the writer tells of new messages, and at intervals that
    /// double while the log does not grow. False if the deadline passes or the reader is closed
    /// first.
    pub fn wait(&self, deadline: Option<Instant>, there: &dyn Fn() -> bool) -> bool {
        let mut pause = LEAST_PAUSE;
        let mut end = self.log.committed().get();
        loop {
            let writer = self.writer();
            // This comes first, so that no message is missed that comes after the look.
            let signals = writer.as_ref().map(|writer| (writer, writer.signals()));
            if there() {
                return true;
            }
            let now = Instant::now();
            if self.is_closed() || deadline.is_some_and(|deadline| deadline <= now) {
                return false;
            }
            if self.may_grow_without_signal(signals.map(|(_, seen)| seen)) {
                pause = LEAST_PAUSE;
            }
            let left = deadline.map_or(MAX_PAUSE, |deadline| deadline - now);
            match signals {
                Some((writer, seen)) => writer.wait(seen, pause.min(left)),
                None => std::thread::sleep(pause.min(left)),
            }
            self.update_end();
            let before = std::mem::replace(&mut end, self.log.committed().get());
            pause = if before < end { LEAST_PAUSE } else { MAX_PAUSE.min(pause * 2) };
        }
    }

    /// Waits until `there` is true. Spins first, for the time that is left to `position`.
    fn spin_and_wait(
        &self,
        position: u64,
        deadline: Option<Instant>,
        there: &dyn Fn() -> bool,
    ) -> bool {
        if !self.spin.is_zero() {
            // A binding waits in slices, which share one time to spin.
            let mut last = self.spinning.lock();
            let (_, end) = match *last {
                Some(known) if known.0 == position => known,
                _ => *last.insert((position, Instant::now() + self.spin)),
            };
            drop(last);
            let end = deadline.map_or(end, |deadline| deadline.min(end));
            while !there() && !self.is_closed() && Instant::now() < end {
                std::hint::spin_loop();
                self.update_end();
            }
        }
        self.wait(deadline, there)
    }
}
