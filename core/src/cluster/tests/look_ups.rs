//! A name server that knows no broker does not prove that there is nothing to find.

use std::time::Duration;

use super::scripted::Broker;
use super::{LONG, open, wait_until};
use crate::protocol::remoting::Request;
use crate::{DelayQuery, Filter, QueueOffset, ReadRequest, Status};

#[test]
fn look_ups_and_counts_fail_while_no_broker_is_known() {
    let name_server = Broker::start();
    name_server.state.lock().brokers.clear();
    let store = open(&name_server.address, 2000);
    let delays = DelayQuery { topic: Some("t"), key: Some("k"), ..DelayQuery::default() };
    let calls: [&(dyn Fn() -> crate::Result<()> + Sync); 10] = [
        &|| store.cancel("t", "k").map(drop),
        &|| store.delays(&delays).map(drop),
        &|| store.query_key("t", "k", 0, i64::MAX, 9).map(drop),
        &|| store.read(&ReadRequest::new("t", 0, 0)).map(drop),
        &|| store.queues_of("t").map(drop),
        &|| store.topics().map(drop),
        &|| store.groups().map(drop),
        &|| store.backlog("g", "t").map(drop),
        &|| store.consumer_offset("g", "t", 0).map(drop),
        &|| store.retry_dead_letters("g").map(drop),
    ];
    std::thread::scope(|scope| {
        for (index, called) in calls.map(|call| scope.spawn(call)).into_iter().enumerate() {
            let status = called.join().unwrap().map_err(|error| error.status());
            assert_eq!(status, Err(Status::BrokerUnavailable), "call {index}");
        }
    });
}

#[test]
fn a_look_up_waits_for_the_first_broker_and_a_tail_does_not() {
    let broker = Broker::start();
    let listed = std::mem::take(&mut broker.state.lock().brokers);
    let store = open(&broker.address, LONG.as_millis() as u64);
    let mut tail = store.tail("t", 0, QueueOffset::new(0), Filter::all()).unwrap();
    assert!(tail.next_timeout(Duration::from_millis(1)).unwrap().is_none());
    std::thread::scope(|scope| {
        let asked = broker.seen(Request::Brokers).len();
        let range = scope.spawn(|| store.queue_range("t", 0));
        wait_until(|| broker.seen(Request::Brokers).len() > asked + 3);
        broker.state.lock().brokers = listed;
        range.join().unwrap().unwrap();
    });
    assert!(!broker.seen(Request::MinOffset).is_empty());
}
