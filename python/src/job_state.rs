//! The state of a job, which Python has as a member of `cairnlog.JobState`.

use cairnlog::JobState::{Cancelled, Dead, Finished, Ready, Running, Scheduled, Unknown};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;

static CLASS: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct JobState(pub(crate) cairnlog::JobState);

impl<'py> IntoPyObject<'py> for JobState {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        CLASS.import(py, "cairnlog.job_state", "JobState")?.call1((self.0.name(),))
    }
}

impl FromPyObject<'_, '_> for JobState {
    type Error = PyErr;

    fn extract(given: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        let name: String = given.extract()?;
        let known = [Scheduled, Ready, Running, Finished, Dead, Cancelled];
        Ok(Self(known.into_iter().find(|state| state.name() == name).unwrap_or(Unknown)))
    }
}
