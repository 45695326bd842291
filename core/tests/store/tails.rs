//! A tail misses no message: it returns only durable ones, and fails if its messages are gone.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use cairnlog::{
    ConsumerOptions, Filter, Message, MessageView, PhysicalOffset, QueueOffset, ReadableStore,
    Result, Scan, StartFrom, Status, Store, Tail,
};

use crate::common::{LONG, patient_options};
use crate::roles::TestStore;

in_each_role!(
    a_tail_returns_only_durable_messages_and_asks_for_their_sync,
    the_offset_of_a_tail_passes_no_unwanted_message_that_is_not_durable,
    a_waiting_tail_gets_a_lone_message_without_a_flush,
    reads_and_tails_that_read_uncommitted_ask_for_no_sync,
    tails_share_at_most_100_syncs_a_second,
    a_tail_keeps_its_timeout_beside_a_writer_of_unwanted_messages,
    a_tail_fails_if_its_messages_are_gone,
    a_tail_continues_if_only_other_messages_are_gone,
    a_tail_continues_if_its_messages_have_only_moved,
    a_tail_fails_if_a_message_between_moved_ones_is_gone,
    a_tail_fails_if_its_messages_were_deleted_with_their_topic,
    without_strict_tail_a_tail_skips,
);

const OLDEST: PhysicalOffset = PhysicalOffset::new(0);
const LARGE: [u8; 4000] = [7; 4000];
const JOBS: [(&str, &str); 2] = [("preset", "jobs"), ("clean_resource_interval_ms", "1h")];

/// A store that syncs only if it is asked to.
fn open(path: &Path, named: &[(&str, &str)]) -> TestStore {
    let mut options = patient_options();
    options.segment_size_bytes = 64 << 10;
    options.flush_interval_ms = 3_600_000;
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    TestStore::open(path, &options).unwrap()
}

fn append(store: &Store, topic: &str, tag: &str) -> PhysicalOffset {
    store.append(&Message::new(topic, b"m").tag(tag).wait_store_ok(false)).unwrap().end_offset()
}

/// Fills several log files.
fn fill(store: &Store, topic: &str) {
    for _ in 0..60 {
        store.append(&Message::new(topic, &LARGE).tag("large")).unwrap();
    }
}

fn remove_all_but_the_last_file(store: &TestStore) {
    store.flush().unwrap();
    assert!(store.remove_before(store.max_offset()).unwrap().files > 0);
}

fn of_queue(store: &ReadableStore, from: u64, filter: &str) -> Result<Tail> {
    store.tail("t", 0, QueueOffset::new(from), Filter::tags(filter).unwrap())
}

fn of_topic(store: &ReadableStore, from: PhysicalOffset, filter: &str) -> Result<Scan> {
    store.follow("t", from, Filter::tags(filter).unwrap())
}

/// How many messages a tail returns, or why it fails.
fn count(
    tail: Result<impl Iterator<Item = Result<MessageView>>>,
) -> std::result::Result<usize, Status> {
    let all = tail.and_then(Iterator::collect::<Result<Vec<_>>>);
    all.map(|all| all.len()).map_err(|error| error.status())
}

fn durable(store: &TestStore) -> PhysicalOffset {
    store.leader().durable_offset()
}

fn a_tail_returns_only_durable_messages_and_asks_for_their_sync() {
    let pool = [("transient_store_pool_enable", "true"), ("transient_store_pool_size", "2")];
    for named in [&[][..], &[("flush_mode", "sync")], &pool] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path(), named);
        let mut queue = of_queue(&store, 0, "*").unwrap();
        let mut topic = of_topic(&store, OLDEST, "*").unwrap();
        for _ in 0..5 {
            let end = append(&store, "t", "a");
            assert_eq!(queue.next_timeout(Duration::ZERO).unwrap().unwrap().end_offset(), end);
            assert!(durable(&store) >= end, "{named:?}");
            topic.next().unwrap().unwrap();
            let end = append(&store, "t", "a");
            assert_eq!(topic.next_timeout(Duration::ZERO).unwrap().unwrap().end_offset(), end);
            assert!(durable(&store) >= end, "{named:?}");
            queue.next().unwrap().unwrap();
        }
    }
}

fn the_offset_of_a_tail_passes_no_unwanted_message_that_is_not_durable() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    append(&store, "t", "a");
    store.flush().unwrap();
    let end = append(&store, "t", "b");
    let mut queue = of_queue(&store, 0, "a").unwrap();
    queue.next().unwrap().unwrap();
    assert!(queue.offset().get() == 1 && durable(&store) < end);
    assert!(queue.next().is_none());
    assert!(queue.offset().get() == 2 && durable(&store) == end);

    let end = append(&store, "other", "a");
    let mut topic = of_topic(&store, end, "a").unwrap();
    assert!(topic.next().is_none());
    assert_eq!((topic.offset(), durable(&store)), (end, end));
}

