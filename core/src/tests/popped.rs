//! A group gets the messages that its POP consumers had not yet acknowledged when a RocketMQ broker
//! stopped. The tests write the notes that a broker writes for POP consumers.

use std::time::{Duration, SystemTime};

use super::PATIENCE;
use super::scene::Scene;
use crate::{ConsumerOptions, FlushMode, LogReader, Message, QueueOffset, Store};

const REVIVE: &str = "rmq_sys_REVIVE_LOG_DefaultCluster";
const RETRY: &str = "%RETRY%packers_parcels";

/// Writes a note of the broker, which waits in the timer for `wait`.
fn note(store: &Store, tag: &str, more: &str, wait: Duration) {
    let name = r#""c":"packers","t":"parcels","q":2,"so":1,"pt":1700000000000,"bn":"stock""#;
    let body = format!("{{{name},{more}}}");
    let due = SystemTime::now() + wait;
    store.append(&Message::new(REVIVE, body.as_bytes()).tag(tag).deliver_at(due)).unwrap();
}

/// Writes a store in which a POP consumer has taken the messages 1, 3 and 4 and has acknowledged
/// message 3. The group resumes at the queue offset `next`.
fn write(scene: &Scene, wait: Duration, next: u64) {
    let mut options = scene.options.clone();
    options.schedule_enable = false;
    let store = Store::open(scene.path(), &options).unwrap();
    store.create_topic(REVIVE, 1).unwrap();
    for body in ["0", "1", "2", "3", "4", "5"] {
        store.append(&Message::new("parcels", body.as_bytes()).queue_id(2)).unwrap();
    }
    store.commit_offset("packers", "parcels", 2, QueueOffset::new(next)).unwrap();
    note(&store, "ck", r#""n":3,"bm":0,"d":[0,2,3],"it":60000"#, wait);
    note(&store, "ack", r#""ao":3"#, wait);
    store.close().unwrap();
}

fn lag(store: &Store) -> u64 {
    store.group_progress("packers").unwrap().iter().map(|queue| queue.lag()).sum()
}

/// Opens the store and returns what the group gets.
fn consume(store: &Store, count: usize) -> Vec<String> {
    let consumer = store.consumer("packers", ConsumerOptions::of_topic("parcels")).unwrap();
    let mut bodies = Vec::new();
    while bodies.len() < count {
        for delivery in consumer.poll(10, PATIENCE).unwrap() {
            assert_eq!(delivery.topic(), "parcels");
            bodies.push(String::from_utf8(delivery.message().body().to_vec()).unwrap());
            assert!(consumer.acknowledge(&delivery));
        }
    }
    bodies.sort();
    bodies
}

#[test]
fn a_group_gets_what_pop_consumers_had_not_acknowledged() {
    for wait in [Duration::ZERO, Duration::from_hours(1)] {
        let scene = Scene::new(FlushMode::Async);
        write(&scene, wait, 5);
        let counted = LogReader::open(scene.path()).unwrap().waiting_retries().unwrap();
        assert_eq!(counted.get("%RETRY%packers"), Some(&2));
        let store = scene.open().unwrap();
        super::scene::eventually("the lag is 3", || lag(&store) == 3);
        assert_eq!(consume(&store, 3), ["1", "4", "5"]);
        super::scene::eventually("the lag is 0", || lag(&store) == 0);
        store.close().unwrap();
        let store = scene.open().unwrap();
        super::scene::eventually("the lag is 0", || lag(&store) == 0);
        assert_eq!(store.next_queue_offset(RETRY, 0).get(), 2);
    }
}

/// The broker was killed before it stored that the group has taken message 4.
#[test]
fn a_group_gets_no_message_again_that_it_gets_anyway() {
    let scene = Scene::new(FlushMode::Async);
    write(&scene, Duration::ZERO, 4);
    let store = scene.open().unwrap();
    super::scene::eventually("the lag is 3", || lag(&store) == 3);
    assert_eq!(consume(&store, 3), ["1", "4", "5"]);
}
