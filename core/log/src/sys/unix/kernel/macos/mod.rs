//! macOS. The calls that only its kernel has are in `darwin`. All the rest also runs on Linux.
//!
//! Space is reserved by writing zeros, because `F_PREALLOCATE` is documented only for space after
//! the end of a file. Holes are not looked for, because `SEEK_DATA` can skip data on APFS.

#[cfg_attr(not(target_os = "macos"), path = "on_linux.rs")]
mod darwin;

use std::fs::{self, File};
use std::io;
use std::net::{Shutdown, SocketAddr};
use std::num::NonZeroU32;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::OFlags;
use rustix::io::{Errno, FdFlags, fcntl_setfd, ioctl_fionread};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketType, sockopt};

use super::Kernel;
use crate::sys::uninterrupted;

/// The size of a socket's buffers. The default of 8 KiB is less than one answer can have.
const SOCKET_BUFFER_BYTES: usize = 256 << 10;
/// How long a socket's reader may take for the bytes that have arrived.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Room for the name of a link in a temporary directory, and for a socket's name after it.
const LINK_AND_NAME_BYTES: usize = 48;

pub(in crate::sys) struct MacOs;

impl Kernel for MacOs {
    const HAS_LARGE_FOLIOS: bool = false;
    const SYNC_COVERS_MAPPINGS: bool = false;
    const SYNCS_IN_TWO_STEPS: bool = true;
    const MAX_RESERVED_AT_ONCE: u64 = 4 << 20;
    const UNUSABLE: OFlags = OFlags::RDONLY;

    fn sync(file: &File, metadata: bool) -> io::Result<()> {
        match uninterrupted(|| darwin::full_sync(file)) {
            // Network mounts and some external disks lack the call. Any other error must not be
            // retried, because the next sync could succeed without the data.
            Err(error) if is_unsupported(&error) => Self::sync_to_device(file, metadata),
            other => other,
        }
    }

    fn sync_to_device(file: &File, _: bool) -> io::Result<()> {
        uninterrupted(|| Ok(rustix::fs::fsync(file)?))
    }

    fn present_path(directory: &File) -> io::Result<PathBuf> {
        darwin::present_path(directory)
    }

