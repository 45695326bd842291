//! Delayed messages with a clock that the test controls, on failing disks, and after kills.

use std::path::Path;
use std::time::Duration;

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::retention::THIRD;
use super::scene::{Scene, wait_for_queues};
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::offset::AppendResult;
use crate::{
    ConsumerOptions, FlushMode, Message, PROPERTY_DELAY, PROPERTY_REAL_QUEUE_ID,
    PROPERTY_REAL_TOPIC, PropertyIter, QueueOffset, ReadRequest, RecordView, Store,
};

const STORED: &str = "config/delayOffset.json";

/// Appends a message with a delay level, and waits until its queue has it.
fn append(store: &Store, body: &[u8], level: u32) -> AppendResult {
    let message = Message::new("orders", body).queue_id(2).tag("a").delay_level(level);
    let placed = store.append(&message).unwrap();
    wait_for_queues(store);
    placed
}

/// Returns the bodies in the queue to which the messages are delivered.
fn arrived(store: &Store) -> Vec<Vec<u8>> {
    wait_for_queues(store);
    let batch = store.read(&ReadRequest::new("orders", 2, 0).max_messages(100)).unwrap();
    batch.messages().iter().map(|message| message.body().to_vec()).collect()
}

/// Returns the stored offset of a delay level.
fn stored(scene: &Scene, level: i32) -> Option<u64> {
    let disk = std::sync::Arc::new(crate::sys::disk::OsDisk);
    let offsets = crate::state::delay_offsets::DelayOffsets::load(disk, scene.path()).unwrap();
    offsets.get(level).map(|offset| offset.get())
}

/// Closes the store, and appends messages as another program does: the job table does not see them.
fn append_behind(scene: &mut Scene, store: &Store, messages: &[Message<'_>]) {
    store.close().unwrap();
    scene.options.consume_queue_enable = false;
    let other = scene.open().unwrap();
    other.append_many(messages, &mut Vec::new()).and_then(|()| other.close()).unwrap();
    scene.options.consume_queue_enable = true;
}

fn pairs<'a>(record: &RecordView<'a>) -> Vec<(&'a [u8], &'a [u8])> {
    let mut pairs: Vec<_> = PropertyIter::new(record.own_properties_raw()).collect();
    pairs.sort_unstable();
    pairs
}

fn delayed_in_each_way() -> [Message<'static>; 2] {
    let message = Message::new("orders", b"later");
    [message.delay_level(1), Message { due: crate::Due::After(Duration::from_secs(60)), ..message }]
}

#[test]
fn a_store_without_queues_refuses_a_delay() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_enable = false;
    let store = scene.open().unwrap();
    let end = store.max_offset();
    for message in delayed_in_each_way() {
        let error = store.append(&message).unwrap_err();
        assert!(error.to_string().contains("no message can wait"), "{error}");
    }
    assert_eq!(store.max_offset(), end);
}

#[test]
fn a_delayed_message_is_found_in_its_topic_by_the_id_of_its_append() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let ids = delayed_in_each_way().map(|it| store.append(&it).unwrap().offset_message_id());
    for id in &ids {
        assert_eq!(store.find_by_message_id("orders", id).unwrap().unwrap().body(), b"later");
        assert!(store.find_by_message_id("other", id).unwrap().is_none());
    }
    assert!(store.delete_topic("orders").unwrap());
    let assert_finds_none = |store: &crate::ReadableStore| {
        assert!(ids.iter().all(|id| store.find_by_message_id("orders", id).unwrap().is_none()));
    };
    assert_finds_none(&store);
    store.close().unwrap();
    let reader = crate::Store::open_reader(scene.path(), &scene.options).unwrap();
    assert_finds_none(&reader);
    assert!(ids.iter().all(|id| reader.find_message(id).unwrap().is_none()));
    std::fs::remove_dir_all(scene.path().join("config")).unwrap();
    assert_finds_none(&crate::Store::open_reader(scene.path(), &scene.options).unwrap());
    assert_finds_none(&scene.open().unwrap());
}

