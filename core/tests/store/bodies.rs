//! A read gives the body that was appended, and an append checks a body that is marked as
//! compressed. The formats are tested in `core/log/src/files/codec/compressors.rs`.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;

use cairnlog::{
    ANY_QUEUE, AppendResult, Compression, Consumer, ConsumerOptions, DelayQuery, Delivery,
    EncodedBatch, Message, MessageView, PROPERTY_PACK, QueueOffset, ReadRequest, ScanOptions,
    StartFrom, Status, Store, StoreOptions, encode_batch,
};

use crate::common::{LONG, patient_options, wait_until};
use crate::roles::TestStore;

in_each_role!(
    a_read_gives_the_body_that_was_appended,
    a_forwarded_body_is_not_marked_as_compressed,
    each_append_checks_a_body_that_is_marked_as_compressed,
    an_unreadable_body_fails_only_its_own_message,
    a_stored_body_above_the_limit_stays_readable,
    a_due_message_keeps_its_body_in_a_topic_of_inner_batches,
);

const LIMIT_BYTES: usize = 1 << 18;
const ZSTD: i32 = 0x201;

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 16 << 20;
    options.max_message_size_bytes = LIMIT_BYTES as u32;
    // `append_unchecked` changes a record.
    options.append_record_crc = false;
    options
}

fn open(path: &Path) -> TestStore {
    TestStore::open(path, &options()).unwrap()
}

fn pears() -> Vec<u8> {
    b"20 pears, ".repeat(50)
}

/// A zstd frame in which each block repeats the letter `a` 131072 times.
fn zstd_of_blocks(blocks: usize) -> Vec<u8> {
    let mut frame = vec![0x28, 0xB5, 0x2F, 0xFD, 0, 7 << 3];
    for left in (0..blocks).rev() {
        frame.extend([2 | u8::from(left == 0), 0, 0x10, b'a']);
    }
    frame
}

/// Stores a body with the mark of zstd and without a check, as a broker does.
fn append_unchecked(store: &Store, path: &Path, message: Message<'_>) -> AppendResult {
    const LAST_BYTE_OF_SYS_FLAG: u64 = 39;
    let placed = store.append(&Message { sys_flag: ZSTD & !1, ..message }).unwrap();
    store.flush().unwrap();
    let file = File::options().write(true).open(path.join("commitlog").join("0".repeat(20)));
    file.unwrap().write_all_at(&[1], placed.physical_offset.get() + LAST_BYTE_OF_SYS_FLAG).unwrap();
    placed
}

fn join(store: &Store, topic: &str) -> Consumer {
    let mut options = ConsumerOptions::of_topic(topic);
    options.start_from = StartFrom::First;
    options.set("retry_delays", "1ms").unwrap();
    store.consumer("billing", options).unwrap()
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, LONG).unwrap().pop().unwrap()
}

fn scanned(store: &Store, topic: &str) -> Vec<MessageView> {
    store.flush().unwrap();
    store.scan_with(&ScanOptions::new().topic(topic)).unwrap().map(Result::unwrap).collect()
}

fn a_read_gives_the_body_that_was_appended() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let body = pears();
    let message = Message::new("t", &body).compression(Compression::Zstd);
    let placed = store.append(&message).unwrap();
    store.append(&message.delay(Duration::from_secs(3600))).unwrap();
    let consumer = join(&store, "t");
    let first = next(&consumer);
    assert!(consumer.retry_later(&first).unwrap());
    let found = [
        store.read_at(placed.physical_offset).unwrap(),
        scanned(&store, "t").remove(0),
        store.read(&ReadRequest::new("t", 0, 0)).unwrap().messages()[0].clone(),
        store.delays(&DelayQuery::default()).unwrap().first.remove(0).message,
        first.message().clone(),
        next(&consumer).message().clone(),
    ];
    for (index, message) in found.iter().enumerate() {
        assert_eq!((message.body(), message.sys_flag()), (&*body, 0), "{index}");
        assert_eq!(message.body().as_ptr(), message.clone().body().as_ptr(), "{index}");
        assert_eq!(message.record().body(), found[0].record().body(), "{index}");
        assert_eq!(message.record().sys_flag(), ZSTD, "{index}");
    }
    assert!(found[0].record().body().len() < body.len() / 5);

    let placed = store.append(&Message::new("t", &body)).unwrap();
    let plain = store.read_at(placed.physical_offset).unwrap();
    assert!(plain.bytes().as_ptr_range().contains(&plain.body().as_ptr()));
}

fn a_forwarded_body_is_not_marked_as_compressed() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let body = pears();
    let message = Message { sys_flag: 0x2, ..Message::new("t", &body) };
    store.append(&message.compression(Compression::Lz4)).unwrap();
    let read = scanned(&store, "t").remove(0);
    for (body, sys_flag) in
        [(read.body(), read.sys_flag()), (read.record().body(), read.record().sys_flag())]
    {
        store.append(&Message { sys_flag, ..Message::new("copies", body) }).unwrap();
    }
    let copies = scanned(&store, "copies");
    let found: Vec<_> = copies.iter().map(|it| (it.body(), it.record().sys_flag())).collect();
    assert_eq!(found, [(&*body, 0x2), (&*body, 0x103)]);
}

