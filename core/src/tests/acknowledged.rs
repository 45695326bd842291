//! Acknowledged messages are not redelivered: after a kill, after a clean shutdown, and when other
//! consumers join.

use std::fs;
use std::time::Duration;

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::job_counts::reader;
use super::scene::Scene;
use crate::{
    Consumer, ConsumerOptions, Delivery, FlushMode, Message, QueueOffset, StartFrom, Store,
};

const OFFSETS: &str = "config/consumerOffset.json";

fn fill(store: &Store, count: usize) {
    for number in 0..count {
        store.append(&Message::new("t", number.to_string().as_bytes())).unwrap();
    }
    assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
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

/// The queue offsets of all messages that a new consumer gets.
fn rest(store: &Store) -> Vec<u64> {
    let consumer = join(store);
    let polls = std::iter::repeat_with(|| consumer.poll(1000, Duration::ZERO).unwrap());
    polls.take_while(|found| !found.is_empty()).flatten().map(|one| offset_of(&one)).collect()
}

/// Takes messages, and acknowledges those with these queue offsets.
fn work(consumer: &Consumer, count: usize, done: &[u64]) {
    let mut taken = Vec::new();
    while taken.len() < count {
        taken.extend(consumer.poll(count - taken.len(), PATIENCE).unwrap());
    }
    taken.sort_by_key(|delivery| done.iter().position(|offset| *offset == offset_of(delivery)));
    let rest = taken.len() - done.len();
    assert!(taken[rest..].iter().all(|delivery| consumer.acknowledge(delivery)));
}

#[test]
fn it_survives_a_kill() {
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let scene = Scene::new(mode);
        let store = scene.open().unwrap();
        fill(&store, 12);
        let consumer = join(&store);
        work(&consumer, 10, &[0, 1, 2]);
        assert_eq!(rest(&scene.copy().open().unwrap()), (3..12).collect::<Vec<_>>(), "in order");
        let again = consumer.poll(1, PATIENCE).unwrap().remove(0);
        assert!(consumer.retry_later(&again).unwrap(), "it is in the retry topic");
        let killed = scene.copy();
        assert_eq!(rest(&killed.open().unwrap()), [3, 4, 5, 6, 7, 8, 9, 11]);
        // The same holds for what the killed process left to the next one, which is killed, too.
        let store = killed.open().unwrap();
        work(&join(&store), 5, &[4, 7, 5]);
        assert_eq!(rest(&killed.copy().open().unwrap()), [3, 6, 8, 9, 11]);
    }
}

#[test]
fn it_survives_a_clean_shutdown_and_a_change_of_consumers() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 6);
    let consumer = join(&store);
    work(&consumer, 6, &[1, 4, 3]);
    drop(consumer);
    assert_eq!(rest(&store), [0, 2, 5]);
    store.close().unwrap();
    assert!(!scene.path().join(OFFSETS.to_owned() + ".live").exists());
    let store = scene.open().unwrap();
    assert_eq!(store.consumer_offset("g", "t", 0).unwrap(), Some(QueueOffset::new(0)));
    assert_eq!(rest(&store), [0, 2, 5]);
}

/// One message takes so long that many others are done before it.
#[test]
fn it_survives_far_from_the_first_unacknowledged_message() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 20_000);
    let consumer = join(&store);
    let first = consumer.poll(1, PATIENCE).unwrap();
    while let [one, ..] = &*consumer.poll(1, Duration::ZERO).unwrap() {
        assert!(consumer.acknowledge(one));
    }
    assert_eq!(offset_of(&first[0]), 0);
    assert_eq!(rest(&scene.copy().open().unwrap()), [0]);
    consumer.commit().unwrap();
    assert_eq!(rest(&scene.copy().open().unwrap()), [0]);
}

#[test]
fn it_survives_a_kill_and_an_ordinary_unmount_or_reboot() {
    for reboots in [false, true] {
        let scene = Scene::new(FlushMode::Async);
        scene.disk.mount_again();
        let store = scene.open().unwrap();
        fill(&store, 6);
        let consumer = join(&store);
        work(&consumer, 6, &[0, 1, 4]);
        let mut killed = scene.copy();
        killed.boot_id += u64::from(reboots);
        (0..2).for_each(|_| killed.disk.mount_again());
        assert_eq!(reader(&killed).backlog("g", "t").unwrap().ready, 3);
        assert_eq!(rest(&killed.open().unwrap()), [2, 3, 5]);
    }
}

/// The pages of the file can be on the disk although those of the log are not.
#[test]
fn a_power_cut_repeats_a_job_whose_retry_it_has_lost() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.flush_consumer_offset_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    fill(&store, 3);
    let consumer = join(&store);
    work(&consumer, 1, &[0]);
    consumer.commit().unwrap();
    let mut cut = scene.copy();
    assert!(consumer.retry_later(&consumer.poll(1, PATIENCE).unwrap()[0]).unwrap());
    let live = OFFSETS.to_owned() + ".live";
    fs::copy(scene.path().join(&live), cut.path().join(&live)).unwrap();
    cut.boot_id = 2;
    assert_eq!(rest(&cut.open().unwrap()), [1, 2]);
}

