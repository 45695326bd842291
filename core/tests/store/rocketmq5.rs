//! Stores of RocketMQ 5: the files and messages that only this version writes.

use std::fs;
use std::path::Path;
use std::time::Duration;

use cairnlog::{
    ConsumerOptions, EncodedBatch, Filter, Message, PhysicalOffset, QueueOffset, ReadRequest,
    Status, Store, StoreOptions, encode_batch_item,
};

use crate::common::{LONG, as_record, patient_options};
use crate::roles::TestStore;

in_each_role!(
    a_group_gets_the_retries_of_pop_consumption,
    a_group_gets_and_counts_the_retries_that_it_made_on_a_cluster,
    light_queues_are_built_and_read,
    an_inner_batch_hides_no_message_behind_it_in_a_light_queue,
    a_dead_letter_does_not_take_the_place_of_its_message_in_light_queues,
    a_store_with_queues_in_rocksdb_is_only_read,
    group_offsets_in_rocksdb_keep_a_store_closed_until_they_are_exported,
    a_store_with_a_dledger_log_keeps_its_queues,
    messages_in_the_timer_are_delivered_when_they_are_due,
);

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options
}

/// Returns the bodies that a new member of a group gets, and their topics.
fn received(store: &Store, group: &str, topic: &str) -> Vec<(Vec<u8>, String)> {
    let consumer = store.consumer(group, ConsumerOptions::of_topic(topic)).unwrap();
    let mut received = Vec::new();
    loop {
        let deliveries = consumer.poll(32, Duration::from_millis(50)).unwrap();
        if deliveries.is_empty() {
            return received;
        }
        for delivery in deliveries {
            received.push((delivery.message().body().to_vec(), delivery.topic()));
            assert!(consumer.acknowledge(&delivery));
        }
    }
}

/// The broker stores an offset of the group when it creates a retry topic. Without this offset, the
/// topic can also belong to a group with a longer name.
fn a_group_gets_the_retries_of_pop_consumption() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options()).unwrap();
    let retry_topic = "%RETRY%billing_orders";
    for (topic, body) in [("orders", b"new".as_slice()), (retry_topic, b"failed before")] {
        let end = store.append(&Message::new(topic, body)).unwrap().end_offset();
        assert!(store.wait_dispatched(end, LONG).unwrap());
    }
    let first = QueueOffset::new(0);
    store.commit_offset("billing", "orders", 0, first).unwrap();
    assert_eq!(received(&store, "billing", "orders"), [(b"new".to_vec(), "orders".to_owned())]);

    store.commit_offset("billing", retry_topic, 0, first).unwrap();
    let retry = [(b"failed before".to_vec(), "orders".to_owned())];
    assert_eq!(received(&store, "billing", "orders"), retry);
    assert!(store.group_progress("billing").unwrap().iter().all(|queue| queue.lag() == 0));
    assert!(received(&store, "billing", "orders").is_empty());
    assert!(received(&store, "billing", "invoices").is_empty());
}

/// A broker has made the second retry, after the lease of a dead worker had ended.
fn a_group_gets_and_counts_the_retries_that_it_made_on_a_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options()).unwrap();
    let copies = "%CAIRN_RETRY%billing";
    let revived = "%RETRY%billing_%CAIRN_RETRY%billing";
    store.create_topic(copies, 1).unwrap();
    assert!(received(&store, "billing", "orders").is_empty());
    store.commit_offset("billing", revived, 0, QueueOffset::new(0)).unwrap();
    let hour = Duration::from_secs(3600);
    for (topic, delay) in [(copies, Duration::ZERO), (revived, Duration::ZERO), (copies, hour)] {
        let id = store.append(&Message::new("orders", b"job")).unwrap().offset_message_id();
        let properties = [("RETRY_TOPIC", "orders"), ("ORIGIN_MESSAGE_ID", &*id)];
        let retry = Message::new(topic, b"retry").properties(&properties);
        let end = store.append(&if delay.is_zero() { retry } else { retry.delay(delay) });
        assert!(store.wait_dispatched(end.unwrap().end_offset(), LONG).unwrap());
    }
    store.commit_offset("billing", "orders", 0, QueueOffset::new(3)).unwrap();
    let counts = || store.backlog("billing", "orders").map(|it| (it.ready, it.scheduled)).unwrap();
    let lag = || store.group_progress("billing").unwrap().iter().map(|it| it.lag()).sum::<u64>();
    assert_eq!((counts(), lag()), ((2, 1), 3));
    assert!(received(&store, "billing", "invoices").is_empty());
    let retry = (b"retry".to_vec(), "orders".to_owned());
    assert_eq!(received(&store, "billing", "orders"), [retry.clone(), retry]);
    assert_eq!((counts(), lag()), ((0, 1), 1));
    store.purge_topic("orders").unwrap();
    assert_eq!((counts(), lag()), ((0, 0), 0));
}

