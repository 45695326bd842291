//! Old damage stops only the read that meets it, with and without queues.

use std::path::Path;

use cairnlog_log::internals::SavedOffsets;

use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, assert_unchanged, eventually, snapshot};
use super::warnings::warnings_of;
use crate::sys::disk::OsDisk;
use crate::{
    AppendResult, DamagePolicy, EncodedBatch, Filter, FlushMode, Message, PhysicalOffset,
    ReadRequest, Status, Store, StoreOptions, backup, encode_batch_item,
};

const COUNT: usize = 150;
/// The numbers of the two messages of the topic `quiet`. All others are in `busy`.
const QUIET: [usize; 2] = [10, 20];

#[derive(Debug, Clone, Copy)]
enum Harm {
    Body,
    /// The record then claims the next offset of another queue.
    QueueId,
    /// Of the record and the two after it.
    Zeros,
}

impl Harm {
    const ALL: [Self; 3] = [Self::Body, Self::QueueId, Self::Zeros];

    /// Returns the numbers of the damaged messages.
    fn apply(self, store: &Path, placed: &[AppendResult], number: usize) -> std::ops::Range<usize> {
        use std::os::unix::fs::FileExt;
        let (at, bytes, count) = match self {
            Self::Body => (500, vec![b'?'], 1),
            Self::QueueId => (15, vec![1], 1),
            Self::Zeros => (0, vec![0; 2500], 3),
        };
        let offset = placed[number].physical_offset.get() + at;
        let path = store.join(format!("commitlog/{:020}", offset - offset % SEGMENT));
        let file = std::fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(&bytes, offset % SEGMENT).unwrap();
        number..number + count
    }
}

fn topic_of(number: usize) -> &'static str {
    if QUIET.contains(&number) { "quiet" } else { "busy" }
}

fn new_scene(has_queues: bool) -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_enable = has_queues;
    scene.options.append_record_crc = true;
    scene.options.flush_consume_queue_interval_ms = 1;
    scene
}

/// Appends the messages with these numbers, and waits until the other files have followed.
fn append(scene: &Scene, store: &Store, numbers: std::ops::Range<usize>) -> Vec<AppendResult> {
    let append = |number| store.append(&Message::new(topic_of(number), &[7; 1000]).tag("new"));
    let placed = numbers.map(append).map(Result::unwrap).collect();
    store.flush().unwrap();
    let end = store.max_offset().get();
    eventually("the checkpoint follows", || {
        let notes = scene.notes();
        let table = SavedOffsets::read(&OsDisk, scene.path()).unwrap_or_default();
        let counted_to = table.map_or(notes.dispatched_offset, |table| table.start.position);
        (notes.durable_offset, counted_to) == (end, end)
    });
    placed
}

/// Returns a store that was closed or killed.
fn written(has_queues: bool, is_killed: bool) -> (Scene, Vec<AppendResult>) {
    let scene = new_scene(has_queues);
    let store = scene.open().unwrap();
    let placed = append(&scene, &store, 0..COUNT);
    if !is_killed {
        store.close().unwrap();
    }
    (scene.copy(), placed)
}

/// Checks that exactly the damaged messages cannot be read, and that no queue offset comes again.
#[track_caller]
fn check(store: &Store, placed: &[AppendResult], damaged: &std::ops::Range<usize>, case: &str) {
    let has_queues = !Store::is_log_alone(store.path()).unwrap();
    for (number, placed) in placed.iter().enumerate() {
        let expected = if damaged.contains(&number) {
            Err(Status::Corruption)
        } else {
            Ok(placed.physical_offset)
        };
        let found = store.read_at(placed.physical_offset).map(|it| it.physical_offset());
        assert_eq!(found.map_err(|error| error.status()), expected, "{case}: {number}");
        for filter in [Filter::all(), Filter::tags("new").unwrap()].iter().filter(|_| has_queues) {
            let request = ReadRequest::new(topic_of(number), 0, placed.queue_offset.get() as i64);
            let found = store.read(&request.filter(filter.clone()).max_messages(1));
            let found = found.map(|batch| batch.messages()[0].physical_offset());
            assert_eq!(found.map_err(|error| error.status()), expected, "{case}: {number}");
        }
    }
    let next = |topic, queue_id| store.next_queue_offset(topic, queue_id).get() as usize;
    let all = [next("busy", 0), next("quiet", 0), next("busy", 1), next("quiet", 1)];
    assert_eq!(all, [placed.len() - QUIET.len(), QUIET.len(), 0, 0], "{case}");
}

