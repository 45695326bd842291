//! `GroupCommitService`: synchronous flush. Each append starts a run, unless a run has covered it.
//! Callers that ask during a sync form the next group.

use std::sync::Arc;

use super::runs::FlushRuns;
use super::zeros::IDLE_AFTER;
use super::{FlushContext, FlushService};
use crate::runtime::error::Result;
use crate::runtime::service::{Signal, Wake};

pub(super) struct GroupCommitService;

impl GroupCommitService {
    pub(super) fn start(context: Arc<FlushContext>) -> Result<FlushService> {
        let runs = Arc::new(FlushRuns::new("GroupCommitService", context));
        let thread = runs.start_thread("cairn-group-commit", Self::serve)?;
        Ok(FlushService { runs, thread, is_woken_by_appends: true })
    }

    fn serve(runs: &FlushRuns, signal: &Signal) {
        loop {
            let idle_end = runs.awaited_idle_end();
            match (signal.wait(idle_end.and(Some(IDLE_AFTER))), idle_end) {
                (Wake::Stopped, _) => return,
                (Wake::TimedOut, Some(log_end)) => runs.use_idle_time(log_end),
                _ => runs.run(),
            }
        }
    }
}
