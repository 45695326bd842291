//! Finds out whether the process started without a standard stream, as after `>&-` in a shell.
//!
//! Before `main`, Rust opens `/dev/null` in place of a closed stream. Then every write succeeds,
//! and the input looks empty. So the loader calls a function of this module earlier, which checks
//! the descriptors.
#![allow(unsafe_code, reason = "only the loader calls a function before Rust's runtime")]

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::failure::{Failure, Outcome};

/// Whether standard input and standard output were closed when the process started.
static CLOSED: [AtomicBool; 2] = [AtomicBool::new(false), AtomicBool::new(false)];

fn is_closed(stream: libc::c_int) -> bool {
    CLOSED.get(stream as usize).is_some_and(|closed| closed.load(Ordering::Relaxed))
}

/// Fails if there is no standard input.
pub(crate) fn check_stdin() -> io::Result<()> {
    if is_closed(libc::STDIN_FILENO) {
        Err(io::Error::other("it is closed; for an empty input, use < /dev/null"))
    } else {
        Ok(())
    }
}

/// Fails if there is no standard output.
pub(crate) fn check_stdout() -> Outcome {
    if is_closed(libc::STDOUT_FILENO) {
        Err(Failure::failed(
            "cannot write to standard output",
            "it is closed; if you do not need the output, use > /dev/null",
        ))
    } else {
        Ok(())
    }
}

// SAFETY: the section holds pointers to functions of this type, and nothing else.
#[used]
#[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func"))]
#[cfg_attr(not(target_os = "macos"), unsafe(link_section = ".init_array"))]
static LOOK: extern "C" fn() = look;

extern "C" fn look() {
    for (stream, closed) in (0..).zip(&CLOSED) {
        // SAFETY: the call only reads flags. For a closed descriptor it returns an error.
        let flags = unsafe { libc::fcntl(stream, libc::F_GETFD) };
        closed.store(flags == -1, Ordering::Relaxed);
    }
}
