//! Records that queues or key index lack, although their files look whole.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use super::{append_orders, offsets, open_reader, remove_note, scene, spread, write_checkpoint};
use crate::tests::scene::{Scene, fill, wait_for_queues};
use crate::{DamagePolicy, Message, MessageView, OnDamage, ReadableStore, ScanOptions, Status};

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
    let check = |store: &ReadableStore| {
        assert_eq!(offsets(store, &ScanOptions::new().topic("alarms")), alarms);
    };
    check_each_role(&scene, check);
    remove_note(&scene);
    let reader = open_reader(&scene);
    (0..3).for_each(|_| check(&reader));
    check_each_role(&scene, check);
}

#[test]
fn a_key_from_before_the_index_of_rocketmq_is_found() {
    let mut scene = scene();
    scene.options.max_index_num = 700;
    let store = scene.open().unwrap();
    let history = spread(&store, &Message::new("orders", b"20 pears").keys(&["ada"]), 4);
    store.close().unwrap();
    let files = fs::read_dir(scene.path().join("index")).unwrap();
    fs::remove_file(files.map(|file| file.unwrap().path()).min().unwrap()).unwrap();
    scene.remove_checkpoint();
    let check = |store: &ReadableStore| {
        assert_eq!(offsets(store, &ScanOptions::new().topic("orders").key("ada")), history);
    };
    check(&open_reader(&scene));
    check_each_role(&scene, check);
    remove_note(&scene);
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
        fs::remove_dir_all(scene.path().join(directory)).unwrap();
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
fn a_queue_that_is_harmed_beside_its_writer_hides_no_message_from_a_reader() {
    fn zero(queue: &Path, bytes: Range<u64>) {
        let file = fs::File::options().write(true).open(queue.join("00000000000000000000"));
        let zeros = vec![0; (bytes.end - bytes.start) as usize];
        file.unwrap().write_all_at(&zeros, bytes.start).unwrap();
    }
    let harms: [fn(&Path); _] = [
        |queue| zero(queue, 40..60),
        |queue| zero(queue, 40..80),
        |queue| fs::remove_file(queue.join("00000000000000000080")).unwrap(),
        |queue| fs::remove_dir_all(queue).unwrap(),
        |queue| fs::remove_dir_all(queue.parent().unwrap()).unwrap(),
    ];
    for (number, harm) in harms.into_iter().enumerate() {
        let mut scene = scene();
        scene.options.consume_queue_file_size_bytes = 80;
        let store = scene.open().unwrap();
        let alarm = Message::new("alarms", b"fire").keys(&["kitchen"]);
        let append = |queue_id| {
            fill(&store, 1, 40_000);
            store.append(&alarm.queue_id(queue_id)).unwrap().physical_offset
        };
        let alarms = [0, 1, 0, 0, 0, 0, 1, 0].map(append);
        write_checkpoint(&store);
        harm(&scene.path().join("consumequeue/alarms/0"));
        let reader = open_reader(&scene);
        for options in [ScanOptions::new().topic("alarms"), ScanOptions::new().key("kitchen")] {
            // The later ones have paid for a comparison with the checkpoint.
            for _ in 0..3 {
                assert_eq!(offsets(&reader, &options), alarms, "harm {number}: {options:?}");
            }
        }
    }
}

#[test]
fn zeros_from_the_middle_of_an_entry_on_do_not_end_the_history_of_a_key() {
    let mut scene = scene();
    scene.options.max_hash_slot_num = 10_000;
    scene.options.max_index_num = 10_000;
    let store = scene.open().unwrap();
    let history = spread(&store, &Message::new("orders", b"20 pears").keys(&["ada"]), 4);
    store.close().unwrap();
    let path = fs::read_dir(scene.path().join("index")).unwrap().next().unwrap().unwrap().path();
    let offset = history[2].get().to_be_bytes();
    let offset_at = fs::read(&path).unwrap().windows(8).rposition(|it| it == offset).unwrap();
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[0; 512], (offset_at + offset.len()) as u64).unwrap();
    let check = |store: &ReadableStore| {
        assert_eq!(offsets(store, &ScanOptions::new().topic("orders").key("ada")), history);
        let found = store.query_key("orders", "ada", 0, i64::MAX, 9).unwrap();
        assert_eq!(found.iter().map(MessageView::physical_offset).collect::<Vec<_>>(), history);
    };
    check(&open_reader(&scene));
    check_each_role(&scene, check);
}

#[test]
fn a_reader_checks_the_queues_again_after_the_log_was_cut_and_rewritten() {
    let mut scene = scene();
    scene.options.segment_size_bytes = 1 << 20;
    let append_and_close = |topic, count| {
        let store = scene.open().unwrap();
        let message = Message::new(topic, &[b'x'; 1000]).keys(&["ada"]);
        let append = |_| store.append(&message).unwrap().physical_offset;
        let placed: Vec<_> = (0..count).map(append).collect();
        store.close().unwrap();
        placed
    };
    let orders = append_and_close("orders", 200);
    let reader = open_reader(&scene);
    let of_alarms = ScanOptions::new().topic("alarms");
    assert_eq!(offsets(&reader, &of_alarms), []);
    let cut = orders[100].get();
    let file = fs::File::options().write(true).open(scene.file(0)).unwrap();
    file.write_all_at(&vec![0; (reader.max_offset().get() - cut) as usize], cut).unwrap();
    scene.remove_checkpoint();
    scene.clock.advance_wall_and_steady(1000);
    // The new records have the borders of the old ones.
    assert_eq!(append_and_close("alarms", 100), orders[100..]);
    assert_eq!(offsets(&reader, &of_alarms), orders[100..]);
    assert_eq!(offsets(&reader, &ScanOptions::new().key("ada")), orders);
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
            assert_eq!(offsets(store, &options), []);
            assert_eq!(offsets(store, &options.clone().all_records()), [placed]);
            assert_eq!(offsets(store, &options.clone().topic("rmq_sys_wheel_timer")), [placed]);
            assert_eq!(offsets(store, &options.topic("mails")), []);
        }
    });
}
