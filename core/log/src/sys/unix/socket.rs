//! The socket in a store's directory, through which other processes use the store.

use std::fs::{self, Permissions};
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, lchown};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::FileType;
use rustix::net::{Shutdown, SocketAddrUnix, shutdown};

use super::at::{At, Others, has_owner_of};
use super::own::{Own, avoiding_stdio};
use super::{Kernel, Os};
use crate::sys::disk::ForeignEntry;
use crate::sys::uninterrupted;

/// A stream of bytes between two threads or processes of this machine.
pub type Connection = UnixStream;

/// The socket of the leader of a shared store.
const SOCKET_FILE: &str = "socket";
const NEW_SOCKET_FILE: &str = "socket.new";

/// Calls `call` with a name in a directory, as a path that fits into the address of a socket.
fn with_address<T>(
    directory: &Path,
    name: &str,
    call: impl FnOnce(&Path) -> io::Result<T>,
) -> io::Result<T> {
    let path = directory.join(name);
    if path.as_os_str().len() <= Os::MAX_ADDRESS_BYTES {
        return call(&path);
    }
    Os::with_short_path(directory, |short| call(&short.join(name)))
}

/// The listening socket of the leader of a shared store. When it is dropped, the connections end
/// that were not accepted.
#[derive(Debug)]
pub struct StoreSocket {
    listener: Own<UnixListener>,
    /// The second one is readable after [`StoreSocket::close`].
    closed: (Own<Connection>, Own<Connection>),
    /// The inode number of its file.
    inode: u64,
}

impl StoreSocket {
    /// Replaces the socket that an earlier process left. Every user who may write to the directory,
    /// and read the store, may connect. Only the process that has the store's lock may call this.
    pub fn listen(directory: &Path) -> io::Result<Self> {
        for name in [SOCKET_FILE, NEW_SOCKET_FILE] {
            refuse_other(&directory.join(name))?;
        }
        let temporary = directory.join(NEW_SOCKET_FILE);
        let _ = fs::remove_file(&temporary);
        let closed = socket_pair()?;
        let bind = |path: &Path| avoiding_stdio(|| UnixListener::bind(path));
        let listener = Own::not_inherited(with_address(directory, NEW_SOCKET_FILE, bind)?)?;
        listener.get()?.set_nonblocking(true)?;
        let others = Others::of(At::named(directory));
        share_as_directory(&temporary, &fs::metadata(directory)?, others)?;
        let inode = fs::symlink_metadata(&temporary)?.ino();
        fs::rename(&temporary, directory.join(SOCKET_FILE))?;
        Ok(Self { listener, closed, inode })
    }

