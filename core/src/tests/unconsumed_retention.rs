//! The retention rule `jobs`: what becomes of the messages of a topic without a group.

use std::assert_matches;
use std::time::Duration;

use super::job_retention::{append, files, finish_files, join, take, work};
use super::retention::{HOUR_MS, THIRD, settle};
use super::scene::Scene;
use super::warnings_of;
use crate::{
    ConsumeMode, ConsumerOptions, Filter, FlushMode, Message, PROPERTY_RESULT, RetentionRule,
    Store, StoreOptions,
};

const DAY_MS: i64 = 24 * HOUR_MS;
const DAY: Duration = Duration::from_hours(24);
const RESULT: &[(&str, &str)] = &[(PROPERTY_RESULT, "true")];

fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.retention_rule = RetentionRule::Jobs;
    scene
}

/// Lets time pass in a store that is in use. Returns the warnings of retention.
fn use_for(scene: &Scene, store: &Store, days: i64) -> Vec<String> {
    scene.clock.advance_wall_and_steady(days * DAY_MS);
    finish_files(store, 3);
    let (_, warnings) = warnings_of(|| store.remove_expired().unwrap());
    assert_eq!(files(store), 1);
    warnings
}

/// The bodies in a topic, separated by spaces.
fn kept(store: &Store, topic: &str) -> String {
    settle(store);
    let first = store.queue_range(topic, 0).unwrap().unwrap().start;
    let messages = store.tail(topic, 0, first, Filter::all()).unwrap();
    let bodies = messages.map(|it| String::from_utf8(it.unwrap().body().to_vec()).unwrap());
    bodies.collect::<Vec<_>>().join(" ")
}

fn listen(store: &Store, topic: &str) {
    let mut options = ConsumerOptions::of_topic(topic);
    options.mode = ConsumeMode::Broadcasting;
    store.consumer("listeners", options).unwrap().close();
}

/// Appends one message of each kind.
fn append_each_kind(store: &Store) {
    listen(store, "news");
    for message in [
        Message::new("t", b"job"),
        Message::new("t", b"urgent").expires(2 * DAY),
        Message::new("t", b"result").properties(RESULT),
        Message::new("t", b"lasting").properties(RESULT).expires(90 * DAY),
        Message::new("news", b"broadcast"),
    ] {
        store.append(&message).unwrap();
    }
}

#[test]
fn a_job_outlasts_results_broadcasts_and_the_finished_jobs_around_it() {
    let scene = scene();
    append_each_kind(&scene.open().unwrap());
    for (days, in_topic, news, warning) in [
        (1, "job urgent result lasting", "broadcast", None),
        (28, "job result lasting", "broadcast", Some("they had expired")),
        (2, "job lasting", "", None),
        (3650, "job", "", None),
    ] {
        let store = scene.open().unwrap();
        let warnings = use_for(&scene, &store, days);
        assert_eq!((&*kept(&store, "t"), &*kept(&store, "news")), (in_topic, news));
        assert_eq!(warnings.len(), usize::from(warning.is_some()), "{warnings:?}");
        assert!(warnings.concat().contains(warning.unwrap_or_default()), "{warnings:?}");
    }
    assert_eq!(work(&scene.open().unwrap(), "late", "t").len(), 1);
}

#[test]
fn a_named_age_applies_to_each_kind_and_one_of_an_old_release_to_no_job() {
    for (name, left) in
        [("keep_unconsumed_hours", ""), ("keep_results_hours", "job urgent lasting")]
    {
        let mut scene = scene();
        scene.options.set_setting(name, "24").unwrap();
        let store = scene.open().unwrap();
        append_each_kind(&store);
        use_for(&scene, &store, 1);
        assert_eq!((&*kept(&store, "t"), &*kept(&store, "news")), (left, ""), "{name}");
    }
}

