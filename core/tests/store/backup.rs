//! Backups of a store in use: repeated, interrupted and opened.

use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairnlog::{
    BackupReport, ConsumerOffsets, ConsumerOptions, DelayQuery, Filter, Message, PhysicalOffset,
    QueueOffset, ReadRequest, Status, Store, StoreOptions, backup,
};

use crate::common::{LONG, files, patient_options};
use crate::roles::TestStore;

in_each_role!(
    a_copy_of_a_store_in_use_is_a_closed_store_with_everything,
    a_second_backup_copies_only_what_is_new,
    a_copy_that_retention_overtook_is_replaced,
    what_is_no_copy_of_the_store_is_refused_and_left_alone,
    a_copy_in_use_is_refused,
    backups_under_load_open_with_everything,
    a_copy_delivers_delayed_messages_once,
    a_copy_has_the_attempts_that_have_just_ended,
    a_damaged_record_is_copied_as_it_is,
    a_backup_has_the_damage_of_its_store_and_loses_it_with_a_repair,
    a_backup_that_was_never_completed_is_no_empty_store,
    a_backup_succeeds_whatever_a_kill_has_left,
    a_store_without_queues_is_copied_without,
    a_copy_has_the_modes_of_its_store_except_for_others,
    a_copy_uses_the_same_file_with_group_offsets,
    messages_that_wait_for_their_time_wait_in_the_copy,
);

/// A directory with room for a store and its copy.
struct Scene {
    directory: tempfile::TempDir,
    options: StoreOptions,
}

impl Scene {
    fn new() -> Self {
        let mut options = patient_options();
        options.segment_size_bytes = 64 * 1024;
        options.consume_queue_file_size_bytes = 20_000;
        options.max_hash_slot_num = 100;
        options.max_index_num = 1000;
        Self { directory: tempfile::tempdir().unwrap(), options }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn open(&self, name: &str) -> TestStore {
        TestStore::open(self.path(name), &self.options).unwrap()
    }

    fn back_up(&self) -> BackupReport {
        backup(self.path("store"), self.path("copy"), &self.options).unwrap()
    }

    fn refusal(&self, store: &str, copy: &str) -> String {
        let error = backup(self.path(store), self.path(copy), &self.options).unwrap_err();
        assert_eq!(error.status(), Status::InvalidArgument, "{error}");
        error.to_string()
    }
}

fn append(store: &Store, numbers: std::ops::Range<u32>) {
    for number in numbers {
        let body = format!("{number:0500}");
        let key = format!("k{number}");
        let message = Message { keys: &[&key], ..Message::new("t", body.as_bytes()) };
        store.append(&message).unwrap();
    }
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
}

/// Returns the numbers in the bodies of all messages.
fn numbers(store: &Store) -> Vec<u32> {
    let messages = store.scan_records(store.min_offset()).unwrap();
    let body =
        |message: &cairnlog::MessageView| String::from_utf8_lossy(message.body()).into_owned();
    messages.map(|message| body(&message.unwrap()).parse().unwrap()).collect()
}

fn a_copy_of_a_store_in_use_is_a_closed_store_with_everything() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..300);
    store.commit_offset("g", "t", 0, QueueOffset::new(250)).unwrap();
    store.persist_offsets().unwrap();
    let report = scene.back_up();
    assert_eq!(report.end_offset, store.max_offset());
    assert!(report.bytes_copied > 300 * 500, "{report:?}");
    append(&store, 300..310);

    let copy = scene.open("copy");
    assert!(copy.recovery_report().clean_stop);
    assert_eq!(numbers(&copy), (0..300).collect::<Vec<_>>());
    assert_eq!(copy.queue_range("t", 0).unwrap().unwrap().end.get(), 300);
    assert_eq!(copy.query_key("t", "k299", 0, i64::MAX, 9).unwrap().len(), 1);
    assert_eq!(copy.consumer_offset("g", "t", 0).unwrap(), Some(QueueOffset::new(250)));
}

