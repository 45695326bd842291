//! A lost oldest file is damage, and a removed one is not.

use std::assert_matches;
use std::fs;
use std::path::Path;

use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, bodies, fill, wait_for_queues};
use super::warnings::warnings_of;
use crate::replication::ManualSlave;
use crate::sys::disk::IfExists;
use crate::{
    DamagePolicy, Filter, FlushMode, LogReader, Message, OnDamage, PhysicalOffset, ReadableStore,
    Result, Role, ScanOptions, Status, Store, backup,
};

/// A log file has room for three messages of this size.
const BODY_BYTES: usize = 20_000;
const COUNT: usize = 11;

/// A closed store with four files. Only the oldest has a message of the topic `quiet`.
fn written(has_queues: bool) -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_enable = has_queues;
    let store = scene.open().unwrap();
    store.append(&Message::new("quiet", b"only")).unwrap();
    fill(&store, COUNT, BODY_BYTES);
    store.close().unwrap();
    scene
}

fn lose(scene: &Scene, number: u64) {
    fs::remove_file(scene.file(number * SEGMENT)).unwrap();
}

fn remove_before(store: &Store, number: u64) {
    store.remove_before(PhysicalOffset::new(number * SEGMENT)).unwrap();
    assert_eq!(store.min_offset().get(), number * SEGMENT);
}

fn accept(scene: &Scene) {
    let options = scene.options.clone().with(|it| {
        it.damage_policy = DamagePolicy::Truncate;
        it.accepts_old_damage = true;
    });
    Store::open_in(scene.path(), &options, &scene.environment()).unwrap().close().unwrap();
}

/// The physical offset of the loss that a reader of a store reports.
fn loss_in(path: &Path) -> Option<u64> {
    let error = LogReader::open(path).unwrap().check_beginning().err()?;
    assert_eq!(error.status(), Status::MissingFile, "{error}");
    error.offset()
}

#[track_caller]
fn assert_scans_fail(store: &ReadableStore) {
    let [zero, inside] = [0, 100].map(PhysicalOffset::new);
    let scans = [
        store.scan(zero),
        store.scan(inside),
        store.scan_with(&ScanOptions::new().topic("t").from_offset(zero)),
        store.scan_with(&ScanOptions::new()),
        store.scan_with(&ScanOptions::new().reverse(true)),
        store.follow("t", zero, Filter::all()),
        store.follow("t", inside, Filter::all()),
    ];
    for scan in scans {
        let error = scan.and_then(Iterator::collect::<Result<Vec<_>>>).unwrap_err();
        assert_eq!((error.status(), error.offset()), (Status::MissingFile, Some(0)), "{error}");
    }
}

#[test]
fn the_loss_is_reported_until_it_is_accepted_and_the_store_works() {
    for has_queues in [false, true] {
        let mut scene = written(has_queues);
        lose(&scene, 0);
        let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
        assert_scans_fail(&reader);
        let (store, warnings) = warnings_of(|| scene.open().unwrap());
        assert_matches!(&warnings[..], [it] if it.contains("is lost"));
        assert!(store.recovery_report().damage.as_ref().unwrap().contains("is lost"));
        assert_eq!(bodies(&store).len(), COUNT - 3);
        fill(&store, 1, BODY_BYTES);
        remove_before(&store, 2);
        assert_scans_fail(&store);
        let end = store.max_offset();
        store.close().unwrap();

        // A program that cuts a damaged log is no operator.
        scene.options.damage_policy = DamagePolicy::Truncate;
        assert_scans_fail(&scene.open().unwrap());
        accept(&scene);
        assert_eq!(
            reader.scan_with(&ScanOptions::new()).unwrap().last().unwrap().unwrap().end_offset(),
            end
        );
        let store = scene.open().unwrap();
        assert_eq!((store.max_offset(), &store.recovery_report().damage), (end, &None));
        assert_eq!(store.next_queue_offset("quiet", 0).get(), 1);
        store.close().unwrap();
        lose(&scene, 2);
        assert_eq!(loss_in(scene.path()), Some(2 * SEGMENT));
    }
}

