//! Simulates power failures in all scripts with several threads, and counts them.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use super::check::{Depth, check};
use super::session::Recorded;
use super::survival::{Pending, Survival};
use crate::sys::sync::Mutex;

/// The cases that are tried after every operation.
const EXTREMES: [Survival; 4] =
    [Survival::Nothing, Survival::Everything, Survival::Names, Survival::Data];
/// One of this many states is opened a second time.
const REOPENED: u64 = 4;
const THREADS: usize = 2;

/// A failed check, with the cut that causes it.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) cut: String,
    pub(super) operation: String,
    pub(super) what: String,
    pub(super) left: Option<PathBuf>,
}

/// The numbers for the report.
#[derive(Debug, Default)]
pub(super) struct Counts {
    /// Operations after which the power was cut.
    pub(super) operations: AtomicU64,
    /// Cuts, counted for each survival.
    pub(super) cuts: AtomicU64,
    /// Cuts that left a new state or had new promises.
    pub(super) states: AtomicU64,
    pub(super) reopened: AtomicU64,
}

/// Tries cuts in scripts.
pub(super) struct Explorer {
    seed: u64,
    /// The power is cut after one in this many operations.
    stride: u64,
    pub(super) counts: Counts,
    /// The first failure of each script. No more cuts are tried in such a script.
    failures: Mutex<BTreeMap<String, Failure>>,
    /// The states of each script that were checked.
    seen: Mutex<BTreeMap<String, HashSet<u64>>>,
}

/// Returns a number that depends on all arguments.
fn mix(seed: u64, name: &str, step: usize, round: u64) -> u64 {
    let mut hasher = DefaultHasher::new();
    (seed, name, step, round).hash(&mut hasher);
    hasher.finish() | 1
}

impl Explorer {
    pub(super) fn new(seed: u64, stride: u64) -> Self {
        let counts = Default::default();
        let failures = Default::default();
        let seen = Default::default();
        Self { seed, stride, counts, failures, seen }
    }

    /// Tries cuts in the scripts, up to `max` states. Round 0 tries each of the extremes and one
    /// random survival after each operation. Later rounds try another random one. Returns whether
    /// there were fewer than `max` states.
    pub(super) fn explore(&self, scripts: &[Recorded], round: u64, max: u64) -> bool {
        let parts = |script| (0..THREADS).map(move |part| (script, part));
        let jobs: VecDeque<_> = (0..scripts.len()).flat_map(parts).collect();
        let jobs = Mutex::new(jobs);
        thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    let root = tempfile::tempdir().unwrap();
                    loop {
                        let Some((script, part)) = jobs.lock().pop_front() else {
                            return;
                        };
                        self.walk(&scripts[script], part, round, max, root.path());
                    }
                });
            }
        });
        self.states() < max
    }

    pub(super) fn states(&self) -> u64 {
        self.counts.states.load(Ordering::Relaxed)
    }

    /// Returns the failures and forgets them.
    pub(super) fn failures(&self) -> Vec<Failure> {
        std::mem::take(&mut *self.failures.lock()).into_values().collect()
    }

    /// Tries cuts after the operations of a script that belong to this part.
    fn walk(&self, script: &Recorded, part: usize, round: u64, max: u64, root: &std::path::Path) {
        let mut pending = Pending::new(&script.journal, script.owed.clone());
        for (number, step) in script.journal.steps.iter().enumerate() {
            pending.step(&step.changes, &step.promises);
            let chosen = (number / THREADS) as u64 % self.stride == self.seed % self.stride;
            if number % THREADS != part || !chosen {
                continue;
            }
            if round == 0 {
                self.counts.operations.fetch_add(1, Ordering::Relaxed);
                for how in EXTREMES {
                    self.cut(script, &pending, number, how, root);
                }
            }
            let seed = mix(self.seed, &script.name, number, round);
            self.cut(script, &pending, number, Survival::Random(seed), root);
            let enough = round > 0 && self.states() >= max;
            if enough || self.failures.lock().contains_key(&script.name) {
                return;
            }
        }
    }

    fn cut(
        &self,
        script: &Recorded,
        pending: &Pending,
        number: usize,
        how: Survival,
        root: &std::path::Path,
    ) {
        self.counts.cuts.fetch_add(1, Ordering::Relaxed);
        let (image, left) = pending.survive(how);
        let owed = &pending.owed;
        let mut hasher = DefaultHasher::new();
        (left, owed.durable, owed.records, &owed.committed, owed.most_min).hash(&mut hasher);
        let is_new = {
            let mut seen = self.seen.lock();
            seen.entry(script.name.clone()).or_default().insert(hasher.finish())
        };
        if !is_new {
            return;
        }
        let state = self.counts.states.fetch_add(1, Ordering::Relaxed);
        let depth = if state.is_multiple_of(REOPENED) { Depth::Reopened } else { Depth::Opened };
        if depth == Depth::Reopened {
            self.counts.reopened.fetch_add(1, Ordering::Relaxed);
        }
        let Err(what) = check(root, &image, script, owed, depth) else {
            return;
        };
        self.failures.lock().entry(script.name.clone()).or_insert_with(|| {
            let kept = tempfile::tempdir().map(tempfile::TempDir::keep);
            let left = kept.and_then(|kept| image.lay(&kept).map(|()| kept)).ok();
            let cut = format!("{} {number} {how}", script.name);
            let operation = script.journal.steps[number].what.clone();
            Failure { cut, operation, what, left }
        });
    }
}

/// Picks `each` cuts of every script, from which other scripts begin.
pub(super) fn bases(scripts: &[Recorded], seed: u64, each: u64) -> Vec<(usize, usize, Survival)> {
    let mut bases = Vec::new();
    for (index, script) in scripts.iter().enumerate() {
        for pick in 0..each {
            let drawn = mix(seed, &script.name, usize::MAX, pick);
            let step = (drawn >> 8) as usize % script.journal.steps.len();
            let how = match pick % 3 {
                0 => Survival::Nothing,
                _ => Survival::Random(drawn),
            };
            bases.push((index, step, how));
        }
    }
    bases
}
