//! A rename can be rolled back and deployed again, and dead letters outlive their group.

use std::assert_matches;
use std::time::Duration;

use super::job_moves::{finish, move_all};
use super::job_retention::{append, join, scene, sorted, take, work};
use super::job_succession::{
    append_tagged, continuing, counts, defaults, from_last, live_a_while, replacing, run,
    sorted_ids, with_tag,
};
use super::retention::settle;
use super::scene::{OpenShared, Scene};
use super::warnings_of;
use crate::{ConsumerOptions, FlushMode, JobSet, QueueOffset, Store};

#[test]
fn a_rename_survives_a_rollback_and_is_deployed_again() {
    for bits in 0..8 {
        let [moves_before, moves_between, is_killed] = [1, 2, 4].map(|it| bits & it > 0);
        let scene = scene();
        let store = scene.open().unwrap();
        live_a_while(&store);
        let new = store.consumer("new", replacing("old")).unwrap();
        assert_eq!(finish(&store, &new).len(), 3);
        let left = append(&store, "t", 3, 10);
        assert!(take(&store, &new)[0].retry_after(Duration::from_hours(1)).unwrap());
        drop(new);
        if moves_before {
            move_all(&store);
        }

        let (old, warnings) = warnings_of(|| store.consumer("old", defaults()).unwrap());
        assert!(warnings.iter().any(|it| it.contains("has returned")), "{warnings:?}");
        assert_eq!(sorted_ids(&store, &old), left, "{bits}");
        let (_, warnings) = warnings_of(|| store.consumer("new", replacing("old")).unwrap());
        assert!(warnings.iter().any(|it| it.contains("has no effect yet")), "{warnings:?}");
        let later = append(&store, "t", 3, 10);
        let jobs = take(&store, &old);
        assert!(old.acknowledge(&jobs[0]) && jobs[1].retry_after(Duration::from_hours(1)).unwrap());
        drop((jobs, old));
        if moves_between {
            move_all(&store);
        }

        drop(store.consumer("new", replacing("old")).unwrap());
        settle(&store);
        let killed = scene.copy();
        let reopened = is_killed.then(|| killed.open().unwrap());
        let store = reopened.as_ref().unwrap_or(&store);
        assert_eq!(counts(store, "new"), [2, 0, 0, 0], "{bits}");
        assert_eq!(sorted(run(store, "new", replacing("old"))), later[1..], "{bits}");
        assert!(store.group_progress("old").unwrap().iter().all(|it| it.topic != "t"));
        assert!(store.backlogs().unwrap().iter().all(|row| row.counts.unfinished() == 0), "{bits}");
    }
}

#[test]
fn a_returning_group_that_names_its_start_gets_finished_jobs() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "old", "t"));
    let ids = append(&store, "t", 2, 10);
    assert_eq!(run(&store, "new", replacing("old")), ids);
    assert_eq!(work(&store, "old", "t"), ids);
}

#[test]
fn a_group_that_has_joined_before_gets_the_jobs_that_it_had_skipped() {
    for (skips, moves) in [(false, false), (true, false), (true, true)] {
        let scene = scene();
        let store = scene.open().unwrap();
        let old = join(&store, "old", "t");
        let ids = append(&store, "t", 5, 10);
        let jobs = take(&store, &old);
        assert!(old.acknowledge(&jobs[0]) && jobs[1].give_up().unwrap());
        assert!(jobs[2].retry_after(Duration::from_hours(1)).unwrap());
        drop((jobs, old));
        let unfinished = &ids[2..];
        let start = if skips { ConsumerOptions::of_topic("t") } else { defaults() };
        drop(store.consumer("new", start).unwrap());
        if moves {
            move_all(&store);
        }
        store.pause("old", None).unwrap();
        let (new, warnings) = warnings_of(|| store.consumer("new", replacing("old")).unwrap());
        assert_matches!(&warnings[..], [it] if it.contains("pause"));
        assert_eq!(sorted_ids(&store, &new), unfinished, "{skips} {moves}");
        assert!(!store.backlog("old", "t").unwrap().paused);
    }
}

