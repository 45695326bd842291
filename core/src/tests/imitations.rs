//! A body can have the bytes of a record that is intact at its place. No way to read the log takes
//! these for a message.

use super::scene::{SEGMENT, Scene, fill};
use crate::files::codec::record::at;
use crate::{
    AppendResult, FlushMode, LogEntry, LogReader, Message, OnDamage, PhysicalOffset, ReadableStore,
    ScanOptions, Status, Store, backup,
};

/// The size of a record's fields before its body.
const HEAD_BYTES: u64 = 88;
/// The bytes of a body before and after its imitation.
const PADDING: [usize; 2] = [2000, 200];

/// Appends a message to the topic `t`, whose body imitates one of `payments`.
fn append_imitation(store: &Store) -> AppendResult {
    let other = Scene::new(FlushMode::Async).open().unwrap();
    let placed = other.append(&Message::new("payments", b"refund 1000")).unwrap();
    let mut record = other.read_at(placed.physical_offset).unwrap().bytes().to_vec();
    let own_offset = store.max_offset().get() + HEAD_BYTES + PADDING[0] as u64;
    record[at::PHYSICAL_OFFSET..][..8].copy_from_slice(&own_offset.to_be_bytes());
    let body = [&[7; PADDING[0]][..], &record, &[7; PADDING[1]]].concat();
    store.append(&Message::new("t", &body)).unwrap()
}

fn without_queues() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.consume_queue_enable = false;
    scene
}

/// The physical offsets of the messages that a scan returns, in both directions.
fn scanned(store: &ReadableStore) -> Vec<PhysicalOffset> {
    let [forwards, mut backwards] = [false, true].map(|reverse| {
        let options = ScanOptions::new().on_damage(OnDamage::Skip).reverse(reverse);
        let scan = store.scan_with(&options).unwrap();
        scan.map(|message| message.unwrap().physical_offset()).collect::<Vec<_>>()
    });
    backwards.reverse();
    assert_eq!(forwards, backwards);
    forwards
}

fn listed(scene: &Scene) -> Vec<PhysicalOffset> {
    let log = LogReader::open(scene.path()).unwrap();
    let messages = log.entries(log.min_offset()).filter_map(|entry| match entry {
        Ok(LogEntry::Message(message)) => Some(message.physical_offset()),
        Ok(LogEntry::Blank { .. }) | Err(_) => None,
    });
    messages.collect()
}

#[test]
fn no_search_after_damage_looks_into_the_body() {
    let whole = without_queues();
    let store = whole.open().unwrap();
    let before = fill(&store, 3, 100);
    let outer = append_imitation(&store);
    let after = fill(&store, 3, 100);
    store.close().unwrap();
    let [start, end] = [outer.physical_offset.get(), outer.end_offset().get()];
    let in_body = (start + 500, &b"?"[..]);
    for (case, harms) in [
        ("body", &[in_body][..]),
        ("end", &[(end - 100, &[0; 100])]),
        ("no size", &[(start, &[0; 4])]),
        ("larger size", &[(start + 2, &[0x40])]),
        ("magic", &[(start + 4, b"?")]),
        ("physical offset", &[(start + 30, b"?")]),
        ("larger body", &[(start + HEAD_BYTES - 2, &[0x40])]),
        ("body, and the head before", &[in_body, (before[2].get(), &[0; 100])]),
    ] {
        let mut scene = whole.copy();
        harms.iter().for_each(|(offset, bytes)| scene.overwrite(*offset, bytes));
        let damaged_from = harms.iter().map(|(offset, _)| *offset).fold(start, u64::min);
        let mut intact = [&before[..], &after].concat();
        intact.retain(|offset| offset.get() != damaged_from);

        assert_eq!(listed(&scene), intact, "{case}");
        let reader = Store::open_reader(scene.path(), &scene.options).unwrap();
        assert_eq!(scanned(&reader), intact, "{case}");

        let copy = tempfile::tempdir().unwrap();
        backup(scene.path(), &copy, &scene.options).unwrap();
        let places = std::fs::read_to_string(copy.path().join("backup-damaged-places")).unwrap();
        assert_eq!(places, format!("{damaged_from}-{end}\n"), "{case}");

        scene.options.consume_queue_enable = true;
        let store = scene.open().unwrap();
        let next = ["t", "payments"].map(|topic| store.next_queue_offset(topic, 0).get());
        assert_eq!(next, [7, 0], "{case}");
        assert_eq!(store.queue_range("payments", 0).unwrap(), None, "{case}");
    }
}

#[test]
fn an_imitation_in_a_torn_record_does_not_make_it_damage() {
    let running = without_queues();
    let store = running.open().unwrap();
    let intact = fill(&store, 3, 100);
    let outer = append_imitation(&store);
    // The mapping gets the size last, and a write gets the end last.
    for (offset, length) in [(outer.physical_offset.get(), 4), (outer.end_offset().get() - 99, 99)]
    {
        let killed = running.copy();
        killed.overwrite(offset, &vec![0; length]);
        assert_eq!(listed(&killed), intact);
        assert_eq!(scanned(&Store::open_reader(killed.path(), &killed.options).unwrap()), intact);
        assert_eq!(killed.open().unwrap().max_offset(), outer.physical_offset);
    }
}

#[test]
fn an_offset_after_an_imitation_is_not_in_damage() {
    let store = without_queues().open().unwrap();
    let inside = PhysicalOffset::new(append_imitation(&store).end_offset().get() - 50);
    assert_eq!(store.read_at(inside).unwrap_err().status(), Status::NotARecord);
}

#[test]
fn a_scan_continues_after_a_removed_file_that_ends_with_an_imitation() {
    let store = without_queues().open().unwrap();
    fill(&store, 1, SEGMENT as usize - 2800);
    let end = append_imitation(&store).end_offset();
    let next = fill(&store, 1, 1000)[0];
    assert_eq!(store.remove_before(next).unwrap().files, 1);
    assert_eq!(store.scan_records(end).unwrap().count(), 1);
}

#[test]
fn a_lost_file_is_noticed_after_one_that_ends_with_an_imitation() {
    let running = without_queues();
    let store = running.open().unwrap();
    fill(&store, 1, SEGMENT as usize - 2800);
    append_imitation(&store);
    fill(&store, 1, 1000);
    let killed = running.copy();
    std::fs::remove_file(killed.file(SEGMENT)).unwrap();
    // The file after that can have been created in advance.
    let _ = std::fs::remove_file(killed.file(2 * SEGMENT));
    assert_eq!(killed.open().unwrap_err().status(), Status::MissingFile);
}
