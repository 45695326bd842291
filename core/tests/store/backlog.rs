//! The counts of a group's jobs, and single dead letters.

use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairnlog::{
    Backlog, Consumer, ConsumerOptions, Delivery, Filter, Message, Preset, StartFrom, Status,
    Store, StoreOptions,
};

use crate::common::{LONG, copy_of, patient_options, wait_until};
use crate::roles::{TestStore, open_small};

in_each_role!(
    jobs_count_in_each_state_also_before_the_first_consumer,
    retries_and_dead_letters_count_for_their_first_topic,
    all_backlogs_have_the_topics_without_a_group,
    a_job_that_moves_is_never_missed,
    a_reader_counts_a_job_that_it_has_first_seen_in_part,
    one_dead_letter_is_retried_or_deleted,
    cancelled_and_purged_jobs_do_not_count,
    jobs_and_dead_letters_are_found_while_retention_moves_them,
    wrong_names_and_ids_are_refused,
);

const HOUR: Duration = Duration::from_secs(3600);

fn numbers(counts: Backlog) -> [u64; 4] {
    [counts.ready, counts.running, counts.scheduled, counts.dead]
}

/// Ready, running, scheduled and dead. A reader must find the same.
#[track_caller]
fn counts(store: &Store, group: &str, topic: &str) -> [u64; 4] {
    let counts = store.backlog(group, topic).unwrap();
    let reader = Store::open_reader(store.path(), &StoreOptions::default()).unwrap();
    assert_eq!(reader.backlog(group, topic).unwrap(), counts);
    numbers(counts)
}

/// Returns the id of the job.
fn append(store: &Store, topic: &str) -> String {
    store.append(&Message::new(topic, b"job")).unwrap().offset_message_id()
}

/// A consumer of the topics `mails` and `calls`.
fn join(store: &Store, group: &str, named: &[(&str, &str)]) -> Consumer {
    let mut options = ConsumerOptions::of_topic("mails").subscribe("calls", Filter::all());
    options.start_from = StartFrom::First;
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    store.consumer(group, options).unwrap()
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, LONG).unwrap().remove(0)
}

fn fail(consumer: &Consumer, count: usize) {
    (0..count).for_each(|_| assert!(consumer.retry_later(&next(consumer)).unwrap()));
}

fn jobs_count_in_each_state_also_before_the_first_consumer() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    assert_eq!(counts(&store, "g", "mails"), [0; 4]);
    let job = Message::new("mails", b"job");
    for number in 0..100 {
        store.append(&job.queue_id(number % 3)).unwrap();
    }
    store.append(&job.delay(HOUR)).unwrap();
    store.append(&job.delay_level(18)).unwrap();
    store.every(HOUR, "hourly", &job).unwrap();
    store.append(&Message::new("other", b"job").delay_level(18)).unwrap();
    assert_eq!(counts(&store, "g", "mails"), [100, 0, 3, 0]);
    assert!(store.groups().unwrap().is_empty());

    let consumer = join(&store, "g", &[]);
    let slow = next(&consumer);
    (0..97).for_each(|_| assert!(consumer.acknowledge(&next(&consumer))));
    assert_eq!(counts(&store, "g", "mails"), [2, 1, 3, 0]);
    assert_eq!(counts(&store, "another", "mails"), [100, 0, 3, 0]);
    consumer.commit().unwrap();
    let killed = copy_of(directory.path());
    drop((slow, consumer));
    assert_eq!(counts(&store, "g", "mails"), [3, 0, 3, 0]);
    store.close().unwrap();
    for path in [directory.path(), killed.path()] {
        let reader = Store::open_reader(path, &StoreOptions::default()).unwrap();
        assert_eq!(numbers(reader.backlog("g", "mails").unwrap()), [3, 0, 3, 0]);
        assert_eq!(counts(&open_small(path), "g", "mails"), [3, 0, 3, 0]);
    }
}

fn retries_and_dead_letters_count_for_their_first_topic() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    (options.segment_size_bytes, options.message_delay_level) = (1 << 20, "1h 1h 1h".to_owned());
    let store = TestStore::open(directory.path(), &options).unwrap();
    ["mails", "mails", "calls"].iter().for_each(|topic| drop(append(&store, topic)));
    let both = |group| ["mails", "calls"].map(|topic| counts(&store, group, topic));
    fail(&join(&store, "levels", &[]), 3);
    fail(&join(&store, "timer", &[("retry_delays", "1h")]), 3);
    let strict = join(&store, "strict", &[("max_reconsume_times", "0")]);
    fail(&strict, 3);
    assert_eq!(both("levels"), [[0, 0, 2, 0], [0, 0, 1, 0]]);
    assert_eq!(both("timer"), [[0, 0, 2, 0], [0, 0, 1, 0]]);
    assert_eq!(both("strict"), [[0, 0, 0, 2], [0, 0, 0, 1]]);
    assert_eq!(store.retry_dead_letters("strict").unwrap(), 3);
    assert_eq!(both("strict"), [[2, 0, 0, 0], [1, 0, 0, 0]]);
    let running = [(); 3].map(|()| next(&strict));
    assert_eq!(both("strict"), [[0, 2, 0, 0], [0, 1, 0, 0]]);
    running.iter().for_each(|delivery| assert!(strict.acknowledge(delivery)));
    assert_eq!(both("strict"), [[0; 4]; 2]);
}

