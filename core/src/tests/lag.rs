//! The lag of a group is the number of messages that it will still get, including retries that are
//! delayed. Those of the first group have delays of its own, and wait in the timer.

use std::time::{Duration, Instant};

use super::PATIENCE;
use super::scene::{Random, Scene, eventually};
use crate::{
    Consumer, ConsumerOptions, FlushMode, LogReader, Message, QueueOffset, StartFrom, Store,
};

const GROUPS: [&str; 2] = ["billing", "shipping"];

fn join(store: &Store) -> [Consumer; 2] {
    GROUPS.map(|group| {
        let mut options = ConsumerOptions::of_topic("orders");
        options.start_from = StartFrom::First;
        if group == GROUPS[0] {
            options.retry_delays = [5, 30].map(Duration::from_secs).to_vec();
        }
        store.consumer(group, options).unwrap()
    })
}

fn lag(store: &Store, group: &str) -> u64 {
    store.group_progress(group).unwrap().iter().map(|queue| queue.lag()).sum()
}

/// Returns the number of waiting retries of a group, counted from the files without the store.
fn waiting(scene: &Scene, group: &str) -> u64 {
    let counts = LogReader::open(scene.path()).unwrap().waiting_retries().unwrap();
    counts.get(&format!("%RETRY%{group}")).copied().unwrap_or(0)
}

/// Returns the same number, as the store itself reports it.
fn waiting_inside(store: &Store, group: &str) -> u64 {
    let retry_topic = format!("%RETRY%{group}");
    let progress = store.group_progress(group).unwrap();
    let retries = progress.iter().find(|queue| queue.topic == retry_topic).unwrap();
    retries.max_offset.get() - store.next_queue_offset(&retry_topic, 0).get()
}

/// Processes one message if there is one. Returns whether it is done.
fn handle(consumer: &Consumer, fails: bool) -> bool {
    let found = consumer.poll(1, Duration::ZERO).unwrap();
    match found.first() {
        Some(delivery) if fails => assert!(consumer.retry_later(delivery).unwrap()),
        Some(delivery) => assert!(consumer.acknowledge(delivery)),
        None => {}
    }
    !found.is_empty() && !fails
}

#[test]
fn each_message_counts_until_it_is_done() {
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let mut random = Random::seeded();
        let scene = Scene::new(mode);
        let mut store = scene.open().unwrap();
        let placed = store.append(&Message::new("orders", b"20 pears")).unwrap();
        assert!(store.wait_dispatched(placed.end_offset(), PATIENCE).unwrap());
        let mut consumers = join(&store);
        let mut left = [1; 2];
        for step in 0..250 {
            let which = random.below(2) as usize;
            match random.below(10) {
                0..3 => {
                    // The groups do not know some of these queues yet.
                    let queue_id = random.below(4) as i32;
                    store.append(&Message::new("orders", b"20 pears").queue_id(queue_id)).unwrap();
                    left = left.map(|left| left + 1);
                }
                3 => {
                    // This message waits in the same queues, but it is no retry.
                    let later = Message::new("other", b"later");
                    store.append(&later.delay_level(3)).unwrap();
                    store.append(&later.delay(Duration::from_secs(7))).unwrap();
                }
                4..6 => left[which] -= u64::from(handle(&consumers[which], false)),
                6..8 => assert!(!handle(&consumers[which], true)),
                8 => {
                    scene.clock.advance_wall_and_steady(random.below(20_000) as i64);
                    store.deliver_due();
                }
                _ if step % 5 == 0 => {
                    drop(consumers);
                    store.close().unwrap();
                    store = scene.open().unwrap();
                    consumers = join(&store);
                }
                _ => {}
            }
            for (group, left) in GROUPS.into_iter().zip(left) {
                // A retry may count twice for a moment, while it is moved to its queue.
                let started = Instant::now();
                while lag(&store, group) != left {
                    let lag = lag(&store, group);
                    assert!(lag >= left, "{mode:?} {step}: {lag} of {left}");
                    assert!(started.elapsed() < PATIENCE, "{mode:?} {step}: {lag} for {left}");
                }
            }
        }
        for group in GROUPS {
            // Retries that became due in the last step may still be on their way to their queue.
            let started = Instant::now();
            while waiting_inside(&store, group) != waiting(&scene, group) {
                assert!(started.elapsed() < PATIENCE, "{mode:?}");
            }
        }
        drop(consumers);
        store.close().unwrap();
    }
}

/// A reader makes the wheel again from the timer log, as the store does after a power failure.
#[test]
fn a_delivered_retry_does_not_wait_after_an_opening_in_the_same_second() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let [billing, _] = join(&store);
    // The retries are due at 5.1 and 7.6 seconds.
    scene.clock.advance_wall_and_steady(100);
    for _ in 0..2 {
        let placed = store.append(&Message::new("orders", b"20 pears")).unwrap();
        assert!(store.wait_dispatched(placed.end_offset(), PATIENCE).unwrap());
        assert!(!handle(&billing, true));
        assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
        store.deliver_due();
        scene.clock.advance_wall_and_steady(2500);
    }
    store.deliver_due();
    assert_eq!(store.next_queue_offset("%RETRY%billing", 0).get(), 1);
    drop(billing);
    store.close().unwrap();
    let store = scene.open().unwrap();
    assert_eq!((waiting_inside(&store, "billing"), waiting(&scene, "billing")), (1, 1));
}

/// The group still has a lag, although its queues have no message left.
#[test]
fn a_retry_counts_at_once_and_without_queues() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    store.append(&Message::new("orders", b"20 pears")).unwrap();
    assert!(store.wait_message("orders", 0, QueueOffset::new(0), PATIENCE).unwrap());
    let consumers = join(&store);
    for (consumer, group) in consumers.iter().zip(GROUPS) {
        assert!(!handle(consumer, true));
        assert_eq!(lag(&store, group), 1);
    }
    drop(consumers);
    store.close().unwrap();
    let waiting_of_all = |scene| GROUPS.map(|group| waiting(scene, group));
    assert_eq!(waiting_of_all(&scene), [1, 1]);
    for part in ["consumequeue", "config/delayOffset.json"] {
        let path = scene.path().join(part);
        let _ =
            if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
        assert_eq!(waiting_of_all(&scene), [1, 1], "without {part}");
    }
    let store = scene.open().unwrap();
    assert_eq!(GROUPS.map(|group| lag(&store, group)), [1, 1]);
    scene.clock.advance_wall_and_steady(10_000);
    eventually("both are delivered", || {
        store.deliver_due();
        GROUPS.iter().all(|group| waiting_inside(&store, group) == 0)
    });
    assert_eq!(GROUPS.map(|group| lag(&store, group)), [1, 1]);
    store.close().unwrap();
    std::fs::remove_dir_all(scene.path().join("consumequeue")).unwrap();
    assert_eq!(waiting_of_all(&scene), [0, 0]);
}
