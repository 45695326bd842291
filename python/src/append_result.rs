//! The position of an appended message.

use std::net::SocketAddr;

use cairnlog::{PhysicalOffset, QueueOffset};
use pyo3::prelude::*;
use pyo3::types::{PyList, PyTuple, PyType};

use crate::threads::share_interpreter;

/// The position of an appended message or batch, in the log and in its queue.
///
/// A delayed message is first stored in a queue of the topic "rmq_sys_wheel_timer", or of
/// "SCHEDULE_TOPIC_XXXX" if it has a `delay_level`. Then `queue_id` and `queue_offset` are those of
/// that queue.
#[pyclass(frozen, eq, module = "cairnlog")]
#[derive(Clone, PartialEq)]
pub(crate) struct AppendResult(cairnlog::AppendResult);

impl From<cairnlog::AppendResult> for AppendResult {
    fn from(result: cairnlog::AppendResult) -> Self {
        Self(result)
    }
}

/// Makes a list with the results of many appends. The garbage collector does not need to examine
/// them, because they refer to no other object. That would take as much time as making them.
#[allow(
    unsafe_code,
    reason = "the interpreter has no safe call to take an object off the collector"
)]
pub(crate) fn list(
    py: Python<'_>,
    results: Vec<cairnlog::AppendResult>,
) -> PyResult<Bound<'_, PyList>> {
    let made = results.into_iter().enumerate().map(|(index, result)| {
        share_interpreter(py, index);
        let object = Bound::new(py, AppendResult::from(result))?;
        // SAFETY: the object is alive, and its type takes part in garbage collection. The
        // interpreter untracks the object again when it is freed, which is allowed.
        unsafe { pyo3::ffi::PyObject_GC_UnTrack(object.as_ptr().cast()) };
        Ok(object)
    });
    PyList::new(py, made.collect::<PyResult<Vec<_>>>()?)
}

/// An address in the form that Python's sockets use.
pub(crate) fn host(address: SocketAddr) -> (String, u16) {
    (address.ip().to_string(), address.port())
}

/// The fields that make a result, for `pickle`.
type Fields = (u64, u32, u64, i32, u32, i64, String, bool);

#[pymethods]
impl AppendResult {
    #[new]
    #[pyo3(signature = (*fields))]
    fn new(fields: &Bound<'_, PyTuple>) -> PyResult<Self> {
        let (physical_offset, size_bytes, queue_offset, queue_id, count, time_ms, host, repeated) =
            fields.extract::<Fields>()?;
        Ok(Self(cairnlog::AppendResult {
            physical_offset: PhysicalOffset::new(physical_offset),
            size_bytes,
            queue_offset: QueueOffset::new(queue_offset),
            queue_id,
            message_count: count,
            store_timestamp_ms: time_ms,
            store_host: host.parse()?,
            is_repeated: repeated,
        }))
    }

    fn __reduce__(slf: &Bound<'_, Self>) -> PyResult<(Py<PyType>, Py<PyTuple>)> {
        let result = &slf.get().0;
        let fields = (
            result.physical_offset.get(),
            result.size_bytes,
            result.queue_offset.get(),
            result.queue_id,
            result.message_count,
            result.store_timestamp_ms,
            result.store_host.to_string(),
            result.is_repeated,
        );
        Ok((slf.get_type().unbind(), fields.into_pyobject(slf.py())?.unbind()))
    }

    /// The physical offset of the first record: its byte position in the log.
    #[getter]
    fn physical_offset(&self) -> u64 {
        self.0.physical_offset.get()
    }

    /// The physical offset after the last byte of this append. `Store.wait_durable` and
    /// `Store.wait_dispatched` take it.
    #[getter]
    fn end_offset(&self) -> u64 {
        self.0.end_offset().get()
    }

    /// The size of all records of this append, in bytes.
    #[getter]
    fn size_bytes(&self) -> u32 {
        self.0.size_bytes
    }

    /// The queue offset of the first message: its index in the queue.
    #[getter]
    fn queue_offset(&self) -> u64 {
        self.0.queue_offset.get()
    }

    /// The number of the queue inside the topic.
    #[getter]
    fn queue_id(&self) -> i32 {
        self.0.queue_id
    }

    /// The number of messages in this append.
    #[getter]
    fn message_count(&self) -> u32 {
        self.0.message_count
    }

    /// The time of the append, in milliseconds since the Unix epoch.
    #[getter]
    fn store_timestamp_ms(&self) -> i64 {
        self.0.store_timestamp_ms
    }

    /// The store's own address in the record: (IP address, port).
    #[getter]
    fn store_host(&self) -> (String, u16) {
        host(self.0.store_host)
    }

    /// The id of the job, which `Store.result` and `Store.job_state` take, and which each delivery
    /// has. It equals `offset_message_id`.
    #[getter]
    fn id(&self) -> String {
        self.0.offset_message_id()
    }

    /// RocketMQ's `offsetMsgId` of the first record. `Store.find_by_message_id` takes it.
    #[getter]
    fn offset_message_id(&self) -> String {
        self.0.offset_message_id()
    }

    /// Whether the append was deduplicated: nothing was appended, because an earlier message has
    /// the same `unique_key`. The position is that of the earlier message.
    #[getter]
    fn repeated(&self) -> bool {
        self.0.is_repeated
    }

    fn __hash__(&self) -> u64 {
        self.0.physical_offset.get()
    }

    fn __repr__(&self) -> String {
        format!(
            "AppendResult(physical_offset={}, size_bytes={}, queue_id={}, queue_offset={}, \
             message_count={})",
            self.0.physical_offset,
            self.0.size_bytes,
            self.0.queue_id,
            self.0.queue_offset,
            self.0.message_count
        )
    }
}
