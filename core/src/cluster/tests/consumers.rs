//! A consumer acknowledges only what is done, and tells when an acknowledgement is lost.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake};
use std::time::Duration;

use serde_json::{Value, json};

use super::scripted::{Broker, Reply};
use super::{LONG, job, open, wait_until};
use crate::protocol::remoting::Request;
use crate::sys::sync::Mutex;
use crate::{
    Consumer, ConsumerOptions, ConsumerWait, Delivery, Message, Polled, Status, Store, StoreOptions,
};

/// A record of the topic `t` with the queue offset 0.
fn record() -> Vec<u8> {
    record_of(&job("a job"))
}

fn record_of(message: &Message<'_>) -> Vec<u8> {
    let directory = tempfile::tempdir().unwrap();
    let options = StoreOptions::default().with(|it| it.segment_size_bytes = 1 << 16);
    let store = Store::open(directory.path(), &options).unwrap();
    let placed = store.append(message).unwrap();
    store.read_at(placed.physical_offset).unwrap().record().bytes().to_vec()
}

fn handle(pop_time_ms: u64) -> Value {
    json!({
        "popTime": pop_time_ms.to_string(), "invisibleTime": "30000", "reviveQid": "1",
        "startOffsetInfo": "0 0 0",
    })
}

/// A broker that answers the first POP of `t` with this. The POP before it is for retries.
fn broker_with(fields: Value, body: Vec<u8>) -> Broker {
    let broker = Broker::start();
    broker.on(&[Request::Pop], move |count| match count {
        1 => Reply::With(0, fields.clone(), body.clone()),
        _ => Reply::Usual,
    });
    broker
}

fn join(store: &Store) -> Consumer {
    store.consumer("g", ConsumerOptions::of_topic("t")).unwrap()
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, LONG).unwrap().pop().expect("a job is delivered")
}

#[test]
fn a_malformed_record_or_handle_is_an_error_and_is_not_acknowledged() {
    let whole = record();
    let mut changed = record();
    let body = whole.windows(5).position(|bytes| bytes == b"a job").unwrap();
    changed[body] ^= 1;
    let mut beyond = handle(1);
    beyond["startOffsetInfo"] = json!("0 0 1");
    let cut = whole[..whole.len() - 1].to_vec();
    for (fields, body) in
        [(handle(1), changed), (handle(1), cut), (json!({}), whole.clone()), (beyond, whole)]
    {
        let broker = broker_with(fields, body);
        let store = open(&broker.address, 60_000);
        assert_eq!(join(&store).poll(1, LONG).unwrap_err().status(), Status::Corruption);
        assert!(broker.seen(Request::Acknowledge).is_empty());
    }
}

#[test]
fn an_acknowledgement_is_repeated_until_the_broker_has_it() {
    let broker = broker_with(handle(1), record());
    broker.on(&[Request::Acknowledge], |count| match count {
        0 => Reply::code(2),
        1 => Reply::Close,
        _ => Reply::Usual,
    });
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    assert!(consumer.acknowledge(&next(&consumer)));
    consumer.commit().unwrap();
    assert_eq!(broker.seen(Request::Acknowledge).len(), 3);
}

#[test]
fn commit_and_close_report_an_acknowledgement_that_is_refused() {
    let broker = broker_with(handle(1), record());
    broker.on(&[Request::Acknowledge], |_| Reply::code(16));
    let store = open(&broker.address, 2000);
    let consumer = join(&store);
    assert!(consumer.acknowledge(&next(&consumer)));
    for error in [consumer.commit().unwrap_err(), store.close().unwrap_err()] {
        assert_eq!(error.status(), Status::BrokerUnavailable);
        assert!(error.to_string().contains("code 16"), "{error}");
    }
}

