//! macOS does not tell how much of a socket was read, so the tool treats one as a file.

use std::io;

pub(super) fn is_stdout() -> bool {
    false
}

pub(super) fn queued() -> io::Result<u64> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(super) fn is_read_by_parent() -> bool {
    false
}
