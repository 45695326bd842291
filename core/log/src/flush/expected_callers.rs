//! Decides how many callers the next sync waits for.
//!
//! Threads that append in a loop return soon after their sync. A sync that began at once would miss
//! them, and the threads would split into two groups that take turns. Each append would then take
//! two syncs. So the next sync waits for these threads, but only if they can return in less time
//! than a sync takes. With more threads, two groups are faster, because the threads of one group
//! wake up during the sync of the other.

use std::time::{Duration, Instant};

/// About how long the system needs to wake a thread and to put it to sleep again.
const TIME_FOR_A_THREAD: Duration = Duration::from_micros(8);
/// The longest time that a sync waits for callers. Half of the last sync, if that is less.
const LONGEST_WAIT: Duration = Duration::from_millis(2);
/// How many syncs begin without a wait after one has waited in vain.
pub(super) const SYNCS_AT_ONCE: u32 = 16;
/// With more callers than this in two groups, the service always has a sync to run.
const MAX_FEW_CALLERS: usize = 16;

/// What a finished sync has shown.
#[derive(Debug, Clone, Copy)]
pub(super) struct FinishedSync {
    /// The number of callers that it served.
    pub(super) served: usize,
    /// The number of callers that asked for the next sync in the meantime.
    pub(super) waiting: usize,
    pub(super) took: Duration,
    pub(super) end: Instant,
}

/// The callers that the next sync waits for.
#[derive(Debug, Default)]
pub(super) struct ExpectedCallers {
    /// 0 if the next sync waits for none.
    count: usize,
    /// When the next sync begins without them.
    deadline: Option<Instant>,
    are_many: bool,
    syncs_at_once: u32,
}

impl ExpectedCallers {
    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// Whether there are so many callers that one sync follows the other without a pause.
    pub(super) fn are_many(&self) -> bool {
        self.are_many
    }

    /// How much longer the next sync waits, if so many callers are there. `None` if it begins now.
    pub(super) fn time_left(&self, callers: usize, now: Instant) -> Option<Duration> {
        if callers >= self.count {
            return None;
        }
        self.deadline?.checked_duration_since(now).filter(|left| !left.is_zero())
    }

    /// Plans the sync after this one.
    pub(super) fn observe(&mut self, sync: FinishedSync) {
        // Half a sync of waiting pays if a group of half the callers grows by half.
        let was_in_vain = sync.served * 4 < self.count * 3;
        self.syncs_at_once =
            if was_in_vain { SYNCS_AT_ONCE } else { self.syncs_at_once.saturating_sub(1) };
        let callers = sync.served + sync.waiting;
        let return_in_time =
            TIME_FOR_A_THREAD.as_nanos() * (callers as u128) < sync.took.as_nanos();
        let waits = callers > 1 && return_in_time && self.syncs_at_once == 0;
        self.count = if waits { callers } else { 0 };
        self.deadline = Some(sync.end + LONGEST_WAIT.min(sync.took / 2));
        self.are_many = !waits && callers > MAX_FEW_CALLERS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    fn sync(served: usize, waiting: usize, took: Duration) -> FinishedSync {
        FinishedSync { served, waiting, took, end: Instant::now() }
    }

    fn after(sync: FinishedSync) -> ExpectedCallers {
        let mut expected = ExpectedCallers::default();
        expected.observe(sync);
        expected
    }

    #[test]
    fn a_single_caller_never_waits() {
        let sync = sync(1, 0, MILLISECOND);
        assert_eq!(after(sync).time_left(0, sync.end), None);
        assert_eq!(ExpectedCallers::default().time_left(0, sync.end), None);
    }

    #[test]
    fn a_sync_waits_for_both_groups_until_half_a_sync_after_the_last() {
        let sync = sync(3, 2, MILLISECOND);
        let expected = after(sync);
        assert_eq!(expected.time_left(4, sync.end), Some(MILLISECOND / 2));
        assert_eq!(expected.time_left(5, sync.end), None);
        assert_eq!(expected.time_left(4, sync.end + MILLISECOND / 2), None);
        assert!(!expected.are_many());
    }

    #[test]
    fn a_sync_that_hung_causes_no_long_wait() {
        let sync = sync(3, 2, Duration::from_secs(60));
        assert_eq!(after(sync).time_left(4, sync.end), Some(LONGEST_WAIT));
    }

    #[test]
    fn callers_that_need_longer_than_a_sync_stay_in_two_groups() {
        let expected = after(sync(64, 64, MILLISECOND));
        assert_eq!((expected.count(), expected.are_many()), (0, true));
        let expected = after(sync(64, 64, 2 * MILLISECOND));
        assert_eq!((expected.count(), expected.are_many()), (128, false));
        let expected = after(sync(2, 2, MILLISECOND / 100));
        assert_eq!((expected.count(), expected.are_many()), (0, false));
    }

    #[test]
    fn after_a_wait_in_vain_syncs_begin_at_once() {
        let mut expected = after(sync(4, 4, MILLISECOND));
        expected.observe(sync(6, 2, MILLISECOND));
        assert_eq!(expected.count(), 8, "most callers came in time");
        for _ in 0..SYNCS_AT_ONCE {
            expected.observe(sync(5, 3, MILLISECOND));
            assert_eq!(expected.count(), 0);
        }
        expected.observe(sync(5, 3, MILLISECOND));
        assert_eq!(expected.count(), 8);
    }
}
