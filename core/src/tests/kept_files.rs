//! A reader keeps its files and the keys at the end of the log: what that saves, and that its
//! answers stay those of the writer.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use cairnlog_log::internals::RECORDS_READ;

use super::fault_disk::{Call, FaultDisk};
use super::scene::{SEGMENT, Scene, fill};
use crate::files::codec::record::sys_flag;
use crate::opening::Environment;
use crate::{FlushMode, Message, ReadRequest, ReadableStore, Status, Store, StoreReader};

fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_file_size_bytes = 2000;
    scene.options.max_hash_slot_num = 64_000;
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    scene
}

/// Opens a store in which only the test dispatches.
fn open(scene: &Scene) -> Store {
    let environment = Environment { is_manual: true, ..scene.environment() };
    Store::open_in(scene.path(), &scene.options, &environment).unwrap()
}

/// A reader, and the disk that counts its calls.
fn counted_reader(scene: &Scene) -> (StoreReader, FaultDisk) {
    let disk = FaultDisk::default();
    let options = scene.options.clone().with(|it| it.consume_queue_enable = true);
    (StoreReader::of_shared(Arc::new(disk.clone()), scene.path(), &options).unwrap(), disk)
}

/// Appends messages, each with a key of its own and the key `all`.
fn append(store: &Store, numbers: Range<u64>) {
    for number in numbers {
        let keys = [&*format!("key-{number}"), "all"];
        store.append(&Message::new("t", &[7; 500]).keys(&keys)).unwrap();
    }
}

fn dispatch(store: &Store, numbers: Range<u64>) {
    append(store, numbers);
    store.dispatch_all().unwrap();
}

fn find(store: &ReadableStore, key: &str, max: usize) -> Vec<u64> {
    let found = store.query_key("t", key, 0, i64::MAX, max).unwrap();
    found.iter().map(|message| message.queue_offset().get()).collect()
}

fn read_one(store: &ReadableStore, offset: i64) {
    let batch = store.read(&ReadRequest::new("t", 0, offset).max_messages(1)).unwrap();
    assert_eq!(batch.messages()[0].queue_offset().to_i64(), offset);
}

/// The calls of the disk for some work. A reader also has work that is due from time to time, so
/// this is the least of several turns.
fn calls(disk: &FaultDisk, work: impl Fn()) -> usize {
    let turn = |_| {
        disk.forget_calls();
        work();
        disk.made().iter().filter(|made| made.by == std::thread::current().id()).count()
    };
    (0..20).map(turn).min().unwrap()
}

fn records_read(work: impl FnOnce()) -> u64 {
    let before = RECORDS_READ.get();
    work();
    RECORDS_READ.get() - before
}

#[test]
fn a_reader_makes_the_calls_of_the_writer() {
    let scene = scene();
    let store = open(&scene);
    dispatch(&store, 0..250);
    store.flush().unwrap();
    store.flush_queues().unwrap();
    assert_eq!(store.remove_before(store.max_offset()).unwrap().files, 2);
    let costs = |readable: &ReadableStore, disk: &FaultDisk| {
        [
            calls(disk, || read_one(readable, 240)),
            calls(disk, || assert_eq!(find(readable, "key-240", 9), [240])),
            calls(disk, || assert!(find(readable, "none", 9).is_empty())),
        ]
    };
    assert_eq!(costs(&store, &scene.disk), [1, 2, 1]);
    let (reader, disk) = counted_reader(&scene);
    assert_eq!(costs(&reader, &disk), [1, 2, 1]);
    // While the writer does not show that all is dispatched, each read looks for new units.
    append(&store, 250..251);
    assert_eq!(costs(&reader, &disk), [2, 2, 1]);
    store.close().unwrap();
    assert_eq!(costs(&reader, &disk), [1, 2, 1]);
    fs::remove_file(scene.path().join("metrics")).unwrap();
    scene.remove_checkpoint();
    let (reader, disk) = counted_reader(&scene);
    assert_eq!(costs(&reader, &disk), [2, 2, 1]);
}

