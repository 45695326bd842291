//! The system's errors for which `io::ErrorKind` is not enough.

use std::io;

/// The error of a file that does not exist.
pub fn not_found() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOENT)
}

/// The error of a file in the place of a directory.
pub fn not_a_directory() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOTDIR)
}

/// The error of a device that fails.
pub(crate) fn device_failure() -> io::Error {
    io::Error::from_raw_os_error(libc::EIO)
}

/// Whether the process or the machine has reached its limit of file descriptors.
pub fn is_descriptor_limit(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}
