//! A job that retention has moved keeps its place, is found, and still belongs to its topic.

use std::time::Duration;

use cairnlog_log::internals::RECORDS_READ;

use super::fault_disk::{Call, Hits};
use super::job_retention::{append, files, finish_files, join, scene, take, work};
use super::job_succession::from_last;
use super::retention::{HOUR_MS, THIRD, settle};
use super::scene::SEGMENT;
use crate::{
    ConsumeMode, ConsumeOrder, Consumer, ConsumerOptions, EncodedBatch, Filter, JobState, Message,
    MessageView, QueueOffset, ReadableStore, ScanOptions, StartFrom, Store, encode_batch_item,
};

/// Lets retention move all unfinished jobs.
pub(super) fn move_all(store: &Store) {
    let end = store.max_offset();
    finish_files(store, 8);
    store.remove_expired().unwrap();
    assert!(store.min_offset() >= end);
}

fn options(topics: &[&str]) -> ConsumerOptions {
    let all = ConsumerOptions { start_from: StartFrom::First, ..ConsumerOptions::default() };
    topics.iter().fold(all, |options, topic| options.subscribe(topic, Filter::all()))
}

/// Finishes jobs one by one, and returns their ids in the order of their deliveries.
pub(super) fn finish(store: &Store, consumer: &Consumer) -> Vec<String> {
    settle(store);
    let next = || consumer.poll(1, Duration::ZERO).unwrap().pop();
    let jobs = std::iter::from_fn(next).inspect(|job| assert!(consumer.acknowledge(job)));
    jobs.map(|job| job.id()).collect()
}

/// Lets a new job fail once. Its retry is due at once.
fn fail_once(store: &Store, consumer: &Consumer, topic: &str) -> String {
    let id = append(store, topic, 1, 10).remove(0);
    assert!(take(store, consumer)[0].retry_after(Duration::ZERO).unwrap());
    id
}

#[test]
fn moved_jobs_come_first_and_in_their_order() {
    for reopens in [false, true] {
        let scene = scene();
        let mut store = scene.open().unwrap();
        let mut consumer = join(&store, "g", "t");
        let mut ids = Vec::new();
        for _ in 0..4 {
            // Each queue then has jobs in several files, and each file jobs of both queues.
            for _ in 0..3 {
                ids.extend(append(&store, "t", 3, 10));
                finish_files(&store, 1);
            }
            store.remove_expired().unwrap();
        }
        assert!(files(&store) < 3);
        ids.extend(append(&store, "t", 3, 10));
        if reopens {
            store.close().unwrap();
            store = scene.open().unwrap();
            consumer = join(&store, "g", "t");
        }
        assert_eq!(finish(&store, &consumer), ids);
    }
}

#[test]
fn jobs_that_move_again_stay_before_those_that_moved_later() {
    let scene = scene();
    let store = scene.open().unwrap();
    let consumer = join(&store, "g", "t");
    let mut ids = Vec::new();
    for _ in 0..12 {
        ids.extend(append(&store, "t", 2, 10));
        finish_files(&store, 2);
        store.cleaner().round(|| true).unwrap();
    }
    store.remove_expired().unwrap();
    assert_eq!(finish(&store, &consumer), ids);
}

#[test]
fn moved_jobs_and_retries_of_several_topics_keep_their_priorities() {
    let scene = scene();
    let store = scene.open().unwrap();
    store.create_priority_topic("t", 3).unwrap();
    let consumer = store.consumer("g", options(&["t", "plain", "other"])).unwrap();
    let urgent = |queue_id| {
        let job = Message { queue_id, ..Message::new("t", b"job") };
        store.append(&job).unwrap().offset_message_id()
    };
    let retries = [append(&store, "plain", 1, 10), append(&store, "other", 1, 10), vec![urgent(1)]];
    for job in take(&store, &consumer).iter().rev() {
        assert!(job.retry_after(Duration::ZERO).unwrap());
    }
    let low = urgent(0);
    let high = urgent(2);
    move_all(&store);
    let newer = urgent(2);
    let killed = scene.copy();
    let copy = killed.open().unwrap();
    let after_kill = copy.consumer("g", options(&["t", "plain", "other"])).unwrap();
    for came in [finish(&store, &consumer), finish(&copy, &after_kill)] {
        assert_eq!(came[..3], [&*high, &newer, &retries[2][0]]);
        assert!(came.len() == 6 && came.contains(&low), "{came:?}");
    }
}

