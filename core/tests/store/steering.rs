//! Lists, pauses, retries, deletes and cancels jobs. The simulation mixes this with retention,
//! crashes and failovers.

use std::path::Path;
use std::time::Duration;

use cairnlog::JobSet::{Dead, Ready, Retrying, Running, Scheduled};
use cairnlog::bindings::Condition;
use cairnlog::{
    ConsumeOrder, Consumer, ConsumerOptions, Delivery, Filter, JobSet, JobState, Message, Preset,
    Status, Store, StoreOptions,
};

use crate::common::{LONG, patient_options, wait_until};
use crate::roles::TestStore;

in_each_role!(
    pages_have_each_job_once,
    a_job_has_its_last_errors_and_each_of_its_ids_names_it,
    a_running_job_shows_its_worker_and_can_be_cancelled,
    a_worker_learns_of_a_purge_and_of_a_cancellation_by_key,
    a_pause_holds_one_topic_back_and_survives_a_restart,
    a_poll_that_waits_ends_with_the_pause,
    jobs_are_retried_and_deleted_by_topic_and_state,
    jobs_are_listed_retried_and_deleted_by_key,
    ready_jobs_of_other_keys_stay_in_their_order,
    only_the_orderly_job_with_the_key_skips_its_backoff,
    a_reader_counts_the_retrying_jobs,
    finished_jobs_and_failed_attempts_are_counted_over_a_restart,
    a_series_has_an_extra_run,
    a_series_continues_after_a_skipped_run,
    an_orderly_job_shows_its_error_and_skips_its_backoff,
    the_backoff_of_an_orderly_queue_ends_with_its_job,
    a_retry_leaves_the_orderly_jobs_of_other_topics_alone,
    a_deleted_topic_is_not_paused,
    a_group_loses_a_topic,
    wrong_arguments_are_refused,
);

const HOUR: Duration = Duration::from_secs(3600);

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options.preset = Preset::Jobs;
    options
}

fn open(path: &Path) -> TestStore {
    TestStore::open(path, &options()).unwrap()
}

fn add(store: &Store, message: Message<'_>) -> String {
    let placed = store.append(&message).unwrap();
    assert!(store.wait_dispatched(placed.end_offset(), LONG).unwrap());
    placed.offset_message_id()
}

fn mail(body: &str) -> Message<'_> {
    Message::new("mails", body.as_bytes())
}

fn of_both() -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic("mails").subscribe("texts", Filter::all());
    options.retry_delays = vec![HOUR];
    options
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, LONG).unwrap().remove(0)
}

fn is_idle(consumer: &Consumer) -> bool {
    consumer.poll(1, Duration::ZERO).unwrap().is_empty()
}

fn ids(store: &Store, topic: &str, set: JobSet) -> Vec<String> {
    store.jobs("g", topic, set).map(|job| job.unwrap().id).collect()
}

fn pages_have_each_job_once() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.create_topic("mails", 3).unwrap();
    let ready: Vec<_> = (0..7).map(|at| add(&store, mail("now").queue_id(at % 3))).collect();
    let mut later: Vec<_> =
        (0..5).map(|at| add(&store, mail("later").delay(HOUR * (9 - at)))).collect();
    later.reverse();
    add(&store, Message::new("texts", b"other").delay(HOUR));
    let reader = Store::open_reader(directory.path(), &options()).unwrap();
    for (set, expected) in [(Ready, ready), (Scheduled, later), (Running, vec![]), (Dead, vec![])] {
        let mut found = Vec::new();
        let mut cursor = None;
        loop {
            let page = store.job_page("g", "mails", set, cursor.as_deref(), 2).unwrap();
            assert!(page.jobs.len() <= 2);
            found.extend(page.jobs.into_iter().map(|job| job.id));
            cursor = page.cursor;
            if cursor.is_none() {
                break;
            }
        }
        assert_eq!(found, expected, "{set:?}");
        let read: Vec<_> = reader.jobs("g", "mails", set).map(|job| job.unwrap().id).collect();
        assert_eq!(read, expected, "{set:?}");
    }
    wait_until(|| !store.backlog("g", "mails").unwrap().oldest_ready_age.is_zero());
    assert!(store.backlog("g", "texts").unwrap().oldest_ready_age.is_zero());
}

