//! Retention: which files it removes and when, and the store after a failure or a kill in between.

use std::path::Path;

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, bodies, eventually, fill, wait_for_queues};
use crate::{
    EncodedBatch, FlushMode, Message, PhysicalOffset, QueueOffset, ReadOutcome, ReadRequest,
    RemovedFiles, Status, Store, encode_batch_item,
};

pub(super) const HOUR_MS: i64 = 3_600_000;
/// The size of a message, of which three fill a log file.
pub(super) const THIRD: usize = 20_000;

/// A scene with an age of 72 hours, and without automatic retention. Its queue files have two
/// units.
pub(super) fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.file_reserved_time_hours = 72;
    scene.options.consume_queue_file_size_bytes = 40;
    scene
}

/// Waits until all messages are durable and dispatched.
pub(super) fn settle(store: &Store) {
    store.flush().unwrap();
    wait_for_queues(store);
}

/// Fills `files` log files and begins another one.
pub(super) fn fill_files(store: &Store, files: usize) {
    fill(store, 3 * files + 1, THIRD);
    settle(store);
}

pub(super) fn min(store: &Store) -> u64 {
    store.min_offset().get()
}

pub(super) fn removed(files: u64) -> RemovedFiles {
    RemovedFiles { files, bytes: files * SEGMENT }
}

