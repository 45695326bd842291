//! The calls that a role refuses. Every other call answers as it does in an exclusive store.

use std::fmt::Debug;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use cairnlog::bindings::Source;
use cairnlog::{
    Completion, CompletionSink, ConsumerOptions, DelayQuery, EncodedBatch, Filter, FlushMode,
    Message, PhysicalOffset, QueueOffset, ReadRequest, Result, Role, ScanOptions, Status, Store,
    StoreOptions, TransactionAnswer, TransactionCheck, encode_batch,
};

use crate::common::{LONG, patient_options, wait_until};
use crate::replication::{open_master, slave_of};
use crate::roles::{TestRole, TestStore};
use crate::waits::output;

in_each_role!(
    only_a_shared_store_refuses_the_calls_of_replication,
    a_duplicate_at_the_end_does_not_spare_the_sync,
    an_open_store_answers_as_an_exclusive_one,
    a_closed_store_answers_as_an_exclusive_one,
    a_store_without_queues_answers_as_an_exclusive_one,
    a_blocked_dispatcher_is_reported,
    a_checker_ends_an_open_transaction,
    stopping_listeners_ends_only_the_consumers_of_the_caller,
);

const START: PhysicalOffset = PhysicalOffset::new(0);

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 64 * 1024;
    options.flush_mode = FlushMode::Sync;
    options
}

/// Opens another store as the slave of an exclusive store.
fn open_as_slave() -> Result<()> {
    let one = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let (_master, address) = open_master(&one, options());
    TestStore::open(other.path(), &slave_of(&address))?.close()
}

type Call = fn(&Store) -> Result<()>;

/// All calls that a shared store refuses, as leader and as client. An exclusive store has them all.
const REFUSED_IF_SHARED: [(&str, Call); 4] = [
    ("promote", Store::promote),
    ("promote_to", |store| store.promote_to(Role::SyncMaster)),
    ("settings_for_broker", |store| store.settings_for_broker().map(drop)),
    ("open with a role", |_| open_as_slave()),
];

fn only_a_shared_store_refuses_the_calls_of_replication() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options()).unwrap();
    let is_shared = TestRole::current() != TestRole::Exclusive;
    assert_eq!(Store::is_shared(directory.path()), is_shared);
    for (name, call) in REFUSED_IF_SHARED {
        if is_shared || name.starts_with("promote") {
            // An exclusive store can be promoted only if it is a slave.
            let reason = if is_shared { "share" } else { "slave" };
            let error = call(&store).expect_err(name);
            assert_eq!(error.status(), Status::InvalidArgument, "{name}: {error}");
            assert!(error.to_string().contains(reason), "{name}: {error}");
        } else {
            call(&store).expect(name);
        }
    }
    store.append(&Message::new("t", b"still open")).unwrap();
    store.close().unwrap();
    assert!(!Store::is_shared(directory.path()));
}

/// The answers of a store, each after the name of its call. They have no physical offsets or sizes,
/// because the records of a client are longer.
#[derive(Default)]
struct Answers(Vec<String>);

impl Answers {
    fn value(&mut self, call: &str, answer: impl Debug) {
        self.0.push(format!("{call}: {answer:?}"));
    }

    fn result(&mut self, call: &str, answer: Result<impl Debug>) {
        self.value(call, answer.map_err(|error| error.status()));
    }
}

/// Compares the answers in the role of the test with those of an exclusive store. Returns them.
fn compare(ask: fn() -> Answers) -> Vec<String> {
    let Answers(expected) = TestRole::Exclusive.run(ask);
    let Answers(found) = ask();
    let different = expected.iter().zip(&found).filter(|(expected, found)| expected != found);
    let lines = different.map(|(expected, found)| format!("expected {expected}\n   found {found}"));
    let lines: Vec<_> = lines.collect();
    assert!(lines.is_empty(), "\n{}", lines.join("\n"));
    assert_eq!(found.len(), expected.len());
    found
}

struct Sink(mpsc::Sender<Completion>);

impl CompletionSink for Sink {
    fn complete(&self, group: Vec<Completion>) {
        group.into_iter().for_each(|completion| self.0.send(completion).unwrap());
    }
}

/// Appends in each way that leaves the wait to the caller: seven messages to `t`, and an inner
/// batch of two to `inner`. One more append is refused.
fn ask_appends(store: &Store, answers: &mut Answers) {
    let message = Message::new("t", b"body");
    let items = encode_batch(&[Message { topic: "", ..message }; 2]).unwrap();
    let batch = |topic| EncodedBatch { shared: Message::new(topic, b""), items: &items };
    for (call, begun) in [
        ("begin_append_and_wait", store.begin_append_and_wait(&message)),
        ("begin_append_batch", store.begin_append_batch(&batch("t"))),
        ("begin_append_inner_batch", store.begin_append_inner_batch(&batch("inner"))),
    ] {
        let placed = begun.and_then(|(placed, pending)| pending.wait().map(|()| placed));
        answers.result(call, placed.map(|it| (it.queue_offset, it.message_count)));
    }
    let mut results = Vec::new();
    let many = [message, message, Message::new("t", b"")];
    let (pending, outcome) = store.begin_append_many(&many, &mut results);
    let offsets: Vec<_> = results.iter().map(|placed| placed.queue_offset).collect();
    answers.result("begin_append_many", outcome);
    answers.result("begin_append_many, stored", pending.wait().map(|()| offsets));
    let placed = store.append_async(&message).and_then(output);
    answers.result("append_async", placed.map(|placed| placed.queue_offset));
    let (sender, completions) = mpsc::channel();
    let sink: Arc<dyn CompletionSink> = Arc::new(Sink(sender));
    let completed = store.append_to_sink(&message, &sink, 7).map(|placed| {
        let completion = completions.recv_timeout(LONG).unwrap();
        (placed.queue_offset, completion.token, completion.result.unwrap() == placed)
    });
    answers.result("append_to_sink", completed);
}

