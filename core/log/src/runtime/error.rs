//! The error type. It has a status, and says what failed, where, and why.

use std::borrow::Cow;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::sys;
use crate::sys::disk::ForeignEntry;
use crate::types::offset::{AppendResult, QueueOffset};
use crate::types::status::Status;

/// A result with cairnlog's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// Why a call failed.
///
/// The text is one sentence. It names the file, the offset, and what was expected and found, if
/// there are such. Cloning is cheap, because one failed sync is reported to every thread that waits
/// for it.
#[derive(Clone)]
pub struct Error(#[doc(hidden)] pub Arc<Detail>);

impl std::error::Error for Error {}

/// What an [`Error`] knows.
#[derive(Clone)]
pub struct Detail {
    pub status: Status,
    pub what: Cow<'static, str>,
    pub path: Option<PathBuf>,
    pub offset: Option<u64>,
    pub expected: Option<String>,
    pub found: Option<String>,
    pub appended: Option<AppendResult>,
    pub os: Option<Arc<io::Error>>,
    pub advice: Option<Cow<'static, str>>,
}

// Errors are rare. Inlined, their construction would make each caller larger.
impl Error {
    /// Creates an error from a status and a text that says what went wrong.
    #[must_use]
    #[cold]
    #[inline(never)]
    pub fn new(status: Status, what: impl Into<Cow<'static, str>>) -> Self {
        Self(Arc::new(Detail {
            status,
            what: what.into(),
            path: None,
            offset: None,
            expected: None,
            found: None,
            appended: None,
            os: None,
            advice: None,
        }))
    }

    /// Creates an error for a failed system call. Its kind decides the status.
    #[must_use]
    #[cold]
    #[inline(never)]
    pub fn io(what: impl Into<Cow<'static, str>>, source: io::Error) -> Self {
        let foreign = source.get_ref().is_some_and(|source| source.is::<ForeignEntry>());
        let status = match source.kind() {
            _ if foreign => Status::ForeignFile,
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Status::DiskFull,
            io::ErrorKind::PermissionDenied => Status::PermissionDenied,
            io::ErrorKind::ReadOnlyFilesystem => Status::ReadOnlyFileSystem,
            io::ErrorKind::OutOfMemory => Status::OutOfMemory,
            io::ErrorKind::FileTooLarge => Status::FileTooLarge,
            io::ErrorKind::NotFound => Status::PathNotFound,
            _ if sys::errors::is_descriptor_limit(&source) => Status::TooManyOpenFiles,
            _ => Status::Io,
        };
        Self::new(status, what).with(|detail| detail.os = Some(Arc::new(source)))
    }

    /// Creates an error for a log file that cannot be mapped. If the process has reached a limit,
    /// the error names it, and the option that needs less.
    pub(crate) fn cannot_map_log(source: io::Error) -> Self {
        let error = Self::io("cannot map", source);
        if error.status() != Status::OutOfMemory {
            return error;
        }
        match sys::reached_mapping_limit() {
            Some(max) => error.advise(format!(
                "each log file needs a memory mapping, and this process has reached the limit \
                 of {max}: raise vm.max_map_count with sysctl, or create stores with larger log \
                 files (segment_size_bytes)"
            )),
            None => error.advise(
                "each log file needs address space of its size: raise the limit of the process \
                 (ulimit -v), or create a new store with a smaller segment_size_bytes",
            ),
        }
    }

    fn with(mut self, change: impl FnOnce(&mut Detail)) -> Self {
        change(Arc::make_mut(&mut self.0));
        self
    }

    /// Adds the file or directory.
    #[must_use]
    #[cold]
    #[inline(never)]
    pub fn at_path(self, path: impl AsRef<Path>) -> Self {
        let path = path.as_ref().to_path_buf();
        self.with(|detail| detail.path = Some(path))
    }

    /// Adds the offset; see [`Error::offset`].
    #[must_use]
    pub fn at_offset(self, offset: u64) -> Self {
        self.with(|detail| detail.offset = Some(offset))
    }

    /// Adds what was expected and what was found.
    #[must_use]
    #[cold]
    #[inline(never)]
    pub fn expected(self, expected: impl fmt::Display, found: impl fmt::Display) -> Self {
        let expected = expected.to_string();
        let found = found.to_string();
        self.with(|detail| {
            detail.expected = Some(expected);
            detail.found = Some(found);
        })
    }

    /// Adds what the caller can do.
    #[cold]
    #[inline(never)]
    #[doc(hidden)]
    pub fn advise(self, advice: impl Into<Cow<'static, str>>) -> Self {
        self.with(|detail| detail.advice = Some(advice.into()))
    }

    /// Adds the position of a message that was appended although the call failed.
    #[must_use]
    pub fn with_appended(self, appended: AppendResult) -> Self {
        self.with(|detail| detail.appended = Some(appended))
    }

    /// Changes the status, and keeps text and cause.
    #[must_use]
    pub fn with_status(self, status: Status) -> Self {
        self.with(|detail| detail.status = status)
    }

    /// The status: one number for each kind of failure.
    #[must_use]
    pub fn status(&self) -> Status {
        self.0.status
    }

    /// The error number of the operating system, if a system call failed.
    #[must_use]
    pub fn os_code(&self) -> Option<i32> {
        self.0.os.as_ref().and_then(|source| source.raw_os_error())
    }

    /// Whether files of the store are damaged, and not the call or the machine at fault.
    #[doc(hidden)]
    pub fn is_damage(&self) -> bool {
        (300..400).contains(&self.status().code())
    }

    /// Whether a system call failed because a file does not exist.
    #[doc(hidden)]
    pub fn is_not_found(&self) -> bool {
        self.0.os.as_ref().is_some_and(|source| source.kind() == io::ErrorKind::NotFound)
    }

    /// Whether a system call failed because a file exists already.
    pub(crate) fn is_already_there(&self) -> bool {
        self.0.os.as_ref().is_some_and(|source| source.kind() == io::ErrorKind::AlreadyExists)
    }

    /// The file or directory, if the error is about one.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        self.0.path.as_deref()
    }

    /// Where the error is: a physical offset if it is about the log, else a byte position in the
    /// file, queue, batch or filter expression. With [`Status::Conflict`], it is the
    /// [next queue offset](Error::next_queue_offset).
    #[must_use]
    pub fn offset(&self) -> Option<u64> {
        self.0.offset
    }

    /// After [`Status::Conflict`], the queue offset that the next message of the queue gets.
    #[must_use]
    pub fn next_queue_offset(&self) -> Option<QueueOffset> {
        if self.status() == Status::Conflict { self.0.offset.map(QueueOffset::new) } else { None }
    }

    /// The position of the message if it is in the log although the call failed, as after
    /// [`Status::FlushTimeout`].
    #[must_use]
    pub fn appended(&self) -> Option<AppendResult> {
        self.0.appended
    }
}

