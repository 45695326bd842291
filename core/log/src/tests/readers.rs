//! How a reader finds the end of a log that has grown: in new files, and after many records.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use super::scene::Scene;
use crate::commit_log::ScanEnd;
use crate::files::codec::record::masked_crc;
use crate::read::WatchedLog;
use crate::sys::boot_id;
use crate::test_hooks::fault_disk::FaultDisk;
use crate::{FlushMode, Log, Message, PhysicalOffset, ReadOnlyLog};

/// The position of the committed offset in the file `metrics`.
const COMMITTED_AT: u64 = 15 * 8;
/// The bytes of a record before its body.
const HEAD_BYTES: u64 = 88;

/// A scene whose checkpoint learns of no append, with the boot id of this machine.
fn scene(segment_size_bytes: u64) -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = segment_size_bytes;
    scene.boot_id = boot_id().unwrap_or(0);
    scene
}

fn reader(scene: &Scene) -> ReadOnlyLog {
    Log::open_reader(scene.path(), &scene.options).unwrap()
}

fn append(log: &Log, count: usize, body: &[u8]) {
    for _ in 0..count {
        log.append(&Message::new("t", body)).unwrap();
    }
}

#[test]
fn each_call_finds_the_first_message_of_a_new_file() {
    let finds: [fn(&ReadOnlyLog, PhysicalOffset) -> bool; 4] = [
        |reader, at| reader.read_at(at).is_ok(),
        |reader, at| reader.max_offset() > at,
        |reader, at| reader.scan(at).is_ok_and(|scan| scan.count() == 1),
        |reader, at| reader.read_log(at, 9, 1 << 20).is_ok_and(|it| it.messages().len() == 1),
    ];
    for has_metrics in [true, false] {
        for finds in finds {
            let scene = scene(64 << 10);
            let log = scene.open().unwrap();
            if !has_metrics {
                fs::remove_file(scene.path().join("metrics")).unwrap();
            }
            let reader = reader(&scene);
            for _file in 0..5 {
                let appended = log.append(&Message::new("t", &[7; 40_000])).unwrap();
                assert!(finds(&reader, appended.physical_offset), "{appended:?}");
            }
        }
    }
}

#[test]
fn an_idle_look_needs_no_system_call() {
    let scene = scene(64 << 10);
    let log = scene.open().unwrap();
    let disk = FaultDisk::default();
    let watched = WatchedLog::open(&(Arc::new(disk.clone()) as _), scene.path(), &scene.options);
    let watched = watched.unwrap();
    // Some looks list the files, because that is due.
    let has_free_look = || {
        (0..1000).any(|_| {
            disk.forget_calls();
            watched.update_end();
            disk.made_count() == 0
        })
    };
    assert!(has_free_look());
    append(&log, 1, b"x");
    assert!(has_free_look());
    show_committed(scene.path(), 1 << 40);
    assert!(has_free_look());
}

fn show_committed(store: &Path, offset: u64) {
    let file = File::options().write(true).open(store.join("metrics")).unwrap();
    file.write_all_at(&offset.to_ne_bytes(), COMMITTED_AT).unwrap();
}

#[test]
fn a_wrong_offset_in_the_metrics_changes_no_end() {
    let scene = scene(4 << 20);
    let log = scene.open().unwrap();
    let mut body = [0; 10_000];
    body[9_999] = 1;
    append(&log, 1, &body);
    for distance in [-9_000, -95, -2, -1, 1, 2, 5_000, 4 << 20, 1 << 40] {
        let early = reader(&scene);
        append(&log, 40, &body);
        show_committed(scene.path(), log.max_offset().get().strict_add_signed(distance));
        for reader in [early, reader(&scene)] {
            assert_eq!(reader.max_offset(), log.max_offset(), "{distance}");
        }
    }
}

#[test]
fn the_checkpoint_of_another_log_changes_no_end() {
    let [other, scene] = [(); 2].map(|()| scene(1 << 20));
    append(&other.open().unwrap(), 300, &[7; 1000]);
    let log = scene.open().unwrap();
    append(&log, 400, &[0; 1001]);
    log.close().unwrap();
    fs::copy(other.path().join("checkpoint"), scene.path().join("checkpoint")).unwrap();
    assert_eq!(reader(&scene).max_offset(), log.max_offset());
}

/// The beginning of a record at a physical offset, without its properties of this length.
fn imitation(at: u64, properties_bytes: u16) -> Vec<u8> {
    let size = HEAD_BYTES as u32 + 5 + u32::from(properties_bytes);
    let mut bytes =
        [size, 0xDAA3_20A7, masked_crc(b"x"), 0, 0, 0, 0].map(u32::to_be_bytes).concat();
    bytes.extend(at.to_be_bytes());
    bytes.resize(HEAD_BYTES as usize - 1, 0);
    bytes.extend(b"\x01x\x01t");
    bytes.extend(properties_bytes.to_be_bytes());
    bytes
}

#[test]
fn a_body_that_imitates_a_record_changes_no_end() {
    let scene = scene(1 << 20);
    let log = scene.open().unwrap();
    // The imitation takes in the end of its record, and the next record up to its zeros.
    let mut body = vec![7; 100_000];
    body.extend(imitation(HEAD_BYTES + 100_000, 4 + HEAD_BYTES as u16 + 1));
    append(&log, 1, &body);
    log.close().unwrap();
    let log = scene.open().unwrap();
    append(&log, 1, &[1, 0, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(reader(&scene).max_offset(), log.max_offset());
}
