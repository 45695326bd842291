//! Limits of the process that stores with many or large files may reach.

use std::io;

use rustix::process::{Resource, getrlimit};

use super::{Kernel, Os};

/// How many file descriptors the process may have.
pub fn descriptor_limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.and_then(|max| usize::try_from(max).ok()).unwrap_or(usize::MAX)
}

/// The stack that the main thread of a program has, and with glibc each thread: `ulimit -s`. At
/// least that of a thread of Rust.
pub(crate) fn ordinary_stack_bytes() -> usize {
    let of_rust = std::env::var("RUST_MIN_STACK").ok().and_then(|text| text.parse().ok());
    let limit = getrlimit(Resource::Stack).current.and_then(|max| usize::try_from(max).ok());
    limit.unwrap_or(8 << 20).min(1 << 30).max(of_rust.unwrap_or(2 << 20))
}

/// If the process has nearly as many memory mappings as it may have, returns that limit.
pub(crate) fn reached_mapping_limit() -> Option<usize> {
    Os::reached_mapping_limit()
}

/// Fails if a file that ends at `end` is longer than the process may write. The system would not
/// only refuse the write, but also send SIGXFSZ, which ends a process that does not expect it.
pub(crate) fn check_file_limit(end: u64) -> io::Result<()> {
    match getrlimit(Resource::Fsize).current {
        Some(max) if end > max => Err(rustix::io::Errno::FBIG.into()),
        _ => Ok(()),
    }
}
