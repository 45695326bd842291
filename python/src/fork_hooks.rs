//! Makes a `fork()` in C as safe beside threads of Python as `os.fork` is.
//!
//! Otherwise the child can inherit the interpreter's lock from a thread that holds it or waits for
//! it. That thread does not exist in the child, which then hangs.
#![allow(unsafe_code, reason = "the handlers of a fork are C interfaces")]

use std::cell::Cell;
use std::ffi::c_int;
use std::sync::atomic::{AtomicU32, Ordering};

use pyo3::ffi;
use pyo3::prelude::*;

use crate::shutdown;

type Handler = extern "C" fn();

unsafe extern "C" {
    fn pthread_atfork(before: Handler, in_parent: Handler, in_child: Handler) -> c_int;
}

static GUARDED_PROCESS: AtomicU32 = AtomicU32::new(0);

thread_local! {
    /// Is set while this thread holds the interpreter's lock for a fork.
    static ATTACHED: Cell<Option<ffi::PyGILState_STATE>> = const { Cell::new(None) };
}

/// Lets each fork of this process run the hooks of Python, also a fork in C.
#[pyfunction]
pub(crate) fn guard_forks() -> PyResult<()> {
    if GUARDED_PROCESS.swap(std::process::id(), Ordering::Relaxed) == std::process::id() {
        return Ok(());
    }
    // SAFETY: the handlers are safe functions, and Python never unloads this library.
    match unsafe { pthread_atfork(before, in_parent, in_child) } {
        0 => Ok(()),
        code => Err(std::io::Error::from_raw_os_error(code).into()),
    }
}

extern "C" fn before() {
    if GUARDED_PROCESS.load(Ordering::Relaxed) != std::process::id() || shutdown::is_in_fork() {
        return;
    }
    // SAFETY: any thread may call this at any time.
    if unsafe { ffi::Py_IsInitialized() } == 0 {
        return;
    }
    // SAFETY: the interpreter runs. The handler after the fork releases the lock.
    let state = unsafe { ffi::PyGILState_Ensure() };
    // SAFETY: this thread holds the interpreter's lock.
    unsafe { ffi::PyOS_BeforeFork() };
    ATTACHED.set(Some(state));
}

extern "C" fn in_parent() {
    let Some(state) = ATTACHED.take() else { return };
    // SAFETY: `before` has taken the interpreter's lock, and has called `PyOS_BeforeFork`.
    unsafe { ffi::PyOS_AfterFork_Parent() };
    // SAFETY: `before` has got the state on this thread.
    unsafe { ffi::PyGILState_Release(state) };
}

extern "C" fn in_child() {
    let Some(state) = ATTACHED.take() else { return };
    // SAFETY: `before` has taken the interpreter's lock, and has called `PyOS_BeforeFork`.
    unsafe { ffi::PyOS_AfterFork_Child() };
    // SAFETY: `before` has got the state on the thread of which this one is the copy.
    unsafe { ffi::PyGILState_Release(state) };
}