fn a_waiting_tail_gets_a_lone_message_without_a_flush() {
    for named in [&[][..], &[("consume_queue_enable", "false")]] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path(), named);
        let mut topic = of_topic(&store, OLDEST, "*").unwrap();
        let queue = of_queue(&store, 0, "*").ok();
        assert_eq!(queue.is_some(), named.is_empty());
        thread::scope(|scope| {
            let waiting = queue.map(|mut queue| scope.spawn(move || queue.next_timeout(LONG)));
            let following = scope.spawn(move || topic.next_timeout(LONG));
            let end = append(store.leader(), "t", "a");
            for tail in waiting.into_iter().chain([following]) {
                assert_eq!(tail.join().unwrap().unwrap().unwrap().end_offset(), end);
                assert_eq!(durable(&store), end);
            }
        });
    }
}

fn reads_and_tails_that_read_uncommitted_ask_for_no_sync() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[("read_uncommitted", "true")]);
    let end = append(&store, "t", "a");
    assert_eq!(count(of_queue(&store, 0, "*")), Ok(1));
    let reader = Store::open_reader(directory.path(), &patient_options()).unwrap();
    assert_eq!(count(of_topic(&store, OLDEST, "*")), Ok(1));
    assert_eq!(count(of_topic(&reader, OLDEST, "*")), Ok(1));
    assert!(durable(&store) < end);
}

fn tails_share_at_most_100_syncs_a_second() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let begin = Instant::now();
    let before = store.leader().stats().syncs;
    thread::scope(|scope| {
        for store in [&*store, store.leader()] {
            scope.spawn(move || {
                let mut tail = of_topic(store, OLDEST, "*").unwrap();
                for _ in 0..40 {
                    let end = append(store, "t", "a");
                    while tail.next().unwrap().unwrap().end_offset() < end {}
                }
            });
        }
    });
    // A slow machine only allows more.
    let syncs = u128::from(store.leader().stats().syncs - before);
    assert!((40..=5 + begin.elapsed().as_millis() / 10).contains(&syncs), "{syncs}");
}

fn a_tail_keeps_its_timeout_beside_a_writer_of_unwanted_messages() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let is_done = AtomicBool::new(false);
    let end = Instant::now() + LONG;
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                assert!(Instant::now() < end, "the tails do not return");
                append(store.leader(), "t", "b");
                thread::sleep(Duration::from_micros(200));
            }
        });
        let mut queue = of_queue(&store, 0, "a").unwrap();
        let mut topic = of_topic(&store, OLDEST, "a").unwrap();
        for timeout in [50, 0].map(Duration::from_millis) {
            assert!(queue.next_timeout(timeout).unwrap().is_none());
            assert!(topic.next_timeout(timeout).unwrap().is_none());
        }
        is_done.store(true, Ordering::Relaxed);
    });
}

fn a_tail_fails_if_its_messages_are_gone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let waiting = of_queue(&store, 0, "*");
    let saved = append(&store, "t", "a");
    fill(&store, "t");
    let running = (of_queue(&store, 0, "*"), of_topic(&store, saved, "*"));
    remove_all_but_the_last_file(&store);
    let gone = Err(Status::OffsetOutOfRange);
    let reader = Store::open_reader(directory.path(), &patient_options()).unwrap();
    for readable in [&**store, &*reader] {
        assert_eq!(of_queue(readable, 1, "*").map(|_| 0).map_err(|it| it.status()), gone);
        assert_eq!(of_topic(readable, saved, "*").map(|_| 0).map_err(|it| it.status()), gone);
        let left = readable.queue_range("t", 0).unwrap().unwrap();
        let left = Ok((left.end.get() - left.start.get()) as usize);
        assert_eq!(count(of_queue(readable, 0, "*")), left);
        assert_eq!(count(of_topic(readable, OLDEST, "*")), left);
    }
    assert_eq!([count(waiting), count(running.0), count(running.1)], [gone; 3]);
}

fn a_tail_continues_if_only_other_messages_are_gone() {
    for (other, filter) in [("other", "*"), ("t", "a")] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path(), &[]);
        let saved = append(&store, "t", "a");
        fill(&store, other);
        append(&store, "t", "a");
        let running = (of_queue(&store, 1, filter), of_topic(&store, saved, filter));
        remove_all_but_the_last_file(&store);
        let reader = Store::open_reader(directory.path(), &patient_options()).unwrap();
        for readable in [&**store, &*reader] {
            assert_eq!(count(of_queue(readable, 1, filter)), Ok(1));
            assert_eq!(count(of_topic(readable, saved, filter)), Ok(1));
        }
        assert_eq!([count(running.0), count(running.1)], [Ok(1); 2]);
    }
}

