//! When a group leaves a topic, the next one gets its unfinished jobs, and no others.

use std::assert_matches;
use std::time::Duration;

use super::fault_disk::{Call, Hits};
use super::job_moves::{finish, move_all};
use super::job_retention::{append, join, scene, sorted, take, work};
use super::retention::settle;
use super::warnings_of;
use crate::{
    ConsumeOrder, Consumer, ConsumerOptions, Filter, JobSet, JobState, Message, QueueOffset,
    RetentionRule, StartFrom, Status, Store,
};

/// The options that the preset gives to a consumer of the topic `t`.
pub(super) fn defaults() -> ConsumerOptions {
    ConsumerOptions::of_topic("t").with_job_defaults(false)
}

pub(super) fn from_last() -> ConsumerOptions {
    ConsumerOptions { start_from: StartFrom::Last, ..ConsumerOptions::of_topic("t") }
}

pub(super) fn sorted_ids(store: &Store, consumer: &Consumer) -> Vec<String> {
    sorted(finish(store, consumer))
}

/// Gives the group `old` a job in each state. Returns the ids of the unfinished ones.
pub(super) fn live_a_while(store: &Store) -> Vec<String> {
    let consumer = join(store, "old", "t");
    let ids = append(store, "t", 4, 10);
    let jobs = take(store, &consumer);
    assert!(consumer.acknowledge(&jobs[0]) && jobs[1].give_up().unwrap());
    assert!(jobs[2].retry_after(Duration::from_hours(1)).unwrap() && jobs[3].give_back());
    assert_eq!(store.delete_jobs("old", "t", JobSet::Ready).unwrap(), 1);
    [&ids[2..3], &append(store, "t", 2, 10)].concat()
}

#[test]
fn dead_letters_stay_when_their_group_leaves_a_topic() {
    for rule in [RetentionRule::Jobs, RetentionRule::Age] {
        let mut scene = scene();
        scene.options.retention_rule = rule;
        let store = scene.open().unwrap();
        let dead = append(&store, "t", 1, 10);
        assert!(take(&store, &join(&store, "old", "t"))[0].give_up().unwrap());
        let of_other_topic = join(&store, "old", "other");
        assert!(store.unsubscribe("old", "t").unwrap());
        assert_eq!(store.backlog("old", "t").unwrap().dead, 1);
        assert_eq!(store.retry_dead_letters("old").unwrap(), 1);
        assert!(finish(&store, &of_other_topic).is_empty());
        assert_eq!(finish(&store, &store.consumer("new", defaults()).unwrap()), dead);
    }
}

#[test]
fn the_next_group_gets_only_the_unfinished_jobs() {
    for bits in 0..16 {
        let [deletes, has_skipping, moves_before, moves_after] =
            [1, 2, 4, 8].map(|it| bits & it > 0);
        let scene = scene();
        let store = scene.open().unwrap();
        let unfinished = live_a_while(&store);
        let skipping = has_skipping.then(|| store.consumer("last", from_last()).unwrap());
        if moves_before {
            move_all(&store);
        }
        assert!(
            if deletes { store.delete_group("old") } else { store.unsubscribe("old", "t") }
                .unwrap()
        );
        if moves_after {
            move_all(&store);
        }
        assert!(skipping.is_none_or(|it| finish(&store, &it).is_empty()));
        settle(&store);
        let killed = scene.copy();
        for store in [&store, &killed.open().unwrap()] {
            let rows = store.backlogs().unwrap();
            assert_eq!(rows.iter().find(|row| row.group.is_none()).unwrap().counts.ready, 3);
            assert_eq!(store.backlog("new", "t").unwrap().ready, 3, "{bits}");
            assert!(store.cancel_job(&unfinished[2]).unwrap());
            let next = store.consumer("new", defaults()).unwrap();
            assert_eq!(sorted_ids(store, &next), unfinished[..2], "{bits}");
        }
    }
}