    /// Whether the directory has no socket any more through which others could find this one.
    pub fn is_removed_from(&self, directory: &Path) -> bool {
        match fs::symlink_metadata(directory.join(SOCKET_FILE)) {
            Ok(found) => found.ino() != self.inode,
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    }

    /// Takes the next connection, on which each write waits for at most `write_timeout`. Fails
    /// after [`StoreSocket::close`].
    pub fn accept(&self, write_timeout: Duration) -> io::Result<Own<Connection>> {
        let set_up = |stream: Connection| {
            stream.set_write_timeout(Some(write_timeout))?;
            prepared(stream)
        };
        loop {
            if let [_, true] =
                ready([self.listener.unchecked(), self.closed.1.unchecked()], true)?[..]
            {
                return Err(io::ErrorKind::NotConnected.into());
            }
            match avoiding_stdio(|| self.listener.get()?.accept()) {
                Ok((stream, _)) => match set_up(stream) {
                    // The client has gone. macOS then sets no option.
                    Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
                    stream => return Own::not_inherited(stream?),
                },
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Ends `accept` in all threads.
    pub fn close(&self) {
        let _ = self.closed.0.get().and_then(|closed| send_at_once(closed, &[1]));
        // Refuses new connections at once. On macOS, only dropping the socket does that.
        let _ = self.listener.get().map(|listener| shutdown(listener, Shutdown::Both));
    }
}

/// Gives a socket the owner and the group of its directory, as far as this process may, and its
/// permissions.
fn share_as_directory(socket: &Path, directory: &fs::Metadata, others: Others) -> io::Result<()> {
    let group = Some(directory.gid());
    let same_group = has_owner_of(directory, socket)
        || lchown(socket, Some(directory.uid()), group).is_ok()
        || lchown(socket, None, group).is_ok();
    // Another group must not get the permissions of that of the directory.
    let of_group = if same_group { 0o060 } else { 0 };
    let of_others = if others == Others::AsInDirectory { 0o006 } else { 0 };
    let mode = directory.mode() & (0o600 | of_group | of_others);
    fs::set_permissions(socket, Permissions::from_mode(mode))
}

/// Removes the name of the socket in a directory. The process must have the lock of the store.
pub fn remove_socket(directory: &Path) {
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
pub fn connect(directory: &Path, timeout: Duration) -> io::Result<Own<Connection>> {
    let socket = Own::not_inherited(prepared(avoiding_stdio(Os::new_socket)?)?)?;
    let stream = socket.get()?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    let connect = |path: &Path| Ok(rustix::net::connect(stream, &SocketAddrUnix::new(path)?)?);
    with_address(directory, SOCKET_FILE, connect)?;
    Ok(socket)
}

fn prepared(stream: Connection) -> io::Result<Connection> {
    Os::prepare(&stream).map(|()| stream)
}

/// Sends as many bytes as fit without waiting, and returns their number.
pub fn send_at_once(stream: &Connection, bytes: &[u8]) -> io::Result<usize> {
    Os::send_at_once(stream, bytes)
}

/// Lets reads end after the bytes that have arrived.
pub fn stop_reading(stream: &Connection) -> io::Result<()> {
    Os::stop_reading(stream)
}

/// The process at the other end of a connection. `None` if it cannot be seen from here.
pub fn peer_process(stream: &Connection) -> Option<u32> {
    Os::peer_process(stream)
}

/// Two connected sockets, so that a thread that waits for other sockets can be woken, too.
pub fn socket_pair() -> io::Result<(Own<Connection>, Own<Connection>)> {
    let (one, other) = avoiding_stdio(UnixStream::pair)?;
    Ok((Own::new(prepared(one)?)?, Own::new(prepared(other)?)?))
}

/// Returns for each socket whether something has arrived on it, or whether it was closed. If
/// `waits`, only when that is so for one of them.
pub fn readable<'s>(
    sockets: impl Iterator<Item = &'s Own<Connection>>,
    waits: bool,
) -> io::Result<Vec<bool>> {
    ready(sockets.map(Own::unchecked), waits)
}

fn ready<'s>(all: impl IntoIterator<Item = BorrowedFd<'s>>, waits: bool) -> io::Result<Vec<bool>> {
    let mut polled: Vec<_> =
        all.into_iter().map(|one| PollFd::from_borrowed_fd(one, PollFlags::IN)).collect();
    let limit = (!waits).then(Timespec::default);
    uninterrupted(|| Ok(poll(&mut polled, limit.as_ref())?))?;
    Ok(polled.iter().map(|one| !one.revents().is_empty()).collect())
}

/// Whether a directory has a socket. It stays if the leader is killed.
pub fn has_socket(directory: &Path) -> bool {
    let found = fs::symlink_metadata(directory.join(SOCKET_FILE));
    found.is_ok_and(|found| found.file_type().is_socket())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::io::{Read, Write};

    use super::*;

    const PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);

    /// A directory whose path is longer than any address, and its temporary parent.
    fn deep_directory() -> (tempfile::TempDir, std::path::PathBuf) {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("d".repeat(200)).join("e".repeat(200));
        fs::create_dir_all(&path).unwrap();
        (parent, path)
    }

    #[test]
    fn a_connection_that_nobody_takes_ends_with_the_socket() {
        let (_parent, path) = deep_directory();
        let socket = StoreSocket::listen(&path).unwrap();
        let waiting = [(); 3].map(|()| connect(&path, PATIENCE).unwrap());
        socket.close();
        drop(socket);
        for stream in waiting {
            let read = stream.get().unwrap().read(&mut [0]).map_err(|error| error.kind());
            assert_matches!(read, Ok(0) | Err(io::ErrorKind::ConnectionReset));
        }
        assert!(connect(&path, PATIENCE).is_err());
    }

    #[test]
    fn closing_ends_accept_after_the_directory_was_removed() {
        let (parent, path) = deep_directory();
        let socket = std::sync::Arc::new(StoreSocket::listen(&path).unwrap());
        let listening = socket.clone();
        let (ended, end) = std::sync::mpsc::channel();
        let thread = std::thread::spawn(move || ended.send(listening.accept(PATIENCE).is_err()));
        drop(parent);
        socket.close();
        assert_eq!(end.recv_timeout(PATIENCE), Ok(true));
        thread.join().unwrap().unwrap();
    }

    #[test]
    fn an_accepted_connection_waits_and_has_room_for_a_long_answer() {
        let (_parent, path) = deep_directory();
        let socket = StoreSocket::listen(&path).unwrap();
        let _client = connect(&path, PATIENCE).unwrap();
        let accepted = socket.accept(PATIENCE).unwrap();
        let mut stream = accepted.get().unwrap();
        assert!(!rustix::fs::fcntl_getfl(stream).unwrap().contains(rustix::fs::OFlags::NONBLOCK));
        stream.set_nonblocking(true).unwrap();
        stream.write_all(&[0; 100_000]).unwrap();
    }

    #[test]
    fn bytes_that_have_arrived_are_read_before_the_end() {
        let (one, other) = socket_pair().unwrap();
        one.get().unwrap().write_all(b"acknowledged").unwrap();
        let mut text = String::new();
        std::thread::scope(|scope| {
            scope.spawn(|| stop_reading(other.get().unwrap()).unwrap());
            std::thread::sleep(Duration::from_millis(20));
            other.get().unwrap().read_to_string(&mut text).unwrap();
        });
        assert_eq!(text, "acknowledged");
    }

    #[test]
    fn a_send_to_a_full_socket_does_not_wait() {
        let (one, _other) = socket_pair().unwrap();
        let stream = one.get().unwrap();
        stream.set_write_timeout(Some(PATIENCE)).unwrap();
        let begin = std::time::Instant::now();
        while send_at_once(stream, &[0; 100]).is_ok() {}
        assert!(begin.elapsed() < PATIENCE);
    }
}
