//! The retention rule `jobs`: finished jobs go, and nothing else is lost or doubled.

use std::assert_matches;
use std::time::Duration;

use cairnlog_log::internals::RECORDS_READ;

use super::fault_disk::{Call, Hits};
use super::retention::{HOUR_MS, THIRD, min, settle};
use super::scene::{SEGMENT, Scene};
use super::{PATIENCE, warnings_of};
use crate::{
    Consumer, ConsumerOptions, Delivery, EncodedBatch, Filter, FlushMode, JobState, Message,
    PhysicalOffset, QueueOffset, RetentionRule, StartFrom, Status, Store, encode_batch_item,
};

pub(super) fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.retention_rule = RetentionRule::Jobs;
    scene.options.keep_unconsumed_hours = 10;
    scene.options.keep_dead_letters_hours = 20;
    // Under the rule `age`, every file would be due.
    scene.options.file_reserved_time_hours = 0;
    scene
}

pub(super) fn join(store: &Store, group: &str, topic: &str) -> Consumer {
    let mut options = ConsumerOptions::of_topic(topic);
    options.start_from = StartFrom::First;
    store.consumer(group, options).unwrap()
}

/// Takes all messages that are ready, and does not acknowledge them.
pub(super) fn take(store: &Store, consumer: &Consumer) -> Vec<Delivery> {
    settle(store);
    let poll = || Some(consumer.poll(32, Duration::ZERO).unwrap()).filter(|it| !it.is_empty());
    std::iter::from_fn(poll).flatten().collect()
}

/// Finishes the jobs of a group, and returns their ids, sorted.
pub(super) fn work(store: &Store, group: &str, topic: &str) -> Vec<String> {
    let consumer = join(store, group, topic);
    let mut ids = Vec::new();
    while let taken = take(store, &consumer)
        && !taken.is_empty()
    {
        for job in taken {
            assert_eq!((job.topic(), job.reconsume_times()), (topic.into(), 0));
            ids.push(job.id());
            assert!(consumer.acknowledge(&job));
        }
    }
    sorted(ids)
}

/// Sorts ids by their physical offsets. Each opening draws the host that comes before them.
pub(super) fn sorted(mut ids: Vec<String>) -> Vec<String> {
    ids.sort_by(|one, other| one[16..].cmp(&other[16..]));
    ids
}

/// Appends and finishes jobs that fill this many log files.
pub(super) fn finish_files(store: &Store, files: usize) {
    for _ in 0..3 * files + 1 {
        store.append(&Message::new("busy", &[0; THIRD])).unwrap();
    }
    work(store, "busy", "busy");
}

pub(super) fn append(store: &Store, topic: &str, count: usize, bytes: usize) -> Vec<String> {
    let append = |_| store.append(&Message::new(topic, &vec![1; bytes])).unwrap();
    (0..count).map(append).map(|placed| placed.offset_message_id()).collect()
}

/// Makes a dead letter of a new job, and returns its id.
fn bury(store: &Store, group: &str, topic: &str) -> String {
    let id = append(store, topic, 1, 10).remove(0);
    let consumer = join(store, group, topic);
    assert!(take(store, &consumer)[0].give_up().unwrap());
    id
}

pub(super) fn files(store: &Store) -> u64 {
    (store.max_offset().get() - min(store)).div_ceil(SEGMENT)
}

/// The number of messages in the queue of a topic.
fn count(store: &Store, topic: &str) -> usize {
    settle(store);
    let first = store.queue_range(topic, 0).unwrap().unwrap().start;
    store.tail(topic, 0, first, Filter::all()).unwrap().count()
}

