//! Key index files: `index/<yyyyMMddHHmmssSSS>`. A file has a header, hash slots, and entries. The
//! entries of a slot form a chain.
//!
//! A file does not say for how many slots and entries it was made. Its length allows several pairs
//! of numbers. The right pair is the one for which all chains are correct.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::{continue_java_hash, i32_at, i64_at, list, name, read_full};
use crate::sys::files::next_data;

const HEADER_BYTES: u64 = 40;
const SLOT_BYTES: u64 = 4;
pub(crate) const ENTRY_BYTES: u64 = 20;
/// So many bytes of slots are read at once.
const SLOT_CHUNK_BYTES: usize = 64 << 10;
/// The most bytes of slots that are read to find out the number of slots.
const MAX_GUESSED_SLOT_BYTES: u64 = 64 << 20;

/// The numbers of slots and entries for which a file was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Geometry {
    pub(crate) slots: u32,
    /// Entries, including number 0, which is never used.
    pub(crate) items: u32,
}

impl Geometry {
    /// RocketMQ's default.
    pub(crate) const DEFAULT: Self = Self { slots: 5_000_000, items: 20_000_000 };

    /// The length of a file with this geometry, in bytes.
    pub(crate) fn file_size(self) -> u64 {
        HEADER_BYTES + SLOT_BYTES * u64::from(self.slots) + ENTRY_BYTES * u64::from(self.items)
    }

    /// The position of entry `number` in the file.
    pub(crate) fn entry_position(self, number: u32) -> u64 {
        HEADER_BYTES + SLOT_BYTES * u64::from(self.slots) + ENTRY_BYTES * u64::from(number)
    }

    /// The position of slot `slot` in the file.
    pub(crate) fn slot_position(slot: u32) -> u64 {
        HEADER_BYTES + SLOT_BYTES * u64::from(slot)
    }
}

/// The first 40 bytes of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Header {
    /// Slots in use.
    pub(crate) hash_slot_count: i32,
    /// The number of the next entry.
    pub(crate) index_count: i32,
    /// Store time of the first entry's record, in milliseconds.
    pub(crate) begin_timestamp: i64,
    /// Store time of the last entry's record.
    pub(crate) end_timestamp: i64,
    /// Physical offset of the first entry's record.
    pub(crate) begin_physical_offset: i64,
    /// Physical offset of the last entry's record.
    pub(crate) end_physical_offset: i64,
}

impl Header {
    /// Whether the header's count is right for this number of used slots. RocketMQ 4.4 counts a
    /// slot once for each of its entries, and a later release can continue such a file.
    pub(crate) fn fits_used_slots(&self, used: i32) -> bool {
        (i64::from(used)..=i64::from(self.entries())).contains(&i64::from(self.hash_slot_count))
    }

    fn decode(bytes: &[u8]) -> Self {
        Self {
            begin_timestamp: i64_at(bytes, 0),
            end_timestamp: i64_at(bytes, 8),
            begin_physical_offset: i64_at(bytes, 16),
            end_physical_offset: i64_at(bytes, 24),
            hash_slot_count: i32_at(bytes, 32),
            index_count: i32_at(bytes, 36),
        }
    }

    pub(crate) fn entries(&self) -> u32 {
        u32::try_from(self.index_count.max(1) - 1).unwrap_or_default()
    }
}

/// The entry for one key of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Entry {
    /// The hash of `topic#key`.
    pub(crate) key_hash: i32,
    pub(crate) physical_offset: i64,
    /// Seconds from the header's begin timestamp to the record's store time.
    pub(crate) time_difference_s: i32,
    /// The number of the entry before this one in the same slot; 0 if there is none.
    pub(crate) previous: i32,
}

impl Entry {
    fn decode(bytes: &[u8]) -> Self {
        Self {
            key_hash: i32_at(bytes, 0),
            physical_offset: i64_at(bytes, 4),
            time_difference_s: i32_at(bytes, 12),
            previous: i32_at(bytes, 16),
        }
    }
}

/// The hash under which the index has a key.
pub(crate) fn key_hash(topic: &str, key: &str) -> i32 {
    without_sign([topic, "#", key].into_iter().fold(0, continue_java_hash))
}

