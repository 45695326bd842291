//! Checks of open transactions, with a clock that the test controls.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::scene::{OpenShared, Scene};
use crate::{
    FlushMode, Message, MessageView, PROPERTY_TRANSACTION_CHECK_TIMES, ReadRequest, Status, Store,
    Transaction, TransactionAnswer, TransactionCheck,
};

const HALF: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
const OP: &str = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
const TOO_OFTEN: &str = "TRANS_CHECK_MAX_TIME_TOPIC";
const TIMEOUT_MS: u64 = 6000;
const INTERVAL_MS: u64 = 30_000;

/// The body of a checked message, and the number of this check.
type Question = (Vec<u8>, u32);

/// A checker that always gives the set answer and records all questions.
#[derive(Clone)]
struct Asked {
    answer: Arc<Mutex<TransactionAnswer>>,
    bodies: Arc<Mutex<Vec<Question>>>,
}

impl Asked {
    fn answering(store: &Store, answer: TransactionAnswer) -> Self {
        let asked = Self { answer: Arc::new(Mutex::new(answer)), bodies: Arc::default() };
        let checker = asked.clone();
        store
            .set_transaction_checker(Arc::new(move |check: &TransactionCheck| {
                let body = check.message().body().to_vec();
                assert_eq!((check.topic(), check.queue_id()), ("orders", 3));
                assert_eq!(check.id().as_deref(), Some("id"));
                checker.bodies.lock().unwrap().push((body, check.times()));
                *checker.answer.lock().unwrap()
            }))
            .unwrap();
        asked
    }

    fn taken(&self) -> Vec<Question> {
        std::mem::take(&mut self.bodies.lock().unwrap())
    }
}

fn begin(store: &Store, body: &[u8]) -> Transaction {
    let properties = [("UNIQ_KEY", "id")];
    let message = Message::new("orders", body).queue_id(3).tag("a").properties(&properties);
    store.begin_transaction(&message).unwrap()
}

fn wait(scene: &Scene, ms: u64) {
    scene.clock.advance_wall_and_steady(ms.cast_signed());
}

fn read(store: &Store, topic: &str, queue_id: i32) -> Vec<MessageView> {
    assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
    let request = ReadRequest::new(topic, queue_id, 0).max_messages(100);
    store.read(&request).unwrap().into_messages()
}

fn bodies(store: &Store, topic: &str, queue_id: i32) -> Vec<Vec<u8>> {
    read(store, topic, queue_id).iter().map(|message| message.body().to_vec()).collect()
}

fn times(message: &MessageView) -> Option<String> {
    message.property(PROPERTY_TRANSACTION_CHECK_TIMES).map(|times| times.into_owned())
}

fn pairs(message: &MessageView) -> Vec<(Vec<u8>, Vec<u8>)> {
    let own = |(name, _): &(&[u8], &[u8])| *name != PROPERTY_TRANSACTION_CHECK_TIMES.as_bytes();
    let record = message.record();
    let pairs = record.properties().filter(own);
    pairs.map(|(name, value)| (name.to_vec(), value.to_vec())).collect()
}

#[test]
fn an_old_transaction_is_ended_as_is_answered() {
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let scene = Scene::new(mode);
        let store = scene.open().unwrap();
        let asked = Asked::answering(&store, TransactionAnswer::Commit);
        let first = begin(&store, b"first");
        wait(&scene, 1000);
        let second = begin(&store, b"second");
        wait(&scene, TIMEOUT_MS - 1001);
        assert_eq!(store.check_transactions(), Some(Duration::from_millis(1)));
        assert!(asked.taken().is_empty());
        wait(&scene, 1);
        // The second transaction is not old enough yet.
        assert_eq!(store.check_transactions(), Some(Duration::from_secs(1)));
        assert_eq!(asked.taken(), [(b"first".to_vec(), 1)]);
        assert_eq!(bodies(&store, "orders", 3), [b"first"]);
        assert_eq!(first.commit().unwrap_err().status(), Status::NoSuchTransaction);
        *asked.answer.lock().unwrap() = TransactionAnswer::Rollback;
        wait(&scene, 1000);
        assert_eq!(store.check_transactions(), None);
        assert_eq!(asked.taken(), [(b"second".to_vec(), 1)]);
        assert_eq!(bodies(&store, "orders", 3), [b"first"]);
        assert_eq!(second.rollback().unwrap_err().status(), Status::NoSuchTransaction);
        assert!(store.open_transactions().unwrap().is_empty());
        // Each half message was appended again once. Both copies are ended.
        assert_eq!(bodies(&store, OP, 0), [&b"0,"[..], b"2,", b"1,", b"3,"]);
        store.close().unwrap();
        assert!(scene.open().unwrap().open_transactions().unwrap().is_empty());
    }
}