#[test]
fn one_old_message_of_each_kind_keeps_no_finished_files() {
    let scene = scene();
    let store = scene.open().unwrap();
    let dead = bury(&store, "a", "t");
    work(&store, "b", "t");
    let ready = append(&store, "t", 1, 10);
    let result = Message::new("results", b"42").keys(&["k"]).properties(&[("by", "Ada")]);
    let result = store.append(&result).unwrap().offset_message_id();
    store.append(&Message::new("t", b"later").delay(Duration::from_hours(9))).unwrap();
    // The second time, the copies move.
    for filled in [100, 3] {
        finish_files(&store, filled);
        let (_, warnings) = warnings_of(|| store.remove_expired().unwrap());
        assert_eq!((files(&store), warnings), (1, Vec::new()));
    }
    store.close().unwrap();
    let store = scene.open().unwrap();
    for group in ["a", "b"] {
        assert_eq!(work(&store, group, "t"), ready);
    }
    assert_eq!(store.retry_dead_letters("a").unwrap(), 1);
    assert_eq!(work(&store, "a", "t"), [dead]);
    let reader = join(&store, "late", "results");
    let [found] = &take(&store, &reader)[..] else { panic!("not one result") };
    let message = found.message();
    assert_eq!((found.id(), found.is_redelivery(), message.body()), (result, false, &b"42"[..]));
    assert_eq!((message.keys(), message.property("by")), (vec!["k".into()], Some("Ada".into())));
}

#[test]
fn no_limit_and_no_full_disk_deletes_a_waiting_job() {
    for has_group in [false, true] {
        let mut scene = scene();
        scene.options.max_total_bytes = SEGMENT;
        let store = scene.open().unwrap();
        has_group.then(|| work(&store, "g", "t"));
        let ids = append(&store, "t", 600, 1000);
        let ((), warnings) = warnings_of(|| {
            assert_eq!(store.remove_expired().unwrap().files, 0);
            assert_eq!(store.remove_expired().unwrap().files, 0);
        });
        assert_matches!(&warnings[..], [it] if it.contains("max_total_bytes"));
        scene.disk.fill_to("", 95);
        assert_eq!(store.cleaner().round(|| false).unwrap().files, 0);
        let refused = store.append(&Message::new("t", b"x")).unwrap_err();
        assert_eq!(refused.status(), Status::DiskUsageHigh);
        assert_eq!(work(&store, "g", "t"), ids);
        store.cleaner().round(|| false).unwrap();
        assert_eq!(files(&store), 1);
    }
}

#[test]
fn jobs_move_on_a_disk_that_refuses_appends() {
    let scene = scene();
    let store = scene.open().unwrap();
    bury(&store, "g", "t");
    let ready = append(&store, "t", 1, 10);
    append(&store, "results", 1, 10);
    finish_files(&store, 3);
    scene.disk.fill_to("", 95);
    assert_eq!(store.cleaner().round(|| false).unwrap().files, 3);
    assert_eq!(work(&store, "g", "t"), ready);
}

#[test]
fn a_group_that_works_through_its_backlog_finds_its_jobs_in_place() {
    let scene = scene();
    let store = scene.open().unwrap();
    let consumer = join(&store, "g", "t");
    let ids = append(&store, "t", 15, THIRD);
    let end = store.max_offset();
    for id in ids {
        let job = consumer.poll(1, PATIENCE).unwrap().remove(0);
        assert!(job.id() == id && consumer.acknowledge(&job));
        store.remove_expired().unwrap();
        assert!(min(&store) + SEGMENT > job.message().physical_offset().get());
    }
    assert_eq!((files(&store), store.max_offset()), (1, end));
}

#[test]
fn a_job_that_cannot_move_keeps_its_file_with_one_warning() {
    for why in ["is running", "has had no consumer"] {
        let scene = scene();
        let store = scene.open().unwrap();
        append(&store, "t", 1, 10);
        let mut options = ConsumerOptions::of_topic("t");
        options.start_from = StartFrom::First;
        let consumer =
            (why != "has had no consumer").then(|| store.consumer("g", options).unwrap());
        let running = consumer.as_ref().filter(|_| why == "is running").map(|it| take(&store, it));
        if consumer.is_none() {
            settle(&store);
            store.commit_offset("g", "t", 0, QueueOffset::new(0)).unwrap();
        }
        finish_files(&store, 4);
        let remove = || store.remove_expired().unwrap().files;
        let (removed, warnings) = warnings_of(|| remove() + remove());
        assert!(removed == 0 && matches!(&warnings[..], [it] if it.contains(why)), "{warnings:?}");
        drop((running, consumer));
        store.commit_offset("g", "t", 0, QueueOffset::new(1)).unwrap();
        assert_eq!(remove(), 4);
    }
}