/// The absolute value; 0 for `i32::MIN`, which has none.
fn without_sign(hash: i32) -> i32 {
    hash.checked_abs().unwrap_or(0)
}

/// An index file.
#[derive(Debug)]
pub(crate) struct IndexFile {
    pub(crate) path: PathBuf,
    pub(crate) size: u64,
    pub(crate) header: Header,
    /// `None` if no geometry fits the file.
    pub(crate) geometry: Option<Geometry>,
}

/// A store's index files by name, and paths that do not belong there.
pub(crate) fn files(store: &Path) -> io::Result<(Vec<PathBuf>, Vec<PathBuf>)> {
    Ok(list(&store.join("index"))?.into_iter().partition(|path| {
        let name = name(path);
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit()) && path.is_file()
    }))
}

impl IndexFile {
    /// Reads the header. If the geometry is not given, finds it out.
    pub(crate) fn open(path: &Path, given: Option<Geometry>) -> io::Result<Self> {
        let mut file = File::open(path)?;
        let size = file.metadata()?.len();
        let mut bytes = [0; HEADER_BYTES as usize];
        read_full(&mut file, &mut bytes)?;
        let header = Header::decode(&bytes);
        let mut index = Self {
            path: path.to_path_buf(),
            size,
            header,
            geometry: given.filter(|given| given.file_size() == size),
        };
        if given.is_none() {
            index.geometry = index.find_geometry()?;
        }
        Ok(index)
    }

    /// Returns the default geometry if the file has its length. Otherwise returns the first
    /// geometry of this length for which all chains are correct.
    fn find_geometry(&self) -> io::Result<Option<Geometry>> {
        if self.size == Geometry::DEFAULT.file_size() {
            return Ok(Some(Geometry::DEFAULT));
        }
        let Some(body) = self.size.checked_sub(HEADER_BYTES) else {
            return Ok(None);
        };
        if body % SLOT_BYTES != 0 || self.header.entries() == 0 {
            return Ok(None);
        }
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(HEADER_BYTES))?;
        let mut bytes = Vec::new();
        file.take(body.min(MAX_GUESSED_SLOT_BYTES)).read_to_end(&mut bytes)?;
        let words = body / SLOT_BYTES;
        let mut used = 0;
        for (slots, slot) in (1..words).zip(bytes.as_chunks().0) {
            used += i32::from(*slot != [0; SLOT_BYTES as usize]);
            let items = words - slots;
            let fits = self.header.fits_used_slots(used)
                && items.is_multiple_of(5)
                && self.begins_after(slots, &bytes);
            let geometry = u32::try_from(slots).ok().zip(u32::try_from(items / 5).ok());
            if let (true, Some((slots, items))) = (fits, geometry) {
                let geometry = Geometry { slots, items };
                if self.header.entries() < items && self.chains_fit(geometry)? {
                    return Ok(Some(geometry));
                }
            }
        }
        Ok(None)
    }

    /// Whether the first entry can follow this number of slots. This excludes most numbers without
    /// another read of the file. `bytes` begins after the header.
    fn begins_after(&self, slots: u64, bytes: &[u8]) -> bool {
        let at = usize::try_from(slots * SLOT_BYTES + ENTRY_BYTES).unwrap_or(usize::MAX);
        let Some(first) = bytes.get(at..).and_then(|bytes| bytes.get(..ENTRY_BYTES as usize))
        else {
            return true;
        };
        let entry = Entry::decode(first);
        entry.physical_offset == self.header.begin_physical_offset
            && entry.previous == 0
            && first.iter().any(|byte| *byte != 0)
    }

    fn chains_fit(&self, geometry: Geometry) -> io::Result<bool> {
        let mut chains = Chains::new(geometry);
        let mut entries = self.entries(geometry)?;
        while let Some((number, entry)) = entries.next()? {
            let first = number == 1 && entry.physical_offset != self.header.begin_physical_offset;
            let last = number == self.header.entries()
                && entry.physical_offset != self.header.end_physical_offset;
            if first || last || chains.add(number, &entry) != entry.previous {
                return Ok(false);
            }
        }
        Ok(chains.first_difference(&self.used_slots(geometry)?).is_none())
    }

    /// The slots that are not zero, in order, each with its value. Does not read the holes of the
    /// file.
    pub(crate) fn used_slots(&self, geometry: Geometry) -> io::Result<Vec<(u32, i32)>> {
        let mut file = File::open(&self.path)?;
        let end = Geometry::slot_position(geometry.slots);
        let mut used = Vec::new();
        let mut chunk = vec![0; SLOT_CHUNK_BYTES];
        let mut position = HEADER_BYTES;
        while let Some(start) = next_data(&file, position).filter(|start| *start < end) {
            file.seek(SeekFrom::Start(start))?;
            let length = read_full(&mut file, &mut chunk)?;
            let first = u32::try_from((start - HEADER_BYTES) / SLOT_BYTES).unwrap_or(u32::MAX);
            let values = chunk[..length].as_chunks().0.iter().map(|it| i32::from_be_bytes(*it));
            used.extend((first..geometry.slots).zip(values).filter(|(_, value)| *value != 0));
            position = start + SLOT_CHUNK_BYTES as u64;
        }
        Ok(used)
    }

    /// The entries, from number 1 on.
    pub(crate) fn entries(&self, geometry: Geometry) -> io::Result<EntryReader> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(geometry.entry_position(1)))?;
        let limit = self.header.entries().min(geometry.items.saturating_sub(1));
        Ok(EntryReader { file: BufReader::with_capacity(64 * 1024, file), number: 0, limit })
    }
}

