//! A store deletes only by a rule that a program has named.

use std::time::Duration;

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::job_retention::join;
use super::retention::{HOUR_MS, THIRD, fill_files, min, removed, settle};
use super::scene::{SEGMENT, Scene, fill};
use crate::{FlushMode, Message, PhysicalOffset, Status, Store};

const YEAR_MS: i64 = 365 * 24 * HOUR_MS;
const REFUSE: &str = "when_full=refuse max_total_bytes=1M";

/// A scene with these options, whose rounds of retention the test runs itself.
fn scene(options: &str) -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    for option in options.split_whitespace().chain(["clean_resource_interval_ms=1h"]) {
        let (name, value) = option.split_once('=').unwrap();
        scene.options.set(name, value).unwrap();
    }
    scene
}

fn round(store: &Store) -> u64 {
    store.cleaner().round(|| false).unwrap().files
}

/// Appends messages that fill so many files, and lets a group finish them.
fn finish_files(store: &Store, files: usize) {
    let consumer = join(store, "g", "t");
    for _ in 0..3 * files {
        store.append(&Message::new("t", &[0; THIRD])).unwrap();
        assert!(consumer.acknowledge(&consumer.poll(1, PATIENCE).unwrap()[0]));
    }
    settle(store);
}

#[test]
fn files_expire_only_by_a_named_age_or_by_retention_alone() {
    for (options, files) in [
        ("retention_enable=true", 2),
        ("retention_enable=true max_total_bytes=10G", 0),
        ("retention_enable=true max_total_bytes=10G file_reserved_time_hours=72", 2),
        ("max_total_bytes=10G", 0),
        ("when_full=refuse consume_queue_enable=false", 0),
    ] {
        let scene = scene(options);
        let store = scene.open().unwrap();
        fill(&store, 7, THIRD);
        scene.clock.advance_wall_and_steady(71 * HOUR_MS);
        assert_eq!(store.remove_expired().unwrap(), removed(0), "{options}");
        scene.clock.advance_wall_and_steady(2 * HOUR_MS);
        assert_eq!(store.remove_expired().unwrap(), removed(files), "{options}");
    }
}

#[test]
fn a_removal_without_a_rule_fails() {
    let scene = scene("");
    let store = scene.open().unwrap();
    fill_files(&store, 2);
    scene.clock.advance_wall_and_steady(YEAR_MS);
    let error = store.remove_expired().unwrap_err();
    assert_eq!((error.status(), min(&store)), (Status::InvalidArgument, 0), "{error}");
}

#[test]
fn a_full_disk_refuses_appends_and_deletes_no_young_file() {
    let scene = scene("retention_enable=true");
    scene.disk.fill_to("", 50);
    let store = scene.open().unwrap();
    fill_files(&store, 3);
    for percent in [88, 95] {
        scene.disk.fill_to("", percent);
        assert_eq!(round(&store), 0);
    }
    let refused = store.append(&Message::new("t", b"x")).unwrap_err();
    assert_eq!(refused.status(), Status::DiskUsageHigh);
}

#[test]
fn refusing_keeps_finished_messages_until_the_limit_needs_their_room() {
    let scene = scene(REFUSE);
    let store = scene.open().unwrap();
    finish_files(&store, 14);
    scene.clock.advance_wall_and_steady(YEAR_MS);
    assert_eq!((round(&store), store.remove_expired().unwrap()), (0, removed(0)));
    finish_files(&store, 2);
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    let options = Store::options_in_effect(scene.path(), &scene.options).unwrap();
    store.close().unwrap();
    assert_eq!(reader.removable_files(PhysicalOffset::new(0), &options).unwrap().len(), 2);
    assert_eq!(round(&scene.open().unwrap()), 2);
}

#[test]
fn refusing_keeps_finished_messages_until_the_disk_needs_their_room() {
    let scene = scene(REFUSE);
    let store = scene.open().unwrap();
    finish_files(&store, 4);
    assert_eq!(round(&store), 0);
    scene.disk.fill_to("", 88);
    assert!(round(&store) > 0);
}

