//! Checks the key index against the log: chains, entries, and missing keys.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use cairnlog::{PROPERTY_UNIQUE_KEY, RecordView};

use super::finding::{Finding, Findings};
use super::usage::Usage;
use crate::failure::{Outcome, cannot_read};
use crate::formats::if_exists;
use crate::formats::index::{self, Chains, Entry, EntryReader, Geometry, IndexFile, key_hash};

/// The transaction type of rolled back messages, which are not indexed.
const TRANSACTION_ROLLBACK: i32 = 0xC;

/// An entry and its position in its file.
#[derive(Debug, Clone)]
struct Placed {
    entry: Entry,
    path: Rc<Path>,
    position: u64,
}

/// An index file whose entries are being read.
struct Reading {
    file: IndexFile,
    /// That of the file, which its entries share.
    path: Rc<Path>,
    geometry: Geometry,
    entries: EntryReader,
    chains: Chains,
}

/// Compares the index of a store with its log, record by record.
pub(crate) struct IndexCheck {
    files: VecDeque<IndexFile>,
    foreign: Vec<PathBuf>,
    count: u64,
    reading: Option<Reading>,
    ahead: Option<Placed>,
    /// Problems in index files, which are reported with the next record.
    problems: Vec<Finding>,
    started: bool,
    entries: u64,
    usage: Usage,
    /// Messages whose keys are not in the index yet, although they were stored some time ago.
    lacking: u64,
}

