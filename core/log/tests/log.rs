//! The log without the engine, through its public calls.
#![allow(clippy::unwrap_used, reason = "a test fails at the first error")]

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairnlog_log::{
    EncodedBatch, FlushMode, Log, Message, QueueOffset, ReadableLog, Status, StoreOptions,
    encode_batch,
};
use tempfile::{TempDir, tempdir};

const PATIENCE: Duration = Duration::from_secs(60);
const FILE_BYTES: u64 = 64 << 10;
const SAVED_OFFSETS: &str = "topicqueuetable";

fn options() -> StoreOptions {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = FILE_BYTES;
    options.save_offsets_every_bytes = FILE_BYTES;
    options.sync_flush_timeout_ms = PATIENCE.as_millis() as u64;
    options.page_cache_busy_timeout_ms = options.sync_flush_timeout_ms;
    options
}

fn new_log() -> (TempDir, Log) {
    let directory = tempdir().unwrap();
    let log = Log::open(&directory, &options()).unwrap();
    (directory, log)
}

fn fill(log: &Log, topic: &str, count: usize) {
    for _ in 0..count {
        log.append(&Message::new(topic, &[7; 1000])).unwrap();
    }
}

fn bodies(log: &ReadableLog) -> Vec<u8> {
    log.scan(log.min_offset()).unwrap().flat_map(|it| it.unwrap().body().to_vec()).collect()
}

/// Closes a log, and undoes what closing has written.
fn kill(log: Log) {
    let files = ["abort", "checkpoint", SAVED_OFFSETS].map(|name| log.path().join(name));
    let before = files.each_ref().map(fs::read);
    drop(log);
    for (path, bytes) in files.iter().zip(before) {
        bytes.map_or_else(|_| fs::remove_file(path), |bytes| fs::write(path, bytes)).unwrap();
    }
}

fn records_to_check(path: &Path) -> u64 {
    Log::plan_recovery(path, &options()).unwrap().records
}

#[test]
fn each_kind_of_append_is_durable_in_each_flush_mode() {
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let directory = tempdir().unwrap();
        let log = Log::open(&directory, &options().with(|it| it.flush_mode = mode)).unwrap();
        let [a, b, c, d, e, f] =
            [b"a", b"b", b"c", b"d", b"e", b"f"].map(|it| Message::new("t", it));
        log.append(&a).unwrap();
        log.append_async(&b).unwrap().wait().unwrap();
        log.append_many(&[c, c], &mut Vec::new()).unwrap();
        log.queue("t", 0).unwrap().append(&d).unwrap();
        assert_eq!(log.append_if(&e, QueueOffset::new(4)).unwrap_err().status(), Status::Conflict);
        log.append_if(&e, QueueOffset::new(5)).unwrap();
        let items = &encode_batch(&[f, f]).unwrap();
        let end = log.append_batch(&EncodedBatch { shared: f, items }).unwrap().end_offset();
        if mode == FlushMode::Async {
            log.wait_durable(end, PATIENCE).unwrap();
        }
        assert_eq!(log.durable_offset(), end);
        drop(log);
        let log = Log::open(&directory, &options()).unwrap();
        assert!(log.recovery_report().clean_stop);
        assert_eq!(bodies(&log), b"abccdeff");
    }
}

#[test]
fn a_reader_follows_the_one_writer() {
    let (directory, log) = new_log();
    assert_eq!(Log::open(&directory, &options()).unwrap_err().status(), Status::StoreLocked);
    let reader = Log::open_reader(&directory, &options()).unwrap();
    let mut scan = reader.scan(reader.min_offset()).unwrap();
    fill(&log, "t", 200);
    for expected in 0..200 {
        assert_eq!(scan.next_timeout(PATIENCE).unwrap().unwrap().queue_offset().get(), expected);
    }
}

#[test]
fn queue_offsets_continue_after_their_messages_were_removed() {
    let (directory, log) = new_log();
    fill(&log, "old", 3);
    fill(&log, "t", 200);
    assert_eq!(log.remove_before(log.max_offset()).unwrap().files, 3);
    kill(log);
    let log = Log::open(&directory, &options()).unwrap();
    assert_eq!(log.min_offset().get(), 3 * FILE_BYTES);
    assert_eq!(log.next_queue_offset("old", 0).get(), 3);
}

#[test]
fn recovery_reads_only_the_end_also_after_several_kills() {
    let (directory, mut log) = new_log();
    fill(&log, "old", 500);
    for round in 1..=3 {
        fill(&log, "t", 2);
        log.flush().unwrap();
        kill(log);
        log = Log::open(&directory, &options()).unwrap();
        assert!(!log.recovery_report().clean_stop);
        assert!(log.recovery_report().records < 130, "{:?}", log.recovery_report());
        assert_eq!(["old", "t"].map(|it| log.next_queue_offset(it, 0).get()), [500, 2 * round]);
    }
}

#[test]
fn the_whole_log_is_read_only_once_without_saved_offsets() {
    let (directory, log) = new_log();
    fill(&log, "t", 200);
    log.flush().unwrap();
    kill(log);
    fs::write(directory.path().join(SAVED_OFFSETS), [1; 4000]).unwrap();
    assert_eq!(records_to_check(directory.path()), 200);
    kill(Log::open(&directory, &options()).unwrap());
    assert_eq!(records_to_check(directory.path()), 0);
}

/// Each file that a sync writes beside running appends must count exactly the batches before it.
#[test]
fn offsets_are_saved_between_batches() {
    let (directory, log) = new_log();
    let shared = Message::new("t", &[7; 300]);
    let batch = EncodedBatch { shared, items: &encode_batch(&[shared; 7]).unwrap() };
    let is_done = AtomicBool::new(false);
    let mut saved = Vec::new();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let appended = (0..2000).try_for_each(|_| log.append_batch(&batch).map(drop));
            is_done.store(true, Ordering::Release);
            appended.unwrap();
        });
        let mut is_last = false;
        while !is_last {
            is_last = is_done.load(Ordering::Acquire);
            log.flush().unwrap();
            saved.extend(fs::read(directory.path().join(SAVED_OFFSETS)));
            saved.dedup();
        }
    });
    // A timed sync can have overwritten the file while it was read.
    saved.retain(|it| {
        it.split_last_chunk().is_some_and(|(all, crc)| crc32fast::hash(all).to_be_bytes() == *crc)
    });
    assert!(!saved.is_empty());
    let ends: Vec<_> =
        log.scan(log.min_offset()).unwrap().map(|it| it.unwrap().end_offset().get()).collect();
    for bytes in saved {
        let [position, next] =
            [8, 32].map(|at| u64::from_be_bytes(bytes[at..at + 8].try_into().unwrap()));
        assert_eq!(ends.partition_point(|end| *end <= position) as u64, next);
        assert_eq!(next % 7, 0);
    }
}

#[test]
fn a_limit_that_cannot_hold_is_refused() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("store");
    let open = |when_full, max_total_bytes| {
        let mut options = options();
        options.set("when_full", when_full).unwrap();
        options.max_total_bytes = max_total_bytes;
        Log::open(&path, &options).map(drop).map_err(|error| error.status())
    };
    assert_eq!(open("delete", 16 * FILE_BYTES), Err(Status::Unsupported));
    assert_eq!(open("refuse", 2 * FILE_BYTES - 1), Err(Status::InvalidArgument));
    assert!(!path.exists());
    assert_eq!(open("refuse", 2 * FILE_BYTES), Ok(()));
}
