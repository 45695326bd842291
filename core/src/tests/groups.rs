//! Consumer groups whose threads could wait for each other or for themselves.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use super::PATIENCE;
use super::job_succession::from_last;
use super::scene::Scene;
use super::warnings::on_warning;
use crate::{
    ConsumeStatus, Consumer, ConsumerOptions, Delivery, Filter, FlushMode, Message, PushOptions,
    QueueOffset, StartFrom, Store,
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
    let ask = move |_| warned.send(asked.groups().unwrap()).unwrap();
    on_warning(ask, || {
        store.consumer("g", from_last()).unwrap();
    });
    assert_eq!(is_warned.try_iter().collect::<Vec<_>>(), [["g"]]);
}

#[test]
fn a_consumer_leaves_any_number_of_messages_to_another_one() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for number in 0..400 {
        store.append(&Message::new("t", b"x").tag(["a", "b"][number % 2])).unwrap();
    }
    assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
    for consumer in &["a", "b"].map(|tag| join(&store, tag)) {
        let found = std::iter::from_fn(|| consumer.poll(1, Duration::ZERO).unwrap().pop());
        assert_eq!(found.filter(|delivery| consumer.acknowledge(delivery)).count(), 200);
    }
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
        let warn = move |_| warned.send(()).unwrap();
        on_warning(warn, || own.upgrade().unwrap().close().unwrap());
        closed.send(is_warned.try_iter().count()).unwrap();
        ConsumeStatus::Success
    };
    let options = ConsumerOptions::of_topic("t");
    let push = PushOptions::default();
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