fn a_job_has_its_last_errors_and_each_of_its_ids_names_it() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let id = add(&store, mail("Ada"));
    let consumer = store.consumer("g", of_both()).unwrap();
    let mut names = vec![id.clone()];
    for attempt in 1..=7 {
        let job = next(&consumer);
        names.push(job.message().offset_message_id());
        job.note_exception(&[format!("error {attempt}")], "at send");
        assert!(consumer.retry_later(&job).unwrap());
        assert_eq!(ids(&store, "mails", Retrying), [&*id]);
        assert!(attempt == 7 || store.run_now("g", &names[attempt]).unwrap());
    }
    let reader = Store::open_reader(directory.path(), &options()).unwrap();
    for name in &names {
        for job in [store.job("g", name), reader.job("g", name)] {
            let job = job.unwrap().unwrap();
            assert_eq!((&job.id, &*job.topic, job.state), (&id, "mails", JobState::Scheduled));
            assert_eq!((job.attempts, job.error.as_deref()), (7, Some("error 7")));
            assert_eq!(job.message.body(), b"Ada");
            let errors = job.errors.iter().map(|it| (it.attempt, it.traceback.is_some()));
            assert!(errors.eq((3..=7).map(|attempt| (attempt, attempt == 7))), "{job:?}");
            assert!(job.due_ms >= job.errors[4].time_ms + HOUR.as_millis() as i64 - 1000);
        }
    }
    assert!(store.cancel_job(&names[3]).unwrap() && !store.run_now("g", &id).unwrap());
    assert_eq!(store.job_state("g", &id).unwrap(), JobState::Cancelled);
}

fn a_running_job_shows_its_worker_and_can_be_cancelled() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let id = add(&store, mail("Ada"));
    let consumer = store.consumer("g", of_both()).unwrap();
    let delivery = next(&consumer);
    let job = store.job("g", &id).unwrap().unwrap();
    assert_eq!((job.state, job.process), (JobState::Running, Some(std::process::id())));
    assert!(job.running_since_ms.is_some_and(|since_ms| since_ms + 1000 >= job.due_ms));
    let [worker] = &store.workers("g").unwrap()[..] else { panic!("there is one worker") };
    assert_eq!(
        (&worker.topics, &worker.running),
        (&vec!["mails".into(), "texts".into()], &vec![id.clone()])
    );

    assert!(!delivery.is_cancelled() && store.leader().cancel_job(&id).unwrap());
    assert!(delivery.is_cancelled() && store.job("g", &id).unwrap().unwrap().cancelled);
    assert!(delivery.must_stop());
    delivery.retry_after(Duration::ZERO).unwrap();
    assert!(is_idle(&consumer) && store.backlog("g", "mails").unwrap() == Default::default());
    assert!(!store.cancel_job(&id).unwrap());
    consumer.close();
    assert_eq!(store.workers("g").unwrap(), []);
}

fn a_worker_learns_of_a_purge_and_of_a_cancellation_by_key() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", of_both()).unwrap();
    for is_purged in [false, true] {
        let id = add(&store, mail("Ada").keys(&["mailing"]));
        let delivery = next(&consumer);
        store.leader().purge_topic("texts").unwrap();
        assert!(!delivery.is_cancelled());
        if is_purged {
            store.leader().purge_topic("mails").unwrap();
        } else {
            assert_eq!(store.leader().cancel_ready("mails", "mailing").unwrap(), 0);
        }
        assert!(delivery.is_cancelled() && !delivery.must_stop());
        assert!(consumer.acknowledge(&delivery));
        assert_eq!(store.job_state("g", &id).unwrap(), JobState::Finished);
    }
}