#[test]
fn a_finished_job_holds_no_key_and_can_be_replayed() {
    let scene = scene();
    let store = scene.open().unwrap();
    let job = Message::new("t", b"job").unique_until_finished("key");
    let first = store.append(&job).unwrap().offset_message_id();
    work(&store, "old", "t");
    store.delete_group("old").unwrap();
    assert_eq!(store.job_state("new", &first).unwrap(), JobState::Finished);
    assert!(!store.append(&job).unwrap().is_repeated);
    assert!(store.append(&job).unwrap().is_repeated);
    assert_eq!(work(&store, "replay", "t").len(), 2);
}

#[test]
fn jobs_wait_beside_a_group_whose_filter_does_not_want_them() {
    let scene = scene();
    let store = scene.open().unwrap();
    let red = defaults().subscribe("t", Filter::tags("red").unwrap());
    let other = store.consumer("other", red).unwrap();
    let unfinished = live_a_while(&store);
    store.unsubscribe("old", "t").unwrap();
    assert!(finish(&store, &other).is_empty());
    move_all(&store);
    assert_eq!(sorted_ids(&store, &store.consumer("new", defaults()).unwrap()), unfinished);
}

#[test]
fn a_group_replaces_another_beside_a_third() {
    let scene = scene();
    let store = scene.open().unwrap();
    let audit = join(&store, "audit", "t");
    let unfinished = live_a_while(&store);
    move_all(&store);
    let options = ConsumerOptions { replaces: "old".to_owned(), ..defaults() };
    let running = join(&store, "old", "t");
    let refused = store.consumer("new", options.clone()).unwrap_err();
    assert_eq!(refused.status(), Status::InvalidArgument);
    drop(running);
    assert_eq!(sorted_ids(&store, &store.consumer("new", options.clone()).unwrap()), unfinished);
    assert!(finish(&store, &store.consumer("new", options).unwrap()).is_empty());
    assert_eq!(finish(&store, &audit).len(), 6);
    assert!(store.group_progress("old").unwrap().iter().all(|queue| queue.topic != "t"));
    assert_eq!(store.backlog("old", "t").unwrap().dead, 1);
}

#[test]
fn an_additional_group_gets_finished_jobs_with_a_warning() {
    let scene = scene();
    let store = scene.open().unwrap();
    let ids = append(&store, "t", 2, 10);
    work(&store, "old", "t");
    let (consumer, warnings) = warnings_of(|| store.consumer("new", defaults()).unwrap());
    assert_matches!(&warnings[..], [it] if it.contains("has finished"));
    assert_eq!(finish(&store, &consumer), ids);
    assert!(warnings_of(|| join(&store, "named", "t")).1.is_empty());
}

#[test]
fn a_group_that_cannot_be_saved_does_not_leave() {
    let scene = scene();
    let store = scene.open().unwrap();
    live_a_while(&store);
    move_all(&store);
    scene.disk.fail(Call::Create, "consumerOffset", Hits::From(1), libc::ENOSPC);
    assert!(store.unsubscribe("old", "t").is_err() && store.delete_group("old").is_err());
    scene.disk.clear_faults();
    let counts = store.backlog("old", "t").unwrap();
    assert_eq!((counts.ready, counts.scheduled, counts.dead, counts.paused), (2, 1, 1, false));
}

#[test]
fn left_jobs_stop_waiting_when_a_group_goes_back_to_them() {
    for start_from in [StartFrom::Last, StartFrom::Timestamp(0)] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "old", "t"));
        let ids = append(&store, "t", 2, 10);
        store.delete_group("old").unwrap();
        let options = ConsumerOptions { start_from, ..ConsumerOptions::of_topic("t") };
        let second = store.consumer("second", options).unwrap();
        assert!(start_from != StartFrom::Last || second.seek("t", 0, QueueOffset::new(0)));
        assert_eq!(finish(&store, &second), ids);
        drop(second);
        store.delete_group("second").unwrap();
        assert!(finish(&store, &store.consumer("third", defaults()).unwrap()).is_empty());
    }
}

pub(super) fn replacing(group: &str) -> ConsumerOptions {
    ConsumerOptions { replaces: group.to_owned(), ..defaults() }
}

pub(super) fn with_tag(options: ConsumerOptions, tag: &str) -> ConsumerOptions {
    options.subscribe("t", Filter::tags(tag).unwrap())
}

