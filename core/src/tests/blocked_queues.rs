//! If a message is in the log but cannot be written to its queue, readers get an error.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::{Duration, Instant};

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::scene::{Scene, eventually};
use crate::{
    ConsumerOptions, Error, Filter, FlushMode, Message, PhysicalOffset, QueueOffset, ReadOutcome,
    ReadRequest, Result, StartFrom, Status, Store,
};

fn append(store: &Store, topic: &str) -> PhysicalOffset {
    store.append(&Message::new(topic, b"body")).unwrap().end_offset()
}

/// One message of `orders` is in its queue. The queue files of `payments` cannot be written.
fn scene_with_one() -> (Scene, Store) {
    let mut scene = Scene::new(FlushMode::Async);
    // So an opening after a kill writes all queues again.
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    assert!(store.wait_dispatched(append(&store, "orders"), PATIENCE).unwrap());
    refuse_payments(&scene);
    (scene, store)
}

fn refuse_payments(scene: &Scene) {
    scene.disk.fail(Call::WriteAt, "consumequeue/payments", Hits::From(1), libc::ENOSPC);
}

fn block(store: &Store) {
    append(store, "payments");
    eventually("a queue is blocked", || store.dispatch_error().is_some());
}

fn read(store: &Store, topic: &str, offset: i64) -> Result<ReadOutcome> {
    store.read(&ReadRequest::new(topic, 0, offset)).map(|batch| batch.outcome())
}

#[track_caller]
fn assert_blocked(error: &Error) {
    assert_eq!(error.status(), Status::DispatchBlocked);
    assert!(error.to_string().contains("consumequeue/payments"), "{error}");
}

#[test]
fn a_key_is_found_while_it_cannot_come_to_the_index() {
    let (_scene, store) = scene_with_one();
    let order = Message::new("orders", b"20 pears").keys(&["ada"]);
    let indexed = store.append(&order).unwrap();
    assert!(store.wait_dispatched(indexed.end_offset(), PATIENCE).unwrap());
    block(&store);
    let waiting = store.append(&order).unwrap();
    let newest = |count| -> Vec<_> {
        let found = store.query_key("orders", "ada", 0, i64::MAX, count).unwrap();
        found.iter().map(|message| message.physical_offset()).collect()
    };
    assert_eq!(newest(9), [indexed.physical_offset, waiting.physical_offset]);
    assert_eq!(newest(1), [waiting.physical_offset]);
}

#[test]
fn a_read_fails_while_the_message_cannot_come_to_its_queue() {
    let (scene, store) = scene_with_one();
    block(&store);
    assert_eq!(read(&store, "orders", 0).unwrap(), ReadOutcome::Found);
    // The queue has no second message, and the log has no message of other topics.
    assert_eq!(read(&store, "orders", 1).unwrap(), ReadOutcome::OffsetOverflowOne);
    assert_eq!(read(&store, "others", 0).unwrap(), ReadOutcome::NoMatchedLogicQueue);
    append(&store, "orders");
    for (topic, offset) in [("orders", 1), ("payments", 0), ("payments", -1)] {
        assert_blocked(&read(&store, topic, offset).unwrap_err());
        let at = QueueOffset::from_i64(offset).unwrap_or_default();
        assert_blocked(&store.wait_message(topic, 0, at, PATIENCE).unwrap_err());
        let mut tail = store.tail(topic, 0, at, Filter::all()).unwrap();
        assert_blocked(&tail.next_timeout(PATIENCE).unwrap_err());
        assert_blocked(&tail.next().unwrap().unwrap_err());
    }
    scene.disk.clear_faults();
    assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
    assert_eq!(read(&store, "orders", 1).unwrap(), ReadOutcome::Found);
    assert_eq!(read(&store, "payments", 0).unwrap(), ReadOutcome::Found);
    store.close().unwrap();
}

