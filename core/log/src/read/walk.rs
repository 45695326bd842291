//! Finds the new records of a log that another process writes. The *readable end* is the offset up
//! to which this process has found complete ones.
//!
//! A writer of cairnlog that appends through the mapping stores the size of a record last. So if
//! the size is there, the whole record is. RocketMQ and writers that copy a buffer to the file do
//! not, and the bytes of one write can become visible in any order. So the last record must pass
//! its checks. A record that another one follows is complete, or damaged, unless it is near the end
//! of the log and may be part of a running write. If such a record fails its checks, the walk stops
//! there, and later walks look at it again.

use std::time::{Duration, Instant};

use super::WatchedLog;
use super::follow::{LIST_SOON, Stop};
use crate::commit_log::last_shutdown::ends_in_zero;
use crate::files::codec::RecordView;
use crate::files::codec::record::{CrcCheck, Parsed, parse};
use crate::files::lock::is_locked;
use crate::files::mapped::{MappedFile, Progress};
use crate::runtime::metrics::RemoteWriter;

/// How far before the end of the log a running write can have left bytes out. The system copies a
/// write folio by folio, and a folio has up to 2 MiB. This covers two.
const UNORDERED_BYTES: u64 = 4 << 20;
/// After this time, a record that fails its checks is damaged, also while a writer is there.
const LONGEST_WRITE: Duration = Duration::from_secs(1);

/// How far a walk through one file has come.
#[derive(Debug, Clone, Copy)]
struct Walked {
    /// The end of the last complete record.
    position: u64,
    /// The same, or the beginning of a batch that lacks its end. The *batch mark* of a record says
    /// that another one of its batch follows.
    readable_end: u64,
}

impl WatchedLog {
    /// Moves the readable end past the records that were stored after it. Stops before a marked
    /// batch that lacks its end, because recovery will remove it. No crash can cut the log
    /// before `kept`. `listed` is the time at which the log's files were last listed.
    pub(super) fn walk(&self, listed: &mut Instant, kept: u64) -> Stop {
        let mut end = self.log.committed().get();
        loop {
            // The next writer may remove a file without a record and create it again. So such a
            // file is mapped again until it has one.
            let is_at_file_start = end.is_multiple_of(self.log.file_size_bytes());
            if is_at_file_start && self.log.size_stored_at(end) == 0 {
                // A log can stay empty for long, and a writer with metrics shows its first record.
                // In any other case, the next record is about to be written, or is in a new file.
                let is_idle = end == 0 && self.shown(|_| true);
                self.list(listed, if is_idle { LIST_SOON } else { Duration::ZERO });
                end = end.max(self.log.committed().get());
            }
            let Some(file) = self.log.find(end) else {
                return Stop { position: end, has_size: false };
            };
            if file.size_stored_at(end) == 0 {
                return Stop { position: end, has_size: false };
            }
            let walked = self.walk_file(&file, end, kept, u64::MAX);
            let running_write = self.find_running_write(&file, end, kept, walked.position);
            let Walked { position, readable_end } = running_write.unwrap_or(walked);
            if readable_end > end {
                end = readable_end;
                self.log.follow_to(end);
            }
            if end < file.end() {
                let has_size = running_write.is_none()
                    && file.size_stored_at(position) != 0
                    && !file.is_pending_at(position);
                return Stop { position, has_size };
            }
        }
    }

    /// Walks from a position of a file. Checks the last record, and all that end after `trusted`.
    fn walk_file(&self, file: &MappedFile, from: u64, kept: u64, trusted: u64) -> Walked {
        let mut walked = Walked { position: from, readable_end: from };
        let mut progress = Progress::begin_at(from);
        while let Some((next, is_continued)) =
            self.complete_record_end(file, walked.position, trusted)
        {
            walked.position = next;
            progress.move_to(next, &self.log);
            if !is_continued || next <= kept {
                walked.readable_end = next;
            }
        }
        walked
    }

    /// Repeats a walk that has come up to `to`, with checks of the records that a running write can
    /// have. Returns it if it stops earlier, at a record that may still become complete.
    fn find_running_write(
        &self,
        file: &MappedFile,
        from: u64,
        kept: u64,
        to: u64,
    ) -> Option<Walked> {
        let committed = self.shown(RemoteWriter::committed);
        let trusted = from.max(kept).max(committed).max(to.saturating_sub(UNORDERED_BYTES));
        if to <= trusted {
            return None;
        }
        let checked = self.walk_file(file, from, kept, trusted);
        (checked.position < to && self.may_be_written(checked.position)).then_some(checked)
    }

    /// Whether a writer may still complete the record at a position.
    #[cold]
    fn may_be_written(&self, position: u64) -> bool {
        let is_committed = self.find_writer_again().is_some_and(|it| it.committed() > position);
        if is_committed || !is_locked(&self.store_path) {
            return false;
        }
        let mut incomplete = self.incomplete.lock();
        match *incomplete {
            Some((known, since)) if known == position => since.elapsed() < LONGEST_WRITE,
            _ => {
                *incomplete = Some((position, Instant::now()));
                true
            }
        }
    }

    /// The end of the record or blank at a position, and whether it has the batch mark. `None` if
    /// the file has no complete one there.
    pub(super) fn complete_record_end(
        &self,
        file: &MappedFile,
        position: u64,
        trusted: u64,
    ) -> Option<(u64, bool)> {
        let bytes = file.stored_at(position)?;
        let end = position + bytes.len() as u64;
        let is_last = if end < file.end() {
            file.size_stored_at(end) == 0
        } else {
            self.log.size_stored_at(end) == 0
        };
        let is_checked = is_last || end > trusted;
        let crc = if is_checked { CrcCheck::Verify } else { CrcCheck::Skip };
        match parse(bytes, position, crc) {
            Ok(Parsed::Record(layout)) if layout.size as usize == bytes.len() => {
                let record = RecordView::new(bytes, layout);
                // The CRC may cover only the body, so an unwritten end shows only by its zeros.
                (!is_checked || !ends_in_zero(&record)).then(|| (end, record.has_batch_mark()))
            }
            Ok(Parsed::Blank(_)) => (end == file.end()).then_some((end, false)),
            _ => None,
        }
    }
}