fn a_second_backup_copies_only_what_is_new() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..500);
    let first = scene.back_up();
    let none = scene.back_up();
    assert_eq!((none.bytes_copied, none.end_offset), (0, first.end_offset));
    append(&store, 500..510);
    store.commit_offset("g", "t", 0, QueueOffset::new(505)).unwrap();
    store.close().unwrap();
    let second = scene.back_up();
    assert_eq!(second.bytes_copied, second.end_offset.get() - first.end_offset.get());

    let store = scene.open("store");
    append(&store, 510..1500);
    let removed = store.remove_before(PhysicalOffset::new(3 * 64 * 1024)).unwrap();
    assert_eq!(removed.files, 3);
    let third = scene.back_up();
    assert_eq!((third.files_removed, third.min_offset), (3, store.min_offset()));
    let copy = scene.open("copy");
    assert!(copy.recovery_report().clean_stop);
    assert_eq!(numbers(&copy), numbers(&store));
    assert_eq!(copy.queue_range("t", 0).unwrap(), store.queue_range("t", 0).unwrap());
    assert_eq!(copy.query_key("t", "k1400", 0, i64::MAX, 9).unwrap().len(), 1);
    assert_eq!(copy.consumer_offset("g", "t", 0).unwrap(), Some(QueueOffset::new(505)));
}

/// Retention may remove every message that the older copy has.
fn a_copy_that_retention_overtook_is_replaced() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..200);
    scene.back_up();
    append(&store, 200..1500);
    store.remove_before(store.max_offset()).unwrap();
    let report = scene.back_up();
    assert_eq!(report.min_offset, store.min_offset());
    let copy = scene.open("copy");
    assert!(copy.recovery_report().clean_stop);
    assert_eq!(numbers(&copy), numbers(&store));
    assert_eq!(copy.queue_range("t", 0).unwrap(), store.queue_range("t", 0).unwrap());
    copy.close().unwrap();
    assert!(!scene.path("copy/backup-unfinished").exists());
    // The next backup continues with this copy.
    assert_eq!(scene.back_up().bytes_copied, 0);
}

fn what_is_no_copy_of_the_store_is_refused_and_left_alone() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..10);
    store.close().unwrap();
    for (name, directory) in [("store/copy", "inside"), (".", "around")] {
        let text = scene.refusal("store", name);
        assert!(text.contains("in the directory of its store"), "{directory}: {text}");
    }
    fs::create_dir(scene.path("photos")).unwrap();
    fs::write(scene.path("photos/cat.jpeg"), "").unwrap();
    assert!(scene.refusal("store", "photos").contains("cat.jpeg"));

    let other = scene.open("other");
    append(&other, 0..10);
    other.close().unwrap();
    let before = files(&scene.path("other"));
    assert!(scene.refusal("store", "other").contains("messages that the store does not have"));
    assert_eq!(files(&scene.path("other")), before);

    // The arguments are in the wrong order, and the store has more messages than the copy.
    scene.back_up();
    let store = scene.open("store");
    append(&store, 10..20);
    store.close().unwrap();
    let before = files(&scene.path("store"));
    assert!(scene.refusal("copy", "store").contains("messages that the store does not have"));
    assert_eq!(files(&scene.path("store")), before);

    let missing = backup(scene.path("none"), scene.path("new"), &scene.options).unwrap_err();
    assert_eq!(missing.status(), Status::StoreNotFound);
    assert!(!scene.path("new").exists() && !scene.path("none").exists());
}

fn a_copy_in_use_is_refused() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..10);
    scene.back_up();
    let _copy = scene.open("copy");
    let refused = backup(scene.path("store"), scene.path("copy"), &scene.options).unwrap_err();
    assert_eq!(refused.status(), Status::StoreLocked);
}

