//! Messages that were read from the log. They keep their log file mapped, and copy nothing.

use std::ffi::c_int;
use std::fmt;

use cairnlog::RecordView;
use cairnlog::bindings::CopiedRecord;
use pyo3::exceptions::{PyBufferError, PyValueError};
use pyo3::ffi;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyMemoryView};

use crate::append_result::host;
use crate::blocking;
use crate::errors::OrRaise;

/// The bytes of a message.
#[derive(Clone)]
enum Source {
    Log(cairnlog::MessageView),
    /// What `copy` and `pickle` made.
    Copy(CopiedRecord),
}

impl Source {
    fn record(&self) -> RecordView<'_> {
        match self {
            Self::Log(view) => view.record(),
            Self::Copy(copy) => copy.record(),
        }
    }
}

/// The part of a record that a buffer shows.
#[derive(Clone, Copy)]
enum Part {
    /// A body that is not compressed.
    Body,
    Record,
}

/// The object behind the memoryviews of a message. As long as one of them exists, its log file
/// stays mapped, also after the batch and the store are closed.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct MappedBytes {
    source: Source,
    part: Part,
}

impl MappedBytes {
    fn bytes(&self) -> &[u8] {
        match self.part {
            Part::Body => self.source.record().body(),
            Part::Record => self.source.record().bytes(),
        }
    }

    fn memoryview<'py>(self, py: Python<'py>) -> PyResult<Bound<'py, PyMemoryView>> {
        PyMemoryView::from(Bound::new(py, self)?.as_any())
    }
}

#[pymethods(crate = "crate::argument")]
impl MappedBytes {
    fn __len__(&self) -> usize {
        self.bytes().len()
    }

    /// Fills in a read-only, contiguous buffer of bytes.
    #[allow(unsafe_code, reason = "the buffer protocol is a C interface")]
    unsafe fn __getbuffer__(
        slf: Bound<'_, Self>,
        view: *mut ffi::Py_buffer,
        flags: c_int,
    ) -> PyResult<()> {
        if view.is_null() {
            return Err(PyBufferError::new_err("there is no view to fill in"));
        }
        let bytes = slf.get().bytes();
        let length = ffi::Py_ssize_t::try_from(bytes.len())?;
        let start = bytes.as_ptr().cast_mut().cast();
        // SAFETY: the protocol says that `view` is writable. The bytes do not move or change while
        // the object lives, and the view keeps the object alive with the reference that is taken
        // here. The argument 1 says that the bytes can only be read.
        let filled = unsafe { ffi::PyBuffer_FillInfo(view, slf.as_ptr(), start, length, 1, flags) };
        if filled == 0 { Ok(()) } else { Err(PyErr::fetch(slf.py())) }
    }
}

/// A message that was read from the log. It copies nothing and keeps its log file mapped, so that
/// it stays valid after the store is closed.
///
/// While the message or its `body` exists, the whole log file keeps its address space, and its disk
/// space after a deletion. So keep `bytes(message.body)` or a copy of the message instead.
///
/// `copy.copy` makes a copy in memory, which keeps no log file. `pickle` does so in another
/// process.
#[pyclass(frozen, from_py_object, module = "cairnlog")]
#[derive(Clone)]
pub(crate) struct MessageView(Source);

impl PartialEq for MessageView {
    fn eq(&self, other: &Self) -> bool {
        self.0.record().bytes() == other.0.record().bytes()
    }
}

impl fmt::Debug for MessageView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.record().fmt(f)
    }
}

impl From<cairnlog::MessageView> for MessageView {
    fn from(view: cairnlog::MessageView) -> Self {
        Self(Source::Log(view))
    }
}

impl MessageView {
    pub(crate) fn as_record(&self) -> RecordView<'_> {
        self.0.record()
    }
}

#[pymethods(crate = "crate::argument")]
impl MessageView {
    /// The body that was appended: a read-only memoryview of the log file. `bytes(message.body)`
    /// copies it.
    ///
    /// If it is stored compressed, each use of this attribute decompresses it, or raises
    /// CorruptionError.
    #[getter]
    fn body<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyMemoryView>> {
        if self.0.record().is_compressed() {
            return PyMemoryView::from(self.content(py)?.as_any());
        }
        MappedBytes { source: self.0.clone(), part: Part::Body }.memoryview(py)
    }

    /// The whole record as it is stored: a read-only memoryview of the log file.
    #[getter]
    fn record<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyMemoryView>> {
        MappedBytes { source: self.0.clone(), part: Part::Record }.memoryview(py)
    }

