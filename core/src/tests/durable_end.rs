//! Damage and missing files before the durable end of a log are errors, and never a shorter log.

use cairnlog_log::internals::SavedOffsets;

use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, assert_unchanged, bodies, eventually, fill, snapshot};
use crate::sys::boot_id;
use crate::sys::disk::OsDisk;
use crate::{
    DamagePolicy, FlushMode, LogReader, Message, PhysicalOffset, Result, Status, Store, backup,
};

/// A store whose checkpoint learns of no sync. It has the boot id of this machine, as readers do.
fn with_late_checkpoint(has_queues: bool) -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_enable = has_queues;
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    scene.boot_id = boot_id().unwrap();
    scene
}

/// A killed store without queues, of which only `topicqueuetable` knows that it is durable. The
/// last of its messages are in its third file.
fn flushed_and_killed() -> (Scene, Vec<PhysicalOffset>) {
    flushed_and_killed_with(|_| {})
}

fn flushed_and_killed_with(prepare: fn(&Scene)) -> (Scene, Vec<PhysicalOffset>) {
    let mut scene = with_late_checkpoint(false);
    prepare(&scene);
    scene.options.save_offsets_every_bytes = SEGMENT;
    let store = scene.open().unwrap();
    let starts = fill(&store, 150, 1000);
    store.flush().unwrap();
    eventually("the table is saved", || table_end(&scene) == Some(store.max_offset().get()));
    let killed = scene.copy();
    assert_eq!(killed.notes().durable_offset, 0);
    (killed, starts)
}

fn table_end(scene: &Scene) -> Option<u64> {
    SavedOffsets::read(&OsDisk, scene.path()).ok()?.map(|saved| saved.start.position)
}

fn remove_files_from(scene: &Scene, start: u64) {
    std::fs::remove_file(scene.file(start)).unwrap();
    let _ = std::fs::remove_file(scene.file(start + SEGMENT));
}

/// The number of messages that a reader finds in each way, and those of a backup.
fn counts_of_readers(scene: &Scene) -> [Result<usize>; 3] {
    let count_in = |path: &std::path::Path| {
        let reader = Store::open_reader(path, &scene.options)?;
        reader.scan(reader.min_offset())?.try_fold(0, |count, it| it.map(|_| count + 1))
    };
    let entries = LogReader::open(scene.path()).and_then(|log| {
        log.entries(log.min_offset()).try_fold(0, |count, it| it.map(|_| count + 1))
    });
    let copy = tempfile::tempdir().unwrap();
    let copied = backup(scene.path(), copy.path(), &scene.options);
    [count_in(scene.path()), entries, copied.and_then(|_| count_in(copy.path()))]
}

#[track_caller]
fn assert_nothing_takes_it_for_shorter(scene: &Scene, harm: &str) {
    let before = snapshot(scene.path());
    assert!(scene.open().is_err_and(|error| error.is_damage()), "{harm}");
    assert_unchanged(&before, &snapshot(scene.path()));
    for count in counts_of_readers(scene) {
        assert!(count.as_ref().is_err_and(crate::Error::is_damage), "{harm}: {count:?}");
    }
}

