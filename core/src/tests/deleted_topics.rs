//! The log knows that a topic is deleted, also if `topics.json` does not.

use cairnlog_log::{Log, ScanOptions};

use super::scene::Scene;
use crate::replication::ManualSlave;
use crate::{FlushMode, Message, ReadRequest, ReadableStore, Role, Store};

fn delete_and_append(store: &Store) {
    store.append(&Message::new("t", b"old")).unwrap();
    assert!(store.delete_topic("t").unwrap());
    store.append(&Message::new("t", b"new")).unwrap();
    // Unlike a deletion, a purge hides nothing from reads.
    store.purge_topic("t").unwrap();
}

fn assert_has_only_new(store: &ReadableStore) {
    let scan = store.scan_with(&ScanOptions::new()).unwrap();
    assert_eq!(scan.map(|it| it.unwrap().body().to_vec()).collect::<Vec<_>>(), [b"new"]);
    assert_eq!(store.read(&ReadRequest::new("t", 0, 0)).unwrap().next_offset(), 1);
}

#[test]
fn a_promoted_slave_hides_a_topic_whose_deletion_it_has_copied() {
    let [of_master, of_slave] = [Role::AsyncMaster, Role::Slave].map(|role| {
        let mut scene = Scene::new(FlushMode::Sync);
        scene.options.role = role;
        scene.options.set("segment_size_bytes", "64K").unwrap();
        "test:none".clone_into(&mut scene.options.ha_master_address);
        "test:none".clone_into(&mut scene.options.master_address);
        scene
    });
    let master = of_master.open().unwrap();
    let slave = ManualSlave::new(of_slave.open().unwrap(), &master).unwrap();
    delete_and_append(&master);
    slave.copy(&master, master.max_offset().get()).unwrap();
    slave.store.promote().unwrap();
    assert_has_only_new(&slave.store);
}

#[test]
fn the_older_copy_of_a_damaged_file_brings_no_deleted_topic_back() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    store.create_topic("t", 1).unwrap();
    delete_and_append(&store);
    store.close().unwrap();
    std::fs::write(scene.path().join("config/topics.json"), "damaged").unwrap();
    std::fs::write(scene.path().join("config/topics.json.bak"), r#"{"topicConfigTable":{}}"#)
        .unwrap();
    assert_has_only_new(&scene.open().unwrap());
}

#[test]
fn the_loss_of_all_state_files_brings_no_deleted_topic_back() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    delete_and_append(&store);
    store.close().unwrap();
    std::fs::remove_dir_all(scene.path().join("config")).unwrap();
    let of_writer = scene.copy();
    for _ in 0..2 {
        assert_has_only_new(&of_writer.open().unwrap());
    }
    assert_has_only_new(&Store::open_reader(scene.path(), &scene.options).unwrap());
    let small = Log::open_reader(scene.path(), &scene.options).unwrap();
    assert_eq!(small.scan_with(&ScanOptions::new()).unwrap().count(), 1);
}

#[test]
fn an_older_copy_of_the_topics_brings_no_deleted_topic_back() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    delete_and_append(&store);
    store.close().unwrap();
    let path = scene.path().join("config/topics.json");
    std::fs::write(&path, "damaged").unwrap();
    std::fs::write(path.with_added_extension("bak"), r#"{"topicConfigTable":{}}"#).unwrap();
    assert_has_only_new(&Store::open_reader(scene.path(), &scene.options).unwrap());
}
