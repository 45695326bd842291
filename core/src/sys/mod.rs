//! The system calls of the engine, and their replacements where a platform lacks them.
//!
//! Linux has all of these calls. On other systems, a replacement gives the same guarantee at a
//! higher cost, or the function does nothing. Space is reserved by writing zeros, memory is not
//! populated ahead, and the boot id is unknown.

mod at;
mod clone;
pub(crate) mod crc;
mod directory;
pub(crate) mod disk;
mod event;
#[cfg(target_os = "linux")]
mod futex;
mod gate;
pub(crate) mod guard;
mod handed;
mod inherited;
mod limits;
pub(crate) mod local_time;
mod lock;
pub(crate) mod memory;
mod os_disk;
mod os_file;
mod own;
mod process;
pub(crate) mod region;
mod signals;
mod slot;
mod socket;
mod store_file;
pub(crate) mod sync;
mod ticks;
pub(crate) mod words;

pub(crate) use at::{is_unfinished_copy, not_a_directory, open_directory};
pub(crate) use clone::{clone_file, exchange, give_back};
pub(crate) use directory::HeldDirectory;
pub(crate) use event::Event;
pub(crate) use gate::Gate;
pub(crate) use handed::{SharedMemory, new_memory, receive_files, send_files};
pub(crate) use limits::{descriptor_limit, reached_mapping_limit};
pub(crate) use lock::{
    FileLock, LAST_BYTE, LockRefused, has_open, is_other_byte_locked, lock_length,
};
pub(crate) use own::{Own, apart_from_streams};
pub use process::Origin;
pub(crate) use process::{
    ForkWatch, boot_id, coarse_monotonic_ms, forked_while_open, is_stopped, steady_ms, wall_time,
};
pub(crate) use signals::{ProgramSignals, without_signals};
pub(crate) use socket::{
    StoreSocket, connect, has_socket, network_file_system, peer_process, readable, remove_socket,
    send_at_once, socket_pair,
};
pub(crate) use ticks::{Moment, ticks};

use std::io;

/// How a file is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// For reading and writing. If the file has other names, it is replaced by a copy of its own,
    /// so that a snapshot made of hard links does not change.
    Write,
    /// For reading and writing, without such a copy. For log files, because most of them are mapped
    /// and never written again. For the others, `Disk::unshare` makes the copy.
    WriteShared,
}

/// Repeats a call as long as signals interrupt it.
pub(crate) fn uninterrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            other => return other,
        }
    }
}

/// Whether the process or the machine has reached its limit of file descriptors.
pub(crate) fn is_descriptor_limit(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

/// Fails if a file that ends at `end` is longer than the process may write. The system would not
/// only refuse the write, but also send SIGXFSZ, which ends a process that does not expect it.
pub(crate) fn check_file_limit(end: u64) -> io::Result<()> {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Fsize);
    match limit.current {
        Some(most) if end > most => Err(rustix::io::Errno::FBIG.into()),
        _ => Ok(()),
    }
}
