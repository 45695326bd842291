//! Lets async tasks wait for data that another process writes.
//!
//! The other process cannot wake them. So one thread looks for all tasks, at the same intervals as
//! [`WatchedLog::wait`]. It ends soon after the last wait is over.

use std::fmt;
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::WatchedLog;
use super::waits::{LEAST_PAUSE, MAX_PAUSE};
use crate::commit_log::ScanEnd;
use crate::runtime::error::{Error, Result};
use crate::runtime::watermark::Watermark;
use crate::sys::sync::{Condvar, Mutex};
use crate::sys::without_signals;
use crate::types::status::Status;

/// The thread rests at least this many times as long as it looks.
const REST: u32 = 4;

/// After the log and its writer have been quiet for so long, the thread still looks at both in each
/// interval, but checks each task only once in this time. That can read the files of a queue.
const QUIET: Duration = Duration::from_secs(1);

/// The waiting tasks, and the thread that looks for them.
#[derive(Debug, Default)]
pub(super) struct Poller {
    state: Mutex<State>,
    added: Condvar,
}

#[derive(Debug, Default)]
struct State {
    tasks: Vec<WaitingTask>,
    /// The current polling interval.
    pause: Duration,
    /// Whether the thread looks.
    looks: bool,
    thread: Option<PollerThread>,
}

#[derive(Debug)]
struct PollerThread {
    /// The id of the process that has the thread. A child made by `fork` does not have it.
    process: u32,
    handle: JoinHandle<()>,
}

impl PollerThread {
    fn is_here(&self) -> bool {
        self.process == std::process::id()
    }

    /// Waits until the thread has ended and holds no file anymore.
    fn join(self) {
        if self.is_here() && self.handle.thread().id() != thread::current().id() {
            // If the thread panicked, the standard library has already printed why.
            let _ = self.handle.join();
        }
    }
}

/// The wait of one task, which is over when `mark` moves to 1. Only the task keeps `mark` alive, so
/// that the thread notices when the task gives up.
struct WaitingTask {
    mark: Weak<Watermark>,
    is_there: Box<dyn Fn() -> bool + Send>,
}

impl fmt::Debug for WaitingTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WaitingTask").field("mark", &self.mark).finish_non_exhaustive()
    }
}

impl WatchedLog {
    /// Returns a mark that moves to 1 when `is_there` returns true. Closing the reader closes it.
    pub fn mark_when(
        self: &Arc<Self>,
        is_there: Box<dyn Fn() -> bool + Send>,
    ) -> Result<Arc<Watermark>> {
        let mark = Arc::<Watermark>::default();
        if is_there() {
            mark.advance(1);
            return Ok(mark);
        }
        let task = WaitingTask { mark: Arc::downgrade(&mark), is_there };
        let mut state = self.poller.state.lock();
        if self.is_closed() {
            mark.close();
            return Ok(mark);
        }
        state.tasks.push(task);
        state.pause = LEAST_PAUSE;
        if !state.looks || !state.thread.as_ref().is_some_and(PollerThread::is_here) {
            if let Some(ended) = state.thread.take() {
                ended.join();
            }
            let watched = Arc::clone(self);
            let thread = thread::Builder::new().name("cairn-tail-poll".to_owned());
            let handle =
                without_signals(|| thread.spawn(move || watched.poll_log())).map_err(|source| {
                    Error::io("cannot start the thread cairn-tail-poll", source)
                        .with_status(Status::OutOfMemory)
                })?;
            state.thread = Some(PollerThread { process: std::process::id(), handle });
            state.looks = true;
        }
        drop(state);
        self.poller.added.notify_one();
        Ok(mark)
    }

    /// Waits until the thread has ended, after the reader was closed.
    pub fn join_poller(&self) {
        self.poller.added.notify_one();
        let thread = self.poller.state.lock().thread.take();
        if let Some(thread) = thread {
            thread.join();
        }
    }

    /// Runs the thread. It ends when no task has waited for a while.
    fn poll_log(&self) {
        let mut end = self.log.committed().get();
        let mut last_signals = None;
        let mut changed_at = Instant::now();
        let mut checked_at = changed_at;
        loop {
            let writer = self.writer();
            let signals = writer.as_ref().map(|writer| (writer, writer.signals()));
            let begin = Instant::now();
            self.update_end();
            let before = std::mem::replace(&mut end, self.log.committed().get());
            let seen = signals.map(|(_, seen)| seen);
            if std::mem::replace(&mut last_signals, seen) != seen || before < end {
                changed_at = begin;
            }
            let checks = begin - changed_at < QUIET || begin - checked_at >= QUIET;
            let mut tasks = std::mem::take(&mut self.poller.state.lock().tasks);
            if checks || self.is_closed() {
                checked_at = begin;
                tasks.retain(|task| !self.is_over(task));
            } else {
                tasks.retain(|task| task.mark.strong_count() > 0);
            }
            // With many tasks one look takes long, so the rest grows with it.
            thread::sleep(begin.elapsed() * REST);
            let mut state = self.poller.state.lock();
            state.tasks.append(&mut tasks);
            if state.tasks.is_empty() && (state.pause == MAX_PAUSE || self.is_closed()) {
                state.looks = false;
                return;
            }
            let is_active = self.may_grow_without_signal(seen) || before < end;
            let pause = if is_active { LEAST_PAUSE } else { state.pause };
            state.pause = MAX_PAUSE.min(pause * 2);
            match signals {
                Some((writer, seen)) => {
                    drop(state);
                    writer.wait(seen, pause);
                }
                None => drop(self.poller.added.wait_for(&mut state, pause)),
            }
        }
    }

    /// Whether this wait is over. If the data is there or the reader is closed, this wakes the
    /// task.
    fn is_over(&self, task: &WaitingTask) -> bool {
        let Some(mark) = task.mark.upgrade() else {
            return true;
        };
        if self.is_closed() {
            mark.close();
        } else if (task.is_there)() {
            mark.advance(1);
        } else {
            return false;
        }
        true
    }
}
