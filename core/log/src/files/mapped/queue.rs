//! The files of a log in order, and the log's positions.

use std::collections::{HashMap, VecDeque};
use std::ffi::OsStr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use super::mapped_file::{MappedFile, Pin};
use super::removed_ends::RemovedEnds;
use super::staging::StagingBuffer;
use super::write_policy::WritePolicy;
use crate::collections::Sort;
use crate::files::blocks;
use crate::files::mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES};
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::service::Signal;
use crate::runtime::watermark::ReadOnlyWatermark;
use crate::sys::disk::{Access, Disk, Entry, IfExists};
use crate::sys::is_unfinished_copy;
use crate::sys::region::PAGE_BYTES;
use crate::sys::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::sys::sync::{Mutex, MutexGuard, RwLock};
use crate::types::status::Status;

/// How many zeros are written ahead of the log's end in one piece. Commits wait while a piece is
/// written.
const ZEROS_AT_ONCE: u64 = 128 << 10;

/// The directories that contain a log's files.
#[derive(Debug, Clone)]
pub struct QueuePaths {
    /// The directories for new files, sorted. New files go to them round robin.
    writable: Vec<PathBuf>,
    /// Directories whose files are only read.
    read_only: Vec<PathBuf>,
}

impl QueuePaths {
    pub fn new(mut writable: Vec<PathBuf>, read_only: Vec<PathBuf>) -> Self {
        writable.order();
        writable.dedup();
        Self { writable, read_only }
    }

    pub fn writable(&self) -> &[PathBuf] {
        &self.writable
    }

    fn all(&self) -> impl Iterator<Item = (&PathBuf, Access)> {
        let writable = self.writable.iter().map(|path| (path, Access::Write));
        writable.chain(self.read_only.iter().map(|path| (path, Access::Read)))
    }

    /// Whether a log file is in a directory to which the store writes.
    pub fn is_writable(&self, file: &Path) -> bool {
        self.writable.iter().any(|directory| Some(&**directory) == file.parent())
    }

    /// The possible paths of the file that starts at `start`. The first one is in the directory
    /// that is next. The others follow, because their disks may have more room.
    pub fn file(&self, start: u64, size_bytes: u64) -> impl Iterator<Item = PathBuf> {
        let number = start / size_bytes.max(1);
        let next = usize::try_from(number % self.writable.len().max(1) as u64).unwrap_or(0);
        let (later, first) = self.writable.split_at(next);
        first.iter().chain(later).map(move |directory| directory.join(format!("{start:020}")))
    }
}

/// A log file in one of the directories.
#[derive(Debug, Clone)]
pub struct FoundFile {
    pub path: PathBuf,
    pub start: u64,
    pub size_bytes: u64,
    pub access: Access,
}

/// Lists the files of a log in order, and checks their names, sizes and sequence. Skips
/// directories, unfinished copies, files that a system has left, and an empty file at the end,
/// whose creation was interrupted.
pub fn list_files(disk: &dyn Disk, paths: &QueuePaths) -> Result<Vec<FoundFile>> {
    let files = list_all(disk, paths)?;
    check_sequence(&files)?;
    Ok(files)
}

/// Like [`list_files`], but for a log that may lack files in the middle. Returns the parts that
/// have no gaps.
pub fn list_parts(disk: &dyn Disk, paths: &QueuePaths) -> Result<Vec<Vec<FoundFile>>> {
    let files = list_all(disk, paths)?;
    let parts = files.chunk_by(|file, next| file.start + file.size_bytes == next.start);
    Ok(parts.map(<[_]>::to_vec).collect())
}

/// Looks up the log file that begins at a physical offset. An empty one does not count.
pub(crate) fn find_file(
    disk: &dyn Disk,
    paths: &QueuePaths,
    start: u64,
) -> Result<Option<FoundFile>> {
    for (directory, access) in paths.all() {
        let path = directory.join(format!("{start:020}"));
        let entry = disk.find(&path).or_fail("cannot look up", &path)?;
        if let Some(Entry { is_file: true, size_bytes: size_bytes @ 1.., .. }) = entry {
            return Ok(Some(FoundFile { path, start, size_bytes, access }));
        }
    }
    Ok(None)
}

