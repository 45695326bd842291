//! When the index is written, and what that costs.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::test_hooks::{SEGMENT, eventually};

#[test]
fn each_way_of_appending_feeds_it_without_a_sync() {
    let scenes = [FlushMode::Async, FlushMode::Sync].map(Scene::new);
    for scene in scenes.into_iter().chain([Scene::with_pool(FlushMode::Async, 8)]) {
        let log = scene.open().unwrap();
        fill(&log, 300, &[30, 200]);
        log.flush().unwrap();
        eventually("the thread has written the entries", || is_complete(&scene));
        fill(&log, 100, &[50]);
        log.close().unwrap();
        assert_complete(&reader_of(&scene), 3);
        for call in [Call::SyncData, Call::SyncAll, Call::SyncDirectory] {
            assert_eq!(scene.disk.count(call, "blockindex"), 0);
        }
        for path in [scene.path().join("blockindex"), index_file(&scene, 0)] {
            assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o007, 0);
        }
    }
}

#[test]
fn short_visits_create_no_file_until_they_have_filled_a_block() {
    let scene = scene_with_files_of(1024 * KIB);
    fill(&scene.open().unwrap(), 5, &[]);
    assert!(!scene.path().join("blockindex").exists());
    for _ in 0..20 {
        fill(&scene.open().unwrap(), 5, &[]);
    }
    assert!(is_complete(&scene));
}

#[test]
fn the_next_writer_adds_what_a_kill_has_lost() {
    let scene = scene_with_files_of(1024 * KIB);
    let log = scene.open().unwrap();
    fill(&log, 200, &[50]);
    log.complete_block_index().unwrap();
    scene.disk.fail(Call::WriteAt, "blockindex", Hits::From(1), libc::EIO);
    fill(&log, 200, &[50]);
    let killed = scene.copy();
    assert!(!is_complete(&killed));
    fill(&killed.open().unwrap(), 100, &[50]);
    assert_complete(&reader_of(&killed), 3);
}

#[test]
fn no_failure_reaches_the_program() {
    let calls = [Call::CreateDirectory, Call::Create, Call::Open, Call::WriteAt, Call::ReadAt];
    for (call, errno) in calls.into_iter().zip([libc::ENOSPC, libc::EIO].into_iter().cycle()) {
        let scene = Scene::new(FlushMode::Async);
        scene.disk.fail(call, "blockindex", Hits::From(1), errno);
        let log = scene.open().unwrap();
        fill(&log, 300, &[30, 200]);
        assert_eq!(check(&log, &alarms()).0, 2);
        assert!(scene.disk.made().iter().any(|made| made.failed), "{call:?}");
        log.flush().unwrap();
        assert!(log.failure().is_none());
        scene.disk.clear_faults();
        eventually("the thread has tried again", || is_complete(&scene));
        scene.disk.fail(call, "blockindex", Hits::From(1), errno);
        fill(&log, 100, &[]);
        log.close().unwrap();
    }
}

#[test]
fn it_leaves_a_nearly_full_disk_to_the_log() {
    let scene = Scene::new(FlushMode::Async);
    scene.disk.fill_to("", 88);
    let log = scene.open().unwrap();
    fill(&log, 300, &[30]);
    assert_eq!(check(&log, &alarms()).0, 1);
    assert!(!scene.path().join("blockindex").exists());
    scene.disk.fill_to("", 50);
    eventually("it has used the room", || is_complete(&scene));
}

#[test]
fn its_files_go_with_those_of_the_log() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let appended = fill(&log, 300, &[30, 200]);
    log.complete_block_index().unwrap();
    assert!(index_file(&scene, 0).exists());
    assert_eq!(log.remove_before(appended[150].physical_offset).unwrap().files, 2);
    let exists = |number| index_file(&scene, number * SEGMENT).exists();
    assert_eq!([0, 1, 2].map(exists), [false, false, true]);
    assert_complete(&log, 1);
}

#[test]
fn its_files_can_be_deleted_while_the_log_is_open() {
    let scene = scene_with_files_of(1024 * KIB);
    let log = scene.open().unwrap();
    fill(&log, 200, &[30]);
    log.complete_block_index().unwrap();
    assert_complete(&log, 1);
    fs::remove_file(index_file(&scene, 0)).unwrap();
    fill(&log, 200, &[30]);
    eventually("the file is back", || is_complete(&scene));
    assert_complete(&log, 2);
}
