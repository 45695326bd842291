//! The scene of the log's tests with a [`Store`], and helpers that only the engine's tests need.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use cairnlog_log::test_hooks::{self, Tested};
pub(super) use cairnlog_log::test_hooks::{SEGMENT, assert_unchanged, eventually, snapshot};
use tempfile::TempDir;

use super::PATIENCE;
use super::fault_disk::TestClock;
use crate::opening::Environment;
use crate::{Message, PhysicalOffset, Result, ScanOptions, Store, StoreOptions};

pub(super) type Scene = test_hooks::Scene<Store>;

impl Tested for Store {
    type Directory = TempDir;

    fn new_directory() -> TempDir {
        tempfile::tempdir().unwrap()
    }

    fn open_in(path: &Path, options: &StoreOptions, environment: &Environment) -> Result<Self> {
        Store::open_in(path, options, environment)
    }
}

pub(super) trait OpenShared {
    /// Opens the store with the option `shared`, on the clock of the scene and on the real disk.
    /// Drop the store before the scene.
    fn open_shared(&self) -> Store;
}

impl OpenShared for Scene {
    fn open_shared(&self) -> Store {
        let options = self.options.clone().with(|it| it.shared = true);
        Store::open_shared(self.path(), &options, with_clock(&self.clock)).unwrap()
    }
}

/// Returns the bodies of all messages of a store, in order.
pub(super) fn bodies(store: &Store) -> Vec<Vec<u8>> {
    let scan = store.scan_records(store.min_offset()).unwrap();
    scan.map(|message| message.unwrap().body().to_vec()).collect()
}

/// Appends `count` messages of `bytes` bytes. Returns their physical offsets.
pub(super) fn fill(store: &Store, count: usize, bytes: usize) -> Vec<PhysicalOffset> {
    let body = vec![b'x'; bytes];
    let append = |_| store.append(&Message::new("t", &body)).unwrap();
    (0..count).map(append).map(|placed| placed.physical_offset).collect()
}

/// Waits until all messages are in their queues.
pub(super) fn wait_for_queues(store: &Store) {
    assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
}

/// Random numbers that depend only on the seed (xorshift).
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % limit
    }

    /// Takes any seed, also 0. Seeds that differ little give unrelated numbers (SplitMix64).
    pub(super) fn new(seed: u64) -> Self {
        let mut state = seed.wrapping_add(0x9E37_79B9_7F4A_7C15);
        state = (state ^ state >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        state = (state ^ state >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
        // Xorshift never leaves the state 0.
        Self((state ^ state >> 31).max(1))
    }

    /// Begins with [`seed`].
    pub(super) fn seeded() -> Self {
        Self::new(seed())
    }
}

/// The value of `CAIRNLOG_SEED`, or 1. Prints it, so that a failed test shows it.
#[allow(clippy::print_stdout, reason = "a test that fails shows how to repeat it")]
pub(super) fn seed() -> u64 {
    let given = std::env::var("CAIRNLOG_SEED");
    let seed = given.map_or(1, |seed| seed.parse().expect("CAIRNLOG_SEED is a whole number"));
    println!("CAIRNLOG_SEED={seed}");
    seed
}

/// The real disk with a clock of a test.
pub(super) fn with_clock(clock: &Arc<TestClock>) -> Environment {
    Environment { clock: clock.clone(), ..Environment::of_this_machine() }
}

/// Compares the scans that can jump with one of everything: a scan for each topic, in both
/// directions.
pub(super) fn check_selecting_scans(store: &Store) -> std::result::Result<(), String> {
    let scan = |options: ScanOptions<'_>| {
        let messages: Result<Vec<_>> = store.scan_with(&options).and_then(Iterator::collect);
        let mut messages = messages.map_err(|error| error.to_string())?;
        messages.retain(|message| message.record().is_queued());
        let found = messages.iter().map(|it| (it.topic().into_owned(), it.physical_offset()));
        Ok::<Vec<_>, String>(found.collect())
    };
    let all = scan(ScanOptions::new().from_offset(store.min_offset()))?;
    let topics: BTreeSet<_> = all.iter().map(|(topic, _)| topic).collect();
    for topic in topics {
        let options = ScanOptions::new().topic(topic);
        let forwards = scan(options.clone().from_offset(store.min_offset()))?;
        let mut backwards = scan(options.reverse(true))?;
        backwards.reverse();
        let expected: Vec<_> = all.iter().filter(|(own, _)| own == topic).cloned().collect();
        // The store can append meanwhile.
        if let Some(found) = [forwards, backwards].iter().find(|it| !it.starts_with(&expected)) {
            return Err(format!("a scan of {topic} has {found:?}, not {expected:?}"));
        }
    }
    Ok(())
}
