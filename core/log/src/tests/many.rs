//! `append_many` takes the append lock for several messages at a time. Other threads must not
//! notice this.

use super::scene::Scene;
use crate::test_hooks::SEGMENT;
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::{FlushMode, Log, Message, Status};

fn end(log: &Log) -> u64 {
    log.max_offset().get()
}

#[test]
fn the_first_that_is_refused_ends_it_and_those_before_are_there() {
    for (refused, status) in [
        (Message::new("no topic", b"b"), Status::TopicIllegal),
        (Message::new("", b"b"), Status::TopicEmpty),
        (Message::new("t", b""), Status::BodyEmpty),
        (Message { queue_id: -2, ..Message::new("t", b"b") }, Status::QueueIdIllegal),
    ] {
        let scene = Scene::new(FlushMode::Async);
        let log = scene.open().unwrap();
        let mut messages = vec![Message::new("t", b"b"); 9];
        messages[7] = refused;
        let mut results = Vec::new();
        let error = log.append_many(&messages, &mut results).unwrap_err();
        assert_eq!(error.status(), status);
        assert_eq!(results.len(), 7);
        assert_eq!(end(&log), results[6].end_offset().get());
        for placed in &results {
            assert_eq!(log.read_at(placed.physical_offset).unwrap().body(), b"b");
        }
        let stats = log.stats();
        assert_eq!((stats.messages, stats.refused), (7, 1));
        assert_eq!(stats.append_latency_counts.iter().sum::<u64>(), 8);
    }
}

/// A program may search for messages by time and later search again from that time. So a message
/// must not become visible with a time that is older than the moment when an earlier one became
/// visible.
#[test]
fn what_others_see_already_has_an_older_time() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let body = [b'x'; 1000];
    let messages = vec![Message::new("t", &body); 100];
    let mut results = Vec::new();
    // The append waits for the second file in the middle of a turn.
    let gate = scene.disk.hold(Call::Create, &format!("commitlog/{SEGMENT:020}"), Hits::First);
    let seen = std::thread::scope(|scope| {
        let appends = scope.spawn(|| log.append_many(&messages, &mut results));
        gate.wait_for_call();
        while end(&log) + 1200 < SEGMENT {
            std::thread::yield_now();
        }
        let seen = end(&log);
        scene.clock.advance_wall_and_steady(5);
        gate.open();
        appends.join().unwrap().unwrap();
        seen
    });
    assert!(seen < SEGMENT, "the gate held nothing");
    let first = results[0].store_timestamp_ms;
    for placed in &results {
        let later = if placed.physical_offset.get() < seen { 0 } else { 5 };
        assert_eq!(placed.store_timestamp_ms, first + later, "{placed:?}");
    }
}
