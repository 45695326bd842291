//! Jobs can end on a disk that takes no new ones, and each attempt ends in one step.

use std::thread;
use std::time::Duration;

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, wait_for_queues};
use crate::opening::Environment;
use crate::{
    Backlog, Consumer, ConsumerOptions, Delivery, EncodedBatch, FlushMode, Message,
    PROPERTY_FINISHES, PROPERTY_RESULT, RetentionRule, StartFrom, Status, Store, encode_batch_item,
};

const JOB: Message<'_> = Message::new("t", b"job");
const HOUR: Duration = Duration::from_hours(1);

fn options() -> ConsumerOptions {
    ConsumerOptions { start_from: StartFrom::First, ..ConsumerOptions::of_topic("t") }
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, PATIENCE).unwrap().pop().expect("a job comes")
}

/// Ready, scheduled and dead.
fn counts(store: &Store) -> [u64; 3] {
    let Backlog { ready, scheduled, dead, .. } = store.backlog("g", "t").unwrap();
    [ready, scheduled, dead]
}

/// Fills the present log file, and lets the disk have no room for the next one.
fn use_up(scene: &Scene, store: &Store) {
    for call in [Call::Create, Call::Allocate, Call::WriteZeros] {
        scene.disk.fail(call, "commitlog", Hits::From(1), libc::ENOSPC);
    }
    while store.append(&Message::new("filler", b"x")).is_ok() {}
}

#[test]
fn the_reserve_of_the_disk_takes_what_finishes_a_job() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.retention_enable = true;
    let store = scene.open().unwrap();
    store.every("1d", "daily", &JOB).unwrap();
    scene.disk.fill_to("", 95);
    store.cleaner().measure_now();
    assert!(store.every("1d", "daily", &JOB).unwrap().is_repeated);
    assert_eq!(store.every("2d", "daily", &JOB).unwrap_err().status(), Status::DiskUsageHigh);

    let result = Message::new("results", b"42").properties(&[(PROPERTY_FINISHES, "true")]);
    let placed = store.append(&result).unwrap();
    let stored = store.read_at(placed.physical_offset).unwrap();
    assert_eq!(stored.property(PROPERTY_FINISHES), None, "a copy would inherit it");
    store.append(&result.delay(HOUR)).unwrap();
    let mut results = Vec::new();
    let refused = store.append_many(&[result, result, JOB, result], &mut results).unwrap_err();
    assert_eq!((refused.status(), results.len()), (Status::DiskUsageHigh, 2));
    assert!(store.delete_topic("t").unwrap());
}

#[test]
fn a_job_can_be_retried_on_a_disk_that_has_filled_while_the_store_was_closed() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.retention_enable = true;
    scene.options.retention_rule = RetentionRule::Jobs;
    scene.options.segment_size_bytes = 16 << 20;
    let store = scene.open().unwrap();
    store.append(&JOB).unwrap();
    store.close().unwrap();
    scene.disk.fill_to("", 100);
    let store = scene.open().unwrap();
    let consumer = store.consumer("g", options()).unwrap();
    consumer.retry_all_later(&[next(&consumer)]).unwrap();
    assert_eq!(counts(&store), [0, 1, 0]);
}

#[test]
fn appends_do_not_take_the_ballast_while_it_is_freed() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.retention_enable = true;
    scene.options.retention_rule = RetentionRule::Jobs;
    let environment = Environment { is_manual: true, ..scene.environment() };
    let store = Store::open_in(scene.path(), &scene.options, &environment).unwrap();
    while store.max_offset().get() < 4 * SEGMENT {
        store.append(&Message::new("t", &[0; 10_000])).unwrap();
    }
    store.remove_expired().unwrap();
    let removal = scene.disk.hold(Call::Remove, "ballast", Hits::From(1));
    scene.disk.fill_to("", 100);
    let result = Message::new("results", b"42").properties(&[(PROPERTY_FINISHES, "true")]);
    thread::scope(|scope| {
        scope.spawn(|| store.cleaner().make_room());
        removal.wait_for_call();
        let appending = scope.spawn(|| store.append(&result));
        // An append that does not look at the disk ends in this time.
        thread::sleep(Duration::from_millis(50));
        removal.open();
        assert_eq!(appending.join().unwrap().unwrap_err().status(), Status::DiskFull);
    });
}