#[test]
fn a_job_is_not_acknowledged_before_its_retry_is_stored() {
    let broker = broker_with(handle(1), record());
    broker.on(&[Request::Send], |count| if count == 0 { Reply::code(13) } else { Reply::Usual });
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    let failed = next(&consumer);
    assert_eq!(consumer.retry_later(&failed).unwrap_err().status(), Status::BrokerRefused);
    consumer.commit().unwrap();
    assert!(broker.seen(Request::Acknowledge).is_empty());
    assert!(consumer.retry_later(&failed).unwrap());
    consumer.commit().unwrap();
    assert_eq!(
        (broker.stored(), broker.seen(Request::Acknowledge).len()),
        (vec!["a job".into()], 1)
    );
}

#[test]
fn a_retry_whose_slave_is_late_is_stored() {
    let broker = broker_with(handle(1), record());
    let placed = json!({ "msgId": "7F00000100002A9F0000000000000007", "queueOffset": "3" });
    broker.on(&[Request::Send], move |_| Reply::With(12, placed.clone(), Vec::new()));
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    consumer.commit().unwrap();
    assert_eq!([Request::Send, Request::Acknowledge].map(|it| broker.seen(it).len()), [1, 1]);
}

#[test]
fn the_consumer_repeats_a_retry_whose_answer_was_lost_and_that_it_cannot_find() {
    let broker = broker_with(handle(1), record());
    broker.on(&[Request::Send], |count| if count == 0 { Reply::Close } else { Reply::Usual });
    broker.on(&[Request::State], |_| Reply::code(16));
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    let error = consumer.retry_later(&next(&consumer)).unwrap_err();
    assert_eq!(error.status(), Status::OutcomeUnknown);
    wait_until(|| !broker.seen(Request::Acknowledge).is_empty());
    // Another thread looks for series from before a handover.
    let mut searches = broker.seen(Request::Search);
    searches.retain(|(fields, _)| !fields["key"].as_str().unwrap().starts_with("cairnlog:series"));
    assert_eq!([searches.len(), broker.seen(Request::Send).len()], [3, 2]);
}

#[test]
fn a_deferred_retry_does_not_wait_for_the_broker_but_a_commit_does() {
    let broker = broker_with(handle(1), record());
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    consumer.defer_endings();
    let failed = next(&consumer);
    // The broker is silent meanwhile.
    let state = broker.state.lock();
    assert!(consumer.retry_later(&failed).unwrap() && !consumer.acknowledge(&failed));
    drop(state);
    consumer.commit().unwrap();
    assert_eq!((broker.stored().len(), broker.seen(Request::Acknowledge).len()), (1, 1));
}

#[test]
fn a_poll_outlasts_a_paused_group_and_an_exception_of_the_broker() {
    let broker = Broker::start();
    let record = record();
    broker.on(&[Request::Pop], move |count| match count {
        0 => Reply::code(16),
        1 => Reply::code(1),
        _ => Reply::With(0, handle(1), record.clone()),
    });
    let store = open(&broker.address, 60_000);
    assert_eq!(next(&join(&store)).message().body(), b"a job");
}

