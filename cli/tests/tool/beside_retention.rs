//! Commands that only read give right answers while retention removes the files that they read.
//!
//! Each command first prints more than its buffer and the pipe take. So it waits for the test,
//! which removes the files before it reads on.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::FileExt;
use std::path::Path;

use cairnlog::{Message, Store, StoreOptions};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::*;

/// So many messages of the topic `dense` follow each other at the beginning of the log.
const DENSE: usize = 3000;
/// So many messages of the topic `sparse` come after them, with other topics between them.
const SPARSE: usize = 150;

/// An open store with many files of each kind. All messages of these two topics have the key `k`.
fn filled() -> (TempDir, String, Store) {
    let (directory, path) = new_store();
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 10;
    options.consume_queue_file_size_bytes = 2000;
    options.max_hash_slot_num = 50;
    options.max_index_num = 200;
    let store = Store::open(&path, &options).unwrap();
    for _ in 0..DENSE {
        store.append(&Message::new("dense", b"d").keys(&["k"])).unwrap();
    }
    for _ in 0..SPARSE {
        store.append(&Message::new("sparse", b"s").keys(&["k"])).unwrap();
        store.append(&Message::new("other", &[0; 10_000]).keys(&["a", "b", "c", "d"])).unwrap();
    }
    store.close().unwrap();
    let store = Store::open(&path, &options).unwrap();
    (directory, path, store)
}

/// Runs a command, and lets retention remove all but the newest log file after its first line.
/// Returns its exit status and its lines.
fn run_while_removing(store: Store, arguments: &[&str]) -> (Option<i32>, Vec<Value>) {
    let mut command = spawn_piped(&[arguments, &["--json"]].concat());
    let mut lines = BufReader::new(command.stdout.take().unwrap()).lines();
    let first = lines.next();
    assert!(store.remove_before(store.max_offset()).unwrap().files > 20);
    store.close().unwrap();
    let parse = |line: std::io::Result<String>| serde_json::from_str(&line.unwrap()).unwrap();
    let lines = first.into_iter().chain(lines).map(parse).collect();
    let output = command.wait_with_output().unwrap();
    assert_eq!(stderr(&output), "");
    (output.status.code(), lines)
}

#[test]
fn cat_finds_a_key_whose_index_files_are_removed() {
    let (_directory, path, store) = filled();
    let (status, messages) = run_while_removing(store, &["cat", &path, "--key", "k"]);
    assert_eq!((status, messages.len()), (Some(0), DENSE + SPARSE));
}

#[test]
fn verify_reports_nothing_that_retention_has_caused() {
    let (_directory, path, store) = filled();
    // Each unit of the first topic gets a wrong hash of its tag.
    for file in fs::read_dir(Path::new(&path).join("consumequeue/dense/0")).unwrap() {
        let file = fs::File::options().write(true).open(file.unwrap().path()).unwrap();
        (0..100).for_each(|unit| file.write_all_at(&[1], unit * 20 + 19).unwrap());
    }
    let (status, mut findings) = run_while_removing(store, &["verify", &path]);
    let summary = findings.pop().unwrap();
    assert_eq!((status, &summary["records"]), (Some(1), &(DENSE + 2 * SPARSE).into()));
    findings.retain(|finding| finding["what"] != "the unit has another tag hash than its record");
    assert_eq!(findings, Vec::<Value>::new());
}

#[test]
fn inspect_continues_with_the_queue_files_that_are_left() {
    let (_directory, path, store) = filled();
    let (status, units) = run_while_removing(store, &["inspect", &path, "queues", "--entries"]);
    assert_eq!(status, Some(0));
    for (topic, count) in [("dense", DENSE), ("sparse", SPARSE)] {
        let last = units.iter().rfind(|unit| unit["topic"] == topic);
        assert_eq!(last.map(|unit| &unit["queue_offset"]), Some(&(count - 1).into()), "{topic}");
    }
}

#[test]
fn inspect_continues_with_the_index_files_that_are_left() {
    let (_directory, path, store) = filled();
    let newest = records(&path).into_iter().rfind(|record| record["topic"] == "other").unwrap();
    let (status, entries) = run_while_removing(store, &["inspect", &path, "index", "--entries"]);
    assert_eq!(status, Some(0));
    assert_eq!(entries.last().unwrap()["physical_offset"], newest["physical_offset"]);
}
