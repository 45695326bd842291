//! One log file and its mapping.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::region_writer::{FETCH_MOST_BYTES, published, store_in_order};
use super::staging::StagingBuffer;
use super::transient_pool::PoolBuffer;
use super::write_policy::{LARGE_FOLIO_BYTES, WritePolicy};
use crate::files::codec::atomic_batch::{MAGIC_PENDING, PENDING_AT, pending_head};
use crate::files::codec::record::at;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, OsDisk};
use crate::sys::region::{Region, fetch};
use crate::sys::sync::Mutex;
use crate::sys::sync::atomic::{AtomicU64, Ordering};
use crate::sys::{SYNC_COVERS_MAPPINGS, check_file_limit, errors};
use crate::types::status::Status;

/// The least time between two changes of a file's modification time, because the sync after a
/// change also writes the inode. The kernel's own times are about as coarse.
const TOUCH_INTERVAL: Duration = Duration::from_millis(10);
/// Reading so many zeros takes about as long as the syncs that would avoid it.
const CHEAP_SEARCH_BYTES: u64 = 4 << 20;

/// The largest size of a page on any machine.
const MAX_PAGE_BYTES: usize = 64 << 10;

/// What is known about the modification time of a file.
#[derive(Debug, Default)]
struct Modified {
    /// When a sync has last set it.
    touched: Option<Instant>,
    /// The newest physical offsets that were all written through. Such writes set it themselves.
    written: Range<u64>,
}

/// A file of fixed size, mapped as a whole. Its first byte has the physical offset `start`.
///
/// The descriptor stays open only while the file may still have to be written or synced.
///
/// Aligned so that the `Arc` reference count in front of it has its own cache line. Readers change
/// that count for every record, and appends read this struct for every record.
#[derive(Debug)]
#[repr(align(128))]
pub struct MappedFile {
    pub(super) disk: Arc<dyn Disk>,
    path: PathBuf,
    /// No other mapping of this process has had it.
    number: u64,
    start: u64,
    region: Region,
    handle: Mutex<Option<Arc<dyn DiskFile>>>,
    /// In pool mode, the buffer that gets the appends before they are committed to the file.
    buffer: Mutex<Option<Arc<PoolBuffer>>>,
    /// One past the last byte that was written to a buffer for this file, relative to the file's
    /// start. The bytes after a blank record are never written, because the file has zeros there
    /// already.
    buffered_end: AtomicU64,
    /// One past the physical offset of the newest batch that was written to a buffer for this file.
    after_buffered_batch: AtomicU64,
    /// The number of bytes, from the file's beginning, for which disk space is reserved.
    reserved: AtomicU64,
    /// The physical offset at which the zeros end that no sync of a range has covered. 0 if none.
    unsynced_zeros_end: AtomicU64,
    modified: Mutex<Modified>,
    /// Whether private memory may have replaced the mapping. Locked while that happens.
    pub(super) is_detached: Mutex<bool>,
}

impl MappedFile {
    /// Maps an existing file.
    pub(crate) fn open(
        disk: &Arc<dyn Disk>,
        path: PathBuf,
        start: u64,
        size_bytes: u64,
        access: Access,
    ) -> Result<Self> {
        let shared = if access == Access::Write { Access::WriteShared } else { access };
        let handle = disk.open(&path, shared).or_fail("cannot open", &path)?;
        let region = map(&*handle, &path, size_bytes, access)?;
        Ok(Self::new(disk, path, start, region, None))
    }

    /// Creates the file with its full length, makes it durable together with its directory entry,
    /// and maps it.
    pub(crate) fn create(
        disk: &Arc<dyn Disk>,
        path: PathBuf,
        start: u64,
        size_bytes: u64,
    ) -> Result<Self> {
        let handle = disk.create(&path, size_bytes).or_fail("cannot create", &path)?;
        let mapped = handle
            .sync_all()
            .and_then(|()| disk.sync_parent(&path))
            .or_fail("cannot make the new file durable", &path)
            .and_then(|()| map(&*handle, &path, size_bytes, Access::Write));
        match mapped {
            Ok(region) => {
                let handle = Some(Arc::from(handle));
                Ok(Self::new(disk, path, start, region, handle))
            }
            Err(error) => {
                // A file is useless if its directory entry is not durable. If it cannot be removed
                // either, the first error is still the one to report.
                let _ = disk.remove(&path);
                Err(error)
            }
        }
    }

