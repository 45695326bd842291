//! `GroupCommitService`: the flush service of `flush_mode=sync`.
//!
//! * **When it runs:** each append wakes it, unless the appending thread makes the run itself
//!   (`FlushRuns::request`). Callers that ask during a sync form the group of the next run.
//! * **What it commits and syncs:** all that is published. While the log is idle, it also writes
//!   and syncs zeros after its end, which make the next syncs faster (`zeros.rs`).
//! * **Whom it wakes:** the callers of the group, the tails, the thread that completes asynchronous
//!   appends, and those who wait for the durable offset to move.

use std::sync::Arc;
use std::time::Instant;

use super::runs::FlushRuns;
use super::zeros::IDLE_AFTER;
use super::{FlushContext, FlushService};
use crate::runtime::error::Result;
use crate::runtime::pool::Next;
use crate::runtime::service::Wake;

pub(super) struct GroupCommitService {
    runs: Arc<FlushRuns>,
    /// The end of the log, if zeros are due when it stays there for [`IDLE_AFTER`].
    idle_end: Option<u64>,
}

impl GroupCommitService {
    pub(super) fn new(runs: &Arc<FlushRuns>) -> Self {
        Self { runs: Arc::clone(runs), idle_end: None }
    }

    pub(super) fn start(context: Arc<FlushContext>) -> Result<FlushService> {
        let runs = Arc::new(FlushRuns::new("GroupCommitService", context));
        let mut this = Self::new(&runs);
        let service = runs.start_service(Next::Wait(None), move |wake| this.step(wake))?;
        Ok(FlushService { runs, service, is_woken_by_appends: true })
    }

    fn step(&mut self, wake: Wake) -> Next {
        match (wake, self.idle_end) {
            (Wake::Stopped, _) => return self.runs.run_last(),
            (Wake::TimedOut, Some(log_end)) => self.use_idle_time(log_end),
            _ => self.do_commit(),
        }
        self.idle_end = self.runs.awaits_idle_time().then(|| self.runs.context.queue.published());
        Next::Wait(self.idle_end.and(Some(IDLE_AFTER)))
    }

    /// Waits a moment for the callers and the asynchronous appends that are likely to come. Then
    /// commits and syncs all that is published, even if no caller has asked.
    pub(super) fn do_commit(&self) {
        let FlushContext { queue, completions, .. } = &*self.runs.context;
        let mut next = self.runs.lock_after_callers();
        if completions.are_awaited() {
            let begin = Instant::now();
            next.async_appends.wait(|| begin.elapsed(), || queue.unsynced_bytes());
        }
        self.runs.run(&mut next);
    }

    /// Writes and syncs zeros for the next burst, while the log still ends at `log_end`.
    fn use_idle_time(&self, log_end: u64) {
        let runs = &self.runs;
        while runs.context.queue.published() == log_end && !runs.has_callers() && !runs.must_end() {
            if !runs.sync_more_zeros(log_end) {
                return;
            }
        }
    }
}
