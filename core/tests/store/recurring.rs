//! Recurring messages.

use std::time::Duration;

use cairnlog::{DelayQuery, Message, Status};

use crate::roles::open_small;

in_each_role!(a_series_is_made_once, threads_make_one_series,);

fn a_series_is_made_once() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let job = Message::new("jobs", b"report").keys(&["a"]);
    let schedule = "0 9 * * mon Europe/Berlin";
    let first = store.every(schedule, "report", &job).unwrap();
    let again = store.every(schedule, "report", &job).unwrap();
    assert_eq!((first.is_repeated, again.is_repeated), (false, true));
    assert_eq!(again.physical_offset, first.physical_offset);
    let found = store.delays(&DelayQuery::default()).unwrap();
    assert_eq!((found.count, found.first[0].every.as_deref()), (1, Some(schedule)));
    assert_eq!(found.first[0].message.record().keys(), ["report", "a"]);
    assert_eq!(store.cancel("jobs", "report").unwrap(), 1);
    assert!(!store.every(schedule, "report", &job).unwrap().is_repeated);
    for (schedule, job) in [
        ("0 9 * *", job),
        ("0 0 30 2 * UTC", job),
        ("1h", job.delay(Duration::from_secs(1))),
        ("1h", job.unique_key("k")),
    ] {
        let refused = store.every(schedule, "other", &job).unwrap_err();
        assert_eq!(refused.status(), Status::InvalidArgument, "{refused}");
    }
    assert_eq!(store.delays(&DelayQuery::default()).unwrap().count, 1);
}

/// Processes that start at the same time make the same calls.
fn threads_make_one_series() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| store.every("1h", "look", &Message::new("jobs", b"x")).unwrap());
        }
    });
    assert_eq!(store.delays(&DelayQuery::default()).unwrap().count, 1);
}
