//! An orderly group keeps the number of failed attempts of a message until the message is done.

use std::time::Duration;

use super::PATIENCE;
use super::scene::{OpenShared, Scene, wait_for_queues};
use crate::{
    ConsumeOrder, Consumer, ConsumerOptions, Delivery, FlushMode, Message, QueueOffset, StartFrom,
    Store,
};

fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.flush_consumer_offset_interval_ms = 3_600_000;
    scene
}

fn fill(store: &Store, count: usize) {
    for _ in 0..count {
        store.append(&Message::new("t", b"poison")).unwrap();
    }
    wait_for_queues(store);
}

fn options() -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic("t");
    options.start_from = StartFrom::First;
    options.order = ConsumeOrder::Orderly;
    options.suspend_queue_ms = 0;
    options.max_reconsume_times = 3;
    options
}

fn join(store: &Store) -> Consumer {
    store.consumer("g", options()).unwrap()
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, PATIENCE).unwrap().pop().expect("a message is delivered")
}

/// Lets the next message fail. Returns how often it failed before.
fn fail(consumer: &Consumer) -> i32 {
    let delivery = next(consumer);
    assert!(consumer.retry_later(&delivery).unwrap());
    delivery.reconsume_times()
}

/// The failed attempts of each message that a new consumer gets.
fn counts(store: &Store) -> Vec<i32> {
    let found = join(store).poll(100, Duration::ZERO).unwrap();
    found.iter().map(Delivery::reconsume_times).collect()
}

fn counts_after_kill(scene: &Scene) -> Vec<i32> {
    counts(&scene.copy().open().unwrap())
}

#[test]
fn a_poison_message_becomes_a_dead_letter_although_the_store_restarts() {
    let scene = scene();
    let store = scene.open().unwrap();
    fill(&store, 2);
    assert_eq!(fail(&join(&store)), 0);
    let consumer = join(&store);
    assert_eq!(fail(&consumer), 1, "after the last consumer has left");
    let killed = scene.copy();
    let store = killed.open().unwrap();
    assert_eq!(counts_after_kill(&killed), [2, 0], "after two kills");
    assert_eq!(fail(&join(&store)), 2, "after a kill");
    store.close().unwrap();
    let store = killed.open().unwrap();
    assert_eq!(fail(&join(&store)), 3, "after a clean shutdown");
    assert_eq!(counts_after_kill(&killed), [0]);
    assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
    store.close().unwrap();
    let file = std::fs::read_to_string(killed.path().join("config/consumerOffset.json")).unwrap();
    assert!(!file.contains("attempts"), "{file}");
}

#[test]
fn each_message_of_a_batch_keeps_its_count() {
    let scene = scene();
    let store = scene.open().unwrap();
    fill(&store, 40);
    let consumer = join(&store);
    for count in [30, 2] {
        consumer.retry_all_later(&consumer.poll(count, PATIENCE).unwrap()).unwrap();
    }
    assert!(consumer.acknowledge(&next(&consumer)));
    assert_eq!(counts_after_kill(&scene), [&[2][..], &[1; 28], &[0; 10]].concat());
}

#[test]
fn the_count_survives_a_failover() {
    let scene = scene();
    let [leader, store] = [(); 2].map(|()| scene.open_shared());
    fill(&store, 1);
    let consumer = join(&store);
    assert_eq!([fail(&consumer), fail(&consumer)], [0, 1]);
    leader.close().unwrap();
    assert_eq!(fail(&consumer), 2);
    drop(consumer);
    store.close().unwrap();
}

#[test]
fn setting_the_offset_and_deleting_the_group_forget_the_count() {
    fn commit(store: &Store) {
        store.commit_offset("g", "t", 0, QueueOffset::new(0)).unwrap();
    }
    let ways: [fn(&Store, &Consumer); 4] = [
        |_, consumer| assert!(consumer.seek("t", 0, QueueOffset::new(0))),
        |store, _| commit(store),
        |store, consumer| {
            consumer.close();
            commit(store);
        },
        |store, consumer| {
            consumer.close();
            assert!(store.delete_group("g").unwrap());
        },
    ];
    for (way, forget) in ways.into_iter().enumerate() {
        let scene = scene();
        let store = scene.open().unwrap();
        fill(&store, 1);
        fail(&join(&store));
        store.close().unwrap();
        // First the count is only in `consumerOffset.json`, and then also in the live file.
        let store = scene.open().unwrap();
        for _ in 0..2 {
            assert_eq!(counts_after_kill(&scene), [1], "way {way}");
            forget(&store, &join(&store));
            assert_eq!(counts_after_kill(&scene), [0], "way {way}");
            assert_eq!(fail(&join(&store)), 0, "way {way}");
        }
    }
}
