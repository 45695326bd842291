//! File operations on paths below an open directory. A store uses only its own files and
//! directories. It gives new ones the owner and permissions of the directory around them, except
//! for those of [`Others`].

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, chown};
use std::path::Path;
use std::sync::Once;

use rustix::fs::{
    AtFlags, CWD, FileType, Gid, Mode, OFlags, Stat, Uid, fchmod, fchown, fstat, mkdirat, openat,
    renameat, statat, unlinkat,
};
use rustix::io::Errno;

use super::os_file::length;
use super::own::avoiding_stdio;
use super::{Kernel, Os};
use crate::sys::disk::{DiskFile, ForeignEntry, IfExists};
use crate::sys::uninterrupted;

/// The suffix of a copy until it replaces the original file.
const COPY_SUFFIX: &str = ".copy";
/// The mode with which files and directories are created. After that, they get the permissions of
/// the directory around them.
const FILE_MODE: Mode = Mode::from_bits_retain(0o640);
const DIRECTORY_MODE: Mode = Mode::from_bits_retain(0o750);
/// The most permissions that a file may get from its directory. Only owner and group may write to a
/// store.
const MAX_FILE_MODE: Mode = Mode::from_bits_retain(0o664);
const MAX_DIRECTORY_MODE: Mode = Mode::from_bits_retain(0o775);
const ALL_PERMISSIONS: Mode = Mode::from_bits_retain(0o777);

/// A path below an open directory, or below the process's working directory.
#[derive(Debug, Clone, Copy)]
pub(super) struct At<'a> {
    pub(super) directory: BorrowedFd<'a>,
    pub(super) path: &'a Path,
}

/// The permissions that other users get for something new.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Others {
    Excluded,
    AsInDirectory,
}

impl Others {
    fn limit(self, mode: Mode) -> Mode {
        match self {
            Self::Excluded => mode - Mode::RWXO,
            Self::AsInDirectory => mode,
        }
    }
}

impl<'a> At<'a> {
    pub(super) fn named(path: &'a Path) -> Self {
        Self { directory: CWD, path }
    }

    pub(super) fn parent(self) -> Self {
        let parent = self.path.parent().filter(|parent| !parent.is_empty());
        Self { path: parent.unwrap_or(Path::new(".")), ..self }
    }