fn all_backlogs_have_the_topics_without_a_group() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    ["mails", "mails", "new"].iter().for_each(|topic| drop(append(&store, topic)));
    store.append(&Message::new("later", b"job").delay(HOUR)).unwrap();
    fail(&join(&store, "g", &[("max_reconsume_times", "0")]), 1);
    let all = store.backlogs().unwrap();
    let rows = all.iter().map(|row| (row.group.as_deref(), &*row.topic, numbers(row.counts)));
    let expected = [
        (Some("g"), "calls", [0; 4]),
        (Some("g"), "mails", [1, 0, 0, 1]),
        (None, "later", [0, 0, 1, 0]),
        (None, "new", [1, 0, 0, 0]),
    ];
    assert_eq!(rows.collect::<Vec<_>>(), expected);
    let reader = Store::open_reader(directory.path(), &StoreOptions::default()).unwrap();
    assert_eq!(reader.backlogs().unwrap(), all);
    let text = store.backlogs_to_prometheus("shop").unwrap();
    for line in [
        "# TYPE cairnlog_jobs gauge",
        r#"cairnlog_jobs{store="shop",group="g",topic="mails",state="dead"} 1"#,
        r#"cairnlog_jobs{store="shop",group="",topic="new",state="ready"} 1"#,
    ] {
        assert!(text.lines().any(|found| found == line), "{text}");
    }
}

/// The only job fails again and again, and passes the timer, its queues and the dead letters.
fn a_job_that_moves_is_never_missed() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 64 << 10;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let reader = Store::open_reader(directory.path(), &StoreOptions::default()).unwrap();
    let id = append(&store, "mails");
    let consumer = join(&store, "g", &[("retry_delays", "1ms"), ("max_reconsume_times", "9")]);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let watch = |count: &dyn Fn() -> Backlog| {
            while !is_over.load(Ordering::Relaxed) {
                let counts = count();
                assert!(counts.unfinished() + counts.dead > 0);
            }
        };
        scope.spawn(move || watch(&|| reader.backlog("g", "mails").unwrap()));
        let store = &store;
        scope.spawn(move || watch(&|| store.backlog("g", "mails").unwrap()));
        let rounds = scope.spawn(|| {
            (0..8).all(|_| {
                fail(&consumer, 10);
                store.retry_dead_letter("g", &id).unwrap()
            })
        });
        let outcome = rounds.join();
        is_over.store(true, Ordering::Relaxed);
        assert!(outcome.unwrap());
    });
    assert_eq!(counts(&store, "g", "mails"), [1, 0, 0, 0]);
}

fn a_reader_counts_a_job_that_it_has_first_seen_in_part() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    drop(join(&store, "g", &[]));
    append(&store, "mails");
    let reader = Store::open_reader(directory.path(), &StoreOptions::default()).unwrap();
    // An append stores the size of its record last.
    let path = directory.path().join("commitlog/00000000000000000000");
    let file = std::fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[7; 40], store.max_offset().get() + 4).unwrap();
    assert_eq!(reader.backlog("g", "mails").unwrap().scheduled, 0);
    store.append(&Message::new("mails", b"job").delay(Duration::from_secs(3600))).unwrap();
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    assert_eq!(reader.backlog("g", "mails").unwrap().scheduled, 1);
}

fn one_dead_letter_is_retried_or_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let mut ids = [(); 4].map(|()| append(&store, "mails")).to_vec();
    let delayed = Message::new("mails", b"job").delay(Duration::from_millis(1));
    ids.push(store.append(&delayed).unwrap().offset_message_id());
    let consumer = join(&store, "g", &[("max_reconsume_times", "0")]);
    fail(&consumer, 5);

    assert!(store.delete_dead_letter("g", &ids[1].to_lowercase()).unwrap());
    assert!(store.retry_dead_letter("g", &ids[4]).unwrap());
    for id in [&ids[1], &ids[4]] {
        assert!(!store.delete_dead_letter("g", id).unwrap());
        assert!(!store.retry_dead_letter("g", id).unwrap());
    }
    assert!(!store.retry_dead_letter("another", &ids[0]).unwrap());
    assert_eq!(store.groups().unwrap(), ["g"]);
    assert_eq!(counts(&store, "g", "mails"), [1, 0, 0, 3]);
    let again = next(&consumer);
    assert_eq!((again.id(), again.reconsume_times()), (ids[4].clone(), 0));
    assert!(consumer.retry_later(&again).unwrap());
    assert!(store.delete_dead_letter("g", &ids[4]).unwrap(), "it is a dead letter again");

    let killed = copy_of(directory.path());
    drop(consumer);
    store.close().unwrap();
    for path in [directory.path(), killed.path()] {
        let store = open_small(path);
        assert_eq!(store.retry_dead_letters("g").unwrap(), 3);
        let consumer = join(&store, "g", &[]);
        let retried = [(); 3].map(|()| next(&consumer).id());
        assert_eq!(retried.each_ref(), [&ids[0], &ids[2], &ids[3]]);
        assert_eq!(store.consumer_offset("g", "%DLQ%g", 0).unwrap().unwrap().get(), 6);
    }
}

