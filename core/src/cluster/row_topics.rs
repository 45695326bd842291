//! Creates the topics of the rows that this process inserts into an outbox, on a thread of its own.
//!
//! The relay creates a missing topic, too. But it may run in another process, as a user who lacks
//! the right for that, or as a version that gives the topic of a task no priorities.

use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use crate::collections::OrderedMap;
use crate::runtime::error::Result;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake};
use crate::sys::Origin;
use crate::sys::sync::{Condvar, Mutex};

/// After this time, the next row of a topic causes another attempt. The last one may have failed,
/// or an operator may have deleted the topic.
const TRY_AGAIN_AFTER: Duration = Duration::from_secs(10);
/// For so long, closing waits for the attempts. A short program would otherwise end before them.
const CLOSING_WAIT: Duration = Duration::from_secs(1);

/// A topic, and the number of priorities that it must have.
type Topic = (String, Option<u32>);
/// Creates a topic unless it exists.
type Attempt = Box<dyn Fn(&str, Option<u32>) -> Result<()> + Send>;

pub(super) struct RowTopics {
    origin: Origin,
    creator: Arc<Creator>,
    child: OnceLock<Box<Self>>,
}

#[derive(Default)]
struct Creator {
    /// When the last attempt for each topic has ended. `None` while it waits or runs.
    attempts: Mutex<OrderedMap<Topic, Option<Instant>>>,
    attempt_ended: Condvar,
    thread: OnDemandThread,
}

impl RowTopics {
    pub(super) fn new() -> Self {
        Self { origin: Origin::here(), creator: Arc::default(), child: OnceLock::new() }
    }

    /// A child has its own, because a thread of its parent may hold the locks.
    fn of_this_process(&self) -> &Arc<Creator> {
        if self.origin.is_parent() {
            return self.child.get_or_init(|| Box::new(Self::new())).of_this_process();
        }
        &self.creator
    }

    /// Returns at once. The thread uses the `attempt` of the first call for all topics.
    pub(super) fn create(&self, topic: Topic, attempt: Attempt) {
        let creator = self.of_this_process();
        let mut attempts = creator.attempts.lock();
        let is_recent =
            |ended: &Option<Instant>| ended.is_none_or(|ended| ended.elapsed() < TRY_AGAIN_AFTER);
        if attempts.get(&topic).is_some_and(is_recent) {
            return;
        }
        attempts.retain(|_, ended| is_recent(ended));
        let start = |signal| start_thread(Arc::downgrade(creator), attempt, signal);
        // Without a thread, the relay still creates the topic.
        if creator.thread.wakeup(start).is_ok() {
            attempts.insert(topic, None);
        }
    }

    /// Waits briefly for the attempts that have not ended.
    pub(super) fn finish(&self) {
        let creator = self.of_this_process();
        let deadline = Instant::now() + CLOSING_WAIT;
        let mut attempts = creator.attempts.lock();
        while attempts.values().any(Option::is_none)
            && let Some(left) = deadline.checked_duration_since(Instant::now())
        {
            creator.attempt_ended.wait_for(&mut attempts, left);
        }
        attempts.clear();
    }

    /// Close the cluster first, which ends the requests of the thread.
    pub(super) fn stop_and_join(&self) {
        self.of_this_process().thread.stop_and_join();
    }
}

impl Drop for RowTopics {
    fn drop(&mut self) {
        // The thread of the parent may have been changing it during the fork.
        if self.origin.is_parent() {
            std::mem::forget(Arc::clone(&self.creator));
        }
    }
}

fn start_thread(
    creator: Weak<Creator>,
    attempt: Attempt,
    signal: Arc<Signal>,
) -> Result<ServiceThread> {
    let run = move |signal: &Signal| {
        while signal.wait(None) == Wake::Notified
            && let Some(creator) = creator.upgrade()
        {
            creator.try_all(&attempt);
        }
    };
    let on_panic = |message: String| tracing::error!(message, "cairn-topics panicked");
    ServiceThread::start("cairn-topics", signal, run, on_panic)
}

impl Creator {
    fn try_all(&self, attempt: &Attempt) {
        while let Some(topic) = self.next() {
            let (name, priorities) = &topic;
            // The relay reports what it cannot do, and only that holds back a row.
            if let Err(error) = attempt(name, *priorities) {
                tracing::debug!(%error, topic = name, "the topic of a row is left to the relay");
            }
            self.attempts.lock().insert(topic, Some(Instant::now()));
            self.attempt_ended.notify_all();
        }
    }

    fn next(&self) -> Option<Topic> {
        let attempts = self.attempts.lock();
        attempts.iter().find(|(_, ended)| ended.is_none()).map(|(topic, _)| topic.clone())
    }
}
