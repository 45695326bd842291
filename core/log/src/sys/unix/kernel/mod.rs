//! The calls and rules in which the kernels differ.
//!
//! With `--cfg cairnlog_portable`, Linux runs the code for macOS (`make portable`).

#[cfg(not(any(target_os = "macos", cairnlog_portable)))]
mod linux;
#[cfg(any(target_os = "macos", cairnlog_portable))]
mod macos;
#[cfg(not(any(target_os = "macos", cairnlog_portable)))]
mod page_cache;
#[cfg(target_os = "linux")]
mod procfs;
#[cfg(not(any(target_os = "macos", cairnlog_portable)))]
mod sysfs;
#[cfg(feature = "compression")]
pub(super) mod thread_stack;
#[cfg(target_os = "linux")]
mod users;

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;
use std::time::Duration;

#[cfg(not(any(target_os = "macos", cairnlog_portable)))]
pub(in crate::sys) use linux::{Linux as Os, Waiters};
#[cfg(any(target_os = "macos", cairnlog_portable))]
pub(in crate::sys) use macos::{MacOs as Os, Waiters};
use memmap2::{MmapMut, MmapRaw};
use rustix::fs::OFlags;
use rustix::net::{RecvFlags, SendFlags};

/// What each kernel does in its own way. A default is for a kernel that lacks the call.
///
/// Each one also has a type `Waiters`, with which threads of one process wait for a word.
pub(in crate::sys) trait Kernel {
    // Files. The constants are explained where `unix` exports them.

    const HAS_LARGE_FOLIOS: bool;
    const SYNC_COVERS_MAPPINGS: bool;
    const SYNCS_IN_TWO_STEPS: bool;
    const MAX_RESERVED_AT_ONCE: u64;
    /// Opens a directory so that nothing can be written to the descriptor.
    const UNUSABLE: OFlags;

