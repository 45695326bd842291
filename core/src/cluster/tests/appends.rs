//! An append is stored once and acknowledged, or its error says what is known.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::json;

use super::scripted::{Broker, Reply};
use super::{LONG, job, open, wait_until};
use crate::protocol::remoting::Request;
use crate::{Status, Store, StoreOptions};

const SENDS: &[Request] = &[Request::Send, Request::SendBatch];
const LONG_MS: u64 = LONG.as_millis() as u64;
/// No test listens on a reserved port.
const NOWHERE: &str = "127.0.0.1:1";

#[test]
fn appends_to_a_busy_broker_are_stored_once_and_in_order() {
    let broker = Broker::start();
    broker.on(SENDS, |count| if count % 3 == 2 { Reply::Usual } else { Reply::code(2) });
    let store = open(&broker.address, LONG_MS);
    let bodies: Vec<_> = (0..2000).map(|number| number.to_string()).collect();
    let futures: Vec<_> = bodies.iter().map(|it| store.append_async(&job(it)).unwrap()).collect();
    let placed = futures.into_iter().map(|future| future.wait().unwrap());
    assert!(
        placed.map(|it| (it.queue_offset.get(), it.physical_offset.get())).eq((0..2000).zip(0..))
    );
    assert_eq!(broker.stored(), bodies);
}

#[test]
fn a_broker_that_stays_busy_has_stored_nothing() {
    let broker = Broker::start();
    broker.on(SENDS, |_| Reply::code(2));
    let error = open(&broker.address, 2000).append(&job("a")).unwrap_err();
    assert_eq!(error.status(), Status::BrokerUnavailable, "{error}");
    assert!(broker.stored().is_empty() && broker.seen(Request::Send).len() > 1);
}

#[test]
fn after_a_lost_or_malformed_answer_the_outcome_is_unknown_and_nothing_is_sent_twice() {
    // The client notices a missing or incomplete answer only when its time is over.
    let replies: [(u64, fn() -> Reply); 5] = [
        (LONG_MS, || Reply::Close),
        (2000, || Reply::Bytes(Vec::new())),
        (LONG_MS, || Reply::Bytes(b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec())),
        (LONG_MS, || Reply::Bytes(b"\0\0\0\x06\0\0\0\x02{]".to_vec())),
        (2000, || Reply::Bytes(b"\0\0\0\x40\0\0\0\x10{\"code\"".to_vec())),
    ];
    for (timeout_ms, reply) in replies {
        let broker = Broker::start();
        broker.on(SENDS, move |count| if count == 0 { reply() } else { Reply::Usual });
        let store = open(&broker.address, timeout_ms);
        let error = store.append(&job("lost")).unwrap_err();
        assert_eq!(error.status(), Status::OutcomeUnknown, "{error}");
        store.append(&job("next")).unwrap();
        assert_eq!(broker.stored(), ["lost", "next"]);
    }
}

#[test]
fn each_answer_to_an_append_has_its_status() {
    let broker = Broker::start();
    let store = open(&broker.address, LONG_MS);
    let placed = json!({ "msgId": "7F00000100002A9F0000000000000007", "queueOffset": "3" });
    for (code, fields, status) in [
        (0, json!({ "queueOffset": "3" }), Status::OutcomeUnknown),
        (0, json!({ "msgId": placed["msgId"], "queueOffset": "x" }), Status::OutcomeUnknown),
        (1, json!({}), Status::OutcomeUnknown),
        (10, placed.clone(), Status::FlushTimeout),
        (11, placed.clone(), Status::NotEnoughReplicas),
        (12, placed.clone(), Status::ReplicaTimeout),
        (13, json!({}), Status::BrokerRefused),
        (16, json!({}), Status::PermissionDenied),
    ] {
        let offset = (fields == placed).then_some(7);
        broker.on(SENDS, move |_| Reply::With(code, fields.clone(), Vec::new()));
        let error = store.append(&job("a")).unwrap_err();
        let appended = error.appended().map(|it| it.physical_offset.get());
        assert_eq!((error.status(), appended), (status, offset), "{error}");
    }
    assert_eq!(broker.seen(Request::Send).len(), 8);
}

#[test]
fn only_a_message_without_key_and_queue_leaves_a_broker_that_is_down() {
    let broker = Broker::start();
    broker.state.lock().brokers.push(("b", NOWHERE.to_owned()));
    let name_servers = format!("{NOWHERE},{}", broker.address);
    let patient = open(&name_servers, LONG_MS);
    (0..6).for_each(|_| assert_eq!(patient.append(&job("free")).unwrap().queue_id, 0));
    let store = open(&name_servers, 2000);
    // The hash of "a" is odd.
    for fixed in [job("fixed").queue_id(1), job("fixed").keys(&["a"])] {
        assert_eq!(store.append(&fixed).unwrap_err().status(), Status::BrokerUnavailable);
    }
    assert_eq!(broker.stored(), ["free"; 6]);
}

