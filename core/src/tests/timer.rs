//! Messages in the timer of RocketMQ 5, with a clock that the test controls.

use std::time::{Duration, UNIX_EPOCH};

use super::PATIENCE;
use super::scene::{Scene, wait_for_queues};
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::AppendResult;
use crate::{
    ConsumerOptions, DelayQuery, DelayedMessage, FlushMode, Message, ReadRequest, StartFrom, Store,
};

/// The time at which every scene begins.
const BEGIN_MS: i64 = 1_700_000_000_000;

/// Appends a message as the broker does. It is due `due_ms` after the beginning.
fn append(store: &Store, body: &[u8], due_ms: i64) -> AppendResult {
    let due = (BEGIN_MS + due_ms - 1000).to_string();
    let properties = [("TIMER_OUT_MS", &*due), ("REAL_TOPIC", "orders"), ("REAL_QID", "2")];
    let placed = store.append(&Message::new(TIMER_TOPIC, body).properties(&properties)).unwrap();
    wait_for_queues(store);
    placed
}

fn bodies(store: &Store, topic: &str, queue_id: i32) -> Vec<Vec<u8>> {
    wait_for_queues(store);
    store.deliver_due();
    wait_for_queues(store);
    let batch = store.read(&ReadRequest::new(topic, queue_id, 0)).unwrap();
    batch.messages().iter().map(|message| message.body().to_vec()).collect()
}

/// Returns the time up to which RocketMQ counts all messages as delivered, in milliseconds after
/// the beginning.
fn read_time(scene: &Scene) -> i64 {
    let check = std::fs::read(scene.path().join("config/timercheck")).unwrap();
    i64::from_be_bytes(check[..8].try_into().unwrap()) - BEGIN_MS
}

#[test]
fn rocketmq_goes_on_where_it_misses_no_message() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, b"first", 10_000);
    scene.clock.advance_wall_and_steady(5_000);
    append(&store, b"second", 7_200_000);
    scene.clock.advance_wall_and_steady(4_999);
    assert!(bodies(&store, "orders", 2).is_empty());
    scene.clock.advance_wall_and_steady(1);
    assert_eq!(bodies(&store, "orders", 2), [b"first"]);
    store.close().unwrap();
    assert_eq!(read_time(&scene), 10_000);
    // The same holds for a store that is opened and closed again in this second.
    scene.open().unwrap().close().unwrap();
    assert_eq!(read_time(&scene), 10_000);

    let store = scene.open().unwrap();
    assert_eq!(bodies(&store, "orders", 2), [b"first"]);
    scene.clock.advance_wall_and_steady(7_190_500);
    assert_eq!(bodies(&store, "orders", 2), [&b"first"[..], b"second"]);
    store.close().unwrap();
    assert_eq!(read_time(&scene), 7_200_000);
}

/// If thousands of messages are due in the same second, the store may be closed when only some are
/// delivered.
#[test]
fn what_was_delivered_before_a_close_is_not_repeated() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let due = BEGIN_MS.to_string();
    for number in 0..600 {
        let key = format!("{:04}", number * 7 % 600);
        let properties = [
            ("TIMER_OUT_MS", &*due),
            ("REAL_TOPIC", "orders"),
            ("REAL_QID", "2"),
            ("UNIQ_KEY", &*key),
        ];
        let message = Message::new(TIMER_TOPIC, key.as_bytes()).properties(&properties);
        store.append(&message).unwrap();
    }
    wait_for_queues(&store);
    scene.clock.advance_wall_and_steady(1000);
    store.deliver_due();
    assert_ne!(store.next_queue_offset("orders", 2).get(), 0);
    store.close().unwrap();
    let store = scene.open().unwrap();
    for _ in 0..20 {
        store.deliver_due();
    }
    wait_for_queues(&store);
    let scan = store.scan_records(store.min_offset()).unwrap().map(Result::unwrap);
    let arrived = scan.filter(|message| message.topic() == "orders");
    let mut arrived: Vec<_> = arrived.map(|message| message.body().to_vec()).collect();
    arrived.sort_unstable();
    let expected: Vec<_> = (0..600).map(|key| format!("{key:04}").into_bytes()).collect();
    assert_eq!(arrived, expected);
}

