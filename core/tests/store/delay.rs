//! Delayed messages through the public interface.

use std::time::Duration;

use cairnlog::{
    DelayQuery, EncodedBatch, FlushMode, Message, QueueOffset, ReadRequest, Status, Store,
    StoreOptions, Topics, encode_batch_item,
};

use crate::common::{LONG, as_record, patient_options};
use crate::roles::TestStore;

in_each_role!(
    delayed_messages_come_to_their_queue_by_themselves,
    a_topic_is_known_as_soon_as_a_message_is_to_come_to_it,
    only_what_asks_for_a_delay_is_delayed,
    many_messages_of_many_levels_all_come_once_and_in_order,
    a_reader_lists_the_messages_that_wait,
);

fn options(mode: FlushMode) -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options.flush_mode = mode;
    // Messages of the first level are due at once, those of the second never during a test.
    options.message_delay_level = "0s 10d".to_owned();
    options
}

fn bodies(store: &Store, topic: &str, queue_id: i32) -> Vec<Vec<u8>> {
    let batch = store.read(&ReadRequest::new(topic, queue_id, 0)).unwrap();
    batch.messages().iter().map(|message| message.body().to_vec()).collect()
}

/// Waits until `expected` messages were delivered, and checks that there are no more. The store
/// counts a message after it has delivered it.
fn wait_delivered(store: &Store, expected: u64) {
    let deadline = std::time::Instant::now() + LONG;
    while store.stats().delayed_delivered < expected && std::time::Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(1));
    }
    assert_eq!(store.stats().delayed_delivered, expected);
}

fn delayed_messages_come_to_their_queue_by_themselves() {
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let directory = tempfile::tempdir().unwrap();
        let store = TestStore::open(directory.path(), &options(mode)).unwrap();
        let queue = store.queue("orders", 4).unwrap();
        let pair = [("DELAY", "1"), ("shop", "north")];
        store.append(&Message::new("orders", b"field").queue_id(4).delay_level(1)).unwrap();
        store
            .append(&as_record(Message::new("orders", b"pair").queue_id(4).properties(&pair)))
            .unwrap();
        let placed = queue.append(&Message::new("", b"handle").delay_level(1)).unwrap();
        assert_eq!((placed.queue_id, placed.queue_offset.get()), (0, 2));
        queue.append(&Message::new("", b"much later").delay_level(99)).unwrap();
        assert!(store.wait_message("orders", 4, QueueOffset::new(2), LONG).unwrap());
        assert_eq!(bodies(&store, "orders", 4), [&b"field"[..], b"pair", b"handle"]);
        // A level above the highest one means the highest one.
        let first = QueueOffset::new(0);
        assert!(store.wait_message("SCHEDULE_TOPIC_XXXX", 1, first, LONG).unwrap());
        assert_eq!(bodies(&store, "SCHEDULE_TOPIC_XXXX", 1), [b"much later"]);
        let late = store.read(&ReadRequest::new("SCHEDULE_TOPIC_XXXX", 1, 0)).unwrap();
        assert_eq!(late.messages()[0].property("DELAY").unwrap(), "2");
        wait_delivered(&store, 3);
        store.close().unwrap();
        let store = TestStore::open(directory.path(), &options(mode)).unwrap();
        store.append(&Message::new("orders", b"after").queue_id(4).delay_level(1)).unwrap();
        assert!(store.wait_message("orders", 4, QueueOffset::new(3), LONG).unwrap());
        assert_eq!(bodies(&store, "orders", 4), [&b"field"[..], b"pair", b"handle", b"after"]);
    }
}

/// A broker serves only the topics in its topic file. So the store adds a topic as soon as it has a
/// delayed or half message for it. Otherwise a broker that continues with this store would deliver
/// the message to a topic that consumers cannot read.
fn a_topic_is_known_as_soon_as_a_message_is_to_come_to_it() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options(FlushMode::Async)).unwrap();
    store.append(&Message::new("orders", b"late").queue_id(11).delay_level(2)).unwrap();
    let queue = store.queue("returns", 1).unwrap();
    queue.append(&Message::new("", b"late").delay_level(2)).unwrap();
    store.begin_transaction(&Message::new("sales", b"open").queue_id(9)).unwrap();
    store.append(&Message::new("refused", b"").delay_level(2)).unwrap_err();
    store.close().unwrap();
    let topics = Topics::read(directory.path()).unwrap();
    let queues = |topic| topics.get(topic).map(|config| config.read_queue_nums);
    assert_eq!((queues("orders"), queues("returns")), (Some(12), Some(8)));
    assert_eq!((queues("sales"), queues("refused")), (Some(10), None));
    let store = TestStore::open(directory.path(), &options(FlushMode::Async)).unwrap();
    assert_eq!(store.queue_range("orders", 11).unwrap(), None);
}

