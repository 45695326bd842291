//! Limits of the process that stores with many or large files may reach.

use std::io;

use rustix::process::{Resource, getrlimit};

use super::{Kernel, Os};

/// How many file descriptors the process may have.
pub(crate) fn descriptor_limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.and_then(|most| usize::try_from(most).ok()).unwrap_or(usize::MAX)
}

/// If the process has nearly as many memory mappings as it may have, returns that limit.
pub(crate) fn reached_mapping_limit() -> Option<usize> {
    Os::reached_mapping_limit()
}

/// Fails if a file that ends at `end` is longer than the process may write. The system would not
/// only refuse the write, but also send SIGXFSZ, which ends a process that does not expect it.
pub(crate) fn check_file_limit(end: u64) -> io::Result<()> {
    match getrlimit(Resource::Fsize).current {
        Some(most) if end > most => Err(rustix::io::Errno::FBIG.into()),
        _ => Ok(()),
    }
}