    fn new(
        disk: &Arc<dyn Disk>,
        path: PathBuf,
        start: u64,
        region: Region,
        handle: Option<Arc<dyn DiskFile>>,
    ) -> Self {
        static MADE: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
        Self {
            disk: Arc::clone(disk),
            path,
            number: MADE.fetch_add(1, Ordering::Relaxed),
            start,
            region,
            handle: Mutex::new(handle),
            buffer: Mutex::new(None),
            buffered_end: AtomicU64::new(0),
            after_buffered_batch: AtomicU64::new(0),
            reserved: AtomicU64::new(0),
            unsynced_zeros_end: AtomicU64::new(0),
            modified: Mutex::default(),
            is_detached: Mutex::new(false),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The physical offset of the first byte.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// The record size that is stored at a physical offset, even after the readable end. 0 if there
    /// is no record.
    #[inline]
    pub fn size_stored_at(&self, position: u64) -> u32 {
        self.region.stored_last(self.index(position)).map_or(0, u32::from_be_bytes)
    }

    /// Whether a write of several records begins at a physical offset, and is not complete.
    #[inline]
    pub fn is_pending_at(&self, position: u64) -> bool {
        let magic = self.region.stored_last(self.index(position).saturating_add(at::MAGIC));
        magic == Some(MAGIC_PENDING.to_be_bytes())
    }

    /// The bytes of a record whose size another process has stored. `None` if there is no size, if
    /// the file is too short for it, or if the record is pending.
    #[inline]
    pub(crate) fn stored_at(&self, position: u64) -> Option<&[u8]> {
        let start = self.index(position);
        let size = self.size_stored_at(position) as usize;
        if size == 0 || self.is_pending_at(position) {
            return None;
        }
        let bytes = published(&self.region, start..start.checked_add(size)?);
        Some(bytes).filter(|bytes| !bytes.is_empty())
    }

    pub fn size_bytes(&self) -> u64 {
        self.region.len() as u64
    }

    /// The physical offset one past the last byte.
    pub fn end(&self) -> u64 {
        self.start + self.size_bytes()
    }

    /// The index in this file of the byte with this physical offset.
    #[inline]
    pub fn index(&self, position: u64) -> usize {
        usize::try_from(position.saturating_sub(self.start)).unwrap_or(usize::MAX)
    }

    /// The open file. Opens it again if the descriptor was closed.
    pub(crate) fn handle(&self) -> Result<Arc<dyn DiskFile>> {
        let mut handle = self.handle.lock();
        if let Some(handle) = &*handle {
            return Ok(Arc::clone(handle));
        }
        let opened: Arc<dyn DiskFile> = self
            .disk
            .open(&self.path, Access::WriteShared)
            .or_fail("cannot open", &self.path)?
            .into();
        *handle = Some(Arc::clone(&opened));
        Ok(opened)
    }

    /// Fails if the file was removed, replaced or moved. Writes to it would still succeed, but
    /// their data would be lost when the process ends.
    pub(crate) fn check_name(&self) -> Result<()> {
        let removed = self.handle().and_then(|handle| {
            let unnamed = || Ok(handle.is_removed()? || self.disk.find(&self.path)?.is_none());
            unnamed().or_fail("cannot look for", &self.path)
        });
        match removed {
            Ok(false) => Ok(()),
            Ok(true) => {
                let what = "the log file was removed while the store was open";
                Err(Error::io(what, errors::not_found()).at_path(&self.path))
            }
            Err(error) => Err(error),
        }
    }

    /// Closes the descriptor. [`MappedFile::handle`] opens it again if necessary.
    pub(crate) fn release_handle(&self) {
        self.handle.lock().take();
    }

    /// Reserves disk space for everything below the physical offset `end`.
    pub(crate) fn reserve(&self, end: u64) -> Result<()> {
        let from = self.reserved.load(Ordering::Acquire);
        let to = end.saturating_sub(self.start).min(self.size_bytes());
        if to <= from {
            return Ok(());
        }
        let reserved = self.handle()?.allocate(from, to - from);
        reserved
            .or_fail("cannot reserve space", &self.path)
            .map_err(|error| error.at_offset(self.start + from))?;
        self.reserved.fetch_max(to, Ordering::AcqRel);
        Ok(())
    }

    /// Frees the disk space from the physical offset `start` on, where the file has only zeros.
    /// It must not count as reserved, unless appends have ended.
    pub(crate) fn release_from(&self, start: u64) -> Result<()> {
        let range = start.saturating_sub(self.start)..self.size_bytes();
        if range.is_empty() {
            return Ok(());
        }
        self.handle()?.release(range).or_fail("cannot free reserved space", &self.path)
    }

    /// Lets appends wait for new space from the physical offset `end` on. The caller holds the
    /// append lock.
    pub(crate) fn unreserve_from(&self, end: u64) {
        self.reserved.fetch_min(end.saturating_sub(self.start), Ordering::AcqRel);
    }

    /// The bytes that are reserved in this file after the end of the log.
    pub(crate) fn reserved_after(&self, log_end: u64) -> u64 {
        self.reserved_end().saturating_sub(log_end.max(self.start))
    }

    /// Treats everything below the physical offset `end` as reserved, because the file contains it
    /// already.
    pub(crate) fn assume_reserved(&self, end: u64) {
        let to = end.saturating_sub(self.start).min(self.size_bytes());
        self.reserved.fetch_max(to, Ordering::AcqRel);
    }

    /// The physical offset up to which disk space is reserved.
    pub(crate) fn reserved_end(&self) -> u64 {
        self.start + self.reserved.load(Ordering::Acquire)
    }

    /// Whether bytes that end at a physical offset can be in a folio that lacks disk space.
    #[inline(always)]
    pub(crate) fn must_avoid_mapping(&self, policy: &WritePolicy, end: u64) -> bool {
        let reserved = self.reserved.load(Ordering::Acquire);
        end > self.start + reserved - reserved % LARGE_FOLIO_BYTES
            && reserved != self.size_bytes()
            && policy.has_large_folios()
    }

    /// Whether a search for the data after the end of the log would have to read much of this file.
    /// This is so if the system calls its last byte data, as macOS and gVisor do for each file.
    pub(crate) fn hides_holes_after(&self, log_end: u64) -> bool {
        let last_byte = self.size_bytes() - 1..self.size_bytes();
        let find_data = || self.disk.open(&self.path, Access::Read)?.data_ranges(last_byte);
        self.end().saturating_sub(log_end) > CHEAP_SEARCH_BYTES
            && find_data().is_ok_and(|data| !data.is_empty())
    }

    pub(crate) fn region(&self) -> &Region {
        &self.region
    }

    /// Unmaps the whole pages in a range of physical offsets. The next access maps them again.
    pub(crate) fn unmap_pages(&self, range: Range<u64>) {
        // Private memory would lose its bytes.
        let is_detached = self.is_detached.lock();
        if !*is_detached {
            let start = self.index(range.start).next_multiple_of(MAX_PAGE_BYTES);
            self.region.unmap(start..self.index(range.end) / MAX_PAGE_BYTES * MAX_PAGE_BYTES);
        }
    }

    /// Tries to get a range of physical offsets into small folios. Returns the offset from which
    /// this has worked up to the range's end.
    pub(crate) fn make_folios_small(&self, range: Range<u64>) -> u64 {
        // A file without a descriptor is finished, or gets one with its next write.
        let Some(handle) = self.handle.lock().clone() else { return range.end };
        let indexes = self.index(range.start)..self.index(range.end);
        self.start + handle.make_folios_small(&self.region, indexes) as u64
    }

    /// Sets the buffer that gets the appends to this file before they are committed.
    pub(crate) fn attach_buffer(&self, buffer: Arc<PoolBuffer>) {
        *self.buffer.lock() = Some(buffer);
    }

    /// Fails if bytes in a range of physical offsets were missing when they were read or written
    /// through the mapping. Then another program has shortened the file, or its device fails. Call
    /// this after the access.
    #[inline(always)]
    pub fn check(&self, range: Range<u64>) -> Result<()> {
        if self.region.lost(self.index(range.start)..self.index(range.end)) {
            Err(self.lost(range.start))
        } else {
            Ok(())
        }
    }

    #[cold]
    fn lost(&self, position: u64) -> Error {
        let open = self.handle.lock().clone().and_then(|handle| handle.length().ok()?);
        let length = open.or_else(|| Some(self.disk.find(&self.path).ok()??.size_bytes));
        match length {
            Some(length) if length < self.size_bytes() => self.shortened(length),
            _ => Error::io("a page cannot be read or written", errors::device_failure())
                .at_path(&self.path)
                .at_offset(position),
        }
    }

    fn shortened(&self, length: u64) -> Error {
        Error::new(Status::WrongFileSize, "the file was shortened while it was in use")
            .at_path(&self.path)
            .expected(format!("{} bytes", self.size_bytes()), length)
    }

    /// Records that there are `length` bytes at a physical offset in a buffer.
    /// [`MappedFile::commit`] writes them to the file.
    pub(crate) fn mark_buffered(&self, position: u64, length: usize) {
        let end = self.index(position).saturating_add(length);
        self.buffered_end.fetch_max(end as u64, Ordering::Release);
    }

    /// Records that a batch begins at a physical offset in a buffer.
    pub(crate) fn mark_buffered_batch(&self, position: u64) {
        self.after_buffered_batch.fetch_max(position + 1, Ordering::Release);
    }

    /// Writes the buffered bytes of a range of physical offsets to the file. When the range reaches
    /// the end of the file, the file's buffer, if any, goes back to its pool.
    pub(crate) fn commit(&self, staging: Option<&StagingBuffer>, range: Range<u64>) -> Result<()> {
        debug_assert!(self.start <= range.start && range.end <= self.end(), "{range:?}");
        let written = self.start + self.buffered_end.load(Ordering::Acquire);
        let buffered = range.start..range.end.min(written);
        let buffer = self.buffer.lock().clone();
        if let (Some(region), false) =
            (buffer.as_ref().and_then(|b| b.region()), buffered.is_empty())
        {
            let indexes = self.index(buffered.start)..self.index(buffered.end);
            self.write_records([
                (buffered.start, published(region, indexes)),
                (buffered.end, &[]),
            ])?;
        } else if let (Some(staging), false) = (staging, buffered.is_empty()) {
            self.write_records(staging.bytes(buffered))?;
        }
        if range.end >= self.end() {
            self.buffer.lock().take();
        }
        Ok(())
    }

    /// Fails if the file cannot be opened, or has become shorter. A write after its end would
    /// succeed, and hide the loss.
    fn check_writable(&self) -> Result<()> {
        self.check_length(self.handle()?.length().or_fail("cannot write", &self.path)?)
    }

    /// Whether the file is writable, and the process may write up to a physical offset in it.
    pub(crate) fn can_write_through(&self, end: u64) -> bool {
        self.check_writable().is_ok() && check_file_limit(end - self.start).is_ok()
    }

    /// Writes the records at the beginning of a buffer to a range of physical offsets. The caller
    /// holds the append lock, and has asked [`MappedFile::can_write_through`].
    pub(crate) fn write_through(&self, buffer: &Region, range: Range<u64>) -> Result<()> {
        let records = published(buffer, 0..self.index(range.end) - self.index(range.start));
        self.write_records([(range.start, records), (range.end, &[])])?;
        let written = &mut self.modified.lock().written;
        *written = if written.end == range.start { written.start..range.end } else { range };
        Ok(())
    }

    /// Writes two consecutive parts of the log, each at its physical offset. A kill can end a write
    /// after any page. So if they contain a batch, their first record is pending until the end.
    fn write_records(&self, [(start, first), (middle, second)]: [(u64, &[u8]); 2]) -> Result<()> {
        let has_batch = self.after_buffered_batch.load(Ordering::Acquire) > start;
        let Some((head, last)) = has_batch.then(|| pending_head(first)).flatten() else {
            self.write(start, first)?;
            return self.write(middle, second);
        };
        self.write(start, &head)?;
        self.write(start + head.len() as u64, first.get(head.len()..).unwrap_or_default())?;
        self.write(middle, second)?;
        self.write(start + PENDING_AT as u64, &[last])
    }

    /// Writes `length` zeros at a physical offset.
    pub(super) fn write_zeros(&self, position: u64, length: u64) -> Result<()> {
        self.check_writable()?;
        self.unsynced_zeros_end.fetch_max(position + length, Ordering::Relaxed);
        self.handle()?.write_zeros(position - self.start, length).map_err(|source| {
            Error::io("cannot write", source).at_path(&self.path).at_offset(position)
        })
    }

    fn write(&self, position: u64, bytes: &[u8]) -> Result<()> {
        match self.handle()?.write_all_at(bytes, position - self.start) {
            Ok(()) => Ok(()),
            // The limit on file sizes has become lower than this file. It does not apply to the
            // mapping. A failure would fence the store, because the records may be published.
            Err(source)
                if source.kind() == io::ErrorKind::FileTooLarge
                    && store_in_order(&self.region, self.index(position), bytes) =>
            {
                self.check(position..position + bytes.len() as u64)
            }
            Err(source) => {
                Err(Error::io("cannot write", source).at_path(&self.path).at_offset(position))
            }
        }
    }

    /// Makes the file's bytes durable. Only those in `mapped`, a range of physical offsets, may
    /// have been stored into the mapping since the last sync.
    ///
    /// Fails like [`MappedFile::check`]. Also fails if the file has become shorter, because it does
    /// not contain what was written after its new end.
    pub(crate) fn sync(&self, mapped: Range<u64>) -> Result<()> {
        self.sync_with(|handle| {
            if !SYNC_COVERS_MAPPINGS {
                self.region.sync(self.index(mapped.start)..self.index(mapped.end))?;
            }
            handle.sync_data_and_measure()
        })
    }

    /// Like [`MappedFile::sync`], but for a range of physical offsets, and for new zeros after it.
    /// Memory that was populated further ahead need not be written, and appends to it take no page
    /// faults because of this sync. Returns the end of the zeros, if there were any.
    pub(crate) fn sync_range(&self, range: Range<u64>) -> Result<Option<u64>> {
        debug_assert!(self.start <= range.start && range.end <= self.end(), "{range:?}");
        let end = range.end.max(self.unsynced_zeros_end.swap(0, Ordering::Relaxed));
        let indexes = self.index(range.start)..self.index(end);
        self.sync_with(|handle| {
            if self.is_touch_due(&range) {
                // Ignores failures, because some file systems keep no times.
                let _ = handle.touch();
            }
            handle.sync_range(&self.region, indexes)?;
            handle.length()
        })?;
        Ok((end > range.end).then_some(end))
    }

    /// Whether the sync of this range must set the modification time.
    fn is_touch_due(&self, range: &Range<u64>) -> bool {
        let Modified { touched, written } = &mut *self.modified.lock();
        let is_written = written.start <= range.start && range.end <= written.end;
        let is_due = !is_written && touched.is_none_or(|at| at.elapsed() >= TOUCH_INTERVAL);
        if is_due {
            *touched = Some(Instant::now());
        }
        is_due
    }

    /// `sync` returns the length that the file has after it.
    fn sync_with(&self, sync: impl FnOnce(&dyn DiskFile) -> io::Result<Option<u64>>) -> Result<()> {
        self.check_length(sync(&*self.handle()?).or_fail("cannot sync", &self.path)?)?;
        self.check(self.start..self.end())
    }

    fn check_length(&self, length: Option<u64>) -> Result<()> {
        match length {
            Some(length) if length < self.size_bytes() => Err(self.shortened(length)),
            _ => Ok(()),
        }
    }
}

fn map(file: &dyn DiskFile, path: &Path, size_bytes: u64, access: Access) -> Result<Region> {
    usize::try_from(size_bytes)
        .map_err(|_| io::ErrorKind::OutOfMemory.into())
        .and_then(|size| file.map(size, access))
        .map_err(|source| Error::cannot_map_log(source).at_path(path))
}

/// The distance between the bytes that are being read and the bytes to fetch.
const FETCH_DISTANCE_BYTES: usize = 4096;

/// Where a record is in memory.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// A number that no other mapping of this process has had.
    pub file: u64,
    /// The index of the record in the mapping.
    pub index: usize,
}

/// Readable bytes of one file. They stay readable as long as the pin exists, even if the store is
/// closed or the file removed.
#[derive(Debug, Clone)]
pub struct Pin {
    file: Arc<MappedFile>,
    range: Range<usize>,
}

impl Pin {
    /// Pins the bytes from `from` to `to`, but not past the end of the file. Everything below `to`
    /// must be committed, or stored completely by another process that writes the log.
    pub(super) fn new(file: Arc<MappedFile>, from: u64, to: u64) -> Self {
        debug_assert!((file.start..file.end()).contains(&from), "{from} is in another file");
        let end = file.index(to).min(file.region.len());
        let range = file.index(from).min(end)..end;
        Self { file, range }
    }

