//! What a broker finds in `timerlog/` and `config/timercheck`. The tests with stock RocketMQ let
//! real brokers read them.

use std::collections::BTreeMap;
use std::time::Duration;

use super::scene::{Scene, wait_for_queues};
use crate::files::clock::Clock;
use crate::files::codec::{read_i32, read_i64};
use crate::types::names::TIMER_TOPIC;
use crate::{FlushMode, LogReader, Message, PhysicalOffset, Store};

fn append(store: &Store, key: &str, seconds: u64) {
    let keys = [key];
    let message = Message::new("mails", key.as_bytes()).keys(&keys);
    store.append(&message.delay(Duration::from_secs(seconds))).unwrap();
}

/// The bodies that a broker takes in: from the chains of the slots that it reads, and then from the
/// queue after the record of the last unit.
fn taken_by_broker(scene: &Scene) -> Vec<String> {
    let check = std::fs::read(scene.path().join("config/timercheck")).unwrap();
    let [read_ms, synced, _, limit] = [0, 8, 16, 24].map(|at| read_i64(&check, at).unwrap());
    assert!(synced == 0 && !scene.path().join("timerwheel").exists(), "it makes its own wheel");
    let files = std::fs::read_dir(scene.path().join("timerlog")).unwrap().flatten();
    let mut units = BTreeMap::new();
    let mut slots = BTreeMap::new();
    for file in files.map(|file| (file.file_name(), file.path())).collect::<BTreeMap<_, _>>() {
        let start: i64 = file.0.to_str().unwrap().parse().unwrap();
        let mut bytes = vec![0; 4096];
        std::io::Read::read(&mut std::fs::File::open(file.1).unwrap(), &mut bytes).unwrap();
        let found = bytes.chunks(52).take_while(|unit| read_i32(unit, 12).is_some_and(|it| it > 0));
        for (unit, at) in found.zip((start..).step_by(52)) {
            units.insert(at, (read_i64(unit, 4).unwrap(), read_i64(unit, 28).unwrap()));
            slots.insert(read_i64(unit, 16).unwrap() + i64::from(read_i32(unit, 24).unwrap()), at);
        }
    }
    let log = LogReader::open_with(scene.path(), &scene.options).unwrap();
    let records = log.entries(PhysicalOffset::new(0)).filter_map(|entry| match entry.unwrap() {
        crate::LogEntry::Message(message) if message.topic() == TIMER_TOPIC => Some(message),
        _ => None,
    });
    let records: BTreeMap<_, _> = records.map(|it| (it.physical_offset().to_i64(), it)).collect();
    let chains = slots.range(read_ms..).flat_map(|(_, last)| {
        std::iter::successors(units.get(last), |(previous, _)| units.get(previous))
    });
    let last = &records[&units.values().next_back().unwrap().1];
    let next = limit.min(last.queue_offset().to_i64() + 1);
    let queued = records.values().filter(|message| message.queue_offset().to_i64() >= next);
    let all = chains.map(|(_, offset)| &records[offset]).chain(queued);
    let mut bodies: Vec<String> = all.map(|message| message.text().unwrap().into()).collect();
    bodies.sort_unstable();
    bodies
}

#[test]
fn after_each_close_a_broker_gets_exactly_what_waits() {
    let scene = Scene::new(FlushMode::Async);
    let session = |work: &dyn Fn(&Store)| {
        let store = scene.open().unwrap();
        work(&store);
        store.close().unwrap();
        taken_by_broker(&scene)
    };
    let first = session(&|store| {
        for (key, seconds) in [("a", 1), ("b", 60), ("c", 60), ("d", 30_000_000), ("e", 60)] {
            append(store, key, seconds);
        }
        assert_eq!(store.cancel("mails", "e").unwrap(), 1);
    });
    assert_eq!(first, ["a", "b", "c", "d"]);
    let check = || std::fs::read(scene.path().join("config/timercheck")).unwrap();
    let before = check();
    assert_eq!(session(&|store| append(store, "f", 90)), ["a", "b", "c", "d", "f"]);
    assert!(check() == before, "a broker finds a new job in the queue");
    scene.clock.advance_wall_and_steady(1000);
    assert_eq!(session(&|store| _ = store.deliver_due()), ["b", "c", "d", "f"]);
    assert_eq!(session(&|store| _ = store.cancel("mails", "d").unwrap()), ["b", "c", "f"]);
}

/// A broker skips the slots that are a week old.
#[test]
fn overdue_jobs_get_a_slot_that_a_broker_reads() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.schedule_enable = false;
    let store = scene.open().unwrap();
    append(&store, "a", 60);
    store.close().unwrap();
    scene.clock.advance_wall_and_steady(40 * 86_400_000);
    scene.open().unwrap().close().unwrap();
    let check = std::fs::read(scene.path().join("config/timercheck")).unwrap();
    assert_eq!(scene.clock.wall_ms() - read_i64(&check, 0).unwrap(), 3_600_000);
    assert_eq!(taken_by_broker(&scene), ["a"]);
}

#[test]
fn after_a_kill_a_broker_repeats_only_the_last_seconds() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    append(&store, "early", 1);
    append(&store, "lately", 14);
    append(&store, "waits", 600);
    for _ in 0..7 {
        scene.clock.advance_wall_and_steady(2000);
        scene.clock.advance_monotonic(2000);
        store.deliver_due();
        store.flush().unwrap();
    }
    append(&store, "new", 600);
    wait_for_queues(&store);
    assert_eq!(store.next_queue_offset("mails", 0).get(), 2);
    let mut taken = taken_by_broker(&scene.copy());
    taken.retain(|body| body != "lately");
    assert_eq!(taken, ["new", "waits"]);
}

/// A broker does not start with files of another size than its `mappedFileSizeTimerLog`.
#[test]
fn the_timer_log_keeps_the_size_of_its_files() {
    let scene = Scene::new(FlushMode::Async);
    scene.open().unwrap().close().unwrap();
    std::fs::create_dir(scene.path().join("timerlog")).unwrap();
    std::fs::write(scene.path().join(format!("timerlog/{:020}", 1024)), [0; 1024]).unwrap();
    for name in ["timerwheel", "timerwheel.52"] {
        std::fs::write(scene.path().join(name), b"of a broker").unwrap();
    }
    let store = scene.open().unwrap();
    let keys: Vec<String> = (10..60).map(|number| number.to_string()).collect();
    keys.iter().for_each(|key| append(&store, key, 60));
    store.close().unwrap();
    assert_eq!(taken_by_broker(&scene), keys);
    let files = std::fs::read_dir(scene.path().join("timerlog")).unwrap().flatten();
    assert_eq!(files.map(|file| file.metadata().unwrap().len()).collect::<Vec<_>>(), [1024; 3]);
    assert!(!scene.path().join("timerwheel.52").exists());
}
