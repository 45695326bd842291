//! `FlushRealTimeService`: asynchronous flush. It syncs at intervals, if there is enough to sync or
//! enough time has passed. A caller that asks for a sync gets it at once, and tails get it at their
//! pace.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::runs::FlushRuns;
use super::tails::TailPace;
use super::{FlushContext, FlushService};
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::service::{Signal, Wake};

pub(super) struct FlushRealTimeService {
    interval: Duration,
    thorough_interval: Duration,
    least_pages: u64,
    is_timed: bool,
}

impl FlushRealTimeService {
    pub(super) fn start(
        context: Arc<FlushContext>,
        options: &StoreOptions,
    ) -> Result<FlushService> {
        let service = Self {
            interval: Duration::from_millis(options.flush_interval_ms),
            thorough_interval: Duration::from_millis(options.flush_thorough_interval_ms),
            least_pages: options.flush_least_pages,
            is_timed: options.flush_timed,
        };
        let runs = Arc::new(FlushRuns::new("FlushRealTimeService", context));
        // Many programs flush only once.
        runs.skip_zeros();
        let serve = move |runs: &FlushRuns, signal: &Signal| service.serve(runs, signal);
        let thread = runs.start_thread("cairn-flush", serve)?;
        Ok(FlushService { runs, thread, is_woken_by_appends: !options.flush_timed })
    }

    fn serve(&self, runs: &FlushRuns, signal: &Signal) {
        let mut last_thorough = Instant::now();
        let mut pace = TailPace::new(Instant::now());
        loop {
            if let Some(left) = runs.run_for_tails(&mut pace) {
                // No timed sync is needed, because that of the tails comes soon.
                if signal.wait(Some(left)) == Wake::Stopped {
                    return;
                }
                runs.run_if_asked();
                continue;
            }
            let wake = runs.wait_for_interval(self.interval);
            if wake == Wake::Stopped {
                return;
            }
            runs.run_if_asked();
            if wake == Wake::TimedOut || !self.is_timed {
                let is_thorough = last_thorough.elapsed() >= self.thorough_interval;
                if is_thorough {
                    last_thorough = Instant::now();
                }
                runs.run_timed(if is_thorough { 0 } else { self.least_pages });
            }
        }
    }
}
