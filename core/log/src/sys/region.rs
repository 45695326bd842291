//! Memory of a mapped file or of a buffer, which the log reads and writes through raw pointers.
//!
//! There is never a `&mut` reference to bytes that another thread may see. Published bytes never
//! change again, so a shared slice of them is sound. The owner of a region decides what is
//! published (`MappedFileQueue::publish`). In tests and under miri, regions use heap memory in the
//! place of mappings.
#![allow(unsafe_code, reason = "memory shared with the kernel is reached through raw pointers")]

use std::fs::File;
use std::io;
use std::ops::Range;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};

use memmap2::{MmapOptions, MmapRaw};

use super::guard::{Guard, map_zeros};
use super::memory::Memory;
use super::{Access, Kernel, Os, uninterrupted};

/// The size of a page. RocketMQ uses this value on every machine.
pub(crate) const PAGE_BYTES: u64 = 4096;

#[derive(Debug)]
enum Owner {
    Mapping(MmapRaw),
    #[allow(dead_code, reason = "keeps the memory that `base` points into")]
    Heap(Arc<Memory>),
    #[allow(dead_code, reason = "keeps the memory that `base` points into")]
    Bytes(Vec<u8>),
}

/// A piece of memory of fixed length.
#[derive(Debug)]
pub struct Region {
    base: NonNull<u8>,
    length: usize,
    access: Access,
    /// Only for a mapped file. Declared before `owner`, so that it is dropped before the mapping.
    guard: Option<Guard>,
    owner: Owner,
}

// SAFETY: the memory lives as long as the region and does not move. The positions of the file that
// owns the region keep writers and readers of one byte apart.
unsafe impl Send for Region {}
// SAFETY: as above. Every access goes through raw pointers or slices of published bytes.
unsafe impl Sync for Region {}

impl Region {
    /// Maps the first `length` bytes of a file. An earlier `mlockall` of the program does not lock
    /// them in memory.
    pub fn map(file: &File, length: usize, access: Access) -> io::Result<Self> {
        let mapping = Os::map_unlocked(length, &|length| {
            let mut options = MmapOptions::new();
            match access {
                Access::Read => options.len(length).map_raw_read_only(file),
                Access::Write | Access::WriteShared => options.len(length).map_raw(file),
            }
        })?;
        let mut region = Self::of_mapping(mapping, access)?;
        region.guard = Some(Guard::new(region.base, region.length, access));
        Ok(region)
    }

    /// Takes zeroed private memory from the operating system.
    pub(crate) fn anonymous(length: usize) -> io::Result<Self> {
        let mapping = MmapOptions::new().len(length).map_anon()?;
        Self::of_mapping(MmapRaw::from(mapping), Access::Write)
    }

    /// Like [`Region::anonymous`], but each page is locked in memory when it is first touched, if
    /// the system allows it.
    pub(crate) fn anonymous_locked(length: usize) -> io::Result<Self> {
        let region = Self::anonymous(length)?;
        if let Owner::Mapping(mapping) = &region.owner
            && let Err(error) = Os::lock_on_fault(mapping)
        {
            tracing::warn!(%error, length, "a transient pool buffer cannot be locked");
        }
        Ok(region)
    }

    /// Takes bytes that never change again.
    pub fn of_bytes(mut bytes: Vec<u8>) -> Self {
        let base = NonNull::new(bytes.as_mut_ptr()).unwrap_or(NonNull::dangling());
        let length = bytes.len();
        let owner = Owner::Bytes(bytes);
        Self { base, length, access: Access::Read, guard: None, owner }
    }

    /// Allocates zeroed memory on the heap.
    #[cfg(test)]
    pub(crate) fn heap(length: usize) -> Self {
        Self::of_memory(Arc::new(Memory::zeroed(length)), length, Access::Write)
    }

    /// Uses the first `length` bytes of memory that others may use, too.
    #[cfg(any(test, feature = "test-hooks"))]
    pub fn of_memory(memory: Arc<Memory>, length: usize, access: Access) -> Self {
        assert!(length <= memory.len());
        Self { base: memory.base(), length, access, guard: None, owner: Owner::Heap(memory) }
    }

    fn of_mapping(mapping: MmapRaw, access: Access) -> io::Result<Self> {
        let base = NonNull::new(mapping.as_mut_ptr()).ok_or(io::ErrorKind::OutOfMemory)?;
        let length = mapping.len();
        let owner = Owner::Mapping(mapping);
        Ok(Self { base, length, access, guard: None, owner })
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.length
    }

    /// The bytes of a range. Empty if the range is not inside the region.
    ///
    /// # Safety
    ///
    /// - No byte of the range changes while the slice exists.
    #[inline]
    pub unsafe fn slice(&self, range: Range<usize>) -> &[u8] {
        if range.start > range.end || range.end > self.length {
            return &[];
        }
        // SAFETY: the start is inside the region.
        let start = unsafe { self.base.as_ptr().add(range.start) };
        // SAFETY: the range is inside the region. The caller guarantees that it does not change.
        unsafe { std::slice::from_raw_parts(start, range.end - range.start) }
    }

