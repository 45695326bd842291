//! Writes control records: records that change the job table, and are no jobs.
//!
//! They go to the topic of RocketMQ's timer, in the form of a marker that cancels nothing. So a
//! broker passes them, and no consumer gets them. No write here waits for its sync.

use cairnlog_log::internals::{Finish, Limits};

use super::Writer;
use crate::files::codec::properties::{
    PROPERTY_CANCELS, PROPERTY_CONTROL_KIND, PROPERTY_DUE, PROPERTY_REAL_QUEUE_ID,
    PROPERTY_REAL_TOPIC,
};
use crate::jobs::handover_records::KIND_HANDOVER;
use crate::jobs::{KIND_OUTBOX, OutboxRecord};
use crate::options::delay_levels::timer_interval;
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::AppendResult;

impl Writer {
    /// Writes a control record that has only a body. Its `kind` says what the body means.
    pub(crate) fn write_control(&self, kind: &str, body: &[u8], now_ms: i64) -> Result<()> {
        self.write_as_control(Message::new(TIMER_TOPIC, body), kind, now_ms).map(drop)
    }

    /// Writes a control record for the clients of a cluster, which find it by its keys.
    pub(crate) fn write_handover_record(
        &self,
        keys: &[String],
        body: &[u8],
    ) -> Result<AppendResult> {
        let keys: Vec<_> = keys.iter().map(String::as_str).collect();
        let control = Message::new(TIMER_TOPIC, body).keys(&keys);
        self.write_as_control(control, KIND_HANDOVER, self.clock.wall_ms())
    }

    /// Writes what the store must remember of an outbox, in as many control records as that takes.
    pub(crate) fn write_outbox_record(&self, control: &OutboxRecord, now_ms: i64) -> Result<()> {
        control.encode().iter().try_for_each(|body| self.write_control(KIND_OUTBOX, body, now_ms))
    }

    /// Gives a message the properties of a control record, and writes it.
    pub(super) fn write_as_control(
        &self,
        message: Message<'_>,
        kind: &str,
        now_ms: i64,
    ) -> Result<AppendResult> {
        let due = timer_interval(now_ms).to_string();
        let mut properties = vec![
            (PROPERTY_CONTROL_KIND, kind),
            (PROPERTY_DUE, &*due),
            (PROPERTY_CANCELS, PROPERTY_CONTROL_KIND),
            (PROPERTY_REAL_TOPIC, TIMER_TOPIC),
            (PROPERTY_REAL_QUEUE_ID, "0"),
        ];
        properties.extend(message.properties);
        self.write_to_timer(&message.properties(&properties))
    }

    /// Writes a marker or a control record. The log itself tracks each record of this topic.
    pub(super) fn write_to_timer(&self, message: &Message<'_>) -> Result<AppendResult> {
        self.log.append_internal(Limits::None, Finish::Commit, |records| {
            records.write_message(message, TIMER_TOPIC, 0)
        })
    }
}
