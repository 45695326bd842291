//! The wall clock is set to another time, either while the store is open or while it is closed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::retention::{HOUR_MS, THIRD, fill_files, removed};
use super::scene::{Scene, fill, wait_for_queues};
use crate::bindings::Condition;
use crate::files::clock::Clock;
use crate::{
    ConsumerOptions, DelayQuery, FlushMode, Message, ReadRequest, StartFrom, Status, Store,
    TimeBoundary,
};

const DAY_MS: i64 = 24 * HOUR_MS;
const MINUTE_MS: i64 = 60_000;
/// The delay level of one minute.
const ONE_MINUTE: u32 = 5;

fn delay(store: &Store, body: &[u8]) {
    store.append(&Message::new("orders", body).delay_level(ONE_MINUTE)).unwrap();
    wait_for_queues(store);
}

/// Delivers all messages that are due, and returns the bodies in the queue.
fn arrived(store: &Store) -> Vec<Vec<u8>> {
    store.deliver_due();
    wait_for_queues(store);
    let batch = store.read(&ReadRequest::new("orders", 0, 0).max_messages(100)).unwrap();
    batch.messages().iter().map(|message| message.body().to_vec()).collect()
}

/// Checks that messages that were delayed now arrive after one minute and not before.
#[track_caller]
fn assert_arrive_in_a_minute(scene: &Scene, store: &Store, expected: &[&[u8]]) {
    assert!(arrived(store).is_empty());
    scene.clock.advance_wall_and_steady(MINUTE_MS - 1);
    assert!(arrived(store).is_empty());
    scene.clock.advance_wall_and_steady(1);
    assert_eq!(arrived(store), expected);
}

/// Opens a store whose newest message has a time in the future, because the clock was ahead. The
/// clock is right again.
fn open_after_ahead(scene: &Scene, by_ms: i64) -> Store {
    scene.clock.set_wall_by(by_ms);
    let store = scene.open().unwrap();
    store.append(&Message::new("old", b"x")).unwrap();
    store.close().unwrap();
    scene.clock.set_wall_by(-by_ms);
    scene.open().unwrap()
}

#[test]
fn a_clock_that_was_ahead_shortens_no_delay() {
    for by_ms in [2000, HOUR_MS, 365 * DAY_MS] {
        let scene = Scene::new(FlushMode::Async);
        let store = open_after_ahead(&scene, by_ms);
        delay(&store, b"later");
        assert_arrive_in_a_minute(&scene, &store, &[b"later"]);
    }
}

/// The clock is set while the store is open, and the process is killed. So the next opening has to
/// know how far the clock was set. With `rebuild`, it also builds the queues again.
fn kill_after_steps(clock_steps: &[i64], rebuild: bool) {
    let mut scene = Scene::new(FlushMode::Async);
    let mut expected = Vec::new();
    for (step, number) in clock_steps.iter().zip(0..) {
        let store = scene.open().unwrap();
        let mut append = |body: u8| {
            delay(&store, &[body]);
            expected.push(vec![body]);
        };
        append(3 * number);
        scene.clock.set_wall_by(*step);
        if !rebuild {
            append(3 * number + 1);
        }
        assert!(arrived(&store).is_empty(), "{clock_steps:?}");
        scene.clock.advance_wall_and_steady(1000);
        append(3 * number + 2);
        store.flush().unwrap();
        store.flush_queues().unwrap();
        let killed = scene.copy();
        drop(store);
        scene = killed;
        if rebuild {
            std::fs::remove_dir_all(scene.path().join("consumequeue")).unwrap();
        }
    }
    let passed_ms = 1000 * i64::try_from(clock_steps.len()).unwrap();
    let store = scene.open().unwrap();
    scene.clock.advance_wall_and_steady(MINUTE_MS - passed_ms - 1);
    assert!(arrived(&store).is_empty(), "{clock_steps:?}");
    scene.clock.advance_wall_and_steady(1);
    assert_eq!(arrived(&store), expected[..if rebuild { 1 } else { 2 }], "{clock_steps:?}");
    scene.clock.advance_wall_and_steady(passed_ms);
    let sorted = |mut bodies: Vec<Vec<u8>>| {
        bodies.sort();
        bodies
    };
    assert_eq!(sorted(arrived(&store)), expected, "{clock_steps:?}");
    let copy = scene.copy();
    let store = copy.open().unwrap();
    assert_eq!(sorted(arrived(&store)), expected, "{clock_steps:?}");
}

