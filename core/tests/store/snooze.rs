//! A snoozed job comes again, and has not failed. The simulation mixes this with all else.

use std::time::{Duration, Instant};

use cairnlog::{Message, PROPERTY_ERROR, Status};

use crate::attempts::{body, fill, join, next, ready};
use crate::roles::open_small;

in_each_role!(
    a_snooze_is_no_failed_attempt,
    a_snoozed_job_keeps_its_id_priority_and_error,
    others_pass_a_snoozed_job,
    an_orderly_queue_waits_for_a_snoozed_job,
);

fn a_snooze_is_no_failed_attempt() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    fill(&store, &["a"]);
    let consumer = join(&store, &[("max_reconsume_times", "0")]);
    for _ in 0..3 {
        let job = next(&consumer);
        assert_eq!(job.reconsume_times(), 0);
        assert_eq!(job.snooze(Duration::MAX).unwrap_err().status(), Status::InvalidArgument);
        assert!(job.snooze(Duration::ZERO).unwrap());
        assert!(!job.snooze(Duration::ZERO).unwrap() && !consumer.acknowledge(&job));
    }
    assert!(consumer.acknowledge(&next(&consumer)));
}

fn a_snoozed_job_keeps_its_id_priority_and_error() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    store.create_priority_topic("t", 3).unwrap();
    store.append(&Message::new("t", b"a").priority(2).keys(&["k"])).unwrap();
    let consumer = join(&store, &[]);
    let first = next(&consumer);
    first.note_error("too early");
    assert!(first.retry_after(Duration::ZERO).unwrap());
    assert!(next(&consumer).snooze(Duration::ZERO).unwrap());

    let last = next(&consumer);
    assert_eq!((last.id(), last.topic(), last.reconsume_times()), (first.id(), first.topic(), 1));
    assert_eq!(last.message().property(PROPERTY_ERROR).as_deref(), Some("too early"));
    for name in ["KEYS", "_SYS_MSG_PRIORITY_"] {
        let kept = last.message().property(name);
        assert!(kept.is_some() && kept == first.message().property(name), "{name}");
    }
}

fn others_pass_a_snoozed_job() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    fill(&store, &["a", "b"]);
    let consumer = join(&store, &[]);
    assert!(next(&consumer).snooze(Duration::from_hours(1)).unwrap());
    assert_eq!(body(next(&consumer).message()), "b");
    assert!(ready(&consumer).is_empty());
}

fn an_orderly_queue_waits_for_a_snoozed_job() {
    const DELAY: Duration = Duration::from_millis(200);
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    fill(&store, &["a", "b"]);
    let consumer = join(&store, &[("order", "orderly"), ("max_reconsume_times", "0")]);
    let first = next(&consumer);
    let begun = Instant::now();
    assert!(first.snooze(DELAY).unwrap());
    let again = next(&consumer);
    assert!(begun.elapsed() >= DELAY);
    assert_eq!((body(again.message()), again.reconsume_times()), ("a".to_owned(), 0));
    assert!(consumer.acknowledge(&again));
    assert_eq!(body(next(&consumer).message()), "b");
}
