//! Writes the records in which delayed messages wait.

use cairnlog_log::internals::{Delayed, RecordWriter};

use super::Writer;
use crate::files::codec::QueueKind;
use crate::files::codec::record::NewRecord;
use crate::options::delay_levels::with_begin;
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::offset::AppendResult;

impl Writer {
    /// Writes a message with a delay level. `now_ms` is from `ClockSteps::hold`, whose guard the
    /// caller keeps during this call.
    pub(super) fn write_level(
        &self,
        records: &RecordWriter<'_>,
        message: &Message<'_>,
        topic: &str,
        real_queue_id: i32,
        level: u32,
        now_ms: i64,
    ) -> Result<AppendResult> {
        let builder = records.builder();
        self.check_can_wait(builder)?;
        let own_delay = with_begin(builder.own_delay(level), self.begin_of_delay(now_ms));
        let Delayed { record: new_record, queue_id } =
            builder.delayed(message, topic, real_queue_id, level, &own_delay)?;
        let queue = (SCHEDULE_TOPIC, queue_id);
        self.track_job_record(|| {
            self.write_waiting(records, &new_record, queue, topic, real_queue_id)
        })
    }

    /// The present time, if the next record will get a later store time because the clock was set
    /// back. The record of a delay level must then say when its delay begins.
    pub(crate) fn begin_of_delay(&self, now_ms: i64) -> Option<i64> {
        (self.log.last_timestamp_ms() > self.clock.wall_ms()).then_some(now_ms)
    }

    /// Writes the record of a delayed message to the queue where it waits. The message already
    /// counts as one of its real topic: a topic with inner batches refuses it, and a new topic
    /// takes no inner batches after it.
    pub(super) fn write_waiting(
        &self,
        records: &RecordWriter<'_>,
        new_record: &NewRecord<'_>,
        (waiting_topic, waiting_queue_id): (&str, i32),
        topic: &str,
        real_queue_id: i32,
    ) -> Result<AppendResult> {
        let real = self.topics.queue(topic, real_queue_id);
        let appended = records.with_append_lock(|lock| {
            real.topic.check_kind(QueueKind::Simple)?;
            let appended = lock.write(new_record, waiting_topic, waiting_queue_id)?;
            real.topic.set_kind(QueueKind::Simple);
            Ok(appended)
        })?;
        self.register_queue(topic, real_queue_id);
        Ok(appended)
    }
}