/// Returns the names in a directory, sorted.
pub(super) fn names(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut names: Vec<String> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

pub(super) fn outcome(store: &Store, topic: &str, offset: i64) -> (ReadOutcome, usize, i64) {
    let batch = store.read(&ReadRequest::new(topic, 0, offset)).unwrap();
    (batch.outcome(), batch.messages().len(), batch.next_offset())
}

/// Returns the queue offsets that can be read in queue 0 of a topic. Checks the message at each.
pub(super) fn indexes(store: &Store, topic: &str) -> Vec<u64> {
    let Some(range) = store.queue_range(topic, 0).unwrap() else { return Vec::new() };
    let mut indexes = Vec::new();
    let mut offset = range.start.to_i64();
    while offset < range.end.to_i64() {
        let batch = store.read(&ReadRequest::new(topic, 0, offset)).unwrap();
        assert_eq!(batch.outcome(), ReadOutcome::Found, "{topic} {offset}");
        for message in batch.messages() {
            assert_eq!(message.topic(), topic);
            indexes.push(message.queue_offset().get());
        }
        offset = batch.next_offset();
    }
    indexes
}

#[test]
fn whole_files_in_front_of_an_offset_go_and_the_queues_follow() {
    let scene = scene();
    let store = scene.open().unwrap();
    store.append(&Message::new("gone", b"only in the first file")).unwrap();
    fill_files(&store, 4);
    let place = |offset| store.remove_before(PhysicalOffset::new(offset));
    assert_eq!(place(SEGMENT - 1).unwrap(), removed(0));
    assert_eq!(place(3 * SEGMENT - 1).unwrap(), removed(2));
    assert_eq!(min(&store), 2 * SEGMENT);
    assert_eq!(names(&scene.path().join("commitlog"))[0], format!("{:020}", 2 * SEGMENT));
    let error = store.read_at(PhysicalOffset::new(0)).unwrap_err();
    assert_eq!(error.status(), Status::OffsetOutOfRange);
    assert!(error.to_string().contains("expected 131072 to"), "{error}");
    assert_eq!(
        store.scan(PhysicalOffset::new(SEGMENT)).unwrap_err().status(),
        Status::OffsetOutOfRange
    );
    // The first file has three messages. Two of them are in queue t.
    let first = indexes(&store, "t")[0];
    assert_eq!(first, 6);
    assert_eq!(outcome(&store, "t", 0), (ReadOutcome::OffsetTooSmall, 0, 6));
    assert_eq!(names(&scene.path().join("consumequeue/t/0"))[0], format!("{:020}", 6 * 20));
    // A queue whose messages were all removed keeps its end.
    assert_eq!(outcome(&store, "gone", 0), (ReadOutcome::OffsetTooSmall, 0, 1));
    assert_eq!(outcome(&store, "gone", 1), (ReadOutcome::OffsetOverflowOne, 0, 1));
    // The newest file always stays. Removing the same files again does nothing.
    assert_eq!(place(store.max_offset().get()).unwrap(), removed(2));
    assert_eq!(min(&store), 4 * SEGMENT);
    assert_eq!(place(store.max_offset().get()).unwrap(), removed(0));
    let error = place(store.max_offset().get() + 1).unwrap_err();
    assert_eq!(error.status(), Status::OffsetOutOfRange);
    let end = store.max_offset();
    let left = indexes(&store, "t");
    store.close().unwrap();
    let error = store.remove_before(PhysicalOffset::new(0)).unwrap_err();
    assert_eq!(error.status(), Status::StoreClosed);

    for rebuilt in [false, true] {
        if rebuilt {
            std::fs::remove_dir_all(scene.path().join("consumequeue/t")).unwrap();
            scene.remove_checkpoint();
        }
        let store = scene.open().unwrap();
        assert_eq!((min(&store), store.max_offset()), (4 * SEGMENT, end));
        assert_eq!(store.next_queue_offset("gone", 0).get(), 1);
        assert_eq!(store.next_queue_offset("t", 0).get(), 13);
        assert_eq!(indexes(&store, "t"), left);
        assert_eq!(outcome(&store, "gone", 1), (ReadOutcome::OffsetOverflowOne, 0, 1));
        store.close().unwrap();
    }
    let store = scene.open().unwrap();
    assert_eq!(store.append(&Message::new("gone", b"next")).unwrap().queue_offset.get(), 1);
    settle(&store);
    assert_eq!(indexes(&store, "gone"), [1]);
}

/// Retention also removes index files whose messages are all gone. Keys of other messages are still
/// found.
#[test]
fn the_key_index_follows() {
    let mut scene = scene();
    scene.options.max_hash_slot_num = 4;
    scene.options.max_index_num = 5;
    let store = scene.open().unwrap();
    let body = vec![1; THIRD];
    for number in 0..13 {
        let key = number.to_string();
        store.append(&Message::new("t", &body).keys(&[&key])).unwrap();
    }
    settle(&store);
    let directory = scene.path().join("index");
    let before = names(&directory);
    assert_eq!(store.remove_before(PhysicalOffset::new(3 * SEGMENT)).unwrap(), removed(3));
    let after = names(&directory);
    assert!(after.len() < before.len() && before.ends_with(&after), "{before:?} {after:?}");
    let find = |store: &Store, key: &str| store.query_key("t", key, 0, i64::MAX, 10).unwrap().len();
    assert_eq!((find(&store, "8"), find(&store, "9"), find(&store, "12")), (0, 1, 1));
    let killed = scene.copy();
    store.close().unwrap();
    for scene in [killed, scene] {
        let store = scene.open().unwrap();
        assert_eq!((find(&store, "8"), find(&store, "9"), find(&store, "12")), (0, 1, 1));
    }
}

/// A log can begin later than its queue. If the queue is built again, it has fillers before its
/// first message.
#[test]
fn a_rebuilt_queue_of_a_shortened_log_begins_with_fillers() {
    let mut scene = scene();
    scene.options.consume_queue_file_size_bytes = 200;
    let store = scene.open().unwrap();
    fill_files(&store, 5);
    assert_eq!(store.remove_before(PhysicalOffset::new(4 * SEGMENT)).unwrap(), removed(4));
    let left = indexes(&store, "t");
    assert_eq!(left, [12, 13, 14, 15]);
    store.close().unwrap();
    std::fs::remove_dir_all(scene.path().join("consumequeue")).unwrap();
    let store = scene.open().unwrap();
    assert_eq!(indexes(&store, "t"), left);
    assert_eq!(outcome(&store, "t", 11), (ReadOutcome::OffsetTooSmall, 0, 12));
    let file = scene.path().join(format!("consumequeue/t/0/{:020}", 200));
    let units = std::fs::read(file).unwrap();
    let filler = [&[0; 8][..], &[0x7F, 0xFF, 0xFF, 0xFF], &[0; 8]].concat();
    assert_eq!(units[..40], [filler.clone(), filler].concat());
    assert_eq!(units[40..48], (4 * SEGMENT).to_be_bytes());
    // Retention can remove more files of this queue.
    assert_eq!(store.remove_before(PhysicalOffset::new(5 * SEGMENT)).unwrap(), removed(1));
    assert_eq!(indexes(&store, "t"), [15]);
}

/// The age of a log file is that of its newest message, because the copy of a store has new file
/// times.
#[test]
fn a_file_is_as_old_as_its_newest_message() {
    let scene = scene();
    let store = scene.open().unwrap();
    fill(&store, 2, THIRD);
    scene.clock.advance_wall_and_steady(50 * HOUR_MS);
    fill(&store, 4, THIRD);
    scene.clock.advance_wall_and_steady(100 * HOUR_MS);
    fill(&store, 1, THIRD);
    settle(&store);
    let scene = scene.copy();
    store.close().unwrap();
    let store = scene.open().unwrap();
    // The newest messages of the first two files are 100 hours old, but the files themselves are
    // new.
    scene.clock.set_wall_by(-28 * HOUR_MS - 1);
    assert_eq!(store.remove_expired().unwrap(), removed(0));
    scene.clock.advance_wall_and_steady(1);
    assert_eq!(store.remove_expired().unwrap(), removed(2));
    assert_eq!(min(&store), 2 * SEGMENT);
    assert_eq!(indexes(&store, "t"), [6]);
    assert_eq!(scene.disk.count(Call::Modified, "commitlog"), 0);
}

/// If the first message of the next file is much newer, the store reads the file once to find its
/// newest message.
#[test]
fn the_newest_message_is_found_inside_a_file() {
    let mut scene = scene();
    scene.options.file_reserved_time_hours = 10;
    let store = scene.open().unwrap();
    fill(&store, 2, THIRD);
    scene.clock.advance_wall_and_steady(5 * HOUR_MS);
    fill(&store, 1, THIRD);
    scene.clock.advance_wall_and_steady(9 * HOUR_MS);
    fill(&store, 1, THIRD);
    settle(&store);
    // The file has messages that are 14 and 9 hours old. The next file has a new one.
    assert_eq!(store.remove_expired().unwrap(), removed(0));
    scene.clock.advance_wall_and_steady(HOUR_MS);
    assert_eq!(store.remove_expired().unwrap(), removed(1));
}

/// If a file cannot be read, its modification time counts.
#[test]
fn an_unreadable_file_is_as_old_as_its_last_modification() {
    let mut scene = scene();
    scene.options.consume_queue_enable = false;
    let store = scene.open().unwrap();
    fill(&store, 3, THIRD);
    scene.clock.advance_wall_and_steady(80 * HOUR_MS);
    fill(&store, 1, THIRD);
    store.flush().unwrap();
    // The second record is damaged while the store is open.
    let second = store.scan(store.min_offset()).unwrap().nth(1).unwrap().unwrap();
    scene.overwrite(second.physical_offset().get(), &[0xFF; 8]);
    // The clock of the test is in the past, so this file and the next one seem to be modified in
    // the future.
    scene.clock.set_wall_by(-1);
    assert_eq!(store.remove_expired().unwrap(), removed(0));
    assert_eq!(scene.disk.count(Call::Modified, "commitlog"), 2);
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    let now = i64::try_from(now.as_millis()).unwrap();
    let wall = 1_700_000_000_000 + 80 * HOUR_MS - 1;
    scene.clock.advance_wall_and_steady(now - wall + 71 * HOUR_MS);
    let next = store.scan(PhysicalOffset::new(SEGMENT)).unwrap().next().unwrap().unwrap();
    assert!(next.store_timestamp_ms() < now);
    scene.disk.fail(Call::Modified, "", Hits::From(1), libc::EIO);
    // Usually the first message after the file shows that those in the file are older.
    scene.overwrite(0, &[0xFF; 8]);
    assert_eq!(store.remove_expired().unwrap(), removed(0), "nobody knows its time");
    scene.disk.clear_faults();
    assert_eq!(store.remove_expired().unwrap(), removed(0));
    scene.clock.advance_wall_and_steady(2 * HOUR_MS);
    assert_eq!(store.remove_expired().unwrap(), removed(1));
}

#[test]
fn bytes_beyond_the_limit_go_but_never_the_newest_file() {
    let mut scene = scene();
    scene.options.max_total_bytes = 3 * SEGMENT;
    let store = scene.open().unwrap();
    fill_files(&store, 6);
    assert_eq!(store.remove_expired().unwrap(), removed(4));
    assert_eq!(min(&store), 4 * SEGMENT);
    assert_eq!(store.remove_expired().unwrap(), removed(0));
    store.close().unwrap();
    scene.options.max_total_bytes = 1;
    let store = scene.open().unwrap();
    assert_eq!(store.remove_expired().unwrap(), removed(2));
    assert_eq!(store.remove_expired().unwrap(), removed(0));
    assert_eq!(bodies(&store).len(), 1);
}

/// Otherwise these calls would find nothing after some appends.
#[test]
fn a_removal_on_request_syncs_first() {
    let remove = [
        |store: &Store| store.remove_before(store.max_offset()),
        |store: &Store| store.remove_expired(),
        |store: &Store| store.remove_consumed(),
    ];
    for (remove, queues) in remove.into_iter().zip([true, false, true]) {
        let mut scene = scene();
        scene.options.max_total_bytes = 1;
        scene.options.consume_queue_enable = queues;
        let store = scene.open().unwrap();
        fill(&store, 7, THIRD);
        if queues {
            store.commit_offset("g", "t", 0, QueueOffset::new(7)).unwrap();
        }
        assert_eq!(remove(&store).unwrap(), removed(2));
    }
}

#[test]
fn what_is_not_dispatched_stays() {
    let mut scene = scene();
    scene.options.flush_consume_queue_interval_ms = 1;
    let store = scene.open().unwrap();
    fill(&store, 7, THIRD);
    let end = store.max_offset();
    assert!(store.wait_dispatched(end, PATIENCE).unwrap());
    store.flush().unwrap();
    eventually("noted", || scene.notes().dispatched_offset == end.get());
    scene.disk.fail(Call::WriteAt, "consumequeue", Hits::From(1), libc::ENOSPC);
    fill(&store, 3, THIRD);
    store.flush().unwrap();
    eventually("the dispatcher is blocked", || store.dispatch_error().is_some());
    assert_eq!(store.remove_before(store.max_offset()).unwrap(), removed(2));
    assert_eq!(store.remove_before(store.max_offset()).unwrap(), removed(0));
    scene.disk.clear_faults();
    settle(&store);
    assert_eq!(store.remove_before(store.max_offset()).unwrap(), removed(1));
    assert_eq!(indexes(&store, "t"), [9]);
}

#[test]
fn a_file_goes_only_after_the_log_is_synced() {
    for has_queues in [true, false] {
        let mut scene = scene();
        scene.options.consume_queue_enable = has_queues;
        let store = scene.open().unwrap();
        fill(&store, 7, THIRD);
        assert_eq!(store.durable_offset().get(), 0);
        let end = store.max_offset();
        assert_eq!(store.cleaner().remove_before(end.get()).unwrap(), removed(2));
        assert_eq!(store.durable_offset(), end);
    }
}

/// After a power failure, a queue must still have its end. Its newest file may exist without being
/// written or synced, so an older file must stay, too.
#[test]
fn the_next_index_of_a_queue_survives_a_power_cut() {
    let mut scene = scene();
    scene.options.flush_consume_queue_interval_ms = 1;
    let store = scene.open().unwrap();
    for _ in 0..2 {
        store.append(&Message::new("rare", b"body")).unwrap();
    }
    fill_files(&store, 1);
    eventually("noted", || scene.notes().dispatched_offset == store.max_offset().get());
    scene.disk.fail(Call::WriteAt, "rare/0/00000000000000000040", Hits::From(1), libc::ENOSPC);
    let third = store.append(&Message::new("rare", b"lost")).unwrap();
    eventually("the dispatcher is blocked", || store.dispatch_error().is_some());
    let directory = scene.path().join("consumequeue/rare/0");
    assert_eq!(names(&directory).len(), 2, "the next file was made");
    assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap(), removed(1));
    assert_eq!(names(&directory).len(), 2);
    let cut = scene.copy();
    scene.disk.clear_faults();
    // A job queue neither saves these ends nor syncs the third message for them.
    std::fs::remove_file(cut.path().join("config/queueEnds.json")).unwrap();
    cut.overwrite(third.physical_offset.get(), &vec![0; third.size_bytes as usize]);
    let after = cut.open().unwrap();
    assert_eq!(after.next_queue_offset("rare", 0).get(), 2);
    // When the third message is in a durable queue file, the first two are not needed.
    settle(&store);
    fill_files(&store, 1);
    assert_eq!(store.remove_before(PhysicalOffset::new(2 * SEGMENT)).unwrap(), removed(1));
    assert_eq!(names(&directory), [format!("{:020}", 40)]);
}

