//! The results of jobs. The simulation mixes them with time, retention and crashes.

use std::thread;
use std::time::Duration;

use cairnlog::{ConsumerOptions, JobSet, JobState, Message, PolledResult, Status, Store};

use crate::attempts::{join, next, ready};
use crate::common::{LONG, patient_options};
use crate::roles::{TestStore, open_small};
use crate::waits::output;

in_each_role!(
    each_caller_gets_the_result_of_its_group,
    an_empty_result_differs_from_none,
    the_end_of_a_job_wakes_its_caller,
    a_caller_learns_why_a_job_has_no_result,
    a_job_that_never_ran_does_not_look_finished,
    both_names_of_a_replaced_group_get_the_same_answers,
    a_result_outlasts_its_job_and_the_process,
    a_result_that_is_too_large_leaves_the_job_unacknowledged,
    closing_the_store_ends_the_wait,
);

fn add(store: &Store, message: Message<'_>) -> String {
    store.append(&message).unwrap().offset_message_id()
}

fn job() -> Message<'static> {
    Message::new("t", b"job")
}

fn outcome(store: &Store, id: &str) -> Result<Option<Vec<u8>>, Status> {
    store.result("g", id, Duration::ZERO).map_err(|error| error.status())
}

fn each_caller_gets_the_result_of_its_group() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let id = add(&store, job());
    let consumer = join(&store, &[]);
    thread::scope(|scope| {
        let callers = [(); 3].map(|()| scope.spawn(|| store.result("g", &id, LONG).unwrap()));
        assert!(next(&consumer).retry_after(Duration::ZERO).unwrap());
        let retry = next(&consumer);
        assert!(retry.acknowledge_with_result(b"42").unwrap());
        assert!(!retry.acknowledge_with_result(b"43").unwrap());
        callers.into_iter().for_each(|it| assert_eq!(it.join().unwrap().unwrap(), b"42"));
    });
    assert_eq!(outcome(&store, &id.to_lowercase()), Ok(Some(b"42".to_vec())));
    let other = store.result("other", &id, Duration::ZERO).unwrap_err();
    assert_eq!(other.status(), Status::WaitTimeout);
    let topics: Vec<_> = store.backlogs().unwrap().into_iter().map(|row| row.topic).collect();
    assert_eq!(topics, ["t"]);
}

fn an_empty_result_differs_from_none() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let ids = [(); 2].map(|()| add(&store, job()));
    let consumer = join(&store, &[]);
    assert!(next(&consumer).acknowledge_with_result(b"").unwrap());
    assert!(consumer.acknowledge(&next(&consumer)));
    assert_eq!(ids.map(|id| outcome(&store, &id)), [Ok(Some(Vec::new())), Ok(None)]);
}

/// A future has no clock, so only an event can end it.
fn the_end_of_a_job_wakes_its_caller() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let consumer = join(&store, &[]);
    for way in 0..4 {
        let id = add(&store, job());
        let running = next(&consumer);
        let PolledResult::Unfinished(wait) = store.poll_result("g", &id).unwrap() else {
            panic!("the job is running");
        };
        assert!(match way {
            0 => running.acknowledge_with_result(b"42").unwrap(),
            1 => consumer.acknowledge(&running),
            2 => running.give_up().unwrap(),
            _ => store.cancel_job(&id).unwrap() && consumer.acknowledge(&running),
        });
        output(wait);
    }
}

fn a_caller_learns_why_a_job_has_no_result() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let expired = add(&store, job().expires(Duration::from_millis(1)));
    assert_eq!(store.result("g", &expired, LONG).unwrap_err().status(), Status::JobExpired);
    let dead = add(&store, job());
    let consumer = join(&store, &[]);
    let failing = next(&consumer);
    failing.note_error("no such customer");
    assert!(failing.give_up().unwrap());
    let error = store.result("g", &dead, LONG).unwrap_err();
    assert!(error.to_string().contains("no such customer"), "{error}");
    let cancelled = add(&store, job().delay(Duration::from_hours(1)));
    assert_eq!(outcome(&store, &cancelled), Err(Status::WaitTimeout));
    assert!(store.cancel_job(&cancelled).unwrap());

    drop(consumer);
    store.close().unwrap();
    let store = open_small(directory.path());
    for (id, status) in [
        (expired, Status::JobExpired),
        (dead, Status::JobDead),
        (cancelled, Status::JobCancelled),
        ("0".repeat(32), Status::JobUnknown),
        ("no id".to_owned(), Status::InvalidArgument),
    ] {
        assert_eq!(outcome(&store, &id), Err(status));
    }
}

