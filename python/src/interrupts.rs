//! Lets Ctrl-C end a call that waits for the stalled leader of a shared store.
//!
//! Such a call cannot wait in slices, because the leader may already have its request. Instead, the
//! engine asks [`goes_on`] ten times a second, which runs the signal handlers.

use std::cell::{Cell, RefCell};

use pyo3::prelude::*;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Call {
    /// There is no call that can raise an exception. The threads of a store are in this state.
    None,
    Running,
    /// A signal handler has raised the exception in [`RAISED`].
    Interrupted,
    /// The call does not wait for a stalled leader.
    Impatient,
}

thread_local! {
    static CALL: Cell<Call> = const { Cell::new(Call::None) };
    static RAISED: RefCell<Option<PyErr>> = const { RefCell::new(None) };
}

/// Restores the earlier state of the thread when it is dropped, also after a panic.
struct Restore(Call);

impl Drop for Restore {
    fn drop(&mut self) {
        CALL.set(self.0);
    }
}

/// Makes a call. If a signal handler raises an exception in it, returns that and not the result.
#[inline]
pub(crate) fn catch<T>(call: impl FnOnce() -> T) -> PyResult<T> {
    let _restore = Restore(CALL.replace(Call::Running));
    let result = call();
    if CALL.get() == Call::Interrupted
        && let Some(raised) = RAISED.take()
    {
        return Err(raised);
    }
    Ok(result)
}

/// Makes a call that gives up as soon as the leader is stalled.
pub(crate) fn without_patience<T>(call: impl FnOnce() -> T) -> T {
    let _restore = Restore(CALL.replace(Call::Impatient));
    call()
}

/// Whether the call on this thread continues to wait.
pub(crate) fn goes_on() -> bool {
    if CALL.get() == Call::Running {
        // A handler can make calls of its own.
        let mut after = Restore(CALL.replace(Call::None));
        if let Some(Err(raised)) = Python::try_attach(|py| py.check_signals()) {
            RAISED.set(Some(raised));
            after.0 = Call::Interrupted;
        }
    }
    matches!(CALL.get(), Call::None | Call::Running)
}
