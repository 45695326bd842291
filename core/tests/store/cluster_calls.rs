//! The calls that a cluster refuses, and those whose answers it compares with a directory's.

use std::sync::Arc;
use std::time::Duration;

use cairnlog::{
    ConsumerOptions, DelayQuery, EncodedBatch, JobSet, Message, PhysicalOffset, QueueOffset,
    ReadRequest, Result, Status, Store, StoreOptions, TimeBoundary, TransactionAnswer,
    TransactionCheck, encode_batch,
};

use crate::common::{LONG, wait_until};
use crate::roles::{TestRole, open_small};

in_each_role!(
    each_refused_call_has_one_status_and_its_name,
    the_other_calls_answer_as_a_directory_does,
    a_transaction_ends_once,
    a_checker_ends_the_transaction_of_another_process,
    a_delayed_job_is_listed_and_cancelled,
    two_processes_keep_one_series,
);

const START: PhysicalOffset = PhysicalOffset::new(0);
const HOUR: Duration = Duration::from_secs(3600);

fn job() -> Message<'static> {
    Message::new("t", b"job")
}

fn join(store: &Store, name: &str, value: &str) -> Result<()> {
    let mut options = ConsumerOptions::of_topic("t");
    options.set(name, value)?;
    store.consumer("g", options).map(drop)
}

fn reopen(store: &Store, name: &str, value: &str) -> Result<()> {
    let mut options = StoreOptions::default();
    options.set(name, value)?;
    Store::open(store.path(), &options).map(drop)
}

type Call = fn(&Store) -> Result<()>;

/// Each has a word that its error must have. `docs/reference/cluster.md` lists these calls.
const REFUSED: [(&str, Call); 49] = [
    ("append_if", |store| store.append_if(&job(), QueueOffset::new(0)).map(drop)),
    ("unique_key", |store| store.append(&job().unique_key("k")).map(drop)),
    ("debounce", |store| store.append(&job().delay(HOUR).debounce("k")).map(drop)),
    ("no_overlap", |store| store.every("1h", "k", &job().no_overlap()).map(drop)),
    ("append_inner_batch", |store| {
        let items = encode_batch(&[job()])?;
        store.append_inner_batch(&EncodedBatch { shared: job(), items: &items }).map(drop)
    }),
    ("scan", |store| store.scan(START).map(drop)),
    ("read_at", |store| store.read_at(START).map(drop)),
    ("read_log", |store| store.read_log(START, 1, 1).map(drop)),
    ("wait_readable", |store| store.wait_readable(START, Duration::ZERO).map(drop)),
    ("wait_durable", |store| store.wait_durable(START, LONG)),
    ("persist_offsets", Store::persist_offsets),
    ("delays", |store| store.delays(&DelayQuery::default()).map(drop)),
    ("job_state", |store| store.job_state("g", &"0".repeat(32)).map(drop)),
    ("result", |store| store.result("g", &"0".repeat(32), LONG).map(drop)),
    ("cancel_ready", |store| store.cancel_ready("t", "k").map(drop)),
    ("jobs", |store| store.job_page("g", "t", JobSet::Ready, None, 1).map(drop)),
    ("job", |store| store.job("g", &"0".repeat(32)).map(drop)),
    ("series", |store| store.series(None).map(drop)),
    ("workers", |store| store.workers("g").map(drop)),
    ("pause", |store| store.pause("g", None)),
    ("resume", |store| store.resume("g", None)),
    ("run_now", |store| store.run_now("g", &"0".repeat(32)).map(drop)),
    ("skip_run", |store| store.skip_run(&"0".repeat(32)).map(drop)),
    ("run_series_now", |store| store.run_series_now("t", "k").map(drop)),
    ("retry_jobs", |store| store.retry_jobs("g", "t", JobSet::Dead).map(drop)),
    ("delete_jobs", |store| store.delete_jobs("g", "t", JobSet::Dead).map(drop)),
    ("cancel_job", |store| store.cancel_job(&"0".repeat(32)).map(drop)),
    ("unsubscribe", |store| store.unsubscribe("g", "t").map(drop)),
    ("purge_topic", |store| store.purge_topic("t")),
    ("delete_topic", |store| store.delete_topic("t").map(drop)),
    ("delete_group", |store| store.delete_group("g").map(drop)),
    ("retry_dead_letter", |store| store.retry_dead_letter("g", &"0".repeat(32)).map(drop)),
    ("delete_dead_letter", |store| store.delete_dead_letter("g", &"0".repeat(32)).map(drop)),
    ("open_transactions", |store| store.open_transactions().map(drop)),
    ("by its offset", |store| store.commit_transaction(START).map(drop)),
    ("remove_expired", |store| store.remove_expired().map(drop)),
    ("remove_consumed", |store| store.remove_consumed().map(drop)),
    ("remove_before", |store| store.remove_before(START).map(drop)),
    ("promote", Store::promote),
    ("open_reader", |store| Store::open_reader(store.path(), &StoreOptions::default()).map(drop)),
    ("broadcasting", |store| join(store, "mode", "broadcasting")),
    ("continues", |store| join(store, "continues", "old")),
    ("group_max_in_flight", |store| join(store, "group_max_in_flight", "1")),
    ("key_max_in_flight", |store| join(store, "key_max_in_flight", "1")),
    ("topic_key_max_in_flight", |store| join(store, "topic_key_max_in_flight", "t=1")),
    ("group_rate", |store| join(store, "group_rate", "1/s")),
    ("retry topic", |store| store.consumer("g", ConsumerOptions::of_topic("%RETRY%g")).map(drop)),
    ("role", |store| reopen(store, "role", "async_master")),
    ("consume_queue_enable", |store| reopen(store, "consume_queue_enable", "false")),
];