    /// Pins bytes that a broker has sent or that were unpacked, as if they were a file that begins
    /// at offset 0.
    pub fn of_bytes(bytes: Vec<u8>) -> Self {
        let range = 0..bytes.len();
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let file = MappedFile::new(&disk, PathBuf::new(), 0, Region::of_bytes(bytes), None);
        Self { file: Arc::new(file), range }
    }

    /// Makes this a copy of another pin. Keeps its reference if both are of the same file.
    #[inline(always)]
    pub(crate) fn move_to(&mut self, other: &Self) {
        if !Arc::ptr_eq(&self.file, &other.file) {
            self.file = Arc::clone(&other.file);
        }
        self.range = other.range.clone();
    }

    #[inline]
    pub fn bytes(&self) -> &[u8] {
        published(&self.file.region, self.range.clone())
    }

    /// Whether [`Pin::check`] succeeds.
    #[inline(always)]
    pub fn is_intact(&self, length: usize) -> bool {
        !self.file.region.lost(self.range.start..self.range.start + length.min(self.range.len()))
    }

    /// Fails if some of the first `length` bytes were missing when they were read.
    #[inline(always)]
    pub fn check(&self, length: usize) -> Result<()> {
        let start = self.file.start + self.range.start as u64;
        let length = length.min(self.range.len());
        self.file.check(start..start + length as u64)
    }