#[test]
fn a_job_that_cannot_be_retried_waits_and_blocks_no_other() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let ids = [(); 3].map(|()| store.append(&JOB).unwrap().offset_message_id());
    let options = ConsumerOptions { retry_delays: vec![HOUR], group_max_in_flight: 1, ..options() };
    let consumer = store.consumer("g", options).unwrap();
    use_up(&scene, &store);
    let refused = consumer.retry_all_later(&[next(&consumer)]).unwrap_err();
    assert_eq!(refused.status(), Status::DiskFull);
    for id in &ids[1..] {
        let other = consumer.poll(1, Duration::ZERO).unwrap().pop().expect("the others go on");
        assert!(other.id() == *id && consumer.acknowledge(&other));
    }
    scene.clock.advance_monotonic(3_599_999);
    assert!(consumer.poll(1, Duration::ZERO).unwrap().is_empty());
    assert_eq!(counts(&store), [1, 0, 0]);
    scene.clock.advance_monotonic(1);
    let again = next(&consumer);
    assert_eq!((again.id(), again.reconsume_times()), (ids[0].clone(), 0));
}

#[test]
fn a_poison_message_that_cannot_be_a_dead_letter_blocks_no_other() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let ids = [(); 2].map(|()| store.append(&JOB).unwrap().offset_message_id());
    let options = ConsumerOptions { max_crashes: 2, consume_timeout_ms: 1000, ..options() };
    let consumer = store.consumer("g", options).unwrap();
    for _ in 0..2 {
        assert_eq!(next(&consumer).id(), ids[0]);
        scene.clock.advance_monotonic(1000);
    }
    use_up(&scene, &store);
    let other = consumer.poll(1, Duration::ZERO).unwrap().pop().expect("the other one comes");
    assert!(other.id() == ids[1] && consumer.acknowledge(&other));
    scene.disk.clear_faults();
    scene.clock.advance_monotonic(60_000);
    assert!(consumer.poll(1, Duration::ZERO).unwrap().is_empty());
    assert_eq!(counts(&store), [0, 0, 1]);
}

#[test]
fn a_close_that_only_lacks_space_keeps_the_acknowledgements() {
    for (call, part, is_trusted) in [
        (Call::Create, "json.tmp", true),
        (Call::Create, "consumequeue/other", true),
        (Call::SyncAll, "consumequeue", false),
    ] {
        let mut scene = Scene::new(FlushMode::Async);
        scene.options.flush_consumer_offset_interval_ms = 3_600_000;
        scene.options.flush_consume_queue_interval_ms = 3_600_000;
        let store = scene.open().unwrap();
        let consumer = store.consumer("g", options()).unwrap();
        scene.disk.fail(call, part, Hits::From(1), libc::ENOSPC);
        store.append(&JOB).unwrap();
        assert!(consumer.acknowledge(&next(&consumer)));
        store.append(&Message::new("other", b"late")).unwrap();
        assert!(store.close().is_err());
        scene.disk.clear_faults();
        assert_eq!(counts(&scene.open().unwrap())[0], u64::from(!is_trusted), "{part}");
    }
}

/// Calls `answer`, and returns the store as a kill leaves it during the sync of that call.
fn killed_in_sync(scene: &Scene, answer: impl FnOnce() + Send) -> Scene {
    let gate = scene.disk.hold(Call::SyncData, "commitlog", Hits::From(1));
    thread::scope(|scope| {
        scope.spawn(answer);
        gate.wait_for_call();
        let killed = scene.copy();
        gate.open();
        killed
    })
}

