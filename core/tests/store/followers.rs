//! Scans with a name, together with retention, backups and failovers. The log's own tests have the
//! rules of a name.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cairnlog::{
    ConsumerOptions, Message, PhysicalOffset, ReadableStore, ScanOptions, Status, Store,
    StoreOptions,
};

use crate::common::{LONG, patient_options, wait_until};
use crate::roles::TestStore;

in_each_role!(
    remove_consumed_waits_for_a_name,
    the_rule_jobs_waits_for_a_name,
    a_refused_append_names_the_follower,
    the_first_append_after_a_commit_gets_the_room_that_it_frees,
    a_log_without_queues_is_freed_behind_its_names,
    a_named_size_overtakes_a_name,
    a_backup_has_the_names,
    closing_the_store_releases_its_names,
    a_named_scan_asks_for_the_sync,
);

const SEGMENT: u64 = 64 * 1024;
const BODY: [u8; 4000] = [7; 4000];

fn options(named: &[(&str, &str)]) -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = SEGMENT;
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    options
}

fn open(path: &Path, named: &[(&str, &str)]) -> TestStore {
    TestStore::open(path, &options(named)).unwrap()
}

fn uplink() -> ScanOptions<'static> {
    ScanOptions::new().name("uplink")
}

fn append(store: &Store, count: usize) {
    (0..count).for_each(|_| _ = store.append(&Message::new("t", &BODY)).unwrap());
    store.flush().unwrap();
}

/// Commits at most so many messages, and returns their queue offsets.
fn forward(store: &ReadableStore, count: usize) -> Vec<u64> {
    let mut scan = store.scan_with(&uplink()).unwrap();
    let sent = scan.by_ref().take(count).map(|it| it.unwrap().queue_offset().get()).collect();
    scan.commit().unwrap();
    sent
}

fn work(store: &Store, count: usize) {
    let consumer = store.consumer("g", ConsumerOptions::of_topic("t")).unwrap();
    for _ in 0..count {
        assert!(consumer.acknowledge(&consumer.poll(1, LONG).unwrap().remove(0)));
    }
    consumer.commit().unwrap();
}

fn remove_consumed_waits_for_a_name() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    append(&store, 50);
    forward(&store, 50);
    assert_eq!(store.remove_consumed().unwrap().files, 0, "a name by itself deletes nothing");
    drop(store.scan_with(&uplink().from_offset(PhysicalOffset::new(0))).unwrap());
    work(&store, 50);
    assert_eq!(store.remove_consumed().unwrap().files, 0);
    forward(&store, 20);
    assert_eq!(store.remove_consumed().unwrap().files, 1);
    assert_eq!(forward(&store, 1), [20]);
    store.delete_follower("uplink").unwrap();
    assert_eq!(store.remove_consumed().unwrap().files, 2);
}

fn the_rule_jobs_waits_for_a_name() {
    let directory = tempfile::tempdir().unwrap();
    let named = [("preset", "jobs")];
    let store = open(directory.path(), &named);
    forward(&store, 0);
    append(&store, 50);
    work(&store, 50);
    assert_eq!(store.remove_expired().unwrap().files, 0);
    let in_effect = Store::options_in_effect(directory.path(), &options(&named)).unwrap();
    let reader = Store::open_reader(directory.path(), &in_effect).unwrap();
    assert!(reader.removable_files(PhysicalOffset::new(0), &in_effect).unwrap().is_empty());
    assert_eq!(forward(&reader, 99), (0..50).collect::<Vec<_>>());
    wait_until(|| store.min_offset().get() == 3 * SEGMENT);
}

/// Fills the log to its limit of four files. Returns the number of messages.
fn fill_until_uplink_refuses(store: &Store) -> usize {
    let message = Message::new("t", &BODY);
    let count = (0..1000).take_while(|_| store.append(&message).is_ok()).count();
    let refusal = store.append(&message).unwrap_err();
    assert_eq!(refusal.status(), Status::DiskUsageHigh);
    assert!(refusal.to_string().contains("follower uplink"), "{refusal}");
    count
}

fn a_refused_append_names_the_follower() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[("when_full", "refuse"), ("max_total_bytes", "256K")]);
    forward(&store, 0);
    let count = fill_until_uplink_refuses(&store);
    work(&store, count);
    store.remove_expired().unwrap();
    assert_eq!(fill_until_uplink_refuses(&store), 0);
}

