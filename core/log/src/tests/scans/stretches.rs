//! Where a stretch ends. `model.rs` compares its messages.

use std::ops::ControlFlow;

use super::HEAD_BYTES;
use crate::tests::scene::{Scene, fill};
use crate::{FlushMode, Log, Message, Scan, ScanOptions, Status};

const ANY: usize = usize::MAX;

/// Begins a scan, and reads its first message.
fn begin(log: &Log, options: &ScanOptions<'_>) -> Scan {
    let mut scan = log.scan_with(options).unwrap();
    scan.next().unwrap().unwrap();
    scan
}

fn pass(scan: &mut Scan, max_bytes: usize, max_body_bytes: usize) -> ControlFlow<usize, usize> {
    scan.copy_stretch(max_bytes, max_body_bytes, &mut |_, _| {})
}

#[test]
fn a_stretch_ends_at_each_limit() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let placed = fill(&log, 8, 100);
    let large = log.append(&Message::new("t", &[b'x'; 101])).unwrap().physical_offset;
    let size = placed[1].get() as usize;
    let ended = |count| ControlFlow::Continue(count * size);

    let mut scan = begin(&log, &ScanOptions::new());
    assert_eq!(pass(&mut scan, size - 1, ANY), ended(0));
    assert_eq!(pass(&mut scan, 3 * size, ANY), ended(3));
    assert_eq!(pass(&mut scan, ANY, 100), ended(4));
    assert_eq!(scan.offset(), large);

    let mut scan = begin(&log, &ScanOptions::new().until(placed[3]));
    assert_eq!(pass(&mut scan, ANY, ANY), ended(2));
}

#[test]
fn a_stretch_ends_before_a_wrong_crc() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let placed = fill(&log, 5, 100);
    scene.overwrite(placed[3].get() + HEAD_BYTES, b"?");
    let mut scan = begin(&log, &ScanOptions::new());
    assert!(pass(&mut scan, ANY, ANY).is_break());
    assert_eq!(scan.offset(), placed[3]);
    assert_eq!(scan.next().unwrap().unwrap_err().status(), Status::Corruption);
}

#[test]
fn a_copy_does_not_count_if_the_file_was_shortened_meanwhile() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let placed = fill(&log, 3, 20_000);
    log.flush().unwrap();
    let mut scan = begin(&log, &ScanOptions::new());
    let stretch = scan.copy_stretch(ANY, ANY, &mut |bytes, _| {
        std::fs::File::options().write(true).open(scene.file(0)).unwrap().set_len(0).unwrap();
        assert!(bytes.to_vec().ends_with(&[0; 100]));
    });
    assert_eq!(stretch, ControlFlow::Break(0));
    assert_eq!(scan.offset(), placed[1]);
    assert_eq!(scan.next().unwrap().unwrap_err().status(), Status::WrongFileSize);
}
