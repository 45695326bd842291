//! Many jobs that are due together. The store delivers them in batches.

use std::time::Duration;

use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, wait_for_queues};
use crate::{DelayQuery, FlushMode, Message, MessageView, Store};

const SECOND: Duration = Duration::from_secs(1);
const TOPICS: [&str; 2] = ["orders", "mails"];

/// Opens a store that delivers only when the test calls for it.
fn open(scene: &Scene) -> Store {
    let environment = crate::opening::Environment { is_manual: true, ..scene.environment() };
    Store::open_in(scene.path(), &scene.options, &environment).unwrap()
}

/// Appends jobs that are due in a second, with their numbers as their flags. They take turns in
/// their topics, and between the timer and a delay level.
fn append(store: &Store, numbers: std::ops::Range<i32>, body: &[u8]) {
    for number in numbers {
        let job = Message { flag: number, ..Message::new(TOPICS[number as usize % 2], body) };
        let job = if number % 3 == 0 { job.delay_level(1) } else { job.delay(SECOND) };
        store.append(&job).unwrap();
    }
}

fn deliver_all(store: &Store) {
    while store.deliver_due() == Some(Duration::ZERO) {}
}

/// The deliveries, in the order of the log.
fn deliveries(store: &Store) -> Vec<MessageView> {
    let all = store.scan_records(store.min_offset()).unwrap().map(Result::unwrap);
    all.filter(|message| TOPICS.contains(&&*message.topic())).collect()
}

fn delivered(store: &Store) -> Vec<i32> {
    deliveries(store).iter().map(MessageView::flag).collect()
}

fn waiting(store: &Store) -> u64 {
    store.delays(&DelayQuery::default()).unwrap().count
}

#[test]
fn jobs_of_one_millisecond_are_delivered_once_and_in_order() {
    for scene in [Scene::new(FlushMode::Async), Scene::with_pool(FlushMode::Async, 2)] {
        let store = open(&scene);
        append(&store, 0..700, b"job");
        scene.clock.advance_wall_and_steady(1000);
        deliver_all(&store);
        assert_eq!(delivered(&store), Vec::from_iter(0..700));
        assert_eq!((store.stats().delayed_delivered, waiting(&store)), (700, 0));
    }
}

#[test]
fn a_disk_that_gets_full_in_a_batch_loses_and_repeats_no_job() {
    let scene = Scene::new(FlushMode::Async);
    scene.disk.fail(Call::Create, &SEGMENT.to_string(), Hits::From(1), libc::ENOSPC);
    let store = open(&scene);
    append(&store, 0..40, &[1; 1000]);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    let count = delivered(&store).len() as u64;
    assert!((2..20).contains(&count), "the first batch has more jobs than {count}");
    assert_eq!((store.stats().delayed_delivered, waiting(&store)), (count, 40 - count));
    scene.disk.clear_faults();
    scene.clock.advance_monotonic(60_000);
    deliver_all(&store);
    assert_eq!(delivered(&store), Vec::from_iter(0..40));
    assert_eq!(store.stats().delayed_undeliverable, 0);
}

/// A kill or a power failure can leave the log with any number of the records of a batch.
#[test]
fn a_crash_in_a_batch_loses_and_repeats_no_job() {
    let scene = Scene::new(FlushMode::Async);
    let store = open(&scene);
    append(&store, 0..6, b"job");
    store.flush().unwrap();
    scene.clock.advance_wall_and_steady(1000);
    deliver_all(&store);
    let end = store.max_offset().get();
    for first_lost in deliveries(&store) {
        let crashed = scene.copy();
        let from = first_lost.physical_offset().get();
        crashed.overwrite(from, &vec![0; (end - from) as usize]);
        let store = open(&crashed);
        deliver_all(&store);
        assert_eq!(delivered(&store), Vec::from_iter(0..6));
    }
}

#[test]
fn a_series_and_a_cancellation_among_other_jobs_keep_their_rules() {
    let scene = Scene::new(FlushMode::Async);
    let store = open(&scene);
    append(&store, 0..3, b"job");
    let cancelled = Message::new("orders", b"cancelled").keys(&["key"]);
    store.append(&cancelled.delay(SECOND)).unwrap();
    store.every(SECOND, "series", &Message { flag: 3, ..Message::new("orders", b"run") }).unwrap();
    append(&store, 4..7, b"job");
    assert_eq!(store.cancel("orders", "key").unwrap(), 1);
    scene.clock.advance_wall_and_steady(1000);
    deliver_all(&store);
    assert_eq!(delivered(&store), Vec::from_iter(0..7));
    assert_eq!(waiting(&store), 1, "the next run of the series waits");
}

/// The records of the default levels do not have their delay. Only their units have it.
#[test]
fn a_rebuild_takes_each_due_time_from_the_unit_of_its_record() {
    let mut scene = Scene::new(FlushMode::Async);
    let due_times = |store: &Store| -> Vec<i64> {
        let all = store.delays(&DelayQuery::default()).unwrap().first;
        all.iter().map(|job| job.deliver_at_ms).collect()
    };
    let store = scene.open().unwrap();
    for level in [5, 6, 5, 5, 6, 5, 5, 6, 6, 5, 5] {
        store.append(&Message::new("orders", b"job").delay_level(level)).unwrap();
        scene.clock.advance_wall_and_steady(1);
    }
    wait_for_queues(&store);
    let expected = due_times(&store);
    store.close().unwrap();
    std::fs::remove_dir_all(scene.path().join("jobtable")).unwrap();
    scene.options = scene.options.with(|it| it.message_delay_level = "1h".to_owned());
    assert_eq!(due_times(&scene.open().unwrap()), expected);
}
