//! The leader does the work of a call, and goes before its answer arrives.

use std::time::Duration;

use super::open;
use crate::shared::leader::calls::{APPEND, Call};
use crate::shared::transport::losses::NEXT_LOSS;
use crate::tests::{PATIENCE, eventually};
use crate::{
    Consumer, ConsumerOptions, DelayQuery, Due, EncodedBatch, Message, PhysicalOffset, ReadRequest,
    StartFrom, Store, encode_batch,
};

const HOUR: Duration = Duration::from_secs(3600);

/// Prepares a store through a client. Then the client makes a call, and loses the answer to one of
/// its requests.
fn with_failover<T>(request: u8, prepare: impl Fn(&Store) -> T, call: impl Fn(&Store, T)) {
    for flush_mode in ["async", "sync"] {
        let directory = tempfile::tempdir().unwrap();
        let leader = open(directory.path(), &[]);
        let client = open(directory.path(), &[("flush_mode", flush_mode)]);
        let prepared = prepare(&client);
        NEXT_LOSS.set(Some((request, Box::new(move || leader.close().unwrap()))));
        call(&client, prepared);
        assert!(NEXT_LOSS.take().is_none(), "no answer was lost");
        client.close().unwrap();
    }
}

fn bodies(store: &Store, topic: &str) -> Vec<String> {
    store.flush().unwrap();
    let read = store.read(&ReadRequest::new(topic, 0, 0)).unwrap();
    read.messages().iter().map(|one| String::from_utf8_lossy(one.body()).into_owned()).collect()
}

fn job(body: &str) -> Message<'_> {
    Message::new("jobs", body.as_bytes())
}

fn in_an_hour(body: &str) -> Message<'_> {
    Message { due: Due::After(HOUR), ..job(body).keys(&["later"]) }
}

fn waiting(store: &Store) -> u64 {
    store.delays(&DelayQuery::default()).unwrap().count
}

/// A consumer whose failed messages become dead letters at once.
fn strict_consumer(store: &Store) -> Consumer {
    let mut options = ConsumerOptions::of_topic("jobs");
    options.start_from = StartFrom::First;
    options.max_reconsume_times = 0;
    store.consumer("workers", options).unwrap()
}

#[test]
fn many_messages_are_found_by_their_numbers() {
    let unique = |body| Message { unique_key: Some("key"), ..job(body) };
    let sent = [job("a"), unique("again"), in_an_hour("b"), job("c"), unique("again"), job("d")];
    let prepare = |store: &Store| store.append(&unique("first")).unwrap();
    with_failover(APPEND, prepare, |store, first| {
        let mut results = Vec::new();
        store.append_many(&sent, &mut results).unwrap();
        let stored: Vec<_> =
            results.iter().map(|one| store.read_at(one.physical_offset).unwrap()).collect();
        let stored: Vec<_> = stored.iter().map(|one| one.body()).collect();
        assert_eq!(stored, [&b"a"[..], b"first", b"b", b"c", b"first", b"d"]);
        assert_eq!(results[1].physical_offset, first.physical_offset);
        let repeated: Vec<_> = results.iter().map(|one| one.is_repeated).collect();
        assert_eq!(repeated, [false, true, false, false, true, false]);
        assert_eq!(bodies(store, "jobs"), ["first", "a", "c", "d"]);
        assert_eq!(waiting(store), 1);
    });
}

#[test]
fn a_batch_is_stored_once() {
    let items = encode_batch(&[job("a"), job("b")]).unwrap();
    with_failover(APPEND, nothing, |store, ()| {
        let placed = store.append_batch(&EncodedBatch { shared: job(""), items: &items }).unwrap();
        assert_eq!((placed.queue_offset.get(), placed.message_count), (0, 2));
        assert_eq!(bodies(store, "jobs"), ["a", "b"]);
    });
}

fn nothing(_: &Store) {}

#[test]
fn cancel_counts_what_the_lost_leader_cancelled() {
    let prepare =
        |store: &Store| store.append_many(&[in_an_hour("a"); 3], &mut Vec::new()).unwrap();
    with_failover(Call::cancel as u8, prepare, |store, ()| {
        assert_eq!(store.cancel("jobs", "later").unwrap(), 3);
        assert_eq!(waiting(store), 0);
    });
}

#[test]
fn cancel_ready_counts_what_the_lost_leader_cancelled() {
    let prepare = |store: &Store| {
        let consumer = store.consumer("workers", ConsumerOptions::of_topic("jobs")).unwrap();
        let ready = job("b").keys(&["later"]);
        store.append_many(&[in_an_hour("a"), ready, ready, ready], &mut Vec::new()).unwrap();
        assert!(consumer.poll(1, PATIENCE).unwrap()[0].retry_after(HOUR).unwrap());
        let running = consumer.poll(1, PATIENCE).unwrap();
        (consumer, running)
    };
    with_failover(Call::cancel as u8, prepare, |store, (consumer, _running)| {
        assert_eq!(store.cancel_ready("jobs", "later").unwrap(), 3);
        assert!(waiting(store) == 0 && consumer.poll(1, Duration::ZERO).unwrap().is_empty());
    });
}

#[test]
fn a_debounced_job_is_stored_once() {
    let prepare = |store: &Store| store.append(&in_an_hour("a").debounce("key")).unwrap();
    with_failover(APPEND, prepare, |store, _| {
        assert!(!store.append(&job("b").debounce("key")).unwrap().is_repeated);
        assert_eq!((bodies(store, "jobs"), waiting(store)), (vec!["b".to_owned()], 0));
    });
}