#[test]
fn a_store_opens_and_gets_queues_with_old_damage() {
    for (had_queues, is_killed) in [(false, false), (false, true), (true, false), (true, true)] {
        let (whole, placed) = written(had_queues, is_killed);
        for harm in Harm::ALL {
            // The first message of a queue, its last one, and one near the end of the log.
            for number in [0, QUIET[1], COUNT - 4] {
                let case = format!("{harm:?} of {number}, queues {had_queues}, kill {is_killed}");
                let mut scene = whole.copy();
                let damaged = harm.apply(scene.path(), &placed, number);
                for has_queues in [had_queues, true, true] {
                    scene.options.consume_queue_enable = has_queues;
                    check(&scene.open().unwrap(), &placed, &damaged, &case);
                }
            }
        }
    }
}

#[test]
fn an_opening_that_passes_old_damage_reports_it() {
    let (scene, placed) = written(false, true);
    Harm::Zeros.apply(scene.path(), &placed, 4);
    Harm::Body.apply(scene.path(), &placed, 100);
    let planned = Store::plan_recovery(scene.path(), &scene.options).unwrap();
    let (store, warnings) = warnings_of(|| scene.open().unwrap());
    let offset = placed[4].physical_offset.to_string();
    assert!(matches!(&warnings[..], [it] if it.contains("places=2") && it.contains(&offset)));
    for report in [&planned, store.recovery_report()] {
        assert!(report.damage.as_ref().unwrap().contains(&offset));
        assert_eq!((report.bytes_set_aside, report.end_offset), (0, store.max_offset()));
    }
}

#[test]
fn lost_queues_are_built_again_unless_an_offset_could_come_twice() {
    let (whole, placed) = written(true, false);
    std::fs::remove_dir_all(whole.path().join("consumequeue")).unwrap();
    let scene = whole.copy();
    let damaged = Harm::Body.apply(scene.path(), &placed, QUIET[1]);
    check(&scene.open().unwrap(), &placed, &damaged, "a body");
    // Even if each known queue has a later message, the damage can hide the only one of another.
    for (harm, number) in [(Harm::QueueId, 4), (Harm::Zeros, QUIET[0]), (Harm::Zeros, QUIET[1])] {
        let mut scene = whole.copy();
        let damaged = harm.apply(scene.path(), &placed, number);
        let before = snapshot(scene.path());
        let copy = tempfile::tempdir().unwrap();
        backup(scene.path(), copy.path(), &scene.options).unwrap();
        for refused in [scene.open(), Store::open(copy.path(), &scene.options)] {
            let error = refused.unwrap_err();
            assert!(error.to_string().contains("would be given again"), "{error}");
        }
        assert_unchanged(&before, &snapshot(scene.path()));
        let options = scene.options.clone();
        for_repair(&mut scene);
        let store = scene.open().unwrap();
        backup(scene.path(), copy.path(), &options).unwrap();
        for store in [store, Store::open(copy.path(), &options).unwrap()] {
            assert_eq!(store.max_offset(), placed[COUNT - 1].end_offset());
            if number != QUIET[1] {
                check(&store, &placed, &damaged, &format!("{harm:?}"));
            }
        }
    }
}

#[test]
fn the_queues_count_damaged_messages_for_an_opening_without_them() {
    let (mut scene, placed) = written(true, false);
    Harm::Zeros.apply(scene.path(), &placed, QUIET[1]);
    scene.options.consume_queue_enable = false;
    assert_eq!(scene.open().unwrap().next_queue_offset("quiet", 0).get(), 2);
}

