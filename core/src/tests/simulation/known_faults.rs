//! The faults of the store that the simulation steps around. Each function goes with its fault.

use super::plan::{Job, Op, Series};
use super::seeds::Plan;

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