/// Each copy has all messages that were appended before its backup began. Its state files are not
/// ahead of its log.
fn backups_under_load_open_with_everything() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..1);
    let end = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut number = 1;
            while !end.load(Ordering::Relaxed) {
                append(&store, number..number + 1);
                number += 1;
                store.commit_offset("g", "t", 0, QueueOffset::new((number - 1).into())).unwrap();
                if number.is_multiple_of(64) {
                    store.persist_offsets().unwrap();
                }
                if number.is_multiple_of(1024) {
                    let before = store.max_offset().get().saturating_sub(5 * 64 * 1024);
                    store.remove_before(PhysicalOffset::new(before)).unwrap();
                }
            }
        });
        for round in 0..12 {
            let before = store.max_offset();
            let report = scene.back_up();
            assert!(report.end_offset >= before);
            let offsets = ConsumerOffsets::read(scene.path("copy")).unwrap();
            let copy = scene.open("copy");
            assert!(copy.recovery_report().clean_stop);
            let found = numbers(&copy);
            let first = found[0];
            assert!(found.iter().copied().eq(first..first + found.len() as u32), "{round}");
            let range = copy.queue_range("t", 0).unwrap().unwrap();
            assert_eq!(range.end.get(), u64::from(first) + found.len() as u64);
            assert!(offsets.get("g", "t", 0).is_none_or(|offset| offset <= range.end));
            let last = ReadRequest::new("t", 0, range.end.get() as i64 - 1);
            assert_eq!(copy.read(&last).unwrap().messages().len(), 1);
            copy.close().unwrap();
            if round % 4 == 3 {
                fs::remove_dir_all(scene.path("copy")).unwrap();
            }
        }
        end.store(true, Ordering::Relaxed);
    });
}

/// In a store in use, the state file of delayed messages is older than the log.
fn a_copy_delivers_delayed_messages_once() {
    let mut scene = Scene::new();
    scene.options.message_delay_level = "0s 1s".to_owned();
    let store = scene.open("store");
    let delayed = |body: &'static [u8], level| Message::new("t", body).delay_level(level);
    store.append(&delayed(b"1", 1)).unwrap();
    assert!(store.wait_message("t", 0, QueueOffset::new(0), LONG).unwrap());
    store.append(&delayed(b"2", 2)).unwrap();
    scene.back_up();
    let copy = scene.open("copy");
    assert!(copy.wait_message("t", 0, QueueOffset::new(1), LONG).unwrap());
    assert!(!copy.wait_message("t", 0, QueueOffset::new(2), Duration::from_secs(1)).unwrap());
    let batch = copy.read(&ReadRequest::new("t", 0, 0)).unwrap();
    let bodies: Vec<_> = batch.messages().iter().map(|message| message.body().to_vec()).collect();
    assert_eq!(bodies, [b"1", b"2"]);
}

/// A store with an old damaged record can be opened, so its copy must open, too.
fn a_damaged_record_is_copied_as_it_is() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..380);
    store.close().unwrap();
    let file = scene.path("store/commitlog/00000000000000000000");
    let mut bytes = fs::read(&file).unwrap();
    bytes[1000] ^= 1;
    fs::write(&file, bytes).unwrap();
    let report = scene.back_up();
    let store = scene.open("store");
    let copy = scene.open("copy");
    assert_eq!((copy.max_offset(), store.max_offset()), (report.end_offset, report.end_offset));
    assert_eq!(copy.queue_range("t", 0).unwrap(), store.queue_range("t", 0).unwrap());
    copy.close().unwrap();

    // The older copy gets a new damaged record, too.
    append(&store, 380..400);
    let damaged = store.max_offset();
    append(&store, 400..410);
    store.close().unwrap();
    let within = damaged.get() % (64 * 1024) + 300;
    let file = scene.path(&format!("store/commitlog/{:020}", damaged.get() / 65536 * 65536));
    let mut bytes = fs::read(&file).unwrap();
    bytes[within as usize] ^= 1;
    fs::write(&file, bytes).unwrap();
    let end = scene.back_up().end_offset;
    assert!(end > damaged && scene.open("copy").max_offset() == end);
    let anew = backup(scene.path("store"), scene.path("anew"), &scene.options).unwrap();
    assert_eq!(scene.open("anew").max_offset(), anew.end_offset);

    // Without its checkpoint the store itself cannot be opened, so the backup refuses to copy it.
    fs::remove_file(scene.path("store/checkpoint")).unwrap();
    fs::write(scene.path("store/abort"), "").unwrap();
    let error = backup(scene.path("store"), scene.path("other"), &scene.options).unwrap_err();
    assert_eq!(error.status(), Status::Corruption);
    let first = scene.path("store/commitlog/00000000000000000000").canonicalize().unwrap();
    assert_eq!(error.path(), Some(&*first), "{error}");
}