#[test]
fn a_retry_waits_neither_for_the_backlog_nor_for_the_retries_of_another_topic() {
    let scene = scene();
    let store = scene.open().unwrap();
    let mailer = join(&store, "g", "mails");
    let importer = join(&store, "g", "imports");
    append(&store, "imports", 150, 10);
    for job in take(&store, &importer) {
        assert!(job.retry_after(Duration::ZERO).unwrap());
    }
    append(&store, "imports", 150, 10);
    move_all(&store);
    let mail = fail_once(&store, &mailer, "mails");
    assert_eq!(finish(&store, &mailer), [mail]);
    let mail = fail_once(&store, &mailer, "mails");
    drop((mailer, importer));
    let came = finish(&store, &store.consumer("g", options(&["mails", "imports"])).unwrap());
    assert!(came.len() == 301 && came[..5].contains(&mail));
}

#[test]
fn a_retry_in_the_queue_of_another_topic_finds_its_worker() {
    let scene = scene();
    let store = scene.open().unwrap();
    let mailer = join(&store, "g", "mails");
    let importer = join(&store, "g", "imports");
    let imports = append(&store, "imports", 2, 10);
    move_all(&store);
    settle(&store);
    let [queue_id] = store.queues_of("%RETRY%g").unwrap()[..] else { panic!("not one queue") };
    let retry = Message { queue_id, ..Message::new("%RETRY%g", b"of a broker") };
    let retry = store.append(&retry.properties(&[("RETRY_TOPIC", "mails")])).unwrap();
    assert_eq!(finish(&store, &importer), imports);
    assert_eq!(finish(&store, &mailer), [retry.offset_message_id()]);
}

#[test]
fn a_group_with_many_topics_has_a_limited_number_of_retry_queues() {
    let scene = scene();
    let store = scene.open().unwrap();
    let topics: Vec<_> = (0..20).map(|number| format!("t{number}")).collect();
    let workers: Vec<_> = topics.iter().map(|topic| join(&store, "g", topic)).collect();
    let with_workers = topics.iter().zip(&workers);
    let retries: Vec<_> = with_workers.map(|(topic, it)| fail_once(&store, it, topic)).collect();
    let moved: Vec<_> = topics.iter().flat_map(|topic| append(&store, topic, 1, 10)).collect();
    move_all(&store);
    assert_eq!(store.queues_of("%RETRY%g").unwrap().len(), 16);
    for ((worker, retry), moved) in workers.iter().zip(retries).zip(moved) {
        let mut came = finish(&store, worker);
        came.sort();
        assert_eq!(came, [retry, moved]);
    }
}

#[test]
fn a_worker_of_another_topic_does_not_end_the_order_of_a_group() {
    let scene = scene();
    let store = scene.open().unwrap();
    let orderly = ConsumerOptions { order: ConsumeOrder::Orderly, ..options(&["bookings"]) };
    drop(store.consumer("g", orderly).unwrap());
    store.close().unwrap();
    let store = scene.open().unwrap();
    let _mailer = join(&store, "g", "mails");
    let ids = append(&store, "bookings", 3, 10);
    move_all(&store);
    assert!(crate::ConsumerOffsets::read(scene.path()).unwrap().is_orderly("g", "bookings"));
    // The group stops being orderly, and later begins again.
    drop(join(&store, "g", "bookings"));
    move_all(&store);
    let newer = append(&store, "bookings", 1, 10);
    let orderly = ConsumerOptions { order: ConsumeOrder::Orderly, ..options(&["bookings"]) };
    let consumer = store.consumer("g", orderly).unwrap();
    settle(&store);
    let first = consumer.poll(1, Duration::ZERO).unwrap().remove(0);
    assert!(consumer.poll(1, Duration::ZERO).unwrap().is_empty());
    assert!(first.id() == ids[0] && consumer.acknowledge(&first));
    assert_eq!(finish(&store, &consumer), [&ids[1..], &newer].concat());
}

