//! A log that was written in packs reads like the same log written singly, apart from the values of
//! its offsets. The other tests are for what only packs have: their own keys and tags, and one job.

use std::time::Duration;

use super::{counted, open_reader, scene, write_checkpoint};
use crate::tests::scene::{OpenShared, Random, Scene, wait_for_queues};
use crate::{
    AppendResult, Compression, ConsumerOptions, EncodedBatch, Filter, Message, MessageView,
    OnDamage, PhysicalOffset, ReadRequest, ReadableStore, ScanOptions, Status, Store, encode_batch,
};

const TOPICS: [&str; 3] = ["orders", "refunds", "batches"];
const TAGS: [&str; 3] = ["new", "paid", "gift"];
const KEYS: [&str; 5] = ["ada", "bob", "cy", "di", "ed"];
const FILTERS: [&str; 5] = ["paid", "new || gift", "price < 3", "TAGS <> 'new'", "TAGS IS NULL"];

/// All that a program sees of a message, apart from its offsets.
fn fields(message: &MessageView) -> String {
    let mut properties: Vec<_> = message.properties().collect();
    properties.sort_unstable();
    let head = (message.flag(), message.topic(), message.queue_id(), message.sys_flag());
    format!("{head:?} {} {properties:?} {:?}", message.store_timestamp_ms(), message.text())
}

fn all_fields(messages: &[MessageView]) -> Vec<String> {
    messages.iter().map(fields).collect()
}

fn scanned(store: &ReadableStore, options: &ScanOptions<'_>) -> Vec<MessageView> {
    store.scan_with(options).unwrap().map(Result::unwrap).collect()
}

/// Each page has a new scan.
fn in_pages(store: &ReadableStore, options: &ScanOptions<'_>, size: usize) -> Vec<MessageView> {
    let mut options = options.clone();
    let mut found = Vec::new();
    loop {
        let mut scan = store.scan_with(&options).unwrap();
        let before = found.len();
        found.extend(scan.by_ref().take(size).map(Result::unwrap));
        if let Some(name) = options.name {
            scan.commit().unwrap();
            assert!(store.followers().unwrap().iter().any(|it| it.name == name));
            options.from_offset = None;
        } else {
            options.from_offset = Some(scan.offset());
        }
        if found.len() - before < size {
            return found;
        }
    }
}

/// Appends the same messages to the first store singly, and to the second one in packs.
fn append_to_both(random: &mut Random, scene: &Scene, [single, packed]: [&Store; 2], packs: usize) {
    for _ in 0..packs {
        scene.clock.advance_wall_and_steady(random.below(2) as i64);
        let topic = TOPICS[random.below(3) as usize];
        let shared = Message { queue_id: random.below(2) as i32, ..Message::new(topic, b"") };
        let count = 1 + random.below(8) * random.below(8);
        let variety = 1 + random.below(6);
        let mut pick = |choices: u64| (random.below(variety) % choices) as usize;
        let texts: Vec<_> =
            (0..count).map(|it| "x".repeat(1 + 300 * pick(3)) + &it.to_string()).collect();
        let prices = ["1", "2.5", "7"].map(|price| [("price", price)]);
        let messages: Vec<_> = (texts.iter().zip(1..))
            .map(|(text, flag)| Message {
                flag,
                body: text.as_bytes(),
                tag: TAGS.get(pick(4)).copied(),
                keys: &KEYS[pick(4)..][..pick(3)],
                properties: prices.get(pick(4)).map_or(&[], |price| price),
                ..shared
            })
            .collect();
        single.append_many(&messages, &mut Vec::new()).unwrap();
        let batch = EncodedBatch { shared, items: &encode_batch(&messages).unwrap() };
        match random.below(4) as usize {
            _ if topic == "batches" => drop(packed.append_inner_batch(&batch).unwrap()),
            3 => packed.append_many(&messages, &mut Vec::new()).unwrap(),
            method => {
                let compression = [Compression::None, Compression::Lz4, Compression::Zstd][method];
                packed.append_packed(&batch, compression).unwrap();
            }
        }
    }
    single.flush().and(packed.flush()).unwrap();
}

