//! A run: a file of sorted changes, which is written once.
//!
//! The file has blocks of changes, and then an index with the first entry and the CRC of each
//! block. The index is kept in memory, so a look-up reads one block.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Change, Entry};
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::crc;
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::sys::sync::Mutex;
use crate::types::status::Status;

const ENTRY_BYTES: usize = 25;
const CHANGE_BYTES: usize = ENTRY_BYTES + 1;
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

type Block = Arc<[Change]>;

#[derive(Debug)]
pub(super) struct Run {
    pub(super) id: RunId,
    path: PathBuf,
    file: Box<dyn DiskFile>,
    index: Vec<(Entry, u32)>,
    /// Blocks with their numbers, the one that was used last first.
    cache: Mutex<Vec<(usize, Block)>>,
}

pub(super) fn path_of(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:020}"))
}

fn damaged(path: &Path) -> Error {
    Error::new(Status::Corruption, "the file is missing or damaged").at_path(path)
}

fn put_entry(bytes: &mut Vec<u8>, Entry(kind, words): Entry) {
    bytes.push(kind);
    bytes.extend_from_slice(words.map(u64::to_be_bytes).as_flattened());
}

/// Reads an entry, and returns the bytes after it, too.
fn take_entry(bytes: &[u8]) -> Option<(Entry, &[u8])> {
    let (kind, rest) = bytes.split_first()?;
    let ([first, second, third], rest) = rest.as_chunks() else { return None };
    Some((Entry(*kind, [*first, *second, *third].map(u64::from_be_bytes)), rest))
}

impl Run {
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
        let item = |bytes| {
            let (first, crc) = take_entry(bytes)?;
            Some((first, u32::from_be_bytes(crc.try_into().ok()?)))
        };
        let index: Option<_> = bytes.chunks_exact(INDEX_ITEM_BYTES).map(item).collect();
        let index = index.filter(|_| crc::sum(&bytes) == id.index_crc);
        let index = index.ok_or_else(|| damaged(&path))?;
        Ok(Self { id, path, file, index, cache: Mutex::default() })
    }

    pub(super) fn sync(&self) -> Result<()> {
        self.file.sync_all().or_fail("cannot sync", &self.path)
    }

    /// The changes of a block. Empty after the last one.
    fn block(&self, number: usize) -> Result<Block> {
        let Some((_, expected)) = self.index.get(number) else { return Ok(Block::default()) };
        let mut cache = self.cache.lock();
        if let Some(at) = cache.iter().position(|(cached, _)| *cached == number) {
            cache[..=at].rotate_right(1);
            return Ok(Arc::clone(&cache[0].1));
        }
        let before = (number * BLOCK_CHANGES) as u64;
        let count = (self.id.changes - before).min(BLOCK_CHANGES as u64) as usize;
        let mut bytes = [0; BLOCK_CHANGES * CHANGE_BYTES];
        let bytes = &mut bytes[..count * CHANGE_BYTES];
        let read = self.file.read_full_at(bytes, before * CHANGE_BYTES as u64);
        read.or_fail("cannot read", &self.path)?;
        if crc::sum(bytes) != *expected {
            return Err(damaged(&self.path));
        }
        let change = |bytes| match take_entry(bytes) {
            Some((entry, [sign])) => (entry, sign.cast_signed()),
            _ => (Entry(0, [0; 3]), 0),
        };
        let block: Block = bytes.chunks_exact(CHANGE_BYTES).map(change).collect();
        cache.truncate(CACHED_BLOCKS - 1);
        cache.insert(0, (number, Arc::clone(&block)));
        Ok(block)
    }
}

/// A position in a run.
#[derive(Debug)]
pub(super) struct Cursor {
    run: Arc<Run>,
    number: usize,
    block: Block,
    at: usize,
}

impl Cursor {
    /// A cursor at the first change of `from` or a later entry.
    pub(super) fn new(run: &Arc<Run>, from: Entry) -> Result<Self> {
        let number = run.index.partition_point(|(first, _)| *first <= from).saturating_sub(1);
        let block = run.block(number)?;
        let at = block.partition_point(|(entry, _)| *entry < from);
        let mut cursor = Self { run: Arc::clone(run), number, block, at };
        cursor.enter_next_block()?;
        Ok(cursor)
    }

    /// `None` at the end.
    pub(super) fn peek(&self) -> Option<Change> {
        self.block.get(self.at).copied()
    }

    pub(super) fn advance(&mut self) -> Result<()> {
        self.at += 1;
        self.enter_next_block()
    }

    fn enter_next_block(&mut self) -> Result<()> {
        if self.at == self.block.len() && self.number + 1 < self.run.index.len() {
            self.block = self.run.block(self.number + 1)?;
            (self.number, self.at) = (self.number + 1, 0);
        }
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
        let run = Run { id, path, file, index: Vec::new(), cache: Mutex::default() };
        Ok(Self { run, buffer: Vec::new(), written: 0 })
    }

    pub(super) fn number(&self) -> u64 {
        self.run.id.number
    }

    /// Adds a change of a later entry than all before.
    pub(super) fn push(&mut self, (entry, sign): Change) -> Result<()> {
        if self.run.id.changes.is_multiple_of(BLOCK_CHANGES as u64) {
            if self.buffer.len() >= WRITE_BYTES {
                self.write_blocks()?;
            }
            self.run.index.push((entry, 0));
        }
        put_entry(&mut self.buffer, entry);
        self.buffer.push(sign.cast_unsigned());
        self.run.id.changes += 1;
        self.run.id.removals += u64::from(sign < 0);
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
        for (first, crc) in &self.run.index {
            put_entry(&mut self.buffer, *first);
            self.buffer.extend_from_slice(&crc.to_be_bytes());
        }
        self.run.id.index_crc = crc::sum(&self.buffer);
        self.write_buffer()?;
        self.run.index.shrink_to_fit();
        Ok(self.run)
    }
}
