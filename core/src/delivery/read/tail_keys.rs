//! Remembers the keys at the end of the log that the key index lacks, so that a reader scans
//! these records only once.
//!
//! Without an index, this part is the whole log. So a long part is read backwards, only as far as a
//! search needs it, and only its newest keys are remembered.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use cairnlog_log::internals::WatchedLog;
use cairnlog_log::{ReadableLog, ScanOptions};

use crate::delivery::dispatch::index_keys_in;
use crate::files::codec::RecordView;
use crate::files::codec::record::CrcCheck;
use crate::indexes::index::{KeyList, Keyed, MAX_PENDING_KEYS, key_hash};
use crate::runtime::error::Result;
use crate::sys::sync::Mutex;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// A part up to this size is read forwards as a whole, because that needs no search for a border.
const SHORT_BYTES: u64 = 1 << 20;
/// Reading backwards adds keys up to this number.
const WANTED_KEYS: usize = MAX_PENDING_KEYS;
/// If new records bring the keys above this number, all are forgotten.
const MAX_KEYS: usize = 2 * WANTED_KEYS;
/// The hashes are without the topic, because a search can be in all topics.
const ANY_TOPIC: &str = "";

/// The remembered keys; see the module.
#[derive(Debug)]
pub(super) struct TailKeys {
    log: ReadableLog,
    known: Mutex<KnownKeys>,
}

/// All keys of a part of the log, between two borders.
#[derive(Debug, Default)]
struct KnownKeys {
    part: Range<u64>,
    keys: KeyList,
}

impl KnownKeys {
    fn empty_at(border: u64) -> Self {
        Self { part: border..border, keys: KeyList::default() }
    }
}

impl TailKeys {
    pub(super) fn new(watched: &Arc<WatchedLog>) -> Self {
        Self { log: ReadableLog::of_watched(watched, CrcCheck::Skip), known: Mutex::default() }
    }

    /// Calls `visit` with the physical offset of each record in `tail` that may have a key, newest
    /// first, until it breaks. `tail` reaches from a border to the end of the log.
    pub(super) fn query(
        &self,
        tail: Range<u64>,
        key: &str,
        visit: &mut dyn FnMut(u64) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let mut known = self.known.lock();
        if known.part.end <= tail.start {
            *known = KnownKeys::empty_at(tail.start);
        }
        if !self.add_newer(&mut known, tail.end) {
            *known = KnownKeys::empty_at(tail.end);
        }
        let hash = key_hash(ANY_TOPIC, key);
        let mut offsets = known.keys.offsets_of(hash);
        let older = tail.start..known.part.start;
        let room = WANTED_KEYS.saturating_sub(known.keys.keys().len());
        drop(known);
        offsets.retain(|offset| tail.contains(offset));
        offsets.sort_unstable();
        for offset in offsets.into_iter().rev() {
            if visit(offset)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        if older.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        self.query_older(older, hash, room, visit)
    }

    /// Frees the memory.
    pub(super) fn clear(&self) {
        *self.known.lock() = KnownKeys::default();
    }

    /// Adds the keys of the records up to `end`. Returns false if it is better to begin again from
    /// there. This includes damage, which only a search that gets so far has to report.
    fn add_newer(&self, known: &mut KnownKeys, end: u64) -> bool {
        let Range { start, end: from } = known.part;
        if end <= from {
            return true;
        }
        if end - from > SHORT_BYTES.max(from - start) {
            return false;
        }
        let options = ScanOptions::new()
            .all_records()
            .from_offset(PhysicalOffset::new(from))
            .until(PhysicalOffset::new(end));
        let Ok(scan) = self.log.scan_with(&options) else { return false };
        let mut keys = Vec::new();
        for message in scan {
            let Ok(message) = message else { return false };
            keys_of(&message.record(), &mut keys);
            known.keys.extend(&keys);
            if known.keys.keys().len() > MAX_KEYS {
                return false;
            }
        }
        known.part.end = end;
        true
    }

    /// Reads the part before the known keys backwards, and remembers about `room` more keys. This
    /// can take long, so other threads can search meanwhile.
    fn query_older(
        &self,
        older: Range<u64>,
        hash: u32,
        room: usize,
        visit: &mut dyn FnMut(u64) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let options = ScanOptions::new()
            .all_records()
            .reverse(true)
            .from_offset(PhysicalOffset::new(older.end))
            .until(PhysicalOffset::new(older.start));
        let mut flow = ControlFlow::Continue(());
        let mut keys = Vec::new();
        let mut added = Vec::new();
        let mut start = older.end;
        for message in self.log.scan_with(&options)? {
            let message = match message {
                // Retention has removed the rest.
                Err(error) if error.status() == Status::OffsetOutOfRange => break,
                other => other?,
            };
            let offset = message.physical_offset().get();
            keys_of(&message.record(), &mut keys);
            if added.len() < room {
                added.extend_from_slice(&keys);
                start = offset;
            }
            if keys.iter().any(|key| key.hash == hash) {
                flow = visit(offset)?;
                if flow.is_break() {
                    break;
                }
            }
        }
        if flow.is_continue() && added.len() < room {
            start = older.start;
        }
        let mut known = self.known.lock();
        if known.part.start == older.end {
            known.keys.extend(&added);
            known.part.start = start;
        }
        Ok(flow)
    }
}

/// Replaces the content of `keys` by the keys of a record.
fn keys_of(record: &RecordView<'_>, keys: &mut Vec<Keyed>) {
    keys.clear();
    index_keys_in(ANY_TOPIC.as_bytes(), record, keys);
}
