//! Following a queue, or all queues of a topic.

use std::time::Duration;

use cairnlog::Filter;
use cairnlog::bindings::{ReadAhead, TopicTail};
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::steps::{Call, Inherited, SharedReader, take_many};
use crate::store::ReadableStore;
use crate::time::{self, Timeout};
use crate::view::MessageView;

/// An iterator over the messages of a queue, or of all queues of a topic, from `Store.tail`. At the
/// end it waits for more.
///
/// If it stopped because the time ran out, you can continue it later. Threads can share it: each
/// message goes to one of them.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Tail {
    topic: String,
    /// `None` for all queues of the topic, also those that it gets later.
    queue_id: Option<i32>,
    filter: Filter,
    timeout: Option<Duration>,
    reader: SharedReader<TopicTail>,
}

impl Inherited for TopicTail {
    fn inherit(&mut self, store: &cairnlog::ReadableStore) -> cairnlog::Result<()> {
        store.inherit_tail(self)
    }
}

impl Tail {
    pub(crate) fn new(
        store: &Bound<'_, ReadableStore>,
        tail: TopicTail,
        (topic, queue_id): (&str, Option<i32>),
        filter: Filter,
        timeout: Option<Duration>,
    ) -> Self {
        let reader = SharedReader::new(store, tail, "the tail was closed");
        Self { topic: topic.to_owned(), queue_id, filter, timeout, reader }
    }
}

#[pymethods(crate = "crate::argument")]
impl Tail {
    /// The queue offset after the last message that you got. Pass it to `Store.tail` to continue
    /// there. If the tail follows several queues, this raises InvalidArgumentError.
    #[getter]
    fn offset(&self, py: Python<'_>) -> PyResult<u64> {
        self.reader.look(py, |reader| reader.source.queue_id().map(|_| reader.position()))
    }

    /// The topic.
    #[getter]
    fn topic(&self) -> &str {
        &self.topic
    }

    /// The number of the queue inside the topic. If the tail follows several queues, this raises
    /// InvalidArgumentError.
    #[getter]
    fn queue_id(&self, py: Python<'_>) -> PyResult<i32> {
        self.queue_id.map_or_else(|| self.reader.look(py, |reader| reader.source.queue_id()), Ok)
    }

    /// Returns the next message, and waits if there is none yet.
    ///
    ///   timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default None:
    ///     no limit
    ///
    /// Returns None if the time runs out.
    #[pyo3(signature = (timeout=None))]
    fn next_message(
        &self,
        py: Python<'_>,
        timeout: Option<Timeout>,
    ) -> PyResult<Option<MessageView>> {
        self.reader.next(py, time::limit(timeout))
    }

    /// Returns a list of the next messages, and waits only for the first one.
    ///
    ///   max_messages: how many messages to return at most
    ///   timeout: how long to wait, as for `next_message`; default None: no limit
    ///
    /// The list is empty if `next_message` would return None.
    #[pyo3(signature = (max_messages, timeout=None))]
    fn next_messages(
        &self,
        py: Python<'_>,
        max_messages: usize,
        timeout: Option<Timeout>,
    ) -> PyResult<Vec<MessageView>> {
        self.reader.next_many(py, max_messages, time::limit(timeout))
    }

    /// Ends the iterator and drops the messages that it has read ahead. A second call does nothing.
    fn close(&self, py: Python<'_>) {
        self.reader.close(py);
    }

    /// Returns the next message if it was read ahead, else None. Also returns None from time to
    /// time, so that the caller lets other tasks run. Does not block.
    fn _take(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        Ok(self.reader.take(py, true, ReadAhead::take)?.map(MessageView::from))
    }

    /// Like `_take`, for `next_messages`.
    fn _take_many(&self, py: Python<'_>, max: usize) -> PyResult<Option<Vec<MessageView>>> {
        self.reader.take(py, false, |reader| (reader.count() > 0).then(|| take_many(reader, max)))
    }

    /// Whether the next step takes so little time that an event loop can take it.
    fn _is_step_brief(&self, py: Python<'_>, wanted: usize, is_here: bool) -> PyResult<bool> {
        self.reader.is_step_brief(py, wanted, is_here)
    }

    /// Reads ahead, without a wait. Returns True if it has messages, False if the call is over,
    /// what to wait for, or None if the next step can follow at once.
    fn _step(
        &self,
        py: Python<'_>,
        call: PyRef<'_, Call>,
        wanted: usize,
        is_brief: bool,
    ) -> PyResult<Py<PyAny>> {
        self.reader.step(py, &call, wanted, is_brief)
    }

    fn __iter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __next__(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        self.reader.next(py, self.timeout)
    }

    fn __enter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) {
        self.close(py);
    }

    fn __repr__(&self) -> String {
        let queue = self.queue_id.map_or_else(String::new, |queue_id| format!(", {queue_id}"));
        format!("Tail({:?}{queue}, filter={:?})", self.topic, self.filter.to_string())
    }
}
