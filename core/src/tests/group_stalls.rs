//! A consumer that stops polling loses its queues to the others of its group, until it polls again.

use std::thread;
use std::time::{Duration, Instant};

use super::PATIENCE;
use super::scene::{OpenShared, Scene, eventually, wait_for_queues};
use crate::{
    ConsumeMode, ConsumeOrder, Consumer, ConsumerOptions, ConsumerWait, Delivery, Filter,
    FlushMode, Message, Polled, QueueOffset, StartFrom, Store,
};

const HOUR_MS: u64 = 3_600_000;
const HOUR: Duration = Duration::from_millis(HOUR_MS);
const NOTHING: [&str; 0] = [];

fn options() -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic("t");
    options.start_from = StartFrom::First;
    options.consume_timeout_ms = HOUR_MS;
    options
}

fn open() -> (Scene, Store) {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.message_delay_level = "0s 0s 0s".to_owned();
    let store = scene.open().unwrap();
    (scene, store)
}

/// Appends a message whose tag is its body.
fn append(store: &Store, queue_id: i32, body: &str) {
    store.append(&Message::new("t", body.as_bytes()).tag(body).queue_id(queue_id)).unwrap();
    wait_for_queues(store);
}

/// Two consumers. The first has queue 0 with the message "a". The second has the empty queue 1.
fn pair(store: &Store, options: &ConsumerOptions) -> [Consumer; 2] {
    append(store, 0, "a");
    append(store, 1, "first");
    let pair = [(); 2].map(|()| store.consumer("g", options.clone()).unwrap());
    assert_eq!(drain(&pair[1]), ["first"]);
    pair
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, PATIENCE).unwrap().pop().expect("a message is delivered")
}

fn body(delivery: &Delivery) -> String {
    delivery.message().text().unwrap().into_owned()
}

/// Acknowledges all that a consumer can get now, and returns the bodies.
fn drain(consumer: &Consumer) -> Vec<String> {
    let polls = std::iter::from_fn(|| consumer.poll(1, Duration::ZERO).unwrap().pop());
    polls.inspect(|one| assert!(consumer.acknowledge(one))).map(|one| body(&one)).collect()
}

fn queues(consumer: &Consumer) -> Vec<i32> {
    consumer.assigned().into_iter().filter(|queue| queue.0 == "t").map(|queue| queue.1).collect()
}

fn wait(consumer: &Consumer) -> ConsumerWait {
    let Polled::Nothing(wait) = consumer.poll_async(1).unwrap() else { panic!("it has messages") };
    wait
}

#[test]
fn a_stalled_consumer_loses_its_queues_until_it_polls_again() {
    for (is_shared, holds) in [(false, false), (false, true), (true, false), (true, true)] {
        let scene = Scene::new(FlushMode::Async);
        let leader = if is_shared { scene.open_shared() } else { scene.open().unwrap() };
        let client = is_shared.then(|| scene.open_shared());
        let [stopped, idle] = pair(client.as_ref().unwrap_or(&leader), &options());
        let _held = holds.then(|| next(&stopped));
        append(&leader, 0, "b");
        scene.clock.advance_monotonic(HOUR_MS - 1);
        assert_eq!(drain(&idle), NOTHING);
        scene.clock.advance_monotonic(1);
        assert_eq!(drain(&idle), ["a", "b"]);
        assert_eq!([queues(&stopped), queues(&idle)], [vec![], vec![0, 1]]);
        append(&leader, 0, "c");
        assert_eq!(drain(&stopped), ["c"]);
        assert_eq!([queues(&stopped), queues(&idle)], [[0], [1]]);
    }
}

#[test]
fn a_waiting_consumer_is_woken_when_another_one_stalls() {
    let (scene, store) = open();
    let [_stopped, idle] = pair(&store, &options());
    scene.clock.advance_monotonic(HOUR_MS - 20);
    let before = Instant::now();
    let due = wait(&idle).due().expect("the task learns the time");
    assert!((before..=Instant::now()).contains(&(due - Duration::from_millis(20))));
    thread::scope(|scope| {
        let waiting = scope.spawn(|| next(&idle));
        scene.clock.advance_monotonic(20);
        assert_eq!(body(&waiting.join().unwrap()), "a");
    });
}

