//! The records of one key, in pages that can begin anywhere in the log.
//!
//! A chain leads only from a newer entry to an older one. So a page needs an entry of its key at or
//! after its end. The chain from the newest entry finds one soon if few follow. A search in the
//! entries themselves, which are in the order of the log, finds one soon if the key is frequent.
//! The two take turns, so a page costs about twice as much as the better one at most.

use std::ops::{ControlFlow, Range};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use super::file::{IndexFile, Wanted};
use super::keys::key_hash;
use super::layout::{ENTRY_BYTES, IndexEntry};
use super::{Index, MAX_OPEN_FILES};
use crate::indexes::consume_queue::partition_point;
use crate::runtime::error::{Error, Result};
use crate::sys::disk::DiskFile;
use crate::types::status::Status;

/// In one turn, a chain is followed for so many entries, or so many are read in a row. Both take
/// about as long.
const CHAINED_PER_TURN: usize = 8;
const SEARCHED_PER_TURN: u32 = 512;
/// A page from a physical offset on first looks whether about so many records are all that follow.
const FEW_RECORDS: usize = 4;

/// The entries of a topic and a key that the index had at one moment, and perhaps later ones. Its
/// calls fail if a file of that moment is damaged or gone.
#[derive(Debug)]
pub(crate) struct KeyHistory {
    index: Arc<Index>,
    hash: u32,
    /// The newest one comes first.
    pending: Vec<u64>,
    /// Weak, so that a file that retention removes is closed.
    files: Vec<Weak<IndexFile>>,
}

/// The records that may have a key.
#[derive(Debug)]
pub(crate) struct KeyPage {
    /// The physical offsets for which the page is complete.
    pub(crate) part: Range<u64>,
    /// The newest one comes first. They can include the neighbours of the part.
    pub(crate) offsets: Vec<u64>,
}

/// The result of a search for an entry after a physical offset.
enum Sought {
    Entry {
        number: u32,
        offset: u64,
    },
    /// The chain was faster. It has so many such entries.
    Chain {
        count: usize,
    },
}

impl Index {
    pub(crate) fn history(self: &Arc<Self>, topic: &str, key: &str) -> KeyHistory {
        let hash = key_hash(topic, key);
        // Pending keys come first, because they may move to a file meanwhile.
        let pending = self.pending.read().offsets_of(hash);
        let files = self.files.read().iter().map(Arc::downgrade).collect();
        KeyHistory { index: Arc::clone(self), hash, pending, files }
    }

    /// The physical offset and the store time of the last record in the files. Fails if the newest
    /// entry of a file is missing from its chain, because its slots may then be lost.
    pub(crate) fn checked_end(&self) -> Result<Option<(u64, i64)>> {
        let files = self.files.read().clone();
        for file in &files {
            if !file.is_whole(&*self.disk)? {
                return Err(broken(file));
            }
        }
        let last = files.iter().map(|file| file.header()).rfind(|header| !header.is_empty());
        Ok(last.map(|header| (header.end_offset, header.end_ms)))
    }
}

impl KeyHistory {
    pub(crate) fn hash(&self) -> u32 {
        self.hash
    }

    /// A page of about `count` records that ends at a physical offset.
    pub(crate) fn page_before(&self, end: u64, count: usize) -> Result<KeyPage> {
        let mut page = KeyPage { part: 0..end, offsets: Vec::new() };
        self.visit_before(end, &mut |offset| {
            if offset >= end {
                page.offsets.clear();
            } else if page.offsets.len() > count {
                // This one only shows that the chain still falls.
                page.part.start = page.offsets.last().copied().unwrap_or(end);
                return ControlFlow::Break(());
            }
            page.offsets.push(offset);
            ControlFlow::Continue(())
        })?;
        Ok(page)
    }

    /// A page of about `count` records that begins at a physical offset.
    pub(crate) fn page_from(&self, start: u64, count: usize) -> Result<KeyPage> {
        // Most keys have few records, and one pass over their chain finds all.
        let newest = self.page_before(u64::MAX, FEW_RECORDS)?;
        if newest.part.start <= start {
            return Ok(newest);
        }
        let end = self.end_of_page(start, count)?;
        let mut offsets = Vec::new();
        self.visit_before(end, &mut |offset| {
            if offsets.last().is_some_and(|last| *last < start) {
                return ControlFlow::Break(());
            }
            offsets.extend((offset < end).then_some(offset));
            ControlFlow::Continue(())
        })?;
        Ok(KeyPage { part: start..end, offsets })
    }

