//! `GroupCommitService`: synchronous flush. Each append starts a run, unless a run has covered it.
//! Callers that ask during a sync form the next group.

use std::sync::Arc;

use super::runs::FlushRuns;
use super::zeros::IDLE_AFTER;
use super::{FlushContext, FlushService};
use crate::runtime::error::Result;
use crate::runtime::pool::Next;
use crate::runtime::service::Wake;

pub(super) struct GroupCommitService;

impl GroupCommitService {
    pub(super) fn start(context: Arc<FlushContext>) -> Result<FlushService> {
        let runs = Arc::new(FlushRuns::new("GroupCommitService", context));
        let mut idle_end = None;
        let service = runs.start_service(Next::Wait(None), move |runs, wake| {
            match (wake, idle_end) {
                (Wake::TimedOut, Some(log_end)) => runs.use_idle_time(log_end),
                _ => runs.run(),
            }
            idle_end = runs.awaited_idle_end();
            Next::Wait(idle_end.and(Some(IDLE_AFTER)))
        })?;
        Ok(FlushService { runs, service, is_woken_by_appends: true })
    }
}
