//! A store on a full disk.

use std::os::unix::fs::MetadataExt;

use super::scene::{Scene, bodies, fill};
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::test_hooks::{SEGMENT, assert_unchanged, eventually, snapshot};
use crate::{FlushMode, Message, Status};

/// F14. RocketMQ's files are sparse, and it does not reserve space. So writing to a mapping on a
/// full disk causes a memory fault. cairnlog reserves space first, and returns an error if there is
/// none.
#[test]
fn without_space_nothing_is_stored_and_later_appends_work() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let before = snapshot(scene.path());
    scene.disk.fail(Call::Allocate, "commitlog", Hits::From(1), libc::ENOSPC);
    for _ in 0..3 {
        let error = log.append(&Message::new("t", b"body")).unwrap_err();
        assert_eq!(error.status(), Status::DiskFull);
        assert_eq!(error.os_code(), Some(libc::ENOSPC));
        assert_eq!(error.appended(), None);
        assert_eq!(log.max_offset().get(), 0);
        assert_eq!(log.next_queue_offset("t", 0).get(), 0);
    }
    assert_unchanged(&before, &snapshot(scene.path()));
    scene.disk.clear_faults();
    let placed = log.append(&Message::new("t", b"body")).unwrap();
    assert_eq!(placed.queue_offset.get(), 0);
    log.close().unwrap();
    assert_eq!(bodies(&scene.open().unwrap()), [b"body"]);
}

/// F14 inside a file: appends use the reserved space to its end and write nothing after it.
#[test]
fn no_append_goes_beyond_reserved_space() {
    for pool in [false, true] {
        let mut scene = Scene::new(FlushMode::Async);
        scene.options.segment_size_bytes = 4 << 20;
        scene.options.reserve_ahead_bytes = 1 << 20;
        scene.options.transient_store_pool_enable = pool;
        let log = scene.open().unwrap();
        scene.disk.fail(Call::Allocate, "commitlog", Hits::From(2), libc::ENOSPC);
        let body = vec![1; 10_000];
        let mut stored = 0;
        let error = loop {
            match log.append(&Message::new("t", &body)) {
                Ok(_) => stored += 1,
                Err(error) => break error,
            }
            assert!(log.max_offset().get() <= 1 << 20, "beyond what was reserved");
        };
        assert_eq!(error.status(), Status::DiskFull);
        assert!(stored > 50, "reserved space is used: {stored}");
        assert_eq!(log.next_queue_offset("t", 0).get(), stored);
        // A smaller message may still fit.
        log.append(&Message::new("t", b"small")).unwrap();
        log.flush().unwrap();
        assert_eq!(bodies(&log).len() as u64, stored + 1);
        scene.disk.clear_faults();
        let placed = log.append(&Message::new("t", &body)).unwrap();
        assert_eq!(placed.queue_offset.get(), stored + 1);
        log.close().unwrap();
        let log = scene.open().unwrap();
        assert_eq!(bodies(&log).len() as u64, stored + 2);
        assert_eq!(log.recovery_report().damage, None);
    }
}

/// A store through the mapping needs space for its whole folio. Another program can take that at
/// any moment, however empty the disk is.
#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: folios")]
fn no_record_is_mapped_into_a_folio_that_is_reserved_in_part() {
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let mut scene = Scene::new(mode);
        scene.options.segment_size_bytes = 32 << 20;
        scene.options.reserve_ahead_bytes = 7 << 19;
        let log = scene.open().unwrap();
        scene.disk.fail(Call::Allocate, "commitlog", Hits::From(2), libc::ENOSPC);
        // Such records are too large for a buffer. The second one would end in the second folio.
        let large = vec![1; 1_500_000];
        log.append(&Message::new("t", &large)).unwrap();
        let error = log.append(&Message::new("t", &large)).unwrap_err();
        assert_eq!(error.status(), Status::DiskFull, "{mode:?}");
        log.append(&Message::new("t", &large[..700_000])).unwrap();
        let writes = scene.disk.count(Call::WriteAt, "commitlog");
        fill(&log, 12, 100_000);
        assert_eq!(scene.disk.count(Call::WriteAt, "commitlog") - writes, 12, "{mode:?}");
        scene.disk.clear_faults();
        log.append(&Message::new("t", &large)).unwrap();
        log.close().unwrap();
    }
}

