//! Complete files with correct checksums whose values no store would write. Fuzzing found these
//! cases.

use crate::files::codec::properties::PropertySource;
use crate::files::codec::record::{LogRecord, NewRecord, RecordFields, Stamp};
use crate::tests::scene::{SEGMENT, Scene, bodies};
use crate::types::offset::host::EncodedHost;
use crate::{
    EncodedBatch, Filter, FlushMode, Message, QueueOffset, ReadRequest, Status, encode_batch_item,
};

/// Encodes a complete record.
fn record(topic: &str, index: u64, physical_offset: u64) -> Vec<u8> {
    let host = EncodedHost::new(([127, 0, 0, 1], 10_911).into());
    let record = NewRecord::new(RecordFields {
        topic: topic.as_bytes(),
        queue_id: 0,
        body: b"body",
        flag: 0,
        sys_flag: 0,
        born_timestamp_ms: None,
        born_host: host,
        store_host: host,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        properties: PropertySource::raw(b""),
        record_crc: false,
    });
    let now_ms = 1_600_000_000_000;
    let stamp = Stamp { physical_offset, queue_offset: index, store_timestamp_ms: now_ms, now_ms };
    let mut bytes = Vec::new();
    record.unwrap().encode(stamp, &mut bytes);
    bytes
}

/// Makes a directory that has only a log. Its records have these topics and queue offsets.
pub(super) fn log_of(records: &[(&str, u64)]) -> Scene {
    let scene = Scene::new(FlushMode::Async);
    let mut bytes = Vec::new();
    for (topic, index) in records {
        bytes.extend(record(topic, *index, bytes.len() as u64));
    }
    bytes.resize(SEGMENT as usize, 0);
    std::fs::create_dir(scene.path().join("commitlog")).unwrap();
    std::fs::write(scene.file(0), bytes).unwrap();
    scene
}

/// The CRC of the body does not cover the queue offset. A very large one, times the 20 bytes of a
/// unit, does not fit into 64 bits. The dispatcher must skip such a record. It must neither panic
/// nor write the unit into another file.
#[test]
fn an_index_that_no_queue_reaches_is_passed_over() {
    let beyond = i64::MAX as u64;
    let scene = log_of(&[("t", 0), ("t", 1 << 62), ("t", beyond), ("t", 1), ("u", 1 << 60)]);
    for appended in 0..2 {
        let store = scene.open().unwrap();
        assert_eq!(bodies(&store).len(), 5 + appended);
        let end = QueueOffset::new(2 + appended as u64);
        assert_eq!(store.queue_range("t", 0).unwrap(), Some(QueueOffset::new(0)..end));
        assert_eq!(store.queue_range("u", 0).unwrap(), None);
        assert_eq!(store.append(&Message::new("t", b"b")).unwrap().queue_offset, end);
        store.close().unwrap();
    }
}

/// A log can skip queue offsets of half messages. Opening must not go through the gap one offset at
/// a time.
#[test]
fn a_gap_between_half_messages_does_not_hold_opening_up() {
    let half = |index| ("RMQ_SYS_TRANS_HALF_TOPIC", index);
    let scene = log_of(&[half(0), half(1 << 50), half((1 << 50) + 1), half(1 << 55)]);
    for _ in 0..2 {
        let store = scene.open().unwrap();
        assert_eq!(store.open_transactions().unwrap().len(), 4);
        store.close().unwrap();
    }
}

/// The checkpoint has the size of the log files, which counts if no file is left. Opening must
/// ignore an impossible size. Otherwise every append would panic, or the store would create a huge
/// file.
#[test]
fn a_noted_file_size_that_cannot_be_is_no_note() {
    for size in [0, 7, 1 << 40, u64::MAX] {
        let scene = Scene::new(FlushMode::Async);
        scene.open().unwrap().close().unwrap();
        let path = scene.path().join("checkpoint");
        let mut checkpoint = std::fs::read(&path).unwrap();
        let crc = |notes: &[u8]| u64::from(crc32fast::hash(notes)).to_be_bytes();
        assert_eq!(checkpoint[2112..2120], crc(&checkpoint[2048..2112]));
        checkpoint[2056..2064].copy_from_slice(&u64::to_be_bytes(size));
        let changed = crc(&checkpoint[2048..2112]);
        checkpoint[2112..2120].copy_from_slice(&changed);
        std::fs::write(&path, checkpoint).unwrap();
        let store = scene.open().unwrap();
        assert_eq!(store.segment_size_bytes(), SEGMENT);
        store.append(&Message::new("t", b"b")).unwrap();
        store.close().unwrap();
    }
}

/// A unit in a batch queue can have a wrong queue offset, beyond the end of the queue or before the
/// unit. A reader must neither stop there nor return the same messages again and again.
#[test]
fn a_wrong_index_in_a_batch_queue_does_not_hold_readers_up() {
    for (unit, index) in [(1, 1000), (0, 1000), (1, 0), (2, 0), (1, i64::MAX)] {
        let scene = Scene::new(FlushMode::Async);
        let store = scene.open().unwrap();
        let mut items = Vec::new();
        for _ in 0..3 {
            encode_batch_item(&mut items, 0, b"body", b"").unwrap();
        }
        let shared = Message::new("t", b"").tag("a");
        for _ in 0..3 {
            store.append_inner_batch(&EncodedBatch { shared, items: &items }).unwrap();
        }
        store.close().unwrap();
        let path = scene.path().join(format!("batchconsumequeue/t/0/{:020}", 0));
        let mut units = std::fs::read(&path).unwrap();
        units[unit * 46 + 28..][..8].copy_from_slice(&i64::to_be_bytes(index));
        std::fs::write(&path, units).unwrap();
        let store = scene.open().unwrap();
        for filter in [Filter::all(), Filter::tags("b").unwrap()] {
            let mut next = 0;
            while next < 9 {
                let request = ReadRequest::new("t", 0, next).filter(filter.clone());
                match store.read(&request) {
                    Ok(batch) => {
                        assert!(batch.next_offset() > next, "{unit} {index} at {next}");
                        next = batch.next_offset();
                    }
                    Err(error) => {
                        assert_eq!(error.status(), Status::Corruption, "{error}");
                        break;
                    }
                }
            }
        }
        store.close().unwrap();
    }
}
