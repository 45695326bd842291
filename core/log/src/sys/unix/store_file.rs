//! An open file of a store.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::own::{Alarm, Own};
use crate::sys::disk::{Access, DiskFile};
use crate::sys::region::Region;

/// A file that no other code in the program has closed. Otherwise its calls fail and raise the
/// alarm.
#[derive(Debug)]
pub(super) struct StoreFile {
    file: Own<File>,
    alarm: Arc<Alarm>,
}

impl StoreFile {
    pub(super) fn new(file: File, alarm: Arc<Alarm>) -> io::Result<Self> {
        Ok(Self { file: Own::new(file)?, alarm })
    }

    fn get(&self) -> io::Result<&File> {
        self.alarm.watch(self.file.get())
    }
}

impl DiskFile for StoreFile {
    fn map(&self, size_bytes: usize, access: Access) -> io::Result<Region> {
        self.get()?.map(size_bytes, access)
    }

    fn allocate(&self, offset: u64, length: u64) -> io::Result<()> {
        self.get()?.allocate(offset, length)
    }

    fn release(&self, range: Range<u64>) -> io::Result<()> {
        self.get()?.release(range)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        DiskFile::write_at(self.get()?, bytes, offset)
    }

    fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        self.get()?.write_zeros(offset, length)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        self.alarm.watch(self.file.read(|file| DiskFile::read_at(file, bytes, offset)))
    }

    fn data_ranges(&self, range: Range<u64>) -> io::Result<Vec<Range<u64>>> {
        self.get()?.data_ranges(range)
    }

    fn sync_data(&self) -> io::Result<()> {
        DiskFile::sync_data(self.get()?)
    }

    fn sync_range(&self, region: &Region, range: Range<usize>) -> io::Result<()> {
        self.get()?.sync_range(region, range)
    }

    fn sync_all(&self) -> io::Result<()> {
        DiskFile::sync_all(self.get()?)
    }

    fn make_folios_small(&self, region: &Region, range: Range<usize>) -> usize {
        self.get().map_or(range.end, |file| file.make_folios_small(region, range))
    }

    fn sync_to_device(&self, metadata: bool) -> io::Result<()> {
        self.get()?.sync_to_device(metadata)
    }

    fn start_writeback(&self, range: Range<u64>) {
        if let Ok(file) = self.get() {
            file.start_writeback(range);
        }
    }

    fn touch(&self) -> io::Result<()> {
        self.get()?.touch()
    }

    fn is_removed(&self) -> io::Result<bool> {
        self.get()?.is_removed()
    }

    fn is_at(&self, path: &Path) -> bool {
        self.file.is_at(path)
    }

    fn length(&self) -> io::Result<Option<u64>> {
        self.alarm.watch(self.file.length()).map(Some)
    }

    /// Looks only afterwards whether it was the right file, because a sync changes none. This and
    /// the length take one system call in the place of three.
    fn sync_data_and_measure(&self) -> io::Result<Option<u64>> {
        self.alarm.watch(self.file.read(DiskFile::sync_data))?;
        self.length()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Seek;
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    #[allow(unsafe_code, reason = "takes a descriptor away, as a library can")]
    fn a_sync_of_another_file_does_not_count() {
        let [file, mut other] = [(); 2].map(|()| tempfile::tempfile().unwrap());
        file.set_len(5000).unwrap();
        other.set_len(5000).unwrap();
        let number = file.as_raw_fd();
        let file = StoreFile::new(file, Arc::default()).unwrap();
        assert_eq!(file.sync_data_and_measure().unwrap(), Some(5000));
        // SAFETY: both descriptors are open, and belong to this test.
        assert_eq!(unsafe { libc::dup2(other.as_raw_fd(), number) }, number);
        let error = file.sync_data_and_measure().unwrap_err();
        assert!(error.to_string().contains("has closed descriptor"), "{error}");
        assert_eq!(other.stream_position().unwrap(), 0);
        drop(file);
        // SAFETY: the store has left this descriptor open.
        assert_eq!(unsafe { libc::close(number) }, 0);
    }
}