/// A message can be appended when it is due already, and others with its due time are delivered.
#[test]
fn a_late_message_repeats_no_delivered_one() {
    let scene = Scene::new(FlushMode::Async);
    let append = |store: &Store, key: &str| {
        let due = BEGIN_MS.to_string();
        let properties = [
            ("TIMER_OUT_MS", &*due),
            ("REAL_TOPIC", "orders"),
            ("REAL_QID", "2"),
            ("UNIQ_KEY", key),
        ];
        let message = Message::new(TIMER_TOPIC, key.as_bytes()).properties(&properties);
        store.append(&message).unwrap();
        wait_for_queues(store);
    };
    let store = scene.open().unwrap();
    append(&store, "b");
    scene.clock.advance_wall_and_steady(1000);
    assert_eq!(bodies(&store, "orders", 2), [b"b"]);
    // The store closes before it has delivered this one.
    scene.clock.set_wall_by(-1000);
    append(&store, "a");
    store.deliver_due();
    store.close().unwrap();
    for _ in 0..2 {
        let store = scene.open().unwrap();
        store.deliver_due();
        assert_eq!(bodies(&store, "orders", 2), [b"b"]);
        store.close().unwrap();
    }
    scene.clock.advance_wall_and_steady(1000);
    for _ in 0..2 {
        let store = scene.open().unwrap();
        assert_eq!(bodies(&store, "orders", 2), [b"b", b"a"]);
        store.close().unwrap();
    }
}

/// After a kill, the file may not say which messages were delivered. The log says it.
#[test]
fn no_kill_repeats_a_message_of_the_timer() {
    let mut scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for due_ms in [1000, 2000, 3000] {
        append(&store, due_ms.to_string().as_bytes(), due_ms);
    }
    drop(store);
    for expected in [&[&b"1000"[..]][..], &[b"1000", b"2000"], &[b"1000", b"2000", b"3000"]] {
        let store = scene.open().unwrap();
        scene.clock.advance_wall_and_steady(1000);
        assert_eq!(bodies(&store, "orders", 2), expected);
        let [next, killed, without_file] = [(); 3].map(|()| scene.copy());
        std::fs::remove_file(without_file.path().join("config/timercheck")).unwrap();
        for scene in [killed, without_file] {
            assert_eq!(bodies(&scene.open().unwrap(), "orders", 2), expected);
        }
        drop(store);
        scene = next;
    }
}

/// A broker would take the messages until then for delivered.
#[test]
fn a_clock_that_was_ahead_leaves_no_time_for_rocketmq() {
    let scene = Scene::new(FlushMode::Async);
    scene.clock.set_wall_by(86_400_000);
    for _ in 0..2 {
        let store = scene.open().unwrap();
        append(&store, b"due", 1000);
        store.deliver_due();
        store.close().unwrap();
        scene.clock.set_wall_by(-43_200_000);
    }
    assert!((43_200_000..=43_201_000).contains(&read_time(&scene)), "{}", read_time(&scene));
}

/// If a copy takes long, its `timercheck` can be newer than its log.
#[test]
fn a_later_check_file_skips_no_message() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, b"before", 2_000);
    append(&store, b"waits", 60_000);
    scene.clock.advance_wall_and_steady(2_000);
    assert_eq!(bodies(&store, "orders", 2), [b"before"]);
    store.flush().unwrap();
    let copy = scene.copy();
    scene.clock.advance_wall_and_steady(58_000);
    assert_eq!(bodies(&store, "orders", 2).len(), 2);
    store.close().unwrap();
    let check = std::fs::read(scene.path().join("config/timercheck")).unwrap();
    // RocketMQ's file lacks cairnlog's fields, and does not show to which log it belongs.
    let mut of_rocketmq = vec![0; check.len()];
    of_rocketmq[..8].copy_from_slice(&check[..8]);
    of_rocketmq[23] = 2;
    for check in [check, of_rocketmq] {
        let copy = copy.copy();
        std::fs::create_dir_all(copy.path().join("config")).unwrap();
        std::fs::write(copy.path().join("config/timercheck"), check).unwrap();
        let store = copy.open().unwrap();
        assert_eq!(bodies(&store, "orders", 2).last().unwrap(), b"waits");
    }
}

/// Retention appends waiting messages again before it removes their files.
#[test]
fn waiting_messages_of_the_timer_can_be_appended_again() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, b"first", 60_000);
    let end = append(&store, b"second", 60_000).physical_offset.get();
    for _ in 0..2 {
        store.keep_delayed_before(end).unwrap();
        assert_eq!(bodies(&store, TIMER_TOPIC, 0), [&b"first"[..], b"second", b"first"]);
    }
    scene.clock.advance_wall_and_steady(60_000);
    assert_eq!(bodies(&store, "orders", 2), [&b"second"[..], b"first"]);
}