/// The store reserves space ahead. If this fails while an append begins to wait for space, the
/// append must get the error of the full disk. It must not wait until its timeout.
#[test]
fn who_begins_to_wait_while_a_step_ahead_fails_is_told_why() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 4 << 20;
    scene.options.reserve_ahead_bytes = 1 << 20;
    let log = scene.open().unwrap();
    log.append(&Message::new("t", b"first")).unwrap();
    let gate = scene.disk.hold(Call::Allocate, "commitlog", Hits::First);
    scene.disk.fail(Call::Allocate, "commitlog", Hits::From(1), libc::ENOSPC);
    let (sender, waits) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        let appender = scope.spawn(|| {
            let body = vec![1; 10_000];
            loop {
                sender.send(()).unwrap();
                if let Err(error) = log.append(&Message::new("t", &body)) {
                    return error;
                }
            }
        });
        gate.wait_for_call();
        while waits.recv_timeout(std::time::Duration::from_millis(200)).is_ok() {}
        gate.open();
        assert_eq!(appender.join().unwrap().status(), Status::DiskFull);
    });
    scene.disk.clear_faults();
    log.append(&Message::new("t", b"last")).unwrap();
    log.close().unwrap();
}

/// An append that starts to wait after space was freed must not fail because of an earlier
/// attempt to create the next file.
#[test]
fn who_begins_to_wait_after_space_was_freed_gets_it() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let gate = scene.disk.hold(Call::Create, &format!("commitlog/{SEGMENT:020}"), Hits::First);
    scene.disk.fail(Call::Create, &format!("commitlog/{SEGMENT:020}"), Hits::First, libc::ENOSPC);
    fill(&log, 10, 1000);
    gate.wait_for_call();
    std::thread::scope(|scope| {
        let appender = scope.spawn(|| fill(&log, 100, 1000));
        let mut reached = None;
        while reached.replace(log.max_offset()) != Some(log.max_offset()) {
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        gate.open();
        appender.join().unwrap();
    });
    log.close().unwrap();
}

/// The reserved part grows with the file. When an eighth of the file is used, four times the option
/// is reserved. This happens before the store creates the next file, which may take long.
#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: fallocate")]
fn the_reserve_grows_before_the_next_file_is_created() {
    const SEGMENT: u64 = 32 << 20;
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = SEGMENT;
    scene.options.reserve_ahead_bytes = 1 << 20;
    let log = scene.open().unwrap();
    let body = vec![1; 500_000];
    log.append(&Message::new("t", &body)).unwrap();
    let reserved = || std::fs::metadata(scene.file(0)).unwrap().blocks() * 512;
    assert!(reserved() <= 2 << 20, "a small store is small");
    let gate = scene.disk.hold(Call::Create, "commitlog", Hits::First);
    while log.max_offset().get() < SEGMENT / 8 + 1_000_000 {
        log.append(&Message::new("t", &body)).unwrap();
    }
    gate.wait_for_call();
    assert!(reserved() >= SEGMENT / 8 + (4 << 20), "{} of {SEGMENT}", reserved());
    let calls = scene.disk.count(Call::Allocate, "commitlog");
    assert!(calls < 12, "reserved in {calls} steps");
    gate.open();
    log.close().unwrap();
}

/// On a nearly full disk there may be space for one record, although there is none to reserve
/// ahead.
#[test]
fn the_last_space_is_used_record_by_record() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 4 << 20;
    scene.options.reserve_ahead_bytes = 1 << 20;
    let log = scene.open().unwrap();
    let body = vec![1; 600_000];
    log.append(&Message::new("t", &body)).unwrap();
    // The first call reserves space ahead and fails. The second reserves space for the record and
    // succeeds.
    scene.disk.fail(Call::Allocate, "commitlog", Hits::First, libc::ENOSPC);
    log.append(&Message::new("t", &body)).unwrap();
    assert_eq!(log.max_offset().get() / 600_000, 2);
    log.close().unwrap();
}

/// With less free space than the store reserves ahead, it reserves what each message needs, also in
/// the next log file. A quota may allow less than the free space.
#[test]
fn a_small_disk_takes_messages() {
    for quota in [false, true] {
        let scene = Scene::new(FlushMode::Async);
        if quota {
            // The first attempt in each new file is the one ahead.
            scene.disk.fail(Call::Allocate, "commitlog", Hits::First, libc::EDQUOT);
        } else {
            scene.disk.fill_to("commitlog", 99);
        }
        let log = scene.open().unwrap();
        log.append(&Message::new("t", b"first")).unwrap();
        let reserved = || std::fs::metadata(scene.file(0)).unwrap().blocks() * 512;
        assert!(quota || reserved() < 16 << 10, "{}", reserved());
        fill(&log, 8, 20_000);
        assert!(log.max_offset().get() > 2 * SEGMENT);
        scene.disk.fail(Call::Allocate, "commitlog", Hits::From(1), libc::ENOSPC);
        let refused = (0..9).find_map(|_| log.append(&Message::new("t", &[0; 20_000])).err());
        assert_eq!(refused.unwrap().status(), Status::DiskFull);
        scene.disk.clear_faults();
        log.close().unwrap();
        let stored = log.next_queue_offset("t", 0).get();
        assert_eq!(bodies(&scene.open().unwrap()).len() as u64, stored);
    }
}

