//! The job table with damaged files, with the records of brokers and older versions, and with the
//! ids of jobs. The simulation has its mixes with other features.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::fault_disk::{Call, Hits};
use super::scene::{Scene, fill, wait_for_queues};
use crate::files::clock::Clock;
use crate::indexes::sorted_set::{Entry, SortedSet};
use crate::sys::disk::Disk;
use crate::types::names::TIMER_TOPIC;
use crate::{
    ConsumerOptions, DelayQuery, FlushMode, Message, QueueOffset, StartFrom, Status, Store,
    encode_batch,
};

const HOUR: Duration = Duration::from_secs(3600);
const HOUR_MS: i64 = 3_600_000;

fn waiting(store: &Store) -> Vec<String> {
    let found = store.delays(&DelayQuery::default()).unwrap();
    assert_eq!(found.count, found.first.len() as u64);
    let mut texts: Vec<_> =
        found.first.iter().map(|it| it.message.text().unwrap().into()).collect();
    texts.sort_unstable();
    texts
}

/// Appends a record as a broker does, which is due at `out_ms` and has these further properties.
fn as_broker(store: &Store, topic: &str, key: &str, out_ms: i64, more: &[(&str, &str)]) {
    let out = out_ms.to_string();
    let mut properties = [&[("TIMER_OUT_MS", &*out), ("UNIQ_KEY", key)], more].concat();
    if topic == TIMER_TOPIC {
        properties.extend([("REAL_TOPIC", "mails"), ("REAL_QID", "0")]);
    }
    let mut message = Message::new(topic, key.as_bytes()).properties(&properties);
    (message.born_timestamp_ms, message.born_host) = (Some(7), "10.0.0.1:4711".parse().ok());
    store.append(&message).unwrap();
}

/// A set with one run of several blocks, whose sync has failed. Also returns the path of the run.
fn set_after_a_failed_sync(scene: &Scene) -> (SortedSet, PathBuf) {
    let disk: Arc<dyn Disk> = Arc::new(scene.disk.clone());
    let mut set = SortedSet::open(&disk, scene.path().join("jobtable"), &[]).unwrap();
    (0..42).for_each(|number| set.insert(Entry(0, [number; 3])));
    set.flush(&|_| false).unwrap();
    scene.disk.fail(Call::SyncAll, "jobtable", Hits::First, libc::EIO);
    set.sync(&set.content().clone()).unwrap_err();
    let run = scene.disk.calls(Call::SyncAll, "jobtable").remove(0);
    scene.disk.forget_calls();
    (set, run)
}

#[test]
fn a_run_is_written_again_after_a_failed_sync() {
    let scene = Scene::new(FlushMode::Async);
    let (mut set, run) = set_after_a_failed_sync(&scene);
    let before = std::fs::read(&run).unwrap();
    set.sync(&set.content().clone()).unwrap();
    let made = scene.disk.made();
    let before_sync = made.iter().take_while(|made| made.call != Call::SyncAll);
    let writes = before_sync.filter(|made| made.call == Call::WriteAt);
    assert!(writes.flat_map(|made| made.bytes.clone()).eq(0..before.len() as u64));
    assert_eq!(scene.disk.count(Call::SyncAll, "jobtable"), 1);
    assert_eq!(std::fs::read(&run).unwrap(), before);
}

#[test]
fn a_run_whose_pages_were_dropped_after_a_failed_sync_is_damaged() {
    let scene = Scene::new(FlushMode::Async);
    let (mut set, run) = set_after_a_failed_sync(&scene);
    std::fs::write(&run, vec![0; std::fs::read(&run).unwrap().len()]).unwrap();
    let error = set.sync(&set.content().clone()).unwrap_err();
    assert_eq!((error.status(), error.path()), (Status::Corruption, Some(&*run)));
}

