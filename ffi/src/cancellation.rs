//! Puts off `pthread_cancel` until a call has returned.
//!
//! The C library cancels a thread by unwinding it in a system call. Rust cannot stop that, and
//! would abort the process.

use std::ffi::c_int;

const DISABLE: c_int = if cfg!(target_vendor = "apple") { 0 } else { 1 };

unsafe extern "C" {
    safe fn pthread_setcancelstate(state: c_int, old_state: &mut c_int) -> c_int;
}

/// The thread cannot be cancelled until this is dropped.
#[derive(Debug)]
pub(crate) struct Postponed(c_int);

impl Postponed {
    #[inline(always)]
    pub(crate) fn begin() -> Self {
        let mut before = DISABLE;
        if !cfg!(miri) {
            pthread_setcancelstate(DISABLE, &mut before);
        }
        Self(before)
    }
}

impl Drop for Postponed {
    #[inline(always)]
    fn drop(&mut self) {
        if self.0 != DISABLE {
            pthread_setcancelstate(self.0, &mut self.0);
        }
    }
}
