//! Only a store without consume queues saves its next queue offsets. The log's crate tests how.

use super::scene::{Scene, fill};
use crate::{EncodedBatch, FlushMode, Message, encode_batch_item};

const FILE: &str = "topicqueuetable";

#[test]
fn an_opening_with_queues_takes_the_file_away() {
    let message = Message::new("a", b"body").queue_id(0);
    for queues in [false, true] {
        let mut scene = Scene::new(FlushMode::Async);
        scene.options.consume_queue_enable = false;
        let store = scene.open().unwrap();
        for _ in 0..3 {
            store.append(&message).unwrap();
        }
        store.append(&Message::new("a", b"body").queue_id(7)).unwrap();
        let mut items = Vec::new();
        encode_batch_item(&mut items, 0, b"item", b"").unwrap();
        let batch = EncodedBatch { shared: Message::new("batches", b""), items: &items };
        store.append_inner_batch(&batch).unwrap();
        fill(&store, 8, 20_000);
        store.close().unwrap();
        assert!(scene.path().join(FILE).exists());

        scene.options.consume_queue_enable = queues;
        let store = scene.open().unwrap();
        assert_eq!(scene.path().join(FILE).exists(), !queues);
        store.append(&message).unwrap();
        let mut killed = scene.copy();
        killed.options.consume_queue_enable = false;
        let again = killed.open().unwrap();
        assert_eq!(again.recovery_report().walked_from.get(), 0);
        assert_eq!(again.next_queue_offset("a", 0).get(), 4);
    }
}