/// Some file systems have no sparse files, so a log file takes its whole size at once.
#[test]
fn a_new_store_can_have_smaller_files() {
    let scene = Scene::new(FlushMode::Async);
    scene.disk.fail(Call::Create, "commitlog", Hits::From(1), libc::ENOSPC);
    let error = scene.open().unwrap().append(&Message::new("t", b"body")).unwrap_err();
    assert_eq!(error.status(), Status::DiskFull);
    assert!(error.to_string().contains("segment_size_bytes"), "{error}");
}

/// F14, F9. If the next file cannot be created, the append changes nothing and writes no blank into
/// the current file. Each of the calls on the way fails once.
#[test]
fn a_next_file_that_cannot_be_made_changes_nothing() {
    for call in [Call::Create, Call::SyncAll, Call::SyncDirectory, Call::Map, Call::Allocate] {
        let scene = Scene::new(FlushMode::Async);
        let log = scene.open().unwrap();
        // This is so little that the store does not create the next file yet.
        log.append(&Message::new("t", b"first")).unwrap();
        scene.disk.fail(call, "commitlog", Hits::From(1), libc::ENOSPC);
        let body = vec![1; 25_000];
        log.append(&Message::new("t", &body)).unwrap();
        let second = log.append(&Message::new("t", &body)).unwrap();
        let rest = second.end_offset().get()..SEGMENT;
        for _ in 0..2 {
            let error = log.append(&Message::new("t", &body)).unwrap_err();
            assert_eq!(error.status(), Status::DiskFull, "{call:?}: {error}");
            assert_eq!(log.max_offset(), second.end_offset());
            assert!(
                scene.bytes(rest.clone()).iter().all(|&byte| byte == 0),
                "{call:?}: a blank was written"
            );
            // The thread that creates files may be trying again at this moment.
            eventually("the useless file is removed", || !scene.file(SEGMENT).exists());
        }
        // A record that fits into the current file needs no next file.
        log.append(&Message::new("t", b"small")).unwrap();
        scene.disk.clear_faults();
        let third = log.append(&Message::new("t", &body)).unwrap();
        assert_eq!(third.physical_offset.get(), SEGMENT);
        assert_eq!(third.queue_offset.get(), 4);
        log.close().unwrap();
        let log = scene.open().unwrap();
        assert_eq!(bodies(&log).len(), 5);
        fill(&log, 4, 25_000);
        log.close().unwrap();
    }
}

#[test]
fn the_next_log_file_goes_to_the_disk_that_has_room() {
    let mut scene = Scene::new(FlushMode::Async);
    let disks = ["log1", "log2"].map(|name| scene.path().join(name));
    scene.options.commit_log_paths = disks.to_vec();
    let log = scene.open().unwrap();
    fill(&log, 1, 100);
    scene.disk.fail(Call::Allocate, "log2", Hits::From(1), libc::ENOSPC);
    fill(&log, 200, 1000);
    log.close().unwrap();
    let count = |disk: &std::path::Path| std::fs::read_dir(disk).unwrap().count();
    assert_eq!((count(&disks[0]), count(&disks[1])), (4, 0));
    scene.disk.clear_faults();
    let log = scene.open().unwrap();
    assert_eq!(bodies(&log).len(), 201);
    fill(&log, 200, 1000);
    log.close().unwrap();
    assert!(count(&disks[1]) > 0);
    // If all disks are full, the append returns the error of the first one.
    let log = scene.open().unwrap();
    scene.disk.fail(Call::Allocate, "log", Hits::From(1), libc::ENOSPC);
    let refused = (0..200).find_map(|_| log.append(&Message::new("t", &[0; 1000])).err());
    assert_eq!(refused.unwrap().status(), Status::DiskFull);
}

/// The first pages of a file would still fit, but the file could not be filled.
#[test]
fn a_disk_without_room_for_a_whole_file_is_passed_over() {
    for (used_percent, expected) in [([0, 90], [4, 0]), ([95, 90], [0, 4]), ([50, 0], [2, 2])] {
        let mut scene = Scene::new(FlushMode::Async);
        let names = ["log1", "log2"];
        let disks = names.map(|name| scene.path().join(name));
        scene.options.commit_log_paths = disks.to_vec();
        for (name, percent) in names.into_iter().zip(used_percent) {
            scene.disk.fill_to(name, percent);
        }
        let log = scene.open().unwrap();
        fill(&log, 200, 1000);
        log.close().unwrap();
        assert_eq!(disks.map(|disk| std::fs::read_dir(disk).unwrap().count()), expected);
    }
}
