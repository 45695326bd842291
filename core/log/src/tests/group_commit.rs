//! Many appends wait for the same sync.

use std::time::{Duration, Instant};

use super::scene::{Scene, bodies};
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::test_hooks::{PATIENCE, SEGMENT};
use crate::{AppendResult, FlushMode, Log, Message, Result, Status};

/// F8. RocketMQ's `GroupCommitService` checks its requests one by one. For each it tries up to 1000
/// times to flush one file, and then sleeps. Requests that cross into a new file always wait for
/// the sleep.
#[test]
fn one_group_over_several_files_costs_one_sync_per_file() {
    for scene in [Scene::new(FlushMode::Sync), Scene::with_pool(FlushMode::Sync, 5)] {
        let log = scene.open().unwrap();
        let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
        let body = vec![7; 20_000];
        let message = Message::new("t", &body);
        let (_, first) = log.begin_append(&message).unwrap();
        gate.wait_for_call();
        let group: Vec<_> = (0..8).map(|_| log.begin_append(&message).unwrap().1).collect();
        assert_eq!(log.max_offset().get() / SEGMENT, 2);
        gate.open();
        first.wait().unwrap();
        for pending in group {
            pending.wait().unwrap();
        }
        assert_eq!(log.durable_offset(), log.max_offset());
        let syncs = [0, 1, 2].map(|index| {
            let name = format!("{:020}", index * SEGMENT);
            scene.disk.count(Call::SyncData, &name)
        });
        assert_eq!(syncs, [2, 1, 1], "the group of eight costs one sync per file");
        log.close().unwrap();
    }
}

/// F8. In RocketMQ, a blocked request holds up all later ones, whatever their deadlines. Here an
/// append that waits too long gets an error with the position of its record. The others return when
/// the sync is done.
#[test]
fn a_wait_that_takes_too_long_ends_alone() {
    let mut scene = Scene::new(FlushMode::Sync);
    scene.options.sync_flush_timeout_ms = 50;
    let log = scene.open().unwrap();
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    std::thread::scope(|scope| {
        let begun = Instant::now();
        let slow = scope.spawn(|| log.append(&Message::new("t", b"slow")));
        gate.wait_for_call();
        let patient = scope.spawn(|| {
            let message = Message::new("t", b"patient").wait_store_ok(false);
            let end = log.append(&message).unwrap().end_offset();
            log.wait_durable(end, PATIENCE)
        });
        let late = log.append_async(&Message::new("t", b"late")).unwrap();
        let error = slow.join().unwrap().unwrap_err();
        assert!(begun.elapsed() >= Duration::from_millis(50));
        assert_eq!(error.status(), Status::FlushTimeout);
        let placed = error.appended().unwrap();
        assert_eq!(log.read_at(placed.physical_offset).unwrap().body(), b"slow");
        let late_error = late.wait().unwrap_err();
        assert_eq!(late_error.status(), Status::FlushTimeout);
        assert!(late_error.appended().is_some());
        assert_eq!(
            log.wait_durable(placed.end_offset(), Duration::from_millis(1)).unwrap_err().status(),
            Status::WaitTimeout
        );
        gate.open();
        patient.join().unwrap().unwrap();
    });
    // On a slow machine this append may take too long as well.
    let (next, _) = log.begin_append(&Message::new("t", b"next")).unwrap();
    log.wait_durable(next.end_offset(), PATIENCE).unwrap();
    assert_eq!(log.durable_offset(), log.max_offset());
    assert_eq!(bodies(&log).len(), 4);
    log.close().unwrap();
}

