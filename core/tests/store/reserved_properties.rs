//! Properties on which the store would act, or which it would drop.

use cairnlog::{
    AppendResult, Dialect, EncodedBatch, Message, Outbox, QueueOffset, Result, Status, Store,
    encode_batch, encode_batch_item,
};

use crate::common::as_record;
use crate::roles::open_small;

in_each_role!(
    each_call_refuses_a_reserved_property_and_names_what_to_use,
    the_properties_of_a_message_from_a_broker_can_be_passed_on,
    the_copy_of_a_record_keeps_its_reserved_properties,
);

const RESERVED: [(&str, &str, &str); 13] = [
    ("WAIT", "no", "wait_store_ok"),
    ("WAIT", "true", "wait_store_ok"),
    ("DELAY", "soon", "delay_level"),
    ("DELAY", "0", "delay_level"),
    ("TIMER_DELAY_SEC", "3", "delay"),
    ("TIMER_DELAY_MS", "3", "delay"),
    ("TIMER_ROLL_TIMES", "3", "delay"),
    ("TIMER_DELIVER_MS", "3", "deliver_at"),
    ("TIMER_OUT_MS", "3", "deliver_at"),
    ("TIMER_DEL_UNIQKEY", "3", "cancel"),
    ("INNER_MULTI_QUEUE_OFFSET", "3", "topic and queue_id"),
    ("__CRC32#", "3", "append_record_crc"),
    ("__S", "3", "born_host"),
];

/// The outcome of each call that stores a message.
fn each_call(store: &Store, message: &Message<'_>) -> Vec<Result<()>> {
    let mut items = Vec::new();
    encode_batch_item(&mut items, 0, b"item", b"").unwrap();
    let batch = EncodedBatch { shared: *message, items: &items };
    let outbox = Outbox::new(Dialect::Sqlite, Outbox::TABLE).unwrap();
    let appended: [Result<AppendResult>; 7] = [
        store.append(message),
        store.queue("t", 0).unwrap().append(message),
        store.append_if(message, QueueOffset::new(0)),
        store.append_batch(&batch),
        store.append_inner_batch(&batch),
        store.append_packed(&batch, cairnlog::Compression::Lz4),
        store.every("1d", "key", message),
    ];
    let others = [
        store.append_many(&[*message], &mut Vec::new()),
        store.append_async(message).map(drop),
        store.begin_transaction(message).map(drop),
        outbox.insert(store, message).map(drop),
        encode_batch(&[*message]).map(drop),
    ];
    appended.into_iter().map(|outcome| outcome.map(drop)).chain(others).collect()
}

fn each_call_refuses_a_reserved_property_and_names_what_to_use() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    for (name, value, replacement) in RESERVED {
        let properties = [("gate", "3"), (name, value)];
        let message = Message::new("t", b"flight").properties(&properties);
        for (call, outcome) in each_call(&store, &message).into_iter().enumerate() {
            let error = outcome.expect_err(&format!("{name} in call {call}"));
            assert_eq!(error.status(), Status::PropertiesIllegal, "{call}: {error}");
            let text = format!("{name} is reserved: use {replacement},");
            assert!(error.to_string().contains(&text), "{call}: {error}");
        }
    }
    assert_eq!(store.max_offset().get(), 0);
}

fn the_properties_of_a_message_from_a_broker_can_be_passed_on() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let append = |more| {
        let properties = [("CLUSTER", "east"), ("UNIQ_KEY", "AB"), more];
        store.append(&Message::new("t", b"next").properties(&properties))
    };
    for idle in [("WAIT", "true"), ("DELAY", "0"), ("TIMER_DELAY_SEC", "3")] {
        let placed = append(idle).unwrap();
        assert_eq!(store.read_at(placed.physical_offset).unwrap().topic(), "t");
    }
    for acting in [("WAIT", "false"), ("DELAY", "1"), ("INNER_MULTI_QUEUE_OFFSET", "0")] {
        assert_eq!(append(acting).unwrap_err().status(), Status::PropertiesIllegal);
    }
}

fn the_copy_of_a_record_keeps_its_reserved_properties() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let properties = [("WAIT", "false"), ("TIMER_OUT_MS", "3"), ("INNER_MULTI_QUEUE_OFFSET", "3")];
    let copy = as_record(Message::new("t", b"old").properties(&properties));
    let found = store.read_at(store.append(&copy).unwrap().physical_offset).unwrap();
    for (name, value) in properties {
        assert_eq!(found.property(name).as_deref(), Some(value));
    }
}
