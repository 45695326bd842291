//! Locks that belong to an open file and not to the process.
//!
//! The process keeps them when it closes another descriptor of the same file, for example after
//! copying it. They also keep out a second copy of this library in the same process. A child made
//! by `fork` inherits the open file, so it closes its copy at once. Otherwise the store would stay
//! locked for as long as the child lives.
#![allow(unsafe_code, reason = "locks of open files are C calls")]

use std::fs::{File, Metadata};
use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Weak};

use rustix::fs::{FlockOperation, OFlags, flock, fstat};

use super::at::{At, Others};
use super::inherited::NotInherited;
use super::os_file::sync_file;
use super::own::Own;
use super::{Kernel, Os, check_file_limit};

/// The calls to try: for an open file, then for a process, where the system has only that.
const SET_LOCK: &[libc::c_int] = &[libc::F_OFD_SETLK, libc::F_SETLK];
const GET_LOCK: &[libc::c_int] = &[libc::F_OFD_GETLK, libc::F_GETLK];

/// Why a lock was not taken.
#[derive(Debug)]
pub enum LockRefused {
    /// It is taken: by the process with this id, if that is known.
    Held(Option<i32>),
    /// The system call failed.
    Failed(io::Error),
}

/// The locked part of a file.
#[derive(Debug)]
enum Part {
    Bytes(Range<u64>),
    /// The whole directory.
    Directory,
}

/// An open file or directory that is locked until this is dropped.
#[derive(Debug)]
pub struct FileLock {
    file: Arc<Own<File>>,
    part: Part,
}

impl FileLock {
    /// Locks the first bytes of a file in an open directory. Creates the file if necessary.
    pub(crate) fn first_bytes(
        directory: &File,
        name: &str,
        count: u64,
    ) -> Result<Self, LockRefused> {
        let at = At { directory: directory.as_fd(), path: Path::new(name) };
        let file = at.open_file(OFlags::RDWR | OFlags::CREATE).map_err(LockRefused::Failed)?;
        if let Err(error) = lock_call(&file, SET_LOCK, WRITE, 0..count) {
            return Err(match error.raw_os_error() {
                Some(libc::EACCES | libc::EAGAIN) => LockRefused::Held(holder(&file)),
                _ => LockRefused::Failed(error),
            });
        }
        // An opening that failed may have removed the file before it gave up the lock.
        let found = file.metadata().map_err(LockRefused::Failed)?;
        if found.nlink() == 0 && !at.is_named(found.ino()) {
            return Err(LockRefused::Held(None));
        }
        if found.len() == 0 {
            at.share_as_directory(&file, Others::of(at.parent())).map_err(LockRefused::Failed)?;
        }
        Self::new(file, Part::Bytes(0..count))
    }

    /// Locks another byte of a file, which may be after its end.
    pub(crate) fn byte(path: &Path, byte: u64) -> Result<Self, LockRefused> {
        let file = At::named(path).open_file(OFlags::RDWR).map_err(LockRefused::Failed)?;
        lock_call(&file, SET_LOCK, WRITE, byte..byte + 1).map_err(LockRefused::Failed)?;
        Self::new(file, Part::Bytes(byte..byte + 1))
    }

    /// Like [`FileLock::byte`], but any number of such locks can have the same byte.
    pub(crate) fn shared_byte(path: &Path, byte: u64) -> io::Result<Self> {
        let file = At::named(path).open_file(OFlags::RDONLY)?;
        lock_call(&file, SET_LOCK, READ, byte..byte + 1)?;
        let file = Arc::new(Own::not_inherited(file)?);
        Ok(Self { file, part: Part::Bytes(byte..byte + 1) })
    }

    /// Locks an open directory, without a new file in it.
    pub fn directory(directory: &File) -> Result<Self, LockRefused> {
        // The lock belongs to what is opened here, and not to the caller's descriptor.
        let at = At { directory: directory.as_fd(), path: Path::new(".") };
        let file = at.open(OFlags::RDONLY).map_err(LockRefused::Failed)?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Self::new(file, Part::Directory),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(LockRefused::Held(own_id_if_ours(&file))),
            Err(error) => Err(LockRefused::Failed(error.into())),
        }
    }

    fn new(file: File, part: Part) -> Result<Self, LockRefused> {
        let file = Own::not_inherited(file).map_err(LockRefused::Failed)?;
        Ok(Self { file: Arc::new(file), part })
    }

    /// The locked file.
    pub fn file(&self) -> &Arc<Own<File>> {
        &self.file
    }

    /// Whether the locked file still has this path.
    pub(crate) fn is_at(&self, path: &Path) -> bool {
        self.file.get().and_then(File::metadata).is_ok_and(|locked| is_file(path, &locked))
    }

    pub fn downgrade(&self) -> LockedFile {
        LockedFile(Arc::downgrade(&self.file))
    }
}

/// The file of a [`FileLock`], without keeping it open.
#[derive(Debug, Clone)]
pub struct LockedFile(Weak<Own<File>>);

