//! Stores that have lost a part of their files. Queue offsets that are given out again do not count
//! as those of the lost messages, and no message is skipped.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::Path;

use cairnlog::{
    DamagePolicy, EncodedBatch, Message, PhysicalOffset, QueueOffset, ReadRequest, ReadableStore,
    Status, Store, StoreOptions, backup, encode_batch,
};

use crate::common::{LONG, copy_of, patient_options};
use crate::roles::TestStore;

in_each_role!(
    a_lost_index_is_built_again_also_for_the_first_record_alone,
    an_offset_that_was_set_back_stays_there_over_the_next_kill,
    a_delayed_message_is_delivered_when_its_index_was_given_out_before,
    a_transaction_is_not_ended_by_what_ended_another_with_its_index,
    queues_whose_files_were_exchanged_are_built_again,
    a_record_whose_end_did_not_reach_the_disk_is_set_aside,
    the_keys_of_a_lost_index_file_are_found,
    a_damaged_record_fails_only_the_query_for_its_key,
    a_scan_does_not_end_at_damage_that_is_far_from_the_end,
    a_repair_cuts_before_a_marked_batch,
);

const SEGMENT: u64 = 64 * 1024;
const HOUR_MS: u64 = 3_600_000;

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = SEGMENT;
    options.message_delay_level = "0s".to_owned();
    options.flush_consumer_offset_interval_ms = HOUR_MS;
    options.flush_delay_offset_interval_ms = HOUR_MS;
    options.max_hash_slot_num = 10;
    options.max_index_num = 30;
    // Without this CRC, recovery must find torn records by itself.
    options.append_record_crc = false;
    options
}

fn open(path: &Path) -> TestStore {
    TestStore::open(path, &options()).unwrap()
}

fn append(store: &Store, body: &[u8]) {
    store.append(&Message::new("t", body)).unwrap();
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
}

fn lose(directory: &Path, names: &[&str]) {
    for name in names {
        std::fs::remove_dir_all(directory.join(name)).unwrap();
    }
}

fn a_lost_index_is_built_again_also_for_the_first_record_alone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.append(&Message::new("t", b"1").keys(&["k"])).unwrap();
    store.close().unwrap();
    lose(directory.path(), &["index"]);
    let store = open(directory.path());
    assert_eq!(store.query_key("t", "k", 0, i64::MAX, 9).unwrap().len(), 1);
}

fn an_offset_that_was_set_back_stays_there_over_the_next_kill() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    (0..5).for_each(|_| append(&store, b"lost"));
    store.commit_offset("g", "t", 0, QueueOffset::new(5)).unwrap();
    store.close().unwrap();
    lose(directory.path(), &["commitlog", "consumequeue"]);
    // With the checkpoint, recovery would notice that the log has lost durable records.
    std::fs::remove_file(directory.path().join("checkpoint")).unwrap();
    let store = open(directory.path());
    (0..3).for_each(|_| append(&store, b"not consumed"));
    let copy = copy_of(store.path());
    let store = open(copy.path());
    assert_eq!(store.consumer_offset("g", "t", 0).unwrap(), Some(QueueOffset::new(0)));
}

fn a_delayed_message_is_delivered_when_its_index_was_given_out_before() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for end in 0..3 {
        store.append(&Message::new("t", b"lost").delay_level(1)).unwrap();
        assert!(store.wait_message("t", 0, QueueOffset::new(end), LONG).unwrap());
    }
    store.close().unwrap();
    lose(directory.path(), &["commitlog", "consumequeue"]);
    // With the checkpoint, recovery would notice that the log has lost durable records.
    std::fs::remove_file(directory.path().join("checkpoint")).unwrap();
    let second = copy_of(directory.path());
    let delayed = Message::new("t", b"delayed");
    let store = open(directory.path());
    store.append(&delayed.delay_level(1)).unwrap();
    assert!(store.wait_message("t", 0, QueueOffset::new(0), LONG).unwrap());
    // This store delivers nothing. Otherwise the copy could get a checkpoint beyond its log.
    let mut idle = options();
    idle.schedule_enable = false;
    let store = TestStore::open(second.path(), &idle).unwrap();
    store.append(&delayed.delay_level(1)).unwrap();
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    let copy = copy_of(store.path());
    let store = open(copy.path());
    assert!(store.wait_message("t", 0, QueueOffset::new(0), LONG).unwrap());
}