    /// Makes a file's data durable, and with `metadata` also its times.
    fn sync(file: &File, metadata: bool) -> io::Result<()>;
    /// Like [`Kernel::sync`], but the device may keep the data in its cache.
    fn sync_to_device(file: &File, metadata: bool) -> io::Result<()>;
    /// See `DiskFile::start_writeback`.
    fn start_writeback(_file: &File, _range: Range<u64>) {}
    /// Whether [`Kernel::sync_file_system`] exists, and reports each failure.
    fn can_sync_file_system() -> bool {
        false
    }
    fn sync_file_system(_directory: BorrowedFd<'_>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Reserves space without writing it. Returns false if the file system cannot do that.
    fn reserve(_file: &File, _offset: u64, _length: u64) -> io::Result<bool> {
        Ok(false)
    }
    /// Frees the space of a range, which then reads as zeros.
    fn punch_hole(_file: &File, _range: Range<u64>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// The parts of a range that may contain data other than zeros.
    fn data_ranges(_file: &File, range: Range<u64>) -> Vec<Range<u64>> {
        vec![range]
    }
    /// Makes `target` share the blocks of `source`. Returns false if that is not possible.
    fn clone_file(_source: &File, _target: &File) -> bool {
        false
    }
    /// The flags that open a new file without a name in a directory.
    const UNNAMED: Option<OFlags> = None;
    /// Gives such a file a name. Returns false if that is not possible.
    fn name_file(_file: &File, _directory: BorrowedFd<'_>, _path: &Path) -> io::Result<bool> {
        Ok(false)
    }
    /// The device and inode number of an open file, and with `length` also its length, if there is
    /// a better call for that than `fstat`.
    fn identify(_file: BorrowedFd<'_>, _length: bool) -> Option<io::Result<((u64, u64), u64)>> {
        None
    }
    /// The path that an open directory has now.
    fn present_path(directory: &File) -> io::Result<PathBuf>;
    /// Whether a file is on a file system in memory.
    fn is_in_memory(_file: &File) -> bool {
        false
    }
    /// See `Disk::superblock_id`. The directory has this `device` number.
    fn superblock_id(_directory: &Path, _device: u64) -> Option<u64> {
        None
    }
    /// The name of the network file system that a path is on. Fails if the path does not exist.
    fn network_file_system(path: &Path) -> io::Result<Option<&'static str>>;

    // Memory.

    /// Makes a mapping of a file with `map`, which takes its length. It is not locked in memory,
    /// even if the program has asked to lock all future mappings.
    fn map_unlocked(
        length: usize,
        map: &dyn Fn(usize) -> io::Result<MmapRaw>,
    ) -> io::Result<MmapRaw> {
        map(length)
    }
    /// Puts private memory in the place of a mapping of the same length, in one step.
    ///
    /// # Safety
    ///
    /// - Both have the same bytes wherever the mapping is read, and nothing writes to it any more.
    #[allow(unsafe_code, reason = "other threads may be reading the mapping")]
    unsafe fn replace_mapping(_mapping: &MmapRaw, _copy: MmapMut) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Locks each page of a mapping when it is first touched.
    fn lock_on_fault(_mapping: &MmapRaw) -> io::Result<()> {
        Ok(())
    }
    /// Takes the page faults of a range for writing.
    fn populate(_mapping: &MmapRaw, _range: Range<usize>) {}
    /// Whether a page needs [`Kernel::populate`] again, because the kernel has written it back.
    fn is_write_protected(_mapping: &MmapRaw, _index: usize) -> bool {
        false
    }
    /// Removes pages of a file from the page tables, so that their sync costs less.
    fn unmap_pages(_mapping: &MmapRaw, _range: Range<usize>) {}
    /// See `DiskFile::make_folios_small`.
    fn make_folios_small(_file: &File, _mapping: &MmapRaw, range: Range<usize>) -> usize {
        range.end
    }
    /// Makes memory of zeros that can be sent to another process, and that none can shorten.
    fn new_memory(_bytes: u64) -> io::Result<File> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// If the process has nearly as many mappings as it may have, returns that limit.
    fn reached_mapping_limit() -> Option<usize> {
        None
    }
    /// Waits while a word that processes share is `seen`, at most for `limit`. May return earlier.
    fn wait_shared(word: &AtomicU32, bits: NonZeroU32, seen: u32, limit: Duration);
    /// Wakes the threads that wait for the word with one of these bits. Returns whether there were
    /// any.
    fn wake_shared(_word: &AtomicU32, _bits: NonZeroU32) -> bool {
        false
    }

    // Processes.

    /// A monotonic clock that also counts the time for which the machine sleeps.
    const STEADY_CLOCK: libc::clockid_t;
    /// A monotonic clock that is faster to read than the others.
    const COARSE_CLOCK: Option<libc::clockid_t> = None;
    /// Whether the thread that called `fork` can use `thread::park` in the child.
    const PARKS_AFTER_FORK: bool;

    /// A UUID that stays the same until the machine boots again.
    fn boot_uuid() -> Option<String>;
    /// Whether a signal or a debugger has stopped a process. False if the system does not tell.
    fn is_stopped(process: u32) -> bool;
    /// Paths that lead to the open files of a process. `None` if this process may not see them.
    fn open_files(_process: i32) -> Option<Vec<PathBuf>> {
        None
    }

    // Sockets.

    /// The longest path in the address of a socket.
    const MAX_ADDRESS_BYTES: usize;
    /// Keeps a send from raising SIGPIPE, unless [`Kernel::prepare`] has done that.
    const SEND_FLAGS: SendFlags;
    const RECEIVE_FLAGS: RecvFlags;

    /// Calls `call` with a short path that leads to a directory.
    fn with_short_path<T>(
        directory: &Path,
        call: impl FnOnce(&Path) -> io::Result<T>,
    ) -> io::Result<T>;
    /// A socket that is not connected yet, and that programs do not inherit.
    fn new_socket() -> io::Result<UnixStream>;
    /// Sets the options of a socket that was created or accepted.
    fn prepare(_socket: &UnixStream) -> io::Result<()> {
        Ok(())
    }
    /// Sends as many bytes as fit without waiting, and returns their number.
    fn send_at_once(socket: &UnixStream, bytes: &[u8]) -> io::Result<usize>;
    /// Lets reads end after the bytes that have arrived.
    fn stop_reading(socket: &UnixStream) -> io::Result<()>;
    /// The process at the other end. `None` if it cannot be seen from here.
    fn peer_process(socket: &UnixStream) -> Option<u32>;

    // Users.

    /// The user whose open socket on this machine is connected `from` one address `to` another.
    fn tcp_user(from: SocketAddr, to: SocketAddr) -> io::Result<u32>;
    /// The groups of each process of a user that can be seen from here.
    fn groups_of_processes(user: u32) -> Vec<Vec<u32>>;
    /// The POSIX ACL of a file in the encoding of Linux. Empty if it has none.
    fn access_control_list(path: &Path) -> io::Result<Vec<u8>>;
}
