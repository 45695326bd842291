//! Compressed messages and packs. `scans/model.rs` has them with all options of a scan.

use std::time::Duration;

use super::scene::Scene;
use crate::append::{Finish, Limits};
use crate::bindings::{Call, ReadInto, Source, Taken};
use crate::files::codec::content::compressed;
use crate::{
    Compression, EncodedBatch, Filter, FlushMode, Log, Message, MessageView, PROPERTY_PACK,
    PhysicalOffset, QueueOffset, ScanOptions, Status, encode_batch,
};

const METHODS: [(Compression, i32); 2] = [(Compression::Lz4, 0x101), (Compression::Zstd, 0x201)];

fn at(offset: u64) -> PhysicalOffset {
    PhysicalOffset::new(offset)
}

fn pears() -> Vec<u8> {
    b"20 pears, ".repeat(50)
}

fn stored(log: &Log) -> Vec<MessageView> {
    unpacked(log, &ScanOptions::new().unpack(false))
}

fn unpacking() -> ScanOptions<'static> {
    ScanOptions::new().unpack(true)
}

fn unpacked(log: &Log, options: &ScanOptions<'_>) -> Vec<MessageView> {
    log.scan_with(options).unwrap().map(Result::unwrap).collect()
}

/// Three items, of which only the second has the tag "paid".
fn three_items(body: &[u8]) -> Vec<u8> {
    let item = Message::new("", body);
    let paid = Message { flag: 7, ..item.tag("paid").keys(&["ada"]) };
    encode_batch(&[item, paid, item.properties(&[("colour", "green")])]).unwrap()
}

#[test]
fn each_call_compresses() {
    for mode in [FlushMode::Async, FlushMode::Sync] {
        for (compression, sys_flag) in METHODS {
            let scene = Scene::new(mode);
            let log = scene.open().unwrap();
            let body = pears();
            let message = Message::new("t", &body).compression(compression);
            log.append(&message).unwrap();
            log.append_if(&message, QueueOffset::new(1)).unwrap();
            log.append_many(&[message, message], &mut Vec::new()).unwrap();
            log.append_async(&message).unwrap().wait().unwrap();
            log.queue("t", 0).unwrap().append(&message).unwrap();
            assert_eq!(stored(&log).len(), 6);
            for (stored, plain) in stored(&log).iter().zip(unpacked(&log, &unpacking())) {
                assert_eq!((stored.record().sys_flag(), plain.record().sys_flag()), (sys_flag, 0));
                assert!(stored.record().body().len() < body.len() / 5);
                assert_eq!((stored.body(), stored.sys_flag()), (&*body, 0));
                assert_eq!((&*stored.content().unwrap(), plain.body()), (&*body, &*body));
                assert_eq!(plain.end_offset(), stored.end_offset());
            }
        }
    }
}

#[test]
fn a_body_that_does_not_shrink_is_stored_as_it_is() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let body = pears();
    for (compression, _) in METHODS {
        log.append(&Message::new("t", b"1 fig").compression(compression)).unwrap();
    }
    let frames = compressed(&body, 0x201).unwrap().repeat(20);
    let compressed = Message { sys_flag: 0x201, ..Message::new("t", &frames) };
    log.append(&compressed.compression(Compression::Lz4)).unwrap();
    let flag_and_size = |it: &MessageView| (it.record().sys_flag(), it.record().body().len());
    let found: Vec<_> = stored(&log).iter().map(flag_and_size).collect();
    assert_eq!(found, [(0, 5), (0, 5), (0x201, frames.len())]);
}

#[test]
fn a_view_that_is_used_again_forgets_the_body_that_it_has_decompressed() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let bodies = [[b'a'; 500], [b'b'; 500]];
    for body in &bodies {
        log.append(&Message::new("t", body).compression(Compression::Lz4)).unwrap();
    }
    let mut scan = log.scan(log.min_offset()).unwrap();
    let mut views = Vec::new();
    for body in &bodies {
        let sink = ReadInto::Views { views: &mut views, max: 1 };
        drop(scan.step(&mut Call::new(Duration::ZERO), usize::MAX, sink).unwrap());
        assert_eq!(views[0].body(), body);
    }
}

