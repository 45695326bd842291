//! Consume queue files. Simple queues are in `consumequeue/<topic>/<queue id>/<20 digits>` and have
//! units of 20 bytes. Queues of inner batches are in `batchconsumequeue/...` and have units of 46
//! bytes.
//!
//! A file name is the byte offset of the file's beginning in the queue. The number of a unit is its
//! position in the queue. In a simple queue this is also its queue offset. In a batch queue, the
//! unit has the queue offset of its first message and the number of its messages. If a simple queue
//! did not begin at 0, its first file has filler units. The last file has empty units after its
//! data.

use std::collections::HashSet;
use std::fs::{File, Metadata};
use std::io::{self, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use cairnlog::QueueKind;
use serde::Serialize;

use super::{
    NamedFile, i32_at, i64_at, if_exists, is_directory, list, name, number_of, partition_point,
    read_full,
};

/// The kinds of queues, their directories, and the size of their units in bytes.
const KINDS: [(QueueKind, &str, u64); 2] =
    [(QueueKind::Simple, "consumequeue", 20), (QueueKind::Batch, "batchconsumequeue", 46)];
/// The value of the size field in a filler unit.
const FILLER_SIZE: i32 = i32::MAX;
/// The least number of bytes to read at once: a multiple of both unit sizes.
const MIN_WINDOW_BYTES: usize = 20 * 23;
/// The largest number of bytes to read at once.
const MAX_WINDOW_BYTES: usize = MIN_WINDOW_BYTES * 140;
/// The memory that all queues of a store share for the bytes that they have read.
const ALL_WINDOWS_BYTES: usize = 8 << 20;

/// The unit of a message or an inner batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Unit {
    /// The queue offset of the first message.
    #[serde(rename = "queue_offset")]
    pub(crate) index: u64,
    /// The number of messages and queue offsets. 0 if the values in the unit are impossible.
    pub(crate) messages: u64,
    pub(crate) physical_offset: i64,
    /// The size of the record in bytes.
    pub(crate) size: i32,
    /// The hash of the tag, or the delivery time of a delayed message.
    pub(crate) tags_code: i64,
    /// The position of the unit in its queue, from 0.
    #[serde(skip)]
    pub(crate) number: u64,
    /// When the record was stored. Only the units of batches have this.
    #[serde(skip)]
    pub(crate) store_timestamp: Option<i64>,
}

impl Unit {
    fn decode(kind: QueueKind, number: u64, bytes: &[u8]) -> Self {
        let simple = Self {
            physical_offset: i64_at(bytes, 0),
            size: i32_at(bytes, 8),
            tags_code: i64_at(bytes, 12),
            number,
            index: number,
            messages: 1,
            store_timestamp: None,
        };
        if kind == QueueKind::Simple {
            return simple;
        }
        // The upper two of these four bytes are the number of messages.
        let messages = u64::try_from(i32_at(bytes, 36) >> 16).unwrap_or(0);
        let store_timestamp = Some(i64_at(bytes, 20));
        match u64::try_from(i64_at(bytes, 28)) {
            Ok(index) => Self { index, messages, store_timestamp, ..simple },
            Err(_) => Self { messages: 0, store_timestamp, ..simple },
        }
    }

    /// One past the last queue offset of the unit.
    pub(crate) fn index_end(&self) -> u64 {
        self.index.saturating_add(self.messages)
    }

    /// Whether the unit fills a queue offset before the queue's first message.
    pub(crate) fn is_filler(&self) -> bool {
        self.physical_offset == 0 && self.size == FILLER_SIZE
    }

    /// Whether the unit points to a message.
    pub(crate) fn is_message(&self) -> bool {
        self.physical_offset >= 0 && self.size > 0 && self.messages > 0 && !self.is_filler()
    }
}

/// The files of one queue.
#[derive(Debug)]
pub(crate) struct ConsumeQueue {
    /// The topic, which is also the name of the directory.
    pub(crate) topic: String,
    pub(crate) queue_id: i32,
    pub(crate) kind: QueueKind,
    unit_bytes: u64,
    pub(crate) path: PathBuf,
    /// The files in ascending order.
    pub(crate) files: Vec<NamedFile>,
    window: Option<Window>,
    /// The number of bytes to read at once.
    window_bytes: usize,
    /// The number after the batch unit that was found last. The next search tries this unit first.
    next_number: u64,
}

/// Bytes that were read from a file at once.
#[derive(Debug)]
struct Window {
    /// The byte offset of the first byte in the queue.
    start: u64,
    bytes: Vec<u8>,
}