#[test]
fn each_damaged_or_missing_file_is_rebuilt() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let mut expected: Vec<String> = (10..70).map(|number| number.to_string()).collect();
    for key in &expected {
        store.append(&Message::new("mails", key.as_bytes()).unique_key(key).delay(HOUR)).unwrap();
    }
    assert_eq!(store.cancel("mails", &expected.remove(0)).unwrap(), 1);
    store.close().unwrap();
    let files: Vec<_> = std::fs::read_dir(scene.path().join("jobtable")).unwrap().collect();
    assert!(files.len() > 1, "a manifest and runs");
    for (file, part) in files.iter().flatten().flat_map(|file| (0..5).map(move |it| (file, it))) {
        let copy = scene.copy();
        let path = copy.path().join("jobtable").join(file.file_name());
        let mut bytes = std::fs::read(&path).unwrap();
        let at = bytes.len() * part / 4;
        match bytes.get_mut(at).map(|byte| *byte ^= 1) {
            Some(()) => std::fs::write(&path, bytes).unwrap(),
            None => std::fs::remove_file(&path).unwrap(),
        }
        for _ in 0..2 {
            let store = copy.open().unwrap();
            assert_eq!(waiting(&store), expected, "{path:?} {part}");
            for key in &expected {
                let again = store.append(&Message::new("mails", b"again").unique_key(key));
                assert!(again.unwrap().is_repeated, "{path:?} {part}");
            }
            store.close().unwrap();
        }
    }
}

#[test]
fn the_table_of_another_log_is_not_used() {
    let [one, other] = [(); 2].map(|()| Scene::new(FlushMode::Async));
    for (scene, body, delay) in [(&one, b"first", HOUR), (&other, b"other", 2 * HOUR)] {
        let store = scene.open().unwrap();
        store.append(&Message::new("mails", body).delay(delay)).unwrap();
        store.close().unwrap();
    }
    std::fs::remove_dir_all(one.path().join("jobtable")).unwrap();
    std::fs::rename(other.path().join("jobtable"), one.path().join("jobtable")).unwrap();
    let listed = one.open().unwrap().delays(&DelayQuery::default()).unwrap();
    assert_eq!(listed.first[0].deliver_at_ms, one.clock.wall_ms() + HOUR_MS);
}

#[test]
fn a_store_with_plain_messages_gets_no_table() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 20, 10_000);
    assert!(store.remove_before(store.max_offset()).unwrap().files > 0);
    assert_eq!((waiting(&store), store.cancel("t", "key").unwrap()), (vec![], 0));
    store.close().unwrap();
    assert!(["jobtable", "timerlog"].iter().all(|name| !scene.path().join(name).exists()));
}

/// A broker names no physical offsets. It also rolls a recalled job, and its marker after it.
#[test]
fn deliveries_copies_and_markers_of_a_broker_count() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let out_ms = scene.clock.wall_ms() + HOUR_MS;
    let rolled = [("TIMER_ROLL_TIMES", "1")];
    let first = store.max_offset();
    for key in ["rolled", "delivered", "recalled", "waits"] {
        as_broker(&store, TIMER_TOPIC, key, out_ms, &[]);
    }
    as_broker(&store, "mails", "delivered", out_ms, &[]);
    as_broker(&store, "mails", "waits", out_ms - 1000, &[]);
    as_broker(&store, TIMER_TOPIC, "marker", out_ms, &[("TIMER_DEL_UNIQKEY", "mails+recalled")]);
    for key in ["rolled", "recalled"] {
        as_broker(&store, TIMER_TOPIC, key, out_ms, &rolled);
    }
    let id = store.read_at(first).unwrap().offset_message_id();
    let killed = scene.copy();
    for store in [store, killed.open().unwrap()] {
        assert_eq!(waiting(&store), ["rolled", "waits"]);
        assert_eq!(store.cancel("mails", &id).unwrap(), 1, "the copy has the id of its job");
        assert_eq!(waiting(&store), ["waits"]);
    }
}

/// The broker has `timerPrecisionMs=200`, and has delivered one job to another broker.
#[test]
fn a_broker_says_what_it_has_delivered_with_any_precision() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    let begin_ms = scene.clock.wall_ms();
    for (key, after_ms) in [("a", 200), ("b", 400), ("c", 600), ("d", 800)] {
        as_broker(&store, TIMER_TOPIC, key, begin_ms + after_ms, &[]);
    }
    scene.clock.advance_wall_and_steady(60_000);
    fill(&store, 1, 1);
    store.close().unwrap();
    std::fs::remove_dir_all(scene.path().join("jobtable")).unwrap();
    let check = [begin_ms + 400, 208, 4, 4].map(i64::to_be_bytes).concat();
    std::fs::write(scene.path().join("config/timercheck"), check).unwrap();
    assert_eq!(waiting(&scene.open().unwrap()), ["b", "c", "d"]);
}

