//! Finds in the log what a store with queues would look up in them.

use std::path::Path;

use cairnlog::{
    ConsumerOffsets, PROPERTY_REAL_TOPIC, RecordView, Store, StoreOptions, StoreReader,
};

use crate::failure::Failure;
use crate::open;
use crate::rocketmq::{DEAD_LETTER_TOPIC_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::snapshot::{Snapshot, Wanted};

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

    pub(crate) fn snapshot(self) -> Result<Snapshot, Failure> {
        Snapshot::open(self.dir, self.options)
    }

    pub(crate) fn has_topic(self, topic: &str) -> Result<bool, Failure> {
        // Retention may have removed all its messages.
        Ok(!Store::queue_ends_at_removal(self.dir, topic).is_empty()
            || has_message_for(&self.snapshot()?, topic, None)?)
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

/// Whether a message is in a topic, or is delayed for it, from a physical offset on.
pub(crate) fn has_message_for(
    log: &Snapshot,
    topic: &str,
    from_offset: Option<u64>,
) -> Result<bool, Failure> {
    let of_topic = |topic| Wanted { topic: Some(topic), from_offset, ..Wanted::default() };
    let mut is_delayed_for_it = |record: &RecordView<'_>| {
        record.property(PROPERTY_REAL_TOPIC).is_some_and(|it| it == topic)
    };
    Ok(log.has(&of_topic(topic))?
        || log.first(&of_topic(SCHEDULE_TOPIC), &mut is_delayed_for_it)?.is_some()
        || log.first(&of_topic(TIMER_TOPIC), &mut is_delayed_for_it)?.is_some())
}