#[test]
fn a_dead_letter_of_a_deleted_group_reaches_the_next_one() {
    for bits in 0..16 {
        let [joins_first, has_other, moves_before, moves_after] =
            [1, 2, 4, 8].map(|it| bits & it > 0);
        let scene = scene();
        let store = scene.open().unwrap();
        let old = join(&store, "old", "t");
        let other = has_other.then(|| join(&store, "other", "t"));
        let dead = append(&store, "t", 2, 10);
        assert!(take(&store, &old).iter().all(|job| job.give_up().unwrap()));
        assert!(other.as_ref().is_none_or(|it| finish(&store, it) == dead));
        drop(old);
        store.delete_group("old").unwrap();
        let has_heir = joins_first && !has_other;
        if has_heir {
            assert!(run(&store, "new", defaults()).is_empty());
        }
        if moves_before {
            move_all(&store);
        }
        let dead_rows = |store: &Store| {
            let rows = store.backlogs().unwrap().into_iter().filter(|row| row.counts.dead > 0);
            rows.map(|row| (row.group.unwrap(), row.counts.dead)).collect::<Vec<_>>()
        };
        assert_eq!(dead_rows(&store), [("old".to_owned(), 2)], "{bits}");
        assert!(store.retry_dead_letter("old", &dead[1]).unwrap());
        if moves_after {
            move_all(&store);
        }
        assert!(other.is_none_or(|it| finish(&store, &it).is_empty()), "{bits}");
        settle(&store);
        let killed = scene.copy();
        for store in [&store, &killed.open().unwrap()] {
            assert!(!store.groups().unwrap().contains(&"old".to_owned()), "{bits}");
            assert_eq!(dead_rows(store), [("old".to_owned(), 1)], "{bits}");
            assert_eq!(run(store, "new", defaults()), dead[1..], "{bits}");
        }
    }
}

#[test]
fn a_leftover_option_does_not_defeat_a_rollback() {
    for second in [replacing("v1"), continuing("v1")] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "v1", "t"));
        for (group, options) in [("v2", second.clone()), ("v3", replacing("v2"))] {
            let ids = append(&store, "t", 2, 10);
            assert_eq!(run(&store, group, options), ids);
        }
        let left = append(&store, "t", 2, 10);
        assert_eq!(run(&store, "v2", second), left);
    }
}

#[test]
fn jobs_that_an_operator_has_skipped_do_not_count_as_finished() {
    for (keeps_jobs, deletes) in [(true, true), (false, true), (true, false), (false, false)] {
        let mut scene = scene();
        if !keeps_jobs {
            scene.options.retention_rule = crate::RetentionRule::Age;
        }
        let store = scene.open().unwrap();
        drop(join(&store, "old", "t"));
        let finished = append(&store, "t", 1, 10);
        assert_eq!(work(&store, "new", "t"), finished);
        let ids = append(&store, "t", 2, 10);
        if deletes {
            assert_eq!(store.delete_jobs("new", "t", JobSet::Ready).unwrap(), 2);
            assert_eq!(run(&store, "new", replacing("old")), ids);
        } else {
            store.commit_offset("new", "t", 0, QueueOffset::new(3)).unwrap();
            let (_, warnings) = warnings_of(|| store.consumer("new", replacing("old")).unwrap());
            assert!(warnings.iter().any(|it| it.contains("cannot tell")), "{warnings:?}");
            assert_eq!(work(&store, "old", "t"), [finished, ids].concat());
        }
    }
}

#[test]
fn a_deletion_by_key_lets_the_jobs_of_other_keys_count_as_finished() {
    for joins_before in [true, false] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "new", "t"));
        if joins_before {
            drop(join(&store, "old", "t"));
        }
        let ids = ["bob", "ada", "bob", "ada"].map(|key| {
            let job = crate::Message::new("t", b"job");
            store.append(&job.keys(&[key])).unwrap().offset_message_id()
        });
        for (key, count) in [("nobody", 0), ("bob", 2)] {
            assert_eq!(store.delete_jobs_with_key("new", "t", JobSet::Ready, key).unwrap(), count);
        }
        assert_eq!(work(&store, "new", "t"), [&*ids[1], &*ids[3]]);
        drop(store);

        let store = scene.open().unwrap();
        drop(join(&store, "old", "t"));
        assert_eq!(run(&store, "new", replacing("old")), [&*ids[0], &*ids[2]], "{joins_before}");
    }
}

#[test]
fn a_wider_filter_gets_only_the_jobs_that_the_earlier_one_has_skipped() {
    for resets in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "old", "t"));
        let [red, blue] = ["red", "blue"].map(|tag| append_tagged(&store, tag));
        assert_eq!(run(&store, "new", with_tag(defaults(), "red")), red);
        if resets {
            store.commit_offset("new", "t", 0, QueueOffset::new(2)).unwrap();
        }
        let widened = run(&store, "new", defaults());
        store.close().unwrap();
        let merged = run(&scene.open().unwrap(), "new", replacing("old"));
        assert_eq!([widened, merged], if resets { [vec![], blue] } else { [blue, vec![]] });
    }
}

