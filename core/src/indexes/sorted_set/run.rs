//! A run: a file of sorted changes, which is written once.
//!
//! The file has blocks of changes, and then an index with the first entry and the CRC of each
//! block. The index is kept in memory, so a look-up reads one block.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::{Change, Entry};
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::crc;
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::sys::sync::Mutex;
use crate::types::status::Status;

const ENTRY_BYTES: usize = 25;
pub(super) const CHANGE_BYTES: usize = ENTRY_BYTES + 1;
const INDEX_ITEM_BYTES: usize = ENTRY_BYTES + 4;
/// A block has about 4 KiB. Tests have small ones, so that a few entries fill several.
const BLOCK_CHANGES: usize = if cfg!(test) { 5 } else { 157 };
const CACHED_BLOCKS: usize = 8;
/// A writer gathers this much before it writes.
const WRITE_BYTES: usize = 256 << 10;

/// What names a run, and tells it from another file of this name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunId {
    pub(crate) number: u64,
    pub(crate) changes: u64,
    /// How many of the changes remove an entry.
    pub(crate) removals: u64,
    pub(crate) index_crc: u32,
}

/// A change as it is in the file.
pub(super) type StoredChange = [u8; CHANGE_BYTES];
/// The changes of one block, or of several in a row.
type Changes = Arc<Vec<StoredChange>>;

#[derive(Debug)]
pub(super) struct Run {
    pub(super) id: RunId,
    path: PathBuf,
    file: Box<dyn DiskFile>,
    index: Vec<(Entry, u32)>,
    /// Blocks with their numbers, the one that was used last first.
    cache: Mutex<Vec<(usize, Changes)>>,
    sync_failed: AtomicBool,
}

pub(super) fn path_of(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:020}"))
}

fn damaged(path: &Path) -> Error {
    Error::new(Status::Corruption, "the file is missing or damaged").at_path(path)
}

#[inline]
pub(super) fn encode((Entry(kind, words), sign): Change) -> StoredChange {
    let mut stored = [kind; CHANGE_BYTES];
    stored[1..ENTRY_BYTES].copy_from_slice(words.map(u64::to_be_bytes).as_flattened());
    stored[ENTRY_BYTES] = sign.cast_unsigned();
    stored
}

#[inline]
pub(super) fn decode(stored: &StoredChange) -> Change {
    let entry = take_entry(stored).map_or(Entry(0, [0; 3]), |(entry, _)| entry);
    (entry, stored[ENTRY_BYTES].cast_signed())
}

/// Reads an entry, and returns the bytes after it, too.
#[inline]
fn take_entry(bytes: &[u8]) -> Option<(Entry, &[u8])> {
    let (kind, rest) = bytes.split_first()?;
    let ([first, second, third], rest) = rest.as_chunks() else { return None };
    Some((Entry(*kind, [*first, *second, *third].map(u64::from_be_bytes)), rest))
}

impl Run {
    fn new(id: RunId, path: PathBuf, file: Box<dyn DiskFile>, index: Vec<(Entry, u32)>) -> Self {
        Self { id, path, file, index, cache: Mutex::default(), sync_failed: AtomicBool::new(false) }
    }