/// Asks the calls that cannot fail. `end` is the end of the log, whose messages are all durable.
fn ask_state(store: &Store, end: PhysicalOffset, answers: &mut Answers) {
    answers.value("is_closed", store.is_closed());
    answers.value("segment_size_bytes", store.segment_size_bytes());
    for (call, offset) in [
        ("min_offset", store.min_offset()),
        ("max_offset", store.max_offset()),
        ("committed_offset", store.committed_offset()),
        ("durable_offset", store.durable_offset()),
        ("dispatched_offset", store.dispatched_offset()),
    ] {
        answers.value(call, if offset == end { "end".to_owned() } else { offset.to_string() });
    }
    for (topic, queue_id) in [("t", 0), ("t", 1), ("inner", 0), ("none", 0)] {
        answers.value("next_queue_offset", (topic, store.next_queue_offset(topic, queue_id).get()));
    }
    answers.value("dispatch_error", store.dispatch_error().map(|error| error.status()));
    let stats = store.stats();
    let topics: Vec<_> = stats.topics.iter().map(|it| (&it.topic, it.messages)).collect();
    answers.value("stats.messages", stats.messages);
    answers.value("stats.topics", topics);
    answers.value("stats.refused", stats.refused);
    answers.value("stats.bytes is the log", stats.bytes == end.get());
    answers.value("stats has syncs", stats.syncs > 0);
    let metrics = store.metrics();
    answers.value("metrics", (metrics.messages, metrics.refused, metrics.bytes == end.get()));
    let status = store.replication_status();
    answers.value("replication_status", (status.role, status.end == end, status.peers.len()));
    let report = store.recovery_report();
    answers.value("recovery_report", (report.min_offset, report.end_offset, &report.damage));
}

/// Asks the calls that can fail, and that change no message.
fn ask_the_rest(store: &Store, end: PhysicalOffset, answers: &mut Answers) {
    let beyond = PhysicalOffset::new(end.get() + 1);
    let first = QueueOffset::new(0);
    answers.result("wait_durable", store.wait_durable(end, LONG));
    answers.result("wait_durable beyond the end", store.wait_durable(beyond, LONG));
    answers.result("wait_dispatched", store.wait_dispatched(end, LONG));
    answers.result("wait_dispatched beyond the end", store.wait_dispatched(beyond, Duration::ZERO));
    answers.result("wait_dispatched_async", store.wait_dispatched_async(end).map(output));
    answers.result("queue_range", store.queue_range("t", 0));
    let of_topic = store.tail_of_topic("t", first, &Filter::all());
    let found = of_topic.and_then(|mut tail| tail.read_many(1, Duration::ZERO));
    answers.result("tail_of_topic", found.map(|found| found.len()));
    answers.result("begin_flush", store.begin_flush().and_then(output));
    let newest_first = ScanOptions::new().reverse(true);
    answers.result("scan_with", store.scan_with(&newest_first).map(Iterator::count));
    answers.result("scan_from", store.scan_from(START).map(Iterator::count));
    answers.result("read", store.read(&ReadRequest::new("t", 0, 0)).map(|it| it.next_offset()));
    answers.result("topics", store.topics());
    answers.result("queue", store.queue("t", 0).map(drop));
    answers.result("create_topic", store.create_topic("t", 2));
    answers.result("delays", store.delays(&DelayQuery::default()).map(|found| found.count));
    answers.result("cancel", store.cancel("t", "none"));
    answers.result("cancel_ready", store.cancel_ready("t", "none"));
    answers.result("job_state", store.job_state("g", &"0".repeat(32)));
    answers.result("purge_topic", store.purge_topic("%DLQ%g"));
    answers.result("delete_topic", store.delete_topic("%DLQ%g"));
    answers.result("open_transactions", store.open_transactions());
    answers.result("commit_offset", store.commit_offset("g", "t", 0, first));
    answers.result("persist_offsets", store.persist_offsets());
    answers.result("groups", store.groups());
    answers.result("group_progress", store.group_progress("g").map(|queues| queues.len()));
    answers.result("retry_dead_letters", store.retry_dead_letters("g"));
    answers.result("delete_group", store.delete_group("g"));
    answers.result("consumer", store.consumer("h", ConsumerOptions::of_topic("t")).map(drop));
    answers.result("remove_before", store.remove_before(START));
    answers.result("remove_consumed", store.remove_consumed());
}