#[test]
fn a_retried_dead_letter_outlives_the_end_of_a_rollback() {
    for retried in ["old", "new"] {
        let scene = scene();
        let store = scene.open().unwrap();
        let consumers = ["old", "new"].map(|group| join(&store, group, "t"));
        let ids = append(&store, "t", 1, 10);
        assert!(consumers.into_iter().all(|it| take(&store, &it)[0].give_up().unwrap()));
        assert_eq!(store.retry_dead_letters(retried).unwrap(), 1);
        assert_eq!(run(&store, "new", replacing("old")), ids);
    }
}

/// The options of a consumer in a store without the preset.
fn plain(replaces: &str) -> ConsumerOptions {
    ConsumerOptions { replaces: replaces.to_owned(), ..ConsumerOptions::of_topic("t") }
}

#[test]
fn a_rename_is_rolled_back_and_deployed_again_without_the_preset() {
    for is_shared in [false, true] {
        let scene = Scene::new(FlushMode::Async);
        let store = if is_shared { scene.open_shared() } else { scene.open().unwrap() };
        assert!(run(&store, "old", plain("")).is_empty());
        for (group, replaces) in [("new", "old"), ("old", ""), ("new", "old"), ("new", "old")] {
            let ids = append(&store, "t", 2, 10);
            assert_eq!(run(&store, group, plain(replaces)), ids, "{group}");
        }
        append(&store, "t", 2, 10);
        let mut skipping = plain("");
        skipping.set("start_from", "last").unwrap();
        assert!(run(&store, "old", skipping).is_empty());
    }
}

#[test]
fn without_the_preset_no_job_ends_that_the_replaced_group_has_skipped() {
    for how in ["filter", "start", "offset"] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        drop(join(&store, "new", "t"));
        let old = if how == "filter" { with_tag(plain(""), "red") } else { from_last() };
        if how != "start" {
            drop(store.consumer("old", old.clone()).unwrap());
        }
        let ids = append_tagged(&store, "blue");
        if how == "offset" {
            settle(&store);
            store.commit_offset("old", "t", 0, QueueOffset::new(1)).unwrap();
        }
        assert!(run(&store, "old", old).is_empty());
        assert_eq!(run(&store, "new", plain("old")), ids, "{how}");
    }
}

#[test]
fn without_the_preset_a_retried_dead_letter_brings_no_group_back() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let old = store.consumer("old", plain("")).unwrap();
    let ids = append(&store, "t", 1, 10);
    assert!(take(&store, &old)[0].give_up().unwrap());
    drop(old);
    store.delete_group("old").unwrap();
    assert_eq!([(); 2].map(|()| store.retry_dead_letters("old").unwrap()), [1, 0]);
    assert!(store.groups().unwrap().is_empty());
    assert_eq!(run(&store, "old", from_last()), ids);
}

#[test]
fn a_returning_group_gets_the_jobs_that_the_filter_of_its_successor_has_skipped() {
    let scene = scene();
    let store = scene.open().unwrap();
    let both = with_tag(defaults(), "red || blue");
    let finished = append_tagged(&store, "blue");
    assert_eq!(run(&store, "old", both.clone()), finished);
    let mut red = with_tag(replacing("old"), "red");
    red.forget_filter = both.subscriptions["t"].to_string();
    let skipped = append_tagged(&store, "blue");
    let wanted = append_tagged(&store, "red");
    assert_eq!(run(&store, "new", red), wanted);
    assert_eq!(run(&store, "old", both), skipped);
}

#[test]
fn a_second_deployment_gets_the_jobs_that_its_deleted_group_has_left() {
    let scene = scene();
    let store = scene.open().unwrap();
    let red = with_tag(defaults(), "red");
    assert!(run(&store, "old", red.clone()).is_empty());
    assert!(run(&store, "new", replacing("old")).is_empty());
    let ids = append_tagged(&store, "blue");
    assert!(run(&store, "old", red).is_empty());
    store.delete_group("new").unwrap();
    assert_eq!(run(&store, "new", replacing("old")), ids);
    assert!(store.backlogs().unwrap().iter().all(|row| row.counts.unfinished() == 0));
}

