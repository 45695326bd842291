//! What the backlog of one key costs the others.

use std::time::Duration;

use cairnlog_log::internals::RECORDS_READ;

use super::scene::{Scene, wait_for_queues};
use crate::{ConsumerOptions, FlushMode, Message, StartFrom};

#[test]
fn the_backlog_of_a_full_key_is_passed_once() {
    const BACKLOG: u64 = 3000;
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let append = |key, count| {
        for _ in 0..count {
            store.append(&Message::new("t", b"job").keys(&[key])).unwrap();
        }
        wait_for_queues(&store);
    };
    let options = ConsumerOptions {
        start_from: StartFrom::First,
        key_max_in_flight: 1,
        ..ConsumerOptions::of_topic("t")
    };
    let consumer = store.consumer("g", options).unwrap();
    let take = |key: &str, max_reads| {
        let before = RECORDS_READ.get();
        let job = consumer.poll(1, Duration::ZERO).unwrap().pop().expect("a job comes");
        assert_eq!(job.message().property("KEYS").as_deref(), Some(key));
        let reads = RECORDS_READ.get() - before;
        assert!((1..=max_reads).contains(&reads), "{reads} reads for {key}");
        job
    };
    append("big", BACKLOG);
    append("small", 1);
    let big = take("big", 2);
    assert!(consumer.acknowledge(&take("small", BACKLOG + 2)));
    append("small", 1);
    take("small", 2);
    assert!(consumer.acknowledge(&big));
    assert_eq!(take("big", 2).message().queue_offset().get(), 1);
}