fn list_all(disk: &dyn Disk, paths: &QueuePaths) -> Result<Vec<FoundFile>> {
    let mut files = Vec::new();
    for (directory, access) in paths.all() {
        let entries = disk.list(directory).if_exists().or_fail("cannot list", directory)?;
        let files_only = |entry: &Entry| {
            entry.is_file && !is_unfinished_copy(&entry.name) && !is_left_by_system(&entry.name)
        };
        for entry in entries.into_iter().flatten().filter(files_only) {
            let path = directory.join(&entry.name);
            let start = start_of(&entry.name).filter(|start| i64::try_from(*start).is_ok());
            let start = start.ok_or_else(|| {
                Error::new(Status::ForeignFile, "the file does not belong in a commit log")
                    .at_path(&path)
                    .expected("a name of 20 digits", entry.name.to_string_lossy())
                    .advise("move it to another directory")
            })?;
            files.push(FoundFile { path, start, size_bytes: entry.size_bytes, access });
        }
    }
    files.order_by(|file| file.start);
    if files.last().is_some_and(|last| last.size_bytes == 0) {
        files.pop();
    }
    check_each(&files)?;
    Ok(files)
}

/// Whether a file or directory of this name comes from a file manager or a file system. People do
/// not see these, and the system creates them again.
pub fn is_left_by_system(name: &OsStr) -> bool {
    let names: [&[u8]; 8] = [
        b".DS_Store",
        b".Spotlight-V100",
        b".fseventsd",
        b"Thumbs.db",
        b"desktop.ini",
        b"Desktop.ini",
        b"System Volume Information",
        b"$RECYCLE.BIN",
    ];
    // Metadata of macOS, files that are deleted but still open, and waste bins.
    let beginnings: [&[u8]; 4] = [b"._", b".nfs", b".fuse_hidden", b".Trash"];
    let name = name.as_encoded_bytes();
    names.contains(&name) || beginnings.iter().any(|beginning| name.starts_with(beginning))
}

/// The offset at which a log or queue file begins, from its name of 20 digits. `None` for any other
/// name.
pub fn start_of(name: &OsStr) -> Option<u64> {
    let is_number = name.len() == 20 && name.as_encoded_bytes().iter().all(u8::is_ascii_digit);
    if is_number { name.to_str()?.parse().ok() } else { None }
}

fn check_each(files: &[FoundFile]) -> Result<()> {
    let size = usual_size(files);
    let limits = MIN_SEGMENT_SIZE_BYTES..=MAX_SEGMENT_SIZE_BYTES;
    for file in files {
        if file.size_bytes != size || !limits.contains(&file.size_bytes) {
            let expected = if limits.contains(&size) && file.size_bytes != size {
                format!("{size} bytes as the other files")
            } else {
                format!("{MIN_SEGMENT_SIZE_BYTES} to {MAX_SEGMENT_SIZE_BYTES} bytes")
            };
            return Err(Error::new(Status::WrongFileSize, "the file has a wrong size")
                .at_path(&file.path)
                .expected(expected, file.size_bytes));
        }
        if file.start % size != 0 {
            return Err(Error::new(Status::ForeignFile, "the file has a wrong name")
                .at_path(&file.path)
                .expected(format!("a multiple of the file size {size}"), file.start));
        }
    }
    for pair in files.windows(2) {
        if let [before, after] = pair
            && after.start == before.start
        {
            return Err(Error::new(Status::ForeignFile, "the file exists twice")
                .at_path(&after.path)
                .expected("one file of this name", before.path.display()));
        }
    }
    Ok(())
}

fn check_sequence(files: &[FoundFile]) -> Result<()> {
    for pair in files.windows(2) {
        if let [before, after] = pair {
            let expected = before.start + before.size_bytes;
            if after.start != expected {
                return Err(Error::new(Status::MissingFile, "a commit log file is missing")
                    .at_path(&after.path)
                    .expected(format!("a file {expected:020} before it"), "none"));
            }
        }
    }
    Ok(())
}

