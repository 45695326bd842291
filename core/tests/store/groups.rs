//! Consumer groups: which member gets a message, retries and dead letters, and offsets after
//! reopening.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Barrier, Mutex, OnceLock, mpsc};
use std::time::{Duration, Instant};

use cairnlog::{
    ConsumeMode, ConsumeOrder, ConsumeStatus, Consumer, ConsumerOffsets, ConsumerOptions, Delivery,
    Filter, Message, PushConsumer, PushOptions, QueueOffset, StartFrom, Status, Store, Topics,
};

use crate::common::{LONG, patient_options, wait_until};
use crate::roles::TestStore;

in_each_role!(
    two_members_divide_the_queues_and_one_takes_over_from_the_other,
    offsets_survive_closing_and_what_was_not_acknowledged_comes_again,
    a_group_begins_where_it_is_told,
    everybody_gets_everything_when_broadcasting,
    what_fails_is_tried_again_and_ends_in_the_dead_letter_topic,
    a_deleted_group_is_new_when_it_comes_back,
    an_orderly_queue_waits_for_the_message_that_failed,
    a_message_that_is_given_up_takes_none_of_those_in_front_of_it_along,
    a_message_that_is_given_back_comes_again_at_once,
    a_listener_gets_every_message_and_its_panics_are_failures,
    a_listener_that_is_stopped_has_not_failed,
    a_push_consumer_is_closed_by_many_and_from_within,
    filters_and_wrong_use,
);

const SHORT: Duration = Duration::from_millis(1);

fn open(path: &std::path::Path) -> TestStore {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    // Messages to retry are delivered again at once.
    options.message_delay_level = "0s 0s 0s 0s 0s 0s".to_owned();
    TestStore::open(path, &options).unwrap()
}

/// Appends messages to queues in turn and waits until they can be read.
fn fill(store: &Store, topic: &str, queues: i32, numbers: std::ops::Range<usize>) {
    for number in numbers {
        let body = number.to_string();
        let queue_id = number as i32 % queues;
        store.append(&Message::new(topic, body.as_bytes()).queue_id(queue_id)).unwrap();
    }
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
}

fn first(topic: &str) -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic(topic);
    options.start_from = StartFrom::First;
    options
}

fn number(delivery: &Delivery) -> usize {
    std::str::from_utf8(delivery.message().body()).unwrap().parse().unwrap()
}

/// This waits because a retry counts twice while it is moved to its queue.
fn wait_for_no_lag(store: &Store) {
    wait_until(|| store.group_progress("g").unwrap().iter().all(|queue| queue.lag() == 0));
}

/// Polls until `count` messages have arrived, and acknowledges them.
fn take(consumer: &Consumer, count: usize) -> Vec<usize> {
    let mut numbers = Vec::new();
    while numbers.len() < count {
        let deliveries = consumer.poll(count - numbers.len(), LONG).unwrap();
        assert!(!deliveries.is_empty(), "only {numbers:?} came");
        for delivery in &deliveries {
            numbers.push(number(delivery));
            assert!(consumer.acknowledge(delivery));
        }
    }
    numbers
}

fn two_members_divide_the_queues_and_one_takes_over_from_the_other() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 4, 0..40);
    let one = store.consumer("g", first("t")).unwrap();
    let two = store.consumer("g", first("t")).unwrap();
    assert_eq!(one.assigned(), [("t".to_owned(), 0), ("t".to_owned(), 1)]);
    assert_eq!(two.assigned(), [("t".to_owned(), 2), ("t".to_owned(), 3)]);
    let mut seen: BTreeSet<usize> = take(&one, 20).into_iter().collect();
    assert!(seen.iter().all(|number| number % 4 < 2));
    seen.extend(take(&two, 10));
    // The second member takes more messages and leaves without acknowledging them.
    let lost: BTreeSet<_> = two.poll(10, LONG).unwrap().iter().map(number).collect();
    assert!(!lost.is_empty());
    drop(two);
    assert_eq!(one.assigned().len(), 4);
    let rest: BTreeSet<_> = take(&one, 10).into_iter().collect();
    assert!(rest.is_superset(&lost));
    seen.extend(rest);
    assert_eq!(seen, (0..40).collect());
    assert!(one.poll(1, SHORT).unwrap().is_empty());
    // The member also gets queues that are new.
    fill(&store, "t", 9, 40..49);
    let more: BTreeSet<_> = take(&one, 9).into_iter().collect();
    assert_eq!(more, (40..49).collect());
}

