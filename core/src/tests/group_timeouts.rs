//! The timeouts, backoffs and rate limits of consumer groups, on a clock that the test advances.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Barrier, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use super::scene::{OpenShared, Scene, eventually, wait_for_queues};
use super::{PATIENCE, warnings_of};
use crate::files::lock::mark_consumer;
use crate::sys::sync::RwLock;
use crate::{
    ConsumeOrder, ConsumeStatus, Consumer, ConsumerOptions, DelayQuery, Delivery, FlushMode,
    GroupProgress, Message, Polled, PushOptions, StartFrom, Store,
};

const HOUR_MS: u64 = 3_600_000;

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

/// The clock of a scene, and the store that delivers its delayed messages.
struct Time<'a> {
    scene: &'a Scene,
    leader: &'a Store,
}

impl Time<'_> {
    /// Advances all clocks, and delivers the delayed messages that are due.
    fn pass(&self, time_ms: u64) {
        wait_for_queues(self.leader);
        self.scene.clock.advance_wall_and_steady(time_ms.cast_signed());
        self.scene.clock.advance_monotonic(time_ms);
        self.leader.deliver_due();
        wait_for_queues(self.leader);
    }

    /// Checks that the next message comes after exactly this time, to a poll that waits for it.
    #[track_caller]
    fn next_after(&self, time_ms: u64, consumer: &Consumer) -> Delivery {
        self.pass(time_ms - 1);
        assert!(consumer.poll(1, Duration::ZERO).unwrap().is_empty(), "before {time_ms} ms");
        thread::scope(|scope| {
            let waiting = scope.spawn(|| next(consumer));
            // The poll usually waits by then. If it begins later, it gets the message at once.
            thread::sleep(ms(5));
            self.pass(1);
            waiting.join().unwrap()
        })
    }
}

/// Calls a test with a store that writes, and with a client of a shared store.
fn in_both(test: impl Fn(&Store, &Time<'_>)) {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    test(&store, &Time { scene: &scene, leader: &store });
    store.close().unwrap();

    let scene = Scene::new(FlushMode::Async);
    let [leader, client] = [(); 2].map(|()| scene.open_shared());
    test(&client, &Time { scene: &scene, leader: &leader });
    client.close().unwrap();
    leader.close().unwrap();
}

fn fill(store: &Store, count: usize) {
    for number in 0..count {
        let body = number.to_string();
        store.append(&Message::new("t", body.as_bytes()).queue_id(number as i32 % 2)).unwrap();
    }
    wait_for_queues(store);
}

fn first(topic: &str) -> ConsumerOptions {
    ConsumerOptions { start_from: StartFrom::First, ..ConsumerOptions::of_topic(topic) }
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, PATIENCE).unwrap().pop().expect("a message comes")
}

fn body(delivery: &Delivery) -> String {
    delivery.message().text().unwrap().into_owned()
}

fn lag(store: &Store) -> u64 {
    store.group_progress("g").unwrap().iter().map(GroupProgress::lag).sum()
}

fn scheduled(store: &Store) -> u64 {
    store.delays(&DelayQuery::default()).unwrap().count
}

#[test]
fn a_failed_message_waits_as_long_as_the_program_says() {
    in_both(|store, time| {
        let order = Message::new("t", b"20 pears").tag("fruit").keys(&["7"]);
        store.append(&order.properties(&[("customer", "Ada")])).unwrap();
        let mut options = first("t");
        options.retry_delays = vec![ms(100), ms(700)];
        options.max_reconsume_times = 3;
        let consumer = store.consumer("g", options).unwrap();
        let mut delivery = next(&consumer);
        let id = delivery.id();
        for (failed_attempts, delay) in [(1, 100), (2, 700), (3, 700)] {
            assert!(consumer.retry_later(&delivery).unwrap());
            assert_eq!(lag(store), 1, "it waits for its retry");
            assert_eq!(scheduled(store), 1);
            delivery = time.next_after(delay, &consumer);
            assert_eq!(
                (delivery.reconsume_times(), delivery.topic()),
                (failed_attempts, "t".to_owned())
            );
            assert_eq!(delivery.id(), id);
            let message = delivery.message();
            assert_eq!((message.topic(), message.body()), ("%RETRY%g".into(), &b"20 pears"[..]));
            assert_eq!(message.tag().as_deref(), Some("fruit"));
            assert_eq!(message.property("customer").as_deref(), Some("Ada"));
        }
        assert!(consumer.retry_later(&delivery).unwrap());
        assert_eq!(scheduled(store), 0, "it is a dead letter");
        assert_eq!(lag(store), 0);
        assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
        assert_eq!(next(&consumer).reconsume_times(), 0);
    });
}

