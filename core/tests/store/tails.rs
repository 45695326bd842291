//! A tail misses no message: it returns only durable ones, and fails if its messages are gone.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use cairnlog::bindings::{Call, ReadInto, Source, Step};
use cairnlog::{
    ConsumerOptions, Filter, Message, MessageView, PhysicalOffset, QueueOffset, ReadableStore,
    Result, Scan, ScanOptions, StartFrom, Status, Store, Tail,
};

use crate::common::{LONG, patient_options, wait_until};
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
    a_tail_asks_for_no_sync_of_messages_that_it_does_not_want,
    a_tail_passes_removed_files_that_it_has_examined,
    a_tail_that_begins_after_the_durable_end_asks_for_a_sync,
    a_tail_that_begins_after_the_end_of_its_queue_fails,
    a_named_scan_that_does_not_wait_ends_beside_a_writer,
    a_named_scan_returns_each_message_that_was_flushed_before_its_call,
    a_named_scan_reports_no_early_end_beside_a_quiet_writer,
    a_bookmark_after_the_durable_end_asks_for_a_sync,
    a_named_scan_ends_for_good_before_unwanted_messages_that_are_not_durable,
    a_close_fails_a_read_that_has_messages_left,
    a_close_ends_a_wait_at_the_end_without_an_error,
    a_tail_of_all_queues_keeps_the_order_of_the_log,
    a_tail_returns_many_messages_and_waits_only_for_the_first,
    the_tail_of_a_reader_asks_for_the_sync_of_wanted_messages,
    a_bookmark_of_a_tail_outlasts_the_removal_of_other_messages,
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

fn of_all_queues(store: &ReadableStore, filter: &str) -> Box<dyn Source> {
    Box::new(store.tail_of_topic("t", QueueOffset::new(0), &Filter::tags(filter).unwrap()).unwrap())
}

/// Each kind of tail for the messages of the topic `t` that have the tag `a`.
fn each_tail(store: &ReadableStore) -> [Box<dyn Source>; 4] {
    let named = ScanOptions::new().topic("t").filter(Filter::tags("a").unwrap()).name("uplink");
    [
        Box::new(of_queue(store, 0, "a").unwrap()),
        of_all_queues(store, "a"),
        Box::new(of_topic(store, OLDEST, "a").unwrap()),
        Box::new(store.scan_with(&named).unwrap()),
    ]
}

/// Takes the steps of a call until it would wait, or is over.
fn step(tail: &mut dyn Source, call: &mut Call) -> Result<Step> {
    loop {
        match tail.step(call, 1, ReadInto::Views { views: &mut Vec::new(), max: 1 }) {
            Ok(Step::Pause) => {}
            other => return other,
        }
    }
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
    let mut topic = of_topic(&store, OLDEST, "a").unwrap();
    assert_eq!(count(Ok(&mut topic)), Ok(1));
    assert_eq!((queue.offset().get(), topic.offset()), (1, durable(&store)));
    store.flush().unwrap();
    assert!(queue.next().is_none() && topic.next().is_none());
    assert_eq!((queue.offset().get(), topic.offset()), (2, end));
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
    let at_once = patient_options().with(|it| it.read_uncommitted = true);
    let reader = Store::open_reader(directory.path(), &at_once).unwrap();
    assert_eq!(count(of_topic(&store, OLDEST, "*")), Ok(1));
    assert_eq!(count(of_queue(&reader, 0, "*")), Ok(1));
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
        let mut all = of_all_queues(&store, "a");
        for timeout in [50, 0].map(Duration::from_millis) {
            assert!(queue.next_timeout(timeout).unwrap().is_none());
            assert!(topic.next_timeout(timeout).unwrap().is_none());
            assert!(all.read_many(1, timeout).unwrap().is_empty());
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

fn a_tail_asks_for_no_sync_of_messages_that_it_does_not_want() {
    let pool = [("transient_store_pool_enable", "true"), ("transient_store_pool_size", "8")];
    for named in [&[][..], &pool] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path(), named);
        let mut tails = each_tail(&store);
        for _ in 0..3 {
            let before = durable(&store);
            // One read of a queue examines fewer.
            (0..900).for_each(|_| _ = append(&store, "t", "b"));
            append(&store, "other", "a");
            for tail in &mut tails {
                assert!(tail.read_many(1, Duration::ZERO).unwrap().is_empty());
                assert!(tail.read_many(1, Duration::from_millis(1)).unwrap().is_empty());
            }
            assert_eq!(durable(&store), before, "{named:?}");
            for index in 0..tails.len() {
                let end = append(&store, "t", "a");
                let found = tails[index].read_many(9, LONG).unwrap();
                assert_eq!(durable(&store), end, "{named:?}");
                assert_eq!(found[0].end_offset(), end);
                tails.iter_mut().for_each(|tail| drop(tail.read_many(9, Duration::ZERO).unwrap()));
            }
        }
    }
}