/// R6. RocketMQ drops a file from memory even if it could not delete it, and at the next start the
/// file is back. Here the file stays in the log, and no later file is removed.
#[test]
fn a_file_that_cannot_be_removed_stays() {
    for (call, errno) in [(Call::Remove, libc::EACCES), (Call::SyncDirectory, libc::EIO)] {
        let scene = scene();
        let store = scene.open().unwrap();
        fill_files(&store, 4);
        scene.disk.fail(call, "commitlog", Hits::Own(2), errno);
        let error = store.remove_before(PhysicalOffset::new(3 * SEGMENT)).unwrap_err();
        assert_eq!(error.os_code(), Some(errno), "{call:?}");
        assert!(error.path().unwrap().ends_with(format!("{SEGMENT:020}")), "{error}");
        assert_eq!(min(&store), SEGMENT);
        // The queues lose only the messages of removed log files. All other messages can be read.
        assert_eq!(indexes(&store, "t").len(), 10);
        assert_eq!(bodies(&store).len(), 10);
        assert!(scene.file(2 * SEGMENT).exists());
        scene.disk.clear_faults();
        assert_eq!(store.remove_before(PhysicalOffset::new(3 * SEGMENT)).unwrap(), removed(2));
        assert_eq!(indexes(&store, "t").len(), 4);
        store.close().unwrap();
        assert_eq!(bodies(&scene.open().unwrap()).len(), 4);
    }
}