/// Appends messages to `orders`, one per call, and closes the store.
fn write_orders(directory: &Path, messages: &[Message<'_>]) {
    let store = TestStore::open(directory, &options()).unwrap();
    for message in messages {
        store.append(message).unwrap();
    }
    store.close().unwrap();
}

/// The first file of a queue.
fn queue_file(directory: &Path, topic: &str) -> std::path::PathBuf {
    directory.join("consumequeue").join(topic).join("0").join(format!("{:020}", 0))
}

/// RocketMQ can add a message to several light queues. The message has its queue offset in each of
/// them.
fn light_queues_are_built_and_read() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let places = [
        [("INNER_MULTI_DISPATCH", "%LMQ%a,%LMQ%b"), ("INNER_MULTI_QUEUE_OFFSET", "0,0")],
        [("INNER_MULTI_DISPATCH", "%LMQ%b"), ("INNER_MULTI_QUEUE_OFFSET", "1")],
    ];
    let messages = [
        Message::new("devices", b"other"),
        as_record(Message::new("devices", b"both").properties(&places[0])),
        as_record(Message::new("devices", b"second").properties(&places[1])),
    ];
    write_orders(path, &messages);
    for topic in ["%LMQ%a", "%LMQ%b"] {
        assert!(!queue_file(path, topic).exists(), "only RocketMQ gives out indexes there");
    }
    fs::remove_dir_all(path.join("consumequeue")).unwrap();
    fs::remove_file(path.join("checkpoint")).unwrap();
    // First the queues are built from the log alone. The second open uses their files.
    for _ in 0..2 {
        TestStore::open(path, &options()).unwrap().close().unwrap();
        let own = fs::read(queue_file(path, "devices")).unwrap();
        let [both, second] = [&own[20..40], &own[40..60]];
        assert_eq!(fs::read(queue_file(path, "%LMQ%a")).unwrap()[..40], [both, &[0; 20]].concat());
        assert_eq!(fs::read(queue_file(path, "%LMQ%b")).unwrap()[..40], [both, second].concat());
    }
    // Tails and groups count the offsets of the light queue, not those of the message's own queue.
    let store = TestStore::open(path, &options()).unwrap();
    let placed = store.append(&Message::new("%LMQ%b", b"third")).unwrap();
    assert_eq!(placed.queue_offset, QueueOffset::new(2));
    assert!(store.wait_dispatched(placed.end_offset(), LONG).unwrap());
    let mut tail = store.tail("%LMQ%b", 0, QueueOffset::new(0), Filter::all()).unwrap();
    assert_eq!(tail.next_timeout(LONG).unwrap().unwrap().body(), b"both");
    assert_eq!(tail.offset(), QueueOffset::new(1));
    store.commit_offset("phone", "%LMQ%b", 0, QueueOffset::new(0)).unwrap();
    let bodies: Vec<_> = received(&store, "phone", "%LMQ%b").into_iter().map(|got| got.0).collect();
    assert_eq!(bodies, [&b"both"[..], b"second", b"third"]);
    let offset = store.consumer_offset("phone", "%LMQ%b", 0).unwrap();
    assert_eq!(offset, Some(QueueOffset::new(3)));
}

