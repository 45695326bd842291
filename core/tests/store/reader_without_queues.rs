//! A reader of a store that is written without queues. Each call finds the messages, or fails.

use std::fmt::Debug;
use std::path::Path;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use cairnlog::{
    Filter, FlushMode, Message, PhysicalOffset, QueueOffset, ReadOutcome, ReadRequest, Result,
    RetentionRule, Status, Store, StoreOptions, StoreReader, TimeBoundary,
};
use tempfile::tempdir;

use crate::common::{LONG, patient_options, wait_until};

const FIRST: QueueOffset = QueueOffset::new(0);
const START: PhysicalOffset = PhysicalOffset::new(0);
const FILE_BYTES: usize = 64 << 10;

fn options() -> StoreOptions {
    patient_options().with(|it| it.segment_size_bytes = FILE_BYTES as u64)
}

fn without_queues() -> StoreOptions {
    options().with(|it| it.consume_queue_enable = false)
}

fn open_reader(path: &Path) -> StoreReader {
    Store::open_reader(path, &options()).unwrap()
}

fn order() -> Message<'static> {
    Message::new("orders", b"20 pears").keys(&["ada"])
}

#[track_caller]
fn assert_names_the_cause(result: Result<impl Debug>) {
    let error = result.unwrap_err();
    // The bindings let a tail wait after this status alone.
    assert_eq!(error.status(), Status::Corruption);
    assert!(error.is_of_lost_queue());
    assert!(error.to_string().contains("consume_queue_enable off"), "{error}");
}

fn assert_calls_by_queue_fail(reader: &StoreReader) {
    let moment = Duration::from_millis(2);
    assert_names_the_cause(reader.read(&ReadRequest::new("orders", 0, 0)));
    assert_names_the_cause(reader.read(&ReadRequest::new("orders", 0, 7)));
    assert_names_the_cause(reader.queue_range("orders", 0));
    assert_names_the_cause(reader.offset_at_time("orders", 0, 0, TimeBoundary::Lower));
    assert_names_the_cause(reader.topics());
    assert_names_the_cause(reader.queues_of("orders"));
    assert_names_the_cause(reader.wait_message("orders", 0, FIRST, moment));
    let mut tail = reader.tail("orders", 0, FIRST, Filter::all()).unwrap();
    assert_names_the_cause(tail.next().transpose());
    assert_names_the_cause(tail.next_timeout(moment));
}

fn assert_calls_by_log_find_the_order(reader: &StoreReader) {
    let by_key = reader.query_key("orders", "ada", 0, i64::MAX, 10).unwrap();
    assert_eq!(by_key.len(), 1);
    assert!(reader.find_by_message_id("orders", "ada").unwrap().is_some());
    assert!(reader.find_message("ada").unwrap().is_some());
    assert!(reader.find_message(&by_key[0].offset_message_id()).unwrap().is_some());
    assert_eq!(reader.follow("orders", START, Filter::all()).unwrap().count(), 1);
    assert_eq!(reader.backlog("billing", "orders").unwrap().ready, 1);
}

#[test]
fn calls_by_queue_fail_and_calls_by_log_work() {
    let directory = tempdir().unwrap();
    let store = Store::open(directory.path(), &without_queues()).unwrap();
    let early = open_reader(directory.path());
    assert_calls_by_queue_fail(&early);
    store.append(&order()).unwrap();
    wait_until(|| early.max_offset() > START);
    for _open_and_closed in 0..2 {
        for reader in [&early, &open_reader(directory.path())] {
            assert_calls_by_queue_fail(reader);
            assert_calls_by_log_find_the_order(reader);
        }
        store.close().unwrap();
    }
}