/// Such a message waits as one of a RocketMQ 5 client does.
#[test]
fn a_message_waits_as_long_as_its_producer_likes() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let begin = UNIX_EPOCH + Duration::from_millis(BEGIN_MS.unsigned_abs());
    let message = |body| Message::new("orders", body).queue_id(2).tag("a");
    store.append(&message(b"90 s").delay(Duration::from_secs(90))).unwrap();
    store.append(&message(b"2500 ms").deliver_at(begin + Duration::from_millis(2500))).unwrap();
    store.append(&message(b"now").deliver_at(begin)).unwrap();
    wait_for_queues(&store);
    assert_eq!(bodies(&store, "orders", 2), [b"now"]);
    scene.clock.advance_wall_and_steady(3000);
    assert_eq!(bodies(&store, "orders", 2), [&b"now"[..], b"2500 ms"]);
    scene.clock.advance_wall_and_steady(87_000);
    assert_eq!(bodies(&store, "orders", 2), [&b"now"[..], b"2500 ms", b"90 s"]);
}

/// The levels and the timer are listed together.
#[test]
fn what_waits_can_be_listed_and_cancelled() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let later = |body, key, seconds| {
        let keys = [key];
        let message = Message::new("orders", body).keys(&keys);
        store.append(&message.delay(Duration::from_secs(seconds))).unwrap()
    };
    later(b"in 3 days", "a", 259_200);
    later(b"in 5 s", "b", 5);
    let by_id = later(b"in 7 s", "b", 7);
    store.append(&Message::new("mails", b"level").delay_level(2).keys(&["b"])).unwrap();
    let list = |query: DelayQuery<'_>| {
        let found = store.delays(&query).unwrap();
        let due =
            |one: &DelayedMessage| (one.deliver_at_ms - BEGIN_MS, one.message.body().to_vec());
        (found.count, found.first.iter().map(due).collect::<Vec<_>>())
    };
    let in_order = [
        (5_000, b"in 5 s".to_vec()),
        (5_000, b"level".to_vec()),
        (7_000, b"in 7 s".to_vec()),
        (259_200_000, b"in 3 days".to_vec()),
    ];
    let all = DelayQuery::default();
    assert_eq!(list(all), (4, in_order.to_vec()));
    assert_eq!(list(DelayQuery { limit: 1, ..all }), (4, in_order[..1].to_vec()));
    assert_eq!(list(DelayQuery { topic: Some("mails"), ..all }), (1, in_order[1..2].to_vec()));
    assert_eq!(list(DelayQuery { key: Some("b"), ..all }).0, 3);

    assert_eq!(store.cancel("orders", &by_id.offset_message_id()).unwrap(), 1);
    assert_eq!(store.cancel("orders", "b").unwrap(), 1);
    assert_eq!(store.cancel("orders", "b").unwrap(), 0, "nothing is cancelled twice");
    assert_eq!(list(all).0, 2);
    let in_a_week = later(b"in a week", "c", 604_800);
    assert_eq!(store.cancel("orders", "c").unwrap(), 1);
    store.close().unwrap();
    let store = scene.open().unwrap();
    wait_for_queues(&store);
    assert_eq!(store.delays(&all).unwrap().count, 2);
    for key in ["b", "c", &in_a_week.offset_message_id()] {
        assert_eq!(store.cancel("orders", key).unwrap(), 0, "{key} was cancelled before");
    }
    scene.clock.advance_wall_and_steady(10_000);
    assert_eq!(bodies(&store, "mails", 0), [b"level"]);
    assert!(bodies(&store, "orders", 0).is_empty());
    for _ in 0..3 {
        scene.clock.advance_wall_and_steady(86_400_000);
        bodies(&store, "orders", 0);
    }
    assert_eq!(bodies(&store, "orders", 0), [b"in 3 days"]);
}

/// A broker 5.5 cancels all messages of a second that have the `UNIQ_KEY` of a marker.
#[test]
fn each_job_has_a_key_of_its_own_while_it_waits() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let [order, mail] = ["orders", "mails"].map(|topic| {
        let message = Message::new(topic, b"job").queue_id(2).unique_key("42");
        let placed = store.append(&message.delay(Duration::from_secs(5))).unwrap();
        store.read_at(placed.physical_offset).unwrap().property("UNIQ_KEY").unwrap().into_owned()
    });
    assert_ne!(order, mail);
    let due = (BEGIN_MS + 4000).to_string();
    let recall = [("TIMER_OUT_MS", &*due), ("REAL_TOPIC", "mails"), ("TIMER_DEL_UNIQKEY", &*mail)];
    store.append(&Message::new(TIMER_TOPIC, b"0").properties(&recall)).unwrap();
    scene.clock.advance_wall_and_steady(5000);
    assert!(bodies(&store, "mails", 2).is_empty());
    let delivered = store.read(&ReadRequest::new("orders", 2, 0)).unwrap();
    assert_eq!(delivered.messages()[0].property("UNIQ_KEY").unwrap(), "42");
}

