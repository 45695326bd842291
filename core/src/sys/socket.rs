//! The socket in a store's directory, through which other processes use the store.
#![allow(unsafe_code, reason = "the process at the other end is found with a C call")]

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, lchown};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::FileType;
use rustix::io::Errno;
use rustix::net::{AddressFamily, Shutdown, SocketAddrUnix, SocketType, shutdown};

use super::at::open_directory;
use super::disk::ForeignEntry;
use super::own::{Own, apart_from_streams};

/// The socket of the leader of a shared store.
const SOCKET_FILE: &str = "socket";
const NEW_SOCKET_FILE: &str = "socket.new";
/// An address of a socket has at most this many bytes.
const MAX_ADDRESS_BYTES: usize = 107;

/// A name in a directory as the address of a socket. If its path is too long, it leads through the
/// open directory.
struct Address {
    path: PathBuf,
    _directory: Option<File>,
}

impl Address {
    fn of(directory: &Path, name: &str) -> io::Result<Self> {
        let path = directory.join(name);
        if !cfg!(target_os = "linux") || path.as_os_str().len() <= MAX_ADDRESS_BYTES {
            return Ok(Self { path, _directory: None });
        }
        let opened = open_directory(directory)?;
        let path = PathBuf::from(format!("/proc/self/fd/{}/{name}", opened.as_raw_fd()));
        Ok(Self { path, _directory: Some(opened) })
    }
}

/// The listening socket of the leader of a shared store.
#[derive(Debug)]
pub(crate) struct StoreSocket {
    listener: Own<UnixListener>,
    directory: PathBuf,
    /// The inode number of its file.
    inode: u64,
}

impl StoreSocket {
    /// Replaces the socket that an earlier process left. Every user who may write to the directory
    /// may connect. Only the process that has the lock of the store may call this.
    pub(crate) fn listen(directory: &Path) -> io::Result<Self> {
        for name in [SOCKET_FILE, NEW_SOCKET_FILE] {
            refuse_other(&directory.join(name))?;
        }
        let temporary = directory.join(NEW_SOCKET_FILE);
        let _ = fs::remove_file(&temporary);
        let address = Address::of(directory, NEW_SOCKET_FILE)?;
        let listener = apart_from_streams(|| UnixListener::bind(&address.path))?;
        let listener = Own::not_inherited(listener)?;
        share_as_directory(&temporary, &fs::metadata(directory)?)?;
        let inode = fs::symlink_metadata(&temporary)?.ino();
        fs::rename(&temporary, directory.join(SOCKET_FILE))?;
        Ok(Self { listener, directory: directory.to_owned(), inode })
    }

    /// Whether the directory has no socket any more through which others could find this one.
    pub(crate) fn is_removed_from(&self, directory: &Path) -> bool {
        match fs::symlink_metadata(directory.join(SOCKET_FILE)) {
            Ok(found) => found.ino() != self.inode,
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    }

    /// Takes the next connection. Fails after [`StoreSocket::close`].
    pub(crate) fn accept(&self) -> io::Result<Own<UnixStream>> {
        let (stream, _) = apart_from_streams(|| self.listener.get()?.accept())?;
        Own::not_inherited(stream)
    }

    /// Ends `accept` in all threads.
    pub(crate) fn close(&self) {
        let Ok(listener) = self.listener.get() else { return };
        // On Linux this is enough. Other systems need a last connection.
        let _ = shutdown(listener, Shutdown::Both);
        if !cfg!(target_os = "linux") {
            let _ = connect(&self.directory, Duration::from_secs(1));
        }
    }

    /// Ends the connections that were not accepted. The other processes would wait for an answer as
    /// long as this one lives. Call this after [`StoreSocket::close`], when no thread accepts.
    pub(crate) fn end_waiting(&self) {
        // Elsewhere, the last connection was the one that ended `accept`.
        while cfg!(target_os = "linux") && self.accept().is_ok() {}
    }
}

/// Gives a socket the owner and the group of its directory, as far as this process may, and its
/// permissions.
fn share_as_directory(socket: &Path, directory: &fs::Metadata) -> io::Result<()> {
    let group = Some(directory.gid());
    let given =
        lchown(socket, Some(directory.uid()), group).or_else(|_| lchown(socket, None, group));
    // Another group must not get the permissions of that of the directory.
    let most = if given.is_ok() { 0o666 } else { 0o606 };
    fs::set_permissions(socket, Permissions::from_mode(directory.mode() & most))
}

/// The name of the network file system on which a directory is, or will be. The socket leads only
/// to processes on this machine. FUSE can be a local file system, so it is not named.
pub(crate) fn network_file_system(directory: &Path) -> Option<&'static str> {
    #[cfg(target_os = "linux")]
    {
        let found = directory.ancestors().find_map(|path| rustix::fs::statfs(path).ok())?;
        network_type(found.f_type as u32)
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = directory;
        None
    }
}

/// The network file system with this number in `linux/magic.h`.
#[cfg(target_os = "linux")]
fn network_type(number: u32) -> Option<&'static str> {
    Some(match number {
        0x6969 => "NFS",
        0x517b | 0xff53_4d42 | 0xfe53_4d42 => "SMB",
        0x0102_1997 => "9p",
        0x5346_414f | 0x6b41_4653 => "AFS",
        0x00c3_6400 => "Ceph",
        0x7375_7245 => "Coda",
        0x0bd0_0bd0 => "Lustre",
        0x0116_1970 => "GFS2",
        0x7461_636f => "OCFS2",
        _ => return None,
    })
}