/// All queues of a store, and paths that do not belong there.
#[derive(Debug, Default)]
pub(crate) struct ConsumeQueues {
    /// The queues, sorted by topic and queue id.
    pub(crate) queues: Vec<ConsumeQueue>,
    /// Files and directories with unexpected names.
    pub(crate) foreign: Vec<PathBuf>,
}

impl ConsumeQueues {
    /// Lists the queues of a store. Empty if the store has no queue directory.
    pub(crate) fn open(store: &Path) -> io::Result<Self> {
        let mut all = Self::default();
        for (kind, directory, _) in KINDS {
            // All queues of a topic are of one kind.
            let others: HashSet<_> = all.queues.iter().map(|queue| queue.topic.clone()).collect();
            for topic in list(&store.join(directory))? {
                let name = name(&topic);
                if is_directory(&topic)? && !others.contains(&name) {
                    all.add_topic(kind, &name, &topic)?;
                } else {
                    all.foreign.push(topic);
                }
            }
        }
        all.queues.sort_by(|a, b| (&a.topic, a.queue_id).cmp(&(&b.topic, b.queue_id)));
        let window_bytes = window_bytes(all.queues.len());
        all.queues.iter_mut().for_each(|queue| queue.window_bytes = window_bytes);
        Ok(all)
    }

    /// The names of all entries that can be the directory of a topic.
    pub(crate) fn topics(store: &Path) -> io::Result<Vec<String>> {
        let mut topics = Vec::new();
        for (_, directory, _) in KINDS {
            topics.extend(list(&store.join(directory))?.iter().map(|path| name(path)));
        }
        Ok(topics)
    }

    /// Lists the queues of one topic.
    pub(crate) fn of_topic(store: &Path, topic: &str) -> io::Result<Self> {
        let mut all = Self::default();
        for (kind, directory, _) in KINDS {
            let path = store.join(directory).join(topic);
            // A name with a slash would lead to another directory.
            if name(&path) == topic && is_directory(&path)? {
                all.add_topic(kind, topic, &path)?;
            }
        }
        Ok(all)
    }

    fn add_topic(&mut self, kind: QueueKind, topic: &str, directory: &Path) -> io::Result<()> {
        for path in list(directory)? {
            match name(&path).parse() {
                Ok(queue_id) if is_directory(&path)? => {
                    self.add(ConsumeQueue::new(kind, topic, queue_id, path))?;
                }
                _ => self.foreign.push(path),
            }
        }
        Ok(())
    }

    fn add(&mut self, mut queue: ConsumeQueue) -> io::Result<()> {
        for file in list(&queue.path)? {
            match named_file(&file)? {
                Some(named) => queue.files.push(named),
                // If retention has just removed the file, it is not reported.
                None if file.exists() => self.foreign.push(file),
                None => {}
            }
        }
        self.queues.push(queue);
        Ok(())
    }
}

/// The number of bytes that each of `queues` queues may read at once. The log can have their
/// messages in any order, so each queue keeps the bytes that it has read last.
fn window_bytes(queues: usize) -> usize {
    let share = ALL_WINDOWS_BYTES / queues.max(1) / MIN_WINDOW_BYTES * MIN_WINDOW_BYTES;
    share.clamp(MIN_WINDOW_BYTES, MAX_WINDOW_BYTES)
}

/// A queue file with its start and its size. `None` if the path is no queue file or no longer
/// exists.
fn named_file(path: &Path) -> io::Result<Option<NamedFile>> {
    let Some(start) = number_of(path) else {
        return Ok(None);
    };
    let metadata = if_exists(path.metadata())?.filter(Metadata::is_file);
    Ok(metadata.map(|metadata| NamedFile { path: path.to_path_buf(), start, size: metadata.len() }))
}

/// The range of messages in a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct QueueRange {
    /// The queue offset of the first message that the log still has.
    pub(crate) min_offset: u64,
    /// One past the queue offset of the last message.
    pub(crate) max_offset: u64,
    /// The first and the last unit of that range.
    pub(crate) ends: Option<(Unit, Unit)>,
}

/// One past the last unit of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct QueueEnd {
    /// Its number.
    pub(crate) number: u64,
    /// Its queue offset.
    pub(crate) index: u64,
}

impl ConsumeQueue {
    fn new(kind: QueueKind, topic: &str, queue_id: i32, path: PathBuf) -> Self {
        let unit_bytes = KINDS.iter().find(|known| known.0 == kind).map_or(1, |known| known.2);
        Self {
            topic: topic.to_owned(),
            queue_id,
            kind,
            unit_bytes,
            path,
            files: Vec::new(),
            window: None,
            window_bytes: MAX_WINDOW_BYTES,
            next_number: 0,
        }
    }