/// Reads the entries of a file in order.
#[derive(Debug)]
pub(crate) struct EntryReader {
    file: BufReader<File>,
    number: u32,
    limit: u32,
}

impl EntryReader {
    /// The next entry and its number.
    pub(crate) fn next(&mut self) -> io::Result<Option<(u32, Entry)>> {
        if self.number >= self.limit {
            return Ok(None);
        }
        let mut bytes = [0; ENTRY_BYTES as usize];
        match self.file.read_exact(&mut bytes) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            Err(error) => return Err(error),
        }
        self.number += 1;
        Ok(Some((self.number, Entry::decode(&bytes))))
    }
}

/// The slot table that follows from the entries.
#[derive(Debug)]
pub(crate) struct Chains {
    newest: Vec<i32>,
    used: i32,
}

impl Chains {
    pub(crate) fn new(geometry: Geometry) -> Self {
        Self { newest: vec![0; geometry.slots as usize], used: 0 }
    }

    /// Makes an entry the newest of its slot. Returns the number of the entry that was the newest
    /// before.
    pub(crate) fn add(&mut self, number: u32, entry: &Entry) -> i32 {
        let slots = self.newest.len().max(1) as u64;
        let slot = u64::from(entry.key_hash.unsigned_abs()) % slots;
        let newest = usize::try_from(slot).ok().and_then(|slot| self.newest.get_mut(slot));
        let number = i32::try_from(number).unwrap_or(i32::MAX);
        let previous = newest.map_or(0, |newest| std::mem::replace(newest, number));
        self.used += i32::from(previous == 0);
        previous
    }

    /// Slots in use.
    pub(crate) fn used(&self) -> i32 {
        self.used
    }

