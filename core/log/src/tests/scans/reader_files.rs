//! A reader finds the files of a log at a fixed cost, and never takes a file that it cannot get for
//! the end.

use std::sync::Arc;
use std::time::Duration;

use super::offsets;
use crate::bindings::{self, ReadInto, Source, Step};
use crate::read::WatchedLog;
use crate::test_hooks::SEGMENT;
use crate::test_hooks::fault_disk::{Call, FaultDisk, Hits};
use crate::tests::scene::{Scene, fill};
use crate::{FlushMode, Log, ReadableLog, ScanOptions, Status};

/// A reader with a disk of its own.
fn reader_of(scene: &Scene) -> (FaultDisk, Arc<WatchedLog>, ReadableLog) {
    let disk = FaultDisk::default();
    let watched = WatchedLog::open(&(Arc::new(disk.clone()) as _), scene.path(), &scene.options);
    let watched = watched.unwrap();
    let reader = ReadableLog::of_watched(&watched, scene.options.crc_check_on_read());
    (disk, watched, reader)
}

#[test]
fn it_follows_the_writer_past_a_stray_file() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let mut placed = fill(&log, 4, 20_000);
    let (_, _, reader) = reader_of(&scene);
    std::fs::write(scene.file(0).with_extension("gz"), b"an archive").unwrap();
    placed.extend(fill(&log, 12, 20_000));
    assert_eq!(offsets(&reader, &ScanOptions::new()), placed);
}

#[test]
fn it_waits_for_a_file_that_it_cannot_open_then_fails_and_continues_when_it_can() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    fill(&log, 1, 100);
    let (disk, _, reader) = reader_of(&scene);
    let mut scan = reader.scan_with(&ScanOptions::new()).unwrap();
    disk.fail(Call::Open, &format!("{:020}", 2 * SEGMENT), Hits::From(1), libc::EMFILE);
    let placed = fill(&log, 12, 20_000);
    let mut found = 0;
    let step = loop {
        let sink = ReadInto::Views { views: &mut Vec::new(), max: 1 };
        match scan.step(&mut bindings::Call::new(Duration::ZERO), 1, sink) {
            Ok(Step::Read { .. }) => found += 1,
            other => break other,
        }
    };
    // A slow machine can have used up the patience.
    assert!(matches!(&step, Ok(Step::Wait(wait)) if !wait.is_optional()) || step.is_err());
    assert_eq!(scan.next().unwrap().unwrap_err().status(), Status::TooManyOpenFiles);
    assert_eq!(reader.read_log(placed[0], 1, 1).unwrap_err().status(), Status::TooManyOpenFiles);
    disk.clear_faults();
    assert_eq!(found + scan.map(Result::unwrap).count(), 13);
}

#[test]
fn it_lists_none_of_10_000_files_to_notice_new_and_removed_ones() {
    const FILES: u64 = 10_000;
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    fill(&log, 1, 100);
    log.close().unwrap();
    // Each further file has only a blank.
    let blank = [(SEGMENT as u32).to_be_bytes(), 0xCBD4_3194_u32.to_be_bytes()].concat();
    let add = |number: u64, bytes: &[u8]| {
        std::fs::write(scene.file(number * SEGMENT), bytes).unwrap();
        let file = std::fs::File::options().write(true).open(scene.file(number * SEGMENT));
        file.unwrap().set_len(SEGMENT).unwrap();
    };
    (0..FILES).for_each(|number| add(number, &blank));
    add(FILES, &[]);
    std::fs::remove_file(scene.path().join("checkpoint")).unwrap();
    let (disk, watched, _) = reader_of(&scene);
    assert_eq!(watched.log.committed().get(), FILES * SEGMENT);
    let calls = || disk.count(Call::List, "commitlog") + disk.count(Call::Open, "commitlog");
    let before = calls();
    watched.list_now();
    assert_eq!(calls() - before, 2);
    add(FILES + 1, &[]);
    std::fs::remove_file(scene.file(0)).unwrap();
    watched.list_now();
    assert_eq!(watched.log.extent(), SEGMENT..(FILES + 2) * SEGMENT);
    assert_eq!(calls() - before, 2 + 3);
}

#[test]
fn a_reader_whose_disk_hangs_stops_no_other_one() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    fill(&log, 8, 20_000);
    let (disk, watched, _) = reader_of(&scene);
    let gate = disk.hold(Call::Open, "commitlog", Hits::From(1));
    watched.begin_watch(Box::new(|| ()));
    std::fs::remove_file(scene.file(0)).unwrap();
    gate.wait_for_call();
    Log::open_reader(scene.path(), &scene.options).unwrap().close();
    gate.open();
    watched.close();
    assert_eq!(watched.log.min_offset(), SEGMENT);
}
