//! Descriptors that the store keeps open, although other parts of the program may close them.
//!
//! Some libraries close all descriptors of the process, or one by mistake. The next file or socket
//! that the program opens then gets the same number. If the store used the number on, it would
//! write into a file of the program. So each kept descriptor knows its file, and is compared with
//! it before each use.
#![allow(unsafe_code, reason = "a descriptor that belongs to others must not be closed")]

use std::fmt::{self, Debug};
use std::mem::ManuallyDrop;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use rustix::fs::{CWD, Mode, OFlags, fstat, openat};
use rustix::io::{Errno, fcntl_dupfd_cloexec};

use super::inherited::NotInherited;
use super::{Kernel, Os};

/// The numbers below this one belong to the standard streams. Any library may write to them.
const FIRST_NUMBER: RawFd = 3;

/// Whether a descriptor of this process was found closed.
static LOST: AtomicBool = AtomicBool::new(false);

/// A descriptor of the store does not lead to its file any more.
#[derive(Debug)]
struct LostDescriptor(RawFd);

impl std::error::Error for LostDescriptor {}

impl fmt::Display for LostDescriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = "another part of this program has closed descriptor";
        write!(f, "{what} {}, which belongs to the store", self.0)
    }
}

/// What a store does when it finds that one of its descriptors was closed.
#[derive(Default)]
pub struct Alarm(OnceLock<Box<dyn Fn(io::Error) + Send + Sync>>);

impl Debug for Alarm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Alarm")
    }
}

impl Alarm {
    pub fn set(&self, tell: impl Fn(io::Error) + Send + Sync + 'static) {
        let _ = self.0.set(Box::new(tell));
    }

    /// Passes on a result, and raises the alarm if the descriptor was lost.
    pub(super) fn watch<T>(&self, result: io::Result<T>) -> io::Result<T> {
        let lost =
            |error: &io::Error| error.get_ref()?.downcast_ref().map(|LostDescriptor(it)| *it);
        if let Err(error) = &result
            && let Some(number) = lost(error)
            && let Some(tell) = self.0.get()
        {
            tell(io::Error::other(LostDescriptor(number)));
        }
        result
    }
}

/// A socket of the standard library, which [`Own`] can keep.
pub trait Socket: AsFd {}

impl<T: AsFd> Socket for T {}

/// An open file, directory or socket of the store.
#[derive(Debug)]
pub struct Own<T: AsFd> {
    opened: ManuallyDrop<T>,
    /// The device and the inode number.
    identity: (u64, u64),
    not_inherited: Option<NotInherited>,
}

impl<T: AsFd + From<OwnedFd> + Into<OwnedFd>> Own<T> {
    /// Takes a descriptor that was just opened.
    pub fn new(mut opened: T) -> io::Result<Self> {
        if opened.as_fd().as_raw_fd() < FIRST_NUMBER {
            // The program has closed a standard stream since `avoiding_stdio` looked.
            opened = fcntl_dupfd_cloexec(&opened, FIRST_NUMBER)?.into();
        }
        let identity = identity(opened.as_fd())?;
        Ok(Self { opened: ManuallyDrop::new(opened), identity, not_inherited: None })
    }

    /// Like [`Own::new`], for a descriptor that a child made by `fork` must not keep.
    pub(crate) fn not_inherited(opened: T) -> io::Result<Self> {
        Self::new(opened).map(Self::not_for_children)
    }

    /// From now on, a child made by `fork` does not keep the descriptor.
    pub fn not_for_children(mut self) -> Self {
        self.not_inherited = Some(NotInherited::new(self.opened.as_fd().as_raw_fd()));
        self
    }
}