    /// Fails with [`Status::Corruption`] if the file is not this run.
    pub(super) fn open(disk: &dyn Disk, directory: &Path, id: RunId) -> Result<Self> {
        let path = path_of(directory, id.number);
        let found = disk.find(&path).or_fail("cannot open", &path)?;
        let blocks = id.changes.div_ceil(BLOCK_CHANGES as u64);
        let index_at = id.changes.saturating_mul(CHANGE_BYTES as u64);
        let index_bytes = blocks.saturating_mul(INDEX_ITEM_BYTES as u64);
        if found.is_none_or(|found| found.size_bytes != index_at.saturating_add(index_bytes)) {
            return Err(damaged(&path));
        }
        let file = disk.open(&path, Access::Read).if_exists().or_fail("cannot open", &path)?;
        let file = file.ok_or_else(|| damaged(&path))?;
        let mut bytes = vec![0; index_bytes as usize];
        file.read_full_at(&mut bytes, index_at).or_fail("cannot read", &path)?;
        let item = |bytes: &[u8; INDEX_ITEM_BYTES]| {
            let (first, crc) = take_entry(bytes)?;
            Some((first, u32::from_be_bytes(crc.try_into().ok()?)))
        };
        let index: Option<_> = bytes.as_chunks().0.iter().map(item).collect();
        let index = if crc::sum(&bytes) == id.index_crc { index } else { None };
        let index = index.ok_or_else(|| damaged(&path))?;
        Ok(Self::new(id, path, file, index))
    }

    /// After a sync that failed, the system may take the pages for written. So the next one writes
    /// them again, or fails with [`Status::Corruption`] if the system has dropped them.
    pub(super) fn sync(&self) -> Result<()> {
        if self.sync_failed.load(Ordering::Relaxed) {
            self.write_again()?;
        }
        let synced = self.file.sync_all().or_fail("cannot sync", &self.path);
        self.sync_failed.store(synced.is_err(), Ordering::Relaxed);
        synced
    }

    fn write_again(&self) -> Result<()> {
        let mut written = 0;
        let mut write = |bytes: &[u8]| -> Result<()> {
            self.file.write_all_at(bytes, written).or_fail("cannot write", &self.path)?;
            written += bytes.len() as u64;
            Ok(())
        };
        for number in 0..self.index.len() {
            write(self.read(number..number + 1)?.as_flattened())?;
        }
        write(&self.encode_index())
    }

    fn encode_index(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.index.len() * INDEX_ITEM_BYTES);
        for (first, crc) in &self.index {
            bytes.extend_from_slice(&encode((*first, 0))[..ENTRY_BYTES]);
            bytes.extend_from_slice(&crc.to_be_bytes());
        }
        bytes
    }

    /// The changes of a block, from the cache if it is there. Empty after the last one.
    fn block(&self, number: usize) -> Result<Changes> {
        if number >= self.index.len() {
            return Ok(Changes::default());
        }
        let mut cache = self.cache.lock();
        if let Some(at) = cache.iter().position(|(cached, _)| *cached == number) {
            cache[..=at].rotate_right(1);
            return Ok(Arc::clone(&cache[0].1));
        }
        let block = self.read(number..number + 1)?;
        cache.truncate(CACHED_BLOCKS - 1);
        cache.insert(0, (number, Arc::clone(&block)));
        Ok(block)
    }

    /// Reads the blocks with these numbers in one call, and checks their CRCs.
    fn read(&self, numbers: Range<usize>) -> Result<Changes> {
        let first = (numbers.start * BLOCK_CHANGES) as u64;
        let count = (self.id.changes - first).min((numbers.len() * BLOCK_CHANGES) as u64);
        let mut changes = vec![[0; CHANGE_BYTES]; count as usize];
        let read = self.file.read_full_at(changes.as_flattened_mut(), first * CHANGE_BYTES as u64);
        read.or_fail("cannot read", &self.path)?;
        let mut blocks = changes.chunks(BLOCK_CHANGES).zip(&self.index[numbers]);
        if blocks.any(|(block, (_, expected))| crc::sum(block.as_flattened()) != *expected) {
            return Err(damaged(&self.path));
        }
        Ok(Arc::new(changes))
    }
}

/// A position in a run.
#[derive(Debug)]
pub(super) struct Cursor {
    run: Arc<Run>,
    changes: Changes,
    at: usize,
    /// The number of the block after `changes`.
    next_block: usize,
    blocks_per_read: usize,
}