/// A kill or a disk error can interrupt retention at any removal or sync. The store must still open
/// with all messages that retention had to keep, at the same queue offsets.
#[test]
fn a_kill_at_any_step_leaves_a_whole_store() {
    for call in [Call::Remove, Call::SyncDirectory, Call::Open, Call::SyncData, Call::WriteAt] {
        let mut number = 0;
        loop {
            number += 1;
            let scene = scene();
            let store = scene.open().unwrap();
            store.append(&Message::new("gone", b"in the first file")).unwrap();
            fill_files(&store, 4);
            scene.disk.forget_calls();
            scene.disk.fail(call, "", Hits::Nth(number), libc::EIO);
            let outcome = store.remove_before(PhysicalOffset::new(3 * SEGMENT));
            let made = scene.disk.count(call, "") as u64;
            let after = scene.copy();
            scene.disk.clear_faults();
            drop(store);
            let store = after.open().unwrap();
            let least = if outcome.is_ok() { 3 * SEGMENT } else { 0 };
            assert!((least..=3 * SEGMENT).contains(&min(&store)), "{call:?} {number}");
            let left = indexes(&store, "t");
            assert_eq!(left.last(), Some(&12));
            assert_eq!(bodies(&store).len(), left.len() + usize::from(min(&store) == 0));
            assert_eq!(store.next_queue_offset("gone", 0).get(), 1);
            store.remove_before(PhysicalOffset::new(3 * SEGMENT)).unwrap();
            assert_eq!(indexes(&store, "t"), [9, 10, 11, 12]);
            let queue = names(&after.path().join("consumequeue/t/0"));
            assert_eq!(queue[0], format!("{:020}", 8 * 20), "{call:?} {number}");
            if made < number {
                assert!(call == Call::WriteAt || number > 1, "{call:?} is never made");
                break;
            }
        }
    }
}

