//! Power failures. Scripts run on a model of a disk. The test cuts the power after each operation,
//! and opens the store on what is left. Synced data is left, and a random part of the rest.
//!
//! The model replaces the disk of `sys::disk`. It is stricter than a real file system:
//!
//! * Only a sync of a file makes its bytes and its length durable.
//! * Only a sync of a directory makes its names durable.
//! * Any part of the rest may survive. Pages may have bytes from any time since the last sync, even
//!   bytes that were written into a mapping without a call. Pages may be torn at sectors of 512
//!   bytes. Lengths may survive without bytes, and bytes without lengths. Creations, removals and
//!   renames may survive in part or in another order.
//!
//! The model assumes the same of the machine as `docs/internals/design.md`. Data is durable when
//! its sync has returned. A sector is never torn. A rename that was not synced leaves the old name,
//! the new name or both.
//!
//! After each cut, the test checks the following:
//!
//! * The store opens.
//! * The log has the appended records up to one of them, and all that were reported as durable.
//!   After its end there are only zeros.
//! * Queues and index have each record of the log and no others.
//! * The block index hides no record from a scan.
//! * The offset of a group is the persisted one.
//! * A new message gets the next position and the next queue offset.
//! * All this still holds after the store was closed and opened again.
//!
//! `CAIRNLOG_POWERCUT_STATES` is the number of states to check. Without it, the power is cut after
//! a sixth of the operations only. `CAIRNLOG_SEED` is the seed of the random numbers.
//! `CAIRNLOG_POWERCUT_CUT` repeats one reported cut. `CAIRNLOG_POWERCUT_REPORT` names a file for
//! the counts.
//!
//! `tests/durability/kills/test_powercut.py` checks that the real disk makes the calls that this
//! model assumes.

mod check;
mod disk;
mod explore;
mod journal;
mod model;
mod session;
mod survival;
mod workloads;

use std::sync::atomic::Ordering;
use std::time::Instant;

use check::{Depth, check};
use explore::{Explorer, bases};
use session::Recorded;
use survival::Survival;
use workloads::{WORKLOADS, pending_at, record, record_again, record_truncation};

/// By default, the power is cut after one in this many operations.
const STRIDE: u64 = 6;
/// The number of cuts of each script from which another script begins.
const AGAIN: u64 = 4;

fn number_of(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().and_then(|text| text.parse().ok())
}

fn scripts() -> Vec<Recorded> {
    let mut scripts: Vec<_> = WORKLOADS.iter().map(record).collect();
    scripts.push(record_truncation());
    scripts
}

/// Repeats one cut, given as `script operation survival`. For a script that began on the rest of an
/// earlier cut, this is `script operation survival > operation survival`, and so on.
fn repeat(cut: &str) {
    let mut parts = cut.split(" > ");
    let words: Vec<_> = parts.next().unwrap().split(' ').collect();
    let [name, step, how] = words[..] else { panic!("not a cut: {cut}") };
    let mut script = match WORKLOADS.iter().find(|workload| workload.name == name) {
        Some(workload) => record(workload),
        None => record_truncation(),
    };
    let mut step: usize = step.parse().unwrap();
    let mut how: Survival = how.parse().unwrap();
    for part in parts {
        script = record_again(&script, step, how).expect("the store opens");
        let (next, survival) = part.split_once(' ').unwrap();
        (step, how) = (next.parse().unwrap(), survival.parse().unwrap());
    }
    let pending = pending_at(&script, step);
    let (image, _) = pending.survive(how);
    let root = tempfile::tempdir().unwrap();
    let what = &script.journal.steps[step].what;
    if let Err(wrong) = check(root.path(), &image, &script, &pending.owed, Depth::Reopened) {
        panic!("{cut}, behind \"{what}\": {wrong}; {:#?}", pending.owed);
    }
}

/// Cuts the power after every operation of every script, and during the open after earlier cuts.
#[test]
#[allow(clippy::print_stdout, reason = "what was looked at, and how a failure is repeated")]
#[ignore = "slow: it opens thousands of states of a disk"]
fn what_was_acknowledged_survives_every_power_cut() {
    if let Ok(cut) = std::env::var("CAIRNLOG_POWERCUT_CUT") {
        return repeat(&cut);
    }
    let begin = Instant::now();
    let seed = super::scene::seed();
    let max = number_of("CAIRNLOG_POWERCUT_STATES");
    let explorer = Explorer::new(seed, if max.is_some() { 1 } else { STRIDE });
    let max = max.unwrap_or(0);
    let first = scripts();
    let mut go_on = explorer.explore(&first, 0, max);
    let mut again = Vec::new();
    if go_on {
        // The power is also cut while a store recovers from a cut, and from a cut during that.
        again = record_all_again(&first, seed, AGAIN);
        again.extend(record_all_again(&again, seed, 1));
        go_on = explorer.explore(&again, 0, max);
    }
    let mut round = 1;
    while go_on {
        let before = explorer.states();
        go_on = explorer.explore(&again, round, max) && explorer.explore(&first, round, max);
        go_on &= explorer.states() > before;
        round += 1;
    }
    let failures = explorer.failures();
    let told: Vec<_> = failures
        .iter()
        .map(|failure| {
            format!(
                "\nCAIRNLOG_POWERCUT_CUT=\"{}\" (behind \"{}\"): {}; left in {:?}",
                failure.cut, failure.operation, failure.what, failure.left
            )
        })
        .collect();
    assert!(
        told.is_empty(),
        "CAIRNLOG_SEED={seed}: {} scripts failed{}",
        told.len(),
        told.concat()
    );
    let counts = &explorer.counts;
    let report = serde_json::json!({
        "seed": seed,
        "scripts": first.len(),
        "begun_on_cuts": again.len(),
        "operations": counts.operations.load(Ordering::SeqCst),
        "cuts": counts.cuts.load(Ordering::SeqCst),
        "states": counts.states.load(Ordering::SeqCst),
        "reopened": counts.reopened.load(Ordering::SeqCst),
        "rounds": round,
        "seconds": begin.elapsed().as_secs(),
        "failures": 0,
    });
    println!("power cuts: {report}");
    if let Some(path) = std::env::var_os("CAIRNLOG_POWERCUT_REPORT") {
        std::fs::write(path, format!("{report}\n")).unwrap();
    }
    assert!(explorer.states() > 1000, "hardly anything was looked at");
}

fn record_all_again(scripts: &[Recorded], seed: u64, each: u64) -> Vec<Recorded> {
    let bases = bases(scripts, seed, each);
    let again = bases
        .into_iter()
        .filter_map(|(script, step, how)| record_again(&scripts[script], step, how));
    again.collect()
}
