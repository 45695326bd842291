//! The faults of the store that the simulation steps around. Each function goes with its fault.

use super::model::{Done, Model};
use super::plan::{Job, Op, Series, Stop};
use super::run::Run;
use super::seeds::Plan;
use crate::decode_offset_message_id;

/// A group saves how far it has delivered, and not which jobs a filter has passed. After a restart
/// such a job counts as taken, and never expires. So plans with filters have no TTLs.
pub(super) fn without_ttls_behind_filters(mut plan: Plan) -> Plan {
    for op in plan.ops.iter_mut().filter(|_| plan.setup.filters()) {
        match op {
            Op::Append(job) | Op::Burst(_, job) => *job = Job { expires: None, ..*job },
            Op::Every(series) => *series = Series { expires: false, ..*series },
            _ => {}
        }
    }
    plan
}

impl Model {
    /// The copy of a job that was taken in time has no TTL. A new group that adopts it gets it also
    /// after the TTL.
    pub(super) fn forget_ttl_of_adopted(&mut self, index: usize) {
        if self.attempts_of(self.attempts[index].job).any(|it| it.taken != Done::No) {
            self.attempts[index].taken = Done::Maybe;
        }
    }
}

impl Run {
    /// When the clock is set, a delay from before a reboot follows it. Its copy keeps its length.
    pub(super) fn has_delay_of_earlier_boot(&self, op: Op) -> bool {
        let mut windows = self.model.waiting().map(|it| self.model.time.window(it.due));
        matches!(op, Op::SetClock(_)) && windows.any(|it| it.earliest_ms < it.latest_ms)
    }

    /// A suspect that was cancelled while it ran lets less urgent jobs overtake once.
    pub(super) fn has_revoked_suspect(&self, group: usize) -> bool {
        let all = self.model.attempts.iter().filter(|it| it.group == group && it.is_revoked);
        all.map(|it| it.after_timeout(self.model.time.elapsed_ms))
            .any(|it| self.setup.is_suspect(it.crashes.max))
    }

    /// If the queues and the job table of a plain log are both rebuilt, and the log has no record
    /// of the timer any more, a delivered job is not found by the id of a deleted record. A shared
    /// store builds a table for such a look-up if none was saved.
    pub(super) fn forget_ids_of_deleted_records(&mut self, stop: Stop) {
        if self.setup.keeps_jobs()
            || !(stop.deletes_queues && (stop.deletes_jobs || self.setup.is_shared))
        {
            return;
        }
        for job in 0..self.model.jobs.len() {
            let first = self.model.jobs[job].id.as_deref().and_then(decode_offset_message_id);
            if first.is_some_and(|it| it.1.get() < self.start()) && !self.model.is_scheduled(job) {
                self.model.jobs[job].id = None;
            }
        }
    }
}
