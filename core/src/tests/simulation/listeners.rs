//! Listeners. For them, the end of a timeout is a failed attempt, and no crash.

use super::failure::Checked;
use super::plan::{Answer, Setup, Span, group_of};
use super::run::Run;

impl Setup {
    pub(super) fn is_listener(self, worker: usize) -> bool {
        self.has_listeners && worker / 2 == 0
    }

    /// When the attempt of a worker fails by itself, if it gets this time from `now_ms` on.
    pub(super) fn failure_ms(self, worker: usize, now_ms: i64, time: Span) -> i64 {
        let has_limit = self.timeout.ms() > 0 && !self.is_orderly(group_of(worker));
        if self.is_listener(worker) && has_limit { now_ms + time.ms() } else { i64::MAX }
    }
}

impl Run {
    /// Does the work of the threads that notice timeouts.
    pub(super) fn time_out_listeners(&mut self) -> Checked {
        let mut overdue = Vec::new();
        for held in self.held.iter_mut().filter(|held| !held.is_late) {
            held.is_late = held.fails_at_ms <= self.model.time.elapsed_ms;
            overdue.extend(held.is_late.then_some(held.attempt));
        }
        if self.setup.has_listeners {
            self.store().dispatch_all()?;
            self.observe()?;
            self.store().group_states().send_back_overdue()?;
        }
        overdue.into_iter().for_each(|index| self.fail(index, Answer::RetryLater));
        self.observe()
    }
}