/// The file system reports much free space, as it does with a quota.
#[test]
fn an_append_without_space_gets_the_room_of_one_finished_file() {
    let scene = scene(REFUSE);
    let store = scene.open().unwrap();
    scene.disk.fail(Call::Create, &(4 * SEGMENT).to_string(), Hits::From(1), libc::EDQUOT);
    finish_files(&store, 4);
    let refused = store.append(&Message::new("t", &[0; THIRD])).unwrap_err();
    assert_eq!(refused.status(), Status::DiskFull);
    assert_eq!([round(&store), round(&store)], [1, 0]);
}

#[test]
fn the_preset_and_the_rule_jobs_delete_finished_messages_at_once() {
    for rule in ["preset=jobs shared=false", "retention_rule=jobs"] {
        let scene = scene(&format!("{REFUSE} {rule}"));
        let store = scene.open().unwrap();
        finish_files(&store, 4);
        assert_eq!(round(&store), 3, "{rule}");
    }
}

#[test]
fn refusing_keeps_messages_without_a_group_unless_their_age_is_named() {
    for (age, goes) in [("", false), ("keep_unconsumed_hours=720", true)] {
        let scene = scene(&format!("{REFUSE} {age}"));
        let store = scene.open().unwrap();
        while store.append(&Message::new("t", &[0; THIRD])).is_ok() {}
        settle(&store);
        scene.clock.advance_wall_and_steady(YEAR_MS);
        assert_eq!(round(&store) > 0, goes, "{age}");
    }
}

#[test]
fn only_an_age_that_applies_ends_a_transaction_at_a_removal() {
    for (options, stays) in [
        ("", true),
        ("retention_enable=true max_total_bytes=10G", true),
        ("preset=jobs shared=false", true),
        (REFUSE, true),
        ("retention_enable=true", false),
        ("file_reserved_time_hours=72", false),
    ] {
        let scene = scene(options);
        let store = scene.open().unwrap();
        let transaction = store.begin_transaction(&Message::new("orders", b"pears")).unwrap();
        fill_files(&store, 2);
        scene.clock.advance_wall_and_steady(YEAR_MS);
        assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap(), removed(1));
        assert_eq!(transaction.commit().is_ok(), stays, "{options}");
    }
}

#[test]
fn an_opening_without_the_queues_keeps_transactions_and_scheduled_messages() {
    let message = Message::new("orders", b"pears");
    let waiting: [&dyn Fn(&Store); 3] = [
        &|store| _ = store.begin_transaction(&message).unwrap(),
        &|store| _ = store.append(&message.delay(Duration::from_secs(3600))).unwrap(),
        &|store| _ = store.append(&message.delay_level(18)).unwrap(),
    ];
    for append in waiting {
        let mut scene = scene("max_total_bytes=1");
        let store = scene.open().unwrap();
        fill(&store, 4, THIRD);
        append(&store);
        fill(&store, 9, THIRD);
        store.close().unwrap();
        scene.options.consume_queue_enable = false;
        let store = scene.open().unwrap();
        assert_eq!(store.remove_before(store.max_offset()).unwrap(), removed(1));
        assert_eq!((round(&store), store.remove_expired().unwrap()), (0, removed(0)));
        store.close().unwrap();
        scene.options.consume_queue_enable = true;
        assert_eq!(scene.open().unwrap().remove_expired().unwrap(), removed(3));
    }
}

#[test]
fn a_limit_that_refuses_deletes_nothing_unfinished() {
    for options in ["consume_queue_enable=false", "retention_rule=age retention_enable=false"] {
        let mut scene = scene(&format!("{REFUSE} {options} file_reserved_time_hours=72"));
        let store = scene.open().unwrap();
        fill(&store, 13, THIRD);
        store.close().unwrap();
        scene.options.max_total_bytes = 2 * SEGMENT;
        let store = scene.open().unwrap();
        assert_eq!(store.remove_expired().unwrap(), removed(0), "{options}");
        scene.clock.advance_wall_and_steady(YEAR_MS);
        assert_eq!(store.remove_expired().unwrap(), removed(4), "{options}");
    }
}
