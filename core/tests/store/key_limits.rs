//! The limits for keys. The simulation mixes them with time, retention, filters and crashes.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use cairnlog::{Consumer, ConsumerOptions, Delivery, Filter, Message, StartFrom, Status, Store};

use crate::attempts::{body, join, next, ready};
use crate::common::LONG;
use crate::roles::open_small;

in_each_role!(
    other_jobs_pass_a_full_key,
    a_worker_that_leaves_frees_its_places,
    a_topic_can_have_its_own_limit,
    no_key_exceeds_its_limit_among_busy_threads,
);

const ONE: [(&str, &str); 2] = [("key_max_in_flight", "1"), ("prefetch", "32")];

/// The first letter of a body is its key, unless that is `-`.
fn fill(store: &Store, topic: &str, bodies: &[&str]) {
    for body in bodies {
        let keys = [&body[..1], "second"];
        let keys = if keys[0] == "-" { &[] } else { &keys[..] };
        store.append(&Message::new(topic, body.as_bytes()).keys(keys)).unwrap();
    }
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
}

fn take_all(consumer: &Consumer) -> Vec<Delivery> {
    std::iter::repeat_with(|| ready(consumer)).take_while(|it| !it.is_empty()).flatten().collect()
}

fn bodies(jobs: &[Delivery]) -> Vec<String> {
    jobs.iter().map(|job| body(job.message())).collect()
}

fn other_jobs_pass_a_full_key() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    fill(&store, "t", &["a1", "a2", "a3", "b1", "-1", "-2"]);
    let [one, other] = [join(&store, &ONE), join(&store, &[])];
    let running = take_all(&other);
    assert_eq!(bodies(&running), ["a1", "b1", "-1", "-2"]);
    assert_eq!(store.backlog("g", "t").unwrap().ready, 2);
    assert!(running[0].retry_after(Duration::from_hours(1)).unwrap());
    let second = next(&one);
    assert_eq!(body(second.message()), "a2");
    assert!(ready(&other).is_empty());
    assert!(one.acknowledge(&second));
    assert_eq!(body(next(&other).message()), "a3");
}

fn a_worker_that_leaves_frees_its_places() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    fill(&store, "t", &["a1", "a2"]);
    let [one, other] = [(); 2].map(|()| join(&store, &ONE));
    assert_eq!(bodies(&take_all(&one)), ["a1"]);
    thread::scope(|scope| {
        let waiting = scope.spawn(|| next(&other));
        one.close();
        assert_eq!(body(waiting.join().unwrap().message()), "a1");
    });
}

fn a_topic_can_have_its_own_limit() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    fill(&store, "t", &["at", "at", "at"]);
    fill(&store, "u", &["au", "au", "au"]);
    let join = |limits| {
        let mut options = ConsumerOptions::of_topic("t").subscribe("u", Filter::all());
        options.start_from = StartFrom::First;
        options.key_max_in_flight = 1;
        options.set("topic_key_max_in_flight", limits)?;
        store.consumer("g", options)
    };
    for wrong in ["u", "u=0", "a b=1", "u=many"] {
        assert_eq!(join(wrong).unwrap_err().status(), Status::InvalidArgument, "{wrong}");
    }
    let mut running = bodies(&take_all(&join(" u = 2, ").unwrap()));
    running.sort();
    assert_eq!(running, ["at", "au", "au"]);
}

fn no_key_exceeds_its_limit_among_busy_threads() {
    const JOBS: usize = 1500;
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    fill(&store, "t", &["0", "0", "0", "1", "2"].repeat(JOBS / 5));
    let running = [const { AtomicUsize::new(0) }; 3];
    let finished = AtomicUsize::new(0);
    let most = AtomicUsize::new(0);
    let work = || {
        let consumer = join(&store, &[("key_max_in_flight", "2"), ("prefetch", "32")]);
        while finished.load(Ordering::SeqCst) < JOBS {
            for job in consumer.poll(1, Duration::from_millis(20)).unwrap() {
                let count = &running[body(job.message()).parse::<usize>().unwrap()];
                most.fetch_max(count.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                thread::yield_now();
                count.fetch_sub(1, Ordering::SeqCst);
                finished.fetch_add(consumer.acknowledge(&job).into(), Ordering::SeqCst);
            }
        }
    };
    thread::scope(|scope| (0..6).for_each(|_| drop(scope.spawn(work))));
    assert!(most.into_inner() <= 2);
    assert_eq!(finished.into_inner(), JOBS);
}
