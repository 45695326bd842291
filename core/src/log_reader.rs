//! Reads the log of a store without taking its lock or changing it. The store can be in use, closed
//! or damaged.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{
    Checkpoint, LastShutdown, LogItem, SavedOffsets, Walk, check_has_next_file, check_none_lost,
    copy_lacks_end, damage_at, durable_is_missing, end_of_frame, ends_in_zero, find_record,
    not_found, open_log, open_read_only, paths_of, raise_durable_offset,
    read_checkpoint_if_possible, used_range,
};

use crate::files::clock::{Clock, SystemClock};
use crate::files::codec::record::CrcCheck;
use crate::files::lock::AbortMarker;
use crate::files::mapped::{FoundFile, MappedFileQueue, list_parts};
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::sys::disk::OsDisk;
use crate::sys::{boot_id, guard};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// How often a position that seems to be damaged is read again.
const LOOKS: u32 = 3;
/// The delay before each of these reads.
const PAUSE: Duration = Duration::from_millis(2);

/// A read-only view of the commit log, with the files that it has when it is opened.
///
/// It takes no lock and changes nothing. So it can also look at a store that is in use, crashed, or
/// is damaged. It may or may not see bytes that a writer adds meanwhile, and it checks all records
/// that it returns. To follow a store that grows, use [`StoreReader`](crate::StoreReader).
#[derive(Debug)]
pub struct LogReader {
    queue: MappedFileQueue,
    files: Vec<LogFile>,
    before: LastShutdown,
    store_path: PathBuf,
    options: StoreOptions,
    /// The checkpoint as it was before the files were listed.
    known: Checkpoint,
    /// The clock and the boot id with which due times are read. Tests replace them.
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) boot_id: Option<u64>,
}

/// A file of the commit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogFile {
    /// Its path.
    pub path: PathBuf,
    /// The physical offset of its first byte.
    pub start_offset: PhysicalOffset,
    /// Its size in bytes.
    pub size_bytes: u64,
}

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

impl LogReader {
    /// Opens the commit log of the store in a directory.
    ///
    /// # Errors
    ///
    /// - [`Status::StoreNotFound`]: the directory has no `commitlog`.
    /// - [`Status::MissingFile`]: the log that this store had, or a part of it, is not there.
    /// - [`Status::ForeignFile`], [`Status::WrongFileSize`]: the store has a file or directory that
    ///   does not belong there, or a log file has a wrong size.
    /// - [`Status::Io`], [`Status::PermissionDenied`]: a file cannot be read.
    /// - [`Status::Unsupported`]: the store has the format of a later version.
    pub fn open(path: impl AsRef<Path>) -> Result<Self> {
        Self::open_with(path, &StoreOptions::default())
    }

