//! Everything that cairnlog needs from an operating system.
//!
//! The modules in this directory work on any system. What they and cairnlog import from `unix` is
//! the interface that a port must offer. Linux and macOS share `unix`, and differ only in its
//! `kernel`.

pub mod crc;
pub mod disk;
mod gate;
pub mod memory;
pub mod region;
mod slot;
#[cfg(feature = "compression")]
pub(crate) mod stack;
pub mod sync;
mod ticks;
mod unix;
pub mod words;

use std::io;

pub(crate) use gate::Gate;
pub use system::{
    Connection, Descriptor, FileLock, HeldDirectory, LockedFile, Own, ProcessLocal,
    SYNCS_IN_TWO_STEPS, SharedMemory, Socket, StoreSocket, avoiding_stdio, boot_id, clone_file,
    connect, descriptor_limit, errors, exchange, give_owner_of, guard, has_socket, is_stopped,
    local_time, network_file_system, not_a_directory, peer_process, readable, receive_files,
    remove_socket, send_at_once, send_files, socket_pair, steady_ms, stop_reading, usable_cores,
    wall_time, without_signals,
};
pub use system::{Event, LocalUser, Origin, path_from_bytes};
pub(crate) use system::{
    HAS_LARGE_FOLIOS, LAST_BYTE, LockRefused, MAX_RESERVED_AT_ONCE, NoFork, ProgramSignals,
    SYNC_COVERS_MAPPINGS, boot_time_s, check_file_limit, coarse_monotonic_ms, has_open, is_alive,
    is_other_byte_locked, is_unfinished_copy, lock_length, new_memory, open_directory,
    ordinary_stack_bytes, reached_mapping_limit,
};
use system::{Kernel, Os, Waiters};
pub(crate) use ticks::{Moment, ticks};
use unix as system;

/// How a file is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    /// For reading and writing. If the file has other names, it is replaced by a copy of its own,
    /// so that a snapshot made of hard links does not change.
    Write,
    /// For reading and writing, without such a copy. For log files, because most of them are mapped
    /// and never written again. For the others, `Disk::unshare` makes the copy.
    WriteShared,
}

/// Repeats a call as long as signals interrupt it.
pub fn uninterrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            other => return other,
        }
    }
}
