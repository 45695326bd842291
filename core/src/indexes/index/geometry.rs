//! Finds the numbers of slots and entries for which an existing file was created.
//!
//! RocketMQ does not store these numbers in the file. With wrong numbers, the file would seem to be
//! empty. The length of the file allows only one in five numbers of slots. Among these, the first
//! entry decides: it must be where the slots end, and must belong to the record at the header's
//! `begin_offset`.

use std::collections::HashMap;
use std::io;
use std::ops::Range;

use super::layout::{ENTRY_BYTES, HEADER_BYTES, Header, IndexEntry, IndexSettings, SLOT_BYTES};
use crate::files::codec::read_i32;
use crate::sys::disk::DiskFile;

/// How many bytes to read at once.
const CHUNK_BYTES: u64 = 1 << 20;
/// The most bytes to search. RocketMQ's 5,000,000 slots take 20,000,000 bytes.
const MAX_SEARCHED_BYTES: u64 = 64 << 20;
/// For how many bytes to ask the file system for data at once. The limit saves memory if a file has
/// many holes.
const WINDOW_BYTES: u64 = 64 << 20;
/// The least that a piece of data counts towards [`MAX_SEARCHED_BYTES`], because finding it costs a
/// call.
const LEAST_BYTES: u64 = 4096;
/// How many of the first entries must be valid.
const SAMPLED_ENTRIES: u32 = 16;
const SAMPLE_BYTES: u64 = (SAMPLED_ENTRIES as u64 + 1) * ENTRY_BYTES as u64;
/// The most positions to check closely because they look like the first entry.
const MAX_CANDIDATES: u32 = 4096;

/// The result of [`find`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GeometryMatch {
    /// The file has entries, and they fit these settings.
    Fits(IndexSettings, Header),
    /// The file has no entry. So its settings are unknown, and nothing is lost with it.
    Vacant,
    /// The file fits no settings.
    Damaged,
}

/// Finds the settings that fit a file of this length. Tries `settings` first.
pub(super) fn find(
    file: &dyn DiskFile,
    size_bytes: u64,
    settings: IndexSettings,
) -> io::Result<GeometryMatch> {
    let mut bytes = [0; HEADER_BYTES];
    if file.read_full_at(&mut bytes, 0)? < HEADER_BYTES {
        return Ok(GeometryMatch::Damaged);
    }
    let Some(header) = Header::decode(&bytes) else {
        return Ok(GeometryMatch::Damaged);
    };
    if header.is_empty() {
        return Ok(GeometryMatch::Vacant);
    }
    let look = GeometrySearch { file, size_bytes, header };
    if let Some(geometry) = settings.of_length(size_bytes)
        && look.agrees(geometry, Strictness::Ends)?
    {
        return Ok(GeometryMatch::Fits(geometry, header));
    }
    let found = look.search()?;
    Ok(found.map_or(GeometryMatch::Damaged, |geometry| GeometryMatch::Fits(geometry, header)))
}

/// How closely to check whether settings fit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Strictness {
    /// Checks the first and the last entry. Enough for the expected settings.
    Ends,
    /// Also checks the chains of the first entries. For settings that are one candidate of many.
    Sample,
}

struct GeometrySearch<'f> {
    file: &'f dyn DiskFile,
    size_bytes: u64,
    header: Header,
}

