//! The calls that Linux and macOS have in common. [`Kernel`] has those in which they differ.

mod at;
mod clone;
mod directory;
pub mod errors;
mod event;
mod fork_gate;
pub mod guard;
mod handed;
mod inherited;
mod kernel;
mod limits;
pub mod local_time;
mod local_user;
mod lock;
mod os_disk;
mod os_file;
mod others;
mod own;
mod process;
mod signals;
mod socket;
mod store_file;

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

pub use at::{give_owner_of, not_a_directory};
pub(crate) use at::{is_unfinished_copy, open_directory};
pub use clone::{clone_file, exchange};
pub use directory::HeldDirectory;
pub use event::Descriptor;
pub use event::Event;
pub(crate) use fork_gate::NoFork;
pub(crate) use handed::new_memory;
pub use handed::{SharedMemory, receive_files, send_files};
#[cfg(feature = "compression")]
pub(super) use kernel::thread_stack::thread_stack;
pub(super) use kernel::{Kernel, Os, Waiters};
pub use limits::descriptor_limit;
pub(crate) use limits::{check_file_limit, ordinary_stack_bytes, reached_mapping_limit};
pub use local_user::LocalUser;
pub use lock::{FileLock, LockedFile};
pub(crate) use lock::{LAST_BYTE, LockRefused, has_open, is_other_byte_locked, lock_length};
pub use os_disk::{Held, HeldDisk, OsDisk, network_file_system};
pub use own::{Own, Socket, avoiding_stdio};
pub use process::Origin;
pub use process::{ProcessLocal, boot_id, is_stopped, steady_ms, usable_cores, wall_time};
pub(crate) use process::{boot_time_s, coarse_monotonic_ms, is_alive};
pub(crate) use signals::ProgramSignals;
pub use signals::without_signals;
pub use socket::{
    Connection, StoreSocket, connect, has_socket, peer_process, readable, remove_socket,
    send_at_once, socket_pair, stop_reading,
};

/// Whether the page cache may keep a file in pieces of many pages, which become dirty as a whole.
pub(crate) const HAS_LARGE_FOLIOS: bool = Os::HAS_LARGE_FOLIOS;
/// Whether the sync of a file includes what was stored into its mappings.
pub(crate) const SYNC_COVERS_MAPPINGS: bool = Os::SYNC_COVERS_MAPPINGS;
/// Whether `DiskFile::sync_to_device` is only the first of two steps. The second one is any full
/// sync on the same disk.
pub const SYNCS_IN_TWO_STEPS: bool = Os::SYNCS_IN_TWO_STEPS;
/// How much space can be reserved in one call without keeping syncs waiting.
pub(crate) const MAX_RESERVED_AT_ONCE: u64 = Os::MAX_RESERVED_AT_ONCE;

/// The path whose `as_encoded_bytes` are these. A program in C names it by them, too.
#[must_use]
pub fn path_from_bytes(bytes: &[u8]) -> PathBuf {
    OsStr::from_bytes(bytes).into()
}
