//! Records that queues or key index lack, although no file is missing.

use std::os::unix::fs::FileExt;
use std::time::Duration;

use super::{append_orders, offsets, open_reader, scene, spread};
use crate::tests::scene::{Scene, wait_for_queues};
use crate::{DamagePolicy, Message, OnDamage, ReadableStore, ScanOptions, Status};

/// The index of the queue offset in a record.
const QUEUE_OFFSET_AT: u64 = 20;

/// Checks the writer that recovers a store, the next one, and readers with and without a writer.
fn check_each_role(scene: &Scene, check: impl Fn(&ReadableStore)) {
    for _ in 0..2 {
        let store = scene.open().unwrap();
        check(&store);
        check(&open_reader(scene));
        store.close().unwrap();
        let reader = open_reader(scene);
        (0..3).for_each(|_| check(&reader));
    }
}

/// RocketMQ begins at 0 again if a topic is deleted and created again.
#[test]
fn a_queue_offset_that_was_given_twice_hides_no_message() {
    let scene = scene();
    let store = scene.open().unwrap();
    let alarms = spread(&store, &Message::new("alarms", b"fire"), 4);
    store.close().unwrap();
    scene.overwrite(alarms[2].get() + QUEUE_OFFSET_AT, &0_u64.to_be_bytes());
    scene.overwrite(alarms[3].get() + QUEUE_OFFSET_AT, &u64::MAX.to_be_bytes().map(|it| it >> 1));
    scene.remove_checkpoint();
    check_each_role(&scene, |store| {
        assert_eq!(offsets(store, &ScanOptions::new().topic("alarms")), alarms);
    });
}

#[test]
fn a_key_from_before_the_index_of_rocketmq_is_found() {
    let mut scene = scene();
    scene.options.max_index_num = 700;
    let store = scene.open().unwrap();
    let history = spread(&store, &Message::new("orders", b"20 pears").keys(&["ada"]), 4);
    store.close().unwrap();
    let files = std::fs::read_dir(scene.path().join("index")).unwrap();
    std::fs::remove_file(files.map(|file| file.unwrap().path()).min().unwrap()).unwrap();
    scene.remove_checkpoint();
    let check = |store: &ReadableStore| {
        assert_eq!(offsets(store, &ScanOptions::new().topic("orders").key("ada")), history);
    };
    check(&open_reader(&scene));
    check_each_role(&scene, check);
}

#[test]
fn damage_is_reported_although_queues_and_index_were_built_over_it() {
    let mut scene = scene();
    let store = scene.open().unwrap();
    let alarms = spread(&store, &Message::new("alarms", b"fire").keys(&["kitchen"]), 3);
    store.close().unwrap();
    scene.overwrite(alarms[1].get() + 5, b"?");
    for directory in ["consumequeue", "index"] {
        std::fs::remove_dir_all(scene.path().join(directory)).unwrap();
    }
    scene.options.damage_policy = DamagePolicy::Truncate;
    scene.options.accepts_old_damage = true;
    check_each_role(&scene, |store| {
        for options in [ScanOptions::new().topic("alarms"), ScanOptions::new().key("kitchen")] {
            let error = store.scan_with(&options).unwrap().find_map(Result::err).unwrap();
            assert_eq!(
                (error.status(), error.offset()),
                (Status::Corruption, Some(alarms[1].get()))
            );
            let mut scan =
                store.scan_with(&options.reverse(true).on_damage(OnDamage::Skip)).unwrap();
            assert_eq!(scan.by_ref().map(Result::unwrap).count(), 2);
            assert_eq!(scan.skipped()[0].start, alarms[1]);
        }
    });
}

#[test]
fn zeros_in_a_queue_are_not_its_end_for_a_reader_beside_the_writer() {
    let scene = scene();
    let store = scene.open().unwrap();
    let alarms = spread(&store, &Message::new("alarms", b"fire"), 5);
    let path = scene.path().join("consumequeue/alarms/0/00000000000000000000");
    let file = std::fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[0; 20], 40).unwrap();
    assert_eq!(offsets(&open_reader(&scene), &ScanOptions::new().topic("alarms")), alarms);
}

#[test]
fn a_scheduled_job_is_found_by_its_unique_key() {
    let scene = scene();
    let store = scene.open().unwrap();
    append_orders(&store, 300);
    let job = Message::new("mails", b"hello").delay(Duration::from_hours(1)).unique_key("welcome");
    let placed = store.append(&job).unwrap().physical_offset;
    append_orders(&store, 300);
    wait_for_queues(&store);
    store.close().unwrap();
    check_each_role(&scene, |store| {
        for reverse in [false, true] {
            let options = ScanOptions::new().key("welcome").reverse(reverse);
            assert_eq!(offsets(store, &options), [placed]);
            assert_eq!(offsets(store, &options.topic("mails")), []);
        }
    });
}