#[track_caller]
fn assert_same_answers(store: &Store, reader: &StoreReader) {
    let range = store.queue_range("t", 0).unwrap().unwrap();
    let start = range.start.to_i64();
    let end = range.end.to_i64();
    let read = |readable: &ReadableStore, offset| {
        let batch = readable.read(&ReadRequest::new("t", 0, offset).max_messages(1000)).unwrap();
        let ends = batch.min_offset()..batch.max_offset();
        (batch.outcome(), batch.messages().len(), batch.next_offset(), ends)
    };
    for offset in [start, end - 20, end - 1, end, end + 1, start - 1] {
        assert_eq!(read(reader, offset), read(store, offset), "{offset}");
    }
    for (key, max) in [("all", 3), ("all", 9999), (&*format!("key-{}", end - 1), 9), ("key-0", 9)] {
        assert_eq!(find(reader, key, max), find(store, key, max), "{key}");
    }
}

/// Puts a copy in the place of each file below a directory.
fn replace_by_copies(directory: &Path) {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    for path in paths.collect::<Vec<_>>() {
        if path.is_dir() {
            replace_by_copies(&path);
        } else {
            let copy = path.with_extension("copy");
            fs::copy(&path, &copy).unwrap();
            fs::rename(copy, path).unwrap();
        }
    }
}

#[test]
fn a_reader_answers_as_the_writer_when_files_change() {
    let changes: [fn(&Path); 5] = [
        |_| {},
        |store| fs::remove_dir_all(store.join("consumequeue")).unwrap(),
        |store| fs::remove_dir_all(store.join("index")).unwrap(),
        |store| ["consumequeue", "index"].iter().for_each(|it| replace_by_copies(&store.join(it))),
        |store| replace_by_copies(&store.join("commitlog")),
    ];
    for shows_position in [true, false] {
        let mut scene = scene();
        scene.options.max_index_num = 300;
        let mut store = open(&scene);
        let mut end = 30;
        dispatch(&store, 0..end);
        let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
        for (turn, change) in changes.into_iter().enumerate() {
            store.close().unwrap();
            change(scene.path());
            // Without its metrics, a reader notices a replaced log file only within a second.
            if !shows_position && turn < changes.len() - 1 {
                fs::remove_file(scene.path().join("metrics")).unwrap();
            }
            store = open(&scene);
            for count in [0, 1, 7, 120] {
                dispatch(&store, end..end + count);
                end += count;
                if !shows_position && turn == changes.len() - 1 {
                    reader.watched.list_now();
                }
                assert_same_answers(&store, &reader);
            }
        }
        store.flush().unwrap();
        store.flush_queues().unwrap();
        assert!(store.remove_before(store.max_offset()).unwrap().files > 3);
        reader.watched.list_now();
        assert_same_answers(&store, &reader);
    }
}

#[test]
fn a_rolled_back_message_is_not_found_before_its_dispatch_either() {
    let scene = scene();
    let store = open(&scene);
    let message = Message::new("t", b"x").keys(&["k"]);
    store.append(&Message { sys_flag: sys_flag::TRANSACTION_ROLLBACK, ..message }).unwrap();
    store.append(&message).unwrap();
    assert_eq!(find(&counted_reader(&scene).0, "k", 9), [0]);
    assert_eq!(find(&store, "k", 9), [0]);
}

#[test]
fn an_index_that_is_deleted_beside_its_writer_hides_no_key() {
    let scene = scene();
    let store = open(&scene);
    dispatch(&store, 0..10);
    fs::remove_dir_all(scene.path().join("index")).unwrap();
    assert_eq!(find(&counted_reader(&scene).0, "key-3", 9), [3]);
}

