//! The block index: tells a scan where records begin, and which parts of the log lack a topic, a
//! tag or a store time.
//!
//! Each log file has a file of the same name in `blockindex/`. It has an entry for each *block* of
//! about 16 KiB, and further entries that sum these up ([`crate::files::blocks`]). `search.rs`
//! finds the blocks that a scan needs, `borders.rs` the borders of records, and `writer.rs` writes
//! the files.
//!
//! **The index is never synced, and never changes an answer.** Another program or a power failure
//! can have cut the log, and other records can have been appended since. So each entry has an
//! *anchor*, which identifies its last record by position and CRC. Records are only appended, so an
//! anchor that fits proves that the log before it is the one that the entry describes. The checksum
//! of an entry covers the anchor before it. So the last anchor of a file vouches for all entries
//! that link to it, and each use compares that one with the log. What the index lacks is read from
//! the log.
//!
//! Only RocketMQ breaks this rule: the records that it has cut off can reappear after new ones. So
//! no index counts while the [`LockMark`] shows that RocketMQ has had the store.

mod borders;
mod search;
mod writer;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) use search::{BlockLocator, Query};
pub(crate) use writer::{BlockIndexWriter, remove_block_index};

use crate::files::blocks::{Anchor, BLOCK_BYTES, Node, Outline};
use crate::files::codec::RecordView;
use crate::files::codec::record::{CrcCheck, Parsed, parse};
use crate::files::lock::LockMark;
use crate::files::mapped::{MappedFile, MappedFileQueue};
use crate::sys::crc;
use crate::sys::disk::{Access, DiskFile};
use crate::types::names::BLOCK_INDEX_DIRECTORY;

/// A walk of so many bytes takes about as long as a look into a file of the index.
const NEAR_BYTES: u64 = 2 * BLOCK_BYTES;

/// The block index of a log, for reading. No call fails for its sake.
#[derive(Debug, Clone, Copy)]
pub struct BlockIndex<'l> {
    log: &'l MappedFileQueue,
}

impl<'l> BlockIndex<'l> {
    /// This costs nothing, because the log keeps what was read.
    pub fn of(log: &'l MappedFileQueue) -> Self {
        Self { log }
    }

    fn is_trusted(self) -> bool {
        let is_marked = |path| LockMark::is_set(self.log.disk(), path).unwrap_or(false);
        // A writer has removed the index of RocketMQ's log when it opened the store.
        self.log.blocks.writer.get().is_some()
            || self.log.blocks.is_trusted(&|| self.log.store_path.as_deref().is_some_and(is_marked))
    }

    fn open(self, file: &MappedFile) -> Option<Box<dyn DiskFile>> {
        self.log.disk().open(&path_of(self.log.store_path.as_deref()?, file), Access::Read).ok()
    }

    /// Whether the readable log has this record.
    fn fits(self, file: &MappedFile, anchor: Anchor) -> bool {
        let record = offsets(file, anchor.start..anchor.end);
        record.end <= self.log.committed().get() && anchor_of(file, record) == Some(anchor)
    }

    /// What the index knows of a file. Looks for new entries if the known ones lack much of a range
    /// of physical offsets.
    fn outline(self, file: &MappedFile, needed: Range<u64>) -> Arc<Outline> {
        if !self.is_trusted() {
            return Arc::default();
        }
        let is_enough = |outline: &Arc<Outline>| {
            let anchor = outline.anchor();
            (anchor == Anchor::default() || self.fits(file, anchor))
                && needed.end <= self.known_end(file, outline).max(needed.start) + NEAR_BYTES
        };
        self.log.blocks.outline(file.start()).filter(is_enough).unwrap_or_else(|| {
            if let Some(writer) = self.log.blocks.writer.get().and_then(|it| it.upgrade()) {
                writer.catch_up();
            }
            let read = |opened: Box<_>| Outline::read(&*opened, &|anchor| self.fits(file, anchor));
            self.log
                .blocks
                .keep_outline(file.start(), self.open(file).map(read).unwrap_or_default())
        })
    }

    /// The physical offset up to which an outline that fits has all records of its file.
    fn known_end(self, file: &MappedFile, outline: &Outline) -> u64 {
        let end = file.start() + u64::from(outline.anchor().end);
        let is_before_blank = file.end() <= self.log.committed().get()
            && u64::from(file.size_stored_at(end)) == file.end() - end;
        if is_before_blank { file.end() } else { end }
    }

    /// The node that an entry sums up. `None` for that of a leaf, or if the node is damaged.
    fn child(self, file: &MappedFile, parent: &Node, index: usize) -> Option<Arc<Node>> {
        if parent.is_leaf() {
            return None;
        }
        let load = || parent.read_child(index, &*self.open(file)?);
        self.log.blocks.child(file.start(), (parent, index), &load)
    }
}

fn path_of(store_path: &Path, file: &MappedFile) -> PathBuf {
    store_path.join(format!("{BLOCK_INDEX_DIRECTORY}/{:020}", file.start()))
}

/// The physical offsets of a range of indexes in a file.
fn offsets(file: &MappedFile, indexes: Range<u32>) -> Range<u64> {
    file.start() + u64::from(indexes.start)..file.start() + u64::from(indexes.end)
}

/// The index of a physical offset in a file, or that of the nearer end of the file.
fn index_in(file: &MappedFile, offset: u64) -> u32 {
    // A log file has at most 1 GiB.
    file.index(offset.min(file.end())) as u32
}

/// The anchor of the record in a range of physical offsets. `None` if there is no such record.
fn anchor_of(file: &MappedFile, record: Range<u64>) -> Option<Anchor> {
    if u64::from(file.size_stored_at(record.start)) != record.end - record.start {
        return None;
    }
    let bytes = file.stored_at(record.start)?;
    let Ok(Parsed::Record(layout)) = parse(bytes, record.start, CrcCheck::Skip) else {
        return None;
    };
    let (head, after_body) = RecordView::new(bytes, layout).around_body();
    let mut sum = crc::Pieces::new();
    sum.put(head);
    sum.put(after_body);
    let start = index_in(file, record.start);
    let end = index_in(file, record.end);
    Some(Anchor { start, end, crc: sum.sum() })
}
