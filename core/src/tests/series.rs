//! Recurring messages, with a clock that the test controls.

use std::time::Duration;

use super::scene::{Scene, fill, wait_for_queues};
use crate::files::codec::properties::PROPERTY_EARLIER_BOOT;
use crate::types::names::TIMER_TOPIC;
use crate::{DelayQuery, FlushMode, Message, ReadRequest, Store};

const MINUTE_MS: i64 = 60_000;

fn job() -> Message<'static> {
    let expires = Duration::from_secs(60);
    Message::new("jobs", b"look").queue_id(2).tag("a").properties(&[("b", "c")]).expires(expires)
}

/// How many messages have come to the topic.
fn count(store: &Store) -> usize {
    wait_for_queues(store);
    store.deliver_due();
    wait_for_queues(store);
    store.read(&ReadRequest::new("jobs", 2, 0)).unwrap().messages().len()
}

fn waiting(store: &Store) -> Vec<(String, Vec<u8>)> {
    let found = store.delays(&DelayQuery::default()).unwrap();
    assert_eq!(found.count, found.first.len() as u64);
    let text =
        |one: &crate::DelayedMessage| (one.every.clone().unwrap(), one.message.body().into());
    found.first.iter().map(text).collect()
}

#[test]
fn each_message_brings_the_next_one() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let first = store.every("10m", "look", &job()).unwrap();
    assert!(!first.is_repeated);
    for number in 0..3 {
        assert_eq!(count(&store), number);
        let same = store.every(Duration::from_secs(600), "look", &job()).unwrap();
        assert!(same.is_repeated);
        assert_eq!(same.physical_offset == first.physical_offset, number == 0);
        scene.clock.advance_wall_and_steady(10 * MINUTE_MS);
    }
    // Only one message comes for all times at which the store was closed.
    assert_eq!(count(&store), 3);
    store.close().unwrap();
    scene.clock.advance_wall_and_steady(45 * MINUTE_MS);
    let store = scene.open().unwrap();
    assert_eq!(count(&store), 4);
    scene.clock.advance_wall_and_steady(5 * MINUTE_MS);
    assert_eq!(count(&store), 5);
    let found = store.read(&ReadRequest::new("jobs", 2, 4)).unwrap();
    let last = &found.messages()[0];
    assert_eq!(last.record().keys(), ["look"]);
    assert_eq!((last.tag().as_deref(), last.property("b").as_deref()), (Some("a"), Some("c")));
    let end_ms = last.property("CAIRN_EXPIRES_MS").unwrap().parse::<i64>().unwrap();
    assert_eq!(end_ms - last.store_timestamp_ms(), 60_000, "each one has its own end");
}

#[test]
fn another_schedule_or_message_replaces_a_series_and_a_cancellation_ends_it() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    store.every("10m", "look", &job()).unwrap();
    store.every("0 9 * * * Europe/Berlin", "other", &job()).unwrap();
    assert!(!store.every("1h", "look", &job()).unwrap().is_repeated);
    let changed = Message { body: b"look twice", ..job() };
    assert!(!store.every("1h", "look", &changed).unwrap().is_repeated);
    let without = Message { properties: &[], ..changed };
    assert!(!store.every("1h", "look", &without).unwrap().is_repeated);
    let texts = [("1h", &b"look twice"[..]), ("0 9 * * * Europe/Berlin", b"look")];
    let texts = texts.map(|(every, body)| (every.to_owned(), body.to_vec()));
    assert_eq!(waiting(&store), texts);
    scene.clock.advance_wall_and_steady(50 * MINUTE_MS);
    assert_eq!(count(&store), 0);
    scene.clock.advance_wall_and_steady(10 * MINUTE_MS);
    assert_eq!(count(&store), 1);
    assert_eq!(store.cancel("jobs", "look").unwrap(), 1);
    assert_eq!(store.cancel("jobs", "other").unwrap(), 1);
    assert_eq!(waiting(&store), []);
    store.close().unwrap();
    scene.clock.advance_wall_and_steady(24 * 60 * MINUTE_MS);
    let store = scene.open().unwrap();
    assert_eq!(count(&store), 1);
}

