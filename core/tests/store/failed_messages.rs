//! The fields that retries and dead letters keep from the failed message.

use std::path::Path;
use std::time::Duration;

use cairnlog::{
    Consumer, ConsumerOptions, Delivery, EncodedBatch, JobState, Message, MessageView,
    PROPERTY_ERROR, PolledResult, ScanOptions, StartFrom, Status, Store, encode_batch_item,
};

use crate::common::{LONG, patient_options};
use crate::roles::TestStore;

in_each_role!(
    the_flags_of_the_body_stay,
    a_scan_of_all_topics_leaves_out_retries_and_dead_letters,
    an_inner_batch_comes_back_message_by_message,
    each_message_of_an_inner_batch_keeps_its_own_id,
    a_split_batch_runs_now_and_has_a_result_only_as_a_whole,
    a_split_batch_fails_if_one_of_its_messages_is_ended,
    a_forwarded_retry_names_the_topic_to_which_it_was_forwarded,
    a_message_at_the_limits_can_fail,
    a_copy_has_the_error_of_the_last_try_only,
    an_error_takes_no_room_from_the_properties_of_a_message,
);

/// The bits of the system flag that the store sets for IPv6 addresses.
const ADDRESSES: i32 = 0x30;

fn open(path: &Path) -> TestStore {
    open_with_limit(path, 1 << 20)
}

fn open_with_limit(path: &Path, max_message_size_bytes: u32) -> TestStore {
    let mut options = patient_options();
    options.max_message_size_bytes = max_message_size_bytes;
    options.segment_size_bytes = 1 << 20;
    // Messages to retry are delivered again at once.
    options.message_delay_level = "0s 0s 0s 0s".to_owned();
    TestStore::open(path, &options).unwrap()
}

fn join(store: &Store, group: &str, topic: &str, retries: i32) -> Consumer {
    let mut options = ConsumerOptions::of_topic(topic);
    options.start_from = StartFrom::First;
    options.max_reconsume_times = retries;
    store.consumer(group, options).unwrap()
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, LONG).unwrap().remove(0)
}

/// Lets the next message fail, and then its retry. Returns the retry and the dead letter.
fn fail_twice(store: &Store, group: &str, topic: &str) -> [MessageView; 2] {
    let consumer = join(store, group, topic, 1);
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    let retry = next(&consumer);
    assert!(consumer.retry_later(&retry).unwrap());
    let dead = next(&join(store, "undertaker", &format!("%DLQ%{group}"), 0));
    assert_eq!([retry.topic(), dead.topic()], [topic, topic]);
    [retry, dead].map(|delivery| delivery.message().clone())
}

fn the_flags_of_the_body_stay() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let zlib = b"\x78\x9C\x4B\x02\0\0\x63\0\x63";
    let lz4 = b"\x04\x22\x4D\x18\x60\x70\x73\x01\0\0\x80b\0\0\0\0";
    let zstd = b"\x28\xB5\x2F\xFD\0\x58\x09\0\0b";
    // The flag 0x2 says that a message has several tags.
    let stored = [(0, &b"b"[..]), (0x101, lz4), (0x201, zstd), (0x301, zlib), (0x2, b"b")];
    for (number, (flags, body)) in stored.into_iter().enumerate() {
        let topic = format!("t{number}");
        // The message belongs to a committed transaction, but its copies do not.
        store.append(&Message { sys_flag: flags | 0x8, ..Message::new(&topic, body) }).unwrap();
        for copy in fail_twice(&store, &format!("g{number}"), &topic) {
            assert_eq!(copy.record().sys_flag() & !ADDRESSES, flags, "{}", copy.topic());
            assert_eq!((copy.record().body(), copy.body()), (body, &b"b"[..]));
        }
    }
}

fn an_inner_batch_comes_back_message_by_message() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let mut items = Vec::new();
    encode_batch_item(&mut items, 7, b"one", b"colour\x01red\x02").unwrap();
    encode_batch_item(&mut items, 8, b"two", b"colour\x01blue\x02").unwrap();
    let shared = Message::new("t", b"").tag("fruit");
    store.append_inner_batch(&EncodedBatch { shared, items: &items }).unwrap();
    let consumer = join(&store, "g", "t", 1);
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    for (flag, body, colour) in [(7, &b"one"[..], "red"), (8, b"two", "blue")] {
        let delivery = next(&consumer);
        let message = delivery.message();
        assert_eq!((message.flag(), message.body()), (flag, body));
        assert_eq!(message.sys_flag() & !ADDRESSES, 0);
        assert_eq!(message.property("colour").unwrap(), colour);
        assert_eq!(message.tag().unwrap(), "fruit");
        assert_eq!(message.property("INNER_NUM"), None);
        assert_eq!((&*delivery.topic(), delivery.reconsume_times()), ("t", 1));
        assert!(consumer.acknowledge(&delivery));
    }
}