fn offsets_survive_closing_and_what_was_not_acknowledged_comes_again() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 2, 0..20);
    let consumer = store.consumer("g", first("t")).unwrap();
    let deliveries = consumer.poll(10, LONG).unwrap();
    // Acknowledge all but the fifth message.
    for delivery in deliveries.iter().take(4).chain(&deliveries[5..]) {
        assert!(consumer.acknowledge(delivery));
        assert!(!consumer.acknowledge(delivery), "once is enough");
    }
    drop(consumer);
    let queue_id = deliveries[0].message().queue_id();
    let expected = QueueOffset::new(4);
    assert_eq!(store.consumer_offset("g", "t", queue_id).unwrap(), Some(expected));
    store.close().unwrap();
    drop(store);
    let read = ConsumerOffsets::read(directory.path()).unwrap();
    assert_eq!(read.get("g", "t", queue_id), Some(expected));
    assert_eq!(Topics::read(directory.path()).unwrap().names(), ["t"]);
    let store = open(directory.path());
    assert_eq!(store.groups().unwrap(), ["g"]);
    let progress = store.group_progress("g").unwrap();
    assert_eq!(progress.iter().map(|queue| queue.lag()).sum::<u64>(), 16);
    let consumer = store.consumer("g", first("t")).unwrap();
    assert_eq!(take(&consumer, 11).len(), 11, "the fifth, and those that nobody had");
    consumer.commit().unwrap();
    let lag: u64 = store.group_progress("g").unwrap().iter().map(|queue| queue.lag()).sum();
    assert_eq!(lag, 0);
}

fn a_group_begins_where_it_is_told() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 1, 0..5);
    std::thread::sleep(Duration::from_millis(5));
    let middle = store.append(&Message::new("t", b"5")).unwrap().store_timestamp_ms;
    fill(&store, "t", 1, 6..8);
    let with = |start_from| {
        let mut options = ConsumerOptions::of_topic("t");
        options.start_from = start_from;
        options
    };
    let last = store.consumer("last", with(StartFrom::Last)).unwrap();
    assert!(last.poll(1, SHORT).unwrap().is_empty());
    let timed = store.consumer("timed", with(StartFrom::Timestamp(middle))).unwrap();
    assert_eq!(take(&timed, 3), [5, 6, 7]);
    let explicit = store.consumer("explicit", with(StartFrom::Last)).unwrap();
    assert!(explicit.seek("t", 0, QueueOffset::new(6)));
    assert!(!explicit.seek("t", 1, QueueOffset::new(6)), "not its queue");
    assert_eq!(take(&explicit, 2), [6, 7]);
    fill(&store, "t", 1, 8..9);
    assert_eq!(take(&last, 1), [8]);
    store.commit_offset("pull", "t", 0, QueueOffset::new(3)).unwrap();
    let pulled = store.consumer("pull", with(StartFrom::Last)).unwrap();
    assert_eq!(take(&pulled, 6), [3, 4, 5, 6, 7, 8]);
    let error = store.commit_offset("pull", "t", 0, QueueOffset::new(10)).unwrap_err();
    assert_eq!(error.status(), Status::OffsetOutOfRange);
    // The store remembers where a new group starts, even if it has not consumed anything.
    drop(last);
    let fresh = store.consumer("fresh", with(StartFrom::Last)).unwrap();
    drop(fresh);
    fill(&store, "t", 1, 9..10);
    assert_eq!(take(&store.consumer("fresh", with(StartFrom::Last)).unwrap(), 1), [9]);
}

fn everybody_gets_everything_when_broadcasting() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 3, 0..9);
    let mut options = first("t");
    options.mode = ConsumeMode::Broadcasting;
    let members = [0, 1].map(|_| store.consumer("g", options.clone()).unwrap());
    for member in &members {
        let numbers: BTreeSet<_> = take(member, 9).into_iter().collect();
        assert_eq!(numbers, (0..9).collect());
    }
    assert_eq!(store.groups().unwrap(), Vec::<String>::new());
    fill(&store, "t", 3, 9..10);
    let delivery = &members[0].poll(1, LONG).unwrap()[0];
    assert!(members[0].retry_later(delivery).unwrap(), "dropped");
    assert!(members[0].poll(1, SHORT).unwrap().is_empty());
}

