//! `FlushRealTimeService`: the flush service of `flush_mode=async`.
//!
//! * **When it runs:** after each `flush_interval_ms`, and at once for a caller of `flush`. Tails
//!   get a run at their pace (`tails.rs`). Without `flush_timed`, each wakeup counts as the end of
//!   an interval.
//! * **What it commits and syncs:** for callers and tails, all that is published. After an
//!   interval, it syncs what is committed if that fills `flush_least_pages`, and any amount once in
//!   each `flush_thorough_interval_ms`.
//! * **Whom it wakes:** the callers and tails of the run, the thread that completes asynchronous
//!   appends, and those who wait for the durable offset to move.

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
    runs: Arc<FlushRuns>,
    interval: IntervalWait,
    thorough_interval: Duration,
    least_pages: u64,
    is_timed: bool,
    last_thorough: Instant,
    pace: TailPace,
    timer: Timer,
}

/// The time for which the service waits.
#[derive(Clone, Copy)]
enum Timer {
    /// The end of its interval.
    Interval,
    /// The next sync that the pace of the tails allows. That comes soon, so it replaces the timed
    /// sync.
    Tails,
}

impl FlushRealTimeService {
    pub(super) fn start(
        context: Arc<FlushContext>,
        options: &StoreOptions,
    ) -> Result<FlushService> {
        let runs = Arc::new(FlushRuns::new("FlushRealTimeService", context));
        // Many programs flush only once.
        runs.skip_zeros();
        let mut this = Self {
            runs: Arc::clone(&runs),
            interval: runs.interval_wait(Duration::from_millis(options.flush_interval_ms)),
            thorough_interval: Duration::from_millis(options.flush_thorough_interval_ms),
            least_pages: options.flush_least_pages,
            is_timed: options.flush_timed,
            last_thorough: Instant::now(),
            pace: TailPace::new(Instant::now()),
            timer: Timer::Interval,
        };
        let service = runs.start_service(this.interval.begin(), move |wake| this.step(wake))?;
        Ok(FlushService { runs, service, is_woken_by_appends: !options.flush_timed })
    }

    fn step(&mut self, wake: Wake) -> Next {
        match (wake, self.timer) {
            (Wake::Stopped, _) => return self.runs.run_last(),
            (_, Timer::Tails) => self.sync_for_callers(),
            (_, Timer::Interval) => {
                if let Some(next) = self.interval.prolong(wake) {
                    return next;
                }
                self.sync_for_callers();
                if wake == Wake::TimedOut || !self.is_timed {
                    self.sync_after_interval();
                }
            }
        }
        if let Some(left) = self.sync_for_tails() {
            self.timer = Timer::Tails;
            return Next::Wait(Some(left));
        }
        self.timer = Timer::Interval;
        self.interval.begin()
    }

    fn sync_for_callers(&self) {
        if self.runs.has_callers() {
            let mut next = self.runs.lock_after_callers();
            // The last caller may have made the run itself.
            if self.runs.has_callers() {
                self.runs.run(&mut next);
            }
        }
    }

    fn sync_after_interval(&mut self) {
        let is_thorough = self.last_thorough.elapsed() >= self.thorough_interval;
        if is_thorough {
            self.last_thorough = Instant::now();
        }
        self.runs.sync_committed(if is_thorough { 0 } else { self.least_pages });
    }

    /// Makes a run if tails wait and their pace allows it. Otherwise returns how long they must
    /// still wait.
    fn sync_for_tails(&mut self) -> Option<Duration> {
        if !self.runs.has_unserved_tails() {
            return None;
        }
        let now = Instant::now();
        let left = self.pace.time_left(now);
        if !left.is_zero() {
            return Some(left);
        }
        self.pace.count(now);
        self.runs.run(&mut self.runs.lock());
        None
    }
}