fn a_job_that_never_ran_does_not_look_finished() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let mut expired = Vec::new();
    let mut finished = Vec::new();
    for _ in 0..300 {
        expired.push(add(&store, job().expires(Duration::from_millis(1))));
        finished.push(add(&store, job()));
    }
    assert_eq!(store.result("g", &expired[299], LONG).unwrap_err().status(), Status::JobExpired);
    let consumer = join(&store, &[]);
    finished.iter().for_each(|_| assert!(consumer.acknowledge(&next(&consumer))));
    let deleted = add(&store, job());
    assert_eq!(store.delete_jobs("g", "t", JobSet::Ready).unwrap(), 1);

    drop(consumer);
    store.close().unwrap();
    let store = open_small(directory.path());
    assert_eq!(outcome(&store, &deleted), Err(Status::JobCancelled));
    assert_eq!(outcome(&store, &expired[299]), Err(Status::JobExpired));
    assert_eq!(outcome(&store, &expired[0]), Err(Status::JobUnknown));
    assert_eq!(outcome(&store, &finished[0]), Ok(None));
}

fn both_names_of_a_replaced_group_get_the_same_answers() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options.set("preset", "jobs").unwrap();
    let store = TestStore::open(directory.path(), &options).unwrap();
    let ids = [(); 5].map(|()| add(&store, job()));
    let old = join(&store, &[]);
    assert!(next(&old).acknowledge_with_result(b"old").unwrap());
    assert!(next(&old).give_up().unwrap());
    assert!(next(&old).retry_after(Duration::from_hours(1)).unwrap());
    drop(old);
    let mut options = ConsumerOptions::of_topic("t");
    options.set("replaces", "g").unwrap();
    let new = store.consumer("new", options).unwrap();
    for job in [(); 3].map(|()| next(&new)).iter().filter(|job| job.id() != ids[4]) {
        assert!(job.acknowledge_with_result(b"new").unwrap());
    }
    let result = |text: &str| Ok(Some(text.as_bytes().to_vec()));
    let expected = [
        result("old"),
        Err(Status::JobDead),
        result("new"),
        result("new"),
        Err(Status::WaitTimeout),
    ];
    for group in ["g", "new"] {
        let ask = |id| store.result(group, id, Duration::ZERO).map_err(|error| error.status());
        assert_eq!(ids.each_ref().map(|id| ask(id)), expected, "{group}");
    }
}

fn a_result_outlasts_its_job_and_the_process() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let [with, without] = [(); 2].map(|()| add(&store, job()));
    let consumer = join(&store, &[]);
    assert!(next(&consumer).acknowledge_with_result(b"42").unwrap());
    assert!(consumer.acknowledge(&next(&consumer)));
    for _ in 0..8 {
        store.append(&Message::new("filler", &vec![b'x'; 400_000])).unwrap();
    }
    assert!(store.remove_before(store.max_offset()).unwrap().files > 0);
    assert_eq!(store.job_state("g", &with).unwrap(), JobState::Finished);
    assert_eq!(store.job_state("g", &without).unwrap(), JobState::Unknown);

    drop(consumer);
    store.close().unwrap();
    let store = open_small(directory.path());
    assert_eq!(outcome(&store, &with), Ok(Some(b"42".to_vec())));
    assert_eq!(outcome(&store, &without), Err(Status::JobUnknown));
}

fn a_result_that_is_too_large_leaves_the_job_unacknowledged() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let id = add(&store, job());
    let consumer = join(&store, &[]);
    let running = next(&consumer);
    // The first exceeds a log file, and the second the limit of a body.
    for (bytes, status) in [(2 << 20, Status::MessageTooLarge), (5 << 20, Status::BodyTooLarge)] {
        assert_eq!(running.acknowledge_with_result(&vec![0; bytes]).unwrap_err().status(), status);
    }
    assert!(ready(&consumer).is_empty());
    assert!(running.acknowledge_with_result(b"42").unwrap());
    assert_eq!(outcome(&store, &id), Ok(Some(b"42".to_vec())));
}

fn closing_the_store_ends_the_wait() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let id = add(&store, job());
    thread::scope(|scope| {
        let caller = scope.spawn(|| store.result("g", &id, Duration::MAX));
        store.close().unwrap();
        assert_eq!(caller.join().unwrap().unwrap_err().status(), Status::StoreClosed);
    });
}