#[test]
fn remove_before_takes_unfinished_jobs() {
    let scene = scene();
    let store = scene.open().unwrap();
    work(&store, "g", "t");
    append(&store, "t", 7, THIRD);
    assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap().files, 1);
    assert_eq!(work(&store, "g", "t").len(), 4);
}

#[test]
fn messages_expire_by_their_first_time_whatever_the_clock_says() {
    let scene = scene();
    let mut store = scene.open().unwrap();
    bury(&store, "g", "t");
    append(&store, "results", 4, 10);
    let results = r#"topic="results" count=4"#;
    let letters = r#"topic="%DLQ%g" count=1"#;
    let steps = [(0, 1000, ""), (9, 500, ""), (1, 0, results), (9, 70, ""), (1, 0, letters)];
    for (hours, set_by_hours, expected) in steps {
        scene.clock.advance_wall_and_steady(hours * HOUR_MS);
        scene.clock.set_wall_by(set_by_hours * HOUR_MS);
        store.close().unwrap();
        store = scene.open().unwrap();
        finish_files(&store, 3);
        let (_, warnings) = warnings_of(|| store.remove_expired().unwrap());
        assert_eq!(warnings.len(), usize::from(!expected.is_empty()), "{warnings:?}");
        assert!(warnings.concat().contains(expected), "{warnings:?}");
        assert_eq!(files(&store), 1);
    }
    assert_eq!((count(&store, "results"), count(&store, "%DLQ%g")), (0, 0));
}

#[test]
fn expired_messages_after_an_old_job_go() {
    let scene = scene();
    let store = scene.open().unwrap();
    work(&store, "g", "t");
    let ready = append(&store, "t", 1, 10);
    append(&store, "results", 31, THIRD);
    assert_eq!(store.remove_expired().unwrap().files, 0);
    scene.clock.advance_wall_and_steady(10 * HOUR_MS);
    assert_eq!(store.remove_expired().unwrap().files, 10);
    assert_eq!(work(&store, "g", "t"), ready);
}

#[test]
fn a_dead_letter_that_was_retried_does_not_move() {
    let scene = scene();
    let store = scene.open().unwrap();
    bury(&store, "g", "t");
    settle(&store);
    store.retry_dead_letters("g").unwrap();
    work(&store, "g", "t");
    finish_files(&store, 1);
    assert_eq!(store.remove_expired().unwrap().files, 1);
    assert_eq!(count(&store, "%DLQ%g"), 0);
}

#[test]
fn the_messages_of_a_deleted_group_do_not_bring_it_back() {
    let scene = scene();
    let store = scene.open().unwrap();
    bury(&store, "g", "t");
    store.delete_group("g").unwrap();
    finish_files(&store, 3);
    assert_eq!(store.remove_expired().unwrap().files, 3);
    assert_eq!((store.groups().unwrap(), count(&store, "%DLQ%g")), (vec!["busy".into()], 1));
}

#[test]
fn a_cancelled_or_purged_job_does_not_come_back() {
    let scene = scene();
    let store = scene.open().unwrap();
    bury(&store, "g", "purged");
    work(&store, "g", "t");
    let [ready, results] = ["t", "results"].map(|topic| append(&store, topic, 3, 10));
    append(&store, "purged", 1, 10);
    store.purge_topic("purged").unwrap();
    // The first job is cancelled before its move, the second one after it.
    for number in 0..2 {
        assert_eq!(store.cancel_ready("t", &ready[number]).unwrap(), 1);
        assert_eq!(store.cancel_ready("results", &results[number]).unwrap(), 1);
        finish_files(&store, 3);
        store.remove_expired().unwrap();
        assert_eq!(files(&store), 1);
        assert_eq!(store.job_state("g", &ready[2]).unwrap(), JobState::Ready);
    }
    assert_eq!(store.backlog("g", "t").unwrap().ready, 1);
    assert_eq!(store.backlog("late", "results").unwrap().ready, 1);
    assert_eq!(store.retry_dead_letters("g").unwrap(), 0);
    assert_eq!(work(&store, "g", "t"), ready[2..]);
    assert_eq!(work(&store, "late", "results"), results[2..]);
}

