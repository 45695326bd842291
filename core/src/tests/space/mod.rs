//! Stores on a small disk of their own, beside a foreign file that grows.
//!
//! Each load runs with and without queues. `CAIRNLOG_SEED` is the first seed of the random loads,
//! and `CAIRNLOG_SPACE_SEEDS` their number. `make space` runs many.

mod disk;
mod load;
mod reserve;
mod rules;

use std::panic::{AssertUnwindSafe, catch_unwind};

use disk::SmallDisk;
use load::Load;

const SEED: &str = "CAIRNLOG_SEED";
const SEEDS: &str = "CAIRNLOG_SPACE_SEEDS";
/// Its backlog has large jobs, so few of them fill the disk.
const SEED_OF_SHORT_BACKLOG: u64 = 126;

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: a mount in a namespace"
)]
fn only_what_the_rule_allows_is_deleted_and_appends_work_again() {
    let Some(disk) = SmallDisk::mount(16 << 20) else { return };
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let first = number(SEED).unwrap_or(1);
    let has_failed = |seed: &u64| {
        let [with, without] = [true, false].map(|has_queues| {
            let run = AssertUnwindSafe(|| Load::new(&disk, *seed, has_queues).run());
            let outcome = catch_unwind(run);
            disk.clear();
            outcome.ok()
        });
        with.zip(without).is_none_or(|(with, without)| !with.agrees_with(&without))
    };
    let seeds: Vec<_> = match number(SEEDS) {
        Some(count) => (first..first + count).collect(),
        None => (first..first + 5).chain([SEED_OF_SHORT_BACKLOG]).collect(),
    };
    let failed: Vec<_> = seeds.into_iter().filter(has_failed).collect();
    assert!(failed.is_empty(), "seeds {failed:?} failed; repeat one with {SEED}=... {SEEDS}=1");
}
