//! Damages, shortens or deletes one file of a closed or killed store, or puts back an older copy of
//! it. Then it reads in each way and in each role, makes a backup, and updates an earlier one. Each
//! answer is right, or is an error that names the damage.
//!
//! Each seed runs with and without queues. The same harm to the log has the same outcome in both.
//!
//! `CAIRNLOG_SEED` is the first seed, and `CAIRNLOG_DAMAGE_SEEDS` their number. `make damage` runs
//! many.

mod harm;
mod reads;
mod scene;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use cairnlog::{PhysicalOffset, Status, Store, backup};
use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};

use crate::common::wait_until;
use crate::replication::{open_master, slave_of};
use harm::Harm;
use reads::Expected;
use scene::{QUEUES, Scene};

const SEED: &str = "CAIRNLOG_SEED";
const SEEDS: &str = "CAIRNLOG_DAMAGE_SEEDS";
/// A seed mostly waits for syncs and threads.
const THREADS: usize = 4;
/// `topicqueuetable` has a CRC of so many bytes at the end of the log.
const CHECKED_BYTES: u64 = 4096;

#[test]
fn each_answer_is_right_or_names_the_damage() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let first = number(SEED).unwrap_or(1);
    let end = first + number(SEEDS).unwrap_or(24);
    let next = AtomicU64::new(first);
    let work = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        let has_failed = |seed: &u64| catch_unwind(AssertUnwindSafe(|| try_seed(*seed))).is_err();
        seeds.take_while(|seed| *seed < end).filter(has_failed).collect::<Vec<_>>()
    };
    let failed: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(failed.is_empty(), "seeds {failed:?} failed; repeat one with {SEED}=... {SEEDS}=1");
}

fn try_seed(seed: u64) {
    let new_random = || TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_be_bytes().repeat(4));
    let mut random = new_random();
    let mut of_twin = new_random();
    let scene = Scene::new(&mut random, None);
    let twin = Scene::new(&mut of_twin, Some(&scene));
    let harm = Harm::choose(&scene, &mut random);
    let with_queues = try_harm(seed, &scene, &harm, &mut random.clone());
    if !harm.can_hit_log_of(&twin) {
        try_harm(seed, &twin, &Harm::choose(&twin, &mut of_twin), &mut of_twin);
        return;
    }
    let without = try_harm(seed, &twin, &harm, &mut random);
    // After a kill, their checkpoints can have different ends.
    let last_closed = &scene.originals[scene.closed_count - 1].range;
    let is_before = |end: u64| harm.log_range().is_some_and(|it| it.end <= end);
    // Of a long last record, an opening without queues checks only the end.
    let is_unchecked =
        !is_before(last_closed.start) && is_before(last_closed.end.saturating_sub(CHECKED_BYTES));
    if is_before(last_closed.start) || !scene.is_killed && !is_unchecked {
        assert_eq!(with_queues, without, "seed {seed}, {scene}, {harm}");
    }
}

/// What a store, and a restore of its backup, have after a harm. `None` if they do not open.
#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    store: Option<Content>,
    restored: Option<Content>,
    /// How many of two updates have succeeded.
    updates: usize,
}

#[derive(Debug, PartialEq, Eq)]
struct Content {
    /// The physical offsets of the messages that cannot be read.
    lost: Vec<u64>,
    next_offsets: [u64; QUEUES.len()],
}

impl Content {
    fn of(store: &Store, scene: &Scene) -> Self {
        let starts = scene.originals.iter().map(|original| original.range.start);
        Self {
            lost: starts.filter(|at| store.read_at(PhysicalOffset::new(*at)).is_err()).collect(),
            next_offsets: QUEUES.map(|(topic, id)| store.next_queue_offset(topic, id).get()),
        }
    }
}

fn try_harm(seed: u64, scene: &Scene, harm: &Harm, random: &mut TestRng) -> Outcome {
    let damaged = |role: &str| {
        scene.restore();
        harm.apply(scene);
        Expected::new(scene, harm, format!("seed {seed}, {scene}, {harm}, {role}"))
    };
    try_reader(damaged("reader"), scene);
    let restored = try_backup(damaged("backup"), scene);
    let updates = try_updates(&damaged("updates"), scene, random);
    let store = try_exclusive(&damaged("exclusive"), scene);
    try_shared(&damaged("shared"), scene);
    if harm.is_in_log() && scene.options.consume_queue_enable {
        try_slave(&damaged("slave"), scene);
    }
    Outcome { store, restored, updates }
}