#[test]
fn the_id_of_each_run_ends_its_series() {
    for (run, is_file_deleted) in [(0, false), (1, false), (2, false), (1, true)] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        store.every("1h", "other", &job()).unwrap();
        let mut placed = Vec::new();
        for number in 1..=2 {
            placed.push(store.every("10m", "look", &job()).unwrap());
            // The run is delivered to another file.
            fill(&store, 4, 20_000);
            scene.clock.advance_wall_and_steady(10 * MINUTE_MS);
            assert_eq!(count(&store), number);
        }
        placed.push(store.every("10m", "look", &job()).unwrap());
        if is_file_deleted {
            store.remove_before(placed[2].physical_offset).unwrap();
            assert!(store.min_offset() > placed[run].physical_offset);
        }
        store.close().unwrap();
        let store = scene.open().unwrap();
        let id = placed[run].offset_message_id();
        assert_eq!(store.cancel("elsewhere", &id).unwrap(), 0);
        assert_eq!([(); 2].map(|()| store.cancel("jobs", &id).unwrap()), [1, 0]);
        assert_eq!(waiting(&store), [("1h".to_owned(), b"look".to_vec())]);
    }
}

#[test]
fn a_run_that_is_ready_can_be_cancelled_alone() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let id = store.every("10m", "look", &job()).unwrap().offset_message_id();
    scene.clock.advance_wall_and_steady(10 * MINUTE_MS);
    assert_eq!(count(&store), 1);
    let delivered =
        store.read(&ReadRequest::new("jobs", 2, 0)).unwrap().messages()[0].offset_message_id();
    assert_eq!(store.cancel("jobs", &delivered).unwrap(), 0);
    assert_eq!(store.cancel_ready("jobs", &id).unwrap(), 1);
    assert_eq!(waiting(&store).len(), 1);
}

/// A program makes the call at its start, when a message may be late.
#[test]
fn a_late_message_still_belongs_to_its_series() {
    let scene = Scene::new(FlushMode::Async);
    for number in 0..4 {
        let store = scene.open().unwrap();
        let again = store.every("10m", "look", &job()).unwrap();
        assert_eq!(again.is_repeated, number > 0);
        assert_eq!(count(&store), number);
        assert_eq!(waiting(&store).len(), 1);
        store.close().unwrap();
        scene.clock.advance_wall_and_steady(number as i64 * 7 * MINUTE_MS + 10 * MINUTE_MS);
    }
}

#[test]
fn a_weekly_series_can_begin_anew_after_its_cancellation() {
    let scene = Scene::new(FlushMode::Async);
    for _ in 0..2 {
        let store = scene.open().unwrap();
        assert!(!store.every("7d", "look", &job()).unwrap().is_repeated);
        wait_for_queues(&store);
        assert_eq!(store.cancel("jobs", "look").unwrap(), 1);
        store.close().unwrap();
    }
    let store = scene.open().unwrap();
    assert!(!store.every("7d", "look", &job()).unwrap().is_repeated);
    for _ in 0..8 {
        scene.clock.advance_wall_and_steady(24 * 60 * MINUTE_MS);
        count(&store);
    }
    assert_eq!(count(&store), 1);
}

/// Retention moves the waiting run after a reboot, and so gives it more properties.
#[test]
fn a_moved_run_keeps_its_series_and_its_time() {
    let mut scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    store.every("7d", "look", &job()).unwrap();
    let next_run_ms = store.series(None).unwrap()[0].next_run_ms;
    store.close().unwrap();
    for _ in 0..2 {
        scene.boot_id += 1;
        scene.clock.advance_wall_and_steady(2 * 24 * 60 * MINUTE_MS);
        let store = scene.open().unwrap();
        fill(&store, 4, 20_000);
        store.remove_before(store.max_offset()).unwrap();
        let moved = store.delays(&DelayQuery::default()).unwrap().first.remove(0).message;
        assert!(moved.property(PROPERTY_EARLIER_BOOT).is_some());
        assert!(store.every("7d", "look", &job()).unwrap().is_repeated);
        assert_eq!(store.series(None).unwrap()[0].next_run_ms, next_run_ms);
        store.close().unwrap();
    }
    let changed = job().properties(&[("b", "d")]);
    assert!(!scene.open().unwrap().every("7d", "look", &changed).unwrap().is_repeated);
}

