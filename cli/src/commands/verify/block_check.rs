//! Compares the block index with the records.
//!
//! Entries that are missing, damaged or stale are no finding, because scans read the log there.
//! Only an entry that counts and hides a record is one.

use std::collections::VecDeque;
use std::path::Path;

use cairnlog::RecordView;

use super::finding::{Finding, Findings};
use crate::failure::Outcome;
use crate::formats::block_index::{Anchor, Entry, path_of, read_blocks};
use crate::rocketmq::was_opened_last_by_broker;

pub(super) struct BlockCheck<'a> {
    store: &'a Path,
    file_bytes: u64,
    is_trusted: bool,
    /// Where the log file of the last record begins.
    file: Option<u64>,
    /// The blocks of that file that end after this record.
    blocks: VecDeque<Entry>,
    /// The first record that its block hides, since the last anchor that fits.
    hidden: Option<u64>,
    /// The size of the records since that anchor.
    unproven_bytes: u64,
    /// The size of the records in earlier files that the index lacks.
    lacking_bytes: u64,
    has_finding: bool,
}

impl<'a> BlockCheck<'a> {
    pub(super) fn new(store: &'a Path, file_bytes: u64) -> Self {
        Self {
            store,
            file_bytes,
            is_trusted: !was_opened_last_by_broker(store),
            file: None,
            blocks: VecDeque::new(),
            hidden: None,
            unproven_bytes: 0,
            lacking_bytes: 0,
            has_finding: false,
        }
    }

    /// Call this for each record, in the order of the log.
    pub(super) fn record(&mut self, record: &RecordView<'_>, findings: &mut Findings) -> Outcome {
        let offset = record.physical_offset().get();
        let start = offset % self.file_bytes;
        let file = offset - start;
        if self.file.replace(file) != Some(file) {
            self.begin_file(file);
        }
        self.unproven_bytes += u64::from(record.size_bytes());
        while self.blocks.pop_front_if(|block| u64::from(block.anchor.end) <= start).is_some() {}
        let Some(block) = self.blocks.front() else { return Ok(()) };
        if self.hidden.is_none() && !block.has(record) {
            self.hidden = Some(offset);
        }
        if u64::from(block.anchor.start) != start || block.anchor.crc != Anchor::crc_of(record) {
            return Ok(());
        }
        self.unproven_bytes = 0;
        let Some(hidden) = self.hidden.take().filter(|_| !self.has_finding) else { return Ok(()) };
        self.has_finding = true;
        let what = "the block index does not match the log, so delete this file; scans can miss \
                    the record";
        let finding = Finding::new("block_index", what).path(&path_of(self.store, file));
        findings.add(finding.physical_offset(hidden))
    }

    fn begin_file(&mut self, file: u64) {
        self.lacking_bytes += std::mem::take(&mut self.unproven_bytes);
        self.hidden = None;
        self.has_finding = false;
        if self.is_trusted {
            self.blocks = read_blocks(&path_of(self.store, file)).into();
        }
    }

    /// The size of the records that the index lacks.
    pub(super) fn lacking_bytes(&self) -> u64 {
        self.lacking_bytes + self.unproven_bytes
    }
}