#[test]
fn a_topic_is_purged_or_deleted() {
    let prepare = |store: &Store| store.append(&in_an_hour("a")).unwrap();
    with_failover(Call::purge as u8, prepare, |store, _| {
        store.purge_topic("jobs").unwrap();
        assert_eq!(waiting(store), 0);
    });
    for (topic, was_there) in [("jobs", true), ("none", false)] {
        with_failover(Call::delete as u8, prepare, |store, _| {
            assert_eq!(store.delete_topic(topic).unwrap(), was_there);
            assert_eq!(waiting(store), u64::from(!was_there));
        });
    }
}

#[test]
fn a_recurring_job_begins_once() {
    with_failover(Call::every as u8, nothing, |store, ()| {
        assert!(!store.every(HOUR, "report", &job("a")).unwrap().is_repeated);
        assert!(store.every(HOUR, "report", &job("a")).unwrap().is_repeated);
        assert_eq!(waiting(store), 1);
    });
}

#[test]
fn delete_group_says_whether_there_was_one() {
    let prepare = |store: &Store| {
        let placed = store.append(&job("a")).unwrap();
        store.commit_offset("workers", "jobs", 0, placed.queue_offset).unwrap();
    };
    for (group, was_there) in [("workers", true), ("nobody", false)] {
        with_failover(Call::delete_group as u8, prepare, |store, ()| {
            assert_eq!(store.delete_group(group).unwrap(), was_there);
        });
    }
}

#[test]
fn a_failed_message_is_sent_back_once() {
    let prepare = |store: &Store| {
        store.append(&job("a")).unwrap();
        let consumer = strict_consumer(store);
        let delivery = consumer.poll(1, PATIENCE).unwrap().pop().unwrap();
        (consumer, delivery)
    };
    with_failover(Call::retry as u8, prepare, |store, (consumer, delivery)| {
        assert!(consumer.retry_later(&delivery).unwrap());
        assert_eq!(bodies(store, "%DLQ%workers"), ["a"]);
        assert!(consumer.poll(1, Duration::ZERO).unwrap().is_empty());
    });
}

#[test]
fn dead_letters_are_retried_once_and_counted() {
    let prepare = |store: &Store| {
        store.append_many(&[job("a"), job("b")], &mut Vec::new()).unwrap();
        let consumer = strict_consumer(store);
        for _ in 0..2 {
            assert!(consumer.retry_later(&consumer.poll(1, PATIENCE).unwrap()[0]).unwrap());
        }
    };
    with_failover(Call::change_dead_letters as u8, prepare, |store, ()| {
        assert_eq!(store.retry_dead_letters("workers").unwrap(), 2);
        assert_eq!(bodies(store, "%RETRY%workers"), ["a", "b"]);
    });
}

#[test]
fn a_transaction_begins_and_ends_once() {
    with_failover(APPEND, nothing, |store, ()| {
        let half = store.begin_transaction(&job("a")).unwrap().half_offset();
        assert_eq!(store.open_transactions().unwrap(), [half]);
    });
    let prepare = |store: &Store| store.begin_transaction(&job("a")).unwrap();
    with_failover(Call::commit_transaction as u8, prepare, |store, transaction| {
        let placed = transaction.commit().unwrap();
        assert_eq!(store.read_at(placed.physical_offset).unwrap().topic(), "jobs");
        assert_eq!(bodies(store, "jobs"), ["a"]);
    });
    with_failover(Call::rollback_transaction as u8, prepare, |store, transaction| {
        transaction.rollback().unwrap();
        assert!(store.open_transactions().unwrap().is_empty() && bodies(store, "jobs").is_empty());
    });
}

#[test]
fn removed_files_are_counted() {
    let prepare = |store: &Store| -> PhysicalOffset {
        let body = "x".repeat(400_000);
        (0..7).map(|_| store.append(&job(&body)).unwrap().physical_offset).max().unwrap()
    };
    with_failover(Call::remove_before as u8, prepare, |store, last| {
        let removed = store.remove_before(last).unwrap();
        assert_eq!((removed.files, removed.bytes), (3, 3 << 20));
    });
}

#[test]
fn answers_count_that_were_given_while_no_process_could_lead() {
    for closes in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let [leader, client] = [(); 2].map(|()| open(directory.path(), &[]));
        let consumer = strict_consumer(&client);
        client.append_many(&[job("done"), job("given back")], &mut Vec::new()).unwrap();
        let [done, given_back] = [(); 2].map(|()| consumer.poll(1, PATIENCE).unwrap().remove(0));
        // After this, only the leader knows whether an acknowledgement is in time.
        assert!(done.extend(HOUR));
        let damaged = directory.path().join("commitlog").join(format!("{:020}", 5 << 20));
        std::fs::write(&damaged, "no log file").unwrap();
        leader.close().unwrap();
        assert!(client.flush().is_err());
        assert!(consumer.acknowledge(&done) && given_back.give_back());
        let consumer = (!closes).then_some(consumer);
        std::fs::remove_file(damaged).unwrap();
        eventually("a process leads", || client.flush().is_ok());
        let consumer = consumer.unwrap_or_else(|| strict_consumer(&client));
        let again = consumer.poll(9, PATIENCE).unwrap();
        assert!(again.iter().map(|it| it.message().body()).eq([b"given back"]));
        // In place of a closed consumer, another thread claims the job and then acknowledges it.
        let running = || client.backlog("workers", "jobs").unwrap().running;
        eventually("the acknowledged job has ended", || running() == 1);
        assert!(consumer.poll(9, Duration::ZERO).unwrap().is_empty());
    }
}
