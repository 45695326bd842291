//! Stores that are open for reading only, while another process may write to them.

use std::path::PathBuf;
use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::{PyDict, PyTuple};

use super::ReadableStore;
use crate::blocking;
use crate::diagnostics;
use crate::errors::OrRaise;
use crate::metrics::Metrics;
use crate::options::from_keywords;
use crate::replication::ReplicationStatus;

/// A store that is open for reading only, from `Store.open_reader`. Another process, or this one,
/// can write to the store meanwhile. The reader takes no lock, changes nothing, and needs only
/// permission to read. It has the methods of `Store` that read.
///
/// Each call sees what the writer has stored so far: a message of a queue after the writer
/// dispatched it, a record of the log as soon as it is complete. While a call waits, it looks for
/// new messages at least every 50 ms.
///
/// The writer may close the store, crash, and open it again. The reader notices within one second
/// that retention removed a log file. Messages that you already have stay valid. If the writer cuts
/// the log after damage, at a position that the reader has passed, the next read there raises
/// CorruptionError. Then open the reader again.
///
/// >>> with cairnlog.Store.open(directory) as store:
/// ...     placed = store.append("orders", b"20 pears")
/// ...     with cairnlog.Store.open_reader(directory) as reader:
/// ...         for message in reader.tail("orders", timeout=1):
/// ...             print(bytes(message.body))
/// b'20 pears'
#[pyclass(frozen, extends = ReadableStore, module = "cairnlog")]
pub(crate) struct StoreReader {
    engine: Arc<cairnlog::StoreReader>,
}

impl StoreReader {
    pub(super) fn open(
        py: Python<'_>,
        path: PathBuf,
        options: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<Py<Self>> {
        let options = from_keywords(py, options)?;
        diagnostics::start(py)?;
        let open = || cairnlog::Store::open_reader(path, &options);
        let engine = Arc::new(blocking::run(py, open).or_raise(py)?);
        let readable = ReadableStore::new(Arc::clone(&engine) as _);
        Py::new(py, PyClassInitializer::from(readable).add_subclass(Self { engine }))
    }
}

#[pymethods(crate = "crate::argument")]
impl StoreReader {
    /// The metrics of the process that has the store open; see `Store.metrics`. None if there is
    /// none, or if it is RocketMQ.
    fn metrics(&self, py: Python<'_>) -> PyResult<Option<Metrics>> {
        let metrics = blocking::run(py, || self.engine.metrics()).or_raise(py)?;
        Ok(metrics.map(Metrics::from))
    }

    /// The replication status of the process that has the store open, or None; see
    /// `Store.replication_status`, which this shows up to a second later.
    fn replication_status(&self, py: Python<'_>) -> PyResult<Option<ReplicationStatus>> {
        let status = blocking::run(py, || self.engine.replication_status()).or_raise(py)?;
        Ok(status.map(ReplicationStatus::from))
    }

    /// Ends all waits. Later calls raise ClosedError, but messages that you already have stay
    /// valid. A second call does nothing.
    fn close(&self, py: Python<'_>) {
        blocking::run_to_end(py, || self.engine.close());
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) {
        self.close(py);
    }

    fn __repr__(&self) -> String {
        let state = if self.engine.is_closed() { "closed" } else { "open" };
        format!("StoreReader({:?}, {state})", self.engine.path())
    }
}