fn a_pause_holds_one_topic_back_and_survives_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", of_both()).unwrap();
    let mails = [add(&store, mail("Ada")), add(&store, mail("Bob"))];
    let running = next(&consumer);
    store.leader().pause("g", Some("mails")).unwrap();
    assert!(running.retry_after(Duration::ZERO).unwrap());
    let text = add(&store, Message::new("texts", b"Eve"));
    let other = next(&consumer);
    assert!(other.id() == text && consumer.acknowledge(&other) && is_idle(&consumer));
    let of_other = next(&store.consumer("other", of_both()).unwrap());
    assert!(mails.contains(&of_other.id()) || of_other.id() == text);
    drop(consumer);
    store.close().unwrap();
    drop(store);

    let store = open(directory.path());
    let consumer = store.consumer("g", of_both()).unwrap();
    assert!(is_idle(&consumer) && store.backlog("g", "mails").unwrap().paused);
    let metrics = store.backlogs_to_prometheus("s").unwrap();
    assert!(
        metrics.contains(r#"cairnlog_paused{store="s",group="g",topic="mails"} 1"#),
        "{metrics}"
    );
    assert!(
        metrics.contains(r#"cairnlog_paused{store="s",group="g",topic="texts"} 0"#),
        "{metrics}"
    );
    store.resume("g", Some("mails")).unwrap();
    let mut found = [next(&consumer).id(), next(&consumer).id()];
    found.sort();
    assert_eq!(found, mails);
}

fn a_poll_that_waits_ends_with_the_pause() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.pause("g", None).unwrap();
    let id = add(&store, mail("Ada"));
    let consumer = store.consumer("g", of_both()).unwrap();
    assert!(consumer.poll(1, Duration::from_millis(20)).unwrap().is_empty());
    std::thread::scope(|scope| {
        let poll = scope.spawn(|| next(&consumer).id());
        assert_eq!(store.resume("g", Some("mails")).unwrap_err().status(), Status::InvalidArgument);
        store.resume("g", None).unwrap();
        assert_eq!(poll.join().unwrap(), id);
    });
}

fn jobs_are_retried_and_deleted_by_topic_and_state() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", of_both()).unwrap();
    let fill = |topic| {
        let job = Message::new(topic, b"job");
        add(&store, job);
        assert!(next(&consumer).give_up().unwrap());
        add(&store, job);
        assert!(consumer.retry_later(&next(&consumer)).unwrap());
        add(&store, job.delay(HOUR));
        store.every("1d", "daily", &job).unwrap();
    };
    let counts = |topic| {
        let counts = store.backlog("g", topic).unwrap();
        [counts.ready, counts.scheduled, counts.dead]
    };
    ["mails", "texts"].into_iter().for_each(fill);
    for (set, left) in [(Dead, [1, 3, 0]), (Retrying, [2, 2, 0]), (Scheduled, [3, 1, 0])] {
        assert_eq!(store.retry_jobs("g", "mails", set).unwrap(), 1, "{set:?}");
        assert_eq!([counts("mails"), counts("texts")], [left, [0, 3, 1]], "{set:?}");
    }
    for (set, left) in [(Dead, [0, 3, 0]), (Retrying, [0, 2, 0]), (Scheduled, [0, 1, 0])] {
        assert_eq!(store.delete_jobs("g", "texts", set).unwrap(), 1, "{set:?}");
        assert_eq!([counts("mails"), counts("texts")], [[3, 1, 0], left], "{set:?}");
    }
    assert_eq!(store.delete_jobs("g", "mails", Ready).unwrap(), 3);
    assert!(is_idle(&consumer) && store.series(None).unwrap().len() == 2);
}