#[test]
fn a_scan_that_skips_damage_skips_the_lost_file_and_reports_it() {
    let scene = written(false);
    remove_before(&scene.open().unwrap(), 1);
    lose(&scene, 1);
    let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
    let store = scene.open().unwrap();
    let [lost, inside, first] = [SEGMENT, SEGMENT + 100, 2 * SEGMENT].map(PhysicalOffset::new);
    let skipping = || ScanOptions::new().on_damage(OnDamage::Skip);
    for (options, count, skipped) in [
        (skipping(), COUNT - 6, Some(lost..first)),
        (skipping().unpack(true), COUNT - 6, Some(lost..first)),
        (skipping().reverse(true), COUNT - 6, Some(lost..first)),
        (skipping().from_offset(inside), COUNT - 6, Some(inside..first)),
        (skipping().reverse(true).until(inside), COUNT - 6, Some(inside..first)),
        (skipping().until(inside), 0, Some(lost..inside)),
        (skipping().until(lost), 0, None),
    ] {
        for scan in [reader.scan_with(&options), store.scan_with(&options)] {
            let mut scan = scan.unwrap();
            assert_eq!(scan.by_ref().map(Result::unwrap).count(), count, "{options:?}");
            assert_eq!(scan.skipped(), skipped.as_slice(), "{options:?}");
        }
    }
}

#[test]
fn a_file_that_is_put_back_is_no_longer_lost() {
    let scene = written(true);
    let files = [0, SEGMENT].map(|start| (scene.file(start), fs::read(scene.file(start)).unwrap()));
    lose(&scene, 0);
    lose(&scene, 1);
    for (path, bytes) in files.iter().rev() {
        scene.open().unwrap().close().unwrap();
        assert_eq!(loss_in(scene.path()), Some(0));
        fs::write(path, bytes).unwrap();
    }
    assert_eq!(bodies(&scene.open().unwrap()).len(), COUNT + 1);
}

#[test]
fn each_removal_is_recorded_before_it_happens() {
    for has_queues in [false, true] {
        let scene = written(has_queues);
        let store = scene.open().unwrap();
        remove_before(&store, 1);
        assert_eq!(loss_in(scene.path()), None);
        lose(&scene, 1);
        assert_eq!(loss_in(scene.path()), Some(SEGMENT));
        store.close().unwrap();
        assert_eq!(loss_in(scene.path()), Some(SEGMENT));
    }
}

#[test]
fn a_removal_that_the_checkpoint_has_no_room_for_is_no_loss() {
    let scene = written(false);
    let store = scene.open().unwrap();
    scene.disk.fail(Call::WriteAt, "checkpoint", Hits::From(1), libc::ENOSPC);
    remove_before(&store, 1);
    assert_eq!(loss_in(scene.path()), None);
    scene.disk.clear_faults();
    remove_before(&store, 2);
    lose(&scene, 2);
    assert_eq!(loss_in(scene.path()), Some(2 * SEGMENT));
}

#[test]
fn what_a_broker_or_an_earlier_version_removes_is_no_loss() {
    use std::os::unix::fs::FileExt;
    // A broker starts, or appends; an earlier version opens the store.
    let traces: [(_, _, &[u8]); 3] =
        [("lock", 0, b"lock"), ("checkpoint", 0, &[1]), ("checkpoint", 4020, &[0; 40])];
    for (name, at, bytes) in traces {
        let scene = written(true);
        let copy = Backup::of(&scene);
        let file = fs::File::options().write(true).open(scene.path().join(name)).unwrap();
        file.write_all_at(bytes, at).unwrap();
        lose(&scene, 0);
        assert_eq!(loss_in(scene.path()), None, "{name} {at}");
        assert_eq!((copy.update(), copy.dropped().len()), ((1, None), 0), "{name} {at}");
        scene.open().unwrap().close().unwrap();
        assert_eq!(loss_in(scene.path()), None, "{name} {at}");
        lose(&scene, 1);
        assert_eq!(loss_in(scene.path()), Some(SEGMENT), "{name} {at}");
    }
}

#[test]
fn what_retention_removes_while_a_store_is_copied_is_no_loss() {
    let scene = written(true);
    scene.disk.identify_files();
    let store = scene.open().unwrap();
    let of_whole_log = scene.copy();
    lose(&of_whole_log, 0);
    assert_eq!(loss_in(of_whole_log.path()), Some(0), "this store has never removed a file");
    remove_before(&store, 1);
    let checkpoint = fs::read(scene.path().join("checkpoint")).unwrap();
    remove_before(&store, 2);
    let copy = scene.copy();
    fs::write(copy.path().join("checkpoint"), checkpoint).unwrap();
    assert_eq!(loss_in(copy.path()), None);
}

