//! The loop of a listener, which all languages share: stops, timeouts, and its state.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use cairnlog::bindings::{ListenerLoop, OverdueCall};
use cairnlog::{
    ConsumeStatus, ConsumerOptions, Delivery, Message, PROPERTY_ERROR, PushOptions, StartFrom,
    Store,
};
use parking_lot::RwLock;

use crate::common::{LONG, patient_options, wait_until};
use crate::roles::TestStore;

in_each_role!(
    an_exception_is_a_stop_only_while_the_listener_stops,
    the_retry_of_a_hanging_job_overlaps_its_call,
    the_retry_of_a_hanging_job_does_not_take_the_last_thread,
    an_extended_call_is_not_overdue,
    a_job_that_was_given_back_takes_no_second_thread,
    only_the_timeouts_of_unfinished_jobs_count,
    a_stop_does_not_wait_and_the_last_call_leaves_the_group,
    a_close_with_a_limit_leaves_a_hanging_call_behind,
);

const SHORT: Duration = Duration::from_millis(20);

fn open(directory: &tempfile::TempDir) -> TestStore {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    let store = TestStore::open(directory.path(), &options).unwrap();
    store.append(&Message::new("t", b"first")).unwrap();
    store
}

fn options(timeout_ms: u64) -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic("t");
    options.start_from = StartFrom::First;
    options.consume_timeout_ms = timeout_ms;
    options.retry_delays = vec![Duration::ZERO];
    options
}

fn two_threads(store: &Store, options: ConsumerOptions) -> ListenerLoop {
    store.listener_loop("g", options, PushOptions { threads: 2, max_batch: 1 }).unwrap()
}

fn an_exception_is_a_stop_only_while_the_listener_stops() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let calls = two_threads(&store, options(0));
    let causes = ["Wrapper".to_owned(), "Cancelled: too slow".to_owned()];
    assert!(calls.next(0).unwrap().is_some());
    calls.finish(0, calls.status_after(0, (&causes, ""), true)).unwrap();
    let retry = calls.next(0).unwrap().unwrap();
    assert_eq!(retry[0].reconsume_times(), 1);
    let error = retry[0].message().property(PROPERTY_ERROR).unwrap();
    assert_eq!(error, "Wrapper; caused by Cancelled: too slow");

    calls.stop();
    assert_eq!(calls.status_after(0, (&causes, ""), false), ConsumeStatus::RetryLater);
    calls.finish(0, calls.status_after(0, (&causes, ""), true)).unwrap();
    assert!(calls.next(0).unwrap().is_none() && calls.next(1).unwrap().is_none());
    let again = store.consumer("g", options(0)).unwrap().poll(1, LONG).unwrap();
    assert_eq!(again[0].reconsume_times(), 1);
}

fn the_retry_of_a_hanging_job_overlaps_its_call() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let mut options = options(100);
    options.max_reconsume_times = 10_000;
    let calls =
        store.listener_loop("g", options, PushOptions { threads: 3, max_batch: 1 }).unwrap();
    let hanging = calls.next(0).unwrap().unwrap();
    assert_eq!(calls.next_overdue(), Some(OverdueCall { thread: 0, call: 0 }));
    assert_eq!(calls.next(1).unwrap().unwrap()[0].id(), hanging[0].id());
    assert_eq!(calls.state().busy_threads, 2);
}

fn the_retry_of_a_hanging_job_does_not_take_the_last_thread() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let mut options = options(100);
    options.max_reconsume_times = 10_000;
    let calls = two_threads(&store, options);
    let hanging = calls.next(0).unwrap().unwrap();
    assert_eq!(calls.next_overdue(), Some(OverdueCall { thread: 0, call: 0 }));
    std::thread::scope(|scope| {
        let second = scope.spawn(|| calls.next(1).unwrap().unwrap());
        // The first retry has come, and has timed out without a thread.
        wait_until(|| store.queue_range("%RETRY%g", 0).unwrap().is_some_and(|it| it.end.get() > 1));
        let state = calls.state();
        assert_eq!((state.threads, state.busy_threads, second.is_finished()), (2, 1, false));
        assert!(state.oldest_call >= Duration::from_millis(100));
        calls.finish(0, ConsumeStatus::Success).unwrap();
        assert_eq!(second.join().unwrap()[0].id(), hanging[0].id());
    });
}