fn jobs_are_listed_retried_and_deleted_by_key() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", of_both()).unwrap();
    for (topic, keys) in [
        ("mails", &["ada", "x"][..]),
        ("mails", &["x", "bob"]),
        ("mails", &["adam"]),
        ("mails", &[]),
        ("texts", &["ada", "bob"]),
    ] {
        let job = Message::new(topic, b"job").keys(keys);
        add(&store, job);
        assert!(next(&consumer).give_up().unwrap());
        add(&store, job);
        assert!(consumer.retry_later(&next(&consumer)).unwrap());
        add(&store, job.delay(HOUR));
    }
    let reader = Store::open_reader(directory.path(), &options()).unwrap();
    let counts = |topic, key| {
        [Ready, Scheduled, Dead].map(|set| {
            let count = store.jobs_with_key("g", topic, set, key).map(Result::unwrap).count();
            assert_eq!(reader.jobs_with_key("g", topic, set, key).count(), count);
            count
        })
    };
    assert_eq!(counts("mails", "x"), [0, 4, 2]);
    for (set, left) in [(Dead, [1, 2, 0]), (Retrying, [2, 1, 0]), (Scheduled, [3, 0, 0])] {
        assert_eq!(store.retry_jobs_with_key("g", "mails", set, "ada").unwrap(), 1, "{set:?}");
        assert_eq!(counts("mails", "ada"), left, "{set:?}");
    }
    for (set, left) in [(Dead, [0, 2, 0]), (Retrying, [0, 1, 0]), (Scheduled, [0, 0, 0])] {
        assert_eq!(store.delete_jobs_with_key("g", "mails", set, "bob").unwrap(), 1, "{set:?}");
        assert_eq!(counts("mails", "bob"), left, "{set:?}");
    }
    assert_eq!(store.delete_jobs_with_key("g", "mails", Ready, "bob").unwrap(), 0);
    assert_eq!(store.delete_jobs_with_key("g", "mails", Ready, "ada").unwrap(), 3);
    assert_eq!([counts("mails", "adam"), counts("texts", "ada")], [[0, 2, 1]; 2]);
    let left = store.backlog("g", "mails").unwrap();
    assert_eq!([left.ready, left.scheduled, left.dead], [0, 4, 2]);
}

fn ready_jobs_of_other_keys_stay_in_their_order() {
    for consumer_options in [of_both(), in_order()] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        store.consumer("g", consumer_options.clone()).unwrap().close();
        let key_of = |number: usize| [if number % 3 == 1 { "bob" } else { "ada" }];
        let added = |number| add(&store, mail("job").keys(&key_of(number)));
        let staying: Vec<_> = (0..9).map(added).skip(1).step_by(3).collect();
        assert_eq!(store.delete_jobs_with_key("g", "mails", Ready, "ada").unwrap(), 6);
        drop(store);

        let store = open(directory.path());
        let consumer = store.consumer("g", consumer_options).unwrap();
        for id in staying {
            let job = next(&consumer);
            assert_eq!(job.id(), id);
            assert!(consumer.acknowledge(&job));
        }
        assert!(is_idle(&consumer));
        assert_eq!(store.backlog("g", "mails").unwrap().unfinished(), 0);
    }
}

fn only_the_orderly_job_with_the_key_skips_its_backoff() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", in_order()).unwrap();
    add(&store, mail("job").keys(&["ada"]));
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    assert_eq!(store.retry_jobs_with_key("g", "mails", Retrying, "bob").unwrap(), 0);
    assert!(is_idle(&consumer));
    assert_eq!(store.retry_jobs_with_key("g", "mails", Retrying, "ada").unwrap(), 1);
    assert_eq!(next(&consumer).reconsume_times(), 1);
}

fn a_reader_counts_the_retrying_jobs() {
    for consumer_options in [of_both(), in_order()] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        let consumer = store.consumer("g", consumer_options).unwrap();
        add(&store, Message::new("texts", b"snoozed"));
        assert!(next(&consumer).snooze(HOUR).unwrap());
        add(&store, mail("fails"));
        assert!(consumer.retry_later(&next(&consumer)).unwrap());
        add(&store, mail("ready"));
        add(&store, mail("scheduled").delay(HOUR));
        let reader = Store::open_reader(directory.path(), &options()).unwrap();
        let counts = || ["mails", "texts"].map(|it| reader.backlog("g", it).unwrap().retrying);
        assert_eq!(counts(), [1, 0]);
        assert_eq!(store.retry_jobs("g", "mails", Retrying).unwrap(), 1);
        assert_eq!(counts(), [1, 0]);
    }
}

