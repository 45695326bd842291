//! Compares all ways to read, in the writer, a client and a reader: what is visible when, and what
//! happens after retention.

use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, eventually, wait_for_queues};
use crate::bindings::{self, ReadInto, Source, Step};
use crate::opening::Environment;
use crate::{
    AppendResult, Filter, FlushMode, Message, PhysicalOffset, QueueOffset, ReadRequest,
    ReadableStore, Status, Store, StoreOptions, StoreReader, TimeBoundary,
};

const START: PhysicalOffset = PhysicalOffset::new(0);
/// The ways that return each message that is in the log. A cursor of Java is a scan or a tail.
const OF_THE_LOG: [&str; 4] = ["scan", "read_log", "read_at", "message id"];
/// The ways that return only durable messages if the writer has synchronous flush.
const OF_CONSUMERS: [&str; 3] = ["read", "key", "time"];
/// In a reader, these do the same. Elsewhere they wait for the sync, unless they read uncommitted.
const TAILS: [&str; 2] = ["tail of the topic", "tail of the queue"];

/// A writer, and the other processes that read its store.
struct Processes {
    client: Option<Store>,
    reader: StoreReader,
    writer: Store,
}

impl Processes {
    fn open(scene: &Scene, shared: bool) -> Self {
        let options = scene.options.clone().with(|it| it.shared = shared);
        let open = |options: &StoreOptions| {
            let disk = Arc::new(scene.disk.clone());
            // Only in a manual environment does the leader use this disk.
            let environment =
                Environment { disk, is_manual: shared, ..Environment::of_this_machine() };
            if shared {
                Store::open_shared(scene.path(), options, environment).unwrap()
            } else {
                Store::open_in(scene.path(), options, &environment).unwrap()
            }
        };
        let writer = open(&options);
        // What is visible depends on the options of the writer alone.
        let others = options.with(|it| it.flush_mode = FlushMode::Async);
        let client = shared.then(|| open(&others));
        Self { client, reader: Store::open_reader(scene.path(), &others).unwrap(), writer }
    }

    fn all(&self) -> Vec<(&'static str, &ReadableStore)> {
        let client = self.client.as_ref().map(|client| ("client", &**client));
        [("writer", &*self.writer), ("reader", &*self.reader)].into_iter().chain(client).collect()
    }
}

/// The ways that find the first message of the topic "t", which has the key "k".
fn ways_that_find(
    store: &ReadableStore,
    placed: &AppendResult,
    with_tails: bool,
) -> Vec<&'static str> {
    let is_it = |found: Option<crate::MessageView>| {
        found.is_some_and(|found| found.physical_offset() == placed.physical_offset)
    };
    let first = |messages: Vec<_>| is_it(messages.into_iter().next());
    let from = placed.physical_offset;
    let index = QueueOffset::new(0);
    let at_time = store.offset_at_time("t", 0, 0, TimeBoundary::Lower).unwrap();
    let found = [
        store.scan(from).is_ok_and(|mut scan| is_it(scan.next().and_then(Result::ok))),
        store.read_log(from, 1, 1).is_ok_and(|batch| first(batch.into_messages())),
        is_it(store.read_at(from).ok()),
        is_it(store.find_by_message_id("t", &placed.offset_message_id()).unwrap()),
        first(store.read(&ReadRequest::new("t", 0, 0)).unwrap().into_messages()),
        first(store.query_key("t", "k", 0, i64::MAX, 1).unwrap()),
        at_time == Some(index),
        with_tails
            && is_it(store.follow("t", START, Filter::all()).unwrap().next().transpose().unwrap()),
        with_tails
            && is_it(store.tail("t", 0, index, Filter::all()).unwrap().next().transpose().unwrap()),
    ];
    let ways = OF_THE_LOG.into_iter().chain(OF_CONSUMERS).chain(TAILS).zip(found);
    ways.filter_map(|(way, found)| found.then_some(way)).collect()
}

