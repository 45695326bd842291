//! A durable scan syncs the files itself if no writer lives. A tail asks a living one.

use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use crate::bindings::{self, ReadInto, Source, Step};
use crate::checkpoint::UNTRUSTED_CACHE;
use crate::read::WatchedLog;
use crate::test_hooks::eventually;
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::tests::scene::{Scene, fill};
use crate::{FlushMode, Log, PhysicalOffset, ReadableLog, Result, ScanOptions, Status};

/// A writer with two messages that are durable, and four in two files that are not.
fn half_synced() -> (Scene, Log, Vec<PhysicalOffset>) {
    let mut scene = Scene::new(FlushMode::Async);
    scene.boot_id = crate::sys::boot_id().unwrap_or(0);
    let log = scene.open().unwrap();
    let mut placed = fill(&log, 2, 100);
    log.flush().unwrap();
    placed.extend(fill(&log, 4, 20_000));
    (scene, log, placed)
}

fn reader_of(scene: &Scene) -> ReadableLog {
    let disk = Arc::new(scene.disk.clone()) as _;
    let follower = WatchedLog::open(&disk, scene.path(), &scene.options).unwrap();
    ReadableLog::of_watched(&follower, scene.options.crc_check_on_read())
}

fn durable(log: &ReadableLog) -> Result<Vec<PhysicalOffset>> {
    let scan = log.scan_with(&ScanOptions::new().durable(true))?;
    scan.map(|message| Ok(message?.physical_offset())).collect()
}

fn syncs(scene: &Scene) -> usize {
    scene.disk.count(Call::SyncData, "commitlog")
}

#[test]
fn it_returns_the_last_messages_of_a_killed_writer_after_one_sync_of_each_file() {
    let (scene, _log, placed) = half_synced();
    let killed = scene.copy();
    let reader = reader_of(&killed);
    assert_eq!(reader.scan_with(&ScanOptions::new()).unwrap().count(), 6);
    assert_eq!(syncs(&killed), 0);
    for _ in 0..2 {
        assert_eq!(durable(&reader).unwrap(), placed);
        assert_eq!(syncs(&killed), 2);
    }
}

#[test]
fn neither_a_step_nor_a_task_makes_that_sync() {
    let (scene, _log, placed) = half_synced();
    let killed = scene.copy();
    let gate = killed.disk.hold(Call::SyncData, "commitlog", Hits::First);
    let options = ScanOptions::new().durable(true).from_offset(placed[2]);
    let mut scan = reader_of(&killed).scan_with(&options).unwrap();
    let sink = ReadInto::Views { views: &mut Vec::new(), max: 1 };
    let step = scan.step(&mut bindings::Call::new(Duration::ZERO), 1, sink).unwrap();
    let Step::Wait(wait) = step else { panic!("{step:?}") };
    let mut wait = Box::pin(wait);
    let mut is_over = || wait.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
    assert!(!is_over());
    gate.wait_for_call();
    gate.open();
    eventually("the sync has ended", is_over);
    assert_eq!((scan.count(), syncs(&killed)), (4, 2));
}

#[test]
fn it_ends_before_a_record_that_is_not_intact() {
    let (scene, _log, placed) = half_synced();
    let killed = scene.copy();
    killed.overwrite(placed[3].get() + 1000, &[0; 8]);
    assert_eq!(durable(&reader_of(&killed)).unwrap(), placed[..3]);
}

#[test]
fn it_fails_if_its_sync_does_and_trusts_no_second_one() {
    let (scene, _log, placed) = half_synced();
    let killed = scene.copy();
    killed.disk.fail(Call::SyncData, "commitlog", Hits::First, libc::EIO);
    let reader = reader_of(&killed);
    for _ in 0..2 {
        assert_eq!(durable(&reader).unwrap_err().status(), Status::Io);
    }
    assert_eq!(syncs(&killed), 1);
    killed.open().unwrap().close().unwrap();
    assert_eq!(durable(&reader).unwrap(), placed);
}

#[test]
fn it_syncs_nothing_after_a_failed_sync_or_in_the_store_of_a_broker() {
    let (scene, log, placed) = half_synced();
    let of_broker = scene.copy();
    std::fs::write(of_broker.path().join("lock"), "lock").unwrap();
    scene.disk.fail(Call::SyncData, "commitlog", Hits::First, libc::EIO);
    log.flush().unwrap_err();
    let killed = scene.copy();
    log.close().unwrap_err();
    assert_eq!(scene.notes().boot_id, UNTRUSTED_CACHE);
    let closed = scene.copy();
    std::fs::remove_file(closed.path().join("metrics")).unwrap();
    for store in [of_broker, killed, closed] {
        assert!(placed[..2].starts_with(&durable(&reader_of(&store)).unwrap()));
        assert_eq!(syncs(&store), 0);
    }
}

#[test]
fn a_scan_that_asks_for_a_sync_fails_with_it() {
    let (scene, log, placed) = half_synced();
    scene.disk.fail(Call::SyncData, "commitlog", Hits::First, libc::EIO);
    let mut scan = log.scan_with(&ScanOptions::new().name("uplink")).unwrap();
    assert_eq!(scan.by_ref().take(2).filter(Result::is_ok).count(), 2);
    for _ in 0..2 {
        assert_eq!(scan.next().unwrap().unwrap_err().status(), Status::Io);
        assert_eq!(scan.offset(), placed[2]);
    }
}