fn what_fails_is_tried_again_and_ends_in_the_dead_letter_topic() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let properties = [("colour", "red"), ("UNIQ_KEY", "id-7")];
    let keys = ["k"];
    let message = Message::new("t", b"7").tag("x").keys(&keys).properties(&properties);
    let placed = store.append(&message).unwrap();
    let mut options = first("t");
    options.max_reconsume_times = 2;
    let consumer = store.consumer("g", options).unwrap();
    for attempt in 0..=2 {
        let delivery = consumer.poll(8, LONG).unwrap().remove(0);
        assert_eq!(delivery.reconsume_times(), attempt);
        assert_eq!((delivery.topic(), delivery.id()), ("t".to_owned(), placed.offset_message_id()));
        let message = delivery.message();
        assert_eq!(message.body(), b"7");
        assert_eq!(message.tag().as_deref(), Some("x"));
        assert_eq!(message.keys(), ["k"]);
        assert_eq!(message.property("colour").as_deref(), Some("red"));
        assert!(consumer.retry_later(&delivery).unwrap());
        assert!(!consumer.retry_later(&delivery).unwrap(), "not in hand any more");
    }
    assert!(consumer.poll(8, SHORT).unwrap().is_empty());
    let dead = store.consumer("undertaker", first("%DLQ%g")).unwrap();
    let delivery = dead.poll(8, LONG).unwrap().remove(0);
    let message = delivery.message();
    assert_eq!(message.property("RETRY_TOPIC").as_deref(), Some("t"));
    let origin = message.property("ORIGIN_MESSAGE_ID");
    assert_eq!(origin.as_deref(), Some(&*placed.offset_message_id()));
    wait_for_no_lag(&store);

    // It is redelivered to the group, with all its retries. Once put back, it is not put back
    // again.
    assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
    for attempt in 0..=2 {
        let delivery = consumer.poll(8, LONG).unwrap().remove(0);
        assert_eq!((delivery.topic(), delivery.reconsume_times()), ("t".to_owned(), attempt));
        assert_eq!(delivery.id(), placed.offset_message_id());
        assert!(consumer.retry_later(&delivery).unwrap());
    }
    assert!(consumer.poll(8, SHORT).unwrap().is_empty());
    assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
    assert!(consumer.acknowledge(&consumer.poll(8, LONG).unwrap()[0]));
    assert_eq!(store.retry_dead_letters("g").unwrap(), 0);
}

fn a_deleted_group_is_new_when_it_comes_back() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 1, 0..5);
    let consumer = store.consumer("g", first("t")).unwrap();
    take(&consumer, 5);
    assert_eq!(store.delete_group("g").unwrap_err().status(), Status::InvalidArgument);
    drop(consumer);
    assert!(store.delete_group("g").unwrap());
    assert!(!store.delete_group("g").unwrap());
    assert!(store.groups().unwrap().is_empty());
    store.close().unwrap();
    let store = open(directory.path());
    assert!(store.groups().unwrap().is_empty());
    assert_eq!(take(&store.consumer("g", first("t")).unwrap(), 5).len(), 5);
}

fn an_orderly_queue_waits_for_the_message_that_failed() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 1, 0..6);
    let mut options = first("t");
    options.order = ConsumeOrder::Orderly;
    options.suspend_queue_ms = 1;
    options.max_reconsume_times = 2;
    let consumer = store.consumer("g", options).unwrap();
    let mut order = Vec::new();
    while order.last() != Some(&5) {
        let deliveries = consumer.poll(2, LONG).unwrap();
        assert!(consumer.poll(2, SHORT).unwrap().is_empty(), "the batch before is in hand");
        for delivery in &deliveries {
            order.push(number(delivery));
            let failing = number(delivery) == 1 || number(delivery) == 4;
            if failing && (number(delivery) == 4 || order.iter().filter(|n| **n == 1).count() < 3) {
                consumer.retry_later(delivery).unwrap();
                break;
            }
            assert!(consumer.acknowledge(delivery));
        }
    }
    assert_eq!(order, [0, 1, 1, 1, 2, 3, 4, 4, 4, 5]);
    let dead = store.consumer("undertaker", first("%DLQ%g")).unwrap();
    assert_eq!(take(&dead, 1), [4]);
}

