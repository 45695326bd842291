//! `append_many` with delayed messages among the others. The log's crate has the other cases.

use super::scene::{SEGMENT, Scene};
use crate::{AppendResult, FlushMode, Message};

/// Messages of two topics and three queues. Some fill a whole turn of the lock, some are too large
/// for it, and some are delayed.
fn mixed(body: &[u8]) -> Vec<Message<'_>> {
    let message = |number: usize| {
        let bytes = match number % 50 {
            13 => 16_300,
            29 => 20_000,
            _ => 1 + number % 300,
        };
        let topic = if number % 7 < 5 { "orders" } else { "bills" };
        let mut message = Message::new(topic, &body[..bytes]);
        message.queue_id = (number % 3) as i32;
        message.tag = number.is_multiple_of(5).then_some("new");
        message.delay_level = u32::from(number % 41 == 7);
        message
    };
    (0..600).map(message).collect()
}

#[test]
fn many_messages_lie_where_single_appends_put_them() {
    let body = vec![b'x'; 20_000];
    let messages = mixed(&body);
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let [one_by_one, together] = [(); 2].map(|()| {
            let mut scene = Scene::new(mode);
            scene.options.store_host = ([10, 0, 0, 1], 10_911).into();
            scene
        });
        let single = one_by_one.open().unwrap();
        let many = together.open().unwrap();
        let expected: Vec<AppendResult> =
            messages.iter().map(|message| single.append(message).unwrap()).collect();
        let mut results = Vec::new();
        many.append_many(&messages, &mut results).unwrap();
        assert_eq!(results, expected);
        assert_eq!(many.max_offset().get(), single.max_offset().get());
        assert!(many.max_offset().get() > 3 * SEGMENT);
        for start in (0..single.max_offset().get()).step_by(SEGMENT as usize) {
            let range = start..single.max_offset().get().min(start + SEGMENT);
            single.flush().unwrap();
            many.flush().unwrap();
            assert!(together.bytes(range.clone()) == one_by_one.bytes(range), "file {start}");
        }
        let stats = many.stats();
        assert_eq!(stats.messages, 600);
        assert_eq!(stats.append_latency_counts.iter().sum::<u64>(), 600);
    }
}