fn finished_jobs_and_failed_attempts_are_counted_over_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    for (round, consumer_options) in (1..).zip([of_both(), in_order()]) {
        let store = open(directory.path());
        let consumer = store.consumer("g", consumer_options).unwrap();
        // So many jobs let a client prefetch.
        let jobs = [mail("job"); 200];
        store.append_many(&jobs, &mut Vec::new()).unwrap();
        assert!(jobs.iter().all(|_| consumer.acknowledge(&next(&consumer))));
        let take = || {
            add(&store, mail("job"));
            next(&consumer)
        };
        assert!(take().acknowledge_with_result(b"sent").unwrap());
        assert!(take().give_up().unwrap());
        assert!(consumer.retry_later(&take()).unwrap());
        store.purge_topic("mails").unwrap();
        assert!(take().snooze(HOUR).unwrap());
        store.purge_topic("mails").unwrap();
        drop(consumer);
        let now_ms = store.append(&Message::new("time", b"-")).unwrap().store_timestamp_ms;
        drop(store);

        let minutes =
            Condition::jobs_by_minute(directory.path(), now_ms + 60_000).unwrap().unwrap();
        assert_eq!(minutes.iter().map(|it| it.finished).sum::<u64>(), 201 * round);
        assert_eq!(minutes.iter().map(|it| it.failed).sum::<u64>(), 2 * round);
    }
}

fn a_series_has_an_extra_run() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", of_both()).unwrap();
    store.every("1d", "daily", &mail("report").no_overlap()).unwrap();
    let before = store.series(Some("mails")).unwrap();
    assert_eq!((&*before[0].key, &*before[0].schedule, before[0].overlap), ("daily", "1d", false));
    assert!(store.run_series_now("mails", "daily").unwrap());
    let refused = store.run_series_now("mails", "daily").unwrap_err();
    assert_eq!(refused.status(), Status::InvalidArgument);
    assert!(consumer.acknowledge(&next(&consumer)) && store.run_now("g", &before[0].id).unwrap());
    assert_eq!(next(&consumer).message().body(), b"report");
    assert_eq!(store.series(None).unwrap(), before);
    assert!(!store.run_series_now("texts", "daily").unwrap());
}

fn a_series_continues_after_a_skipped_run() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.every("1h", "hourly", &mail("report")).unwrap();
    let first = store.series(None).unwrap().remove(0);
    assert!(store.skip_run(&first.id).unwrap() && !store.skip_run(&first.id).unwrap());
    assert_eq!(store.job_state("g", &first.id).unwrap(), JobState::Cancelled);
    assert!(store.every("1h", "hourly", &mail("report")).unwrap().is_repeated);
    assert_eq!(store.series(None).unwrap()[0].next_run_ms, first.next_run_ms + 3_600_000);
    assert!(!store.skip_run(&add(&store, mail("no run").delay(HOUR))).unwrap());
    assert_eq!(store.backlog("g", "mails").unwrap().scheduled, 2);
}

fn an_orderly_job_shows_its_error_and_skips_its_backoff() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let id = add(&store, mail("Ada"));
    let consumer = store.consumer("g", in_order()).unwrap();
    let job = next(&consumer);
    job.note_error("refused");
    assert!(consumer.retry_later(&job).unwrap() && is_idle(&consumer));
    let found = store.job("g", &id).unwrap().unwrap();
    assert_eq!((found.attempts, found.error.as_deref()), (1, Some("refused")));
    let reader = Store::open_reader(directory.path(), &options()).unwrap();
    assert_eq!(reader.job_page("g", "mails", Retrying, None, 9).unwrap().jobs.len(), 1);
    assert_eq!(store.retry_jobs("g", "mails", Retrying).unwrap(), 1);
    assert_eq!(next(&consumer).reconsume_times(), 1);
}