/// Reads both stores in random ways.
fn compare(random: &mut Random, stores: [&ReadableStore; 2], has_queues: bool, what: &str) {
    let all = stores.map(|store| scanned(store, &ScanOptions::new()));
    assert_eq!(all_fields(&all[0]), all_fields(&all[1]), "{what}");
    assert!(all[1].is_sorted_by(|one, next| one.end_offset() <= next.physical_offset()));
    for _ in 0..60 {
        let mut limits = [(); 2].map(|()| random.below(all[0].len() as u64) as usize);
        limits.sort_unstable();
        let topic = TOPICS[random.below(3) as usize];
        let key = KEYS[random.below(5) as usize];
        let filter = Filter::tags(FILTERS[random.below(5) as usize]).unwrap();
        let count = 1 + random.below(12).pow(2) as usize;
        let choices = random.below(u64::MAX);
        let has = |bit: u32| choices >> bit & 1 == 1;
        let [single, packed] = [0, 1].map(|side| {
            let store = stores[side];
            let [first, last] = limits.map(|index| &all[side][index]);
            let mut offsets = [first.physical_offset(), last.end_offset()];
            let on_damage = if has(0) { OnDamage::Skip } else { OnDamage::Fail };
            let mut options = ScanOptions::new().on_damage(on_damage).durable(has(1));
            if has(2) {
                options = options.reverse(true);
                offsets.reverse();
            }
            options = if has(3) && has(4) { options.unpack(true) } else { options };
            options.topic = has(5).then_some(topic);
            options.key = (has(6) && has(7)).then_some(key);
            options.filter = has(8).then(|| filter.clone());
            options.from_offset = has(9).then_some(offsets[0]);
            options.until = has(10).then_some(offsets[1]);
            options.from_time = (has(11) && has(12)).then_some(first.store_timestamp_ms());
            options.until_time = (has(13) && has(14)).then_some(last.store_timestamp_ms());
            options.name = (has(15) && has(16) && !options.reverse).then_some("uplink");
            let mut ways = vec![in_pages(store, &options, count)];
            store.delete_follower("uplink").unwrap();
            let tail = store.follow(topic, first.end_offset(), filter.clone()).unwrap();
            ways.push(tail.take(count).map(Result::unwrap).collect());
            ways.push(vec![store.read_at(last.physical_offset()).unwrap()]);
            if has_queues {
                let id = last.offset_message_id();
                ways.push(Vec::from_iter(store.find_by_message_id(topic, &id).unwrap()));
                ways.push(Vec::from_iter(store.find_by_message_id(topic, key).unwrap()));
                let begin_ms = first.store_timestamp_ms();
                ways.push(store.query_key(topic, key, begin_ms, i64::MAX, count).unwrap());
            }
            for message in ways.iter().flatten() {
                let index = all[side].partition_point(|it| it.end_offset() < message.end_offset());
                assert_eq!(message.bytes(), all[side][index].bytes(), "{what}: {options:?}");
            }
            (ways.iter().map(|way| all_fields(way)).collect::<Vec<_>>(), format!("{options:?}"))
        });
        assert_eq!(single.0, packed.0, "{what}: {}", packed.1);
    }
}

fn twin_scenes() -> [Scene; 2] {
    let mut scenes = [scene(), scene()];
    scenes[1].clock = scenes[0].clock.clone();
    scenes
}