#[test]
fn a_consumer_keeps_its_queues_while_a_message_is_within_its_time() {
    let (scene, store) = open();
    let [slow, idle] = pair(&store, &options());
    let held = next(&slow);
    assert!(held.extend(9 * HOUR));
    append(&store, 0, "b");
    scene.clock.advance_monotonic(5 * HOUR_MS);
    assert_eq!(drain(&idle), NOTHING);
    assert!(slow.acknowledge(&held));
    scene.clock.advance_monotonic(HOUR_MS - 1);
    assert_eq!(drain(&idle), NOTHING, "the slow consumer has time for its next poll");
    scene.clock.advance_monotonic(1);
    assert_eq!(drain(&idle), ["b"]);
}

#[test]
fn a_consumer_keeps_its_queues_while_it_works_through_a_batch() {
    let (scene, store) = open();
    let [slow, idle] = pair(&store, &options());
    ["b", "c", "d", "e"].into_iter().for_each(|body| append(&store, 0, body));
    let batch = slow.poll(5, PATIENCE).unwrap();
    let calls: [fn(&Consumer, &Delivery) -> bool; 4] = [
        Consumer::acknowledge,
        Consumer::give_back,
        |_, delivery| delivery.extend(Duration::ZERO),
        |consumer, delivery| consumer.retry_later(delivery).unwrap(),
    ];
    for (call, delivery) in calls.into_iter().zip(&batch) {
        scene.clock.advance_monotonic(HOUR_MS - 1);
        assert_eq!((drain(&idle).len(), queues(&slow)), (0, vec![0]));
        assert!(call(&slow, delivery));
    }
    scene.clock.advance_monotonic(HOUR_MS - 1);
    assert_eq!((drain(&idle).len(), queues(&slow)), (0, vec![0]));
    scene.clock.advance_monotonic(1);
    assert!(drain(&idle).contains(&"e".to_owned()));
    assert!(!slow.acknowledge(&batch[4]));
    assert_eq!(queues(&slow), [0; 0], "it has not polled");
}

#[test]
fn a_stalled_consumer_can_seek() {
    let (scene, store) = open();
    let [stopped, idle] = pair(&store, &options());
    scene.clock.advance_monotonic(HOUR_MS);
    assert_eq!(drain(&idle), ["a"]);
    assert!(stopped.seek("t", 0, QueueOffset::new(0)));
    assert_eq!((drain(&idle).len(), drain(&stopped).len()), (0, 1));
}

#[test]
fn broadcasting_and_a_change_of_the_wall_clock_stall_no_consumer() {
    let (scene, store) = open();
    let [stopped, idle] = pair(&store, &options());
    scene.clock.set_wall_by(2 * HOUR_MS.cast_signed());
    assert_eq!((drain(&idle).len(), queues(&stopped)), (0, vec![0]));
    let options = ConsumerOptions { mode: ConsumeMode::Broadcasting, ..options() };
    let [stopped, idle] = [(); 2].map(|()| store.consumer("h", options.clone()).unwrap());
    scene.clock.advance_monotonic(2 * HOUR_MS);
    assert_eq!((drain(&idle).len(), queues(&stopped)), (2, vec![0, 1]));
}

#[test]
fn a_consumer_keeps_its_queues_inside_a_poll() {
    let (scene, store) = open();
    let [one, other] = pair(&store, &options());
    scene.clock.advance_monotonic(HOUR_MS);
    assert_eq!(drain(&other), ["a"]);
    thread::scope(|scope| {
        let waiting = scope.spawn(|| next(&one));
        eventually("the poll has begun", || queues(&one) == [0]);
        scene.clock.advance_monotonic(5 * HOUR_MS);
        assert_eq!((drain(&other).len(), queues(&other)), (0, vec![1]));
        append(&store, 0, "b");
        assert_eq!(body(&waiting.join().unwrap()), "b");
    });
}

#[test]
fn a_task_keeps_its_queues_until_it_stops_waiting_or_ignores_its_messages() {
    for is_dropped in [true, false] {
        let (scene, store) = open();
        let [task, other] = pair(&store, &options());
        assert_eq!(drain(&task), ["a"]);
        let waiting = wait(&task);
        for _ in 0..3 {
            scene.clock.advance_monotonic(HOUR_MS);
            assert_eq!((drain(&other).len(), queues(&other)), (0, vec![1]));
        }
        let kept = (!is_dropped).then_some(waiting);
        append(&store, 0, "b");
        // The group notices within one timeout that a task does not react.
        scene.clock.advance_monotonic(if kept.is_some() { HOUR_MS } else { 0 });
        assert_eq!(drain(&other), NOTHING);
        scene.clock.advance_monotonic(HOUR_MS);
        assert_eq!(drain(&other), ["b"]);
    }
}

