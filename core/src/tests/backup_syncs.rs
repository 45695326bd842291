//! What a backup syncs, and how much of the key index it reads and builds again.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::fault_disk::{Call, FaultDisk, Hits, Made};
use super::scene::wait_for_queues;
use crate::backup::copy_store;
use crate::backup::deferred_syncs::MAX_UNSYNCED_FILES;
use crate::indexes::consume_queue::MAX_SYNCED_ALONE;
use crate::opening::Environment;
use crate::runtime::error::Result;
use crate::{Message, QueueOffset, Status, Store, StoreOptions};

const SEGMENT_BYTES: u64 = 64 << 10;

/// A store and the directory of its backup.
struct Scene {
    directory: tempfile::TempDir,
    options: StoreOptions,
}

impl Scene {
    fn new() -> Self {
        let options = StoreOptions::default().with(|it| {
            it.segment_size_bytes = SEGMENT_BYTES;
            it.consume_queue_file_size_bytes = 20_000;
        });
        Self { directory: tempfile::tempdir().unwrap(), options }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().canonicalize().unwrap().join(name)
    }

    /// Appends a message to each of so many queues, and a job. Returns the open store.
    fn fill(&self, queues: i32, body_bytes: usize) -> Store {
        let store = Store::open(self.path("store"), &self.options).unwrap();
        let body = vec![b'x'; body_bytes];
        for queue_id in 0..queues {
            store.append(&Message { queue_id, ..Message::new("t", &body).keys(&["key"]) }).unwrap();
        }
        store.append(&Message::new("t", b"job").delay(Duration::from_hours(1))).unwrap();
        store.commit_offset("g", "t", 0, QueueOffset::new(1)).unwrap();
        store.persist_offsets().unwrap();
        wait_for_queues(&store);
        store
    }

    /// Writes the copy through a `disk` that could sync its whole file system.
    fn back_up(&self, disk: &FaultDisk) -> Result<()> {
        self.back_up_in(disk, Environment::of_this_machine())
    }

    fn back_up_in(&self, disk: &FaultDisk, environment: Environment) -> Result<()> {
        disk.identify_files();
        disk.sync_file_systems();
        let environment = Environment { disk: Arc::new(disk.clone()), ..environment };
        let [store, copy] = ["store", "copy"].map(|name| self.path(name));
        copy_store(&store, &copy, &self.options, &environment, &mut |_, _| {}).map(drop)
    }

    /// The number of messages that the copy finds by their key.
    fn keys_in_copy(&self) -> usize {
        let copy = Store::open(self.path("copy"), &self.options).unwrap();
        copy.query_key("t", "key", 0, i64::MAX, 9).unwrap().len()
    }

    /// Fails unless each file and directory of a new copy was synced after its last change.
    fn assert_is_durable(&self, calls: &[Made]) {
        let copy = self.path("copy");
        let unfinished = copy.join("backup-unfinished");
        // The backup writes the first two in place, and nothing depends on the others.
        let is_left_out = |path: &Path| {
            ["backup-of", "lock", "metrics"].iter().any(|name| path == copy.join(name))
        };
        for path in paths_below(&copy).into_iter().filter(|path| !is_left_out(path)) {
            let written = unfinished.join(path.strip_prefix(&copy).unwrap());
            let is_own = |made: &Made| {
                let temporary = ["tmp", "new"].map(|end| written.with_added_extension(end));
                made.path == written || temporary.contains(&made.path)
            };
            let changes = |made: &Made| match made.call {
                Call::WriteAt | Call::WriteZeros => is_own(made),
                Call::Create | Call::CreateDirectory | Call::Rename => {
                    is_own(made) || made.path.parent() == Some(&written)
                }
                _ => false,
            };
            let synced = calls.iter().rposition(|made| is_sync(made) && is_own(made));
            assert!(synced > calls.iter().rposition(changes), "{}", path.display());
        }
    }
}

fn is_sync(made: &Made) -> bool {
    matches!(made.call, Call::SyncAll | Call::SyncData | Call::SyncDirectory)
}

fn paths_below(directory: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten() {
        let path = entry.unwrap().path();
        paths.extend(paths_below(&path));
        paths.push(path);
    }
    paths
}

#[test]
fn a_small_copy_syncs_each_file_once_after_all_writes() {
    for is_closed in [false, true] {
        let scene = Scene::new();
        let store = scene.fill(2, 100);
        if is_closed {
            store.close().unwrap();
        }
        let disk = FaultDisk::default();
        scene.back_up(&disk).unwrap();
        let calls = disk.made();
        scene.assert_is_durable(&calls);
        let first_sync = calls.iter().position(is_sync);
        assert!(first_sync > calls.iter().rposition(|made| made.call == Call::WriteAt));
        if is_closed {
            for part in ["/checkpoint", "/commitlog/", "/consumequeue/t/0/", "/index/"] {
                assert_eq!(disk.count(Call::SyncAll, part), 1, "{part}");
            }
        }
    }
}

