//! Checks a store that was opened after a power failure.

use std::path::Path;

use super::disk::ModelDisk;
use super::journal::Image;
use super::session::{BATCH_TOPIC, GROUP, Record, Recorded, TOPIC, body_of, key_of, open_on};
use super::survival::Owed;
use crate::tests::scene::check_selecting_scans;
use crate::{Message, QueueOffset, ReadRequest, Store};

/// The records in the log.
#[derive(Debug, Clone, Copy)]
pub(super) struct Found {
    /// The number of records that the log has had, including those that retention removed.
    pub(super) records: usize,
    /// The physical offset at which the log begins.
    pub(super) min: u64,
}

/// How much to check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// Checks the store after opening, appends a message and closes it.
    Opened,
    /// Also opens the store once more and checks it again.
    Reopened,
}

macro_rules! hold {
    ($holds:expr, $($what:tt)+) => {
        if !$holds {
            return Err(format!($($what)+));
        }
    };
}

fn say(error: crate::Error) -> String {
    error.to_string()
}

/// Opens an image and returns the records in its log.
pub(super) fn recovered(image: &Image, recorded: &Recorded, boot_id: u64) -> Result<Found, String> {
    let root = tempfile::tempdir().unwrap();
    let disk = ModelDisk::plain(root.path(), image);
    let store = open_on(&disk, root.path(), &recorded.options, boot_id).map_err(say)?;
    check_log(&store, &recorded.history.records)
}

/// Opens an image and compares the store with the appended records and the promises.
pub(super) fn check(
    root: &Path,
    image: &Image,
    recorded: &Recorded,
    owed: &Owed,
    depth: Depth,
) -> Result<(), String> {
    let disk = ModelDisk::plain(root, image);
    let boot_id = recorded.boot_id + 1;
    let options = &recorded.options;
    let history = &recorded.history;
    let opened = open_on(&disk, root, options, boot_id);
    let store = opened.map_err(|error| format!("it does not open: {error}"))?;
    let found = check_log(&store, &history.records)?;
    let promised = history.records.partition_point(|record| record.end <= owed.durable);
    hold!(
        found.records >= promised.max(owed.records),
        "{} records are left, {promised} were durable at {} and {} found before",
        found.records,
        owed.durable,
        owed.records
    );
    hold!(found.min <= owed.most_min, "it begins at {}, not {}", found.min, owed.most_min);
    let last = history.records[..found.records].last();
    let is_in_batch = last.is_some_and(|last| last.is_continued);
    hold!(!(options.append_batch_mark && is_in_batch), "the log ends with a part of a batch");
    check_zeros_after_end(&disk, &store)?;
    if let Some(bytes) = &history.set_aside {
        let kept = disk.contents("lost+found");
        hold!(kept.iter().any(|(_, kept)| kept == bytes), "what was cut off was not kept");
    }
    let has_queues = options.consume_queue_enable;
    check_queues(&store, &history.records, found, has_queues)?;
    check_offsets(&store, recorded, owed)?;
    let appended = append(&store, &history.records, found)?;
    close(store)?;
    if depth == Depth::Opened {
        return Ok(());
    }
    let store = open_on(&disk, root, options, boot_id).map_err(say)?;
    hold!(store.recovery_report().clean_stop, "closing left it as if it had not been closed");
    hold!(
        store.recovery_report().damage.is_none(),
        "damage after closing: {:?}",
        store.recovery_report().damage
    );
    let mut records = history.records[..found.records].to_vec();
    records.push(appended);
    let again = check_log(&store, &records)?;
    hold!(again.records == records.len(), "{} records after closing, not one more", again.records);
    check_queues(&store, &records, again, has_queues)?;
    close(store)
}

fn close(store: Store) -> Result<(), String> {
    store.close().map_err(|error| format!("it does not close: {error}"))
}

