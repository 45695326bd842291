//! Finds the reader of a pipe on macOS.
#![allow(unsafe_code, reason = "the descriptors of a process are found with C calls")]

use libc::{c_int, proc_fdinfo};

/// From `sys/proc_info.h`, as is [`PipeInfo`].
const PROC_PIDFDPIPEINFO: c_int = 6;
const MAX_DESCRIPTORS: usize = 1 << 16;

/// `struct pipe_fdinfo`.
#[repr(C)]
#[derive(Default)]
struct PipeInfo {
    _file: [u64; 3],
    _stat: [u64; 17],
    handle: u64,
    peer_handle: u64,
    _status: u64,
}

/// Whether the parent process has the reading end of standard output.
pub(super) fn is_reader() -> bool {
    let own = std::process::id().cast_signed();
    let Some(output) = pipe_info(own, libc::STDOUT_FILENO) else { return false };
    let parent = std::os::unix::process::parent_id().cast_signed();
    let mut pipes = descriptors(parent).filter_map(|number| pipe_info(parent, number));
    pipes.any(|pipe| pipe.handle == output.peer_handle)
}

fn descriptors(process: c_int) -> impl Iterator<Item = c_int> {
    let mut all = vec![proc_fdinfo { proc_fd: 0, proc_fdtype: 0 }; MAX_DESCRIPTORS];
    let bytes = size_of_val(all.as_slice()) as c_int;
    let buffer = all.as_mut_ptr().cast();
    // SAFETY: the buffer has room for `bytes`.
    let filled = unsafe { libc::proc_pidinfo(process, libc::PROC_PIDLISTFDS, 0, buffer, bytes) };
    all.truncate(usize::try_from(filled).unwrap_or(0) / size_of::<proc_fdinfo>());
    all.into_iter().map(|one| one.proc_fd)
}

/// `None` if the descriptor is no pipe.
fn pipe_info(process: c_int, descriptor: c_int) -> Option<PipeInfo> {
    let mut info = PipeInfo::default();
    let buffer = (&raw mut info).cast();
    let bytes = size_of::<PipeInfo>() as c_int;
    // SAFETY: the buffer has room for `bytes`, and any bytes are a value of it.
    let filled =
        unsafe { libc::proc_pidfdinfo(process, descriptor, PROC_PIDFDPIPEINFO, buffer, bytes) };
    (filled == bytes).then_some(info)
}
