//! Baselines: the speed of the machine without a store.

use std::fs::File;
use std::path::Path;

use memmap2::Mmap;

/// The size of a unit in a consume queue, in bytes.
const UNIT_BYTES: usize = 20;
/// The size of an index entry, in bytes.
const ENTRY_BYTES: usize = 20;

/// A mapped log file.
#[derive(Debug)]
pub(crate) struct MappedLog {
    mapping: Mmap,
    end: usize,
}

impl MappedLog {
    /// Maps a log whose records end at `end`. The file must not be removed while it is in use.
    #[allow(unsafe_code, reason = "what the store reads is mapped, too")]
    pub(crate) fn new(path: &Path, end: u64) -> crate::Result<Self> {
        let file = File::open(path)?;
        // SAFETY: this process created the file a moment ago. It only appends after `end`, and
        // never shortens the file while it is mapped.
        let mapping = unsafe { Mmap::map(&file)? };
        Ok(Self { end: usize::try_from(end)?.min(mapping.len()), mapping })
    }

    /// The bytes of all records.
    pub(crate) fn bytes(&self) -> &[u8] {
        self.mapping.get(..self.end).unwrap_or_default()
    }

    fn at(&self, start: usize, length: usize) -> &[u8] {
        self.mapping.get(start..start + length).unwrap_or_default()
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    bytes.get(at..).and_then(|rest| rest.first_chunk()).map_or(0, |four| u32::from_be_bytes(*four))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    bytes.get(at..).and_then(|rest| rest.first_chunk()).map_or(0, |word| u64::from_be_bytes(*word))
}

/// Computes the CRC of each block of 1024 bytes.
pub(crate) fn crc_of_blocks(bytes: &[u8]) -> u32 {
    bytes.chunks(1024).fold(0, |all, block| all ^ crc32fast::hash(block))
}

/// The parts of an index: slots that are found by a hash, and entries in order.
#[derive(Debug)]
pub(crate) struct Table {
    slots: Vec<u32>,
    entries: Vec<[u8; ENTRY_BYTES]>,
}

impl Table {
    /// Creates a table for this number of entries. It has one slot for four entries, as in
    /// RocketMQ.
    pub(crate) fn new(entries: usize) -> Self {
        let count = u32::try_from(entries / 4).unwrap_or(u32::MAX).max(1);
        let slots = (0..count).map(|slot| slot * 4).collect();
        Self { slots, entries: vec![[1; ENTRY_BYTES]; entries.max(1)] }
    }

    /// Hashes a key and loads its slot and one entry. Every look-up needs at least this.
    pub(crate) fn look_up(&self, key: &[u8]) -> u64 {
        let hash = java_hash(key) as usize;
        let slot = self.slots.get(hash % self.slots.len()).copied().unwrap_or_default();
        let entry = self.entries.get(slot as usize % self.entries.len());
        entry.map_or(0, |entry| u64_at(entry, 4))
    }
}

/// The hash function that the file format requires.
fn java_hash(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |hash: u32, byte| hash.wrapping_mul(31).wrapping_add(u32::from(*byte)))
}

/// The units of a queue, and the log that they point to.
#[derive(Debug)]
pub(crate) struct Records {
    pub(crate) log: MappedLog,
    pub(crate) units: Vec<u8>,
}

impl Records {
    /// The record that a unit points to.
    pub(crate) fn record(&self, number: usize) -> &[u8] {
        let unit = self.units.get(number * UNIT_BYTES..).unwrap_or_default();
        let at = usize::try_from(u64_at(unit, 0)).unwrap_or_default();
        self.log.at(at, u32_at(unit, 8) as usize)
    }

    /// Loads the head of a unit's record. This is the least that shows whether it is the right one.
    pub(crate) fn load_head(&self, number: usize) -> u64 {
        let record = self.record(number);
        u64_at(record, 0) ^ u64_at(record, 20)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_leads_to_its_record() {
        let mut log = vec![0u8; 400];
        for record in 0..4usize {
            log[record * 100..][..4].copy_from_slice(&100u32.to_be_bytes());
            log[record * 100 + 99] = b'0' + u8::try_from(record).unwrap();
        }
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        std::fs::write(&path, &log).unwrap();
        let log = MappedLog::new(&path, 400).unwrap();
        let unit = |at: u64| [&at.to_be_bytes()[..], &100u32.to_be_bytes(), &[0; 8]].concat();
        let records = Records { log, units: [0, 100, 200, 300].map(unit).concat() };
        assert_eq!(records.record(2).last(), Some(&b'2'));
        assert_eq!(records.load_head(2), 100 << 32);
    }
}