/// Removes the name of the socket in a directory. The process must have the lock of the store.
pub(crate) fn remove_socket(directory: &Path) {
    let _ = fs::remove_file(directory.join(SOCKET_FILE));
}

/// Fails if something else than a socket is at a path. It belongs to another program.
fn refuse_other(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if !found.file_type().is_socket() => {
            let kind = FileType::from_raw_mode(found.mode() as _);
            Err(ForeignEntry::of(path.file_name().unwrap_or_default(), kind).into())
        }
        _ => Ok(()),
    }
}

/// Connects to the leader of a shared store. This call, and each later one on the connection, waits
/// for at most `timeout`.
pub(crate) fn connect(directory: &Path, timeout: Duration) -> io::Result<Own<UnixStream>> {
    let address = Address::of(directory, SOCKET_FILE)?;
    let socket = Own::not_inherited(UnixStream::from(apart_from_streams(new_socket)?))?;
    let stream = socket.get()?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    rustix::net::connect(stream, &SocketAddrUnix::new(&address.path)?)?;
    Ok(socket)
}

fn new_socket() -> io::Result<std::os::fd::OwnedFd> {
    let (family, kind) = (AddressFamily::UNIX, SocketType::STREAM);
    #[cfg(target_os = "linux")]
    return Ok(rustix::net::socket_with(family, kind, rustix::net::SocketFlags::CLOEXEC, None)?);
    #[cfg(not(target_os = "linux"))]
    {
        let socket = rustix::net::socket(family, kind, None)?;
        rustix::io::fcntl_setfd(&socket, rustix::io::FdFlags::CLOEXEC)?;
        #[cfg(target_os = "macos")]
        rustix::net::sockopt::set_socket_nosigpipe(&socket, true)?;
        Ok(socket)
    }
}

/// Sends as many bytes as fit without waiting, and returns their number.
pub(crate) fn send_at_once(stream: &UnixStream, bytes: &[u8]) -> io::Result<usize> {
    let flags = rustix::net::SendFlags::DONTWAIT;
    #[cfg(target_os = "linux")]
    let flags = flags | rustix::net::SendFlags::NOSIGNAL;
    Ok(rustix::net::send(stream, bytes, flags)?)
}

/// The process at the other end of a connection. `None` if it cannot be seen from here.
#[cfg(target_os = "linux")]
pub(crate) fn peer_process(stream: &UnixStream) -> Option<u32> {
    let mut peer = libc::ucred { pid: 0, uid: 0, gid: 0 };
    let mut length = size_of::<libc::ucred>() as libc::socklen_t;
    let (socket, value) = (stream.as_raw_fd(), (&raw mut peer).cast());
    // SAFETY: `value` has room for `length` bytes, and the descriptor is open while `stream` lives.
    let failed = unsafe {
        libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_PEERCRED, value, &raw mut length)
    };
    u32::try_from(peer.pid).ok().filter(|id| failed == 0 && *id > 0)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn peer_process(_: &UnixStream) -> Option<u32> {
    None
}

/// Two connected sockets, so that a thread that waits for other sockets can be woken, too.
pub(crate) fn socket_pair() -> io::Result<(Own<UnixStream>, Own<UnixStream>)> {
    let (one, other) = apart_from_streams(UnixStream::pair)?;
    Ok((Own::new(one)?, Own::new(other)?))
}

/// Returns for each socket whether something has arrived on it, or whether it was closed. If
/// `waits`, only when that is so for one of them.
pub(crate) fn readable<'s>(
    sockets: impl Iterator<Item = &'s Own<UnixStream>>,
    waits: bool,
) -> io::Result<Vec<bool>> {
    let mut polled: Vec<_> =
        sockets.map(|socket| PollFd::from_borrowed_fd(socket.unchecked(), PollFlags::IN)).collect();
    let limit = (!waits).then(Timespec::default);
    while let Err(error) = poll(&mut polled, limit.as_ref()) {
        if error != Errno::INTR {
            return Err(error.into());
        }
    }
    Ok(polled.iter().map(|one| !one.revents().is_empty()).collect())
}

/// Whether a directory has a socket. It stays if the leader is killed.
pub(crate) fn has_socket(directory: &Path) -> bool {
    let found = fs::symlink_metadata(directory.join(SOCKET_FILE));
    found.is_ok_and(|found| found.file_type().is_socket())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn a_connection_that_nobody_takes_ends_with_the_socket() {
        let directory = tempfile::tempdir().unwrap();
        let socket = StoreSocket::listen(directory.path()).unwrap();
        let waiting = [(); 3].map(|()| connect(directory.path(), crate::tests::PATIENCE).unwrap());
        socket.close();
        socket.end_waiting();
        for stream in waiting {
            let mut stream = stream.get().unwrap();
            assert_eq!(stream.read(&mut [0]).unwrap(), 0);
        }
        assert!(connect(directory.path(), crate::tests::PATIENCE).is_err());
    }

    #[test]
    fn only_network_file_systems_have_a_name() {
        let network = [0x6969, 0xff53_4d42, 0x0102_1997].map(network_type);
        assert_eq!(network, [Some("NFS"), Some("SMB"), Some("9p")]);
        // ext4, XFS, btrfs, tmpfs, overlayfs and FUSE.
        let local = [0xef53, 0x5846_5342, 0x9123_683e, 0x0102_1994, 0x794c_7630, 0x6573_5546];
        assert_eq!(local.map(network_type), [None; 6]);
        assert_eq!(network_file_system(Path::new("/proc/self/not/there")), None);
    }
}