fn a_tail_passes_removed_files_that_it_has_examined() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[("consume_queue_enable", "false")]);
    let mut tail = of_topic(&store, OLDEST, "*").unwrap();
    fill(&store, "other");
    assert!(tail.next().is_none());
    remove_all_but_the_last_file(&store);
    append(&store, "t", "a");
    assert_eq!(count(Ok(tail)), Ok(1));
}

fn a_tail_that_begins_after_the_durable_end_asks_for_a_sync() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let end = append(&store, "t", "b");
    assert_eq!((count(of_queue(&store, 1, "a")), durable(&store)), (Ok(0), end));
    let end = append(&store, "other", "a");
    assert_eq!((count(of_topic(&store, end, "a")), durable(&store)), (Ok(0), end));
}

fn a_tail_that_begins_after_the_end_of_its_queue_fails() {
    for is_strict in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let named = [("strict_tail", if is_strict { "true" } else { "false" })];
        let store = open(directory.path(), &named);
        let options = patient_options().with(|it| it.strict_tail = is_strict);
        let reader = Store::open_reader(directory.path(), &options).unwrap();
        for (end, lenient) in [(0, 1), (1, 1), (2, 2)] {
            for readable in [&**store, &*reader] {
                let begin = |from| of_queue(readable, from, "*").map(|tail| tail.offset().get());
                let expected = if is_strict { Err(Status::OffsetOutOfRange) } else { Ok(lenient) };
                assert_eq!(begin(end + 1).map_err(|error| error.status()), expected);
                assert_eq!(begin(end).unwrap(), end);
            }
            append(&store, "t", "a");
        }
    }
}

fn a_named_scan_that_does_not_wait_ends_beside_a_writer() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    (0..3).for_each(|_| _ = append(&store, "t", "a"));
    let mut scan = store.scan_with(&ScanOptions::new().name("export")).unwrap();
    let write = |_: &_| (0..2).for_each(|_| _ = append(&store, "t", "a"));
    let begin = Instant::now();
    for expected in [3, 6] {
        let before = store.leader().stats().syncs;
        let count = scan.by_ref().take(999).inspect(write).count();
        let syncs = store.leader().stats().syncs - before;
        // If the machine has paused, the writer has looked quiet.
        let has_paused = begin.elapsed() >= Duration::from_millis(490) && count < 999;
        assert!((count, syncs) == (expected, 1) || has_paused, "{count} messages, {syncs} syncs");
    }
    // This writer syncs by itself, so the scan never reaches the durable end.
    let end = store.max_offset();
    let flush = |_: &_| store.flush().unwrap();
    assert!(scan.by_ref().take(999).inspect(write).inspect(flush).count() < 999);
    assert!(scan.offset() >= end);
    assert!(scan.next_timeout(LONG).unwrap().is_some());
}

fn a_named_scan_returns_each_message_that_was_flushed_before_its_call() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let mut scan = store.scan_with(&ScanOptions::new().name("export")).unwrap();
    for number in 0..50 {
        let end = append(&store, "t", "a");
        if number > 0 {
            store.flush().unwrap();
        }
        assert_eq!(scan.next().unwrap().unwrap().end_offset(), end);
    }
}

fn a_named_scan_ends_for_good_before_unwanted_messages_that_are_not_durable() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let first = store.append(&Message::new("t", b"m")).unwrap();
    store.flush().unwrap();
    thread::sleep(Duration::from_millis(2));
    let ends = [(); 2].map(|()| append(&store, "other", "a"));
    let named = || ScanOptions::new().topic("t").name("export");
    let by_time = named().until_time(first.store_timestamp_ms);
    for options in [named().until(ends[0]), named().until(ends[1]), by_time] {
        let mut scan = store.scan_with(&options).unwrap();
        scan.next().unwrap().unwrap();
        assert!(matches!(step(&mut scan, &mut Call::new(LONG)), Ok(Step::End)), "{options:?}");
    }
    assert_eq!(durable(&store), first.end_offset());
}