#[test]
fn no_kill_changes_a_delay_after_the_clock_was_set() {
    for clock_steps in
        [&[DAY_MS][..], &[-DAY_MS], &[-DAY_MS, DAY_MS], &[DAY_MS, -HOUR_MS, 400, -400]]
    {
        kill_after_steps(clock_steps, false);
        kill_after_steps(clock_steps, true);
    }
}

/// The steady clock shows how long the store was closed, until the machine is started again.
#[test]
fn a_clock_that_is_set_while_the_store_is_closed_changes_no_delay() {
    for step in [DAY_MS, -DAY_MS] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        delay(&store, b"later");
        store.close().unwrap();
        scene.clock.set_wall_by(step);
        let store = scene.open().unwrap();
        assert_arrive_in_a_minute(&scene, &store, &[b"later"]);
    }
}

/// A machine without a battery for its clock starts in the past. Its clock is right a little later.
#[test]
fn a_clock_that_starts_in_the_past_delivers_nothing_early() {
    let mut scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    delay(&store, b"later");
    store.close().unwrap();
    scene.clock.set_wall_by(-DAY_MS);
    scene.boot_id = 2;
    let store = scene.open().unwrap();
    assert!(arrived(&store).is_empty());
    scene.clock.advance_wall_and_steady(1000);
    scene.clock.set_wall_by(DAY_MS);
    assert!(arrived(&store).is_empty());
    scene.clock.advance_wall_and_steady(MINUTE_MS - 1001);
    assert!(arrived(&store).is_empty());
    scene.clock.advance_wall_and_steady(1);
    assert_eq!(arrived(&store), [b"later"]);
}

/// The due time is stored with the message and stays valid after reopening.
#[test]
fn a_clock_that_was_ahead_shortens_no_delay_after_an_opening() {
    let scene = Scene::new(FlushMode::Async);
    let store = open_after_ahead(&scene, HOUR_MS);
    delay(&store, b"later");
    scene.clock.advance_wall_and_steady(MINUTE_MS / 2);
    store.close().unwrap();
    let store = scene.open().unwrap();
    assert!(arrived(&store).is_empty());
    scene.clock.advance_wall_and_steady(MINUTE_MS / 2);
    assert_eq!(arrived(&store), [b"later"]);
}

#[test]
fn delays_do_not_notice_that_the_clock_is_set() {
    for clock_steps in
        [&[DAY_MS, -DAY_MS][..], &[-DAY_MS, DAY_MS], &[DAY_MS], &[-DAY_MS], &[-HOUR_MS; 3]]
    {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        delay(&store, b"0");
        let mut expected = vec![b"0".to_vec()];
        for (step, number) in clock_steps.iter().zip(1..) {
            scene.clock.set_wall_by(*step);
            let body = number.to_string().into_bytes();
            delay(&store, &body);
            expected.push(body);
        }
        let expected: Vec<_> = expected.iter().map(|body| &body[..]).collect();
        assert_arrive_in_a_minute(&scene, &store, &expected);
        // A copy of the store as after a kill. Only its log tells that the messages were delivered.
        let copy = scene.copy();
        let store = copy.open().unwrap();
        assert_eq!(arrived(&store), expected, "{clock_steps:?}");
    }
}

/// The messages of the timer can have a delay or a time.
#[test]
fn a_delay_is_real_time_and_a_time_follows_the_clock() {
    let clock_steps = [DAY_MS, HOUR_MS, 500, -500, -HOUR_MS, -DAY_MS];
    for (step, reopens) in clock_steps.into_iter().flat_map(|step| [(step, false), (step, true)]) {
        let scene = Scene::new(FlushMode::Async);
        let mut store = scene.open().unwrap();
        let settled = |store: &Store, topic| {
            for _ in 0..20 {
                // Messages are appended again on their way.
                arrived(store);
            }
            store.next_queue_offset(topic, 0).get()
        };
        let time = u64::try_from(scene.clock.wall_ms() + 90_000).unwrap();
        let time = UNIX_EPOCH + Duration::from_millis(time);
        store.append(&Message::new("orders", b"x").delay(Duration::from_secs(90))).unwrap();
        store.append(&Message::new("times", b"x").deliver_at(time)).unwrap();
        assert_eq!(settled(&store, "orders"), 0);
        scene.clock.set_wall_by(step);
        assert_eq!(settled(&store, "orders"), 0, "{step}");
        if reopens {
            store.close().unwrap();
            store = scene.open().unwrap();
        }
        scene.clock.advance_wall_and_steady(89_999);
        assert_eq!(settled(&store, "orders"), 0, "{step} {reopens}");
        assert_eq!(settled(&store, "times"), u64::from(step > 0), "{step} {reopens}");
        scene.clock.advance_wall_and_steady(1);
        assert_eq!(settled(&store, "orders"), 1, "{step} {reopens}");
        scene.clock.advance_wall_and_steady(DAY_MS);
        let copy = scene.copy();
        for store in [store, copy.open().unwrap()] {
            assert_eq!(settled(&store, "orders"), 1, "{step} {reopens}");
            assert_eq!(settled(&store, "times"), 1, "{step} {reopens}");
        }
    }
}