    /// Opens the commit log in the directories that the options name.
    ///
    /// # Errors
    ///
    /// Those of [`LogReader::open`].
    pub fn open_with(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Self> {
        guard::install_if(options.sigbus_guard_enable);
        let (known, found, queue) = open_log(&(Arc::new(OsDisk) as _), path.as_ref(), options)?;
        let paths = paths_of(path.as_ref(), options);
        if !paths.writable().iter().any(|directory| directory.is_dir()) {
            return Err(not_found(path.as_ref()));
        }
        Self::of(path.as_ref(), options, &found, queue, known)
    }

    /// Opens a log that lacks files in the middle: one view of each part that is there, in their
    /// order.
    ///
    /// # Errors
    ///
    /// Those of [`LogReader::open`].
    pub fn open_parts(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Vec<Self>> {
        guard::install_if(options.sigbus_guard_enable);
        let known = read_checkpoint_if_possible(&OsDisk, path.as_ref())?.unwrap_or_default();
        let mut saved = SavedOffsets::read(&OsDisk, path.as_ref()).unwrap_or_default();
        let parts = list_parts(&OsDisk, &paths_of(path.as_ref(), options))?;
        let mut readers = Vec::new();
        for (number, found) in parts.iter().enumerate() {
            let mut log = open_read_only(found)?;
            if number == 0 {
                log = log.of_store(path.as_ref());
            }
            // The checkpoint says where the last part must end.
            let mut of_part = Checkpoint::default();
            if number + 1 == parts.len() {
                of_part = known.clone();
                raise_durable_offset(&mut of_part, saved.take(), path.as_ref(), &log)?;
            }
            readers.push(Self::of(path.as_ref(), options, found, log, of_part)?);
        }
        Ok(readers)
    }

    fn of(
        store_path: &Path,
        options: &StoreOptions,
        found: &[FoundFile],
        queue: MappedFileQueue,
        known: Checkpoint,
    ) -> Result<Self> {
        let files = found
            .iter()
            .map(|file| LogFile {
                path: file.path.clone(),
                start_offset: PhysicalOffset::new(file.start),
                size_bytes: file.size_bytes,
            })
            .collect();
        let boot_id = boot_id();
        let before = LastShutdown::look(&OsDisk, store_path, &known, found.is_empty(), boot_id)?;
        let options = options.clone();
        let store_path = store_path.to_path_buf();
        let clock = Arc::new(SystemClock);
        Ok(Self { queue, files, before, store_path, options, known, clock, boot_id })
    }

    /// The log files, in their order.
    #[must_use]
    pub fn files(&self) -> &[LogFile] {
        &self.files
    }

    /// The size of each log file, in bytes. 0 if there is none.
    #[must_use]
    pub fn segment_size_bytes(&self) -> u64 {
        self.files.first().map_or(0, |file| file.size_bytes)
    }

    /// The physical offset at which the log begins.
    #[must_use]
    pub fn min_offset(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.queue.min_offset())
    }

    /// Checks that the log lacks only what retention has removed before [`Self::min_offset`].
    ///
    /// # Errors
    ///
    /// - [`Status::MissingFile`]: the oldest file is lost, and no operator has accepted that.
    pub fn check_beginning(&self) -> Result<()> {
        check_none_lost(&self.queue, 0)
    }

    /// The directory of the store, its log, and its checkpoint as it was before the log files were
    /// listed.
    pub(crate) fn parts(&self) -> (&Path, &MappedFileQueue, &Checkpoint) {
        (&self.store_path, &self.queue, &self.known)
    }

    /// The physical offset of the first good record that begins in a part of the log.
    #[doc(hidden)]
    #[must_use]
    pub fn first_record_in(&self, part: Range<u64>) -> Option<PhysicalOffset> {
        find_record(&self.queue, part).map(PhysicalOffset::new)
    }

    /// Returns the messages and blanks from a physical offset on, at which one of them begins.
    /// Verifies all CRCs.
    ///
    /// Damage is an error. If the store is in use, it is first read again, because a writer may be
    /// appending there. The iterator then continues with the next good record, if there is one. The
    /// last item is an error if the checkpoint names later messages as durable.
    #[must_use]
    pub fn entries(&self, from: PhysicalOffset) -> Entries<'_> {
        Entries {
            log: self,
            walk: Walk::new(&self.queue, from.get(), CrcCheck::Verify),
            ended: false,
            newest_ms: None,
            complete_to: 0,
        }
    }
}

