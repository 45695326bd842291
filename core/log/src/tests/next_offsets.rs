//! A store without consume queues saves its next queue offsets when it is closed, and uses them at
//! the next open.

use super::scene::{Scene, bodies, fill};
use crate::test_hooks::SEGMENT;
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::{EncodedBatch, FlushMode, Log, Message, Status, encode_batch_item};

const FILE: &str = "topicqueuetable";

fn append(log: &Log, topic: &str, queue_id: i32, count: u64) {
    for _ in 0..count {
        log.append(&Message::new(topic, b"body").queue_id(queue_id)).unwrap();
    }
}

fn append_inner_batch(log: &Log, topic: &str) -> crate::Result<crate::AppendResult> {
    let mut items = Vec::new();
    for body in [b"one", b"two"] {
        encode_batch_item(&mut items, 0, body, b"").unwrap();
    }
    log.append_inner_batch(&EncodedBatch { shared: Message::new(topic, b""), items: &items })
}

/// A closed store with queues of both kinds and several log files.
fn closed() -> Scene {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    append(&log, "a", 0, 3);
    append(&log, "a", 7, 5);
    append_inner_batch(&log, "batches").unwrap();
    fill(&log, 8, 20_000);
    log.close().unwrap();
    scene
}

/// Opens the store and checks the next offsets of `closed`. Returns where recovery began to read
/// the log.
fn goes_on(scene: &Scene) -> u64 {
    let log = scene.open().unwrap();
    let next = |topic, queue_id| log.next_queue_offset(topic, queue_id).get();
    assert_eq!([next("a", 0), next("a", 7), next("batches", 0), next("t", 0)], [3, 5, 2, 8]);
    assert_eq!(append_inner_batch(&log, "batches").unwrap().queue_offset.get(), 2);
    assert_eq!(append_inner_batch(&log, "a").unwrap_err().status(), Status::BatchIllegal);
    let single = Message::new("batches", b"single");
    assert_eq!(log.append(&single).unwrap_err().status(), Status::BatchIllegal);
    assert_eq!(bodies(&log).len(), 20);
    log.recovery_report().walked_from.get()
}

#[test]
fn what_was_closed_is_not_walked_again() {
    let scene = closed();
    let end = scene.notes().durable_offset;
    assert!(end > 2 * SEGMENT);
    let planned = Log::plan_recovery(scene.path(), &scene.options).unwrap();
    assert_eq!((planned.walked_from.get(), planned.records), (end, 0));
    assert_eq!(goes_on(&scene.copy()), end);
    // Each round appends more records and closes the store.
    for round in 0..3 {
        let log = scene.open().unwrap();
        let report = log.recovery_report();
        assert_eq!((report.records, report.walked_from), (0, log.max_offset()));
        assert_eq!(log.next_queue_offset("a", 0).get(), 3 + round);
        append(&log, "a", 0, 1);
        log.close().unwrap();
    }
}

/// Store times do not go back after reopening, even if the clock does.
#[test]
fn the_time_of_the_newest_record_goes_on() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let time = |log: &Log| log.append(&Message::new("t", b"body")).unwrap().store_timestamp_ms;
    let newest = time(&log);
    log.close().unwrap();
    scene.clock.set_wall_by(-1000);
    let log = scene.open().unwrap();
    assert_eq!(log.recovery_report().records, 0);
    assert_eq!(time(&log), newest);
}

/// A killed store may still have the file of an earlier close. A short log is then checked
/// as a whole.
#[test]
fn a_short_log_that_was_not_closed_is_read_whole() {
    let scene = closed();
    let kept = std::fs::read(scene.path().join(FILE)).unwrap();
    let log = scene.open().unwrap();
    let killed = scene.copy();
    std::fs::write(killed.path().join(FILE), kept).unwrap();
    assert_eq!(goes_on(&killed), 0);
    drop(log);
}

