//! The preset `jobs`: what it chooses, that the store remembers it, and that the disk frees itself.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use cairnlog::{
    Backlog, ConsumerOptions, Message, PhysicalOffset, Preset, QueueOffset, RetentionRule, Status,
    Store, StoreOptions, backup,
};

use crate::common::{LONG, patient_options, wait_until};
use crate::replication::{open_master, slave_of};
use crate::roles::TestStore;

in_each_role!(
    a_new_store_is_small,
    the_directory_stops_growing,
    waiting_jobs_survive_every_limit,
    old_messages_move_while_a_worker_finishes_jobs,
    a_backup_during_moves_has_the_old_message,
    a_backup_during_moves_has_each_job_once,
    the_store_remembers_its_preset_and_its_settings,
    an_existing_store_gets_the_preset_and_loses_it,
);

const SEGMENT: u64 = 64 * 1024;

fn with(named: &[(&str, &str)]) -> StoreOptions {
    let mut options = patient_options();
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    options
}

/// The preset, with small log files and quick rounds.
fn small() -> StoreOptions {
    with(&[
        ("preset", "jobs"),
        ("segment_size_bytes", "64K"),
        ("clean_resource_interval_ms", "5"),
        ("flush_interval_ms", "5"),
    ])
}

fn append(store: &Store, count: usize) {
    for number in 0..count {
        let key = number.to_string();
        store.append(&Message::new("t", &[7; 1000]).keys(&[&key])).unwrap();
    }
}

/// Finishes this many jobs.
fn work(store: &Store, count: usize) {
    let consumer = store.consumer("g", ConsumerOptions::of_topic("t")).unwrap();
    for _ in 0..count {
        assert!(consumer.acknowledge(&consumer.poll(1, LONG).unwrap()[0]));
    }
}

/// Whether a poll of a new group returns only one of the messages, as it does only with the preset.
fn polls_one(store: &Store, group: &str) -> bool {
    append(store, 2);
    assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    let consumer = store.consumer(group, ConsumerOptions::of_topic("t")).unwrap();
    consumer.poll(2, LONG).unwrap().len() == 1
}

/// The disk space of a directory, in bytes.
fn space(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| space(&entry.path())).sum(),
        Err(_) => std::fs::symlink_metadata(path).map_or(0, |found| found.blocks() * 512),
    }
}

fn a_new_store_is_small() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &with(&[("preset", "jobs")])).unwrap();
    append(&store, 10);
    store.append(&Message::new("t", b"later").delay(Duration::from_hours(1))).unwrap();
    work(&store, 10);
    assert_eq!(store.segment_size_bytes(), 16 << 20);
    assert!(space(directory.path()) < 3 << 20, "{}", space(directory.path()));
    store.close().unwrap();
    assert!(space(directory.path()) < 3 << 20, "{}", space(directory.path()));
    let store = TestStore::open(directory.path(), &with(&[])).unwrap();
    store.append(&Message::new("t", &vec![7; 4 << 20])).unwrap();
}

fn the_directory_stops_growing() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = small();
    options.consume_queue_file_size_bytes = 2000;
    options.max_index_num = 100;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let names = |name: &str| std::fs::read_dir(directory.path().join(name)).unwrap().count();
    for _ in 0..3 {
        append(&store, 400);
        work(&store, 400);
        wait_until(|| ["commitlog", "index", "consumequeue/t/0"].iter().all(|it| names(it) <= 2));
    }
}

fn waiting_jobs_survive_every_limit() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = small();
    options.max_total_bytes = 2 * SEGMENT;
    options.file_reserved_time_hours = 0;
    let store = TestStore::open(directory.path(), &options).unwrap();
    append(&store, 600);
    assert_eq!(store.remove_expired().unwrap().files, 0);
    let reader = Store::open_reader(directory.path(), &options).unwrap();
    let in_effect = Store::options_in_effect(directory.path(), &with(&[])).unwrap();
    assert!(reader.removable_files(PhysicalOffset::new(0), &in_effect).unwrap().is_empty());
    store.close().unwrap();
    let store = TestStore::open(directory.path(), &with(&[("retention_enable", "true")])).unwrap();
    assert_eq!(store.remove_expired().unwrap().files, 0);
    work(&store, 600);
    store.remove_expired().unwrap();
    wait_until(|| store.max_offset().get() - store.min_offset().get() <= SEGMENT);
}

