//! Where the stack of a thread is. This depends on the C library, and not on the kernel.
#![allow(unsafe_code, reason = "these are C calls")]

use std::ops::Range;

/// The addresses of the stack with which this thread was started.
#[cfg(target_os = "linux")]
pub(in crate::sys) fn thread_stack() -> Option<Range<usize>> {
    let mut attributes = std::mem::MaybeUninit::uninit();
    // SAFETY: the call has no conditions.
    let thread = unsafe { libc::pthread_self() };
    // SAFETY: the thread lives, and the attributes are writable.
    if unsafe { libc::pthread_getattr_np(thread, attributes.as_mut_ptr()) } != 0 {
        return None;
    }
    let mut lowest = std::ptr::null_mut();
    let mut bytes = 0;
    // SAFETY: the attributes are initialised, and both results are writable.
    let failure = unsafe {
        libc::pthread_attr_getstack(attributes.as_ptr(), &raw mut lowest, &raw mut bytes)
    };
    // SAFETY: the attributes are initialised, and are not used again.
    unsafe { libc::pthread_attr_destroy(attributes.as_mut_ptr()) };
    (failure == 0).then(|| lowest.addr()..lowest.addr() + bytes)
}

/// The addresses of the stack with which this thread was started.
#[cfg(target_os = "macos")]
pub(in crate::sys) fn thread_stack() -> Option<Range<usize>> {
    // SAFETY: the call has no conditions.
    let thread = unsafe { libc::pthread_self() };
    // SAFETY: the thread lives.
    let end = unsafe { libc::pthread_get_stackaddr_np(thread) }.addr();
    // SAFETY: the thread lives.
    let bytes = unsafe { libc::pthread_get_stacksize_np(thread) };
    Some(end.checked_sub(bytes)?..end)
}