fn a_store_without_queues_is_copied_without() {
    let mut scene = Scene::new();
    scene.options.consume_queue_enable = false;
    let store = scene.open("store");
    for _ in 0..2 {
        store.append(&Message::new("t", b"7")).unwrap();
        scene.back_up();
    }
    assert!(!scene.path("copy/consumequeue").exists());
    let copy = scene.open("copy");
    assert!(copy.recovery_report().clean_stop);
    assert_eq!(numbers(&copy), [7, 7]);
    assert_eq!(copy.next_queue_offset("t", 0).get(), 2);
}

fn a_copy_has_the_modes_of_its_store_except_for_others() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..1);
    store.close().unwrap();
    for (name, mode) in [("store", 0o755), ("store/checkpoint", 0o644)] {
        fs::set_permissions(scene.path(name), fs::Permissions::from_mode(mode)).unwrap();
    }
    scene.back_up();
    for (name, mode) in [("copy", 0o755), ("copy/commitlog", 0o750), ("copy/checkpoint", 0o640)] {
        let found = fs::metadata(scene.path(name)).unwrap().permissions().mode();
        assert_eq!(found & 0o777, mode, "{name}: {found:o}");
    }
}

fn a_copy_has_the_attempts_that_have_just_ended() {
    let mut scene = Scene::new();
    scene.options.flush_consumer_offset_interval_ms = 3_600_000;
    let store = scene.open("store");
    let options = ConsumerOptions::default().subscribe("jobs", Filter::all());
    let consumer = store.consumer("g", options).unwrap();
    for _ in 0..4 {
        store.append(&Message::new("jobs", b"job")).unwrap();
    }
    let [_running, finished, failed, dead] =
        [(); 4].map(|()| consumer.poll(1, LONG).unwrap().remove(0));
    assert!(consumer.acknowledge(&finished));
    assert!(failed.retry_after(Duration::from_secs(3600)).unwrap());
    assert!(dead.give_up().unwrap());
    // A client does not wait for its acknowledgement. This call does, and saves no offsets.
    assert_eq!(store.backlog("g", "jobs").unwrap().running, 1);
    scene.back_up();
    let backlog = scene.open("copy").backlog("g", "jobs").unwrap();
    assert_eq!([backlog.ready, backlog.running, backlog.scheduled, backlog.dead], [1, 0, 1, 1]);
}

