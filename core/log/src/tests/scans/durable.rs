//! A scan with the option `durable`, beside a writer and after its end.

use std::os::unix::fs::FileExt;
use std::thread;

use super::{offsets, skipping};
use crate::test_hooks::{PATIENCE, eventually};
use crate::tests::scene::{Scene, fill};
use crate::{FlushMode, Log, Message, PhysicalOffset, ReadOnlyLog, ScanOptions, Status};

/// The two words of the durable offset in the file `metrics`.
const DURABLE_WORD: u64 = 958;

fn durable() -> ScanOptions<'static> {
    ScanOptions::new().durable(true)
}

/// A scene whose checkpoint has the boot id of this machine, and lags as long as the test runs.
fn scene(mode: FlushMode) -> Scene {
    let mut scene = Scene::new(mode);
    scene.boot_id = crate::sys::boot_id().unwrap_or(0);
    scene.options.flush_consume_queue_interval_ms = 3_600_000;
    scene
}

fn reader_of(scene: &Scene) -> ReadOnlyLog {
    Log::open_reader(scene.path(), &scene.options).unwrap()
}

/// Appends two messages that are durable, and two that are not.
fn half_synced(log: &Log) -> Vec<PhysicalOffset> {
    let mut placed = fill(log, 2, 100);
    log.flush().unwrap();
    placed.extend(fill(log, 2, 100));
    placed
}

fn set_word(scene: &Scene, index: u64, value: u64) {
    let file = std::fs::File::options().write(true).open(scene.path().join("metrics")).unwrap();
    file.write_all_at(&value.to_ne_bytes(), 8 * index).unwrap();
}

#[test]
fn it_waits_for_a_sync_and_starts_none() {
    let scene = scene(FlushMode::Async);
    let log = scene.open().unwrap();
    let placed = half_synced(&log);
    let reader = reader_of(&scene);
    let syncs = log.stats().syncs;
    let mut scans = [log.scan_with(&durable()).unwrap(), reader.scan_with(&durable()).unwrap()];
    scans.iter_mut().for_each(|scan| assert_eq!(scan.count(), 2));
    assert_eq!(log.stats().syncs, syncs);
    thread::scope(|scope| {
        let waiting = scans.map(|mut scan| scope.spawn(move || scan.next_timeout(PATIENCE)));
        log.flush().unwrap();
        for waited in waiting {
            assert_eq!(waited.join().unwrap().unwrap().unwrap().physical_offset(), placed[2]);
        }
    });
}

#[test]
fn it_also_holds_with_sync_flush_and_read_uncommitted() {
    let mut scene = scene(FlushMode::Sync);
    scene.options.read_uncommitted = true;
    let log = scene.open().unwrap();
    let placed = fill(&log, 2, 100);
    assert_eq!(offsets(&reader_of(&scene), &durable()), placed);
    assert_eq!(offsets(&log, &durable()), placed);
}

#[test]
fn without_the_writers_word_the_checkpoint_counts() {
    let scene = scene(FlushMode::Async);
    let first = fill(&scene.open().unwrap(), 1, 100);
    let log = scene.open().unwrap();
    let placed = half_synced(&log);
    // Damage to one of the two words makes no message durable.
    set_word(&scene, DURABLE_WORD, u64::MAX / 2);
    assert_eq!(offsets(&reader_of(&scene), &durable()).last(), Some(&placed[1]));
    // Version 0.5.0 leaves both at 0.
    set_word(&scene, DURABLE_WORD, 0);
    set_word(&scene, DURABLE_WORD + 1, 0);
    let reader = reader_of(&scene);
    assert_eq!(offsets(&reader, &durable()), first);
    log.close().unwrap();
    set_word(&scene, DURABLE_WORD + 1, 0);
    eventually("the reader knows of the close", || offsets(&reader, &durable()).len() == 5);
}

#[test]
fn a_reader_remembers_what_a_writer_has_shown() {
    let scene = scene(FlushMode::Async);
    let log = scene.open().unwrap();
    let placed = half_synced(&log);
    let reader = reader_of(&scene);
    assert_eq!(offsets(&reader, &durable()), placed[..2]);
    // The next writer begins like this.
    set_word(&scene, DURABLE_WORD + 1, 0);
    assert_eq!(offsets(&reader, &durable().reverse(true)), [placed[1], placed[0]]);
}