    fn name(self) -> &'a OsStr {
        self.path.file_name().unwrap_or(self.path.as_os_str())
    }

    pub(super) fn open(self, flags: OFlags) -> io::Result<File> {
        let flags = flags | OFlags::CLOEXEC | OFlags::NOCTTY;
        let open = || Ok(openat(self.directory, self.path, flags, FILE_MODE)?);
        avoiding_stdio(|| uninterrupted(open).map(File::from))
    }

    /// The metadata of the entry itself. Does not follow a symbolic link.
    pub(super) fn metadata(self) -> io::Result<Stat> {
        Ok(statat(self.directory, self.path, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    /// Whether this path is a file with this inode number.
    pub(super) fn is_named(self, inode: u64) -> bool {
        self.metadata().is_ok_and(|found| found.st_ino == inode)
    }

    /// Opens a file of a store. Fails for anything else: does not follow a symbolic link, and does
    /// not wait for a writer if the path is a pipe.
    pub(super) fn open_file(self, flags: OFlags) -> io::Result<File> {
        self.open_file_with_metadata(flags).map(|(file, _)| file)
    }

    /// Opens a file of a store as [`At::open_file`] does, and also returns its metadata.
    pub(super) fn open_file_with_metadata(self, flags: OFlags) -> io::Result<(File, Stat)> {
        let foreign = |found: Stat| {
            let kind = FileType::from_raw_mode(found.st_mode);
            (!kind.is_file()).then(|| ForeignEntry::of(self.name(), kind).into())
        };
        let opened = self.open(flags | OFlags::NOFOLLOW | OFlags::NONBLOCK);
        let opened = opened.and_then(|file| {
            let found = fstat(&file)?;
            foreign(found).map_or(Ok((file, found)), Err)
        });
        // For links, pipes and sockets, the system's own error says little.
        opened.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => error,
            _ => self.metadata().ok().and_then(foreign).unwrap_or(error),
        })
    }

    pub(super) fn make_directory(self) -> io::Result<()> {
        uninterrupted(|| Ok(mkdirat(self.directory, self.path, DIRECTORY_MODE)?))
    }

    pub(super) fn remove(self) -> io::Result<()> {
        uninterrupted(|| Ok(unlinkat(self.directory, self.path, AtFlags::empty())?))
    }

    /// Creates a file that must not exist yet. If the platform can do it, fills the file before it
    /// gets its name. Then other processes never see an unfinished file, and a kill leaves none.
    pub(super) fn create(
        self,
        others: Others,
        fill: impl Fn(&File) -> io::Result<()>,
    ) -> io::Result<File> {
        if let Some(Ok(file)) = Os::UNNAMED.map(|flag| self.parent().open(flag | OFlags::RDWR)) {
            self.share_as_directory(&file, others)?;
            fill(&file)?;
            if Os::name_file(&file, self.directory, self.path)? {
                // Opens the file again, because the system shows the first descriptor as that of a
                // deleted file.
                return self.open(OFlags::RDWR);
            }
        }
        let file = self.open(OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)?;
        self.share_as_directory(&file, others).and_then(|()| fill(&file)).inspect_err(|_| {
            // The first error is the one to report.
            let _ = self.remove();
        })?;
        Ok(file)
    }

    /// Gives a new file or directory the owner and the permissions of the directory around it. So
    /// the store's service can still use the store after the administrator has written to it.
    pub(super) fn share_as_directory(self, new: &File, others: Others) -> io::Result<()> {
        let parent = self.parent();
        let directory = statat(parent.directory, parent.path, AtFlags::empty())?;
        let found = fstat(new)?;
        let is_file = FileType::from_raw_mode(found.st_mode).is_file();
        let max = if is_file { MAX_FILE_MODE } else { MAX_DIRECTORY_MODE };
        share(new, &found, &directory, others.limit(max))
    }

    /// Replaces this file by another one. The new file gets the owner, group and mode of the old
    /// one.
    pub(super) fn replace_by(self, from: Self) -> io::Result<()> {
        if let Ok(kept) = self.metadata() {
            let new = from.open_file(OFlags::RDONLY)?;
            share(&new, &fstat(&new)?, &kept, ALL_PERMISSIONS)?;
        }
        let to = self.directory;
        let path = self.path;
        uninterrupted(|| Ok(renameat(from.directory, from.path, to, path)?))
    }

    /// Replaces a file that has other names by a copy. Writes to the copy do not change the files
    /// of the other names, such as a snapshot made of hard links.
    pub(super) fn unshare(self, file: &File) -> io::Result<File> {
        let mut name = self.name().to_owned();
        name.push(COPY_SUFFIX);
        let path = self.path.with_file_name(name);
        let copy = At { path: &path, ..self };
        // A crash may have left an unfinished copy.
        copy.remove().if_exists()?;
        let copied = copy.create(Others::Excluded, |new| {
            let length = length(file)?;
            let file: &dyn DiskFile = file;
            new.set_len(length)?;
            file.read_data(length, |part, position| new.write_all_at(part, position))?;
            Os::sync(new, true)
        })?;
        self.replace_by(copy)?;
        sync_directory(self.parent(), Os::sync)?;
        Ok(copied)
    }
}

pub(crate) fn open_directory(path: &Path) -> io::Result<File> {
    At::named(path).open(OFlags::RDONLY | OFlags::DIRECTORY)
}

/// Whether this name is that of an unfinished copy, which a crash left.
pub(crate) fn is_unfinished_copy(name: &OsStr) -> bool {
    name.as_bytes().ends_with(COPY_SUFFIX.as_bytes())
}

