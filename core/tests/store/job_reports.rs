//! What became of a job, as a reader finds it in the files.

use std::path::Path;
use std::time::{Duration, SystemTime};

use cairnlog::bindings::{JobOutcome, JobReport};
use cairnlog::{
    ConsumerOffsets, ConsumerOptions, Filter, JobSet, JobState, Message, QueueOffset, Status,
    Store, StoreOptions,
};

use crate::attempts::{join, next, ready};
use crate::common::{LONG, patient_options, wait_until};
use crate::roles::TestStore;

in_each_role!(
    each_outcome_is_reported_until_its_file_is_deleted,
    each_outcome_of_a_moved_job_is_reported,
    a_job_that_has_expired_is_reported_before_a_worker_skips_it,
    a_job_that_a_filter_has_skipped_is_no_success,
    a_job_before_the_start_or_a_new_offset_is_no_success,
    a_job_that_an_earlier_group_has_deleted_is_no_success,
    a_moved_or_failed_job_before_a_new_offset_is_no_success,
    a_running_job_has_its_start,
    a_job_is_overdue_when_its_present_timeout_has_ended,
);

const HOUR: Duration = Duration::from_secs(3600);

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.set("preset", "jobs").unwrap();
    options.set("segment_size_bytes", "64K").unwrap();
    options.set("retention_enable", "false").unwrap();
    options
}

fn open(path: &Path) -> TestStore {
    TestStore::open(path, &options()).unwrap()
}

fn job() -> Message<'static> {
    Message::new("t", b"job")
}

fn add(store: &Store, message: Message<'_>) -> String {
    let id = store.append(&message).unwrap().offset_message_id();
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    id
}

fn report(path: &Path, group: &str, id: &str) -> Option<JobReport> {
    Store::open_reader(path, &options()).unwrap().job_report(group, id).unwrap()
}

fn outcome(path: &Path, group: &str, id: &str) -> Option<JobOutcome> {
    report(path, group, id).unwrap().outcome
}

fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64
}

/// Lets retention delete all present log files, and move what is still needed.
fn delete_files(store: &Store) {
    let end = store.max_offset();
    let consumer = store.consumer("filler", ConsumerOptions::of_topic("filler")).unwrap();
    wait_until(|| {
        store.append(&Message::new("filler", &vec![7; 30_000])).unwrap();
        assert!(consumer.acknowledge(&next(&consumer)));
        store.remove_expired().unwrap();
        store.min_offset() >= end
    });
}

fn each_outcome_is_reported_until_its_file_is_deleted() {
    check_each_outcome(false);
}

fn each_outcome_of_a_moved_job_is_reported() {
    check_each_outcome(true);
}

fn check_each_outcome(moves_first: bool) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let store = open(path);
    drop(join(&store, &[]));
    let expired = add(&store, job().expires(Duration::from_millis(1)));
    let [plain, with_result, dead, deleted_letter, deleted_retry, cancelled, deleted] =
        [(); 7].map(|()| add(&store, job()));
    let scheduled = add(&store, job().delay(HOUR));
    assert_eq!(store.result("g", &expired, LONG).unwrap_err().status(), Status::JobExpired);
    if moves_first {
        delete_files(&store);
    }
    assert_eq!([&plain, &scheduled].map(|id| outcome(path, "g", id)), [None; 2]);

    let consumer = join(&store, &[("prefetch", "0")]);
    assert!(consumer.acknowledge(&next(&consumer)));
    assert!(next(&consumer).acknowledge_with_result(b"42").unwrap());
    assert!(next(&consumer).give_up().unwrap() && next(&consumer).give_up().unwrap());
    assert!(next(&consumer).retry_after(HOUR).unwrap());
    drop(consumer);
    assert!(store.delete_dead_letter("g", &deleted_letter).unwrap());
    assert!(store.cancel_job(&cancelled).unwrap() && store.cancel_job(&scheduled).unwrap());
    assert_eq!(store.delete_jobs("g", "t", JobSet::Retrying).unwrap(), 1);
    assert_eq!(store.delete_jobs("g", "t", JobSet::Ready).unwrap(), 1);

    let kept = [
        (&with_result, JobState::Finished, JobOutcome::Acknowledged),
        (&dead, JobState::Dead, JobOutcome::Dead),
    ];
    let others = [
        (&plain, JobState::Finished, JobOutcome::Acknowledged),
        (&expired, JobState::Finished, JobOutcome::Expired),
        (&deleted, JobState::Finished, JobOutcome::Deleted),
        (&deleted_letter, JobState::Finished, JobOutcome::DeadLetterDeleted),
        (&deleted_retry, JobState::Cancelled, JobOutcome::Cancelled),
        (&cancelled, JobState::Cancelled, JobOutcome::Cancelled),
        (&scheduled, JobState::Cancelled, JobOutcome::Cancelled),
    ];
    let check = |&(id, state, outcome): &(&String, JobState, JobOutcome)| {
        let found = report(path, "g", id).map(|it| (it.state, it.outcome, it.result));
        let result = (*id == with_result).then(|| b"42".to_vec());
        assert_eq!(found, Some((state, Some(outcome), result)), "{id}");
    };
    kept.iter().chain(&others).for_each(check);
    store.close().unwrap();
    kept.iter().chain(&others).for_each(check);

    delete_files(&open(path));
    kept.iter().for_each(check);
    assert!(report(path, "g", &with_result).unwrap().job.is_none());
    assert!(others.iter().all(|(id, ..)| report(path, "g", id).is_none()));
}