#[test]
fn records_that_the_writer_has_dispatched_are_not_read_for_their_keys() {
    let scene = scene();
    let store = open(&scene);
    dispatch(&store, 0..10);
    let (reader, _) = counted_reader(&scene);
    assert_eq!(find(&reader, "key-3", 9), [3]);
    fill(&store, 2000, 10);
    store.dispatch_all().unwrap();
    assert!(records_read(|| assert_eq!(find(&reader, "key-3", 9), [3])) < 10);
}

#[test]
fn records_that_the_index_lacks_are_read_once() {
    // The second tail is too long to be read forwards.
    for count in [300, 3000] {
        let scene = scene();
        let store = open(&scene);
        append(&store, 0..count);
        let (reader, _) = counted_reader(&scene);
        assert!(records_read(|| assert!(find(&reader, "none", 9).is_empty())) >= count);
        for number in count..count + 3 {
            append(&store, number..number + 1);
            let search = || {
                assert_eq!(find(&reader, &format!("key-{number}"), 9), [number]);
                assert_eq!(find(&reader, "key-0", 9), [0]);
            };
            assert!(records_read(search) < 10);
        }
    }
}

#[test]
fn without_an_index_a_search_reads_backwards_and_stops_early() {
    let mut scene = scene();
    scene.options.consume_queue_enable = false;
    let store = open(&scene);
    append(&store, 0..3000);
    let (reader, _) = counted_reader(&scene);
    assert!(records_read(|| assert_eq!(find(&reader, "all", 2), [2998, 2999])) < 20);
    assert!(records_read(|| assert_eq!(find(&reader, "key-2900", 1), [2900])) < 120);
    assert_eq!(find(&reader, "all", 9999), (0..3000).collect::<Vec<_>>());
    // Damage counts only if the search gets there.
    scene.overwrite(SEGMENT + 4, b"none");
    let (reader, _) = counted_reader(&scene);
    assert_eq!(find(&reader, "key-2000", 1), [2000]);
    let error = reader.query_key("t", "key-2000", 0, i64::MAX, 2).unwrap_err();
    assert_eq!(error.status(), Status::Corruption);
}

#[test]
fn more_keys_than_a_reader_remembers_are_found() {
    let mut scene = scene();
    scene.options.consume_queue_enable = false;
    let store = open(&scene);
    let (early, _) = counted_reader(&scene);
    for number in 0..30 {
        let own = format!("key-{number}");
        let mut keys = vec!["k"; 10_000];
        keys.push(&own);
        store.append(&Message::new("t", &[7; 20_000]).keys(&keys)).unwrap();
        assert_eq!(find(&early, &own, 1), [number]);
    }
    for reader in [early, counted_reader(&scene).0] {
        for number in [0, 29, 15, 16, 17, 0] {
            assert_eq!(find(&reader, &format!("key-{number}"), 9), [number]);
        }
        assert_eq!(find(&reader, "k", 99), (0..30).collect::<Vec<_>>());
    }
}

#[test]
fn a_search_opens_no_queue_and_reads_keep_few_files() {
    let mut scene = scene();
    scene.options.max_open_queue_files = 8;
    let store = open(&scene);
    let topics: Vec<_> = (0..40).map(|number| format!("t{number}")).collect();
    for topic in &topics {
        store.append(&Message::new(topic, b"x").keys(&[topic])).unwrap();
    }
    store.close().unwrap();
    let (reader, disk) = counted_reader(&scene);
    assert_eq!(disk.count(Call::Open, "/index/"), 0);
    assert_eq!(reader.query_key("t7", "t7", 0, i64::MAX, 9).unwrap().len(), 1);
    assert_eq!(reader.find_message("t9").unwrap().unwrap().topic(), "t9");
    assert_eq!(disk.count(Call::List, "/consumequeue/"), 0);
    let before = disk.users();
    for topic in topics.iter().cycle().take(100) {
        assert_eq!(reader.read(&ReadRequest::new(topic, 0, 0)).unwrap().messages().len(), 1);
        assert!(disk.users() <= before + 8);
    }
}