/// Checks that the log has the appended records without a gap, from the beginning of a file to some
/// record.
fn check_log(store: &Store, records: &[Record]) -> Result<Found, String> {
    let min = store.min_offset().get();
    let first = records.partition_point(|record| record.start < min);
    let mut next = first;
    for message in store.scan_records(store.min_offset()).map_err(say)? {
        let message = message.map_err(|error| format!("record {next}: {error}"))?;
        let at = message.physical_offset().get();
        let Some(expected) = records.get(next) else {
            return Err(format!("a record at {at} that nobody appended"));
        };
        hold!(at == expected.start, "record {next} is at {at}, not at {}", expected.start);
        hold!(
            message.body() == expected.body
                && message.topic() == expected.topic
                && message.queue_id() == expected.queue_id
                && message.queue_offset().get() == expected.queue_offset,
            "record {next} at {at} is another one"
        );
        let keys = message.record().keys();
        let has_its_key = expected.key.iter().all(|key| keys == [key.as_str()]);
        hold!(has_its_key, "record {next} at {at} has the keys {keys:?}");
        next += 1;
    }
    let end = store.max_offset().get();
    let last = if next > first { records[next - 1].end } else { min };
    // After the last record there may be a blank to the end of the file.
    let blank = end.is_multiple_of(store.segment_size_bytes());
    hold!(end == last || blank, "the log ends at {end}, its last record at {last}");
    check_selecting_scans(store)?;
    Ok(Found { records: next, min })
}

/// Checks that there are only zeros after the end of the log. Other bytes could come back as
/// records later.
fn check_zeros_after_end(disk: &ModelDisk, store: &Store) -> Result<(), String> {
    let end = store.max_offset().get();
    for (name, bytes) in disk.contents("commitlog") {
        let start: u64 = name.parse().map_err(|_| format!("a file {name} in the log"))?;
        let within = end.saturating_sub(start).min(bytes.len() as u64) as usize;
        let used = bytes[within..].chunks(4096).any(|part| part != &[0; 4096][..part.len()]);
        hold!(!used, "something stands behind the end {end} of the log");
    }
    Ok(())
}

/// Checks that each queue continues after its last record. If the store has queues, each record of
/// the log must be in its queue and under its key, and there must be no others.
fn check_queues(
    store: &Store,
    records: &[Record],
    found: Found,
    has_queues: bool,
) -> Result<(), String> {
    let first = records.partition_point(|record| record.start < found.min);
    let there = &records[first..found.records];
    let mut queues: Vec<(&str, i32)> =
        there.iter().map(|record| (&*record.topic, record.queue_id)).collect();
    queues.sort_unstable();
    queues.dedup();
    for (topic, queue_id) in queues {
        let expected: Vec<_> = there
            .iter()
            .filter(|record| record.topic == topic && record.queue_id == queue_id)
            .collect();
        let end = expected.last().map_or(0, |newest| newest.queue_offset + newest.count);
        let next = store.next_queue_offset(topic, queue_id).get();
        hold!(next == end, "queue {topic} {queue_id} goes on at {next}, not {end}");
        if has_queues {
            check_queue(store, topic, queue_id, &expected)?;
        }
    }
    if !has_queues {
        return Ok(());
    }
    let mut asked: Vec<usize> = vec![0, there.len() / 2, there.len().saturating_sub(1)];
    asked.dedup();
    for record in asked.into_iter().filter_map(|at| there.get(at)) {
        let Some(key) = &record.key else { continue };
        let hits = store.query_key(&record.topic, key, 0, i64::MAX, 10).map_err(say)?;
        let at: Vec<_> = hits.iter().map(|hit| hit.physical_offset().get()).collect();
        // Each message of an inner batch has the key.
        let wanted: Vec<_> = (record.start..record.start + record.count).collect();
        hold!(at == wanted, "key {key} leads to {at:?}, not to {wanted:?}");
    }
    Ok(())
}

