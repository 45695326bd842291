//! The operating system's file system. Files are found by their names, or below directories that
//! are kept open, so that the names of these directories may change.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::fs::{
    AtFlags, CWD, Dir, DirEntry, FileType, OFlags, Stat, fstat, fstatvfs, linkat, statat,
};
use rustix::io::Errno;

use super::at::{At, Others, sync_directory};
use super::own::{Alarm, Own};
use super::store_file::StoreFile;
use super::{Kernel, Os};
use crate::sys::disk::{Access, Disk, DiskFile, DiskUsage, Entry, ForeignEntry, IfExists};

/// Finds every file by its current name.
#[derive(Debug)]
pub struct OsDisk;

/// What a store keeps open until it is closed.
#[derive(Debug)]
pub struct Held {
    /// Directories, and the paths that they had when they were opened. The first is the store's.
    pub directories: Vec<(PathBuf, Own<File>)>,
    /// The locked files. Another process may have the store open if one of them was closed.
    pub locked: Vec<Arc<Own<File>>>,
    pub alarm: Arc<Alarm>,
}

impl Held {
    /// The directory with this index. Fails if a descriptor of the store leads elsewhere.
    /// Otherwise a new file could get into a directory of others.
    fn directory(&self, index: usize) -> io::Result<BorrowedFd<'_>> {
        let check = || {
            self.locked.iter().try_for_each(|locked| locked.get().map(|_| ()))?;
            let directory = self.directories.get(index).map(|(_, directory)| directory.get());
            Ok(directory.transpose()?.map_or(CWD, AsFd::as_fd))
        };
        self.alarm.watch(check())
    }
}

/// The file system of an open store. It finds everything below the open directories of the store,
/// even if they were moved, if a link in their path has changed, or if the process has changed its
/// working directory. The lock of the store keeps these directories open.
#[derive(Debug, Default)]
pub struct HeldDisk(OnceLock<Weak<Held>>);

/// A path, and the open directory from which to follow it.
struct PathAt<'a> {
    /// What the store keeps open, and the index of the directory to use.
    held: Option<(Arc<Held>, usize)>,
    path: &'a Path,
}

impl PathAt<'_> {
    fn at(&self) -> io::Result<At<'_>> {
        let held = self.held.as_ref().map(|(held, index)| held.directory(*index));
        Ok(At { directory: held.unwrap_or(Ok(CWD))?, path: self.path })
    }

    /// What other users get for something new at this path. An open store decides that for all its
    /// directories, also for those that it has not created.
    fn others(&self) -> io::Result<Others> {
        Ok(Others::of(match &self.held {
            Some((held, _)) => At { directory: held.directory(0)?, path: Path::new(".") },
            None => At::named(self.path).parent(),
        }))
    }

    /// Gives the directory at this path the owner and permissions of the one around it.
    fn share_directory(&self, others: Others) -> io::Result<()> {
        let at = self.at()?;
        at.share_as_directory(&at.open(OFlags::RDONLY | OFlags::DIRECTORY)?, others)
    }

    /// Makes the engine's file of one that was opened here.
    fn file(&self, opened: File) -> io::Result<Box<dyn DiskFile>> {
        let alarm = self.held.as_ref().map(|(held, _)| Arc::clone(&held.alarm));
        Ok(Box::new(StoreFile::new(opened, alarm.unwrap_or_default())?))
    }
}

trait Locate: std::fmt::Debug + Send + Sync {
    fn path_at<'a>(&self, path: &'a Path) -> PathAt<'a> {
        PathAt { held: None, path }
    }

    fn keep(&self, _held: &Arc<Held>) {}
}

impl Locate for OsDisk {}

impl Locate for HeldDisk {
    fn path_at<'a>(&self, path: &'a Path) -> PathAt<'a> {
        let unheld = PathAt { held: None, path };
        let Some(held) = self.0.get().and_then(Weak::upgrade) else { return unheld };
        // Without a lock, nothing is written. Such a reader continues with path names if it must.
        if held.locked.is_empty() && !held.directories.iter().all(|(_, one)| one.is_own()) {
            return unheld;
        }
        let below = held.directories.iter().enumerate().filter_map(|(index, (directory, _))| {
            let path = path.strip_prefix(directory).ok()?;
            Some((if path.is_empty() { Path::new(".") } else { path }, index))
        });
        // The log's directory is kept open as well, and may be inside the store's. Uses the
        // innermost one.
        match below.min_by_key(|(path, _)| path.as_os_str().len()) {
            Some((path, index)) => PathAt { held: Some((held, index)), path },
            None => unheld,
        }
    }

    fn keep(&self, held: &Arc<Held>) {
        let _ = self.0.set(Arc::downgrade(held));
    }
}