#[test]
fn a_copy_of_an_open_store_keeps_what_the_store_keeps() {
    for has_queues in [false, true] {
        let scene = new_scene(has_queues);
        scene.disk.identify_files();
        let store = scene.open().unwrap();
        let placed = append(&scene, &store, 0..COUNT);
        let new_copy = |is_repair| {
            let mut copy = scene.copy();
            copy.disk.identify_files();
            if is_repair {
                for_repair(&mut copy);
            }
            copy
        };
        for (harm, is_repair) in Harm::ALL.map(|it| [(it, false), (it, true)]).concat() {
            for number in [4, QUIET[1], COUNT - 5] {
                let case = format!("{harm:?} of {number}, queues {has_queues}, repair {is_repair}");
                let copy = new_copy(is_repair);
                let damaged = harm.apply(copy.path(), &placed, number);
                check(&copy.open().unwrap(), &placed, &damaged, &case);
            }
        }
        // A gap that comes from copying still ends the log.
        let copy = new_copy(true);
        let gap = placed[COUNT - 10].physical_offset;
        copy.overwrite(gap.get(), &vec![0; 4096 - gap.get() as usize % 4096]);
        assert_eq!(copy.open().unwrap().max_offset(), gap);
    }
}

#[test]
fn a_lost_sector_in_a_copy_is_not_taken_for_a_gap_from_copying() {
    const SECTOR: u64 = 8192 - 512;
    for has_queues in [false, true] {
        let scene = new_scene(has_queues);
        scene.disk.identify_files();
        let store = scene.open().unwrap();
        let mut placed = append(&scene, &store, 0..1);
        let body = vec![7; (SECTOR + 1000 - 2 * store.max_offset().get()) as usize];
        placed.push(store.append(&Message::new("busy", &body).tag("new")).unwrap());
        placed.extend(append(&scene, &store, 2..30));
        assert_eq!(placed[2].physical_offset.get(), SECTOR);
        let [mut of_killed, of_running] = [(); 2].map(|()| {
            let copy = scene.copy();
            copy.disk.identify_files();
            copy.overwrite(SECTOR, &[0; 512]);
            copy
        });
        let error = of_killed.open().unwrap_err();
        assert!(error.to_string().contains("damage or a gap from copying"), "{error}");
        for_repair(&mut of_killed);
        check(&of_killed.open().unwrap(), &placed, &(2..3), &format!("queues {has_queues}"));

        // The checkpoint was copied after a later append.
        let last = &placed[29];
        of_running.overwrite(last.physical_offset.get(), &vec![0; last.size_bytes as usize]);
        assert_eq!(of_running.open().unwrap().max_offset().get(), SECTOR);
    }
}

#[test]
fn a_queue_of_inner_batches_is_built_over_a_lost_one() {
    let mut scene = new_scene(false);
    let store = scene.open().unwrap();
    let mut items = Vec::new();
    (0..3).for_each(|_| encode_batch_item(&mut items, 0, &[7; 300], b"").unwrap());
    let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
    let placed: Vec<_> = (0..20).map(|_| store.append_inner_batch(&batch).unwrap()).collect();
    store.close().unwrap();
    Harm::QueueId.apply(scene.path(), &placed, 2);
    scene.options.consume_queue_enable = true;
    let store = scene.open().unwrap();
    let read = |offset| store.read(&ReadRequest::new("t", 0, offset)).map_err(|it| it.status());
    assert_eq!(read(0).unwrap().next_offset(), 6);
    assert_eq!(read(7).unwrap_err(), Status::Corruption);
    assert_eq!(read(9).unwrap().messages()[0].physical_offset(), placed[3].physical_offset);
}

