//! Consumer groups whose members are slow, replaced, killed, or have different filters.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use cairnlog::{
    ConsumeOrder, ConsumeStatus, Consumer, ConsumerOptions, Delivery, Filter, Message, PushOptions,
    QueueOffset, StartFrom, Status, Store,
};

use crate::common::{LONG, copy_directory, copy_of, patient_options, wait_until};
use crate::roles::TestStore;

in_each_role!(
    a_late_message_comes_again_alone,
    no_timeout_means_no_limit,
    no_thread_sleeps_beside_messages,
    members_with_other_filters_and_topics_get_what_they_want,
    a_retry_goes_to_a_member_that_has_its_first_topic,
    the_start_of_each_of_many_groups_survives_a_kill,
    a_group_begins_once_with_a_topic,
    a_damaged_message_stops_its_queue_alone,
    offsets_are_within_the_queue_and_members_follow_them,
    stored_offsets_never_run_ahead_of_the_log,
    an_orderly_group_counts_its_attempts,
    no_failed_message_stays_with_its_listener,
    members_that_replace_each_other_are_one_group,
    no_acknowledgement_sets_an_offset_back,
    closing_the_store_lets_listeners_finish,
);

const SHORT: Duration = Duration::from_millis(20);

fn open(path: &Path) -> TestStore {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    // Messages to retry are delivered again at once.
    options.message_delay_level = "0s 0s 0s 0s 0s 0s".to_owned();
    TestStore::open(path, &options).unwrap()
}

fn append(store: &Store, queue_id: i32, bodies: &[&str]) {
    for body in bodies {
        store.append(&Message::new("t", body.as_bytes()).tag(body).queue_id(queue_id)).unwrap();
    }
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
}

fn first(topic: &str) -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic(topic);
    options.start_from = StartFrom::First;
    options
}

fn body(delivery: &Delivery) -> String {
    String::from_utf8(delivery.message().body().to_vec()).unwrap()
}

/// Acknowledges all messages of a consumer until none arrives for a moment. Returns their bodies.
fn drain(consumer: &Consumer) -> Vec<String> {
    let mut bodies = Vec::new();
    loop {
        let deliveries = consumer.poll(100, 5 * SHORT).unwrap();
        if deliveries.is_empty() {
            return bodies;
        }
        for delivery in deliveries {
            assert!(consumer.acknowledge(&delivery));
            bodies.push(body(&delivery));
        }
    }
}

fn a_late_message_comes_again_alone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["a", "b", "c", "d"]);
    let mut options = first("t");
    options.consume_timeout_ms = 200;
    let consumer = store.consumer("g", options).unwrap();
    let deliveries = consumer.poll(10, LONG).unwrap();
    assert_eq!(deliveries.len(), 4);
    for delivery in [&deliveries[0], &deliveries[2], &deliveries[3]] {
        assert!(consumer.acknowledge(delivery));
    }
    // A waiting poll ends when the consume timeout of the message is over.
    let again = consumer.poll(10, LONG).unwrap();
    assert_eq!(again.iter().map(body).collect::<Vec<_>>(), ["b"]);
    // If the member leaves with the message unacknowledged, another member gets it.
    let other = store.consumer("g", first("t")).unwrap();
    drop(consumer);
    assert_eq!(drain(&other), ["b"]);
}

fn no_timeout_means_no_limit() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["a"]);
    let mut options = first("t");
    options.consume_timeout_ms = 0;
    let consumer = store.consumer("g", options).unwrap();
    let deliveries = consumer.poll(10, LONG).unwrap();
    assert!(consumer.poll(10, SHORT).unwrap().is_empty());
    assert!(consumer.acknowledge(&deliveries[0]));
    // A listener that keeps the order has no limit either.
    let mut options = first("t");
    options.consume_timeout_ms = 1;
    options.order = ConsumeOrder::Orderly;
    let listener = store.consumer_for_listener("h", options).unwrap();
    let deliveries = listener.poll(10, LONG).unwrap();
    assert!(listener.poll(10, SHORT).unwrap().is_empty());
    assert!(listener.acknowledge(&deliveries[0]));
}