fn each_append_checks_a_body_that_is_marked_as_compressed() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.create_topic("t", 2).unwrap();
    let fitting = zstd_of_blocks(2);
    let only_skippable = b"\x50\x2A\x4D\x18\0\0\0\0";
    let refused = [
        (b"20 pears".to_vec(), Status::InvalidArgument),
        (fitting[..fitting.len() - 1].to_vec(), Status::InvalidArgument),
        ([&fitting[..], b"20 pears"].concat(), Status::InvalidArgument),
        (only_skippable.to_vec(), Status::BodyEmpty),
        (zstd_of_blocks(3), Status::BodyTooLarge),
        (zstd_of_blocks(1).repeat(3), Status::BodyTooLarge),
        (zstd_of_blocks(20_000), Status::BodyTooLarge),
    ];
    let end = store.max_offset();
    for (body, status) in &refused {
        let message = Message { sys_flag: ZSTD, ..Message::new("t", body) };
        let born_host = Some("10.0.0.1:80".parse().unwrap());
        let items = encode_batch(&[Message::new("t", body)]).unwrap();
        let pack = message.queue_id(ANY_QUEUE).properties(&[(PROPERTY_PACK, "1")]);
        let errors = [
            store.append(&message).err(),
            store.append(&message.compression(Compression::Lz4)).err(),
            store.append(&message.delay_level(1)).err(),
            store.append(&message.delay(LONG)).err(),
            store.append(&Message { born_timestamp_ms: Some(1), born_host, ..message }).err(),
            store.append(&pack).err(),
            store.append_if(&message, QueueOffset::new(0)).err(),
            store.append_many(&[message], &mut Vec::new()).err(),
            store.append_async(&message).err(),
            store.queue("t", 0).unwrap().append(&message).err(),
            store.append_batch(&EncodedBatch { shared: message, items: &items }).err(),
            store.begin_transaction(&message).err(),
            store.every("1h", "hourly", &message).err(),
        ];
        for (index, error) in errors.into_iter().enumerate() {
            assert_eq!(error.map(|it| it.status()), Some(*status), "{index}");
        }
        let inner = store.append_inner_batch(&EncodedBatch { shared: message, items: &items });
        assert_eq!(inner.unwrap_err().status(), Status::InvalidArgument);
    }
    assert_eq!(store.max_offset(), end);

    store.append(&Message { sys_flag: ZSTD, ..Message::new("t", &fitting) }).unwrap();
    assert_eq!(scanned(&store, "t")[0].body(), vec![b'a'; LIMIT_BYTES]);
}

fn an_unreadable_body_fails_only_its_own_message() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let placed = append_unchecked(&store, directory.path(), Message::new("t", b"no zstd"));
    store.append(&Message::new("t", b"next")).unwrap();
    assert_eq!(scanned(&store, "t")[1].body(), b"next");
    let unpacked = store.scan_with(&ScanOptions::new().unpack(true)).unwrap();
    let are_readable: Vec<_> = unpacked.map(|it| it.unwrap().try_body().is_ok()).collect();
    assert_eq!(are_readable, [false, true]);

    let consumer = join(&store, "t");
    let unreadable = next(&consumer);
    let other = next(&consumer);
    assert_eq!(other.message().body(), b"next");
    let error = unreadable.message().try_body().unwrap_err();
    let offset = placed.physical_offset.get();
    assert_eq!((error.status(), error.offset()), (Status::Corruption, Some(offset)));
    assert!(catch_unwind(AssertUnwindSafe(|| unreadable.message().body().len())).is_err());

    assert!(consumer.retry_later(&unreadable).unwrap());
    let retry = next(&consumer);
    assert!(retry.give_up().unwrap());
    for copy in [retry.message(), &scanned(&store, "%DLQ%billing")[0]] {
        assert_eq!((copy.record().body(), copy.record().sys_flag()), (&b"no zstd"[..], ZSTD));
    }
}

fn a_stored_body_above_the_limit_stays_readable() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    // More than 8 MiB take another way through the decoder.
    let skippable = b"\x50\x2A\x4D\x18\0\0\0\0";
    let body = [&skippable[..], &zstd_of_blocks(72), &zstd_of_blocks(1)].concat();
    append_unchecked(&store, directory.path(), Message::new("t", &body));
    let consumer = join(&store, "t");
    let first = next(&consumer);
    assert!(consumer.retry_later(&first).unwrap());
    for delivery in [first, next(&consumer)] {
        assert!(delivery.message().body() == vec![b'a'; 73 << 17]);
    }
}

fn a_due_message_keeps_its_body_in_a_topic_of_inner_batches() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let body = pears();
    let later = Message::new("t", &body).compression(Compression::Zstd).delay(LONG * 10);
    let id = store.append(&later).unwrap().offset_message_id();
    // After opening, the store does not know that a single message waits for the topic.
    drop(store);
    let store = open(directory.path());
    let items = encode_batch(&[Message::new("t", b"first")]).unwrap();
    let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
    store.append_inner_batch(&batch).unwrap();
    let _consumer = join(&store, "t");
    assert!(store.run_now("billing", &id).unwrap());
    wait_until(|| scanned(&store, "t").len() == 2);
    assert_eq!(scanned(&store, "t")[1].unpack().unwrap()[0].body(), body);
}
