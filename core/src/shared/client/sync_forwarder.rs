//! Asks the leader for syncs, for the callers of this process that do not wait at once.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::internals::{FlushGroups, PendingCompletion, store_closed, sync_too_late};
use cairnlog_log::{Completion, Pending};

use super::log_view::LogView;
use crate::runtime::error::Result;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake};
use crate::shared::transport::Limit;
use crate::sys::sync::Mutex;
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// One thread asks for a sync, and tells all that wait for one.
pub(crate) struct SyncForwarder {
    requests: Arc<Requests>,
    thread: OnDemandThread,
}

struct Requests {
    view: Arc<LogView>,
    groups: FlushGroups,
    /// The appends that the next group waits for. Locked while that group is joined or taken, so
    /// that each append is checked by the sync that it waits for.
    appended: Mutex<Vec<AppendResult>>,
    completions: Mutex<Vec<PendingCompletion>>,
}

impl SyncForwarder {
    pub(crate) fn new(view: &Arc<LogView>) -> Self {
        let groups = Default::default();
        let appended = Default::default();
        let completions = Default::default();
        let requests = Requests { view: Arc::clone(view), groups, appended, completions };
        Self { requests: Arc::new(requests), thread: OnDemandThread::default() }
    }

    /// Waits until everything is durable that is in the log now. For an append, `appended` has its
    /// position and the end of the wait.
    pub(crate) fn pending(&self, appended: Option<(AppendResult, Limit)>) -> Result<Pending> {
        let deadline = appended.and_then(|(_, limit)| Instant::now().checked_add(limit.left()));
        let appended = appended.map(|(written, _)| written);
        let mut checked = self.requests.appended.lock();
        checked.extend(appended);
        let group = self.requests.groups.join();
        drop(checked);
        self.thread.signal().wakeup();
        self.start_thread().map(|()| Pending::of_group(group, deadline, appended))
    }

    /// Reports the result of an append when the log is durable, or at once if its `end` is 0. Call
    /// [`SyncForwarder::start_thread`] before the append.
    pub(crate) fn submit(&self, waiting: PendingCompletion) {
        self.requests.completions.lock().push(waiting);
        self.thread.signal().wakeup();
    }

    /// Starts the thread, unless it runs or was stopped.
    pub(crate) fn start_thread(&self) -> Result<()> {
        self.thread.start(|signal| {
            let requests = Arc::clone(&self.requests);
            let on_panic = |message: String| tracing::error!(message, "waiting for syncs panicked");
            let body = move |signal: &Signal| requests.serve(signal);
            ServiceThread::start("cairn-forward", signal, body, on_panic)
        })
    }

    /// Serves those that wait, and ends the thread.
    pub(crate) fn stop(&self) {
        self.thread.stop_and_join();
        self.requests.groups.close(&Err(store_closed()));
        complete(self.requests.take_completions(), &Err(store_closed()));
    }
}

impl Requests {
    fn serve(&self, signal: &Signal) {
        let timeout = Duration::from_millis(self.view.election.options().sync_flush_timeout_ms);
        while signal.wait(None) != Wake::Stopped {
            let mut checked = self.appended.lock();
            let group = self.groups.take();
            let mut appended = std::mem::take(&mut *checked);
            drop(checked);
            let synced = loop {
                let waiting = self.take_completions();
                if !group.is_wanted() && waiting.is_empty() {
                    break Ok(());
                }
                appended.extend(waiting.iter().map(|one| one.appended));
                let limit = Limit::after(timeout);
                match self.view.flush_with(&appended, limit) {
                    // The leader is stalled. Those in the group have their own time limits.
                    Err(error) if error.status() == Status::WaitTimeout && limit.is_over() => {
                        complete(waiting, &Err(sync_too_late()));
                        if signal.is_stopped() {
                            break Err(error);
                        }
                    }
                    synced => {
                        complete(waiting, &synced);
                        break synced;
                    }
                }
            };
            group.complete(&synced);
        }
    }

    /// Completes the appends that wait for no sync, and returns the others.
    fn take_completions(&self) -> Vec<PendingCompletion> {
        let completions = std::mem::take(&mut *self.completions.lock());
        let (due, waiting) = completions.into_iter().partition(|one| one.end == 0);
        complete(due, &Ok(()));
        waiting
    }
}

/// Reports the results, each sink's in one call.
fn complete(mut waiting: Vec<PendingCompletion>, synced: &Result<()>) {
    while let Some(first) = waiting.first() {
        let sink = Arc::clone(&first.sink);
        let (own, others): (Vec<_>, _) =
            waiting.into_iter().partition(|one| Arc::ptr_eq(&one.sink, &sink));
        waiting = others;
        let result = |one: &PendingCompletion| match synced {
            Ok(()) => Ok(one.appended),
            Err(error) => Err(error.clone().with_appended(one.appended)),
        };
        let group = own.iter().map(|one| Completion { token: one.token, result: result(one) });
        sink.complete(group.collect());
    }
}