    /// The unit with this number. `None` if there is no file for it.
    pub(crate) fn unit(&mut self, number: u64) -> io::Result<Option<Unit>> {
        let Some(at) = number.checked_mul(self.unit_bytes) else {
            return Ok(None);
        };
        let size = self.unit_bytes;
        if self.window.as_ref().is_none_or(|window| !window.holds(at, size)) {
            self.window = self.read_window(at)?;
        }
        let bytes = self.window.as_ref().and_then(|window| window.unit(at, size));
        Ok(bytes.map(|bytes| Unit::decode(self.kind, number, bytes)))
    }

    /// The unit that has a queue offset.
    pub(crate) fn unit_at(&mut self, index: u64) -> io::Result<Option<Unit>> {
        if self.kind == QueueKind::Simple {
            return self.unit(index);
        }
        let has_it =
            |unit: &Unit| unit.is_message() && (unit.index..unit.index_end()).contains(&index);
        let mut unit = self.unit(self.next_number)?.filter(has_it);
        if unit.is_none() {
            let below = |unit: Unit| unit.is_message() && unit.index_end() <= index;
            let number = partition_point(self.numbers(), |number| {
                self.unit(number).map(|unit| unit.is_some_and(below))
            })?;
            unit = self.unit(number)?.filter(has_it);
        }
        self.next_number = unit.map_or(0, |unit| unit.number + 1);
        Ok(unit)
    }

    /// Lists the files again, because a writer may have added some.
    pub(crate) fn refresh(&mut self) -> io::Result<()> {
        self.window = None;
        self.files.clear();
        for path in list(&self.path)? {
            self.files.extend(named_file(&path)?);
        }
        Ok(())
    }

    /// The file that has the unit with this number, and the unit's position in it.
    pub(crate) fn locate(&self, number: u64) -> Option<(&Path, u64)> {
        let at = number.checked_mul(self.unit_bytes)?;
        let file = self.file_at(at)?;
        Some((&file.path, at - file.start))
    }

    fn file_at(&self, at: u64) -> Option<&NamedFile> {
        let file = self.files.iter().rev().find(|file| file.start <= at)?;
        (at - file.start < file.size).then_some(file)
    }

    fn read_window(&self, at: u64) -> io::Result<Option<Window>> {
        let Some(file) = self.file_at(at) else {
            return Ok(None);
        };
        let Some(mut handle) = if_exists(File::open(&file.path))? else {
            return Ok(None);
        };
        handle.seek(SeekFrom::Start(at - file.start))?;
        let mut bytes = vec![0; self.window_bytes];
        let length = read_full(&mut handle, &mut bytes)?;
        bytes.truncate(length);
        Ok(Some(Window { start: at, bytes }))
    }

    /// The number of the first unit that has a file.
    pub(crate) fn first_number(&self) -> u64 {
        self.files.first().map_or(0, |file| file.start.div_ceil(self.unit_bytes))
    }

    /// The numbers of all units that have a file.
    fn numbers(&self) -> Range<u64> {
        let first = self.first_number();
        let last = self.files.last();
        let end = last.map_or(first, |file| file.start.saturating_add(file.size) / self.unit_bytes);
        first..end
    }

    /// Whether its newest file has room for another unit, so that no later file can have existed.
    pub(crate) fn has_room(&mut self) -> io::Result<bool> {
        let Some(last) = self.numbers().next_back() else { return Ok(false) };
        Ok(self.unit(last)?.is_some_and(|unit| unit.size == 0))
    }

    /// Calls `look` for each unit from the first file on. Stops at the first unit that is neither a
    /// message nor a filler, and returns its position. Passes what retention removes meanwhile.
    pub(crate) fn walk(&mut self, mut look: impl FnMut(&Unit)) -> io::Result<QueueEnd> {
        loop {
            let end = self.walk_listed(&mut look)?;
            let is_at_empty_unit = self.unit(end.number)?.is_some();
            if is_at_empty_unit {
                return Ok(end);
            }
            self.refresh()?;
            if self.first_number() <= end.number {
                return Ok(end);
            }
        }
    }

    /// Like [`Self::walk`], but stops at a file that was removed.
    fn walk_listed(&mut self, mut look: impl FnMut(&Unit)) -> io::Result<QueueEnd> {
        let number = self.first_number();
        let index = if self.kind == QueueKind::Simple { number } else { 0 };
        let mut end = QueueEnd { number, index };
        while let Some(unit) = self.unit(end.number)? {
            if !unit.is_message() && !unit.is_filler() {
                break;
            }
            look(&unit);
            end = QueueEnd { number: end.number + 1, index: unit.index_end() };
        }
        Ok(end)
    }

