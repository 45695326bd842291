//! Append and flush in a store with async flush.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::scene::{Scene, bodies, fill};
use crate::append::Caller;
use crate::test_hooks::fault_disk::{Call, Hits, Made};
use crate::test_hooks::{PATIENCE, eventually};
use crate::{FlushMode, Log, Message, Status};

fn with_large_files() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 16 << 20;
    scene.options.append_record_crc = true;
    scene.options.page_cache_busy_timeout_ms = u64::from(u32::MAX);
    scene
}

fn flush_each(log: &Log, count: usize) {
    for _ in 0..count {
        fill(log, 1, 100);
        log.flush().unwrap();
    }
}

fn calls_of_log(scene: &Scene, call: Call) -> Vec<Made> {
    let is_of_log = |made: &Made| made.call == call && made.path == scene.file(0);
    scene.disk.made().into_iter().filter(is_of_log).collect()
}

#[test]
fn only_a_blocking_call_without_a_timeout_syncs_on_its_own_thread() {
    let scene = with_large_files();
    let log = scene.open().unwrap();
    let syncs_here = |wait: &dyn Fn() -> crate::Result<()>| {
        scene.disk.forget_calls();
        fill(&log, 1, 100);
        wait().unwrap();
        calls_of_log(&scene, Call::SyncData)[0].by == thread::current().id()
    };
    // A caller syncs only after a sync that was fast.
    eventually("flush syncs", || syncs_here(&|| log.flush()));
    let wait_durable = |timeout| log.wait_durable(log.max_offset(), timeout);
    eventually("wait_durable syncs", || syncs_here(&|| wait_durable(Duration::MAX)));
    let begin_wait_durable =
        || log.appender.begin_wait_durable(log.max_offset(), Caller::WaitsLater);
    for _ in 0..20 {
        assert!(!syncs_here(&|| wait_durable(PATIENCE)));
        assert!(!syncs_here(&|| log.begin_flush()?.wait()));
        assert!(!syncs_here(&|| begin_wait_durable()?.wait()));
    }
}

#[test]
fn disks_that_hang_stop_no_other_store() {
    let scenes = [FlushMode::Async, FlushMode::Sync, FlushMode::Async].map(Scene::new);
    let logs = scenes.each_ref().map(|scene| scene.open().unwrap());
    logs.iter().for_each(|log| flush_each(log, 1));
    let gates = scenes.each_ref().map(|it| it.disk.hold(Call::SyncData, "commitlog", Hits::First));
    let message = Message::new("t", b"x");
    let begin = |log: &Log| (log.append_async(&message).unwrap(), log.begin_flush().unwrap());
    let pending = logs.each_ref().map(begin);
    gates.iter().for_each(|gate| gate.wait_for_call());
    let scene = Scene::new(FlushMode::Async);
    let other = scene.open().unwrap();
    fill(&other, 1, 100);
    other.wait_durable(other.max_offset(), PATIENCE).unwrap();
    other.close().unwrap();
    gates.iter().for_each(|gate| gate.open());
    pending.into_iter().for_each(|(_, flush)| flush.wait().unwrap());
}

