//! Stores whose log was moved or is missing, and copies of stores.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, assert_unchanged, bodies, fill, snapshot, wait_for_queues};
use crate::{Error, FlushMode, LogReader, Message, Result, Status, Store, StoreOptions};

/// A directory for a store and other files.
struct TestDirectory(tempfile::TempDir);

impl TestDirectory {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn at(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Options for small files, with the log in these directories.
    fn options(&self, log: &[&str]) -> StoreOptions {
        StoreOptions::default().with(|it| {
            it.segment_size_bytes = SEGMENT;
            it.consume_queue_file_size_bytes = 20_000;
            it.max_hash_slot_num = 100;
            it.max_index_num = 1000;
            it.commit_log_paths = log.iter().map(|name| self.at(name)).collect();
        })
    }

    /// Makes a closed store with messages of 20,000 bytes. A log file has room for three.
    fn filled(&self, options: &StoreOptions, count: usize) {
        let store = Store::open(self.at("store"), options).unwrap();
        fill(&store, count, 20_000);
        store.close().unwrap();
    }

    /// Returns the errors of all calls that open the store. None of them may change anything.
    #[track_caller]
    fn refusals(&self, options: &StoreOptions) -> Vec<Error> {
        let before = snapshot(self.0.path());
        let store = self.at("store");
        let refused = vec![
            Store::open(&store, options).unwrap_err(),
            Store::plan_recovery(&store, options).unwrap_err(),
            Store::open_reader(&store, options).unwrap_err(),
            LogReader::open_with(&store, options).unwrap_err(),
        ];
        assert_unchanged(&before, &snapshot(self.0.path()));
        refused
    }
}

/// If the path of the log is misspelled or its disk is not mounted, the store must not look empty.
/// Otherwise the next append would begin a new log there.
#[test]
fn a_log_that_is_not_there_is_no_empty_log() {
    let test_dir = TestDirectory::new();
    let right = test_dir.options(&["log"]);
    let wrong = test_dir.options(&["lgo"]);
    test_dir.filled(&right, 4);
    let check = |what: &str| {
        for options in [&wrong, &test_dir.options(&[])] {
            for error in test_dir.refusals(options) {
                assert_eq!(error.status(), Status::MissingFile, "{what}: {error}");
                assert!(error.to_string().contains("log of this store is missing"), "{error}");
            }
        }
    };
    check("all files");
    assert!(
        test_dir.refusals(&wrong)[0].to_string().contains(test_dir.at("log").to_str().unwrap())
    );
    let checkpoint = test_dir.at("store/checkpoint");
    let file = fs::OpenOptions::new().write(true).open(&checkpoint).unwrap();
    file.write_all_at(&[0; 2048], 2048).unwrap();
    check("a checkpoint of RocketMQ");
    fs::remove_file(&checkpoint).unwrap();
    check("queues");
    assert_eq!(bodies(&Store::open(test_dir.at("store"), &right).unwrap()).len(), 4);
}

/// One of several disks is not mounted. If the store opened without it, groups would skip its
/// messages for good.
#[test]
fn a_directory_of_the_log_that_is_not_there_is_named() {
    let test_dir = TestDirectory::new();
    let both = test_dir.options(&["disk1/log", "disk2/log"]);
    test_dir.filled(&both, 4);
    for away in ["disk1", "disk2"] {
        fs::rename(test_dir.at(away), test_dir.at("away")).unwrap();
        for error in test_dir.refusals(&both) {
            assert_eq!(error.status(), Status::MissingFile, "{error}");
            assert_eq!(error.path(), Some(&*test_dir.at(away).join("log")), "{error}");
        }
        fs::rename(test_dir.at("away"), test_dir.at(away)).unwrap();
    }
    // The directory exists, but the options do not list it.
    for error in test_dir.refusals(&test_dir.options(&["disk2/log"])) {
        assert_eq!(error.path(), Some(&*test_dir.at("disk1/log")), "{error}");
    }
    // Opening creates a directory that is new in the list.
    let more = test_dir.options(&["disk1/log", "disk2/log", "disk3/log"]);
    assert_eq!(bodies(&Store::open(test_dir.at("store"), &more).unwrap()).len(), 4);
    // The oldest file is lost, and its directory is there.
    fs::remove_file(test_dir.at("disk1/log").join("0".repeat(20))).unwrap();
    assert_eq!(bodies(&Store::open(test_dir.at("store"), &more).unwrap()).len(), 1);
}

/// RocketMQ's configuration has two paths, one for the store and one for its log. A user may
/// confuse them.
#[test]
fn a_store_is_not_created_in_the_log_of_another() {
    let test_dir = TestDirectory::new();
    let outside = test_dir.options(&["log"]);
    test_dir.filled(&outside, 1);
    let inside = test_dir.options(&[]);
    drop(Store::open(test_dir.at("other"), &inside).unwrap());
    for part in ["log", "other/commitlog", "other/config", "other/index"] {
        let error = Store::open(test_dir.at(part), &inside).unwrap_err();
        assert_eq!(error.status(), Status::StoreNotFound, "{error}");
        assert!(error.to_string().contains(": give t"), "{error}");
    }
}

/// Copies files in this order. Calls `between` after each, which may change the store.
fn copy_in_order(from: &Path, to: &Path, names: &[&str], mut between: impl FnMut(&str)) {
    fs::create_dir_all(to).unwrap();
    for name in names {
        let source = from.join(name);
        if source.is_dir() {
            for (path, bytes) in snapshot(&source) {
                let target = to.join(name).join(path);
                fs::create_dir_all(target.parent().unwrap()).unwrap();
                match bytes {
                    None => fs::create_dir_all(target).unwrap(),
                    Some(bytes) => fs::write(target, bytes).unwrap(),
                }
            }
        } else if source.is_file() {
            fs::copy(&source, to.join(name)).unwrap();
        }
        between(name);
    }
}

const PARTS: [&str; 6] = ["abort", "checkpoint", "commitlog", "config", "consumequeue", "index"];

/// File systems list names in any order, so a program may copy the checkpoint last.
#[test]
fn a_copy_of_an_open_store_opens_whatever_was_copied_first() {
    let test_dir = TestDirectory::new();
    let options = test_dir.options(&[]);
    for turn in 0..PARTS.len() {
        let mut names = PARTS;
        names.rotate_left(turn);
        let from = test_dir.at("store");
        let to = test_dir.at(&format!("copy{turn}"));
        let store = Store::open(&from, &options).unwrap();
        let append = || {
            for _ in 0..5 {
                let message = Message::new("t", &[7; 900]).keys(&["key"]);
                store.append(&message).unwrap();
            }
            store.flush().unwrap();
            store.flush_queues().unwrap();
        };
        append();
        let durable = bodies(&store).len();
        copy_in_order(&from, &to, &names, |_| append());
        store.close().unwrap();
        let copy = Store::open(&to, &options).unwrap();
        let there = bodies(&copy).len();
        assert!(there >= durable, "{there} of {durable} messages, {names:?}");
        let place_of = |name| names.iter().position(|part| *part == name);
        let lacks = place_of("checkpoint") > place_of("commitlog");
        let damage = copy.recovery_report().damage.clone();
        assert_eq!(damage.is_some_and(|damage| damage.contains("this is a copy")), lacks);
        assert_eq!(copy.queue_range("t", 0).unwrap().unwrap().end.get(), there as u64);
        assert_eq!(copy.query_key("t", "key", 0, i64::MAX, 1000).unwrap().len(), there);
        copy.append(&Message::new("t", b"new")).unwrap();
        copy.close().unwrap();
        drop(copy);
        assert_eq!(Store::open(&to, &options).unwrap().recovery_report().damage, None);
    }
}

/// The queues of such a copy may have gaps, so recovery must read the whole log.
#[test]
fn an_opening_that_fails_does_not_hide_that_the_store_is_a_copy() {
    let scene = Scene::new(FlushMode::Async);
    scene.disk.identify_files();
    let store = scene.open().unwrap();
    fill(&store, 8, 100);
    store.flush().unwrap();
    wait_for_queues(&store);
    store.flush_queues().unwrap();
    for failing_write in 1..=2 {
        let copy = Scene::new(FlushMode::Async);
        copy.disk.identify_files();
        copy_in_order(scene.path(), copy.path(), &PARTS, |_| {});
        copy.disk.fail(Call::WriteAt, "checkpoint", Hits::From(failing_write), libc::EIO);
        assert_eq!(copy.open().unwrap_err().os_code(), Some(libc::EIO));
        copy.disk.clear_faults();
        let checked_records = copy.open().unwrap().recovery_report().records;
        assert_eq!(checked_records, 8, "write {failing_write}");
    }
}

/// A log that is too short has lost data, unless the store is a copy that was made during appends.
#[test]
fn a_short_log_is_refused_if_no_copy_explains_it() {
    let test_dir = TestDirectory::new();
    let options = test_dir.options(&[]);
    let store = Store::open(test_dir.at("store"), &options).unwrap();
    let starts = fill(&store, 3, 5000);
    store.flush().unwrap();
    store.flush_queues().unwrap();
    let copy = |name: &str| {
        copy_in_order(&test_dir.at("store"), &test_dir.at(name), &PARTS, |_| {});
        test_dir.at(name)
    };
    let log = |store: &Path| store.join("commitlog").join("0".repeat(20));
    let cut = |store: &Path, from: u64, count: usize| {
        let file = fs::OpenOptions::new().write(true).open(log(store)).unwrap();
        file.write_all_at(&vec![0; count], from).unwrap();
    };
    let open = |path: &Path| -> Result<usize> { Ok(bodies(&Store::open(path, &options)?).len()) };

    let short = copy("short");
    cut(&short, starts[2].get(), 6000);
    assert_eq!(open(&short).unwrap(), 2);

    let closed = copy("closed");
    cut(&closed, starts[2].get(), 6000);
    fs::remove_file(closed.join("abort")).unwrap();
    assert_eq!(open(&closed).unwrap_err().status(), Status::Corruption);

    // A record in the middle is missing.
    let hole = copy("hole");
    cut(&hole, starts[1].get(), (starts[2].get() - starts[1].get()) as usize);
    fs::remove_dir_all(hole.join("consumequeue")).unwrap();
    assert_eq!(open(&hole).unwrap_err().status(), Status::Corruption);

    // The copying program read to the end of a page. Then the store appended records, and the
    // program read the next page.
    let gap = copy("gap");
    let page_end = starts[1].get().next_multiple_of(4096);
    cut(&gap, starts[1].get(), (page_end - starts[1].get()) as usize);
    assert_eq!(open(&gap).unwrap(), 1);

    // These are the original files and no copy, so the disk has lost synced data.
    let other = copy("other");
    drop(Store::open(&other, &options).unwrap());
    let reopened = Store::open(&other, &options).unwrap();
    let checkpoint = fs::read(other.join("checkpoint")).unwrap();
    reopened.close().unwrap();
    drop(reopened);
    fs::write(other.join("checkpoint"), checkpoint).unwrap();
    fs::write(other.join("abort"), "1").unwrap();
    cut(&other, starts[2].get(), 6000);
    assert_eq!(open(&other).unwrap_err().status(), Status::Corruption);
    store.close().unwrap();
}

/// A failed open of a new store must leave nothing. Otherwise the next program would take the rest
/// for a store.
#[test]
fn an_opening_that_fails_leaves_nothing() {
    let new = Scene::new(FlushMode::Async);
    let faults = [
        (Call::CreateDirectory, "commitlog"),
        (Call::Create, "abort"),
        (Call::SyncAll, "checkpoint"),
        (Call::SyncDirectory, ""),
    ];
    for (call, path) in faults {
        new.disk.fail(call, path, Hits::From(1), libc::ENOSPC);
        assert!(new.open().is_err(), "{call:?}");
        new.disk.clear_faults();
        assert!(snapshot(new.path()).is_empty(), "{call:?}: {:?}", snapshot(new.path()).keys());
    }
    // This includes directories above the store. Files that do not belong to the store stay.
    let test_dir = TestDirectory::new();
    fs::create_dir(test_dir.at("log")).unwrap();
    fs::write(test_dir.at("log/notes.txt"), b"").unwrap();
    let before = snapshot(test_dir.0.path());
    let error = Store::open(test_dir.at("a/b/store"), &test_dir.options(&["log"])).unwrap_err();
    assert_eq!(error.status(), Status::ForeignFile);
    assert_unchanged(&before, &snapshot(test_dir.0.path()));
}

/// Some containers hide the boot id. A power failure may have left a hole nevertheless.
#[test]
fn a_hole_after_what_was_durable_is_cut_without_a_boot_id() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let starts = fill(&store, 5, 1000);
    let crashed = scene.copy();
    store.close().unwrap();
    let checkpoint = crashed.path().join("checkpoint");
    let mut bytes = fs::read(&checkpoint).unwrap();
    bytes[2048 + 24..2048 + 32].fill(0);
    let crc = u64::from(crc32fast::hash(&bytes[2048..2048 + 64]));
    bytes[2048 + 64..2048 + 72].copy_from_slice(&crc.to_be_bytes());
    fs::write(&checkpoint, bytes).unwrap();
    crashed.overwrite(starts[2].get(), &[0; 1100]);
    let store = crashed.open().unwrap();
    assert_eq!(store.max_offset(), starts[2]);
    assert!(store.recovery_report().set_aside.is_some());
}

