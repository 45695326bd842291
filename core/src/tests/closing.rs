//! What a clean shutdown guarantees, and what the checkpoint may state.

use std::path::Path;

use cairnlog_log::StoreCheckpoint;

use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, bodies, fill, wait_for_queues};
use crate::{FlushMode, Message, QueueOffset, Status, Store, StoreOptions};

/// F13. RocketMQ's shutdown flushes at most ten files, or only one, and then counts as clean.
#[test]
fn closing_flushes_every_file_however_many() {
    for scene in [
        Scene::new(FlushMode::Async),
        Scene::new(FlushMode::Sync),
        Scene::with_pool(FlushMode::Async, 20),
        Scene::with_pool(FlushMode::Async, 1),
    ] {
        let store = scene.open().unwrap();
        let body = vec![b'x'; 30_000];
        for _ in 0..28 {
            let message = Message::new("t", &body).wait_store_ok(false);
            // In a synchronous store, no append waits for a flush here.
            if scene.options.flush_mode == FlushMode::Sync {
                drop(store.append_async(&message).unwrap());
            } else {
                store.append(&message).unwrap();
            }
        }
        assert_eq!(store.max_offset().get() / SEGMENT, 13);
        if scene.options.flush_mode == FlushMode::Async {
            assert_eq!(scene.disk.count(Call::SyncData, "commitlog"), 0);
        }
        store.close().unwrap();
        assert_eq!(store.durable_offset(), store.max_offset());
        for index in 0..14 {
            let name = format!("{:020}", index * SEGMENT);
            assert!(scene.disk.count(Call::SyncData, &name) > 0, "{name} was not synced");
        }
        assert!(!scene.path().join("abort").exists());
        drop(store);
        let store = scene.open().unwrap();
        assert_eq!(bodies(&store).len(), 28);
        assert!(store.recovery_report().clean_stop);
    }
}

/// Closing removes the file that was created ahead and not used, and syncs its directory. If this
/// fails, closing returns the error.
#[test]
fn an_unused_file_is_removed_durably_at_the_end() {
    for fails in [None, Some(Call::Remove), Some(Call::SyncDirectory)] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        fill(&store, 2, 20_000);
        // A separate thread creates the next file ahead. An append wakes it, at the latest when the
        // file is needed. Reserving its space is the last step.
        let mut appended = 2;
        while scene.disk.count(Call::Allocate, &format!("{SEGMENT:020}")) == 0 {
            fill(&store, 1, 1);
            appended += 1;
            assert!(store.max_offset().get() < SEGMENT, "no file was made ahead");
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        assert!(scene.file(SEGMENT).exists());
        scene.disk.forget_calls();
        if let Some(call) = fails {
            scene.disk.fail(call, "commitlog", Hits::From(1), libc::EIO);
        }
        let closed = store.close();
        assert_eq!(closed.as_ref().err().map(|error| error.status()), fails.map(|_| Status::Io));
        assert_eq!(scene.path().join("abort").exists(), fails.is_some());
        if fails.is_none() {
            assert!(!scene.file(SEGMENT).exists());
            assert_eq!(scene.disk.count(Call::SyncDirectory, "commitlog"), 1);
        }
        scene.disk.clear_faults();
        drop(store);
        assert_eq!(bodies(&scene.open().unwrap()).len(), appended);
    }
}

fn physic_timestamp(scene: &Scene) -> i64 {
    let fields = StoreCheckpoint::read(scene.path()).unwrap();
    fields.unwrap().physic_msg_timestamp_ms
}

/// F15. RocketMQ's checkpoint has times of records that are dispatched but not synced. So recovery
/// after a power failure could begin too late.
#[test]
fn the_checkpoint_is_never_newer_than_what_was_forced() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let first = store.append(&Message::new("t", b"1")).unwrap();
    assert_eq!(physic_timestamp(&scene), 0, "nothing was forced yet");
    store.close().unwrap();
    assert_eq!(physic_timestamp(&scene), first.store_timestamp_ms);

    scene.clock.advance_wall_and_steady(60_000);
    let store = scene.open().unwrap();
    let second = store.append(&Message::new("t", b"2")).unwrap();
    assert!(second.store_timestamp_ms > first.store_timestamp_ms);
    assert_eq!(physic_timestamp(&scene), first.store_timestamp_ms);
    scene.disk.fail(Call::SyncData, "commitlog/", Hits::From(1), libc::EIO);
    assert!(store.close().is_err());
    assert_eq!(physic_timestamp(&scene), first.store_timestamp_ms, "a failed force forces nothing");
    scene.disk.clear_faults();
    drop(store);
    let store = scene.open().unwrap();
    store.close().unwrap();
    assert_eq!(physic_timestamp(&scene), second.store_timestamp_ms);
}