/// The count is the same as in RocketMQ. Each check appends the half message again with the new
/// count and otherwise unchanged.
#[test]
fn the_unknown_is_asked_again_until_it_was_too_often() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.transaction_check_max = 3;
    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Unknown);
    let transaction = begin(&store, b"forgotten");
    wait(&scene, TIMEOUT_MS);
    for time in 1..=3 {
        assert_eq!(store.check_transactions(), Some(Duration::from_secs(30)));
        assert_eq!(asked.taken(), [(b"forgotten".to_vec(), time)]);
        wait(&scene, INTERVAL_MS - 1);
        store.check_transactions();
        assert!(asked.taken().is_empty());
        assert_eq!(store.open_transactions().unwrap().len(), 1);
        wait(&scene, 1);
    }
    assert_eq!(store.check_transactions(), None);
    assert!(asked.taken().is_empty());
    assert_eq!(transaction.commit().unwrap_err().status(), Status::NoSuchTransaction);
    let halves = read(&store, HALF, 0);
    let counts: Vec<_> = halves.iter().map(times).collect();
    assert_eq!(counts, [None, Some("1".into()), Some("2".into()), Some("3".into())]);
    for half in &halves[1..] {
        assert_eq!(pairs(half), pairs(&halves[0]));
        assert_eq!(half.born_timestamp_ms(), halves[0].born_timestamp_ms());
        assert_eq!((half.sys_flag(), half.body()), (0, &b"forgotten"[..]));
    }
    assert_eq!(bodies(&store, OP, 0), [b"0,", b"1,", b"2,", b"3,"]);
    let kept = read(&store, TOO_OFTEN, 0).remove(0);
    assert_eq!((pairs(&kept), times(&kept)), (pairs(&halves[0]), Some("3".into())));
    assert_eq!(kept.body(), b"forgotten");
    assert!(bodies(&store, "orders", 3).is_empty());
    store.close().unwrap();
    assert!(scene.open().unwrap().open_transactions().unwrap().is_empty());
}

#[test]
fn without_a_limit_checks_end_no_transaction_and_stop_growing_the_log() {
    let scene = Scene::new(FlushMode::Async);
    let half = begin(&scene.open().unwrap(), b"slow").half_offset();
    for first in [1, 16] {
        let store = scene.open().unwrap();
        let asked = Asked::answering(&store, TransactionAnswer::Unknown);
        for time in first..100 {
            wait(&scene, INTERVAL_MS);
            store.check_transactions();
            // After an opening, the thread of the store can have made an overdue check, too.
            assert!(asked.taken().last().unwrap().1 >= time);
        }
        assert_eq!(read(&store, HALF, 0).len(), 16);
        store.close().unwrap();
    }
    let store = scene.open().unwrap();
    store.commit_transaction(half).unwrap();
    assert_eq!(bodies(&store, "orders", 3), [b"slow"]);
}

/// A program can end a transaction with its handle or with an earlier offset of its half message.
#[test]
fn where_a_half_message_was_before_leads_to_its_transaction() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let _asked = Asked::answering(&store, TransactionAnswer::Unknown);
    let kept = begin(&store, b"kept");
    let other = begin(&store, b"other");
    wait(&scene, TIMEOUT_MS);
    store.check_transactions();
    let between = store.open_transactions().unwrap();
    wait(&scene, INTERVAL_MS);
    store.check_transactions();
    let now = store.open_transactions().unwrap();
    assert!(!between.contains(&kept.half_offset()) && between[1] < now[0]);
    let placed = kept.commit().unwrap();
    let prepared = store.read_at(placed.physical_offset).unwrap().prepared_transaction_offset();
    assert_eq!(prepared, now[0].to_i64());
    store.rollback_transaction(between[1]).unwrap();
    assert_eq!(bodies(&store, "orders", 3), [b"kept"]);
    for offset in [kept.half_offset(), other.half_offset(), between[0], now[0], now[1]] {
        let error = store.commit_transaction(offset).unwrap_err();
        assert_eq!(error.status(), Status::NoSuchTransaction);
    }
}