#[test]
fn the_messages_of_a_pack_have_their_own_fields_and_those_of_the_pack() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let body = pears();
    let long_topic = "t".repeat(200);
    let born_host = Some("[::1]:80".parse().unwrap());
    let shared = Message { born_host, ..Message::new(&long_topic, b"").properties(&[("a", "b")]) };
    log.append(&Message::new(&long_topic, b"first")).unwrap();
    let batch = EncodedBatch { shared, items: &three_items(&body) };
    let placed = log.append_packed(&batch, Compression::Zstd).unwrap();
    assert_eq!((placed.message_count, placed.queue_offset.get()), (1, 1));

    let pack = &stored(&log)[1];
    assert_eq!(pack.content().unwrap()[4..12], [0; 8]);
    assert_eq!(pack.content().unwrap()[12..], batch.items[12..]);
    let messages = pack.unpack().unwrap();
    let scanned = unpacked(&log, &ScanOptions::new().from_offset(placed.physical_offset));
    assert!(messages.iter().map(MessageView::bytes).eq(scanned.iter().map(MessageView::bytes)));
    for message in &messages {
        assert_eq!((message.body(), &*message.topic()), (&*body, &*long_topic));
        assert_eq!(message.property("a").unwrap(), "b");
        assert!(message.properties().all(|(name, _)| !name.starts_with(PROPERTY_PACK.as_bytes())));
        assert_eq!(Some(message.born_host()), born_host);
        assert_eq!(message.queue_offset(), placed.queue_offset);
        assert_eq!(message.prepared_transaction_offset(), 0);
        assert_eq!(
            crate::bindings::CopiedRecord::new(message.bytes()).unwrap().record().body(),
            body
        );
        assert_eq!(message.unpack().unwrap()[0].bytes(), message.bytes());
    }
    assert_eq!((messages[1].flag(), messages[1].tag().unwrap()), (7, "paid".into()));
    assert_eq!(messages[2].property("colour").unwrap(), "green");
    let [first, second, third] = [0, 1, 2].map(|index| at(placed.physical_offset.get() + index));
    assert!(messages.iter().map(MessageView::physical_offset).eq([first, second, third]));
    let ends: Vec<_> = messages.iter().map(MessageView::end_offset).collect();
    assert_eq!(ends, [second, third, placed.end_offset()]);

    let paid = unpacked(&log, &unpacking().filter(Filter::tags("paid").unwrap()));
    assert_eq!(paid.iter().map(MessageView::end_offset).collect::<Vec<_>>(), [third]);
}

#[test]
fn an_offset_that_names_no_message_fails() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let batch = EncodedBatch { shared: Message::new("t", b""), items: &three_items(b"x") };
    log.append_packed(&batch, Compression::None).unwrap();
    let status = |options: ScanOptions<'_>| {
        let mut scan = log.scan_with(&options)?;
        let first = scan.next().transpose().map(drop);
        assert!(first.is_ok() || Some(scan.offset()) == options.from_offset);
        first
    };
    let status = |options| status(options).err().map(|error| error.status());
    for options in
        [ScanOptions::new(), ScanOptions::new().reverse(true), ScanOptions::new().name("n")]
    {
        assert_eq!(status(options.clone().from_offset(at(2))), None);
        let refused = [
            options.clone().from_offset(at(3)),
            options.clone().topic("u").from_offset(at(3)),
            options.unpack(false).from_offset(at(2)),
        ];
        assert_eq!(refused.map(status), [Some(Status::NotARecord); 3]);
    }
    assert_eq!(log.read_at(at(1)).unwrap().flag(), 7);
    assert_eq!(log.read_at(at(3)).unwrap_err().status(), Status::NotARecord);
    assert_eq!(log.read_log(at(1), 1, 1).unwrap_err().status(), Status::NotARecord);
}