pub(super) fn append_tagged(store: &Store, tag: &str) -> Vec<String> {
    vec![store.append(&Message::new("t", b"job").tag(tag)).unwrap().offset_message_id()]
}

/// Lets a new consumer finish its jobs, and returns their ids.
pub(super) fn run(store: &Store, group: &str, options: ConsumerOptions) -> Vec<String> {
    finish(store, &store.consumer(group, options).unwrap())
}

#[test]
fn a_group_can_be_split_by_filters_and_its_old_workers_repeat_nothing() {
    for (second, moves) in [("red", false), ("blue", false), ("blue", true)] {
        let scene = scene();
        let store = scene.open().unwrap();
        let finished = append_tagged(&store, "blue");
        assert_eq!(run(&store, "old", defaults()), finished);
        let [blue, red] = ["blue", "red"].map(|tag| append_tagged(&store, tag));
        assert_eq!(run(&store, "red", with_tag(replacing("old"), "red")), red);
        if moves {
            move_all(&store);
        }
        assert_eq!(run(&store, second, with_tag(replacing("old"), "blue")), blue);
        assert!(!run(&store, "old", defaults()).contains(&finished[0]));
    }
}

#[test]
fn left_jobs_wait_for_a_group_that_wants_them() {
    let scene = scene();
    let store = scene.open().unwrap();
    run(&store, "old", defaults());
    let red = append_tagged(&store, "red");
    run(&store, "widened", with_tag(defaults(), "blue"));
    store.commit_offset("widened", "t", 0, QueueOffset::new(1)).unwrap();
    run(&store, "widened", defaults());
    store.delete_group("old").unwrap();
    assert!(run(&store, "renamed", replacing("widened")).is_empty());
    assert!(run(&store, "narrow", with_tag(defaults(), "blue")).is_empty());
    move_all(&store);
    assert_eq!(run(&store, "new", replacing("old")), red);
}

#[test]
fn a_job_that_has_moved_for_two_groups_returns_once() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(["a", "b"].map(|group| join(&store, group, "t")));
    let ids = append(&store, "t", 1, 10);
    move_all(&store);
    for group in ["a", "b"] {
        assert_eq!(run(&store, &format!("after-{group}"), replacing(group)), ids);
        assert_eq!(run(&store, &format!("beside-{group}"), defaults()), ids);
    }
}

#[test]
fn a_successor_gets_retries_after_their_ttl_and_retried_dead_letters() {
    let scene = scene();
    let store = scene.open().unwrap();
    let old = join(&store, "old", "t");
    let job = Message::new("t", b"job").expires(Duration::from_secs(1));
    let ids = [job; 2].map(|job| store.append(&job).unwrap().offset_message_id());
    let jobs = take(&store, &old);
    assert!(jobs[0].retry_after(Duration::from_hours(1)).unwrap() && jobs[1].give_up().unwrap());
    drop(old);
    scene.clock.advance_wall_and_steady(2000);
    assert_eq!(run(&store, "new", replacing("old")), ids[..1]);
    assert_eq!(store.retry_dead_letters("old").unwrap(), 1);
    store.delete_group("old").unwrap();
    assert_eq!(store.retry_dead_letters("old").unwrap(), 0);
    assert_eq!(run(&store, "new", replacing("old")), ids[1..]);
}

#[test]
fn an_orderly_group_gets_left_and_adopted_jobs_in_their_order() {
    let scene = scene();
    let store = scene.open().unwrap();
    let mut ids = append(&store, "t", 2, 10);
    drop(join(&store, "old", "t"));
    store.delete_group("old").unwrap();
    drop(store.consumer("last", ConsumerOptions::of_topic("t")).unwrap());
    ids.extend(append(&store, "t", 2, 10));
    move_all(&store);
    let order = ConsumeOrder::Orderly;
    assert_eq!(run(&store, "new", ConsumerOptions { order, ..defaults() }), ids);
}

pub(super) fn continuing(group: &str) -> ConsumerOptions {
    ConsumerOptions { continues: group.to_owned(), ..defaults() }
}

