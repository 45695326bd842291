//! Appends a list of messages. `Store.append_many` and `cairnlog.aio` share all steps but the wait.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cairnlog::{Pending, Store};
use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::types::PyList;

use crate::errors::OrRaise;
use crate::message::{Message, each_message, lend_all};
use crate::wait::Wait;
use crate::{append_result, blocking};

/// The messages of a list that are in the log, and why the next one is not.
struct Written {
    results: Py<PyList>,
    refused: cairnlog::Result<()>,
}

/// Takes messages up to the first that is far too large, and returns the error for that one.
fn collect(
    store: &Store,
    messages: &Bound<'_, PyAny>,
) -> PyResult<(Vec<Py<Message>>, cairnlog::Result<()>)> {
    let mut taken = Vec::new();
    for message in each_message("messages", messages)? {
        let message = message?;
        if let Err(error) = message.get().check_size(store) {
            return Ok((taken, Err(error)));
        }
        taken.push(message.unbind());
    }
    Ok((taken, Ok(())))
}

/// Writes messages to the log, up to the first that fails. Waits at most `slice` for their sync,
/// and returns its outcome if it has ended.
fn write(
    store: &Store,
    messages: &Bound<'_, PyAny>,
    slice: Duration,
) -> PyResult<(Written, Pending, Option<cairnlog::Result<()>>)> {
    let py = messages.py();
    let (messages, oversized) = collect(store, messages)?;
    let mut results = Vec::with_capacity(messages.len());
    let (pending, refused, first) = blocking::run(py, || {
        let begin = |lent: &[cairnlog::Message<'_>]| store.begin_append_many(lent, &mut results);
        let (pending, refused) = lend_all(&messages, begin);
        let first = pending.wait_for(slice);
        (pending, refused.and(oversized), first)
    })?;
    let results = append_result::list(py, results)?.unbind();
    Ok((Written { results, refused }, pending, first))
}

/// Appends messages, and waits for their sync.
pub(crate) fn append(store: &Store, messages: &Bound<'_, PyAny>) -> PyResult<Py<PyList>> {
    let (written, pending, first) = write(store, messages, blocking::SLICE)?;
    written.outcome(messages.py(), blocking::finish(messages.py(), &pending, first))
}

/// Appends messages, and leaves the wait for their sync to the caller.
pub(crate) fn begin(store: &Store, messages: &Bound<'_, PyAny>) -> PyResult<PendingAppends> {
    let (written, pending, _) = write(store, messages, Duration::ZERO)?;
    Ok(PendingAppends { written, pending: Arc::new(Mutex::new(pending)) })
}

impl Written {
    /// The results or the exception of the call, after the wait for the sync has ended.
    fn outcome(&self, py: Python<'_>, waited: PyResult<()>) -> PyResult<Py<PyList>> {
        let error = match (waited, self.refused.clone().or_raise(py)) {
            (Ok(()), Ok(())) => return Ok(self.results.clone_ref(py)),
            (Ok(()), Err(error)) | (Err(error), Ok(())) => error,
            (Err(error), Err(refusal)) => {
                error.set_cause(py, Some(refusal));
                error
            }
        };
        if error.is_instance_of::<PyException>(py) {
            error.value(py).setattr("results", &self.results)?;
        }
        Err(error)
    }
}

/// An `append_many` whose messages are in the log, and whose sync may still be running.
#[pyclass(frozen, module = "cairnlog._native")]
pub(crate) struct PendingAppends {
    written: Written,
    pending: Arc<Mutex<Pending>>,
}

fn lock(pending: &Mutex<Pending>) -> MutexGuard<'_, Pending> {
    pending.lock().unwrap_or_else(PoisonError::into_inner)
}

#[pymethods]
impl PendingAppends {
    /// Returns or raises what `append_many` does. Returns None while that would still wait.
    fn results(&self, py: Python<'_>) -> PyResult<Option<Py<PyList>>> {
        let waited = blocking::run(py, || lock(&self.pending).wait_for(Duration::ZERO))?;
        waited.map(|waited| self.written.outcome(py, waited.or_raise(py))).transpose()
    }

    /// Returns a wait for the sync. It does not know the time limit of the append.
    fn synced(&self) -> Wait {
        let pending = Arc::clone(&self.pending);
        Wait::ignoring_result(poll_fn(move |context| Pin::new(&mut *lock(&pending)).poll(context)))
    }
}
