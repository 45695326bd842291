//! Makes calls that can wait. The thread detaches from the interpreter, so that other threads run.
//! It waits in slices and checks for signals between them, so that Ctrl-C works.

use std::mem::DropGuard;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::task::Wake;
use std::time::{Duration, Instant};

use cairnlog::Pending;
use pyo3::prelude::*;

use crate::errors::OrRaise;
use crate::{diagnostics, interrupts};

/// The longest time between two checks for signals.
pub(crate) const SLICE: Duration = Duration::from_millis(100);

/// Makes a call, detached from the interpreter. It takes a limited time, unless it waits for the
/// stalled leader of a shared store. Then it fails if a signal handler raises an exception.
#[inline]
pub(crate) fn run<T: Send>(py: Python<'_>, call: impl FnOnce() -> T + Send) -> PyResult<T> {
    diagnostics::resume_in_child(py)?;
    interrupts::catch(|| py.detach(call))
}

/// Like [`run`], for a call that cleans up. It gives up beside a stalled leader, so it needs no
/// signal to end.
pub(crate) fn run_to_end<T: Send>(py: Python<'_>, call: impl FnOnce() -> T + Send) -> T {
    interrupts::without_patience(|| py.detach(call))
}

/// Calls `step` with slices of at most [`SLICE`], detached from the interpreter. Ends when `step`
/// returns a value, or when a signal handler raises an exception, as for Ctrl-C.
pub(crate) fn wait<T: Send>(
    py: Python<'_>,
    mut step: impl FnMut(Duration) -> Option<T> + Send,
) -> PyResult<T> {
    loop {
        if let Some(outcome) = run(py, || step(SLICE))? {
            return Ok(outcome);
        }
        py.check_signals()?;
    }
}

/// Like [`wait`], but with a time limit. `None` if the time runs out. Calls `step` at least once.
pub(crate) fn wait_until<T: Send>(
    py: Python<'_>,
    limit: Limit,
    mut step: impl FnMut(Duration) -> Option<T> + Send,
) -> PyResult<Option<T>> {
    loop {
        let slice = limit.slice();
        if let Some(outcome) = run(py, || step(slice))? {
            return Ok(Some(outcome));
        }
        py.check_signals()?;
        if limit.remaining() == Some(Duration::ZERO) {
            return Ok(None);
        }
    }
}

/// Like [`wait_until`], for a call of the engine that returns whether an event happened in time.
pub(crate) fn wait_for(
    py: Python<'_>,
    limit: Limit,
    mut call: impl FnMut(Duration) -> cairnlog::Result<bool> + Send,
) -> PyResult<bool> {
    let happened = wait_until(py, limit, |slice| match call(slice) {
        Ok(false) => None,
        outcome => Some(outcome),
    })?;
    happened.unwrap_or(Ok(false)).or_raise(py)
}

/// The result of the engine's `begin_` calls.
pub(crate) type Begun<T> = cairnlog::Result<(T, Pending)>;

/// Begins an append and waits for its acknowledgement, detached from the interpreter. Begin and
/// first slice of the wait share one detach.
pub(crate) fn acknowledged<T: Copy + Send>(
    py: Python<'_>,
    begin: impl FnOnce() -> Begun<T> + Send,
) -> PyResult<T> {
    let begun = run(py, || {
        let begun = begin();
        // If the append is complete, only its value is copied out. Moving the whole result would
        // have to wait until the processor has finished the writes that built it.
        if let Ok((value, pending)) = &begun
            && let Some(outcome) = pending.wait_for(SLICE)
        {
            return outcome.map(|()| (*value, None));
        }
        begun.map(|(value, pending)| (value, Some(Box::new(pending))))
    });
    let (value, pending) = begun.or_raise(py)?;
    if let Some(pending) = pending {
        finish(py, &pending, None)?;
    }
    Ok(value)
}

/// Waits until an append or flush is complete. `first` is the result of the first slice.
pub(crate) fn finish(
    py: Python<'_>,
    pending: &Pending,
    first: Option<cairnlog::Result<()>>,
) -> PyResult<()> {
    if let Some(outcome) = first {
        return outcome.or_raise(py);
    }
    py.check_signals()?;
    wait(py, |slice| pending.wait_for(slice))?.or_raise(py)
}

/// Makes a call that cannot wait in slices. It runs on its own thread, and this thread waits for it
/// like [`wait`].
///
/// If a signal handler raises an exception, the call continues on its thread, and its result is
/// dropped.
pub(crate) fn run_on_thread<T: Send + 'static>(
    py: Python<'_>,
    call: impl FnOnce() -> T + Send + 'static,
) -> PyResult<T> {
    let ended = Arc::new(Flag::default());
    // Sets the flag also if the call panics.
    let ending = DropGuard::new(Arc::clone(&ended), Wake::wake);
    let thread = std::thread::Builder::new().name("cairnlog-call".to_owned()).spawn(move || {
        let _ending = ending;
        call()
    })?;
    wait(py, |slice| ended.take(slice).then_some(()))?;
    Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
}

/// Wakes a thread of Python. Such a thread must not park or wait for a channel: on macOS, that
/// fails in a child made by `fork`.
#[derive(Default)]
struct Flag {
    is_set: Mutex<bool>,
    changed: Condvar,
}

impl Flag {
    /// Waits at most `limit` until the flag is set, and clears it. Returns whether it was set.
    fn take(&self, limit: Duration) -> bool {
        let is_set = self.is_set.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self.changed.wait_timeout_while(is_set, limit, |is_set| !*is_set);
        std::mem::take(&mut *waited.unwrap_or_else(PoisonError::into_inner).0)
    }
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        *self.is_set.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.changed.notify_one();
    }
}

/// The end of a wait. `None` means no limit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit(Option<Instant>);

impl Limit {
    /// Makes a limit that begins now. A time that is too long for the clock counts as no limit.
    pub(crate) fn after(timeout: Option<Duration>) -> Self {
        Self(timeout.and_then(|timeout| Instant::now().checked_add(timeout)))
    }

    /// The remaining time. Zero if the time is over, `None` without a limit.
    pub(crate) fn remaining(self) -> Option<Duration> {
        self.0.map(|end| end.saturating_duration_since(Instant::now()))
    }

    /// How long to wait until the next check for signals.
    pub(crate) fn slice(self) -> Duration {
        self.remaining().map_or(SLICE, |rest| rest.min(SLICE))
    }
}
