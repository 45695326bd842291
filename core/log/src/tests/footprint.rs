//! What a log takes of the disk, the memory and the processor.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use crate::test_hooks::eventually;
use crate::{Log, Message, MessageView, PhysicalOffset, ScanOptions, Status, StoreOptions};

const MIB: u64 = 1 << 20;

fn open(path: &Path, named: &[(&str, &str)]) -> Log {
    let mut options = StoreOptions::default();
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    Log::open(path, &options).unwrap()
}

fn append(log: &Log, count: u64, bytes: u64) {
    let body = vec![b'x'; bytes as usize];
    for _ in 0..count {
        log.append(&Message::new("t", &body)).unwrap();
    }
}

/// The number of log files, and their space on the disk.
fn log_files(path: &Path) -> (usize, u64) {
    let files = fs::read_dir(path.join("commitlog")).unwrap();
    let sizes: Vec<_> = files.map(|it| it.unwrap().metadata().unwrap().blocks() * 512).collect();
    (sizes.len(), sizes.iter().sum())
}

/// The bytes of the log files that this process has mapped.
fn mapped_bytes(path: &Path) -> u64 {
    let directory = path.canonicalize().unwrap().join("commitlog");
    let mut is_of_log = false;
    let mut kib = 0;
    for line in fs::read_to_string("/proc/self/smaps").unwrap().lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["Rss:", size, _] if is_of_log => kib += size.parse::<u64>().unwrap(),
            [range, ..] if range.contains('-') => {
                is_of_log = line.contains(directory.to_str().unwrap());
            }
            _ => {}
        }
    }
    kib << 10
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: fallocate")]
fn the_reserve_grows_unless_the_program_names_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let log = open(path, &[("segment_size_bytes", "64M")]);
    append(&log, 10, 100);
    log.flush().unwrap();
    assert!(log_files(path).1 < MIB / 2, "{:?}", log_files(path));
    append(&log, 1000, 9000);
    eventually("the reserve has grown", || log_files(path).1 > 16 * MIB);
    log.close().unwrap();

    // The next file would be due, but a short visit does not need it.
    let log = open(path, &[]);
    append(&log, 10, 100);
    log.flush().unwrap();
    std::thread::sleep(Duration::from_millis(50));
    assert!(log_files(path) < (1, 12 * MIB), "{:?}", log_files(path));
    log.close().unwrap();

    let _log = open(path, &[("reserve_ahead_bytes", "32M")]);
    eventually("the reserve is whole", || log_files(path).1 > 40 * MIB);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn passed_pages_are_unmapped_and_views_stay_valid() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let log = open(path, &[("segment_size_bytes", "5M"), ("reserve_ahead_bytes", "1M")]);
    let first = log.append(&Message::new("t", b"first")).unwrap();
    let view = log.read_at(first.physical_offset).unwrap();
    append(&log, 10_000, 10_000);
    eventually("the writer has unmapped its pages", || mapped_bytes(path) < 50 * MIB);
    for reverse in [false, true] {
        let scan = log.scan_with(&ScanOptions::new().reverse(reverse)).unwrap();
        let messages: Vec<MessageView> = scan.map(Result::unwrap).collect();
        assert!(mapped_bytes(path) < 50 * MIB, "{}", mapped_bytes(path));
        assert_eq!(messages.len(), 10_001);
        assert_eq!(view.body(), b"first");
    }
    let reader = Log::open_reader(path, &StoreOptions::default()).unwrap();
    append(&log, 10_000, 10_000);
    eventually("the reader has found the end", || reader.max_offset() == log.max_offset());
    eventually("both have unmapped their pages", || mapped_bytes(path) < 100 * MIB);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn a_read_inside_a_record_walks_its_file_only_without_a_block_index() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let log = open(path, &[]);
    append(&log, 2500, 10_000);
    let inside = PhysicalOffset::new(log.max_offset().get() - 10);
    log.close().unwrap();
    drop(log);
    let mapped_by_read = || {
        let reader = Log::open_reader(path, &StoreOptions::default()).unwrap();
        assert_eq!(reader.read_at(inside).unwrap_err().status(), Status::NotARecord);
        mapped_bytes(path)
    };
    assert!(mapped_by_read() < 8 * MIB);
    fs::remove_dir_all(path.join("blockindex")).unwrap();
    assert!(mapped_by_read() > 8 * MIB);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn memory_after_the_end_is_unmapped_when_an_import_is_over() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let log = open(path, &[]);
    // Then the writer is idle, appends slowly, or syncs each append.
    for (count, syncs) in [(0, false), (1, false), (1, true)] {
        append(&log, 144, MIB);
        eventually("the writer has unmapped what it does not need", || {
            append(&log, count, 100);
            if syncs {
                log.flush().unwrap();
            }
            mapped_bytes(path) < 44 * MIB
        });
    }
    let large = |message: &MessageView| message.body().len() as u64 == MIB;
    let scan = log.scan_with(&ScanOptions::new()).unwrap();
    assert_eq!(scan.map(Result::unwrap).filter(large).count(), 3 * 144);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn a_scan_unmaps_the_pages_from_which_it_has_jumped() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let log = open(path, &[("segment_size_bytes", "5M"), ("reserve_ahead_bytes", "1M")]);
    for _ in 0..1500 {
        append(&log, 1, 64 << 10);
        log.append(&Message::new("rare", b"fire")).unwrap();
    }
    log.close().unwrap();
    drop(log);
    for reverse in [false, true] {
        let reader = Log::open_reader(path, &StoreOptions::default()).unwrap();
        let scan = reader.scan_with(&ScanOptions::new().topic("rare").reverse(reverse)).unwrap();
        assert_eq!(scan.count(), 1500);
        assert!(mapped_bytes(path) < 50 * MIB, "{}", mapped_bytes(path));
    }
}

#[test]
fn a_service_that_sleeps_syncs_the_next_append() {
    for pool in ["false", "true"] {
        let directory = tempfile::tempdir().unwrap();
        let intervals = ["flush_interval_ms", "flush_thorough_interval_ms", "commit_interval_ms"];
        let mut options = intervals.map(|name| (name, "2ms")).to_vec();
        options.extend([("segment_size_bytes", "1M"), ("transient_store_pool_enable", pool)]);
        let log = open(directory.path(), &options);
        for pause_ms in [0, 2, 3, 4, 5, 30] {
            std::thread::sleep(Duration::from_millis(pause_ms));
            append(&log, 1, 100);
            eventually("the append is durable", || log.durable_offset() == log.max_offset());
        }
    }
}
