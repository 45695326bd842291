//! Look-ups and reads by queue return the messages of a topic: all of them, and nothing else.

use std::fs;
use std::os::unix::fs::FileExt;

use super::{offsets, open_reader, scene};
use crate::tests::scene::{Scene, fill};
use crate::{
    Filter, FlushMode, Message, PhysicalOffset, QueueOffset, ReadRequest, ReadableStore,
    ScanOptions,
};

const UNIT_BYTES: u64 = 20;

#[test]
fn no_look_up_finds_a_prepared_or_rolled_back_record() {
    let scene = scene();
    let store = scene.open().unwrap();
    let append = |sys_flag| {
        store.append(&Message { sys_flag, ..Message::new("t", b"m").keys(&["ada"]) }).unwrap()
    };
    let [plain, prepared, rolled_back] = [0, 4, 12].map(append);
    let check = |store: &ReadableStore| {
        let of_key = ScanOptions::new().key("ada");
        assert_eq!(offsets(store, &of_key), [plain.physical_offset]);
        assert_eq!(offsets(store, &of_key.topic("t")), [plain.physical_offset]);
        let find = |id: &str| store.find_by_message_id("t", id).unwrap();
        for max_messages in [1, 9] {
            let found = store.query_key("t", "ada", 0, i64::MAX, max_messages).unwrap();
            let found: Vec<_> = found.iter().map(|it| it.physical_offset()).collect();
            assert_eq!(found, [plain.physical_offset]);
        }
        assert_eq!(find("ada").unwrap().physical_offset(), plain.physical_offset);
        assert!(find(&prepared.offset_message_id()).is_none());
        assert!(find(&rolled_back.offset_message_id()).is_none());
    };
    check(&open_reader(&scene));
    check(&store);
    store.close().unwrap();
    check(&open_reader(&scene));
}

/// Checks that each way to read the first queue of a topic finds so many messages.
#[track_caller]
fn assert_queue_has(store: &ReadableStore, topic: &str, count: u64) {
    assert_eq!(store.queue_range(topic, 0).unwrap().map(|it| it.end.get()), Some(count));
    let last = store.read(&ReadRequest::new(topic, 0, count.cast_signed() - 1)).unwrap();
    assert_eq!(last.messages().len(), 1);
    let tail = store.tail(topic, 0, QueueOffset::new(0), Filter::all()).unwrap();
    assert_eq!(tail.map(Result::unwrap).count() as u64, count);
    assert!(store.topics().unwrap().iter().any(|listed| listed == topic));
}

/// A closed store with the checkpoint of a broker. It has 100 messages of `t`, and then one of
/// `later`. Its queues were synced up to the 40th message.
fn store_of_broker() -> Scene {
    let scene = scene();
    let store = scene.open().unwrap();
    let last_synced = fill(&store, 40, 2000)[39];
    let synced_ms = store.read_at(last_synced).unwrap().store_timestamp_ms();
    scene.clock.advance_wall_and_steady(1000);
    fill(&store, 60, 2000);
    store.append(&Message::new("later", b"m")).unwrap();
    store.close().unwrap();
    let mut checkpoint = [synced_ms; 3].map(i64::to_be_bytes).concat();
    checkpoint.resize(4096, 0);
    fs::write(scene.path().join("checkpoint"), checkpoint).unwrap();
    fs::remove_file(scene.path().join("metrics")).unwrap();
    scene
}

fn cut_queue(scene: &Scene, end: u64) {
    let path = scene.path().join("consumequeue/t/0/00000000000000000000");
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[0; 100 * UNIT_BYTES as usize], end * UNIT_BYTES).unwrap();
}

#[test]
fn a_reader_finds_the_messages_that_a_broker_has_not_dispatched() {
    let scene = store_of_broker();
    let check = || {
        let reader = open_reader(&scene);
        assert_queue_has(&reader, "t", 100);
        assert_queue_has(&reader, "later", 1);
    };
    cut_queue(&scene, 10);
    fs::remove_dir_all(scene.path().join("consumequeue/later")).unwrap();
    check();
    fs::remove_dir_all(scene.path().join("consumequeue")).unwrap();
    check();
}

#[test]
fn a_reader_finds_the_messages_whose_units_a_broker_has_not_synced() {
    let scene = store_of_broker();
    fs::write(scene.path().join("abort"), "").unwrap();
    cut_queue(&scene, 40);
    assert_queue_has(&open_reader(&scene), "t", 100);
}

#[test]
fn a_reader_finds_the_append_of_a_killed_writer_that_has_not_waited_for_its_sync() {
    let mut scene = scene();
    scene.options.flush_mode = FlushMode::Sync;
    let store = scene.open().unwrap();
    let message = Message::new("t", b"m").keys(&["ada"]);
    store.append(&message).unwrap();
    store.append(&message.wait_store_ok(false)).unwrap();
    let killed = scene.copy();
    assert_queue_has(&open_reader(&killed), "t", 2);
    assert_eq!(open_reader(&killed).query_key("t", "ada", 0, i64::MAX, 9).unwrap().len(), 2);
    let tail = open_reader(&killed);
    assert_eq!(tail.follow("t", PhysicalOffset::new(0), Filter::all()).unwrap().count(), 2);
}
