//! How messages are put into requests: their batches, their properties, and those in flight.

use std::time::Duration;

use serde_json::json;

use super::scripted::{Broker, Reply};
use super::{LONG, job, open, wait_until};
use crate::files::codec::batch::encode_batch_item;
use crate::protocol::remoting::Request;
use crate::{EncodedBatch, Message, Status, Store};

const LONG_MS: u64 = LONG.as_millis() as u64;
const HOUR: Duration = Duration::from_secs(3600);

/// All messages wait in their lane before the broker answers the first request.
fn append_together(store: &Store, broker: &Broker, bodies: &[String]) {
    let silent = broker.state.lock();
    let futures: Vec<_> = bodies.iter().map(|it| store.append_async(&job(it)).unwrap()).collect();
    drop(silent);
    futures.into_iter().for_each(|future| assert_eq!(future.wait().unwrap().message_count, 1));
}

#[test]
fn a_batch_that_is_too_large_for_the_broker_is_split() {
    let replies: [fn() -> Reply; 2] = [
        || Reply::Refusal(1, "java.lang.RuntimeException: message body size exceeded"),
        // The second message would be beyond the end of a log file.
        || {
            let ids = "7F00000100002A9F0000000000000007,7F00000100002A9F0000000000000000";
            Reply::fields(json!({ "msgId": ids, "queueOffset": "0" }))
        },
    ];
    let bodies: Vec<_> = (0..200).map(|number| number.to_string()).collect();
    for refusal in replies {
        let broker = Broker::start();
        let store = open(&broker.address, LONG_MS);
        store.append(&job(&bodies[0])).unwrap();
        broker.on(
            &[Request::SendBatch],
            move |count| if count < 2 { refusal() } else { Reply::Usual },
        );
        append_together(&store, &broker, &bodies[1..]);
        assert_eq!(broker.stored(), bodies);

        broker.on(&[Request::SendBatch], move |_| refusal());
        let mut items = Vec::new();
        (0..2).for_each(|_| encode_batch_item(&mut items, 0, b"item", &[]).unwrap());
        let error =
            store.append_batch(&EncodedBatch { shared: job(""), items: &items }).unwrap_err();
        assert_eq!(error.status(), Status::BrokerRefused, "{error}");
    }
}

#[test]
fn delayed_messages_do_not_wait_for_the_answers_to_each_other() {
    let broker = Broker::start();
    let store = open(&broker.address, 10 * LONG_MS);
    broker.on(
        &[Request::Send],
        |count| if count < 19 { Reply::Bytes(Vec::new()) } else { Reply::Close },
    );
    let begun: Vec<_> =
        (0..20).map(|_| store.append_async(&job("a").delay(HOUR)).unwrap()).collect();
    wait_until(|| broker.stored().len() == 20);
    for future in begun {
        assert_eq!(future.wait().unwrap_err().status(), Status::OutcomeUnknown);
    }
}

#[test]
fn the_result_names_the_queue_that_the_broker_has_chosen() {
    let broker = Broker::with_priorities();
    let store = open(&broker.address, LONG_MS);
    let placed =
        json!({ "msgId": "7F00000100002A9F0000000000000007", "queueOffset": "3", "queueId": "2" });
    broker.on(&[Request::Send], move |_| Reply::fields(placed.clone()));
    assert_eq!(store.append(&job("a").priority(1)).unwrap().queue_id, 2);
    assert_eq!(broker.seen(Request::Send).len(), 1);
}

#[test]
fn a_message_gets_neither_the_priority_nor_the_timer_of_the_job_whose_properties_it_has() {
    let broker = Broker::with_priorities();
    let store = open(&broker.address, LONG_MS);
    let of_job = [("_SYS_MSG_PRIORITY_", "2"), ("CAIRN_PRIORITY", "2"), ("trace", "7")];
    let of_first_attempt = [("CLUSTER", "c"), ("UNIQ_KEY", "AB")];
    let of_retry = [("TIMER_OUT_MS", "1"), ("TIMER_ENQUEUE_MS", "1"), ("CAIRN_ATTEMPTS", "1")];
    let first_attempt = [&of_job[..], &of_first_attempt].concat();
    let retry = [&first_attempt[..], &of_retry].concat();
    let messages: [Message<'_>; 3] = [
        job("a").properties(&first_attempt),
        job("b").properties(&first_attempt).priority(1).delay(HOUR),
        job("c").properties(&retry),
    ];
    messages.iter().for_each(|message| assert!(store.append(message).is_ok()));
    let sent = |name| broker.sent_property(name);
    for name in ["_SYS_MSG_PRIORITY_", "CAIRN_PRIORITY"] {
        assert_eq!(sent(name), [None, Some("1".into()), None]);
    }
    assert_eq!(sent("trace"), vec![Some("7".to_owned()); 3]);
    assert_eq!(sent("CAIRN_ATTEMPTS"), [None, None, None]);
    assert_ne!(sent("UNIQ_KEY")[1].as_deref(), Some("AB"));
}