/// A broker with `enableLmq` writes its own file of group offsets. A broker without it leaves that
/// file behind. The newer file counts.
fn a_copy_uses_the_same_file_with_group_offsets() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..3);
    store.close().unwrap();
    let files = ["consumerOffset.json", "lmqConsumerOffset.json"];
    for (former, newer) in [(files[0], files[1]), (files[1], files[0])] {
        let path = |name| scene.path("store/config").join(name);
        fs::write(path(former), r#"{"offsetTable":{"t@g":{0:1}}}"#).unwrap();
        fs::write(path(newer), r#"{"offsetTable":{"t@g":{0:3}}}"#).unwrap();
        let before = std::time::SystemTime::now() - Duration::from_secs(3600);
        fs::File::options().append(true).open(path(former)).unwrap().set_modified(before).unwrap();
        scene.back_up();
        let offsets = ConsumerOffsets::read(scene.path("copy")).unwrap();
        assert_eq!(offsets.get("g", "t", 0), Some(QueueOffset::new(3)), "{newer} is newer");
    }
}

/// The copy has what waits in RocketMQ's files, so that a broker can continue with it, too.
fn messages_that_wait_for_their_time_wait_in_the_copy() {
    let scene = Scene::new();
    let store = scene.open("store");
    let bodies = |store: &Store, topic| {
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
        let batch = store.read(&ReadRequest::new(topic, 0, 0)).unwrap();
        batch.messages().iter().map(|message| message.body().to_vec()).collect::<Vec<_>>()
    };
    let later = |body, seconds| {
        let message = Message::new("t", body).delay(Duration::from_millis(seconds));
        store.append(&message).unwrap();
    };
    for (round, soon) in [b"0", b"1", b"2"].into_iter().enumerate() {
        later(soon, 100);
        later(b"later", 3_600_000);
        let offset = QueueOffset::new(round as u64);
        assert!(store.wait_message("t", 0, offset, LONG).unwrap());
        scene.back_up();
        let copy = scene.path("copy");
        assert!(copy.join("jobtable").is_dir() && copy.join("timerlog").is_dir());
        assert!(!copy.join("backup-unfinished").exists());
        let copy = scene.open("copy");
        let waiting = copy.delays(&DelayQuery::default()).unwrap();
        assert_eq!((waiting.count, waiting.first.len()), (round as u64 + 1, round + 1));
        assert_eq!(bodies(&copy, "t").len(), round + 1, "nothing comes again");
        copy.close().unwrap();
    }
}

/// Flips a bit of the log.
fn flip(store: &Path, offset: u64) {
    let file = store.join(format!("commitlog/{:020}", offset / 65536 * 65536));
    let mut bytes = fs::read(&file).unwrap();
    bytes[offset as usize % 65536] ^= 1;
    fs::OpenOptions::new().write(true).open(file).unwrap().write_all(&bytes).unwrap();
}

fn a_backup_has_the_damage_of_its_store_and_loses_it_with_a_repair() {
    for (is_open, is_newest) in [(false, false), (false, true), (true, false)] {
        let scene = Scene::new();
        let store = scene.open("store");
        let keyed = Message::new("t", &[7; 600]).keys(&["key"]);
        let placed: Vec<_> = (0..300).map(|_| store.append(&keyed).unwrap()).collect();
        store.close().unwrap();
        let _open = is_open.then(|| scene.open("store"));
        let damaged = placed[if is_newest { 299 } else { 50 }].physical_offset.get();
        let intact = || {
            scene.back_up();
            let copy = Store::open_reader(scene.path("copy"), &scene.options).unwrap();
            placed.iter().filter(|it| copy.read_at(it.physical_offset).is_ok()).count()
        };
        flip(&scene.path("store"), damaged + 4);
        assert_eq!([intact(), intact()], [299; 2]);
        assert_eq!(Store::plan_recovery(scene.path("copy"), &scene.options).is_err(), is_newest);
        flip(&scene.path("store"), damaged + 4);
        assert_eq!(intact(), 300);
    }
}

fn a_backup_that_was_never_completed_is_no_empty_store() {
    let scene = Scene::new();
    fs::create_dir_all(scene.path("copy/backup-unfinished")).unwrap();
    fs::write(scene.path("copy/lock"), "lock").unwrap();
    let error = backup(scene.path("copy"), scene.path("restored"), &scene.options).unwrap_err();
    assert!(error.to_string().contains("never completed"), "{error}");
    let error = Store::open(scene.path("copy"), &scene.options).unwrap_err();
    assert!(error.to_string().contains("never completed"), "{error}");
}

fn a_backup_succeeds_whatever_a_kill_has_left() {
    let scene = Scene::new();
    let store = scene.open("store");
    append(&store, 0..500);
    let back_up = || {
        scene.back_up();
        assert_eq!(numbers(&scene.open("copy")), (0..500).collect::<Vec<_>>());
    };
    // The kill came while the path of the store was written.
    fs::create_dir_all(scene.path("copy/backup-unfinished/index")).unwrap();
    fs::write(scene.path("copy/backup-of.tmp"), "").unwrap();
    back_up();
    // It came while an unfinished copy was removed.
    for removed in [0, 64 * 1024] {
        let [log, unfinished] =
            ["commitlog", "backup-unfinished"].map(|it| scene.path("copy").join(it));
        fs::create_dir(&unfinished).unwrap();
        fs::remove_file(log.join(format!("{removed:020}"))).unwrap();
        fs::rename(log, unfinished.join("commitlog")).unwrap();
        back_up();
    }
}
