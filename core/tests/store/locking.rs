//! Opening a store that is in use: it is refused, or waits. The store in use has the role of the
//! test, and the second opening is exclusive.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use cairnlog::{Message, Status, Store, StoreOptions};

use crate::common::patient_options;
use crate::roles::TestStore;

in_each_role!(
    opening_waits_until_the_store_is_closed,
    the_wait_ends_with_its_time_or_when_the_program_gives_up,
    opening_waits_for_a_log_that_another_store_uses,
);

fn options(lock_timeout_ms: u64) -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 64 * 1024;
    options.lock_timeout_ms = lock_timeout_ms;
    options
}

fn refused(path: &Path, options: &StoreOptions) {
    let error = Store::open(path, options).unwrap_err();
    assert_eq!(error.status(), Status::StoreLocked, "{error}");
}

/// The other program writes until the last moment, and the second one must see all of that.
fn opening_waits_until_the_store_is_closed() {
    let directory = tempfile::tempdir().unwrap();
    let first = TestStore::open(directory.path(), &options(0)).unwrap();
    let first = Mutex::new(Some(first));
    let mut patient = options(600_000);
    patient.wait_for_lock_while(move || {
        if let Some(store) = first.lock().unwrap().take() {
            for _ in 0..100 {
                store.append(&Message::new("t", &[1; 2000])).unwrap();
            }
            store.close().unwrap();
        }
        true
    });
    let second = Store::open(directory.path(), &patient).unwrap();
    assert_eq!(second.scan(second.min_offset()).unwrap().count(), 100);
    assert!(second.recovery_report().clean_stop);
    second.close().unwrap();
}

fn the_wait_ends_with_its_time_or_when_the_program_gives_up() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options(0)).unwrap();
    let files = || {
        let mut names: Vec<_> = std::fs::read_dir(directory.path())
            .unwrap()
            .map(|it| it.unwrap().file_name())
            .collect();
        names.sort();
        names
    };
    let before = files();
    let asked = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&asked);
    let mut patient = options(0);
    patient.wait_for_lock_while(move || count.fetch_add(1, Ordering::Relaxed) < 2);
    refused(directory.path(), &patient);
    assert_eq!(asked.load(Ordering::Relaxed), 0, "without a time there is no wait");
    patient.lock_timeout_ms = u64::MAX;
    refused(directory.path(), &patient);
    assert!(asked.load(Ordering::Relaxed) > 2);
    refused(directory.path(), &options(30));
    assert_eq!(files(), before);
    store.append(&Message::new("t", b"still open")).unwrap();
    store.close().unwrap();
}

/// A log directory can belong to another store. Then the lock of the store itself is free.
fn opening_waits_for_a_log_that_another_store_uses() {
    let directory = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let first = TestStore::open(directory.path(), &options(0)).unwrap();
    first.append(&Message::new("t", b"1")).unwrap();
    let first = Mutex::new(Some(first));
    let mut patient = options(600_000);
    patient.commit_log_paths = vec![directory.path().join("commitlog")];
    patient.wait_for_lock_while(move || {
        first.lock().unwrap().take().is_none_or(|store| store.close().is_ok())
    });
    let second = Store::open(other.path(), &patient).unwrap();
    assert_eq!(second.scan(second.min_offset()).unwrap().count(), 1);
    second.close().unwrap();
}
