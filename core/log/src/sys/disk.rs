//! The interface between a store and the file system. Tests replace it to make any call fail.

use std::ffi::OsString;
use std::fmt::{self, Debug};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

pub use super::Access;
use super::region::Region;
pub use super::system::{Held, HeldDisk, OsDisk};

/// An entry of a directory.
#[derive(Debug, Clone)]
pub struct Entry {
    pub name: OsString,
    pub is_file: bool,
    pub size_bytes: u64,
    /// The space that it takes on the disk. A sparse file takes less than its size.
    pub allocated_bytes: u64,
    /// The number of its names.
    pub links: u64,
    /// The number of the disk.
    pub device: u64,
}

/// The size of a file system and its free space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUsage {
    pub total_bytes: u64,
    /// Free space, including the part that only the administrator may use.
    pub free_bytes: u64,
    /// Free space that this process may use.
    pub available_bytes: u64,
}

impl DiskUsage {
    /// The used part of the space that this process could use, in per cent, rounded up. `df` shows
    /// the same number. 0 if the file system does not report its size.
    pub fn used_percent(self) -> u32 {
        if self.total_bytes == 0 {
            return 0;
        }
        let used = u128::from(self.total_bytes.saturating_sub(self.free_bytes));
        let usable = used + u128::from(self.available_bytes);
        let percent = (used * 100).checked_div(usable).unwrap_or(100);
        let whole = percent * usable == used * 100;
        u32::try_from(percent).unwrap_or(100) + u32::from(!whole)
    }

    /// How much more can be used until [`Self::used_percent`] exceeds `percent`. `None` if it does.
    pub(crate) fn room_below(self, percent: u32) -> Option<u64> {
        let used = u128::from(self.total_bytes.saturating_sub(self.free_bytes));
        let allowed = (used + u128::from(self.available_bytes)) * u128::from(percent) / 100;
        allowed.checked_sub(used).map(|room| u64::try_from(room).unwrap_or(u64::MAX))
    }

    /// The usage when so many more bytes are free.
    pub fn with_freed(self, bytes: u64) -> Self {
        Self {
            free_bytes: self.free_bytes.saturating_add(bytes),
            available_bytes: self.available_bytes.saturating_add(bytes),
            ..self
        }
    }
}

/// An entry that a store's directory must not have: a symbolic link, which may lead out of the
/// store, or something that is neither a file nor a directory.
#[derive(Debug)]
pub struct ForeignEntry {
    pub(super) name: String,
    pub(super) kind: &'static str,
}

impl std::error::Error for ForeignEntry {}

impl fmt::Display for ForeignEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {}", self.name, self.kind)
    }
}

impl From<ForeignEntry> for io::Error {
    fn from(entry: ForeignEntry) -> Self {
        io::Error::other(entry)
    }
}