fn old_messages_move_while_a_worker_finishes_jobs() {
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &small()).unwrap();
    let add = |topic| store.append(&Message::new(topic, b"old")).unwrap().offset_message_id();
    let join = |group, topic| store.consumer(group, ConsumerOptions::of_topic(topic)).unwrap();
    let dead = add("slow");
    assert!(join("slow", "slow").poll(1, LONG).unwrap()[0].give_up().unwrap());
    let ready = add("slow");
    let result = add("results");
    let worker = join("g", "t");
    for _ in 0..300 {
        store.append(&Message::new("t", &[7; 20_000])).unwrap();
        assert!(worker.acknowledge(&worker.poll(1, LONG).unwrap()[0]));
    }
    wait_until(|| store.max_offset().get() - store.min_offset().get() <= 2 * SEGMENT);
    assert!(store.retry_dead_letter("slow", &dead).unwrap());
    for (topic, ids) in [("slow", vec![dead, ready]), ("results", vec![result])] {
        let consumer = join(topic, topic);
        for id in ids {
            let job = consumer.poll(1, LONG).unwrap().remove(0);
            assert!(job.id() == id && consumer.acknowledge(&job));
        }
        assert_eq!(store.backlog(topic, topic).unwrap(), Backlog::default());
    }
}

fn a_backup_during_moves_has_the_old_message() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let copy = directory.path().join("copy");
    let store = TestStore::open(&data, &small()).unwrap();
    let id = store.append(&Message::new("results", b"old")).unwrap().offset_message_id();
    std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            for _ in 0..20 {
                append(&store, 100);
                work(&store, 100);
            }
        });
        while !load.is_finished() {
            backup(&data, &copy, &StoreOptions::default()).unwrap();
            let restored = Store::open(&copy, &with(&[])).unwrap();
            let reader = restored.consumer("late", ConsumerOptions::of_topic("results")).unwrap();
            assert_eq!(reader.poll(1, LONG).unwrap()[0].id(), id);
            restored.close().unwrap();
            std::fs::remove_dir_all(&copy).unwrap();
        }
    });
}

fn a_backup_during_moves_has_each_job_once() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let store = TestStore::open(&data, &small()).unwrap();
    drop(store.consumer("waiting", ConsumerOptions::of_topic("orders")).unwrap());
    for topic in ["orders", "results"].repeat(50) {
        store.append(&Message::new(topic, b"old")).unwrap();
    }
    std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            for _ in 0..40 {
                append(&store, 100);
                work(&store, 100);
            }
        });
        while !load.is_finished() {
            let copy = tempfile::tempdir().unwrap();
            backup(&data, copy.path(), &StoreOptions::default()).unwrap();
            let restored = Store::open_reader(copy.path(), &with(&[])).unwrap();
            assert_eq!(restored.backlog("waiting", "orders").unwrap().ready, 50);
            let restored = Store::open(copy.path(), &with(&[])).unwrap();
            assert_eq!(restored.backlog("late", "results").unwrap().ready, 50);
        }
    });
}

fn the_store_remembers_its_preset_and_its_settings() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let copy = directory.path().join("copy");
    let options = with(&[("preset", "jobs"), ("keep_unconsumed_hours", "5")]);
    let store = TestStore::open(&data, &options).unwrap();
    backup(&data, &copy, &StoreOptions::default()).unwrap();
    append(&store, 1);
    backup(&data, &copy, &StoreOptions::default()).unwrap();
    store.close().unwrap();
    for path in [data, copy] {
        let found = Store::options_in_effect(&path, &StoreOptions::default()).unwrap();
        assert_eq!((found.preset, found.retention_rule), (Preset::Jobs, RetentionRule::Jobs));
        assert_eq!((found.retention_enable, found.keep_unconsumed_hours), (true, 5));
        assert!(polls_one(&TestStore::open(&path, &with(&[])).unwrap(), "a"));
        let [_first, second] = [(); 2].map(|()| Store::open(&path, &with(&[])).unwrap());
        assert!(!second.is_written_here() && polls_one(&second, "b"));
    }
}

fn an_existing_store_gets_the_preset_and_loses_it() {
    let directory = tempfile::tempdir().unwrap();
    let open = |named: &[_]| TestStore::open(directory.path(), &with(named)).unwrap();
    append(&open(&[("segment_size_bytes", "64K")]), 1);
    for (preset, has_it) in [("jobs", true), ("none", false)] {
        assert_eq!(polls_one(&open(&[("preset", preset)]), preset), has_it);
        assert_eq!(polls_one(&open(&[]), &format!("after_{preset}")), has_it);
    }
    let found = Store::options_in_effect(directory.path(), &with(&[])).unwrap();
    assert_eq!((found.retention_enable, found.retention_rule), (false, RetentionRule::Age));
    let _first = Store::open(directory.path(), &with(&[])).unwrap();
    let refused = Store::open(directory.path(), &with(&[])).unwrap_err();
    assert_eq!(refused.status(), Status::StoreLocked);
}

