//! The ends and the refusals of scans with times or a key.

use std::time::Duration;

use super::{offsets, reversed};
use crate::files::clock::Clock;
use crate::tests::scene::{Scene, fill};
use crate::{FlushMode, Log, Message, ScanOptions, Status};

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