/// Such a message is appended again, and seems to be younger than its cancellation.
#[test]
fn a_message_can_be_cancelled_after_the_clock_was_set_back() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let message = Message::new("orders", b"x").unique_key("job");
    store.append(&message.delay(Duration::from_secs(90))).unwrap();
    scene.clock.set_wall_by(-HOUR_MS);
    scene.clock.advance_wall_and_steady(80_000);
    for _ in 0..3 {
        assert!(arrived(&store).is_empty());
    }
    assert_eq!(store.cancel("orders", "job").unwrap(), 1);
    store.close().unwrap();
    let store = scene.open().unwrap();
    scene.clock.advance_wall_and_steady(2 * HOUR_MS);
    for _ in 0..3 {
        assert!(arrived(&store).is_empty());
    }
}

#[test]
fn a_delay_that_begins_with_a_commit_does_not_notice_that_the_clock_was_set() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let message = Message::new("orders", b"later").delay_level(ONE_MINUTE);
    let transaction = store.begin_transaction(&message).unwrap();
    scene.clock.set_wall_by(DAY_MS);
    transaction.commit().unwrap();
    wait_for_queues(&store);
    assert_arrive_in_a_minute(&scene, &store, &[b"later"]);
}

/// Retries wait like delayed messages.
#[test]
fn retries_do_not_notice_that_the_clock_was_ahead_or_is_set() {
    let scene = Scene::new(FlushMode::Async);
    let store = open_after_ahead(&scene, HOUR_MS);
    store.append(&Message::new("orders", b"fails")).unwrap();
    let mut options = ConsumerOptions::of_topic("orders");
    options.start_from = StartFrom::First;
    let consumer = store.consumer("billing", options).unwrap();
    let poll = |timeout| consumer.poll(1, timeout).unwrap();
    for pause_ms in [10_000, 30_000, MINUTE_MS] {
        let deliveries = poll(super::PATIENCE);
        assert_eq!(deliveries.len(), 1);
        consumer.retry_later(&deliveries[0]).unwrap();
        wait_for_queues(&store);
        for step in [DAY_MS, -DAY_MS, -HOUR_MS] {
            scene.clock.set_wall_by(step);
            store.deliver_due();
        }
        scene.clock.advance_wall_and_steady(pause_ms - 1);
        store.deliver_due();
        wait_for_queues(&store);
        assert!(poll(Duration::ZERO).is_empty());
        scene.clock.advance_wall_and_steady(1);
        store.deliver_due();
    }
}

/// A scene whose clock shows the time of the machine, because files get their modification times
/// from it.
fn scene_of_today() -> Scene {
    let scene = super::retention::scene();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    scene.clock.advance_wall_and_steady(i64::try_from(now).unwrap() - 1_700_000_000_000);
    scene
}

#[test]
fn files_from_a_clock_that_was_ahead_are_removed_when_they_are_old() {
    let scene = scene_of_today();
    scene.clock.set_wall_by(365 * DAY_MS);
    let store = scene.open().unwrap();
    fill_files(&store, 2);
    store.close().unwrap();
    // The clock of the machine was wrong, too.
    let next_year = SystemTime::now() + Duration::from_secs(365 * 86_400);
    std::fs::File::open(scene.file(0)).unwrap().set_modified(next_year).unwrap();
    scene.clock.set_wall_by(-365 * DAY_MS);
    let store = scene.open().unwrap();
    assert_eq!(store.remove_expired().unwrap(), removed(0));
    scene.clock.advance_wall_and_steady(71 * HOUR_MS);
    assert_eq!(store.remove_expired().unwrap(), removed(0));
    scene.clock.advance_wall_and_steady(2 * HOUR_MS);
    assert_eq!(store.remove_expired().unwrap(), removed(2));
}