#[test]
fn a_panic_counts_as_unknown() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let calls = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&calls);
    let checker = move |check: &TransactionCheck| {
        counted.fetch_add(1, Ordering::SeqCst);
        assert!(check.times() > 1, "on purpose");
        TransactionAnswer::Commit
    };
    store.set_transaction_checker(Arc::new(checker)).unwrap();
    begin(&store, b"one");
    begin(&store, b"two");
    wait(&scene, TIMEOUT_MS);
    assert_eq!(store.check_transactions(), Some(Duration::from_secs(30)));
    assert_eq!(calls.load(Ordering::SeqCst), 2);
    assert_eq!(store.open_transactions().unwrap().len(), 2);
    wait(&scene, INTERVAL_MS);
    assert_eq!(store.check_transactions(), None);
    assert_eq!(bodies(&store, "orders", 3), [b"one", b"two"]);
}

/// The half message has the number and the time of its last check, so they survive a close and a
/// kill.
#[test]
fn the_count_survives_closing_and_a_kill() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.transaction_check_max = 3;
    // An index file is large and makes the copy slow.
    scene.options.message_index_enable = false;
    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Unknown);
    begin(&store, b"left");
    wait(&scene, TIMEOUT_MS);
    store.check_transactions();
    assert_eq!(asked.taken(), [(b"left".to_vec(), 1)]);
    store.close().unwrap();
    drop(store);

    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Unknown);
    wait(&scene, INTERVAL_MS - 1);
    assert_eq!(store.check_transactions(), Some(Duration::from_millis(1)));
    assert!(asked.taken().is_empty());
    wait(&scene, 1);
    store.check_transactions();
    assert_eq!(asked.taken(), [(b"left".to_vec(), 2)]);

    let killed = scene.copy();
    let store = killed.open().unwrap();
    assert_eq!(store.open_transactions().unwrap().len(), 1);
    let asked = Asked::answering(&store, TransactionAnswer::Unknown);
    wait(&scene, INTERVAL_MS);
    store.check_transactions();
    assert_eq!(asked.taken(), [(b"left".to_vec(), 3)]);
    wait(&scene, INTERVAL_MS);
    assert_eq!(store.check_transactions(), None);
    assert_eq!(bodies(&store, TOO_OFTEN, 0), [b"left"]);
}

/// If the checker is set after the transaction began, the thread starts and asks it. The thread
/// runs only if there is an open transaction and a checker.
#[test]
fn a_checker_set_late_is_asked_and_none_is_no_thread() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let transaction = begin(&store, b"waiting");
    wait(&scene, 1 << 40);
    assert_eq!(store.check_transactions(), None);
    assert!(!store.checks_transactions());
    assert_eq!(store.open_transactions().unwrap(), [transaction.half_offset()]);
    let (tell, told) = mpsc::sync_channel(1);
    let checker = move |check: &TransactionCheck| {
        tell.send(check.times()).unwrap();
        TransactionAnswer::Commit
    };
    store.set_transaction_checker(Arc::new(checker)).unwrap();
    assert_eq!(told.recv_timeout(PATIENCE).unwrap(), 1);
    let first = crate::QueueOffset::new(0);
    assert!(store.wait_message("orders", 3, first, PATIENCE).unwrap());
    assert!(store.checks_transactions());

    // With a checker but without an open transaction, there is no thread.
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Commit);
    assert!(!store.checks_transactions());
    let born = Some(1_700_000_000_000 - TIMEOUT_MS.cast_signed());
    let properties = [("UNIQ_KEY", "id")];
    let message = Message::new("orders", b"old").queue_id(3).properties(&properties);
    let message = Message { born_timestamp_ms: born, ..message };
    for next in 0..3 {
        store.begin_transaction(&message).unwrap();
        let next = crate::QueueOffset::new(next);
        assert!(store.wait_message("orders", 3, next, PATIENCE).unwrap());
    }
    assert!(store.checks_transactions());
    assert_eq!(asked.taken().len(), 3);
}