fn a_job_that_has_expired_is_reported_before_a_worker_skips_it() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let id = add(&store, job().expires(Duration::from_millis(1)));
    wait_until(|| outcome(directory.path(), "g", &id) == Some(JobOutcome::Expired));
    assert_eq!(report(directory.path(), "g", &id).unwrap().state, JobState::Ready);
}

fn a_job_that_a_filter_has_skipped_is_no_success() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let store = open(path);
    let [skipped, wanted] = ["a", "b"].map(|tag| add(&store, job().tag(tag)));
    let filtered = ConsumerOptions::default().subscribe("t", Filter::tags("b").unwrap());
    let consumer = store.consumer("g", filtered).unwrap();
    assert!(consumer.acknowledge(&next(&consumer)));
    drop(consumer);
    let expected = [Some(JobOutcome::MaybeSkipped), Some(JobOutcome::Acknowledged)];
    assert_eq!([&skipped, &wanted].map(|id| outcome(path, "g", id)), expected);

    // A new filter does not get a job that a reset has passed.
    store.commit_offset("g", "t", 0, QueueOffset::new(1)).unwrap();
    let consumer = join(&store, &[]);
    assert!(consumer.acknowledge(&next(&consumer)));
    assert!(ready(&consumer).is_empty());
    store.persist_offsets().unwrap();
    assert_eq!([&skipped, &wanted].map(|id| outcome(path, "g", id)), expected);
    store.delete_jobs("g", "t", JobSet::Ready).unwrap();
    assert_eq!(outcome(path, "g", &skipped), Some(JobOutcome::MaybeSkipped));

    // It gets any other one.
    let filtered = ConsumerOptions::default().subscribe("t", Filter::tags("b").unwrap());
    let consumer = store.consumer("h", filtered).unwrap();
    assert!(consumer.acknowledge(&next(&consumer)));
    let consumer = store.consumer("h", ConsumerOptions::of_topic("t")).unwrap();
    assert!(consumer.acknowledge(&next(&consumer)));
    drop(consumer);
    assert_eq!(outcome(path, "h", &skipped), Some(JobOutcome::Acknowledged));
}

fn a_job_before_the_start_or_a_new_offset_is_no_success() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let store = open(path);
    let early = add(&store, job());
    drop(join(&store, &[("start_from", "last")]));
    assert_eq!(outcome(path, "g", &early), Some(JobOutcome::MaybeSkipped));

    let [passed, later] = [(); 2].map(|()| add(&store, job()));
    store.commit_offset("g", "t", 0, QueueOffset::new(2)).unwrap();
    assert_eq!(outcome(path, "g", &passed), Some(JobOutcome::MaybeSkipped));
    let consumer = join(&store, &[]);
    assert!(consumer.acknowledge(&next(&consumer)));
    drop(consumer);
    store.close().unwrap();
    assert_eq!(outcome(path, "g", &passed), Some(JobOutcome::MaybeSkipped));
    assert_eq!(outcome(path, "g", &later), Some(JobOutcome::Acknowledged));
}

fn a_job_that_an_earlier_group_has_deleted_is_no_success() {
    for way in ["replaces", "continues"] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let store = open(path);
        drop(join(&store, &[]));
        let deleted = add(&store, job());
        assert_eq!(store.delete_jobs("g", "t", JobSet::Ready).unwrap(), 1);
        let left = add(&store, job());
        let mut options = ConsumerOptions::of_topic("t");
        options.set(way, "g").unwrap();
        let consumer = store.consumer("new", options).unwrap();
        assert!(consumer.acknowledge(&next(&consumer)));
        drop(consumer);
        assert_eq!(outcome(path, "new", &deleted), Some(JobOutcome::MaybeSkipped), "{way}");
        assert_eq!(outcome(path, "new", &left), Some(JobOutcome::Acknowledged), "{way}");
    }
}

fn a_moved_or_failed_job_before_a_new_offset_is_no_success() {
    for has_failed in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        let consumer = join(&store, &[]);
        let id = add(&store, job());
        assert!(!has_failed || next(&consumer).retry_after(Duration::ZERO).unwrap());
        drop(consumer);
        delete_files(&store);
        wait_until(|| store.job_state("g", &id).unwrap() == JobState::Ready);
        let copy = store.job("g", &id).unwrap().unwrap().message;
        let after = QueueOffset::new(copy.queue_offset().get() + 1);
        store.commit_offset("g", &copy.topic(), copy.queue_id(), after).unwrap();
        store.persist_offsets().unwrap();
        assert_eq!(outcome(directory.path(), "g", &id), Some(JobOutcome::MaybeSkipped));
    }
}

fn a_running_job_has_its_start() {
    // A stall between the readings of two clocks shifts the start, so this looks again.
    wait_until(|| {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        let ids = [(); 20].map(|()| add(&store, job()));
        let ready_ms = now_ms();
        wait_until(|| now_ms() > ready_ms + 200);
        let consumer = join(&store, &[("prefetch", "0")]);
        let _running = ids.each_ref().map(|_| next(&consumer));
        let starts_ms = ready_ms + 100..now_ms() + 100;
        wait_until(|| now_ms() > starts_ms.end);
        let start = |id| report(directory.path(), "g", id).unwrap().job.unwrap().running_since_ms;
        ids.iter().all(|id| starts_ms.contains(&start(id).unwrap()))
    });
}

fn a_job_is_overdue_when_its_present_timeout_has_ended() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    add(&store, job());
    let consumer = join(&store, &[("consume_timeout_ms", "3600000")]);
    let running = next(&consumer);
    let is_overdue =
        || ConsumerOffsets::read(directory.path()).unwrap().overdue("g", "t", 0).is_some();
    assert!(!is_overdue());
    assert!(running.extend(Duration::from_millis(1)));
    wait_until(is_overdue);
}