/// A delayed message gives the same record as in RocketMQ. The order of the properties may differ,
/// because Java writes them in the order of a hash map.
#[test]
fn a_delayed_record_is_that_of_rocketmq() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/v533-features");
    let manifest = std::fs::read_to_string(root.join("manifest.json")).unwrap();
    let manifest: serde_json::Value = serde_json::from_str(&manifest).unwrap();
    let mut compared = 0;
    for expected in manifest["records"].as_array().unwrap() {
        if expected["topic"] != SCHEDULE_TOPIC {
            continue;
        }
        let mut scene = Scene::new(FlushMode::Async);
        scene.options.store_host = "10.0.0.1:10911".parse().unwrap();
        let stored_at = expected["store_timestamp"].as_i64().unwrap();
        scene.clock.advance_wall_and_steady(stored_at - 1_700_000_000_000);
        let store = scene.open().unwrap();
        let offset = expected["physical_offset"].as_u64();
        let size = expected["total_size"].as_u64();
        let offset = offset.unwrap() as usize;
        let size = size.unwrap() as usize;
        let file = std::fs::read(root.join("store/commitlog/00000000000000000000")).unwrap();
        let theirs = &file[offset..offset + size];
        let layout = match crate::files::codec::record::parse(
            theirs,
            offset as u64,
            crate::files::codec::record::CrcCheck::Verify,
        ) {
            Ok(crate::files::codec::record::Parsed::Record(layout)) => layout,
            other => panic!("{other:?}"),
        };
        let theirs = RecordView::new(theirs, layout);
        let level = theirs.property(PROPERTY_DELAY).unwrap();
        let key = theirs.keys()[0].to_string();
        let message = Message {
            born_timestamp_ms: Some(theirs.born_timestamp_ms()),
            born_host: Some(theirs.born_host()),
            ..Message::new("delayed-target", theirs.body())
                .queue_id(3)
                .tag("later")
                .delay_level(level.parse().unwrap())
        };
        let keys = [&key[..]];
        let placed = store.append(&message.keys(&keys)).unwrap();
        wait_for_queues(&store);
        let ours = store.read_at(placed.physical_offset).unwrap();
        let ours = ours.record();
        assert_eq!(pairs(&ours), pairs(&theirs));
        // The records are equal up to the properties, except for their physical offset.
        let until = size - theirs.properties_raw().len();
        assert_eq!(ours.bytes()[..28], theirs.bytes()[..28]);
        assert_eq!(ours.bytes()[36..until], theirs.bytes()[36..until]);
        let queue = format!("consumequeue/{SCHEDULE_TOPIC}/{}/{:020}", theirs.queue_id(), 0);
        let unit = std::fs::read(scene.path().join(queue)).unwrap();
        let due = i64::from_be_bytes(unit[12..20].try_into().unwrap());
        assert_eq!(due, expected["tags_code"].as_i64().unwrap());
        compared += 1;
    }
    assert_eq!(compared, 3);
}

#[test]
fn messages_come_in_order_when_their_time_has_come() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let born = "10.1.2.3:4567".parse().unwrap();
    let message = Message {
        flag: 7,
        sys_flag: 2,
        born_host: Some(born),
        born_timestamp_ms: Some(55),
        reconsume_times: 3,
        ..Message::new("orders", b"first").queue_id(2).tag("a").keys(&["k"]).delay_level(2)
    };
    let placed = store.append(&message).unwrap();
    assert_eq!((placed.queue_id, placed.queue_offset.get()), (1, 0));
    append(&store, b"second", 2);
    append(&store, b"sooner", 1);
    assert!(arrived(&store).is_empty());
    scene.clock.advance_wall_and_steady(999);
    assert_eq!(store.deliver_due(), Some(Duration::from_millis(1)));
    assert!(arrived(&store).is_empty());
    scene.clock.advance_wall_and_steady(1);
    store.deliver_due();
    assert_eq!(arrived(&store), [b"sooner"]);
    scene.clock.advance_wall_and_steady(3999);
    store.deliver_due();
    assert_eq!(arrived(&store), [b"sooner"]);
    scene.clock.advance_wall_and_steady(1);
    store.deliver_due();
    assert_eq!(arrived(&store), [&b"sooner"[..], b"first", b"second"]);
    assert_eq!(store.stats().delayed_delivered, 3);
    let found = store.read(&ReadRequest::new("orders", 2, 1).max_messages(1)).unwrap();
    let found = found.messages()[0].record();
    assert_eq!((found.flag(), found.sys_flag(), found.reconsume_times()), (7, 2, 3));
    assert_eq!((found.born_host(), found.born_timestamp_ms()), (born, 55));
    assert_eq!(found.store_timestamp_ms(), placed.store_timestamp_ms + 5000);
    // The properties are those of the record that waited. They do not delay the message again.
    let waited = store.read_at(placed.physical_offset).unwrap();
    assert_eq!(found.properties_raw(), waited.properties_raw());
    assert_eq!(found.property(PROPERTY_DELAY).unwrap(), "2");
    assert_eq!(found.property(PROPERTY_REAL_TOPIC).unwrap(), "orders");
    assert_eq!(found.property(PROPERTY_REAL_QUEUE_ID).unwrap(), "2");
    assert_eq!(store.next_queue_offset(SCHEDULE_TOPIC, 1).get(), 2);
}