/// A broker adds these properties when it appends a waiting run again.
#[test]
fn a_run_that_a_broker_has_rolled_keeps_its_series() {
    let source = Scene::new(FlushMode::Async).open().unwrap();
    let first = source.every("7d", "look", &job()).unwrap();
    let run = source.read_at(first.physical_offset).unwrap();
    let text = |bytes| str::from_utf8(bytes).unwrap();
    let mut properties: Vec<_> =
        run.properties().map(|(name, value)| (text(name), text(value))).collect();
    properties.extend([("TIMER_ENQUEUE_MS", "1"), ("TIMER_DEQUEUE_MS", "2")]);
    let store = Scene::new(FlushMode::Async).open().unwrap();
    store.append(&Message::new(TIMER_TOPIC, run.body()).properties(&properties)).unwrap();
    assert!(store.every("7d", "look", &job()).unwrap().is_repeated);
}

#[test]
fn the_same_call_keeps_a_series_whatever_its_message_has() {
    let store = Scene::new(FlushMode::Async).open().unwrap();
    let plain = Message::new("jobs", b"look");
    let record =
        Message { born_timestamp_ms: Some(7), born_host: "10.0.0.1:4711".parse().ok(), ..plain };
    let messages = [
        plain.properties(&[("TAGS", "a")]),
        plain.properties(&[("TAGS", "b")]),
        plain.properties(&[("_SYS_MSG_PRIORITY_", "2")]),
        record.properties(&[("DELAY", "0")]),
        record.properties(&[("__S", "1.1"), ("INNER_MULTI_QUEUE_OFFSET", "7")]),
        // A directory does not add this property of brokers.
        plain.properties(&[("CLUSTER", "east")]),
        plain.properties(&[("CLUSTER", "west")]),
        plain.expires(Duration::MAX),
    ];
    for message in messages {
        let is_repeated = || store.every("7d", "look", &message).unwrap().is_repeated;
        assert_eq!([is_repeated(), is_repeated()], [false, true], "{message:?}");
    }
}

/// The next message is appended before the one that is due.
#[test]
fn a_kill_between_the_two_appends_neither_loses_nor_doubles_a_message() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    store.every("10m", "look", &job()).unwrap();
    wait_for_queues(&store);
    let before = scene.copy();
    scene.clock.advance_wall_and_steady(10 * MINUTE_MS);
    assert_eq!(count(&store), 1);
    let scan = store.scan_records(store.min_offset()).unwrap().map(Result::unwrap);
    let topics: Vec<_> =
        scan.map(|one| (one.topic().into_owned(), one.physical_offset())).collect();
    let [_, (timer, next), (jobs, end)] = &topics[..] else { panic!("{topics:?}") };
    assert_eq!([&**timer, &**jobs], [TIMER_TOPIC, "jobs"]);
    // In the last case, both have become due.
    for (minutes, due) in [(0, 1), (3, 1), (10, 2)] {
        let killed = before.copy();
        killed.overwrite(next.get(), &scene.bytes(next.get()..end.get()));
        scene.clock.advance_wall_and_steady(minutes * MINUTE_MS);
        let store = killed.open().unwrap();
        // The store's thread may have appended more by now.
        assert_eq!(store.read_at(*next).unwrap().topic(), TIMER_TOPIC, "the next one is there");
        assert_eq!(count(&store), due, "{minutes}");
        assert_eq!(waiting(&store).len(), 1, "{minutes}");
        scene.clock.advance_wall_and_steady(10 * MINUTE_MS);
        assert_eq!(count(&store), due + 1, "{minutes}");
        assert_eq!(waiting(&store).len(), 1, "{minutes}");
        store.close().unwrap();
        scene.clock.go_back((10 + minutes) * MINUTE_MS);
    }
}