/// The size that most files have. If two sizes are equally frequent, the one that comes first.
fn usual_size(files: &[FoundFile]) -> u64 {
    let mut counts: HashMap<u64, usize> = HashMap::new();
    for file in files {
        *counts.entry(file.size_bytes).or_default() += 1;
    }
    let max = counts.values().max().copied().unwrap_or(0);
    let usual =
        files.iter().map(|file| file.size_bytes).find(|size| counts.get(size) == Some(&max));
    usual.unwrap_or(0)
}

/// While this exists, no other thread commits to the files or writes zeros ahead.
pub(crate) struct WritesHeld<'q> {
    _commits: MutexGuard<'q, Option<Error>>,
}

/// The files and positions of one log.
#[derive(Debug)]
pub struct MappedFileQueue {
    disk: Arc<dyn Disk>,
    /// The size of each file. It changes only in a reader, when the log gets its first file.
    size_bytes: AtomicU64,
    files: RwLock<Vec<Arc<MappedFile>>>,
    published: AtomicU64,
    committed: ReadOnlyWatermark,
    durable: ReadOnlyWatermark,
    /// Locked during a commit. Contains the error of the first failed commit, after which there are
    /// no more commits.
    commit_lock: Mutex<Option<Error>>,
    staging: OnceLock<StagingBuffer>,
    write_policy: WritePolicy,
    syncs: AtomicU64,
    removed_ends: Mutex<RemovedEnds>,
    /// The store whose checkpoint tells lost files from removed ones.
    pub(crate) store_path: Option<PathBuf>,
    /// What this process has read of the block index.
    pub(crate) blocks: blocks::Cache,
    /// The numbers of the chunks that were [passed](super::passed) last, the oldest one first.
    pub(super) passed_chunks: Mutex<VecDeque<u64>>,
    /// The same for those that scans have left by a jump, each with the number of such visits.
    pub(super) visited_chunks: Mutex<VecDeque<(u64, u32)>>,
    pub(super) keeps_pages_mapped: AtomicBool,
    /// The services that [sleep](super::sleepers), each with the end of the log at that time.
    pub(super) sleepers: Mutex<Vec<(Arc<Signal>, u64)>>,
}

impl MappedFileQueue {
    /// Creates a queue of these files, in which everything is readable. Recovery then looks for the
    /// end of the log and calls [`MappedFileQueue::set_end`].
    pub fn new(disk: Arc<dyn Disk>, size_bytes: u64, files: Vec<Arc<MappedFile>>) -> Self {
        let queue = Self {
            disk,
            size_bytes: AtomicU64::new(size_bytes),
            published: AtomicU64::new(0),
            committed: ReadOnlyWatermark::default(),
            durable: ReadOnlyWatermark::default(),
            commit_lock: Mutex::default(),
            staging: OnceLock::new(),
            write_policy: WritePolicy::default(),
            syncs: AtomicU64::new(0),
            removed_ends: Mutex::default(),
            store_path: None,
            blocks: blocks::Cache::default(),
            passed_chunks: Mutex::default(),
            visited_chunks: Mutex::default(),
            keeps_pages_mapped: AtomicBool::new(false),
            sleepers: Mutex::default(),
            files: RwLock::new(files),
        };
        queue.set_end(queue.files.read().last().map_or(0, |last| last.end()));
        queue
    }

    /// Makes it the log of a store.
    #[must_use]
    pub fn of_store(mut self, store_path: &Path) -> Self {
        self.store_path = Some(store_path.to_owned());
        self
    }

    /// Sets all positions. Call this only while there is nothing to commit or to sync.
    pub(crate) fn set_end(&self, end: u64) {
        // In this order, no other thread finds anything to do in between.
        let _no_commit = self.commit_lock.lock();
        self.published.store(end, Ordering::Release);
        self.durable.writable().reset(end);
        self.committed.writable().reset(end);
    }

    /// Makes appends go through a staging buffer. Call this before the first append.
    pub(crate) fn set_staging(&self, staging: StagingBuffer) {
        let _ = self.staging.set(staging);
    }