#[test]
fn a_message_can_be_appended_and_cancelled_again() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for _ in 0..2 {
        let message = Message::new("orders", b"job").queue_id(2).unique_key("job");
        store.append(&message.delay(Duration::from_secs(5))).unwrap();
        assert_eq!(store.cancel("orders", "job").unwrap(), 1);
    }
    scene.clock.advance_wall_and_steady(5000);
    assert!(bodies(&store, "orders", 2).is_empty());
}

#[test]
fn a_message_that_was_cancelled_late_does_not_come_after_a_kill() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let keys = ["a"];
    let message = Message::new("orders", b"cancelled").queue_id(2).keys(&keys);
    store.append(&message.delay(Duration::from_millis(1999))).unwrap();
    scene.clock.advance_wall_and_steady(1900);
    assert!(bodies(&store, "orders", 2).is_empty());
    assert_eq!(store.cancel("orders", "a").unwrap(), 1);
    scene.clock.advance_wall_and_steady(200);
    for _ in 0..3 {
        store.deliver_due();
    }
    assert!(bodies(&store, "orders", 2).is_empty());
    let killed = scene.copy();
    assert!(bodies(&killed.open().unwrap(), "orders", 2).is_empty());
}

#[test]
fn a_message_that_was_cancelled_in_its_second_does_not_come_after_a_close() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for (key, delay_ms) in [("delivered", 1100), ("cancelled", 1800), ("kept", 1900)] {
        let keys = [key];
        let message = Message::new("orders", key.as_bytes()).queue_id(2).keys(&keys);
        store.append(&message.delay(Duration::from_millis(delay_ms))).unwrap();
    }
    scene.clock.advance_wall_and_steady(1200);
    assert_eq!(bodies(&store, "orders", 2), [b"delivered"]);
    assert_eq!(store.cancel("orders", "cancelled").unwrap(), 1);
    store.close().unwrap();
    let store = scene.open().unwrap();
    scene.clock.advance_wall_and_steady(2000);
    assert_eq!(bodies(&store, "orders", 2), [&b"delivered"[..], b"kept"]);
}

#[test]
fn a_late_message_that_was_cancelled_does_not_come_after_a_kill() {
    for _ in 0..10 {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        append(&store, b"later", 60_000);
        assert!(bodies(&store, "orders", 2).is_empty());
        scene.clock.advance_wall_and_steady(2100);
        assert!(bodies(&store, "orders", 2).is_empty());
        let due = (BEGIN_MS + 500).to_string();
        let properties = [("TIMER_OUT_MS", &*due), ("REAL_TOPIC", "orders"), ("REAL_QID", "2")];
        let properties = [&properties[..], &[("UNIQ_KEY", "a")]].concat();
        store.append(&Message::new(TIMER_TOPIC, b"late").properties(&properties)).unwrap();
        // The thread of the timer may be quicker.
        let cancelled = store.cancel("orders", "a").unwrap();
        let killed = scene.copy();
        let delivered = bodies(&killed.open().unwrap(), "orders", 2);
        assert_eq!(delivered.len() as u64 + cancelled, 1);
    }
}

/// Commit `076129b` kept no files of the timer, only notes in `timercheck`.
#[test]
fn a_store_without_the_files_of_the_timer_gets_them() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for due_ms in [1000, 2000, 60_000, 50_000] {
        append(&store, due_ms.to_string().as_bytes(), due_ms);
    }
    scene.clock.advance_wall_and_steady(2000);
    assert_eq!(bodies(&store, "orders", 2), [b"1000", b"2000"]);
    let log_end = store.max_offset().to_i64();
    store.close().unwrap();
    for directory in ["timerlog", "jobtable"] {
        std::fs::remove_dir_all(scene.path().join(directory)).unwrap();
    }
    let read_ms = BEGIN_MS + 2000;
    let notes = [i64::from_be_bytes(*b"CAIRNTM1"), read_ms, BEGIN_MS + 49_000, 4, log_end];
    let mut check = vec![0; 4096];
    check[..8].copy_from_slice(&read_ms.to_be_bytes());
    check[23] = 4;
    for (at, note) in check[256..].as_chunks_mut().0.iter_mut().zip(notes) {
        *at = note.to_be_bytes();
    }
    std::fs::write(scene.path().join("config/timercheck"), check).unwrap();
    for _ in 0..2 {
        let store = scene.open().unwrap();
        assert_eq!(store.delays(&DelayQuery::default()).unwrap().count, 2);
        assert_eq!(bodies(&store, "orders", 2).len(), 2);
        store.close().unwrap();
    }
    scene.clock.advance_wall_and_steady(58_000);
    let store = scene.open().unwrap();
    assert_eq!(bodies(&store, "orders", 2)[2..], [b"50000", b"60000"]);
}

