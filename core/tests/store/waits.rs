//! Async tasks wait for a store without a runtime.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::Instant;

use cairnlog::{
    Consumer, ConsumerOptions, ConsumerWait, Delivery, FlushMode, Message, PhysicalOffset, Polled,
    QueueOffset, Result, StartFrom, Status, Store, StoreOptions, StoreReader, WaitFuture,
};

use crate::common::{LONG, patient_options};
use crate::roles::{TestRole, TestStore};

in_each_role!(
    a_message_ends_the_waits_for_it,
    a_sync_ends_the_waits_for_it,
    closing_ends_all_waits,
    a_reader_looks_for_many_tasks,
    consumers_wait_as_tasks,
);

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs a future to its end. Polls it again only after its task was woken.
pub(crate) fn output<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let end = Instant::now() + LONG;
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        std::thread::park_timeout(end - Instant::now());
        assert!(Instant::now() < end, "a wakeup was lost");
    }
}

fn is_ready(future: &mut (impl Future + Unpin)) -> bool {
    pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_ready()
}

fn open(directory: &tempfile::TempDir) -> TestStore {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    TestStore::open(directory.path(), &options).unwrap()
}

fn open_reader(directory: &tempfile::TempDir) -> StoreReader {
    Store::open_reader(directory.path(), &StoreOptions::default()).unwrap()
}

/// Returns every kind of wait that ends with the next message.
fn next(store: &Store, reader: &StoreReader) -> Vec<WaitFuture> {
    let index = store.next_queue_offset("t", 0);
    let end = store.max_offset();
    let behind = PhysicalOffset::new(end.get() + 1);
    let waits: Vec<Result<WaitFuture>> = vec![
        store.wait_message_async("t", 0, index),
        store.wait_readable_async(end),
        store.wait_dispatched_async(behind),
        reader.wait_message_async("t", 0, index),
        reader.wait_readable_async(end),
    ];
    waits.into_iter().map(Result::unwrap).collect()
}

fn a_message_ends_the_waits_for_it() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let reader = open_reader(&directory);
    for _ in 0..50 {
        let mut waits = next(&store, &reader);
        assert!(waits.iter_mut().all(|wait| !is_ready(wait)));
        let placed = store.append(&Message::new("t", b"x")).unwrap();
        assert!(waits.into_iter().all(output));
        // A wait for data that is already there ends at once.
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
        assert!(is_ready(&mut store.wait_dispatched_async(placed.end_offset()).unwrap()));
        let there = placed.queue_offset;
        assert!(is_ready(&mut store.wait_message_async("t", 0, there).unwrap()));
        assert!(is_ready(&mut reader.wait_message_async("t", 0, there).unwrap()));
    }
}

fn a_sync_ends_the_waits_for_it() {
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let directory = tempfile::tempdir().unwrap();
        let mut options = patient_options();
        options.segment_size_bytes = 1 << 20;
        options.flush_mode = mode;
        let store = TestStore::open(directory.path(), &options).unwrap();
        for _ in 0..20 {
            let (placed, pending) = store.begin_append(&Message::new("t", b"x")).unwrap();
            let waits = [0; 10].map(|_| store.wait_durable_async(placed.end_offset()).unwrap());
            let flush = store.begin_flush().unwrap();
            for wait in waits.into_iter().chain([flush]) {
                output(wait).unwrap();
            }
            assert!(store.durable_offset() >= placed.end_offset());
            output(pending).unwrap();
        }
        let behind = PhysicalOffset::new(store.max_offset().get() + 1);
        let refused = store.wait_durable_async(behind).unwrap_err();
        assert_eq!(refused.status(), Status::OffsetOutOfRange);
    }
}

fn closing_ends_all_waits() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let reader = open_reader(&directory);
    let waits = next(&store, &reader);
    std::thread::scope(|scope| {
        let waiting: Vec<_> =
            waits.into_iter().map(|wait| scope.spawn(move || output(wait))).collect();
        reader.close();
        store.close().unwrap();
        assert!(waiting.into_iter().all(|thread| !thread.join().unwrap()));
    });
    let zero = QueueOffset::new(0);
    let closed = Status::StoreClosed;
    assert_eq!(store.wait_message_async("t", 0, zero).unwrap_err().status(), closed);
    assert_eq!(reader.wait_message_async("t", 0, zero).unwrap_err().status(), closed);
}

/// A message wakes only the tasks that wait for its queue.
fn a_reader_looks_for_many_tasks() {
    const QUEUES: i32 = 300;
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let reader = open_reader(&directory);
    let wait = |queue_id| reader.wait_message_async("t", queue_id, QueueOffset::new(0)).unwrap();
    let mut waits: Vec<_> = (0..QUEUES).map(wait).collect();
    assert!(waits.iter_mut().all(|wait| !is_ready(wait)));
    for queue_id in (0..QUEUES).step_by(3) {
        store.append(&Message::new("t", b"x").queue_id(queue_id)).unwrap();
    }
    for (queue_id, mut wait) in (0..QUEUES).zip(waits) {
        if queue_id % 3 == 0 {
            assert!(output(wait));
        } else {
            assert!(!is_ready(&mut wait));
        }
    }
}

fn consumer(store: &Store, group: &str, topic: &str) -> Consumer {
    let mut options = ConsumerOptions::of_topic(topic);
    options.start_from = StartFrom::First;
    options.max_in_hand = 1;
    store.consumer(group, options).unwrap()
}

fn idle(consumer: &Consumer) -> ConsumerWait {
    match consumer.poll_async(32).unwrap() {
        Polled::Nothing(wait) => wait,
        Polled::Messages(found) => unreachable!("{found:?}"),
    }
}

/// Returns the next message of a consumer, without blocking in a poll.
fn delivery(consumer: &Consumer) -> Delivery {
    loop {
        match consumer.poll_async(32).unwrap() {
            Polled::Nothing(wait) => output(wait),
            Polled::Messages(mut found) => return found.pop().unwrap(),
        }
    }
}

/// A consumer's task is woken by a new queue of its topic, by a message, by an acknowledgement that
/// makes room, and by a member that leaves. Other tasks are not woken.
fn consumers_wait_as_tasks() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let mine = consumer(&store, "g", "t");
    let other = consumer(&store, "h", "u");
    let mut others = idle(&other);
    assert!(!is_ready(&mut others));
    for queue_id in [0, 0, 1] {
        let wait = idle(&mine);
        store.append(&Message::new("t", b"x").queue_id(queue_id)).unwrap();
        output(wait);
        let found = delivery(&mine);
        store.append(&Message::new("t", b"y").queue_id(queue_id)).unwrap();
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
        // The consumer may have only one unacknowledged message, and it has one.
        let wait = idle(&mine);
        assert!(mine.acknowledge(&found));
        output(wait);
        assert!(mine.acknowledge(&delivery(&mine)));
    }
    store.append(&Message::new("t", b"z")).unwrap();
    let _held = delivery(&mine);
    let next = consumer(&store, "g", "t");
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| delivery(&next));
        mine.close();
        assert_eq!(waiting.join().unwrap().message().body(), b"z");
    });
    assert_eq!(mine.poll_async(1).unwrap_err().status(), Status::StoreClosed);
    // In a shared store, each append ends the wait.
    if TestRole::current() != TestRole::Exclusive {
        others = idle(&other);
    }
    assert!(!is_ready(&mut others));
    store.close().unwrap();
    output(others);
}
