//! An open file of the operating system.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use rustix::fs::{SeekFrom, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT, fstat, futimens, seek};

use super::limits::check_file_limit;
use super::{Kernel, Os};
use crate::sys::disk::{Access, DiskFile, ZEROS};
use crate::sys::region::Region;

/// Makes a file durable that is not part of a store.
pub(super) fn sync_file(file: &File) -> io::Result<()> {
    Os::sync(file, true)
}

/// The length of a file.
///
/// Does not ask for the metadata, because that includes the times. After that, the next `fdatasync`
/// that follows a write would also write the inode, which takes half as long as all the rest (ext4
/// on Linux 6.18, which keeps exact times only if they are read). This call moves the descriptor's
/// position, which nothing uses.
pub(super) fn length(file: &File) -> io::Result<u64> {
    Ok(seek(file, SeekFrom::End(0))?)
}

impl DiskFile for File {
    fn map(&self, size_bytes: usize, access: Access) -> io::Result<Region> {
        Region::map(self, size_bytes, access)
    }

    fn allocate(&self, offset: u64, length: u64) -> io::Result<()> {
        check_file_limit(offset + length)?;
        if Os::reserve(self, offset, length)? {
            return Ok(());
        }
        self.write_zeros(offset, length)
    }

    fn release(&self, range: Range<u64>) -> io::Result<()> {
        Os::punch_hole(self, range)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        check_file_limit(offset + bytes.len() as u64)?;
        FileExt::write_at(self, bytes, offset)
    }

    fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        check_file_limit(offset + length)?;
        let mut written = 0;
        while written < length {
            let part = (length - written).min(ZEROS.len() as u64) as usize;
            FileExt::write_all_at(self, &ZEROS[..part], offset + written)?;
            written += part as u64;
        }
        Ok(())
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        FileExt::read_at(self, bytes, offset)
    }

    fn data_ranges(&self, range: Range<u64>) -> io::Result<Vec<Range<u64>>> {
        Ok(Os::data_ranges(self, range))
    }

    fn sync_data(&self) -> io::Result<()> {
        Os::sync(self, false)
    }

    fn sync_range(&self, region: &Region, range: Range<usize>) -> io::Result<()> {
        region.sync(range)?;
        // There, `msync` only gives the data to the device, which may still lose it.
        if Os::SYNCS_IN_TWO_STEPS { Os::sync(self, false) } else { Ok(()) }
    }

    fn sync_all(&self) -> io::Result<()> {
        Os::sync(self, true)
    }

    fn make_folios_small(&self, region: &Region, range: Range<usize>) -> usize {
        region.make_folios_small(self, range)
    }

    fn sync_to_device(&self, metadata: bool) -> io::Result<()> {
        Os::sync_to_device(self, metadata)
    }

    fn start_writeback(&self, range: Range<u64>) {
        Os::start_writeback(self, range);
    }

    fn touch(&self) -> io::Result<()> {
        let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW as _ };
        let keep = Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT as _ };
        Ok(futimens(self, &Timestamps { last_access: keep, last_modification: now })?)
    }

    fn is_removed(&self) -> io::Result<bool> {
        Ok(fstat(self)?.st_nlink == 0)
    }

    fn length(&self) -> io::Result<Option<u64>> {
        length(self).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Seek;

    use super::*;

    #[test]
    fn the_length_is_found_without_asking_for_times() {
        let mut file = tempfile::tempfile().unwrap();
        file.set_len(1 << 20).unwrap();
        assert_eq!(length(&file).unwrap(), 1 << 20);
        // A call that reads the metadata would not move the position.
        assert_eq!(file.stream_position().unwrap(), 1 << 20);
    }
}