#[test]
fn moved_jobs_and_retries_end_with_their_group() {
    for is_killed in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        work(&store, "other", "t");
        let consumer = join(&store, "g", "t");
        let mut ids = append(&store, "t", 3, 10);
        let failed = take(&store, &consumer);
        assert!(failed[0].retry_after(Duration::ZERO).unwrap());
        assert!(failed[1].retry_after(Duration::from_mins(30)).unwrap());
        assert!(consumer.retry_later(&failed[2]).unwrap());
        ids.extend(append(&store, "t", 2, 10));
        assert_eq!(work(&store, "other", "t"), ids);
        move_all(&store);
        assert!(store.delete_group("g").is_err());
        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 5);
        drop(consumer);
        let in_topic = append(&store, "t", 1, 10);
        assert!(store.delete_group("g").unwrap());
        let copy = is_killed.then(|| scene.copy());
        let (scene, store) = copy.as_ref().map_or((&scene, store), |it| (it, it.open().unwrap()));

        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 1);
        assert_eq!(work(&store, "other", "t"), in_topic);
        scene.clock.advance_wall_and_steady(HOUR_MS);
        let consumer = join(&store, "g", "t");
        let [job] = &take(&store, &consumer)[..] else { panic!("not one job") };
        // The new group can retry a job that is older than the deletion.
        assert!(job.retry_after(Duration::ZERO).unwrap());
        assert_eq!(finish(&store, &consumer), in_topic);
        move_all(&store);
        assert_eq!(store.job_state("g", &ids[1]).unwrap(), JobState::Unknown);
        for queue_id in store.queues_of("%RETRY%g").unwrap() {
            assert!(store.queue_range("%RETRY%g", queue_id).unwrap().unwrap().is_empty());
        }
    }
}

#[test]
fn a_new_group_gets_the_jobs_that_have_moved_for_others() {
    let scene = scene();
    let store = scene.open().unwrap();
    let fast = join(&store, "fast", "t");
    let _slow = join(&store, "slow", "t");
    let mut ids = append(&store, "t", 4, 10);
    let running = take(&store, &fast);
    assert!(fast.acknowledge(&running[3]));
    scene.clock.advance_monotonic(5000);
    move_all(&store);
    move_all(&store);
    ids.extend(append(&store, "t", 2, 10));
    settle(&store);
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    assert_eq!(reader.backlog("new", "t").unwrap().ready, 6);
    assert_eq!(store.backlog("new", "t").unwrap().ready, 6);
    assert_eq!(store.job_state("new", &ids[0]).unwrap(), JobState::Ready);
    assert_eq!(store.cancel_ready("t", &ids.remove(3)).unwrap(), 1);
    let consumer = join(&store, "new", "t");
    let jobs = take(&store, &consumer);
    assert!(jobs.iter().all(|job| !job.is_redelivery() && job.topic() == "t"));
    assert_eq!(Vec::from_iter(jobs.iter().map(crate::Delivery::id)), ids);
    let late = store.consumer("late", from_last()).unwrap();
    assert!(take(&store, &late).is_empty());
}

#[test]
fn a_group_that_fails_to_begin_gets_each_moved_job_once() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "old", "t"));
    let ids = append(&store, "t", 30, 5000);
    move_all(&store);
    scene.disk.fail(Call::Create, "commitlog", Hits::From(1), libc::ENOSPC);
    let end = store.max_offset();
    assert!(store.consumer("new", options(&["t"])).is_err() && store.max_offset() > end);
    scene.disk.clear_faults();
    let killed = scene.copy();
    for store in [&store, &killed.open().unwrap()] {
        assert_eq!(finish(store, &join(store, "new", "t")), ids);
    }
}

#[test]
fn a_group_that_has_adopted_jobs_does_not_consume_the_retries_of_the_other() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "old", "t"));
    append(&store, "t", 1, 10);
    move_all(&store);
    // The next move leaves its file, so that an opening looks at the copies.
    finish_files(&store, 8);
    scene.disk.fail(Call::Remove, "commitlog", Hits::From(1), libc::EIO);
    assert!(store.remove_expired().is_err());
    drop(join(&store, "new", "t"));
    let killed = scene.copy();
    let progress = killed.open().unwrap().group_progress("new").unwrap();
    assert!(progress.iter().all(|queue| queue.topic != "%RETRY%old"), "{progress:?}");
    scene.disk.clear_faults();
}

