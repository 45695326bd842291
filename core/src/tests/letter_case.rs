//! File systems that ignore letter case, such as exFAT. They take `Orders` and `orders` for one
//! directory.

use super::scene::{Scene, assert_unchanged, fill, snapshot};
use crate::{FlushMode, Message, Status};

#[test]
fn the_second_of_two_topics_is_refused_and_names_both() {
    let scene = Scene::new(FlushMode::Async);
    scene.disk.ignore_case();
    for _ in 0..2 {
        let store = scene.open().unwrap();
        store.append(&Message::new("Orders", b"body")).unwrap();
        let end = store.max_offset();
        let message = Message::new("orders", b"body");
        let refusals = [
            store.append(&message).unwrap_err(),
            store.append(&message.delay_level(1)).unwrap_err(),
            store.begin_transaction(&message).unwrap_err(),
        ];
        for error in refusals {
            assert_eq!(error.status(), Status::TopicIllegal);
            let text = error.to_string();
            assert!(text.contains("\"Orders\"") && text.contains("\"orders\""), "{text}");
        }
        assert_eq!(store.max_offset(), end);
        store.append(&Message::new("orders2", b"body")).unwrap();
        store.close().unwrap();
    }
}

/// The store was written on another file system and copied there. One of the two directories is
/// lost, and the log has messages for both.
#[test]
fn a_copied_store_with_two_such_topics_is_refused() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 3, 100);
    for topic in ["Orders", "orders", "Orders"] {
        store.append(&Message::new(topic, b"body")).unwrap();
    }
    store.close().unwrap();
    let queues = scene.path().join("consumequeue");
    std::fs::remove_dir_all(queues.join("Orders")).unwrap();
    std::fs::rename(queues.join("orders"), queues.join("Orders")).unwrap();
    scene.disk.ignore_case();
    let before = snapshot(scene.path());
    let error = scene.open().unwrap_err();
    assert_eq!(error.status(), Status::TopicIllegal, "{error}");
    assert!(error.to_string().contains("\"Orders\""), "{error}");
    assert_unchanged(&before, &snapshot(scene.path()));
}