#[test]
fn calls_by_log_work_after_a_removal() {
    let directory = tempdir().unwrap();
    let store = Store::open(directory.path(), &without_queues()).unwrap();
    let large = Message::new("other", &[7; FILE_BYTES * 2 / 3]);
    store.append(&Message::new("other", b"first")).unwrap();
    let removed = store.append(&large).unwrap().physical_offset;
    let kept = store.append(&large).unwrap().physical_offset;
    store.append(&order()).unwrap();
    store.flush().unwrap();
    let jobs = without_queues().with(|it| it.retention_rule = RetentionRule::Jobs);
    assert_eq!(open_reader(directory.path()).removable_files(kept, &jobs).unwrap().len(), 1);
    assert_eq!(store.remove_before(kept).unwrap().files, 1);
    let reader = open_reader(directory.path());
    assert_calls_by_log_find_the_order(&reader);
    let error = reader.follow("orders", removed, Filter::all()).unwrap_err();
    assert_eq!(error.status(), Status::OffsetOutOfRange);
    assert_eq!(reader.follow("orders", kept, Filter::all()).unwrap().count(), 1);
}

#[test]
fn an_open_reader_finds_the_queues_that_the_store_gets() {
    let directory = tempdir().unwrap();
    let store = Store::open(directory.path(), &without_queues()).unwrap();
    store.append(&order()).unwrap();
    store.close().unwrap();
    let reader = open_reader(directory.path());
    assert_calls_by_queue_fail(&reader);
    let mut tail = reader.tail("orders", 0, FIRST, Filter::all()).unwrap();
    let mut wait = pin!(reader.wait_message_async("orders", 0, FIRST).unwrap());
    let mut poll = || wait.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    assert!(poll().is_pending());
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| tail.next_timeout(LONG));
        Store::open(directory.path(), &options()).unwrap().close().unwrap();
        assert_eq!(waiting.join().unwrap().unwrap().unwrap().body(), b"20 pears");
    });
    wait_until(|| poll() == Poll::Ready(true));
    assert_eq!(reader.topics().unwrap(), ["orders"]);
    assert_eq!(reader.queue_range("orders", 1).unwrap(), None);
    assert_calls_by_log_find_the_order(&reader);
}

#[test]
fn an_empty_store_is_what_its_last_writer_has_made_it() {
    let directory = tempdir().unwrap();
    Store::open(directory.path(), &options()).unwrap().close().unwrap();
    let reader = open_reader(directory.path());
    let outcome = || reader.read(&ReadRequest::new("orders", 0, 0)).unwrap().outcome();
    assert_eq!(outcome(), ReadOutcome::NoMatchedLogicQueue);
    Store::open(directory.path(), &without_queues()).unwrap().close().unwrap();
    assert_calls_by_queue_fail(&reader);
    Store::open(directory.path(), &options()).unwrap().close().unwrap();
    assert_eq!(outcome(), ReadOutcome::NoMatchedLogicQueue);
}

#[test]
fn a_tail_ends_when_its_reader_is_closed() {
    let directory = tempdir().unwrap();
    let _store = Store::open(directory.path(), &without_queues()).unwrap();
    let reader = open_reader(directory.path());
    let mut tail = reader.tail("orders", 0, FIRST, Filter::all()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| reader.close());
        assert!(tail.next_timeout(Duration::MAX).unwrap().is_none());
    });
}

fn assert_append_signals(store: &Store) {
    let signals = || std::fs::read(store.path().join("metrics")).unwrap()[32..36].to_vec();
    for _ in 0..3 {
        // A writer signals once in each millisecond.
        std::thread::sleep(Duration::from_millis(2));
        let before = signals();
        store.append(&order()).unwrap();
        wait_until(|| signals() != before);
    }
}

#[test]
fn the_leader_of_a_shared_store_signals() {
    for flush_mode in [FlushMode::Async, FlushMode::Sync] {
        let directory = tempdir().unwrap();
        let mut options = without_queues();
        options.shared = true;
        options.flush_mode = flush_mode;
        for store in &[(); 2].map(|()| Store::open(directory.path(), &options).unwrap()) {
            assert_append_signals(store);
        }
    }
}