#[test]
fn an_append_follows_its_broker_to_a_new_master() {
    let [name_server, master] = [(); 2].map(|()| Broker::start());
    name_server.state.lock().brokers = vec![("a", NOWHERE.to_owned())];
    let store = open(&name_server.address, LONG_MS);
    std::thread::scope(|scope| {
        let appended = scope.spawn(|| store.append(&job("a")));
        wait_until(|| !name_server.seen(Request::Route).is_empty());
        name_server.state.lock().brokers = vec![("a", master.address.clone())];
        appended.join().unwrap().unwrap();
    });
    assert_eq!(master.stored(), ["a"]);
}

#[test]
fn a_name_server_that_is_down_or_malformed_fails_the_opening() {
    let status = |address| {
        let address = format!("rocketmq://{address}?cluster_timeout_ms={LONG_MS}");
        Store::open(address, &StoreOptions::default()).unwrap_err().status()
    };
    let broker = Broker::start();
    broker.on(&[Request::Brokers], |_| Reply::With(0, json!({}), b"{\"a\":".to_vec()));
    assert_eq!(status(NOWHERE), Status::BrokerUnavailable);
    assert_eq!(status(&broker.address), Status::Corruption);
}

#[test]
fn a_commit_whose_answer_is_lost_is_not_sent_again() {
    let broker = Broker::start();
    broker.on(&[Request::EndTransaction], |_| Reply::Close);
    let store = open(&broker.address, LONG_MS);
    let transaction = store.begin_transaction(&job("a")).unwrap();
    for ended in [transaction.commit().map(drop), transaction.commit().map(drop)] {
        assert_eq!(ended.unwrap_err().status(), Status::OutcomeUnknown);
    }
    assert_eq!(transaction.rollback().unwrap_err().status(), Status::OutcomeUnknown);
    assert_eq!(broker.seen(Request::EndTransaction).len(), 1);
}

#[test]
fn a_flush_waits_until_the_broker_has_synced() {
    let broker = Broker::start();
    let has_synced = Arc::<AtomicBool>::default();
    let synced = Arc::clone(&has_synced);
    broker.on(&[Request::State], move |_| {
        let left = if synced.load(Ordering::SeqCst) { "0 B" } else { "1 B" };
        Reply::body(&json!({ "table": {
            "commitLogMaxOffset": "1", "dispatchBehindBytes": "0", "remainHowManyDataToFlush": left,
        } }))
    });
    let store = open(&broker.address, LONG_MS);
    drop(store.append_async(&job("a")).unwrap());
    let flush = store.begin_flush().unwrap();
    wait_until(|| broker.seen(Request::State).len() > 1);
    assert!(flush.wait_for(Duration::ZERO).is_none());
    has_synced.store(true, Ordering::SeqCst);
    flush.wait().unwrap();
}

#[test]
fn closing_waits_for_appends_in_flight() {
    let broker = Broker::start();
    broker.on(SENDS, |count| if count < 3 { Reply::code(2) } else { Reply::Usual });
    let store = open(&broker.address, LONG_MS);
    let future = store.append_async(&job("a")).unwrap();
    store.close().unwrap();
    assert_eq!((broker.stored().len(), future.wait().unwrap().message_count), (1, 1));
}

#[test]
fn the_secret_key_signs_and_is_shown_nowhere() {
    let broker = Broker::start();
    let mut options = StoreOptions::default();
    options.set("access_key", "ada").and(options.set("secret_key", "pears")).unwrap();
    options.cluster_timeout_ms = LONG_MS;
    broker.on(SENDS, |_| Reply::code(16));
    let store = Store::open(format!("rocketmq://{}", broker.address), &options).unwrap();
    let error = store.append(&job("a")).unwrap_err();
    let (fields, _) = &broker.seen(Request::Send)[0];
    assert!(fields["AccessKey"] == "ada" && fields["Signature"].is_string());
    assert!(!format!("{options:?} {store:?} {error:?} {fields}").contains("pears"));
}

#[test]
fn closing_waits_until_a_run_of_a_series_has_freed_its_lock() {
    let broker = Broker::start();
    let listed = json!([{
        "brokerName": "a", "brokerAddrs": { "0": broker.address },
        "readQueueNums": 2, "writeQueueNums": 2, "perm": 6,
    }]);
    let route = json!({ "brokerDatas": listed, "queueDatas": listed });
    broker.on(&[Request::Route], move |_| Reply::body(&route));
    broker.on(&[Request::Topic], move |_| Reply::body(&listed[0]));
    let is_locked = Arc::<AtomicBool>::default();
    let locks = Arc::clone(&is_locked);
    broker.on(&[Request::Lock], move |count| {
        // The first lock is for the list of the topic's series.
        locks.store(count > 0, Ordering::SeqCst);
        std::thread::sleep(Duration::from_millis(200));
        Reply::body(&json!({ "lockOKMQSet": [{}] }))
    });
    let store = open(&broker.address, LONG_MS);
    store.every("1s", "tick", &job("a")).unwrap();
    wait_until(|| is_locked.load(Ordering::SeqCst));
    store.close().unwrap();
    assert_eq!([Request::Lock, Request::Unlock].map(|it| broker.seen(it).len()), [2, 2]);
}

