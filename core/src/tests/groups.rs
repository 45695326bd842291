//! Consumer groups whose threads could wait for each other or for themselves.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Waker};
use std::time::Duration;

use super::PATIENCE;
use super::clocks::on_warning;
use super::scene::Scene;
use crate::{
    ConsumeStatus, Consumer, ConsumerOptions, Delivery, Filter, FlushMode, Message, Polled,
    PushOptions, QueueOffset, StartFrom, Store,
};

fn join(store: &Store, tag: &str) -> Consumer {
    let mut options = ConsumerOptions::default().subscribe("t", Filter::tags(tag).unwrap());
    options.start_from = StartFrom::First;
    store.consumer("g", options).unwrap()
}

#[test]
fn a_log_callback_can_ask_for_groups() {
    let scene = Scene::new(FlushMode::Async);
    let store = Arc::new(scene.open().unwrap());
    store.append(&Message::new("t", b"skipped")).unwrap();
    let asked = Arc::clone(&store);
    let (warned, is_warned) = mpsc::channel();
    let ask = move || warned.send(asked.groups().unwrap()).unwrap();
    on_warning(ask, || {
        store.consumer("g", ConsumerOptions::of_topic("t")).unwrap();
    });
    assert_eq!(is_warned.try_iter().collect::<Vec<_>>(), [["g"]]);
}

/// A consumer leaves only a limited number of messages to another one, and then waits for it. It
/// must continue as soon as the other one has taken some, even if no new message is appended.
#[test]
fn a_consumer_goes_on_when_others_have_taken_their_messages() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for number in 0..400 {
        store.append(&Message::new("t", b"x").tag(["a", "b"][number % 2])).unwrap();
    }
    assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
    let [one, other] = ["a", "b"].map(|tag| join(&store, tag));
    let take = |consumer: &Consumer, wait| {
        let found = consumer.poll(1, wait).unwrap();
        found.iter().filter(|delivery| consumer.acknowledge(delivery)).count()
    };
    let taken = std::iter::from_fn(|| Some(take(&one, Duration::ZERO)).filter(|n| *n > 0)).count();
    assert!(taken < 200, "it leaves any number to the other");
    let Polled::Nothing(mut wait) = one.poll_async(1).unwrap() else { panic!("there is more") };
    let mut is_over =
        || Pin::new(&mut wait).poll(&mut Context::from_waker(Waker::noop())).is_ready();
    assert!(!is_over());
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| take(&one, PATIENCE));
        while !store.reader_dispatches() {
            std::thread::yield_now();
        }
        assert_eq!(other.poll(10, PATIENCE).unwrap().len(), 10);
        assert_eq!(waiting.join().unwrap(), 1);
    });
    assert!(is_over(), "a task waits longer than a thread");
}

/// The store would wait for itself, and then say so.
#[test]
fn a_listener_can_close_the_store() {
    let scene = Scene::new(FlushMode::Async);
    let store = Arc::new(scene.open().unwrap());
    let (closed, is_closed) = mpsc::channel();
    let own = Arc::downgrade(&store);
    let listener = move |_: &[Delivery]| {
        let (warned, is_warned) = mpsc::channel();
        let warn = move || warned.send(()).unwrap();
        on_warning(warn, || own.upgrade().unwrap().close().unwrap());
        closed.send(is_warned.try_iter().count()).unwrap();
        ConsumeStatus::Success
    };
    let (options, push) = (ConsumerOptions::of_topic("t"), PushOptions::default());
    let consumer = store.push_consumer("g", options, push, Arc::new(listener)).unwrap();
    store.append(&Message::new("t", b"x")).unwrap();
    assert_eq!(is_closed.recv_timeout(PATIENCE).unwrap(), 0);
    consumer.close();
}

/// The group has consumers at that time, but they do not read the topic.
#[test]
fn an_offset_that_was_set_back_outlives_a_kill() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    store.append(&Message::new("t", b"x").tag("a")).unwrap();
    let consumer = join(&store, "a");
    let found = consumer.poll(1, PATIENCE).unwrap();
    assert!(consumer.acknowledge(&found[0]));
    consumer.close();
    let _other = store.consumer("g", ConsumerOptions::of_topic("other")).unwrap();
    let first = QueueOffset::new(0);
    store.commit_offset("g", "t", 0, first).unwrap();
    store.persist_offsets().unwrap();
    let killed = scene.copy().open().unwrap();
    assert_eq!(killed.consumer_offset("g", "t", 0).unwrap(), Some(first));
}