fn each_refused_call_has_one_status_and_its_name() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    for (name, call) in REFUSED {
        let error = call(&store).expect_err(name);
        assert_eq!(error.status(), Status::Unsupported, "{name}: {error}");
        assert!(error.to_string().contains(name), "{name}: {error}");
    }
    assert_eq!((store.topics().unwrap(), store.groups().unwrap()), (vec![], vec![]));
}

fn answers() -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let mut answers = Vec::new();
    macro_rules! ask {
        ($call:expr) => {
            answers.push(format!("{}: {:?}", stringify!($call), $call.map_err(|it| it.status())))
        };
    }
    let at = |it: cairnlog::AppendResult| (it.queue_id, it.queue_offset, it.message_count);
    let keyed = job().queue_id(3).tag("red").keys(&["k"]).properties(&[("caf\u{e9}", "\u{1f350}")]);
    let id = store.append(&keyed).unwrap().offset_message_id();
    let items = encode_batch(&[job(), keyed.queue_id(0)]).unwrap();
    let mut results = Vec::new();
    ask!(store.append_batch(&EncodedBatch { shared: job(), items: &items }).map(at));
    ask!(store.append_async(&job()).and_then(|future| future.wait()).map(at));
    ask!(store.queue("t", 1).and_then(|queue| queue.append(&job())).map(at));
    ask!(store.append_many(&[job(), job(), Message::new("t", b"")], &mut results));
    ask!(Result::Ok(results.iter().copied().map(at).collect::<Vec<_>>()));
    ask!(store.append(&Message::new("a b", b"x")).map(at));
    ask!(store.append(&job().priority(1)).map(at));
    ask!(store.wait_dispatched(store.max_offset(), LONG));
    ask!(Result::Ok(store.next_queue_offset("t", 0)));
    ask!(store.topics());
    ask!(store.queues_of("t"));
    let seen = |it: &cairnlog::MessageView| {
        let text = |name| it.property(name).map(std::borrow::Cow::into_owned);
        (it.queue_id(), it.queue_offset(), ["TAGS", "KEYS", "caf\u{e9}"].map(text))
    };
    for (topic, queue_id, offset) in [("t", 0, 1), ("t", 0, 5), ("t", 0, 9), ("t", 3, 0)] {
        let batch = store.read(&ReadRequest::new(topic, queue_id, offset).max_messages(3));
        let all = |it: &cairnlog::QueueBatch| it.messages().iter().map(seen).collect::<Vec<_>>();
        ask!(batch.map(|it| (it.outcome(), it.next_offset(), all(&it))));
    }
    for topic in ["t", "none"] {
        ask!(store.queue_range(topic, 0));
        ask!(store.offset_at_time(topic, 0, 0, TimeBoundary::Lower));
        ask!(store.query_key(topic, "k", 0, i64::MAX, 9).map(|found| found.len()));
        ask!(store.find_by_message_id(topic, &id).map(|found| found.as_ref().map(seen)));
    }
    ask!(store.commit_offset("g", "t", 0, QueueOffset::new(2)));
    ask!(store.commit_offset("g", "t", 0, QueueOffset::new(6)));
    ask!(store.consumer_offset("g", "t", 0));
    ask!(store.groups());
    let ageless = |it: cairnlog::Backlog| (it.ready, it.running, it.scheduled, it.dead, it.paused);
    ask!(store.backlog("g", "t").map(ageless));
    ask!(store.flush());
    ask!(store.close());
    ask!(store.append(&job()).map(at));
    ask!(store.read(&ReadRequest::new("t", 0, 0)).map(drop));
    ask!(store.groups());
    answers
}