/// The next call takes the files before the newest one for whole, also after a power failure.
#[test]
fn a_log_file_is_durable_before_the_next_one_is_begun() {
    let scene = Scene::new();
    let _store = scene.fill(5, 30_000);
    let disk = FaultDisk::default();
    scene.back_up(&disk).unwrap();
    let calls = disk.made();
    scene.assert_is_durable(&calls);
    let first = |call, number: u64| {
        let name = format!("commitlog/{:020}", number * SEGMENT_BYTES);
        calls.iter().position(|made| made.call == call && made.path.ends_with(&name)).unwrap()
    };
    assert!(first(Call::SyncAll, 0) < first(Call::Create, 1));
    assert!(first(Call::SyncAll, 1) < first(Call::Create, 2));
}

#[test]
fn a_failed_sync_leaves_no_copy_and_the_next_call_makes_it_durable() {
    let scene = Scene::new();
    scene.fill(MAX_UNSYNCED_FILES as i32 + 5, 100).close().unwrap();
    let failing = [
        (Call::SyncAll, "consumequeue"),
        (Call::SyncAll, "commitlog"),
        (Call::SyncAll, "checkpoint"),
        (Call::SyncDirectory, "config"),
    ];
    for (call, path_part) in failing {
        let disk = FaultDisk::default();
        disk.fail(call, path_part, Hits::First, libc::EIO);
        let error = scene.back_up(&disk).unwrap_err();
        assert_eq!(error.status(), Status::Io, "{error}");
        assert!(!scene.path("copy/commitlog").exists(), "{path_part}");
    }
    let disk = FaultDisk::default();
    scene.back_up(&disk).unwrap();
    scene.assert_is_durable(&disk.made());
}

#[test]
fn neither_a_copy_nor_an_update_of_many_queues_syncs_the_file_system() {
    let scene = Scene::new();
    for is_update in [false, true] {
        scene.fill(MAX_SYNCED_ALONE as i32 + 1, 1).close().unwrap();
        let disk = FaultDisk::default();
        scene.back_up(&disk).unwrap();
        assert_eq!(disk.count(Call::SyncFileSystem, ""), 0);
        if !is_update {
            scene.assert_is_durable(&disk.made());
        }
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: SEEK_DATA")]
fn a_copy_is_opened_without_reading_the_holes_of_its_index() {
    let scene = Scene::new();
    scene.fill(2, 100).close().unwrap();
    let disk = FaultDisk::default();
    scene.back_up(&disk).unwrap();
    // All slots would take about 1000 reads.
    let reads = disk.count(Call::ReadAt, "/index/");
    assert!((1..50).contains(&reads), "{reads}");
    let copy = Store::open(scene.path("copy"), &scene.options).unwrap();
    assert_eq!(copy.query_key("t", "key", 0, i64::MAX, 9).unwrap().len(), 2);
}

#[test]
fn a_copy_keeps_the_index_of_a_running_writer() {
    let scene = Scene::new();
    let _store = scene.fill(3, 100);
    let disk = FaultDisk::default();
    scene.back_up(&disk).unwrap();
    scene.assert_is_durable(&disk.made());
    assert_eq!(disk.count(Call::Remove, "/index/"), 0);
    assert_eq!(scene.keys_in_copy(), 3);
}

#[test]
fn a_copy_builds_the_index_of_a_running_writer_again_if_a_chain_is_broken() {
    let scene = Scene::new();
    let _store = scene.fill(3, 100);
    let [path] = paths_below(&scene.path("store/index")).try_into().unwrap();
    // After the header and the slots, these are the last four bytes of the entry with number 2.
    let link = 40 + 4 * u64::from(scene.options.max_hash_slot_num) + 3 * 20 - 4;
    fs::File::options().write(true).open(path).unwrap().write_all_at(&[0; 4], link).unwrap();
    let disk = FaultDisk::default();
    scene.back_up(&disk).unwrap();
    assert_eq!(disk.count(Call::Remove, "/index/"), 1);
    assert_eq!(scene.keys_in_copy(), 3);
}

#[test]
fn a_copy_builds_the_index_again_if_the_store_can_have_lost_writes() {
    let scene = Scene::new();
    let _store = scene.fill(3, 100);
    let disk = FaultDisk::default();
    scene
        .back_up_in(&disk, Environment { boot_id: None, ..Environment::of_this_machine() })
        .unwrap();
    assert_eq!(disk.count(Call::Remove, "/index/"), 1);
    assert_eq!(scene.keys_in_copy(), 3);
}