#[test]
fn a_key_keeps_its_queue_when_the_name_server_forgets_a_master() {
    let [first, second] = [(); 2].map(|()| Broker::start());
    first.state.lock().brokers.push(("b", second.address.clone()));
    // The hash of "a" is odd, and that of "b" is even.
    let queue_of = |key: &str, timeout_ms: u64| {
        let store = open(&first.address, timeout_ms);
        let keys = [key];
        store.append(&job("job").keys(&keys)).map(|it| it.queue_id)
    };
    assert_eq!(queue_of("a", LONG_MS).unwrap(), 1);
    assert_eq!(queue_of("b", LONG_MS).unwrap(), 0);
    first.state.lock().brokers.pop();
    assert!(queue_of("a", 2000).unwrap_err().to_string().contains("no master of the broker b"));
    assert_eq!(queue_of("b", LONG_MS).unwrap(), 0);
}

#[test]
fn a_name_server_that_knows_nothing_is_passed_over() {
    let [restarted, broker] = [(); 2].map(|()| Broker::start());
    restarted.state.lock().brokers.clear();
    open(&format!("{},{}", restarted.address, broker.address), LONG_MS).append(&job("a")).unwrap();
    assert_eq!(restarted.seen(Request::SetValue).len(), 1);
}

#[test]
fn an_error_names_the_broker_that_cannot_be_reached() {
    let name_server = Broker::start();
    name_server.state.lock().brokers = vec![("a", NOWHERE.to_owned())];
    name_server.on(&[Request::Route], |_| Reply::code(17));
    let error = open(&name_server.address, 2000).append(&job("a")).unwrap_err();
    assert_eq!(error.status(), Status::BrokerUnavailable);
    assert!(error.to_string().contains(NOWHERE), "{error}");
}

#[test]
fn an_append_that_does_not_wait_makes_no_request_and_keeps_its_turn() {
    let broker = Broker::start();
    let store = open(&broker.address, LONG_MS);
    // The broker is silent meanwhile.
    let state = broker.state.lock();
    let futures = ["a", "b"].map(|body| store.append_async(&job(body)).unwrap());
    drop(state);
    store.append(&job("c")).unwrap();
    futures.into_iter().for_each(|future| assert!(future.wait().is_ok()));
    assert_eq!(broker.stored(), ["a", "b", "c"]);
}

#[test]
fn a_message_for_a_deleted_topic_is_routed_once_more() {
    let broker = Broker::start();
    broker.on(SENDS, |count| if count == 1 { Reply::Usual } else { Reply::code(17) });
    let store = open(&broker.address, LONG_MS);
    store.append(&job("a")).unwrap();
    assert_eq!(store.append(&job("b")).unwrap_err().status(), Status::BrokerRefused);
    assert_eq!((broker.stored(), broker.seen(Request::Send).len()), (vec!["a".into()], 4));
}

#[test]
fn messages_that_are_routed_once_more_keep_their_order() {
    let bodies: Vec<_> = (0..300).map(|number| number.to_string()).collect();
    for _ in 0..50 {
        let broker = Broker::start();
        broker.on(SENDS, |count| if count == 1 { Reply::code(17) } else { Reply::Usual });
        let store = open(&broker.address, LONG_MS);
        store.append(&job(&bodies[0])).unwrap();
        let begun = bodies[1..].iter().map(|body| store.append_async(&job(body)).unwrap());
        begun.collect::<Vec<_>>().into_iter().for_each(|it| assert!(it.wait().is_ok()));
        assert_eq!(broker.stored(), bodies);
    }
}

#[test]
fn a_wrong_file_for_tls_fails_the_opening() {
    let broker = Broker::start();
    let directory = tempfile::tempdir().unwrap();
    let empty = directory.path().join("empty.pem");
    std::fs::write(&empty, "").unwrap();
    let empty = empty.display();
    for (query, status) in [
        (format!("tls_ca_file={empty}"), Status::InvalidArgument),
        (format!("tls_ca_file={empty}.missing"), Status::PathNotFound),
        (format!("tls_verify=false&tls_key_file={empty}"), Status::InvalidArgument),
    ] {
        let address = format!("rocketmq://{}?tls=true&{query}", broker.address);
        let error = Store::open(address, &StoreOptions::default()).unwrap_err();
        assert_eq!(error.status(), status, "{error}");
    }
    assert!(broker.seen(Request::Brokers).is_empty());
}