/// The properties of a message can set an earlier or later first check.
#[test]
fn a_message_says_from_which_age_on_it_is_asked() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Rollback);
    for (body, seconds) in [(b"2", "2"), (b"8", "8"), (b"x", "-1")] {
        let properties = [("UNIQ_KEY", "id"), ("CHECK_IMMUNITY_TIME_IN_SECONDS", seconds)];
        let message = Message::new("orders", body).queue_id(3).properties(&properties);
        store.begin_transaction(&message).unwrap();
    }
    let mut ages = Vec::new();
    for age in 1..9 {
        wait(&scene, 1000);
        store.check_transactions();
        ages.extend(asked.taken().into_iter().map(|(body, _)| (age, body)));
    }
    assert_eq!(ages, [(2, b"2".to_vec()), (6, b"x".to_vec()), (8, b"8".to_vec())]);
}

#[test]
fn a_checker_uses_the_store() {
    let scene = Scene::new(FlushMode::Sync);
    let store = Arc::new(scene.open().unwrap());
    let weak = Arc::downgrade(&store);
    let checker = move |check: &TransactionCheck| {
        let store = weak.upgrade().unwrap();
        match check.message().body() {
            b"commit" => drop(store.commit_transaction(check.half_offset()).unwrap()),
            _ => store.rollback_transaction(check.half_offset()).unwrap(),
        }
        store.append(&Message::new("seen", check.message().body())).unwrap();
        let next = store.begin_transaction(&Message::new("orders", b"next")).unwrap();
        next.commit().unwrap();
        // The checker has already ended the transaction, so this answer changes nothing.
        TransactionAnswer::Commit
    };
    store.set_transaction_checker(Arc::new(checker)).unwrap();
    begin(&store, b"commit");
    begin(&store, b"rollback");
    wait(&scene, TIMEOUT_MS);
    assert_eq!(store.check_transactions(), None);
    assert_eq!(bodies(&store, "orders", 3), [b"commit"]);
    assert_eq!(bodies(&store, "seen", 0), [&b"commit"[..], b"rollback"]);
    assert_eq!(bodies(&store, "orders", 0), [b"next", b"next"]);
}

/// Closing waits for the answer, but it comes too late. The check counts, and the transaction stays
/// open.
#[test]
fn closing_waits_for_a_check() {
    let scene = Scene::new(FlushMode::Async);
    let store = Arc::new(scene.open().unwrap());
    begin(&store, b"open");
    wait(&scene, TIMEOUT_MS);
    let (asked, is_asked) = mpsc::sync_channel(1);
    let weak = Arc::downgrade(&store);
    let kept = Arc::new(());
    let held = Arc::clone(&kept);
    let checker = move |_: &TransactionCheck| {
        let _ = &held;
        asked.send(()).unwrap();
        let store = weak.upgrade().unwrap();
        while !store.is_closed() {
            std::thread::yield_now();
        }
        let refused = store.append(&Message::new("t", b"late")).unwrap_err();
        assert_eq!(refused.status(), Status::StoreClosed);
        TransactionAnswer::Commit
    };
    store.set_transaction_checker(Arc::new(checker)).unwrap();
    is_asked.recv_timeout(PATIENCE).unwrap();
    store.close().unwrap();
    assert_eq!(Arc::strong_count(&kept), 1);
    let late = store.set_transaction_checker(Arc::new(|_: &TransactionCheck| unreachable!()));
    assert_eq!(late.unwrap_err().status(), Status::StoreClosed);
    drop(store);
    let store = scene.open().unwrap();
    assert_eq!(store.open_transactions().unwrap().len(), 1);
    let halves = read(&store, HALF, 0);
    assert_eq!(times(&halves[1]).as_deref(), Some("1"));
    assert!(bodies(&store, "orders", 3).is_empty());
}