fn each_message_of_an_inner_batch_keeps_its_own_id() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let mut items = Vec::new();
    (0..3).for_each(|_| encode_batch_item(&mut items, 0, b"equal", b"").unwrap());
    let shared = Message::new("t", b"");
    store.append_inner_batch(&EncodedBatch { shared, items: &items }).unwrap();
    let consumer = join(&store, "g", "t", 2);
    let batch = next(&consumer);
    let messages = batch.message().unpack().unwrap();
    let ids = ["", "-1", "-2"].map(|index| batch.id() + index);
    for (id, message) in ids.iter().zip(messages) {
        let found = store.find_by_message_id("t", id).unwrap().unwrap();
        assert_eq!(found.offset_message_id(), message.offset_message_id());
        assert_eq!(store.job_state("g", id).unwrap(), JobState::Running);
    }
    assert!(consumer.retry_later(&batch).unwrap());
    for _ in 0..2 {
        let retries = [(); 3].map(|()| next(&consumer));
        assert_eq!(retries.each_ref().map(Delivery::id), ids);
        retries.iter().for_each(|retry| assert!(consumer.retry_later(retry).unwrap()));
    }
    let undertaker = join(&store, "undertaker", "%DLQ%g", 0);
    let letters = [(); 3].map(|()| next(&undertaker));
    assert_eq!(letters.each_ref().map(Delivery::id), ids);
    assert_eq!(store.job("g", &ids[2]).unwrap().unwrap().state, JobState::Dead);
    let result = store.result("g", &ids[2], LONG);
    assert_eq!(result.unwrap_err().status(), Status::JobDead);
    assert!(store.retry_dead_letter("g", &ids[2]).unwrap());
    let again = next(&consumer);
    assert!(store.cancel_job(&ids[1]).unwrap() && again.is_cancelled());

    let forwarded = Message::new("other", b"x").properties(&[("CAIRN_ITEM", "2")]);
    let id = store.append(&forwarded).unwrap().offset_message_id();
    assert_eq!(next(&join(&store, "h", "other", 0)).id(), id);
}

fn a_split_batch_fails_if_one_of_its_messages_is_ended() {
    type End = fn(&Store, &Delivery, &str) -> bool;
    let cancel: End = |store, job, id| {
        job.retry_after(Duration::from_hours(1)).unwrap() && store.cancel_job(id).unwrap()
    };
    let delete: End =
        |store, job, id| job.give_up().unwrap() && store.delete_dead_letter("g", id).unwrap();
    for (end, status) in [(cancel, Status::JobCancelled), (delete, Status::JobDead)] {
        for ended in 0..3 {
            let directory = tempfile::tempdir().unwrap();
            let store = open(directory.path());
            let (id, consumer, jobs) = split_batch(&store);
            assert!(jobs.iter().all(|job| job.message().property("CAIRN_ITEM").is_some()));
            assert!(jobs[(ended + 1) % 3].acknowledge_with_result(b"done").unwrap());
            assert!(consumer.acknowledge(&jobs[(ended + 2) % 3]));
            assert!(end(&store, &jobs[ended], &id));
            assert_eq!(store.result("g", &id, LONG).unwrap_err().status(), status);
        }
    }
}

fn a_split_batch_runs_now_and_has_a_result_only_as_a_whole() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let (id, consumer, [first, second, third]) = split_batch(&store);
    assert!(first.acknowledge_with_result(b"done").unwrap());
    assert!(matches!(store.poll_result("g", &id), Ok(PolledResult::Unfinished(_))));
    assert!(second.give_up().unwrap() && third.acknowledge_with_result(b"later").unwrap());
    assert_eq!(store.result("g", &id, LONG).unwrap_err().status(), Status::JobDead);
    assert!(store.retry_dead_letter("g", &id).unwrap());
    assert!(next(&consumer).acknowledge_with_result(b"last").unwrap());
    assert_eq!(store.result("g", &id, LONG).unwrap().unwrap(), b"done");
}

fn a_forwarded_retry_names_the_topic_to_which_it_was_forwarded() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.append(&Message::new("orders", b"20 pears")).unwrap();
    let [retry, _] = fail_twice(&store, "billing", "orders");
    let first = ["RETRY_TOPIC", "ORIGIN_MESSAGE_ID"].map(|name| retry.property(name).unwrap());
    assert_eq!(first[0], "orders");
    let properties = [("RETRY_TOPIC", &*first[0]), ("ORIGIN_MESSAGE_ID", &*first[1])];
    let passed_on = Message::new("packing", b"20 pears").properties(&properties);
    let placed = store.append(&passed_on).unwrap();
    let consumer = join(&store, "packers", "packing", 1);
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    let delivery = next(&consumer);
    assert_eq!(delivery.topic(), "packing");
    let origin = delivery.message().property("ORIGIN_MESSAGE_ID");
    assert_eq!(origin.unwrap(), placed.offset_message_id());
}