impl<T: AsFd> Own<T> {
    /// The descriptor, for a call that only waits. It may lead to a file of the program.
    pub(super) fn unchecked(&self) -> BorrowedFd<'_> {
        self.opened.as_fd()
    }

    /// The file or socket. Fails if the descriptor leads to another one or was closed, and if the
    /// disk fails.
    pub fn get(&self) -> io::Result<&T> {
        self.check_identity(false).map(|_| &*self.opened)
    }

    /// The length of the file. Fails as [`Own::get`] does, with one system call for both.
    pub(super) fn length(&self) -> io::Result<u64> {
        self.check_identity(true)
    }

    /// Checks the descriptor, and returns the length of its file if that is wanted.
    fn check_identity(&self, wants_length: bool) -> io::Result<u64> {
        match identity_and_length(self.opened.as_fd(), wants_length) {
            Ok((identity, length)) if identity == self.identity => Ok(length),
            Err(error) if !is_closed(&error) => Err(error),
            _ => Err(self.lost()),
        }
    }

    fn lost(&self) -> io::Error {
        LOST.store(true, Ordering::Relaxed);
        io::Error::other(LostDescriptor(self.opened.as_fd().as_raw_fd()))
    }

    /// Reads with this function, and then makes sure that it was the right file, if there is any
    /// reason to doubt it. So most reads cost no more than without.
    pub(super) fn read<R>(&self, read: impl FnOnce(&T) -> io::Result<R>) -> io::Result<R> {
        let result = read(&self.opened);
        if result.is_err() || LOST.load(Ordering::Relaxed) {
            self.get()?;
        }
        result
    }

    pub fn is_same(&self, other: &Self) -> bool {
        self.identity == other.identity
    }

    /// Whether a path leads to this file or directory, also if the descriptor was closed.
    pub(super) fn is_at(&self, path: &Path) -> bool {
        fs::metadata(path).is_ok_and(|found| (found.dev(), found.ino()) == self.identity)
    }

    /// Also true if the disk cannot tell. After a failure of its device, XFS answers no question
    /// about a file, and cannot be unmounted while one is open.
    pub(super) fn is_own(&self) -> bool {
        let found = identity(self.opened.as_fd());
        found.map_or_else(|error| !is_closed(&error), |found| found == self.identity)
    }
}

impl<T: AsFd> Drop for Own<T> {
    /// Leaves a descriptor open that belongs to others.
    fn drop(&mut self) {
        self.not_inherited = None;
        if self.is_own() {
            // SAFETY: nothing uses the value after this.
            unsafe { ManuallyDrop::drop(&mut self.opened) };
        }
    }
}

/// Whether an error says that a descriptor is not open.
fn is_closed(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::BADF)
}

/// The device and the inode number of an open file.
fn identity(opened: BorrowedFd<'_>) -> io::Result<(u64, u64)> {
    Ok(identity_and_length(opened, false)?.0)
}

/// The [`identity`] of an open file, and its length if that is wanted.
fn identity_and_length(opened: BorrowedFd<'_>, length: bool) -> io::Result<((u64, u64), u64)> {
    if let Some(found) = Os::identify(opened, length) {
        return found;
    }
    let found = fstat(opened)?;
    Ok(((found.st_dev as u64, found.st_ino as u64), found.st_size as u64))
}

/// Calls `open`, which opens a descriptor, and keeps the numbers of closed standard streams busy
/// meanwhile. Otherwise the descriptor could get one of them, and whatever a library prints would
/// go to the file.
pub fn avoiding_stdio<T>(open: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    if are_standard_streams_open() {
        return open();
    }
    // SAFETY: the call only reads flags. For a closed descriptor it returns an error.
    let is_free = |number| unsafe { libc::fcntl(number, libc::F_GETFD) } == -1;
    let mut busy = Vec::new();
    for _ in (0..FIRST_NUMBER).filter(|number| is_free(*number)) {
        busy.extend(openat(CWD, "/", Os::UNUSABLE | OFlags::CLOEXEC, Mode::empty()));
    }
    open()
}

/// Asks for all standard streams with one system call. False if the answer is not certain.
fn are_standard_streams_open() -> bool {
    // Without an event, macOS would not look at the descriptor.
    let mut streams = [0, 1, 2].map(|fd| libc::pollfd { fd, events: libc::POLLIN, revents: 0 });
    // SAFETY: the array has three entries. The call does not wait, and reads from no stream.
    let ready = unsafe { libc::poll(streams.as_mut_ptr(), 3, 0) };
    ready >= 0 && streams.iter().all(|stream| stream.revents & libc::POLLNVAL == 0)
}