#[test]
fn an_orderly_queue_pauses_as_long_as_the_program_says() {
    in_both(|store, time| {
        fill(store, 1);
        let mut options = first("t");
        options.order = ConsumeOrder::Orderly;
        options.retry_delays = vec![ms(50), ms(400)];
        options.suspend_queue_ms = HOUR_MS;
        let consumer = store.consumer("g", options).unwrap();
        for delay in [50, 400, 400] {
            assert!(consumer.retry_later(&next(&consumer)).unwrap());
            assert!(consumer.give_back(&time.next_after(delay, &consumer)));
        }
    });
}

#[test]
fn a_visibility_timeout_is_extended() {
    in_both(|store, time| {
        fill(store, 4);
        let options = ConsumerOptions { consume_timeout_ms: HOUR_MS, ..first("t") };
        let consumer = store.consumer("g", options).unwrap();
        let mut got: Vec<_> = (0..4).map(|_| next(&consumer)).collect();
        got.sort_by_key(body);
        assert!(got[0].extend(ms(9 * HOUR_MS)));
        assert!(got[1].extend(ms(3 * HOUR_MS)));
        // Less time is possible, too.
        assert!(got[2].extend(ms(10)));
        for (expected, after_ms) in [("2", 10), ("3", HOUR_MS - 10), ("1", 2 * HOUR_MS)] {
            let delivery = time.next_after(after_ms, &consumer);
            assert_eq!(body(&delivery), expected);
            assert!(consumer.acknowledge(&delivery));
            assert!(!delivery.extend(ms(HOUR_MS)), "it is done");
        }
        assert!(consumer.acknowledge(&got[0]), "it is still in hand");
        drop(consumer);
        assert!(!got[0].extend(ms(HOUR_MS)), "the consumer has gone");
    });
}

/// A task sleeps in real time, whatever the clock of the store shows.
#[test]
fn a_task_learns_the_real_time_of_the_next_timeout() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 1);
    let options = ConsumerOptions { consume_timeout_ms: 3 * HOUR_MS, ..first("t") };
    let consumer = store.consumer("g", options).unwrap();
    let _held = next(&consumer);
    scene.clock.advance_monotonic(2 * HOUR_MS);
    let before = Instant::now();
    let Polled::Nothing(wait) = consumer.poll_async(1).unwrap() else { panic!("too early") };
    assert!((before..=Instant::now()).contains(&(wait.due().unwrap() - ms(HOUR_MS))));
}

#[test]
fn a_listener_gets_more_time() {
    in_both(|store, time| {
        fill(store, 2);
        let mut options = first("t");
        options.consume_timeout_ms = HOUR_MS;
        options.retry_delays = vec![ms(1)];
        let gate = Arc::new(RwLock::new(()));
        let (called, calls) = mpsc::channel();
        let passed = Arc::clone(&gate);
        let work = move |deliveries: &[Delivery]| {
            let call = (body(&deliveries[0]), deliveries[0].reconsume_times());
            let time_ms = if call == ("0".to_owned(), 0) { 1 } else { 9 * HOUR_MS };
            assert!(deliveries[0].extend(ms(time_ms)));
            called.send(call).unwrap();
            drop(passed.read());
            ConsumeStatus::Success
        };
        // The gate is declared last, so that it opens first if the test fails.
        let push;
        let closed = gate.write();
        push = store.push_consumer("g", options, PushOptions::default(), Arc::new(work)).unwrap();
        let call = || calls.recv_timeout(PATIENCE).unwrap();
        let mut both = [call(), call()];
        both.sort();
        assert_eq!(both, [("0".to_owned(), 0), ("1".to_owned(), 0)]);
        // The first message asked for less than its visibility timeout, and the second for more.
        time.pass(2 * HOUR_MS);
        eventually("a retry is scheduled", || scheduled(store) > 0);
        time.pass(1);
        drop(closed);
        assert_eq!(call(), ("0".to_owned(), 1));
        push.close();
        assert_eq!((calls.try_iter().count(), lag(store)), (0, 0));
    });
}

