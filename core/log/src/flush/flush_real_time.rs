//! `FlushRealTimeService`: asynchronous flush. It syncs at intervals, if there is enough to sync or
//! enough time has passed. A caller that asks for a sync gets it at once, and tails get it at their
//! pace.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::runs::FlushRuns;
use super::tails::TailPace;
use super::{FlushContext, FlushService};
use crate::files::mapped::IntervalWait;
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::pool::Next;
use crate::runtime::service::Wake;

pub(super) struct FlushRealTimeService {
    thorough_interval: Duration,
    least_pages: u64,
    is_timed: bool,
    interval: IntervalWait,
    last_thorough: Instant,
    pace: TailPace,
    /// Whether it waits for the turn of the tails, and not for its interval.
    waits_for_tails: bool,
}

impl FlushRealTimeService {
    pub(super) fn start(
        context: Arc<FlushContext>,
        options: &StoreOptions,
    ) -> Result<FlushService> {
        let runs = Arc::new(FlushRuns::new("FlushRealTimeService", context));
        // Many programs flush only once.
        runs.skip_zeros();
        let mut state = Self {
            thorough_interval: Duration::from_millis(options.flush_thorough_interval_ms),
            least_pages: options.flush_least_pages,
            is_timed: options.flush_timed,
            interval: runs.interval_wait(Duration::from_millis(options.flush_interval_ms)),
            last_thorough: Instant::now(),
            pace: TailPace::new(Instant::now()),
            waits_for_tails: false,
        };
        let first = state.interval.begin();
        let service = runs.start_service(first, move |runs, wake| state.step(runs, wake))?;
        Ok(FlushService { runs, service, is_woken_by_appends: !options.flush_timed })
    }

    fn step(&mut self, runs: &FlushRuns, wake: Wake) -> Next {
        if self.waits_for_tails {
            // No timed sync is needed, because that of the tails comes soon.
            runs.run_if_asked();
        } else if let Some(next) = self.interval.prolong(wake) {
            return next;
        } else {
            runs.run_if_asked();
            if wake == Wake::TimedOut || !self.is_timed {
                self.run_timed(runs);
            }
        }
        let left = runs.run_for_tails(&mut self.pace);
        self.waits_for_tails = left.is_some();
        if self.waits_for_tails { Next::Wait(left) } else { self.interval.begin() }
    }

    fn run_timed(&mut self, runs: &FlushRuns) {
        let is_thorough = self.last_thorough.elapsed() >= self.thorough_interval;
        if is_thorough {
            self.last_thorough = Instant::now();
        }
        runs.run_timed(if is_thorough { 0 } else { self.least_pages });
    }
}
