//! Readers that follow a store while it is written.

use std::sync::Arc;
use std::time::Duration;

use super::PATIENCE;
use super::fault_disk::{Call, FaultDisk, Hits};
use super::impossible::log_of;
use super::scene::{SEGMENT, Scene, fill};
use crate::indexes::consume_queue::{ConsumeQueues, DecodedUnit, WatchedLogBounds};
use crate::sys::disk::Access;
use crate::{
    Filter, FlushMode, LogReader, Message, QueueOffset, ReadOutcome, ReadRequest, Status, Store,
    StoreOptions,
};

struct Whole;

impl WatchedLogBounds for Whole {
    fn min(&self) -> u64 {
        0
    }

    fn end_now(&self) -> u64 {
        u64::MAX
    }
}

/// While files are created in a directory, a listing may leave out some new files and still show
/// later ones.
#[test]
fn a_listing_that_lacks_a_file_makes_no_hole_in_a_queue() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_file_size_bytes = 200;
    let store = scene.open().unwrap();
    fill(&store, 95, 10);
    store.close().unwrap();
    for lacked in 0..10 {
        let disk = FaultDisk::default();
        disk.hide("consumequeue/t/0", &format!("{:020}", lacked * 200), Hits::Own(1));
        let queues = ConsumeQueues::new(Arc::new(disk), scene.path(), &scene.options, Access::Read);
        let queue = queues.follow("t", 0, false, &Whole).unwrap().unwrap();
        let there = if lacked == 9 { 90 } else { 95 };
        assert_eq!(queue.range(), 0..there, "file {lacked} was lacked");
        for number in 0..there {
            assert!(
                matches!(queue.unit(number).unwrap(), DecodedUnit::Unit(_)),
                "{lacked}: {number}"
            );
        }
        queues.follow("t", 0, false, &Whole).unwrap();
        assert_eq!(queue.range(), 0..95);
    }
}

/// If the log skips queue offsets, a reader must not wait for messages there. The next message can
/// be in a later file of the queue. Then the rest of the earlier file stays empty, and the reader
/// must continue after it.
#[test]
fn a_reader_goes_on_behind_indexes_that_the_log_skips() {
    let indexes = [25, 26, 27, 28, 29, 60, 61, 75];
    let records: Vec<_> =
        indexes.iter().flat_map(|index| [("other", *index), ("t", *index)]).collect();
    let mut scene = log_of(&records);
    scene.options.consume_queue_file_size_bytes = 200;
    let store = scene.open().unwrap();
    let seen = store.tail("t", 0, QueueOffset::new(0), Filter::all()).unwrap();
    let seen: Vec<_> = seen.map(|message| message.unwrap().queue_offset().get()).collect();
    assert_eq!(seen, indexes);
    store.close().unwrap();
    let file = |number: u64| scene.path().join(format!("consumequeue/t/0/{:020}", number * 200));
    assert!([2, 6, 7].map(file).iter().all(|file| file.exists()));
    assert!([0, 1, 3, 4, 5].map(file).iter().all(|file| !file.exists()));
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    let read = |offset| {
        let batch = reader.read(&ReadRequest::new("t", 0, offset)).unwrap();
        (batch.outcome(), batch.next_offset())
    };
    assert_eq!(read(-1), (ReadOutcome::OffsetTooSmall, 25));
    assert_eq!(read(3), (ReadOutcome::OffsetTooSmall, 25));
    assert_eq!(read(33), (ReadOutcome::OffsetFoundNull, 60));
    let mut tail = reader.tail("t", 0, QueueOffset::new(0), Filter::all()).unwrap();
    for index in indexes {
        let message = tail.next_timeout(PATIENCE).unwrap().unwrap();
        assert_eq!(message.queue_offset().get(), index);
    }
    // The reader knows this at once, from the files of the queue or by reading the log.
    let there = |index| reader.wait_message("t", 0, QueueOffset::new(index), Duration::ZERO);
    assert!([0, 25, 33, 61, 75].into_iter().all(|index| there(index).unwrap()));
    assert!(!there(76).unwrap());
    // Messages that are in the log but not in the queue are missing, and no writer is there.
    std::fs::remove_file(file(6)).unwrap();
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    for index in [30, 59, 61] {
        let error = reader.read(&ReadRequest::new("t", 0, index)).unwrap_err();
        assert_eq!(error.status(), Status::Corruption, "{error}");
    }
}