/// The key counts while the message waits, and after it was delivered.
#[test]
fn a_unique_key_keeps_repetitions_out() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.dedup_window_ms = 600_000;
    let store = scene.open().unwrap();
    let message = |body| Message::new("orders", body).queue_id(2).unique_key("order-42");
    let first = store.append(&message(b"first")).unwrap();
    for _ in 0..2 {
        let again = store.append(&message(b"again")).unwrap();
        assert_eq!((again.physical_offset, again.is_repeated), (first.physical_offset, true));
        wait_for_queues(&store);
    }
    let other_topic = store.append(&Message { topic: "mails", ..message(b"other") }).unwrap();
    assert!(!other_topic.is_repeated);
    store.close().unwrap();
    let store = scene.open().unwrap();
    assert!(store.append(&message(b"again")).unwrap().is_repeated);
    scene.clock.advance_wall_and_steady(600_001);
    let later = message(b"later").delay(Duration::from_secs(5));
    assert!(!store.append(&later).unwrap().is_repeated);
    assert!(store.append(&later).unwrap().is_repeated);
    scene.clock.advance_wall_and_steady(5000);
    assert_eq!(bodies(&store, "orders", 2), [b"first", b"later"]);
    assert!(store.append(&later).unwrap().is_repeated);

    let job = Message::new("orders", b"job").queue_id(2).unique_key("job");
    let job = job.delay(Duration::from_secs(5));
    store.append(&job).unwrap();
    assert_eq!(store.cancel("orders", "job").unwrap(), 1);
    assert!(!store.append(&job).unwrap().is_repeated, "a cancelled one can be appended again");
    scene.clock.advance_wall_and_steady(5000);
    assert_eq!(bodies(&store, "orders", 2)[2..], [b"job"]);
}

/// The time counts from the moment at which a consumer can get the message.
#[test]
fn a_message_that_nobody_took_in_time_is_skipped() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let minute = Duration::from_secs(60);
    let message = |body| Message::new("orders", body).queue_id(2);
    store.append(&message(b"news").expires(minute)).unwrap();
    store.append(&message(b"offer").delay(minute).expires(minute)).unwrap();
    store.append(&message(b"order")).unwrap();
    scene.clock.advance_wall_and_steady(60_000);
    assert_eq!(bodies(&store, "orders", 2).len(), 3);
    let mut options = ConsumerOptions::of_topic("orders");
    options.start_from = StartFrom::First;
    let consumer = store.consumer("billing", options).unwrap();
    let came = consumer.poll(32, Duration::ZERO).unwrap();
    let came: Vec<_> = came.iter().map(|one| one.message().body()).collect();
    assert_eq!(came, [&b"order"[..], b"offer"]);
    assert_eq!(store.stats().expired, 1);
}

/// The next opening makes the files again. Overdue messages wait, too.
#[test]
fn overdue_messages_outlive_the_files_of_the_timer() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    append(&store, b"1000", 1000);
    scene.clock.advance_wall_and_steady(60_000);
    assert_eq!(store.delays(&DelayQuery::default()).unwrap().count, 1);
    append(&store, b"70000", 70_000);
    store.close().unwrap();
    std::fs::remove_dir_all(scene.path().join("jobtable")).unwrap();
    scene.options.schedule_enable = true;
    let store = scene.open().unwrap();
    assert_eq!(bodies(&store, "orders", 2), [b"1000"]);
}

/// After a kill, only the log shows that the message was delivered.
#[test]
fn retention_does_not_append_a_delivered_message_again() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    store.append(&Message::new("jobs", b"once").delay(Duration::from_secs(60))).unwrap();
    wait_for_queues(&store);
    store.deliver_due();
    let mut killed = scene.copy();
    let begin = store.max_offset().get();
    scene.clock.advance_wall_and_steady(61_000);
    store.deliver_due();
    assert!(store.wait_message("jobs", 0, crate::QueueOffset::new(0), PATIENCE).unwrap());
    killed.overwrite(begin, &scene.bytes(begin..store.max_offset().get()));
    killed.options.schedule_enable = false;
    let store = killed.open().unwrap();
    let end = store.max_offset();
    store.keep_delayed_before(end.get()).unwrap();
    assert_eq!(store.max_offset(), end);
}
