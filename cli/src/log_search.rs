//! Finds in the log what a store with queues would look up in them.

use std::path::Path;

use cairnlog::{
    ConsumerOffsets, LogEntry, MessageView, PROPERTY_REAL_TOPIC, PhysicalOffset, RecordView, Store,
    StoreOptions, StoreReader,
};

use crate::failure::Failure;
use crate::open;
use crate::rocketmq::{DEAD_LETTER_TOPIC_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::sys::interrupt;

#[derive(Clone, Copy)]
pub(crate) struct LogSearch<'a> {
    pub(crate) dir: &'a Path,
    pub(crate) options: &'a StoreOptions,
}

impl LogSearch<'_> {
    /// Finds jobs, also those that are only in the log.
    pub(crate) fn reader(self) -> cairnlog::Result<StoreReader> {
        open::queues(self.dir, self.options)
    }

    /// The first wanted message at or after the record at `from`. Passes over damage.
    pub(crate) fn first_from(
        self,
        from: PhysicalOffset,
        is_wanted: &mut dyn FnMut(&RecordView<'_>) -> bool,
    ) -> Result<Option<MessageView>, Failure> {
        for part in open::log_parts(self.dir, self.options)? {
            for entry in part.entries(from.max(part.min_offset())) {
                interrupt::check()?;
                if let Ok(LogEntry::Message(message)) = entry
                    && is_wanted(&message.record())
                {
                    return Ok(Some(message));
                }
            }
        }
        Ok(None)
    }

    /// The first wanted message of the log.
    pub(crate) fn first(
        self,
        is_wanted: &mut dyn FnMut(&RecordView<'_>) -> bool,
    ) -> Result<Option<MessageView>, Failure> {
        self.first_from(PhysicalOffset::new(0), is_wanted)
    }

    pub(crate) fn has_topic(self, topic: &str) -> Result<bool, Failure> {
        // Retention may have removed all its messages.
        Ok(!Store::queue_ends_at_removal(self.dir, topic).is_empty()
            || self.first(&mut |record| is_for(record, topic))?.is_some())
    }

    /// Fails if no group can have this name.
    pub(crate) fn has_dead_letters(self, group: &str) -> Result<bool, Failure> {
        Store::check_group(group)?;
        self.has_topic(&format!("{DEAD_LETTER_TOPIC_PREFIX}{group}"))
    }

    /// A store keeps its groups when a user deletes its queues.
    pub(crate) fn has_group(self, group: &str) -> Result<bool, Failure> {
        Ok(ConsumerOffsets::read(self.dir)?.groups().iter().any(|name| name == group))
    }
}

/// Whether a message is in a topic, or is delayed for it.
pub(crate) fn is_for(record: &RecordView<'_>, topic: &str) -> bool {
    let own = record.topic();
    let is_delayed = [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&&*own);
    own == topic || is_delayed && record.property(PROPERTY_REAL_TOPIC).is_some_and(|it| it == topic)
}