/// If a message is due later than its level allows, its time came from another clock.
#[test]
fn a_clock_that_is_turned_back_delays_nothing_for_long() {
    let mut scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, b"stored before", 3);
    scene.clock.set_wall_by(-86_400_000);
    store.close().unwrap();
    // The machine was started again, so the store cannot know how long it was closed. Another
    // opening does not begin the delay again.
    scene.boot_id = 2;
    for _ in 0..2 {
        let store = scene.open().unwrap();
        store.deliver_due();
        assert!(arrived(&store).is_empty());
        scene.clock.advance_wall_and_steady(5000);
        store.close().unwrap();
    }
    let store = scene.open().unwrap();
    store.deliver_due();
    assert_eq!(arrived(&store), [b"stored before"]);
}

/// Copies of earlier versions can have messages that were delivered before others of their run.
#[test]
fn a_delivery_says_nothing_about_messages_before_it() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    let bodies = [b"one", b"two", b"six"];
    let waiting = bodies.map(|body| append(&store, body, 1));
    let second = store.read_at(waiting[1].physical_offset).unwrap();
    let properties = [(PROPERTY_DELAY, "1"), (PROPERTY_REAL_TOPIC, "orders"), ("REAL_QID", "2")];
    let delivered = Message {
        born_timestamp_ms: Some(second.born_timestamp_ms()),
        born_host: Some(second.born_host()),
        prepared_transaction_offset: second.physical_offset().to_i64(),
        // Otherwise the level in its properties would delay it. This keeps it out of its queue.
        sys_flag: 0x4,
        ..Message::new("orders", second.body()).queue_id(2).properties(&properties)
    };
    append_behind(&mut scene, &store, &[delivered]);
    scene.clock.advance_wall_and_steady(1000);
    scene.options.schedule_enable = true;
    let store = scene.open().unwrap();
    store.deliver_due();
    assert_eq!(arrived(&store), [b"one", b"six"]);
}

/// Retention appended the messages again, and the process was killed before it could record that.
#[test]
fn what_is_appended_again_comes_once_after_a_kill() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, b"one", 1);
    let end = append(&store, b"two", 1).end_offset().get();
    store.keep_delayed_before(end).unwrap();
    wait_for_queues(&store);
    let copy = scene.copy();
    let store = copy.open().unwrap();
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    assert_eq!(arrived(&store), [b"one", b"two"]);
}

/// Q1. RocketMQ continues after a unit whose delivery throws an exception, so the message is lost.
/// cairnlog retries the same unit with a growing backoff, and later units wait.
#[test]
fn a_put_that_fails_is_tried_again() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    // The log file gets full, and the next one cannot be created.
    scene.disk.fail(Call::Create, "65536", Hits::From(1), libc::ENOSPC);
    append(&store, &[1; 40_000], 1);
    append(&store, &[2; 10], 1);
    scene.clock.advance_wall_and_steady(1000);
    for pause in [1000, 2000, 4000, 8000] {
        store.deliver_due();
        assert!(arrived(&store).is_empty());
        scene.clock.advance_monotonic(pause - 1);
        assert_eq!(store.deliver_due().unwrap(), Duration::from_millis(1));
        scene.clock.advance_monotonic(1);
    }
    for _ in 0..20 {
        scene.clock.advance_monotonic(60_000);
        store.deliver_due();
    }
    assert!(store.deliver_due().unwrap() <= Duration::from_secs(60));
    assert_eq!(store.stats().delayed_undeliverable, 0);
    scene.disk.clear_faults();
    scene.clock.advance_monotonic(60_000);
    store.deliver_due();
    assert_eq!(arrived(&store), [&[1; 40_000][..], &[2; 10]]);
    store.close().unwrap();
}