impl Cursor {
    /// A cursor at the first change of `from` or a later entry. It uses the cache only if it reads
    /// one block at a time.
    pub(super) fn new(run: &Arc<Run>, from: Entry, blocks_per_read: usize) -> Result<Self> {
        let number = run.index.partition_point(|(first, _)| *first <= from).saturating_sub(1);
        let changes = run.block(number)?;
        let at = changes.partition_point(|stored| decode(stored).0 < from);
        let mut cursor =
            Self { run: Arc::clone(run), changes, at, next_block: number + 1, blocks_per_read };
        if at == cursor.changes.len() {
            cursor.read_on()?;
        }
        Ok(cursor)
    }

    /// `None` at the end.
    #[inline]
    pub(super) fn peek(&self) -> Option<Change> {
        self.changes.get(self.at).map(decode)
    }

    /// The changes from here on, as far as they are in memory.
    pub(super) fn ahead(&self) -> &[StoredChange] {
        &self.changes[self.at..]
    }

    /// Passes some of the changes [ahead](Self::ahead).
    #[inline]
    pub(super) fn advance(&mut self, count: usize) -> Result<()> {
        self.at += count;
        if self.at == self.changes.len() { self.read_on() } else { Ok(()) }
    }

    /// Moves to the next blocks, if there are any.
    #[cold]
    fn read_on(&mut self) -> Result<()> {
        let end = self.run.index.len().min(self.next_block + self.blocks_per_read);
        let numbers = self.next_block..end;
        self.changes = match numbers.len() {
            0 => return Ok(()),
            1 => self.run.block(numbers.start)?,
            _ => self.run.read(numbers)?,
        };
        self.next_block = end;
        self.at = 0;
        Ok(())
    }
}

/// Writes a new run.
#[derive(Debug)]
pub(super) struct RunWriter {
    run: Run,
    /// The changes that are not in the file yet. They begin with a block.
    buffer: Vec<u8>,
    written: u64,
}

impl RunWriter {
    pub(super) fn create(disk: &dyn Disk, directory: &Path, number: u64) -> Result<Self> {
        let path = path_of(directory, number);
        let file = disk.create(&path, 0).or_fail("cannot create", &path)?;
        let id = RunId { number, changes: 0, removals: 0, index_crc: 0 };
        Ok(Self { run: Run::new(id, path, file, Vec::new()), buffer: Vec::new(), written: 0 })
    }

    pub(super) fn number(&self) -> u64 {
        self.run.id.number
    }

    /// Adds a change of a later entry than all before.
    #[inline]
    pub(super) fn push(&mut self, stored: &StoredChange) -> Result<()> {
        if self.run.id.changes.is_multiple_of(BLOCK_CHANGES as u64) {
            self.begin_block(decode(stored).0)?;
        }
        self.buffer.extend_from_slice(stored);
        self.run.id.changes += 1;
        self.run.id.removals += u64::from(decode(stored).1 < 0);
        Ok(())
    }

    #[cold]
    fn begin_block(&mut self, first: Entry) -> Result<()> {
        if self.buffer.len() >= WRITE_BYTES {
            self.write_blocks()?;
        }
        self.run.index.push((first, 0));
        Ok(())
    }

    fn write_blocks(&mut self) -> Result<()> {
        let blocks = self.buffer.chunks(BLOCK_CHANGES * CHANGE_BYTES);
        for (block, (_, crc)) in blocks.rev().zip(self.run.index.iter_mut().rev()) {
            *crc = crc::sum(block);
        }
        self.write_buffer()
    }

    fn write_buffer(&mut self) -> Result<()> {
        let written = self.run.file.write_all_at(&self.buffer, self.written);
        written.or_fail("cannot write", &self.run.path)?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Completes the file, but does not sync it.
    pub(super) fn finish(mut self) -> Result<Run> {
        self.write_blocks()?;
        self.buffer = self.run.encode_index();
        self.run.id.index_crc = crc::sum(&self.buffer);
        self.write_buffer()?;
        self.run.index.shrink_to_fit();
        Ok(self.run)
    }
}
