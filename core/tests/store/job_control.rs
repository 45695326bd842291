//! Debounce, keys that count until a job is finished, the state of a job, and cancelling, purging
//! and deleting. `src/tests/job_control.rs` mixes them with time, retention and crashes.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use cairnlog::JobState::{Cancelled, Dead, Finished, Ready, Running, Scheduled, Unknown};
use cairnlog::{
    Compression, Consumer, ConsumerOptions, DelayQuery, Delivery, JobState, Message, StartFrom,
    Status, Store, Topics,
};

use crate::common::{LONG, patient_options, wait_until};
use crate::roles::{TestStore, open_small};

in_each_role!(
    a_debounced_job_replaces_the_scheduled_one,
    a_key_counts_until_its_job_is_finished_in_all_groups,
    a_dead_or_cancelled_job_frees_its_key,
    a_new_job_inherits_no_rule,
    the_system_flag_changes_no_rule_and_no_compression,
    changing_the_overlap_replaces_a_series,
    a_job_has_a_state_in_each_group,
    cancel_ready_takes_jobs_in_each_state,
    a_poll_that_does_not_wait_finds_the_first_job_of_a_topic,
    a_running_job_finishes_but_is_not_retried,
    a_dead_letter_outlives_a_cancellation,
    a_job_either_runs_or_is_counted,
    a_purge_revokes_the_jobs_before_it,
    a_deleted_topic_is_gone_until_its_next_message,
    wrong_arguments_are_refused,
);

const HOUR: Duration = Duration::from_secs(3600);

/// Messages wait an hour for each delay level.
fn open(path: &Path) -> TestStore {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options.message_delay_level = "1h 1h 1h 1h".to_owned();
    TestStore::open(path, &options).unwrap()
}

fn job(body: &str) -> Message<'_> {
    Message::new("jobs", body.as_bytes())
}

/// Appends a job, and returns its id.
fn add(store: &Store, message: Message<'_>) -> String {
    let placed = store.append(&message).unwrap();
    assert!(!placed.is_repeated);
    placed.offset_message_id()
}

fn join(store: &Store, group: &str) -> Consumer {
    let mut options = ConsumerOptions::of_topic("jobs");
    options.start_from = StartFrom::First;
    store.consumer(group, options).unwrap()
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, LONG).unwrap().remove(0)
}

/// Acknowledges the jobs up to one that this appends, and returns their bodies.
fn drain(store: &Store, consumer: &Consumer) -> Vec<String> {
    let last = add(store, job("last"));
    let mut bodies = Vec::new();
    loop {
        let one = next(consumer);
        assert!(consumer.acknowledge(&one));
        match one.message().text().unwrap() {
            _ if one.id() == last => return bodies,
            body if body == "last" => {}
            body => bodies.push(body.into_owned()),
        }
    }
}

fn scheduled(store: &Store) -> Vec<String> {
    let found = store.delays(&DelayQuery::default()).unwrap();
    assert_eq!(found.count, found.first.len() as u64);
    found.first.iter().map(|one| one.message.text().unwrap().into_owned()).collect()
}

fn state(store: &Store, group: &str, id: &str) -> JobState {
    store.job_state(group, id).unwrap()
}

fn a_debounced_job_replaces_the_scheduled_one() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    add(&store, job("ready").debounce("k"));
    add(&store, job("unique").unique_key("k").delay(HOUR));
    add(&store, Message::new("other", b"other").debounce("k").delay(2 * HOUR));
    let first = add(&store, job("first").debounce("k").delay(4 * HOUR));
    let second = add(&store, job("second").debounce("k").delay(3 * HOUR));
    assert_eq!(scheduled(&store), ["unique", "other", "second"]);
    assert_eq!([&first, &second].map(|id| state(&store, "g", id)), [Cancelled, Scheduled]);
    let now = store.append(&job("now").debounce("k")).unwrap();
    assert_eq!(store.read_at(now.physical_offset).unwrap().sys_flag(), 0);
    assert_eq!(scheduled(&store), ["unique", "other"]);
    assert_eq!(store.cancel("other", "k").unwrap(), 1);
    assert_eq!(drain(&store, &join(&store, "g")), ["ready", "now"]);
}