fn a_transaction_is_not_ended_by_what_ended_another_with_its_index() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let first = store.begin_transaction(&Message::new("t", b"first")).unwrap();
    append(&store, &[7; 60_000]);
    append(&store, &[7; 10_000]);
    first.rollback().unwrap();
    store.flush().unwrap();
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap().files, 1);
    let copy = copy_of(store.path());
    lose(copy.path(), &["consumequeue"]);
    std::fs::remove_file(copy.path().join("config/queueEnds.json")).unwrap();
    let store = open(copy.path());
    let second = store.begin_transaction(&Message::new("t", b"second")).unwrap();
    assert_eq!(first.half().queue_offset, second.half().queue_offset);
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    let copy = copy_of(store.path());
    let store = open(copy.path());
    assert_eq!(store.open_transactions().unwrap(), [second.half_offset()]);
}

/// Only the path of a file tells which queue it belongs to. Recovery must notice if the files of
/// two queues were exchanged, also if both queues are equally long. Otherwise readers would skip
/// messages or find none.
fn queues_whose_files_were_exchanged_are_built_again() {
    for [ours, theirs] in [[3, 8], [5, 5]] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        let bodies = |topic: &str, count: usize| {
            (0..count).map(|number| format!("{topic} {number}")).collect::<Vec<_>>()
        };
        for (topic, count) in [("ours", ours), ("theirs", theirs)] {
            for body in bodies(topic, count) {
                store.append(&Message::new(topic, body.as_bytes())).unwrap();
            }
        }
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
        store.close().unwrap();
        let queues = directory.path().join("consumequeue");
        let [here, there, aside] = ["ours", "theirs", "aside"].map(|name| queues.join(name));
        std::fs::rename(&here, &aside).unwrap();
        std::fs::rename(&there, &here).unwrap();
        std::fs::rename(&aside, &there).unwrap();
        let store = open(directory.path());
        for (topic, count) in [("ours", ours), ("theirs", theirs)] {
            let batch = store.read(&ReadRequest::new(topic, 0, 0)).unwrap();
            let found = batch.messages().iter().map(|message| message.body().to_vec());
            let found: Vec<_> = found.map(|body| String::from_utf8(body).unwrap()).collect();
            assert_eq!(found, bodies(topic, count));
        }
    }
}

fn a_record_whose_end_did_not_reach_the_disk_is_set_aside() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, b"whole");
    for (message, missing) in [
        (Message::new("t", b"torn").tag("new"), 3),
        (Message::new("t", b"torn").tag("new"), 7),
        (Message::new("t", b"torn").wait_store_ok(true), 3),
    ] {
        let whole = store.max_offset();
        let placed = store.append(&message).unwrap();
        let copy = copy_of(store.path());
        let log = copy.path().join("commitlog/00000000000000000000");
        let log = OpenOptions::new().write(true).open(log).unwrap();
        let zeros = vec![0; missing];
        log.write_all_at(&zeros, placed.end_offset().get() - missing as u64).unwrap();
        let torn = open(copy.path());
        assert_eq!(torn.recovery_report().end_offset, whole, "{missing} of {placed:?}");
        assert!(torn.recovery_report().set_aside.is_some());
        torn.close().unwrap();
        // The complete record is recovered.
        let copy = copy_of(store.path());
        let store = open(copy.path());
        assert_eq!(store.recovery_report().end_offset, placed.end_offset());
    }
}

/// The number of keys in an index file.
const KEYS_IN_FILE: usize = 29;

/// Appends 100 messages whose key is their number, and returns their physical offsets.
fn append_with_keys(store: &Store) -> Vec<u64> {
    let append = |number: usize| {
        let key = number.to_string();
        store.append(&Message::new("t", b"body").keys(&[&key])).unwrap().physical_offset.get()
    };
    (0..100).map(append).collect()
}