#[test]
fn moved_jobs_return_to_their_topic_when_its_last_group_is_deleted() {
    let scene = scene();
    let store = scene.open().unwrap();
    store.create_priority_topic("t", 3).unwrap();
    let consumer = join(&store, "old", "t");
    let put = |priority| {
        let job = Message { priority, ..Message::new("t", b"job") };
        store.append(&job).unwrap().offset_message_id()
    };
    let ids = [0, 2, 2, 1].map(put);
    move_all(&store);
    settle(&store);
    assert!(consumer.acknowledge(&consumer.poll(1, Duration::ZERO).unwrap()[0]));
    assert!(store.delete_group("old").is_err());
    assert_eq!(store.backlog("old", "t").unwrap().ready, 3);
    drop(consumer);
    assert!(store.delete_group("old").unwrap());
    let killed = scene.copy();
    for store in [&store, &killed.open().unwrap()] {
        let consumer = join(store, "old", "t");
        let jobs = take(store, &consumer);
        assert!(jobs.iter().all(|job| job.message().property("RETRY_TOPIC").is_none()));
        assert_eq!(
            Vec::from_iter(jobs.iter().map(crate::Delivery::id)),
            [&*ids[2], &ids[3], &ids[0]]
        );
    }
}

#[test]
fn a_group_that_goes_back_gets_the_jobs_that_have_moved_for_others() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "slow", "t"));
    let ids = append(&store, "t", 3, 10);
    assert_eq!(work(&store, "fast", "t"), ids);
    move_all(&store);
    let consumer = join(&store, "fast", "t");
    let zero = QueueOffset::new(0);
    let end = store.next_queue_offset("t", 0);
    assert!(consumer.seek("t", 0, end) && finish(&store, &consumer).is_empty());
    assert!(consumer.seek("t", 0, zero) && consumer.seek("t", 0, zero));
    assert_eq!(finish(&store, &consumer), ids);
    store.commit_offset("new", "t", 0, zero).unwrap();
    assert_eq!(work(&store, "new", "t"), ids);
}

#[test]
fn a_group_that_begins_at_a_time_gets_the_moved_jobs_that_were_stored_since() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "old", "t"));
    append(&store, "t", 2, 10);
    scene.clock.advance_wall_and_steady(HOUR_MS);
    let job = Message { born_timestamp_ms: Some(1), ..Message::new("t", b"job") };
    let placed = store.append(&job).unwrap();
    scene.clock.advance_wall_and_steady(HOUR_MS);
    move_all(&store);
    move_all(&store);
    let start_from = StartFrom::Timestamp(placed.store_timestamp_ms);
    let consumer = store.consumer("new", ConsumerOptions { start_from, ..options(&["t"]) });
    assert_eq!(finish(&store, &consumer.unwrap()), [placed.offset_message_id()]);
}

#[test]
fn the_messages_of_a_moved_inner_batch_return_to_their_topic() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "old", "t"));
    let mut items = Vec::new();
    for body in [b"a", b"a", b"b"] {
        encode_batch_item(&mut items, 0, body, b"").unwrap();
    }
    store
        .append_inner_batch(&EncodedBatch { items: &items, shared: Message::new("t", b"") })
        .unwrap();
    move_all(&store);
    assert_eq!(work(&store, "second", "t").len(), 3);
    assert!(store.delete_group("second").unwrap() && store.delete_group("old").unwrap());
    assert_eq!(work(&store, "new", "t").len(), 3);
}

#[test]
fn a_deletion_that_fails_halfway_leaves_each_job_once() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "old", "t"));
    let ids = append(&store, "t", 30, 5000);
    move_all(&store);
    scene.disk.fail(Call::Create, "commitlog", Hits::From(1), libc::ENOSPC);
    let end = store.max_offset();
    assert!(store.delete_group("old").is_err() && store.max_offset() > end);
    scene.disk.clear_faults();
    assert_eq!(work(&store, "new", "t"), ids);
    assert_eq!(work(&store, "old", "t"), ids);
}

#[test]
fn a_seek_skips_moved_jobs_only_if_it_goes_forward() {
    for (steps, uses_consumer) in [(0, false), (0, true), (1, false), (1, true)] {
        let scene = scene();
        let store = scene.open().unwrap();
        let mut ids = append(&store, "t", 2, 10);
        let consumer = join(&store, "g", "t");
        move_all(&store);
        ids.extend(append(&store, "t", 2, 10));
        settle(&store);
        let first = store.queue_range("t", 0).unwrap().unwrap().start;
        let to = QueueOffset::new(first.get() + steps);
        if uses_consumer {
            assert!(consumer.seek("t", 0, to));
        } else {
            store.commit_offset("g", "t", 0, to).unwrap();
        }
        assert_eq!(finish(&store, &consumer), ids[3 * steps as usize..]);
    }
}