#[test]
fn a_consumer_without_a_timeout_or_alone_never_stalls() {
    let (scene, store) = open();
    let [_stopped, idle] = pair(&store, &ConsumerOptions { consume_timeout_ms: 0, ..options() });
    let alone = store.consumer("h", options()).unwrap();
    assert_eq!(drain(&alone).len(), 2);
    scene.clock.advance_monotonic(1000 * HOUR_MS);
    assert_eq!((wait(&idle).due(), queues(&idle)), (None, vec![1]));
    assert_eq!((queues(&alone), wait(&alone).due()), (vec![0, 1], None));
}

#[test]
fn an_orderly_queue_has_one_message_in_work_when_its_consumer_returns() {
    let (scene, store) = open();
    let orderly = ConsumerOptions { order: ConsumeOrder::Orderly, ..options() };
    let [stopped, idle] = pair(&store, &orderly);
    let late = next(&stopped);
    append(&store, 0, "b");
    scene.clock.advance_monotonic(HOUR_MS);
    let again = idle.poll(1, Duration::ZERO).unwrap().pop().expect("it is redelivered");
    assert!(!stopped.acknowledge(&late));
    assert_eq!((drain(&idle).len(), drain(&stopped).len()), (0, 0));
    assert!(idle.acknowledge(&again));
    assert_eq!(drain(&stopped), ["b"]);
}

#[test]
fn the_retry_of_a_stalled_listener_goes_to_another_one() {
    let (scene, store) = open();
    append(&store, 0, "a");
    let options = ConsumerOptions { consume_timeout_ms: 20, ..options() };
    let [stopped, idle] = [(); 2].map(|()| store.consumer_for_listener("g", options.clone()));
    let stopped = stopped.unwrap();
    let idle = idle.unwrap();
    let _held = next(&stopped);
    scene.clock.advance_monotonic(20);
    let retry = next(&idle);
    assert_eq!((body(&retry), retry.reconsume_times()), ("a".to_owned(), 1));
}

#[test]
fn an_orderly_listener_stalls_only_without_a_message() {
    let (scene, store) = open();
    append(&store, 0, "a");
    append(&store, 0, "b");
    let options = ConsumerOptions { order: ConsumeOrder::Orderly, ..options() };
    let [slow, idle] = [(); 2].map(|()| store.consumer_for_listener("g", options.clone()).unwrap());
    let held = next(&slow);
    scene.clock.advance_monotonic(1000 * HOUR_MS);
    assert_eq!((drain(&idle).len(), queues(&slow)), (0, vec![0]));
    assert!(slow.acknowledge(&held));
    assert_eq!(drain(&idle), NOTHING);
    scene.clock.advance_monotonic(HOUR_MS);
    assert_eq!(drain(&idle), ["b"]);
}

#[test]
fn messages_that_only_a_stalled_consumer_wants_are_kept() {
    let (scene, store) = open();
    let with = |tags| store.consumer("g", options().subscribe("t", Filter::tags(tags).unwrap()));
    let [only, _stopped, idle] = ["a", "b", "b"].map(|tags| with(tags).unwrap());
    for tag in ["a", "b", "a"] {
        append(&store, 0, tag);
    }
    for expected in [&["b"][..], &[]] {
        scene.clock.advance_monotonic(HOUR_MS);
        assert_eq!(drain(&idle), expected);
    }
    assert_eq!(drain(&only), ["a", "a"]);
}

#[test]
fn a_stalled_consumer_of_a_priority_topic_returns_to_all_queues() {
    let (scene, store) = open();
    store.create_priority_topic("t", 2).unwrap();
    let [stopped, idle] = [(); 2].map(|()| store.consumer("g", options()).unwrap());
    store.append(&Message::new("t", b"a")).unwrap();
    let _held = next(&stopped);
    let all = queues(&stopped);
    scene.clock.advance_monotonic(HOUR_MS);
    assert_eq!((drain(&idle), queues(&stopped)), (vec!["a".to_owned()], vec![]));
    assert_eq!((drain(&stopped).len(), queues(&stopped)), (0, all));
}
