//! What a cancellation asks of running jobs, and steering calls beside a full disk, retention and a
//! failover.

use std::time::Duration;

use super::fault_disk::{self, Hits};
use super::scene::{OpenShared, Scene, wait_for_queues};
use super::{PATIENCE, warnings_of};
use crate::shared::{Call, NEXT_LOSS};
use crate::{
    Consumer, ConsumerOptions, Delivery, FlushMode, JobSet, JobState, Message, StartFrom, Store,
};

fn join(store: &Store) -> Consumer {
    let mut options = ConsumerOptions::of_topic("jobs");
    options.start_from = StartFrom::First;
    store.consumer("g", options).unwrap()
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, PATIENCE).unwrap().remove(0)
}

fn job() -> Message<'static> {
    Message::new("jobs", b"export").keys(&["k"])
}

#[test]
fn a_cancellation_records_what_was_asked() {
    for asked in ["stop", "key", "purge", "key, stop", "purge, stop"] {
        for answer in ["acknowledge", "fail", "give back"] {
            let scene = Scene::new(FlushMode::Async);
            let store = scene.open().unwrap();
            let unique = job().unique_key("export-7");
            let id = store.append(&unique).unwrap().offset_message_id();
            let consumer = join(&store);
            let running = next(&consumer);
            for call in asked.split(", ") {
                match call {
                    "stop" => assert!(store.cancel_job(&id).unwrap()),
                    "key" => assert_eq!(store.cancel_ready("jobs", "k").unwrap(), 0),
                    _ => store.purge_topic("jobs").unwrap(),
                }
            }
            let stops = asked.ends_with("stop");
            assert!(running.is_cancelled(), "{asked}");
            assert_eq!(running.must_stop(), stops, "{asked}");
            if !asked.starts_with("purge") {
                assert_eq!(store.append(&unique).unwrap().offset_message_id(), id, "{asked}");
            }
            assert!(match answer {
                "acknowledge" => consumer.acknowledge(&running),
                "fail" => consumer.retry_later(&running).unwrap(),
                _ => running.give_back(),
            });
            assert!(!store.append(&unique).unwrap().is_repeated, "{asked}, {answer}");
            assert_ne!(next(&consumer).id(), id);
            let is_finished = answer == "acknowledge" && !stops;
            let expected = if is_finished { JobState::Finished } else { JobState::Cancelled };
            store.close().unwrap();
            let state = scene.open().unwrap().job_state("g", &id).unwrap();
            assert_eq!(state, expected, "{asked}, {answer}");
        }
    }
}

#[test]
fn a_pause_or_its_end_that_cannot_be_saved_changes_nothing() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let consumer = join(&store);
    for is_paused in [false, true] {
        let change = if is_paused { Store::resume } else { Store::pause };
        store.append(&job()).unwrap();
        wait_for_queues(&store);
        scene.disk.fail(fault_disk::Call::Rename, "consumerOffset", Hits::From(1), libc::ENOSPC);
        assert!(change(&store, "g", None).is_err());
        scene.disk.clear_faults();
        assert_eq!(store.backlog("g", "jobs").unwrap().paused, is_paused);
        assert_eq!(consumer.poll(1, Duration::ZERO).unwrap().is_empty(), is_paused);
        change(&store, "g", None).unwrap();
    }
}

#[test]
fn the_pause_of_an_unknown_group_warns() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    drop(join(&store));
    for (group, expected) in [("g", 0), ("h", 1)] {
        let ((), warnings) = warnings_of(|| store.pause(group, None).unwrap());
        assert_eq!(warnings.len(), expected, "{warnings:?}");
    }
}

#[test]
fn one_retry_of_dead_letters_acts_once_beside_retention() {
    const COUNT: u64 = 300;
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.set("retention_rule", "jobs").unwrap();
    let store = scene.open().unwrap();
    let consumer = join(&store);
    for _ in 0..COUNT {
        store.append(&Message::new("jobs", &[0; 1000])).unwrap();
        assert!(next(&consumer).give_up().unwrap());
    }
    std::thread::scope(|scope| {
        let call = scope.spawn(|| store.retry_jobs("g", "jobs", JobSet::Dead).unwrap());
        scope.spawn(|| (0..COUNT).for_each(|_| assert!(next(&consumer).give_up().unwrap())));
        while !call.is_finished() {
            store.remove_expired().unwrap();
            std::thread::sleep(Duration::from_millis(1));
        }
        assert_eq!(call.join().unwrap(), COUNT);
    });
    assert_eq!(store.backlog("g", "jobs").unwrap().dead, COUNT);
}

#[test]
fn a_call_whose_answer_is_lost_leaves_later_jobs_alone() {
    /// It gets the id of a dead letter.
    type Steer = fn(&Store, &str) -> bool;
    let calls: [(Call, Steer); 7] = [
        (Call::change_dead_letters, |store, id| store.retry_dead_letter("g", id).unwrap()),
        (Call::change_dead_letters, |store, _| store.retry_dead_letters("g").unwrap() == 1),
        (Call::change_jobs, |store, _| store.retry_jobs("g", "jobs", JobSet::Dead).unwrap() == 1),
        (Call::change_jobs, |store, _| store.delete_jobs("g", "jobs", JobSet::Ready).unwrap() == 1),
        (Call::cancel, |store, _| store.cancel_ready("jobs", "k").unwrap() == 1),
        (Call::purge, |store, _| store.purge_topic("jobs").is_ok()),
        (Call::delete, |store, _| store.delete_topic("jobs").unwrap()),
    ];
    for (number, (request, call)) in calls.into_iter().enumerate() {
        let scene = Scene::new(FlushMode::Async);
        let leader = scene.open_shared();
        let client = scene.open_shared();
        let id = leader.append(&job()).unwrap().offset_message_id();
        assert!(next(&join(&leader)).give_up().unwrap());
        leader.append(&job()).unwrap();
        let meanwhile = move || {
            wait_for_queues(&leader);
            let consumer = join(&leader);
            for _ in 0..leader.backlog("g", "jobs").unwrap().ready {
                assert!(next(&consumer).give_up().unwrap());
            }
            leader.append(&job()).unwrap();
            leader.close().unwrap();
        };
        NEXT_LOSS.set(Some((request as u8, Box::new(meanwhile))));
        assert!(call(&client, &id), "{number}");
        assert!(NEXT_LOSS.take().is_none(), "no answer was lost");
        assert_eq!(client.backlog("g", "jobs").unwrap().ready, 1, "{number}");
    }
}
