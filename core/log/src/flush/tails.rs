//! The syncs for which tails ask. All tails of a store share them, and with async flush they are
//! paced, because each one costs the writer time and the device a write.

use std::time::{Duration, Instant};

use super::group::{FlushGroups, Joined, TakenGroup};
use crate::runtime::error::Result;
use crate::sys::sync::Mutex;

/// After a pause, so many syncs can follow each other at once.
const BURST: u32 = 4;
/// The time between two syncs after that. So no second has more than 100.
const INTERVAL: Duration = Duration::from_micros(10_500);

/// The tails that wait for a sync.
#[derive(Debug, Default)]
pub(super) struct WaitingTails {
    groups: FlushGroups,
    /// The physical offset up to which they need the log. Locked while the group is joined or
    /// taken.
    wanted_end: Mutex<u64>,
}

impl WaitingTails {
    /// Waits with the others until the log is durable up to `end`.
    pub(super) fn join(&self, end: u64) -> Joined {
        let mut wanted_end = self.wanted_end.lock();
        *wanted_end = end.max(*wanted_end);
        self.groups.join_and_count()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.callers() == 0
    }

    /// Call this before a run. The group that it returns is covered by that run.
    pub(super) fn take(&self) -> TakenGroup<'_> {
        self.groups.take()
    }

    /// Call this after a run. Ends the wait of the tails that came during it, if it covers them.
    pub(super) fn complete_up_to(&self, durable: u64) {
        let wanted_end = self.wanted_end.lock();
        if *wanted_end <= durable {
            let group = self.groups.take();
            drop(wanted_end);
            group.complete(&Ok(()));
        }
    }

    /// Call this when there will be no more runs.
    pub(super) fn close(&self, outcome: &Result<()>) {
        self.groups.close(outcome);
    }
}

/// Decides when the next sync for tails may begin.
#[derive(Debug)]
pub(super) struct TailPace {
    /// When the syncs so far would have ended their intervals, if none had been early.
    paid_until: Instant,
}

impl TailPace {
    pub(super) fn new(now: Instant) -> Self {
        Self { paid_until: now }
    }

    /// Zero if a sync may begin.
    pub(super) fn time_left(&self, now: Instant) -> Duration {
        self.paid_until.saturating_duration_since(now + (BURST - 1) * INTERVAL)
    }

    /// Counts a sync that begins now.
    pub(super) fn count(&mut self, now: Instant) {
        self.paid_until = self.paid_until.max(now) + INTERVAL;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_second_has_more_than_100_syncs_and_the_first_one_after_a_pause_does_not_wait() {
        let mut now = Instant::now();
        let mut pace = TailPace::new(now);
        let mut begins = Vec::new();
        for number in 0..1000 {
            if number % 300 == 0 {
                now += INTERVAL;
                assert_eq!(pace.time_left(now), Duration::ZERO);
                now += Duration::from_secs(5);
            }
            now += pace.time_left(now);
            pace.count(now);
            begins.push(now);
        }
        let shortest = begins.windows(101).map(|syncs| syncs[100] - syncs[0]).min().unwrap();
        assert!((1000..1050).contains(&shortest.as_millis()), "{shortest:?}");
    }
}
