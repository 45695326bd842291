//! Operations that failed once work later in the same store.

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, bodies, eventually, fill, wait_for_queues};
use crate::{
    ConsumeOrder, ConsumerOffsets, ConsumerOptions, FlushMode, Message, PROPERTY_ERROR,
    QueueOffset, StartFrom, Status,
};

/// If there is no space for a new log file, the store removes it again. Even if this fails, appends
/// must work later without opening the store again.
#[test]
fn a_useless_file_that_cannot_be_removed_stands_in_nobodys_way() {
    for warm in [false, true] {
        let mut scene = Scene::new(FlushMode::Async);
        scene.options.segment_size_bytes = 4 << 20;
        scene.options.reserve_ahead_bytes = 1 << 20;
        scene.options.warm_mapped_file_enable = warm;
        let store = scene.open().unwrap();
        scene.disk.fail(Call::Allocate, "commitlog", Hits::From(1), libc::ENOSPC);
        scene.disk.fail(Call::Remove, "commitlog", Hits::From(1), libc::EIO);
        let error = store.append(&Message::new("t", b"body")).unwrap_err();
        assert_eq!(error.status(), Status::DiskFull);
        assert!(scene.file(0).exists());
        // This append fails because the file cannot be removed, and returns that error.
        let error = store.append(&Message::new("t", b"body")).unwrap_err();
        assert_eq!(error.status(), Status::Io);
        scene.disk.clear_faults();
        store.append(&Message::new("t", b"body")).unwrap();
        store.close().unwrap();
        assert_eq!(bodies(&scene.open().unwrap()), [b"body"]);
    }
}

/// With warm-up, a new log file needs all of its space at once. If there is not enough, the store
/// removes the file.
#[test]
fn a_file_that_cannot_be_warmed_is_not_left() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 4 << 20;
    scene.options.reserve_ahead_bytes = 1 << 20;
    scene.options.warm_mapped_file_enable = true;
    let store = scene.open().unwrap();
    scene.disk.fail(Call::Allocate, "commitlog", Hits::From(1), libc::ENOSPC);
    for _ in 0..3 {
        let error = store.append(&Message::new("t", b"body")).unwrap_err();
        assert_eq!(error.status(), Status::DiskFull, "{error}");
        assert!(!scene.file(0).exists());
    }
    scene.disk.clear_faults();
    store.append(&Message::new("t", b"body")).unwrap();
    store.close().unwrap();
}

/// If a queue file cannot be opened for its sync, for example because there are too many open
/// files, the store must sync it later. It must not treat this as a failed sync, because then
/// retention and closing would fail until the next open.
#[test]
fn a_queue_that_cannot_be_opened_is_synced_later() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_file_size_bytes = 40;
    scene.options.max_open_queue_files = 1;
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    fill(&store, 20, 10_000);
    store.flush().unwrap();
    wait_for_queues(&store);
    scene.disk.fail(Call::Open, "consumequeue", Hits::From(1), libc::EMFILE);
    let error = store.remove_before(store.max_offset()).unwrap_err();
    assert_eq!(error.status(), Status::TooManyOpenFiles, "{error}");
    assert_eq!(store.min_offset().get(), 0);
    scene.disk.clear_faults();
    assert!(store.remove_before(store.max_offset()).unwrap().files > 0);
    assert_eq!(store.min_offset().get() % SEGMENT, 0);
    store.close().unwrap();
    assert_eq!(scene.notes().dispatched_offset, store.max_offset().get());
}

/// If a queue cannot be synced, retention must report the error each time. It must not say that
/// there is nothing to remove.
#[test]
fn retention_tells_of_queues_that_cannot_be_synced() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    fill(&store, 10, 20_000);
    store.flush().unwrap();
    wait_for_queues(&store);
    scene.disk.fail(Call::SyncAll, "consumequeue", Hits::Own(1), libc::EIO);
    for _ in 0..2 {
        let error = store.remove_before(store.max_offset()).unwrap_err();
        assert_eq!((error.status(), error.os_code()), (Status::Io, Some(libc::EIO)));
    }
    assert_eq!(scene.disk.count(Call::SyncAll, "consumequeue"), 1, "a sync was tried again");
    assert_eq!(store.close().unwrap_err().os_code(), Some(libc::EIO));
}