/// The store skips only messages that can never be delivered. It counts them, and they stay in the
/// log.
#[test]
fn what_can_never_be_delivered_holds_nothing_up() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let none: &[(&str, &str)] = &[(PROPERTY_DELAY, "1")];
    let own = [(PROPERTY_DELAY, "1"), (PROPERTY_REAL_TOPIC, SCHEDULE_TOPIC), ("REAL_QID", "0")];
    let illegal = [(PROPERTY_DELAY, "1"), (PROPERTY_REAL_TOPIC, "a/b"), ("REAL_QID", "0")];
    let half = "RMQ_SYS_TRANS_HALF_TOPIC";
    let refused = store.append(&Message::new(half, b"lost").delay_level(1)).unwrap_err();
    assert_eq!(refused.status(), crate::Status::TopicIllegal);
    let negative = [(PROPERTY_DELAY, "1"), (PROPERTY_REAL_TOPIC, "t"), ("REAL_QID", "-1")];
    for properties in [none, &own, &illegal, &negative] {
        let message = Message::new(SCHEDULE_TOPIC, b"lost").properties(properties);
        store.append(&message).unwrap();
    }
    let damaged = append(&store, b"damaged", 1);
    append(&store, b"good", 1);
    let body = store.read_at(damaged.physical_offset).unwrap().record().bytes().len() as u64;
    let record = damaged.physical_offset.get()..damaged.physical_offset.get() + body;
    let at = scene.bytes(record.clone()).windows(7).position(|part| part == b"damaged").unwrap();
    scene.overwrite(record.start + at as u64, b"D");
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    assert_eq!(arrived(&store), [b"good"]);
    let stats = store.stats();
    assert_eq!((stats.delayed_delivered, stats.delayed_undeliverable), (1, 5));
}

/// After a kill, the stored offsets may be old. The log then tells which messages were delivered.
#[test]
fn no_kill_loses_or_repeats_a_delayed_message() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.flush_delay_offset_interval_ms = 100;
    let store = scene.open().unwrap();
    append(&store, b"one", 1);
    append(&store, b"two", 1);
    let waiting = scene.copy();
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    assert_eq!(arrived(&store).len(), 2);
    let delivered = scene.copy();
    scene.clock.advance_monotonic(100);
    store.deliver_due();
    // The deliveries are not durable yet, so the offsets must not include them.
    assert_eq!(stored(&scene, 1), None);
    let undurable = scene.copy();
    store.flush().unwrap();
    scene.clock.advance_monotonic(100);
    store.deliver_due();
    assert_eq!(stored(&scene, 1), Some(2));
    let recorded = scene.copy();
    for copy in [waiting, delivered, undurable, recorded] {
        let store = copy.open().unwrap();
        store.deliver_due();
        let expected = [b"one", b"two"];
        assert_eq!(arrived(&store), expected);
        store.close().unwrap();
        assert_eq!(stored(&copy, 1), Some(2));
        let store = copy.open().unwrap();
        store.deliver_due();
        assert_eq!(arrived(&store), expected);
        append(&store, b"three", 1);
        scene.clock.advance_wall_and_steady(1000);
        store.deliver_due();
        assert_eq!(arrived(&store).len(), expected.len() + 1);
    }
}

#[test]
fn offsets_that_cannot_be_stored_are_stored_later() {
    let mut scene = Scene::new(FlushMode::Sync);
    scene.options.flush_delay_offset_interval_ms = 100;
    let store = scene.open().unwrap();
    append(&store, b"one", 1);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    store.flush().unwrap();
    scene.disk.fail(Call::Create, "delayOffset", Hits::From(1), libc::ENOSPC);
    scene.clock.advance_monotonic(100);
    assert!(store.deliver_due().is_some());
    assert_eq!(stored(&scene, 1), None);
    // Closing returns the error. The log is complete all the same, and tells that the message was
    // delivered.
    let copy = scene.copy();
    assert_eq!(store.close().unwrap_err().status(), crate::Status::DiskFull);
    assert!(!scene.path().join("abort").exists());
    // The store can be opened on the full disk, so that a program can free space.
    copy.disk.fail(Call::Create, "delayOffset", Hits::From(1), libc::ENOSPC);
    let store = copy.open().unwrap();
    store.deliver_due();
    assert_eq!(arrived(&store), [b"one"]);
    copy.disk.clear_faults();
    store.close().unwrap();
    assert_eq!(stored(&copy, 1), Some(1));
    scene.disk.clear_faults();
}