fn no_thread_sleeps_beside_messages() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["a"; 400]);
    let consumer = store.consumer("g", first("t")).unwrap();
    let begun = Instant::now();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..100).for_each(|_| drop(drain_one(&consumer))));
        }
    });
    assert!(begun.elapsed() < LONG, "a poll waited until its time was over");
}

fn members_with_other_filters_and_topics_get_what_they_want() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let with = |tag| first("t").subscribe("t", Filter::tags(tag).unwrap());
    let new = store.consumer("g", with("new")).unwrap();
    let paid = store.consumer("g", with("paid")).unwrap();
    let other = store.consumer("g", first("u")).unwrap();
    for queue_id in 0..4 {
        append(&store, queue_id, &["new", "paid", "new", "nobody", "paid"]);
    }
    assert_eq!(drain(&new), ["new"; 8]);
    let failed = paid.poll(1, LONG).unwrap().remove(0);
    assert!(paid.retry_later(&failed).unwrap());
    let wait_for_retry = |offset| {
        assert!(store.wait_message("%RETRY%g", 0, QueueOffset::new(offset), LONG).unwrap());
    };
    wait_for_retry(0);
    assert_eq!(drain(&paid).len(), 8, "the retry, too");
    assert_eq!(drain(&other), Vec::<String>::new());
    let lag = |store: &Store| -> u64 {
        store.group_progress("g").unwrap().iter().map(|queue| queue.lag()).sum()
    };
    // A retry counts twice while it is moved to its queue.
    wait_until(|| lag(&store) == 0);
    // The next member with the same filter gets new messages and retries, although the other member
    // does not want them.
    append(&store, 0, &["paid"]);
    assert!(paid.retry_later(&paid.poll(1, LONG).unwrap()[0]).unwrap());
    drop(paid);
    wait_for_retry(1);
    append(&store, 0, &["paid", "new"]);
    assert_eq!(drain(&new), ["new"]);
    assert_eq!(drain(&store.consumer("g", with("paid")).unwrap()), ["paid"; 2]);
    // After a restart, the first member does not skip messages that the other one wants.
    drop((new, other));
    append(&store, 0, &["paid", "new"]);
    store.close().unwrap();
    let store = open(directory.path());
    let new = store.consumer("g", with("new")).unwrap();
    assert_eq!(drain(&new), ["new"]);
    assert_eq!(drain(&store.consumer("g", with("paid")).unwrap()), ["paid"]);
}

fn a_retry_goes_to_a_member_that_has_its_first_topic() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let members = ["t", "u"].map(|topic| store.consumer("g", first(topic)).unwrap());
    for (topic, member) in ["t", "u"].into_iter().zip(&members) {
        store.append(&Message::new(topic, topic.as_bytes())).unwrap();
        let delivery = member.poll(1, LONG).unwrap().remove(0);
        assert!(member.retry_later(&delivery).unwrap());
    }
    // The retry of the first member is the first message.
    for (topic, member) in ["t", "u"].into_iter().zip(&members).rev() {
        let delivery = member.poll(1, LONG).unwrap().remove(0);
        assert_eq!((delivery.topic(), delivery.reconsume_times()), (topic.to_owned(), 1));
        assert!(member.acknowledge(&delivery));
    }
}

fn last(topic: &str) -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic(topic);
    options.start_from = StartFrom::Last;
    options
}

/// The store writes the offsets of a few groups at once, but not those of many.
fn the_start_of_each_of_many_groups_survives_a_kill() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["a"]);
    for number in 0..250 {
        store.consumer(&format!("group-{number}"), last("t")).unwrap();
    }
    let killed = copy_of(directory.path());
    let store = open(killed.path());
    for number in 0..250 {
        let offset = store.consumer_offset(&format!("group-{number}"), "t", 0).unwrap();
        assert_eq!(offset, Some(QueueOffset::new(1)), "{number}");
    }
}

