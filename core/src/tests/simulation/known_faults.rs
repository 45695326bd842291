//! The faults of the store that the simulation steps around. Each function goes with its fault.

use super::failure::Checked;
use super::plan::{Job, Op, Series};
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

impl Run {
    /// Until the job table is saved, a shared store does not find a delivered job by its id if the
    /// record in which it has waited is deleted.
    pub(super) fn save_table_for_look_up(&self, id: &str) -> Checked {
        let is_deleted = decode_offset_message_id(id).is_some_and(|it| it.1.get() < self.start());
        if self.setup.is_shared && is_deleted {
            self.store().flush()?;
            self.store().save_jobs()?;
        }
        Ok(())
    }
}
