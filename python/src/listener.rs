//! The loop of a listener. Its threads are in `cairnlog/push.py`.

use std::sync::Arc;

use cairnlog::ConsumeStatus;
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;

use crate::blocking;
use crate::consumer::{Consumer, Delivery};
use crate::errors::{OrRaise, causes, traceback};
use crate::results::ListenerState;

/// Decides what the threads of a subscription do next. They have the numbers from 0 on.
#[pyclass(frozen, module = "cairnlog._native")]
pub(crate) struct ListenerLoop {
    engine: Arc<cairnlog::bindings::ListenerLoop>,
    consumer: Py<Consumer>,
}

#[pymethods]
impl ListenerLoop {
    #[new]
    fn new(consumer: Py<Consumer>) -> PyResult<Self> {
        let engine = consumer.get().listener().cloned();
        let engine = engine.ok_or_else(|| PyTypeError::new_err("use Store.subscribe"))?;
        Ok(Self { engine, consumer })
    }

    /// Waits for the messages of a thread's next call. None if the thread must end.
    fn next(&self, py: Python<'_>, thread: usize) -> PyResult<Option<Vec<Delivery>>> {
        let deliver = |one: &cairnlog::Delivery| Delivery::new(one.clone(), self.consumer.bind(py));
        let found = blocking::run(py, || self.engine.next(thread)).or_raise(py)?;
        Ok(found.map(|found| found.iter().map(deliver).collect()))
    }

    /// Returns whether an exception of a thread's call counts as a stop. Otherwise notes it.
    fn is_stop(&self, thread: usize, exception: Bound<'_, PyAny>, may_be_stop: bool) -> bool {
        let py = exception.py();
        let traceback = traceback(&exception);
        let causes = causes(exception);
        let status =
            py.detach(|| self.engine.status_after(thread, (&causes, &traceback), may_be_stop));
        status == ConsumeStatus::GiveBack
    }

    /// Ends the call of a thread. `is_done` is None if the call was stopped.
    fn finish(&self, py: Python<'_>, thread: usize, is_done: Option<bool>) -> PyResult<()> {
        let finish = |status| self.engine.finish(thread, status);
        match is_done {
            Some(true) => blocking::run(py, || finish(ConsumeStatus::Success)).or_raise(py),
            Some(false) => blocking::run(py, || finish(ConsumeStatus::RetryLater)).or_raise(py),
            None => {
                // Only a retry can fail.
                blocking::run_to_end(py, || drop(finish(ConsumeStatus::GiveBack)));
                Ok(())
            }
        }
    }

    /// Waits until a call outlasts its visibility timeout. Returns the number of its thread, and
    /// how many calls that had before. None when all threads have ended.
    fn next_overdue(&self, py: Python<'_>) -> Option<(usize, u64)> {
        py.detach(|| self.engine.next_overdue()).map(|overdue| (overdue.thread, overdue.call))
    }

    /// Whether calls have a visibility timeout.
    fn has_timeout(&self) -> bool {
        self.engine.has_timeout()
    }

    /// Lets each thread end after its running call. After an explicit stop, a kill is no crash.
    fn stop(&self, py: Python<'_>, is_explicit: bool) {
        let engine = &self.engine;
        blocking::run_to_end(py, || if is_explicit { engine.stop() } else { engine.end_polls() });
    }

    /// Notes that a thread makes no more calls.
    fn end_thread(&self, py: Python<'_>, thread: usize) {
        blocking::run_to_end(py, || self.engine.end_thread(thread));
    }

    /// What the threads are doing.
    fn state(&self, py: Python<'_>) -> ListenerState {
        ListenerState::from(&py.detach(|| self.engine.state()))
    }
}
