//! An id names one job for ever, also after the end of the log has moved back.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use super::scene::{OpenShared, SEGMENT, Scene};
use crate::backup::copy;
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
    copy::directories(&OsDisk, &path("data"), &path("copy"), &[""]).unwrap();
    let lost = next_id(&path("data"), &options);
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

/// The rollback of a snapshot leaves nothing by which a store could notice it.
#[test]
fn a_rollback_of_the_files_gives_new_ids() {
    let scene = Scene::new(FlushMode::Async);
    let next_id = || append(&scene.open().unwrap(), job());
    let kept = next_id();
    let files = [scene.file(0), scene.path().join("checkpoint")];
    let snapshot = files.map(|path| (std::fs::read(&path).unwrap(), path));
    let lost = next_id();
    snapshot.iter().for_each(|(bytes, path)| std::fs::write(path, bytes).unwrap());
    std::fs::remove_dir_all(scene.path().join("consumequeue")).unwrap();
    let new = next_id();
    assert_eq!(new[16..], lost[16..]);
    assert_ne!(new, lost);
    let store = scene.open().unwrap();
    let is_found = |id: &str| store.find_by_message_id("orders", id).unwrap().is_some();
    assert_eq!([&kept, &lost, &new].map(|id| is_found(id)), [true, false, true]);
}

#[test]
fn the_checkpoint_has_the_host_of_the_last_opening() {
    let scene = Scene::new(FlushMode::Async);
    let hosts = [(); 2].map(|()| {
        let host = scene.open().unwrap().store_host();
        assert_eq!(host, (scene.notes().host.unwrap().address, 10911).into());
        assert!(host.ip().is_loopback());
        host
    });
    assert_ne!(hosts[0], hosts[1]);
}

#[test]
fn a_named_host_is_never_changed() {
    for host in ["10.0.0.1:10911", "127.0.0.1:10911"] {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let mut options = job_queue();
        options.store_host = host.parse().unwrap();
        let before = next_id(&path("data"), &options);
        backup(path("data"), path("backup"), &options).unwrap();
        assert_eq!(next_id(&path("backup"), &job_queue())[..16], before[..16]);
    }
}

#[test]
fn a_failover_gives_all_processes_a_new_host() {
    let scene = Scene::new(FlushMode::Async);
    let [leader, first, second] = [(); 3].map(|()| scene.open_shared());
    let host_of = |store: &Store| store.append(&job()).unwrap().store_host;
    let old = host_of(&leader);
    assert_eq!([host_of(&first), host_of(&second)], [old; 2]);
    leader.close().unwrap();
    let new = host_of(&first);
    assert_ne!(new, old);
    assert_eq!(host_of(&second), new);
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