fn a_key_counts_until_its_job_is_finished_in_all_groups() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let unique = job("a").unique_until_finished("k");
    let first = store.append(&unique).unwrap();
    let assert_held = || {
        let again = store.append(&unique).unwrap();
        assert!(again.is_repeated);
        assert_eq!(again.offset_message_id(), first.offset_message_id());
    };
    assert_held();
    let quick = join(&store, "quick");
    let slow = join(&store, "slow");
    assert!(quick.acknowledge(&next(&quick)));
    assert_held();
    let running = next(&slow);
    assert_held();
    assert!(running.retry_after(Duration::from_millis(1)).unwrap());
    assert_held();
    let retry = next(&slow);
    assert_held();
    assert!(slow.acknowledge(&retry));
    assert_eq!(state(&store, "slow", &first.offset_message_id()), Finished);
    add(&store, unique);
    assert!(store.append(&unique).unwrap().is_repeated);
}

fn a_dead_or_cancelled_job_frees_its_key() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = join(&store, "g");
    let unique = job("a").unique_until_finished("k");
    add(&store, unique);
    assert!(next(&consumer).give_up().unwrap());
    add(&store, unique.delay(HOUR));
    assert!(store.append(&unique).unwrap().is_repeated);
    assert_eq!(store.cancel("jobs", "k").unwrap(), 1);
    add(&store, unique);
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    assert!(store.append(&unique).unwrap().is_repeated, "its retry waits for a delay level");
    assert_eq!(store.cancel_ready("jobs", "k").unwrap(), 1);
    let last = add(&store, unique);
    assert_eq!(store.cancel_ready("jobs", &last).unwrap(), 1);
    assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
    assert!(store.append(&unique).unwrap().is_repeated, "the first job runs again");
}

fn a_new_job_inherits_no_rule() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = join(&store, "g");
    let unique = job("a").unique_until_finished("k");
    add(&store, unique);
    let first = next(&consumer);
    let text = |bytes| str::from_utf8(bytes).unwrap();
    let copied = first.message().properties().map(|(name, value)| (text(name), text(value)));
    add(&store, job("b").properties(&copied.collect::<Vec<_>>()));
    assert!(consumer.acknowledge(&first));
    assert_eq!(state(&store, "g", &first.id()), Finished);
    add(&store, unique);
    add(&store, job("with a window").unique_key("k"));
}

fn changing_the_overlap_replaces_a_series() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for message in [job("a"), job("a").no_overlap(), job("a")] {
        let placed = store.every(HOUR, "report", &message).unwrap();
        assert!(!placed.is_repeated);
        assert_eq!(store.read_at(placed.physical_offset).unwrap().sys_flag(), 0);
        assert!(store.every(HOUR, "report", &message).unwrap().is_repeated);
        assert_eq!(scheduled(&store), ["a"]);
    }
}

fn a_job_has_a_state_in_each_group() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options.message_delay_level = "0s 0s 0s 1h".to_owned();
    let store = TestStore::open(directory.path(), &options).unwrap();
    let consumer = join(&store, "g");
    for message in [job("a").delay_level(1), job("b"), job("c").delay(Duration::from_millis(1))] {
        let id = add(&store, message);
        wait_until(|| state(&store, "g", &id) == Ready);
        let first = next(&consumer);
        assert_eq!([&id, &first.id()].map(|id| state(&store, "g", id)), [Running; 2]);
        assert!(consumer.retry_later(&first).unwrap());
        wait_until(|| state(&store, "g", &id) == Ready);
        assert!(next(&consumer).give_up().unwrap());
        assert_eq!(["g", "later"].map(|group| state(&store, group, &id)), [Dead, Ready]);
        assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
        assert_eq!(state(&store, "g", &id), Ready);
        assert!(consumer.acknowledge(&next(&consumer)));
        assert_eq!(state(&store, "g", &id), Finished);
        assert_eq!(state(&store, "g", &format!("0A0B0C0D{}", &id[8..])), Unknown, "another host");
    }
    let id = add(&store, job("d").delay_level(4));
    assert_eq!(state(&store, "g", &id), Scheduled);
    for offset in [1, store.max_offset().get(), 1 << 50] {
        assert_eq!(state(&store, "g", &format!("{}{offset:016X}", &id[..16])), Unknown);
    }
    assert_eq!(store.groups().unwrap(), ["g"]);
}

/// Appends jobs with the key `k`, and returns their ids. The first is finished, and the second is
/// dead. Two wait for a retry, two for their first attempt, and the last is ready.
fn add_in_each_state(store: &Store, consumer: &Consumer) -> [String; 7] {
    let keyed = |body| job(body).keys(&["k"]);
    let taken = ["finished", "dead", "level retry", "timer retry"].map(|it| add(store, keyed(it)));
    assert!(consumer.acknowledge(&next(consumer)));
    assert!(next(consumer).give_up().unwrap());
    assert!(consumer.retry_later(&next(consumer)).unwrap());
    assert!(next(consumer).retry_after(HOUR).unwrap());
    let others = [
        keyed("timer").delay(HOUR),
        keyed("level").delay_level(1),
        keyed("ready").unique_key("once"),
    ];
    let ids: Vec<_> = taken.into_iter().chain(others.map(|it| add(store, it))).collect();
    let states: Vec<_> = ids.iter().map(|id| state(store, "g", id)).collect();
    assert_eq!(states, [Finished, Dead, Scheduled, Scheduled, Scheduled, Scheduled, Ready]);
    ids.try_into().unwrap()
}