fn check_queue(
    store: &Store,
    topic: &str,
    queue_id: i32,
    expected: &[&Record],
) -> Result<(), String> {
    let (Some(oldest), Some(newest)) = (expected.first(), expected.last()) else {
        return Ok(());
    };
    let range = store.queue_range(topic, queue_id).map_err(say)?;
    let end = range.as_ref().map_or(0, |range| range.end.get());
    hold!(
        end == newest.queue_offset + newest.count,
        "queue {topic} {queue_id} ends at {end}, not behind {} of {}",
        newest.queue_offset,
        newest.count
    );
    let mut offset = oldest.queue_offset;
    let mut left = expected.iter();
    while offset < end {
        let request = ReadRequest::new(topic, queue_id, offset as i64).max_messages(1000);
        let batch = store.read(&request).map_err(say)?;
        hold!(
            !batch.messages().is_empty(),
            "queue {topic} {queue_id} has {:?} at {offset}",
            batch.outcome()
        );
        for message in batch.messages() {
            let at = message.physical_offset().get();
            let expected = left.next().map(|record| (record.start, record.queue_offset));
            hold!(
                expected == Some((at, message.queue_offset().get())),
                "queue {topic} {queue_id} leads to {at} at {offset}, not to {expected:?}"
            );
        }
        offset = batch.next_offset() as u64;
    }
    Ok(())
}

/// Checks that the committed offsets are as new as promised, unless the queue has lost the messages
/// before them.
fn check_offsets(store: &Store, recorded: &Recorded, owed: &Owed) -> Result<(), String> {
    for (&queue_id, &greatest) in &recorded.history.committed {
        let found = store.consumer_offset(GROUP, TOPIC, queue_id).map_err(say)?;
        let found = found.map(QueueOffset::get);
        let range = store.queue_range(TOPIC, queue_id).map_err(say)?;
        let end = range.map_or(0, |range| range.end.get());
        let least = owed.committed.get(&queue_id).map(|&offset| offset.min(end));
        hold!(
            found >= least && found <= Some(greatest) && found.is_none_or(|found| found <= end),
            "the group is at {found:?} in queue {queue_id}, not from {least:?} to {greatest}"
        );
    }
    Ok(())
}

/// Appends a message as long as the first lost record, so that it ends at the same position.
fn append(store: &Store, records: &[Record], found: Found) -> Result<Record, String> {
    // This topic takes only batches.
    let lost = records.get(found.records).filter(|lost| lost.topic != BATCH_TOPIC);
    let (topic, queue_id) = lost.map_or((TOPIC, 0), |lost| (&*lost.topic, lost.queue_id));
    let end = store.max_offset().get();
    let expected = records[..found.records]
        .iter()
        .filter(|record| record.topic == topic && record.queue_id == queue_id)
        .map(|record| record.queue_offset + record.count)
        .max()
        .unwrap_or(0);
    // The same number gives a body and a key of the same length. The other bytes are different.
    let length = lost.map_or(100, |lost| lost.body.len());
    let mut body = body_of(found.records, length);
    let filling = body.iter().position(|&byte| byte == b':').map_or(0, |at| at + 1);
    body[filling..].fill(b'n');
    let key = key_of(found.records);
    let keys = [key.as_str()];
    let message = Message::new(topic, &body).queue_id(queue_id).keys(&keys);
    let placed = store.append(&message).map_err(|error| format!("no append: {error}"))?;
    let start = placed.physical_offset.get();
    let rolled = start == end.next_multiple_of(store.segment_size_bytes());
    hold!(start == end || rolled, "what is appended comes to {start}, not to {end}");
    let offset = placed.queue_offset.get();
    hold!(offset == expected, "what is appended has the index {offset}, not {expected}");
    store.flush().map_err(|error| format!("no flush: {error}"))?;
    let durable = store.durable_offset();
    hold!(durable >= placed.end_offset(), "a flush left the log durable to {durable} only");
    Ok(Record {
        topic: topic.to_owned(),
        queue_id,
        queue_offset: offset,
        start,
        end: placed.end_offset().get(),
        body,
        count: 1,
        key: Some(key),
        is_continued: false,
    })
}