/// A reader can be opened between any two steps in which a writer creates the store. The writer has
/// chosen another size of the log files than the reader.
#[test]
fn a_reader_that_is_opened_during_the_creation_gets_every_message() {
    let first = Scene::new(FlushMode::Async);
    let store = first.open().unwrap();
    fill(&store, 1, 10);
    store.close().unwrap();
    let calls = [Call::CreateDirectory, Call::Create, Call::WriteAt, Call::Rename, Call::SyncAll];
    let mut opened = 0;
    for (call, number) in calls
        .iter()
        .flat_map(|call| (1..=first.disk.count(*call, "").min(12)).map(move |nth| (*call, nth)))
    {
        let scene = Scene::new(FlushMode::Async);
        let gate = scene.disk.hold(call, "", Hits::Nth(number as u64));
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                let store = scene.open().unwrap();
                fill(&store, 8, 20_000);
                store.close().unwrap();
            });
            gate.wait_for_call();
            let reader = Store::open_reader(scene.path(), &StoreOptions::default());
            gate.open();
            writer.join().unwrap();
            match reader {
                Ok(reader) => {
                    opened += 1;
                    let mut tail = reader.tail("t", 0, QueueOffset::new(0), Filter::all()).unwrap();
                    for index in 0..8 {
                        let message = tail.next_timeout(PATIENCE).unwrap().unwrap();
                        assert_eq!(message.queue_offset().get(), index, "{call:?} {number}");
                    }
                }
                Err(error) => {
                    assert_eq!(error.status(), Status::StoreNotFound, "{call:?} {number}: {error}");
                }
            }
        });
    }
    assert!(opened > 5, "{opened}");
}

/// A writer can be killed while it writes a record, after the body and before the topic. The CRC
/// covers only the body. The reader must not show such a record, because recovery removes it and
/// gives its position to another one.
#[test]
fn a_reader_does_not_show_what_is_written_up_to_the_body_only() {
    let scene = Scene::new(FlushMode::Sync);
    let store = scene.open().unwrap();
    let first = store.append(&Message::new("topic", b"first")).unwrap().end_offset().get();
    for message in [Message::new("topic", b"second"), Message::new("topic", b"x").tag("tag")] {
        let killed = scene.copy();
        let placed = store.append(&message).unwrap();
        let end = placed.end_offset().get();
        let written = scene.bytes(placed.physical_offset.get()..end);
        // The lengths in the record are complete. The cut is after the length of the topic or of
        // the properties.
        let rest = if message.tag.is_some() { "TAGS_tag_".len() } else { "topic".len() + 2 };
        let begin = placed.physical_offset.get();
        killed.overwrite(begin, &written[..written.len() - rest]);
        let reader = Store::open_reader(killed.path(), &killed.options).unwrap();
        assert_eq!(reader.max_offset().get(), begin.max(first));
        killed.overwrite(begin, &written);
        assert_eq!(reader.max_offset().get(), end);
    }
    store.close().unwrap();
}

/// Closing a store removes the log file that was created ahead. A reader may have this file in its
/// list and must not fail.
#[test]
fn a_file_made_ahead_may_go_while_it_is_read() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 2, 20_000);
    super::scene::eventually("a file is made ahead", || scene.file(SEGMENT).exists());
    let log = LogReader::open(scene.path()).unwrap();
    store.close().unwrap();
    assert!(!scene.file(SEGMENT).exists());
    let entries: Vec<_> = log.entries(log.min_offset()).collect();
    assert!(entries.iter().all(Result::is_ok), "{entries:?}");
    assert_eq!(entries.len(), 2);
}

/// If a record has no CRC of its own, the CRC of the body does not cover its properties. In a log
/// that was not recovered, the last record may be torn there, and the reader must not show it.
#[test]
fn a_look_at_a_log_ends_at_a_record_without_its_end() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 2, 1000);
    let last = store.append(&Message::new("t", b"body").tag("cut").keys(&["short"])).unwrap();
    let begin = last.physical_offset.get();
    let end = store.max_offset().get();
    let killed = scene.copy();
    store.close().unwrap();
    let look = || {
        let log = LogReader::open(killed.path()).unwrap();
        let mut entries = log.entries(log.min_offset());
        let found: Vec<_> = entries.by_ref().collect();
        (found, entries.offset().get())
    };
    let (found, offset) = look();
    assert!(found.len() == 3 && found.iter().all(Result::is_ok) && offset == end);
    killed.overwrite(end - 3, &[0; 3]);
    let (found, offset) = look();
    assert_eq!((found.len(), offset), (3, begin));
    let error = found[2].as_ref().unwrap_err();
    assert_eq!((error.status(), error.offset()), (Status::Corruption, Some(begin)));
    assert_eq!(error.path(), Some(&*killed.file(0)));
    // After a clean shutdown no record is torn, so the zeros belong to the message.
    std::fs::remove_file(killed.path().join("abort")).unwrap();
    let (found, offset) = look();
    assert!(found.iter().all(Result::is_ok) && offset == end);
}

/// A crash has left a part of a record. A snapshot links to the same file, so the next writer
/// continues in a copy of the file.
#[test]
fn a_reader_goes_on_in_a_copy_of_a_file_with_a_torn_end() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 3, 100);
    store.close().unwrap();
    let end = store.max_offset();
    std::fs::hard_link(scene.file(0), scene.path().join("snapshot")).unwrap();
    scene.overwrite(end.get(), &[0, 0, 1, 0, 9]);
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    assert_eq!(reader.max_offset(), end);
    let store = Store::open(scene.path(), &scene.options).unwrap();
    fill(&store, 1, 100);
    assert!(reader.wait_readable(end, PATIENCE).unwrap());
}