fn cancel_ready_takes_jobs_in_each_state() {
    for by_id in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        let consumer = join(&store, "g");
        let ids = add_in_each_state(&store, &consumer);
        add(&store, Message::new("other", b"other").keys(&["k"]).delay(HOUR));
        add(&store, job("stays"));
        assert_eq!(store.cancel_ready("other", &ids[6]).unwrap(), 0);
        let cancel = |key| store.cancel_ready("jobs", key).unwrap();
        for expected in [5, 0] {
            let count = if by_id { ids.iter().map(|id| cancel(id)).sum() } else { cancel("k") };
            assert_eq!(count, expected);
        }
        let states = ids.each_ref().map(|id| state(&store, "g", id));
        assert_eq!((&states[..2], &states[2..]), (&[Finished, Dead][..], &[Cancelled; 5][..]));
        assert_eq!(scheduled(&store), ["other"]);
        add(&store, job("again").unique_key("once"));
        assert_eq!(drain(&store, &consumer), ["stays", "again"]);
        assert_eq!(drain(&store, &join(&store, "later")), ["finished", "dead", "stays", "again"]);
        assert_eq!(state(&store, "later", &ids[6]), Cancelled);
    }
}

fn a_running_job_finishes_but_is_not_retried() {
    let revocations: [fn(&Store); 2] = [
        |store| assert_eq!(store.cancel_ready("jobs", "k").unwrap(), 0),
        |store| store.purge_topic("jobs").unwrap(),
    ];
    for revoke in revocations {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        let consumer = join(&store, "g");
        let idle = join(&store, "idle");
        let ids = ["good", "bad"].map(|body| add(&store, job(body).keys(&["k"])));
        let good = next(&consumer);
        let bad = next(&consumer);
        revoke(&store);
        assert_eq!(["g", "idle"].map(|group| state(&store, group, &ids[0])), [Running, Cancelled]);
        assert!(consumer.acknowledge(&good) && consumer.retry_later(&bad).unwrap());
        assert_eq!(ids.map(|id| state(&store, "g", &id)), [Finished, Cancelled]);
        assert!(scheduled(&store).is_empty() && drain(&store, &idle).is_empty());
    }
}

fn a_dead_letter_outlives_a_cancellation() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = join(&store, "g");
    let _idle = join(&store, "idle");
    let id = add(&store, job("a"));
    assert!(next(&consumer).give_up().unwrap());
    assert_eq!(store.cancel_ready("jobs", &id).unwrap(), 1);
    assert_eq!(["g", "idle"].map(|group| state(&store, group, &id)), [Dead, Cancelled]);
    assert_eq!(store.retry_dead_letters("g").unwrap(), 1);
    assert!(next(&consumer).retry_after(HOUR).unwrap());
    assert_eq!(state(&store, "g", &id), Scheduled);
    assert_eq!(store.cancel_ready("jobs", &id).unwrap(), 1);
    assert_eq!(state(&store, "g", &id), Cancelled);
}

fn a_job_either_runs_or_is_counted() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = join(&store, "g");
    let shared = &*store;
    let (ran, counted) = std::thread::scope(|scope| {
        let worker = scope.spawn(|| {
            let taken = std::iter::repeat_with(|| next(&consumer));
            let taken = taken.inspect(|one| assert!(consumer.acknowledge(one)));
            let jobs = taken.take_while(|one| one.message().body() != b"last");
            jobs.map(|one| one.id()).collect::<BTreeSet<_>>()
        });
        let ids = (0..200).map(|_| add(shared, job("a")));
        let counted: BTreeSet<_> =
            ids.filter(|id| shared.cancel_ready("jobs", id).unwrap() == 1).collect();
        add(shared, job("last"));
        (worker.join().unwrap(), counted)
    });
    assert_eq!((ran.len() + counted.len(), ran.union(&counted).count()), (200, 200));
    assert!(ran.iter().all(|id| state(&store, "g", id) == Finished));
    assert!(counted.iter().all(|id| state(&store, "g", id) == Cancelled));
}

