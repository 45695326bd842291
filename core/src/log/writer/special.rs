//! Messages that need more than a record: with a time, with an end, with a priority, or with a
//! key against duplicates.

use super::Writer;
use super::unique_key::unique_key;
use crate::files::codec::properties::{
    PROPERTY_DELIVER_MS, PROPERTY_DUE, PROPERTY_EVERY, PROPERTY_EXPIRES, PROPERTY_PRIORITY,
    PROPERTY_UNIQUE_KEY, TIMER_PROPERTIES,
};
use crate::files::codec::record::sys_flag;
use crate::log::commit_log::RecordBuilder;
use crate::options::delay_levels::{encode_own_delay, timer_interval};
use crate::runtime::error::{Error, Result};
use crate::types::message::{Due, Message, milliseconds};
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::AppendResult;
use crate::types::status::Status;

impl Writer {
    /// Writes a message for which [`Message::is_special`] is true. `topic` and `queue_id` are
    /// checked. `every` is the schedule of a recurring message.
    #[cold]
    pub(super) fn write_special(
        &self,
        builder: &RecordBuilder,
        message: &Message<'_>,
        topic: &str,
        queue_id: i32,
        every: Option<&str>,
    ) -> Result<AppendResult> {
        let transaction = message.sys_flag & sys_flag::TRANSACTION_TYPE;
        if ![sys_flag::TRANSACTION_NONE, sys_flag::TRANSACTION_COMMIT].contains(&transaction) {
            let what = "an open transaction cannot have delay, deliver_at, expires, priority or \
                        unique_key";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        if message.unique_key.is_some_and(|key| key.is_empty() || key.contains('\u{2}')) {
            let what = "unique_key is empty or holds 0x02";
            return Err(Error::new(Status::PropertiesIllegal, what));
        }
        let Message { due, expires, priority, .. } = *message;
        let queue_id = match priority {
            0 => queue_id,
            _ => self.queue_of_priority(topic, priority)?,
        };
        let plain = Message { topic, queue_id, ..message.without_special() };
        let has_level = builder.delay_level(&plain, topic)? > 0;
        if has_level && (due != Due::Now || expires.is_some()) {
            let what = "a message with a delay level cannot have delay, deliver_at or expires";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        let now_ms = self.clock.wall_ms();
        let due_ms = due.at_ms(now_ms);
        self.clock.check_not_seconds(due_ms, "deliver_at")?;
        // The end is counted from the time at which consumers can get the message.
        let end = expires.map(|after| due_ms.max(now_ms).saturating_add(milliseconds(after)));
        let end = end.map(|end| end.to_string());
        let priority = (priority > 0).then(|| priority.to_string());
        let own = |name: &str| {
            !(TIMER_PROPERTIES.contains(&name)
                || name == PROPERTY_EXPIRES
                || name == PROPERTY_PRIORITY && priority.is_some()
                || name == PROPERTY_UNIQUE_KEY && message.unique_key.is_some())
        };
        let mut properties: Vec<_> =
            message.properties.iter().copied().filter(|(name, _)| own(name)).collect();
        properties.extend(end.as_deref().map(|end| (PROPERTY_EXPIRES, end)));
        properties.extend(priority.as_deref().map(|priority| (PROPERTY_PRIORITY, priority)));
        properties.extend(every.map(|schedule| (PROPERTY_EVERY, schedule)));
        properties.extend(message.unique_key.map(|key| (PROPERTY_UNIQUE_KEY, key)));
        let plain = Message { properties: &properties, ..plain };
        let write = || match due_ms <= now_ms {
            true => self.write_message(builder, &plain),
            false => self.write_timed(builder, &plain, due, now_ms),
        };
        match message.unique_key {
            Some(key) => self.deduplicator.write(&self.log, topic, key, now_ms, write),
            None => write(),
        }
    }

    /// Writes a message that waits in RocketMQ's timer.
    fn write_timed(
        &self,
        builder: &RecordBuilder,
        message: &Message<'_>,
        due: Due,
        now_ms: i64,
    ) -> Result<AppendResult> {
        let due_ms = due.at_ms(now_ms);
        let own_delay = match due {
            Due::After(delay) => encode_own_delay(delay),
            Due::At(_) | Due::Now => Vec::new(),
        };
        // The message waits with those that are due until this time plus the precision.
        let slot_ms = timer_interval(due_ms - 1);
        let (due, slot) = (due_ms.to_string(), slot_ms.to_string());
        let mut properties = message.properties.to_vec();
        let has_key = properties.iter().any(|(name, _)| *name == PROPERTY_UNIQUE_KEY);
        // A producer needs a key to cancel the message.
        let key = (!has_key).then(|| unique_key(self.options.store_host, now_ms));
        properties.extend(key.as_deref().map(|key| (PROPERTY_UNIQUE_KEY, key)));
        properties.extend([(PROPERTY_DELIVER_MS, &*due), (PROPERTY_DUE, &*slot)]);
        let message = Message { properties: &properties, ..*message };
        let new_record = builder.timed(&message, (message.topic, message.queue_id), &own_delay)?;
        self.write_waiting(&new_record, (TIMER_TOPIC, 0), message.topic, message.queue_id)
    }
}