#[test]
fn the_acknowledgement_has_the_handle_of_the_last_renewal() {
    let broker = broker_with(handle(1), record());
    broker.on(&[Request::Hide], |_| Reply::fields(handle(77)));
    let store = open(&broker.address, 60_000);
    let mut options = ConsumerOptions::of_topic("t");
    // The lease is then the shortest one, and is renewed when half of it is over.
    options.consume_timeout_ms = 1;
    options.auto_extend = true;
    let consumer = store.consumer("g", options).unwrap();
    let running = next(&consumer);
    wait_until(|| !broker.seen(Request::Hide).is_empty());
    assert!(consumer.acknowledge(&running));
    consumer.commit().unwrap();
    assert!(broker.seen(Request::Acknowledge)[0].1.contains(r#""pt":77"#));
}

#[test]
fn a_job_at_which_its_worker_has_closed_counts_that_in_its_copy() {
    let broker = broker_with(handle(1), record());
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    let _running = next(&consumer);
    consumer.close();
    assert_eq!(broker.sent_property("CAIRN_CLOSES").pop(), Some(Some("1".into())));
}

#[test]
fn a_poll_outlasts_lost_answers() {
    let broker = Broker::start();
    let record = record();
    broker.on(&[Request::Pop], |_| Reply::Close);
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    assert!(consumer.poll(1, Duration::from_millis(100)).unwrap().is_empty());
    broker.on(&[Request::Pop], move |_| Reply::With(0, handle(1), record.clone()));
    assert_eq!(next(&consumer).message().body(), b"a job");
}

#[test]
fn a_broker_without_the_topic_of_retries_gets_it_again() {
    let broker = Broker::start();
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    let record = record();
    broker.on(&[Request::Topic], |_| Reply::code(17));
    broker.on(&[Request::Pop], move |count| match count {
        0 => Reply::code(17),
        _ => Reply::With(0, handle(1), record.clone()),
    });
    assert_eq!(next(&consumer).message().body(), b"a job");
    assert_eq!(broker.seen(Request::CreateTopic)[0].0["topic"], "%CAIRN_RETRY%g");
}

/// Polls again as soon as it is woken, on the thread that wakes it.
struct PollsAtOnce(Consumer, Mutex<Option<ConsumerWait>>, AtomicBool);

impl Wake for PollsAtOnce {
    fn wake(self: Arc<Self>) {
        // The poll itself can wake the task again.
        let Some(mut kept) = self.1.try_lock() else { return };
        *kept = None;
        while let Ok(Polled::Nothing(mut wait)) = self.0.poll_async(1) {
            let waker = Arc::clone(&self).into();
            if Pin::new(&mut wait).poll(&mut Context::from_waker(&waker)).is_pending() {
                *kept = Some(wait);
                return;
            }
        }
        self.2.store(true, Ordering::SeqCst);
    }
}

#[test]
fn a_task_that_polls_when_it_is_woken_does_not_block_the_connection() {
    let broker = Broker::start();
    let record = record();
    let store = open(&broker.address, 60_000);
    let task = Arc::new(PollsAtOnce(join(&store), Mutex::default(), AtomicBool::default()));
    broker.on(&[Request::Pop], move |count| match count {
        ..20 => Reply::Usual,
        _ => Reply::With(0, handle(1), record.clone()),
    });
    // This stands for the timer of a runtime.
    wait_until(|| {
        Arc::clone(&task).wake();
        task.2.load(Ordering::SeqCst)
    });
}

#[test]
fn each_queue_has_its_turn_before_an_empty_one_is_asked_again() {
    let broker = Broker::with_priorities();
    broker.on(&[Request::Notify], |_| Reply::fields(json!({ "hasMsg": "true" })));
    let store = open(&broker.address, 60_000);
    assert!(join(&store).poll(1, Duration::ZERO).unwrap().is_empty());
    let pops = broker.seen(Request::Pop);
    // The topic and both retry topics have each priority.
    let wanted: Vec<_> = (0..30).rev().map(|turn| json!((turn / 3).to_string())).collect();
    let asked: Vec<_> = pops.iter().take(30).map(|(fields, _)| fields["queueId"].clone()).collect();
    assert_eq!(asked, wanted);
}

#[test]
fn a_poll_believes_notifications_but_an_idle_consumer_verifies_them() {
    let broker = broker_with(handle(1), record());
    broker.on(&[Request::Notify], |_| Reply::fields(json!({ "hasMsg": "false" })));
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    assert!(consumer.poll(1, Duration::ZERO).unwrap().is_empty());
    assert!(broker.seen(Request::Pop).is_empty());
    assert_eq!(next(&consumer).message().body(), b"a job");
}

#[test]
fn threads_do_not_wait_for_each_other_while_a_queue_has_jobs_for_all() {
    let mut fields = handle(1);
    fields["restNum"] = json!("100");
    let broker = broker_with(fields, record());
    let store = open(&broker.address, 600_000);
    let consumer = join(&store);
    assert!(consumer.acknowledge(&next(&consumer)));
    // No POP ends before four are in flight.
    broker.on(&[Request::Pop], |count| match count {
        ..3 => Reply::Bytes(Vec::new()),
        _ => Reply::Close,
    });
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| consumer.poll(1, LONG));
        }
        wait_until(|| broker.seen(Request::Pop).len() >= 2 + 4);
        consumer.close();
    });
}