/// The error for a call or an option that a cluster does not have.
pub fn unsupported(what: &str) -> Error {
    Error::new(Status::Unsupported, format!("a cluster does not support {what}"))
}

/// The error for a write through the handle of a reader.
pub fn read_only() -> Error {
    Error::new(Status::ReadOnly, "the store is open for reading only")
}

/// The error for something that the log cannot do without the engine.
pub(crate) fn needs_engine(what: &str) -> Error {
    Error::new(Status::Unsupported, format!("the log alone does not support {what}"))
        .advise("use the full library, cairnlog")
}

/// Only the error of a lost queue has this advice.
pub const ADVICE_FOR_LOST_QUEUE: &str =
    "`cairnlog recover`, or any opening for writing, builds it again";
/// Only the error of a reader whose store has no queues has this advice.
pub const ADVICE_FOR_LOG_ALONE: &str =
    "scan or follow its log, or let a program open it for writing with that option on";

impl Error {
    /// Whether the cause is a queue that the next writer with queues builds.
    #[doc(hidden)]
    #[must_use]
    pub fn is_of_lost_queue(&self) -> bool {
        matches!(self.0.advice.as_deref(), Some(ADVICE_FOR_LOST_QUEUE | ADVICE_FOR_LOG_ALONE))
    }
}

/// For results of system calls.
pub trait OrFail<T> {
    /// Says what failed, as in `cannot open`, and for which file or directory.
    fn or_fail(self, what: &'static str, path: impl AsRef<Path>) -> Result<T>;
}

impl<T> OrFail<T> for io::Result<T> {
    fn or_fail(self, what: &'static str, path: impl AsRef<Path>) -> Result<T> {
        self.map_err(|source| Error::io(what, source).at_path(path))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(path) = &self.path {
            write!(f, "{}: ", path.display())?;
        }
        f.write_str(&self.what)?;
        if let Some(offset) = self.offset {
            write!(f, " at {offset}")?;
        }
        if let (Some(expected), Some(found)) = (&self.expected, &self.found) {
            write!(f, ": expected {expected}, found {found}")?;
        }
        if let Some(source) = &self.os {
            write!(f, ": {source}")?;
        }
        if let Some(advice) = &self.advice {
            write!(f, "; {advice}")?;
        }
        Ok(())
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Error({}: {})", self.status().name(), self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_names_file_offset_expected_and_found() {
        let error = Error::new(Status::Corruption, "bad magic")
            .at_path("commitlog/00000000001073741824")
            .at_offset(1_073_745_920)
            .expected("daa320a7", "00000000");
        assert_eq!(
            error.to_string(),
            "commitlog/00000000001073741824: bad magic at 1073745920: \
             expected daa320a7, found 00000000"
        );
    }

    #[test]
    fn what_an_operator_can_mend_has_its_own_status() {
        for (number, status) in [
            (libc::ENOSPC, Status::DiskFull),
            (libc::EDQUOT, Status::DiskFull),
            (libc::EROFS, Status::ReadOnlyFileSystem),
            (libc::EACCES, Status::PermissionDenied),
            (libc::ENOMEM, Status::OutOfMemory),
            (libc::EFBIG, Status::FileTooLarge),
            (libc::ENOENT, Status::PathNotFound),
            (libc::EMFILE, Status::TooManyOpenFiles),
            (libc::ENFILE, Status::TooManyOpenFiles),
            (libc::EIO, Status::Io),
        ] {
            let error = Error::io("cannot write", io::Error::from_raw_os_error(number));
            assert_eq!((error.status(), error.os_code()), (status, Some(number)));
        }
    }
}