#[test]
fn processes_that_have_the_store_open_get_a_new_preset() {
    let directory = tempfile::tempdir().unwrap();
    let open = |named: &[_]| Store::open(directory.path(), &with(named)).unwrap();
    let old = open(&[("shared", "true"), ("segment_size_bytes", "64K")]);
    append(&old, 1);
    let _new = open(&[("preset", "jobs")]);
    assert!(polls_one(&old, "g"));
}

#[test]
fn a_named_option_overrides_the_preset() {
    let directory = tempfile::tempdir().unwrap();
    let named = [("preset", "jobs"), ("retention_enable", "false"), ("retention_rule", "age")];
    Store::open(directory.path(), &with(&named)).unwrap();
    let found = Store::options_in_effect(directory.path(), &with(&[])).unwrap();
    assert_eq!((found.retention_enable, found.retention_rule), (false, RetentionRule::Age));
    let without_queues = with(&[("consume_queue_enable", "false")]);
    let refused = Store::open(directory.path(), &without_queues).unwrap_err();
    assert!(refused.to_string().contains("consume_queue_enable"), "{refused}");
}

#[test]
fn damaged_settings_do_not_turn_a_job_queue_into_a_log() {
    let directory = tempfile::tempdir().unwrap();
    Store::open(directory.path(), &small()).unwrap();
    std::fs::write(directory.path().join("config/settings.json"), "{\"preset\": \"jo").unwrap();
    let refused = Store::open(directory.path(), &with(&[])).unwrap_err();
    assert_eq!(refused.status(), Status::Corruption);
}