fn a_message_that_is_given_up_takes_none_of_those_in_front_of_it_along() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 1, 0..4);
    let mut options = first("t");
    options.order = ConsumeOrder::Orderly;
    options.max_reconsume_times = 0;
    let consumer = store.consumer("g", options.clone()).unwrap();
    let deliveries = consumer.poll(3, LONG).unwrap();
    assert_eq!(deliveries.iter().map(number).collect::<Vec<_>>(), [0, 1, 2]);
    assert!(consumer.retry_later(&deliveries[1]).unwrap());
    let committed = store.consumer_offset("g", "t", 0).unwrap();
    assert_eq!(committed, Some(QueueOffset::new(0)), "nobody is done with the first");
    drop(consumer);
    let consumer = store.consumer("g", options).unwrap();
    assert_eq!(take(&consumer, 3), [0, 2, 3]);
    assert_eq!(take(&store.consumer("undertaker", first("%DLQ%g")).unwrap(), 1), [1]);
}

/// A program that is stopped while it works gives its message back. That is not a failed attempt,
/// so even a group without retries gets the message again.
fn a_message_that_is_given_back_comes_again_at_once() {
    for (order, left) in
        [(ConsumeOrder::Concurrent, vec![1, 3]), (ConsumeOrder::Orderly, vec![1, 2, 3])]
    {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        fill(&store, "t", 1, 0..4);
        let mut options = first("t");
        options.order = order;
        options.max_reconsume_times = 0;
        let consumer = store.consumer("g", options).unwrap();
        let deliveries = consumer.poll(3, LONG).unwrap();
        assert!(consumer.acknowledge(&deliveries[0]));
        assert!(consumer.give_back(&deliveries[1]));
        assert!(!consumer.give_back(&deliveries[1]), "it is not in hand any more");
        // An orderly queue resumes with the redelivered message, and not after it.
        assert_eq!(consumer.acknowledge(&deliveries[2]), order == ConsumeOrder::Concurrent);
        let again = consumer.poll(1, LONG).unwrap();
        assert_eq!((number(&again[0]), again[0].reconsume_times()), (1, 0));
        assert!(consumer.give_back(&again[0]));
        assert_eq!(take(&consumer, left.len()), left);
    }
}

fn a_listener_gets_every_message_and_its_panics_are_failures() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 4, 0..200);
    let done: Arc<Mutex<BTreeMap<usize, usize>>> = Arc::default();
    let running = Arc::new(AtomicUsize::new(0));
    let max = Arc::new(AtomicUsize::new(0));
    // The first two calls wait for each other. This proves that they run at the same time.
    let calls = AtomicUsize::new(0);
    let two = Barrier::new(2);
    let listener = {
        let done = done.clone();
        let running = running.clone();
        let max = max.clone();
        move |deliveries: &[Delivery]| {
            let now = running.fetch_add(1, Ordering::SeqCst) + 1;
            max.fetch_max(now, Ordering::SeqCst);
            if calls.fetch_add(1, Ordering::SeqCst) < 2 {
                two.wait();
            }
            std::thread::sleep(Duration::from_micros(200));
            running.fetch_sub(1, Ordering::SeqCst);
            assert!(!deliveries.is_empty(), "called for nothing");
            let fresh = deliveries[0].reconsume_times() == 0;
            assert!(number(&deliveries[0]) != 13 || !fresh, "on purpose");
            if number(&deliveries[0]) == 14 && fresh {
                return ConsumeStatus::RetryLater;
            }
            for delivery in deliveries {
                *done.lock().unwrap().entry(number(delivery)).or_default() += 1;
            }
            ConsumeStatus::Success
        }
    };
    let push = PushOptions { threads: 3, max_batch: 1 };
    let consumer = store.push_consumer("g", first("t"), push, Arc::new(listener)).unwrap();
    let deadline = std::time::Instant::now() + LONG;
    while done.lock().unwrap().len() < 200 {
        assert!(std::time::Instant::now() < deadline, "{} came", done.lock().unwrap().len());
        std::thread::sleep(SHORT);
    }
    consumer.close();
    assert!(done.lock().unwrap().values().all(|times| *times == 1));
    assert!((2..=3).contains(&max.load(Ordering::SeqCst)));
    wait_for_no_lag(&store);
}

