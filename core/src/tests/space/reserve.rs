//! The reserve after the end of the log counts as free, and is given back.

use super::disk::SmallDisk;
use crate::bindings::Condition;
use crate::tests::retention::settle;
use crate::tests::scene::{bodies, eventually, fill};
use crate::{Store, StoreOptions};

const MIB: u64 = 1 << 20;

fn options() -> StoreOptions {
    StoreOptions::default().with(|it| {
        it.segment_size_bytes = 16 * MIB;
        it.retention_enable = true;
        it.clean_file_forcibly_enable = true;
        it.clean_resource_interval_ms = 3_600_000;
    })
}

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: a mount in a namespace"
)]
fn a_reserve_takes_the_disk_over_no_threshold() {
    let Some(disk) = SmallDisk::mount(100 * MIB) else { return };
    for threshold in [75, 85, 90] {
        disk.set_foreign(threshold - 2);
        let store = Store::open(disk.store_path(), &options()).unwrap();
        fill(&store, 10, 100_000);
        assert!(u64::from(disk.usage().used_percent()) <= threshold);
        drop(store);
        disk.clear();
    }
}

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: a mount in a namespace"
)]
fn a_reserve_neither_deletes_nor_refuses_and_is_given_back() {
    let Some(disk) = SmallDisk::mount(100 * MIB) else { return };
    let store = Store::open(disk.store_path(), &options()).unwrap();
    fill(&store, 20, 1_000_000);
    settle(&store);
    eventually("the next file has space", || disk.reserved_bytes(&store) > 18 * MIB);
    let shown = || Condition::read(store.path(), &options()).unwrap().used_per_cent;
    eventually("other processes count it as free", || shown() <= 21);
    disk.set_foreign(58);
    assert_eq!(store.cleaner().round(|| false).unwrap().files, 0);
    fill(&store, 1, 100);
    eventually("the reserve shrinks", || disk.reserved_bytes(&store) < 12 * MIB);
    fill(&store, 8, 1_000_000);
    assert_eq!(bodies(&store).len(), 29);
}

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: a mount in a namespace"
)]
fn a_reserve_stays_while_an_append_holds_the_lock() {
    let Some(disk) = SmallDisk::mount(100 * MIB) else { return };
    let store = Store::open(disk.store_path(), &options()).unwrap();
    fill(&store, 1, 100);
    let before = disk.reserved_bytes(&store);
    let engine = store.engine();
    let reserved = engine.writer.log.between_appends(|| {
        disk.set_foreign(80);
        std::thread::sleep(std::time::Duration::from_millis(1100));
        disk.reserved_bytes(&store)
    });
    assert_eq!(reserved.unwrap(), before);
    eventually("the reserve shrinks", || disk.usage().used_percent() <= 85);
}