fn an_inner_batch_hides_no_message_behind_it_in_a_light_queue() {
    let directory = tempfile::tempdir().unwrap();
    let place = |offset| [("INNER_MULTI_DISPATCH", "%LMQ%a"), ("INNER_MULTI_QUEUE_OFFSET", offset)];
    let mut items = Vec::new();
    for body in [b"a", b"b", b"c"] {
        encode_batch_item(&mut items, 0, body, b"").unwrap();
    }
    let store = TestStore::open(directory.path(), &options()).unwrap();
    let properties = place("0");
    let shared = as_record(Message::new("batches", b"").properties(&properties));
    store.append_inner_batch(&EncodedBatch { shared, items: &items }).unwrap();
    for offset in ["1", "2"] {
        store
            .append(&as_record(Message::new("devices", b"single").properties(&place(offset))))
            .unwrap();
    }
    store.close().unwrap();
    fs::remove_dir_all(directory.path().join("consumequeue")).unwrap();
    fs::remove_file(directory.path().join("checkpoint")).unwrap();
    let store = TestStore::open(directory.path(), &options()).unwrap();
    let mut bodies = Vec::new();
    let mut offset = 0;
    for _ in 0..3 {
        let one = ReadRequest::new("%LMQ%a", 0, offset).max_messages(1);
        let batch = store.read(&one).unwrap();
        bodies.extend(batch.messages().iter().map(|message| message.body().to_vec()));
        offset = batch.next_offset();
    }
    assert_eq!(bodies, [&items[..], b"single", b"single"]);
}

/// Retention has removed the message, but not its dead letter. The dead letter must not appear in
/// the light queues of the message.
fn a_dead_letter_does_not_take_the_place_of_its_message_in_light_queues() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let place = [("INNER_MULTI_DISPATCH", "%LMQ%a"), ("INNER_MULTI_QUEUE_OFFSET", "0")];
    write_orders(path, &[as_record(Message::new("devices", b"light").properties(&place))]);
    let store = TestStore::open(path, &options()).unwrap();
    let mut consuming = ConsumerOptions::of_topic("devices");
    consuming.max_reconsume_times = 0;
    consuming.start_from = cairnlog::StartFrom::First;
    let consumer = store.consumer("g", consuming).unwrap();
    let delivery = consumer.poll(1, LONG).unwrap().remove(0);
    for _ in 0..2 {
        store.append(&Message::new("other", &[7; 600_000])).unwrap();
    }
    assert!(consumer.retry_later(&delivery).unwrap());
    drop((delivery, consumer));
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    store.flush().unwrap();
    let second_file = PhysicalOffset::new(options().segment_size_bytes);
    assert_eq!(store.remove_before(second_file).unwrap().files, 1);
    store.close().unwrap();
    fs::remove_dir_all(path.join("consumequeue")).unwrap();
    fs::remove_file(path.join("checkpoint")).unwrap();
    TestStore::open(path, &options()).unwrap().close().unwrap();
    assert!(queue_file(path, "%DLQ%g").exists());
    assert!(!queue_file(path, "%LMQ%a").exists());
}

/// Creates the files that cairnlog recognizes a RocksDB database by.
fn make_database(directory: &Path) {
    fs::create_dir_all(directory).unwrap();
    fs::write(directory.join("CURRENT"), "MANIFEST-000005\n").unwrap();
    fs::write(directory.join("000004.log"), "x").unwrap();
}

fn a_store_with_queues_in_rocksdb_is_only_read() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    write_orders(path, &[Message::new("orders", b"20 pears")]);
    fs::remove_dir_all(path.join("consumequeue")).unwrap();
    make_database(&path.join("consumequeue"));
    let error = TestStore::open(path, &options()).unwrap_err();
    assert_eq!(error.status(), Status::ForeignFile);
    assert!(error.to_string().contains("RocksDB"), "{error}");
    assert_eq!(fs::read_dir(path.join("consumequeue")).unwrap().count(), 2);

    let reader = Store::open_reader(path, &options()).unwrap();
    assert_eq!(reader.scan(PhysicalOffset::new(0)).unwrap().count(), 1);
    let error = reader.read(&ReadRequest::new("orders", 0, 0)).unwrap_err();
    assert!(error.to_string().contains("RocksDB"), "{error}");
}

/// The newer one of database and file counts. RocketMQ writes the file when an administrator
/// exports the database.
fn group_offsets_in_rocksdb_keep_a_store_closed_until_they_are_exported() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    write_orders(path, &[Message::new("orders", b"20 pears")]);
    let config = path.join("config");
    make_database(&config.join("consumerOffsets"));
    let error = TestStore::open(path, &options()).unwrap_err();
    assert!(error.to_string().contains("offsets of the consumer groups"), "{error}");
    let hour = Duration::from_secs(3600);
    let exported = fs::File::create(config.join("consumerOffset.json")).unwrap();
    std::io::Write::write_all(&mut &exported, br#"{"offsetTable":{"orders@billing":{0:1}}}"#)
        .unwrap();
    exported.set_modified(std::time::SystemTime::now() - hour).unwrap();
    assert!(TestStore::open(path, &options()).is_err());
    exported.set_modified(std::time::SystemTime::now() + hour).unwrap();
    let store = TestStore::open(path, &options()).unwrap();
    let offset = store.consumer_offset("billing", "orders", 0).unwrap();
    assert_eq!(offset, Some(QueueOffset::new(1)));
}