fn cancelled_and_purged_jobs_do_not_count() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let consumer = join(&store, "g", &[]);
    let ended = |topic, end: &dyn Fn(&Delivery) -> cairnlog::Result<bool>| {
        let id = append(&store, topic);
        assert!(end(&next(&consumer)).unwrap());
        id
    };
    let dead = ["mails", "mails", "calls"].map(|topic| ended(topic, &Delivery::give_up));
    let retries = [(); 2].map(|()| ended("mails", &|delivery| delivery.retry_after(HOUR)));
    append(&store, "mails");
    let running = next(&consumer);
    let ready = [(); 2].map(|()| append(&store, "mails"));
    store.append(&Message::new("mails", b"job").delay_level(18)).unwrap();
    assert!(store.retry_dead_letter("g", &dead[0]).unwrap());
    assert_eq!(counts(&store, "g", "mails"), [3, 1, 3, 1]);

    for id in [&ready[0], &retries[0], &dead[0]] {
        assert_eq!(store.cancel_ready("mails", id).unwrap(), 1);
    }
    assert_eq!(counts(&store, "g", "mails"), [1, 1, 2, 1]);
    store.purge_topic("mails").unwrap();
    assert_eq!(counts(&store, "g", "mails"), [0, 1, 0, 0]);
    assert_eq!(counts(&store, "new", "mails"), [0; 4]);
    assert!(!store.retry_dead_letter("g", &dead[1]).unwrap());
    assert_eq!(store.retry_dead_letters("g").unwrap(), 1, "that of the other topic");
    assert!(consumer.acknowledge(&running));
    append(&store, "mails");
    assert_eq!(["mails", "calls"].map(|topic| counts(&store, "g", topic)), [[1, 0, 0, 0]; 2]);
}

fn jobs_and_dead_letters_are_found_while_retention_moves_them() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.preset = Preset::Jobs;
    options.segment_size_bytes = 64 << 10;
    options.clean_resource_interval_ms = 5;
    options.flush_interval_ms = 5;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let reader = Store::open_reader(directory.path(), &options).unwrap();
    let ids = [(); 12].map(|()| append(&store, "mails"));
    fail(&join(&store, "g", &[("max_reconsume_times", "0")]), ids.len());
    append(&store, "mails");
    store.append(&Message::new("mails", b"job").delay(HOUR)).unwrap();
    let filler = store.consumer("other", ConsumerOptions::of_topic("filler")).unwrap();
    for (retried, id) in (1..).zip(&ids) {
        for _ in 0..6 {
            store.append(&Message::new("filler", &[7; 20_000])).unwrap();
            assert!(filler.acknowledge(&next(&filler)));
            let exact = numbers(store.backlog("g", "mails").unwrap());
            assert_eq!(exact, [retried, 0, 1, 13 - retried]);
            // A reader can count a message twice.
            let [ready, _, scheduled, dead] = numbers(reader.backlog("g", "mails").unwrap());
            assert!(ready >= retried && scheduled >= 1 && dead >= 13 - retried);
        }
        assert!(store.retry_dead_letter("g", id).unwrap());
    }
    wait_until(|| store.min_offset().get() > 0);
    wait_until(|| numbers(store.backlog("g", "mails").unwrap()) == [13, 0, 1, 0]);
}

fn wrong_names_and_ids_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let id = append(&store, "mails");
    assert_eq!(store.backlog("a b", "mails").unwrap_err().status(), Status::GroupIllegal);
    assert_eq!(store.backlog("g", "").unwrap_err().status(), Status::TopicEmpty);
    for call in [Store::retry_dead_letter, Store::delete_dead_letter] {
        assert_eq!(call(&store, "", &id).unwrap_err().status(), Status::GroupIllegal);
        assert_eq!(call(&store, "g", "42").unwrap_err().status(), Status::InvalidArgument);
    }
    store.close().unwrap();
    assert_eq!(store.backlog("g", "mails").unwrap_err().status(), Status::StoreClosed);
}
