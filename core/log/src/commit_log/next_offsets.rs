//! The file `topicqueuetable`: the next queue offsets of a store without consume queues, at one
//! durable position between two appends. Recovery then need not read the whole log to count them.
//!
//! Closing writes it. While the store is open, it follows the syncs (`flush/offsets_saver.rs`).
//! [`super::durable`] decides whether it belongs to a log. If the file is missing, torn or old,
//! recovery reads more, and knows less of the log to be durable.

use std::io;
use std::path::{Path, PathBuf};

use super::topics::TopicTable;
use super::walk_files::WalkStart;
use crate::files::codec::QueueKind;
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};

/// The name of the file in the store's directory. RocketMQ has a table of this name in memory.
pub const TOPIC_QUEUE_TABLE_FILE: &str = "topicqueuetable";
const MAGIC: &[u8; 8] = b"CAIRNTQ1";
/// The size limit of the file, in bytes. Enough for about two million queues.
const MAX_BYTES: usize = 64 << 20;
/// How many bytes before the end of the log are compared.
pub(super) const TAIL_BYTES: u64 = 4096;
/// The size of the fields before the queues.
const HEAD_BYTES: usize = 28;
const CRC_BYTES: usize = 4;

fn path_of(store_path: &Path) -> PathBuf {
    store_path.join(TOPIC_QUEUE_TABLE_FILE)
}

/// Whether a file begins as this one does.
pub(super) fn is_saved_offsets(content: &[u8]) -> bool {
    content.starts_with(MAGIC)
}

/// The next offsets of all queues, which count exactly the records before a position.
#[derive(Debug)]
pub(crate) struct NextOffsets {
    start: WalkStart,
    /// The entries of the file.
    queues: Vec<u8>,
}

impl NextOffsets {
    /// The log must end at `start`, and no append may be running.
    pub(crate) fn take(topics: &TopicTable, start: WalkStart) -> Self {
        Self { start, queues: encode_queues(topics) }
    }

    pub(crate) fn position(&self) -> u64 {
        self.start.position
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.queues.len() as u64
    }

    /// Overwrites the file, which never gets shorter while a store is open. `finish` may sync it.
    /// The log must be durable up to the position.
    pub(crate) fn write(
        &self,
        store_path: &Path,
        log: &MappedFileQueue,
        finish: fn(&dyn DiskFile) -> io::Result<()>,
    ) -> Result<()> {
        debug_assert!(self.position() <= log.durable().get(), "the log is not durable");
        let Some(tail_crc) = tail_crc(log, self.position())? else { return Ok(()) };
        let bytes = encode(self, tail_crc);
        if bytes.len() > MAX_BYTES {
            return Ok(());
        }
        let disk = log.disk();
        let path = path_of(store_path);
        let write = || {
            let opened = disk.open(&path, Access::Write).if_exists()?;
            let file = opened.map_or_else(|| disk.create(&path, 0), Ok)?;
            file.write_all_at(&bytes, 0)?;
            finish(&*file)
        };
        write().or_fail("cannot write", &path).inspect_err(|_| {
            // An incomplete file is of no use. Report the first error, not that of the removal.
            let _ = disk.remove(&path);
        })
    }
}

/// The content of the file.
#[derive(Debug)]
pub struct SavedOffsets {
    bytes: Vec<u8>,
    pub start: WalkStart,
    pub(super) tail_crc: u32,
}

impl SavedOffsets {
    /// `None` if there is no file. Fails if it is damaged.
    pub fn read(disk: &dyn Disk, store_path: &Path) -> io::Result<Option<Self>> {
        let bytes = disk.read_whole(&path_of(store_path), MAX_BYTES).if_exists()?;
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the file is damaged");
        bytes.map(|bytes| decode(bytes).ok_or_else(damaged)).transpose()
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The queues with their next offsets. `None` if an entry cannot be read.
    pub(crate) fn topics(&self) -> Option<TopicTable> {
        decode_queues(self.bytes.get(HEAD_BYTES..self.bytes.len() - CRC_BYTES)?)
    }
}

/// Removes the file without a sync. If a power failure brings it back, it is still right.
pub(crate) fn remove(disk: &dyn Disk, store_path: &Path) -> Result<()> {
    let path = path_of(store_path);
    disk.remove(&path).if_exists().or_fail("cannot remove", &path).map(|_| ())
}

/// Removes a file that counts records which the log will not have any more.
pub(crate) fn remove_durably(disk: &dyn Disk, store_path: &Path) -> Result<()> {
    let path = path_of(store_path);
    disk.remove_durably(&path).if_exists().or_fail("cannot remove", &path).map(|_| ())
}

/// The checksum of the last bytes of the log before `end`, from one log file only. `None` if the
/// log is empty.
pub(super) fn tail_crc(log: &MappedFileQueue, end: u64) -> Result<Option<u32>> {
    let Some(file) = end.checked_sub(1).and_then(|last| log.find(last)) else { return Ok(None) };
    let from = end.saturating_sub(TAIL_BYTES).max(file.start());
    let Some(pin) = log.pin(from) else { return Ok(None) };
    let length = usize::try_from(end - from).unwrap_or(usize::MAX);
    let Some(tail) = pin.bytes().get(..length) else { return Ok(None) };
    let crc = crc32fast::hash(tail);
    pin.check(length)?;
    Ok(Some(crc))
}

/// Encodes the file. All numbers are big-endian.
///
/// 1. The magic, the end of the log, the checksum of its last bytes, and the store time of its
///    newest record.
/// 2. For each queue: queue id, next queue offset, kind, length of the topic, topic.
/// 3. The checksum of everything before.
fn encode(offsets: &NextOffsets, tail_crc: u32) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&offsets.start.position.to_be_bytes());
    bytes.extend_from_slice(&tail_crc.to_be_bytes());
    bytes.extend_from_slice(&offsets.start.timestamp_ms.to_be_bytes());
    bytes.extend_from_slice(&offsets.queues);
    let crc = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&crc.to_be_bytes());
    bytes
}

fn encode_queues(topics: &TopicTable) -> Vec<u8> {
    let mut bytes = Vec::new();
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
    bytes
}

fn decode(bytes: Vec<u8>) -> Option<SavedOffsets> {
    let (covered, crc) = bytes.split_last_chunk::<CRC_BYTES>()?;
    if crc32fast::hash(covered) != u32::from_be_bytes(*crc) {
        return None;
    }
    let mut rest = covered.strip_prefix(MAGIC)?;
    let position = u64::from_be_bytes(take(&mut rest)?);
    let tail_crc = u32::from_be_bytes(take(&mut rest)?);
    let timestamp_ms = i64::from_be_bytes(take(&mut rest)?);
    Some(SavedOffsets { bytes, start: WalkStart { position, timestamp_ms }, tail_crc })
}

fn decode_queues(mut rest: &[u8]) -> Option<TopicTable> {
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
    Some(topics)
}

/// Removes the first `N` bytes from `rest` and returns them.
fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (first, behind) = rest.split_first_chunk()?;
    *rest = behind;
    Some(*first)
}