#[test]
fn files_are_not_older_because_the_clock_is_set() {
    for clock_steps in [&[365 * DAY_MS][..], &[-365 * DAY_MS], &[365 * DAY_MS, -365 * DAY_MS]] {
        let scene = scene_of_today();
        let store = scene.open().unwrap();
        fill_files(&store, 2);
        for step in clock_steps {
            scene.clock.set_wall_by(*step);
            assert_eq!(store.remove_expired().unwrap(), removed(0), "{clock_steps:?}");
            fill(&store, 3, THIRD);
        }
        scene.clock.advance_wall_and_steady(71 * HOUR_MS);
        assert_eq!(store.remove_expired().unwrap(), removed(0), "{clock_steps:?}");
    }
}

/// A device stores messages with a clock that is behind. Then it gets the right time.
#[test]
fn files_are_not_older_after_an_opening_because_the_clock_was_set() {
    for set_while_open in [true, false] {
        let scene = scene_of_today();
        scene.clock.set_wall_by(-5 * DAY_MS);
        let store = scene.open().unwrap();
        fill_files(&store, 2);
        if set_while_open {
            scene.clock.set_wall_by(5 * DAY_MS);
            assert_eq!(store.remove_expired().unwrap(), removed(0));
        }
        let killed = scene.copy();
        store.close().unwrap();
        if !set_while_open {
            scene.clock.set_wall_by(5 * DAY_MS);
        }
        for mut scene in [killed, scene.copy()] {
            drop(scene.open().unwrap());
            scene.boot_id = 2;
            let store = scene.open().unwrap();
            assert_eq!(store.remove_expired().unwrap(), removed(0));
            scene.clock.advance_wall_and_steady(71 * HOUR_MS);
            assert_eq!(store.remove_expired().unwrap(), removed(0));
            scene.clock.advance_wall_and_steady(2 * HOUR_MS);
            assert_eq!(store.remove_expired().unwrap(), removed(2));
            scene.clock.go_back(73 * HOUR_MS);
        }
    }
}

/// Otherwise a transaction loses its message with the log file.
#[test]
fn open_transactions_are_not_older_because_the_clock_was_set() {
    let scene = super::retention::scene();
    let store = scene.open().unwrap();
    let transaction = store.begin_transaction(&Message::new("orders", b"pears")).unwrap();
    scene.clock.set_wall_by(5 * DAY_MS);
    for files in [2, 2] {
        fill_files(&store, files);
        assert!(store.remove_before(store.max_offset()).unwrap().files > 0);
    }
    transaction.commit().unwrap();
}

#[test]
fn a_query_finds_what_was_stored_after_the_clock_was_ahead() {
    let scene = Scene::new(FlushMode::Async);
    let store = open_after_ahead(&scene, HOUR_MS);
    let now = 1_700_000_000_000;
    let append = |store: &Store, body: &[u8]| {
        let placed = store.append(&Message::new("orders", body).keys(&["42"])).unwrap();
        wait_for_queues(store);
        placed
    };
    let find = |begin_ms, end_ms| -> Vec<Vec<u8>> {
        let found = store.query_key("orders", "42", begin_ms, end_ms, 10).unwrap();
        found.iter().map(|message| message.body().to_vec()).collect()
    };
    let first = append(&store, b"first");
    scene.clock.advance_wall_and_steady(10 * MINUTE_MS);
    append(&store, b"second");
    assert_eq!(find(now - MINUTE_MS, now + MINUTE_MS), [b"first"]);
    assert_eq!(find(now + 9 * MINUTE_MS, now + 11 * MINUTE_MS).last().unwrap(), b"second");
    assert!(find(0, now - 1).is_empty());
    // Programs may have kept the store time of a message and use it in a query.
    let stored = first.store_timestamp_ms;
    assert_eq!(stored, now + HOUR_MS);
    assert_eq!(find(stored, stored).len(), 2);
    let at = |time_ms, boundary| {
        store.offset_at_time("orders", 0, time_ms, boundary).unwrap().unwrap().get()
    };
    assert_eq!(at(stored, TimeBoundary::Lower), 0);
    assert_eq!(at(now, TimeBoundary::Upper), 0);
    assert_eq!(at(now + 10 * MINUTE_MS, TimeBoundary::Upper), 1);
}

