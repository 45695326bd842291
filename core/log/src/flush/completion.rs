//! Delivers the results of `append_async` in groups, on a thread that the first such call starts.
//! So callbacks do not run on a flush thread or inside an append. Only while the store is being
//! closed, other threads may deliver results.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use super::acknowledged::Acknowledged;
use super::store_closed;
use crate::runtime::error::{Error, Result};
use crate::runtime::fence::Fence;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake, catch_panic};
use crate::sys::sync::Mutex;
use crate::types::offset::AppendResult;

/// The result of an append that went to a [`CompletionSink`].
#[derive(Debug, Clone)]
pub struct Completion {
    /// The number that the caller gave to the append.
    pub token: u64,
    /// The position of the message if it is acknowledged, or the reason why it is not.
    pub result: Result<AppendResult>,
}

/// Receives the results of `Store::append_to_sink`.
pub trait CompletionSink: Send + Sync {
    /// Takes the results that are ready at the same time.
    ///
    /// The store calls it on one thread for all sinks. While the store is being closed, it can be
    /// another thread. `complete` can append. It must return soon, because other results wait, and
    /// it must not close the store. A panic fences the store.
    fn complete(&self, group: Vec<Completion>);
}

/// An append whose result is due when everything below `end` is acknowledged.
pub struct PendingCompletion {
    /// 0 if the append is already acknowledged.
    pub end: u64,
    pub deadline: Option<Instant>,
    pub appended: AppendResult,
    pub token: u64,
    pub sink: Arc<dyn CompletionSink>,
}

/// The results that are due. The buffers are reused for the next ones.
#[derive(Default)]
struct Due {
    ready: Vec<PendingCompletion>,
    /// Each append with its error, or `None` if it is acknowledged.
    settled: Vec<(PendingCompletion, Option<Error>)>,
    groups: Vec<(Arc<dyn CompletionSink>, Vec<Completion>)>,
}

/// The appends that wait, and whether the service still runs.
#[derive(Default)]
struct WaitingList {
    /// Appends that were already acknowledged when they were added.
    ready: Vec<PendingCompletion>,
    entries: VecDeque<PendingCompletion>,
    /// Set when the service has ended. A thread that then adds an append delivers the result
    /// itself.
    ended: bool,
}

/// The appends whose results are not delivered yet.
pub struct Completions {
    waiting: Mutex<WaitingList>,
    thread: OnDemandThread,
    acknowledged: Acknowledged,
    fence: Arc<Fence>,
}

impl fmt::Debug for Completions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Completions({} waiting)", self.waiting.lock().entries.len())
    }
}

impl Completions {
    pub fn new(acknowledged: Acknowledged, fence: Arc<Fence>) -> Self {
        Self { waiting: Mutex::default(), thread: OnDemandThread::default(), acknowledged, fence }
    }

    #[inline(always)]
    pub(crate) fn has_thread(&self) -> bool {
        self.thread.is_started()
    }

    /// Starts the thread, unless it runs or the service has ended.
    pub fn start_thread(self: &Arc<Self>) -> Result<()> {
        self.thread.start(|signal| {
            let worker = Arc::clone(self);
            let fence = Arc::clone(&self.fence);
            let body = move |signal: &Signal| worker.run(signal);
            ServiceThread::start("cairn-complete", signal, body, move |message| {
                fence.raise_after_panic("CompletionService", &message);
            })
        })
    }

    /// Delivers the results of all waiting appends, as they are known now, and ends the service.
    pub fn shutdown(&self) {
        self.thread.stop_and_join();
        self.waiting.lock().ended = true;
        self.deliver_all();
    }

    /// Adds an append. Its result is delivered exactly once.
    pub fn submit(&self, waiting: PendingCompletion) {
        let due = waiting.end <= self.acknowledged.get();
        let mut list = self.waiting.lock();
        if due {
            list.ready.push(waiting);
        } else {
            list.entries.push_back(waiting);
        }
        let first = list.entries.len() == 1;
        let ended = list.ended;
        drop(list);
        if ended {
            // The append was written before the log was closed, but added after the service's last
            // run.
            self.deliver_all();
            return;
        }
        // The service sleeps until the deadline of the first entry, so a new first entry must wake
        // it.
        if due || first {
            self.thread.signal().wakeup();
        }
    }

    /// Whether an append waits to be acknowledged.
    pub(crate) fn are_awaited(&self) -> bool {
        !self.waiting.lock().entries.is_empty()
    }

    /// Call this when the acknowledged position has moved, or when it can never move again.
    pub fn wakeup(&self) {
        if self.are_awaited() {
            self.thread.signal().wakeup();
        }
    }

    /// Delivers all results on the calling thread, after the service has ended.
    fn deliver_all(&self) {
        let mut due = Due::default();
        self.take_due(true, &mut due);
        self.deliver(&mut due);
    }

    fn run(&self, signal: &Signal) {
        let mut due = Due::default();
        loop {
            let deadline = self.waiting.lock().entries.front().and_then(|front| front.deadline);
            let limit = deadline.map(|at| at.saturating_duration_since(Instant::now()));
            let wake = signal.wait(limit);
            let stopped = wake == Wake::Stopped;
            loop {
                self.take_due(stopped, &mut due);
                if due.settled.is_empty() {
                    break;
                }
                self.deliver(&mut due);
            }
            if stopped {
                return;
            }
        }
    }

    /// Moves appends to `due` that are acknowledged, have failed or are too late. With `all`, moves
    /// every append.
    fn take_due(&self, all: bool, due: &mut Due) {
        // The waiting appends came before the fence was raised, so their error is its cause.
        let failure = self.fence.cause().cloned();
        let acknowledged = self.acknowledged.get();
        let now = Instant::now();
        let mut waiting = self.waiting.lock();
        // Swaps the buffers, so that new appends get one that has already grown.
        std::mem::swap(&mut waiting.ready, &mut due.ready);
        due.settled.extend(due.ready.drain(..).map(|ready| (ready, None)));
        while let Some(front) = waiting.entries.front() {
            let error = if front.end <= acknowledged {
                None
            } else if failure.is_some() {
                failure.clone()
            } else if front.deadline.is_some_and(|deadline| deadline <= now) {
                Some(self.acknowledged.too_late(front.end))
            } else if all {
                Some(store_closed())
            } else {
                break;
            };
            if let Some(front) = waiting.entries.pop_front() {
                due.settled.push((front, error));
            }
        }
    }

    /// Delivers the results in `due` and empties it. Each sink gets its own vector, which is the
    /// only allocation here.
    fn deliver(&self, due: &mut Due) {
        let Due { settled, groups, .. } = due;
        let mut left = settled.len();
        for (waiting, error) in settled.drain(..) {
            let PendingCompletion { appended, token, sink, .. } = waiting;
            let result = match error {
                None => Ok(appended),
                Some(error) => Err(error.with_appended(appended)),
            };
            let completion = Completion { token, result };
            match groups.iter_mut().find(|(other, _)| Arc::ptr_eq(other, &sink)) {
                Some((_, group)) => group.push(completion),
                None => {
                    let mut group = Vec::with_capacity(left);
                    group.push(completion);
                    groups.push((sink, group));
                }
            }
            left -= 1;
        }
        for (sink, group) in groups.drain(..) {
            if let Err(message) = catch_panic(|| sink.complete(group)) {
                self.fence.raise_after_panic("a completion callback", &message);
            }
        }
    }
}
