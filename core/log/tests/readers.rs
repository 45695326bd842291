//! A reader beside the writer of a log: how it is woken, and what it trusts.
#![allow(clippy::unwrap_used, reason = "a test fails at the first error")]

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cairnlog_log::{
    AppendResult, FlushMode, Log, Message, PhysicalOffset, ReadOnlyLog, Status, StoreOptions,
};
use tempfile::{TempDir, tempdir};

const PATIENCE: Duration = Duration::from_secs(60);
const START: PhysicalOffset = PhysicalOffset::new(0);
const BODY: [u8; 1000] = [7; 1000];
/// A byte at this position of a record belongs to its body.
const IN_BODY: u64 = 500;

fn options() -> StoreOptions {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 1 << 20;
    options.sync_flush_timeout_ms = PATIENCE.as_millis() as u64;
    options.page_cache_busy_timeout_ms = options.sync_flush_timeout_ms;
    options
}

fn new_log(options: &StoreOptions) -> (TempDir, Log) {
    let directory = tempdir().unwrap();
    let log = Log::open(&directory, options).unwrap();
    (directory, log)
}

fn append(log: &Log) -> AppendResult {
    log.append(&Message::new("t", &BODY)).unwrap()
}

fn signals(log: &Log) -> u32 {
    let metrics = fs::read(log.path().join("metrics")).unwrap();
    u32::from_ne_bytes(metrics[32..36].try_into().unwrap())
}

fn first_file(store: &Path) -> PathBuf {
    store.join("commitlog/00000000000000000000")
}

fn overwrite(store: &Path, position: u64, bytes: &[u8]) {
    let file = File::options().write(true).open(first_file(store)).unwrap();
    file.write_all_at(bytes, position).unwrap();
}

/// Sleeps until the clock shows another millisecond.
fn pause() {
    std::thread::sleep(Duration::from_millis(2));
}

#[test]
fn each_kind_of_append_signals_after_a_pause() {
    let message = Message::new("t", &BODY);
    let appends: [&dyn Fn(&Log); 4] = [
        &|log| drop(log.append(&message)),
        &|log| drop(log.append(&message.keys(&["k"]).wait_store_ok(false))),
        &|log| drop(log.append_many(&[message, message], &mut Vec::new())),
        &|log| drop(log.append(&message).and_then(|_| log.flush())),
    ];
    for flush_mode in [FlushMode::Async, FlushMode::Sync] {
        for has_pool in [false, true] {
            let mut options = options();
            options.flush_mode = flush_mode;
            options.transient_store_pool_enable = has_pool;
            options.commit_least_pages = 0;
            let (_directory, log) = new_log(&options);
            for append in appends {
                log.flush().unwrap();
                pause();
                let before = signals(&log);
                append(&log);
                let begin = Instant::now();
                while signals(&log) == before {
                    assert!(begin.elapsed() < PATIENCE, "{flush_mode:?}, pool {has_pool}");
                    pause();
                }
            }
        }
    }
}

#[test]
fn appends_signal_once_in_each_millisecond() {
    let (_directory, log) = new_log(&options());
    let mut times_ms: Vec<_> = (0..5000).map(|_| append(&log).store_timestamp_ms).collect();
    times_ms.dedup();
    assert_eq!(signals(&log) as usize, times_ms.len());
}

#[test]
fn a_sync_signals_after_its_commit_has() {
    let (_directory, log) = new_log(&options().with(|it| it.flush_mode = FlushMode::Sync));
    let reader = Log::open_reader(log.path(), &options()).unwrap();
    let has_two_signals = || {
        pause();
        let before = signals(&log);
        append(&log);
        signals(&log) == before + 2
    };
    std::thread::scope(|scope| {
        scope.spawn(|| reader.wait_readable(PhysicalOffset::new(1 << 60), PATIENCE));
        let begin = Instant::now();
        while !has_two_signals() {
            assert!(begin.elapsed() < PATIENCE);
        }
        reader.close();
    });
}

/// A log with one record, and a write of two more that lacks a byte of the first.
struct RunningWrite {
    log: Log,
    reader: ReadOnlyLog,
    begin: PhysicalOffset,
    directory: TempDir,
}

impl RunningWrite {
    fn new() -> Self {
        let (_directory, model) = new_log(&options());
        let [_, _, last] = [(); 3].map(|()| append(&model));
        let bytes = fs::read(first_file(model.path())).unwrap();

        let (directory, log) = new_log(&options());
        let begin = append(&log).end_offset();
        let reader = Log::open_reader(log.path(), &options()).unwrap();
        let written = begin.get() as usize..last.end_offset().get() as usize;
        overwrite(log.path(), begin.get(), &bytes[written]);
        overwrite(log.path(), begin.get() + IN_BODY, &[0]);
        Self { log, reader, begin, directory }
    }
}

#[test]
fn a_record_that_becomes_visible_after_the_next_one_is_no_damage() {
    let write = RunningWrite::new();
    assert_eq!(write.reader.max_offset(), write.begin);
    overwrite(write.directory.path(), write.begin.get() + IN_BODY, &BODY[..1]);
    let bodies = write.reader.scan(START).unwrap().map(|it| it.unwrap().body().to_vec());
    assert_eq!(bodies.collect::<Vec<_>>(), [BODY; 3]);
}

#[test]
fn a_record_that_stays_incomplete_is_damage() {
    let write = RunningWrite::new();
    let mut scan = write.reader.scan(write.begin).unwrap();
    assert_eq!(scan.next_timeout(PATIENCE).unwrap_err().status(), Status::Corruption);
}

#[test]
fn without_a_writer_an_incomplete_record_is_damage_at_once() {
    let write = RunningWrite::new();
    write.log.close().unwrap();
    assert!(write.reader.max_offset() > write.begin);
    assert_eq!(write.reader.read_at(write.begin).unwrap_err().status(), Status::Corruption);
}

#[test]
fn damage_in_a_completed_write_is_reported_at_once() {
    for flush_mode in [FlushMode::Async, FlushMode::Sync] {
        let (_directory, log) = new_log(&options().with(|it| it.flush_mode = flush_mode));
        append(&log);
        let reader = Log::open_reader(log.path(), &options()).unwrap();
        let [damaged, last] = [(); 2].map(|()| append(&log));
        overwrite(log.path(), damaged.physical_offset.get() + IN_BODY, &[0]);
        assert_eq!(reader.max_offset(), last.end_offset());
        let error = reader.read_at(damaged.physical_offset).unwrap_err();
        assert_eq!(error.status(), Status::Corruption);
    }
}