/// The ready, running, scheduled and dead jobs of a group.
pub(super) fn counts(store: &Store, group: &str) -> [u64; 4] {
    let counts = store.backlog(group, "t").unwrap();
    [counts.ready, counts.running, counts.scheduled, counts.dead]
}

#[test]
fn a_group_continues_another_that_keeps_all_its_jobs() {
    for bits in 0..8 {
        let [moves_before, moves_after, has_worker] = [1, 2, 4].map(|it| bits & it > 0);
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "audit", "t"));
        let unfinished = live_a_while(&store);
        if moves_before {
            move_all(&store);
        }
        let worker = has_worker.then(|| join(&store, "old", "t"));
        let running = worker.as_ref().map(|worker| take(&store, worker));
        let before = counts(&store, "old");
        assert_eq!(before, if has_worker { [0, 2, 1, 1] } else { [2, 0, 1, 1] });
        drop(store.consumer("new", continuing("old")).unwrap());
        assert_eq!(counts(&store, "old"), before, "{bits}");
        drop((running, worker));
        if moves_after {
            move_all(&store);
        }
        settle(&store);
        let killed = scene.copy();
        for store in [&store, &killed.open().unwrap()] {
            let next = store.consumer("new", continuing("old")).unwrap();
            assert_eq!(sorted_ids(store, &next), unfinished, "{bits}");
            assert_eq!(counts(store, "old"), [2, 0, 1, 1], "{bits}");
            assert_eq!(run(store, "old", defaults()), unfinished[1..], "{bits}");
        }
    }
}

#[test]
fn a_continued_retry_is_the_same_job_with_all_its_attempts_and_without_its_ttl() {
    let scene = scene();
    let store = scene.open().unwrap();
    store.create_priority_topic("t", 2).unwrap();
    let old = join(&store, "old", "t");
    let properties = [("UNIQ_KEY", "own"), ("colour", "red")];
    let job = Message::new("t", b"job").properties(&properties).priority(1);
    let id = store.append(&job.expires(Duration::from_secs(1))).unwrap().offset_message_id();
    assert!(take(&store, &old)[0].retry_after(Duration::from_hours(1)).unwrap());
    let later = append(&store, "t", 1, 10);
    move_all(&store);
    scene.clock.advance_wall_and_steady(2000);

    let new = store.consumer("new", continuing("old")).unwrap();
    let retry = new.poll(1, Duration::ZERO).unwrap().remove(0);
    assert_eq!((retry.id(), retry.message().reconsume_times()), (id, 0));
    for (name, value) in properties {
        assert_eq!(retry.message().property(name).as_deref(), Some(value));
    }
    assert!(new.acknowledge(&retry));
    assert_eq!(finish(&store, &new), later);
}

#[test]
fn a_group_whose_start_was_not_saved_continues_with_each_job_once() {
    let scene = scene();
    let store = scene.open().unwrap();
    let unfinished = live_a_while(&store);
    move_all(&store);
    scene.disk.fail(Call::Create, "consumerOffset", Hits::From(1), libc::ENOSPC);
    drop(store.consumer("new", continuing("old")).unwrap());
    let killed = scene.copy();
    scene.disk.clear_faults();
    for store in [&store, &killed.open().unwrap()] {
        assert_eq!(
            sorted_ids(store, &store.consumer("new", continuing("old")).unwrap()),
            unfinished
        );
    }
}

#[test]
fn a_deleted_group_leaves_no_jobs_that_were_continued() {
    let scene = scene();
    let store = scene.open().unwrap();
    let unfinished = live_a_while(&store);
    move_all(&store);
    drop(store.consumer("new", continuing("old")).unwrap());
    drop(store.consumer("newer", continuing("new")).unwrap());
    store.close().unwrap();
    let store = scene.open().unwrap();
    assert!(store.delete_group("new").unwrap() && store.delete_group("old").unwrap());
    assert!(store.backlogs().unwrap().iter().all(|row| row.group.is_some()));
    assert_eq!(sorted_ids(&store, &store.consumer("newer", defaults()).unwrap()), unfinished);
}

