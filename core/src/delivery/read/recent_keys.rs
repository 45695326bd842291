//! The keys of the records after the end of the index files, for a reader in another process.
//!
//! The writer keeps its newest keys in memory. A reader finds them in the log, and remembers their
//! hashes, so that it reads each record once and not for each search.

use std::ops::Range;

use crate::files::codec::properties::{PROPERTY_KEYS, PROPERTY_UNIQUE_KEY};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::index::{IndexRecord, KeyList, MAX_PENDING_KEYS, key_hash};
use crate::log::commit_log::Walk;
use crate::runtime::error::Result;

/// The most keys to remember. The log has more after the index if index files are missing.
const MAX_KEYS: usize = 2 * MAX_PENDING_KEYS;
/// Takes the place of the topic in each hash, because a search need not name a topic.
const ANY_TOPIC: &str = "";

#[derive(Debug, Default)]
pub(super) struct RecentKeys {
    /// The part of the log whose keys are in the list.
    known: Range<u64>,
    list: KeyList,
}

/// The places in a part of the log where a key may be.
#[derive(Debug)]
pub(super) struct Candidates {
    /// The physical offsets of records with the hash of the key, newest first.
    pub(super) offsets: Vec<u64>,
    /// The end of the part, if it has too many keys. The caller must read it.
    pub(super) rest: Range<u64>,
}

impl RecentKeys {
    /// Looks for a key in a part of the log that begins with a record.
    pub(super) fn find(
        &mut self,
        log: &MappedFileQueue,
        part: Range<u64>,
        key: &str,
    ) -> Result<Candidates> {
        if self.known.start != part.start {
            self.list.clear();
            self.known = part.start..part.start;
        }
        self.read_to(log, part.end)?;
        let mut offsets = self.list.offsets_of(key_hash(ANY_TOPIC, key));
        offsets.retain(|offset| part.contains(offset));
        Ok(Candidates { offsets, rest: self.known.end..part.end })
    }

    fn read_to(&mut self, log: &MappedFileQueue, end: u64) -> Result<()> {
        let mut walk = Walk::new(log, self.known.end, CrcCheck::Skip);
        let mut keys = Vec::new();
        while self.list.keys().len() < MAX_KEYS
            && let Some(message) = walk.next_before(end)?
        {
            let record = message.record();
            let indexed = IndexRecord {
                topic: ANY_TOPIC.as_bytes(),
                unique_key: record.properties().find(PROPERTY_UNIQUE_KEY),
                keys: record.properties().find(PROPERTY_KEYS).unwrap_or_default(),
                physical_offset: record.physical_offset().get(),
                store_timestamp_ms: record.store_timestamp_ms(),
            };
            keys.clear();
            indexed.keyed(&mut keys);
            self.list.extend(&keys);
            self.known.end = walk.position();
        }
        Ok(())
    }
}