#[test]
fn a_long_job_that_was_cancelled_is_not_retried() {
    let scene = scene();
    let store = scene.open().unwrap();
    let consumer = join(&store, "g", "t");
    let id = append(&store, "t", 1, 10).remove(0);
    let job = take(&store, &consumer).remove(0);
    store.cancel_ready("t", &id).unwrap();
    scene.clock.advance_wall_and_steady(10_000);
    scene.clock.advance_monotonic(10_000);
    finish_files(&store, 3);
    assert_eq!(store.remove_expired().unwrap().files, 0);
    job.retry_after(Duration::ZERO).unwrap();
    assert!(take(&store, &consumer).is_empty());
    assert_eq!(store.remove_expired().unwrap().files, 3);
}

#[test]
fn a_copy_neither_takes_nor_frees_a_unique_key() {
    let scene = scene();
    let store = scene.open().unwrap();
    work(&store, "g", "t");
    let are_repeated = |topic| {
        let job = Message::new(topic, b"x");
        [job.unique_key("window"), job.unique_until_finished("job")]
            .map(|job| store.append(&job).unwrap().is_repeated)
    };
    let topics = ["t", "results"];
    assert_eq!(topics.map(are_repeated), [[false; 2]; 2]);
    scene.clock.advance_wall_and_steady(HOUR_MS - 1000);
    finish_files(&store, 3);
    assert_eq!(store.remove_expired().unwrap().files, 3);
    assert_eq!(topics.map(are_repeated), [[true; 2]; 2]);
    scene.clock.advance_wall_and_steady(2000);
    settle(&store);
    assert_eq!(topics.map(are_repeated), [[false, true]; 2]);
}

#[test]
fn an_inner_batch_moves_as_one() {
    let scene = scene();
    let store = scene.open().unwrap();
    let mut items = Vec::new();
    (0..3).for_each(|_| encode_batch_item(&mut items, 0, b"item", b"").unwrap());
    let batch = EncodedBatch { items: &items, shared: Message::new("results", b"") };
    store.append_inner_batch(&batch).unwrap();
    finish_files(&store, 3);
    assert_eq!(store.remove_expired().unwrap().files, 3);
    assert_eq!(count(&store, "results"), 1);
    let range = store.queue_range("results", 0).unwrap().unwrap();
    assert_eq!((range.start.get(), range.end.get()), (3, 6));
    scene.clock.advance_wall_and_steady(9 * HOUR_MS);
    for expected in [1, 0] {
        finish_files(&store, 3);
        store.remove_expired().unwrap();
        assert_eq!(count(&store, "results"), expected);
        scene.clock.advance_wall_and_steady(HOUR_MS);
    }
}

/// A store whose first file has five ready jobs, dead letters and results.
fn with_old_messages(scene: &Scene) -> (Store, [Vec<String>; 3]) {
    let store = scene.open().unwrap();
    let dead = (0..5).map(|_| bury(&store, "g", "t")).collect();
    let ids = [append(&store, "t", 5, 10), dead, append(&store, "results", 5, 10)];
    finish_files(&store, 2);
    store.persist_offsets().unwrap();
    (store, ids)
}

#[track_caller]
fn assert_each_once(store: &Store, [ready, dead, results]: &[Vec<String>; 3]) {
    assert_eq!(&work(store, "g", "t"), ready);
    assert_eq!(store.retry_dead_letters("g").unwrap(), 5);
    assert_eq!(&work(store, "g", "t"), dead);
    assert_eq!(&work(store, "late", "results"), results);
}

