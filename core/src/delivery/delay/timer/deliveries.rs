//! Deliveries that the files of the timer do not report.

use std::collections::HashSet;

use super::times::Times;
use crate::files::mapped::MappedFileQueue;
use crate::log::commit_log::{MessageView, find_at};

/// The deliveries that only the log of the store shows.
#[derive(Debug, Default)]
pub(in crate::delivery::delay) struct Deliveries {
    /// The physical offsets of the records that waited.
    pub(in crate::delivery::delay) records: HashSet<u64>,
    /// Due times and keys, of messages that RocketMQ delivered.
    pub(in crate::delivery::delay) keys: HashSet<(i64, String)>,
}

impl Deliveries {
    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty() && self.keys.is_empty()
    }

    /// Whether the message was delivered whose record is at a physical offset.
    pub(super) fn have(&self, log: &MappedFileQueue, offset: u64) -> bool {
        let has_key = |message: MessageView| {
            let name = Times::of(&message.record()).map(|times| (times.out_ms, times.identity()));
            name.is_some_and(|name| self.keys.contains(&name))
        };
        self.records.contains(&offset)
            || !self.keys.is_empty() && find_at(log, offset).is_some_and(has_key)
    }
}
