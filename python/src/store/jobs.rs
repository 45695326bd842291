//! The methods for jobs that `tools/bindings/table.py` does not have.

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;

use super::{ReadableStore, Store};
use crate::blocking;
use crate::errors::OrRaise;

static ALL_JOBS: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

#[pymethods(crate = "crate::argument")]
impl ReadableStore {
    /// Returns an iterator over the jobs that a group has in a topic, from all pages of `job_page`.
    ///
    ///   state: ready, running, scheduled, retrying or dead; default "ready"
    #[pyo3(signature = (group, topic, state="ready"))]
    fn jobs<'py>(
        slf: &Bound<'py, Self>,
        group: &str,
        topic: &str,
        state: &str,
    ) -> PyResult<Bound<'py, PyAny>> {
        ALL_JOBS.import(slf.py(), "cairnlog._pages", "all_jobs")?.call1((slf, group, topic, state))
    }
}

#[pymethods(crate = "crate::argument")]
impl Store {
    /// Cancels the delayed messages of a topic that have this key and are not delivered yet.
    /// Consumers never get them. Returns how many there were.
    ///
    ///   key: one of the message's `keys`, or the `offset_message_id` of the append's result
    ///   ready: also cancel jobs that are ready or wait for a retry, in all groups. A running job
    ///       is not counted: it continues, but gets no retry; default False
    ///
    /// A debounce key works, too. The key of a recurring job ends the series. So does the id of one
    /// of its runs, until retention deletes that run. With `ready`, the id of a run that is no
    /// longer scheduled cancels only this run.
    ///
    /// With `ready`, groups that begin later do not get the job either. Dead letters stay, and
    /// reads that belong to no group still return the message. To find ready jobs by key, the call
    /// needs `message_index_enable`. An id always works.
    #[pyo3(signature = (topic, key, *, ready=false))]
    fn cancel(&self, py: Python<'_>, topic: &str, key: &str, ready: bool) -> PyResult<u64> {
        let cancel = || {
            if ready {
                self.engine.cancel_ready(topic, key)
            } else {
                self.engine.cancel(topic, key)
            }
        };
        blocking::run(py, cancel).or_raise(py)
    }
}