#[test]
fn a_kill_or_a_reboot_at_any_step_of_a_move_leaves_each_message_once() {
    for call in [Call::Create, Call::Rename, Call::Remove, Call::SyncData, Call::SyncDirectory] {
        for number in 1.. {
            let scene = scene();
            let (store, ids) = with_old_messages(&scene);
            scene.disk.forget_calls();
            scene.disk.fail(call, "", Hits::From(number), libc::EIO);
            let _ = store.remove_expired();
            let made = scene.disk.count(call, "") as u64;
            let killed = scene.copy();
            let mut rebooted = scene.copy();
            // After a reboot, the groups know only what they had synced.
            rebooted.boot_id += 1;
            scene.disk.clear_faults();
            drop(store);
            assert_each_once(&rebooted.open().unwrap(), &ids);
            let store = killed.open().unwrap();
            store.remove_expired().unwrap();
            assert_eq!(files(&store), 1, "{call:?} {number}");
            assert_each_once(&store, &ids);
            if made < number {
                break;
            }
        }
    }
}

#[test]
fn a_move_is_found_after_a_kill_although_old_damage_is_before_its_copies() {
    let scene = scene();
    let (store, ids) = with_old_messages(&scene);
    let damaged = store.max_offset().get();
    append(&store, "busy", 2, 10);
    work(&store, "busy", "busy");
    store.close().unwrap();
    let store = scene.open().unwrap();
    scene.disk.fail(Call::Rename, "consumerOffset", Hits::From(1), libc::EIO);
    store.remove_expired().unwrap_err();
    let mut killed = scene.copy();
    scene.disk.clear_faults();
    killed.boot_id += 1;
    // So it is if an earlier attempt to move the file has failed.
    let bookmark = format!(r#"{{"movedBefore":{SEGMENT},"copiesFrom":{damaged}}}"#);
    std::fs::write(killed.path().join("config/retention.json"), bookmark).unwrap();
    killed.overwrite(damaged, &[0; 40]);
    assert_each_once(&killed.open().unwrap(), &ids);
}

#[test]
fn a_group_that_begins_during_a_move_gets_each_message_once() {
    // Before the first copy, and after the last one.
    for (call, path) in [(Call::Rename, "retention.json"), (Call::Remove, "commitlog")] {
        let scene = scene();
        let (store, ids) = with_old_messages(&scene);
        let gate = scene.disk.hold(call, path, Hits::First);
        std::thread::scope(|scope| {
            scope.spawn(|| store.remove_expired().unwrap());
            gate.wait_for_call();
            drop(join(&store, "late", "results"));
            gate.open();
        });
        store.remove_expired().unwrap();
        assert_eq!(files(&store), 1);
        assert_each_once(&store, &ids);
    }
}

#[test]
fn a_round_does_not_read_the_whole_backlog_again() {
    let scene = scene();
    let store = scene.open().unwrap();
    work(&store, "g", "t");
    append(&store, "t", 20_000, 10);
    settle(&store);
    let reads_of_round = || {
        let records = RECORDS_READ.get();
        scene.disk.forget_calls();
        assert_eq!(store.cleaner().round(|| false).unwrap().files, 0);
        assert!(RECORDS_READ.get() - records < 200);
        scene.disk.count(Call::ReadAt, "consumequeue")
    };
    assert!(reads_of_round() > 20);
    assert!(reads_of_round() <= 3);
    finish_files(&store, 40);
    assert_eq!(store.cleaner().round(|| false).unwrap().files, 0, "the copies would be larger");
    finish_files(&store, 50);
    assert!(store.cleaner().round(|| false).unwrap().files > 0, "the log has grown");
}

#[test]
fn the_files_of_a_backlog_go_when_it_is_finished() {
    let scene = scene();
    let store = scene.open().unwrap();
    bury(&store, "g", "t");
    append(&store, "t", 30, THIRD);
    settle(&store);
    assert_eq!(store.cleaner().round(|| false).unwrap().files, 0);
    work(&store, "g", "t");
    assert!(store.cleaner().round(|| false).unwrap().files >= 9);
}