    pub fn file(&self) -> &MappedFile {
        &self.file
    }

    /// Where the pin begins.
    #[inline]
    pub fn place(&self) -> Place {
        Place { file: self.file.number, index: self.range.start }
    }

    /// The rest of the pin from a physical offset on. `None` if the pin does not contain this
    /// offset.
    #[inline]
    pub fn at(&self, position: u64) -> Option<Self> {
        let start = usize::try_from(position.checked_sub(self.file.start)?).ok()?;
        let range = start..self.range.end;
        self.range.contains(&start).then(|| Self { file: Arc::clone(&self.file), range })
    }

    /// The bytes of [`Pin::at`], without a new pin. Empty if there are none.
    #[inline(always)]
    pub fn bytes_at(&self, position: u64) -> &[u8] {
        let before = position.wrapping_sub(self.file.start + self.range.start as u64);
        usize::try_from(before).ok().and_then(|at| self.bytes().get(at..)).unwrap_or_default()
    }

    /// The physical offset after the last byte.
    #[inline(always)]
    pub(crate) fn end(&self) -> u64 {
        self.file.start + self.range.end as u64
    }

    /// Lets the pin begin at another physical offset of its file, also at an earlier one.
    #[inline(always)]
    pub(crate) fn seek(&mut self, position: u64) {
        self.range.start = self.file.index(position).min(self.range.end);
    }

