//! The search for a time in a long queue, with the hint of the block index.

use std::os::unix::fs::FileExt;

use super::fault_disk::Call;
use super::scene::{Scene, wait_for_queues};
use crate::{FlushMode, Message, Status, Store, TimeBoundary};

/// A queue of three files, whose messages are unevenly spread over the log. Returns their times.
fn filled() -> (Scene, Store, Vec<i64>) {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 512 << 10;
    let store = scene.open().unwrap();
    let mut times = Vec::new();
    for number in 0..3000 {
        if number % 7 == 0 {
            scene.clock.advance_wall_and_steady(2);
        }
        if (500..520).contains(&number) {
            store.append(&Message::new("other", &[b'x'; 50_000])).unwrap();
        }
        times.push(store.append(&Message::new("t", &[b'x'; 100])).unwrap().store_timestamp_ms);
    }
    wait_for_queues(&store);
    store.flush_queues().unwrap();
    (scene, store, times)
}

fn search(store: &Store, time_ms: i64) -> crate::Result<usize> {
    let found = store.offset_at_time("t", 0, time_ms, TimeBoundary::Lower)?;
    Ok(found.unwrap().get() as usize)
}

#[test]
fn it_finds_the_first_message_of_each_time_with_few_reads() {
    let (scene, store, times) = filled();
    scene.disk.forget_calls();
    let asked = times[0] - 1..times[2999] + 2;
    for time_ms in asked.clone().chain([i64::MIN, i64::MAX]) {
        assert_eq!(search(&store, time_ms).unwrap(), times.partition_point(|it| *it < time_ms));
    }
    // A plain binary search takes 11 or 12.
    let reads = scene.disk.count(Call::ReadAt, "consumequeue");
    assert!(reads < 7 * asked.count(), "{reads}");
}

#[test]
fn a_damaged_unit_gives_no_wrong_answer() {
    let (scene, store, times) = filled();
    let path = scene.path().join(format!("consumequeue/t/0/{:020}", 20_000));
    let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
    for number in (0..1000).step_by(3) {
        file.write_all_at(&0_u64.to_be_bytes(), number * 20).unwrap();
    }
    for time_ms in times.iter().copied().step_by(7) {
        match search(&store, time_ms) {
            Ok(found) => assert_eq!(found, times.partition_point(|it| *it < time_ms)),
            Err(error) => assert_eq!(error.status(), Status::Corruption),
        }
    }
}