impl LockedFile {
    /// Changes the length durably. Does nothing after the file is closed.
    pub fn resize(&self, bytes: u64) -> io::Result<()> {
        let Some(file) = self.0.upgrade() else { return Ok(()) };
        let file = file.get()?;
        if file.metadata()?.len() == bytes {
            return Ok(());
        }
        check_file_limit(bytes)?;
        file.set_len(bytes)?;
        sync_file(file)
    }
}

impl Drop for FileLock {
    /// Unlocks the file itself: a child between `fork` and `exec` may still have it open.
    fn drop(&mut self) {
        // In a forked child the descriptor is no longer that of the lock.
        let Ok(file) = self.file.get() else { return };
        let _ = match &self.part {
            Part::Directory => flock(file, FlockOperation::Unlock).map_err(io::Error::from),
            Part::Bytes(bytes) => lock_call(file, SET_LOCK, NOTHING, bytes.clone()).map(|_| ()),
        };
    }
}

/// The process that holds the lock of the first byte, if that is this one. The system knows other
/// processes only for a lock that belongs to a process, such as RocketMQ's.
fn holder(file: &File) -> Option<i32> {
    own_id_if_ours(file)
        .or_else(|| found_lock(file, 0..1).map(|found| found.l_pid).filter(|id| *id > 0))
}

/// The id of this process, if it has locked this file or directory.
fn own_id_if_ours(file: &File) -> Option<i32> {
    let wanted = fstat(file).ok()?;
    let is_ours = NotInherited::all().any(|descriptor| {
        // SAFETY: stat is a C struct of integers, for which zero is a value.
        let mut found: libc::stat = unsafe { std::mem::zeroed() };
        // SAFETY: the call only writes to `found`. For a closed descriptor it returns an error.
        let failed = unsafe { libc::fstat(descriptor, &raw mut found) };
        failed == 0 && (found.st_dev, found.st_ino) == (wanted.st_dev, wanted.st_ino)
    });
    is_ours.then(|| std::process::id().cast_signed())
}

/// Whether another process has a file open. `None` if this process may not see that.
pub(crate) fn has_open(process: i32, file: &Path) -> Option<bool> {
    let wanted = std::fs::metadata(file).ok()?;
    Some(Os::open_files(process)?.iter().any(|path| is_file(path, &wanted)))
}

fn is_file(path: &Path, wanted: &Metadata) -> bool {
    std::fs::metadata(path)
        .is_ok_and(|found| (found.dev(), found.ino()) == (wanted.dev(), wanted.ino()))
}

/// The length of the lock that another open file, or another process, has on a byte of this file.
/// `None` if the byte is free.
pub(crate) fn lock_length(path: &Path, byte: u64) -> io::Result<Option<u64>> {
    let file = At::named(path).open_file(OFlags::RDONLY)?;
    Ok(found_lock(&file, byte..byte + 1).map(|found| found.l_len.cast_unsigned()))
}

/// Whether a byte in a range of this file is locked that is not one of these. They are in ascending
/// order.
pub(crate) fn is_other_byte_locked(path: &Path, bytes: Range<u64>, known: &[u64]) -> bool {
    let Ok(file) = At::named(path).open_file(OFlags::RDONLY) else { return false };
    let mut from = bytes.start;
    known.iter().copied().chain([bytes.end]).any(|byte| {
        let between = from..byte.min(bytes.end);
        from = byte + 1;
        !between.is_empty() && found_lock(&file, between).is_some()
    })
}

/// The last byte that a file can have.
pub(crate) const LAST_BYTE: u64 = i64::MAX as u64;

fn found_lock(file: &File, bytes: Range<u64>) -> Option<libc::flock> {
    let found = lock_call(file, GET_LOCK, WRITE, bytes).ok()?;
    (found.l_type != NOTHING).then_some(found)
}

fn lock_call(
    file: &File,
    calls: &[libc::c_int],
    kind: libc::c_short,
    bytes: Range<u64>,
) -> io::Result<libc::flock> {
    let mut result = Err(io::ErrorKind::Unsupported.into());
    for &call in calls {
        // SAFETY: flock is a C struct of integers, for which zero is a value.
        let mut lock: libc::flock = unsafe { std::mem::zeroed() };
        lock.l_type = kind;
        lock.l_whence = libc::SEEK_SET as libc::c_short;
        lock.l_start = bytes.start.cast_signed();
        lock.l_len = (bytes.end - bytes.start).cast_signed();
        // SAFETY: the descriptor is open while `file` lives, and `lock` is a whole flock.
        let done = unsafe { libc::fcntl(file.as_raw_fd(), call, &raw mut lock) };
        result = if done == -1 { Err(io::Error::last_os_error()) } else { Ok(lock) };
        if !matches!(&result, Err(error) if error.raw_os_error() == Some(libc::EINVAL)) {
            break;
        }
    }
    result
}

/// The kinds of locks, whose constants differ in type between the systems.
const WRITE: libc::c_short = libc::F_WRLCK as libc::c_short;
const READ: libc::c_short = libc::F_RDLCK as libc::c_short;
const NOTHING: libc::c_short = libc::F_UNLCK as libc::c_short;