fn only_what_asks_for_a_delay_is_delayed() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options(FlushMode::Async)).unwrap();
    let is_delayed = |message: &Message<'_>| {
        let placed = store.append(message).unwrap();
        store.read_at(placed.physical_offset).unwrap().topic() == "SCHEDULE_TOPIC_XXXX"
    };
    let plain = Message::new("t", b"b");
    assert!(!is_delayed(&plain));
    let record = as_record(plain);
    for (level, delayed) in [("0", false), ("-3", false), ("2", true), ("2147483647", true)] {
        assert_eq!(is_delayed(&record.properties(&[("DELAY", level)])), delayed, "{level}");
    }
    // If a name occurs twice, its last value counts. The field has priority over the property.
    assert!(!is_delayed(&record.properties(&[("DELAY", "2"), ("DELAY", "0")])));
    assert!(is_delayed(&record.properties(&[("DELAY", "0")]).delay_level(2)));
    for (sys_flag, delayed) in [(0x0, true), (0x4, false), (0x8, true), (0xC, false)] {
        let message = Message { sys_flag, ..plain.delay_level(2) };
        assert_eq!(is_delayed(&message), delayed, "{sys_flag}");
    }
    // A delivered message can be forwarded with its properties and is not delayed again.
    store.append(&Message::new("t", b"late").queue_id(1).delay_level(1)).unwrap();
    assert!(store.wait_message("t", 1, QueueOffset::new(0), LONG).unwrap());
    let read = store.read(&ReadRequest::new("t", 1, 0)).unwrap();
    let late = &read.messages()[0];
    assert_eq!(late.property("DELAY").unwrap(), "1");
    let text = |bytes| std::str::from_utf8(bytes).unwrap();
    let properties: Vec<_> =
        late.properties().map(|(name, value)| (text(name), text(value))).collect();
    assert!(!properties.is_empty() && !is_delayed(&plain.properties(&properties)));
    let error = store.append(&record.properties(&[("DELAY", "soon")])).unwrap_err();
    assert_eq!(error.status(), Status::PropertiesIllegal);
    assert_eq!(
        store.append(&Message::new("t", b"").delay_level(1)).unwrap_err().status(),
        Status::BodyEmpty
    );
    let mut items = Vec::new();
    encode_batch_item(&mut items, 0, b"item", &[]).unwrap();
    let batch = EncodedBatch { shared: plain.delay_level(1), items: &items };
    assert_eq!(store.append_batch(&batch).unwrap_err().status(), Status::BatchIllegal);
}

fn many_messages_of_many_levels_all_come_once_and_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(FlushMode::Async);
    options.message_delay_level = ["0s"; 20].join(" ");
    let store = TestStore::open(directory.path(), &options).unwrap();
    const EACH: u32 = 1000;
    std::thread::scope(|scope| {
        for level in 1..=20u32 {
            let store = &store;
            scope.spawn(move || {
                for number in 0..EACH {
                    let body = number.to_be_bytes();
                    let queue_id = level.cast_signed();
                    let message = Message::new("t", &body).queue_id(queue_id).delay_level(level);
                    store.append(&message).unwrap();
                }
            });
        }
    });
    for level in 1..=20 {
        let last = QueueOffset::new(u64::from(EACH) - 1);
        assert!(store.wait_message("t", level, last, LONG).unwrap(), "level {level}");
        let mut next = 0i64;
        while next < i64::from(EACH) {
            let batch = store.read(&ReadRequest::new("t", level, next).max_messages(100)).unwrap();
            for message in batch.messages() {
                assert_eq!(message.body(), (next as u32).to_be_bytes());
                next += 1;
            }
        }
    }
    wait_delivered(&store, 20_000);
    store.close().unwrap();
}

fn a_reader_lists_the_messages_that_wait() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options(FlushMode::Async)).unwrap();
    let reader = Store::open_reader(directory.path(), &options(FlushMode::Async)).unwrap();
    let query = DelayQuery { topic: Some("orders"), key: None, limit: 1 };
    assert_eq!(reader.delays(&query).unwrap().count, 0);
    let later = Message::new("orders", b"later").queue_id(4);
    store.append(&later.delay(Duration::from_secs(3600))).unwrap();
    store.append(&Message::new("orders", b"much later").delay_level(2)).unwrap();
    store.append(&Message::new("other", b"x").delay(Duration::from_secs(60))).unwrap();
    store.wait_dispatched(store.max_offset(), LONG).unwrap();
    for found in [reader.delays(&query).unwrap(), store.delays(&query).unwrap()] {
        let [first] = &found.first[..] else { panic!("{found:?}") };
        assert_eq!((found.count, first.message.body()), (2, &b"later"[..]));
        assert_eq!((&*first.topic, first.queue_id), ("orders", 4));
    }
    reader.close();
    assert_eq!(reader.delays(&query).unwrap_err().status(), Status::StoreClosed);
}
