//! Messages with priorities.

use std::time::Duration;

use cairnlog::{
    ANY_QUEUE, Consumer, ConsumerOptions, DelayQuery, Delivery, Message, StartFrom, Status, Store,
    StoreOptions,
};

use crate::common::LONG;
use crate::roles::open_small;

in_each_role!(
    each_member_of_a_group_takes_the_most_urgent_message,
    a_message_that_failed_or_waited_keeps_its_priority,
    a_topic_can_get_priorities_when_it_has_consumers,
);

fn consumer(store: &Store, delay: Duration) -> Consumer {
    let mut options = ConsumerOptions::of_topic("jobs");
    options.start_from = StartFrom::First;
    options.retry_delays = vec![delay];
    options.max_in_flight = 3;
    store.consumer("workers", options).unwrap()
}

fn append(store: &Store, priority: u32) -> i32 {
    let body = priority.to_string();
    let job = Message::new("jobs", body.as_bytes()).queue_id(ANY_QUEUE).priority(priority);
    store.append(&job).unwrap().queue_id
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, LONG).unwrap().pop().expect("a message comes")
}

fn body(delivery: &Delivery) -> String {
    String::from_utf8(delivery.message().body().to_vec()).unwrap()
}

fn each_member_of_a_group_takes_the_most_urgent_message() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    store.create_priority_topic("jobs", 3).unwrap();
    // The highest priority of the topic is 2.
    assert_eq!([0, 1, 2, 0, 9, 1].map(|priority| append(&store, priority)), [0, 1, 2, 0, 2, 1]);
    let keyed = Message::new("jobs", b"0").queue_id(ANY_QUEUE).keys(&["a", "b"]);
    assert_eq!(store.append(&keyed).unwrap().queue_id, 0);
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    let members = [0; 3].map(|_| consumer(&store, LONG));
    let mut found = Vec::new();
    for member in members.iter().cycle().take(4) {
        found.push((member, next(member)));
    }
    // A member that has more than another one gets the most urgent message, too.
    append(&store, 2);
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    found.push((&members[0], next(&members[0])));
    // It has as many unacknowledged messages as it can have.
    assert!(members[0].poll(1, Duration::ZERO).unwrap().is_empty());
    found.extend([1, 2, 1].map(|member| (&members[member], next(&members[member]))));
    let bodies: Vec<_> = found.iter().map(|(_, delivery)| body(delivery)).collect();
    assert_eq!(bodies, ["2", "9", "1", "1", "2", "0", "0", "0"]);
    for (member, delivery) in found {
        assert!(member.acknowledge(&delivery));
    }
    assert!(members.iter().all(|one| one.poll(1, Duration::ZERO).unwrap().is_empty()));
}

fn a_message_that_failed_or_waited_keeps_its_priority() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    store.create_priority_topic("jobs", 3).unwrap();
    append(&store, 1);
    append(&store, 2);
    let consumer = consumer(&store, Duration::from_millis(1));
    // Both are taken first, because the retry of one would overtake the other.
    for (failed, expected) in [(next(&consumer), "2"), (next(&consumer), "1")] {
        assert_eq!(body(&failed), expected);
        assert!(consumer.retry_later(&failed).unwrap());
    }
    let later = Message::new("jobs", b"later").priority(2).delay(Duration::from_millis(1));
    store.append(&later).unwrap();
    while store.delays(&DelayQuery { topic: None, key: None, limit: 0 }).unwrap().count > 0 {
        std::thread::yield_now();
    }
    append(&store, 1);
    append(&store, 0);
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    let mut found = Vec::new();
    for _ in 0..5 {
        let one = next(&consumer);
        found.push((one.message().queue_id(), body(&one), one.reconsume_times()));
        assert!(consumer.acknowledge(&one));
    }
    // Retries and new messages of one priority take turns.
    assert!(found.is_sorted_by_key(|(priority, ..)| -priority), "{found:?}");
    found.sort_unstable();
    let expected = [(0, "0", 0), (1, "1", 0), (1, "1", 1), (2, "2", 1), (2, "later", 0)];
    assert_eq!(found, expected.map(|(priority, body, n)| (priority, body.to_owned(), n)));
}

fn a_topic_can_get_priorities_when_it_has_consumers() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    store.create_topic("jobs", 2).unwrap();
    let refused = store.append(&Message::new("jobs", b"x").priority(1)).unwrap_err();
    assert_eq!(refused.status(), Status::InvalidArgument);
    assert!(refused.to_string().contains("no priorities"), "{refused}");
    assert_eq!([0; 2].map(|_| append(&store, 0)), [0, 1]);
    let consumer = consumer(&store, LONG);
    store.create_priority_topic("jobs", 2).unwrap();
    // The number can change, but the topic keeps its priorities.
    store.create_topic("jobs", 4).unwrap();
    assert_eq!([0, 0, 3].map(|priority| append(&store, priority)), [0, 0, 3]);
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    assert_eq!([0; 3].map(|_| next(&consumer).message().queue_id()), [3, 1, 0]);
    let error = store.create_priority_topic("jobs", 0).unwrap_err();
    assert!(error.to_string().contains("number of priorities"), "{error}");
}

/// All jobs are ready before the first poll. So a member that has got a plain job finds no urgent
/// one later, even if another member was reading the urgent queue at that moment.
#[test]
fn members_that_poll_at_once_pass_no_urgent_message() {
    const MEMBERS: usize = 4;
    const EACH: usize = 1000;
    for group_max_in_flight in [0, MEMBERS] {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path(), &StoreOptions::default()).unwrap();
        store.create_priority_topic("jobs", 3).unwrap();
        for number in 0..MEMBERS * EACH {
            append(&store, number as u32 % 3);
        }
        assert!(store.wait_dispatched(store.committed_offset(), LONG).unwrap());
        let mut options = ConsumerOptions::of_topic("jobs");
        options.start_from = StartFrom::First;
        options.group_max_in_flight = group_max_in_flight;
        let members = [(); MEMBERS].map(|()| store.consumer("workers", options.clone()).unwrap());
        std::thread::scope(|scope| {
            for member in &members {
                scope.spawn(|| {
                    let jobs = (0..EACH).map(|_| next(member));
                    let finished = jobs.inspect(|job| assert!(member.acknowledge(job)));
                    let priorities: Vec<_> = finished.map(|job| body(&job)).collect();
                    assert!(priorities.is_sorted_by(|earlier, later| earlier >= later));
                });
            }
        });
    }
}
