//! Scans the files that a [`LogReader`] has opened. This also works for one part of a log that
//! lacks files, and for the records that a crash has left after a hole.

use std::sync::Arc;

use cairnlog_log::internals::WatchedLog;
use cairnlog_log::{MessageView, OnDamage, ScanOptions};

use super::StoreReader;
use crate::files::lock::is_locked;
use crate::log_reader::LogReader;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;

/// A log as it was when it was opened.
#[derive(Debug)]
pub struct LogSnapshot {
    /// It keeps the files that retention removes, and finds no new ones.
    pub reader: StoreReader,
    /// The end of the last intact record or blank.
    pub end: PhysicalOffset,
    /// What is wrong after that: a damaged record, or durable records that are missing.
    pub damage_at_end: Vec<Error>,
    /// Where the next writer continues, if a crash has left intact records after a hole.
    pub hole: Option<PhysicalOffset>,
}

impl LogReader {
    /// Makes a reader of the same files, and checks the end of the log. The options say whether the
    /// reader has queues and a key index.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`](crate::Status::Io): the path of the store cannot be resolved.
    #[doc(hidden)]
    pub fn snapshot(&self, options: &StoreOptions) -> Result<LogSnapshot> {
        let (path, log, _) = self.parts();
        let watched = WatchedLog::of_fixed_files(log, path, options, self.before)?;
        let disk = Arc::clone(log.shared_disk());
        let reader = StoreReader::of_watched(disk, Arc::clone(&watched), options);
        let LogSnapshot { reader, end, damage_at_end, hole } = self.check_end(reader);
        watched.pass_holes_to(end.get());
        Ok(LogSnapshot { reader: reader.with_queues_of(options), end, damage_at_end, hole })
    }

    /// Finds the end of the last intact record, and the damage after it. That can be before or
    /// after the end that a reader has found.
    fn check_end(&self, reader: StoreReader) -> LogSnapshot {
        let readable_end = PhysicalOffset::new(reader.log.committed().get());
        let mut damage_at_end = Vec::new();
        let mut hole = None;
        let mut end = match self.last_message_before(&reader, readable_end) {
            // The writer has recovered the log, so only its new records can follow.
            Some(last) if last.end_offset() == readable_end && is_locked(reader.path()) => {
                return LogSnapshot { reader, end: readable_end, damage_at_end, hole };
            }
            Some(last) => last.physical_offset(),
            None => self.min_offset(),
        };
        let mut entries = self.entries(end);
        while let Some(entry) = entries.next() {
            if let Err(error) = entry {
                damage_at_end.push(error);
                continue;
            }
            if !damage_at_end.is_empty() && end >= readable_end {
                hole.get_or_insert(end);
            }
            damage_at_end.clear();
            end = entries.offset();
        }
        LogSnapshot { reader, end, damage_at_end, hole }
    }

    /// The last intact message before a physical offset, which can be in a file that is lost.
    fn last_message_before(
        &self,
        reader: &StoreReader,
        end: PhysicalOffset,
    ) -> Option<MessageView> {
        let newest = self.files().last()?;
        let from = end.min(PhysicalOffset::new(newest.start_offset.get() + newest.size_bytes));
        let options = ScanOptions::new().from_offset(from).reverse(true).on_damage(OnDamage::Skip);
        reader.scan_with(&options.all_records()).ok()?.keeping_damage().next()?.ok()
    }
}