/// The copies of a failed message have more properties than the message.
fn a_message_at_the_limits_can_fail() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let body = [7; 100_000];
    let mut trace = "x".repeat(32_767);
    while store.append(&Message::new("t", &body).properties(&[("trace", &trace)])).is_err() {
        trace.pop();
    }
    assert!(trace.len() > 32_000);
    store.close().unwrap();
    let store = open_with_limit(directory.path(), 1000);
    let consumer = join(&store, "g", "t", 1);
    let dead = join(&store, "undertaker", "%DLQ%g", 0);
    for consumer in [&consumer, &consumer, &dead] {
        let delivery = next(consumer);
        assert_eq!(delivery.message().body(), body);
        assert_eq!(delivery.message().property("trace").unwrap(), trace);
        assert!(consumer.retry_later(&delivery).unwrap());
    }
}

fn a_copy_has_the_error_of_the_last_try_only() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.append(&Message::new("t", b"b")).unwrap();
    let consumer = join(&store, "g", "t", 3);
    let long = format!("x{}", "\u{e9}".repeat(600));
    let mut delivery = next(&consumer);
    for (given, kept) in
        [(Some("a\x01b\x02c\0"), Some("a b c ")), (None, None), (Some(&*long), Some(&long[..1023]))]
    {
        given.inspect(|error| delivery.clone().note_error(error));
        assert!(consumer.retry_later(&delivery).unwrap());
        delivery = next(&consumer);
        assert_eq!(delivery.message().property(PROPERTY_ERROR).as_deref(), kept);
    }
    delivery.note_error("first");
    delivery.note_error("last");
    assert!(consumer.retry_later(&delivery).unwrap());
    let dead = next(&join(&store, "undertaker", "%DLQ%g", 0));
    assert_eq!(dead.message().property(PROPERTY_ERROR).unwrap(), "last");
}

fn an_error_takes_no_room_from_the_properties_of_a_message() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let value = "v".repeat(32_000);
    store.append(&Message::new("t", b"b").properties(&[("own", &value)])).unwrap();
    let consumer = join(&store, "g", "t", 1);
    let first = next(&consumer);
    first.note_error(&"e".repeat(1000));
    assert!(consumer.retry_later(&first).unwrap());
    let retry = next(&consumer);
    assert_eq!((retry.id(), retry.message().property("own").unwrap()), (first.id(), value.into()));
    assert_eq!(retry.message().property(PROPERTY_ERROR), None);
}

/// Lets an inner batch of three messages fail. Returns its id, and the deliveries of its retries.
fn split_batch(store: &Store) -> (String, Consumer, [Delivery; 3]) {
    let items = cairnlog::encode_batch(&[Message::new("t", b"x"); 3]).unwrap();
    let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
    let id = store.append_inner_batch(&batch).unwrap().offset_message_id();
    let consumer = join(store, "g", "t", 2);
    assert!(next(&consumer).retry_after(Duration::from_hours(1)).unwrap());
    assert!(store.run_now("g", &format!("{id}-1")).unwrap());
    let retries = [(); 3].map(|()| next(&consumer));
    (id, consumer, retries)
}

fn a_scan_of_all_topics_leaves_out_retries_and_dead_letters() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for topic in ["t", "%own"] {
        store.append(&Message::new(topic, b"20 pears").keys(&["ada"])).unwrap();
    }
    let consumer = store.consumer("g", ConsumerOptions::of_topic("t")).unwrap();
    consumer.poll(1, LONG).unwrap()[0].retry_after(Duration::ZERO).unwrap();
    consumer.poll(1, LONG).unwrap()[0].give_up().unwrap();
    let topics = |options: ScanOptions<'_>| {
        Vec::from_iter(
            store.scan_with(&options).unwrap().map(|it| it.unwrap().topic().into_owned()),
        )
    };
    let all = ScanOptions::new;
    for options in [all(), all().name("uplink"), all().key("ada"), all().from_time(1)] {
        assert_eq!(topics(options), ["t", "%own"]);
    }
    assert_eq!(topics(all().reverse(true)), ["%own", "t"]);
    assert_eq!(store.scan(store.min_offset()).unwrap().count(), 2);
    for topic in ["%RETRY%g", "%DLQ%g"] {
        assert_eq!(topics(all().topic(topic)), [topic]);
    }
}