/// The numbers whose query fails or finds nothing.
fn not_found(store: &ReadableStore) -> Vec<usize> {
    let query = |number: &usize| store.query_key("t", &number.to_string(), 0, i64::MAX, 9);
    (0..100).filter(|number| !query(number).is_ok_and(|found| found.len() == 1)).collect()
}

/// Flips a bit in the first log file.
fn flip(directory: &Path, offset: u64) {
    let path = directory.join("commitlog/00000000000000000000");
    let file = OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
}

fn the_keys_of_a_lost_index_file_are_found() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append_with_keys(&store);
    store.close().unwrap();
    for (number, is_deleted) in (0..4).flat_map(|number| [(number, true), (number, false)]) {
        let entries = std::fs::read_dir(directory.path().join("index")).unwrap();
        let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        files.sort();
        let lost = &files[number];
        if is_deleted { std::fs::remove_file(lost) } else { std::fs::write(lost, "") }.unwrap();
        let reader = Store::open_reader(directory.path(), &options()).unwrap();
        assert_eq!(not_found(&reader), [0; 0], "file {number}");
        let store = open(directory.path());
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
        assert_eq!(not_found(&store), [0; 0], "file {number}");
        store.close().unwrap();
    }
}

fn a_damaged_record_fails_only_the_query_for_its_key() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let offsets = append_with_keys(&store);
    store.close().unwrap();
    flip(directory.path(), offsets[KEYS_IN_FILE] + 4);
    let reader = Store::open_reader(directory.path(), &options()).unwrap();
    let store = open(directory.path());
    for store in [&*reader, &**store] {
        assert_eq!(not_found(store), [KEYS_IN_FILE]);
        let error = store.query_key("t", &KEYS_IN_FILE.to_string(), 0, i64::MAX, 9).unwrap_err();
        assert_eq!(error.status(), Status::Corruption, "{error}");
    }
}

fn a_scan_does_not_end_at_damage_that_is_far_from_the_end() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options();
    options.segment_size_bytes = 1 << 20;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let offsets = append_with_keys(&store);
    append(&store, &vec![7; 100_000]);
    let end = store.max_offset();
    store.close().unwrap();
    flip(directory.path(), offsets[10] + 4);
    let reader = Store::open_reader(directory.path(), &options).unwrap();
    let copy = tempfile::tempdir().unwrap();
    assert_eq!(backup(directory.path(), copy.path(), &options).unwrap().end_offset, end);
    let stores = [directory.path(), copy.path()].map(|it| TestStore::open(it, &options).unwrap());
    for store in [&*reader, &**stores[0], &**stores[1]] {
        let error = store.scan(store.min_offset()).unwrap().find_map(Result::err).unwrap();
        assert_eq!((error.status(), error.offset()), (Status::Corruption, Some(offsets[10])));
        assert_eq!(not_found(store), [10]);
        let later = store.scan(PhysicalOffset::new(offsets[11])).unwrap();
        assert_eq!(later.map(Result::unwrap).count(), 90);
    }
}

fn a_repair_cuts_before_a_marked_batch() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options();
    options.consume_queue_enable = false;
    options.damage_policy = DamagePolicy::Truncate;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let shared = Message::new("t", &[7; 200]);
    let batch = EncodedBatch { shared, items: &encode_batch(&[shared; 10]).unwrap() };
    let [_, _, third] = [(); 3].map(|()| store.append_batch(&batch).unwrap());
    store.close().unwrap();
    std::fs::write(directory.path().join("abort"), "").unwrap();
    flip(directory.path(), third.physical_offset.get() + u64::from(third.size_bytes) / 2 + 150);
    let store = TestStore::open(directory.path(), &options).unwrap();
    assert_eq!(store.max_offset(), third.physical_offset);
    // The copy leaves out the zeros at its end.
    let copied = store.recovery_report().bytes_set_aside;
    assert!(copied + 2 >= third.size_bytes.into(), "{copied}");
    assert_eq!(store.append_batch(&batch).unwrap().queue_offset, QueueOffset::new(20));
}
