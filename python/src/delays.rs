//! Delayed messages that are not delivered yet.

use pyo3::prelude::*;

use crate::view::MessageView;

/// The scheduled messages, with a delivery time or a delay level, from `Store.delays`.
#[pyclass(frozen, get_all, module = "cairnlog")]
pub(crate) struct DelayedMessages {
    /// How many messages match, also those after `limit`.
    count: u64,
    /// The messages that are delivered first, sorted by time.
    first: Vec<Py<DelayedMessage>>,
}

/// A scheduled message, and when and where it will be delivered.
#[pyclass(frozen, get_all, module = "cairnlog")]
pub(crate) struct DelayedMessage {
    /// When consumers get the message, in milliseconds since the Unix epoch.
    deliver_at_ms: i64,
    /// The topic.
    topic: String,
    /// The number of the queue inside the topic.
    queue_id: i32,
    /// The schedule of a recurring job from `Store.every`, or None for any other message.
    every: Option<String>,
    /// The message as it is stored until delivery. Its own topic is one of RocketMQ's.
    message: Py<MessageView>,
}

impl DelayedMessages {
    pub(crate) fn new(py: Python<'_>, found: cairnlog::DelayedMessages) -> PyResult<Self> {
        let delay = |delay: cairnlog::DelayedMessage| {
            let cairnlog::DelayedMessage { deliver_at_ms, topic, queue_id, every, message } = delay;
            let message = Py::new(py, MessageView::from(message))?;
            Py::new(py, DelayedMessage { deliver_at_ms, topic, queue_id, every, message })
        };
        let first = found.first.into_iter().map(delay).collect::<PyResult<_>>()?;
        Ok(Self { count: found.count, first })
    }
}

#[pymethods]
impl DelayedMessages {
    fn __repr__(&self) -> String {
        format!("DelayedMessages(count={}, first=<{} messages>)", self.count, self.first.len())
    }
}

#[pymethods]
impl DelayedMessage {
    fn __repr__(&self) -> String {
        let Self { deliver_at_ms, topic, queue_id, .. } = self;
        format!("DelayedMessage({topic:?}, {queue_id}, deliver_at_ms={deliver_at_ms})")
    }
}
