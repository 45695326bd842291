//! Runs the plans of seeds, and describes those that fail.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::ops::Range;

use super::failure::{Checked, Failure};
use super::generate::plan_of;
use super::invisible;
use super::plan::{Op, Setup};
use super::run::Run;
use super::shrink::shrink;
use crate::runtime::service::catch_panic;
use crate::tests::scene;

#[derive(Clone, PartialEq)]
pub(super) struct Plan {
    pub(super) setup: Setup,
    pub(super) ops: Vec<Op>,
}

impl Plan {
    /// Returns the first difference between store and model. A panic counts as one.
    pub(super) fn run(&self) -> Checked {
        let mut step = 0;
        let outcome = catch_panic(|| {
            let transcript = Run::all(self.setup, &self.ops, true, &mut step)?;
            invisible::compare(self.setup, &self.ops, &transcript, &mut step)
        });
        let outcome = outcome.unwrap_or_else(|text| Err(Failure::new("a panic", text)));
        outcome.map_err(|failure| Failure { step, ..failure })
    }
}

impl Debug for Plan {
    /// Writes the body of a test in `regressions/`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "    check({:?}, &[", self.setup)?;
        self.ops.iter().try_for_each(|op| writeln!(f, "        {op:?},"))?;
        write!(f, "    ]);")
    }
}

/// Runs one plan.
#[track_caller]
pub(super) fn check(setup: Setup, ops: &[Op]) {
    if let Err(failure) = (Plan { setup, ops: ops.to_vec() }).run() {
        panic!("{:?}: {}\n{}", ops[failure.step], failure.kind, failure.details);
    }
}

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is no whole number")))
}

/// Shrinks the plan of a seed, and describes its failure.
fn describe(seed: u64, failure: Failure) -> String {
    let (plan, Failure { kind, details, .. }) = shrink(plan_of(seed), failure);
    format!("`make simulation FIRST={seed} SEEDS=1`: {kind}\n{details}\n{plan:?}\n")
}

pub(super) fn check_seeds(seeds: Range<u64>) {
    for seed in seeds {
        if let Err(failure) = plan_of(seed).run() {
            panic!("{}", describe(seed, failure));
        }
    }
}

/// Runs all seeds. Prints how many fail in each way, and the first `examples` of each kind.
#[allow(clippy::print_stdout, reason = "the output is the result")]
fn survey(seeds: Range<u64>, examples: usize) {
    let mut kinds: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for seed in seeds {
        let Err(failure) = plan_of(seed).run() else { continue };
        let failed = kinds.entry(failure.kind.clone()).or_default();
        failed.push(seed);
        if failed.len() <= examples {
            println!("{}", describe(seed, failure));
        }
    }
    for (kind, seeds) in &kinds {
        println!("{:6} {kind}: {:?}", seeds.len(), &seeds[..seeds.len().min(8)]);
    }
    assert!(kinds.is_empty(), "{} kinds of failures", kinds.len());
}

/// Runs the seeds that the environment chooses.
pub(super) fn check_random_seeds() {
    let first = variable("CAIRNLOG_SIMULATION_FIRST");
    let first = first.unwrap_or_else(|| scene::seed() % (1 << 40) * 1_000_000);
    let seeds = first..first + variable("CAIRNLOG_SIMULATION_SEEDS").unwrap_or(40);
    match variable("CAIRNLOG_SIMULATION_SURVEY") {
        Some(examples) => survey(seeds, examples as usize),
        None => check_seeds(seeds),
    }
}