/// This directory never had a file of the log, so no file is missing.
#[test]
fn a_read_only_directory_that_never_was_is_missed_by_no_opening() {
    let test_dir = TestDirectory::new();
    let mut options = test_dir.options(&[]);
    options.read_only_commit_log_paths = vec![test_dir.at("old")];
    for count in 1..4 {
        test_dir.filled(&options, 1);
        assert_eq!(bodies(&Store::open(test_dir.at("store"), &options).unwrap()).len(), count);
    }
}

/// The open that fails must not remove directories that the other one uses.
#[test]
fn of_two_openings_of_a_new_store_one_succeeds() {
    let test_dir = TestDirectory::new();
    let options = test_dir.options(&[]);
    for round in 0..20 {
        let path = test_dir.at(&round.to_string());
        let barrier = std::sync::Barrier::new(2);
        let open = || {
            barrier.wait();
            let opened = Store::open(&path, &options);
            barrier.wait();
            match opened {
                Ok(store) => {
                    store.append(&Message::new("t", b"1")).unwrap();
                    store.close().unwrap();
                    1
                }
                Err(error) => {
                    assert_eq!(error.status(), Status::StoreLocked, "{error}");
                    0
                }
            }
        };
        let opened = std::thread::scope(|scope| {
            let other = scope.spawn(open);
            open() + other.join().unwrap()
        });
        assert_eq!(opened, 1);
        assert_eq!(bodies(&Store::open(&path, &options).unwrap()).len(), 1);
    }
}

