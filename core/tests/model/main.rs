//! Runs random operations on a store and compares it with a plain list of messages.
//!
//! A seed decides everything. A failure prints its seed and the command that runs it again.
//! `CAIRNLOG_SEED` is the first seed, by default 1. `CAIRNLOG_MODEL_CASES` is the number of seeds
//! to run from there. Every fifth seed has the same kind of store. `make model` runs many seeds.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod checks;
#[path = "../common/mod.rs"]
mod common;
mod groups;
mod lifecycle;
mod model;
mod operations;
mod pair;
mod progress;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use cairnlog::{FlushMode, StoreOptions};
use proptest::strategy::Strategy;
use proptest::test_runner::{Config, RngAlgorithm, TestError, TestRng, TestRunner};

use crate::common::patient_options;
use crate::model::LEVELS;
use crate::operations::{Lost, Operation, operations};
use crate::pair::{Pair, SEGMENT};
use crate::progress::GroupModel;

const CASES: &str = "CAIRNLOG_MODEL_CASES";
const SEED: &str = "CAIRNLOG_SEED";
const HOUR_MS: u64 = 3_600_000;
const THREADS: usize = 4;

/// The options of a store that its kind does not decide.
#[derive(Debug, Clone, Copy)]
struct Manner {
    record_crc: bool,
    notes_at_once: bool,
    limited: bool,
    /// The number of the first kind of groups.
    groups: usize,
}

fn manners() -> impl Strategy<Value = Manner> {
    let three = [proptest::bool::ANY; 3];
    (three, 0..GroupModel::KINDS).prop_map(|([record_crc, notes_at_once, limited], groups)| {
        Manner { record_crc, notes_at_once, limited, groups }
    })
}

fn options(mode: FlushMode, pool: Option<usize>, manner: Manner) -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = SEGMENT;
    options.flush_mode = mode;
    options.append_record_crc = manner.record_crc;
    options.transient_store_pool_enable = pool.is_some();
    options.transient_store_pool_size = pool.unwrap_or(1);
    // Only the operations commit and flush, so that a copy of the directory shows one moment.
    options.commit_interval_ms = HOUR_MS;
    options.wake_commit_when_append = false;
    options.flush_interval_ms = HOUR_MS;
    options.flush_delay_offset_interval_ms = HOUR_MS;
    options.flush_consumer_offset_interval_ms = HOUR_MS;
    options.flush_consume_queue_interval_ms = if manner.notes_at_once { 1 } else { HOUR_MS };
    options.message_delay_level = LEVELS.to_owned();
    options.max_total_bytes = if manner.limited { 3 * SEGMENT } else { 0 };
    // With small files there are several of each kind.
    options.consume_queue_file_size_bytes = 400;
    options.batch_consume_queue_file_size_bytes = 460;
    options.max_hash_slot_num = 10;
    options.max_index_num = 30;
    options
}

fn run(kind: (FlushMode, Option<usize>), manner: Manner, list: &[Operation]) {
    let (mode, pool) = kind;
    let groups = std::array::from_fn(|number| (manner.groups + number) % GroupModel::KINDS);
    let mut pair = Pair::new(options(mode, pool, manner), groups);
    for operation in list {
        pair.run(operation);
    }
    pair.check();
    pair.check_beside();
    pair.run(&Operation::Kill { lost: Lost::default(), power: None });
    pair.run(&Operation::Reopen { lost: Lost::default() });
    pair.check();
}

const KINDS: [(FlushMode, Option<usize>); 5] = [
    (FlushMode::Async, None),
    (FlushMode::Async, Some(5)),
    (FlushMode::Async, Some(1)),
    (FlushMode::Sync, None),
    (FlushMode::Sync, Some(1)),
];

/// Runs the operations of a seed. Returns the failure with the shortest list of operations that
/// causes it.
fn run_seed(seed: u64) -> Option<String> {
    let kind = KINDS[(seed % KINDS.len() as u64) as usize];
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_be_bytes());
    let config = Config {
        cases: 1,
        max_shrink_iters: 1000,
        max_shrink_time: 20_000,
        failure_persistence: None,
        ..Config::default()
    };
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let lists = (manners(), operations());
    let outcome = TestRunner::new_with_rng(config, random).run(&lists, |(manner, list)| {
        run(kind, manner, &list);
        Ok(())
    });
    let what = match outcome {
        Ok(()) => return None,
        Err(TestError::Abort(reason)) => reason.to_string(),
        Err(TestError::Fail(reason, (manner, list))) => {
            let lines: Vec<_> = list.iter().map(|done| format!("  {done:?}")).collect();
            format!("{reason}\n{manner:?}\n{}", lines.join("\n"))
        }
    };
    Some(format!(
        "{what}\n{kind:?}; to see it again: \
         {SEED}={seed} {CASES}=1 cargo test -p cairnlog --test model"
    ))
}

#[test]
fn the_store_holds_what_a_plain_list_holds() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let first = number(SEED).unwrap_or(1);
    let cases = number(CASES).unwrap_or(20);
    let next = AtomicU64::new(0);
    let failure = Mutex::new(None);
    let work = || {
        while failure.lock().unwrap().is_none() {
            let case = next.fetch_add(1, Ordering::Relaxed);
            if case >= cases {
                break;
            }
            if let Some(what) = run_seed(first.wrapping_add(case)) {
                failure.lock().unwrap().get_or_insert(what);
            }
        }
    };
    // The threads spend most of their time waiting for the disk.
    std::thread::scope(|scope| {
        (0..THREADS).for_each(|_| drop(scope.spawn(work)));
    });
    if let Some(what) = failure.into_inner().unwrap() {
        panic!("{what}");
    }
}