    /// The staging buffer, if appends go through one.
    pub(crate) fn staging(&self) -> Option<&StagingBuffer> {
        self.staging.get()
    }

    /// Decides the way of the appends that go through neither staging nor the pool.
    #[inline(always)]
    pub(crate) fn write_policy(&self) -> &WritePolicy {
        &self.write_policy
    }

    pub fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    /// The same for a caller that keeps it.
    pub fn shared_disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// Creates a log file without adding it.
    pub(crate) fn create_file(&self, path: PathBuf, start: u64) -> Result<MappedFile> {
        MappedFile::create(&self.disk, path, start, self.file_size_bytes())
    }

    /// Opens a log file that another process has added.
    pub(crate) fn open_file(&self, found: &FoundFile) -> Result<MappedFile> {
        let FoundFile { path, start, size_bytes, .. } = found;
        MappedFile::open(&self.disk, path.clone(), *start, *size_bytes, Access::Read)
    }

    pub fn file_size_bytes(&self) -> u64 {
        self.size_bytes.load(Ordering::Relaxed)
    }

    /// Takes over the file size that another process has chosen. Call this only while the log has
    /// no file.
    pub(crate) fn set_file_size(&self, size_bytes: u64) {
        self.size_bytes.store(size_bytes, Ordering::Relaxed);
    }

    /// The physical offset at which the oldest file begins. For an empty log, the end of the log.
    pub fn min_offset(&self) -> u64 {
        self.files.read().first().map_or_else(|| self.committed.get(), |first| first.start())
    }

    /// The physical offsets for which the log has files.
    pub(crate) fn extent(&self) -> Range<u64> {
        let files = self.files.read();
        files.first().zip(files.last()).map_or(0..0, |(first, last)| first.start()..last.end())
    }

    /// Everything below this position is whole records, or blanks at the ends of files.
    pub fn published(&self) -> u64 {
        self.published.load(Ordering::Acquire)
    }

    /// The number of bytes that are published and not yet durable.
    pub(crate) fn unsynced_bytes(&self) -> u64 {
        // Read `durable` first. Both positions only grow, so the difference cannot be negative.
        let durable = self.durable.get();
        self.published() - durable
    }

    /// Everything below this position is readable, and survives the end of the process.
    pub fn committed(&self) -> &ReadOnlyWatermark {
        &self.committed
    }

    /// Everything below this position survives a power failure.
    pub fn durable(&self) -> &ReadOnlyWatermark {
        &self.durable
    }

    /// The number of file syncs so far.
    pub fn syncs(&self) -> u64 {
        self.syncs.load(Ordering::Relaxed)
    }

    /// The files in order.
    pub fn files(&self) -> Vec<Arc<MappedFile>> {
        self.files.read().clone()
    }

    /// The newest file.
    pub fn last(&self) -> Option<Arc<MappedFile>> {
        self.files.read().last().cloned()
    }

    /// The file that contains a physical offset.
    pub fn find(&self, position: u64) -> Option<Arc<MappedFile>> {
        let files = self.files.read();
        let first = files.first()?.start();
        let index = position.checked_sub(first)? / self.file_size_bytes();
        files.get(usize::try_from(index).ok()?).cloned()
    }

    /// The readable bytes from a physical offset to the end of its file. `None` if there are none.
    pub fn pin(&self, position: u64) -> Option<Pin> {
        let committed = self.committed.get();
        if position >= committed {
            return None;
        }
        let file = self.find(position)?;
        Some(Pin::new(file, position, committed))
    }

    /// Fails if a physical offset is before the readable end, but after the newest file.
    pub fn check_has_file(&self, position: u64) -> Result<()> {
        // A file is in the list before the readable end moves into it.
        let end = self.committed.get();
        match self.last().filter(|last| (last.end()..end).contains(&position)) {
            None => Ok(()),
            Some(last) => Err(Error::new(Status::MissingFile, "a commit log file is missing")
                .at_path(last.path().with_file_name(format!("{:020}", last.end())))
                .expected(format!("records up to {end}"), "none")),
        }
    }

