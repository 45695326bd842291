//! An id names one job for ever, also after the end of the log has moved back.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use super::scene::{OpenShared, SEGMENT, Scene};
use crate::backup::copy::copy_directories;
use crate::sys::disk::OsDisk;
use crate::{DamagePolicy, FlushMode, JobState, Message, Store, StoreOptions, backup};

const HOUR: Duration = Duration::from_hours(1);
/// The position of the body in a record.
const BODY_AT: u64 = 88;

fn job() -> Message<'static> {
    Message::new("orders", b"20 pears")
}

fn append(store: &Store, message: Message<'_>) -> String {
    store.append(&message).unwrap().offset_message_id()
}

fn job_queue() -> StoreOptions {
    let mut options = StoreOptions::default().with(|it| it.segment_size_bytes = SEGMENT);
    options.set("preset", "jobs").unwrap();
    options
}

fn next_id(path: &Path, options: &StoreOptions) -> String {
    append(&Store::open(path, options).unwrap(), job())
}

/// The scene after a power failure that has lost nothing.
fn rebooted(scene: &Scene) -> Scene {
    let mut next = scene.copy();
    next.boot_id += 1;
    next
}

#[test]
fn each_restore_and_each_copy_gives_new_ids() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let options = job_queue();
    let kept = next_id(&path("data"), &options);
    backup(path("data"), path("backup"), &options).unwrap();
    backup(path("backup"), path("first"), &options).unwrap();
    backup(path("backup"), path("second"), &options).unwrap();
    std::fs::create_dir(path("copy")).unwrap();
    copy_directories(&OsDisk, &path("data"), &path("copy"), &[""]).unwrap();
    let lost = next_id(&path("data"), &options);
    assert_eq!(lost[..16], kept[..16], "a clean restart keeps the host");
    let mut used = BTreeSet::from([lost.clone()]);
    for name in ["first", "second", "copy", "backup"] {
        let store = Store::open(path(name), &options).unwrap();
        let new = append(&store, job().delay(HOUR));
        assert_eq!(new[16..], lost[16..]);
        assert!(used.insert(new), "{name}");
        assert_eq!(store.job_state("billing", &lost).unwrap(), JobState::Unknown);
        assert_eq!(store.cancel("orders", &lost).unwrap(), 0);
        assert!(!store.cancel_job(&lost).unwrap());
        assert!(store.cancel_job(&kept).unwrap());
    }
}

/// `cp -a` over a store keeps its inodes, and sets their times.
#[test]
fn a_copy_over_the_files_gives_new_ids() {
    let directory = tempfile::tempdir().unwrap();
    let before = next_id(directory.path(), &job_queue());
    File::open(directory.path().join("checkpoint")).unwrap().set_modified(UNIX_EPOCH).unwrap();
    assert_ne!(next_id(directory.path(), &job_queue())[..16], before[..16]);
}

#[test]
fn a_named_host_is_never_changed() {
    for host in ["10.0.0.1:10911", "127.0.0.1:10911"] {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let mut options = job_queue();
        options.set("store_host", host).unwrap();
        let before = next_id(&path("data"), &options);
        backup(path("data"), path("backup"), &options).unwrap();
        assert_eq!(next_id(&path("backup"), &job_queue())[..16], before[..16]);
    }
}

#[test]
fn all_processes_of_a_shared_store_have_its_new_host() {
    let scene = Scene::new(FlushMode::Async);
    let old = append(&scene.open_shared(), job());
    let copy = scene.copy();
    let leader = copy.open_shared();
    let client = copy.open_shared();
    let new = append(&client, job());
    assert_ne!(new[..16], old[..16]);
    leader.close().unwrap();
    assert_eq!(append(&client, job())[..16], new[..16]);
}

#[test]
fn a_kill_changes_the_host_only_if_appends_were_buffered() {
    for has_pool in [false, true] {
        let mut scene = Scene::with_pool(FlushMode::Async, 2);
        scene.options.transient_store_pool_enable = has_pool;
        let store = scene.open().unwrap();
        let placed = store.append(&job()).unwrap();
        store.flush().unwrap();
        let mut killed = scene.copy();
        killed.options.transient_store_pool_enable = false;
        // The kill has torn the next record.
        killed.overwrite(placed.end_offset().get(), &scene.bytes(0..BODY_AT));
        assert_eq!(killed.open().unwrap().store_host() != placed.store_host, has_pool);
    }
}

#[test]
fn a_repair_gives_new_ids() {
    for is_closed in [false, true] {
        for damaged in 0..2 {
            let mut scene = Scene::new(FlushMode::Async);
            scene.options.damage_policy = DamagePolicy::Truncate;
            let store = scene.open().unwrap();
            let lost = [(); 2].map(|()| store.append(&job()).unwrap())[damaged];
            if is_closed {
                store.close().unwrap();
            }
            let repaired = scene.copy();
            // Without queues, recovery checks the whole log.
            let _ = std::fs::remove_dir_all(repaired.path().join("consumequeue"));
            repaired.overwrite(lost.physical_offset.get() + BODY_AT, b"X");
            repaired.open().unwrap().close().unwrap();
            let new = repaired.open().unwrap().append(&job()).unwrap();
            assert_eq!(new.physical_offset, lost.physical_offset);
            assert_ne!(new.store_host, lost.store_host);
        }
    }
}

#[test]
fn old_ids_still_name_their_jobs() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let keyed = [Message { unique_key: Some("a"), ..job() }, job().unique_until_finished("b")];
    let keyed_ids = keyed.map(|message| append(&store, message));
    let waiting = [job().delay(HOUR), job().delay_level(18)];
    let cancelled = waiting.map(|message| append(&store, message));
    let started = waiting.map(|message| append(&store, message));
    store.flush().unwrap();

    let next = rebooted(&scene).open().unwrap();
    assert_ne!(next.store_host(), store.store_host());
    assert_eq!(keyed.map(|message| append(&next, message)), keyed_ids);
    next.keep_delayed_before(next.max_offset().get()).unwrap();
    for id in cancelled {
        assert_eq!(next.cancel("orders", &id).unwrap(), 1);
    }
    for id in started {
        assert!(next.run_now("billing", &id).unwrap());
        assert_eq!(next.job_state("billing", &id).unwrap(), JobState::Ready);
    }
}