fn ask_open_store(options: &StoreOptions) -> Answers {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), options).unwrap();
    let mut answers = Answers::default();
    ask_appends(&store, &mut answers);
    let end = store.max_offset();
    ask_the_rest(&store, end, &mut answers);
    ask_state(&store, end, &mut answers);
    answers
}

/// Checks answers that do not depend on the queues, so that a comparison proves something.
fn assert_counted(answers: &[String]) {
    for line in ["durable_offset: \"end\"", "next_queue_offset: (\"t\", 7)", "stats.messages: 9"] {
        assert!(answers.iter().any(|answer| answer == line), "{line} in {answers:#?}");
    }
}

fn an_open_store_answers_as_an_exclusive_one() {
    assert_counted(&compare(|| ask_open_store(&options())));
}

fn a_store_without_queues_answers_as_an_exclusive_one() {
    assert_counted(&compare(|| {
        let mut options = options();
        options.consume_queue_enable = false;
        ask_open_store(&options)
    }));
}

fn a_closed_store_answers_as_an_exclusive_one() {
    assert_counted(&compare(|| {
        let directory = tempfile::tempdir().unwrap();
        let store = TestStore::open(directory.path(), &options()).unwrap();
        ask_appends(&store, &mut Answers::default());
        let end = store.max_offset();
        assert!(store.wait_dispatched(end, LONG).unwrap());
        let mut answers = Answers::default();
        // The leader of a client stays open.
        answers.result("close_without_waiting", store.close_without_waiting());
        ask_state(&store, end, &mut answers);
        ask_the_rest(&store, end, &mut answers);
        ask_appends(&store, &mut answers);
        answers.result("close", store.close());
        answers
    }));
}

/// The result of a duplicate has the position of an earlier message, which is durable already.
fn a_duplicate_at_the_end_does_not_spare_the_sync() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options();
    options.flush_mode = FlushMode::Sync;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let unique = Message::new("t", b"x").unique_key("key");
    store.append(&unique).unwrap();
    // The leader gathers short calls, and answers long ones one by one.
    for count in [1, 100] {
        let mut messages = vec![Message::new("t", b"new"); count];
        let mut results = Vec::new();
        messages.push(unique);
        store.append_many(&messages, &mut results).unwrap();
        assert!(store.durable_offset() >= results[count - 1].end_offset());
    }
}

fn a_blocked_dispatcher_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options()).unwrap();
    let before = store.append(&Message::new("t", b"x")).unwrap().end_offset();
    assert!(store.wait_dispatched(before, LONG).unwrap());
    // A file has the name that the directory of the topic needs.
    let obstacle = directory.path().join("consumequeue/blocked");
    std::fs::write(&obstacle, "").unwrap();
    let end = store.append(&Message::new("blocked", b"x")).unwrap().end_offset();
    wait_until(|| store.leader().dispatch_error().is_some());
    let error = store.dispatch_error().expect("the dispatcher is blocked");
    assert_eq!(error.status(), Status::DispatchBlocked);
    assert!(error.to_string().contains("consumequeue/blocked"), "{error}");
    assert_eq!(store.dispatched_offset(), before);
    let error = store.read(&ReadRequest::new("blocked", 0, 0)).unwrap_err();
    assert_eq!(error.status(), Status::DispatchBlocked, "{error}");
    std::fs::remove_file(obstacle).unwrap();
    assert!(store.wait_dispatched(end, LONG).unwrap());
    wait_until(|| store.dispatch_error().is_none());
    store.close().unwrap();
}

fn a_checker_ends_an_open_transaction() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options();
    options.transaction_timeout_ms = 1;
    options.transaction_check_interval_ms = 10;
    options.transaction_check_max = 1_000_000;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let checker = |_: &TransactionCheck| TransactionAnswer::Commit;
    store.set_transaction_checker(Arc::new(checker)).unwrap();
    store.begin_transaction(&Message::new("t", b"x")).unwrap();
    assert!(store.wait_message("t", 0, QueueOffset::new(0), LONG).unwrap());
    wait_until(|| store.open_transactions().unwrap().is_empty());
    store.close().unwrap();
}

fn stopping_listeners_ends_only_the_consumers_of_the_caller() {
    for stop in [Store::stop_listeners, Store::finish_listeners] {
        let directory = tempfile::tempdir().unwrap();
        let store = TestStore::open(directory.path(), &options()).unwrap();
        let join = |store: &Store, group| store.consumer(group, ConsumerOptions::of_topic("t"));
        let own = join(&store, "own").unwrap();
        let mut shared = options();
        shared.shared = true;
        let other = (TestRole::current() != TestRole::Exclusive).then(|| {
            let other = Store::open(directory.path(), &shared).unwrap();
            (join(&other, "other").unwrap(), other)
        });
        stop(&store);
        // The store stays open, so that listeners can finish.
        store.append(&Message::new("t", b"x")).unwrap();
        assert!(own.is_at_end(), "the consumer of the caller continues");
        if let Some((consumer, _)) = &other {
            assert_eq!(consumer.poll(1, LONG).unwrap().len(), 1);
        }
    }
}