/// The name of the network file system on which a directory is, or will be. FUSE can be a local
/// file system, so it is not named.
pub fn network_file_system(directory: &Path) -> Option<&'static str> {
    directory.ancestors().find_map(|path| Os::network_file_system(path).ok())?
}

impl<T: Locate> Disk for T {
    fn hold(&self, held: &Arc<Held>) {
        self.keep(held);
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<Entry>> {
        let opened = self.path_at(directory).at()?.open(OFlags::RDONLY | OFlags::DIRECTORY)?;
        let mut listed = Dir::new(opened)?;
        let mut entries = Vec::new();
        while let Some(entry) = listed.read() {
            let entry = entry?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }
            let at = At { directory: listed.fd()?, path: Path::new(name) };
            // The entry may have been removed in the meantime.
            let Some(found) = at.metadata().if_exists()? else { continue };
            let kind = FileType::from_raw_mode(found.st_mode);
            if !kind.is_file() && !kind.is_dir() {
                return Err(ForeignEntry::of(name, kind).into());
            }
            entries.push(entry_of(name, &found));
        }
        Ok(entries)
    }

    fn names(&self, directory: &Path) -> io::Result<Vec<OsString>> {
        let opened = self.path_at(directory).at()?.open(OFlags::RDONLY | OFlags::DIRECTORY)?;
        let name = |entry: DirEntry| OsStr::from_bytes(entry.file_name().to_bytes()).to_owned();
        let names = Dir::new(opened)?.map(|entry| Ok(name(entry?)));
        names
            .filter(|name| name.as_ref().map_or(true, |name| name != "." && name != ".."))
            .collect()
    }