/// The pages of the file can also be older than the saved offsets.
#[test]
fn a_power_cut_keeps_what_was_committed() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 4);
    let consumer = join(&store);
    work(&consumer, 1, &[0]);
    let live = OFFSETS.to_owned() + ".live";
    let old = fs::read(scene.path().join(&live)).unwrap();
    work(&consumer, 2, &[1, 2]);
    consumer.commit().unwrap();
    let mut cut = scene.copy();
    let head = &fs::read(cut.path().join(&live)).unwrap()[..64];
    fs::write(cut.path().join(&live), [head, &old[64..]].concat()).unwrap();
    cut.boot_id = 2;
    assert_eq!(rest(&cut.open().unwrap()), [3]);
}

#[test]
fn offsets_that_another_program_has_written_count() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 5);
    let consumer = join(&store);
    consumer.commit().unwrap();
    work(&consumer, 5, &[0, 1, 2]);
    let killed = scene.copy();
    let path = killed.path().join(OFFSETS);
    fs::write(&path, r#"{"offsetTable":{"t@g":{0:1}}}"#).unwrap();
    assert_eq!(rest(&killed.open().unwrap()), [1, 2, 3, 4]);
}

#[test]
fn an_offset_that_the_program_has_set_survives_a_kill() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 6);
    let set = |offset| store.commit_offset("g", "t", 0, QueueOffset::new(offset)).unwrap();
    let consumer = join(&store);
    work(&consumer, 6, &[0, 1, 2, 4]);
    consumer.commit().unwrap();
    set(1);
    assert_eq!(rest(&scene.copy().open().unwrap()), [1, 2, 3, 4, 5], "with a consumer");
    drop(consumer);
    set(3);
    assert_eq!(rest(&scene.copy().open().unwrap()), [3, 4, 5], "without one");
    set(0);
    assert!(store.delete_group("g").unwrap());
    assert_eq!(scene.copy().open().unwrap().groups().unwrap(), Vec::<String>::new());
}

/// In a pool, messages are lost with the process, also those in a retry topic.
#[test]
fn a_pool_keeps_a_failed_message_or_its_retry() {
    let scene = Scene::with_pool(FlushMode::Async, 2);
    let store = scene.open().unwrap();
    store.append(&Message::new("t", b"1")).unwrap();
    store.flush().unwrap();
    let consumer = join(&store);
    let delivery = consumer.poll(1, PATIENCE).unwrap().remove(0);
    assert!(consumer.retry_later(&delivery).unwrap());
    // The retry can be in the pool or in the file.
    let killed = scene.copy();
    assert_eq!(killed.open().unwrap().backlog("g", "t").unwrap().unfinished(), 1);
}

/// The leader of a shared store closes the consumer of a killed client like this.
#[test]
fn a_consumer_that_closes_during_its_retry_leaves_only_the_retry() {
    let scene = Scene::new(FlushMode::Sync);
    let store = scene.open().unwrap();
    fill(&store, 1);
    let consumer = join(&store);
    let delivery = consumer.poll(1, PATIENCE).unwrap().remove(0);
    let sync = scene.disk.hold(Call::SyncData, "commitlog", Hits::From(1));
    std::thread::scope(|scope| {
        let retry = scope.spawn(|| consumer.retry_later(&delivery));
        sync.wait_for_call();
        scope.spawn(|| consumer.close());
        // A close that does not wait for the retry would end in this time.
        std::thread::sleep(Duration::from_millis(100));
        let successor = join(&store);
        let redelivered = successor.poll(1, Duration::ZERO).unwrap();
        sync.open();
        assert!(retry.join().unwrap().unwrap());
        assert_eq!(redelivered.len(), 0);
    });
}

#[test]
fn a_time_limit_that_ends_while_another_message_goes_back_is_noticed() {
    let scene = Scene::new(FlushMode::Sync);
    let store = scene.open().unwrap();
    fill(&store, 2);
    let mut options = ConsumerOptions::of_topic("t");
    options.start_from = StartFrom::First;
    options.consume_timeout_ms = 3_600_000;
    let consumer = store.consumer_for_listener("g", options).unwrap();
    let held = consumer.poll(2, PATIENCE).unwrap();
    let mut retries = store.scan_records(store.max_offset()).unwrap();
    let sync = scene.disk.hold(Call::SyncData, "commitlog", Hits::From(1));
    assert!(held[1].extend(Duration::from_secs(600)) && held[0].extend(Duration::from_millis(1)));
    scene.clock.advance_monotonic(1);
    sync.wait_for_call();
    scene.clock.advance_monotonic(600_000);
    sync.open();
    for _ in &held {
        assert!(retries.next_timeout(PATIENCE).unwrap().is_some());
    }
}