#[test]
fn a_pack_with_fewer_bytes_than_messages_comes_whole_unless_the_option_is_named() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let items = encode_batch(&[Message::new("t", b"x"); 2000]).unwrap();
    let body = compressed(&items, 0x201).unwrap();
    let pack = Message { sys_flag: 0x201, ..Message::new("t", &body) };
    let placed = log.append_internal(Limits::None, Finish::Commit, |records| {
        records.write_message(&pack.properties(&[(PROPERTY_PACK, "1")]), "t", 0)
    });
    let end = placed.unwrap().end_offset();
    assert!(end.get() < 2000);
    for reverse in [false, true] {
        let whole = unpacked(&log, &ScanOptions::new().reverse(reverse));
        assert!(whole.iter().map(MessageView::bytes).eq([log.read_at(at(0)).unwrap().bytes()]));
        assert_eq!((whole[0].end_offset(), whole[0].unpack().unwrap().len()), (end, 2000));

        let mut scan = log.scan_with(&unpacking().reverse(reverse)).unwrap();
        let before = scan.offset();
        let mut ends = Vec::new();
        while let Some(message) = scan.next().transpose().unwrap() {
            assert_eq!(message.physical_offset(), at(0));
            ends.push(message.end_offset());
            assert_eq!(scan.offset() == before, ends.len() < 2000);
        }
        assert_eq!(ends.remove(if reverse { 0 } else { 1999 }), end);
        assert_eq!(ends, [at(0); 1999]);

        // No other scan could continue after a part of them.
        let mut scan = log.scan_with(&unpacking().reverse(reverse)).unwrap();
        let mut count = 0;
        let sink = ReadInto::Function(&mut |_| {
            count += 1;
            Taken::Yes
        });
        drop(scan.step(&mut Call::new(Duration::ZERO), 1, sink).unwrap());
        assert_eq!(count, 2000);
    }
    assert_eq!(log.read_at(at(1)).unwrap_err().status(), Status::NotARecord);
}

#[test]
fn a_message_keeps_neither_its_pack_nor_the_keys_that_it_replaces() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let names: Vec<_> = (0..300).map(|number| format!("s-{number}")).collect();
    let keys: Vec<_> = names.iter().map(String::as_str).collect();
    let messages: Vec<_> = keys.chunks(1).map(|key| Message::new("t", b"21.5").keys(key)).collect();
    let shared = Message::new("t", b"").keys(&keys);
    let batch = EncodedBatch { shared, items: &encode_batch(&messages).unwrap() };
    log.append_packed(&batch, Compression::Zstd).unwrap();
    let ways = [unpacked(&log, &ScanOptions::new()), stored(&log)[0].unpack().unwrap()];
    for (message, key) in ways.iter().flatten().zip(keys.iter().cycle()) {
        assert_eq!(message.keys(), [*key]);
        assert!(message.size_bytes() < 150 && message.mapping().1 <= 4096);
    }
    assert_eq!(ways.map(|messages| messages.len()), [300; 2]);
}

#[test]
fn the_messages_of_an_inner_batch_have_their_queue_offsets() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let batch = EncodedBatch { shared: Message::new("t", b""), items: &three_items(b"x") };
    log.append_inner_batch(&batch).unwrap();
    log.append_inner_batch(&batch).unwrap();
    let messages = unpacked(&log, &unpacking());
    assert!(messages.iter().map(|it| it.queue_offset().get()).eq(0..6));
    assert!(messages.iter().all(|it| it.sys_flag() == 0 && it.body() == b"x"));
    assert_eq!(messages[0].properties().count(), 0);
}

#[test]
fn a_read_holds_one_large_pack_at_a_time() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let items = three_items(&[b'x'; 30_000]);
    for _ in 0..3 {
        let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
        log.append_packed(&batch, Compression::Lz4).unwrap();
    }
    let mut scan = log.scan_with(&unpacking()).unwrap();
    let mut messages = Vec::new();
    for expected in [3, 3, 3, 0] {
        let sink = ReadInto::Views { views: &mut messages, max: 64 };
        drop(scan.step(&mut Call::new(Duration::ZERO), usize::MAX, sink).unwrap());
        assert_eq!(messages.len(), expected);
    }
}