    fn find(&self, path: &Path) -> io::Result<Option<Entry>> {
        let found = self.path_at(path).at()?.metadata().if_exists()?;
        Ok(found.map(|found| entry_of(path.file_name().unwrap_or_default(), &found)))
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        let path_at = self.path_at(directory);
        let at = path_at.at()?;
        match at.make_directory() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let parent = directory.parent().filter(|parent| !parent.is_empty());
                self.create_directory(parent.ok_or(error)?)?;
                at.make_directory()?;
            }
            // Another thread created the directory, or the path is a link to one.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                return at.open(OFlags::RDONLY | OFlags::DIRECTORY).map(|_| ());
            }
            other => other?,
        }
        // A path that starts at an open directory belongs to an open store. So the new directory
        // gets the owner and permissions of the one around it.
        if at.directory.as_raw_fd() == CWD.as_raw_fd() {
            Ok(())
        } else {
            path_at.share_directory(path_at.others()?)
        }
    }

    fn create_inside(&self, directory: &Path) -> io::Result<()> {
        self.create_directory(directory)?;
        let path_at = self.path_at(directory);
        path_at.share_directory(path_at.others()?)
    }

    fn create_in_new_store(&self, directory: &Path) -> io::Result<()> {
        self.create_directory(directory)?;
        self.path_at(directory).share_directory(Others::Excluded)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn DiskFile>> {
        let path_at = self.path_at(path);
        let at = path_at.at()?;
        let flags = if access == Access::Read { OFlags::RDONLY } else { OFlags::RDWR };
        let (file, found) = at.open_file_with_metadata(flags)?;
        if access == Access::Write && found.st_nlink > 1 {
            return path_at.file(at.unshare(&file)?);
        }
        path_at.file(file)
    }

    fn create(&self, path: &Path, size_bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        super::limits::check_file_limit(size_bytes)?;
        let path_at = self.path_at(path);
        path_at.file(path_at.at()?.create(path_at.others()?, |file| file.set_len(size_bytes))?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.path_at(path).at()?.remove()
    }

    fn unshare(&self, path: &Path) -> io::Result<bool> {
        let path_at = self.path_at(path);
        let at = path_at.at()?;
        let (file, found) = at.open_file_with_metadata(OFlags::RDWR)?;
        let is_shared = found.st_nlink > 1;
        if is_shared {
            at.unshare(&file)?;
        }
        Ok(is_shared)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let from = self.path_at(from);
        let to = self.path_at(to);
        let from = from.at()?;
        let to = to.at()?;
        match linkat(from.directory, from.path, to.directory, to.path, AtFlags::empty()) {
            Err(Errno::EXIST) => Ok(()),
            other => Ok(other?),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.path_at(to).at()?.replace_by(self.path_at(from).at()?)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        sync_directory(self.path_at(directory).at()?, Os::sync)
    }

    fn sync_directory_to_device(&self, directory: &Path) -> io::Result<()> {
        sync_directory(self.path_at(directory).at()?, Os::sync_to_device)
    }

    fn can_sync_file_system(&self, directory: &Path) -> bool {
        // Linux reports the failures since a descriptor was opened. So this needs one that the
        // store has held from the beginning, in the same file system.
        let path_at = self.path_at(directory);
        let Ok(at) = path_at.at() else { return false };
        let held = path_at.held.is_some().then(|| fstat(at.directory).ok()).flatten();
        let own = at.metadata().ok();
        held.zip(own).is_some_and(|(held, own)| held.st_dev == own.st_dev)
            && Os::can_sync_file_system()
    }

    fn sync_file_system(&self, directory: &Path) -> io::Result<()> {
        Os::sync_file_system(self.path_at(directory).at()?.directory)
    }

    fn usage(&self, path: &Path) -> io::Result<DiskUsage> {
        let opened = self.path_at(path).at()?.open(OFlags::RDONLY | OFlags::NONBLOCK)?;
        let found = fstatvfs(&opened)?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        Ok(DiskUsage {
            total_bytes: bytes(found.f_blocks),
            free_bytes: bytes(found.f_bfree),
            available_bytes: bytes(found.f_bavail),
        })
    }

    fn is_in_memory(&self, path: &Path) -> bool {
        let path_at = self.path_at(path);
        let opened = path_at.at().and_then(|at| at.open(OFlags::RDONLY | OFlags::NONBLOCK));
        opened.is_ok_and(|file| Os::is_in_memory(&file))
    }

    fn identity(&self, path: &Path) -> Option<(u64, u64)> {
        let path_at = self.path_at(path);
        let opened = path_at.at().ok()?.open(OFlags::RDONLY | OFlags::NONBLOCK).ok()?;
        let found = opened.metadata().ok()?;
        let born = found.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let born = born.and_then(|born| u64::try_from(born.as_nanos()).ok());
        Some((found.ino(), born.unwrap_or(0)))
    }

    fn device(&self, directory: &Path) -> Option<u64> {
        let path_at = self.path_at(directory);
        let at = path_at.at().ok()?;
        let found = statat(at.directory, at.path, AtFlags::empty()).ok()?;
        Some(number(found.st_dev))
    }

    fn superblock_id(&self, directory: &Path) -> Option<u64> {
        Os::superblock_id(directory, self.device(directory)?)
    }

    fn ignores_case(&self, path: &Path) -> bool {
        let other_case = |byte: &u8| {
            if byte.is_ascii_lowercase() {
                byte.to_ascii_uppercase()
            } else {
                byte.to_ascii_lowercase()
            }
        };
        let name = path.file_name().unwrap_or_default().as_bytes();
        let other: Vec<u8> = name.iter().map(other_case).collect();
        if other == name {
            return false;
        }
        let other = path.with_file_name(OsStr::from_bytes(&other));
        let metadata = |path: &Path| self.path_at(path).at().ok()?.metadata().ok();
        metadata(&other)
            .zip(metadata(path))
            .is_some_and(|(other, own)| (other.st_dev, other.st_ino) == (own.st_dev, own.st_ino))
    }

    fn modified(&self, path: &Path) -> io::Result<SystemTime> {
        let found = self.path_at(path).at()?.metadata()?;
        let seconds = Duration::from_secs(u64::try_from(found.st_mtime).unwrap_or(0));
        Ok(UNIX_EPOCH + seconds)
    }
}

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// These numbers have other types on other systems.
fn number(found: impl TryInto<u64>) -> u64 {
    found.try_into().unwrap_or(0)
}

fn entry_of(name: &OsStr, found: &Stat) -> Entry {
    Entry {
        name: name.to_owned(),
        is_file: FileType::from_raw_mode(found.st_mode).is_file(),
        size_bytes: number(found.st_size),
        allocated_bytes: number(found.st_blocks).saturating_mul(BLOCK_BYTES),
        links: number(found.st_nlink),
        device: number(found.st_dev),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
    fn a_directory_that_cannot_be_synced_is_accepted() {
        let directory = Path::new("/proc/self");
        let refused = File::open(directory).unwrap().sync_all().unwrap_err();
        assert_eq!(refused.raw_os_error(), Some(libc::EINVAL));
        OsDisk.sync_directory(directory).unwrap();
    }
}