    /// The first slot that differs from the `used` slots of the file: its number, the expected
    /// value, and the found one.
    pub(crate) fn first_difference(&self, used: &[(u32, i32)]) -> Option<(u32, i32, i32)> {
        let is_expected =
            |(slot, found): &(u32, i32)| self.newest.get(*slot as usize) == Some(found);
        if usize::try_from(self.used) == Ok(used.len()) && used.iter().all(is_expected) {
            return None;
        }
        let mut used = used.iter().peekable();
        (0..).zip(&self.newest).find_map(|(slot, expected)| {
            let found = used.next_if(|(other, _)| *other == slot).map_or(0, |(_, found)| *found);
            (*expected != found).then_some((slot, *expected, found))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::java_hash;
    use crate::sys::files::FileExt;

    /// Writes an index file as the engine does, with a chain of entries for each slot.
    fn write_index(path: &Path, geometry: Geometry, keys: &[(&str, i64)]) {
        let mut bytes = vec![0; usize::try_from(geometry.file_size()).unwrap()];
        let mut put = |at: u64, field: &[u8]| {
            let at = usize::try_from(at).unwrap();
            bytes[at..at + field.len()].copy_from_slice(field);
        };
        let mut chains = Chains::new(geometry);
        for (number, (key, offset)) in (1u32..).zip(keys) {
            let mut entry = Entry {
                key_hash: key_hash("T", key),
                physical_offset: *offset,
                time_difference_s: 0,
                previous: 0,
            };
            entry.previous = chains.add(number, &entry);
            let at = geometry.entry_position(number);
            put(at, &entry.key_hash.to_be_bytes());
            put(at + 4, &offset.to_be_bytes());
            put(at + 16, &entry.previous.to_be_bytes());
        }
        for (slot, newest) in (0u32..).zip(&chains.newest) {
            put(Geometry::slot_position(slot), &newest.to_be_bytes());
        }
        put(16, &keys.first().map_or(0, |(_, offset)| *offset).to_be_bytes());
        put(24, &keys.last().map_or(0, |(_, offset)| *offset).to_be_bytes());
        put(32, &chains.used.to_be_bytes());
        put(36, &(i32::try_from(keys.len()).unwrap() + 1).to_be_bytes());
        std::fs::write(path, bytes).unwrap();
    }

    #[test]
    fn the_geometry_is_found_out_from_the_chains() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("20260101000000000");
        let names: Vec<String> = (0..150).map(|n| format!("key{n}")).collect();
        let keys: Vec<(&str, i64)> =
            names.iter().map(String::as_str).zip((0..).step_by(100)).collect();
        for (slots, items) in [(100, 400), (37, 200), (1, 151)] {
            let geometry = Geometry { slots, items };
            write_index(&path, geometry, &keys);
            let index = IndexFile::open(&path, None).unwrap();
            assert_eq!(index.geometry, Some(geometry));
            assert_eq!(index.header.entries(), 150);
            let other = Geometry { slots: slots + 1, items };
            assert_eq!(IndexFile::open(&path, Some(other)).unwrap().geometry, None);
        }
    }

    #[test]
    fn a_damaged_chain_fits_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("20260101000000000");
        let geometry = Geometry { slots: 10, items: 20 };
        write_index(&path, geometry, &[("a", 0), ("b", 50), ("a", 90)]);
        let mut bytes = std::fs::read(&path).unwrap();
        let at = usize::try_from(geometry.entry_position(3)).unwrap();
        bytes[at + 19] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(IndexFile::open(&path, None).unwrap().geometry, None);
        assert!(IndexFile::open(&path, Some(geometry)).unwrap().geometry.is_some());
    }

    #[test]
    fn slots_between_holes_are_compared_and_so_are_those_in_holes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("20260101000000000");
        let file = File::create(&path).unwrap();
        let geometry = Geometry::DEFAULT;
        file.set_len(geometry.file_size()).unwrap();
        let set = |slot, number: i32| {
            file.write_all_at(&number.to_be_bytes(), Geometry::slot_position(slot)).unwrap();
        };
        let mut chains = Chains::new(geometry);
        for (number, key_hash) in (1..).zip([0, 2_000_000, 4_999_999]) {
            let entry = Entry { key_hash, physical_offset: 0, time_difference_s: 0, previous: 0 };
            chains.add(number, &entry);
        }
        let index = IndexFile::open(&path, None).unwrap();
        let difference = || chains.first_difference(&index.used_slots(geometry).unwrap());
        set(0, 1);
        set(4_999_999, 3);
        // This is an entry, and no slot.
        set(geometry.slots, 7);
        assert_eq!(difference(), Some((2_000_000, 2, 0)));
        set(2_000_000, 2);
        assert_eq!(difference(), None);
        set(3_000_000, 2);
        assert_eq!(difference(), Some((3_000_000, 0, 2)));
    }

    #[test]
    fn the_hash_is_never_negative() {
        assert_eq!(key_hash("TopicTest", "k1"), 2_746_024);
        assert_eq!(without_sign(-7), 7);
        assert_eq!(without_sign(java_hash("polygenelubricants")), 0);
    }
}
