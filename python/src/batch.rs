//! Batches of messages that were read at once.

use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cairnlog::ReadOutcome;
use pyo3::exceptions::{PyIndexError, PyTypeError};
use pyo3::prelude::*;
use pyo3::types::{PyIterator, PyList, PyTuple};

use crate::errors::closed;
use crate::read::outcome;
use crate::view::MessageView;

/// The messages of one `Store.read` or `Store.read_log`: a sequence, with the outcome of the read.
///
/// After `Store.read`, the offsets below are queue offsets. After `Store.read_log`, they are
/// physical offsets.
///
/// Closing the batch releases the files of its messages at once. Messages and memoryviews that you
/// took from it stay valid.
#[pyclass(frozen, sequence, module = "cairnlog")]
pub(crate) struct Batch {
    messages: Mutex<Option<Vec<cairnlog::MessageView>>>,
    outcome: ReadOutcome,
    next_offset: i64,
    range: Range<u64>,
}

impl From<cairnlog::QueueBatch> for Batch {
    fn from(batch: cairnlog::QueueBatch) -> Self {
        Self {
            outcome: batch.outcome(),
            next_offset: batch.next_offset(),
            range: batch.min_offset().get()..batch.max_offset().get(),
            messages: Mutex::new(Some(batch.into_messages())),
        }
    }
}

impl Batch {
    /// A batch from the log. `range` has the first physical offset and the end of the log.
    pub(crate) fn of_log(batch: cairnlog::Batch, range: Range<u64>) -> Self {
        let outcome = match batch.messages() {
            [] => ReadOutcome::EndOfLog,
            _ => ReadOutcome::Found,
        };
        let next_offset = batch.next_offset().to_i64();
        Self { messages: Mutex::new(Some(batch.into_messages())), outcome, next_offset, range }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<cairnlog::MessageView>>> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The messages of the batch. Each keeps its log file mapped.
    fn open_messages(&self, py: Python<'_>) -> PyResult<Vec<cairnlog::MessageView>> {
        let messages = self.lock().clone();
        messages.ok_or_else(|| closed(py, "the batch was closed"))
    }

    fn list<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        PyList::new(py, self.open_messages(py)?.into_iter().map(MessageView::from))
    }
}

#[pymethods(crate = "crate::argument")]
impl Batch {
    /// The `ReadOutcome` of the read. `Store.read_log` gives FOUND, or END_OF_LOG if nothing was
    /// left.
    #[getter]
    fn outcome<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        outcome(py, self.outcome.code())
    }

    /// The offset to pass to the next read.
    #[getter]
    fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// The first offset of the queue or log, at the time of the read.
    #[getter]
    fn min_offset(&self) -> u64 {
        self.range.start
    }

    /// The offset after the end of the queue or log, at the time of the read.
    #[getter]
    fn max_offset(&self) -> u64 {
        self.range.end
    }

    /// Whether the batch was closed.
    #[getter]
    fn closed(&self) -> bool {
        self.lock().is_none()
    }

    /// Releases the files of the messages. A second call does nothing.
    fn close(&self) {
        let messages = self.lock().take();
        drop(messages);
    }

    /// The position in this batch of the first message that equals `value`. Raises ValueError if
    /// there is none.
    #[pyo3(signature = (value, start=0, stop=isize::MAX))]
    fn index<'py>(
        &self,
        py: Python<'py>,
        value: &Bound<'py, PyAny>,
        start: isize,
        stop: isize,
    ) -> PyResult<Bound<'py, PyAny>> {
        self.list(py)?.call_method1("index", (value, start, stop))
    }

    /// The number of messages in this batch that equal `value`.
    fn count<'py>(
        &self,
        py: Python<'py>,
        value: &Bound<'py, PyAny>,
    ) -> PyResult<Bound<'py, PyAny>> {
        self.list(py)?.call_method1("count", (value,))
    }

    fn __len__(&self, py: Python<'_>) -> PyResult<usize> {
        let length = self.lock().as_ref().map(Vec::len);
        length.ok_or_else(|| closed(py, "the batch was closed"))
    }

    fn __getitem__<'py>(
        &self,
        py: Python<'py>,
        index: &Bound<'py, PyAny>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let Ok(position) = index.extract::<isize>() else {
            return self.list(py)?.as_any().get_item(index);
        };
        let found = self.lock().as_ref().map(|messages| {
            let from_end = messages.len().checked_sub(position.unsigned_abs());
            let position = if position < 0 { from_end } else { usize::try_from(position).ok() };
            position.and_then(|position| messages.get(position)).cloned()
        });
        let found = found
            .ok_or_else(|| closed(py, "the batch was closed"))?
            .ok_or_else(|| PyIndexError::new_err("the index is outside the batch"))?;
        Ok(Bound::new(py, MessageView::from(found))?.into_any())
    }

    fn __iter__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyIterator>> {
        self.list(py)?.try_iter()
    }

    fn __contains__(&self, py: Python<'_>, value: &Bound<'_, PyAny>) -> PyResult<bool> {
        self.list(py)?.contains(value)
    }

    fn __enter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, _exception: &Bound<'_, PyTuple>) {
        self.close();
    }

    fn __reduce__(&self) -> PyResult<()> {
        Err(PyTypeError::new_err("a batch cannot be copied or pickled: use list(batch)"))
    }

    fn __repr__(&self) -> String {
        match &*self.lock() {
            Some(messages) => {
                format!(
                    "Batch(<{} messages>, {}, next_offset={})",
                    messages.len(),
                    self.outcome.name(),
                    self.next_offset
                )
            }
            None => "Batch(<closed>)".to_owned(),
        }
    }
}