#[test]
fn damage_to_the_file_costs_a_walk_and_no_more() {
    let scene = closed();
    let path = scene.path().join(FILE);
    let whole = std::fs::read(&path).unwrap();
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        for bytes in [&damaged[..], &whole[..at]] {
            let copy = scene.copy();
            std::fs::write(copy.path().join(FILE), bytes).unwrap();
            let plan = Log::plan_recovery(copy.path(), &copy.options).unwrap();
            assert_eq!((plan.walked_from.get(), plan.records), (0, 17), "byte {at}");
        }
    }
    std::fs::write(&path, []).unwrap();
    assert_eq!(goes_on(&scene), 0);
}

/// Another log has the same length, but other queue offsets.
#[test]
fn a_file_of_another_log_is_not_believed() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    append(&log, "a", 0, 3);
    let other = scene.copy();
    append(&log, "a", 0, 1);
    log.close().unwrap();
    let log = other.open().unwrap();
    append(&log, "a", 1, 1);
    log.close().unwrap();
    assert_eq!(scene.notes().durable_offset, other.notes().durable_offset);
    std::fs::copy(scene.path().join(FILE), other.path().join(FILE)).unwrap();
    let log = other.open().unwrap();
    assert_eq!(log.recovery_report().walked_from.get(), 0);
    let next = |queue_id| log.next_queue_offset("a", queue_id).get();
    assert_eq!([next(0), next(1)], [3, 1]);
}

/// A version that does not know the file may have closed the store later.
#[test]
fn a_file_that_another_close_left_is_not_believed() {
    let scene = closed();
    let [kept, checkpoint] =
        [FILE, "checkpoint"].map(|name| std::fs::read(scene.path().join(name)).unwrap());
    let log = scene.open().unwrap();
    append(&log, "a", 0, 1);
    log.close().unwrap();
    for (checkpoint, is_believed) in [(None, false), (Some(checkpoint), true)] {
        let copy = scene.copy();
        std::fs::write(copy.path().join(FILE), &kept).unwrap();
        if let Some(checkpoint) = checkpoint {
            std::fs::write(copy.path().join("checkpoint"), checkpoint).unwrap();
        }
        let log = copy.open().unwrap();
        assert_eq!(log.recovery_report().walked_from.get() > 0, is_believed);
        assert_eq!(log.next_queue_offset("a", 0).get(), 4);
    }
}

/// RocketMQ does not change the file, and appends records that it does not include.
#[test]
fn what_another_writer_appended_is_counted() {
    let scene = closed();
    let end = scene.notes().durable_offset;
    let kept = std::fs::read(scene.path().join(FILE)).unwrap();
    let checkpoint = std::fs::read(scene.path().join("checkpoint")).unwrap();
    let log = scene.open().unwrap();
    append(&log, "a", 0, 2);
    append(&log, "new", 3, 1);
    log.close().unwrap();
    std::fs::write(scene.path().join(FILE), kept).unwrap();
    std::fs::write(scene.path().join("checkpoint"), checkpoint).unwrap();
    let log = scene.open().unwrap();
    let report = log.recovery_report();
    assert_eq!((report.walked_from.get(), report.records), (end, 3));
    let next = |topic, queue_id| log.next_queue_offset(topic, queue_id).get();
    assert_eq!([next("a", 0), next("a", 7), next("new", 3)], [5, 5, 1]);
}

#[test]
fn a_stop_that_cannot_write_the_file_is_clean() {
    for call in [Call::Create, Call::WriteAt, Call::SyncAll] {
        let scene = Scene::new(FlushMode::Async);
        let log = scene.open().unwrap();
        append(&log, "a", 0, 3);
        scene.disk.fail(call, FILE, Hits::From(1), libc::ENOSPC);
        log.close().unwrap();
        assert!(!scene.path().join(FILE).exists());
        scene.disk.clear_faults();
        let log = scene.open().unwrap();
        let report = log.recovery_report();
        assert_eq!((report.clean_stop, report.records), (true, 3));
        assert_eq!(log.next_queue_offset("a", 0).get(), 3);
    }
}
