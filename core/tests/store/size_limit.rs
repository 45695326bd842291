//! A log stays within `max_total_bytes`, by deleting its oldest files or by refusing appends.

use std::path::Path;
use std::time::Duration;

use cairnlog::{
    ConsumerOptions, Filter, Message, PhysicalOffset, StartFrom, Status, Store, StoreOptions,
};

use crate::common::{LONG, copy_of, patient_options, wait_until};
use crate::roles::TestStore;

in_each_role!(
    files_go_when_the_next_one_begins,
    short_openings_keep_the_limit,
    short_openings_delete_finished_jobs,
    a_long_interval_turns_the_extra_passes_off,
    a_full_log_refuses_appends_until_its_jobs_are_finished,
    a_refusing_log_keeps_its_history_and_takes_appends_while_workers_keep_up,
    an_orderly_group_skips_a_retried_message_that_was_deleted,
    a_strict_tail_fails_if_it_may_have_missed_messages,
);

const SEGMENT: u64 = 64 * 1024;
const LIMIT: u64 = 4 * SEGMENT;
const BODY: [u8; 4000] = [7; 4000];
/// The rounds of retention can delete at most one file in a test.
const SLOW_ROUNDS: [(&str, &str); 3] = [
    ("retention_enable", "true"),
    ("delete_file_batch_max", "1"),
    ("delete_commit_log_files_interval_ms", "1h"),
];

fn limited(named: &[(&str, &str)]) -> StoreOptions {
    let mut options: StoreOptions = patient_options();
    options.segment_size_bytes = SEGMENT;
    options.max_total_bytes = LIMIT;
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    options
}

fn open(path: &Path, named: &[(&str, &str)]) -> TestStore {
    TestStore::open(path, &limited(named)).unwrap()
}

fn append(store: &Store, count: usize) {
    (0..count).for_each(|_| _ = store.append(&Message::new("t", &BODY)).unwrap());
}

fn log_bytes(store: &Store) -> u64 {
    store.max_offset().get() - store.min_offset().get()
}

fn log_files(path: &Path) -> usize {
    std::fs::read_dir(path.join("commitlog")).unwrap().count()
}

fn from_first() -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic("t");
    options.start_from = StartFrom::First;
    options
}

/// Finishes jobs, and returns their queue offsets.
fn work(store: &Store, count: usize) -> Vec<u64> {
    let consumer = store.consumer("g", from_first()).unwrap();
    let finish = |_| {
        let job = consumer.poll(1, LONG).unwrap().remove(0);
        assert!(consumer.acknowledge(&job));
        job.message().queue_offset().get()
    };
    (0..count).map(finish).collect()
}

fn files_go_when_the_next_one_begins() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &SLOW_ROUNDS);
    append(&store, 1000);
    wait_until(|| log_bytes(store.leader()) <= LIMIT + SEGMENT);
}

fn short_openings_keep_the_limit() {
    let directory = tempfile::tempdir().unwrap();
    for _ in 0..4 {
        let store = open(directory.path(), &SLOW_ROUNDS);
        append(&store, 200);
        store.close().unwrap();
        assert_eq!(log_files(directory.path()), 4);
    }
}

fn short_openings_delete_finished_jobs() {
    let directory = tempfile::tempdir().unwrap();
    let preset = [("preset", "jobs"), ("clean_resource_interval_ms", "10s")];
    for round in 0..3 {
        let store = open(directory.path(), &preset);
        append(&store, 100);
        store.close().unwrap();
        assert!(log_files(directory.path()) > 6, "unfinished jobs stay");
        let store = open(directory.path(), &preset);
        assert_eq!(work(&store, 100)[0], round * 100);
        store.close().unwrap();
        assert_eq!(log_files(directory.path()), 1);
    }
}

fn a_long_interval_turns_the_extra_passes_off() {
    let directory = tempfile::tempdir().unwrap();
    let named = [("retention_enable", "true"), ("clean_resource_interval_ms", "1h")];
    let store = open(directory.path(), &named);
    append(&store, 200);
    store.close().unwrap();
    assert!(log_files(directory.path()) > 12);
}

