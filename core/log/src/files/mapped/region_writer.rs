//! Writes records into a region, and gives out the bytes that are published.
#![allow(unsafe_code, reason = "regions are reached through raw pointers")]

use std::marker::PhantomData;
use std::ops::Range;
use std::ptr::NonNull;
use std::sync::atomic::{Ordering, fence};

use crate::files::codec::ByteSink;
use crate::files::codec::atomic_batch::{PENDING_AT, PENDING_BYTE};
use crate::sys::region::{Region, fetch};

/// The distance between the end of a record that is about to be written and the memory to fetch.
const FETCH_BEHIND_BYTES: usize = 2048;
/// The most memory to fetch at once. A processor can have only a limited number of requests in
/// progress.
pub(super) const FETCH_MOST_BYTES: usize = 4096;

/// The published bytes of a range. Empty if the range is not inside the region. Only [`super`]
/// calls this, with ranges below the position up to which the region's owner has published.
#[inline]
pub(super) fn published(region: &Region, range: Range<usize>) -> &[u8] {
    // SAFETY: published bytes never change while others can see the region.
    unsafe { region.slice(range) }
}

/// Stores bytes one by one, so that a kill leaves only their beginning, as with a write to a file.
/// Returns false if they are not inside the region, or if it is read-only. Only [`super`] calls
/// this, with bytes after the position up to which the region's owner has committed.
pub(super) fn store_in_order(region: &Region, start: usize, bytes: &[u8]) -> bool {
    if start.saturating_add(bytes.len()) > region.len() || !region.takes_records() {
        return false;
    }
    for (index, byte) in (start..).zip(bytes) {
        fence(Ordering::Release);
        // SAFETY: the index is inside the region.
        let target = unsafe { region.base().add(index) };
        // SAFETY: the byte is not committed, so no slice has it.
        unsafe { target.write_volatile(*byte) };
    }
    true
}

/// Writes a record into a region. The first four bytes, the record's size, are written last.
///
/// The size is zero until [`RegionWriter::finish`]. So another process that reads the memory, or
/// recovery after a kill, finds the whole record or none.
pub struct RegionWriter<'r> {
    region: &'r Region,
    start: usize,
    position: usize,
    end: usize,
    /// Zero until [`ByteSink::put_size`] sets it.
    size: [u8; 4],
}

impl<'r> RegionWriter<'r> {
    /// A writer for `length` bytes at `start`. `None` if they are not inside the region, or if the
    /// region is read-only.
    #[inline(always)]
    pub fn new(region: &'r Region, start: usize, length: usize) -> Option<Self> {
        let end = start.checked_add(length)?;
        if end > region.len() || !region.takes_records() {
            return None;
        }
        // Fetches the memory for the next records. If a store has to wait for its memory, so does
        // the release of the append lock.
        let behind = end + FETCH_BEHIND_BYTES;
        fetch(region, behind..behind + length.min(FETCH_MOST_BYTES));
        Some(Self { region, start, position: start, end, size: [0; 4] })
    }

    /// Makes the magic of the record pending, so that neither the record nor any after it exists
    /// for readers and recovery. Call this before [`RegionWriter::finish`]. `None` if the magic was
    /// not written.
    pub(crate) fn make_pending(&mut self) -> Option<PendingMagic<'r>> {
        if self.position <= self.start + PENDING_AT {
            return None;
        }
        // SAFETY: the byte is before `position`, and so inside the region.
        let place = unsafe { self.region.base().add(self.start + PENDING_AT) };
        // SAFETY: the byte was written, and is not published.
        let right = unsafe { place.replace(PENDING_BYTE) };
        Some(PendingMagic { place, right, region: PhantomData })
    }

    /// Stores the size. Returns false, and stores nothing, if no size was set or if the record does
    /// not have exactly the length for which the writer was made.
    #[inline]
    pub fn finish(self) -> bool {
        if self.size == [0; 4] || self.position != self.end {
            return false;
        }
        fence(Ordering::Release);
        // SAFETY: `start` is inside the region, and at least four bytes before `end`, because there
        // was room for the size.
        let target = unsafe { self.region.base().as_ptr().add(self.start) };
        // SAFETY: as above. The write is volatile, so that it stays after the copies.
        unsafe { target.cast::<[u8; 4]>().write_volatile(self.size) };
        true
    }
}