#[test]
fn the_truncate_of_a_program_cuts_at_old_damage() {
    let (mut scene, placed) = written(false, true);
    Harm::Body.apply(scene.path(), &placed, 4);
    scene.options.damage_policy = DamagePolicy::Truncate;
    let store = scene.open().unwrap();
    assert_eq!(store.max_offset(), placed[4].physical_offset);
    assert_eq!(store.next_queue_offset("busy", 0).get(), 4);
}

/// Opens a restore of a backup.
fn restored(backup_path: &Path, options: &StoreOptions) -> (Store, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    backup(backup_path, directory.path(), options).unwrap();
    (Store::open(directory.path(), options).unwrap(), directory)
}

#[test]
fn backups_of_a_running_store_pass_old_damage_and_copy_only_what_is_new() {
    for has_queues in [false, true] {
        for (harm, is_in_first_copy) in Harm::ALL.map(|it| [(it, true), (it, false)]).concat() {
            let case = format!("{harm:?}, queues {has_queues}, first {is_in_first_copy}");
            let scene = new_scene(has_queues);
            let store = scene.open().unwrap();
            let copy = tempfile::tempdir().unwrap();
            let back_up = || warnings_of(|| backup(scene.path(), &copy, &scene.options).unwrap());
            let mut placed = append(&scene, &store, 0..5);
            if !is_in_first_copy {
                back_up();
            }
            placed.extend(append(&scene, &store, 5..COUNT));
            let damaged = harm.apply(scene.path(), &placed, QUIET[1]);
            let (first, warnings) = back_up();
            assert!(warnings.iter().any(|it| it.contains("is damaged")), "{case}");
            placed.extend(append(&scene, &store, COUNT..COUNT + 2));
            let (second, warnings) = back_up();
            assert!(warnings.iter().any(|it| it.contains("is damaged")), "{case}");
            assert_eq!(second.bytes_copied, second.end_offset.get() - first.end_offset.get());
            check(&restored(copy.path(), &scene.options).0, &placed, &damaged, &case);
        }
    }
}

#[test]
fn an_update_passes_the_old_damage_of_its_backup_or_of_the_last_copied_record() {
    for (has_queues, is_in_backup) in [(false, false), (false, true), (true, false), (true, true)] {
        let scene = new_scene(has_queues);
        let store = scene.open().unwrap();
        let mut placed = append(&scene, &store, 0..COUNT);
        let copy = tempfile::tempdir().unwrap();
        backup(scene.path(), &copy, &scene.options).unwrap();
        placed.extend(append(&scene, &store, COUNT..COUNT + 2));
        let damaged = if is_in_backup {
            Harm::Zeros.apply(copy.path(), &placed, QUIET[1])
        } else {
            Harm::Body.apply(scene.path(), &placed, COUNT - 1);
            0..0
        };
        backup(scene.path(), &copy, &scene.options).unwrap();
        let case = format!("queues {has_queues}, in the backup {is_in_backup}");
        check(&restored(copy.path(), &scene.options).0, &placed, &damaged, &case);
    }
}

#[test]
fn an_update_does_not_give_a_backup_the_damaged_state_of_its_store() {
    let scene = new_scene(true);
    let store = scene.open().unwrap();
    let placed = append(&scene, &store, 0..COUNT);
    store.close().unwrap();
    let copy = tempfile::tempdir().unwrap();
    backup(scene.path(), &copy, &scene.options).unwrap();
    std::fs::create_dir_all(scene.path().join("config")).unwrap();
    for name in ["consumerOffset.json", "consumerOffset.json.bak"] {
        std::fs::write(scene.path().join("config").join(name), "{\"offsetTable").unwrap();
    }
    let error = backup(scene.path(), &copy, &scene.options).unwrap_err();
    assert!(error.path().unwrap().starts_with(scene.path().canonicalize().unwrap()), "{error}");
    check(&restored(copy.path(), &scene.options).0, &placed, &(0..0), "after a failed update");
}

/// This is what `cairnlog recover --truncate` does.
fn for_repair(scene: &mut Scene) {
    scene.options.damage_policy = DamagePolicy::Truncate;
    scene.options.accepts_old_damage = true;
}