fn an_extended_call_is_not_overdue() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let calls = two_threads(&store, options(1000));
    // On a slow machine, an attempt can time out before it is extended.
    while !calls.next(0).unwrap().unwrap()[0].extend(LONG) {
        calls.finish(0, ConsumeStatus::Success).unwrap();
    }
    store.append(&Message::new("t", b"second")).unwrap();
    assert!(calls.next(1).unwrap().is_some());
    assert_eq!(calls.next_overdue(), Some(OverdueCall { thread: 1, call: 0 }));
}

fn a_job_that_was_given_back_takes_no_second_thread() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    let calls = two_threads(&store, options(0));
    assert!(calls.next(0).unwrap().unwrap()[0].give_back());
    store.append(&Message::new("t", b"second")).unwrap();
    assert_eq!(calls.next(1).unwrap().unwrap()[0].message().body(), b"second");
    calls.finish(0, ConsumeStatus::Success).unwrap();
    assert_eq!(calls.next(0).unwrap().unwrap()[0].message().body(), b"first");
}

fn only_the_timeouts_of_unfinished_jobs_count() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    store.append(&Message::new("t", b"second")).unwrap();
    let calls = two_threads(&store, options(3_600_000));
    let [done, short] = [0, 1].map(|thread| calls.next(thread).unwrap().unwrap());
    assert!(done[0].extend(LONG) && calls.consumer().acknowledge(&done[0]));
    std::thread::scope(|scope| {
        let overdue = scope.spawn(|| calls.next_overdue());
        assert!(short[0].extend(SHORT));
        assert_eq!(overdue.join().unwrap(), Some(OverdueCall { thread: 1, call: 0 }));
    });
}

/// A listener that says when it is called, and then waits for the gate.
fn waiting_for(gate: &Arc<RwLock<()>>) -> (Arc<dyn cairnlog::MessageListener>, mpsc::Receiver<()>) {
    let gate = Arc::clone(gate);
    let (called, calls) = mpsc::channel();
    let listener = move |_: &[Delivery]| {
        called.send(()).unwrap();
        drop(gate.try_read_for(LONG));
        ConsumeStatus::Success
    };
    (Arc::new(listener), calls)
}

fn a_stop_does_not_wait_and_the_last_call_leaves_the_group() {
    let directory = tempfile::tempdir().unwrap();
    let gate = Arc::new(RwLock::new(()));
    let store = open(&directory);
    let closed = gate.write();
    let (listener, calls) = waiting_for(&gate);
    let push = store.push_consumer("g", options(0), PushOptions::default(), listener).unwrap();
    calls.recv_timeout(LONG).unwrap();
    assert!(!push.state().stopped);
    push.stop();
    wait_until(|| push.state().threads == 1);
    assert!(push.state().stopped && push.state().busy_threads == 1);
    store.append(&Message::new("t", b"second")).unwrap();
    drop(closed);
    wait_until(|| push.state().threads == 0);
    let rest = store.consumer("g", options(0)).unwrap().poll(32, LONG).unwrap();
    assert_eq!(rest[0].message().body(), b"second");
    assert!(push.close_within(SHORT));
}

fn a_close_with_a_limit_leaves_a_hanging_call_behind() {
    let directory = tempfile::tempdir().unwrap();
    let gate = Arc::new(RwLock::new(()));
    let store = open(&directory);
    let closed = gate.write();
    let (listener, calls) = waiting_for(&gate);
    let push = store.push_consumer("g", options(0), PushOptions::default(), listener).unwrap();
    calls.recv_timeout(LONG).unwrap();
    assert!(!push.close_within(SHORT));
    drop(push);
    assert_eq!(calls.try_recv(), Err(mpsc::TryRecvError::Empty), "the listener is still running");
    let again = store.consumer("g", options(0)).unwrap().poll(1, LONG).unwrap();
    assert_eq!((again[0].message().body(), again[0].reconsume_times()), (&b"first"[..], 0));
    drop(closed);
    assert_eq!(calls.recv_timeout(LONG), Err(mpsc::RecvTimeoutError::Disconnected));
}
