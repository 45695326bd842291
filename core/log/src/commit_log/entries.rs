//! Lists all that a log has, for a check or an inspection. Nobody has recovered this log, and a
//! writer may be at work. So this tells an unfinished end from damage, and reports a missing end.

use std::path::Path;
use std::thread;
use std::time::Duration;

use super::damage::record_after_damage;
use super::durable::check_has_next_file;
use super::last_shutdown::{LastShutdown, ends_in_zero};
use super::message_view::MessageView;
use super::records::{LogItem, Records};
use super::recover::{copy_lacks_end, durable_is_missing};
use super::used::used_range;
use super::walk::damage_at;
use crate::checkpoint::Checkpoint;
use crate::files::codec::record::CrcCheck;
use crate::files::lock::AbortMarker;
use crate::files::mapped::MappedFileQueue;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// How often a position that seems to be damaged is read again.
const ATTEMPTS: u32 = 3;
/// The delay before each of these reads.
const PAUSE: Duration = Duration::from_millis(2);

/// A part of the commit log.
#[derive(Debug, Clone)]
pub enum LogEntry {
    /// A message.
    Message(MessageView),
    /// The unused rest of a log file.
    Blank {
        /// The physical offset at which it begins.
        physical_offset: PhysicalOffset,
        /// Its size in bytes, as stored.
        size_bytes: u32,
    },
}

/// The files of a log with all their bytes readable, and what the other files of its store say.
#[derive(Debug, Clone, Copy)]
pub struct StoredLog<'a> {
    pub queue: &'a MappedFileQueue,
    pub store_path: &'a Path,
    pub options: &'a StoreOptions,
    /// The checkpoint as it was before the files were listed.
    pub known: &'a Checkpoint,
    pub before: LastShutdown,
}

impl<'a> StoredLog<'a> {
    /// The messages and blanks from a physical offset on, at which one of them begins.
    pub fn entries(self, from: PhysicalOffset) -> Entries<'a> {
        let records = self.records_from(from.get());
        Entries { log: self, records, ended: false, newest_ms: None, complete_to: 0 }
    }

    fn records_from(&self, from: u64) -> Records<'a> {
        Records::new(self.queue, from..u64::MAX, CrcCheck::Verify).until_damage()
    }

    /// Whether a writer can be at work at a physical offset, or a crash can have stopped one there.
    fn may_be_unfinished_at(&self, position: u64) -> bool {
        position >= self.known.notes.map_or(0, |notes| notes.durable_offset)
            && AbortMarker::exists(self.queue.disk(), self.store_path).unwrap_or(true)
    }
}

/// An iterator over the messages and blanks of a log, from `LogReader::entries`.
#[derive(Debug)]
pub struct Entries<'a> {
    log: StoredLog<'a>,
    records: Records<'a>,
    ended: bool,
    /// The newest store time of a message that was returned.
    newest_ms: Option<i64>,
    /// The batches before this physical offset are known to be complete.
    complete_to: u64,
}