#[test]
fn the_first_opening_syncs_the_parent_of_a_directory_that_the_program_has_made() {
    use super::fault_disk::{Call, Hits};
    for (errno, opens) in [(0, true), (libc::EACCES, true), (libc::EIO, false)] {
        let scene = super::scene::Scene::new(crate::FlushMode::Async);
        let parent = scene.path().parent().unwrap().canonicalize().unwrap();
        if errno != 0 {
            scene.disk.fail(Call::SyncDirectory, "", Hits::First, errno);
        }
        assert_eq!(scene.open().is_ok(), opens);
        assert_eq!(scene.disk.calls(Call::SyncDirectory, "")[0], parent);
        scene.disk.forget_calls();
        scene.open().unwrap();
        assert_eq!(scene.disk.calls(Call::SyncDirectory, "").contains(&parent), !opens);
    }
}

#[test]
fn no_way_of_opening_leads_from_a_copy_to_the_original() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("store");
    let copy = directory.path().join("copy");
    let text = format!(
        "storePathRootDir={0}\nstorePathCommitLog={0}/commitlog\nmappedFileSizeCommitLog=65536",
        store.display()
    );
    let (options, _) = StoreOptions::from_properties(&text).unwrap();
    Store::open(&store, &options).unwrap().close().unwrap();
    let errors = [
        Store::open(&copy, &options).map(|_| ()).unwrap_err(),
        Store::open_reader(&copy, &options).map(|_| ()).unwrap_err(),
        Store::plan_recovery(&copy, &options).map(|_| ()).unwrap_err(),
        LogReader::open_with(&copy, &options).map(|_| ()).unwrap_err(),
    ];
    for error in errors {
        assert_eq!(error.status(), Status::InvalidArgument, "{error}");
    }
    assert!(!copy.exists());
}
