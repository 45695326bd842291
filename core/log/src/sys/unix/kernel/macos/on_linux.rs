//! Takes the place of `darwin.rs` in `make portable`: the nearest calls of Linux.

use std::fs::File;
use std::io;
use std::os::unix::net::UnixStream;

use rustix::net::SendFlags;

pub(super) use super::super::procfs::{
    boot_uuid, is_stopped, network_file_system, peer_process, present_path,
};
pub(super) use super::super::users::{access_control_list, groups_of_processes, tcp_user};

pub(super) const SEND_FLAGS: SendFlags = SendFlags::NOSIGNAL;

/// `fdatasync` stands for `F_FULLFSYNC`, so that tests can tell it from `fsync`.
pub(super) fn full_sync(file: &File) -> io::Result<()> {
    file.sync_data()
}

pub(super) fn suppress_sigpipe(_: &UnixStream) -> io::Result<()> {
    Ok(())
}
