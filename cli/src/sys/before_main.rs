//! Looks for closed standard streams, before Rust's runtime opens `/dev/null` in their place.
//!
//! This module belongs to the program. In the library, it would run at each import in Python.
#![allow(unsafe_code, reason = "only the loader calls a function before Rust's runtime")]

// SAFETY: the section holds pointers to functions of this type, and nothing else.
#[used]
#[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func"))]
#[cfg_attr(not(target_os = "macos"), unsafe(link_section = ".init_array"))]
static BEFORE_MAIN: extern "C" fn() = note_closed_streams;

extern "C" fn note_closed_streams() {
    let [stdin, stdout] = [libc::STDIN_FILENO, libc::STDOUT_FILENO].map(is_closed);
    cairnlog_cli::remember_closed_streams(stdin, stdout);
}

fn is_closed(stream: libc::c_int) -> bool {
    // SAFETY: the call only reads flags. For a closed descriptor it returns an error.
    unsafe { libc::fcntl(stream, libc::F_GETFD) == -1 }
}