fn a_group_begins_once_with_a_topic() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    let store = open(&path);
    append(&store, 0, &["old"]);
    let consumer = store.consumer("g", last("t")).unwrap();
    append(&store, 0, &["a"]);
    assert_eq!(consumer.poll(10, LONG).unwrap().len(), 1);
    // The process is killed with the message unacknowledged, before the store writes any offset.
    copy_directory(&path, &directory.path().join("killed"));
    let store = open(&directory.path().join("killed"));
    let consumer = store.consumer("g", last("t")).unwrap();
    assert_eq!(drain(&consumer), ["a"]);
    drop(consumer);
    append(&store, 1, &["while nobody was there"]);
    let consumer = store.consumer("g", last("t")).unwrap();
    assert_eq!(drain(&consumer), ["while nobody was there"]);
}

fn a_damaged_message_stops_its_queue_alone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["damaged"]);
    append(&store, 1, &["a", "b"]);
    store.close().unwrap();
    let log = directory.path().join("commitlog/00000000000000000000");
    let mut bytes = std::fs::read(&log).unwrap();
    let at = bytes.windows(7).position(|window| window == b"damaged").unwrap();
    bytes[at] = b'D';
    std::fs::write(&log, bytes).unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", first("t")).unwrap();
    // There is no error while there are messages.
    let mut found = BTreeSet::from([body(&consumer.poll(1, LONG).unwrap()[0])]);
    let mut errors = 0;
    while found.len() < 2 || errors == 0 {
        match consumer.poll(1, SHORT) {
            Ok(deliveries) => found.extend(deliveries.iter().map(body)),
            Err(error) => {
                assert_eq!(error.status(), Status::Corruption);
                errors += 1;
            }
        }
    }
    assert_eq!(consumer.poll(1, SHORT).unwrap_err().status(), Status::Corruption);
}

fn offsets_are_within_the_queue_and_members_follow_them() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", first("t")).unwrap();
    append(&store, 0, &["a", "b", "c"]);
    assert_eq!(drain(&consumer).len(), 3);
    assert!(!consumer.seek("t", 0, QueueOffset::new(4)), "there is nothing");
    store.commit_offset("g", "t", 0, QueueOffset::new(1)).unwrap();
    assert_eq!(drain(&consumer), ["b", "c"]);
    // The program stores an offset itself. This changes nothing for the members.
    append(&store, 0, &["d", "e"]);
    let deliveries = consumer.poll(2, LONG).unwrap();
    store.commit_offset("g", "t", 0, QueueOffset::new(4)).unwrap();
    assert_eq!(store.consumer_offset("g", "t", 0).unwrap(), Some(QueueOffset::new(4)));
    assert!(deliveries.iter().all(|delivery| consumer.acknowledge(delivery)));
    assert_eq!(store.consumer_offset("g", "t", 0).unwrap(), Some(QueueOffset::new(5)));
}

/// A message is durable before a stored offset includes it.
fn stored_offsets_never_run_ahead_of_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["a"]);
    let consumer = store.consumer("g", first("t")).unwrap();
    let delivery = consumer.poll(1, LONG).unwrap().remove(0);
    let output = store.append(&Message::new("next", b"a is done")).unwrap();
    assert!(consumer.acknowledge(&delivery));
    consumer.commit().unwrap();
    assert!(store.durable_offset() >= output.end_offset());
}

fn an_orderly_group_counts_its_attempts() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["a", "b"]);
    let mut options = first("t");
    options.order = ConsumeOrder::Orderly;
    options.suspend_queue_ms = 1;
    options.max_reconsume_times = -1;
    let consumer = store.consumer("g", options).unwrap();
    for failed_attempts in 0..20 {
        let delivery = consumer.poll(1, LONG).unwrap().remove(0);
        assert_eq!(
            (body(&delivery), delivery.reconsume_times()),
            ("a".to_owned(), failed_attempts)
        );
        assert!(consumer.retry_later(&delivery).unwrap());
    }
    assert_eq!([drain_one(&consumer), drain_one(&consumer)], ["a", "b"]);
    assert!(drain(&consumer).is_empty());
}