#[test]
fn all_ways_agree_before_the_sync_after_it_and_after_retention() {
    let every_way = [&OF_THE_LOG[..], &OF_CONSUMERS, &TAILS].concat();
    let modes = [(FlushMode::Sync, false), (FlushMode::Sync, true), (FlushMode::Async, false)];
    for ((mode, read_uncommitted), shared) in
        modes.into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        let case = format!("{mode:?}, read_uncommitted {read_uncommitted}, shared {shared}");
        let mut scene = Scene::new(mode);
        scene.options.read_uncommitted = read_uncommitted;
        let processes = Processes::open(&scene, shared);
        let writer = &processes.writer;
        writer.append(&Message::new("other", b"first")).unwrap();
        writer.flush().unwrap();
        for (_, store) in processes.all() {
            eventually("the first log file is found", || store.max_offset() > START);
        }

        let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
        let message = Message::new("t", b"x").keys(&["k"]).wait_store_ok(false);
        let placed = writer.append(&message).unwrap();
        if mode == FlushMode::Sync {
            gate.wait_for_call();
        }
        let waits_for_sync = mode == FlushMode::Sync && !read_uncommitted;
        if !waits_for_sync {
            wait_for_queues(writer);
        }
        for (process, store) in processes.all() {
            let with_tails = read_uncommitted;
            let mut expected = if waits_for_sync { OF_THE_LOG.to_vec() } else { every_way.clone() };
            expected.retain(|way| with_tails || !TAILS.contains(way));
            assert_eq!(ways_that_find(store, &placed, with_tails), expected, "{case}: {process}");
        }
        gate.open();
        writer.flush().unwrap();
        wait_for_queues(writer);
        for (process, store) in processes.all() {
            assert_eq!(ways_that_find(store, &placed, true), every_way, "{case}: {process}");
        }

        let iterators = processes.all().into_iter().map(|(process, store)| {
            let of_topic = store.follow("t", START, Filter::all()).unwrap();
            let of_queue = store.tail("t", 0, QueueOffset::new(0), Filter::all()).unwrap();
            (process, store, store.scan(START).unwrap(), of_topic, of_queue)
        });
        let iterators: Vec<_> = iterators.collect();
        let large = [b'x'; SEGMENT as usize * 2 / 3];
        let missed = writer.append(&Message::new("other", &large)).unwrap().physical_offset;
        let kept = writer.append(&Message::new("t", &large)).unwrap().physical_offset;
        writer.flush().unwrap();
        wait_for_queues(writer);
        assert_eq!(writer.remove_before(kept).unwrap().files, 1);
        for (process, store, mut scan, mut of_topic, mut of_queue) in iterators {
            eventually("the file is seen to be gone", || store.min_offset() == kept);
            assert_eq!(ways_that_find(store, &placed, true), [""; 0], "{case}: {process}");
            for overtaken in [scan.next(), of_topic.next(), of_queue.next()] {
                assert_eq!(overtaken.unwrap().unwrap_err().status(), Status::OffsetOutOfRange);
            }
            let error = store.follow("other", missed, Filter::all()).unwrap_err();
            assert_eq!(error.status(), Status::OffsetOutOfRange, "{case}: {process}");
            let mut resumed = store.follow("t", placed.end_offset(), Filter::all()).unwrap();
            assert_eq!(resumed.next().unwrap().unwrap().physical_offset(), kept, "{case}");
        }
    }
}

