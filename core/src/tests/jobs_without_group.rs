//! The jobs that wait for a group are listed and deleted.

use std::time::Duration;

use super::job_moves::move_all;
use super::job_retention::{append, files, finish_files, join, scene, sorted, work};
use super::job_succession::{defaults, live_a_while};
use super::retention::THIRD;
use super::scene::{OpenShared, Scene};
use crate::bindings::{JobChange, JobQuery};
use crate::shared::{Call, NEXT_LOSS};
use crate::{Filter, FlushMode, JobSet, JobState, Message, Status, Store};

fn ready() -> JobQuery<'static> {
    JobQuery::new(JobQuery::NO_GROUP, "t", JobSet::Ready)
}

fn listed(store: &Store) -> Vec<String> {
    let jobs = store.jobs(JobQuery::NO_GROUP, "t", JobSet::Ready);
    sorted(jobs.map(|job| job.unwrap().id).collect())
}

/// Returns the number of jobs, which the dry run has named, too.
fn delete(store: &Store, jobs: JobQuery<'_>, before: Option<u64>) -> u64 {
    let end = store.max_offset();
    let named = store.count_changes(jobs, JobChange::Delete, before).unwrap();
    assert_eq!(store.max_offset(), end);
    assert_eq!(store.change_jobs(jobs, JobChange::Delete, before).unwrap(), named);
    named
}

#[test]
fn no_later_group_gets_a_deleted_job() {
    for bits in 0..8 {
        let [has_scheduled, has_later, moves] = [1, 2, 4].map(|it| bits & it > 0);
        let scene = scene();
        let store = scene.open().unwrap();
        let later = Message::new("t", b"later").delay(Duration::from_hours(1));
        let scheduled = has_scheduled.then(|| store.append(&later).unwrap().offset_message_id());
        let deleted = append(&store, "t", 7, THIRD);
        if moves {
            move_all(&store);
        }
        assert_eq!(listed(&store), deleted);
        let before = store.max_offset().get();
        let kept = append(&store, "t", has_later.into(), 10);
        assert_eq!(delete(&store, ready(), Some(before)), 7, "{bits}");
        assert_eq!(listed(&store), kept, "{bits}");
        store.close().unwrap();

        let store = scene.open().unwrap();
        assert_eq!(work(&store, "first", "t"), kept, "{bits}");
        assert_eq!(work(&store, "second", "t"), kept, "{bits}");
        assert_eq!(store.job_state("first", &deleted[0]).unwrap(), JobState::Cancelled);
        if let Some(id) = scheduled {
            assert_eq!(store.job_state("first", &id).unwrap(), JobState::Scheduled);
        }
    }
}

#[test]
fn deleted_jobs_keep_no_files() {
    for key in [None, Some("k")] {
        let scene = scene();
        let store = scene.open().unwrap();
        for _ in 0..20 {
            store.append(&Message::new("t", &[0; THIRD]).keys(&["k"])).unwrap();
        }
        assert_eq!(delete(&store, JobQuery { key, ..ready() }, None), 20);
        finish_files(&store, 1);
        store.remove_expired().unwrap();
        assert_eq!(files(&store), 1);
    }
}

#[test]
fn a_deletion_by_key_frees_unique_keys_and_leaves_other_jobs() {
    let scene = scene();
    let store = scene.open().unwrap();
    let job = |name| Message::new("t", b"job").keys(&["k"]).unique_key(name);
    for name in ["a", "b"] {
        store.append(&job(name)).unwrap();
    }
    let kept = append(&store, "t", 1, 10);
    assert_eq!(delete(&store, ready().with_key("k"), None), 2);
    assert_eq!(work(&store, "g", "t"), kept);
    assert!(["a", "b"].iter().all(|name| !store.append(&job(name)).unwrap().is_repeated));
}

#[test]
fn only_the_jobs_are_deleted_that_a_group_has_left() {
    for has_other in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        let red = defaults().subscribe("t", Filter::tags("red").unwrap());
        let _other = has_other.then(|| store.consumer("other", red).unwrap());
        let unfinished = live_a_while(&store);
        store.delete_group("old").unwrap();
        assert_eq!(listed(&store), unfinished);
        assert_eq!(delete(&store, ready(), None), 3);
        assert_eq!(listed(&store), [""; 0]);
        assert_eq!(store.backlog("old", "t").unwrap().dead, 1);
        let replayed = work(&store, "new", "t");
        assert!(unfinished.iter().all(|id| !replayed.contains(id)), "{has_other}: {replayed:?}");
    }
}

#[test]
fn a_group_that_begins_after_the_question_keeps_its_jobs() {
    let scene = scene();
    let store = scene.open().unwrap();
    let ids = append(&store, "t", 2, 10);
    let before = store.max_offset().get();
    drop(join(&store, "g", "t"));
    assert_eq!(delete(&store, ready(), Some(before)), 0);
    assert_eq!(work(&store, "g", "t"), ids);
}

#[test]
fn the_scheduled_jobs_of_two_groups_are_not_deleted_but_cancelled() {
    let scene = scene();
    let store = scene.open().unwrap();
    let _consumers = ["g", "h"].map(|group| join(&store, group, "t"));
    store.append(&Message::new("t", b"later").delay(Duration::from_hours(1))).unwrap();
    let jobs = JobQuery::new("g", "t", JobSet::Scheduled);
    let refused = store.count_changes(jobs, JobChange::Delete, None).unwrap_err();
    assert_eq!(refused.status(), Status::InvalidArgument);
    assert_eq!(store.count_changes(jobs, JobChange::Cancel, None).unwrap(), 1);
    assert_eq!(store.change_jobs(jobs, JobChange::Cancel, None).unwrap(), 1);
    assert_eq!(store.backlog("h", "t").unwrap().scheduled, 0);
}

#[test]
fn a_deletion_whose_answer_is_lost_has_the_number_of_its_question() {
    let scene = Scene::new(FlushMode::Async);
    let leader = scene.open_shared();
    let client = scene.open_shared();
    append(&leader, "t", 4, 10);
    let before = leader.max_offset().get();
    let meanwhile = move || {
        append(&leader, "t", 1, 10);
        leader.close().unwrap();
    };
    NEXT_LOSS.set(Some((Call::change_jobs as u8, Box::new(meanwhile))));
    assert_eq!(client.change_jobs(ready(), JobChange::Delete, Some(before)).unwrap(), 4);
    assert!(NEXT_LOSS.take().is_none(), "no answer was lost");
    assert_eq!(listed(&client).len(), 1);
}