fn try_reader(expected: Expected<'_>, scene: &Scene) {
    if let Some(reader) = expected.answer("open", Store::open_reader(scene.path(), &scene.options))
    {
        expected.check_reader(&reader);
    }
}

fn try_exclusive(expected: &Expected<'_>, scene: &Scene) -> Option<Content> {
    let store = expected.answer("open", Store::open(scene.path(), &scene.options))?;
    expected.check_writer(&store, "g");
    Some(Content::of(&store, scene))
}

fn try_shared(expected: &Expected<'_>, scene: &Scene) {
    let mut options = scene.options.clone();
    options.shared = true;
    if let Some(leader) = expected.answer("open", Store::open(scene.path(), &options)) {
        expected.check_writer(&leader, "of-leader");
        if let Some(client) = expected.answer("join", Store::open(scene.path(), &options)) {
            expected.check_writer(&client, "of-client");
        }
    }
}

fn try_backup(expected: Expected<'_>, scene: &Scene) -> Option<Content> {
    let directory = tempfile::tempdir().unwrap();
    let [path, restored] = ["copy", "restored"].map(|name| directory.path().join(name));
    expected.answer("backup", backup(scene.path(), &path, &scene.options))?;
    let reader = Store::open_reader(&path, &scene.options).unwrap();
    expected.check_log(&reader);
    expected.check_has_intact_messages(&reader);
    backup(&path, &restored, &scene.options).unwrap_or_else(|error| panic!("{expected}: {error}"));
    let copy = expected.answer("open", Store::open(&restored, &scene.options))?;
    expected.without_harmed_keys().check_writer(&copy, "g");
    Some(Content::of(&copy, scene))
}

/// Updates of an earlier backup keep all that it has intact. Returns how many have succeeded.
fn try_updates(expected: &Expected<'_>, scene: &Scene, random: &mut TestRng) -> usize {
    let (earlier, later) = scene.originals.split_at(scene.earlier_count);
    // Only damage among the new records makes an update copy old ones again.
    let has_new_damage = random.random();
    if has_new_damage {
        Harm::flip_in_log(scene, later[0].range.end - 2);
    }
    let path = scene.earlier_backup.path();
    let mut first = 0;
    let mut updates = 0;
    for _ in 0..2 {
        let report = match backup(scene.path(), path, &scene.options) {
            // The store lacks the last message of the backup.
            Err(error) if error.status() == Status::InvalidArgument => None,
            updated => expected.answer("update", updated),
        };
        first = report.as_ref().map_or(first, |report| report.min_offset.get());
        let reader = Store::open_reader(path, &scene.options).unwrap();
        for original in earlier {
            let is_dropped = original.range.start < first && has_dropped(path, &original.bytes);
            let found = reader.read_record_at(PhysicalOffset::new(original.range.start));
            let is_kept = found.is_ok_and(|message| message.bytes() == original.bytes);
            assert!(is_kept || is_dropped, "{expected}: an update has lost {:?}", original.range);
        }
        if report.is_some() && !has_new_damage {
            expected.check_has_intact_messages(&reader);
        }
        updates += usize::from(report.is_some());
    }
    updates
}

/// Whether a file in `backup-dropped/` has a record.
fn has_dropped(backup: &Path, record: &[u8]) -> bool {
    let entries = std::fs::read_dir(backup.join("backup-dropped")).into_iter().flatten();
    let mut files = entries.map(|entry| std::fs::read(entry.unwrap().path()).unwrap());
    files.any(|file| file.windows(record.len()).any(|bytes| bytes == record))
}

/// A slave gets the whole log of its master, or says why it does not.
fn try_slave(expected: &Expected<'_>, scene: &Scene) {
    let Some(store) = expected.answer("open", Store::open(scene.path(), &scene.options)) else {
        return;
    };
    drop(store);
    let (master, address) = open_master(&scene.directory, scene.options.clone());
    let directory = tempfile::tempdir().unwrap();
    let mut options = scene.options.clone();
    options.role = slave_of(&address).role;
    options.ha_master_address = address;
    let slave = Store::open(directory.path(), &options).unwrap();
    let has_all = || slave.max_offset() >= master.max_offset();
    let has_failed = || slave.replication_status().failure.is_some();
    wait_until(|| has_all() || has_failed());
    if has_all() {
        expected.of_slave().check_log(&slave);
    }
}
