//! `FlushRealTimeService`: the flush service of `flush_mode=async`.
//!
//! * **When it runs:** after each `flush_interval_ms`, and at once for a caller of `flush`. Tails
//!   get a run at their pace (`tails.rs`), also those of other processes (`readers.rs`). Without
//!   `flush_timed`, each wakeup counts as the end of an interval.
//! * **What it commits and syncs:** for callers and tails, all that is published. After an
//!   interval, it syncs what is committed if that fills `flush_least_pages`, and any amount once in
//!   each `flush_thorough_interval_ms`.
//! * **Whom it wakes:** the callers and tails of the run, the thread that completes asynchronous
//!   appends, and those who wait for the durable offset to move.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::readers::{AskingReaders, FOLLOWER_INTERVAL, REQUEST_INTERVAL};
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
    interval: Duration,
    interval_begin: Instant,
    /// The wait for an interval, or for a part of a long one.
    wait: IntervalWait,
    thorough_interval: Duration,
    least_pages: u64,
    is_timed: bool,
    last_thorough: Instant,
    pace: TailPace,
    readers: AskingReaders,
    timer: Timer,
}

/// The time for which the service waits.
#[derive(Clone, Copy)]
enum Timer {
    /// The end of its wait.
    Interval,
    /// The next test of the requests of readers, within a wait that ends at this time.
    Readers(Instant),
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
        let interval = Duration::from_millis(options.flush_interval_ms);
        let mut this = Self {
            runs: Arc::clone(&runs),
            interval,
            interval_begin: Instant::now(),
            wait: runs.interval_wait(interval.min(FOLLOWER_INTERVAL)),
            thorough_interval: Duration::from_millis(options.flush_thorough_interval_ms),
            least_pages: options.flush_least_pages,
            is_timed: options.flush_timed,
            last_thorough: Instant::now(),
            pace: TailPace::new(Instant::now()),
            readers: AskingReaders::new(&runs.context, interval.min(FOLLOWER_INTERVAL)),
            timer: Timer::Interval,
        };
        // The follower of an earlier writer can still be there.
        this.readers.have_asked();
        let service = runs.start_service(this.begin_wait(), move |wake| this.step(wake))?;
        Ok(FlushService { runs, service, is_woken_by_appends: !options.flush_timed })
    }

    fn step(&mut self, wake: Wake) -> Next {
        match (wake, self.timer) {
            (Wake::Stopped, _) => return self.runs.run_last(),
            (Wake::TimedOut, Timer::Readers(end)) if Instant::now() < end => {
                return self.serve_tails().unwrap_or_else(|| self.wait_for_readers(end));
            }
            (_, Timer::Tails) => self.sync_for_callers(),
            (_, Timer::Interval | Timer::Readers(_)) => {
                self.timer = Timer::Interval;
                if let Some(next) = self.wait.prolong(wake) {
                    return next;
                }
                self.sync_for_callers();
                let is_over = self.interval_begin.elapsed() >= self.interval;
                let is_woken = wake != Wake::TimedOut;
                if is_over && !is_woken || is_woken && !self.is_timed {
                    self.sync_after_interval();
                }
                if is_over || is_woken {
                    self.interval_begin = Instant::now();
                }
            }
        }
        self.serve_tails().unwrap_or_else(|| self.begin_wait())
    }

    fn begin_wait(&mut self) -> Next {
        self.timer = Timer::Interval;
        match self.wait.begin() {
            Next::Wait(Some(time)) if self.readers.has_follower() => {
                self.wait_for_readers(Instant::now() + time)
            }
            next => next,
        }
    }

    fn wait_for_readers(&mut self, end: Instant) -> Next {
        self.timer = Timer::Readers(end);
        Next::Wait(Some(end.saturating_duration_since(Instant::now()).min(REQUEST_INTERVAL)))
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

    /// Makes a run if tails wait and their pace allows it. Returns the wait for that pace, if they
    /// still need a run.
    fn serve_tails(&mut self) -> Option<Next> {
        let have_readers_asked = self.readers.have_asked();
        if !self.runs.has_unserved_tails() && !have_readers_asked {
            return None;
        }
        let now = Instant::now();
        let left = self.pace.time_left(now);
        if !left.is_zero() {
            self.timer = Timer::Tails;
            return Some(Next::Wait(Some(left)));
        }
        self.pace.count(now);
        self.runs.run(&mut self.runs.lock());
        if have_readers_asked {
            self.runs.context.metrics.wake_remote_readers();
        }
        None
    }
}