#[test]
fn a_store_may_leave_delivery_to_others() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    append(&store, b"waits", 1);
    scene.clock.advance_wall_and_steady(1000);
    assert_eq!(store.deliver_due(), None);
    store.close().unwrap();
    assert_eq!(stored(&scene, 1), None);
    scene.options.schedule_enable = true;
    let store = scene.open().unwrap();
    assert!(store.wait_message("orders", 2, QueueOffset::new(0), PATIENCE).unwrap());
    assert_eq!(arrived(&store), [b"waits"]);
}

/// An offset outside the queue is replaced by the nearest one inside. The file may belong to
/// another directory, or the queue was cut.
#[test]
fn stored_offsets_outside_the_queue_are_moved_into_it() {
    let scene = Scene::new(FlushMode::Async);
    std::fs::create_dir(scene.path().join("config")).unwrap();
    std::fs::write(scene.path().join(STORED), r#"{"offsetTable":{1:900}}"#).unwrap();
    let store = scene.open().unwrap();
    append(&store, b"early", 1);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    append(&store, b"next", 1);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    assert!(arrived(&store).ends_with(&[b"next".to_vec()]));
}

/// Removes the stored offsets or replaces them.
fn set_stored(scene: &Scene, content: Option<&str>) {
    for name in [STORED, "config/delayOffset.json.bak"] {
        let _ = std::fs::remove_file(scene.path().join(name));
    }
    if let Some(content) = content {
        std::fs::create_dir_all(scene.path().join("config")).unwrap();
        std::fs::write(scene.path().join(STORED), content).unwrap();
    }
}

/// The log has several files, equal messages, and messages that still wait.
#[test]
fn without_the_offsets_the_log_tells_what_was_delivered() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for _ in 0..5 {
        append(&store, b"alike", 1);
    }
    append(&store, b"two hours", 18);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    super::scene::fill(&store, 3, 40_000);
    append(&store, b"late", 1);
    store.close().unwrap();
    set_stored(&scene, None);
    let store = scene.open().unwrap();
    store.deliver_due();
    assert_eq!(arrived(&store), [b"alike"; 5]);
    scene.clock.advance_wall_and_steady(7_200_000);
    store.deliver_due();
    let mut rest = arrived(&store)[5..].to_vec();
    // Messages of different levels have no common order.
    rest.sort();
    assert_eq!(rest, [&b"late"[..], b"two hours"]);
}

