//! Acknowledgements survive a kill and a clean shutdown while earlier messages are unacknowledged.

use std::time::Duration;

use super::scene::{Scene, wait_for_queues};
use crate::{
    Consumer, ConsumerOptions, Delivery, FlushMode, Message, QueueOffset, StartFrom, Store,
};

/// A store with this many messages, which saves its offsets only if the test asks for it.
fn filled(count: u64) -> (Scene, Store) {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.flush_consumer_offset_interval_ms = 3_600_000;
    scene.options.segment_size_bytes = 1 << 20;
    let store = scene.open().unwrap();
    for _ in 0..count {
        store.append(&Message::new("t", b"job")).unwrap();
    }
    wait_for_queues(&store);
    (scene, store)
}

fn join(store: &Store) -> Consumer {
    let mut options = ConsumerOptions::of_topic("t");
    options.start_from = StartFrom::First;
    options.max_in_hand = 100_000;
    store.consumer("g", options).unwrap()
}

fn offset_of(delivery: &Delivery) -> u64 {
    delivery.message().queue_offset().get()
}

/// Takes all messages, and acknowledges those for which `is_done` returns true. Returns the others.
fn work(consumer: &Consumer, is_done: impl Fn(u64) -> bool) -> Vec<u64> {
    let polls = std::iter::repeat_with(|| consumer.poll(1000, Duration::ZERO).unwrap());
    let all = polls.take_while(|found| !found.is_empty()).flatten();
    let left = all.filter(|one| !(is_done(offset_of(one)) && consumer.acknowledge(one)));
    left.map(|one| offset_of(&one)).collect()
}

#[track_caller]
fn assert_left(scene: &Scene, expected: &[u64]) {
    let left = work(&join(&scene.open().unwrap()), |_| false);
    assert_eq!(left.len(), expected.len());
    assert!(left == expected);
}

#[test]
fn acknowledgements_behind_a_long_job_survive_a_kill() {
    let (scene, store) = filled(20_000);
    let consumer = join(&store);
    let long = work(&consumer, |offset| offset != 0 && offset != 18_000);
    assert_left(&scene.copy(), &long);
    drop(consumer);
    // The group is loaded again, and must still find all that it has to forget.
    assert!(join(&store).seek("t", 0, QueueOffset::new(17_000)));
    assert_left(&scene.copy(), &(17_000..20_000).collect::<Vec<_>>());
}

#[test]
fn acknowledgements_behind_many_long_jobs_survive_each_failover() {
    let (scene, store) = filled(24_000);
    let consumer = join(&store);
    let long = work(&consumer, |offset| offset % 2 == 1);
    let killed = scene.copy();
    let next = killed.open().unwrap();
    join(&next).commit().unwrap();
    assert_left(&killed.copy(), &long);
    drop(consumer);
    store.close().unwrap();
    assert_left(&scene, &long);
}