/// If the properties of a half message have no room for the count, the store keeps the count only
/// in memory.
#[test]
fn a_count_without_room_is_kept_in_memory() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.transaction_check_max = 2;
    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Unknown);
    let begun = |length| {
        let value = "v".repeat(length);
        let properties = [("UNIQ_KEY", "id"), ("filler", &*value)];
        let message = Message::new("orders", b"full").queue_id(3).properties(&properties);
        store.begin_transaction(&message)
    };
    // Finds the longest properties that the store accepts.
    let length = (32_000..32_767).rev().find(|length| begun(*length).is_ok()).unwrap();
    assert_eq!(begun(length + 1).unwrap_err().status(), Status::PropertiesTooLarge);
    let half = store.open_transactions().unwrap();
    for time in 1..=2 {
        wait(&scene, INTERVAL_MS);
        store.check_transactions();
        assert_eq!(asked.taken(), [(b"full".to_vec(), time)]);
        assert_eq!(store.open_transactions().unwrap(), half);
    }
    wait(&scene, INTERVAL_MS);
    assert_eq!(store.check_transactions(), None);
    assert!(asked.taken().is_empty());
    assert_eq!(bodies(&store, TOO_OFTEN, 0), [b"full"]);
}

/// RocketMQ also appends a half message again if it must not be checked yet. The producer then ends
/// the transaction with the queue offset that it knows.
#[test]
fn a_copy_that_rocketmq_made_is_ended_with_what_it_is_a_copy_of() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let first = begin(&store, b"first");
    for prepared in ["0", "0", "77"] {
        let properties =
            [("REAL_TOPIC", "orders"), ("REAL_QID", "3"), ("TRAN_PREPARED_QUEUE_OFFSET", prepared)];
        store.append(&Message::new(HALF, b"copy").properties(&properties)).unwrap();
    }
    let last = read(&store, HALF, 0).remove(3).physical_offset();
    first.rollback().unwrap();
    for _ in 0..2 {
        store.close().unwrap();
        let store = scene.open().unwrap();
        assert_eq!(store.open_transactions().unwrap(), [last]);
        store.close().unwrap();
    }
}

/// A broker can stop after it appended a half message again and before it ended the older copy.
#[test]
fn a_copy_that_a_broker_made_for_a_check_is_the_same_transaction() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    for (key, times) in [("a", None), ("b", None), ("a", Some("1"))] {
        let mut properties = vec![("REAL_TOPIC", "orders"), ("REAL_QID", "3"), ("UNIQ_KEY", key)];
        properties.extend(times.map(|times| ("TRANSACTION_CHECK_TIMES", times)));
        let mut message = Message::new(HALF, key.as_bytes()).properties(&properties);
        message.born_timestamp_ms = Some(5);
        store.append(&message).unwrap();
    }
    store.close().unwrap();
    let store = scene.open().unwrap();
    let halves = read(&store, HALF, 0);
    let [first, second, copy] = [0, 1, 2].map(|index| halves[index].physical_offset());
    assert_eq!(store.open_transactions().unwrap(), [second, copy]);
    store.commit_transaction(first).unwrap();
    store.close().unwrap();
    let store = scene.open().unwrap();
    assert_eq!(store.open_transactions().unwrap(), [second]);
    assert_eq!(bodies(&store, "orders", 3), [b"a"]);
}

/// If the disk is full, the new count cannot be written. The store then checks the transaction
/// later.
#[test]
fn a_full_disk_puts_checks_off() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Commit);
    scene.disk.fail(Call::Create, "65536", Hits::From(1), libc::ENOSPC);
    let half = begin(&store, &[1; 40_000]);
    wait(&scene, TIMEOUT_MS);
    assert_eq!(store.check_transactions(), Some(Duration::from_secs(30)));
    assert!(asked.taken().is_empty());
    assert_eq!(store.open_transactions().unwrap(), [half.half_offset()]);
    scene.disk.clear_faults();
    wait(&scene, INTERVAL_MS);
    assert_eq!(store.check_transactions(), None);
    assert_eq!(asked.taken(), [(vec![1; 40_000], 1)]);
    assert_eq!(bodies(&store, "orders", 3), [[1; 40_000]]);
}

/// With the transient pool, a message that was just appended cannot be read yet.
#[test]
fn private_buffers_hide_no_half_message() {
    let scene = Scene::with_pool(FlushMode::Async, 2);
    let store = scene.open().unwrap();
    begin(&store, b"at once").commit().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Commit);
    begin(&store, b"asked");
    wait(&scene, TIMEOUT_MS);
    assert_eq!(store.check_transactions(), None);
    assert_eq!(asked.taken(), [(b"asked".to_vec(), 1)]);
    store.flush().unwrap();
    assert_eq!(bodies(&store, "orders", 3), [&b"at once"[..], b"asked"]);
}

