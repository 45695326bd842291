//! An open file of the operating system.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use rustix::fs::{SeekFrom, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT, fstat, futimens, seek};

use super::check_file_limit;
use super::disk::{Access, DiskFile};
use super::region::Region;

/// The least space to reserve in one call after a signal interrupted a longer one.
#[cfg(target_os = "linux")]
const LEAST_ALLOCATED_BYTES: u64 = 1 << 20;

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
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{FallocateFlags, fallocate};
            use rustix::io::Errno;
            let (mut reserved, mut step) = (0, length);
            while reserved < length {
                let part = step.min(length - reserved);
                match fallocate(self, FallocateFlags::KEEP_SIZE, offset + reserved, part) {
                    Ok(()) => reserved += part,
                    // Some file systems undo all of an interrupted call. If signals arrive
                    // regularly, only short calls can finish.
                    Err(Errno::INTR) => step = (part / 2).max(LEAST_ALLOCATED_BYTES),
                    Err(Errno::OPNOTSUPP | Errno::NOSYS) => break,
                    Err(error) => {
                        // On a full disk, ext4 keeps what it has reserved until then. Other files
                        // need this space.
                        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                        let _ = fallocate(self, flags, offset, length);
                        return Err(error.into());
                    }
                }
            }
            if reserved >= length {
                return Ok(());
            }
        }
        self.write_zeros(offset, length)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        check_file_limit(offset + bytes.len() as u64)?;
        FileExt::write_at(self, bytes, offset)
    }

    fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        check_file_limit(offset + length)?;
        static ZEROS: [u8; 1 << 17] = [0; 1 << 17];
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

    /// The file system knows where a file has no data, so gigabytes of reserved space need not be
    /// read.
    #[cfg(target_os = "linux")]
    fn data_ranges(&self, range: Range<u64>) -> io::Result<Vec<Range<u64>>> {
        use rustix::io::Errno;
        let mut ranges = Vec::new();
        let mut position = range.start;
        while position < range.end {
            let start = match seek(self, SeekFrom::Data(position)) {
                Ok(start) => start,
                Err(Errno::NXIO) => break,
                Err(_) => return Ok(vec![range]),
            };
            let Ok(end) = seek(self, SeekFrom::Hole(start)) else {
                return Ok(vec![range]);
            };
            if start < range.end {
                ranges.push(start..end.min(range.end));
            }
            position = end.max(start + 1);
        }
        Ok(ranges)
    }

    fn sync_data(&self) -> io::Result<()> {
        // On macOS, the standard library calls fcntl(F_FULLFSYNC).
        self.sync_data()
    }

    fn sync_range(&self, region: &Region, range: Range<usize>) -> io::Result<()> {
        region.sync(range)?;
        // Elsewhere, msync only gives the data to the device, which may still lose it.
        if cfg!(target_os = "linux") { Ok(()) } else { self.sync_data() }
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_all()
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