/// A sync store whose threads save nothing.
fn quiet_scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Sync);
    scene.options.flush_consumer_offset_interval_ms = 3_600_000;
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    scene
}

#[test]
fn a_kill_in_the_sync_of_a_retry_or_a_dead_letter_leaves_one_job() {
    let scene = quiet_scene();
    let store = scene.open().unwrap();
    store.append(&JOB).unwrap();
    let consumer = store.consumer("g", options()).unwrap();
    let job = next(&consumer);
    let killed = killed_in_sync(&scene, || assert!(job.give_up().unwrap()));
    assert_eq!(counts(&killed.open().unwrap()), [0, 0, 1]);
    let killed = killed_in_sync(&scene, || assert_eq!(store.retry_dead_letters("g").unwrap(), 1));
    assert_eq!(counts(&killed.open().unwrap()), [1, 0, 0]);
    let job = next(&consumer);
    let killed = killed_in_sync(&scene, || assert!(consumer.retry_later(&job).unwrap()));
    assert_eq!(counts(&killed.open().unwrap()), [0, 1, 0]);
}

#[test]
fn a_kill_between_the_retries_of_an_inner_batch_loses_none() {
    let scene = quiet_scene();
    let store = scene.open().unwrap();
    let mut items = Vec::new();
    (0..2).for_each(|_| encode_batch_item(&mut items, 0, b"item", b"").unwrap());
    store.append_inner_batch(&EncodedBatch { shared: JOB, items: &items }).unwrap();
    let consumer = store.consumer("g", options()).unwrap();
    let batch = next(&consumer);
    let killed = killed_in_sync(&scene, || assert!(consumer.retry_later(&batch).unwrap()));
    assert_eq!(counts(&killed.open().unwrap()), [2, 1, 0]);
}

#[test]
fn a_job_that_was_taken_in_time_does_not_expire() {
    for ending in ["give back", "timeout", "close", "kill", "move"] {
        let mut scene = quiet_scene();
        scene.options.retention_rule = crate::RetentionRule::Jobs;
        let mut store = scene.open().unwrap();
        let ids = [(); 2].map(|()| store.append(&JOB.expires(HOUR)).unwrap().offset_message_id());
        let mut consumer = store.consumer("g", options()).unwrap();
        let taken = next(&consumer);
        match ending {
            "give back" => assert!(taken.give_back()),
            "timeout" => scene.clock.advance_monotonic(3_600_000),
            _ => {
                if ending == "kill" {
                    scene = scene.copy();
                    store = scene.open().unwrap();
                }
                consumer.close();
                consumer = store.consumer("g", options()).unwrap();
            }
        }
        if ending == "move" {
            let filler = vec![0; SEGMENT as usize / 2];
            store.append_many(&[Message::new("filler", &filler); 5], &mut Vec::new()).unwrap();
            store.purge_topic("filler").unwrap();
            assert!(store.remove_expired().unwrap().files > 0);
        }
        wait_for_queues(&store);
        scene.clock.advance_wall_and_steady(3_600_001);
        let found = consumer.poll(2, Duration::ZERO).unwrap();
        assert_eq!(found.iter().map(Delivery::id).collect::<Vec<_>>(), ids[..1], "{ending}");
        assert!(consumer.poll(2, Duration::ZERO).unwrap().is_empty(), "{ending}");
    }
}

#[test]
fn results_are_no_jobs_unless_a_group_consumes_them() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let ready = || {
        wait_for_queues(&store);
        store.backlogs().unwrap().iter().map(|row| row.counts.ready).sum::<u64>()
    };
    store.append(&JOB).unwrap();
    assert_eq!(ready(), 1);
    store.append(&JOB.properties(&[(PROPERTY_RESULT, "true")])).unwrap();
    assert_eq!(ready(), 0);
    let _consumer = store.consumer("g", options()).unwrap();
    assert_eq!(ready(), 2);
}
