//! The methods of a store that find and cancel jobs.

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;

use super::Store;
use crate::blocking;
use crate::errors::OrRaise;

static JOB_STATE: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

#[pymethods(crate = "crate::argument")]
impl Store {
    /// The JobState of one job in a group.
    ///
    ///   id: the `offset_message_id` of the append's result, or the `id` of a Delivery
    ///
    /// Raises InvalidArgumentError if the id is malformed.
    fn job_state<'py>(
        &self,
        py: Python<'py>,
        group: &str,
        id: &str,
    ) -> PyResult<Bound<'py, PyAny>> {
        let state = blocking::run(py, || self.engine.job_state(group, id)).or_raise(py)?;
        JOB_STATE.import(py, "cairnlog.job_state", "JobState")?.call1((state.name(),))
    }

    /// Cancels the delayed messages of a topic that have this key and are not delivered yet.
    /// Consumers never get them. Returns how many there were.
    ///
    ///   key: one of the message's `keys`, or the `offset_message_id` of the append's result
    ///   ready: also cancel jobs that are ready or wait for a retry, in all groups. A running job
    ///       is not counted: it continues, but gets no retry; default False
    #[pyo3(signature = (topic, key, *, ready=false))]
    fn cancel(&self, py: Python<'_>, topic: &str, key: &str, ready: bool) -> PyResult<u64> {
        let cancel = || match ready {
            true => self.engine.cancel_ready(topic, key),
            false => self.engine.cancel(topic, key),
        };
        blocking::run(py, cancel).or_raise(py)
    }

    /// Retries the dead letters of a group, each with its full number of retries. Other groups do
    /// not get them. Returns how many there were since the last call.
    fn retry_dead_letters(&self, py: Python<'_>, group: &str) -> PyResult<u64> {
        blocking::run(py, || self.engine.retry_dead_letters(group)).or_raise(py)
    }

    /// Retries one dead letter of a group, with its full number of retries. Returns False if the
    /// group has no dead letter with this id.
    ///
    ///   id: the id of the job, as for `job_state`
    fn retry_dead_letter(&self, py: Python<'_>, group: &str, id: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.retry_dead_letter(group, id)).or_raise(py)
    }

    /// Deletes one dead letter. Returns False if the group has no dead letter with this id.
    ///
    ///   id: the id of the job, as for `job_state`
    fn delete_dead_letter(&self, py: Python<'_>, group: &str, id: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.delete_dead_letter(group, id)).or_raise(py)
    }

    /// Removes all jobs of a topic, in all groups: scheduled and recurring ones, ready ones,
    /// retries and dead letters. Frees their unique keys. Running jobs continue, but get no retry.
    fn purge_topic(&self, py: Python<'_>, topic: &str) -> PyResult<()> {
        blocking::run(py, || self.engine.purge_topic(topic)).or_raise(py)
    }

    /// Purges a topic, and forgets it with its settings. A later append creates it again. Returns
    /// False if there was no such topic.
    fn delete_topic(&self, py: Python<'_>, topic: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.delete_topic(topic)).or_raise(py)
    }
}
