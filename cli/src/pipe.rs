//! Finds out how much of standard output was read, if it is a pipe.

use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::failure::{Failure, Outcome};

/// How long a parent process may read nothing. After that, its pipe counts as read: some programs
/// wait for the end of a command that they started, and read its output only then.
const PATIENCE: Duration = Duration::from_secs(10);

/// The pipe that standard output goes to.
#[derive(Debug)]
pub(crate) struct Pipe {
    /// Device and inode number of the pipe.
    id: (u64, u64),
    /// The number of unread bytes, and since when it is the same.
    seen: (u64, Instant),
}

/// The unread part of a pipe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unread {
    pub(crate) bytes: u64,
    /// Whether any process can still read them.
    pub(crate) has_reader: bool,
}

impl Pipe {
    /// The pipe, or `None` if standard output is something else.
    pub(crate) fn of_stdout() -> Option<Self> {
        let output = fs::metadata("/dev/stdout").ok()?;
        let id = (output.dev(), output.ino());
        output.file_type().is_fifo().then(|| Self { id, seen: (0, Instant::now()) })
    }

    /// The bytes that the reader has not read yet.
    pub(crate) fn unread(&mut self) -> io::Result<Unread> {
        let has_reader = has_reader()?;
        // Count the bytes after this check, because without a reader their number no longer
        // changes.
        let mut bytes = rustix::io::ioctl_fionread(io::stdout())?;
        if bytes != self.seen.0 {
            self.seen = (bytes, Instant::now());
        } else if has_reader && self.seen.1.elapsed() > PATIENCE && self.is_read_by_parent() {
            bytes = 0;
        }
        Ok(Unread { bytes, has_reader })
    }

    /// Whether the parent process has the reading end of the pipe.
    fn is_read_by_parent(&self) -> bool {
        let parent = std::os::unix::process::parent_id();
        let Ok(files) = fs::read_dir(format!("/proc/{parent}/fd")) else {
            return false;
        };
        files.flatten().map(|file| file.path()).any(|file| {
            // The permissions of the link are those of the descriptor.
            let link = file.symlink_metadata();
            link.is_ok_and(|link| link.permissions().mode() & 0o400 != 0)
                && file.metadata().is_ok_and(|pipe| (pipe.dev(), pipe.ino()) == self.id)
        })
    }
}

/// Fails if no process can read the output. A waiting command would otherwise notice that only when
/// it prints the next message.
pub(crate) fn check_reader() -> Outcome {
    match has_reader() {
        Ok(true) => Ok(()),
        Ok(false) => Err(Failure::ClosedPipe),
        Err(error) => Err(cannot_look(error)),
    }
}

/// The failure if the system does not tell the state of standard output.
pub(crate) fn cannot_look(error: io::Error) -> Failure {
    Failure::failed("cannot see what becomes of standard output", error)
}

/// Whether standard output still has a reader. Only a pipe can lose it.
fn has_reader() -> io::Result<bool> {
    let stdout = io::stdout();
    let mut polled = [PollFd::new(&stdout, PollFlags::empty())];
    poll(&mut polled, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }))?;
    Ok(!polled.iter().any(|end| end.revents().contains(PollFlags::ERR)))
}