/// The file system as a store uses it. The names are those of the system calls.
pub trait Disk: Debug + Send + Sync {
    /// From now on, finds everything below the paths of these open directories in them, even if the
    /// paths change. Works as long as the caller keeps them. Only the first call has an effect.
    fn hold(&self, _held: &Arc<Held>) {}
    /// The files and directories in a directory. Fails if there is anything else
    /// ([`ForeignEntry`]).
    fn list(&self, directory: &Path) -> io::Result<Vec<Entry>>;
    /// The names of everything in a directory, also of links and pipes.
    fn names(&self, directory: &Path) -> io::Result<Vec<OsString>> {
        Ok(self.list(directory)?.into_iter().map(|entry| entry.name).collect())
    }
    /// The entry at a path, if there is one.
    fn find(&self, path: &Path) -> io::Result<Option<Entry>>;
    /// Creates a directory and its missing parents, with mode 0750.
    fn create_directory(&self, directory: &Path) -> io::Result<()>;
    /// Creates a directory inside a store, with the owner and permissions of its parent. Other
    /// users get them only if they may read the store.
    fn create_inside(&self, directory: &Path) -> io::Result<()> {
        self.create_directory(directory)
    }
    /// Like [`Disk::create_inside`], before the store has a file. Other users get no permissions.
    fn create_in_new_store(&self, directory: &Path) -> io::Result<()> {
        self.create_directory(directory)
    }
    /// Opens a file. Fails if the path is a symbolic link or no file ([`ForeignEntry`]).
    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn DiskFile>>;
    /// Creates a file of this length, with owner and permissions as [`Disk::create_inside`] gives
    /// them. Fails if the file exists. If the platform can do it, the file appears with its whole
    /// length, because RocketMQ refuses a directory with a shorter file.
    fn create(&self, path: &Path, size_bytes: u64) -> io::Result<Box<dyn DiskFile>>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// If a file has other names, replaces it by a copy of its own and returns true.
    fn unshare(&self, _path: &Path) -> io::Result<bool> {
        Ok(false)
    }
    /// Gives a file a second name. Does nothing if there is already a file of that name.
    fn link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Replaces the file `to`, if there is one, by `from` in a single step. The name `to` keeps its
    /// owner, group and mode.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;
    /// Like [`DiskFile::sync_to_device`], for the entries of a directory.
    fn sync_directory_to_device(&self, directory: &Path) -> io::Result<()> {
        self.sync_directory(directory)
    }
    /// Whether [`Disk::sync_file_system`] works for a directory, and reports each failure.
    fn can_sync_file_system(&self, _directory: &Path) -> bool {
        false
    }
    /// Syncs the whole file system of a directory, with everything that all programs have written
    /// to it.
    fn sync_file_system(&self, _directory: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// The size and free space of the file system that contains a path.
    fn usage(&self, path: &Path) -> io::Result<DiskUsage>;
    /// Whether a file is on a file system in memory, such as tmpfs. False if unknown.
    fn is_in_memory(&self, _path: &Path) -> bool {
        false
    }
    /// Distinguishes a file from its copies: its inode number, and its creation time in
    /// nanoseconds. `None` if unknown.
    fn identity(&self, _path: &Path) -> Option<(u64, u64)> {
        None
    }
    /// The number of the disk that has the directory at a path, or to which a link there leads.
    /// `None` if unknown.
    fn device(&self, _directory: &Path) -> Option<u64> {
        None
    }
    /// A number for the file system with a directory. All its mounts have the same one, in each
    /// container, and it gets another one when it was unmounted everywhere. `None` if unknown.
    fn superblock_id(&self, _directory: &Path) -> Option<u64> {
        None
    }
    /// Whether the file system takes names for one that differ only in letter case. There must be
    /// something at this path.
    fn ignores_case(&self, _path: &Path) -> bool {
        false
    }
    /// When a file was last written.
    fn modified(&self, path: &Path) -> io::Result<SystemTime>;

    // These use the calls above.

    /// Reads a whole file, but at most one byte more than `max_bytes`.
    fn read_whole(&self, path: &Path, max_bytes: usize) -> io::Result<Vec<u8>> {
        let file = self.open(path, Access::Read)?;
        let mut bytes = Vec::new();
        let mut length = FIRST_READ_BYTES;
        loop {
            let filled = bytes.len();
            bytes.resize(length, 0);
            let rest = bytes.get_mut(filled..).unwrap_or_default();
            let wanted = rest.len();
            let count = file.read_full_at(rest, filled as u64)?;
            bytes.truncate(filled + count);
            if count < wanted || length > max_bytes {
                return Ok(bytes);
            }
            length = (length * 2).min(max_bytes + 1);
        }
    }

    /// Makes the directory entry of a new, renamed or removed file durable.
    fn sync_parent(&self, path: &Path) -> io::Result<()> {
        let parent = path.parent().filter(|parent| !parent.is_empty());
        self.sync_directory(parent.unwrap_or(Path::new(".")))
    }

    /// Removes a file durably. It may be gone already, because an earlier call removed it and then
    /// failed.
    fn remove_durably(&self, path: &Path) -> io::Result<()> {
        self.remove(path).if_exists()?;
        self.sync_parent(path)
    }

    /// Creates a file with this content, and syncs it.
    fn create_with(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let file = self.create(path, 0)?;
        file.write_all_at(content, 0)?;
        file.sync_all()
    }

    /// Whether there is a directory at a path. False if that cannot be found out.
    fn has_directory(&self, path: &Path) -> bool {
        self.find(path).is_ok_and(|found| found.is_some_and(|found| !found.is_file))
    }
}

/// An open file.
pub trait DiskFile: Debug + Send + Sync {
    fn map(&self, size_bytes: usize, access: Access) -> io::Result<Region>;
    /// Reserves space for a range, which must not contain data yet.
    fn allocate(&self, offset: u64, length: u64) -> io::Result<()>;
    /// Frees the space of a range that contains only zeros.
    fn release(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }
    /// Writes some of the bytes, and returns how many.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize>;
    /// Writes zeros, so that the file system marks the range as written.
    fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()>;
    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize>;
    /// The parts of a range that may contain data other than zeros.
    fn data_ranges(&self, range: Range<u64>) -> io::Result<Vec<Range<u64>>> {
        Ok(vec![range])
    }
    fn sync_data(&self) -> io::Result<()>;
    /// Like [`DiskFile::sync_data`], but only for a range of `region`, which is a mapping of the
    /// file. If the platform has no such call, also syncs what was written without the mapping.
    fn sync_range(&self, region: &Region, range: Range<usize>) -> io::Result<()>;
    fn sync_all(&self) -> io::Result<()>;
    /// Evicts a range of `region` from the page cache, and reads it again in folios of one page.
    /// Returns the index from which this has worked up to the range's end. The range begins at a
    /// page, and has at most 4 MiB.
    fn make_folios_small(&self, _region: &Region, range: Range<usize>) -> usize {
        range.end
    }
    /// A sync of one of many files. Where the system [syncs in two
    /// steps](super::SYNCS_IN_TWO_STEPS), one full sync after the last file makes all durable.
    fn sync_to_device(&self, metadata: bool) -> io::Result<()> {
        if metadata { self.sync_all() } else { self.sync_data() }
    }
    /// Starts to write a range of the file to the device, so that its sync waits less. Does not
    /// wait. Pages that are on the device already may leave the page cache.
    fn start_writeback(&self, _range: Range<u64>) {}
    /// Sets the modification time to the current time. Writes through a mapping do not always
    /// change it, but copying tools compare it.
    fn touch(&self) -> io::Result<()> {
        Ok(())
    }
    /// Whether the file has lost its name. Then its data is lost when the process ends.
    fn is_removed(&self) -> io::Result<bool> {
        Ok(false)
    }
    /// Whether a path leads to this file. False if unknown.
    fn is_at(&self, _path: &Path) -> bool {
        false
    }
    /// The file's length in bytes. `None` if files of this kind cannot change their length.
    fn length(&self) -> io::Result<Option<u64>> {
        Ok(None)
    }
    /// Calls [`DiskFile::sync_data`], and then [`DiskFile::length`].
    fn sync_data_and_measure(&self) -> io::Result<Option<u64>> {
        self.sync_data()?;
        self.length()
    }
}

/// How often to repeat a read or write that a signal interrupted. After that, it fails, so that a
/// thread does not hang if a file system always reports an interruption.
const MAX_INTERRUPTIONS: u32 = 1000;

/// How much of a file to read first. The size doubles from there.
const FIRST_READ_BYTES: usize = 4096;
/// As many as are read or written at once when a file is copied or zeroed.
pub(super) static ZEROS: [u8; 1 << 17] = [0; 1 << 17];

/// For results of calls on a file or directory that may not exist.
pub trait IfExists<T> {
    /// `None` if the call failed because it does not exist.
    fn if_exists(self) -> io::Result<Option<T>>;
}

impl<T> IfExists<T> for io::Result<T> {
    fn if_exists(self) -> io::Result<Option<T>> {
        match self {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Counts the interruptions of one call.
#[derive(Debug, Default)]
struct Interruptions(u32);

impl Interruptions {
    /// Whether to repeat a call that failed with this error.
    fn bear(&mut self, error: &io::Error) -> bool {
        self.0 += 1;
        error.kind() == io::ErrorKind::Interrupted && self.0 < MAX_INTERRUPTIONS
    }
}

impl dyn DiskFile + '_ {
    /// Fills the buffer from the file. Returns fewer bytes only at the end of the file.
    pub fn read_full_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut filled = 0;
        let mut interruptions = Interruptions::default();
        while let Some(rest) = bytes.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            match self.read_at(rest, offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if interruptions.bear(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    /// Calls `take` with the parts of the first `length` bytes that contain data other than zeros,
    /// and with their offsets. Returns the number of bytes that it got.
    ///
    /// It reads in ascending order, and then once more what was added after the last part. So it
    /// gets all that a writer has appended before it changed an earlier part.
    pub fn read_data(
        &self,
        length: u64,
        mut take: impl FnMut(&[u8], u64) -> io::Result<()>,
    ) -> io::Result<u64> {
        let mut buffer = vec![0; ZEROS.len()];
        let mut read = 0;
        let ranges = self.data_ranges(0..length)?;
        let end = ranges.last().map_or(length, |last| last.end);
        let mut read_range = |mut range: Range<u64>| {
            while range.start < range.end {
                let wanted = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
                let wanted = wanted.min(buffer.len());
                let part = buffer.get_mut(..wanted).unwrap_or_default();
                let count = self.read_full_at(part, range.start)?;
                let part = part.get(..count).unwrap_or_default();
                if part != ZEROS.get(..count).unwrap_or_default() {
                    take(part, range.start)?;
                    read += count as u64;
                }
                range.start += count as u64;
                if count < wanted {
                    break;
                }
            }
            io::Result::Ok(())
        };
        ranges.into_iter().try_for_each(&mut read_range)?;
        if end < length {
            self.data_ranges(end..length)?.into_iter().try_for_each(read_range)?;
        }
        Ok(read)
    }

    pub fn write_all_at(&self, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
        let mut interruptions = Interruptions::default();
        while !bytes.is_empty() {
            match self.write_at(bytes, offset) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    bytes = bytes.get(written..).unwrap_or_default();
                    offset += written as u64;
                }
                Err(error) if interruptions.bear(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// A directory that is to be created, and then its parents that do not exist yet. Each is durable
/// only after [`Disk::sync_parent`].
pub fn missing_directories(directory: &Path) -> Vec<&Path> {
    let is_missing = |parent: &&Path| !parent.is_empty() && !parent.exists();
    let parents = directory.ancestors().skip(1).take_while(is_missing);
    std::iter::once(directory).chain(parents).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: O_TMPFILE")]
    fn a_file_is_never_seen_shorter_than_it_was_made() {
        let directory = tempfile::tempdir().unwrap();
        let path = |number: u32| directory.path().join(number.to_string());
        std::thread::scope(|scope| {
            let maker = scope.spawn(|| {
                for number in 0..2000 {
                    OsDisk.create(&path(number), 100).unwrap();
                }
            });
            let mut next = 0;
            while next < 2000 {
                if let Ok(metadata) = std::fs::metadata(path(next)) {
                    assert_eq!(metadata.len(), 100, "file {next}");
                    next += 1;
                } else if maker.is_finished() {
                    assert!(path(next).exists());
                }
            }
        });
        let again = OsDisk.create(&path(0), 100).unwrap_err();
        assert_eq!(again.kind(), io::ErrorKind::AlreadyExists);
        let nowhere = OsDisk.create(&directory.path().join("missing/0"), 100).unwrap_err();
        assert_eq!(nowhere.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: SEEK_DATA")]
    fn a_copy_has_what_was_appended_while_it_read_an_earlier_part() {
        let directory = tempfile::tempdir().unwrap();
        let file = OsDisk.create(&directory.path().join("file"), 16 << 20).unwrap();
        file.write_all_at(b"head", 0).unwrap();
        let mut parts = Vec::new();
        let take = |_: &[u8], at| {
            parts.push(at);
            file.write_all_at(b"late", 8 << 20)
        };
        file.read_data(16 << 20, take).unwrap();
        assert_eq!(parts, [0, 8 << 20]);
    }

    #[test]
    fn a_copy_needs_no_parts_of_zeros() {
        let directory = tempfile::tempdir().unwrap();
        let file = OsDisk.create(&directory.path().join("file"), 16 << 20).unwrap();
        file.write_zeros(0, 4 << 20).unwrap();
        file.write_all_at(b"data", 9 << 20).unwrap();
        let mut parts = Vec::new();
        let take = |part: &[u8], at| {
            parts.push((at, part.starts_with(b"data")));
            Ok(())
        };
        assert!(file.read_data(16 << 20, take).unwrap() <= ZEROS.len() as u64);
        assert_eq!(parts, [(9 << 20, true)]);
    }

    #[test]
    fn use_is_whole_percent_rounded_up() {
        let used = |total_bytes, free_bytes, available_bytes| {
            DiskUsage { total_bytes, free_bytes, available_bytes }.used_percent()
        };
        assert_eq!(used(1000, 250, 250), 75);
        assert_eq!(used(1000, 249, 249), 76);
        // Space that only the administrator may use does not count as free.
        assert_eq!(used(1000, 250, 200), 79);
        assert_eq!(used(1000, 1000, 1000), 0);
        assert_eq!(used(1000, 0, 0), 100);
        assert_eq!(used(0, 0, 0), 0);
        assert_eq!(used(u64::MAX, 0, 0), 100);
        let here = OsDisk.usage(Path::new(".")).unwrap();
        assert!(here.total_bytes > 0 && here.free_bytes >= here.available_bytes);
    }
}