fn a_close_fails_a_read_that_has_messages_left() {
    for is_strict in ["true", "false"] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path(), &[("strict_tail", is_strict)]);
        let reader = Store::open_reader(directory.path(), &patient_options()).unwrap();
        let mut reads = Vec::from(each_tail(&store));
        reads.push(Box::new(store.scan(OLDEST).unwrap()));
        reads.push(Box::new(reader.scan(OLDEST).unwrap()));
        reads.push(Box::new(of_queue(&reader, 0, "a").unwrap()));
        fill(&store, "other");
        append(&store, "t", "a");
        store.flush().unwrap();
        reader.close();
        store.close().unwrap();
        for (index, read) in reads.iter_mut().enumerate() {
            let found = read.read_many(999, Duration::ZERO).map(|all| all.len());
            assert_eq!(found.map_err(|error| error.status()), Err(Status::StoreClosed), "{index}");
        }
    }
}

fn a_close_ends_a_wait_at_the_end_without_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    append(&store, "t", "b");
    append(&store, "other", "a");
    let waiting = each_tail(&store).map(|mut tail| {
        let mut call = Call::new(LONG);
        let Step::Wait(wait) = step(&mut *tail, &mut call).unwrap() else { panic!("no wait") };
        (tail, call, wait)
    });
    store.close().unwrap();
    for (mut tail, mut call, wait) in waiting {
        wait.block().unwrap();
        assert!(matches!(step(&mut *tail, &mut call), Ok(Step::End)), "{tail:?}");
    }
}

fn a_tail_of_all_queues_keeps_the_order_of_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let mut placed = Vec::new();
    for number in 0..600 {
        let queue_id = if number % 50 == 0 { 0 } else { 1 + number % 3 };
        let message = Message::new("t", b"m").queue_id(queue_id);
        placed.push(store.append(&message).unwrap().physical_offset);
        if number == 120 {
            store.flush().unwrap();
        }
    }
    let mut tail = of_all_queues(&store, "*");
    let mut found = tail.read_many(1, Duration::ZERO).unwrap();
    // The first read has left out what was not durable.
    store.flush().unwrap();
    found.extend(tail.read_many(999, Duration::ZERO).unwrap());
    assert_eq!(found.iter().map(MessageView::physical_offset).collect::<Vec<_>>(), placed);
    let Step::Wait(wait) = step(&mut *tail, &mut Call::new(LONG)).unwrap() else {
        panic!("no wait")
    };
    store.leader().append(&Message::new("t", b"new").queue_id(7)).unwrap();
    wait.block().unwrap();
    assert_eq!(tail.read_many(9, Duration::ZERO).unwrap()[0].queue_id(), 7);
}

fn a_tail_returns_many_messages_and_waits_only_for_the_first() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    (0..250).for_each(|_| _ = append(&store, "t", "a"));
    let mut queue = of_queue(&store, 0, "*").unwrap();
    let mut topic = of_topic(&store, OLDEST, "*").unwrap();
    for (timeout, expected) in [(LONG, 200), (LONG, 50), (Duration::ZERO, 0)] {
        assert_eq!(queue.next_many(200, timeout).unwrap().len(), expected);
        assert_eq!(topic.next_many(200, timeout).unwrap().len(), expected);
    }
}

#[test]
fn the_tail_of_a_reader_waits_until_a_writer_has_built_its_lost_queue() {
    for loses_all in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let options = patient_options().with(|it| it.consume_queue_file_size_bytes = 40);
        let store = Store::open(path, &options).unwrap();
        (0..5).for_each(|_| _ = append(&store, "t", "a"));
        store.close().unwrap();
        if loses_all {
            std::fs::remove_dir_all(path.join("consumequeue")).unwrap();
        } else {
            std::fs::remove_file(path.join(format!("consumequeue/t/0/{:020}", 0))).unwrap();
        }
        let reader = Store::open_reader(path, &options).unwrap();
        assert_eq!(of_queue(&reader, 5, "*").unwrap().offset().get(), 5);
        let tails = [Box::new(of_queue(&reader, 0, "*").unwrap()), of_all_queues(&reader, "*")];
        let waiting = tails.map(|mut tail: Box<dyn Source>| {
            for timeout in [0, 5].map(Duration::from_millis) {
                assert_eq!(tail.read_many(1, timeout).unwrap_err().status(), Status::Corruption);
            }
            let step = step(&mut *tail, &mut Call::new(LONG));
            let Ok(Step::Wait(mut wait)) = step else { panic!("{step:?}") };
            assert!(!wait.block_for(Duration::from_millis(5)).unwrap());
            (tail, wait)
        });
        Store::open(path, &options).unwrap().close().unwrap();
        for (mut tail, wait) in waiting {
            wait.block().unwrap();
            assert_eq!(tail.read_many(1, LONG).unwrap()[0].queue_offset().get(), 0);
        }
    }
}