#[test]
fn a_slave_has_lost_nothing_before_the_beginning_of_its_master() {
    let scene = written(true);
    let master = scene.open().unwrap();
    remove_before(&master, 1);
    let mut of_slave = Scene::new(FlushMode::Async);
    of_slave.options.role = Role::Slave;
    // No host has this port, so the slave's own thread connects to nothing.
    of_slave.options.ha_master_address = "test:none".to_owned();
    of_slave.options.master_address = "test:none".to_owned();
    of_slave.options.segment_size_is_set = true;
    let slave = ManualSlave::new(of_slave.open().unwrap(), &master).unwrap();
    slave.copy(&master, master.max_offset().get()).unwrap();
    assert_eq!(loss_in(of_slave.path()), None);
    lose(&of_slave, 1);
    assert_eq!(loss_in(of_slave.path()), Some(SEGMENT));
}

#[test]
fn no_queue_offset_of_a_lost_file_is_given_again() {
    for (has_queues, counts) in [(true, "consumequeue"), (false, "topicqueuetable")] {
        let lose_counts = |scene: &Scene| {
            let path = scene.path().join(counts);
            if has_queues { fs::remove_dir_all(path) } else { fs::remove_file(path) }.unwrap();
        };
        let scene = written(has_queues);
        lose(&scene, 0);
        let both = scene.copy();
        scene.open().unwrap().close().unwrap();
        lose_counts(&scene);
        assert_eq!(scene.open().unwrap().next_queue_offset("quiet", 0).get(), 1);

        lose_counts(&both);
        let copy = tempfile::tempdir().unwrap();
        backup(both.path(), copy.path(), &both.options).unwrap();
        for path in [both.path(), copy.path()] {
            let error = Store::open(path, &both.options).unwrap_err();
            assert!(error.to_string().contains("would be given again"), "{error}");
        }
        accept(&both);
        assert_eq!(bodies(&both.open().unwrap()).len(), COUNT - 3);
    }
}

#[test]
fn a_lost_file_that_nothing_had_counted_before_a_kill_must_be_accepted() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_enable = false;
    let store = scene.open().unwrap();
    let checkpoint = fs::read(scene.path().join("checkpoint")).unwrap();
    store.append(&Message::new("quiet", b"only")).unwrap();
    fill(&store, COUNT, BODY_BYTES);
    let killed = scene.copy();
    fs::write(killed.path().join("checkpoint"), checkpoint).unwrap();
    fs::remove_file(killed.path().join("topicqueuetable")).if_exists().unwrap();
    lose(&killed, 0);
    let copy = Backup::of(&killed);
    for refused in [killed.open(), Store::open(copy.1.path(), &killed.options)] {
        let error = refused.unwrap_err();
        assert!(error.to_string().contains("would be given again"), "{error}");
    }
    accept(&killed);
    assert_eq!(bodies(&killed.open().unwrap()).len(), COUNT - 3);
}

#[test]
fn the_copy_of_a_killed_store_warns_of_a_file_that_may_be_lost_and_keeps_its_queue_offsets() {
    let scene = written(false);
    scene.disk.identify_files();
    let store = scene.open().unwrap();
    remove_before(&store, 1);
    let file =
        store.append(&Message::new("quiet", b"next")).unwrap().physical_offset.get() / SEGMENT;
    fill(&store, COUNT, BODY_BYTES);
    store.close().unwrap();
    let _store = scene.open().unwrap();
    let copy = scene.copy();
    copy.disk.identify_files();
    (1..=file).for_each(|number| lose(&copy, number));
    let (store, warnings) = warnings_of(|| copy.open().unwrap());
    let text = format!("lacks the log from {SEGMENT} to {}", (file + 1) * SEGMENT);
    assert!(warnings.iter().any(|it| it.contains(&text)), "{warnings:?}");
    assert_eq!(store.next_queue_offset("quiet", 0).get(), 2);
    store.close().unwrap();
    let (store, warnings) = warnings_of(|| copy.open().unwrap());
    assert_eq!((store.next_queue_offset("quiet", 0).get(), warnings), (2, vec![]));
}

#[test]
fn an_old_table_does_not_hide_the_queue_offsets_that_a_removal_has_saved() {
    let scene = written(false);
    let table = fs::read(scene.path().join("topicqueuetable")).unwrap();
    let store = scene.open().unwrap();
    let file =
        store.append(&Message::new("quiet", b"next")).unwrap().physical_offset.get() / SEGMENT;
    fill(&store, COUNT, BODY_BYTES);
    remove_before(&store, file);
    store.close().unwrap();
    fs::write(scene.path().join("topicqueuetable"), table).unwrap();
    lose(&scene, file);
    accept(&scene);
    assert_eq!(scene.open().unwrap().next_queue_offset("quiet", 0).get(), 2);
}

