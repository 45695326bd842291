//! Splits the bytes that arrive from a master into records and ends of files. The records of a
//! marked batch stay together.

use std::ops::Range;

use crate::files::codec::record::{BLANK_BYTES, CrcCheck, Defect, MAGIC_BLANK, Parsed, parse};
use crate::files::codec::{RecordView, read_i32};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The most bytes of records that are appended together, unless a batch has more.
const MAX_TOGETHER_BYTES: usize = 256 << 10;

/// The part of the log that follows on what the slave has.
#[derive(Debug)]
pub(super) struct Incoming {
    file_size_bytes: u64,
    /// The physical offset of the first byte in `bytes` that is not taken yet.
    start: u64,
    bytes: Vec<u8>,
    /// How many of `bytes` are taken.
    taken: usize,
    /// How many bytes after these are good records of a batch whose end has not arrived.
    open_batch_bytes: usize,
    /// The blank at the end of a file, which can be larger than memory.
    blank: Option<Blank>,
    /// A record whose CRC is wrong in the master's log, too.
    known_damage: Option<u64>,
}

/// The end of a file after its last record.
#[derive(Debug)]
struct Blank {
    /// The bytes of the blank, up to the last one that is not zero.
    bytes: Vec<u8>,
    received: u64,
    size: u64,
}

/// A complete part of the log, which the slave can append.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Piece<'b> {
    /// One record after the other in one file.
    Records(&'b [u8]),
    /// The end of a file. The zeros at its end are left out.
    Blank(Vec<u8>),
}

impl<'b> Piece<'b> {
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Records(bytes) => bytes,
            Self::Blank(bytes) => bytes,
        }
    }
}

impl Incoming {
    /// For bytes that begin at `start`, which is the beginning of a record.
    pub(super) fn new(start: u64, file_size_bytes: u64, known_damage: Option<u64>) -> Self {
        let bytes = Vec::new();
        Self {
            file_size_bytes,
            start,
            bytes,
            taken: 0,
            open_batch_bytes: 0,
            blank: None,
            known_damage,
        }
    }

    /// The physical offset of the next piece.
    pub(super) fn start(&self) -> u64 {
        self.start
    }

    /// The physical offset after the last byte that has arrived.
    pub(super) fn end(&self) -> u64 {
        let in_blank = self.blank.as_ref().map_or(0, |blank| blank.received);
        self.start + in_blank + (self.bytes.len() - self.taken) as u64
    }

    /// Fails if a part of a record has arrived. Call this when the master has no more of its log.
    pub(super) fn check_complete(&self) -> Result<()> {
        if self.rest().len() <= self.open_batch_bytes {
            return Ok(());
        }
        Err(damage(self.start + self.open_batch_bytes as u64, "a record ends after the log"))
    }

    /// The buffer to which new bytes are added.
    pub(super) fn buffer(&mut self) -> &mut Vec<u8> {
        self.bytes.drain(..std::mem::take(&mut self.taken));
        &mut self.bytes
    }

    fn rest(&self) -> &[u8] {
        self.bytes.get(self.taken..).unwrap_or_default()
    }

    fn room(&self) -> u64 {
        self.file_size_bytes - self.start % self.file_size_bytes
    }

    /// Takes the next records, at most up to the physical offset `limit`, or a blank. Returns its
    /// range and its bytes, or `None` if it has not arrived completely.
    pub(super) fn take(&mut self, limit: u64) -> Result<Option<(Range<u64>, Piece<'_>)>> {
        let begin = self.start;
        if self.blank.is_none() {
            let length = self.whole_records(limit)?;
            if length > 0 {
                let records = self.taken..self.taken + length;
                self.taken = records.end;
                self.start = begin + length as u64;
                let records = self.bytes.get(records).unwrap_or_default();
                return Ok(Some((begin..self.start, Piece::Records(records))));
            }
            if read_i32(self.rest(), 4) != Some(MAGIC_BLANK.cast_signed()) {
                return Ok(None);
            }
            self.blank = Some(Blank { bytes: Vec::new(), received: 0, size: self.room() });
        }
        Ok(self.take_blank().map(|blank| (begin..self.start, Piece::Blank(blank))))
    }

    /// Takes what has arrived of a blank. Returns it when it is complete.
    fn take_blank(&mut self) -> Option<Vec<u8>> {
        let rest = self.bytes.get(self.taken..).unwrap_or_default();
        let blank = self.blank.as_mut()?;
        let missing = usize::try_from(blank.size - blank.received).unwrap_or(usize::MAX);
        let part = rest.get(..missing).unwrap_or(rest);
        if let Some(last) = part.iter().rposition(|byte| *byte != 0) {
            blank.bytes.resize(usize::try_from(blank.received).ok()?, 0);
            blank.bytes.extend_from_slice(part.get(..=last).unwrap_or_default());
        }
        blank.received += part.len() as u64;
        self.taken += part.len();
        let blank = self.blank.take_if(|blank| blank.received == blank.size)?;
        self.start += blank.size;
        Some(blank.bytes)
    }

    /// The length of the complete records at the beginning. Stops before a file's end, and before a
    /// record that ends after `limit` unless it is the first. Leaves out a batch that lacks its
    /// end.
    fn whole_records(&mut self, limit: u64) -> Result<usize> {
        let mut whole = 0;
        let mut length = std::mem::take(&mut self.open_batch_bytes);
        while whole < MAX_TOGETHER_BYTES {
            let at = self.start + length as u64;
            let rest = self.rest().get(length..).unwrap_or_default();
            let (Some(size), Some(magic)) = (read_i32(rest, 0), read_i32(rest, 4)) else {
                break;
            };
            if magic == MAGIC_BLANK.cast_signed() {
                whole = length;
                break;
            }
            let room = self.room() - length as u64;
            let size = u32::try_from(size).unwrap_or(0);
            if size < BLANK_BYTES || u64::from(size) + u64::from(BLANK_BYTES) > room {
                return Err(damage(at, "a record has an impossible size").expected(room, size));
            }
            let record = match rest.get(..size as usize) {
                Some(record) if length == 0 || at + u64::from(size) <= limit => record,
                _ => break,
            };
            let is_continued = match parse(record, at, CrcCheck::Verify) {
                Ok(Parsed::Record(layout)) => RecordView::new(record, layout).has_batch_mark(),
                Err(defect) if defect.is_of_crc() && self.known_damage == Some(at) => {
                    tracing::error!(offset = at, "a record is damaged in the master's log, too");
                    false
                }
                Err(Defect::Damaged { what, expected, found }) => {
                    return Err(damage(at, what).expected(expected, found));
                }
                _ => return Err(damage(at, "this is no record")),
            };
            length += size as usize;
            // Records before a limit are only compared, so they need not wait for their batch.
            if !is_continued || limit < u64::MAX {
                whole = length;
            }
        }
        self.open_batch_bytes = length - whole;
        Ok(whole)
    }
}

fn damage(at: u64, what: &'static str) -> Error {
    Error::new(Status::Corruption, format!("the master sent something else than its log: {what}"))
        .at_offset(at)
}

/// Calls `see` with each record of a piece.
pub(crate) fn for_each_record(bytes: &[u8], start: u64, mut see: impl FnMut(RecordView<'_>)) {
    let mut at = 0;
    while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
        let Ok(Parsed::Record(layout)) = parse(rest, start + at as u64, CrcCheck::Skip) else {
            return;
        };
        see(RecordView::new(rest, layout));
        at += layout.size as usize;
    }
}