/// An orderly listener has no consume timeout that would release the message.
fn no_failed_message_stays_with_its_listener() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["a", "b", "c"]);
    let mut options = first("t");
    options.order = ConsumeOrder::Orderly;
    options.suspend_queue_ms = 1;
    options.max_reconsume_times = 1;
    // With this group name, the name of the dead-letter topic is too long.
    let consumer = store.consumer_for_listener(&"g".repeat(255), options).unwrap();
    let poll = || {
        let deliveries = consumer.poll(3, LONG).unwrap();
        (deliveries.iter().map(body).collect::<String>(), deliveries)
    };
    let (bodies, deliveries) = poll();
    assert_eq!(bodies, "abc");
    // The listener acknowledges the first message itself, and then fails.
    assert!(consumer.acknowledge(&deliveries[0]));
    consumer.retry_all_later(&deliveries).unwrap();
    let (bodies, deliveries) = poll();
    assert_eq!((&*bodies, deliveries[0].reconsume_times()), ("bc", 1));
    assert_eq!(consumer.retry_all_later(&deliveries).unwrap_err().status(), Status::TopicTooLong);
    assert_eq!(poll().0, "bc");
}

fn members_that_replace_each_other_are_one_group() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    (0..4).for_each(|queue_id| append(&store, queue_id, &["a"]));
    let join = || store.consumer("g", first("t")).unwrap();
    let mut member = join();
    for _ in 0..100 {
        member = std::thread::scope(|scope| {
            let next = scope.spawn(join);
            drop(member);
            next.join().unwrap()
        });
        let queues: Vec<_> = [&member, &join()].into_iter().flat_map(Consumer::assigned).collect();
        assert_eq!(queues.len(), 4, "{queues:?}");
    }
}

fn no_acknowledgement_sets_an_offset_back() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", first("t")).unwrap();
    for round in 1..=100 {
        append(&store, 0, &["a", "b", "c", "d"]);
        let deliveries = consumer.poll(4, LONG).unwrap();
        let consumer = &consumer;
        let store = &store;
        std::thread::scope(|scope| {
            for delivery in &deliveries {
                scope.spawn(move || {
                    assert!(consumer.acknowledge(delivery));
                    // This takes the new offset to the others.
                    store.groups().unwrap();
                });
            }
        });
        let committed = store.consumer_offset("g", "t", 0).unwrap();
        assert_eq!(committed, Some(QueueOffset::new(4 * round)));
    }
}

/// Blocks listeners until it is opened.
#[derive(Default)]
struct Gate(Mutex<bool>, Condvar);

impl Gate {
    fn pass(&self) {
        let open = self.0.lock().unwrap();
        drop(self.1.wait_while(open, |open| !*open).unwrap());
    }

    fn open(&self) {
        *self.0.lock().unwrap() = true;
        self.1.notify_all();
    }
}

fn drain_one(consumer: &Consumer) -> String {
    let delivery = consumer.poll(1, LONG).unwrap().remove(0);
    assert!(consumer.acknowledge(&delivery));
    body(&delivery)
}

fn closing_the_store_lets_listeners_finish() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&store, 0, &["a"]);
    let gate = Arc::new(Gate::default());
    let begun = Arc::new(Gate::default());
    let listener = {
        let gate = Arc::clone(&gate);
        let begun = Arc::clone(&begun);
        move |_: &[Delivery]| {
            begun.open();
            gate.pass();
            ConsumeStatus::Success
        }
    };
    let push = PushOptions::default();
    let consumer = store.push_consumer("g", first("t"), push, Arc::new(listener)).unwrap();
    begun.pass();
    std::thread::scope(|scope| {
        let closing = scope.spawn(|| store.close());
        wait_until(|| consumer.consumer().is_at_end());
        gate.open();
        closing.join().unwrap().unwrap();
    });
    let store = open(directory.path());
    assert_eq!(store.consumer_offset("g", "t", 0).unwrap(), Some(QueueOffset::new(1)));
}