/// An iterator over the messages and blanks of a log; see [`LogReader::entries`].
#[derive(Debug)]
pub struct Entries<'a> {
    log: &'a LogReader,
    walk: Walk<'a>,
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
        PhysicalOffset::new(self.walk.position())
    }

    /// Whether this can be the last record before a crash, with its end missing.
    fn may_be_torn(&self, message: &MessageView) -> bool {
        !self.log.before.clean_stop
            && ends_in_zero(&message.record())
            && self.log.queue.size_stored_at(self.walk.position()) == 0
    }

    /// If only zeros follow, ends the iterator with an error at a record whose end can be missing.
    #[cold]
    fn end_if_torn(&mut self, message: &MessageView) -> Option<Result<LogEntry>> {
        let queue = &self.log.queue;
        let error = match used_range(queue, self.walk.position(), self.log.known.notes) {
            Ok(Some(_)) => return None,
            Ok(None) => {
                let begin = message.physical_offset().get();
                self.walk = Walk::new(queue, begin, CrcCheck::Verify);
                damage_at(message.file(), begin, "the end of the record is missing")
                    .expected("a last byte that is not zero", "zero")
            }
            Err(error) => error,
        };
        self.ended = true;
        Some(Err(error))
    }

    /// Whether a writer can be at work at a physical offset, or a crash can have stopped one there.
    fn may_be_unfinished_at(&self, position: u64) -> bool {
        position >= self.log.known.notes.map_or(0, |notes| notes.durable_offset)
            && AbortMarker::exists(&OsDisk, &self.log.store_path).unwrap_or(true)
    }

    /// Skips the batch that begins with this marked record, if a crash has cut it short.
    #[cold]
    fn skip_incomplete_batch(&mut self, first: &MessageView) -> bool {
        let start = first.physical_offset().get();
        if self.log.before.clean_stop || start < self.complete_to {
            return false;
        }
        let mut ahead = Walk::new(&self.log.queue, start, CrcCheck::Verify);
        let is_complete = loop {
            match ahead.visit(|record| record.has_batch_mark()) {
                LogItem::Record(true) => {}
                LogItem::Record(false) | LogItem::Blank(..) => break true,
                LogItem::Free | LogItem::Damaged(_) => break false,
            }
        };
        self.complete_to = ahead.position();
        let skips = !is_complete && self.may_be_unfinished_at(start);
        if skips {
            self.walk = ahead;
        }
        skips
    }

    /// Continues with the next good record after damage or free space, or ends.
    fn resume(&mut self, damage: Option<Error>) -> Option<Result<LogEntry>> {
        let queue = &self.log.queue;
        let at = self.walk.position();
        self.ended = true;
        if queue.is_pending_at(at) && self.may_be_unfinished_at(at) {
            return None;
        }
        let used = match used_range(queue, at, self.log.known.notes) {
            Ok(used) => used,
            Err(error) => return Some(Err(error)),
        };
        let after =
            queue.pin(at).and_then(|pin| end_of_frame(&pin, at)).filter(|_| damage.is_some());
        let after = after.unwrap_or(at + 1);
        if let Some(next) = used.and_then(|used| find_record(queue, after..used.end)) {
            self.ended = false;
            // A writer may have written to the gap meanwhile.
            if let Some(entry) = entry_of(self.walk.step()) {
                return Some(Ok(entry));
            }
            self.walk = Walk::new(queue, next, CrcCheck::Verify);
        }
        let gap = || {
            Error::new(Status::Corruption, "records are missing")
                .at_offset(at)
                .expected("a record", format!("none before {}", self.walk.position()))
        };
        match (damage, self.ended) {
            (Some(error), _) => Some(Err(error)),
            (None, false) => Some(Err(gap())),
            (None, true) => self.missing_end(at).map(Err),
        }
    }

    /// Returns an error if the log is known to have had later messages.
    fn missing_end(&self, end: u64) -> Option<Error> {
        let LogReader { queue, known, before, options, .. } = self.log;
        if let Some(notes) = known.notes {
            let durable = notes.durable_offset;
            return if end >= durable {
                check_has_next_file(queue, end, *before, options).err()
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
        let position = self.walk.position();
        // If a writer appends between two reads at the end of the log, a record seems to be missing
        // there. So damage after the durable end counts only if it persists.
        for _ in 0..LOOKS {
            let entry = self.step();
            if !matches!(entry, Some(Err(_))) || !self.may_be_unfinished_at(position) {
                return entry;
            }
            thread::sleep(PAUSE);
            self.walk = Walk::new(&self.log.queue, position, CrcCheck::Verify);
            self.ended = false;
            self.complete_to = position;
        }
        self.step()
    }
}

impl Entries<'_> {
    fn step(&mut self) -> Option<Result<LogEntry>> {
        if self.ended {
            return None;
        }
        let entry = match self.walk.step() {
            LogItem::Free => self.resume(None),
            LogItem::Damaged(error) => self.resume(Some(error)),
            LogItem::Record(message)
                if message.record().has_batch_mark() && self.skip_incomplete_batch(&message) =>
            {
                return self.step();
            }
            LogItem::Record(message) if self.may_be_torn(&message) => {
                self.end_if_torn(&message).or(Some(Ok(LogEntry::Message(message))))
            }
            found => entry_of(found).map(Ok),
        };
        if let Some(Ok(LogEntry::Message(message))) = &entry {
            self.newest_ms = self.newest_ms.max(Some(message.store_timestamp_ms()));
        }
        entry
    }
}

/// The message or blank that was found, if one was.
fn entry_of(found: LogItem) -> Option<LogEntry> {
    match found {
        LogItem::Record(message) => Some(LogEntry::Message(message)),
        LogItem::Blank(offset, size_bytes) => {
            let physical_offset = PhysicalOffset::new(offset);
            Some(LogEntry::Blank { physical_offset, size_bytes })
        }
        LogItem::Free | LogItem::Damaged(_) => None,
    }
}