#[test]
fn a_query_finds_what_was_stored_before_and_after_a_clock_step() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for step in [0, DAY_MS, -DAY_MS] {
        scene.clock.set_wall_by(step);
        let placed = store.append(&Message::new("orders", b"x").keys(&["42"])).unwrap();
        wait_for_queues(&store);
        let now = scene.clock.wall_ms();
        let found = store.query_key("orders", "42", now - MINUTE_MS, now + MINUTE_MS, 1).unwrap();
        assert_eq!(found[0].physical_offset(), placed.physical_offset);
    }
}

/// A message with a time, which is not before 1970.
fn delivered_at(time_ms: i64) -> Message<'static> {
    let since = Duration::from_millis(u64::try_from(time_ms).unwrap_or(0));
    Message::new("reminders", b"call Ada").deliver_at(UNIX_EPOCH + since)
}

/// Programs often count in seconds. As milliseconds, such a time is in January 1970, and a group
/// that starts there gets all messages since the beginning.
#[test]
fn a_time_in_seconds_is_refused() {
    let scene = Scene::new(FlushMode::Async);
    let check = |time_ms, is_refused| {
        let store = scene.open().unwrap();
        store.append(&Message::new("orders", b"old").keys(&["42"])).unwrap();
        wait_for_queues(&store);
        let mut options = ConsumerOptions::of_topic("orders");
        options.start_from = StartFrom::Timestamp(time_ms);
        let outcomes = [
            store.offset_at_time("orders", 0, time_ms, TimeBoundary::Lower).map(drop),
            store.query_key("orders", "42", time_ms, i64::MAX, 1).map(drop),
            store.query_key("orders", "42", 0, time_ms, 1).map(drop),
            store.consumer("billing", options).map(drop),
            store.append(&delivered_at(time_ms)).map(drop),
        ];
        for outcome in outcomes {
            let refused = outcome.err().map(|error| (error.status(), error.to_string()));
            assert_eq!(refused.is_some(), is_refused, "{time_ms}: {refused:?}");
            if let Some((status, text)) = refused {
                assert_eq!(status, Status::InvalidArgument);
                assert!(text.contains(&format!("such as {time_ms}000, found {time_ms}")), "{text}");
            }
        }
    };
    let now_ms = scene.clock.wall_ms();
    check(now_ms / 1000, true);
    for time_ms in [i64::MIN, 0, 1000, now_ms, i64::MAX] {
        check(time_ms, false);
    }
    // This machine has begun in 1970, and has run for 20 days.
    scene.clock.set_wall_by(20 * DAY_MS - now_ms);
    check(scene.clock.wall_ms(), false);
}

#[test]
fn a_clock_step_is_logged_once() {
    let scene = super::retention::scene();
    let store = scene.open().unwrap();
    fill_files(&store, 2);
    let warnings = Arc::new(AtomicUsize::new(0));
    let warnings_after_work = || {
        let counter = Arc::clone(&warnings);
        let count = move |_| {
            counter.fetch_add(1, Ordering::SeqCst);
        };
        super::warnings::on_warning(count, || {
            for _ in 0..3 {
                store.remove_expired().unwrap();
                store.append(&Message::new("t", b"x")).unwrap();
            }
        });
        warnings.load(Ordering::SeqCst)
    };
    assert_eq!(warnings_after_work(), 0);
    for (step, logged) in [(-HOUR_MS, 1), (HOUR_MS, 2), (500, 2), (-DAY_MS, 3)] {
        scene.clock.set_wall_by(step);
        assert_eq!(warnings_after_work(), logged, "{step}");
    }
}

#[test]
fn the_listed_time_of_a_message_with_a_level_does_not_depend_on_the_time_of_the_call() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    let due_ms = scene.clock.wall_ms() + MINUTE_MS;
    delay(&store, b"later");
    for pass_ms in [1, MINUTE_MS, HOUR_MS] {
        scene.clock.advance_wall_and_steady(pass_ms);
        assert_eq!(store.delays(&DelayQuery::default()).unwrap().first[0].deliver_at_ms, due_ms);
    }
}

#[test]
fn other_processes_see_that_the_clock_was_set() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.boot_id = crate::sys::boot_id().unwrap();
    let set_by_ms = || Condition::read(scene.path(), &scene.options).unwrap().clock_set_by_ms;
    let store = scene.open().unwrap();
    delay(&store, b"one");
    assert_eq!(set_by_ms(), None);
    scene.clock.set_wall_by(-HOUR_MS);
    delay(&store, b"two");
    assert_eq!(set_by_ms(), Some(-HOUR_MS));
}
