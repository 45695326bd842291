//! The counts of jobs while the files are behind, incomplete or deleted.

use std::time::Duration;

use super::PATIENCE;
use super::scene::{SEGMENT, Scene, eventually, fill, wait_for_queues};
use crate::{
    Backlog, Consumer, ConsumerOptions, FlushMode, Message, PhysicalOffset, StartFrom, Store,
};

const JOB: Message<'_> = Message::new("mails", b"job");
const HOUR: Duration = Duration::from_secs(3600);

fn numbers(counts: Backlog) -> [u64; 4] {
    [counts.ready, counts.running, counts.scheduled, counts.dead]
}

fn counts(store: &Store) -> [u64; 4] {
    numbers(store.backlog("g", "mails").unwrap())
}

fn counts_in_files(scene: &Scene) -> [u64; 4] {
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    numbers(reader.backlog("g", "mails").unwrap())
}

fn join(store: &Store, retries: i32) -> Consumer {
    let mut options = ConsumerOptions::of_topic("mails");
    options.start_from = StartFrom::First;
    options.max_reconsume_times = retries;
    store.consumer("g", options).unwrap()
}

/// Appends a job, and lets it fail. Returns its id.
fn fail(store: &Store, retries: i32) -> String {
    store.append(&JOB).unwrap();
    let consumer = join(store, retries);
    let delivery = consumer.poll(1, PATIENCE).unwrap().remove(0);
    assert!(consumer.retry_later(&delivery).unwrap());
    delivery.id()
}

/// A sync store dispatches only what is durable.
#[test]
fn jobs_count_before_they_are_dispatched() {
    for scene in [Scene::new(FlushMode::Sync), Scene::with_pool(FlushMode::Async, 2)] {
        let store = scene.open().unwrap();
        for job in [JOB, JOB.queue_id(7), JOB.delay(HOUR), JOB.delay_level(18)] {
            store.append(&job.wait_store_ok(false)).unwrap();
        }
        assert_eq!(counts(&store), [2, 0, 2, 0]);
    }
}

#[test]
fn a_reader_counts_without_the_derived_files() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    store.append(&JOB.delay_level(1)).unwrap();
    fail(&store, 0);
    fail(&store, 1);
    store.append(&JOB.delay(HOUR)).unwrap();
    store.append(&JOB.delay_level(18)).unwrap();
    assert_eq!(counts(&store), [0, 0, 4, 1]);
    scene.clock.advance_wall_and_steady(60_000);
    wait_for_queues(&store);
    store.deliver_due();
    assert_eq!(counts(&store), [2, 0, 2, 1]);
    store.close().unwrap();
    assert_eq!(counts_in_files(&scene), [2, 0, 2, 1]);
    for part in ["jobtable", "consumequeue"] {
        let _ = std::fs::remove_dir_all(scene.path().join(part));
        assert_eq!(counts_in_files(&scene), [2, 0, 2, 1], "without {part}");
    }
}

#[test]
fn a_store_that_delivers_no_delayed_messages_counts_them() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    store.append(&JOB.delay_level(1)).unwrap();
    store.close().unwrap();
    assert_eq!(counts(&scene.open().unwrap()), [0, 0, 1, 0]);
}

#[test]
fn jobs_that_retention_deletes_do_not_count_and_those_that_it_keeps_count_once() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let lost = fail(&store, 0);
    fail(&store, 1);
    store.append(&JOB.delay(HOUR)).unwrap();
    fill(&store, 5, SEGMENT as usize / 3);
    fail(&store, 0);
    assert_eq!(counts(&store), [0, 0, 2, 2]);
    assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap().files, 1);
    store.persist_offsets().unwrap();
    assert_eq!([counts(&store), counts_in_files(&scene)], [[0, 0, 2, 1]; 2]);
    assert!(!store.retry_dead_letter("g", &lost).unwrap());
    assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
    assert_eq!(store.consumer_offset("g", "%DLQ%g", 0).unwrap().unwrap().get(), 2);
    scene.clock.advance_wall_and_steady(2 * HOUR.as_millis() as i64);
    eventually("the jobs are due", || {
        store.deliver_due();
        counts(&store) == [3, 0, 0, 0]
    });
}