#[test]
fn a_dead_letter_that_is_retried_during_a_rollback_runs_once() {
    for finishes_in_old in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        let ids = append(&store, "t", 1, 10);
        assert!(take(&store, &join(&store, "old", "t"))[0].give_up().unwrap());
        assert!(run(&store, "new", replacing("old")).is_empty());
        assert!(run(&store, "old", defaults()).is_empty());
        assert_eq!(store.retry_dead_letters("old").unwrap(), 1);
        let mut found = Vec::new();
        if finishes_in_old {
            found = run(&store, "old", defaults());
        } else {
            store.delete_group("old").unwrap();
        }
        found.extend(run(&store, "new", replacing("old")));
        assert_eq!(found, ids);
        assert!(store.backlogs().unwrap().iter().all(|row| row.counts.unfinished() == 0));
    }
}

#[test]
fn a_job_that_has_failed_in_one_group_and_is_finished_in_the_other_ends() {
    for (fails, finishes) in [("old", "new"), ("new", "old")] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "old", "t"));
        let ids = append(&store, "t", 1, 10);
        drop(store.consumer("new", replacing("old")).unwrap());
        drop(store.consumer("old", defaults()).unwrap());
        let consumer = join(&store, fails, "t");
        assert!(take(&store, &consumer)[0].retry_after(Duration::from_hours(1)).unwrap());
        drop(consumer);
        assert_eq!(work(&store, finishes, "t"), ids);
        assert!(run(&store, "new", replacing("old")).is_empty(), "{fails}");
        assert_eq!(counts(&store, "new"), [0; 4], "{fails}");
    }
}

#[test]
fn a_job_that_is_dead_in_both_groups_stays_dead_in_one() {
    let scene = scene();
    let store = scene.open().unwrap();
    let consumers = ["old", "new"].map(|group| join(&store, group, "t"));
    append(&store, "t", 1, 10);
    assert!(consumers.into_iter().all(|it| take(&store, &it)[0].give_up().unwrap()));
    assert!(run(&store, "new", replacing("old")).is_empty());
    assert_eq!(["old", "new"].map(|group| counts(&store, group)[3]), [0, 1]);
}

/// Lets the next job of a group die.
fn give_up(store: &Store, group: &str, options: ConsumerOptions) {
    assert!(take(store, &store.consumer(group, options).unwrap())[0].give_up().unwrap());
}

#[test]
fn a_dead_letter_that_was_retried_before_a_rollback_runs_once() {
    for (deletes, moves) in [(false, false), (true, false), (false, true), (true, true)] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "old", "t"));
        let ids = append(&store, "t", 1, 10);
        give_up(&store, "new", replacing("old"));
        assert_eq!(store.retry_dead_letters("new").unwrap(), 1);
        if moves {
            move_all(&store);
        }
        assert_eq!(run(&store, "old", defaults()), ids);
        if deletes {
            store.delete_group("new").unwrap();
        }
        assert!(run(&store, "new", replacing("old")).is_empty(), "{deletes} {moves}");
    }
}

#[test]
fn a_retried_dead_letter_that_dies_again_during_a_rollback_is_only_dead() {
    let scene = scene();
    let store = scene.open().unwrap();
    append(&store, "t", 1, 10);
    give_up(&store, "old", defaults());
    assert!(run(&store, "new", replacing("old")).is_empty());
    assert!(run(&store, "old", defaults()).is_empty());
    assert_eq!(store.retry_dead_letters("old").unwrap(), 1);
    give_up(&store, "old", defaults());
    assert!(run(&store, "new", replacing("old")).is_empty());
    assert_eq!(counts(&store, "old")[3], 1);
}

#[test]
fn a_dead_letter_of_an_earlier_group_reaches_the_group_that_has_returned() {
    for deletes in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        let ids = append(&store, "t", 1, 10);
        give_up(&store, "v1", defaults());
        if deletes {
            store.delete_group("v1").unwrap();
        }
        let second = if deletes { defaults() } else { replacing("v1") };
        for (group, options) in [("v2", second), ("v3", replacing("v2")), ("v2", defaults())] {
            assert!(run(&store, group, options).is_empty());
        }
        assert_eq!(store.retry_dead_letters("v1").unwrap(), 1);
        assert_eq!(run(&store, "v2", defaults()), ids);
        assert!(run(&store, "v3", replacing("v2")).is_empty());
    }
}