#[test]
fn a_newest_file_that_begins_with_zeros_is_read_to_its_end() {
    for (had_queues, is_killed) in [(false, false), (false, true), (true, false), (true, true)] {
        let case = format!("queues {had_queues}, kill {is_killed}");
        let (mut scene, placed) = written(had_queues, is_killed);
        let first = placed.iter().rposition(|it| it.physical_offset.get() % SEGMENT == 0).unwrap();
        let damaged = Harm::Zeros.apply(scene.path(), &placed, first);
        check(&scene.open().unwrap(), &placed, &damaged, &case);
        let copy = tempfile::tempdir().unwrap();
        backup(scene.path(), copy.path(), &scene.options).unwrap();
        check(&Store::open(copy.path(), &scene.options).unwrap(), &placed, &damaged, &case);
        for_repair(&mut scene);
        for has_queues in [had_queues, true] {
            scene.options.consume_queue_enable = has_queues;
            check(&scene.open().unwrap(), &placed, &damaged, &case);
        }
    }
}

#[test]
fn the_table_of_a_closed_log_stands_in_for_its_checkpoint() {
    for harm in Harm::ALL {
        let (mut scene, placed) = written(false, false);
        let damaged = harm.apply(scene.path(), &placed, 2);
        std::fs::remove_file(scene.path().join("checkpoint")).unwrap();
        for_repair(&mut scene);
        check(&scene.open().unwrap(), &placed, &damaged, &format!("{harm:?}"));
    }
}

#[test]
fn the_table_stays_until_the_queues_are_built_over_the_damage() {
    let (mut scene, placed) = written(false, false);
    let damaged = Harm::Zeros.apply(scene.path(), &placed, QUIET[1]);
    scene.options.consume_queue_enable = true;
    scene.disk.fail(Call::WriteAt, "consumequeue", Hits::From(1), libc::ENOSPC);
    assert!(scene.open().and_then(|store| store.close()).is_err());
    scene.disk.clear_faults();
    check(&scene.open().unwrap(), &placed, &damaged, "with room");
}

#[test]
fn a_repair_cuts_a_long_last_record_that_is_damaged_at_its_beginning() {
    for has_queues in [false, true] {
        let mut scene = new_scene(has_queues);
        let store = scene.open().unwrap();
        let placed = [0; 2].map(|_| store.append(&Message::new("t", &[7; 10_000])).unwrap());
        store.close().unwrap();
        Harm::Body.apply(scene.path(), &placed, 1);
        for_repair(&mut scene);
        assert_eq!(scene.open().unwrap().max_offset(), placed[1].physical_offset);
    }
}

#[test]
fn a_repair_accepts_a_lost_newest_file_that_an_unused_one_follows() {
    let (mut scene, placed) = written(false, true);
    let newest = placed[COUNT - 1].physical_offset.get() / SEGMENT * SEGMENT;
    let file = |start: u64| scene.path().join(format!("commitlog/{start:020}"));
    let [lost, next] = [newest, newest + SEGMENT].map(file);
    std::fs::rename(lost, &next).unwrap();
    for_repair(&mut scene);
    assert_eq!(scene.open().unwrap_err().status(), Status::MissingFile, "the file has records");
    std::fs::write(&next, vec![0; SEGMENT as usize]).unwrap();
    assert_eq!(scene.open().unwrap().max_offset().get(), newest);
    scene.options.damage_policy = DamagePolicy::Refuse;
    assert_eq!(scene.open().unwrap().max_offset().get(), newest);
}