#[test]
fn damage_before_the_last_sync_is_not_the_end_for_an_open_reader() {
    let scene = scene(FlushMode::Async);
    let log = scene.open().unwrap();
    let reader = reader_of(&scene);
    let placed = fill(&log, 3, 100);
    log.flush().unwrap();
    scene.overwrite(placed[1].get(), &[0; 8]);
    eventually("the reader passes the damage", || {
        offsets(&reader, &skipping().durable(true)) == [placed[0], placed[2]]
    });
}

#[test]
fn after_a_reboot_it_ends_where_recovery_will() {
    let mut scene = scene(FlushMode::Async);
    scene.boot_id ^= 1;
    let log = scene.open().unwrap();
    let placed = [half_synced(&log), fill(&log, 1, 100)].concat();
    // A writer that is still there has a page cache, whatever its boot id is.
    assert_eq!(offsets(&reader_of(&scene), &durable()), placed[..2]);
    let mut copy = scene.copy();
    copy.boot_id ^= 1;
    assert_eq!(offsets(&reader_of(&copy), &durable()), placed);
    copy.overwrite(placed[3].get() + 100, &[0; 8]);
    assert_eq!(offsets(&reader_of(&copy), &skipping().durable(true)), placed[..3]);
    assert_eq!(offsets(&copy.open().unwrap(), &durable()), placed[..3]);
}

#[test]
fn an_open_store_that_shows_no_durable_offset_is_refused() {
    let scene = scene(FlushMode::Async);
    let log = scene.open().unwrap();
    half_synced(&log);
    let copy = scene.copy();
    // RocketMQ has neither cairnlog's fields in the checkpoint, nor the metrics.
    std::fs::write(copy.path().join("checkpoint"), [0; 4096]).unwrap();
    std::fs::remove_file(copy.path().join("metrics")).unwrap();
    for options in [durable(), durable().reverse(true)] {
        let first = reader_of(&copy).scan_with(&options).and_then(|mut it| it.next().transpose());
        assert_eq!(first.unwrap_err().status(), Status::Unsupported);
    }
    std::fs::remove_file(copy.path().join("abort")).unwrap();
    assert_eq!(offsets(&reader_of(&copy), &durable()).len(), 4);
}

#[test]
fn the_end_of_a_live_log_is_no_damage() {
    const COUNT: u32 = 3000;
    for mode in [FlushMode::Async, FlushMode::Sync] {
        let scene = scene(mode);
        let log = scene.open().unwrap();
        let reader = reader_of(&scene);
        thread::scope(|scope| {
            scope.spawn(|| {
                for number in 0..COUNT {
                    let body = number.to_be_bytes().repeat(1 + number as usize % 200);
                    log.append(&Message::new("t", &body).wait_store_ok(false)).unwrap();
                    if number % 50 == 49 {
                        log.flush().unwrap();
                    }
                }
            });
            let mut scan = reader.scan_with(&skipping().durable(true)).unwrap();
            for number in 0..COUNT {
                let message = scan.next_timeout(PATIENCE).unwrap().unwrap();
                assert!(message.body().starts_with(&number.to_be_bytes()));
                if number % 100 == 0 {
                    let mut newest = reader.scan_with(&skipping().reverse(true)).unwrap();
                    assert!(newest.next().unwrap().unwrap().end_offset() >= message.end_offset());
                    assert_eq!(newest.skipped(), []);
                }
            }
            assert_eq!(scan.skipped(), []);
        });
    }
}

#[test]
fn a_scan_of_a_closed_reader_does_not_look_complete() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    fill(&log, 9, 20_000);
    let reader = reader_of(&scene);
    let mut scan = reader.scan(log.min_offset()).unwrap();
    scan.next().unwrap().unwrap();
    reader.close();
    assert_eq!(scan.find_map(Result::err).unwrap().status(), Status::StoreClosed);
}