/// If a copy takes long, its offsets can be newer than its log.
#[test]
fn offsets_of_a_later_copy_skip_nothing() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, b"before", 1);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    append(&store, b"one", 2);
    append(&store, b"two", 2);
    store.flush().unwrap();
    let copy = scene.copy();
    scene.clock.advance_wall_and_steady(5000);
    store.deliver_due();
    store.close().unwrap();
    std::fs::create_dir_all(copy.path().join("config")).unwrap();
    std::fs::copy(scene.path().join(STORED), copy.path().join(STORED)).unwrap();
    assert_eq!(stored(&copy, 2), Some(2));
    // RocketMQ does not store to which log the offsets belong.
    let of_rocketmq = copy.copy();
    set_stored(&of_rocketmq, Some(r#"{"offsetTable":{1:1,2:2}}"#));
    // The offsets would seem to fit when the log has grown.
    let mut grown = copy.copy();
    grown.options.schedule_enable = false;
    let store = grown.open().unwrap();
    store.append(&Message::new("other", &[0; 1000])).unwrap();
    store.close().unwrap();
    grown.options.schedule_enable = true;
    for copy in [copy, of_rocketmq, grown] {
        let store = copy.open().unwrap();
        store.deliver_due();
        assert_eq!(arrived(&store), [&b"before"[..], b"one", b"two"]);
    }
}

#[test]
fn the_id_and_the_unique_key_of_a_job_outlive_copies_and_rebuilds() {
    for (level, copies) in [(1, 0), (17, 3)] {
        let mut scene = Scene::new(FlushMode::Async);
        scene.options.dedup_window_ms = if copies == 0 { 1000 } else { 3_600_000 };
        let mut store = scene.open().unwrap();
        let _consumer = store.consumer("senders", ConsumerOptions::of_topic("orders")).unwrap();
        let job = Message::new("orders", b"job").delay_level(level);
        let id = store.append(&job).unwrap().offset_message_id();
        for round in 0..=copies {
            wait_for_queues(&store);
            scene.clock.advance_wall_and_steady(2000);
            store.deliver_due();
            scene.clock.advance_wall_and_steady(2000);
            for _ in 0..7 {
                store.append(&Message::new("other", &[0; THIRD])).unwrap();
            }
            store.flush().unwrap();
            wait_for_queues(&store);
            if round < copies {
                assert!(store.remove_before(store.max_offset()).unwrap().bytes > 0);
            }
            store.close().unwrap();
            // A rebuild need not read the log for unique keys.
            scene.clock.advance_wall_and_steady(5000);
            std::fs::remove_dir_all(scene.path().join("jobtable")).unwrap();
            store = scene.open().unwrap();
        }
        assert_eq!(store.cancel_ready("orders", &id).unwrap(), 1, "level {level}");
        let unique = Message { unique_key: Some("invoice"), ..job.keys(&["ada"]) };
        scene.options.dedup_window_ms = 3_600_000;
        store.close().unwrap();
        let store = scene.open().unwrap();
        store.append(&unique).unwrap();
        wait_for_queues(&store);
        scene.clock.advance_wall_and_steady(1000);
        store.deliver_due();
        wait_for_queues(&store);
        assert_eq!(store.cancel_ready("orders", "ada").unwrap(), 1);
        assert!(!store.append(&unique).unwrap().is_repeated, "level {level}");
    }
}

/// Messages that RocketMQ delivered do not name the record that waited.
#[test]
fn deliveries_of_rocketmq_are_recognised() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    let waiting = append(&store, b"one", 1);
    append(&store, b"two", 1);
    let one = store.read_at(waiting.physical_offset).unwrap();
    scene.clock.advance_wall_and_steady(1000);
    let text = |bytes| std::str::from_utf8(bytes).unwrap();
    let all = PropertyIter::new(one.own_properties_raw());
    let mut properties: Vec<_> = all.map(|(name, value)| (text(name), text(value))).collect();
    properties.reverse();
    // RocketMQ appends the delivery as a plain message. Only its properties have the delay level.
    let delivered = Message {
        born_timestamp_ms: Some(one.born_timestamp_ms()),
        born_host: Some(one.born_host()),
        sys_flag: 0x4,
        ..Message::new("orders", one.body()).queue_id(2).properties(&properties)
    };
    append_behind(&mut scene, &store, &[delivered]);
    scene.options.schedule_enable = true;
    let store = scene.open().unwrap();
    store.deliver_due();
    assert_eq!(arrived(&store), [b"two"], "the first one was delivered before");
}

/// A program uses its own delay levels. Other programs open its store with the default levels.
#[test]
fn other_delay_levels_change_no_due_time() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.message_delay_level = "1h 2h".to_owned();
    let store = scene.open().unwrap();
    append(&store, b"in an hour", 1);
    let waiting = scene.copy();
    drop(store);
    let mut others = waiting.copy();
    // In this copy the queues are built again.
    std::fs::remove_dir_all(others.path().join("consumequeue")).unwrap();
    for scene in [&mut others, &mut { waiting }] {
        scene.options.message_delay_level = crate::StoreOptions::default().message_delay_level;
        let store = scene.open().unwrap();
        append(&store, b"in a second", 1);
        scene.clock.advance_wall_and_steady(1000);
        store.deliver_due();
        assert_eq!(arrived(&store), [b"in a second"], "and it does not wait for the other");
        store.close().unwrap();
        let store = scene.open().unwrap();
        store.deliver_due();
        assert_eq!(arrived(&store).len(), 1);
        scene.clock.advance_wall_and_steady(3_598_999);
        store.deliver_due();
        assert_eq!(arrived(&store).len(), 1);
        scene.clock.advance_wall_and_steady(1);
        store.deliver_due();
        assert_eq!(arrived(&store), [&b"in a second"[..], b"in an hour"]);
        let found = store.read(&ReadRequest::new("orders", 2, 1)).unwrap();
        let first = found.messages()[0].properties().next().unwrap();
        assert_eq!(first.0, b"TAGS", "its own delay is gone");
        scene.clock.go_back(3_600_000);
    }
}