    /// The same files, with all their bytes readable.
    pub fn with_all_readable(&self) -> Self {
        Self::new(Arc::clone(&self.disk), self.file_size_bytes(), self.files())
    }

    /// The record size that is stored at a physical offset, even after the readable end. 0 if there
    /// is no record.
    pub fn size_stored_at(&self, position: u64) -> u32 {
        self.find(position).map_or(0, |file| file.size_stored_at(position))
    }

    /// Whether a write of several records begins at a physical offset, and is not complete.
    pub fn is_pending_at(&self, position: u64) -> bool {
        self.find(position).is_some_and(|file| file.is_pending_at(position))
    }

    /// The newest file that begins with a record. It avoids the mappings: on a full tmpfs, they
    /// cannot even read a page that was never written.
    pub(crate) fn last_used(&self) -> Option<Arc<MappedFile>> {
        let is_used = |file: &Arc<MappedFile>| {
            let opened = self.disk.open(file.path(), Access::Read);
            let mut size = [0; 4];
            match opened.and_then(|opened| opened.read_full_at(&mut size, 0)) {
                Ok(4) => size != [0; 4],
                _ => self.size_stored_at(file.start()) > 0,
            }
        };
        self.files().into_iter().rfind(is_used)
    }

    /// Fails if the newest file lost bytes after the readable end. Zeros there would not prove that
    /// no record follows.
    pub(crate) fn check_after_end(&self) -> Result<()> {
        let end = self.committed.get();
        self.last().map_or(Ok(()), |last| last.check(end..last.end()))
    }

    /// Moves the readable end of a log that another process writes.
    pub(crate) fn follow_to(&self, end: u64) {
        self.published.fetch_max(end, Ordering::AcqRel);
        self.committed.writable().advance(end);
    }

    /// Keeps only the files within a range of offsets, and adds `later` ones. Call this after
    /// another process has created or removed some.
    pub(crate) fn keep_files(&self, kept: Range<u64>, later: Vec<Arc<MappedFile>>) {
        let mut files = self.files.write();
        let end = files.partition_point(|file| file.start() < kept.end);
        files.truncate(end);
        let start = files.partition_point(|file| file.start() < kept.start);
        files.drain(..start);
        files.extend(later);
    }

    /// Replaces files that have other names by copies of their own, so that a snapshot made of hard
    /// links does not change. Does this for the files that will be written to: the one that
    /// contains `end`, and all after it. Call this only before other threads use the queue.
    pub(crate) fn unshare_from(&self, end: u64) -> Result<()> {
        for file in self.files.write().iter_mut().filter(|file| file.end() > end) {
            let what = "cannot copy the file, which has other names";
            if self.disk.unshare(file.path()).or_fail(what, file.path())? {
                let path = file.path().to_owned();
                let start = file.start();
                let size = file.size_bytes();
                let own = MappedFile::open(&self.disk, path, start, size, Access::Write)?;
                *file = Arc::new(own);
            }
        }
        Ok(())
    }

    /// Adds the next file.
    pub(crate) fn push(&self, file: Arc<MappedFile>) {
        let mut files = self.files.write();
        debug_assert!(
            files.last().is_none_or(|newest| newest.end() == file.start()),
            "a new file begins where the newest one ends"
        );
        files.push(file);
    }

    /// Durably removes the newest file from the disk, then takes it out of the queue.
    pub(crate) fn remove_last(&self) -> Result<()> {
        let Some(file) = self.last() else {
            return Ok(());
        };
        self.disk.remove_durably(file.path()).or_fail("cannot remove", file.path())?;
        self.files.write().pop();
        Ok(())
    }

    /// If `position` is before the oldest file, because older ones were removed, returns the start
    /// of the oldest file.
    pub(crate) fn removed_up_to(&self, position: u64) -> Option<u64> {
        let first = self.files.read().first()?.start();
        (position < first).then_some(first)
    }

    pub(crate) fn removed_ends(&self) -> RemovedEnds {
        *self.removed_ends.lock()
    }

