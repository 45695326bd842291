//! `CommitRealTimeService`: with `transient_store_pool_enable`, copies records from the pool's
//! buffers to the page cache.
//!
//! * **When it runs:** after each `commit_interval_ms`, and with `wake_commit_when_append` after
//!   each append.
//! * **What it commits:** all that is published if that fills `commit_least_pages`, and any amount
//!   if it has committed nothing for `commit_thorough_interval_ms`. It never syncs.
//! * **Whom it wakes:** the flush service and readers, after each commit that wrote something.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{FlushContext, FlushService};
use crate::files::mapped::IntervalWait;
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::pool::{Needs, Next, Service};
use crate::runtime::service::{Signal, Wake};

pub(super) struct CommitRealTimeService {
    context: Arc<FlushContext>,
    flush: Arc<FlushService>,
    interval: IntervalWait,
    thorough_interval: Duration,
    least_pages: u64,
    last_commit: Instant,
}

impl CommitRealTimeService {
    pub(super) fn start(
        context: Arc<FlushContext>,
        flush: Arc<FlushService>,
        options: &StoreOptions,
    ) -> Result<Service> {
        let signal = Arc::<Signal>::default();
        let interval = Duration::from_millis(options.commit_interval_ms);
        let mut this = Self {
            context: Arc::clone(&context),
            flush,
            interval: IntervalWait::new(&context.queue, &signal, interval),
            thorough_interval: Duration::from_millis(options.commit_thorough_interval_ms),
            least_pages: options.commit_least_pages,
            last_commit: Instant::now(),
        };
        let first = this.interval.begin();
        let on_panic = move |message: String| {
            context.fence.raise_after_panic("CommitRealTimeService", &message);
            context.completions.wakeup();
        };
        Service::start(signal, Needs::Nothing, first, move |wake| this.step(wake), on_panic)
    }

    fn step(&mut self, wake: Wake) -> Next {
        if let Some(next) = self.interval.prolong(wake) {
            return next;
        }
        // At the end, the last run of the flush service commits the rest.
        if wake != Wake::Stopped {
            self.commit();
        }
        self.interval.begin()
    }

    fn commit(&mut self) {
        let is_thorough = self.last_commit.elapsed() >= self.thorough_interval;
        let least_pages = if is_thorough { 0 } else { self.least_pages };
        // A failure raises the fence, which reports it to all callers.
        if self.context.commit(least_pages).is_ok_and(|has_moved| has_moved) {
            self.last_commit = Instant::now();
            self.flush.wakeup();
        }
    }
}