/// If the sync of a directory fails after a queue file was removed, later rounds must not look for
/// this file.
#[test]
fn a_queue_file_that_is_gone_is_not_looked_for() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_file_size_bytes = 40;
    let store = scene.open().unwrap();
    fill(&store, 10, 20_000);
    store.flush().unwrap();
    wait_for_queues(&store);
    store.close().unwrap();
    drop(store);
    let store = scene.open().unwrap();
    scene.disk.fail(Call::SyncDirectory, "consumequeue", Hits::Own(1), libc::EIO);
    let error = store.remove_before(store.max_offset()).unwrap_err();
    assert_eq!((error.status(), error.os_code()), (Status::Io, Some(libc::EIO)));
    store.remove_before(store.max_offset()).unwrap();
    let left = std::fs::read_dir(scene.path().join("consumequeue/t/0")).unwrap().count();
    assert!(left <= 2, "{left} files are left");
    let range = store.queue_range("t", 0).unwrap().unwrap();
    assert_eq!(range.start.get(), 9);
    store.close().unwrap();
}

/// If offsets cannot be written, the store must try again by itself, even without a new change.
#[test]
fn offsets_are_stored_when_there_is_space_again() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.flush_consumer_offset_interval_ms = 1;
    let store = scene.open().unwrap();
    fill(&store, 3, 100);
    wait_for_queues(&store);
    scene.disk.fail(Call::Create, "config", Hits::From(1), libc::ENOSPC);
    store.commit_offset("group", "t", 0, QueueOffset::new(2)).unwrap();
    eventually("an attempt", || {
        scene.disk.count(Call::Create, "consumerOffset") > 0
            || scene.disk.count(Call::Create, "topics") > 0
    });
    scene.disk.clear_faults();
    let stored = || ConsumerOffsets::read(scene.path()).unwrap().get("group", "t", 0);
    eventually("the offset is stored", || stored() == Some(QueueOffset::new(2)));
    store.close().unwrap();
}

/// A call that a signal interrupts is made again. If every call is interrupted, the store must
/// return an error at some time.
#[test]
fn a_write_that_is_interrupted_for_ever_is_an_error() {
    for (hits, fails) in [(Hits::Twice(1), false), (Hits::From(1), true)] {
        let scene = Scene::new(FlushMode::Sync);
        let store = scene.open().unwrap();
        scene.disk.fail(Call::WriteAt, "commitlog", hits, libc::EINTR);
        let outcome = store.append(&Message::new("t", b"body"));
        assert_eq!(outcome.is_err(), fails, "{outcome:?}");
        assert_eq!(store.close().is_err(), fails);
    }
}

#[test]
fn the_error_of_a_message_stays_until_its_copy_is_stored() {
    for order in [ConsumeOrder::Concurrent, ConsumeOrder::Orderly] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        store.append(&Message::new("t", b"body")).unwrap();
        let mut options = ConsumerOptions::of_topic("t");
        options.start_from = StartFrom::First;
        options.order = order;
        options.max_reconsume_times = 0;
        let consumer = store.consumer("g", options).unwrap();
        let delivery = consumer.poll(1, PATIENCE).unwrap().remove(0);
        delivery.note_error("no pears");
        for call in [Call::Create, Call::Allocate, Call::WriteZeros] {
            scene.disk.fail(call, "commitlog", Hits::From(1), libc::ENOSPC);
        }
        while store.append(&Message::new("filler", b"x")).is_ok() {}
        assert_eq!(consumer.retry_later(&delivery).unwrap_err().status(), Status::DiskFull);
        scene.disk.clear_faults();
        assert!(consumer.retry_later(&delivery).unwrap());
        let letter = store.scan_records(store.min_offset()).unwrap().last().unwrap().unwrap();
        assert_eq!(letter.topic(), "%DLQ%g");
        assert_eq!(letter.property(PROPERTY_ERROR).as_deref(), Some("no pears"));
    }
}