/// An append that does not wait returns during a sync, and the next sync makes it durable.
#[test]
fn a_message_that_does_not_wait_returns_during_a_sync() {
    let scene = Scene::new(FlushMode::Sync);
    let log = scene.open().unwrap();
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    let (_, pending) = log.begin_append(&Message::new("t", b"waits")).unwrap();
    gate.wait_for_call();
    let placed = log.append(&Message::new("t", b"goes").wait_store_ok(false)).unwrap();
    let future = log.append_async(&Message::new("t", b"goes").wait_store_ok(false)).unwrap();
    assert_eq!(log.durable_offset().get(), 0);
    assert!(pending.wait_for(Duration::ZERO).is_none());
    gate.open();
    pending.wait().unwrap();
    assert!(placed.end_offset() <= future.wait().unwrap().physical_offset);
    log.wait_durable(log.max_offset(), PATIENCE).unwrap();
    log.close().unwrap();
}

/// A completion that needs no sync must not wait behind one that does.
#[test]
fn what_waits_for_nothing_is_completed_while_a_sync_hangs() {
    let scene = Scene::new(FlushMode::Sync);
    let log = scene.open().unwrap();
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    let waiting = log.append_async(&Message::new("t", b"waits")).unwrap();
    gate.wait_for_call();
    let unwaited = Message::new("t", b"does not").wait_store_ok(false);
    let placed = log.append_async(&unwaited).unwrap().wait().unwrap();
    assert!(log.durable_offset() < placed.end_offset());
    gate.open();
    waiting.wait().unwrap();
    log.close().unwrap();
}

/// More threads than a sync wakes itself.
const MANY_THREADS: usize = 40;

/// Lets each of many threads append once, while `meanwhile` runs after all have written.
fn append_on_many_threads(log: &Log, meanwhile: impl FnOnce()) -> Vec<Result<AppendResult>> {
    let before = log.stats().messages;
    std::thread::scope(|scope| {
        let append = || log.append(&Message::new("t", b"many"));
        let threads: Vec<_> = (0..MANY_THREADS).map(|_| scope.spawn(append)).collect();
        while log.stats().messages < before + MANY_THREADS as u64 {
            std::thread::yield_now();
        }
        meanwhile();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

/// The threads share one timer.
#[test]
fn each_of_many_threads_gives_up_on_a_sync_that_hangs() {
    let mut scene = Scene::new(FlushMode::Sync);
    scene.options.sync_flush_timeout_ms = 50;
    let log = scene.open().unwrap();
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    let (_, _first) = log.begin_append(&Message::new("t", b"first")).unwrap();
    gate.wait_for_call();
    for outcome in append_on_many_threads(&log, || {}) {
        assert_eq!(outcome.unwrap_err().status(), Status::FlushTimeout);
    }
    gate.open();
    log.close().unwrap();
    assert_eq!(bodies(&scene.open().unwrap()).len(), 1 + MANY_THREADS);
}

#[test]
fn each_of_many_threads_gets_the_error_of_its_sync() {
    let scene = Scene::new(FlushMode::Sync);
    let log = scene.open().unwrap();
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    let (_, _first) = log.begin_append(&Message::new("t", b"first")).unwrap();
    gate.wait_for_call();
    let fail_next_write = || {
        scene.disk.fail(Call::WriteAt, "commitlog", Hits::From(1), libc::ENOSPC);
        gate.open();
    };
    for outcome in append_on_many_threads(&log, fail_next_write) {
        assert_eq!(outcome.unwrap_err().status(), Status::DiskFull);
    }
}

/// Each change of their number makes a sync wait for callers that do not come, or miss some.
#[test]
fn appends_are_durable_while_the_number_of_threads_changes() {
    let scene = Scene::new(FlushMode::Sync);
    let log = scene.open().unwrap();
    let append = |count| {
        for _ in 0..count {
            let placed = log.append(&Message::new("t", b"changing")).unwrap();
            assert!(placed.end_offset() <= log.durable_offset());
        }
    };
    for threads in [4, 1, MANY_THREADS, 2] {
        std::thread::scope(|scope| {
            for number in 0..threads {
                scope.spawn(move || append(20 + number));
            }
        });
    }
    log.close().unwrap();
}
