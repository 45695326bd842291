//! A scan with a name in a reader asks its writer for syncs.

use std::time::{Duration, Instant};

use crate::bindings::{self, ReadInto, Source, Step};
use crate::runtime::metrics::sync_requests::{is_followed, is_sync_requested};
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::test_hooks::{PATIENCE, eventually};
use crate::tests::scene::{Scene, fill};
use crate::{FlushMode, Log, ReadOnlyLog, Scan, ScanOptions, Status};

fn followed() -> (Scene, Log, ReadOnlyLog, Scan) {
    let mut scene = Scene::new(FlushMode::Async);
    scene.boot_id = crate::sys::boot_id().unwrap_or(0);
    let log = scene.open().unwrap();
    let reader = Log::open_reader(scene.path(), &scene.options).unwrap();
    let scan = reader.scan_with(&ScanOptions::new().name("uplink")).unwrap();
    (scene, log, reader, scan)
}

fn first_step(scan: &mut Scan, timeout: Duration) -> Step {
    let sink = ReadInto::Views { views: &mut Vec::new(), max: 1 };
    scan.step(&mut bindings::Call::new(timeout), 1, sink).unwrap()
}

#[test]
fn a_sync_ends_the_request_that_it_covers() {
    let (scene, log, reader, mut scan) = followed();
    assert!(is_followed(scene.path()));
    fill(&log, 1, 100);
    assert!(scan.next_timeout(PATIENCE).unwrap().is_some());
    assert_eq!(log.durable_offset(), log.max_offset());

    fill(&log, 1, 100);
    let unsynced = log.durable_offset().get()..log.max_offset().get();
    assert!(is_sync_requested(scene.path(), 0..unsynced.start));
    assert!(!unsynced.is_empty() && !is_sync_requested(scene.path(), unsynced));
    reader.close();
    assert!(!is_followed(scene.path()));
}

#[test]
fn readers_share_the_pace_of_tails() {
    let (scene, log, _reader, mut scan) = followed();
    let syncs = || scene.disk.count(Call::SyncData, "commitlog") as u128;
    let begin = Instant::now();
    let before = syncs();
    for _ in 0..30 {
        fill(&log, 1, 100);
        assert!(scan.next_timeout(PATIENCE).unwrap().is_some());
    }
    assert!(syncs() - before <= 5 + begin.elapsed().as_millis() / 10);
}

#[test]
fn calls_keep_their_timeouts_while_a_sync_is_overdue() {
    let (scene, log, _reader, mut scan) = followed();
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    fill(&log, 1, 100);
    let begin = Instant::now();
    assert!(scan.next().is_none());
    assert!(begin.elapsed() >= Duration::from_secs(3));
    gate.wait_for_call();
    assert!(matches!(first_step(&mut scan, Duration::ZERO), Step::TimedOut));
    let Step::Wait(wait) = first_step(&mut scan, PATIENCE) else { panic!("it does not wait") };
    assert!(wait.is_optional());

    gate.open();
    wait.block().unwrap();
    assert!(scan.next().is_some());
    fill(&log, 1, 100);
    let step = first_step(&mut scan, PATIENCE);
    assert!(matches!(step, Step::Wait(wait) if !wait.is_optional()));
}

#[test]
fn it_fails_beside_a_fenced_writer_and_continues_with_the_next_one() {
    let (scene, log, _reader, mut scan) = followed();
    scene.disk.fail(Call::SyncData, "commitlog", Hits::First, libc::EIO);
    fill(&log, 1, 100);
    assert_eq!(scan.next_timeout(PATIENCE).unwrap_err().status(), Status::Fenced);
    assert_eq!(scan.next().unwrap().unwrap_err().status(), Status::Fenced);

    assert!(log.close().is_err());
    assert!(scan.next().is_none());
    let _next_writer = scene.open().unwrap();
    eventually("recovery has synced the message", || matches!(scan.next(), Some(Ok(_))));
}