#[test]
fn a_log_in_packs_reads_like_the_same_log_written_singly() {
    let random = &mut Random::seeded();
    let scenes = twin_scenes();
    let [single, packed] = scenes.each_ref().map(|scene| scene.open().unwrap());
    append_to_both(random, &scenes[0], [&single, &packed], 60);
    write_checkpoint(&packed);
    append_to_both(random, &scenes[0], [&single, &packed], 20);
    compare(random, [&single, &packed], true, "writer");
    let readers = scenes.each_ref().map(open_reader);
    compare(random, [&readers[0], &readers[1]], true, "reader");
    single.close().and(packed.close()).unwrap();

    std::fs::remove_dir_all(scenes[1].path().join("index")).unwrap();
    compare(random, [&readers[0], &open_reader(&scenes[1])], true, "reader without an index");
    let _leaders = scenes.each_ref().map(OpenShared::open_shared);
    let [single, packed] = scenes.each_ref().map(OpenShared::open_shared);
    append_to_both(random, &scenes[0], [&single, &packed], 20);
    compare(random, [&single, &packed], true, "client, with an index that was built again");
}

#[test]
fn so_does_a_log_without_queues() {
    let random = &mut Random::seeded();
    let mut scenes = twin_scenes();
    scenes.iter_mut().for_each(|scene| scene.options.consume_queue_enable = false);
    let [single, packed] = scenes.each_ref().map(|scene| scene.open().unwrap());
    append_to_both(random, &scenes[0], [&single, &packed], 80);
    compare(random, [&single, &packed], false, "without queues");
}

/// Appends a pack of the messages `1`, `2` and `3`, which have the tags and keys `a`, `b` and none.
fn append_three(store: &Store, shared: Message<'_>) -> AppendResult {
    let item = |body| Message::new("orders", body);
    let items = [item(b"1").tag("a").keys(&["a"]), item(b"2").tag("b").keys(&["b"]), item(b"3")];
    let batch = EncodedBatch { shared, items: &encode_batch(&items).unwrap() };
    store.append_packed(&batch, Compression::Zstd).unwrap()
}

fn texts(messages: &[MessageView]) -> String {
    messages.iter().map(|message| message.text().unwrap()).collect()
}

#[test]
fn a_tag_or_key_of_the_pack_selects_all_messages_unless_one_has_it() {
    for (own, selected) in [("file", "123"), ("a", "13")] {
        let scene = scene();
        let store = scene.open().unwrap();
        append_three(&store, Message::new("orders", b"").tag(own).keys(&[own]));
        let with = |filter| ScanOptions::new().filter(Filter::tags(filter).unwrap());
        for (label, expected) in [(own, selected), ("b", "2"), ("c", "")] {
            assert_eq!(texts(&store.query_key("orders", label, 0, i64::MAX, 9).unwrap()), expected);
            assert_eq!(texts(&scanned(&store, &ScanOptions::new().key(label))), expected);
            assert_eq!(texts(&scanned(&store, &with(label))), expected);
        }
        assert_eq!(texts(&scanned(&store, &with("TAGS <> 'b'"))), "13");
        let whole = scanned(&store, &ScanOptions::new().key("b").unpack(false));
        assert_eq!(whole.iter().map(MessageView::keys).collect::<Vec<_>>(), [[own]]);
    }
}

#[test]
fn a_queue_has_the_pack_with_the_tag_that_its_messages_share() {
    let scene = scene();
    let store = scene.open().unwrap();
    let shared = Message { queue_id: 0, ..Message::new("orders", b"") };
    append_three(&store, shared);
    let items = encode_batch(&[Message::new("orders", b"4").tag("a"); 2]).unwrap();
    for shared in [shared, shared.tag("import")] {
        store.append_packed(&EncodedBatch { shared, items: &items }, Compression::Lz4).unwrap();
    }
    let batch = store.read(&ReadRequest::new("orders", 0, 0)).unwrap();
    let tags: Vec<_> = batch.messages().iter().map(MessageView::tag).collect();
    assert_eq!(tags, [None, Some("a".into()), Some("import".into())]);
    let error = batch.messages()[0].text().unwrap_err();
    assert!(error.to_string().contains("unpack()"), "{error}");
    assert_eq!(texts(&batch.messages()[0].unpack().unwrap()), "123");
}

