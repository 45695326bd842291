//! Reports the progress of opening a store to a callable.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cairnlog::StoreOptions;
use pyo3::exceptions::{PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;

static PHASE: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
static TELL: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

/// The progress of recovery in `Store.open`.
#[pyclass(frozen, eq, hash, module = "cairnlog")]
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct RecoveryProgress {
    phase: cairnlog::RecoveryPhase,
    bytes_done: u64,
    bytes_total: u64,
    is_complete: bool,
}

impl<'py> FromPyObject<'_, 'py> for RecoveryProgress {
    type Error = PyErr;

    fn extract(object: Borrowed<'_, 'py, PyAny>) -> PyResult<Self> {
        let code: i32 = object.getattr("phase")?.extract()?;
        let phase = cairnlog::RecoveryPhase::ALL.iter().find(|phase| phase.code() == code);
        Ok(Self {
            phase: *phase.ok_or_else(|| PyValueError::new_err("there is no such phase"))?,
            bytes_done: object.getattr("bytes_done")?.extract()?,
            bytes_total: object.getattr("bytes_total")?.extract()?,
            is_complete: object.getattr("is_complete")?.extract()?,
        })
    }
}

impl From<cairnlog::RecoveryProgress> for RecoveryProgress {
    fn from(progress: cairnlog::RecoveryProgress) -> Self {
        Self {
            phase: progress.phase,
            bytes_done: progress.bytes_done,
            bytes_total: progress.bytes_total,
            is_complete: progress.is_complete(),
        }
    }
}

#[pymethods]
impl RecoveryProgress {
    /// The current `RecoveryPhase`.
    #[getter]
    fn phase<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        PHASE.import(py, "cairnlog.progress", "RecoveryPhase")?.call1((self.phase.code(),))
    }

    /// The bytes of the log that this phase has processed. Never decreases within a phase.
    #[getter]
    fn bytes_done(&self) -> u64 {
        self.bytes_done
    }

    /// The bytes of the log that this phase has to process; at least `bytes_done`. In the phase LOG
    /// this number includes free space in the last log file, so the last report can have a lower
    /// number.
    #[getter]
    fn bytes_total(&self) -> u64 {
        self.bytes_total
    }

    /// Whether this is the last report of its phase.
    #[getter]
    fn is_complete(&self) -> bool {
        self.is_complete
    }

    fn __repr__(&self) -> String {
        format!(
            "RecoveryProgress({}, bytes_done={}, bytes_total={})",
            self.phase.name(),
            self.bytes_done,
            self.bytes_total
        )
    }
}

/// A callable that receives the progress. It is not called again after it has raised an exception.
struct Listener {
    callable: Py<PyAny>,
    failed: AtomicBool,
}

impl Listener {
    /// Calls the callable through the Python package, which logs exceptions. Returns whether to
    /// call it again.
    fn tell(&self, py: Python<'_>, progress: cairnlog::RecoveryProgress) -> PyResult<bool> {
        let progress = Bound::new(py, RecoveryProgress::from(progress))?;
        let tell = TELL.import(py, "cairnlog.progress", "_tell")?;
        tell.call1((self.callable.bind(py), progress))?.extract()
    }

    /// Runs on the thread that opens the store. The thread is attached to the interpreter only
    /// during this call, and only if the interpreter still runs.
    fn listen(&self, progress: cairnlog::RecoveryProgress) {
        if self.failed.load(Ordering::Relaxed) {
            return;
        }
        let goes_on = Python::try_attach(|py| {
            self.tell(py, progress).unwrap_or_else(|error| {
                error.write_unraisable(py, Some(self.callable.bind(py)));
                false
            })
        });
        self.failed.store(goes_on != Some(true), Ordering::Relaxed);
    }
}

/// Keeps a callable while a store is opened. The store keeps a copy of its options, but not this.
pub(crate) struct Listening {
    _listener: Option<Arc<Listener>>,
}

/// Makes opening with these options report its progress to a callable, for as long as the result
/// lives.
pub(crate) fn listen(
    options: &mut StoreOptions,
    callable: Option<Bound<'_, PyAny>>,
) -> PyResult<Listening> {
    let Some(callable) = callable else {
        return Ok(Listening { _listener: None });
    };
    if !callable.is_callable() {
        return Err(PyTypeError::new_err("on_recovery_progress must be callable"));
    }
    let listener =
        Arc::new(Listener { callable: callable.unbind(), failed: AtomicBool::new(false) });
    let told = Arc::downgrade(&listener);
    options.on_recovery_progress(move |progress| {
        if let Some(listener) = told.upgrade() {
            listener.listen(progress);
        }
    });
    Ok(Listening { _listener: Some(listener) })
}
