//! Costs that must not grow faster than the number of topics and queues. A store can have 100,000.

use std::fs;

use super::fault_disk::{Call, Hits};
use super::impossible::log_of;
use super::scene::{Scene, snapshot, wait_for_queues};
use super::warnings::warnings_of;
use crate::opening::Environment;
use crate::{ConsumerOptions, Filter, FlushMode, Message, StartFrom, Store, Topics};

/// Appends one message to each of these queues.
fn fill(store: &Store, queues: i32) {
    for queue_id in 0..queues {
        store.append(&Message { queue_id, ..Message::new("t", b"x") }).unwrap();
    }
    wait_for_queues(store);
}

/// Returns the number of warnings that this thread logs meanwhile.
fn warnings(run: impl FnOnce()) -> usize {
    warnings_of(run).1.len()
}

/// A scene with more queues than open files, in which only the test syncs queues.
fn scene_with_few_open_files() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 8 << 20;
    scene.options.max_open_queue_files = 4;
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    scene
}

fn open_without_dispatcher(scene: &Scene) -> Store {
    let environment = Environment { is_manual: true, ..scene.environment() };
    Store::open_in(scene.path(), &scene.options, &environment).unwrap()
}

/// Appends so many messages to each of these queues, in turns.
fn append_in_turns(store: &Store, queues: i32, each: i32) {
    for number in 0..queues * each {
        store.append(&Message { queue_id: number % queues, ..Message::new("t", b"x") }).unwrap();
    }
}

#[test]
fn a_dispatcher_that_is_behind_writes_many_units_at_once() {
    let scene = scene_with_few_open_files();
    let store = open_without_dispatcher(&scene);
    fill(&store, 64);
    // A round takes 256 units for each queue, and no more.
    for (each, rounds) in [(256, 1), (257, 2)] {
        append_in_turns(&store, 64, each);
        scene.disk.forget_calls();
        store.dispatch_all().unwrap();
        assert_eq!(scene.disk.count(Call::WriteAt, "consumequeue"), 64 * rounds);
        assert!(scene.disk.count(Call::Open, "consumequeue") < 64 * rounds);
    }
}

#[test]
fn a_round_continues_after_a_failed_write_and_equals_a_rebuild() {
    let scene = scene_with_few_open_files();
    let store = open_without_dispatcher(&scene);
    append_in_turns(&store, 64, 200);
    scene.disk.fail(Call::WriteAt, "consumequeue", Hits::Own(30), libc::ENOSPC);
    store.dispatch_all().unwrap_err();
    assert_eq!(store.dispatched_offset().get(), 0);
    store.close().unwrap();

    let queues = scene.path().join("consumequeue");
    let written = snapshot(&queues);
    fs::remove_dir_all(&queues).unwrap();
    scene.disk.forget_calls();
    scene.open().unwrap().close().unwrap();
    assert_eq!(scene.disk.count(Call::WriteAt, "consumequeue"), 64);
    assert!(snapshot(&queues) == written);
}

#[test]
fn new_directories_count_towards_a_sync_of_the_file_system() {
    let scene = scene_with_few_open_files();
    scene.disk.sync_file_systems();
    let store = open_without_dispatcher(&scene);
    fill(&store, 300);
    store.flush_queues().unwrap();
    assert_eq!(scene.disk.count(Call::SyncFileSystem, ""), 1);
    assert_eq!(scene.disk.count(Call::SyncAll, "consumequeue"), 0);
}

#[test]
fn opening_opens_each_queue_file_twice() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 100);
    store.close().unwrap();
    scene.disk.forget_calls();
    scene.open().unwrap().close().unwrap();
    // Once to find the range of the queue, and once to clear the file after its end.
    assert_eq!(scene.disk.count(Call::Open, "consumequeue"), 200);
}

#[test]
fn creating_a_topic_does_not_write_all_others() {
    let names: Vec<_> = (0..300).map(|number| format!("t{number:03}")).collect();
    let create = |store: &Store| {
        names.iter().for_each(|name| store.create_topic(name, 3).unwrap());
    };
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.flush_consumer_offset_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    create(&store);
    assert!(scene.disk.count(Call::Create, "topics.json.tmp") <= 200);
    store.close().unwrap();
    // Programs create their topics at each start.
    let store = scene.open().unwrap();
    scene.disk.forget_calls();
    create(&store);
    assert_eq!(scene.disk.count(Call::WriteAt, "topics.json"), 0);
    store.close().unwrap();

    let options = scene.options;
    let scene = Scene::new(FlushMode::Async);
    let store = Store::open(scene.path(), &options).unwrap();
    create(&store);
    store.create_topic("t299", 12).unwrap();
    let killed = Topics::read(scene.copy().path()).unwrap();
    assert!(killed.names() == names);
    assert_eq!(killed.get("t299").unwrap().write_queue_nums, 12);
    assert_eq!(killed.fixed_queue_counts().len(), 300);
    store.close().unwrap();
    assert!(!scene.path().join("config/topics.json.new").exists());
    let text = fs::read_to_string(scene.path().join("config/topics.json")).unwrap();
    assert!(names.iter().all(|name| text.contains(name)));
}

#[test]
fn one_warning_is_enough_for_many_queues() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 5);
    store.close().unwrap();
    for queue in 0..5 {
        let file = scene.path().join(format!("consumequeue/t/{queue}/{:020}", 0));
        fs::write(file, b"damaged").unwrap();
    }
    assert_eq!(warnings(|| drop(scene.open().unwrap())), 1, "damaged queues");

    let gaps = [("a", 0), ("a", 2), ("b", 0), ("b", 2), ("b", 5), ("c", 0), ("c", 7)];
    let scene = log_of(&gaps);
    assert_eq!(warnings(|| drop(scene.open().unwrap())), 1, "skipped queue offsets");

    let store = scene.open().unwrap();
    let mut options = ["a", "b", "c"]
        .iter()
        .fold(ConsumerOptions::default(), |options, topic| options.subscribe(topic, Filter::all()));
    options.start_from = StartFrom::Last;
    let mut members = Vec::new();
    let mut join = || members.push(store.consumer("g", options.clone()).unwrap());
    assert_eq!(warnings(&mut join), 1, "skipped messages");
    assert_eq!(warnings(&mut join), 1, "no queue is left");
}