#[test]
fn the_table_proves_that_the_last_record_was_durable() {
    let (whole, starts) = flushed_and_killed();
    let last = starts[149].get();
    type Harm<'a> = &'a dyn Fn(&Scene);
    let harms: [(&str, Harm<'_>); 4] = [
        ("a byte of the body", &|scene| scene.overwrite(last + 500, b"?")),
        ("the size", &|scene| scene.overwrite(last, &[0; 4])),
        ("zeros", &|scene| scene.overwrite(starts[140].get(), &[0; 11_000])),
        ("the file", &|scene| remove_files_from(scene, 2 * SEGMENT)),
    ];
    for (name, harm) in harms {
        for is_rebooted in [false, true] {
            let mut scene = whole.copy();
            scene.boot_id ^= u64::from(is_rebooted);
            harm(&scene);
            assert_nothing_takes_it_for_shorter(&scene, name);
            // After a cut, the table must not come back and refuse the store again.
            scene.options.damage_policy = DamagePolicy::Truncate;
            let store = scene.open().unwrap();
            assert!(table_end(&scene).is_none_or(|end| end <= store.max_offset().get()), "{name}");
        }
    }
    assert_eq!(bodies(&whole.open().unwrap()).len(), 150);
}

#[test]
fn the_table_proves_nothing_in_a_copy_or_after_a_broker() {
    let (whole, starts) = flushed_and_killed();
    let cut = starts[140];
    let of_broker = whole.copy();
    std::fs::create_dir(of_broker.path().join("consumequeue")).unwrap();
    let (copy, _) = flushed_and_killed_with(|scene| scene.disk.identify_files());
    copy.disk.identify_files();
    for scene in [of_broker, copy] {
        scene.overwrite(cut.get(), &[0; 11_000]);
        assert_eq!(scene.open().unwrap().max_offset(), cut);
    }
}

#[test]
fn the_table_of_another_log_proves_nothing() {
    let (other, _) = flushed_and_killed();
    let scene = with_late_checkpoint(false);
    // One log is shorter than the table, and the other one has a record across its position.
    scene.clock.advance_wall_and_steady(60_000);
    let store = scene.open().unwrap();
    for (count, total) in [(145, 145), (20, 165)] {
        fill(&store, count, 1003);
        let killed = scene.copy();
        let name = "topicqueuetable";
        std::fs::copy(other.path().join(name), killed.path().join(name)).unwrap();
        assert_eq!(killed.open().unwrap().next_queue_offset("t", 0).get(), total);
    }
}

#[test]
fn after_a_kill_a_blank_proves_that_the_next_file_was_there() {
    for has_queues in [false, true] {
        let scene = with_late_checkpoint(has_queues);
        let store = scene.open().unwrap();
        fill(&store, 4, 20_000);
        let mut killed = scene.copy();
        remove_files_from(&killed, SEGMENT);
        assert_nothing_takes_it_for_shorter(&killed, "the newest file");
        let error = killed.open().unwrap_err();
        assert_eq!(error.status(), Status::MissingFile);
        assert_eq!(error.path(), Some(&*killed.file(SEGMENT)));

        let mut cut = killed.copy();
        cut.options.damage_policy = DamagePolicy::Truncate;
        assert!(cut.open().unwrap().recovery_report().damage.is_some());
        // A power failure can take the file. A kill after that must not make it an error.
        killed.boot_id ^= 1;
        let store = killed.open().unwrap();
        let again = killed.copy();
        let _ = std::fs::remove_file(again.file(SEGMENT));
        assert_eq!((bodies(&store).len(), bodies(&again.open().unwrap()).len()), (3, 3));
    }
}

#[test]
fn a_blank_after_the_records_of_an_earlier_opening_proves_it_too() {
    let scene = with_late_checkpoint(false);
    fill(&scene.open().unwrap(), 3, 20_000);
    let store = scene.open().unwrap();
    assert_eq!(fill(&store, 1, 20_000)[0].get(), SEGMENT);
    let killed = scene.copy();
    remove_files_from(&killed, SEGMENT);
    assert_eq!(killed.open().unwrap_err().status(), Status::MissingFile);
}

#[test]
fn the_blank_of_another_writer_proves_nothing() {
    let mut scene = with_late_checkpoint(false);
    scene.options.set("store_host", "10.1.2.3:10911").unwrap();
    let store = scene.open().unwrap();
    fill(&store, 4, 20_000);
    let mut killed = scene.copy();
    remove_files_from(&killed, SEGMENT);
    assert_eq!(killed.open().unwrap_err().status(), Status::MissingFile);
    killed.options = with_late_checkpoint(false).options;
    assert_eq!(bodies(&killed.open().unwrap()).len(), 3);
}

#[test]
fn a_hole_is_a_torn_tail_only_if_the_disk_was_mounted_again() {
    for (mounts_before, mounts_after, is_torn) in [(1, 1, false), (1, 2, true), (0, 1, false)] {
        let scene = with_late_checkpoint(true);
        (0..mounts_before).for_each(|_| scene.disk.mount_again());
        let store = scene.open().unwrap();
        let starts = fill(&store, 5, 1000);
        let crashed = scene.copy();
        (0..mounts_after).for_each(|_| crashed.disk.mount_again());
        crashed.overwrite(starts[2].get(), &[0; 1100]);
        let end = crashed.open().map(|store| store.max_offset()).map_err(|error| error.status());
        assert_eq!(end, if is_torn { Ok(starts[2]) } else { Err(Status::Corruption) });
    }
}

#[test]
fn the_ends_of_queues_are_saved_when_the_disk_has_room_again() {
    let mut scene = with_late_checkpoint(false);
    scene.options.flush_consume_queue_interval_ms = 1;
    let store = scene.open().unwrap();
    store.append(&Message::new("votes", b"yes")).unwrap();
    fill(&store, 8, 20_000);
    scene.disk.fail(Call::Create, "queueEnds", Hits::From(1), libc::ENOSPC);
    assert_eq!(store.remove_before(store.max_offset()).unwrap().files, 2);
    let saved = scene.path().join("config/queueEnds.json");
    assert!(!saved.exists());
    scene.disk.clear_faults();
    eventually("the ends are saved", || saved.exists());
    let killed = scene.copy();
    let _ = std::fs::remove_file(killed.path().join("topicqueuetable"));
    assert_eq!(killed.open().unwrap().next_queue_offset("votes", 0).get(), 1);
}