fn the_other_calls_answer_as_a_directory_does() {
    let expected = TestRole::Exclusive.run(answers);
    let found = answers();
    let different: Vec<_> = expected.iter().zip(&found).filter(|(a, b)| a != b).collect();
    assert!(different.is_empty(), "{different:#?}");
}

fn bodies(store: &Store) -> Vec<String> {
    let batch = store.read(&ReadRequest::new("t", 0, 0)).unwrap();
    batch.messages().iter().map(|message| message.text().unwrap().into_owned()).collect()
}

/// A broker would store the message again for each commit.
fn a_transaction_ends_once() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let begin = |body: &str| store.begin_transaction(&Message::new("t", body.as_bytes())).unwrap();
    let [paid, refused, by_offset] = ["paid", "refused", "by offset"].map(begin);
    assert!(bodies(&store).is_empty());
    paid.commit().unwrap();
    refused.rollback().unwrap();
    store.commit_transaction(by_offset.half_offset()).unwrap();
    for ended in [paid, refused, by_offset] {
        assert_eq!(ended.commit().unwrap_err().status(), Status::NoSuchTransaction);
    }
    assert_eq!(bodies(&store), ["paid", "by offset"]);
}

fn a_checker_ends_the_transaction_of_another_process() {
    let directory = tempfile::tempdir().unwrap();
    let [first, second] = [(); 2].map(|()| open_small(directory.path()));
    for body in ["refused", "paid"] {
        first.begin_transaction(&Message::new("t", body.as_bytes())).unwrap();
    }
    first.close().unwrap();
    let checker = |check: &TransactionCheck| match check.message().body() {
        b"paid" => TransactionAnswer::Commit,
        _ => TransactionAnswer::Rollback,
    };
    second.set_transaction_checker(Arc::new(checker)).unwrap();
    assert!(second.wait_message("t", 0, QueueOffset::new(0), LONG).unwrap());
    assert_eq!(bodies(&second), ["paid"]);
}

fn a_delayed_job_is_listed_and_cancelled() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let append = |body: &str, seconds| {
        let delay = Duration::from_secs(seconds);
        store.append(&Message::new("t", body.as_bytes()).keys(&[body]).delay(delay)).unwrap()
    };
    // A slow broker must not deliver the jobs before they are cancelled.
    let by_id = append("by-id", 40).offset_message_id();
    append("by-key", 40);
    let due_ms = append("kept", 42).store_timestamp_ms + 42_000;
    let count = |key| store.delays(&DelayQuery { topic: Some("t"), key: Some(key), limit: 9 });
    assert_eq!(count("by-key").unwrap().count, 1);
    assert_eq!(["by-key", "by-key", &by_id].map(|key| store.cancel("t", key).unwrap()), [1, 0, 1]);
    assert_eq!(count("by-key").unwrap().count, 0);
    assert!(store.wait_message("t", 0, QueueOffset::new(0), LONG).unwrap());
    assert_eq!(bodies(&store), ["kept"]);
    let read = store.read(&ReadRequest::new("t", 0, 0)).unwrap();
    assert!(read.messages()[0].store_timestamp_ms() >= due_ms - 1000);
}

fn two_processes_keep_one_series() {
    let directory = tempfile::tempdir().unwrap();
    let stores = [(); 2].map(|()| open_small(directory.path()));
    let begun = stores.each_ref().map(|store| store.every("1s", "tick", &job()).unwrap());
    assert_eq!(begun.map(|result| result.is_repeated), [false, true]);
    let [first, second] = &stores;
    let begin = std::time::Instant::now();
    wait_until(|| bodies(first).len() >= 4);
    assert!(begin.elapsed() > Duration::from_secs(2), "each process has appended its own runs");
    first.close().unwrap();
    let before = bodies(second).len();
    wait_until(|| bodies(second).len() > before);
    assert_eq!([(); 2].map(|()| second.cancel("t", "tick").unwrap()), [1, 0]);
}