fn in_order() -> ConsumerOptions {
    let mut options = of_both();
    options.order = ConsumeOrder::Orderly;
    options
}

fn the_backoff_of_an_orderly_queue_ends_with_its_job() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", in_order()).unwrap();
    for way in ["cancel while it runs", "cancel", "retrying", "ready", "purge"] {
        let id = add(&store, mail("fails"));
        let job = next(&consumer);
        if way == "cancel while it runs" {
            assert!(store.cancel_job(&id).unwrap());
        }
        assert!(consumer.retry_later(&job).unwrap());
        match way {
            "cancel" => assert!(store.cancel_job(&id).unwrap()),
            "retrying" | "ready" => {
                assert_eq!(store.delete_jobs("g", "mails", way.parse().unwrap()).unwrap(), 1);
            }
            "purge" => store.purge_topic("mails").unwrap(),
            _ => {}
        }
        let id = add(&store, mail(way));
        let job = next(&consumer);
        assert_eq!(job.id(), id);
        assert!(consumer.acknowledge(&job));
    }
}

fn a_retry_leaves_the_orderly_jobs_of_other_topics_alone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", in_order()).unwrap();
    add(&store, mail("Ada"));
    assert!(next(&consumer).give_up().unwrap());
    assert_eq!(store.retry_jobs("g", "mails", Dead).unwrap(), 1);
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    assert_eq!(store.retry_jobs("g", "texts", Retrying).unwrap(), 0);
    assert_eq!(store.retry_jobs("g", "mails", Retrying).unwrap(), 1);
}

fn a_deleted_topic_is_not_paused() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    add(&store, mail("Ada"));
    store.pause("g", Some("mails")).unwrap();
    assert!(store.delete_topic("mails").unwrap());
    assert!(!store.backlog("g", "mails").unwrap().paused);
}

fn a_group_loses_a_topic() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let consumer = store.consumer("g", of_both()).unwrap();
    for topic in ["mails", "texts"] {
        add(&store, Message::new(topic, b"job"));
        assert!(consumer.retry_later(&next(&consumer)).unwrap());
    }
    assert_eq!(store.unsubscribe("g", "mails").unwrap_err().status(), Status::InvalidArgument);
    consumer.close();
    assert!(store.unsubscribe("g", "mails").unwrap() && !store.unsubscribe("g", "mails").unwrap());
    assert_eq!(["mails", "texts"].map(|topic| ids(&store, topic, Retrying).len()), [0, 1]);
    assert!(store.group_progress("g").unwrap().iter().all(|queue| queue.topic != "mails"));
}

fn wrong_arguments_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let page = |cursor, limit| store.job_page("g", "mails", Ready, cursor, limit).map(drop);
    for (result, status) in [
        (page(None, 0), Status::InvalidArgument),
        (page(None, 10_001), Status::InvalidArgument),
        (page(Some("next"), 1), Status::InvalidArgument),
        (store.job("g", "no id").map(drop), Status::InvalidArgument),
        (store.cancel_job("no id").map(drop), Status::InvalidArgument),
        (store.retry_jobs("g", "mails", Ready).map(drop), Status::InvalidArgument),
        (store.delete_jobs("g", "mails", Running).map(drop), Status::InvalidArgument),
        (store.delete_jobs("g", "mails", Ready).map(drop), Status::InvalidArgument),
        (store.retry_jobs_with_key("g", "mails", Dead, "").map(drop), Status::InvalidArgument),
        (store.delete_jobs_with_key("g", "mails", Dead, "a b").map(drop), Status::InvalidArgument),
        (store.pause("a b", None), Status::GroupIllegal),
        (store.pause("g", Some("a b")), Status::TopicIllegal),
    ] {
        assert_eq!(result.unwrap_err().status(), status);
    }
    assert!(store.groups().unwrap().is_empty());
}
