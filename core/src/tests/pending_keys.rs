//! Keys that wait in memory: what they save, and that every search still finds them.

use std::ops::Range;

use super::fault_disk::{Call, Hits};
use super::scene::{Scene, snapshot};
use crate::opening::Environment;
use crate::{FlushMode, Message, PhysicalOffset, ReadableStore, Store};

/// So many keys can wait in the store of [`scene`].
const MAX_PENDING: u64 = 1000;
const PAGE_BYTES: u64 = 4096;

fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.max_hash_slot_num = 64_000;
    scene.options.max_index_num = 10_000;
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    scene
}

/// Opens a store in which only the test dispatches.
fn open(scene: &Scene) -> Store {
    let environment = Environment { is_manual: true, ..scene.environment() };
    Store::open_in(scene.path(), &scene.options, &environment).unwrap()
}

fn key(number: u64) -> String {
    format!("{:x}", number.wrapping_mul(0x9E37_79B9_7F4A_7C15))
}

/// Appends and dispatches messages one by one, each with a key of its own. Then updates the
/// checkpoint.
fn trickle(store: &Store, numbers: Range<u64>) -> Vec<PhysicalOffset> {
    let append = |number| {
        let appended = store.append(&Message::new("t", b"x").keys(&[&key(number)])).unwrap();
        store.dispatch_all().unwrap();
        appended.physical_offset
    };
    let offsets = numbers.map(append).collect();
    store.flush().unwrap();
    store.flush_queues().unwrap();
    offsets
}

#[track_caller]
fn assert_found(store: &ReadableStore, numbers: Range<u64>) {
    for number in numbers {
        let found = store.query_key("t", &key(number), 0, i64::MAX, 10).unwrap();
        let offsets: Vec<_> = found.iter().map(|it| it.queue_offset().get()).collect();
        assert_eq!(offsets, [number]);
    }
}

/// The number of pages that the writes to the index have touched. Each write counts by itself.
fn written_pages(scene: &Scene) -> u64 {
    let index = scene.path().join("index");
    let mut writes = scene.disk.made();
    writes.retain(|made| made.call == Call::WriteAt && made.path.starts_with(&index));
    let pages = |bytes: &Range<u64>| bytes.end.div_ceil(PAGE_BYTES) - bytes.start / PAGE_BYTES;
    writes.iter().map(|made| pages(&made.bytes)).sum()
}

fn index_bytes(scene: &Scene) -> Vec<Vec<u8>> {
    snapshot(&scene.path().join("index")).into_values().flatten().collect()
}

#[test]
fn a_trickle_of_keys_writes_a_tenth_of_a_page_for_each() {
    let scene = scene();
    let store = open(&scene);
    trickle(&store, 0..1);
    scene.disk.forget_calls();
    trickle(&store, 1..1 + MAX_PENDING);
    assert_eq!(written_pages(&scene), 0);
    trickle(&store, 1 + MAX_PENDING..2 + MAX_PENDING);
    let pages = written_pages(&scene);
    assert!((1..MAX_PENDING / 10).contains(&pages), "{pages}");
    // The entries, the header, and four pieces of slots.
    assert_eq!(scene.disk.count(Call::WriteAt, "/index/"), 6);
}

#[test]
fn writer_and_reader_find_keys_before_and_after_they_are_written() {
    let mut scene = scene();
    scene.options.max_index_num = 1500;
    let store = open(&scene);
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    for end in (400..=2000).step_by(400) {
        trickle(&store, end - 400..end);
        assert_found(&store, 0..end);
        assert_found(&reader, 0..3);
        assert_found(&reader, end - 400..end);
    }
    assert_eq!(index_bytes(&scene).len(), 2);
}

