//! Gives the results of appends to their sinks, on a thread of its own, because a sink may append.

use std::sync::Arc;

use cairnlog_log::{Completion, CompletionSink};

use crate::runtime::error::Result;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake, catch_panic};
use crate::sys::sync::Mutex;
use crate::types::offset::AppendResult;

type Groups = Mutex<Vec<(Arc<dyn CompletionSink>, Vec<Completion>)>>;

#[derive(Default)]
pub(super) struct Completions {
    groups: Arc<Groups>,
    thread: OnDemandThread,
}

impl std::fmt::Debug for Completions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Completions")
    }
}

impl Completions {
    /// Call this before an append begins whose result will be added.
    pub(super) fn start(&self) -> Result<()> {
        if self.thread.is_started() { Ok(()) } else { self.wake() }
    }

    pub(super) fn add(
        &self,
        sink: Arc<dyn CompletionSink>,
        token: u64,
        result: Result<AppendResult>,
    ) {
        let completion = Completion { token, result };
        let mut groups = self.groups.lock();
        match groups.iter_mut().find(|(other, _)| Arc::ptr_eq(other, &sink)) {
            Some((_, group)) => group.push(completion),
            None => groups.push((sink, vec![completion])),
        }
        drop(groups);
        // The thread runs already, so this cannot fail.
        let _ = self.wake();
        if self.thread.is_stopped() {
            deliver(&self.groups);
        }
    }

    fn wake(&self) -> Result<()> {
        self.thread.wakeup(|signal| {
            let groups = Arc::clone(&self.groups);
            let body = move |signal: &Signal| {
                while signal.wait(None) != Wake::Stopped {
                    deliver(&groups);
                }
            };
            let on_panic = |message: String| tracing::error!(message, "cairn-complete panicked");
            ServiceThread::start("cairn-complete", signal, body, on_panic)
        })
    }

    pub(super) fn stop(&self) {
        self.thread.stop_and_join();
        deliver(&self.groups);
    }
}

fn deliver(groups: &Groups) {
    let groups = std::mem::take(&mut *groups.lock());
    for (sink, group) in groups {
        if let Err(message) = catch_panic(|| sink.complete(group)) {
            tracing::error!(message, "a completion callback panicked");
        }
    }
}