/// R5. RocketMQ finally unmaps a file even if it is still read. In cairnlog, a view keeps its
/// bytes. A scan reads its file to the end before it reports the removal.
#[test]
fn views_outlive_the_removal_of_their_file() {
    let scene = scene();
    let store = scene.open().unwrap();
    let places = fill(&store, 7, THIRD);
    settle(&store);
    let view = store.read_at(places[0]).unwrap();
    let mut scan = store.scan(places[0]).unwrap();
    let mut fresh = store.scan(places[0]).unwrap();
    scan.next().unwrap().unwrap();
    assert_eq!(store.remove_before(PhysicalOffset::new(2 * SEGMENT)).unwrap(), removed(2));
    assert_eq!(view.body(), vec![b'x'; THIRD]);
    for place in &places[1..3] {
        assert_eq!(scan.next().unwrap().unwrap().physical_offset(), *place);
    }
    for scan in [&mut scan, &mut fresh] {
        for _ in 0..2 {
            let error = scan.next().unwrap().unwrap_err();
            assert_eq!(error.status(), Status::OffsetOutOfRange);
            assert!(error.to_string().contains("expected 131072 or more"), "{error}");
        }
        let error = scan.next_timeout(PATIENCE).unwrap_err();
        assert_eq!(error.status(), Status::OffsetOutOfRange);
    }
    let mut again = store.scan(store.min_offset()).unwrap();
    assert_eq!(again.next().unwrap().unwrap().physical_offset(), places[6]);
    store.close().unwrap();
    assert!(again.next().is_none());
    assert_eq!(scan.next().unwrap().unwrap_err().status(), Status::StoreClosed);
    assert_eq!(view.body().len(), THIRD);
}

