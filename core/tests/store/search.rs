//! Readers find messages by key even if files of the key index are missing or damaged.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use cairnlog::{Message, MessageView, Store, StoreOptions, StoreReader};

use crate::common::patient_options;
use crate::roles::TestStore;

in_each_role!(
    each_missing_or_damaged_file_is_replaced_by_the_log,
    an_id_finds_its_message_and_not_those_that_refer_to_it,
    a_scheduled_job_is_found_by_its_unique_key,
);

const MESSAGES: u8 = 12;

/// Makes a store with one message for each letter. Each index file has three entries.
fn store() -> (tempfile::TempDir, StoreOptions, Vec<PathBuf>) {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 16;
    options.max_hash_slot_num = 5;
    options.max_index_num = 4;
    let store = TestStore::open(directory.path(), &options).unwrap();
    for number in 0..MESSAGES {
        let key = format!("key-{number}");
        let body = [b'a' + number];
        store.append(&Message::new("orders", &body).keys(&[&key, "all"])).unwrap();
    }
    store.close().unwrap();
    let files = fs::read_dir(directory.path().join("index")).unwrap();
    let mut files: Vec<_> = files.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert_eq!(files.len(), 8);
    (directory, options, files)
}

fn find(reader: &StoreReader, key: &str, max: usize) -> Vec<u8> {
    let found = reader.query_key("orders", key, 0, i64::MAX, max).unwrap();
    found.iter().map(|message| message.body()[0]).collect()
}

fn assert_all_are_found(directory: &tempfile::TempDir, options: &StoreOptions) {
    let reader = Store::open_reader(directory.path(), options).unwrap();
    let all: Vec<u8> = (b'a'..b'a' + MESSAGES).collect();
    assert_eq!(find(&reader, "all", 100), all);
    assert_eq!(find(&reader, "all", 2), all[10..]);
    for number in 0..MESSAGES {
        assert_eq!(find(&reader, &format!("key-{number}"), 9), [b'a' + number], "key-{number}");
    }
    assert_eq!(reader.find_message("key-3").unwrap().unwrap().body(), b"d");
    assert!(reader.find_message("none").unwrap().is_none());
}

fn each_missing_or_damaged_file_is_replaced_by_the_log() {
    let (directory, options, files) = store();
    assert_all_are_found(&directory, &options);
    for file in &files[1..] {
        let bytes = fs::read(file).unwrap();
        fs::remove_file(file).unwrap();
        assert_all_are_found(&directory, &options);
        fs::write(file, vec![1; bytes.len()]).unwrap();
        assert_all_are_found(&directory, &options);
        fs::write(file, bytes).unwrap();
    }
    fs::remove_dir_all(directory.path().join("index")).unwrap();
    assert_all_are_found(&directory, &options);
}

fn an_id_finds_its_message_and_not_those_that_refer_to_it() {
    let (directory, options, _) = store();
    let store = TestStore::open(directory.path(), &options).unwrap();
    for message in [
        Message::new("orders", b"request").unique_key("id-1"),
        Message::new("orders", b"reply").keys(&["id-1"]),
        Message::new("traces", b"trace").unique_key("id-2").keys(&["id-1", "id-0"]),
    ] {
        store.append(&message).unwrap();
    }
    store.flush().unwrap();
    assert!(store.wait_dispatched(store.max_offset(), crate::common::LONG).unwrap());
    assert_eq!(store.find_by_message_id("orders", "id-1").unwrap().unwrap().body(), b"request");
    assert!(store.find_by_message_id("traces", "id-1").unwrap().is_none());
    assert_eq!(store.query_key("traces", "id-1", 0, i64::MAX, 9).unwrap().len(), 1);
    store.close().unwrap();
    for has_index in [true, false] {
        if !has_index {
            fs::remove_dir_all(directory.path().join("index")).unwrap();
        }
        let reader = Store::open_reader(directory.path(), &options).unwrap();
        assert_eq!(reader.find_message("id-1").unwrap().unwrap().body(), b"request");
        assert!(reader.find_message("id-0").unwrap().is_none());
    }
}

fn a_scheduled_job_is_found_by_its_unique_key() {
    const TIMER: &str = "rmq_sys_wheel_timer";
    let (directory, options, _) = store();
    let store = TestStore::open(directory.path(), &options).unwrap();
    let older = Message::new("archive", b"older").properties(&[("UNIQ_KEY", "invoice-42")]);
    store.append(&older).unwrap();
    let job = Message::new("invoices", b"job").unique_key("invoice-42").keys(&["ordinary"]);
    store.append(&job.delay(Duration::from_secs(3600))).unwrap();
    store.flush().unwrap();
    let reader = Store::open_reader(directory.path(), &options).unwrap();
    let body = |found: Option<MessageView>| found.map(|message| message.body().to_vec());
    let in_any_topic = |id| body(reader.find_message(id).unwrap());
    assert_eq!(in_any_topic("invoice-42").unwrap(), b"job");
    assert_eq!(in_any_topic("ordinary"), None);
    assert_eq!(body(store.find_by_message_id(TIMER, "invoice-42").unwrap()).unwrap(), b"job");
    let count = |key, end_ms| store.query_key(TIMER, key, 0, end_ms, 10).unwrap().len();
    assert_eq!([count("invoice-42", i64::MAX), count("ordinary", i64::MAX)], [1, 1]);
    assert_eq!(count("invoice-42", 1_700_000_000_000), 0);
    assert_eq!(store.cancel("invoices", "invoice-42").unwrap(), 1);
    assert_eq!(in_any_topic("invoice-42").unwrap(), b"older");

    store.append(&job.delay(Duration::from_secs(3600))).unwrap();
    store.close().unwrap();
    fs::remove_file(directory.path().join("checkpoint")).unwrap();
    let reader = Store::open_reader(directory.path(), &options).unwrap();
    assert_eq!(body(reader.find_message("invoice-42").unwrap()).unwrap(), b"job");
}