#[track_caller]
fn assert_found(store: &ReadableStore, jobs: &[(&str, &str, String)], are_there: bool) {
    let body = |message: &MessageView| message.text().unwrap().into_owned();
    for (topic, name, id) in jobs {
        let expected = Vec::from_iter(are_there.then_some(*name));
        let by_id = store.find_by_message_id(topic, id).unwrap();
        assert_eq!(Vec::from_iter(by_id.iter().map(body)), expected);
        let by_key = store.query_key(topic, name, 0, i64::MAX, 10).unwrap();
        assert_eq!(Vec::from_iter(by_key.iter().map(body)), expected);
        let offsets =
            |found: &[MessageView]| Vec::from_iter(found.iter().map(|it| it.end_offset()));
        for reverse in [false, true] {
            let options = ScanOptions::new().topic(topic).key(name).reverse(reverse);
            let scanned: Vec<_> = store.scan_with(&options).unwrap().map(Result::unwrap).collect();
            assert_eq!(offsets(&scanned), offsets(&by_key));
        }
        assert!(store.find_by_message_id("elsewhere", id).unwrap().is_none());
    }
}

#[test]
fn each_message_of_a_moved_pack_is_found_by_its_id() {
    let scene = scene();
    let store = scene.open().unwrap();
    let _consumer = join(&store, "g", "t");
    let items = crate::encode_batch(&[b"a", b"b", b"c"].map(|body| Message::new("t", body)));
    let batch = crate::EncodedBatch { shared: Message::new("t", b""), items: &items.unwrap() };
    let mut placed = store.append_packed(&batch, crate::Compression::Zstd).unwrap();
    move_all(&store);
    settle(&store);
    assert!(store.min_offset() > placed.physical_offset);
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    for expected in [Some("a"), Some("b"), Some("c"), None] {
        for readable in [&*store, &*reader] {
            let found = readable.find_by_message_id("t", &placed.offset_message_id()).unwrap();
            assert_eq!(found.as_ref().map(|it| it.text().unwrap()).as_deref(), expected);
        }
        placed.physical_offset = crate::PhysicalOffset::new(placed.physical_offset.get() + 1);
    }
}

#[test]
fn an_unfinished_job_is_found_by_its_id_and_its_key() {
    let scene = scene();
    let store = scene.open().unwrap();
    let consumer = join(&store, "g", "t");
    let put = |topic, name: &'static str| {
        let keys = [name, "all"];
        let placed = store.append(&Message::new(topic, name.as_bytes()).keys(&keys)).unwrap();
        (topic, name, placed.offset_message_id())
    };
    let mut jobs = Vec::from(["timer", "level", "dead"].map(|name| put("t", name)));
    let finished = [put("t", "finished")];
    let taken = take(&store, &consumer);
    assert!(taken[0].retry_after(Duration::from_mins(30)).unwrap());
    assert!(consumer.retry_later(&taken[1]).unwrap() && taken[2].give_up().unwrap());
    assert!(consumer.acknowledge(&taken[3]));
    jobs.extend([put("t", "ready"), put("results", "unconsumed")]);
    for _ in 0..2 {
        move_all(&store);
        settle(&store);
        let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
        for readable in [&*store, &*reader] {
            assert_found(readable, &jobs, true);
            assert_found(readable, &finished, false);
        }
        assert!(reader.find_message(&jobs[3].2).unwrap().is_some());
    }
    put("t", "new");
    let newest = store.query_key("t", "all", 0, i64::MAX, 3).unwrap();
    assert_eq!(
        Vec::from_iter(newest.iter().map(|it| it.text().unwrap())),
        ["dead", "ready", "new"]
    );
}

#[test]
fn jobs_that_would_move_only_for_their_order_leave_retention_its_room() {
    let mut scene = scene();
    scene.options.retention_enable = true;
    scene.options.clean_resource_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    let consumer = join(&store, "g", "t");
    fail_once(&store, &consumer, "t");
    finish_files(&store, 8);
    append(&store, "t", 6, THIRD);
    for job in take(&store, &consumer).iter().rev() {
        assert!(if job.reconsume_times() == 0 {
            job.retry_after(Duration::ZERO).unwrap()
        } else {
            job.give_back()
        });
    }
    settle(&store);
    // The disk still takes new jobs.
    scene.disk.fill_to("", 89);
    let end = store.max_offset().get();
    assert_eq!(store.cleaner().round(|| true).unwrap().files, 1);
    assert!(store.max_offset().get() - end < THIRD as u64);
    assert_eq!(finish(&store, &consumer).len(), 7);
}

