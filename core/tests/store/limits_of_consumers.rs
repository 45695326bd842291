//! The limits that a program sets for a consumer. Limits of time are tested with a test clock, in
//! `src/tests/group_timeouts.rs`.

use std::time::Duration;

use cairnlog::{Consumer, ConsumerOptions, Delivery, Message, StartFrom, Status, Store};

use crate::common::LONG;
use crate::roles::open_small;

in_each_role!(
    a_consumer_has_only_so_many_unacknowledged_messages_of_all_queues,
    a_delay_of_more_than_a_century_is_refused,
);

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

fn fill(store: &Store, count: usize) {
    for number in 0..count {
        let body = number.to_string();
        store.append(&Message::new("t", body.as_bytes()).queue_id(number as i32 % 2)).unwrap();
    }
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
}

fn first() -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic("t");
    options.start_from = StartFrom::First;
    options
}

fn next(consumer: &Consumer) -> Delivery {
    let mut found = consumer.poll(1, LONG).unwrap();
    found.pop().expect("a message comes")
}

fn a_consumer_has_only_so_many_unacknowledged_messages_of_all_queues() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    fill(&store, 20);
    let mut options = first();
    options.max_in_flight = 3;
    let consumer = store.consumer("g", options).unwrap();
    let mut unacknowledged = Vec::new();
    while unacknowledged.len() < 3 {
        unacknowledged.extend(consumer.poll(2, LONG).unwrap());
    }
    assert!(consumer.poll(10, ms(50)).unwrap().is_empty(), "three are enough");
    for done in 0..17 {
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| next(&consumer));
            std::thread::sleep(ms(done % 3));
            let delivery = unacknowledged.remove(0);
            let is_free = match done % 4 {
                // It is redelivered, as the last one.
                3 => consumer.give_back(&delivery),
                _ => consumer.acknowledge(&delivery),
            };
            assert!(is_free);
            unacknowledged.push(waiting.join().unwrap());
        });
        assert!(consumer.poll(10, Duration::ZERO).unwrap().is_empty());
    }
}

fn a_delay_of_more_than_a_century_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let mut options = first();
    options.retry_delays = vec![ms(1), Duration::from_secs(101 * 365 * 24 * 3600)];
    let error = store.consumer("g", options).unwrap_err();
    assert_eq!(error.status(), Status::InvalidArgument);
    assert!(error.to_string().contains("retry_delays"), "{error}");
}