/// The byte that keeps records from readers, from [`RegionWriter::make_pending`].
#[must_use = "the records do not exist until this is completed"]
pub(crate) struct PendingMagic<'r> {
    place: NonNull<u8>,
    right: u8,
    region: PhantomData<&'r Region>,
}

impl PendingMagic<'_> {
    /// Stores the right magic, after everything that was written so far. Call this before the
    /// records are published.
    pub(crate) fn complete(self) {
        fence(Ordering::Release);
        // SAFETY: the byte is inside a region that still exists, and is not published. The write is
        // volatile, so that it stays after the copies.
        unsafe { self.place.write_volatile(self.right) };
    }
}

impl ByteSink for RegionWriter<'_> {
    #[inline(always)]
    fn put_size(&mut self, size: [u8; 4]) {
        if self.position == self.start && self.end - self.start >= size.len() {
            self.position += size.len();
            self.size = size;
        }
    }

    /// Copies as many of the bytes as fit.
    #[inline(always)]
    fn put(&mut self, bytes: &[u8]) {
        let room = self.end - self.position;
        // Not `min`: if the length is known at compile time, this form copies without a function
        // call.
        let length = if bytes.len() <= room { bytes.len() } else { room };
        // SAFETY: `position` is at most `end`, which is inside the region.
        let target = unsafe { self.region.base().as_ptr().add(self.position) };
        // SAFETY: `length` bytes fit before `end`. The source is a slice of the caller, which
        // cannot overlap unpublished memory.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), target, length) };
        self.position += length;
    }

    #[inline(always)]
    fn put_filled<const N: usize>(&mut self, fill: impl FnOnce(&mut [u8; N])) {
        if self.end - self.position < N {
            let mut bytes = [0; N];
            fill(&mut bytes);
            return self.put(&bytes);
        }
        self.put_with(N, |bytes| bytes.first_chunk_mut().map(fill));
    }

    /// Takes nothing if the bytes do not fit.
    #[inline(always)]
    fn put_with(&mut self, length: usize, fill: impl FnOnce(&mut [u8]) -> Option<()>) {
        if self.end - self.position < length {
            return;
        }
        // SAFETY: `position` is at most `end`, which is inside the region.
        let target = unsafe { self.region.base().as_ptr().add(self.position) };
        // SAFETY: the bytes fit before `end`. They are initialised, like the whole region, and not
        // published yet, so no other thread accesses them.
        if fill(unsafe { std::slice::from_raw_parts_mut(target, length) }).is_some() {
            self.position += length;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    #[cfg(not(miri))]
    use crate::sys::disk::Access;
    #[cfg(not(miri))]
    use crate::sys::region::PAGE_BYTES;

    #[cfg(not(miri))]
    fn mapped_file(pages: usize) -> (tempfile::TempDir, std::path::PathBuf, Region) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let file =
            std::fs::File::options().read(true).write(true).create_new(true).open(&path).unwrap();
        let length = pages * PAGE_BYTES as usize;
        file.set_len(length as u64).unwrap();
        let region = Region::map(&file, length, Access::Write).unwrap();
        (directory, path, region)
    }

    #[cfg(not(miri))]
    fn write(region: &Region, start: usize, bytes: &[u8]) {
        let mut writer = RegionWriter::new(region, start, bytes.len()).unwrap();
        writer.put_size(bytes[..4].try_into().unwrap());
        writer.put(&bytes[4..]);
        assert!(writer.finish());
    }

    /// If the pages stayed mapped, an append of 1 KiB would be interrupted up to six times, for 25
    /// us each, while the log is flushed.
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
    fn pages_are_not_mapped_while_they_are_synced() {
        use std::os::unix::fs::FileExt;
        let page = PAGE_BYTES as usize;
        let (_directory, path, region) = mapped_file(8);
        // One 64-bit word for each page. The highest bit says whether the page is mapped
        // (proc_pid_pagemap(5)).
        let pagemap = std::fs::File::open("/proc/self/pagemap").unwrap();
        let there = || {
            let first = region.base().as_ptr() as u64 / page as u64;
            let mut words = [0; 8 * 8];
            pagemap.read_exact_at(&mut words, first * 8).unwrap();
            words.as_chunks::<8>().0.iter().map(|word| word[7] >> 7 == 1).collect::<Vec<_>>()
        };
        region.populate(0..8 * page);
        assert_eq!(there(), [true; 8]);
        let bytes = vec![7; 4 * page];
        write(&region, page / 2, &bytes);
        region.sync(page / 2..page / 2 + bytes.len()).unwrap();
        assert_eq!(there(), [false, false, false, false, true, true, true, true]);
        assert_eq!(published(&region, page / 2..page / 2 + bytes.len()), bytes);
        assert_eq!(std::fs::read(path).unwrap()[page / 2..][..bytes.len()], bytes);
    }

    /// Another thread writes into the pages while they are unmapped.
    #[cfg(not(miri))]
    #[test]
    fn nothing_is_lost_that_is_written_while_its_page_is_synced() {
        const RECORD: usize = 24;
        let (_directory, path, region) = mapped_file(64);
        let count = region.len() / RECORD;
        let record = |number: usize| [(number % 255) as u8 + 1; RECORD];
        for _ in 0..20 {
            let written = std::sync::atomic::AtomicBool::new(false);
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    for number in 0..count {
                        write(&region, number * RECORD, &record(number));
                    }
                    written.store(true, Ordering::Release);
                });
                while !written.load(Ordering::Acquire) {
                    region.sync(0..region.len()).unwrap();
                }
            });
            let expected: Vec<_> = (0..count).flat_map(record).collect();
            assert_eq!(published(&region, 0..count * RECORD), expected);
            assert_eq!(std::fs::read(&path).unwrap()[..count * RECORD], expected);
            write(&region, 0, &vec![0xFF; count * RECORD]);
        }
    }

    #[test]
    fn the_size_is_stored_last() {
        let region = Region::heap(64);
        let mut writer = RegionWriter::new(&region, 8, 12).unwrap();
        writer.put_size([1, 2, 3, 4]);
        writer.put(&[5, 6]);
        writer.put_filled(|bytes: &mut [u8; 2]| *bytes = [7, 8]);
        assert_eq!(published(&region, 8..16), [0, 0, 0, 0, 5, 6, 7, 8]);
        writer.put(&[9, 10, 11, 12]);
        assert!(writer.finish());
        assert_eq!(published(&region, 8..20), [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]);
    }

    #[test]
    fn a_pending_magic_differs_in_one_byte() {
        let region = Region::heap(16);
        let mut writer = RegionWriter::new(&region, 4, 9).unwrap();
        writer.put_size([1, 2, 3, 4]);
        writer.put(&[5, 6, 7]);
        assert!(writer.make_pending().is_none());
        writer.put(&[8, 9]);
        let pending = writer.make_pending().unwrap();
        assert!(writer.finish());
        assert_eq!(published(&region, 4..13), [1, 2, 3, 4, 5, 6, 7, PENDING_BYTE, 9]);
        pending.complete();
        assert_eq!(published(&region, 4..13), [1, 2, 3, 4, 5, 6, 7, 8, 9]);
    }

    #[test]
    fn a_writer_never_leaves_its_range() {
        let region = Region::heap(16);
        assert!(RegionWriter::new(&region, 8, 9).is_none());
        assert!(RegionWriter::new(&region, usize::MAX, 2).is_none());
        let mut writer = RegionWriter::new(&region, 0, 8).unwrap();
        writer.put_size([1; 4]);
        writer.put(&[1; 20]);
        writer.put_filled(|bytes: &mut [u8; 3]| *bytes = [1; 3]);
        assert!(writer.finish());
        assert_eq!(published(&region, 8..16), [0; 8]);
    }

    #[test]
    fn a_record_without_a_size_or_of_another_length_is_not_there() {
        let region = Region::heap(16);
        let mut writer = RegionWriter::new(&region, 0, 8).unwrap();
        writer.put_size([1; 4]);
        writer.put(&[1; 3]);
        assert!(!writer.finish());
        let mut writer = RegionWriter::new(&region, 0, 8).unwrap();
        writer.put(&[0; 8]);
        writer.put_size([1; 4]);
        assert!(!writer.finish());
        let mut writer = RegionWriter::new(&region, 0, 3).unwrap();
        writer.put_size([1; 4]);
        writer.put(&[0; 3]);
        assert!(!writer.finish());
        assert_eq!(published(&region, 0..4), [0; 4]);
    }
}
