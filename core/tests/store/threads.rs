//! Stores have only the threads that have work. All end with the last store, even if closing it has
//! failed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog::{
    ConsumeStatus, ConsumerOptions, Delivery, FlushMode, Message, PushOptions, QueueOffset, Store,
};

use crate::alone::ran_in_own_process;
use crate::common::{LONG, patient_options, wait_until};

/// Returns the names of cairnlog's threads in this process.
fn threads() -> Vec<String> {
    let tasks = std::fs::read_dir("/proc/self/task").unwrap();
    let names =
        tasks.filter_map(|task| std::fs::read_to_string(task.unwrap().path().join("comm")).ok());
    names.map(|name| name.trim().to_owned()).filter(|name| name.starts_with("cairn-")).collect()
}

/// Returns these names as soon as their number is right, or after [`LONG`]. A thread gets its
/// name only when it first runs. The system still lists a thread for a moment after it was joined.
fn threads_when(right: impl Fn(usize) -> bool) -> Vec<String> {
    let deadline = Instant::now() + LONG;
    loop {
        let names = threads();
        if right(names.len()) || Instant::now() > deadline {
            return names;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Waits until just so many threads run.
pub(crate) fn wait_for_threads(wanted: usize) {
    let names = threads_when(|count| count == wanted);
    assert_eq!(names.len(), wanted, "{names:?}");
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn idle_stores_share_their_threads_and_still_do_their_work() {
    if ran_in_own_process() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let path = |number: usize| directory.path().join(number.to_string());
    let mut options = patient_options();
    options.segment_size_bytes = 64 * 1024;
    options.retention_enable = true;
    options.flush_thorough_interval_ms = 1000;
    options.flush_consumer_offset_interval_ms = 1000;
    let stores: Vec<_> = (0..12).map(|it| Store::open(path(it), &options).unwrap()).collect();
    let message = Message::new("t", b"x");
    for store in &stores {
        store.append(&message.delay(LONG * 60)).unwrap();
        store.append(&Message::new("soon", b"x").delay(Duration::from_secs(1))).unwrap();
        store.append(&message).unwrap();
        store.commit_offset("saved", "t", 0, QueueOffset::new(1)).unwrap();
    }
    for (number, store) in stores.iter().enumerate() {
        let offsets = path(number).join("config/consumerOffset.json");
        wait_until(|| std::fs::read_to_string(&offsets).is_ok_and(|it| it.contains("t@saved")));
        assert!(store.wait_message("soon", 0, QueueOffset::new(0), LONG).unwrap());
        wait_until(|| store.durable_offset() == store.max_offset());
    }
    let mut stores = stores.into_iter();
    let removed = stores.next().unwrap();
    std::fs::remove_dir_all(path(0).join("commitlog")).unwrap();
    wait_until(|| removed.failure().is_some());
    // The checks of two stores can meet, and then need a third thread.
    assert!(threads_when(|count| count <= 4).len() <= 4, "{:?}", threads());
    let last = stores.next().unwrap();
    drop((removed, stores));
    wait_for_threads(2);
    drop(last.append_async(&message).unwrap());
    wait_until(|| threads().contains(&"cairn-complete".to_owned()));
    last.close().unwrap();
    wait_for_threads(0);
}

/// The tasks of a reader share one thread. It ends after the last wait. A closed reader holds no
/// file.
fn no_tail_poller_is_left_behind() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 64 * 1024;
    Store::open(directory.path(), &options).unwrap().close().unwrap();
    let reader = Store::open_reader(directory.path(), &options).unwrap();
    let pollers = || threads().iter().filter(|name| *name == "cairn-tail-poll").count();
    let wait = |queue_id| reader.wait_message_async("t", queue_id, QueueOffset::new(0)).unwrap();
    let waits: Vec<_> = (0..100).map(wait).collect();
    wait_until(|| pollers() == 1);
    drop(waits);
    wait_until(|| pollers() == 0);
    let waits: Vec<_> = (0..100).map(wait).collect();
    wait_until(|| pollers() == 1);
    reader.close();
    drop((waits, reader));
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    assert!(!maps.contains(directory.path().to_str().unwrap()), "{maps}");
    assert_eq!(threads_when(|count| count == 0), Vec::<String>::new());
}

/// The dispatcher must also end if the store's directory was removed before the close.
#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn no_thread_is_left_behind() {
    if ran_in_own_process() {
        return;
    }
    no_tail_poller_is_left_behind();
    for mode in [FlushMode::Async, FlushMode::Sync] {
        for gone in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("store");
            let mut options = patient_options();
            options.segment_size_bytes = 64 * 1024;
            options.flush_mode = mode;
            options.retention_enable = true;
            let store = Store::open(&path, &options).unwrap();
            let listener = |_: &[Delivery]| ConsumeStatus::Success;
            let topic = ConsumerOptions::of_topic("t");
            let push = PushOptions::default();
            let consumer = store.push_consumer("g", topic, push, Arc::new(listener)).unwrap();
            store.append(&Message::new("t", b"x").keys(&["k"]).delay_level(1)).unwrap();
            store.append(&Message::new("t", b"y").keys(&["k"])).unwrap();
            let running = threads_when(|count| count > 5);
            assert!(running.len() > 5, "{running:?}");
            if gone {
                std::fs::remove_dir_all(path.join("commitlog")).unwrap();
            }
            assert_eq!(store.close().is_err(), gone);
            consumer.close();
            let left = threads_when(|count| count == 0);
            assert_eq!(left, Vec::<String>::new(), "{mode:?}, directory gone: {gone}");
        }
    }
}