/// F15. Closing syncs the log first. Then it writes the checkpoint, and last it removes the `abort`
/// file.
#[test]
fn the_log_is_forced_before_the_checkpoint_and_that_before_the_abort_file_goes() {
    for (call, path) in [
        (Call::SyncData, "commitlog/"),
        (Call::WriteAt, "checkpoint"),
        (Call::SyncData, "checkpoint"),
        (Call::Remove, "abort"),
        (Call::SyncDirectory, ""),
    ] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        store.append(&Message::new("t", b"1")).unwrap();
        scene.disk.forget_calls();
        scene.disk.fail(call, path, Hits::From(1), libc::EIO);
        assert_eq!(store.close().unwrap_err().os_code(), Some(libc::EIO), "{call:?} {path}");
        if path == "commitlog/" {
            // Without the sync, the checkpoint must not state that the log is durable.
            assert_eq!(physic_timestamp(&scene), 0);
        }
        if path != "abort" && call != Call::SyncDirectory {
            assert_eq!(scene.disk.count(Call::Remove, "abort"), 0);
        }
        scene.disk.clear_faults();
        drop(store);
        assert_eq!(bodies(&scene.open().unwrap()), [b"1"]);
    }
}

/// F16. RocketMQ writes the fields of the checkpoint one by one and without a checksum. A
/// checkpoint that is torn or has only zeros must not keep a store from opening, and its values
/// must not be used.
#[test]
fn a_torn_checkpoint_is_not_believed() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 3, 1000);
    let crash = scene.copy();
    store.close().unwrap();
    let whole = std::fs::read(crash.path().join("checkpoint")).unwrap();
    let notes = 2048;
    let mut wrong_size = whole.clone();
    wrong_size[notes + 9] ^= 0x55;
    for bytes in
        [Vec::new(), vec![0; 4096], whole[..39].to_vec(), whole[..notes + 20].to_vec(), wrong_size]
    {
        let scene = crash.copy();
        std::fs::write(scene.path().join("checkpoint"), bytes).unwrap();
        let store = scene.open().unwrap();
        assert_eq!(bodies(&store).len(), 3);
        store.close().unwrap();
        assert_eq!(std::fs::metadata(scene.path().join("checkpoint")).unwrap().len(), 4096);
    }
}

/// Returns the files below a directory that this process has open or mapped.
fn held(directory: &Path) -> Vec<String> {
    let directory = directory.canonicalize().unwrap().to_str().unwrap().to_owned();
    let descriptors = std::fs::read_dir("/proc/self/fd").unwrap();
    // Other tests may close descriptors meanwhile, so some links cannot be read.
    let links = descriptors.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
    let open: Vec<_> = links.map(|path| path.to_string_lossy().into_owned()).collect();
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    let all = open.into_iter().chain(maps.lines().map(str::to_owned));
    all.filter(|line| line.contains(&directory)).collect()
}

/// A closed store or reader must release its files, even if a program still refers to it.
/// Otherwise the file system could not be unmounted until a garbage collector has run.
#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn a_closed_store_that_is_still_referred_to_holds_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = StoreOptions::default().with(|it| {
        it.segment_size_bytes = SEGMENT;
        it.max_hash_slot_num = 10;
        it.max_index_num = 10;
    });
    for mode in [FlushMode::Async, FlushMode::Sync] {
        options.flush_mode = mode;
        let store = Store::open(directory.path(), &options).unwrap();
        for _ in 0..25 {
            store.append(&Message::new("t", b"m").keys(&["k"])).unwrap();
        }
        let hour = std::time::Duration::from_secs(3600);
        store.append(&Message::new("t", b"m").delay(hour)).unwrap();
        assert!(store.delays(&crate::DelayQuery::default()).unwrap().count > 0);
        wait_for_queues(&store);
        let reader = Store::open_reader(directory.path(), &options).unwrap();
        let found = |found: Vec<_>| assert!(found.len() >= 25);
        found(store.query_key("t", "k", 0, i64::MAX, 99).unwrap());
        found(reader.query_key("t", "k", 0, i64::MAX, 99).unwrap());
        assert!(reader.delays(&crate::DelayQuery::default()).unwrap().count > 0);
        assert!(held(directory.path()).iter().any(|line| line.contains("/index/")));
        store.close().unwrap();
        reader.close();
        assert_eq!(held(directory.path()), [""; 0]);
        drop((store, reader));
    }
}

/// Programs that clean up delete files which nothing has changed for days. A closed store has them
/// again, also if their content did not change since then.
#[test]
fn files_that_somebody_removed_are_written_again() {
    let scene = Scene::new(FlushMode::Async);
    let open = || {
        let store = scene.open().unwrap();
        assert_eq!(store.consumer_offset("g", "t", 0).unwrap(), Some(QueueOffset::new(2)));
        store
    };
    let store = scene.open().unwrap();
    fill(&store, 3, 100);
    store.commit_offset("g", "t", 0, QueueOffset::new(2)).unwrap();
    store.close().unwrap();
    let states = ["config/consumerOffset.json", "config/topics.json"];
    assert!(states.iter().all(|name| scene.path().join(name).exists()));

    let store = open();
    store.persist_offsets().unwrap();
    for name in ["abort", "lock", "checkpoint"] {
        std::fs::remove_file(scene.path().join(name)).unwrap();
    }
    std::fs::remove_dir_all(scene.path().join("config")).unwrap();
    store.close().unwrap();
    for name in states {
        assert!(scene.path().join(name).exists(), "{name}");
    }
    assert!(scene.notes().durable_offset > 0);
    let store = open();
    assert!(store.recovery_report().clean_stop);
    assert_eq!(store.recovery_report().records, 0, "the whole log was read");
    store.close().unwrap();
}