    fn end_of_page(&self, start: u64, mut count: usize) -> Result<u64> {
        for age in (0..self.files.len()).rev() {
            let file = self.file(age)?;
            let last = file.header().end_offset;
            if last <= start {
                continue;
            }
            let sought = self.with_chain(&file, age, &mut |reader, newest| {
                self.seek(&file, reader, newest, start, count)
            })?;
            match sought {
                Sought::Entry { offset, .. } => return Ok(offset),
                Sought::Chain { count: found } if found >= count => return Ok(last + 1),
                Sought::Chain { count: found } => count -= found,
            }
        }
        Ok(u64::MAX)
    }

    /// Shows the physical offsets before `end` to `visit`, the newest first, until it breaks. Some
    /// later ones can come before them.
    fn visit_before(&self, end: u64, visit: &mut dyn FnMut(u64) -> ControlFlow<()>) -> Result<()> {
        if self.pending.iter().copied().try_for_each(&mut *visit).is_break() {
            return Ok(());
        }
        let mut wanted = Wanted {
            hash: self.hash,
            begin_ms: i64::MIN,
            end_ms: i64::MAX,
            below: self.pending.last().copied().unwrap_or(u64::MAX),
            is_broken: false,
        };
        for age in 0..self.files.len() {
            let file = self.file(age)?;
            let part = file.header().part();
            if part.is_empty() || part.start >= end {
                continue;
            }
            let flow = self.with_chain(&file, age, &mut |reader, newest| {
                let is_inside = end < part.end;
                let sought = is_inside.then(|| self.seek(&file, reader, newest, end - 1, 1));
                let first = match sought.transpose()? {
                    Some(Sought::Entry { number, .. }) => number,
                    Some(Sought::Chain { .. }) | None => newest,
                };
                file.visit_chain(reader, first, &mut wanted, &mut |offset| Ok(visit(offset)))
            })?;
            if wanted.is_broken {
                return Err(broken(&file));
            }
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// The file that has so many newer ones.
    fn file(&self, age: usize) -> Result<Arc<IndexFile>> {
        let file = self.files.iter().nth_back(age).and_then(Weak::upgrade);
        file.ok_or_else(|| Error::new(Status::MissingFile, "an index file is gone"))
    }

    /// Calls `act` with the open file, and the number of the newest entry in the chain of the key.
    fn with_chain<T>(
        &self,
        file: &IndexFile,
        age: usize,
        act: &mut dyn FnMut(&dyn DiskFile, u32) -> Result<T>,
    ) -> Result<T> {
        let reader = file.kept_reader(&*self.index.disk)?;
        if age >= MAX_OPEN_FILES || self.index.closed.load(Ordering::SeqCst) {
            file.close_reader();
        }
        let newest = file.newest_entry(&*reader, self.hash)?.ok_or_else(|| broken(file))?;
        act(&*reader, newest)
    }

    /// Looks for the entry of the key that is number `count` among those after a physical offset.
    fn seek(
        &self,
        file: &IndexFile,
        reader: &dyn DiskFile,
        newest: u32,
        after: u64,
        count: usize,
    ) -> Result<Sought> {
        let entry_at = |number| file.entry(reader, number)?.ok_or_else(|| broken(file));
        let is_after = |entry: &IndexEntry| entry.offset > after.cast_signed();
        let has_key = |entry: &IndexEntry| entry.hash == self.hash.cast_signed();
        let mut chained = newest;
        let mut in_chain = 0;
        let mut searched = None;
        let mut in_search = 0;
        let mut bytes = Vec::new();
        loop {
            for _ in 0..CHAINED_PER_TURN {
                let entry = (chained > 0).then(|| entry_at(chained)).transpose()?;
                let Some(entry) = entry.filter(is_after) else {
                    return Ok(Sought::Chain { count: in_chain });
                };
                in_chain += usize::from(has_key(&entry));
                let previous = u32::try_from(entry.previous).ok().filter(|it| *it < chained);
                chained = previous.ok_or_else(|| broken(file))?;
            }
            let is_before = |number: u64| entry_at(number as u32).map(|entry| !is_after(&entry));
            let first = match searched {
                Some(number) => number,
                None => partition_point(1..u64::from(chained) + 1, is_before)? as u32,
            };
            let length = (chained + 1).saturating_sub(first).min(SEARCHED_PER_TURN);
            bytes.resize(length as usize * ENTRY_BYTES, 0);
            file.read(reader, &mut bytes, file.geometry().entry_position(first))?;
            let (entries, _) = bytes.as_chunks::<ENTRY_BYTES>();
            let entries = entries.iter().filter_map(|it| IndexEntry::decode(it));
            for (entry, number) in entries.zip(first..).filter(|(it, _)| has_key(it)) {
                in_search += 1;
                if in_search >= count && is_after(&entry) {
                    return Ok(Sought::Entry { number, offset: entry.offset.cast_unsigned() });
                }
            }
            searched = Some(first + length);
        }
    }
}

fn broken(file: &IndexFile) -> Error {
    Error::new(Status::Corruption, "a chain of the index file is broken").at_path(file.path())
}
