//! Properties on which the store would act, or which it would drop.

use std::time::Duration;

use cairnlog::{
    AppendResult, Compression, Dialect, EncodedBatch, Message, Outbox, PROPERTY_PACK, QueueOffset,
    Result, Status, Store, encode_batch, encode_batch_item,
};

use crate::common::as_record;
use crate::roles::{AppendEncoded, open_small};

in_each_role!(
    each_call_refuses_a_reserved_property_and_names_what_to_use,
    the_properties_of_a_message_from_a_broker_can_be_passed_on,
    the_copy_of_a_record_keeps_its_reserved_properties,
    each_call_refuses_a_value_that_the_store_never_gives_its_own_property,
    each_call_refuses_a_property_of_a_job_that_no_read_message_has_alone,
    the_properties_of_a_pack_can_be_passed_on,
    each_call_refuses_the_reserved_properties_of_an_encoded_item,
    a_batch_refuses_a_flag_that_none_of_its_messages_has,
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
        store.append_packed(&batch, Compression::Lz4),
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

fn each_call_refuses_a_value_that_the_store_never_gives_its_own_property() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    for name in ["CAIRN_NOTE", "CAIRN_EXPIRES_MS", "CAIRN_UNIQUE", "CAIRN_RULE", "CAIRN_ERRORS"] {
        let properties = [(name, "x")];
        for outcome in each_call(&store, &Message::new("t", b"own").properties(&properties)) {
            let error = outcome.expect_err(name);
            assert_eq!(error.status(), Status::PropertiesIllegal, "{error}");
            assert!(error.to_string().contains(name), "{error}");
        }
    }
    assert_eq!(store.max_offset().get(), 0);
}

fn each_call_refuses_a_property_of_a_job_that_no_read_message_has_alone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    for (name, replacement) in [
        ("CAIRN_EVERY", "every"),
        ("CAIRN_KEY", "unique_key"),
        ("CAIRN_DELAY_MS", "delay"),
        ("CAIRN_PRIORITY", "priority"),
    ] {
        let properties = [(name, "3")];
        for outcome in each_call(&store, &Message::new("t", b"own").properties(&properties)) {
            let error = outcome.expect_err(name).to_string();
            assert!(error.contains(&format!("{name} is reserved: use {replacement},")), "{error}");
        }
    }
    let job = Message::new("t", b"job");
    let later = job.delay(Duration::from_hours(1));
    store.every("1d", "key", &job).unwrap();
    store.append(&later.unique_key("key")).unwrap();
    store.append(&later.debounce("other").expires(Duration::from_hours(1))).unwrap();
    store.append(&job.delay_level(18)).unwrap();
    for read in store.scan_records(store.min_offset()).unwrap().collect::<Result<Vec<_>>>().unwrap()
    {
        let text = |bytes| str::from_utf8(bytes).unwrap();
        let properties: Vec<_> = read.properties().map(|(a, b)| (text(a), text(b))).collect();
        store.append(&Message::new("next", b"next").properties(&properties)).unwrap();
    }
}

fn the_properties_of_a_pack_can_be_passed_on() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let is_pack = |placed: Result<AppendResult>| {
        let found = store.read_record_at(placed.unwrap().physical_offset).unwrap();
        assert_eq!(found.property("trace").as_deref(), Some("7"));
        found.property(PROPERTY_PACK).is_some()
    };
    let other = Message::new("t", &[b'x'; 200]).properties(&[("trace", "7"), (PROPERTY_PACK, "1")]);
    assert!(!is_pack(store.append_if(&other, QueueOffset::new(0))));
    assert!(!is_pack(store.append(&other)));
    assert!(!is_pack(store.append(&other.compression(Compression::Lz4))));
    let items = &encode_batch(&[other]).unwrap();
    assert!(!is_pack(store.append_batch(&EncodedBatch { shared: other, items })));
    assert!(is_pack(store.append(&Message { body: items, ..other })));
    let no_items = EncodedBatch { shared: other, items: other.body };
    let refused =
        [store.append_packed(&no_items, Compression::None), store.append(&as_record(other))];
    assert_eq!(refused.map(|outcome| outcome.unwrap_err().status()), [Status::BatchIllegal; 2]);
}

fn each_call_refuses_the_reserved_properties_of_an_encoded_item() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let pack =
        |store: &Store, batch: &EncodedBatch<'_>| store.append_packed(batch, Compression::Lz4);
    let calls: [(_, AppendEncoded<'_>); 3] =
        [("batch", &Store::append_batch), ("inner", &Store::append_inner_batch), ("pack", &pack)];
    for (topic, call) in calls {
        let shared = Message::new(topic, b"");
        let append = |shared, properties: &str| {
            let mut items = Vec::new();
            encode_batch_item(&mut items, 0, b"item", properties.as_bytes()).unwrap();
            call(&store, &EncodedBatch { shared, items: &items })
        };
        for name in
            ["TIMER_DELAY_SEC", "TIMER_OUT_MS", "INNER_MULTI_QUEUE_OFFSET", "__S", "CAIRN_NOTE"]
        {
            let error = append(shared, &format!("{name}\x013\x02")).unwrap_err();
            assert_eq!(error.status(), Status::PropertiesIllegal, "{topic}: {error}");
        }
        append(as_record(shared), "TIMER_OUT_MS\x013\x02").unwrap();
        append(shared, "WAIT\x01false\x02DELAY\x010\x02").unwrap();
        let delivered = "DELAY\x013\x02TIMER_OUT_MS\x013\x02REAL_TOPIC\x01t\x02REAL_QID\x010";
        append(shared, delivered).unwrap();
    }
}

fn a_batch_refuses_a_flag_that_none_of_its_messages_has() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let plain = Message::new("t", b"a");
    let shared = Message { flag: 7, ..plain };
    let append = |messages: &[Message<'_>]| {
        store.append_batch(&EncodedBatch { shared, items: &encode_batch(messages).unwrap() })
    };
    assert_eq!(append(&[plain]).unwrap_err().status(), Status::BatchIllegal);
    assert_eq!(append(&[shared, plain]).unwrap().message_count, 2);
}
