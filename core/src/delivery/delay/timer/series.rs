//! Recurring messages in the timer: the message that is due appends the next one.

use super::times::Times;
use super::wheel::Wheel;
use super::{ScheduleParts, TimerMessages};
use crate::delivery::delay::append::append_next;
use crate::delivery::delay::every::Recurrence;
use crate::delivery::delay::query::Wanted;
use crate::files::codec::properties::PROPERTY_EVERY;
use crate::log::commit_log::MessageView;
use crate::log::writer::Writer;
use crate::runtime::error::Result;

impl Wheel {
    /// Appends the next message of the series to which this one belongs, if any.
    pub(super) fn continue_series(
        &mut self,
        parts: &ScheduleParts,
        writer: &Writer,
        message: &MessageView,
        times: &Times<'_>,
    ) -> Result<()> {
        let (record, offset) = (message.record(), times.age.offset);
        let Some(schedule) = record.property(PROPERTY_EVERY) else { return Ok(()) };
        if self.continued == Some(offset) {
            // The delivery has failed, and is tried again.
            return Ok(());
        }
        if times.due_ms <= self.opened_ms {
            // A crash may have come after the next one was appended, and before this one was.
            let wanted = Wanted { topic: Some(&times.topic), key: times.key.as_deref() };
            let waiting = self.list(parts, &wanted, usize::MAX)?.into_first();
            if waiting.iter().any(|(_, other)| *other > offset) {
                return Ok(());
            }
        }
        let next = Recurrence::of_property(&schedule)
            .and_then(|recurrence| recurrence.next_ms(times.due_ms, parts.clock.wall_ms()));
        match next {
            Ok(next_ms) => {
                let placed = append_next(writer, message, next_ms)?;
                self.continued = Some(offset);
                let key = record.keys().first().map_or_else(String::new, ToString::to_string);
                writer.series.note(&times.topic, &key, placed);
            }
            Err(error) => tracing::error!(%error, offset, "a recurring message ends"),
        }
        Ok(())
    }
}

impl TimerMessages {
    /// The physical offsets of the messages that wait for a topic and have this key, and the queue
    /// offset in the timer's queue up to which they are known.
    pub(in crate::delivery::delay) fn with_key(
        &self,
        parts: &ScheduleParts,
        topic: &str,
        key: &str,
    ) -> Result<(Vec<u64>, u64)> {
        let wanted = Wanted { topic: Some(topic), key: Some(key) };
        self.complete(parts, |wheel| {
            let waiting = wheel.list(parts, &wanted, usize::MAX)?.into_first();
            Ok((waiting.into_iter().map(|(_, offset)| offset).collect(), wheel.next))
        })
    }
}