impl GeometrySearch<'_> {
    /// Searches the part of the file that may contain the first entry.
    fn search(&self) -> io::Result<Option<IndexSettings>> {
        let entry = ENTRY_BYTES as u64;
        let least = IndexSettings { slots: 1, entries: 2 }.entry_position(1);
        let counted = entry * u64::from(self.header.next - 1);
        let Some(last) = self.size_bytes.checked_sub(counted).filter(|last| *last >= least) else {
            return Ok(None);
        };
        if !(self.size_bytes - HEADER_BYTES as u64).is_multiple_of(SLOT_BYTES as u64) {
            return Ok(None);
        }
        let mut budget = SearchBudget { bytes: MAX_SEARCHED_BYTES, candidates: MAX_CANDIDATES };
        let mut window = least..last + entry;
        while window.start < window.end {
            let end = window.end.min(window.start + WINDOW_BYTES);
            for data in self.file.data_ranges(window.start..end)? {
                // An entry may begin before the data, because the file system need not store its
                // zeros.
                let data = data.start.saturating_sub(entry).max(least)..data.end;
                if let Some(found) = self.search_data(data, last, &mut budget)? {
                    return Ok(Some(found));
                }
                if budget.bytes == 0 || budget.candidates == 0 {
                    return Ok(None);
                }
            }
            window.start = end;
        }
        Ok(None)
    }

    /// Checks every position of a range at which the first entry may begin, up to `last`.
    fn search_data(
        &self,
        data: Range<u64>,
        last: u64,
        budget: &mut SearchBudget,
    ) -> io::Result<Option<IndexSettings>> {
        let entry = ENTRY_BYTES as u64;
        // The last entry ends at the end of the file.
        let mut at = data.start + (self.size_bytes - data.start) % entry;
        let mut bytes = Vec::new();
        while at < data.end && at <= last && budget.bytes > 0 {
            let entry_count = (data.end - at).min(CHUNK_BYTES).min(budget.bytes).div_ceil(entry);
            let wanted = (entry_count * entry + SAMPLE_BYTES).min(self.size_bytes - at);
            bytes.resize(usize::try_from(wanted).unwrap_or(0), 0);
            let read = self.file.read_full_at(&mut bytes, at)?;
            bytes.truncate(read);
            budget.bytes = budget.bytes.saturating_sub((entry_count * entry).max(LEAST_BYTES));
            for entry_index in 0..entry_count {
                let position = at + entry_index * entry;
                let here =
                    usize::try_from(entry_index * entry).ok().and_then(|from| bytes.get(from..));
                let Some(geometry) = here.and_then(|here| self.begins(here, position)) else {
                    continue;
                };
                budget.candidates -= 1;
                if self.agrees(geometry, Strictness::Sample)? {
                    return Ok(Some(geometry));
                }
                if budget.candidates == 0 {
                    return Ok(None);
                }
            }
            at += entry_count * entry;
        }
        Ok(None)
    }

    /// The settings of a file whose first entry is at `position`. `None` if `bytes` cannot be its
    /// first entries.
    fn begins(&self, bytes: &[u8], position: u64) -> Option<IndexSettings> {
        let first = IndexEntry::decode(bytes)?;
        if !self.is_first(&first) {
            return None;
        }
        let zeroth = position.checked_sub(ENTRY_BYTES as u64)?;
        let slots = zeroth.checked_sub(HEADER_BYTES as u64)? / SLOT_BYTES as u64;
        let slots = u32::try_from(slots).ok()?;
        let geometry = IndexSettings { slots, entries: 2 }.of_length(self.size_bytes)?;
        let fits = self.header.next <= geometry.entries;
        (fits && self.chained(bytes, geometry)).then_some(geometry)
    }

    /// Whether this can be the first entry. Excludes an entry of only zeros, which looks like the
    /// unused entry before it.
    fn is_first(&self, entry: &IndexEntry) -> bool {
        entry.offset == self.header.begin_offset.cast_signed()
            && entry.previous == 0
            && (entry.hash > 0 || entry.offset > 0)
    }

    /// The number of entries to check.
    fn sampled(&self) -> u32 {
        SAMPLED_ENTRIES.min(self.header.next - 1)
    }

    /// Whether the offsets of the first entries ascend, and each entry refers to the previous one
    /// of its slot.
    fn chained(&self, bytes: &[u8], geometry: IndexSettings) -> bool {
        let mut newest = HashMap::new();
        let mut before = self.header.begin_offset;
        let mut entries =
            bytes.as_chunks::<ENTRY_BYTES>().0.iter().map(|it| IndexEntry::decode(it));
        (1..=self.sampled()).all(|number| {
            let Some(Some(entry)) = entries.next() else {
                return false;
            };
            let (Ok(hash), Ok(offset)) = (u32::try_from(entry.hash), u64::try_from(entry.offset))
            else {
                return false;
            };
            let previous = newest.insert(geometry.slot_of(hash), number).unwrap_or(0);
            let ascends = (before..=self.header.end_offset).contains(&offset);
            before = offset;
            ascends && entry.previous == previous.cast_signed()
        })
    }

    /// Whether the file can have these settings: the first and last entry must match the header,
    /// and their slots must lead to them.
    fn agrees(&self, geometry: IndexSettings, strictness: Strictness) -> io::Result<bool> {
        let newest = self.header.next - 1;
        if self.header.next > geometry.entries {
            return Ok(false);
        }
        let count = if strictness == Strictness::Sample { self.sampled() } else { 1 };
        let mut bytes = vec![0; (count as usize + 1) * ENTRY_BYTES];
        self.file.read_full_at(&mut bytes, geometry.entry_position(0))?;
        let (unused, first) = bytes.split_at(ENTRY_BYTES);
        let begins = IndexEntry::decode(first).is_some_and(|entry| self.is_first(&entry));
        if !begins || unused.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        if strictness == Strictness::Sample && !self.chained(first, geometry) {
            return Ok(false);
        }
        for (entry, number) in first.as_chunks::<ENTRY_BYTES>().0.iter().zip(1..) {
            if self.slot_after(entry, geometry)?.is_none_or(|value| value < number) {
                return Ok(false);
            }
        }
        let mut last = [0; ENTRY_BYTES];
        self.file.read_full_at(&mut last, geometry.entry_position(newest))?;
        let ends = IndexEntry::decode(&last)
            .is_some_and(|entry| entry.offset == self.header.end_offset.cast_signed());
        // The slot may have a higher number, which a killed call left and the header does not
        // count.
        Ok(ends && self.slot_after(&last, geometry)?.is_some_and(|value| value >= newest))
    }

    /// The value in the slot of an entry. `None` if the entry or the value is impossible.
    fn slot_after(&self, entry: &[u8], geometry: IndexSettings) -> io::Result<Option<u32>> {
        let hash = IndexEntry::decode(entry).and_then(|entry| u32::try_from(entry.hash).ok());
        let Some(hash) = hash else {
            return Ok(None);
        };
        let mut bytes = [0; SLOT_BYTES];
        let position = geometry.slot_position(geometry.slot_of(hash));
        self.file.read_full_at(&mut bytes, position)?;
        let value = read_i32(&bytes, 0).and_then(|value| u32::try_from(value).ok());
        Ok(value.filter(|value| *value < geometry.entries))
    }
}

/// How much more a search may do.
struct SearchBudget {
    bytes: u64,
    candidates: u32,
}
