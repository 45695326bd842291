//! Which signals the threads of the store take.
//!
//! A program can block a signal on its own threads, to read it from a `signalfd` or with `sigwait`.
//! The system would then give the signal to any other thread that takes it, which can end the
//! process. So the threads of the store block all signals except those that report a fault of the
//! thread itself.
#![allow(unsafe_code, reason = "signal masks are C calls")]

use std::mem::{DropGuard, zeroed};
use std::ptr::{null, null_mut};

use libc::{c_int, sigset_t};

/// Signals about a fault of the thread that gets them.
const FAULTS: [c_int; 7] = [
    libc::SIGABRT,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGILL,
    libc::SIGSEGV,
    libc::SIGSYS,
    libc::SIGTRAP,
];

/// The signals that a thread of the program blocks.
#[derive(Clone, Copy)]
pub(crate) struct ProgramSignals(sigset_t);

impl ProgramSignals {
    /// Those of the calling thread.
    pub(crate) fn of_this_thread() -> Self {
        // SAFETY: for C, a set of signals is plain memory, and zeros are a valid one.
        let mut blocked = unsafe { zeroed() };
        // SAFETY: the call only writes the mask of this thread to the given place.
        unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, null(), &raw mut blocked) };
        Self(blocked)
    }

    /// Blocks only these signals on the calling thread, and SIGXFSZ. If the program lowers its
    /// limit for the size of files, a write that was allowed a moment ago then fails, and does not
    /// end the process.
    ///
    /// For threads that call functions of the program. Programs that these functions start inherit
    /// the blocked signals, and could not be ended with SIGTERM otherwise.
    pub(crate) fn use_here(mut self) {
        // SAFETY: the set is initialised, and the signal exists.
        unsafe { libc::sigaddset(&raw mut self.0, libc::SIGXFSZ) };
        set_mask(libc::SIG_SETMASK, &self.0);
    }
}

fn set_mask(how: c_int, signals: &sigset_t) {
    // SAFETY: the call only reads the set, and changes the mask of this thread.
    unsafe { libc::pthread_sigmask(how, signals, null_mut()) };
}

/// Calls `spawn`, which starts threads of the store. A new thread begins with the signals that its
/// creator blocks, so this thread blocks them for that time.
pub fn without_signals<T>(spawn: impl FnOnce() -> T) -> T {
    // SAFETY: for C, a set of signals is plain memory, and zeros are a valid one.
    let mut signals = unsafe { zeroed() };
    // SAFETY: the pointer leads to a set of signals.
    unsafe { libc::sigfillset(&raw mut signals) };
    for fault in FAULTS {
        // SAFETY: as above, and the signal exists.
        unsafe { libc::sigdelset(&raw mut signals, fault) };
    }
    let before = ProgramSignals::of_this_thread();
    let _restored = DropGuard::new(before, |before| set_mask(libc::SIG_SETMASK, &before.0));
    set_mask(libc::SIG_BLOCK, &signals);
    spawn()
}