#[test]
fn a_tail_can_begin_after_a_message_that_its_queue_does_not_show() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let mut options = patient_options().with(|it| it.segment_size_bytes = 64 << 10);
    options.transient_store_pool_enable = true;
    let store = Store::open(path, &options).unwrap();
    store.append(&Message::new("t", b"in a buffer").queue_id(3)).unwrap();
    let of_topic = store.tail_of_topic("t", QueueOffset::new(1), &Filter::all()).unwrap();
    assert_eq!(of_topic.queue_id().unwrap(), 3);
    fill(&store, "other");
    store.flush().unwrap();
    store.remove_before(store.max_offset()).unwrap();
    store.close().unwrap();
    std::fs::remove_dir_all(path.join("consumequeue")).unwrap();
    let reader = Store::open_reader(path, &patient_options()).unwrap();
    let begin = |from| reader.tail("t", 3, QueueOffset::new(from), Filter::all()).is_ok();
    assert_eq!([begin(1), begin(2)], [true, false]);
}

fn the_tail_of_a_reader_asks_for_the_sync_of_wanted_messages() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let reader = Store::open_reader(directory.path(), &patient_options()).unwrap();
    for (index, mut tail) in each_tail(&reader).into_iter().enumerate() {
        assert_eq!(tail.read_many(9, Duration::ZERO).unwrap().len(), index);
        let before = durable(&store);
        append(&store, "other", "a");
        append(&store, "t", "b");
        assert!(matches!(step(&mut *tail, &mut Call::new(Duration::ZERO)), Ok(Step::TimedOut)));
        assert_eq!(durable(&store), before);
        let end = append(&store, "t", "a");
        assert_eq!(tail.read_many(9, LONG).unwrap().len(), 1);
        assert_eq!(durable(&store), end);
    }
}

/// The writer has turned the queues off, so the reader finds the messages only in the log.
#[test]
fn the_tail_of_a_reader_returns_only_durable_messages_that_their_queue_lacks() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options().with(|it| it.flush_interval_ms = 3_600_000);
    append(&Store::open(directory.path(), &options).unwrap(), "t", "a");
    options.consume_queue_enable = false;
    let store = Store::open(directory.path(), &options).unwrap();
    let reader = Store::open_reader(directory.path(), &patient_options()).unwrap();
    let mut tail = of_queue(&reader, 0, "a").unwrap();
    append(&store, "t", "a");
    store.flush().unwrap();
    append(&store, "t", "b");
    assert_eq!((tail.by_ref().count(), tail.offset().get()), (2, 2));
    assert!(store.durable_offset() < store.max_offset());
    let end = append(&store, "t", "a");
    assert_eq!(tail.next_timeout(LONG).unwrap().unwrap().end_offset(), end);
    assert_eq!(store.durable_offset(), end);
}

fn a_bookmark_of_a_tail_outlasts_the_removal_of_other_messages() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let at_beginning = of_topic(&store, OLDEST, "*").unwrap().bookmark().unwrap();
    append(&store, "t", "a");
    let mut tail = of_topic(&store, OLDEST, "*").unwrap();
    assert_eq!(tail.by_ref().count(), 1);
    let after_first = tail.bookmark().unwrap();
    fill(&store, "other");
    append(&store, "t", "a");
    remove_all_but_the_last_file(&store);
    let resumed = |bookmark| count(store.follow_from("t", bookmark, Filter::all()));
    assert_eq!(resumed(after_first), Ok(1));
    assert_eq!(resumed(at_beginning), Err(Status::OffsetOutOfRange));
}

fn a_named_scan_reports_no_early_end_beside_a_quiet_writer() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let mut scan = store.scan_with(&ScanOptions::new().name("uplink")).unwrap();
    append(&store, "t", "a");
    assert!(scan.next().is_some());
    append(&store, "t", "a");
    // This makes the message old, so a longer pause changes nothing.
    thread::sleep(Duration::from_millis(600));
    assert_eq!(scan.count(), 1);
}

fn a_bookmark_after_the_durable_end_asks_for_a_sync() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path(), &[]);
    let end = append(&store, "other", "a");
    assert_eq!(of_topic(&store, end, "*").unwrap().bookmark().unwrap().offset(), end);
    wait_until(|| durable(&store) == end);
}
