//! `CommitRealTimeService`: in pool mode, copies records from private buffers to the page cache.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{FlushContext, FlushService};
use crate::files::mapped::IntervalWait;
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::pool::{Needs, Service};
use crate::runtime::service::{Signal, Wake};

/// Starts the service. It commits at intervals, if there is enough to commit or enough time has
/// passed. After each commit that wrote something, it wakes the flush service.
///
/// When it ends, it leaves the rest to the last run of the flush service.
pub(super) fn start_commit_real_time(
    context: Arc<FlushContext>,
    flush: Arc<FlushService>,
    options: &StoreOptions,
) -> Result<Service> {
    let interval = Duration::from_millis(options.commit_interval_ms);
    let thorough_interval = Duration::from_millis(options.commit_thorough_interval_ms);
    let least_pages = options.commit_least_pages;
    let panicked = Arc::clone(&context);
    let signal = Arc::<Signal>::default();
    let mut wait = IntervalWait::new(&context.queue, &signal, interval);
    let first = wait.begin();
    let mut last_commit = Instant::now();
    let step = move |wake| {
        if let Some(next) = wait.prolong(wake) {
            return next;
        }
        let pages = if last_commit.elapsed() >= thorough_interval { 0 } else { least_pages };
        // A failure raises the fence, which reports it to all callers.
        if wake != Wake::Stopped && context.commit(pages).is_ok_and(|moved| moved) {
            last_commit = Instant::now();
            flush.wakeup();
        }
        wait.begin()
    };
    Service::start(signal, Needs::Nothing, first, step, move |message| {
        panicked.fence.raise_after_panic("CommitRealTimeService", &message);
        panicked.completions.wakeup();
    })
}
