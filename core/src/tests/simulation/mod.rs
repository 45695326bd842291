//! Runs random operations on a store and on a plain model of jobs, in virtual time.
//!
//! A seed makes a plan (`generate.rs`): a list of the operations in `plan.rs`. A run (`run.rs`)
//! applies them to a store whose threads do nothing by themselves, so a plan always has the same
//! outcome. After each operation the run reads the new part of the log, and gives each delivery to
//! the model (`model.rs`). A plan that fails is shrunk, and printed as a test for `regressions.rs`.
//!
//! This model follows a job until it is in its queue. A second one (`workers/`) follows it from
//! there on. Both use the same machine, seeds and shrinker.
//!
//! To add a feature, add its operation to `plan.rs` and `generate.rs`, and its rule to the model.
//!
//! | Variable | Meaning |
//! |---|---|
//! | `CAIRNLOG_SEED` | Chooses the seeds: each value has a million of its own. |
//! | `CAIRNLOG_SIMULATION_SEEDS` | How many seeds to run. The second model runs a fifth. |
//! | `CAIRNLOG_SIMULATION_FIRST` | The first seed, in place of `CAIRNLOG_SEED`. |
//! | `CAIRNLOG_SIMULATION_SURVEY` | Continues after failures, and shrinks this many of each kind. |

mod appends;
mod cancels;
mod clock;
mod deliveries;
mod disk;
mod failure;
mod generate;
mod groups;
mod history;
mod image;
mod lists;
mod machine;
mod model;
mod plan;
mod regressions;
mod restarts;
mod retention;
mod run;
mod seeds;
mod shrink;
mod space;
mod transactions;
mod workers;

use plan::Setup;
use seeds::{check_random_seeds, check_seeds};

#[test]
fn random_plans() {
    check_random_seeds::<Setup>(1);
}

#[test]
fn random_plans_of_workers() {
    workers::check_random_plans();
}

#[test]
fn seeds_from_0() {
    check_seeds::<Setup>(0..150);
}

#[test]
fn seeds_from_150() {
    check_seeds::<Setup>(150..300);
}

#[test]
fn seeds_from_300() {
    check_seeds::<Setup>(300..450);
}
