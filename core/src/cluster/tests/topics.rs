//! Creating a topic while another program changes it, or while a broker refuses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::scripted::{Broker, Reply};
use super::{LONG, job, open, wait_until};
use crate::protocol::remoting::Request;

/// The numbers of readable queues that `create_topic` writes, if `lock` answers for the lock. The
/// topic has one queue at first, and nine after the first request for the lock.
fn written_with(lock: fn(usize) -> Reply) -> Vec<String> {
    let broker = Broker::start();
    let has_grown = Arc::<AtomicBool>::default();
    let grows = Arc::clone(&has_grown);
    broker.on(&[Request::Lock], move |count| {
        grows.store(true, Ordering::SeqCst);
        lock(count)
    });
    broker.on(&[Request::Topic], move |_| {
        let count = if has_grown.load(Ordering::SeqCst) { 9 } else { 1 };
        Reply::body(&json!({ "readQueueNums": count, "writeQueueNums": count, "perm": 6 }))
    });
    open(&broker.address, LONG.as_millis() as u64).create_topic("t", 4).unwrap();
    let written = broker.seen(Request::CreateTopic).into_iter();
    written.map(|(fields, _)| fields["readQueueNums"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_topic_is_read_again_with_its_lock() {
    assert_eq!(written_with(|count| if count < 2 { Reply::code(0) } else { Reply::Usual }), ["9"]);
}

#[test]
fn a_user_without_the_right_for_the_lock_can_create_a_topic() {
    assert_eq!(written_with(|_| Reply::code(16)), ["9"]);
}

#[test]
fn the_topic_of_a_row_is_tried_again_without_another_row() {
    const SYSTEM_ERROR: i64 = 1;
    const NO_TOPIC: i64 = 17;
    let broker = Broker::start();
    broker.on(&[Request::Route, Request::Topic], |_| Reply::code(NO_TOPIC));
    broker.on(&[Request::CreateTopic], |count| match count {
        0 => Reply::code(SYSTEM_ERROR),
        _ => Reply::Usual,
    });
    let store = open(&broker.address, LONG.as_millis() as u64);
    store.cluster().unwrap().create_topic_of_row(&job("only"));
    wait_until(|| broker.seen(Request::CreateTopic).len() == 2);
    store.close().unwrap();
}