    /// The part of the pin before a physical offset. `None` if there is none.
    pub fn before(mut self, end: u64) -> Option<Self> {
        self.range.end = self.range.end.min(self.file.index(end));
        (self.range.start < self.range.end).then_some(self)
    }

    /// Asks the processor to fetch bytes that the caller will soon read. For callers that read all
    /// bytes in order, `count` at a time. By itself, the processor does not fetch across the end of
    /// a page.
    #[inline(always)]
    pub(crate) fn fetch_ahead(&self, count: usize) {
        self.fetch_ahead_of(0, count);
    }

    /// The same for a caller that has already read the first `passed` bytes of the pin.
    #[inline(always)]
    pub(crate) fn fetch_ahead_of(&self, passed: usize, count: usize) {
        let start = self.range.start + passed + FETCH_DISTANCE_BYTES;
        let end = (start + count.min(FETCH_MOST_BYTES)).min(self.range.end);
        fetch(&self.file.region, start..end);
    }

    /// Asks the processor to fetch `count` bytes at a physical offset, as far as the pin has them.
    #[inline(always)]
    pub fn fetch_at(&self, position: u64, count: usize) {
        let start = self.file.index(position);
        fetch(&self.file.region, start..start.saturating_add(count).min(self.range.end));
    }

    /// Removes the first `count` bytes from the pin. Returns false if none are left.
    ///
    /// Changes the pin in place. A new pin would have to be read back right after it was written,
    /// and the processor would wait for that.
    #[inline]
    pub fn advance(&mut self, count: usize) -> bool {
        self.range.start = self.range.start.saturating_add(count).min(self.range.end);
        !self.range.is_empty()
    }
}
