//! A scan reads what it returns, and little more. Each block of these logs has 70 records.

use super::{
    append_orders, counted, offsets, open_reader, remove_note, scene, spread, write_checkpoint,
};
use crate::tests::fault_disk::Call;
use crate::tests::scene::{OpenShared, wait_for_queues};
use crate::{Filter, Message, PhysicalOffset, ReadableStore, ScanOptions};

/// The most records that a scan reads before it jumps.
const FIRST_RECORDS: u64 = 40;

#[track_caller]
fn assert_jumps(store: &ReadableStore, options: &ScanOptions<'_>, expected: &[PhysicalOffset]) {
    for reverse in [false, true] {
        let (mut found, read) = counted(|| offsets(store, &options.clone().reverse(reverse)));
        if reverse {
            found.reverse();
        }
        assert_eq!(found, expected);
        assert!(read <= FIRST_RECORDS + 2 * expected.len() as u64, "{read} for {options:?}");
    }
}

/// A process that does not write first reads as much as a check of the queues costs.
fn pay_for_check(store: &ReadableStore, options: &ScanOptions<'_>) {
    (0..3).for_each(|_| drop(offsets(store, options)));
}

#[test]
fn each_role_jumps_to_a_rare_topic_queue_and_key() {
    let scene = scene();
    let store = scene.open_shared();
    store.create_topic("orders", 1).unwrap();
    let alarms = spread(&store, &Message::new("alarms", b"fire"), 6);
    let in_queue = spread(&store, &Message::new("alarms", b"flood").queue_id(1), 2);
    let with_key = spread(&store, &Message::new("orders", b"20 pears").keys(&["ada"]), 6);
    let all_alarms = [alarms, in_queue.clone()].concat();
    write_checkpoint(&store);
    let check = |store: &ReadableStore| {
        let of_alarms = ScanOptions::new().topic("alarms");
        pay_for_check(store, &of_alarms);
        assert_jumps(store, &of_alarms, &all_alarms);
        let mut of_queue = of_alarms.clone();
        of_queue.queue_id = Some(1);
        assert_jumps(store, &of_queue, &in_queue);
        assert_jumps(store, &ScanOptions::new().topic("orders").key("ada"), &with_key);
        assert_jumps(store, &ScanOptions::new().key("ada"), &with_key);
        assert_jumps(store, &ScanOptions::new().topic("orders").key("absent"), &[]);
        let tail = store.follow("alarms", PhysicalOffset::new(0), Filter::all()).unwrap();
        assert!(matches!(counted(|| tail.count()), (8, ..=FIRST_RECORDS)));
    };
    check(&scene.open_shared());
    check(&open_reader(&scene));
    store.close().unwrap();
    check(&open_reader(&scene));
    check(&scene.open().unwrap());
}

fn of_refunds() -> ScanOptions<'static> {
    ScanOptions::new().topic("orders").filter(Filter::tags("refund").unwrap())
}

#[test]
fn a_store_of_an_earlier_version_jumps_to_each_key_and_trusts_its_queues_from_then_on() {
    let scene = scene();
    let alarm = Message::new("alarms", b"fire").keys(&["kitchen"]);
    let of_alarms = ScanOptions::new().topic("alarms");
    let by_key = of_alarms.clone().key("kitchen");
    let store = scene.open().unwrap();
    let old = spread(&store, &alarm, 5);
    store.close().unwrap();
    remove_note(&scene);
    assert_jumps(&open_reader(&scene), &by_key, &old);
    let store = scene.open().unwrap();
    assert_jumps(&store, &by_key, &old);
    let upgraded_at = store.max_offset().get();
    let new = spread(&store, &alarm, 5);
    write_checkpoint(&store);
    assert_eq!(scene.notes().complete_from.unwrap().queues, upgraded_at);
    for store in [&*store, &*open_reader(&scene)] {
        assert_eq!(offsets(store, &of_alarms), [&old[..], &new].concat());
    }
}

#[test]
fn tags_codes_pass_other_messages_of_the_topic() {
    let scene = scene();
    let store = scene.open().unwrap();
    // Each block has the tag, so the block index cannot help.
    let append = |_| {
        append_orders(&store, 40);
        store.append(&Message::new("orders", b"3 plums").tag("refund")).unwrap().physical_offset
    };
    let refunds: Vec<_> = (0..100).map(append).collect();
    for reverse in [false, true] {
        let (mut found, read) = counted(|| offsets(&store, &of_refunds().reverse(reverse)));
        if reverse {
            found.reverse();
        }
        assert_eq!(found, refunds);
        // It first reads as much as the queue costs.
        assert!(read <= 500, "{read} of 4100 records");
    }
}

