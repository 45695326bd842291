//! Asks the leader for the syncs that the tails of this process need. They have a thread of their
//! own, because the leader paces them, and appends must not wait for that.

use std::sync::{Arc, Weak};

use cairnlog_log::Pending;
use cairnlog_log::internals::{FlushGroups, store_closed};

use crate::runtime::error::Result;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake};

/// Asks the leader for a sync, and waits for it.
pub(super) trait SyncsForTails: Send + Sync {
    fn sync_for_tails(&self) -> Result<()>;
}

#[derive(Debug)]
pub(crate) struct TailSyncs {
    view: Weak<dyn SyncsForTails>,
    groups: Arc<FlushGroups>,
    thread: OnDemandThread,
}

impl TailSyncs {
    pub(super) fn new(view: Weak<dyn SyncsForTails>) -> Self {
        Self { view, groups: Arc::default(), thread: OnDemandThread::default() }
    }

    /// Waits until all is durable that is in the log now, or until the leader is stalled.
    pub(super) fn begin(&self) -> Result<Pending> {
        let group = self.groups.join();
        self.thread.wakeup(|signal| {
            let view = Weak::clone(&self.view);
            let groups = Arc::clone(&self.groups);
            let body = move |signal: &Signal| serve(&view, &groups, signal);
            let on_panic = |message: String| tracing::error!(message, "waiting for syncs panicked");
            ServiceThread::start("cairn-tail-sync", signal, body, on_panic)
        })?;
        Ok(Pending::of_group(group, None, None))
    }

    /// Serves the tails that wait, and ends the thread.
    pub(crate) fn stop(&self) {
        self.thread.stop_and_join();
        self.groups.close(&Err(store_closed()));
    }
}

fn serve(view: &Weak<dyn SyncsForTails>, groups: &FlushGroups, signal: &Signal) {
    while signal.wait(None) != Wake::Stopped {
        let group = groups.take();
        if group.is_wanted() {
            let view = view.upgrade().ok_or_else(store_closed);
            group.complete(&view.and_then(|view| view.sync_for_tails()));
        }
    }
}