fn a_full_log_refuses_appends_until_its_jobs_are_finished() {
    for preset in ["none", "jobs"] {
        let directory = tempfile::tempdir().unwrap();
        let named = [("when_full", "refuse"), ("preset", preset)];
        let job = Message::new("t", &BODY);
        let store = open(directory.path(), &named);
        let count = (0..1000).take_while(|_| store.append(&job).is_ok()).count();
        assert!((LIMIT..LIMIT + 5000).contains(&log_bytes(&store)), "{}", log_bytes(&store));
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
        let killed = copy_of(directory.path());
        store.close().unwrap();
        for path in [directory.path(), killed.path()] {
            let store = open(path, &named);
            let error = store.append(&job).unwrap_err();
            assert_eq!(error.status(), Status::DiskUsageHigh, "{error}");
            assert!(error.to_string().contains("max_total_bytes"), "{error}");
            let mut options = ConsumerOptions::of_topic("t");
            options.set("retry_delays", "1ms").unwrap();
            let consumer = store.consumer("g", options).unwrap();
            let first = consumer.poll(1, LONG).unwrap().remove(0);
            assert!(consumer.retry_later(&first).unwrap());
            drop(consumer);
            assert_eq!(work(&store, count).len(), count);
            wait_until(|| store.append(&job).is_ok());
        }
    }
}

fn a_refusing_log_keeps_its_history_and_takes_appends_while_workers_keep_up() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[("when_full", "refuse"), ("max_total_bytes", "1M")]);
    for _ in 0..20 {
        append(&store, 80);
        work(&store, 80);
    }
    store.close().unwrap();
    assert!((13..=16).contains(&log_files(directory.path())), "{}", log_files(directory.path()));
}

#[test]
fn a_stored_rule_jobs_beside_refusing_counts_only_if_a_program_has_named_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let open = |named: &[_]| {
        let named = [&[("shared", "true")], named].concat();
        Store::open(path, &limited(&named)).unwrap()
    };
    let store = open(&[("when_full", "refuse")]);
    append(&store, 20);
    work(&store, 20);
    store.close().unwrap();
    let of_0_6_0 = r#"{"shared": "true", "when_full": "refuse", "retention_rule": "jobs"}"#;
    std::fs::write(path.join("config/settings.json"), of_0_6_0).unwrap();
    for _ in 0..2 {
        assert_eq!(open(&[]).remove_expired().unwrap().files, 0);
    }
    assert_eq!(log_files(path), 2);
    open(&[("retention_rule", "jobs"), ("retention_enable", "false")]).close().unwrap();
    assert_eq!(open(&[]).remove_expired().unwrap().files, 1);
}

fn an_orderly_group_skips_a_retried_message_that_was_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    append(&store, 40);
    let mut options = from_first();
    for (name, value) in [("order", "orderly"), ("retry_delays", "1ms"), ("prefetch", "0")] {
        options.set(name, value).unwrap();
    }
    let consumer = store.consumer("g", options).unwrap();
    assert!(consumer.retry_later(&consumer.poll(1, LONG).unwrap()[0]).unwrap());
    let running = consumer.poll(1, LONG).unwrap().remove(0);
    assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap().files, 1);
    let oldest = store.read_at(store.min_offset()).unwrap().queue_offset();
    consumer.retry_later(&running).unwrap();
    // A store that still has the message in memory may deliver it again.
    loop {
        let job = consumer.poll(1, LONG).unwrap().remove(0);
        if job.message().queue_offset().get() > 0 {
            return assert_eq!(job.message().queue_offset(), oldest);
        }
        assert!(consumer.acknowledge(&job));
    }
}

fn a_strict_tail_fails_if_it_may_have_missed_messages() {
    for is_strict in ["false", "true"] {
        let directory = tempfile::tempdir().unwrap();
        let named = [("consume_queue_enable", "false"), ("strict_tail", is_strict)];
        let store = open(directory.path(), &named);
        let saved = store.append(&Message::new("t", &BODY)).unwrap().end_offset();
        append(&store, 40);
        let mut overtaken = store.follow("t", saved, Filter::default()).unwrap();
        store.flush().unwrap();
        assert_eq!(store.remove_before(store.max_offset()).unwrap().files, 2);
        let failed = (is_strict == "true").then_some(Status::OffsetOutOfRange);
        let opened = store.follow("t", saved, Filter::default());
        assert_eq!(opened.err().map(|error| error.status()), failed);
        let next = overtaken.next_timeout(Duration::ZERO);
        assert_eq!(next.err().map(|error| error.status()), failed);
        store.follow("t", PhysicalOffset::new(0), Filter::default()).unwrap();
    }
}