#[test]
fn a_rare_tag_needs_no_queue() {
    let mut scene = scene();
    scene.options.segment_size_bytes = 1 << 20;
    let store = scene.open().unwrap();
    let refunds = spread(&store, &Message::new("orders", b"3 plums").tag("refund"), 6);
    store.close().unwrap();
    let store = scene.open().unwrap();
    scene.disk.forget_calls();
    assert_eq!(offsets(&store, &of_refunds()), refunds);
    assert_eq!(scene.disk.count(Call::ReadAt, "consumequeue"), 0);
}

#[test]
fn a_new_index_file_is_not_read_and_the_chain_of_a_rare_key_only_once() {
    let scene = scene();
    let store = scene.open().unwrap();
    let with_key = spread(&store, &Message::new("orders", b"20 pears").keys(&["ada"]), 1);
    store.close().unwrap();
    assert_eq!(scene.disk.count(Call::ReadAt, "/index/"), 0);
    let store = scene.open().unwrap();
    let reads = [false, true].map(|reverse| {
        let options = ScanOptions::new().topic("orders").key("ada").reverse(reverse);
        scene.disk.forget_calls();
        assert_eq!(offsets(&store, &options), with_key);
        scene.disk.count(Call::ReadAt, "/index/")
    });
    assert!(reads[0] <= reads[1], "{reads:?}");
}

#[test]
fn the_queues_lead_again_after_retention() {
    let scene = scene();
    let store = scene.open().unwrap();
    let mut alarms = spread(&store, &Message::new("alarms", b"fire"), 12);
    store.flush().unwrap();
    store.remove_before(alarms[5]).unwrap();
    alarms.retain(|offset| *offset >= store.min_offset());
    assert!(alarms.len() < 12);
    write_checkpoint(&store);
    let of_alarms = ScanOptions::new().topic("alarms");
    assert_jumps(&store, &of_alarms, &alarms);
    let reader = open_reader(&scene);
    pay_for_check(&reader, &of_alarms);
    assert_jumps(&reader, &of_alarms, &alarms);
}

#[test]
fn a_reader_keeps_no_queue_for_a_common_topic_and_for_a_rare_one_only_its_own() {
    let scene = scene();
    let store = scene.open().unwrap();
    spread(&store, &Message::new("alarms", b"fire"), 3);
    write_checkpoint(&store);
    let reader = open_reader(&scene);
    let known_topics = || reader.reading_now().unwrap().queues.topics();
    for reverse in [false, true] {
        assert_eq!(
            offsets(&reader, &ScanOptions::new().topic("orders").reverse(reverse)).len(),
            1200
        );
    }
    assert_eq!(known_topics(), [""; 0]);
    assert_eq!(offsets(&reader, &ScanOptions::new().topic("alarms")).len(), 3);
    assert_eq!(known_topics(), ["alarms"]);
}

#[test]
fn a_page_of_a_history_costs_the_same_anywhere() {
    let mut scene = scene();
    scene.options.max_hash_slot_num = 10_000;
    scene.options.max_index_num = 100_000;
    let store = scene.open().unwrap();
    let append = |_| {
        append_orders(&store, 15);
        store.append(&Message::new("orders", b"20 pears").keys(&["ada"])).unwrap().physical_offset
    };
    let history: Vec<_> = (0..1000).map(append).collect();
    wait_for_queues(&store);
    store.close().unwrap();
    let store = scene.open().unwrap();
    for (index, reverse) in [(0, false), (500, false), (500, true), (20, true)] {
        let options = ScanOptions::new().topic("orders").key("ada").from_offset(history[index]);
        let scan = store.scan_with(&options.reverse(reverse)).unwrap();
        scene.disk.forget_calls();
        let (page, read) = counted(|| scan.take(10).last().unwrap().unwrap().physical_offset());
        assert_eq!(page, history[if reverse { index - 10 } else { index + 9 }]);
        assert!(read < 2 * FIRST_RECORDS, "{read} records at {index}");
        let entries = scene.disk.count(Call::ReadAt, "/index/");
        assert!(entries < 150, "{entries} reads of the index at {index}");
    }
}

#[test]
fn without_queues_a_reverse_scan_for_a_key_stops_early() {
    let mut scene = scene();
    scene.options.consume_queue_enable = false;
    let store = scene.open().unwrap();
    let message = Message::new("orders", b"20 pears").keys(&["ada"]);
    let append = |_| {
        let placed = store.append(&message).unwrap().physical_offset;
        append_orders(&store, 100);
        placed
    };
    let history: Vec<_> = (0..10).map(append).collect();
    let options = ScanOptions::new().key("ada");
    assert_eq!(offsets(&store, &options), history);
    let newest = || store.scan_with(&options.reverse(true)).unwrap().next().unwrap().unwrap();
    let (newest, read) = counted(newest);
    assert_eq!((newest.physical_offset(), read), (history[9], 101));
}
