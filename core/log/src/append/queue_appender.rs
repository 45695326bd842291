//! Appends to a queue that was looked up once.

use std::sync::Arc;

use super::{Appender, Pending};
use crate::commit_log::QueueState;
use crate::flush::CompletionSink;
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

/// One queue of a topic, from [`Log::queue`](crate::Log::queue). Its calls ignore the topic and the
/// queue id of a message, and so are faster than those of the log.
#[derive(Debug, Clone)]
pub struct QueueAppender {
    pub(crate) appender: Arc<Appender>,
    pub(crate) queue: Arc<QueueState>,
}

impl QueueAppender {
    /// The topic.
    #[must_use]
    pub fn topic(&self) -> &str {
        self.queue.topic_name()
    }

    /// The queue of the topic.
    #[must_use]
    pub fn queue_id(&self) -> i32 {
        self.queue.queue_id
    }

    /// Like [`Log::append`](crate::Log::append), with its errors.
    pub fn append(&self, message: &Message<'_>) -> Result<AppendResult> {
        let appender = &*self.appender;
        let queue = &*self.queue;
        let append = || appender.acknowledge_now(appender.write_to_queue(message, queue)?, message);
        appender.fast_path_or(message, Some(queue), |appended| appended, append)
    }

    /// Like [`Log::begin_append`](crate::Log::begin_append), with its errors.
    pub fn begin_append(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        let appender = &*self.appender;
        let queue = &*self.queue;
        let append =
            || appender.acknowledge_later(appender.write_to_queue(message, queue)?, message);
        appender.fast_path_or(message, Some(queue), |appended| (appended, Pending::done()), append)
    }

    /// Like [`Log::append_to_sink`](crate::Log::append_to_sink), with its errors.
    pub fn append_to_sink(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        let appender = &*self.appender;
        let queue = &*self.queue;
        appender.start_completions()?;
        let write = || appender.write_to_queue(message, queue);
        let appended = appender.fast_path_or(message, Some(queue), |appended| appended, write)?;
        appender.submit(appended, message, sink, token)
    }

    /// Like [`QueueAppender::append_to_sink`], for a caller that needs only the sink's result.
    pub fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        self.append_to_sink(message, sink, token).map(drop)
    }
}
