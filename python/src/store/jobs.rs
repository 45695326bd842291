//! The methods for jobs that `tools/bindings/table.py` does not have.

use std::time::Instant;

use cairnlog::PolledResult;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;

use super::{ReadableStore, Store};
use crate::blocking::{self, Limit};
use crate::errors::{OrRaise, exception};
use crate::time::{self, Timeout};
use crate::wait::Wait;

/// The result of a finished job. For another one: a wait for its end, and the seconds after which
/// to look again in any case.
type Polled = (Option<Vec<u8>>, Option<Wait>, f64);

static ALL_JOBS: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

#[pymethods(crate = "crate::argument")]
impl ReadableStore {
    /// Returns an iterator over the jobs that a group has in a topic, from all pages of `job_page`.
    ///
    ///   state: ready, running, scheduled, retrying or dead; default "ready"
    ///   key: only the jobs that have this among their keys; default None: all
    #[pyo3(signature = (group, topic, state="ready", *, key=None))]
    fn jobs<'py>(
        slf: &Bound<'py, Self>,
        group: &str,
        topic: &str,
        state: &str,
        key: Option<&str>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let all_jobs = ALL_JOBS.import(slf.py(), "cairnlog._pages", "all_jobs")?;
        all_jobs.call1((slf, group, topic, state, key))
    }
}

#[pymethods(crate = "crate::argument")]
impl Store {
    /// Waits until a group has finished a job, and returns the `result` that its worker has given
    /// to `Delivery.acknowledge`. Returns None if the job has finished without one.
    ///
    ///   id: the id of the job, from its append, from a delivery, or from `Outbox.append`
    ///   timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default None: no
    ///     limit
    ///
    /// All callers get the same result, also if the job runs twice. A result outlasts its job in
    /// the log, for the `result_ttl_ms` of its consumer.
    ///
    /// Raises WaitTimeoutError if the time runs out. Raises JobDeadError, JobCancelledError or
    /// JobExpiredError as soon as the job has ended in this way, and JobUnknownError if the store
    /// has neither the job nor its result. A cluster raises UnsupportedError.
    #[pyo3(signature = (group, id, timeout=None))]
    fn result(
        &self,
        py: Python<'_>,
        group: &str,
        id: &str,
        timeout: Option<Timeout>,
    ) -> PyResult<Option<Vec<u8>>> {
        let limit = Limit::after(time::limit(timeout));
        loop {
            let wait =
                match blocking::run(py, || self.engine.poll_result(group, id)).or_raise(py)? {
                    PolledResult::Finished(result) => return Ok(result),
                    PolledResult::Unfinished(wait) => wait,
                };
            if limit.slice().is_zero()
                || !blocking::wait_for(py, limit, |it| Ok(wait.wait_for(it)))?
            {
                return Err(exception(py, &cairnlog::Store::unfinished_in_time(id)));
            }
            py.check_signals()?;
        }
    }

    /// Returns the result of a finished job. For another one, returns a wait for its end, and the
    /// seconds after which to look again without it.
    fn _poll_result(&self, py: Python<'_>, group: &str, id: &str) -> PyResult<Polled> {
        Ok(match blocking::run(py, || self.engine.poll_result(group, id)).or_raise(py)? {
            PolledResult::Finished(result) => (result, None, 0.0),
            PolledResult::Unfinished(wait) => {
                let due = wait.due().saturating_duration_since(Instant::now());
                (None, Some(Wait::ignoring_result(wait)), due.as_secs_f64())
            }
        })
    }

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
