//! Keys that wait in memory: what they save, and that every search still finds them.

use std::ops::Range;

use super::fault_disk::{Call, Hits};
use super::scene::{Scene, fill, snapshot};
use crate::opening::Environment;
use crate::{FlushMode, Message, ReadableStore, Status, Store};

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

/// Appends messages, each with a key of its own, and dispatches them in one round.
fn round(store: &Store, numbers: Range<u64>) {
    for number in numbers {
        store.append(&Message::new("t", b"x").keys(&[&key(number)])).unwrap();
    }
    store.dispatch_all().unwrap();
}

/// Opens a store with 300 keys, of which all but the first are pending.
fn with_pending_keys(scene: &Scene) -> Store {
    let store = open(scene);
    round(&store, 0..1);
    scene.disk.forget_calls();
    round(&store, 1..300);
    assert_eq!(written_pages(scene), 0);
    store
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
fn a_heavy_load_writes_a_tenth_of_a_page_for_each_key() {
    let scene = scene();
    let store = with_pending_keys(&scene);
    round(&store, 300..2 + MAX_PENDING);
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
        round(&store, end - 400..end);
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
    for count in [1, 99] {
        for topic in ["t", "other"].repeat(count) {
            store.append(&Message::new(topic, b"x").keys(&["k", "k"])).unwrap();
        }
        store.dispatch_all().unwrap();
    }
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    for readable in [&*store, &*reader] {
        let found = readable.query_key("t", "k", 0, i64::MAX, 3).unwrap();
        let offsets: Vec<_> = found.iter().map(|it| it.queue_offset().get()).collect();
        assert_eq!(offsets, [97, 98, 99]);
        assert!(readable.query_key("t", "k", 0, 1, 9).unwrap().is_empty());
    }
}

#[test]
fn recovery_adds_the_keys_that_were_pending() {
    let scene = scene();
    let store = with_pending_keys(&scene);
    store.flush().unwrap();
    let killed = scene.copy();
    let mut restarted = scene.copy();
    restarted.boot_id += 1;
    store.close().unwrap();
    for crashed in [killed, restarted] {
        assert!(index_bytes(&crashed) != index_bytes(&scene));
        assert_found(&Store::open_reader(crashed.path(), &crashed.options).unwrap(), 0..300);
        let store = open(&crashed);
        assert_found(&store, 0..300);
        let killed_again = crashed.copy();
        assert_found(&open(&killed_again), 0..300);
        store.close().unwrap();
        assert!(index_bytes(&crashed) == index_bytes(&scene));
    }
}

#[test]
fn no_key_before_the_checkpoint_depends_on_other_records_or_on_free_space() {
    let scene = scene();
    let store = with_pending_keys(&scene);
    let damaged = store.append(&Message::new("t", b"x")).unwrap().physical_offset;
    round(&store, 301..600);
    store.flush().unwrap();
    store.flush_queues().unwrap();
    scene.overwrite(damaged.get() + 4, b"none");
    assert_found(&Store::open_reader(scene.path(), &scene.options).unwrap(), 301..600);
    assert_found(&open(&scene.copy()), 301..600);
    scene.disk.fail(Call::WriteAt, "/index/", Hits::From(1), libc::ENOSPC);
    store.close().unwrap();
}

#[test]
fn keys_wait_only_under_a_heavy_load_with_free_space_and_for_32_mib_of_the_log() {
    let light_load = |_: &Scene, store: &Store| round(store, 300..301);
    let full_disk = |scene: &Scene, store: &Store| {
        scene.disk.fill_to("/index", 99);
        round(store, 300..600);
    };
    let long_log = |_: &Scene, store: &Store| {
        fill(store, 32, 1 << 20);
        round(store, 300..600);
    };
    for end_wait in [light_load, full_disk, long_log] {
        let mut scene = scene();
        scene.options.segment_size_bytes = 40 << 20;
        let store = with_pending_keys(&scene);
        end_wait(&scene, &store);
        assert!(written_pages(&scene) > 0);
    }
}

#[test]
fn keys_that_cannot_be_written_hold_back_the_checkpoint_and_a_clean_shutdown() {
    for failing_write in 1..=4 {
        let scene = scene();
        let store = with_pending_keys(&scene);
        scene.disk.fail(Call::WriteAt, "/index/", Hits::From(failing_write), libc::ENOSPC);
        assert_eq!(store.close().unwrap_err().status(), Status::DiskFull);
        assert_eq!(scene.notes().dispatched_offset, 0);
        scene.disk.clear_faults();
        assert_found(&open(&scene), 0..300);
    }
}
