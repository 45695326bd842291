//! The one place where an append can leave the log: the engine takes over a message that has a
//! delay, a TTL, a priority or a unique key.

use std::sync::Arc;

use super::{Appender, RecordWriter};
use crate::commit_log::RecordBuilder;
use crate::commit_log::StoredBody;
use crate::files::codec::inherited::own_properties;
use crate::flush::store_closed;
use crate::runtime::error::{Error, Result, needs_engine};
use crate::types::message::Message;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::AppendResult;

/// Writes the records of jobs. The log has checked their append, and acknowledges it afterwards.
pub trait JobWriter: Send + Sync {
    /// Writes a message that may be a job. Its topic and queue id are checked.
    fn write_job(&self, records: &RecordWriter<'_>, message: Message<'_>) -> Result<AppendResult>;

    /// Writes a message with a delay level, whose delay begins now.
    fn write_level_from_now(
        &self,
        records: &RecordWriter<'_>,
        message: &Message<'_>,
        topic: &str,
        real_queue_id: i32,
        level: u32,
    ) -> Result<AppendResult>;

    /// Calls `write`, whose records go to a topic in which jobs wait.
    fn track_waiting_jobs(&self, write: &dyn Fn() -> Result<AppendResult>) -> Result<AppendResult>;
}

impl Appender {
    #[inline]
    pub(super) fn job_writer(&self) -> Result<Option<Arc<dyn JobWriter>>> {
        self.job_writer.get().map(|writer| writer.upgrade().ok_or_else(store_closed)).transpose()
    }

    /// Writes a message that may be a job, be a pack, involve compression, or have properties of
    /// the store. The caller has checked `topic` and `queue_id`.
    #[cold]
    pub(super) fn write_possible_job(
        &self,
        builder: &RecordBuilder,
        message: &Message<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<AppendResult> {
        let stored = StoredBody::of(message, self.options.max_message_size_bytes)?;
        let message = &stored.message();
        let properties =
            if builder.are_new() { own_properties(message)? } else { message.properties.to_vec() };
        let message = Message { topic, queue_id, properties: &properties, ..*message };
        if let Some(writer) = self.job_writer()? {
            return writer.write_job(&RecordWriter { appender: self, builder }, message);
        }
        if message.has_job_options() || builder.level(&message, topic)? > 0 {
            return Err(no_jobs());
        }
        self.write_now(builder, &message, topic, queue_id)
    }

    /// Calls `write`, and tells the engine if jobs wait in this topic.
    #[inline(always)]
    pub(super) fn tracking_waiting_jobs(
        &self,
        topic: &str,
        write: impl Fn() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        if [TIMER_TOPIC, SCHEDULE_TOPIC].contains(&topic)
            && let Some(writer) = self.job_writer()?
        {
            return writer.track_waiting_jobs(&write);
        }
        write()
    }
}

pub(super) fn no_jobs() -> Error {
    needs_engine("a delay, deliver_at, expires, priority or unique_key")
}