/// With the stored offsets, the store knows which messages were delivered after one that still
/// waits.
#[test]
fn no_opening_repeats_what_overtook_a_message_that_waits() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.message_delay_level = "1h".to_owned();
    let store = scene.open().unwrap();
    append(&store, b"in an hour", 1);
    store.close().unwrap();
    scene.options.message_delay_level = crate::StoreOptions::default().message_delay_level;
    let store = scene.open().unwrap();
    append(&store, b"in a second", 1);
    append(&store, b"of another level", 2);
    scene.clock.advance_wall_and_steady(5000);
    store.deliver_due();
    store.close().unwrap();
    let store = scene.open().unwrap();
    store.deliver_due();
    assert_eq!(arrived(&store), [&b"in a second"[..], b"of another level"]);
    append(&store, b"later", 1);
    scene.clock.advance_wall_and_steady(3_600_000);
    store.deliver_due();
    assert_eq!(arrived(&store).len(), 4);
}

/// A correction of less than 0.1 s does not count as a change of the clock.
#[test]
fn a_clock_that_is_corrected_moves_a_delay_by_no_more_than_that() {
    for step_ms in [-50, 50] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        append(&store, b"two hours", 18);
        scene.clock.set_wall_by(step_ms);
        store.deliver_due();
        assert!(arrived(&store).is_empty());
        scene.clock.advance_wall_and_steady(7_199_949);
        store.deliver_due();
        assert!(arrived(&store).is_empty(), "{step_ms}");
        scene.clock.advance_wall_and_steady(101);
        store.deliver_due();
        assert_eq!(arrived(&store), [b"two hours"]);
    }
}

/// Retention appends waiting messages again before it removes their files.
#[test]
fn waiting_messages_can_be_appended_again() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, b"gone", 1);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    append(&store, b"first", 18);
    scene.clock.advance_wall_and_steady(60_000);
    let second = append(&store, b"second", 18);
    scene.clock.advance_wall_and_steady(60_000);
    let end = second.physical_offset.get();
    store.keep_delayed_before(end).unwrap();
    wait_for_queues(&store);
    append(&store, b"third", 18);
    store.close().unwrap();
    let store = scene.open().unwrap();
    for (pass, expected) in [(7_079_999, 0), (1, 1), (59_999, 1), (1, 2), (60_000, 3)] {
        scene.clock.advance_wall_and_steady(pass);
        store.deliver_due();
        let delayed = arrived(&store);
        assert_eq!(delayed[1..], [&b"first"[..], b"second", b"third"][..expected]);
    }
}

/// The topic has inner batches, or gets its first one while a delayed message waits.
#[test]
fn a_batch_topic_refuses_delayed_messages_and_loses_none() {
    let scene = Scene::new(FlushMode::Async);
    let mut items = Vec::new();
    crate::encode_batch_item(&mut items, 0, b"item", b"").unwrap();
    let batch =
        crate::EncodedBatch { items: &items, shared: Message::new("orders", b"").queue_id(2) };
    let store = scene.open().unwrap();
    append(&store, b"waits", 1);
    assert_eq!(store.append_inner_batch(&batch).unwrap_err().status(), crate::Status::BatchIllegal);
    store.close().unwrap();
    // After reopening, the store does not know that a delayed message for this topic waits.
    let store = scene.open().unwrap();
    store.append_inner_batch(&batch).unwrap();
    let message = Message::new("orders", b"refused");
    let refused = store.append(&message.delay_level(1)).unwrap_err();
    assert_eq!(refused.status(), crate::Status::BatchIllegal);
    let refused = store.begin_transaction(&message).unwrap_err();
    assert_eq!(refused.status(), crate::Status::BatchIllegal);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    assert_eq!(store.stats().delayed_undeliverable, 0);
    let delivered = &arrived(&store)[1];
    assert!(delivered.windows(5).any(|part| part == b"waits"), "{delivered:?}");
    let copy = scene.copy();
    let killed = copy.open().unwrap();
    killed.deliver_due();
    assert_eq!(arrived(&killed).len(), 2, "it was delivered before the kill");
}