/// A backup of a scene.
struct Backup<'a>(&'a Scene, tempfile::TempDir);

impl<'a> Backup<'a> {
    fn of(scene: &'a Scene) -> Self {
        let made = Self(scene, tempfile::tempdir().unwrap());
        made.update();
        made
    }

    /// Returns the number of the first log file of the backup, and the loss that it reports.
    fn update(&self) -> (u64, Option<u64>) {
        let Self(scene, copy) = self;
        let report = backup(scene.path(), copy, &scene.options).unwrap();
        (report.min_offset.get() / SEGMENT, loss_in(copy.path()))
    }

    fn dropped(&self) -> Vec<Vec<u8>> {
        let entries = fs::read_dir(self.1.path().join("backup-dropped")).into_iter().flatten();
        entries.map(|entry| fs::read(entry.unwrap().path()).unwrap()).collect()
    }
}

#[test]
fn a_backup_keeps_its_copy_of_a_lost_file() {
    for has_queues in [false, true] {
        let scene = written(has_queues);
        let [updated, late] = [(); 2].map(|()| Backup::of(&scene));
        let lost = [fs::read(scene.file(0)).unwrap()];
        lose(&scene, 0);
        let (first, warnings) = warnings_of(|| updated.update());
        assert_matches!(&warnings[..], [it] if it.contains("is lost"));
        assert_eq!(first, (0, None));
        assert_eq!(Backup::of(&scene).update(), (1, Some(0)), "a new backup");
        let store = scene.open().unwrap();
        fill(&store, 1, BODY_BYTES);
        assert_eq!(updated.update(), (0, None));
        assert!(updated.dropped().is_empty());

        remove_before(&store, 2);
        assert_eq!(updated.update(), (2, Some(0)));
        assert!(updated.dropped() == lost);
        store.close().unwrap();
        accept(&scene);
        for copy in [&updated, &late] {
            assert_eq!(copy.update(), (2, None));
            assert!(copy.dropped() == lost);
        }
    }
}

#[test]
fn a_backup_keeps_the_file_of_an_earlier_loss() {
    let scene = written(true);
    let [early, late] = [(); 2].map(|()| Backup::of(&scene));
    let lost = [0, SEGMENT].map(|start| fs::read(scene.file(start)).unwrap());
    lose(&scene, 0);
    accept(&scene);
    lose(&scene, 1);
    assert_eq!(early.update(), (1, None));
    assert!(early.dropped() == lost[..1]);
    accept(&scene);
    remove_before(&scene.open().unwrap(), 3);
    assert_eq!(late.update(), (3, None));
    let dropped = late.dropped();
    assert!(dropped.len() == 2 && lost.iter().all(|file| dropped.contains(file)));
}

#[test]
fn a_backup_keeps_a_file_that_was_lost_with_the_checkpoint() {
    for is_opened in [false, true] {
        let scene = written(true);
        let [copy, late] = [(); 2].map(|()| Backup::of(&scene));
        let lost = [fs::read(scene.file(0)).unwrap()];
        lose(&scene, 0);
        fs::remove_file(scene.path().join("checkpoint")).unwrap();
        if is_opened {
            scene.open().unwrap().close().unwrap();
        }
        assert_eq!(copy.update(), (1, None));
        remove_before(&scene.open().unwrap(), 2);
        assert_eq!(late.update(), (2, None));
        assert!(copy.dropped() == lost && late.dropped() == lost);
    }
}

#[test]
fn a_backup_that_ends_in_a_lost_file_keeps_it() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 1, BODY_BYTES);
    let copy = Backup::of(&scene);
    let lost = [fs::read(scene.file(0)).unwrap()];
    fill(&store, COUNT, BODY_BYTES);
    wait_for_queues(&store);
    lose(&scene, 0);
    assert_eq!(copy.update(), (1, Some(0)));
    assert!(copy.dropped() == lost);
}

#[test]
fn an_update_replaces_the_lost_oldest_file_of_a_backup() {
    let scene = written(true);
    let copy = Backup::of(&scene);
    fs::remove_file(copy.1.path().join(format!("commitlog/{:020}", 0))).unwrap();
    assert_eq!(loss_in(copy.1.path()), Some(0));
    assert_eq!(copy.update(), (0, None));
}