#[test]
fn a_count_does_not_read_the_moved_jobs() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(store.consumer("g", options(&["t", "other"])).unwrap());
    let ids = append(&store, "t", 300, 10);
    move_all(&store);
    assert!(store.cancel_job(&ids[7]).unwrap());
    settle(&store);
    store.backlogs().unwrap();
    let before = RECORDS_READ.get();
    assert_eq!(["t", "other"].map(|it| store.backlog("g", it).unwrap().ready), [299, 0]);
    assert!(RECORDS_READ.get() - before < 10);
}

fn join_orderly(store: &Store) -> Consumer {
    let order = ConsumeOrder::Orderly;
    store.consumer("g", ConsumerOptions { order, ..options(&["t"]) }).unwrap()
}

#[test]
fn an_orderly_job_moves_with_its_attempts_and_its_backoff() {
    let scene = scene();
    let store = scene.open().unwrap();
    let consumer = join_orderly(&store);
    let mut ids = append(&store, "t", 2, 10);
    assert!(take(&store, &consumer)[0].retry_after(Duration::from_hours(1)).unwrap());
    for _ in 0..2 {
        move_all(&store);
        ids.extend(append(&store, "t", 2, 10));
        assert!(take(&store, &consumer).is_empty());
    }
    assert!(store.run_now("g", &ids[0]).unwrap());
    let failed = take(&store, &consumer).remove(0);
    assert_eq!(failed.reconsume_times(), 1);
    assert!(failed.give_back());
    assert_eq!(finish(&store, &consumer), ids);
}

#[test]
fn orderly_jobs_keep_their_order_if_their_second_move_fails_halfway() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join_orderly(&store));
    // The jobs need more than the current file and those that may be prepared.
    let ids = append(&store, "t", 40, 5000);
    finish_files(&store, 8);
    move_all(&store);
    finish_files(&store, 16);
    // The first of them fit into the current file.
    while store.max_offset().get() % SEGMENT > SEGMENT / 2 {
        finish_files(&store, 0);
    }
    store.persist_offsets().unwrap();
    scene.disk.fail(Call::Create, "commitlog", Hits::From(1), libc::EIO);
    let end = store.max_offset();
    assert!(store.remove_expired().is_err());
    assert!(store.max_offset() > end);
    scene.disk.clear_faults();
    let killed = scene.copy();
    for store in [&store, &killed.open().unwrap()] {
        assert_eq!(finish(store, &join_orderly(store)), ids);
    }
}

#[test]
fn a_move_repeats_no_broadcast_and_no_alert() {
    let scene = scene();
    let store = scene.open().unwrap();
    let broadcasting = ConsumerOptions { mode: ConsumeMode::Broadcasting, ..options(&["news"]) };
    let [prompt, slow] = [(); 2].map(|()| store.consumer("cache", broadcasting.clone()).unwrap());
    let [alerts, slow_alerts] = ["alerts", "slow"].map(|group| join(&store, group, "%DLQ%g"));
    let news = append(&store, "news", 2, 10);
    let dead = append(&store, "t", 1, 10);
    assert!(take(&store, &join(&store, "g", "t"))[0].give_up().unwrap());
    assert_eq!(finish(&store, &prompt), news);
    assert_eq!(finish(&store, &alerts), dead);
    for _ in 0..3 {
        move_all(&store);
        assert_eq!(store.backlog("alerts", "%DLQ%g").unwrap().ready, 0);
        assert_eq!(store.backlog("slow", "%DLQ%g").unwrap().ready, 1);
        assert!(finish(&store, &prompt).is_empty() && finish(&store, &alerts).is_empty());
    }
    assert_eq!(finish(&store, &slow), news);
    assert_eq!(finish(&store, &slow_alerts), dead);
    assert_eq!(work(&store, "late", "news"), news);
    assert!(alerts.seek("%DLQ%g", 0, QueueOffset::new(0)));
    assert_eq!(finish(&store, &alerts), dead);
}