#[test]
fn the_tail_of_a_topic_waits_for_the_sync_also_without_queues() {
    let mut scene = Scene::new(FlushMode::Sync);
    scene.options.consume_queue_enable = false;
    let processes = Processes::open(&scene, false);
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    processes.writer.append(&Message::new("t", b"x").wait_store_ok(false)).unwrap();
    std::thread::scope(|scope| {
        let Processes { reader, writer, .. } = &processes;
        let mut tail = reader.follow("t", START, Filter::all()).unwrap();
        assert!(tail.next_timeout(Duration::from_millis(5)).unwrap().is_none());
        let sink = ReadInto::Views { views: &mut Vec::new(), max: 1 };
        let step = tail.step(&mut bindings::Call::new(PATIENCE), 1, sink).unwrap();
        let Step::Wait(wait) = step else { panic!("{step:?}") };
        let mut wait = Box::pin(wait);
        let mut is_over =
            move || wait.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        assert!(!is_over());
        scope.spawn(move || {
            assert_eq!(tail.next_timeout(PATIENCE).unwrap().unwrap().body(), b"x");
            eventually("the task is woken", &mut is_over);
        });
        scope.spawn(move || {
            let mut tail = writer.follow("t", START, Filter::all()).unwrap();
            let message = tail.next_timeout(Duration::ZERO).unwrap().unwrap();
            assert_eq!(writer.durable_offset(), message.end_offset());
        });
        gate.open();
    });
    let mut tail = processes.writer.follow("absent", START, Filter::all()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| processes.writer.close().unwrap());
        assert!(tail.next_timeout(Duration::MAX).unwrap().is_none());
    });
}

/// The file `metrics` is never synced, so after a power failure it can be older than the log.
#[test]
fn a_limit_from_before_a_reboot_does_not_stop_a_tail() {
    let scene = Scene::new(FlushMode::Sync);
    assert_ne!(crate::sys::boot_id(), Some(scene.boot_id));
    let store = scene.open().unwrap();
    let metrics = scene.path().join("metrics");
    let old = std::fs::read(&metrics).unwrap();
    store.append(&Message::new("t", b"x")).unwrap();
    store.close().unwrap();
    std::fs::write(&metrics, old).unwrap();
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    assert_eq!(reader.follow("t", START, Filter::all()).unwrap().count(), 1);
}

#[test]
fn a_damaged_limit_holds_back_no_message_that_the_checkpoint_calls_durable() {
    let scene = Scene::new(FlushMode::Sync);
    let metrics = scene.path().join("metrics");
    let first = Processes::open(&scene, false).writer;
    let old = std::fs::read(&metrics).unwrap();
    first.append(&Message::new("t", b"durable")).unwrap();
    first.close().unwrap();
    let Processes { reader, writer, .. } = Processes::open(&scene, false);
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::First);
    writer.append(&Message::new("t", b"waits").wait_store_ok(false)).unwrap();
    // The writer has the file mapped, so it must keep its length.
    File::options().write(true).open(&metrics).unwrap().write_all(&old).unwrap();
    let mut tail = reader.follow("t", START, Filter::all()).unwrap();
    assert_eq!(tail.next().unwrap().unwrap().body(), b"durable");
    assert!(tail.next_timeout(Duration::from_millis(5)).unwrap().is_none());
    gate.open();
    assert_eq!(tail.next_timeout(PATIENCE).unwrap().unwrap().body(), b"waits");
}

#[test]
fn a_tail_can_begin_at_an_end_that_is_still_in_a_buffer() {
    let scene = Scene::with_pool(FlushMode::Async, 2);
    let store = scene.open().unwrap();
    let end = store.append(&Message::new("t", b"old")).unwrap().end_offset();
    let mut tail = store.follow("t", end, Filter::all()).unwrap();
    store.append(&Message::new("t", b"new")).unwrap();
    assert_eq!(tail.next().unwrap().unwrap().body(), b"new");
}

#[test]
fn a_tail_continues_after_the_file_with_its_limit_was_deleted() {
    let scene = Scene::new(FlushMode::Sync);
    let Processes { reader, writer, .. } = Processes::open(&scene, false);
    let mut tail = reader.follow("t", START, Filter::all()).unwrap();
    writer.append(&Message::new("t", b"first")).unwrap();
    assert!(tail.next_timeout(PATIENCE).unwrap().is_some());
    writer.close().unwrap();
    std::fs::remove_file(scene.path().join("metrics")).unwrap();
    let next = Processes::open(&scene, false);
    next.writer.append(&Message::new("t", b"second")).unwrap();
    assert_eq!(tail.next_timeout(PATIENCE).unwrap().unwrap().body(), b"second");
}