#[test]
fn a_returning_group_has_its_earlier_filters() {
    let scene = scene();
    let store = scene.open().unwrap();
    let [red, green] = ["red", "green"].map(|tag| with_tag(defaults(), tag));
    drop([&red, &green].map(|options| store.consumer("old", options.clone()).unwrap()));
    let new = store.consumer("new", replacing("old")).unwrap();
    let blue = append_tagged(&store, "blue");
    assert!(take(&store, &new)[0].retry_after(Duration::from_hours(1)).unwrap());
    drop(new);
    move_all(&store);
    let waiting = append_tagged(&store, "green");
    assert!(run(&store, "old", red).is_empty());
    assert_eq!(run(&store, "old", green), waiting);
    assert!(run(&store, "new", replacing("old")).is_empty());
    assert_eq!(store.retry_jobs("new", "t", JobSet::Retrying).unwrap(), 1);
    assert_eq!(run(&store, "new", defaults()), blue);
}

#[test]
fn a_group_that_was_there_before_gets_what_a_deleted_group_has_left_if_it_names_that() {
    for moves in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        let ids = append(&store, "t", 3, 10);
        let old = join(&store, "old", "t");
        assert!(take(&store, &old)[..2].iter().all(|job| job.give_up().unwrap()));
        drop(old);
        assert!(run(&store, "new", from_last()).is_empty());
        store.delete_group("old").unwrap();
        assert!(store.retry_dead_letter("old", &ids[1]).unwrap());
        if moves {
            move_all(&store);
        }
        assert!(run(&store, "new", defaults()).is_empty());
        assert_eq!(sorted(run(&store, "new", replacing("old"))), ids[1..], "{moves}");
        assert!(store.retry_dead_letter("old", &ids[0]).unwrap());
        assert_eq!(run(&store, "new", replacing("old")), ids[..1], "{moves}");
        assert!(store.backlogs().unwrap().iter().all(|row| row.counts.unfinished() == 0));
    }
}

#[test]
fn a_leftover_option_keeps_a_group_that_has_worked_beside_its_successor() {
    for bits in 0..8 {
        let [was_deleted, moves, is_killed] = [1, 2, 4].map(|it| bits & it > 0);
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "old", "t"));
        drop(store.consumer("new", replacing("old")).unwrap());
        if was_deleted {
            drop(store.consumer("old", defaults()).unwrap());
            store.delete_group("old").unwrap();
        }
        drop(store.consumer("old", defaults()).unwrap());
        let both = append(&store, "t", 1, 10);
        assert_eq!(run(&store, "new", defaults()), both);
        assert_eq!(run(&store, "old", defaults()), both);
        let waiting = append(&store, "t", 3, 10);
        if moves {
            move_all(&store);
        }
        settle(&store);
        let killed = scene.copy();
        let reopened = is_killed.then(|| killed.open().unwrap());
        let store = reopened.as_ref().unwrap_or(&store);

        let (ids, warnings) = warnings_of(|| run(store, "new", replacing("old")));
        assert!(warnings.iter().any(|it| it.contains("has no effect")), "{bits}: {warnings:?}");
        assert_eq!(sorted(ids), waiting, "{bits}");
        assert_eq!(sorted(run(store, "old", defaults())), waiting, "{bits}");
    }
}

#[test]
fn groups_that_work_side_by_side_stay_in_a_quiet_topic_and_after_a_purge() {
    let of_both = |mut options: ConsumerOptions| {
        options.subscriptions.insert("quiet".to_owned(), crate::Filter::all());
        options
    };
    for purges in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        for (group, options) in
            [("old", defaults()), ("new", replacing("old")), ("old", defaults())]
        {
            drop(store.consumer(group, of_both(options)).unwrap());
        }
        let both = append(&store, "t", 1, 10);
        assert_eq!(run(&store, "new", of_both(defaults())), both);
        assert_eq!(run(&store, "old", of_both(defaults())), both);
        if purges {
            store.purge_topic("t").unwrap();
        }
        let waiting = append(&store, "quiet", 1, 10);
        assert_eq!(run(&store, "new", of_both(replacing("old"))), waiting);
        assert_eq!(run(&store, "old", of_both(defaults())), waiting, "{purges}");
    }
}

#[test]
fn a_job_that_is_cancelled_during_a_rollback_does_not_prevent_its_end() {
    let scene = scene();
    let store = scene.open().unwrap();
    for (group, options) in [("old", defaults()), ("new", replacing("old")), ("old", defaults())] {
        drop(store.consumer(group, options).unwrap());
    }
    let ids = append(&store, "t", 2, 10);
    assert!(store.cancel_job(&ids[0]).unwrap());
    assert_eq!(run(&store, "old", defaults()), ids[1..]);
    assert_eq!(run(&store, "new", replacing("old")), [""; 0]);
}
