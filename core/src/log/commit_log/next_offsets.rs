//! The next queue offsets of a store without consume queues. A clean shutdown saves them, so that
//! the next open does not have to read the whole log to count messages.
//!
//! The file is used only after a clean shutdown (there is no `abort` file), and is removed before
//! anything is appended. It is valid if the log still has the same last bytes before the end that
//! the file names. Each record contains its store time and its physical offset, so another log has
//! other bytes there. Recovery reads the records after that end, which RocketMQ may have appended.

use std::path::{Path, PathBuf};

use super::last_shutdown::LastShutdown;
use super::topics::TopicTable;
use super::walk_files::WalkStart;
use crate::files::codec::QueueKind;
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Disk, IfExists};

/// The name of the file in the store's directory. RocketMQ has a table of this name in memory.
pub(crate) const TOPIC_QUEUE_TABLE_FILE: &str = "topicqueuetable";
const MAGIC: &[u8; 8] = b"CAIRNTQ1";
/// The size limit of the file, in bytes. Enough for about two million queues.
const MAX_BYTES: usize = 64 << 20;
/// How many bytes before the end of the log are compared.
const TAIL_BYTES: u64 = 4096;

fn path_of(store_path: &Path) -> PathBuf {
    store_path.join(TOPIC_QUEUE_TABLE_FILE)
}

/// Whether a file begins as this one does.
pub(super) fn is_saved_offsets(content: &[u8]) -> bool {
    content.starts_with(MAGIC)
}

/// Writes the file when the store is closed. The log must be durable up to its committed end.
/// `timestamp_ms` is the store time of its newest record. Without the file, the next open only
/// takes longer.
pub(crate) fn write(
    disk: &dyn Disk,
    store_path: &Path,
    log: &MappedFileQueue,
    topics: &TopicTable,
    timestamp_ms: i64,
) -> Result<()> {
    let end = log.committed().get();
    debug_assert_eq!(log.durable().get(), end, "the log is not durable");
    let Some(tail_crc) = tail_crc(log, end)? else { return Ok(()) };
    let bytes = encode(end, tail_crc, timestamp_ms, topics);
    if bytes.len() > MAX_BYTES {
        return Ok(());
    }
    let path = path_of(store_path);
    disk.create_with(&path, &bytes).or_fail("cannot write", &path).inspect_err(|_| {
        // An incomplete file is of no use. Report the first error, not that of the removal.
        let _ = disk.remove(&path);
    })
}

/// Returns the queues as they were when the store was closed, and the position from which recovery
/// must read the log. `None` if it must read the whole log.
pub(crate) fn read(
    disk: &dyn Disk,
    store_path: &Path,
    log: &MappedFileQueue,
    before: LastShutdown,
) -> Result<Option<(TopicTable, WalkStart)>> {
    if !before.clean_stop {
        return Ok(None);
    }
    let Some(notes) = before.notes else { return Ok(None) };
    let path = path_of(store_path);
    let bytes = match disk.read_whole(&path, MAX_BYTES).if_exists() {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Ok(None),
        Err(error) => {
            tracing::warn!(%error, path = %path.display(), "unreadable: the whole log is read");
            return Ok(None);
        }
    };
    let Some(noted) = decode(&bytes) else {
        tracing::warn!(path = %path.display(), "damaged: the whole log is read");
        return Ok(None);
    };
    let end = noted.start.position;
    let same = end == notes.durable_offset
        && (log.min_offset()..=log.committed().get()).contains(&end)
        && tail_crc(log, end)? == Some(noted.tail_crc);
    Ok(same.then_some((noted.topics, noted.start)))
}

/// Removes the file without a sync. If a power failure brings it back, there is also an `abort`
/// file, so the file is not used. When the store removes `abort`, it syncs the directory.
pub(crate) fn remove(disk: &dyn Disk, store_path: &Path) -> Result<()> {
    let path = path_of(store_path);
    disk.remove(&path).if_exists().or_fail("cannot remove", &path).map(|_| ())
}

/// The checksum of the last bytes of the log before `end`, from one log file only. `None` if the
/// log is empty.
fn tail_crc(log: &MappedFileQueue, end: u64) -> Result<Option<u32>> {
    let Some(file) = end.checked_sub(1).and_then(|last| log.find(last)) else { return Ok(None) };
    let from = end.saturating_sub(TAIL_BYTES).max(file.start());
    let Some(pin) = log.pin(from) else { return Ok(None) };
    let length = usize::try_from(end - from).unwrap_or(usize::MAX);
    let Some(tail) = pin.bytes().get(..length) else { return Ok(None) };
    let crc = crc32fast::hash(tail);
    pin.check(length)?;
    Ok(Some(crc))
}

/// The content of the file.
struct Noted {
    topics: TopicTable,
    start: WalkStart,
    tail_crc: u32,
}

/// Encodes the file. All numbers are big-endian.
///
/// 1. The magic, the end of the log, the checksum of its last bytes, and the store time of its
///    newest record.
/// 2. For each queue: queue id, next queue offset, kind, length of the topic, topic.
/// 3. The checksum of everything before.
fn encode(end: u64, tail_crc: u32, timestamp_ms: i64, topics: &TopicTable) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&end.to_be_bytes());
    bytes.extend_from_slice(&tail_crc.to_be_bytes());
    bytes.extend_from_slice(&timestamp_ms.to_be_bytes());
    for queue in topics.queues() {
        let topic = queue.topic_name();
        // A queue whose topic has no kind never had a message. A topic that is too long is in no
        // log.
        let (Some(kind), Ok(length)) = (queue.topic.kind(), u16::try_from(topic.len())) else {
            continue;
        };
        bytes.extend_from_slice(&queue.queue_id.to_be_bytes());
        bytes.extend_from_slice(&queue.next_offset().to_be_bytes());
        bytes.push(u8::from(kind == QueueKind::Batch));
        bytes.extend_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(topic.as_bytes());
    }
    let crc = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&crc.to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<Noted> {
    let (covered, crc) = bytes.split_last_chunk()?;
    if crc32fast::hash(covered) != u32::from_be_bytes(*crc) {
        return None;
    }
    let mut rest = covered.strip_prefix(MAGIC)?;
    let position = u64::from_be_bytes(take(&mut rest)?);
    let tail_crc = u32::from_be_bytes(take(&mut rest)?);
    let timestamp_ms = i64::from_be_bytes(take(&mut rest)?);
    let topics = TopicTable::default();
    while !rest.is_empty() {
        let queue_id = i32::from_be_bytes(take(&mut rest)?);
        let next_offset = u64::from_be_bytes(take(&mut rest)?);
        let [kind] = take(&mut rest)?;
        let length = usize::from(u16::from_be_bytes(take(&mut rest)?));
        let (topic, behind) = rest.split_at_checked(length)?;
        rest = behind;
        let queue = topics.queue(std::str::from_utf8(topic).ok()?, queue_id);
        queue.topic.set_kind(if kind == 0 { QueueKind::Simple } else { QueueKind::Batch });
        queue.raise_next_offset(next_offset);
    }
    Some(Noted { topics, start: WalkStart { position, timestamp_ms }, tail_crc })
}

/// Removes the first `N` bytes from `rest` and returns them.
fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (first, behind) = rest.split_first_chunk()?;
    *rest = behind;
    Some(*first)
}
