//! The limits of a whole group. The strictest ones of its present members count.
//!
//! The window of the rate is saved with the position of the queue that was read last. So it
//! survives the end of the group's members, and of the process.

use std::time::Instant;

use super::GroupState;
use crate::delivery::group::rules::rate::{Rate, Window};

#[derive(Debug, Default)]
pub(super) struct GroupLimits {
    pub(super) max_in_flight: Option<usize>,
    rate: Option<Rate>,
    window: Window,
}

impl GroupLimits {
    pub(super) fn are_set(&self) -> bool {
        self.max_in_flight.is_some() || self.rate.is_some()
    }

    pub(super) fn took(&mut self, count: usize, now: Instant) {
        if let Some(rate) = self.rate {
            self.window.add(rate, count, now);
        }
    }

    pub(super) fn allowed_at(&self) -> Option<Instant> {
        self.window.allowed_at(self.rate?)
    }
}

impl GroupState {
    /// Call this when the members have changed.
    pub(super) fn choose_limits(&mut self) {
        let wants = self.members.values().map(|member| &member.wants);
        let limits = wants.clone().map(|wants| wants.group_max_in_flight);
        self.limits.max_in_flight = limits.filter(|max| *max > 0).min();
        let rates = wants.filter_map(|wants| wants.group_rate);
        self.limits.rate =
            rates.min_by(|one, other| one.per_second().total_cmp(&other.per_second()));
    }

    /// How many more unacknowledged messages the group can have.
    pub(super) fn room(&self) -> usize {
        let in_flight = || self.queues.iter().map(|queue| queue.position.in_flight()).sum();
        self.limits.max_in_flight.map_or(usize::MAX, |max| max.saturating_sub(in_flight()))
    }

    /// How many messages the group may deliver now. `None` while a thread reads a queue, because it
    /// is unknown how many that one will take.
    pub(super) fn allowed(&mut self, now: Instant) -> Option<usize> {
        if !self.limits.are_set() {
            return Some(usize::MAX);
        }
        let GroupLimits { rate, window, .. } = &mut self.limits;
        let allowed = rate.map_or(usize::MAX, |rate| window.allowed(rate, now)).min(self.room());
        (!self.queues.iter().any(|queue| queue.is_being_read)).then_some(allowed)
    }

    pub(in crate::delivery::group) fn has_rate(&self) -> bool {
        self.limits.rate.is_some()
    }

    /// Saves the window after a read of a queue. Skipped messages do not count towards the rate.
    pub(in crate::delivery::group) fn save_window(
        &mut self,
        queue_index: usize,
        skipped: usize,
        now: Instant,
        wall_ms: u64,
    ) {
        self.limits.window.remove(skipped);
        self.generation += u64::from(skipped > 0);
        if let Some(queue) = self.queues.get_mut(queue_index) {
            queue.position.save_recent(self.limits.window.to_save(now, wall_ms));
        }
    }

    /// Takes over the newest window that earlier members have saved.
    pub(in crate::delivery::group) fn resume_window(&mut self, now: Instant, wall_ms: u64) {
        let saved = self.queues.iter().map(|queue| queue.position.recent());
        // Of two windows from one millisecond, the later one has more messages.
        let newest = saved.max_by_key(|recent| {
            let count: i64 = recent.iter().map(|(_, count)| i64::from(*count)).sum();
            (recent.last().map(|(at_ms, _)| *at_ms), count)
        });
        self.limits.window = Window::resume(newest.unwrap_or_default(), now, wall_ms);
    }
}