/// An inner batch has its unit at its first queue offset and fillers after it. The fillers belong
/// to the batch. They must not hide later messages, and a file with some of them must stay as long
/// as the batch.
#[test]
fn fillers_inside_a_batch_live_as_long_as_the_batch() {
    let scene = scene();
    let store = scene.open().unwrap();
    let mut items = Vec::new();
    for _ in 0..5 {
        encode_batch_item(&mut items, 0, b"item", b"").unwrap();
    }
    let shared = Message::new("b", b"");
    let append = || {
        let batch = EncodedBatch { shared, items: &items };
        store.append_inner_batch(&batch).unwrap().queue_offset.get()
    };
    assert_eq!((append(), append()), (0, 5));
    fill(&store, 4, THIRD);
    let kept = append();
    assert_eq!((kept, append()), (10, 15));
    fill_files(&store, 1);
    assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap(), removed(1));
    let range = store.queue_range("b", 0).unwrap().unwrap();
    assert_eq!((range.start.get(), range.end.get()), (10, 20));
    assert_eq!(outcome(&store, "b", 10).0, ReadOutcome::Found);
    store.close().unwrap();
    let store = scene.open().unwrap();
    let range = store.queue_range("b", 0).unwrap().unwrap();
    assert_eq!((range.start.get(), range.end.get()), (10, 20));
}

#[test]
fn removed_dead_letters_are_counted_unless_they_were_tried_again() {
    let scene = scene();
    let store = scene.open().unwrap();
    let add = |topic, count| {
        for _ in 0..count {
            store.append(&Message::new(topic, b"failed")).unwrap();
        }
        settle(&store);
    };
    for (group, topic) in [("mail", "%DLQ%mail"), ("shipping", "%DLQ%shipping")] {
        add(topic, 2);
        assert_eq!(store.retry_dead_letters(group).unwrap(), 2);
    }
    add("%DLQ%mail", 1);
    add("%DLQ%billing", 3);
    fill_files(&store, 1);
    add("%DLQ%billing", 1);
    let (_, mut warnings) = super::warnings_of(|| store.remove_before(store.max_offset()).unwrap());
    warnings.retain(|warning| warning.contains("dead") || warning.contains("%DLQ%"));
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].contains("group=\"billing\" dead_letters=3"), "{warnings:?}");
    assert!(warnings[1].contains("group=\"mail\" dead_letters=1"), "{warnings:?}");
}

#[test]
fn a_scan_from_the_end_of_the_last_removed_message_has_missed_nothing() {
    for has_queues in [true, false] {
        let mut scene = scene();
        scene.options.consume_queue_enable = has_queues;
        let store = scene.open().unwrap();
        let starts = fill(&store, 7, THIRD);
        let ends: Vec<_> =
            starts.iter().map(|it| store.read_at(*it).unwrap().end_offset()).collect();
        let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
        let mut running = store.scan(ends[5]).unwrap();
        assert_eq!(store.remove_before(starts[6]).unwrap(), removed(2));
        assert_eq!(running.next().unwrap().unwrap().physical_offset(), starts[6]);
        reader.watched.list_now();
        let killed = scene.copy();
        let later_reader = Store::open_reader(killed.path(), &scene.options).unwrap();
        for log in [&*store, &*reader, &*later_reader, &*killed.open().unwrap()] {
            for begun in [log.scan(ends[5]), log.follow("t", ends[5], crate::Filter::all())] {
                assert_eq!(begun.unwrap().next().unwrap().unwrap().physical_offset(), starts[6]);
            }
            for missed in [ends[2], ends[4]] {
                assert_eq!(log.scan(missed).unwrap_err().status(), Status::OffsetOutOfRange);
            }
        }
    }
}
