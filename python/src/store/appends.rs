//! The methods of a store that append one message.

use pyo3::prelude::*;

use super::Store;
use crate::append_method::append_method;
use crate::append_result::AppendResult;
use crate::blocking::acknowledged;
use crate::message::Given;

append_method! {
    #[doc = include_str!("append.txt")]
    Store.append(topic, queue_id, priority) -> AppendResult = append_given
}

append_method! {
    /// Appends one message and returns a `concurrent.futures.Future` of its AppendResult. The
    /// arguments are those of `Store.append`.
    ///
    /// The message is in the log when this returns, so the future cannot be cancelled. It is done
    /// when `append` would return. Its callbacks run on a thread of the store. They may append, but
    /// must not close the store.
    ///
    /// The futures work with `concurrent.futures`, such as `as_completed`. Callbacks must be short.
    /// Under gevent, give `result` a timeout. Otherwise gevent raises LoopExit if no other greenlet
    /// has work.
    Store.append_async(topic, queue_id, priority) -> Py<PyAny> = submit_given
}

impl Store {
    #[inline(always)]
    fn append_given(
        &self,
        py: Python<'_>,
        topic: &str,
        body: &[u8],
        given: &Given<'_>,
    ) -> PyResult<AppendResult> {
        let begin =
            || given.lend(topic, body, |message| self.engine.begin_append_and_wait(message));
        Ok(acknowledged(py, begin)?.into())
    }

    fn submit_given(
        &self,
        py: Python<'_>,
        topic: &str,
        body: &[u8],
        given: &Given<'_>,
    ) -> PyResult<Py<PyAny>> {
        let append = |sink: &_, token| {
            given.lend(topic, body, |message| self.engine.submit(message, sink, token))
        };
        self.append_to_future(py, append).map(Bound::unbind)
    }
}