#[test]
fn what_could_not_be_read_back_is_refused() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.max_message_size_bytes = 1000;
    let log = scene.open().unwrap();
    let shared = Message::new("t", b"");
    let pack =
        |shared, items| log.append_packed(&EncodedBatch { shared, items }, Compression::Zstd);
    let items = three_items(b"x");
    let large_items = three_items(&[0; 400]);
    let compressed = shared.compression(Compression::Zstd);
    let refusals = [
        (pack(shared, &[]), Status::BatchIllegal),
        (pack(shared, &items[1..]), Status::BatchIllegal),
        (pack(Message { sys_flag: 1, ..shared }, &items), Status::InvalidArgument),
        (pack(shared, &large_items), Status::BodyTooLarge),
        (log.append(&Message { body: &[0; 1001], ..compressed }), Status::BodyTooLarge),
        (log.append(&compressed), Status::BodyEmpty),
        (
            log.append_batch(&EncodedBatch { shared: compressed, items: &items }),
            Status::BatchIllegal,
        ),
        (
            log.append_inner_batch(&EncodedBatch { shared: compressed, items: &items }),
            Status::BatchIllegal,
        ),
        // A program forwards only a part of a pack.
        (
            log.append(
                &Message::new("t", &items[..items.len() - 1]).properties(&[(PROPERTY_PACK, "1")]),
            ),
            Status::BatchIllegal,
        ),
    ];
    for (index, (outcome, status)) in refusals.into_iter().enumerate() {
        assert_eq!(outcome.unwrap_err().status(), status, "{index}");
    }
    assert_eq!(encode_batch(&[compressed]).unwrap_err().status(), Status::BatchIllegal);
    assert_eq!(log.max_offset().get(), 0);
}

#[test]
fn a_pack_with_a_malformed_item_gives_none_of_its_messages() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let mut items = three_items(b"x");
    items.pop();
    // Only another writer can store this, so the mark gets its name after the append.
    let message = Message::new("t", &items).properties(&[("CAIRN_PACX", "1")]);
    let placed = log.append(&message).unwrap();
    scene.overwrite(placed.end_offset().get() - 4, b"K");
    let mut scan = log.scan_with(&unpacking()).unwrap();
    for _ in 0..2 {
        let error = scan.next().unwrap().unwrap_err();
        assert!(error.to_string().contains("the pack cannot be taken apart"), "{error}");
        assert_eq!((error.status(), error.offset()), (Status::Corruption, Some(0)));
        assert_eq!(scan.offset(), placed.physical_offset);
    }
}

#[test]
fn the_fields_of_a_message_win_over_those_of_its_pack() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let shared = Message::new("t", b"").tag("import").keys(&["file"]);
    let items = encode_batch(&[Message::new("t", b"1"), Message::new("t", b"2").tag("paid")]);
    log.append_packed(&EncodedBatch { shared, items: &items.unwrap() }, Compression::None).unwrap();
    let messages = unpacked(&log, &unpacking());
    let tags: Vec<_> = messages.iter().map(|message| message.tag().unwrap()).collect();
    assert_eq!(tags, ["import", "paid"]);
    assert_eq!(unpacked(&log, &unpacking().filter(Filter::tags("paid").unwrap())).len(), 1);
}

#[test]
fn a_batch_refuses_the_mark() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let plain = Message::new("t", b"x");
    let pack = three_items(b"x");
    let marked = Message::new("t", &pack).properties(&[(PROPERTY_PACK, "1")]);
    for (shared, item) in [(plain, marked), (marked, plain)] {
        let items = encode_batch(&[item]).unwrap();
        let refusal = log.append_batch(&EncodedBatch { shared, items: &items }).unwrap_err();
        assert_eq!(refusal.status(), Status::BatchIllegal);
    }
}
