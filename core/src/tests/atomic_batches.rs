//! Readers, recovery, slaves and backups find all of a batch or none of it.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, bodies, wait_for_queues};
use crate::files::codec::atomic_batch::{PENDING_AT, PENDING_BYTE};
use crate::replication::ManualSlave;
use crate::{
    AppendResult, ConsumerOptions, EncodedBatch, FlushMode, LogEntry, LogReader, Message,
    PhysicalOffset, Result, Role, Status, Store, StoreOptions, backup_with_progress,
    encode_batch_item,
};

/// The number of messages in a batch.
const COUNT: usize = 5;

fn append_batch_like(store: &Store, shared: Message<'_>, bytes: usize) -> Result<AppendResult> {
    let mut items = Vec::new();
    for _ in 0..COUNT {
        encode_batch_item(&mut items, 0, &vec![b'b'; bytes], b"").unwrap();
    }
    store.append_batch(&EncodedBatch { shared, items: &items })
}

fn append_batch(store: &Store) -> AppendResult {
    append_batch_like(store, Message::new("t", b"-"), 900).unwrap()
}

/// The physical offset of a record of a batch.
fn start_of(batch: &AppendResult, record: usize) -> u64 {
    batch.physical_offset.get() + u64::from(batch.size_bytes) / COUNT as u64 * record as u64
}

/// The number of messages that a reader finds, and that the tool would list.
#[track_caller]
fn read_count(path: &Path, options: &StoreOptions) -> usize {
    let reader = Store::open_reader(path, options).unwrap();
    let count = reader.scan(reader.min_offset()).unwrap().map(Result::unwrap).count();
    let log = LogReader::open(path).unwrap();
    let listed = log.entries(log.min_offset()).map_while(Result::ok);
    assert_eq!(listed.filter(|entry| matches!(entry, LogEntry::Message(_))).count(), count);
    count
}

/// Checks that readers and recovery find so many messages, and that the queue continues after them.
#[track_caller]
fn assert_has(crashed: &Scene, count: usize) {
    assert_eq!(read_count(crashed.path(), &crashed.options), count, "before recovery");
    let store = crashed.open().unwrap();
    assert_eq!(bodies(&store).len(), count);
    assert_eq!(store.append(&Message::new("t", b"next")).unwrap().queue_offset.get(), count as u64);
    store.close().unwrap();
    assert_eq!(crashed.open().unwrap().recovery_report().damage, None);
}

/// A store that was killed after two batches, and the second one.
fn killed(marks: bool) -> (Scene, AppendResult) {
    let mut scene = Scene::new(FlushMode::Async);
    // The mark is the default.
    scene.options.append_batch_mark &= marks;
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    append_batch(&store);
    let second = append_batch(&store);
    (scene.copy(), second)
}

fn zero(scene: &Scene, from: u64, to: u64) {
    scene.overwrite(from, &vec![0; (to - from) as usize]);
}

#[test]
fn a_kill_between_two_writes_of_a_buffer_leaves_no_part() {
    // The head, the rest in three parts, and the last byte.
    for write in 1..=5 {
        for mut scene in [Scene::new(FlushMode::Sync), Scene::with_pool(FlushMode::Sync, 2)] {
            scene.options.flush_consume_queue_interval_ms = 3_600_000;
            let store = scene.open().unwrap();
            append_batch(&store);
            wait_for_queues(&store);
            scene.disk.write_short("commitlog", 2000);
            let gate = scene.disk.hold(Call::WriteAt, "commitlog", Hits::Nth(write));
            let crashed = std::thread::scope(|scope| {
                scope.spawn(|| append_batch(&store));
                gate.wait_for_call();
                let crashed = scene.copy();
                gate.open();
                crashed
            });
            assert_has(&crashed, COUNT);
            assert_eq!(read_count(scene.path(), &scene.options), 2 * COUNT);
        }
    }
}

#[test]
fn a_reader_never_finds_a_part_of_a_batch_in_the_mapping() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 128 * SEGMENT;
    let store = scene.open().unwrap();
    let size = u64::from(append_batch(&store).size_bytes);
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..1500 {
                append_batch(&store);
            }
            is_done.store(true, Ordering::Release);
        });
        while !is_done.load(Ordering::Acquire) {
            assert_eq!(reader.max_offset().get() % size, 0);
        }
    });
    assert_eq!(reader.max_offset(), store.max_offset());
}

#[test]
fn a_recovery_that_fails_while_it_removes_a_pending_batch_can_be_repeated() {
    for zeroing in 1..=2 {
        let (crashed, second) = killed(false);
        crashed.overwrite(start_of(&second, 0) + PENDING_AT as u64, &[PENDING_BYTE]);
        crashed.disk.fail(Call::WriteZeros, "commitlog", Hits::Own(zeroing), libc::EIO);
        assert_eq!(crashed.open().unwrap_err().status(), Status::Io);
        assert_has(&crashed, COUNT);
    }
}

#[test]
fn a_pending_magic_in_a_closed_store_is_damage() {
    let (scene, second) = killed(false);
    scene.open().unwrap().close().unwrap();
    scene.overwrite(start_of(&second, 0) + PENDING_AT as u64, &[PENDING_BYTE]);
    let log = LogReader::open(scene.path()).unwrap();
    assert!(log.entries(log.min_offset()).any(|entry| entry.is_err()));
    scene.remove_checkpoint();
    assert_eq!(scene.open().unwrap_err().status(), Status::Corruption);
}

