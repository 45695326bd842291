//! Reads the log of a store without taking its lock or changing it. The store can be in use, closed
//! or damaged.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairnlog_log::internals::{
    Checkpoint, Entries, LastShutdown, Records, SavedOffsets, StoredLog, border_before,
    check_none_lost, not_found, open_log, open_read_only, paths_of, raise_durable_offset,
    read_checkpoint_if_possible,
};

use crate::files::clock::{Clock, SystemClock};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::{FoundFile, MappedFileQueue, list_parts};
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::sys::disk::OsDisk;
use crate::sys::{boot_id, guard};
use crate::types::offset::PhysicalOffset;
#[cfg(doc)]
use crate::types::status::Status;

/// A read-only view of the commit log, with the files that it has when it is opened.
///
/// It takes no lock and changes nothing. So it can also look at a store that is in use, crashed, or
/// is damaged. It may or may not see bytes that a writer adds meanwhile, and it checks all records
/// that it returns. To follow a store that grows, use [`StoreReader`](crate::StoreReader).
#[derive(Debug)]
pub struct LogReader {
    queue: MappedFileQueue,
    files: Vec<LogFile>,
    pub(crate) before: LastShutdown,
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
        let before = LastShutdown::examine(&OsDisk, store_path, &known, found.is_empty(), boot_id)?;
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
        let border = border_before(&self.queue, part.start.saturating_add(1)).ok()?;
        let mut records = Records::new(&self.queue, border..part.end, CrcCheck::Verify);
        let messages = std::iter::from_fn(|| records.next_intact().ok()?);
        messages.map(|message| message.physical_offset()).find(|at| at.get() >= part.start)
    }

    /// Returns the messages and blanks from a physical offset on, at which one of them begins.
    /// Verifies all CRCs.
    ///
    /// Damage is an error. If the store is in use, it is first read again, because a writer may be
    /// appending there. The iterator then continues with the next good record, if there is one. The
    /// last item is an error if the checkpoint names later messages as durable.
    #[must_use]
    pub fn entries(&self, from: PhysicalOffset) -> Entries<'_> {
        let Self { queue, store_path, options, known, before, .. } = self;
        StoredLog { queue, store_path, options, known, before: *before }.entries(from)
    }
}
