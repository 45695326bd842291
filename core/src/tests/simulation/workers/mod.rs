//! The model of workers: who has which job, how its attempts end, and what the counts say.
//!
//! The model (`model.rs`) knows jobs by id and state. It takes due times from the store's list,
//! because the other model checks them. Where the manual leaves the store a choice, as after a
//! power failure, an audit (`audit.rs`) finds out what the store has chosen. So the model is exact
//! again after each operation.

mod appends;
mod attempts;
mod audit;
mod control;
mod counts;
mod drain;
mod failover;
mod generate;
mod model;
mod operator;
mod plan;
mod polls;
mod regressions;
mod restarts;
mod retention;
mod run;
mod schedule;
mod slave;

use super::seeds::{check_random_seeds, check_seeds};
use plan::Setup;

pub(super) fn check_random_plans() {
    // A plan of workers takes longer, because of its audits.
    check_random_seeds::<Setup>(5);
}

#[test]
fn seeds_from_0() {
    check_seeds::<Setup>(0..100);
}

#[test]
fn seeds_from_100() {
    check_seeds::<Setup>(100..200);
}