    /// Call this before the files are taken out of the queue.
    pub(crate) fn set_removed_ends(&self, ends: RemovedEnds) {
        *self.removed_ends.lock() = ends;
    }

    /// The beginning of the log, if `position` is the end of the last record that was removed.
    pub fn after_last_removed(&self, position: u64) -> Option<u64> {
        let first = self.removed_up_to(position)?;
        (first - position < self.file_size_bytes() && self.removed_ends().has(position))
            .then_some(first)
    }

    /// The two oldest files. `None` if there is only one, because appends go to it.
    pub fn first_two(&self) -> Option<[Arc<MappedFile>; 2]> {
        match &self.files.read()[..] {
            [first, second, ..] => Some([Arc::clone(first), Arc::clone(second)]),
            _ => None,
        }
    }

    /// Durably removes the oldest file from the disk, then takes it out of the queue. Never removes
    /// the newest file. Pins keep the file's bytes.
    ///
    /// If this fails, the file stays in the queue, and the caller may try again. Until that
    /// succeeds, no newer file may be removed, because a power failure could then leave a gap in
    /// the log. Only one thread at a time may call this.
    pub(crate) fn remove_first(&self) -> Result<()> {
        let Some([oldest, _]) = self.first_two() else {
            return Ok(());
        };
        debug_assert!(oldest.end() <= self.durable.get(), "only durable files are removed");
        self.disk.remove_durably(oldest.path()).or_fail("cannot remove", oldest.path())?;
        let mut files = self.files.write();
        // The store may have been closed in the meantime.
        if files.first().is_some_and(|first| Arc::ptr_eq(first, &oldest)) {
            debug_assert!(files.len() > 1, "the newest file stays");
            files.remove(0);
        }
        drop(files);
        oldest.release_handle();
        Ok(())
    }

    /// Moves the published position to `end`. Everything below it must be complete. The caller
    /// holds the append lock.
    ///
    /// `is_cached` says that the bytes are in the page cache. This commits them, too, unless
    /// bytes before them still wait in a buffer for their commit.
    #[inline(always)]
    pub(crate) fn publish(&self, end: u64, is_cached: bool) {
        let before = self.published.load(Ordering::Relaxed);
        debug_assert!(before <= end, "the published position moves back from {before} to {end}");
        debug_assert!(self.committed.get() <= before, "only published bytes are committed");
        self.published.store(end, Ordering::Release);
        if is_cached && self.committed.get() == before {
            self.committed.writable().advance(end);
        }
    }

    /// Writes published bytes from buffers to the page cache if at least `least_pages` pages wait.
    /// If `least_pages` is 0, a single byte is enough. Returns whether the committed position
    /// moved. After a failure, nothing more is written, and every call returns the first error.
    pub(crate) fn commit(&self, least_pages: u64) -> Result<bool> {
        let mut failure = self.commit_lock.lock();
        if let Some(error) = &*failure {
            return Err(error.clone());
        }
        let from = self.committed.get();
        let to = self.published();
        if !self.enough(from, to, least_pages) {
            return Ok(false);
        }
        let copied = self.copy(from, to);
        copied.map(|()| true).inspect_err(|error| *failure = Some(error.clone()))
    }

    fn copy(&self, from: u64, to: u64) -> Result<()> {
        let mut position = from;
        while position < to {
            let file = self.find(position).ok_or_else(|| missing(position))?;
            let end = to.min(file.end());
            file.commit(self.staging(), position..end)?;
            position = end;
            self.committed.writable().advance(end);
        }
        Ok(())
    }