#[test]
fn a_store_of_an_old_release_has_no_age_for_jobs_until_a_program_names_it() {
    let directory = tempfile::tempdir().unwrap();
    let config = directory.path().join("config");
    let mut options = StoreOptions::default();
    options.set("preset", "jobs").unwrap();
    Store::open(directory.path(), &options).unwrap().close().unwrap();
    let old = r#"{"preset": "jobs", "keep_unconsumed_hours": "24"}"#;
    std::fs::write(config.join("settings.json"), old).unwrap();
    let ages_after = |name, value| {
        let mut options = options.clone();
        options.set(name, value).unwrap();
        Store::open(directory.path(), &options).unwrap().close().unwrap();
        let found = Store::options_in_effect(directory.path(), &StoreOptions::default()).unwrap();
        (found.max_unconsumed_hours(), found.max_result_hours())
    };
    assert_eq!(ages_after("dedup_window_ms", "5"), (None, Some(24)));
    assert_eq!(ages_after("shared", "false"), (None, Some(24)));
    assert_eq!(ages_after("keep_unconsumed_hours", "24"), (Some(24), Some(24)));
    assert_eq!(ages_after("dedup_window_ms", "6"), (Some(24), Some(24)));
}

#[test]
fn the_jobs_that_a_group_has_left_are_no_broadcasts_and_keep_what_it_has_taken() {
    let scene = scene();
    let store = scene.open().unwrap();
    listen(&store, "t");
    let consumer = join(&store, "old", "t");
    store.append(&Message::new("t", b"taken").expires(DAY)).unwrap();
    assert_eq!(take(&store, &consumer).len(), 1);
    drop(consumer);
    store.append(&Message::new("t", b"ready")).unwrap();
    store.delete_group("old").unwrap();
    for _ in 0..2 {
        use_for(&scene, &store, 31);
        assert_eq!(kept(&store, "t"), "taken ready");
    }
}

#[test]
fn a_deleted_topic_has_had_no_broadcasting_consumer() {
    let scene = scene();
    let store = scene.open().unwrap();
    listen(&store, "t");
    store.append(&Message::new("t", b"broadcast")).unwrap();
    store.delete_topic("t").unwrap();
    store.append(&Message::new("t", b"job")).unwrap();
    use_for(&scene, &store, 31);
    assert_eq!(kept(&store, "t"), "job");
}

#[test]
fn a_clock_that_is_set_ahead_deletes_no_result() {
    let scene = scene();
    let store = scene.open().unwrap();
    store.append(&Message::new("t", b"result").properties(RESULT).expires(DAY)).unwrap();
    scene.clock.set_wall_by(365 * DAY_MS);
    use_for(&scene, &store, 0);
    use_for(&scene, &store, 0);
    assert_eq!(kept(&store, "t"), "result");
}

#[test]
fn files_of_expired_results_behind_a_job_go() {
    let scene = scene();
    let store = scene.open().unwrap();
    let job = append(&store, "t", 1, 10);
    for _ in 0..31 {
        let result = Message::new("results", &[0; THIRD]).properties(RESULT);
        store.append(&result.expires(DAY)).unwrap();
    }
    assert_eq!(store.remove_expired().unwrap().files, 0);
    scene.clock.advance_wall_and_steady(DAY_MS);
    assert_eq!(store.remove_expired().unwrap().files, 10);
    assert_eq!(work(&store, "late", "t"), job);
}

#[test]
fn cancelled_and_purged_jobs_go() {
    let scene = scene();
    let store = scene.open().unwrap();
    append(&store, "purged", 9, THIRD);
    for id in append(&store, "cancelled", 9, THIRD) {
        assert!(store.cancel_job(&id).unwrap());
    }
    store.purge_topic("purged").unwrap();
    store.remove_expired().unwrap();
    assert_eq!(files(&store), 1);
}

#[test]
fn the_log_warns_once_of_each_topic_whose_jobs_wait() {
    let mut scene = scene();
    scene.options.retention_enable = true;
    scene.options.clean_resource_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    listen(&store, "news");
    store.append(&Message::new("results", b"42").properties(RESULT)).unwrap();
    for topic in ["news", "t", "t"] {
        append(&store, topic, 1, 10);
    }
    let warnings_after = |seconds: i64| {
        settle(&store);
        scene.clock.advance_wall_and_steady(seconds * 1000);
        warnings_of(|| store.cleaner().round(|| false).unwrap()).1
    };
    assert_eq!(warnings_after(30), [""; 0]);
    let warnings = warnings_after(30);
    assert_matches!(&warnings[..], [it] if it.contains(r#"topic="t" count=2"#));
    assert_eq!(warnings_after(3600), [""; 0]);
}