#[test]
fn only_the_whole_pack_is_a_job() {
    let scene = scene();
    let store = scene.open().unwrap();
    let _consumer = store.consumer("billing", ConsumerOptions::of_topic("orders")).unwrap();
    let placed = append_three(&store, Message::new("orders", b"").keys(&["file"]));
    wait_for_queues(&store);
    let messages = scanned(&store, &ScanOptions::new());
    assert_eq!(messages[0].offset_message_id(), placed.offset_message_id());
    let later = &*messages[1].offset_message_id();
    let refusals = [
        store.job("billing", later).map(drop),
        store.cancel_job(later).map(drop),
        store.cancel("orders", later).map(drop),
        store.result("billing", later, Duration::ZERO).map(drop),
    ];
    for error in refusals.map(Result::unwrap_err) {
        assert_eq!(error.status(), Status::InvalidArgument);
        assert!(error.to_string().contains("inside a pack"), "{error}");
    }
    assert_eq!(store.cancel_ready("orders", "a").unwrap(), 0);
    assert!(store.job("billing", &placed.offset_message_id()).unwrap().is_some());
    assert_eq!(store.cancel_ready("orders", "file").unwrap(), 1);
}

#[test]
fn a_wait_for_one_message_makes_its_whole_pack_durable() {
    let scene = scene();
    let store = scene.open().unwrap();
    let placed = append_three(&store, Message::new("orders", b""));
    let first = store.read_at(placed.physical_offset).unwrap();
    assert_eq!(first.end_offset(), PhysicalOffset::new(placed.physical_offset.get() + 1));
    store.wait_durable(first.end_offset(), Duration::from_secs(60)).unwrap();
    assert!(store.durable_offset() >= placed.end_offset());
}

#[test]
fn a_tail_fails_if_retention_takes_the_rest_of_a_pack() {
    let scene = scene();
    let store = scene.open().unwrap();
    let placed = append_three(&store, Message::new("orders", b""));
    while store.max_offset().get() < 2 * store.segment_size_bytes() {
        store.append(&Message::new("other", &[b'x'; 5000])).unwrap();
    }
    write_checkpoint(&store);
    store.remove_before(PhysicalOffset::new(store.segment_size_bytes())).unwrap();
    for filter in ["*", "b"].map(|tags| Filter::tags(tags).unwrap()) {
        let error = store.follow("orders", PhysicalOffset::new(1), filter.clone()).unwrap_err();
        assert_eq!(error.status(), Status::OffsetOutOfRange);
        assert!(store.follow("orders", placed.end_offset(), filter).unwrap().next().is_none());
    }
}

#[test]
fn a_scan_by_tag_passes_packs_that_have_only_other_ones() {
    let scene = scene();
    let store = scene.open().unwrap();
    let items = encode_batch(&[Message::new("orders", &[b'x'; 100]).tag("a"); 10]).unwrap();
    let batch = EncodedBatch { shared: Message::new("orders", b""), items: &items };
    for _ in 0..1000 {
        store.append_packed(&batch, Compression::None).unwrap();
    }
    append_three(&store, Message::new("orders", b""));
    write_checkpoint(&store);
    store.close().unwrap();
    let options = ScanOptions::new().filter(Filter::tags("b").unwrap());
    let reader = open_reader(&scene);
    let (found, read) = counted(|| scanned(&reader, &options));
    assert_eq!(texts(&found), "2");
    assert!(read < 200, "{read} of 1001 records");
}

#[test]
fn a_tail_inside_a_pack_fails_if_its_topic_is_deleted() {
    let scene = scene();
    let leader = scene.open_shared();
    let items = encode_batch(&[Message::new("orders", b"x"); 1000]).unwrap();
    let batch = EncodedBatch { shared: Message::new("orders", b""), items: &items };
    leader.append_packed(&batch, Compression::Lz4).unwrap();
    let mut tail = leader.follow("orders", PhysicalOffset::new(0), Filter::all()).unwrap();
    tail.next().unwrap().unwrap();
    leader.delete_topic("orders").unwrap();
    let error = tail.take(100).find_map(Result::err).unwrap();
    assert_eq!(error.status(), Status::OffsetOutOfRange);
}
