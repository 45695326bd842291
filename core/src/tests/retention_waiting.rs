//! Delayed and half messages that still wait stay when their log files are removed.

use std::time::Duration;

use super::retention::{HOUR_MS, THIRD, fill_files, indexes, min, removed, scene, settle};
use super::scene::{SEGMENT, Scene};
use super::warnings_of;
use crate::{Message, PhysicalOffset, Status, Store};

fn slow() -> Scene {
    let mut scene = scene();
    scene.options.message_delay_level = "1h 2h".to_owned();
    scene
}

fn bodies_of(store: &Store, topic: &str) -> Vec<Vec<u8>> {
    let scan = store.scan_records(store.min_offset()).unwrap().map(Result::unwrap);
    scan.filter(|message| message.topic() == topic).map(|message| message.body().to_vec()).collect()
}

#[test]
fn delayed_messages_come_in_time_although_their_files_went() {
    for delivers in [true, false] {
        let mut scene = slow();
        scene.options.schedule_enable = delivers;
        let store = scene.open().unwrap();
        store.append(&Message::new("late", b"two hours").delay_level(2)).unwrap();
        store.append(&Message::new("late", b"one hour").delay_level(1)).unwrap();
        fill_files(&store, 2);
        scene.clock.advance_wall_and_steady(HOUR_MS / 2);
        assert_eq!(store.remove_before(PhysicalOffset::new(2 * SEGMENT)).unwrap(), removed(2));
        settle(&store);
        let killed = scene.copy();
        store.close().unwrap();
        for mut scene in [killed, scene.copy()] {
            scene.options.schedule_enable = true;
            let store = scene.open().unwrap();
            store.deliver_due();
            assert_eq!(bodies_of(&store, "late"), [b""; 0]);
            scene.clock.advance_wall_and_steady(HOUR_MS / 2);
            store.deliver_due();
            assert_eq!(bodies_of(&store, "late"), [b"one hour"]);
            scene.clock.advance_wall_and_steady(HOUR_MS);
            store.deliver_due();
            assert_eq!(bodies_of(&store, "late"), [&b"one hour"[..], b"two hours"]);
            scene.clock.go_back(3 * HOUR_MS / 2);
        }
    }
}

/// Otherwise the store would append many delayed messages again and again.
#[test]
fn files_that_are_mostly_delayed_messages_stay_with_a_warning() {
    let scene = slow();
    let store = scene.open().unwrap();
    for _ in 0..2 {
        store.append(&Message::new("late", &[1; THIRD]).delay_level(1)).unwrap();
    }
    fill_files(&store, 2);
    let remove = |files| store.remove_before(PhysicalOffset::new(files * SEGMENT)).unwrap();
    let ((), warnings) = warnings_of(|| (0..2).for_each(|_| assert_eq!(remove(1), removed(0))));
    let [warning] = &warnings[..] else { panic!("{warnings:?}") };
    assert!(warning.contains("bytes of delayed messages that wait"), "{warning}");
    assert_eq!(remove(2), removed(2), "with the next file, less than half is copied");
    settle(&store);
    scene.clock.advance_wall_and_steady(HOUR_MS);
    store.deliver_due();
    settle(&store);
    assert_eq!(indexes(&store, "late"), [0, 1]);
}

/// The properties of this message leave no room for those that an append adds.
#[test]
fn a_half_message_with_full_properties_outlives_its_file() {
    let mut scene = slow();
    scene.options.segment_size_bytes = 8 * SEGMENT;
    let store = scene.open().unwrap();
    let mut length = 32_767;
    let half = loop {
        let value = "x".repeat(length);
        let properties = [("trace", &*value)];
        match store.begin_transaction(&Message::new("orders", b"pears").properties(&properties)) {
            Ok(half) => break half,
            Err(_) => length -= 1,
        }
    };
    fill_files(&store, 9);
    assert_eq!(store.remove_before(PhysicalOffset::new(8 * SEGMENT)).unwrap().files, 1);
    half.commit().unwrap();
    assert_eq!(bodies_of(&store, "orders"), [b"pears"]);
}

#[test]
fn open_transactions_can_be_ended_although_their_files_went() {
    let scene = slow();
    let store = scene.open().unwrap();
    let first = store.begin_transaction(&Message::new("orders", b"pears")).unwrap();
    let second = store.begin_transaction(&Message::new("orders", b"plums")).unwrap();
    fill_files(&store, 2);
    assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap(), removed(1));
    first.commit().unwrap();
    store.close().unwrap();
    let store = scene.open().unwrap();
    let [open] = store.open_transactions().unwrap()[..] else { panic!("one is open") };
    assert!(open.get() > min(&store) && open > second.half_offset());
    store.rollback_transaction(open).unwrap();
    assert_eq!(bodies_of(&store, "orders"), [b"pears"]);
    // A transaction that stays open longer than files are kept loses its message.
    store.begin_transaction(&Message::new("orders", b"figs")).unwrap();
    fill_files(&store, 3);
    scene.clock.advance_wall_and_steady(73 * HOUR_MS);
    let end = store.max_offset();
    store.remove_before(end).unwrap();
    let [open] = store.open_transactions().unwrap()[..] else { panic!("it is remembered") };
    assert_eq!(store.commit_transaction(open).unwrap_err().status(), Status::OffsetOutOfRange);
}

/// Retention must also keep its own earlier copies, and messages that came after the first removal.
#[test]
fn delayed_messages_outlive_one_removal_after_the_other() {
    for delivers in [true, false] {
        let mut scene = slow();
        scene.options.schedule_enable = delivers;
        let store = scene.open().unwrap();
        for body in [&b"first"[..], b"second", b"third"] {
            store.append(&Message::new("late", body).delay_level(1)).unwrap();
            fill_files(&store, 3);
            assert!(store.remove_before(store.max_offset()).unwrap().files >= 3);
            settle(&store);
        }
        store.close().unwrap();
        scene.options.schedule_enable = true;
        let store = scene.open().unwrap();
        scene.clock.advance_wall_and_steady(HOUR_MS);
        while store.deliver_due() == Some(Duration::ZERO) {}
        let mut late = bodies_of(&store, "late");
        late.sort();
        assert_eq!(late, [&b"first"[..], b"second", b"third"], "delivers: {delivers}");
    }
}