#[test]
fn a_flush_waits_for_the_timed_sync_and_gets_its_failure() {
    let mut scene = with_large_files();
    scene.options.flush_interval_ms = 1;
    scene.options.flush_least_pages = 0;
    let log = scene.open().unwrap();
    flush_each(&log, 10);
    scene.disk.forget_calls();
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    scene.disk.fail(Call::SyncData, "commitlog", Hits::First, libc::EIO);
    fill(&log, 1, 100);
    gate.wait_for_call();
    thread::scope(|scope| {
        let flush = scope.spawn(|| log.flush());
        // A sync beside the timed one would succeed in this time.
        thread::sleep(Duration::from_millis(50));
        gate.open();
        assert!(flush.join().unwrap().is_err());
    });
    assert_eq!(calls_of_log(&scene, Call::SyncData).len(), 1);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: large folios")]
fn single_flushes_are_written_through_and_imports_are_mapped() {
    let scene = with_large_files();
    let log = scene.open().unwrap();
    for _ in 0..3 {
        scene.disk.forget_calls();
        fill(&log, 1000, 3000);
        log.flush().unwrap();
        assert!(calls_of_log(&scene, Call::WriteAt).len() < 350, "at most the first MiB");
        scene.disk.forget_calls();
        flush_each(&log, 20);
        assert_eq!(calls_of_log(&scene, Call::WriteAt).len(), 20);
    }
    fill(&log, 1, 100);
    assert_eq!(bodies(&scene.copy().open().unwrap()).len(), 3 * 1020 + 1, "a kill takes nothing");
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: large folios")]
fn only_frequent_flushes_write_zeros_and_one_sync_covers_them() {
    let scene = with_large_files();
    let log = scene.open().unwrap();
    flush_each(&log, 4);
    assert!(calls_of_log(&scene, Call::WriteZeros).is_empty());
    flush_each(&log, 20);
    let zeros = calls_of_log(&scene, Call::WriteZeros);
    assert_eq!(zeros.len(), 1);
    let syncs = calls_of_log(&scene, Call::SyncData);
    assert_eq!(syncs.iter().filter(|sync| sync.bytes.end >= zeros[0].bytes.end).count(), 1);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: large folios")]
fn an_append_to_the_mapping_waits_for_the_zeros() {
    let scene = with_large_files();
    let log = scene.open().unwrap();
    flush_each(&log, 4);
    let gate = scene.disk.hold(Call::WriteZeros, "commitlog", Hits::First);
    fill(&log, 1, 100);
    let flush = log.begin_flush().unwrap();
    gate.wait_for_call();
    let large = vec![7; 2 << 20];
    thread::scope(|scope| {
        scope.spawn(|| log.append(&Message::new("t", &large)).unwrap());
        // An append that does not wait would end in this time.
        thread::sleep(Duration::from_millis(100));
        gate.open();
    });
    flush.wait().unwrap();
    assert!(bodies(&log)[5] == large);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: large folios")]
fn a_failed_write_is_not_acknowledged_and_fences_the_store() {
    let scene = with_large_files();
    let log = scene.open().unwrap();
    flush_each(&log, 2);
    scene.disk.write_short("commitlog", 50);
    scene.disk.fail(Call::WriteAt, "commitlog", Hits::Own(2), libc::EIO);
    let append = || log.append(&Message::new("t", b"torn")).unwrap_err();
    let error = append();
    assert_eq!((error.status(), error.appended()), (Status::Io, None));
    assert_eq!(append().status(), Status::Fenced);
    assert_eq!(bodies(&log).len(), 2);
    assert!(log.close().is_err());
    scene.disk.clear_faults();
    assert_eq!(bodies(&scene.open().unwrap()).len(), 2);
}

#[test]
fn records_of_every_size_stay_whole_beside_a_thread_that_flushes() {
    let mut scene = with_large_files();
    scene.options.segment_size_bytes = 4 << 20;
    let log = scene.open().unwrap();
    let sizes = [(300, 100), (3, 70_000), (40, 5000), (1, 1_200_000)].repeat(5);
    let sizes = sizes.into_iter().flat_map(|(count, size)| std::iter::repeat_n(size, count));
    let expected: Vec<_> = sizes.enumerate().map(|(at, size)| vec![at as u8 | 1; size]).collect();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                log.flush().unwrap();
            }
        });
        let append = |body: &Vec<u8>| log.append(&Message::new("t", body)).map(drop);
        let appended = expected.iter().try_for_each(append);
        is_over.store(true, Ordering::Relaxed);
        appended.unwrap();
    });
    log.close().unwrap();
    assert!(bodies(&scene.open().unwrap()) == expected);
}