/// A waiting tail gets the error as soon as the dispatcher is blocked.
#[test]
fn a_tail_that_waits_is_told() {
    let (scene, store) = scene_with_one();
    let mut tail = store.tail("orders", 0, QueueOffset::new(1), Filter::all()).unwrap();
    thread::scope(|scope| {
        let waiting = scope.spawn(move || tail.next_timeout(PATIENCE));
        eventually("a reader waits", || store.reader_dispatches());
        block(&store);
        append(&store, "orders");
        assert_blocked(&waiting.join().unwrap().unwrap_err());
    });
    scene.disk.clear_faults();
    store.close().unwrap();
}

#[derive(Default)]
struct Woken(AtomicUsize);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }
}

#[test]
fn a_task_that_waits_is_told() {
    let (scene, store) = scene_with_one();
    let mut tail = store.tail_async("orders", 0, QueueOffset::new(1), Filter::all()).unwrap();
    let woken = Arc::new(Woken::default());
    let waker = Waker::from(Arc::clone(&woken));
    let mut context = Context::from_waker(&waker);
    assert!(Box::pin(tail.next()).as_mut().poll(&mut context).is_pending());
    block(&store);
    append(&store, "orders");
    let started = Instant::now();
    let error = loop {
        let seen = woken.0.load(Ordering::Acquire);
        if let std::task::Poll::Ready(next) = Box::pin(tail.next()).as_mut().poll(&mut context) {
            break next.unwrap().unwrap_err();
        }
        eventually("the task is woken", || woken.0.load(Ordering::Acquire) > seen);
        assert!(started.elapsed() < PATIENCE, "it was woken for nothing");
    };
    assert_blocked(&error);
    scene.disk.clear_faults();
    store.close().unwrap();
}

/// The end of a queue includes messages that are in the log but not yet in the queue.
#[test]
fn a_tail_can_begin_behind_what_is_not_in_its_queue() {
    let (scene, store) = scene_with_one();
    block(&store);
    append(&store, "orders");
    let tail = |topic, offset| store.tail(topic, 0, QueueOffset::new(offset), Filter::all());
    for (topic, end) in [("orders", 2), ("payments", 1)] {
        let mut at_end = tail(topic, end).unwrap();
        assert!(at_end.next().is_none(), "{topic}");
        assert_eq!(tail(topic, end + 1).unwrap_err().status(), Status::OffsetOutOfRange, "{topic}");
    }
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    let tail = |offset| reader.tail("orders", 0, QueueOffset::new(offset), Filter::all());
    // The reader finds the second message in the log.
    assert!(tail(2).unwrap().next().is_none());
    assert_eq!(tail(3).unwrap_err().status(), Status::OffsetOutOfRange);
    scene.disk.clear_faults();
    store.close().unwrap();
}

#[test]
fn acknowledgements_survive_an_opening_that_cannot_write_their_queue() {
    let join = |store: &Store| {
        let mut options = ConsumerOptions::of_topic("orders");
        options.start_from = StartFrom::First;
        store.consumer("shop", options).unwrap()
    };
    let (scene, store) = scene_with_one();
    for _ in 0..3 {
        assert!(store.wait_dispatched(append(&store, "orders"), PATIENCE).unwrap());
    }
    let consumer = join(&store);
    let deliveries = consumer.poll(4, PATIENCE).unwrap();
    assert!(consumer.acknowledge(&deliveries[0]) && consumer.acknowledge(&deliveries[2]));
    block(&store);

    let killed = scene.copy();
    refuse_payments(&killed);
    let next = killed.open().unwrap();
    assert_blocked(&read(&next, "orders", 0).unwrap_err());
    let worker = join(&next);
    assert_blocked(&worker.poll(4, PATIENCE).unwrap_err());
    killed.disk.clear_faults();
    assert!(next.wait_dispatched(next.max_offset(), PATIENCE).unwrap());
    let mut left = Vec::new();
    eventually("the last message is delivered", || {
        // A consumer pauses a queue after an error.
        killed.clock.advance_monotonic(1000);
        let found = worker.poll(4, Duration::ZERO).unwrap();
        left.extend(found.iter().map(|delivery| delivery.message().queue_offset().get()));
        left.contains(&3)
    });
    assert_eq!(left, [1, 3]);
    scene.disk.clear_faults();
}
