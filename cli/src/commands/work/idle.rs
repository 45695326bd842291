//! Decides when `work --idle` ends.

use std::time::{Duration, Instant};

use cairnlog::{PushConsumer, Store};

use super::{POLL_INTERVAL, Worker};

/// The worker waits at least so long while the group has ready or running jobs. They can be on
/// their way to one of its threads, or be for other workers.
const PATIENCE: Duration = Duration::from_secs(3);
/// The most that one count of the jobs takes from this patience. A count waits through a failover,
/// in which no worker gets a job.
const LONGEST_STEP: Duration = Duration::from_millis(250);

pub(super) struct Idle {
    /// The value of `--idle`.
    limit: Duration,
    /// Since when the worker has had no job.
    since: Instant,
    /// How long it has seen ready jobs since then.
    saw_ready: Duration,
    /// How long it has seen only running ones, or has got no counts.
    saw_running: Duration,
}

impl Idle {
    pub(super) fn new(limit: Duration) -> Self {
        // The minimum keeps a busy worker from being idle.
        let limit = limit.max(POLL_INTERVAL * 5);
        let [saw_ready, saw_running] = [Duration::ZERO; 2];
        Self { limit, since: Instant::now(), saw_ready, saw_running }
    }

    /// The caller pauses for [`POLL_INTERVAL`] between two calls.
    pub(super) fn is_over(
        &mut self,
        store: &Store,
        topics: &[String],
        consumer: &PushConsumer,
        worker: &Worker,
    ) -> bool {
        if self.time(consumer, worker) < self.limit.saturating_sub(PATIENCE) {
            return false;
        }
        let begun = Instant::now();
        let counts: Vec<_> = topics.iter().map(|it| store.backlog(&worker.group, it)).collect();
        let step = LONGEST_STEP.min(POLL_INTERVAL + begun.elapsed());
        let is_quiet = if counts.iter().flatten().any(|jobs| jobs.ready > 0 && !jobs.paused) {
            self.saw_ready += step;
            !worker.is_limited && self.saw_ready >= PATIENCE
        } else if counts.iter().all(|jobs| jobs.as_ref().is_ok_and(|it| it.running == 0)) {
            true
        } else {
            self.saw_running += step;
            self.saw_running >= PATIENCE
        };
        is_quiet && self.time(consumer, worker) >= self.limit
    }

    /// How long the worker has had no job.
    fn time(&mut self, consumer: &PushConsumer, worker: &Worker) -> Duration {
        let is_busy = consumer.state().busy_threads > 0;
        let last_job = if is_busy { Instant::now() } else { *worker.last_job.lock() };
        if last_job > self.since {
            *self = Self { since: last_job, ..Self::new(self.limit) };
        }
        self.since.elapsed()
    }
}
