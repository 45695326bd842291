//! The calls that only the kernel of macOS has.
#![allow(unsafe_code, reason = "these are C calls")]

use std::ffi::{CStr, OsString};
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rustix::net::SendFlags;

pub(super) const SEND_FLAGS: SendFlags = SendFlags::empty();

/// Syncs a file, and then lets the device write everything in its cache.
pub(super) fn full_sync(file: &File) -> io::Result<()> {
    Ok(rustix::fs::fcntl_fullfsync(file)?)
}

pub(super) fn suppress_sigpipe(socket: &UnixStream) -> io::Result<()> {
    Ok(rustix::net::sockopt::set_socket_nosigpipe(socket, true)?)
}

pub(super) fn present_path(directory: &File) -> io::Result<PathBuf> {
    Ok(OsString::from_vec(rustix::fs::getpath(directory)?.into_bytes()).into())
}

pub(super) fn network_file_system(path: &Path) -> io::Result<Option<&'static str>> {
    let name = rustix::fs::statfs(path)?.f_fstypename.map(i8::cast_unsigned);
    Ok(match CStr::from_bytes_until_nul(&name).map(CStr::to_bytes) {
        Ok(b"nfs") => Some("NFS"),
        Ok(b"smbfs") => Some("SMB"),
        Ok(b"afpfs") => Some("AFP"),
        Ok(b"webdav") => Some("WebDAV"),
        _ => None,
    })
}

pub(super) fn boot_uuid() -> Option<String> {
    let mut text = [0u8; 64];
    let name = c"kern.bootsessionuuid";
    let value = text.as_mut_ptr();
    let mut length = text.len();
    // SAFETY: the name ends with a zero byte, `value` has room for `length` bytes, and there is no
    // new value.
    let failed = unsafe {
        libc::sysctlbyname(name.as_ptr(), value.cast(), &raw mut length, std::ptr::null_mut(), 0)
    };
    if failed != 0 {
        return None;
    }
    let text = CStr::from_bytes_until_nul(&text).ok()?;
    Some(text.to_string_lossy().into_owned())
}

pub(super) fn is_stopped(process: u32) -> bool {
    // SAFETY: this is a C struct of integers, for which zero is a value.
    let mut info: libc::proc_bsdinfo = unsafe { std::mem::zeroed() };
    let value = (&raw mut info).cast();
    let length = size_of::<libc::proc_bsdinfo>() as libc::c_int;
    // SAFETY: `value` has room for `length` bytes.
    let filled = unsafe {
        libc::proc_pidinfo(process.cast_signed(), libc::PROC_PIDTBSDINFO, 0, value, length)
    };
    filled == length && info.pbi_status == libc::SSTOP
}

pub(super) fn peer_process(socket: &UnixStream) -> Option<u32> {
    let mut id: libc::pid_t = 0;
    let mut length = size_of::<libc::pid_t>() as libc::socklen_t;
    let number = socket.as_raw_fd();
    let value = (&raw mut id).cast();
    // SAFETY: `value` has room for `length` bytes, and the descriptor is open while `socket` lives.
    let failed = unsafe {
        libc::getsockopt(number, libc::SOL_LOCAL, libc::LOCAL_PEERPID, value, &raw mut length)
    };
    u32::try_from(id).ok().filter(|id| failed == 0 && *id > 0)
}

pub(super) fn tcp_user(_from: SocketAddr, _to: SocketAddr) -> io::Result<u32> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "cairnlog cannot find it on macOS"))
}

pub(super) fn groups_of_processes(_user: u32) -> Vec<Vec<u32>> {
    Vec::new()
}

pub(super) fn access_control_list(_path: &Path) -> io::Result<Vec<u8>> {
    Err(io::ErrorKind::Unsupported.into())
}