#[test]
fn an_update_with_a_new_damaged_header_writes_no_full_file_of_the_backup_again() {
    use std::os::unix::fs::MetadataExt;
    let scene = new_scene(true);
    let store = scene.open().unwrap();
    let mut placed = append(&scene, &store, 0..COUNT);
    let copy = tempfile::tempdir().unwrap();
    let inode = || copy.path().join(format!("commitlog/{:020}", 0)).metadata().unwrap().ino();
    backup(scene.path(), copy.path(), &scene.options).unwrap();
    let before = inode();
    placed.extend(append(&scene, &store, COUNT..COUNT + 10));
    store.close().unwrap();
    let damaged = Harm::Zeros.apply(scene.path(), &placed, COUNT + 1);
    backup(scene.path(), copy.path(), &scene.options).unwrap();
    assert_eq!(inode(), before);
    check(&Store::open(copy.path(), &scene.options).unwrap(), &placed, &damaged, "update");
    let recorded = std::fs::read_to_string(copy.path().join("backup-damage")).unwrap();
    assert_eq!(recorded.parse(), Ok(placed[COUNT + 1].physical_offset.get()));
}

#[test]
fn a_backup_is_updated_although_none_of_its_records_is_intact_in_the_store() {
    let scene = new_scene(false);
    let store = scene.open().unwrap();
    let mut placed = append(&scene, &store, 0..1);
    let copy = tempfile::tempdir().unwrap();
    backup(scene.path(), copy.path(), &scene.options).unwrap();
    placed.extend(append(&scene, &store, 1..COUNT));
    store.close().unwrap();
    Harm::Body.apply(scene.path(), &placed, 0);
    backup(scene.path(), copy.path(), &scene.options).unwrap();
    check(&Store::open(copy.path(), &scene.options).unwrap(), &placed, &(0..0), "update");
}

#[test]
fn damaged_ends_of_queues_stop_no_removal() {
    for has_queues in [false, true] {
        let (scene, _) = written(has_queues, false);
        let ends = scene.path().join("config/queueEnds.json");
        std::fs::create_dir_all(ends.parent().unwrap()).unwrap();
        std::fs::write(&ends, "{x").unwrap();
        let store = scene.open().unwrap();
        assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap().files, 1);
        assert!(std::fs::read_to_string(&ends).unwrap().contains("quiet"));
    }
}

#[test]
fn closing_saves_the_ends_of_queues_for_which_the_disk_had_no_room() {
    let (mut scene, _) = written(true, false);
    let store = scene.open().unwrap();
    scene.disk.fail(Call::WriteAt, "queueEnds", Hits::From(1), libc::ENOSPC);
    assert_eq!(store.remove_before(PhysicalOffset::new(SEGMENT)).unwrap().files, 1);
    scene.disk.clear_faults();
    store.close().unwrap();
    std::fs::remove_dir_all(scene.path().join("consumequeue")).unwrap();
    scene.options.consume_queue_enable = false;
    assert_eq!(scene.open().unwrap().next_queue_offset("quiet", 0).get(), 2);
}

#[test]
fn a_restore_knows_the_newest_messages_in_the_queues_of_a_killed_store() {
    let scene = new_scene(true);
    let store = scene.open().unwrap();
    let mut placed = append(&scene, &store, 0..QUIET[1] + 1);
    let checkpoint = std::fs::read(scene.path().join("checkpoint")).unwrap();
    placed.extend(append(&scene, &store, QUIET[1] + 1..COUNT));
    let killed = scene.copy();
    std::fs::write(killed.path().join("checkpoint"), checkpoint).unwrap();
    // The zeros also hide messages after the checkpoint, so an operator must accept them.
    for (harm, is_counted) in [(Harm::QueueId, true), (Harm::Zeros, false)] {
        let mut killed = killed.copy();
        let damaged = harm.apply(killed.path(), &placed, QUIET[1]);
        let copy = tempfile::tempdir().unwrap();
        backup(killed.path(), copy.path(), &killed.options).unwrap();
        if !is_counted {
            let error = Store::open(copy.path(), &killed.options).unwrap_err();
            assert!(error.to_string().contains("would be given again"), "{error}");
            for_repair(&mut killed);
        }
        check(&Store::open(copy.path(), &killed.options).unwrap(), &placed, &damaged, "restore");
    }
}