#[test]
fn what_a_listener_hangs_on_is_sent_back_and_the_others_go_on() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.message_delay_level = "0s 0s 0s".to_owned();
    let store = scene.open().unwrap();
    let time = Time { scene: &scene, leader: &store };
    store.append(&Message::new("t", b"hangs")).unwrap();
    let gate = Arc::new(RwLock::new(()));
    let (called, calls) = mpsc::channel();
    let passed = Arc::clone(&gate);
    let listener = move |deliveries: &[Delivery]| {
        called.send((body(&deliveries[0]), deliveries[0].reconsume_times())).unwrap();
        if body(&deliveries[0]) == "hangs" {
            drop(passed.read());
        }
        ConsumeStatus::Success
    };
    let options = ConsumerOptions { consume_timeout_ms: 50, max_reconsume_times: 2, ..first("t") };
    let push = PushOptions { threads: 4, max_batch: 1 };
    // The gate is declared last, so that it opens first if the test fails.
    let consumer;
    let closed = gate.write();
    consumer = store.push_consumer("g", options, push, Arc::new(listener)).unwrap();
    assert_eq!(calls.recv_timeout(PATIENCE).unwrap(), ("hangs".to_owned(), 0));
    time.pass(50);
    eventually("an idle thread gets the retry", || {
        time.pass(0);
        calls.try_recv() == Ok(("hangs".to_owned(), 1))
    });
    eventually("the second retry times out without a thread", || {
        time.pass(50);
        store.dead_letters("g").unwrap().len() == 1
    });
    store.append(&Message::new("t", b"a")).unwrap();
    assert_eq!(calls.recv_timeout(PATIENCE).unwrap(), ("a".to_owned(), 0));
    drop(closed);
    consumer.close();
    assert_eq!(calls.try_iter().count(), 0);
}

#[test]
fn a_warning_names_the_job_of_a_call_that_outlasts_its_timeout() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let id = store.append(&Message::new("t", b"hangs")).unwrap().offset_message_id();
    let options = ConsumerOptions { consume_timeout_ms: 1, ..first("t") };
    let calls = store.listener_loop("billing", options, PushOptions::default()).unwrap();
    assert!(calls.next(2).unwrap().is_some());
    let (overdue, warnings) = warnings_of(|| calls.next_overdue());
    assert_eq!(overdue.map(|it| it.thread), Some(2));
    assert!(warnings[0].contains(&id) && warnings[0].contains("billing"), "{warnings:?}");
}

/// Several threads of a listener share the limits.
#[test]
fn a_listener_gets_only_so_many_messages_in_a_second() {
    in_both(|store, time| {
        fill(store, 100);
        let options = ConsumerOptions { max_per_second: 20, max_in_flight: 2, ..first("t") };
        let counts: Arc<[AtomicUsize; 3]> = Arc::default();
        let seen = Arc::clone(&counts);
        let two = Barrier::new(2);
        let work = move |deliveries: &[Delivery]| {
            let [running, max, calls] = &*seen;
            max.fetch_max(running.fetch_add(1, Ordering::AcqRel) + 1, Ordering::AcqRel);
            if calls.fetch_add(deliveries.len(), Ordering::AcqRel) < 2 {
                two.wait();
            }
            thread::sleep(ms(2));
            running.fetch_sub(1, Ordering::AcqRel);
            ConsumeStatus::Success
        };
        let push = store.push_consumer("g", options, PushOptions::default(), Arc::new(work));
        let [_, max, calls] = &*counts;
        for allowed in [20, 40, 60] {
            eventually("the messages of a second", || calls.load(Ordering::Acquire) >= allowed);
            time.pass(1000);
            // The append wakes the threads. Without the limit, they would take more in this time.
            fill(store, 1);
            thread::sleep(ms(20));
            assert_eq!(calls.load(Ordering::Acquire), allowed);
            time.pass(1);
        }
        push.unwrap().close();
        assert_eq!(max.load(Ordering::Acquire), 2);
    });
}