    /// The range of messages. The log begins at `log_min_offset`.
    pub(crate) fn range(&mut self, log_min_offset: u64) -> io::Result<QueueRange> {
        let mut first: Option<(u64, Unit)> = None;
        let mut last: Option<Unit> = None;
        let log_min = i64::try_from(log_min_offset).unwrap_or(i64::MAX);
        let end = self.walk(|unit| {
            if unit.is_filler() {
                return;
            }
            if first.is_none() && unit.physical_offset >= log_min {
                first = Some((unit.index, *unit));
            }
            last = Some(*unit);
        })?;
        Ok(QueueRange {
            min_offset: first.map_or(end.index, |(index, _)| index),
            max_offset: end.index,
            ends: first.map(|(_, unit)| unit).zip(last),
        })
    }
}

impl Window {
    fn holds(&self, at: u64, size: u64) -> bool {
        at >= self.start && at + size <= self.start + self.bytes.len() as u64
    }

    fn unit(&self, at: u64, size: u64) -> Option<&[u8]> {
        let from = usize::try_from(at.checked_sub(self.start)?).ok()?;
        self.bytes.get(from..from + usize::try_from(size).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn unit(physical_offset: i64, size: i32, tags_code: i64) -> Vec<u8> {
        let mut bytes = physical_offset.to_be_bytes().to_vec();
        bytes.extend(size.to_be_bytes());
        bytes.extend(tags_code.to_be_bytes());
        bytes
    }

    fn queue_of(
        units: &[Vec<u8>],
        first_file: u64,
        units_per_file: usize,
    ) -> (tempfile::TempDir, ConsumeQueue) {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("consumequeue/T%1/3");
        fs::create_dir_all(&directory).unwrap();
        for (number, units) in units.chunks(units_per_file).enumerate() {
            let mut bytes = units.concat();
            bytes.resize(units_per_file * 20, 0);
            let start = first_file + (number * units_per_file * 20) as u64;
            fs::write(directory.join(format!("{start:020}")), bytes).unwrap();
        }
        fs::write(directory.join("note"), b"").unwrap();
        let mut all = ConsumeQueues::open(root.path()).unwrap();
        assert_eq!(all.foreign, [directory.join("note")]);
        assert_eq!(all.queues.len(), 1);
        let queue = all.queues.remove(0);
        assert_eq!((queue.topic.as_str(), queue.queue_id), ("T%1", 3));
        (root, queue)
    }

    #[test]
    fn filler_units_come_before_the_first_message() {
        let units =
            [unit(0, i32::MAX, 0), unit(0, i32::MAX, 0), unit(500, 100, -1), unit(600, 90, 7)];
        let (_root, mut queue) = queue_of(&units, 0, 3);
        let range = queue.range(0).unwrap();
        assert_eq!((range.min_offset, range.max_offset), (2, 4));
        assert_eq!(range.ends.unwrap().1.tags_code, 7);
        assert_eq!(queue.unit(3).unwrap().unwrap().physical_offset, 600);
        assert_eq!(queue.unit(6).unwrap(), None);
    }

    /// The log can have the messages of all queues in turn, so each queue keeps what it has read.
    #[test]
    fn many_queues_share_the_memory_of_a_few() {
        let kept = |count: usize| {
            let root = tempfile::tempdir().unwrap();
            for queue in 0..count {
                let directory = root.path().join(format!("consumequeue/t/{queue}"));
                fs::create_dir_all(&directory).unwrap();
                let file = File::create(directory.join("00000000000000000000")).unwrap();
                file.set_len(6_000_000).unwrap();
            }
            let mut queues = ConsumeQueues::open(root.path()).unwrap().queues;
            assert_eq!(queues.len(), count);
            assert!(queues.iter_mut().all(|queue| queue.unit(0).unwrap().is_some()));
            let bytes = |queue: &ConsumeQueue| queue.window.as_ref().unwrap().bytes.capacity();
            queues.iter().map(bytes).sum::<usize>()
        };
        assert_eq!(kept(1), MAX_WINDOW_BYTES);
        assert!(kept(1000) <= ALL_WINDOWS_BYTES);
    }

    #[test]
    fn units_below_the_log_do_not_count() {
        let units: Vec<_> = (0..7).map(|n| unit(n * 100, 100, 0)).collect();
        let (_root, mut queue) = queue_of(&units, 2000, 5);
        let range = queue.range(350).unwrap();
        assert_eq!((range.min_offset, range.max_offset), (104, 107));
        let range = queue.range(5000).unwrap();
        assert_eq!((range.min_offset, range.max_offset), (107, 107));
        assert_eq!(queue.locate(105).unwrap().1, 0);
    }
}