/// Store times never go back, but the age of a transaction follows the present clock.
#[test]
fn a_clock_that_was_ahead_makes_no_transaction_old_or_young() {
    const YEAR_MS: i64 = 365 * 86_400_000;
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    scene.clock.set_wall_by(YEAR_MS);
    store.append(&Message::new("t", b"from next year")).unwrap();
    scene.clock.set_wall_by(-YEAR_MS);
    let asked = Asked::answering(&store, TransactionAnswer::Unknown);
    begin(&store, b"new");
    assert_eq!(store.check_transactions(), Some(Duration::from_secs(6)));
    // Setting the clock while the transaction is open does not change its age either.
    scene.clock.set_wall_by(YEAR_MS);
    assert_eq!(store.check_transactions(), Some(Duration::from_secs(6)));
    scene.clock.set_wall_by(-2 * YEAR_MS);
    assert_eq!(store.check_transactions(), Some(Duration::from_secs(6)));
    scene.clock.set_wall_by(YEAR_MS);
    wait(&scene, 4000);
    store.close().unwrap();
    drop(store);

    let store = scene.open().unwrap();
    let asked_later = Asked::answering(&store, TransactionAnswer::Unknown);
    assert_eq!(store.check_transactions(), Some(Duration::from_secs(2)));
    wait(&scene, 2000);
    assert_eq!(store.check_transactions(), Some(Duration::from_secs(30)));
    assert_eq!((asked.taken(), asked_later.taken()), (vec![], vec![(b"new".to_vec(), 1)]));
    store.close().unwrap();
    drop(store);
    // The store does not know when the last check was, so the next one comes after a whole
    // interval.
    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Unknown);
    assert_eq!(store.check_transactions(), Some(Duration::from_secs(30)));
    assert!(asked.taken().is_empty());
}

/// A program keeps the first offset of its half message. The store moves the message at each check,
/// and before it removes the file.
#[test]
fn each_offset_of_a_transaction_ends_it_after_a_restart() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.message_index_enable = false;
    let store = scene.open().unwrap();
    let offsets = Arc::new(Mutex::new(Vec::new()));
    let told = Arc::clone(&offsets);
    let checker = move |check: &TransactionCheck| {
        if check.message().body() == b"paid" {
            told.lock().unwrap().push(check.half_offset());
        }
        TransactionAnswer::Unknown
    };
    store.set_transaction_checker(Arc::new(checker)).unwrap();
    // The first half message is at offset 0.
    let paid = begin(&store, b"paid").half_offset();
    let ended = begin(&store, b"ended");
    let other = begin(&store, b"other").half_offset();
    offsets.lock().unwrap().push(paid);
    for _ in 0..3 {
        wait(&scene, INTERVAL_MS);
        store.check_transactions();
    }
    ended.commit().unwrap();
    let offsets = offsets.lock().unwrap().clone();
    assert_eq!((offsets.len(), paid.get()), (4, 0));
    let killed = scene.copy();
    store.close().unwrap();
    for scene in [killed, scene] {
        // The checkpoint that this open writes must not make the next one lose these offsets.
        scene.open().unwrap().close().unwrap();
        for offset in &offsets {
            let copy = scene.copy();
            let store = copy.open().unwrap();
            assert_eq!(store.open_transactions().unwrap().len(), 2);
            let missing = store.rollback_transaction(ended.half_offset()).unwrap_err();
            assert_eq!(missing.status(), Status::NoSuchTransaction);
            store.commit_transaction(*offset).unwrap();
            assert_eq!(bodies(&store, "orders", 3), [&b"ended"[..], b"paid"]);
            store.rollback_transaction(other).unwrap();
            store.close().unwrap();
            assert!(copy.open().unwrap().open_transactions().unwrap().is_empty());
        }
    }
}

