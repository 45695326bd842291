//! The ends and the refusals of scans with times or a key.

use std::time::Duration;

use super::{offsets, reversed};
use crate::files::clock::Clock;
use crate::tests::scene::{Scene, fill};
use crate::{FlushMode, Log, Message, PhysicalOffset, ScanOptions, Status};

#[test]
fn a_key_or_times_without_a_meaning_are_refused() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    fill(&log, 1, 100);
    let now_ms = scene.clock.wall_ms();
    for options in [
        ScanOptions::new().key(""),
        ScanOptions::new().key("two keys"),
        ScanOptions::new().from_time(now_ms / 1000),
        ScanOptions::new().until_time(now_ms / 1000),
        reversed().from_time(now_ms).until_time(now_ms - 1),
    ] {
        let error = log.scan_with(&options).unwrap_err();
        assert_eq!(error.status(), Status::InvalidArgument, "{options:?}");
    }
    let crossed = ScanOptions::new().from_time(now_ms + 9000).until_time(now_ms + 8000);
    assert!(log.scan_with(&crossed).unwrap().next_timeout(Duration::MAX).unwrap().is_none());
    assert_eq!(offsets(&log, &reversed().from_time(0).until_time(i64::MAX)).len(), 1);
}

#[test]
fn a_wait_ends_for_good_once_a_message_of_any_topic_is_too_late() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let append = |topic| log.append(&Message::new(topic, b"20 pears")).unwrap();
    let options =
        ScanOptions::new().topic("orders").until_time(append("orders").store_timestamp_ms);
    let reader = Log::open_reader(scene.path(), &scene.options).unwrap();
    let mut scans = [log.scan_with(&options).unwrap(), reader.scan_with(&options).unwrap()];
    // The clock can be set back.
    scene.clock.set_wall_by(5000);
    for scan in &mut scans {
        assert_eq!(scan.by_ref().count(), 1);
        assert!(!scan.is_finished());
    }
    append("other");
    for scan in &mut scans {
        assert!(scan.next_timeout(Duration::MAX).unwrap().is_none());
        assert!(scan.is_finished());
    }

    log.close().unwrap();
    // RocketMQ writes this when it starts.
    std::fs::write(scene.path().join("lock"), "lock").unwrap();
    let mut scan = reader.scan_with(&options).unwrap();
    assert_eq!(scan.by_ref().count(), 1);
    assert!(!scan.is_finished());
}

const MINUTE_MS: i64 = 60_000;

/// A log whose messages were appended a minute apart. The clock was a day ahead for the second and
/// the third one. Returns their offsets, and the right time of the first one.
fn after_a_wrong_clock(scene: &Scene, log: &Log) -> (Vec<PhysicalOffset>, i64) {
    let begin_ms = scene.clock.wall_ms();
    let mut placed = Vec::new();
    for error_ms in [0, 1, 1, 0, 0, 0].map(|days| days * 24 * 60 * MINUTE_MS) {
        scene.clock.set_wall_by(error_ms);
        placed.extend(fill(log, 1, 20_000));
        scene.clock.set_wall_by(MINUTE_MS - error_ms);
    }
    log.flush().unwrap();
    (placed, begin_ms)
}

#[test]
fn a_span_has_its_messages_after_the_clock_was_ahead() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let (placed, begin_ms) = after_a_wrong_clock(&scene, &log);
    for (minutes, count) in [(-1, 0), (0, 1), (2, 1), (3, 4), (4, 5), (9, 6)] {
        let options = ScanOptions::new().topic("t").until_time(begin_ms + minutes * MINUTE_MS);
        assert_eq!(offsets(&log, &options), placed[..count], "{minutes}");
        assert!(offsets(&log, &options.reverse(true)).iter().rev().eq(&placed[..count]));
    }

    let soon = ScanOptions::new().until_time(scene.clock.wall_ms() + MINUTE_MS);
    let mut waiting = log.scan_with(&soon).unwrap();
    assert_eq!(waiting.by_ref().count(), 6);
    for is_in_time in [true, false] {
        assert!(!waiting.is_finished());
        scene.clock.set_wall_by(MINUTE_MS);
        fill(&log, 1, 100);
        assert_eq!(waiting.by_ref().count(), usize::from(is_in_time));
    }
    assert!(waiting.is_finished());
}

#[test]
fn names_and_bookmarks_get_each_message_once_from_spans() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let (placed, begin_ms) = after_a_wrong_clock(&scene, &log);
    let mut by_name = Vec::new();
    let mut by_bookmark = Vec::new();
    let mut bookmark = None;
    for minutes in -1..8 {
        let mut options = ScanOptions::new().until_time(begin_ms + minutes * MINUTE_MS);
        let mut scan = log.scan_with(&options.clone().name("export")).unwrap();
        by_name.extend(scan.by_ref().map(|it| it.unwrap().physical_offset()));
        scan.commit().unwrap();

        options.bookmark = bookmark;
        let mut scan = log.scan_with(&options).unwrap();
        by_bookmark.extend(scan.by_ref().map(|it| it.unwrap().physical_offset()));
        bookmark = Some(scan.bookmark().unwrap());
    }
    assert_eq!((&by_name, &by_bookmark), (&placed, &placed));
}