#[test]
fn a_retry_goes_to_a_shared_queue_if_its_topic_cannot_claim_one() {
    let broker = broker_with(handle(1), record());
    broker.on(&[Request::Values], |_| Reply::body(&json!({ "table": { "topic other 1": "" } })));
    broker.on(&[Request::Lock], |_| Reply::code(16));
    let store = open(&broker.address, 60_000);
    let consumer = join(&store);
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    assert_eq!(broker.seen(Request::Lock).len(), 1);
    assert_eq!(broker.seen(Request::Send)[0].0["e"], "0");
}

#[test]
fn a_copy_has_the_priority_of_rocketmq_only_if_that_names_its_queue() {
    let claims = json!({ "topic other 10": "", "queue t 2 10 a": "" });
    for (table, queue_id, theirs) in [(json!({}), "2", Some("2")), (claims, "10", None)] {
        let broker = Broker::with_priorities();
        broker.on(&[Request::Values], move |_| Reply::body(&json!({ "table": table })));
        let mut fields = handle(1);
        fields["startOffsetInfo"] = json!("0 2 0");
        let record = record_of(&job("urgent").queue_id(2));
        broker.on(&[Request::Pop], move |_| Reply::With(0, fields.clone(), record.clone()));
        let store = open(&broker.address, 60_000);
        let consumer = join(&store);
        assert!(consumer.give_back(&next(&consumer)));
        assert_eq!(broker.seen(Request::Send)[0].0["e"], queue_id);
        assert_eq!(broker.sent_property("CAIRN_PRIORITY")[0].as_deref(), Some("2"));
        assert_eq!(broker.sent_property("_SYS_MSG_PRIORITY_")[0].as_deref(), theirs);
    }
}

#[test]
fn the_retries_of_several_jobs_do_not_wait_for_the_answers_to_each_other() {
    let broker = Broker::start();
    let record = record();
    broker.on(&[Request::Pop], move |_| Reply::With(0, handle(1), record.clone()));
    let store = open(&broker.address, 600_000);
    let consumer = join(&store);
    let jobs: Vec<_> = (0..5).map(|_| next(&consumer)).collect();
    // No request ends before five are in flight.
    broker.on(&[Request::Send], |count| match count {
        ..4 => Reply::Bytes(Vec::new()),
        4 => Reply::Close,
        _ => Reply::Usual,
    });
    broker.on(&[Request::State], |_| Reply::code(16));
    std::thread::scope(|scope| {
        let retried = scope.spawn(|| consumer.retry_all_later(&jobs));
        wait_until(|| broker.stored().len() >= 5);
        assert_eq!(retried.join().unwrap().unwrap_err().status(), Status::OutcomeUnknown);
    });
}

#[test]
fn a_scan_finds_a_job_of_which_no_watch_is_told() {
    let broker = Broker::with_priorities();
    let has_job = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&has_job);
    broker.on_fields(&[Request::Notify], move |fields| {
        let is_asked =
            fields["topic"] == "t" && ["-1", "9"].iter().any(|it| fields["queueId"] == *it);
        let has_one = is_asked && seen.load(Ordering::SeqCst);
        match fields["pollTime"].as_str() {
            Some("0") => Reply::fields(json!({ "hasMsg": has_one.to_string() })),
            _ => Reply::Bytes(Vec::new()),
        }
    });
    let store = open(&broker.address, 600_000);
    let consumer = join(&store);
    assert!(consumer.poll(1, Duration::ZERO).unwrap().is_empty());
    let probes_of = |topic: &str| {
        let mut seen = broker.seen(Request::Notify);
        seen.retain(|(it, _)| {
            it["topic"] == topic && it["queueId"] == "9" && it["pollTime"] == "0"
        });
        seen.len()
    };
    has_job.store(true, Ordering::SeqCst);
    wait_until(|| consumer.poll(1, Duration::ZERO).unwrap().is_empty() && probes_of("t") > 1);
    assert_eq!(probes_of("%CAIRN_RETRY%g"), 1);
}