/// A crash can happen after the copy of a half message was appended and before the op message that
/// ends the older one.
#[test]
fn a_half_message_that_is_there_twice_is_one_transaction() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let half = begin(&store, b"once").half_offset();
    let _asked = Asked::answering(&store, TransactionAnswer::Unknown);
    wait(&scene, TIMEOUT_MS);
    store.check_transactions();
    let [moved] = store.open_transactions().unwrap()[..] else { panic!("one is open") };
    let end = store.read_at(moved).unwrap().end_offset();
    assert!(store.wait_dispatched(end, PATIENCE).unwrap());
    let killed = scene.copy();
    killed.overwrite(end.get(), &[0; 200]);
    killed.remove_checkpoint();
    // The queues may not be written yet.
    let _ = std::fs::remove_dir_all(killed.path().join("consumequeue"));
    let store = killed.open().unwrap();
    assert_eq!(store.max_offset(), end);
    assert_eq!(store.open_transactions().unwrap(), [moved]);
    store.commit_transaction(half).unwrap();
    assert_eq!(bodies(&store, "orders", 3), [b"once"]);
    store.close().unwrap();
    assert!(killed.open().unwrap().open_transactions().unwrap().is_empty());
}

/// If a program ends work that is already done, it must learn whether its message was lost.
#[test]
fn the_end_of_work_commits_or_fails() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.transaction_check_max = 1;
    let store = scene.open().unwrap();
    let asked = Asked::answering(&store, TransactionAnswer::Rollback);
    let refused = begin(&store, b"refused");
    wait(&scene, TIMEOUT_MS);
    store.check_transactions();
    *asked.answer.lock().unwrap() = TransactionAnswer::Unknown;
    let given_up = begin(&store, b"given up");
    for _ in 0..2 {
        wait(&scene, INTERVAL_MS);
        store.check_transactions();
    }
    *asked.answer.lock().unwrap() = TransactionAnswer::Commit;
    let committed = begin(&store, b"committed");
    wait(&scene, TIMEOUT_MS);
    store.check_transactions();
    let open = begin(&store, b"open");
    let dropped = begin(&store, b"dropped");
    store.rollback_transaction(dropped.half_offset()).unwrap();
    for transaction in [refused, given_up] {
        let error = transaction.commit_if_open().unwrap_err();
        assert_eq!(error.status(), Status::NoSuchTransaction);
        assert!(error.to_string().contains("without its message"), "{error}");
    }
    for transaction in [committed, open, dropped] {
        transaction.commit_if_open().unwrap();
        transaction.commit_if_open().unwrap();
    }
    assert_eq!(bodies(&store, "orders", 3), [&b"committed"[..], b"open"]);
}

/// The leader of a shared store has no checker, and closes after the first check.
#[test]
fn a_checker_in_another_process_is_asked() {
    let mut scene = Scene::new(FlushMode::Sync);
    scene.options.transaction_timeout_ms = 100;
    scene.options.transaction_check_interval_ms = 100;
    let [one, two] = [(); 2].map(|()| scene.open_shared());
    for body in [b"yes", b"no!"] {
        drop(two.begin_transaction(&Message::new("t", body)).unwrap());
    }
    let (sender, asked) = mpsc::channel();
    let decide = move |check: &TransactionCheck| {
        let body = check.message().body().to_vec();
        assert_eq!((check.topic(), check.queue_id()), ("t", 0));
        let answer = match (check.times(), &body[..]) {
            (1, _) => TransactionAnswer::Unknown,
            (_, b"yes") => TransactionAnswer::Commit,
            _ => TransactionAnswer::Rollback,
        };
        sender.send((body, check.times())).unwrap();
        answer
    };
    two.set_transaction_checker(Arc::new(decide)).unwrap();
    let next = || asked.recv_timeout(PATIENCE).unwrap();
    wait(&scene, 100);
    assert_eq!([next(), next()], [(b"yes".to_vec(), 1), (b"no!".to_vec(), 1)]);
    one.close().unwrap();
    assert_eq!(two.open_transactions().unwrap().len(), 2);
    wait(&scene, 100);
    let mut second = [next(), next()];
    second.sort();
    assert_eq!(second, [(b"no!".to_vec(), 2), (b"yes".to_vec(), 2)]);
    super::scene::eventually("both have ended", || two.open_transactions().unwrap().is_empty());
    assert_eq!(two.next_queue_offset("t", 0).get(), 1);
    two.close().unwrap();
    assert!(asked.recv().is_err(), "the checker was not dropped");
}