    /// Writes zeros into a file ahead of the published position, in pieces. Skips bytes that were
    /// published in the meantime. During each piece, no thread commits. Returns false if a write
    /// has failed.
    ///
    /// Without a staging buffer, the caller must hold the append lock, because appends do not use
    /// [`MappedFileQueue::hold_writes`] then.
    pub(crate) fn write_zeros(&self, file: &MappedFile, range: Range<u64>) -> bool {
        let mut from = range.start;
        while from < range.end {
            let no_commit = self.commit_lock.lock();
            if no_commit.is_some() {
                return false;
            }
            from = from.max(self.published()).max(file.start());
            debug_assert!(self.committed.get() <= from, "committed bytes never change");
            let length = range.end.saturating_sub(from).min(ZEROS_AT_ONCE);
            if let Err(error) = file.write_zeros(from, length) {
                // Appends continue without the zeros. If the file has a fault, they will report it.
                tracing::warn!(%error, "no zeros can be written ahead of the log's end");
                return false;
            }
            from += length.max(1);
        }
        true
    }

    /// Stops other writes to the files until the guard is dropped. A thread that stores into the
    /// mapping must hold it if others may write at the same time.
    pub(crate) fn hold_writes(&self) -> WritesHeld<'_> {
        WritesHeld { _commits: self.commit_lock.lock() }
    }

    /// Syncs committed bytes, oldest file first, if at least `least_pages` pages wait. If
    /// `least_pages` is 0, a single byte is enough. Returns whether the durable position moved.
    /// Calls `synced` with each new durable position, before any other thread can see it. Only the
    /// flush service calls this.
    pub(crate) fn flush(&self, least_pages: u64, synced: impl Fn(u64)) -> Result<bool> {
        // Read `committed` first, because of `set_end`.
        let to = self.committed.get();
        let from = self.durable.get();
        debug_assert!(from <= self.published(), "only published bytes are durable");
        if !self.enough(from, to, least_pages) {
            return Ok(false);
        }
        let mut position = from;
        let mut zeros_end = None;
        while position < to {
            let file = self.find(position).ok_or_else(|| missing(position))?;
            let end = to.min(file.end());
            self.syncs.fetch_add(1, Ordering::Relaxed);
            match self.staging() {
                None => zeros_end = file.sync_range(position..end)?,
                // Also syncs the zeros that were written ahead. Then the blocks for the next groups
                // are already written.
                Some(_) => file.sync(position..end)?,
            }
            synced(end);
            self.durable.writable().advance(end);
            if end == file.end() {
                file.release_handle();
            }
            position = end;
        }
        self.write_policy.after_sync(from..to, self.published(), Instant::now());
        if let Some(end) = zeros_end {
            self.write_policy.after_synced_zeros(end);
        }
        Ok(true)
    }

    /// RocketMQ's rule for `least_pages`: the end of a file is always enough. Otherwise only whole
    /// pages count.
    fn enough(&self, from: u64, to: u64, least_pages: u64) -> bool {
        let finished = from / self.file_size_bytes() < to / self.file_size_bytes();
        to > from
            && (least_pages == 0 || finished || to / PAGE_BYTES - from / PAGE_BYTES >= least_pages)
    }

    /// Takes all files out of the queue. Pins keep theirs.
    pub(crate) fn clear(&self) {
        self.files.write().clear();
    }
}

fn missing(position: u64) -> Error {
    Error::new(Status::Internal, "no file holds a published position").at_offset(position)
}

/// Maps the given files.
pub fn open_files(disk: &Arc<dyn Disk>, found: &[FoundFile]) -> Result<Vec<Arc<MappedFile>>> {
    found
        .iter()
        .map(|file| {
            let FoundFile { path, start, size_bytes, access } = file.clone();
            MappedFile::open(disk, path, start, size_bytes, access).map(Arc::new)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;
    use crate::sys::disk::OsDisk;

    /// The log of a slave begins where that of its master does. The slave's own services already
    /// run then.
    #[test]
    fn no_service_looks_for_bytes_before_the_beginning() {
        let queue = MappedFileQueue::new(Arc::new(OsDisk), 4096, Vec::new());
        let end = AtomicU64::new(0);
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    queue.set_end(end.fetch_add(4096, Ordering::Relaxed));
                }
            });
            let mut runs = (0..1_000_000).map(|_| queue.flush(0, |_| {}).and(queue.commit(0)));
            let failed = runs.find_map(Result::err);
            is_over.store(true, Ordering::Relaxed);
            assert!(failed.is_none(), "{failed:?}");
        });
    }
}