fn a_listener_that_is_stopped_has_not_failed() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 1, 0..1);
    let (tried, attempts) = mpsc::channel();
    let calls = AtomicUsize::new(0);
    let listener = move |deliveries: &[Delivery]| {
        tried.send((deliveries[0].reconsume_times(), deliveries[0].id())).unwrap();
        match calls.fetch_add(1, Ordering::SeqCst) {
            0..3 => ConsumeStatus::GiveBack,
            _ => ConsumeStatus::Success,
        }
    };
    let mut options = first("t");
    options.max_reconsume_times = 0;
    let push = PushOptions::default();
    let consumer = store.push_consumer("g", options, push, Arc::new(listener)).unwrap();
    let first = attempts.recv_timeout(LONG).unwrap();
    assert_eq!(first.0, 0);
    for _ in 0..3 {
        assert_eq!(attempts.recv_timeout(LONG).unwrap(), first);
    }
    consumer.close();
    assert_eq!(store.group_progress("g").unwrap()[0].lag(), 0);
}

/// Each thread that closes a push consumer waits for its listeners. A listener that closes it does
/// not wait: otherwise two listeners would wait for each other.
fn a_push_consumer_is_closed_by_many_and_from_within() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    fill(&store, "t", 2, 0..2);
    let consumer: Arc<OnceLock<Arc<PushConsumer>>> = Arc::default();
    let running = Arc::new(AtomicUsize::new(0));
    let both = Arc::new(Barrier::new(3));
    let listener = {
        let consumer = consumer.clone();
        let running = running.clone();
        let both = both.clone();
        move |_: &[Delivery]| {
            running.fetch_add(1, Ordering::SeqCst);
            both.wait();
            consumer.wait().close();
            std::thread::sleep(Duration::from_millis(50));
            running.fetch_sub(1, Ordering::SeqCst);
            ConsumeStatus::Success
        }
    };
    let push = PushOptions { threads: 2, max_batch: 1 };
    let started = store.push_consumer("g", first("t"), push, Arc::new(listener)).unwrap();
    let started = consumer.get_or_init(|| Arc::new(started));
    both.wait();
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                started.close();
                assert_eq!(running.load(Ordering::SeqCst), 0);
            });
        }
    });
    assert!(started.consumer().is_closed());
}

fn filters_and_wrong_use() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for number in 0..2000 {
        let tag = if number % 500 == 499 { "wanted" } else { "other" };
        store.append(&Message::new("t", number.to_string().as_bytes()).tag(tag)).unwrap();
    }
    let mut options = first("t").subscribe("t", Filter::tags("wanted").unwrap());
    options.max_in_hand = 3;
    let consumer = store.consumer("g", options).unwrap();
    // One read checks at most 800 messages.
    let mut unacknowledged = Vec::new();
    while unacknowledged.len() < 3 {
        unacknowledged.extend(consumer.poll(100, LONG).unwrap());
    }
    assert_eq!(unacknowledged.iter().map(number).collect::<Vec<_>>(), [499, 999, 1499]);
    assert!(consumer.poll(100, SHORT).unwrap().is_empty(), "three in hand are enough");
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| consumer.poll(100, 2 * LONG).unwrap());
        std::thread::sleep(Duration::from_millis(20));
        let acknowledged = Instant::now();
        consumer.acknowledge(&unacknowledged[1]);
        assert_eq!(waiting.join().unwrap().iter().map(number).collect::<Vec<_>>(), [1999]);
        assert!(acknowledged.elapsed() < LONG, "nobody woke the poll");
    });
    for (group, options, status) in [
        ("", first("t"), Status::GroupIllegal),
        ("a b", first("t"), Status::GroupIllegal),
        ("g", ConsumerOptions::default(), Status::InvalidArgument),
        ("g", first("a/b"), Status::TopicIllegal),
    ] {
        assert_eq!(store.consumer(group, options).unwrap_err().status(), status);
    }
    // Closing the store ends a poll.
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| consumer.poll(1, LONG));
        std::thread::sleep(Duration::from_millis(20));
        store.close().unwrap();
        // The poll returns no messages. If it began after the close, it returns an error.
        match waiting.join().unwrap() {
            Ok(deliveries) => assert!(deliveries.is_empty()),
            Err(error) => assert_eq!(error.status(), Status::StoreClosed),
        }
    });
    assert_eq!(consumer.poll(1, SHORT).unwrap_err().status(), Status::StoreClosed);
    assert_eq!(consumer.commit().unwrap_err().status(), Status::StoreClosed);
    assert!(!consumer.acknowledge(&unacknowledged[2]), "nothing would remember it");
}
