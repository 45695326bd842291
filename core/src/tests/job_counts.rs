//! A reader, which has only the files, counts jobs as the store does.

use std::time::Duration;

use super::job_retention::{append, join, scene, take};
use super::retention::{HOUR_MS, settle};
use super::scene::Scene;
use crate::{
    ConsumeOrder, ConsumerOptions, Filter, JobSet, Message, QueueOffset, Store, StoreReader,
};

pub(super) fn reader(scene: &Scene) -> StoreReader {
    let mut reader = StoreReader::open(scene.path(), &scene.options).unwrap();
    reader.clock = scene.clock.clone();
    reader.boot_id = Some(scene.boot_id);
    reader
}

pub(super) fn pass_an_hour(scene: &Scene) {
    scene.clock.advance_wall_and_steady(HOUR_MS);
    scene.clock.advance_monotonic(HOUR_MS.cast_unsigned());
}

/// The ready and the running jobs of the group `g` in the topic `t`.
#[track_caller]
pub(super) fn counts(scene: &Scene, store: &Store) -> [u64; 2] {
    let own = store.backlog("g", "t").unwrap();
    assert_eq!(reader(scene).backlog("g", "t").unwrap(), own);
    [own.ready, own.running]
}

#[test]
fn jobs_that_are_given_back_or_time_out_during_a_pause_are_ready() {
    let scene = scene();
    let store = scene.open().unwrap();
    append(&store, "t", 100, 1);
    let worker = join(&store, "g", "t");
    let jobs = take(&store, &worker);
    store.pause("g", None).unwrap();
    assert_eq!(counts(&scene, &store), [0, 100]);
    assert!(worker.give_back(&jobs[1]) && worker.acknowledge(&jobs[2]));
    assert_eq!(counts(&scene, &store), [1, 98]);
    pass_an_hour(&scene);
    assert!(take(&store, &worker).is_empty());
    assert_eq!(counts(&scene, &store), [99, 0]);
    let age = reader(&scene).backlog("g", "t").unwrap().oldest_ready_age;
    assert!(age >= Duration::from_secs(3600));

    drop(worker);
    store.resume("g", None).unwrap();
    let worker = join(&store, "g", "t");
    assert!(worker.poll(1, Duration::ZERO).unwrap()[0].is_redelivery());
    assert_eq!(counts(&scene, &store), [98, 1]);
}

#[test]
fn a_seek_and_a_committed_offset_change_both_counts() {
    let scene = scene();
    let store = scene.open().unwrap();
    append(&store, "t", 4, 1);
    let worker = join(&store, "g", "t");
    assert!(worker.acknowledge(&take(&store, &worker)[2]));
    store.persist_offsets().unwrap();
    assert!(worker.seek("t", 0, QueueOffset::new(0)));
    assert_eq!(counts(&scene, &store), [4, 0]);
    let job = worker.poll(1, Duration::ZERO).unwrap().remove(0);
    store.commit_offset("g", "t", 0, QueueOffset::new(3)).unwrap();
    assert_eq!(counts(&scene, &store), [1, 1]);
    assert!(worker.give_back(&job));
    assert_eq!(counts(&scene, &store), [1, 0]);
}

#[test]
fn skipped_jobs_do_not_count_and_a_failed_orderly_job_is_ready() {
    let scene = scene();
    let store = scene.open().unwrap();
    let mut options = ConsumerOptions::default().subscribe("t", Filter::tags("mail").unwrap());
    options.order = ConsumeOrder::Orderly;
    let worker = store.consumer("g", options).unwrap();
    for tag in ["mail", "sms", "mail", "sms"] {
        store.append(&Message::new("t", b"job").tag(tag)).unwrap();
    }
    settle(&store);
    let jobs = worker.poll(32, Duration::ZERO).unwrap();
    assert_eq!(counts(&scene, &store), [0, 2]);
    assert!(worker.retry_later(&jobs[0]).unwrap());
    assert_eq!(counts(&scene, &store), [2, 0]);
    let retrying = || reader(&scene).jobs("g", "t", JobSet::Retrying).count();
    assert_eq!(retrying(), 1);
    pass_an_hour(&scene);
    let again = take(&store, &worker);
    assert_eq!((again.len(), retrying()), (2, 1));
    assert!(worker.acknowledge(&again[0]));
    assert_eq!(retrying(), 0);
}