/// The queues and group offsets of such a store belong to a log that cairnlog does not read.
fn a_store_with_a_dledger_log_keeps_its_queues() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    write_orders(path, &[Message::new("orders", b"20 pears")]);
    let log = path.join("commitlog").join(format!("{:020}", 0));
    let member = path.join("dledger-n0").join("data");
    fs::create_dir_all(&member).unwrap();
    fs::rename(log, member.join(format!("{:020}", 0))).unwrap();
    assert!(TestStore::open(path, &options()).is_err());
    assert!(queue_file(path, "orders").exists());
}

/// A message in RocketMQ's timer, for queue 0 of `reminders`.
fn timer_message<'a>(body: &'a [u8], properties: &'a [(&'a str, &'a str)]) -> Message<'a> {
    Message::new("rmq_sys_wheel_timer", body).properties(properties)
}

/// Waits until `reminders` has `count` messages, and a moment longer. Returns their bodies.
fn reminders(store: &Store, count: u64) -> Vec<Vec<u8>> {
    let mut tail = store.tail("reminders", 0, QueueOffset::new(0), Filter::all()).unwrap();
    let mut bodies = Vec::new();
    while (bodies.len() as u64) < count {
        let message = tail.next_timeout(LONG).unwrap().unwrap();
        bodies.push(message.body().to_vec());
    }
    std::thread::sleep(Duration::from_millis(50));
    bodies.extend(tail.next_timeout(Duration::ZERO).unwrap().map(|late| late.body().to_vec()));
    bodies
}

/// The producer has cancelled one of the messages. The broker has appended another one again
/// because its delay was long. The store delivers each message that is due once, even if it is
/// opened several times.
fn messages_in_the_timer_are_delivered_when_they_are_due() {
    const PAST: &str = "1700000000000";
    const FUTURE: &str = "32503680000000";
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let real = [("REAL_TOPIC", "reminders"), ("REAL_QID", "0")];
    let properties = |due, key, more: &[(&'static str, &'static str)]| {
        [&real, &[("TIMER_OUT_MS", due), ("UNIQ_KEY", key)], more].concat()
    };
    let all = [
        (b"call Ada".as_slice(), properties(PAST, "K1", &[])),
        (b"taken back", properties(PAST, "K2", &[])),
        (b"long delay", properties(PAST, "K3", &[])),
        (b"not due", properties(FUTURE, "K4", &[])),
        (b"-", properties(PAST, "K5", &[("TIMER_DEL_UNIQKEY", "reminders+K2")])),
        (b"long delay", properties(PAST, "K3", &[("TIMER_ROLL_TIMES", "1")])),
    ];
    let messages: Vec<_> = all.iter().map(|(body, own)| timer_message(body, own)).collect();
    let mut with_delivery = options();
    with_delivery.set("schedule_enable", "true").unwrap();
    let mut without_delivery = options();
    without_delivery.schedule_enable = false;
    let store = TestStore::open(path, &without_delivery).unwrap();
    for message in &messages {
        store.append(message).unwrap();
    }
    store.close().unwrap();
    for _ in 0..2 {
        let store = TestStore::open(path, &with_delivery).unwrap();
        assert_eq!(reminders(&store, 2), [b"call Ada".to_vec(), b"long delay".to_vec()]);
        store.close().unwrap();
    }
    // The file as the broker writes it. It says that the message at queue offset 5 was not
    // delivered, but the log shows that it was.
    let mut check = fs::read(path.join("config/timercheck")).unwrap();
    assert_eq!(check.len(), 4096);
    check[..8].copy_from_slice(&1_704_067_200_000i64.to_be_bytes());
    check[16..24].copy_from_slice(&5i64.to_be_bytes());
    fs::write(path.join("config/timercheck"), check).unwrap();
    let store = TestStore::open(path, &with_delivery).unwrap();
    assert_eq!(reminders(&store, 2), [b"call Ada".to_vec(), b"long delay".to_vec()]);
    store.close().unwrap();
}