/// Lets retention move all that is needed of the present log files.
fn move_waiting_messages(store: &TestStore) {
    let end = store.max_offset();
    let mut options = ConsumerOptions::of_topic("jobs");
    options.start_from = StartFrom::First;
    let consumer = store.consumer("workers", options).unwrap();
    fill(store, "jobs");
    for _ in 0..60 {
        assert!(consumer.acknowledge(&consumer.poll(1, LONG).unwrap()[0]));
    }
    consumer.commit().unwrap();
    store.flush().unwrap();
    store.remove_expired().unwrap();
    assert!(store.leader().min_offset() >= end);
}

fn a_tail_continues_if_its_messages_have_only_moved() {
    let directory = tempfile::tempdir().unwrap();
    let mut store = open(directory.path(), &JOBS);
    let saved = append(&store, "t", "a");
    for round in 0..4 {
        // New messages come between the copies, and each round has another writer.
        append(&store, "t", "a");
        let running = (of_queue(&store, 1, "*"), of_topic(&store, saved, "*"));
        move_waiting_messages(&store);
        move_waiting_messages(&store);
        let reader = Store::open_reader(directory.path(), &patient_options()).unwrap();
        for readable in [&**store, &*reader] {
            assert_eq!(count(of_queue(readable, 1, "*")), Ok(round + 2));
            assert_eq!(count(of_topic(readable, saved, "*")), Ok(round + 2));
        }
        assert_eq!([count(running.0), count(running.1)], [Ok(round + 2); 2]);
        store.close().unwrap();
        store = open(directory.path(), &JOBS);
    }
}

fn a_tail_fails_if_a_message_between_moved_ones_is_gone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &JOBS);
    let before = append(&store, "t", "a");
    let cancelled = store.append(&Message::new("t", b"m")).unwrap();
    append(&store, "t", "a");
    store.cancel_job(&cancelled.offset_message_id()).unwrap();
    for _ in 0..3 {
        move_waiting_messages(&store);
        assert_eq!(count(of_queue(&store, 1, "*")), Err(Status::OffsetOutOfRange));
        assert_eq!(count(of_topic(&store, before, "*")), Err(Status::OffsetOutOfRange));
        assert_eq!(count(of_queue(&store, 2, "*")), Ok(2));
        assert_eq!(count(of_topic(&store, cancelled.end_offset(), "*")), Ok(2));
    }
}

fn a_tail_fails_if_its_messages_were_deleted_with_their_topic() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let saved = append(&store, "t", "a");
    let after_all = append(&store, "t", "b");
    let running = [of_topic(&store, OLDEST, "*"), of_topic(&store, saved, "*")];
    let of_other_tag = of_topic(&store, saved, "a");
    assert!(store.delete_topic("t").unwrap());
    append(&store, "t", "a");
    let gone = Err(Status::OffsetOutOfRange);
    let reader = Store::open_reader(directory.path(), &patient_options()).unwrap();
    for readable in [&**store, &*reader] {
        assert_eq!(count(of_queue(readable, 1, "*")), gone);
        assert_eq!(of_topic(readable, saved, "*").map(|_| 0).map_err(|it| it.status()), gone);
        for (index, offset, filter) in [(0, OLDEST, "*"), (1, saved, "a"), (2, after_all, "*")] {
            assert_eq!(count(of_queue(readable, index, filter)), Ok(1));
            assert_eq!(count(of_topic(readable, offset, filter)), Ok(1));
        }
        let first = of_topic(readable, OLDEST, "*").unwrap().offset();
        assert_eq!(count(of_topic(readable, first, "*")), Ok(1));
    }
    for mut tail in running.map(Result::unwrap) {
        assert_eq!([count(Ok(&mut tail)), count(Ok(&mut tail))], [gone; 2]);
    }
    assert_eq!(count(of_other_tag), Ok(1));
    fill(&store, "other");
    remove_all_but_the_last_file(&store);
    assert_eq!(count(of_topic(&store, saved, "b")), gone);
}

fn without_strict_tail_a_tail_skips() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[("strict_tail", "false")]);
    fill(&store, "t");
    let running = of_topic(&store, OLDEST, "*");
    remove_all_but_the_last_file(&store);
    let left = count(of_queue(&store, 0, "*"));
    assert!(left.is_ok_and(|left| (1..60).contains(&left)));
    assert_eq!([count(of_queue(&store, 1, "*")), count(running)], [left; 2]);
}