#[test]
fn a_job_has_one_id_in_all_its_copies_and_attempts() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let id = store.append(&Message::new("mails", b"job").delay(HOUR)).unwrap().offset_message_id();
    let mut options = ConsumerOptions::of_topic("mails");
    options.start_from = StartFrom::First;
    options.retry_delays = vec![HOUR];
    let consumer = store.consumer("workers", options).unwrap();
    for attempt in 0..3 {
        store.keep_delayed_before(store.max_offset().get()).unwrap();
        scene.clock.advance_wall_and_steady(HOUR_MS);
        store.deliver_due();
        let delivery = consumer.poll(1, super::PATIENCE).unwrap().remove(0);
        assert_eq!((delivery.id(), delivery.reconsume_times()), (id.clone(), attempt));
        assert_eq!(store.cancel("mails", &id).unwrap(), 0);
        assert!(consumer.retry_later(&delivery).unwrap());
    }
    assert_eq!(store.cancel("%RETRY%workers", &id).unwrap(), 1);
}

/// Version 0.0.3 and brokers write such retries.
#[test]
fn a_retry_that_has_only_its_origin_keeps_the_id_of_its_job() {
    for is_copied in [false, true] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        let id = store.append(&Message::new("mails", b"job")).unwrap().offset_message_id();
        store.commit_offset("workers", "mails", 0, QueueOffset::new(1)).unwrap();
        let properties = [("RETRY_TOPIC", "mails"), ("ORIGIN_MESSAGE_ID", &*id)];
        let retry = Message::new("%RETRY%workers", b"job").properties(&properties).delay(HOUR);
        store.append(&Message { reconsume_times: 1, ..retry }).unwrap();
        let other = Message::new("mails", b"no retry").properties(&properties).delay(HOUR);
        let other = store.append(&other).unwrap().offset_message_id();
        if is_copied {
            store.keep_delayed_before(store.max_offset().get()).unwrap();
        }
        scene.clock.advance_wall_and_steady(HOUR_MS);
        store.deliver_due();
        let consumer = store.consumer("workers", ConsumerOptions::of_topic("mails")).unwrap();
        let mut ids = [(); 2].map(|()| consumer.poll(1, super::PATIENCE).unwrap()[0].id());
        ids.sort();
        assert_eq!(ids, [id, other]);
    }
}

#[test]
fn batches_and_transactions_inherit_neither_identity_nor_expiry() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let job = Message::new("mails", b"job").properties(&[("trace", "7")]).unique_key("42");
    let job = store.read_at(store.append(&job.expires(HOUR)).unwrap().physical_offset).unwrap();
    let text = |bytes| str::from_utf8(bytes).unwrap();
    let properties: Vec<_> =
        job.properties().map(|(name, value)| (text(name), text(value))).collect();
    let next = Message::new("next", b"next").properties(&properties);
    store.begin_transaction(&next).unwrap().commit().unwrap();
    let items = encode_batch(&[next]).unwrap();
    store.append_batch(&crate::EncodedBatch { shared: next, items: &items }).unwrap();
    wait_for_queues(&store);
    let read = store.read(&crate::ReadRequest::new("next", 0, 0)).unwrap();
    assert_eq!(read.messages().len(), 2);
    for message in read.messages() {
        let found = ["trace", "UNIQ_KEY", "CAIRN_EXPIRES_MS"].map(|name| message.property(name));
        assert_eq!(found, [Some("7".into()), None, None]);
    }
}

/// The id does not fit beside such properties.
#[test]
fn a_job_with_full_properties_is_copied_and_delivered() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let appended = (0..32_767).rev().map(|length| "x".repeat(length)).find_map(|value| {
        store.append(&Message::new("mails", b"job").properties(&[("a", &value)]).delay(HOUR)).ok()
    });
    assert!(appended.is_some());
    store.keep_delayed_before(store.max_offset().get()).unwrap();
    scene.clock.advance_wall_and_steady(HOUR_MS);
    store.deliver_due();
    assert_eq!((store.next_queue_offset("mails", 0).get(), waiting(&store)), (1, vec![]));
}