/// Gives a path the owner and group of a file, as far as this process may do that.
pub fn give_owner_of(file: &Metadata, path: &Path) {
    if !has_owner_of(file, path) {
        let _ = chown(path, Some(file.uid()), Some(file.gid()));
    }
}

/// Whether a path has the owner and group of a file. Ask this before changing them, because the
/// filters of many services kill a process that calls `chown`.
pub(super) fn has_owner_of(file: &Metadata, path: &Path) -> bool {
    path.symlink_metadata()
        .is_ok_and(|found| found.uid() == file.uid() && found.gid() == file.gid())
}

/// Gives a file the owner and group of another one, as far as this process may do that, and its
/// permissions, but no more than `max`.
fn share(file: &File, found: &Stat, as_of: &Stat, max: Mode) -> io::Result<()> {
    let mut same_group = found.st_gid == as_of.st_gid;
    if found.st_uid != as_of.st_uid || !same_group {
        let owner = Uid::from_raw(as_of.st_uid);
        let group = Gid::from_raw(as_of.st_gid);
        // Only the administrator may change the owner. Members of a group may give their files to
        // that group.
        let given =
            fchown(file, Some(owner), Some(group)).or_else(|_| fchown(file, None, Some(group)));
        same_group |= given.is_ok();
    }
    let mut mode = Mode::from_raw_mode(as_of.st_mode) & max;
    if !same_group {
        // The file has a different group, which must not get the permissions of the original one.
        mode -= Mode::RWXG;
    }
    if Mode::from_raw_mode(found.st_mode) & ALL_PERMISSIONS == mode {
        return Ok(());
    }
    match fchmod(file, mode) {
        // Some file systems have no permissions, or the same ones for all files.
        Err(Errno::PERM | Errno::NOTSUP | Errno::NOSYS | Errno::INVAL) => Ok(()),
        other => Ok(other?),
    }
}

/// Whether the error means that the file system does not support the call.
fn is_unsupported(error: &io::Error) -> bool {
    let unknown = [libc::EINVAL, libc::ENOTSUP, libc::EOPNOTSUPP, libc::ENOSYS, libc::EBADF];
    error.raw_os_error().is_some_and(|number| unknown.contains(&number))
}

/// Syncs the new, removed and renamed entries of a directory with one of the calls of [`Kernel`].
pub(super) fn sync_directory(
    directory: At<'_>,
    sync: fn(&File, bool) -> io::Result<()>,
) -> io::Result<()> {
    match sync(&directory.open(OFlags::RDONLY)?, true) {
        // Some network mounts, and folders that are shared with a virtual machine, cannot sync
        // directories.
        Err(error) if is_unsupported(&error) => {
            static WARNED: Once = Once::new();
            WARNED.call_once(|| {
                let path = directory.path.display();
                let what = "this file system cannot sync directories: \
                    a power failure may lose new files";
                tracing::warn!(%path, %error, "{what}");
            });
            Ok(())
        }
        other => other,
    }
}

/// If a store needs a directory at this path, but there is something else, returns that.
pub fn not_a_directory(path: &Path) -> Option<ForeignEntry> {
    let kind = FileType::from_raw_mode(At::named(path).metadata().ok()?.st_mode);
    (!kind.is_dir()).then(|| ForeignEntry::of(path.file_name().unwrap_or_default(), kind))
}

impl ForeignEntry {
    pub(super) fn of(name: &OsStr, kind: FileType) -> Self {
        let kind = match kind {
            FileType::Symlink => "a symbolic link",
            FileType::Fifo => "a pipe",
            FileType::Socket => "a socket",
            FileType::Directory => "a directory",
            FileType::RegularFile => "a file",
            _ => "a device",
        };
        Self { name: name.to_string_lossy().into_owned(), kind }
    }
}
