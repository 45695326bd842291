//! The socket in a store's directory, through which other processes use the store.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::FileType;
use rustix::io::Errno;
use rustix::net::{Shutdown, shutdown};

use super::at::open_directory;
use super::disk::ForeignEntry;
use super::own::{Own, apart_from_streams};

/// The socket of the process that writes a shared store.
pub(crate) const SOCKET_FILE: &str = "socket";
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

/// The listening socket of the process that writes a shared store.
#[derive(Debug)]
pub(crate) struct StoreSocket {
    listener: Own<UnixListener>,
    directory: PathBuf,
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
        let mode = fs::metadata(directory)?.permissions().mode();
        fs::set_permissions(&temporary, Permissions::from_mode(mode & 0o666))?;
        fs::rename(&temporary, directory.join(SOCKET_FILE))?;
        Ok(Self { listener: Own::new(listener)?, directory: directory.to_owned() })
    }

    /// Takes the next connection. Fails after [`StoreSocket::close`].
    pub(crate) fn accept(&self) -> io::Result<Own<UnixStream>> {
        let (stream, _) = apart_from_streams(|| self.listener.get()?.accept())?;
        Own::new(stream)
    }

    /// Ends `accept` in all threads.
    pub(crate) fn close(&self) {
        let Ok(listener) = self.listener.get() else { return };
        // On Linux this is enough. Other systems need a last connection.
        let _ = shutdown(listener, Shutdown::Both);
        if !cfg!(target_os = "linux") {
            let _ = connect(&self.directory);
        }
    }

    /// Ends the connections that nobody has taken. The other processes would wait for an answer as
    /// long as this one lives. Call this after [`StoreSocket::close`], when no thread accepts.
    pub(crate) fn end_waiting(&self) {
        // Elsewhere, the last connection was the one that ended `accept`.
        while cfg!(target_os = "linux") && self.accept().is_ok() {}
    }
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

/// Connects to the process that writes a shared store.
pub(crate) fn connect(directory: &Path) -> io::Result<Own<UnixStream>> {
    let address = Address::of(directory, SOCKET_FILE)?;
    Own::new(apart_from_streams(|| UnixStream::connect(&address.path))?)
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

/// Whether other processes may still use the store. The socket stays if the last writer had members
/// when it closed the store, or if it was killed.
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
        let waiting = [(); 3].map(|()| connect(directory.path()).unwrap());
        socket.close();
        socket.end_waiting();
        for stream in waiting {
            let mut stream = stream.get().unwrap();
            stream.set_read_timeout(Some(crate::tests::PATIENCE)).unwrap();
            assert_eq!(stream.read(&mut [0]).unwrap(), 0);
        }
        assert!(connect(directory.path()).is_err());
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