impl Entries<'_> {
    /// The physical offset at which the iterator continues. After the last entry, the end of the
    /// log.
    #[must_use]
    pub fn offset(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.records.offset())
    }

    fn step(&mut self) -> Result<Option<LogEntry>> {
        if self.ended {
            return Ok(None);
        }
        match self.records.next().transpose().inspect_err(|_| self.ended = true)? {
            Some(LogItem::Record(message)) => {
                if message.record().has_batch_mark() && self.skip_incomplete_batch(&message) {
                    return self.step();
                }
                if self.may_be_torn(&message) {
                    self.check_is_not_last(&message)?;
                }
                self.newest_ms = self.newest_ms.max(Some(message.store_timestamp_ms()));
                Ok(Some(LogEntry::Message(message)))
            }
            Some(LogItem::Blank(offset, size_bytes)) => {
                let physical_offset = PhysicalOffset::new(offset);
                Ok(Some(LogEntry::Blank { physical_offset, size_bytes }))
            }
            Some(LogItem::Damaged { error, .. }) => Err(error),
            None => self.resume(),
        }
    }

    /// Whether this can be the last record before a crash, with its end missing.
    fn may_be_torn(&self, message: &MessageView) -> bool {
        !self.log.before.clean_stop
            && ends_in_zero(&message.record())
            && self.log.queue.size_stored_at(self.records.offset()) == 0
    }

    /// If only zeros follow, ends the iterator with an error at a record whose end can be missing.
    #[cold]
    fn check_is_not_last(&mut self, message: &MessageView) -> Result<()> {
        self.ended = true;
        if used_range(self.log.queue, self.records.offset(), self.log.known.notes)?.is_some() {
            self.ended = false;
            return Ok(());
        }
        let begin = message.physical_offset().get();
        self.records = self.log.records_from(begin);
        Err(damage_at(message.file(), begin, "the end of the record is missing")
            .expected("a last byte that is not zero", "zero"))
    }

    /// Skips the batch that begins with this marked record, if a crash has cut it short.
    #[cold]
    fn skip_incomplete_batch(&mut self, first: &MessageView) -> bool {
        let start = first.physical_offset().get();
        if self.log.before.clean_stop || start < self.complete_to {
            return false;
        }
        let mut ahead = self.log.records_from(start);
        let is_complete = loop {
            match ahead.visit(|record| record.has_batch_mark()) {
                Ok(Some(LogItem::Record(true))) => {}
                Ok(Some(LogItem::Record(false) | LogItem::Blank(..))) => break true,
                _ => break false,
            }
        };
        self.complete_to = ahead.offset();
        let skips = !is_complete && self.log.may_be_unfinished_at(start);
        if skips {
            self.records = self.log.records_from(self.complete_to);
        }
        skips
    }

    /// Continues with the next intact record after damage or free space, or ends.
    #[cold]
    fn resume(&mut self) -> Result<Option<LogEntry>> {
        let queue = self.log.queue;
        let at = self.records.offset();
        let damage = self.records.damage_at_end();
        self.ended = true;
        if queue.is_pending_at(at) && self.log.may_be_unfinished_at(at) {
            return Ok(None);
        }
        let used_end = used_range(queue, at, self.log.known.notes)?.map_or(at, |used| used.end);
        let Some(next) = record_after_damage(queue, at..used_end)? else {
            return damage.or_else(|| self.missing_end(at)).map_or(Ok(None), Err);
        };
        self.ended = false;
        // A writer may have written to the gap meanwhile.
        if let Some(Ok(_)) = self.log.records_from(at).next() {
            self.records = self.log.records_from(at);
            return self.step();
        }
        self.records = self.log.records_from(next);
        Err(damage.unwrap_or_else(|| {
            Error::new(Status::Corruption, "records are missing")
                .at_offset(at)
                .expected("a record", format!("none before {next}"))
        }))
    }

    /// Returns an error if the log is known to have had later messages.
    fn missing_end(&self, end: u64) -> Option<Error> {
        let StoredLog { queue, known, before, options, .. } = self.log;
        if let Some(notes) = known.notes {
            let durable = notes.durable_offset;
            return if end >= durable {
                check_has_next_file(queue, end, before, options).err()
            } else if before.is_copy_of_open() {
                Some(Error::new(Status::Corruption, copy_lacks_end(end, durable)))
            } else {
                Some(durable_is_missing(queue, end, durable))
            };
        }
        // RocketMQ's checkpoint has only the store time of the last message.
        let recorded_ms = known.fields.physic_msg_timestamp_ms;
        let newest_ms = self.newest_ms.filter(|newest_ms| *newest_ms < recorded_ms)?;
        let error = Error::new(Status::MissingFile, "durable records are missing").at_offset(end);
        Some(error.expected(format!("a message stored at {recorded_ms}"), format!("{newest_ms}")))
    }
}

impl Iterator for Entries<'_> {
    type Item = Result<LogEntry>;

    fn next(&mut self) -> Option<Self::Item> {
        let position = self.records.offset();
        // If a writer appends between two reads at the end of the log, a record seems to be missing
        // there. So damage after the durable end counts only if it persists.
        for _ in 0..ATTEMPTS {
            let entry = self.step();
            if entry.is_ok() || !self.log.may_be_unfinished_at(position) {
                return entry.transpose();
            }
            thread::sleep(PAUSE);
            self.records = self.log.records_from(position);
            self.ended = false;
            self.complete_to = position;
        }
        self.step().transpose()
    }
}