    /// The four bytes at `start`, where a writer stores the size of a record last. If they are not
    /// zero, the rest of the record is complete. `None` if they are not inside the region.
    #[inline]
    pub(crate) fn stored_last(&self, start: usize) -> Option<[u8; 4]> {
        if start.checked_add(4)? > self.length {
            return None;
        }
        // SAFETY: the four bytes from `start` are inside the region.
        let source = unsafe { self.base.as_ptr().add(start) };
        // SAFETY: as above. The read is volatile, because another process may write the bytes at
        // the same time.
        let bytes = unsafe { source.cast::<[u8; 4]>().read_volatile() };
        fence(Ordering::Acquire);
        Some(bytes)
    }

    /// Whether bytes of a range do not belong to the file any longer. Call this after reading or
    /// writing them.
    #[inline(always)]
    pub(crate) fn lost(&self, range: Range<usize>) -> bool {
        self.guard.as_ref().is_some_and(|guard| guard.lost(range))
    }

    /// Where the region begins, for [`RegionWriter`](crate::files::mapped::RegionWriter).
    #[inline(always)]
    pub(crate) fn base(&self) -> NonNull<u8> {
        self.base
    }

    /// Whether records are written here, and not only read or copied.
    #[inline(always)]
    pub(crate) fn takes_records(&self) -> bool {
        self.access == Access::Write
    }

    /// Takes the page faults of a range now, so that no thread waits for them later. Afterwards,
    /// the pages are writable and dirty.
    pub(crate) fn populate(&self, range: Range<usize>) {
        let start = range.start & !(PAGE_BYTES as usize - 1);
        let end = range.end.min(self.length);
        if let (Owner::Mapping(mapping), true) = (&self.owner, start < end) {
            Os::populate(mapping, start..end);
        }
    }

    /// Whether the kernel has written back a populated page of a mapped file. This populates it.
    pub(crate) fn is_written_back(&self, index: usize) -> bool {
        self.file_mapping()
            .is_some_and(|mapping| index < self.length && Os::is_write_protected(mapping, index))
    }

    /// Unmaps the pages of a file. The next access maps them again.
    pub(crate) fn unmap(&self, range: Range<usize>) {
        if let Some(mapping) = self.file_mapping()
            && !range.is_empty()
            && range.end <= self.length
        {
            Os::unmap_pages(mapping, range);
        }
    }

    fn file_mapping(&self) -> Option<&MmapRaw> {
        match (&self.owner, &self.guard) {
            (Owner::Mapping(mapping), Some(_)) => Some(mapping),
            _ => None,
        }
    }

    /// Calls `msync` for a range. First unmaps its whole pages, which the next access maps again.
    pub fn sync(&self, range: Range<usize>) -> io::Result<()> {
        let Some(mapping) = self.file_mapping() else { return Ok(()) };
        let [start, end] = [range.start, range.end].map(|at| at & !(PAGE_BYTES as usize - 1));
        self.unmap(start..end);
        uninterrupted(|| mapping.flush_range(range.start, range.len()))
    }

    /// See `DiskFile::make_folios_small`. The region maps this file.
    pub(super) fn make_folios_small(&self, file: &File, range: Range<usize>) -> usize {
        match self.file_mapping() {
            Some(mapping) if !range.is_empty() && range.end <= self.length => {
                Os::make_folios_small(file, mapping, range)
            }
            _ => range.end,
        }
    }

    /// Puts zeroed private memory in the place of a mapped file. Returns false if there is none.
    pub(super) fn leave_file(&self) -> bool {
        self.guard.is_some() && map_zeros(self.base.addr().get(), self.length, self.access)
    }

    /// Puts a private copy of the first `length` bytes in the place of a mapped file.
    ///
    /// # Safety
    ///
    /// - No byte of the region changes any more, and those after `length` have no meaning.
    pub(crate) unsafe fn copy_to_memory(&self, length: usize) -> io::Result<()> {
        let Owner::Mapping(mapping) = &self.owner else { return Ok(()) };
        // SAFETY: the caller guarantees that the bytes do not change.
        let bytes = unsafe { self.slice(0..length.min(self.length)) };
        let mut copy = MmapOptions::new().len(self.length).map_anon()?;
        copy[..bytes.len()].copy_from_slice(bytes);
        // SAFETY: the copy has all bytes with a meaning.
        unsafe { Os::replace_mapping(mapping, copy) }
    }

    /// Locks the region in memory.
    pub fn lock(&self) -> io::Result<()> {
        match &self.owner {
            Owner::Mapping(mapping) => mapping.lock(),
            Owner::Heap(_) | Owner::Bytes(_) => Ok(()),
        }
    }

    /// Undoes [`Region::lock`].
    pub fn unlock(&self) -> io::Result<()> {
        match &self.owner {
            Owner::Mapping(mapping) => mapping.unlock(),
            Owner::Heap(_) | Owner::Bytes(_) => Ok(()),
        }
    }
}

/// Asks the processor to fetch bytes that are read or written soon. This is only a hint. It causes
/// no page fault, and does nothing for bytes that are not in memory or not in the region.
#[inline(always)]
#[cfg_attr(
    any(not(target_arch = "x86_64"), miri),
    allow(unused_variables, reason = "no such call")
)]
pub(crate) fn fetch(region: &Region, range: Range<usize>) {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        let mut at = range.start;
        while at < range.end {
            let line = region.base.as_ptr().cast_const().wrapping_add(at);
            // SAFETY: this is a hint, which is defined for every address.
            unsafe { _mm_prefetch::<_MM_HINT_T0>(line.cast()) };
            at += CACHE_LINE_BYTES;
        }
    }
}

#[cfg(all(target_arch = "x86_64", not(miri)))]
const CACHE_LINE_BYTES: usize = 64;
