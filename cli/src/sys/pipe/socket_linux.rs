//! Finds out what the reader of a Unix stream socket does, on Linux.
#![allow(unsafe_code, reason = "the queue of a socket is measured with a C call")]

use std::io;
use std::os::unix::fs::MetadataExt;

use rustix::fs::fstat;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketType, netlink, sockopt};

/// From `linux/sock_diag.h` and `linux/unix_diag.h`.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const UDIAG_SHOW_PEER: u32 = 4;
const UNIX_DIAG_PEER: u16 = 2;
/// The size of a request with its header, and the index of the first attribute in the answer.
const REQUEST_BYTES: u32 = 40;
const ATTRIBUTE_AT: usize = 32;

/// Whether standard output is such a socket.
pub(super) fn is_stdout() -> bool {
    sockopt::socket_domain(io::stdout()) == Ok(AddressFamily::UNIX)
        && sockopt::socket_type(io::stdout()) == Ok(SocketType::STREAM)
}

/// The memory of what was written and not read. It is more than those bytes. When the reader ends,
/// this becomes 0, after the socket has got an error if bytes were left.
pub(super) fn queued() -> io::Result<u64> {
    let mut bytes: libc::c_int = 0;
    // SAFETY: this request writes one `int`.
    if unsafe { libc::ioctl(libc::STDOUT_FILENO, libc::TIOCOUTQ, &raw mut bytes) } == -1 {
        return Err(io::Error::last_os_error());
    }
    Ok(bytes.cast_unsigned().into())
}

/// Whether the parent process has the other end. If the kernel does not name that end, a parent
/// that has made the socket counts as its reader.
pub(super) fn is_read_by_parent() -> bool {
    let parent = std::os::unix::process::parent_id();
    let (Some(peer), Ok(own)) = (peer_inode(), fstat(io::stdout())) else {
        let creator = sockopt::socket_peercred(io::stdout());
        return creator.is_ok_and(|it| it.pid.as_raw_pid().cast_unsigned() == parent);
    };
    let files = std::fs::read_dir(format!("/proc/{parent}/fd")).into_iter().flatten().flatten();
    let mut files = files.filter_map(|file| file.path().metadata().ok());
    files.any(|file| (file.dev(), file.ino()) == (own.st_dev, peer.into()))
}

fn peer_inode() -> Option<u32> {
    let inode = u32::try_from(fstat(io::stdout()).ok()?.st_ino).ok()?;
    let request = [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(libc::NLM_F_REQUEST as u16).to_ne_bytes(),
        &[0; 8],
        &[libc::AF_UNIX as u8, 0, 0, 0],
        // It can be in any state, and have any cookie.
        &[u32::MAX, inode, UDIAG_SHOW_PEER, u32::MAX, u32::MAX].map(u32::to_ne_bytes).concat(),
    ];
    let kernel =
        net::socket(AddressFamily::NETLINK, SocketType::RAW, Some(netlink::SOCK_DIAG)).ok()?;
    net::send(&kernel, &request.concat(), SendFlags::empty()).ok()?;
    let mut answer = [0; 128];
    net::recv(&kernel, &mut answer[..], RecvFlags::DONTWAIT).ok()?;
    let has_peer = answer[4..6] == SOCK_DIAG_BY_FAMILY.to_ne_bytes()
        && answer[ATTRIBUTE_AT + 2..][..2] == UNIX_DIAG_PEER.to_ne_bytes();
    answer[ATTRIBUTE_AT + 4..].first_chunk().filter(|_| has_peer).copied().map(u32::from_ne_bytes)
}