#[test]
fn a_power_failure_leaves_no_part_of_a_marked_batch() {
    for record in 1..COUNT {
        // The end is missing from the beginning of a record or from its middle, or only a part.
        for (skipped, length) in [(0, u64::MAX), (500, u64::MAX), (0, 512)] {
            let (mut crashed, second) = killed(true);
            let from = start_of(&second, record) + skipped;
            zero(&crashed, from, from.saturating_add(length).min(second.end_offset().get()));
            crashed.boot_id += 1;
            assert_has(&crashed, COUNT);
        }
    }
    let (mut crashed, _) = killed(true);
    crashed.boot_id += 1;
    assert_has(&crashed, 2 * COUNT);
}

#[test]
fn damage_in_a_marked_batch_is_not_taken_for_its_end() {
    let (crashed, second) = killed(true);
    crashed.overwrite(start_of(&second, 2) + 500, b"?");
    assert_eq!(crashed.open().unwrap_err().status(), Status::Corruption);
}

/// RocketMQ and earlier versions keep a part of a batch, and append after it.
#[test]
fn a_part_of_a_marked_batch_stays_if_a_record_follows_it() {
    let (mut crashed, second) = killed(true);
    let other = Scene::new(FlushMode::Async);
    let store = other.open().unwrap();
    for _ in 0..COUNT + 3 {
        store.append(&Message::new("t", &[b'b'; 900])).unwrap();
    }
    let from = start_of(&second, 2);
    let to = start_of(&second, 3);
    assert_eq!(store.max_offset().get(), to);
    crashed.overwrite(from, &other.bytes(from..to));
    zero(&crashed, to, second.end_offset().get());
    crashed.boot_id += 1;
    assert_has(&crashed, COUNT + 3);
}

#[test]
fn programs_and_retries_do_not_get_the_mark() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let consumer = store.consumer("g", ConsumerOptions::of_topic("t")).unwrap();
    append_batch(&store);
    let first = consumer.poll(1, PATIENCE).unwrap().remove(0);
    assert_eq!(first.message().record().prepared_transaction_offset(), 0);
    consumer.retry_later(&first).unwrap();
    let marks = store.scan_records(PhysicalOffset::new(0)).unwrap().map(|message| {
        let message = message.unwrap();
        assert_eq!(message.record().prepared_transaction_offset(), 0);
        message.record().has_batch_mark()
    });
    assert_eq!(marks.collect::<Vec<_>>(), [true, true, true, true, false, false]);
    let end = store.max_offset();
    let shared = Message { prepared_transaction_offset: 7, ..Message::new("t", b"-") };
    assert_eq!(append_batch_like(&store, shared, 1).unwrap_err().status(), Status::BatchIllegal);
    assert_eq!(store.max_offset(), end);
    // A batch of one message needs no mark. The tool copies delivered messages in this way.
    let mut items = Vec::new();
    encode_batch_item(&mut items, 0, b"one", b"").unwrap();
    let placed = store.append_batch(&EncodedBatch { shared, items: &items }).unwrap();
    assert_eq!(store.read_at(placed.physical_offset).unwrap().prepared_transaction_offset(), 7);
}

#[test]
fn a_promoted_slave_has_no_part_of_a_batch() {
    let mut of_master = Scene::new(FlushMode::Sync);
    let mut of_slave = Scene::new(FlushMode::Sync);
    for (scene, role) in [(&mut of_master, Role::AsyncMaster), (&mut of_slave, Role::Slave)] {
        scene.options.role = role;
        // A master marks its batches nevertheless.
        scene.options.append_batch_mark = false;
        scene.options.set("segment_size_bytes", "64K").unwrap();
        "test:none".clone_into(&mut scene.options.ha_master_address);
        "test:none".clone_into(&mut scene.options.master_address);
    }
    let master = of_master.open().unwrap();
    let first = append_batch(&master);
    let second = append_batch(&master);
    let slave = ManualSlave::new(of_slave.open().unwrap(), &master).unwrap();
    for end in [start_of(&first, 1), first.end_offset().get() - 1] {
        slave.copy(&master, end).unwrap();
        assert_eq!(slave.store.max_offset().get(), 0);
    }
    slave.copy(&master, start_of(&second, COUNT - 1)).unwrap();
    slave.store.promote().unwrap();
    assert_eq!(bodies(&slave.store).len(), COUNT);
    assert_eq!(append_batch(&slave.store).queue_offset.get(), COUNT as u64);
}

#[test]
fn a_backup_has_no_part_of_a_batch_at_any_moment() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 128 * SEGMENT;
    let store = scene.open().unwrap();
    let copy = tempfile::tempdir().unwrap();
    append_batch(&store);
    backup_with_progress(scene.path(), copy.path(), &scene.options, |_, _| {}).unwrap();
    append_batch_like(&store, Message::new("t", b"-"), 700_000).unwrap();
    let mut counts = Vec::new();
    let look = |_, _| counts.push(read_count(copy.path(), &scene.options));
    backup_with_progress(scene.path(), copy.path(), &scene.options, look).unwrap();
    assert!(counts.len() > 3, "the batch is copied in parts");
    counts.dedup();
    assert_eq!(counts, [COUNT, 2 * COUNT]);
}