#[test]
fn a_search_returns_the_newest_messages_of_its_topic_once() {
    let scene = scene();
    let store = open(&scene);
    for topic in ["t", "other"].repeat(4) {
        store.append(&Message::new(topic, b"x").keys(&["k", "k"])).unwrap();
        store.dispatch_all().unwrap();
    }
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    for readable in [&*store, &*reader] {
        let newest = |count| -> Vec<u64> {
            let found = readable.query_key("t", "k", 0, i64::MAX, count).unwrap();
            found.iter().map(|it| it.queue_offset().get()).collect()
        };
        assert_eq!(newest(2), [2, 3]);
        assert_eq!(newest(9), [0, 1, 2, 3]);
        assert!(readable.query_key("t", "k", 0, 1, 9).unwrap().is_empty());
    }
}

#[test]
fn a_reader_reads_the_records_of_pending_keys_once() {
    let scene = scene();
    let store = open(&scene);
    let offsets = trickle(&store, 0..200);
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    assert_found(&reader, 199..200);
    // A search that read this record again would fail.
    scene.overwrite(offsets[10].get() + 4, b"none");
    assert_found(&reader, 11..200);
}

#[test]
fn recovery_adds_the_keys_that_were_pending() {
    let scene = scene();
    let store = open(&scene);
    trickle(&store, 0..10);
    store.close().unwrap();
    let store = open(&scene);
    trickle(&store, 10..50);
    let killed = scene.copy();
    let mut restarted = scene.copy();
    restarted.boot_id += 1;
    store.close().unwrap();
    for crashed in [killed, restarted] {
        assert!(index_bytes(&crashed) != index_bytes(&scene));
        assert_found(&Store::open_reader(crashed.path(), &crashed.options).unwrap(), 0..50);
        let store = open(&crashed);
        assert_found(&store, 0..50);
        let killed_again = crashed.copy();
        assert_found(&open(&killed_again), 0..50);
        store.close().unwrap();
        assert!(index_bytes(&crashed) == index_bytes(&scene));
    }
}

#[test]
fn a_damaged_body_among_pending_keys_does_not_stop_recovery() {
    const BODY_AT: u64 = 88;
    let scene = scene();
    let store = open(&scene);
    let offsets = trickle(&store, 0..20);
    let killed = scene.copy();
    killed.overwrite(offsets[10].get() + BODY_AT, b"y");
    assert_found(&open(&killed), 11..20);
}

#[test]
fn keys_wait_for_at_most_32_mib_of_the_log() {
    let mut scene = scene();
    scene.options.segment_size_bytes = 40 << 20;
    let store = open(&scene);
    trickle(&store, 0..2);
    scene.disk.fail(Call::WriteAt, "/index/", Hits::Own(1), libc::EIO);
    let body = vec![1; 1 << 20];
    for mebibytes in 1..=32 {
        store.append(&Message::new("large", &body)).unwrap();
        assert_eq!(store.dispatch_all().is_err(), mebibytes == 32);
    }
    scene.disk.forget_calls();
    store.dispatch_all().unwrap();
    assert_eq!(written_pages(&scene), 3);
    assert_found(&store, 0..2);
}

#[test]
fn keys_do_not_wait_on_a_disk_that_is_nearly_full() {
    let scene = scene();
    let store = open(&scene);
    trickle(&store, 0..5);
    scene.disk.fill_to("/index", 99);
    store.flush_queues().unwrap();
    store.append(&Message::new("t", b"x").keys(&[&key(5)])).unwrap();
    store.dispatch_all().unwrap();
    scene.disk.fail(Call::WriteAt, "/index/", Hits::From(1), libc::ENOSPC);
    store.close().unwrap();
    assert_found(&open(&scene), 0..6);
}

#[test]
fn closing_on_a_full_disk_leaves_the_keys_to_the_next_opening() {
    for failing_write in 1..=4 {
        let scene = scene();
        let store = open(&scene);
        trickle(&store, 0..20);
        scene.disk.fail(Call::WriteAt, "/index/", Hits::From(failing_write), libc::ENOSPC);
        store.close().unwrap();
        assert!(scene.path().join("abort").exists());
        scene.disk.mend();
        assert_found(&open(&scene), 0..20);
    }
}