    /// The body as bytes. Raises CorruptionError if it cannot be decompressed.
    pub(crate) fn content<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        Ok(PyBytes::new(py, &self.0.record().content().or_raise(py)?))
    }

    /// The content as text. Raises UnicodeDecodeError if it is not UTF-8, and
    /// InvalidArgumentError for a whole pack or inner batch.
    fn text<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.0.record().check_is_text().or_raise(py)?;
        self.content(py)?.call_method0("decode")
    }

    /// The value of a content that is JSON. Raises ValueError if it is not, and
    /// InvalidArgumentError for a whole pack or inner batch.
    fn json<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.0.record().check_is_text().or_raise(py)?;
        py.import("json")?.call_method1("loads", (self.content(py)?,))
    }

    /// Returns the messages in a pack or an inner batch, as `scan` does. Any other
    /// message gives a list with itself, without its compression.
    ///
    /// Raises CorruptionError if the message cannot be taken apart.
    fn unpack(&self, py: Python<'_>) -> PyResult<Vec<Self>> {
        let unpack = || cairnlog::MessageView::unpack_record(&self.0.record());
        Ok(match blocking::run(py, unpack).or_raise(py)? {
            Some(messages) => messages.into_iter().map(Self::from).collect(),
            None => vec![self.clone()],
        })
    }

    /// The topic.
    #[getter]
    fn topic(&self) -> String {
        self.0.record().topic().into_owned()
    }

    /// The number of the queue inside the topic.
    #[getter]
    fn queue_id(&self) -> i32 {
        self.0.record().queue_id()
    }

    /// The tag, or None.
    #[getter]
    fn tag(&self) -> Option<String> {
        self.0.record().tag().map(std::borrow::Cow::into_owned)
    }

    /// The keys that `Store.query_key` finds the message by.
    #[getter]
    fn keys(&self) -> Vec<String> {
        let keys = self.0.record().keys();
        keys.into_iter().map(std::borrow::Cow::into_owned).collect()
    }

    /// The properties, with tag and keys, to append a message with the same ones. If a name occurs
    /// twice, the last value counts. Bytes that are not UTF-8 are replaced.
    ///
    /// DELAY, WAIT and INNER_MULTI_QUEUE_OFFSET are left out, because they would act on the new
    /// message, too. `property` finds them.
    #[getter]
    fn properties<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let properties = PyDict::new(py);
        for (name, value) in self.0.record().properties() {
            properties.set_item(String::from_utf8_lossy(name), String::from_utf8_lossy(value))?;
        }
        Ok(properties)
    }

    /// The value of one property, or None.
    fn property(&self, name: &str) -> Option<String> {
        self.0.record().property(name).map(std::borrow::Cow::into_owned)
    }

    /// The physical offset of the record: its byte position in the log. Message number i of a pack
    /// has that of the pack plus i.
    #[getter]
    fn physical_offset(&self) -> u64 {
        self.0.record().physical_offset().get()
    }

    /// The physical offset at which a scan continues after this message.
    #[getter]
    fn end_offset(&self) -> u64 {
        self.0.record().end_offset().get()
    }

    /// The queue offset of the message: its index in the queue.
    #[getter]
    fn queue_offset(&self) -> u64 {
        self.0.record().queue_offset().get()
    }

    /// The size of the record, in bytes.
    #[getter]
    fn size_bytes(&self) -> u32 {
        self.0.record().size_bytes()
    }

    /// The record's magic number, which identifies its version.
    #[getter]
    fn magic(&self) -> i32 {
        self.0.record().magic()
    }

    /// The CRC of the stored body, as it is in the record.
    #[getter]
    fn body_crc(&self) -> u32 {
        self.0.record().body_crc()
    }

    /// The number that the producer passed as `flag`.
    #[getter]
    fn flag(&self) -> i32 {
        self.0.record().flag()
    }

    /// RocketMQ's system flag bits, without those of a compression. So you can append them with
    /// `body`.
    #[getter]
    fn sys_flag(&self) -> i32 {
        self.0.record().sys_flag_of_content()
    }

    /// The producer's time, in milliseconds since the Unix epoch.
    #[getter]
    fn born_timestamp_ms(&self) -> i64 {
        self.0.record().born_timestamp_ms()
    }

    /// The producer's address: (IP address, port).
    #[getter]
    fn born_host(&self) -> (String, u16) {
        host(self.0.record().born_host())
    }

    /// The time of the append, in milliseconds since the Unix epoch.
    #[getter]
    fn store_timestamp_ms(&self) -> i64 {
        self.0.record().store_timestamp_ms()
    }

    /// The address of the store that appended the record: (IP address, port).
    #[getter]
    fn store_host(&self) -> (String, u16) {
        host(self.0.record().store_host())
    }

    /// How often the message was sent back to be consumed again.
    #[getter]
    fn reconsume_times(&self) -> i32 {
        self.0.record().reconsume_times()
    }

    /// The physical offset of the half message if the message comes from a transaction, else 0.
    #[getter]
    fn prepared_transaction_offset(&self) -> i64 {
        self.0.record().prepared_transaction_offset()
    }

    /// RocketMQ's `offsetMsgId`. `Store.find_by_message_id` takes it.
    #[getter]
    fn offset_message_id(&self) -> String {
        self.0.record().offset_message_id()
    }

    /// Makes a copy from `record`.
    #[staticmethod]
    fn _copy(record: &[u8]) -> PyResult<Self> {
        let copy = CopiedRecord::new(record).map(|copy| Self(Source::Copy(copy)));
        copy.ok_or_else(|| PyValueError::new_err("these bytes are not the record of a message"))
    }

    fn __reduce__<'py>(
        slf: &Bound<'py, Self>,
    ) -> PyResult<(Bound<'py, PyAny>, (Bound<'py, PyBytes>,))> {
        let record = PyBytes::new(slf.py(), slf.get().as_record().bytes());
        Ok((slf.get_type().getattr("_copy")?, (record,)))
    }

    fn __eq__(&self, other: &Self) -> bool {
        self.0.record().bytes() == other.0.record().bytes()
    }

    fn __hash__(&self) -> u64 {
        self.0.record().physical_offset().get()
    }

    fn __repr__(&self) -> String {
        format!(
            "MessageView(topic={:?}, queue_id={}, queue_offset={}, physical_offset={}, \
             body=<{} bytes{}>)",
            self.0.record().topic(),
            self.0.record().queue_id(),
            self.0.record().queue_offset(),
            self.0.record().physical_offset(),
            self.0.record().body().len(),
            if self.0.record().is_compressed() { ", compressed" } else { "" }
        )
    }
}
