//! A prepared topic and queue, for many appends.

use pyo3::prelude::*;

use crate::append_method::append_method;
use crate::append_result::AppendResult;
use crate::blocking::acknowledged;
use crate::message::Given;
use crate::store::Store;

/// Appends messages to one queue, from `Store.queue`. The topic and the queue are checked only
/// once, which saves time when you append many messages.
///
/// It keeps the `Store` object alive, but not open. After `Store.close`, its appends raise
/// ClosedError.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct QueueAppender {
    appender: cairnlog::QueueAppender,
    store: Py<Store>,
}

impl QueueAppender {
    pub(crate) fn new(appender: cairnlog::QueueAppender, store: Py<Store>) -> Self {
        Self { appender, store }
    }

    #[inline(always)]
    fn engine(&self) -> &cairnlog::Store {
        self.store.get().engine()
    }

    #[inline(always)]
    fn append_given(
        &self,
        py: Python<'_>,
        body: &[u8],
        given: &Given<'_>,
    ) -> PyResult<AppendResult> {
        let begin = || given.lend("", body, |message| self.appender.begin_append_and_wait(message));
        Ok(acknowledged(py, begin)?.into())
    }

    fn submit_given(&self, py: Python<'_>, body: &[u8], given: &Given<'_>) -> PyResult<Py<PyAny>> {
        let append = |sink: &_, token| {
            given.lend("", body, |message| self.appender.submit(message, sink, token))
        };
        self.store.get().append_to_future(py, append).map(Bound::unbind)
    }
}

append_method! {
    /// Appends one message to this queue and waits. The arguments are those of `Store.append`.
    QueueAppender.append() -> AppendResult = append_given
}

append_method! {
    /// Appends one message to this queue and returns a future, as `Store.append_async` does.
    QueueAppender.append_async() -> Py<PyAny> = submit_given
}

#[pymethods(crate = "crate::argument")]
impl QueueAppender {
    /// The topic.
    #[getter]
    fn topic(&self) -> &str {
        self.appender.topic()
    }

    /// The number of the queue inside the topic.
    #[getter]
    fn queue_id(&self) -> i32 {
        self.appender.queue_id()
    }

    fn __repr__(&self) -> String {
        format!("QueueAppender({:?}, {})", self.appender.topic(), self.appender.queue_id())
    }
}