/// The message was accepted under other limits, and its properties leave no room for the CRC that
/// is added now.
#[test]
fn limits_do_not_apply_to_messages_that_wait() {
    let mut scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, &[7; 30_000], 1);
    let mut length = 32_767;
    let placed = loop {
        let value = "x".repeat(length);
        let properties = [("trace", &*value)];
        let message = Message::new("orders", b"long").queue_id(2).properties(&properties);
        match store.append(&message.delay_level(1)) {
            Ok(placed) => break placed,
            Err(_) => length -= 1,
        }
    };
    assert_eq!(
        store.read_at(placed.physical_offset).unwrap().record().properties_raw().len(),
        32_767
    );
    store.close().unwrap();
    scene.options.max_message_size_bytes = 1000;
    scene.options.append_record_crc = true;
    let store = scene.open().unwrap();
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    assert_eq!(arrived(&store), [&[7; 30_000][..], b"long"]);
}

/// Otherwise each open that delivers nothing would search the same part of the log again.
#[test]
fn an_opening_notes_how_far_it_searched_the_log() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    append(&store, b"due", 1);
    scene.clock.advance_wall_and_steady(1000);
    let end = store.append(&Message::new("orders", b"after")).unwrap().end_offset();
    store.close().unwrap();
    scene.options.schedule_enable = true;
    let store = scene.open().unwrap();
    let recorded = crate::DelayOffsets::read(scene.path()).unwrap();
    assert_eq!((recorded.log_end(), recorded.get(1)), (Some(end.get()), None));
    store.close().unwrap();
}

/// Messages that are appended in the same millisecond can be equal. Then only the number of a
/// broker's deliveries tells how many of them still wait.
#[test]
fn deliveries_of_rocketmq_end_no_equal_message_that_waits() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    store.append(&Message::new("orders", b"plain")).unwrap();
    let placed = [(); 5].map(|()| append(&store, b"equal", 1));
    let waited = store.read_at(placed[0].physical_offset).unwrap();
    scene.clock.advance_wall_and_steady(1000);
    let text = |bytes| std::str::from_utf8(bytes).unwrap();
    let all = PropertyIter::new(waited.own_properties_raw());
    let properties: Vec<_> = all.map(|(name, value)| (text(name), text(value))).collect();
    let delivered = Message {
        born_timestamp_ms: Some(waited.born_timestamp_ms()),
        born_host: Some(waited.born_host()),
        sys_flag: 0x4,
        ..Message::new("orders", waited.body()).queue_id(2).properties(&properties)
    };
    append_behind(&mut scene, &store, &[delivered; 3]);
    for (recorded, has_table) in [(0, false), (2, false), (3, false), (2, true), (3, true)] {
        let mut copy = scene.copy();
        copy.options.schedule_enable = true;
        if !has_table {
            std::fs::remove_dir_all(copy.path().join("jobtable")).unwrap();
        }
        set_stored(&copy, Some(&format!(r#"{{"offsetTable":{{1:{recorded}}}}}"#)));
        let store = copy.open().unwrap();
        store.deliver_due();
        assert_eq!(arrived(&store).len(), 2, "{recorded} {has_table}");
    }
}

/// A program can copy the record of a waiting message from another store.
#[test]
fn a_record_that_is_appended_to_the_schedule_topic_is_delivered() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, b"first", 1);
    store.deliver_due();
    let waits = [(PROPERTY_DELAY, "1"), (PROPERTY_REAL_TOPIC, "orders"), ("REAL_QID", "2")];
    let record = Message::new(SCHEDULE_TOPIC, b"copied").queue_id(0).properties(&waits);
    store.append(&record).unwrap();
    store.append_many(&[record; 2], &mut Vec::new()).unwrap();
    store.queue(SCHEDULE_TOPIC, 0).unwrap().append(&record).unwrap();
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    assert_eq!(arrived(&store).len(), 5);
}