#[test]
fn a_promoted_slave_deletes_no_sooner_than_its_master() {
    let refusing = [("when_full", "refuse"), ("max_total_bytes", "1G")];
    let by_size = [("preset", "jobs"), ("retention_rule", "age"), ("max_total_bytes", "1G")];
    for rules in [&refusing[..], &by_size] {
        let [one, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let options = with(&[rules, &[("segment_size_bytes", "64K")]].concat());
        let (master, address) = open_master(&one, options);
        let mut options = slave_of(&address);
        // The master has closed this port before its slave listens.
        options.set("ha_listen_port", address.rsplit(':').next().unwrap()).unwrap();
        let slave = Store::open(other.path(), &options).unwrap();
        let mut old = Message::new("t", b"begun long ago");
        old.born_timestamp_ms = Some(1);
        let half = master.begin_transaction(&old).unwrap().half_offset();
        append(&master, 300);
        wait_until(|| slave.max_offset() == master.max_offset());
        master.close().unwrap();
        slave.promote().unwrap();
        slave.commit_offset("g", "t", 0, QueueOffset::new(300)).unwrap();
        assert_eq!(slave.remove_expired().unwrap().files, 0);
        assert_eq!(slave.remove_before(PhysicalOffset::new(SEGMENT)).unwrap().files, 1);
        slave.commit_transaction(half).unwrap();
    }
}

#[test]
fn a_slave_keeps_what_restrains_the_preset_of_its_master() {
    let [one, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let follow = |of_master: &[_], own: &[(&str, &str)]| {
        let preset = [("preset", "jobs"), ("segment_size_bytes", "64K")];
        let (master, address) = open_master(&one, with(&[&preset, of_master].concat()));
        let mut options = slave_of(&address);
        own.iter().for_each(|(name, value)| options.set(name, value).unwrap());
        let slave = Store::open(other.path(), &options).unwrap();
        append(&master, 1);
        wait_until(|| slave.max_offset() == master.max_offset());
        slave.close().unwrap();
        master.close().unwrap();
        // A restart without the master.
        Store::open(other.path(), &options).unwrap().close().unwrap();
        Store::options_in_effect(other.path(), &with(&[])).unwrap()
    };
    let kept = |it: StoreOptions| {
        (it.retention_enable, it.keep_unconsumed_hours, it.keep_dead_letters_hours)
    };
    let [enable, unconsumed, dead] =
        ["retention_enable", "keep_unconsumed_hours", "keep_dead_letters_hours"];
    let found = follow(&[(enable, "false"), (unconsumed, "9999"), (dead, "8888")], &[]);
    assert_eq!(kept(found), (false, 9999, 8888));
    // It follows the changes of its master, except in what it has ever named itself.
    let found = follow(&[(enable, "true"), (unconsumed, "7777")], &[(dead, "5")]);
    assert_eq!(kept(found), (true, 7777, 5));
    let by_age = [("retention_rule", "age"), ("fileReservedTime", "999"), ("delete_when", "")];
    let found = follow(&by_age, &[]);
    assert_eq!((found.max_age_hours(), &*found.delete_when), (Some(999), ""));
    assert_eq!((found.retention_rule, found.keep_dead_letters_hours), (RetentionRule::Age, 5));
    let found = follow(&[("retention_rule", "jobs")], &[]);
    assert_eq!((found.retention_rule, found.max_age_hours()), (RetentionRule::Jobs, None));
}

#[test]
fn a_slave_without_an_age_keeps_a_transaction_as_long_as_its_master() {
    let [one, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let options = with(&[("segment_size_bytes", "64K"), ("file_reserved_time_hours", "72")]);
    let (master, address) = open_master(&one, options);
    let slave = Store::open(other.path(), &slave_of(&address)).unwrap();
    let mut old = Message::new("t", b"begun long ago");
    old.born_timestamp_ms = Some(1);
    master.begin_transaction(&old).unwrap();
    append(&master, 300);
    wait_until(|| slave.max_offset() == master.max_offset());
    let remove = |store: &Store| store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap().files;
    assert_eq!([remove(&slave), remove(&slave), remove(&master)], [0, 0, 1]);
    wait_until(|| remove(&slave) == 1);
}

#[test]
fn a_slave_gets_the_preset_and_deletes_only_what_its_master_has_deleted() {
    let one = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let (master, address) = open_master(&one, small());
    let mut options = slave_of(&address);
    options.retention_enable = true;
    options.file_reserved_time_hours = 0;
    let slave = Store::open(other.path(), &options).unwrap();
    append(&master, 300);
    wait_until(|| slave.max_offset() == master.max_offset());
    assert_eq!(slave.remove_expired().unwrap().files, 0);
    work(&master, 200);
    wait_until(|| master.min_offset().get() > 0);
    wait_until(|| slave.remove_expired().is_ok() && slave.min_offset() == master.min_offset());
    slave.close().unwrap();
    // The master keeps finished jobs until its slave is back.
    append(&master, 200);
    work(&master, 200);
    master.remove_expired().unwrap();
    let slave = Store::open(other.path(), &options).unwrap();
    wait_until(|| slave.max_offset() == master.max_offset());
    wait_until(|| master.max_offset().get() - master.min_offset().get() < 4 * SEGMENT);
    wait_until(|| slave.remove_expired().is_ok() && slave.min_offset() == master.min_offset());
    master.close().unwrap();
    slave.close().unwrap();
    let found = Store::options_in_effect(other.path(), &with(&[])).unwrap();
    assert_eq!(found.preset, Preset::Jobs);
}

#[test]
fn a_framework_gives_the_preset_only_to_a_store_without_messages() {
    let directory = tempfile::tempdir().unwrap();
    let preset_of = |path: &Path| Store::options_in_effect(path, &with(&[])).unwrap().preset;
    for shared in ["false", "true"] {
        let of_log = with(&[("shared", shared), ("segment_size_bytes", "64K")]);
        let [new, empty, used] =
            ["new", "empty", "used"].map(|name| directory.path().join(format!("{name}-{shared}")));
        Store::open(&empty, &of_log).unwrap().close().unwrap();
        for path in [&new, &empty, &new, &empty] {
            let store = Store::open_for_jobs(path, &with(&[])).unwrap();
            append(&store, 1);
            store.close().unwrap();
            assert_eq!(preset_of(path), Preset::Jobs);
        }

        let check_refusal = || {
            let error = Store::open_for_jobs(&used, &with(&[])).unwrap_err();
            assert_eq!(error.status(), Status::InvalidArgument);
            assert!(error.to_string().contains("deletes each message that its groups"), "{error}");
            assert_eq!(preset_of(&used), Preset::None);
        };
        let log = Store::open(&used, &of_log).unwrap();
        append(&log, 1);
        check_refusal();
        log.close().unwrap();
        check_refusal();
        Store::open_for_jobs(&used, &with(&[("preset", "none")])).unwrap().close().unwrap();
        check_refusal();
        Store::open_for_jobs(&used, &with(&[("preset", "jobs")])).unwrap().close().unwrap();
        assert_eq!(preset_of(&used), Preset::Jobs);
    }
}