    fn network_file_system(path: &Path) -> io::Result<Option<&'static str>> {
        darwin::network_file_system(path)
    }

    /// Only sleeps. The call that waits for another process is public only since macOS 14.4.
    fn wait_shared(word: &AtomicU32, _: NonZeroU32, seen: u32, limit: Duration) {
        if word.load(Ordering::Acquire) == seen {
            sleep(limit);
        }
    }

    const STEADY_CLOCK: libc::clockid_t = libc::CLOCK_MONOTONIC;
    // A parked thread waits for a semaphore of the kernel, which a child does not inherit.
    const PARKS_AFTER_FORK: bool = false;

    fn boot_uuid() -> Option<String> {
        darwin::boot_uuid()
    }

    fn is_stopped(process: u32) -> bool {
        darwin::is_stopped(process)
    }

    const MAX_ADDRESS_BYTES: usize = 103;
    const SEND_FLAGS: SendFlags = darwin::SEND_FLAGS;
    const RECEIVE_FLAGS: RecvFlags = RecvFlags::empty();

    /// Makes a symbolic link for the time of the call. Other users cannot replace it, because a
    /// temporary directory is private or sticky.
    fn with_short_path<T>(
        directory: &Path,
        call: impl FnOnce(&Path) -> io::Result<T>,
    ) -> io::Result<T> {
        static LINKS: AtomicU32 = AtomicU32::new(0);
        let is_short = |path: &PathBuf| {
            path.as_os_str().len() + LINK_AND_NAME_BYTES <= Self::MAX_ADDRESS_BYTES && path.is_dir()
        };
        let link_directory =
            Some(std::env::temp_dir()).filter(is_short).unwrap_or_else(|| "/tmp".into());
        let target = std::path::absolute(directory)?;
        let link = loop {
            let number = LINKS.fetch_add(1, Ordering::Relaxed);
            let link = link_directory.join(format!(".cairnlog-{}-{number}", std::process::id()));
            match symlink(&target, &link) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                made => break made.map(|()| link)?,
            }
        };
        let outcome = call(&link);
        let _ = fs::remove_file(&link);
        outcome
    }

    fn new_socket() -> io::Result<UnixStream> {
        let socket = rustix::net::socket(AddressFamily::UNIX, SocketType::STREAM, None)?;
        fcntl_setfd(&socket, FdFlags::CLOEXEC)?;
        Ok(socket.into())
    }

    fn prepare(socket: &UnixStream) -> io::Result<()> {
        // An accepted socket has the mode of the listening one.
        socket.set_nonblocking(false)?;
        darwin::suppress_sigpipe(socket)?;
        sockopt::set_socket_send_buffer_size(socket, SOCKET_BUFFER_BYTES)?;
        Ok(sockopt::set_socket_recv_buffer_size(socket, SOCKET_BUFFER_BYTES)?)
    }

    /// `MSG_DONTWAIT` does not keep a send from waiting for room. A socket that is ready has room
    /// for 2 KiB. For more than that, the send can wait for the socket's timeout.
    fn send_at_once(socket: &UnixStream, bytes: &[u8]) -> io::Result<usize> {
        if poll(&mut [PollFd::new(socket, PollFlags::OUT)], Some(&Timespec::default()))? == 0 {
            return Err(Errno::WOULDBLOCK.into());
        }
        Ok(rustix::net::send(socket, bytes, Self::SEND_FLAGS)?)
    }

    /// `shutdown` discards the bytes that have arrived, so this first waits for their reader.
    fn stop_reading(socket: &UnixStream) -> io::Result<()> {
        let begin = Instant::now();
        while ioctl_fionread(socket)? > 0 && begin.elapsed() < DRAIN_TIMEOUT {
            sleep(Duration::from_micros(200));
        }
        socket.shutdown(Shutdown::Read)
    }

    fn peer_process(socket: &UnixStream) -> Option<u32> {
        darwin::peer_process(socket)
    }

    fn tcp_user(from: SocketAddr, to: SocketAddr) -> io::Result<u32> {
        darwin::tcp_user(from, to)
    }

    fn groups_of_processes(user: u32) -> Vec<Vec<u32>> {
        darwin::groups_of_processes(user)
    }

    fn access_control_list(path: &Path) -> io::Result<Vec<u8>> {
        darwin::access_control_list(path)
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    let unknown = [libc::ENOTSUP, libc::EOPNOTSUPP, libc::ENOTTY, libc::EINVAL];
    error.raw_os_error().is_some_and(|number| unknown.contains(&number))
}

/// The threads that wait for a word of this process. It shares nothing with other such objects, so
/// a new one works in a child made by `fork`.
#[derive(Debug, Default)]
pub(in crate::sys) struct Waiters {
    lock: Mutex<()>,
    changed: Condvar,
}

impl Waiters {
    pub(in crate::sys) const fn new() -> Self {
        Self { lock: Mutex::new(()), changed: Condvar::new() }
    }

    /// Waits while the word is `seen`, at most for `limit`. May return earlier.
    pub(in crate::sys) fn wait(&self, word: &AtomicU32, seen: u32, limit: Option<Duration>) {
        let locked = self.lock();
        if word.load(Ordering::SeqCst) == seen {
            match limit {
                Some(limit) => drop(self.changed.wait_timeout(locked, limit)),
                None => drop(self.changed.wait(locked)),
            }
        }
    }

    /// Wakes one thread, after the word was changed.
    pub(in crate::sys) fn wake_one(&self, _: &AtomicU32) {
        // A thread that saw the old word has the lock until it waits.
        drop(self.lock());
        self.changed.notify_one();
    }

    pub(in crate::sys) fn wake_all(&self, _: &AtomicU32) {
        drop(self.lock());
        self.changed.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, ()> {
        self.lock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