fn the_first_append_after_a_commit_gets_the_room_that_it_frees() {
    for preset in [&[][..], &[("preset", "jobs")]] {
        let directory = tempfile::tempdir().unwrap();
        let limit = [("when_full", "refuse"), ("max_total_bytes", "256K")];
        let store = open(directory.path(), &[preset, &limit].concat());
        forward(&store, 0);
        for _ in 0..3 {
            let count = fill_until_uplink_refuses(&store);
            assert!(count > 40, "{preset:?}: {count}");
            work(&store, count);
            assert_eq!(forward(&store, 1000).len(), count);
        }
    }
}

fn a_log_without_queues_is_freed_behind_its_names() {
    let directory = tempfile::tempdir().unwrap();
    let named = [
        ("consume_queue_enable", "false"),
        ("when_full", "refuse"),
        ("retention_enable", "true"),
        ("max_total_bytes", "256K"),
    ];
    let store = open(directory.path(), &named);
    append(&store, 50);
    assert_eq!(store.remove_expired().unwrap().files, 0, "the log has no name");
    let mut next = forward(&store, 50).len() as u64;
    for _ in 0..3 {
        let count = fill_until_uplink_refuses(&store) as u64;
        assert!(count > 40, "{count}");
        assert_eq!(forward(&store, 1000), (next..next + count).collect::<Vec<_>>());
        next += count;
    }
}

fn a_named_size_overtakes_a_name() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[("max_total_bytes", "128K")]);
    forward(&store, 0);
    append(&store, 80);
    assert!(store.remove_expired().unwrap().files > 0);
    assert_eq!(store.scan_with(&uplink()).unwrap_err().status(), Status::OffsetOutOfRange);
}

fn a_backup_has_the_names() {
    let directory = tempfile::tempdir().unwrap();
    let [path, copy] = ["store", "copy"].map(|name| directory.path().join(name));
    let store = open(&path, &[]);
    drop(store.scan_with(&ScanOptions::new().name("old")).unwrap());
    let of_group = Permissions::from_mode(0o770);
    std::fs::set_permissions(path.join("followers"), of_group).unwrap();
    for round in 0..3 {
        append(&store, 20);
        forward(&store, 10);
        cairnlog::backup(&path, &copy, &options(&[])).unwrap();
        for (name, mode) in [("followers", 0o770), ("followers/uplink", 0o660)] {
            assert_eq!(copy.join(name).metadata().unwrap().permissions().mode() & 0o777, mode);
        }
        let restored = Store::open_reader(&copy, &options(&[])).unwrap();
        assert_eq!(restored.followers().unwrap().len(), if round == 0 { 2 } else { 1 });
        assert_eq!(forward(&restored, 1), [10 * (round + 1)]);
        store.delete_follower("old").unwrap();
    }
}

fn closing_the_store_releases_its_names() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let scan = store.scan_with(&uplink()).unwrap();
    let reader = Store::open_reader(directory.path(), &options(&[])).unwrap();
    assert_eq!(reader.scan_with(&uplink()).unwrap_err().status(), Status::StoreLocked);
    store.close().unwrap();
    assert_eq!(scan.commit().unwrap_err().status(), Status::StoreClosed);
    let _held = reader.scan_with(&uplink()).unwrap();
    reader.close();
    forward(&open(directory.path(), &[]), 0);
}

fn a_named_scan_asks_for_the_sync() {
    let directory = tempfile::tempdir().unwrap();
    let store =
        open(directory.path(), &[("flush_interval_ms", "1h"), ("read_uncommitted", "true")]);
    let mut scan = store.scan_with(&uplink()).unwrap();
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| scan.next_timeout(LONG).unwrap().unwrap());
        let appended = store.append(&Message::new("t", &BODY)).unwrap();
        assert_eq!(waiting.join().unwrap().physical_offset(), appended.physical_offset);
        assert_eq!(store.leader().durable_offset(), appended.end_offset());
    });
}

#[test]
fn a_named_scan_continues_through_a_failover() {
    let directory = tempfile::tempdir().unwrap();
    let shared = options(&[("shared", "true")]);
    let leader = Store::open(directory.path(), &shared).unwrap();
    let client = Store::open(directory.path(), &shared).unwrap();
    let mut scan = client.scan_with(&uplink()).unwrap();
    append(&leader, 1);
    assert_eq!(scan.next_timeout(LONG).unwrap().unwrap().queue_offset().get(), 0);
    leader.close().unwrap();
    client.append(&Message::new("t", &BODY)).unwrap();
    assert_eq!(scan.next_timeout(LONG).unwrap().unwrap().queue_offset().get(), 1);
    scan.commit().unwrap();
    assert_eq!(client.followers().unwrap()[0].lag_bytes, 0);
}