impl IndexCheck {
    /// Opens the index files of a store.
    pub(crate) fn open(store: &Path, geometry: Option<Geometry>, usage: Usage) -> io::Result<Self> {
        let (paths, foreign) = index::files(store)?;
        let mut files = VecDeque::with_capacity(paths.len());
        for path in &paths {
            files.extend(if_exists(IndexFile::open(path, geometry))?);
        }
        let mut check = Self {
            count: files.len() as u64,
            files,
            foreign,
            reading: None,
            ahead: None,
            problems: Vec::new(),
            started: false,
            entries: 0,
            usage,
            lacking: 0,
        };
        check.ahead = check.next_entry()?;
        Ok(check)
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// The number of messages that the index lacks before its first entry or after its last one.
    pub(crate) fn lacking(&self) -> u64 {
        self.lacking
    }

    /// Compares a record's keys with the index entries that point to the record. Keys before the
    /// first entry are not checked, because an index that was rebuilt after a crash may begin later
    /// than the log.
    pub(crate) fn record(
        &mut self,
        record: &RecordView<'_>,
        damaged: bool,
        findings: &mut Findings,
    ) -> Outcome {
        let hashes = key_hashes(record);
        let is_late = u64::from(!hashes.is_empty() && self.usage.is_late(record));
        if self.count == 0 {
            self.lacking += is_late;
            return Ok(());
        }
        let offset = record.physical_offset().to_i64();
        let mut pointing = Vec::new();
        while let Some(ahead) = self.ahead.as_ref().map(|ahead| ahead.entry.physical_offset) {
            if ahead > offset {
                break;
            }
            let Some(placed) = self.advance()? else {
                break;
            };
            if ahead == offset {
                pointing.push(placed);
            } else if self.started && !damaged {
                findings.add(no_record(&placed))?;
            }
        }
        for problem in self.problems.drain(..) {
            findings.add(problem)?;
        }
        if pointing.is_empty() && !self.started {
            self.lacking += is_late;
            return Ok(());
        }
        self.started = true;
        let packed_hashes = packed_key_hashes(record);
        // RocketMQ 5.4 and later also find messages by their tag.
        let tag = || record.tag().map(|tag| key_hash(&record.topic(), &format!("T#{tag}")));
        for placed in &pointing {
            let hash = placed.entry.key_hash;
            if !hashes.contains(&hash) && !packed_hashes.contains(&hash) && tag() != Some(hash) {
                findings.add(
                    at(placed, "the hash of the entry matches no key of its record")
                        .differs(format!("{hashes:?}"), placed.entry.key_hash),
                )?;
            }
        }
        // If the index is still being written, keys after its last entry may be missing.
        if self.ahead.is_none() && self.usage.may_lag() {
            self.lacking += if pointing.is_empty() { is_late } else { 0 };
            return Ok(());
        }
        let indexed: BTreeSet<_> = pointing.iter().map(|placed| placed.entry.key_hash).collect();
        // A broker indexes none of the keys inside a pack.
        let has_packed =
            packed_hashes.iter().any(|it| indexed.contains(it) && !hashes.contains(it));
        let mut expected = hashes.iter().chain(packed_hashes.iter().filter(|_| has_packed));
        let absent = expected.find(|hash| !indexed.contains(hash));
        if let Some(hash) = absent.filter(|_| !self.usage.was_removed(record.physical_offset())) {
            findings.add(
                Finding::new(
                    "index_missing",
                    &format!("a key of the record at physical offset {offset} is not in the index"),
                )
                .differs(format!("an entry with hash {hash}"), "none"),
            )?;
        }
        Ok(())
    }

    /// Reports entries that point past the end of the log. Call this after the last record.
    pub(crate) fn finish(
        &mut self,
        damaged: bool,
        findings: &mut Findings,
        entries: &mut u64,
    ) -> Outcome {
        while let Some(placed) = self.advance()? {
            if !damaged {
                findings.add(no_record(&placed))?;
            }
        }
        for problem in self.problems.drain(..) {
            findings.add(problem)?;
        }
        for path in &self.foreign {
            findings.add(Finding::new("foreign_file", "this is not an index file").path(path))?;
        }
        *entries = self.entries;
        Ok(())
    }

    /// Returns the entry ahead and reads the next one.
    fn advance(&mut self) -> Result<Option<Placed>, crate::failure::Failure> {
        let next = self.next_entry().map_err(cannot_read(Path::new("index")))?;
        Ok(std::mem::replace(&mut self.ahead, next))
    }

    fn next_entry(&mut self) -> io::Result<Option<Placed>> {
        loop {
            if self.reading.is_none() {
                let Some(file) = self.files.pop_front() else {
                    return Ok(None);
                };
                self.reading = self.begin(file)?;
                continue;
            }
            let Some(reading) = self.reading.as_mut() else {
                return Ok(None);
            };
            if let Some((number, entry)) = reading.entries.next()? {
                self.entries += 1;
                let placed = Placed {
                    entry,
                    path: Rc::clone(&reading.path),
                    position: reading.geometry.entry_position(number),
                };
                let previous = reading.chains.add(number, &entry);
                if previous != entry.previous {
                    self.problems.push(
                        at(&placed, "the entry does not point to the one before it in its slot")
                            .differs(previous, entry.previous),
                    );
                }
                return Ok(Some(placed));
            }
            if let Some(reading) = self.reading.take() {
                self.end(&reading)?;
            }
        }
    }

    fn begin(&mut self, file: IndexFile) -> io::Result<Option<Reading>> {
        let Some(geometry) = file.geometry else {
            // If the slots change during the check, no geometry fits.
            if file.header.entries() > 0 && !self.usage.may_lag() {
                self.problems.push(
                    Finding::new("index_file", "no number of slots and entries fits this file")
                        .path(&file.path)
                        .differs("whole chains", format!("{} bytes", file.size)),
                );
            }
            return Ok(None);
        };
        if file.header.entries() >= geometry.items {
            self.problems.push(
                Finding::new("index_file", "the header has more entries than fit into the file")
                    .path(&file.path)
                    .offset(36)
                    .differs(format!("at most {}", geometry.items), file.header.index_count),
            );
        }
        let entries = if_exists(file.entries(geometry))?;
        Ok(entries.map(|entries| Reading {
            chains: Chains::new(geometry),
            path: Rc::from(file.path.as_path()),
            file,
            geometry,
            entries,
        }))
    }

    /// Compares the slots of a file with its entries. If the store is in use, the slots change, and
    /// nothing is compared.
    fn end(&mut self, reading: &Reading) -> io::Result<()> {
        if self.usage.may_lag() {
            return Ok(());
        }
        let used_slots = reading.file.used_slots(reading.geometry)?;
        if let Some((slot, expected, found)) = reading.chains.first_difference(&used_slots) {
            self.problems.push(
                Finding::new("index_slot", "a slot does not point to its newest entry")
                    .path(&reading.file.path)
                    .offset(Geometry::slot_position(slot))
                    .differs(expected, found),
            );
        }
        let used = reading.file.header.hash_slot_count;
        if !reading.file.header.fits_used_slots(reading.chains.used()) {
            self.problems.push(
                Finding::new("index_file", "the header has a wrong number of used slots")
                    .path(&reading.file.path)
                    .offset(32)
                    .differs(reading.chains.used(), used),
            );
        }
        Ok(())
    }
}

fn at(placed: &Placed, what: &str) -> Finding {
    Finding::new("index_entry", what).path(&placed.path).offset(placed.position)
}

fn no_record(placed: &Placed) -> Finding {
    at(placed, "the entry points to no record")
        .differs("the beginning of a record", placed.entry.physical_offset)
}

/// The hashes of all keys under which the index has a record.
fn key_hashes(record: &RecordView<'_>) -> Vec<i32> {
    if record.sys_flag() & TRANSACTION_ROLLBACK == TRANSACTION_ROLLBACK {
        return Vec::new();
    }
    let topic = record.topic();
    let unique = record.property(PROPERTY_UNIQUE_KEY);
    let keys = record.key_bytes().map(String::from_utf8_lossy);
    unique.into_iter().chain(keys).map(|key| key_hash(&topic, &key)).collect()
}

/// The hashes of the keys of the messages in a pack or an inner batch.
fn packed_key_hashes(record: &RecordView<'_>) -> BTreeSet<i32> {
    let mut hashes = BTreeSet::new();
    if record.is_pack() && record.sys_flag() & TRANSACTION_ROLLBACK != TRANSACTION_ROLLBACK {
        let topic = record.topic();
        record.for_each_packed_key(&mut |key| {
            hashes.insert(key_hash(&topic, &String::from_utf8_lossy(key)));
        });
    }
    hashes
}
