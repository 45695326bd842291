//! Index files that are removed after a call has found them in a list.

use std::sync::Arc;

use super::{Random, TestDirectory, put, random_rows};
use crate::tests::fault_disk::{Call, FaultDisk, Hits};
use crate::tests::retention::{THIRD, scene, settle};
use crate::tests::scene::{SEGMENT, Scene};
use crate::{Message, PhysicalOffset, Result, Store, StoreReader};

/// Appends messages whose keys are these numbers. Three fill a log file, and four an index file.
fn append_keys(store: &Store, numbers: std::ops::Range<u32>) {
    let body = vec![1; THIRD];
    for number in numbers {
        store.append(&Message::new("t", &body).keys(&[&number.to_string()])).unwrap();
    }
    settle(store);
}

/// A store with the keys 0 to 12, which its checkpoint knows. It has no index file open.
fn store_with_keys() -> (Scene, Store) {
    let mut scene = scene();
    scene.options.max_hash_slot_num = 4;
    scene.options.max_index_num = 5;
    let store = scene.open().unwrap();
    append_keys(&store, 0..13);
    store.close().unwrap();
    let store = scene.open().unwrap();
    (scene, store)
}

/// Opens a reader, and returns how many messages it finds with the key 12.
fn open_and_search(scene: &Scene, disk: &FaultDisk) -> Result<usize> {
    let reader = StoreReader::of_shared(Arc::new(disk.clone()), scene.path(), &scene.options)?;
    Ok(reader.query_key("t", "12", 0, i64::MAX, 10)?.len())
}

/// Lets the writer work just before a reader opens an index file, once for each such call. Returns
/// the results of the reader.
fn search_while(work: fn(&Store)) -> Vec<usize> {
    let (scene, _store) = store_with_keys();
    let disk = FaultDisk::default();
    assert_eq!(open_and_search(&scene, &disk).unwrap(), 1);
    let openings = disk.count(Call::Open, "/index/") as u64;
    assert!(openings > 8, "{openings}");
    let search_at = |nth| {
        let (scene, store) = store_with_keys();
        let disk = FaultDisk::default();
        let gate = disk.hold(Call::Open, "/index/", Hits::Nth(nth));
        std::thread::scope(|scope| {
            let search = scope.spawn(|| open_and_search(&scene, &disk));
            gate.wait_for_call();
            work(&store);
            gate.open();
            search.join().unwrap().unwrap_or_else(|error| panic!("opening {nth}: {error}"))
        })
    };
    (1..=openings).map(search_at).collect()
}

#[test]
fn a_reader_finds_its_key_while_retention_removes_older_files() {
    let found = search_while(|store| {
        store.remove_before(PhysicalOffset::new(3 * SEGMENT)).unwrap();
    });
    assert!(found.iter().all(|count| *count == 1), "{found:?}");
}

/// The reader may still have the log file of the message, so it need not miss it.
#[test]
fn a_search_ends_well_while_retention_removes_all_files_that_it_knows() {
    let found = search_while(|store| {
        append_keys(store, 13..25);
        store.remove_before(PhysicalOffset::new(7 * SEGMENT)).unwrap();
    });
    assert!(found.iter().all(|count| *count <= 1), "{found:?}");
}

#[test]
fn the_keys_of_a_file_that_somebody_has_deleted_are_found_in_the_log() {
    let (scene, store) = store_with_keys();
    let files = std::fs::read_dir(scene.path().join("index")).unwrap();
    std::fs::remove_file(files.map(|entry| entry.unwrap().path()).min().unwrap()).unwrap();
    for key in (0..13).map(|number| number.to_string()) {
        assert_eq!(store.query_key("t", &key, 0, i64::MAX, 10).unwrap().len(), 1, "{key}");
    }
}

/// After an opening, the first sync of the index concerns all files.
#[test]
fn a_sync_leaves_out_a_file_that_retention_removes() {
    let rows = random_rows(&mut Random(17), 100, 0, 1_700_000_000_000);
    let test_dir = TestDirectory::new(7, 30);
    put(&test_dir.open(), &rows).unwrap();
    let index = test_dir.open();
    let gate = test_dir.disk.hold(Call::Open, "/index/", Hits::First);
    let forced = std::thread::scope(|scope| {
        let force = scope.spawn(|| index.force());
        gate.wait_for_call();
        assert!(index.remove_before(rows[50].offset).unwrap() > 0);
        gate.open();
        force.join().unwrap().unwrap()
    });
    let last = rows.iter().rfind(|row| !row.all_keys().is_empty()).unwrap();
    assert_eq!(forced, Some(last.time_ms));
}
