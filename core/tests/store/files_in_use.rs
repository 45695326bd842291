//! Users move, remove, link and copy the files of an open store.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use cairnlog::{Message, Status, Store, StoreOptions};

use crate::common::{LONG, patient_options};

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 65_536;
    options
}

fn append(store: &Store, count: usize) {
    let body = [b'x'; 900];
    for _ in 0..count {
        store.append(&Message::new("t", &body)).unwrap();
    }
}

fn count(path: &Path) -> usize {
    let store = Store::open(path, &options()).unwrap();
    let count = store.scan(store.min_offset()).unwrap().map(Result::unwrap).count();
    store.close().unwrap();
    count
}

#[test]
fn a_moved_store_goes_on_in_its_own_files() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("data");
    let moved = directory.path().join("data.old");
    let old = Store::open(&path, &options()).unwrap();
    append(&old, 10);
    fs::rename(&path, &moved).unwrap();
    let new = Store::open(&path, &options()).unwrap();
    append(&new, 1);
    append(&old, 200);
    // The log directory may also be renamed.
    fs::rename(moved.join("commitlog"), moved.join("log")).unwrap();
    append(&old, 100);
    fs::rename(moved.join("log"), moved.join("commitlog")).unwrap();
    old.close().unwrap();
    new.close().unwrap();
    assert_eq!((count(&moved), count(&path)), (310, 1));
}

/// Appends until the store refuses, at most for [`LONG`].
fn refusal(store: &Store) -> cairnlog::Error {
    let end = Instant::now() + LONG;
    while Instant::now() < end {
        if let Err(error) = store.append(&Message::new("t", b"small")) {
            return error;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    panic!("the store goes on without its files");
}

#[test]
fn a_store_whose_files_are_removed_refuses_messages() {
    type Act = fn(&Path);
    let acts: [(&str, Act); 3] = [
        ("the directory", |path| {
            // The store may create a file while the directory is removed.
            while path.exists() {
                let _ = fs::remove_dir_all(path);
            }
        }),
        ("the log file", |path| {
            fs::remove_file(path.join("commitlog/00000000000000000000")).unwrap()
        }),
        ("another file in its place", |path| {
            let log = path.join("commitlog/00000000000000000000");
            fs::copy(&log, path.join("copy")).unwrap();
            fs::rename(path.join("copy"), log).unwrap();
        }),
    ];
    for (what, act) in acts {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("store");
        let store = Store::open(&path, &options()).unwrap();
        append(&store, 1);
        act(&path);
        let error = refusal(&store);
        assert_eq!(error.status(), Status::Fenced, "{what}");
        assert!(error.to_string().contains("the log file was removed"), "{what}: {error}");
        let _ = store.close();
    }
}

#[test]
fn a_snapshot_of_hard_links_stays_as_it_is() {
    fn link(from: &Path, to: &Path) {
        fs::create_dir(to).unwrap();
        for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
            let to = to.join(entry.file_name());
            if entry.path().is_dir() {
                link(&entry.path(), &to)
            } else {
                fs::hard_link(entry.path(), to).unwrap()
            }
        }
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    let snapshot = directory.path().join("snapshot");
    let fill = |path: &Path, messages| {
        let store = Store::open(path, &options()).unwrap();
        append(&store, messages);
        store.close().unwrap();
    };
    fill(&path, 100);
    link(&path, &snapshot);
    fill(&path, 100);
    assert_eq!(count(&snapshot), 100);
    fill(&snapshot, 7);
    assert_eq!((count(&snapshot), count(&path)), (107, 200));
    // The store never writes to full log files again, so they stay linked.
    let first = "commitlog/00000000000000000000";
    assert_eq!(fs::metadata(path.join(first)).unwrap().nlink(), 2);
}

/// Copy tools skip a file whose size and time have not changed.
#[test]
fn a_log_file_that_got_messages_has_a_new_time() {
    let directory = tempfile::tempdir().unwrap();
    let modified = || {
        let log = directory.path().join("commitlog/00000000000000000000");
        fs::metadata(log).unwrap().modified().unwrap()
    };
    let store = Store::open(directory.path(), &options()).unwrap();
    append(&store, 1);
    store.flush().unwrap();
    for _ in 0..3 {
        let before = modified();
        std::thread::sleep(Duration::from_millis(20));
        append(&store, 1);
        store.flush().unwrap();
        assert!(modified() > before);
    }
    let before = modified();
    std::thread::sleep(Duration::from_millis(20));
    append(&store, 1);
    store.close().unwrap();
    assert!(modified() > before);
}

#[test]
fn files_are_as_open_to_others_as_their_directory() {
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o7777;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    fs::create_dir(&path).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o770)).unwrap();
    let store = Store::open(&path, &options()).unwrap();
    append(&store, 1);
    store.wait_dispatched(store.max_offset(), LONG).unwrap();
    store.commit_offset("group", "t", 0, cairnlog::QueueOffset::new(1)).unwrap();
    store.close().unwrap();
    assert_eq!(mode(&path.join("commitlog")), 0o770);
    assert_eq!(mode(&path.join("commitlog/00000000000000000000")), 0o660);
    assert_eq!(mode(&path.join("config/consumerOffset.json")), 0o660);
}

#[test]
fn a_message_may_be_larger_than_the_space_reserved_ahead() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 8 << 20;
    options.reserve_ahead_bytes = 1 << 20;
    options.max_message_size_bytes = 7 << 20;
    let store = Store::open(directory.path(), &options).unwrap();
    store.append(&Message::new("t", b"small")).unwrap();
    let body = vec![b'x'; 6 << 20];
    store.append(&Message::new("t", &body)).unwrap();
    store.close().unwrap();
}
