//! The requests of a check to a child process, and the answers. Each is one line of JSON.
//!
//! The messages in a scratch store are numbered from 0, and the body of each has its number.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The result of a request: its value, or the text of an error.
pub(super) type Answer = Result<serde_json::Value, String>;

/// The options with which a child opens its store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    /// The default options, with files of full size.
    Default,
    /// Small files.
    Small,
    /// Small files and durable appends.
    Sync,
    /// Small files and durable appends, in a shared store.
    Shared,
}

/// One step of a check. A child has one directory, with at most one store and one mapped file.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Opens the store. Returns [`Opened`].
    Open(Kind),
    /// Opens the store and closes it. Returns whether the lock refused that.
    IsLocked,
    /// Returns whether another process has locked the `lock` file.
    IsLockFileLocked,
    /// Opens the `lock` file and closes it, as a program does that copies the store.
    ReadLockFile,
    /// Appends the messages with these numbers. Returns the time of each, in nanoseconds.
    Append(Range<u64>),
    /// Consumes and acknowledges messages, up to the one with this number. Returns their numbers.
    ConsumeUntil(u64),
    /// Returns the numbers of all messages in the log.
    Scan,
    /// Appends and acknowledges until it is killed. Answers with [`Progress`] again and again.
    Work,
    /// Closes the store.
    Close,
    /// Returns the [`Usage`] of the files in the directory.
    Usage,
    /// Opens the mapped file and maps it. Creates it if necessary.
    Map,
    /// Sets a byte in each page of the mapped file to this value.
    Write(Access, u8),
    /// Returns those bytes.
    Read(Access),
    /// Creates a file that is almost all hole. Returns its [`Usage`].
    CreateSparseFile,
    /// Syncs the directory. Returns false if the file system does not support that.
    SyncDirectory,
    /// Returns whether two names that differ only in letter case are the same file.
    IgnoresCase,
}

/// The step, as the report names it after a failure.
impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Open(_) => "opening the store",
            Self::IsLocked => "opening the store a second time",
            Self::IsLockFileLocked => "testing the lock",
            Self::ReadLockFile => "reading the lock file",
            Self::Append(_) => "appending",
            Self::ConsumeUntil(_) => "consuming",
            Self::Scan => "reading the log",
            Self::Work => "appending and acknowledging",
            Self::Close => "closing the store",
            Self::Usage => "measuring the files",
            Self::Map => "mapping a file",
            Self::Write(Access::Call, _) => "writing with pwrite",
            Self::Write(Access::Mapping, _) => "writing through a mapping",
            Self::Read(Access::Call) => "reading with pread",
            Self::Read(Access::Mapping) => "reading through a mapping",
            Self::CreateSparseFile => "creating a sparse file",
            Self::SyncDirectory => "syncing a directory",
            Self::IgnoresCase => "creating a file",
        })
    }
}

/// How a child reads or writes the mapped file.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Access {
    /// With `pread` or `pwrite`.
    Call,
    Mapping,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Opened {
    pub(super) time_ns: u64,
    /// Whether this process writes the files.
    pub(super) is_leader: bool,
    pub(super) was_clean_shutdown: bool,
}

/// How many appends and acknowledgements have returned.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) appended: u64,
    pub(super) acknowledged: u64,
}

/// The length of files, and the space that they take on the disk.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Usage {
    pub(super) length_bytes: u64,
    pub(super) allocated_bytes: u64,
}

impl Usage {
    pub(super) fn is_sparse(&self) -> bool {
        self.allocated_bytes < self.length_bytes / 2
    }
}
