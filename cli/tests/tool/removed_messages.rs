//! `cat` never passes silently over messages that retention has removed after its offset.

use cairnlog::{Message, Store, StoreOptions};
use tempfile::TempDir;

use crate::common::*;

/// A store whose first files are removed. They had the first message of the topic `rare`, and most
/// of `orders`. Also returns the physical offset after that first message.
fn cut_store(has_queues: bool) -> (TempDir, String, String) {
    let (directory, path) = new_store();
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 10;
    options.consume_queue_enable = has_queues;
    let store = Store::open(&path, &options).unwrap();
    let saved = store.append(&Message::new("rare", b"first")).unwrap().end_offset();
    for _ in 0..60 {
        store.append(&Message::new("orders", &[b'x'; 4000])).unwrap();
    }
    store.append(&Message::new("rare", b"second")).unwrap();
    store.flush().unwrap();
    assert!(store.remove_before(store.max_offset()).unwrap().files > 0);
    store.close().unwrap();
    (directory, path, saved.to_string())
}

#[test]
fn cat_fails_if_messages_after_its_queue_offset_are_gone() {
    for has_queues in [true, false] {
        let (_directory, store, _) = cut_store(has_queues);
        let cat = |topic, from, more: &[&str]| {
            let arguments = ["cat", &store, "-t", topic, "-q", "0", "--from-queue-offset", from];
            run(&[&arguments, more].concat())
        };
        for more in [&[][..], &["--follow"]] {
            let failed = cat("orders", "10", more);
            assert_eq!(failed.status.code(), Some(1));
            assert!(stderr(&failed).contains("from queue offset 10 on were removed"));
        }
        assert!(!stdout_of(&cat("orders", "0", &[])).is_empty());
        assert_eq!(stdout_of(&cat("rare", "1", &[])), "second\n");
    }
}

#[test]
fn with_queues_only_the_wanted_messages_count_after_a_physical_offset() {
    for has_queues in [true, false] {
        let (_directory, store, saved) = cut_store(has_queues);
        let cat = |topic, from: &str, more: &[&str]| {
            run(&[&["cat", &store, "-t", topic, "--from-offset", from], more].concat())
        };
        assert_eq!(stdout_of(&cat("rare", "0", &[])), "second\n");
        assert_eq!(cat("rare", &saved, &[]).status.success(), has_queues);
        assert_eq!(cat("orders", &saved, &[]).status.code(), Some(1));
        assert_fails(&cat("orders", &saved, &["--follow"]), 1, &["removed"]);
    }
}