#[test]
fn continues_needs_a_group_with_the_topic_and_excludes_replaces() {
    let scene = scene();
    let store = scene.open().unwrap();
    let ids = append(&store, "t", 2, 10);
    work(&store, "old", "t");
    assert_eq!(run(&store, "new", continuing("unknown")), ids);
    let both = ConsumerOptions { replaces: "old".to_owned(), ..continuing("old") };
    assert_eq!(store.consumer("next", both).unwrap_err().status(), Status::InvalidArgument);
}

#[test]
fn a_retried_dead_letter_reaches_the_group_that_has_continued_its_own() {
    for bits in 0..4 {
        let [moves, deletes_first] = [1, 2].map(|it| bits & it > 0);
        let scene = scene();
        let store = scene.open().unwrap();
        let ids = append(&store, "t", 1, 10);
        let old = join(&store, "old", "t");
        assert!(take(&store, &old)[0].give_up().unwrap());
        drop(old);
        let new = store.consumer("new", continuing("old")).unwrap();
        if moves {
            move_all(&store);
        }
        if deletes_first {
            assert!(store.delete_group("old").unwrap());
        }
        assert!(store.retry_dead_letter("old", &ids[0]).unwrap());
        if !deletes_first {
            assert_eq!(counts(&store, "old"), [1, 0, 0, 0], "{bits}");
            assert!(store.delete_group("old").unwrap());
        }
        assert_eq!(finish(&store, &new), ids, "{bits}");
        assert!(store.backlogs().unwrap().iter().all(|row| row.counts.unfinished() == 0), "{bits}");
    }
}

#[test]
fn a_job_that_dies_after_a_continuation_is_retried_only_in_its_own_group() {
    let scene = scene();
    let store = scene.open().unwrap();
    let old = join(&store, "old", "t");
    let ids = append(&store, "t", 1, 10);
    let new = store.consumer("new", continuing("old")).unwrap();
    assert_eq!(finish(&store, &new), ids);
    assert!(take(&store, &old)[0].give_up().unwrap());
    assert!(store.retry_dead_letter("old", &ids[0]).unwrap());
    assert_eq!(finish(&store, &old), ids);
    assert!(finish(&store, &new).is_empty());
}

#[test]
fn a_group_that_was_left_behind_holds_no_key() {
    let scene = scene();
    let store = scene.open().unwrap();
    let job = Message::new("t", b"job").unique_until_finished("key");
    let is_stored = || !store.append(&job).unwrap().is_repeated;
    drop(join(&store, "old", "t"));
    drop(store.consumer("new", continuing("old")).unwrap());

    // Without any consumer, the new group holds the key.
    assert!(is_stored() && !is_stored());
    assert_eq!(run(&store, "new", defaults()).len(), 1);
    assert!(is_stored());

    // Both groups have consumers.
    let old = join(&store, "old", "t");
    let new = join(&store, "new", "t");
    assert_eq!(finish(&store, &new).len(), 1);
    assert!(!is_stored());
    assert_eq!(finish(&store, &old).len(), 2);
    assert!(is_stored());
    assert_eq!(finish(&store, &old).len(), 1);
    assert!(!is_stored());

    // A rollback.
    drop(new);
    assert!(is_stored());
}

#[test]
fn a_group_gets_each_job_that_the_continued_one_is_retrying() {
    let scene = scene();
    let store = scene.open().unwrap();
    let mut options = defaults();
    options.set("max_reconsume_times", "1000000").unwrap();
    let old = store.consumer("old", options).unwrap();
    let mut ids = append(&store, "t", 20, 10);
    ids.sort();
    move_all(&store);
    let (retried, retries) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        let old = &old;
        scope.spawn(move || {
            for _ in 0..400 {
                let job = old.poll(1, super::PATIENCE).unwrap().remove(0);
                assert!(job.retry_after(Duration::ZERO).unwrap());
                retried.send(()).unwrap();
            }
        });
        assert_eq!(retries.iter().take(30).count(), 30);
        drop(store.consumer("new", continuing("old")).unwrap());
    });
    let mut found = run(&store, "new", defaults());
    found.sort();
    found.dedup();
    assert_eq!(found, ids);
}
