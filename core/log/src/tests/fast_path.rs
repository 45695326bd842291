//! The fast path of a message with only a body. One append in 16 takes the slow path, and the first
//! one is among them. So these tests begin with an append.

use super::scene::Scene;
use crate::{EncodedBatch, FlushMode, Message, Status, encode_batch_item};

/// Only records with their CRC take the fast path.
fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.append_record_crc = true;
    scene
}

#[test]
fn it_writes_and_counts_as_the_usual_way_does() {
    let logs = [false, true].map(|is_usual| {
        let mut scene = scene();
        scene.options.wake_flush_when_append = is_usual;
        scene.options.store_host = ([10, 0, 0, 1], 10_911).into();
        let log = scene.open().unwrap();
        let queue = log.queue("prepared", 3).unwrap();
        let body: Vec<u8> = (0..=255).cycle().take(3000).collect();
        let mut placed = Vec::new();
        for length in (1..body.len()).step_by(13) {
            // Among them is `ANY_QUEUE`.
            let message = Message::new("named", &body[..length]).queue_id(length as i32 % 3 - 1);
            placed.push(log.append(&message).unwrap());
            placed.push(queue.append(&message).unwrap());
            placed.push(log.begin_append(&message).unwrap().0);
        }
        assert!(log.max_offset().get() > 2 * log.segment_size_bytes());
        let stats = log.stats();
        assert_eq!(stats.append_latency_counts.iter().sum::<u64>(), placed.len() as u64);
        let read = placed.iter().map(|one| log.read_at(one.physical_offset).unwrap());
        let records: Vec<_> = read.map(|message| message.bytes().to_vec()).collect();
        (records, placed, stats.topics)
    });
    assert!(logs[0] == logs[1]);
}

#[test]
fn it_refuses_what_the_usual_way_refuses() {
    let scene = scene();
    let log = scene.open().unwrap();
    let mut items = Vec::new();
    encode_batch_item(&mut items, 0, b"item", b"").unwrap();
    let batch = EncodedBatch { shared: Message::new("batches", b""), items: &items };
    log.append_inner_batch(&batch).unwrap();
    let end = log.max_offset();
    for (message, status) in [
        (Message::new("batches", b"b"), Status::BatchIllegal),
        (Message::new("a/b", b"b"), Status::TopicIllegal),
        (Message::new("", b"b"), Status::TopicEmpty),
        (Message::new("t", b"b").queue_id(-2), Status::QueueIdIllegal),
        (Message::new("t", b""), Status::BodyEmpty),
    ] {
        assert_eq!(log.append(&message).unwrap_err().status(), status);
    }
    let stats = log.stats();
    assert_eq!((stats.refused, stats.append_latency_counts[0], log.max_offset()), (5, 6, end));
    let queue = log.queue("t", 0).unwrap();
    log.close().unwrap();
    assert_eq!(queue.append(&Message::new("t", b"b")).unwrap_err().status(), Status::StoreClosed);
}