fn a_purge_revokes_the_jobs_before_it() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.purge_topic("jobs").unwrap();
    let consumer = join(&store, "g");
    let ids = add_in_each_state(&store, &consumer);
    add(&store, job("held").unique_until_finished("held"));
    store.every(HOUR, "report", &job("series")).unwrap();
    let other = Message::new("other", b"other").unique_key("once").delay(HOUR);
    add(&store, other);
    store.purge_topic("jobs").unwrap();
    assert_eq!(scheduled(&store), ["other"]);
    assert!(store.group_progress("g").unwrap().iter().all(|queue| queue.lag() == 0));
    assert_eq!(store.retry_dead_letters("g").unwrap(), 0);
    add(&store, job("once").unique_key("once"));
    add(&store, job("held").unique_until_finished("held"));
    assert!(store.append(&other).unwrap().is_repeated);
    assert_eq!(drain(&store, &consumer), ["once", "held"]);
    drop(consumer);
    store.close().unwrap();
    let store = open(directory.path());
    let states = ids.map(|id| state(&store, "g", &id));
    assert_eq!((states[0], &states[1..]), (Finished, &[Cancelled; 6][..]));
    assert_eq!(scheduled(&store), ["other"]);
    assert_eq!(drain(&store, &join(&store, "later")), ["once", "held"]);
}

fn a_deleted_topic_is_gone_until_its_next_message() {
    let directory = tempfile::tempdir().unwrap();
    let has_topic = |store: &Store| store.topics().unwrap().contains(&"jobs".to_owned());
    let store = open(directory.path());
    store.create_priority_topic("jobs", 3).unwrap();
    drop(join(&store, "g"));
    add(&store, job("old"));
    assert!(has_topic(&store));
    add(&store, job("old"));
    add(&store, job("urgent").priority(2));
    assert!(store.delete_topic("jobs").unwrap() && !has_topic(&store));
    store.close().unwrap();
    assert_eq!(Topics::read(directory.path()).unwrap().get("jobs"), None);
    let store = open(directory.path());
    assert!(!has_topic(&store) && !store.delete_topic("jobs").unwrap());
    assert!(!store.delete_topic("never").unwrap());
    assert!(store.group_progress("g").unwrap().iter().all(|queue| queue.topic != "jobs"));
    store.append(&job("urgent").priority(2)).expect_err("the priorities are gone");
    add(&store, job("new"));
    assert!(has_topic(&store));
    assert_eq!(drain(&store, &join(&store, "g")), ["new"]);
}

fn wrong_arguments_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let id = add(&store, job("a").keys(&["k"]));
    let level = job("a").delay_level(1);
    for (outcome, status, cause) in [
        (store.job_state("g", "42").map(drop), Status::InvalidArgument, "no id"),
        (store.job_state("", &id).map(drop), Status::GroupIllegal, "group"),
        (store.cancel_ready("", "k").map(drop), Status::TopicEmpty, "topic"),
        (store.purge_topic("%DLQ%g"), Status::TopicIllegal, "belongs to the store"),
        (store.delete_topic("a b").map(drop), Status::TopicIllegal, "character"),
        (store.append(&level.delay(HOUR)).map(drop), Status::InvalidArgument, "delay level"),
        (store.append(&job("a").debounce("")).map(drop), Status::PropertiesIllegal, "empty"),
    ] {
        let error = outcome.expect_err(cause);
        assert!(error.status() == status && error.to_string().contains(cause), "{error}");
    }
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options.message_index_enable = false;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let id = add(&store, job("a").keys(&["k"]));
    let error = store.cancel_ready("jobs", "k").unwrap_err();
    assert!(error.to_string().contains("message_index_enable"), "{error}");
    assert_eq!(store.cancel_ready("jobs", &id).unwrap(), 1);
}

fn a_poll_that_does_not_wait_finds_the_first_job_of_a_topic() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for topic in (0..20).map(|number| format!("topic-{number}")) {
        let consumer = store.consumer("g", ConsumerOptions::of_topic(&topic)).unwrap();
        store.append(&Message::new(&topic, b"first")).unwrap();
        assert_eq!(consumer.poll(1, Duration::ZERO).unwrap().len(), 1, "{topic}");
    }
}

fn the_system_flag_changes_no_rule_and_no_compression() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let body = "a".repeat(1000);
    let asking = job(&body).delay(HOUR).debounce("key").compression(Compression::Lz4);
    for sys_flag in [0, 0x6C52_0000] {
        let appended = store.append(&Message { sys_flag, ..asking }).unwrap();
        let stored = store.read_at(appended.physical_offset).unwrap();
        assert!(!appended.is_repeated);
        assert_eq!(stored.record().sys_flag(), sys_flag | 0x101, "compressed with LZ4");
    }
    assert_eq!(store.delays(&DelayQuery::default()).unwrap().count, 1);
}