/// The next leader does not know the visibility timeout of the message until the consumer says so.
#[test]
fn a_visibility_timeout_is_extended_when_the_writer_goes() {
    let scene = Scene::new(FlushMode::Async);
    let [leader, store] = [(); 2].map(|()| scene.open_shared());
    fill(&store, 2);
    let options = ConsumerOptions { consume_timeout_ms: 300, ..first("t") };
    let consumer = store.consumer("g", options).unwrap();
    let [long, short] = [(); 2].map(|()| next(&consumer));
    assert!(long.extend(ms(9 * HOUR_MS)) && short.extend(ms(2 * HOUR_MS)));
    scene.clock.advance_monotonic(HOUR_MS);
    leader.close().unwrap();
    assert!(consumer.poll(1, Duration::ZERO).unwrap().is_empty());
    let again = Time { scene: &scene, leader: &store }.next_after(HOUR_MS, &consumer);
    assert_eq!(body(&again), body(&short));
    assert!(consumer.acknowledge(&long), "it is still in hand");
    drop(consumer);
    store.close().unwrap();
}

/// A consumer that lives and has not joined the new leader may have unacknowledged messages.
#[test]
fn after_a_failover_a_group_waits_five_seconds_for_a_late_consumer() {
    let scene = Scene::new(FlushMode::Async);
    let [leader, store] = [(); 2].map(|()| scene.open_shared());
    fill(&store, 1);
    let _late = mark_consumer(scene.path(), 7).unwrap();
    leader.close().unwrap();
    let consumer = store.consumer("g", first("t")).unwrap();
    Time { scene: &scene, leader: &store }.next_after(5000, &consumer);
    drop(consumer);
    store.close().unwrap();
}

#[test]
fn a_late_answer_does_not_end_the_present_attempt() {
    in_both(|store, time| {
        fill(store, 1);
        let options = ConsumerOptions { consume_timeout_ms: HOUR_MS, ..first("t") };
        let consumer = store.consumer("g", options).unwrap();
        let late = next(&consumer);
        let present = time.next_after(HOUR_MS, &consumer);
        assert!(!late.extend(ms(1)) && !consumer.acknowledge(&late));
        assert!(!consumer.retry_later(&late).unwrap() && !consumer.give_back(&late));
        assert!(consumer.acknowledge(&present));
    });
}

#[test]
fn a_failover_keeps_the_pause_of_an_orderly_queue() {
    let scene = Scene::new(FlushMode::Async);
    let [leader, client] = [(); 2].map(|()| scene.open_shared());
    fill(&client, 1);
    let order = ConsumeOrder::Orderly;
    let retry_delays = vec![ms(HOUR_MS)];
    let options = ConsumerOptions { order, retry_delays, ..first("t") };
    let consumer = client.consumer("g", options).unwrap();
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    Time { scene: &scene, leader: &leader }.pass(1000);
    leader.close().unwrap();
    assert_eq!(consumer.assigned().len(), 1);
    let again = Time { scene: &scene, leader: &client }.next_after(HOUR_MS - 1000, &consumer);
    assert_eq!(again.reconsume_times(), 1);
}

#[test]
fn a_retry_keeps_a_priority_that_a_queue_has_given() {
    in_both(|store, time| {
        store.create_priority_topic("t", 3).unwrap();
        store.append(&Message::new("t", b"urgent").queue_id(2)).unwrap();
        let consumer = store.consumer("g", first("t")).unwrap();
        assert!(next(&consumer).retry_after(ms(10)).unwrap());
        let retry = time.next_after(10, &consumer);
        assert_eq!(retry.message().queue_id(), 2);
        assert!(retry.give_up().unwrap());
        assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
        assert_eq!(next(&consumer).message().queue_id(), 2);
    });
}
