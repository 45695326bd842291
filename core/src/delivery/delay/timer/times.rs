//! What the properties of a record say about its time in the timer.

use std::borrow::Cow;

use crate::files::codec::RecordView;
use crate::files::codec::properties::{
    PROPERTY_CANCELS, PROPERTY_DELIVER_MS, PROPERTY_DUE, PROPERTY_REAL_TOPIC, PROPERTY_ROLLED,
    PROPERTY_UNIQUE_KEY,
};
use crate::options::delay_levels::{TIMER_PRECISION_MS, timer_interval};
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::AppendResult;

#[derive(Debug)]
pub(super) struct Times<'a> {
    /// The time by which RocketMQ sorts. The message is due in the second after it.
    pub(super) out_ms: i64,
    /// When the message is due.
    pub(super) due_ms: i64,
    pub(super) topic: Cow<'a, str>,
    pub(super) key: Option<Cow<'a, str>>,
    /// The identity of the message that this record cancels.
    pub(super) cancels: Option<String>,
    pub(super) age: Age,
}

/// Tells which of two records of one key came first.
#[derive(Debug, Clone, Copy)]
pub(super) struct Age {
    pub(super) offset: u64,
    born_ms: i64,
    /// Whether the record was appended again while it waited.
    pub(super) is_copy: bool,
}

impl Age {
    /// The age of a record that was just appended.
    pub(super) fn of_new(placed: &AppendResult) -> Self {
        let (offset, born_ms) = (placed.physical_offset.get(), placed.store_timestamp_ms);
        Self { offset, born_ms, is_copy: false }
    }

    /// Whether this record, or the one of which it is a copy, was appended before another one.
    pub(super) fn is_before(&self, other: &Self) -> bool {
        let is_older = self.born_ms < other.born_ms;
        match other.is_copy {
            true => is_older,
            // A copy can be newer than the record that cancelled its message.
            false => self.offset < other.offset || self.is_copy && is_older,
        }
    }
}

impl<'a> Times<'a> {
    /// `None` if the record has no time.
    pub(super) fn of(record: &RecordView<'a>) -> Option<Self> {
        let number = |name| record.property(name)?.parse::<i64>().ok();
        let out_ms = number(PROPERTY_DUE)?;
        let end_ms = out_ms.saturating_add(TIMER_PRECISION_MS);
        let exact = number(PROPERTY_DELIVER_MS).filter(|due| (out_ms..=end_ms).contains(due));
        let topic = record.property(PROPERTY_REAL_TOPIC).unwrap_or_default();
        let key = record.property(PROPERTY_UNIQUE_KEY);
        let cancels = record.property(PROPERTY_CANCELS).map(|cancelled| {
            // RocketMQ 5.3 names topic and key, later versions only the key.
            let has_topic = key.as_ref() != Some(&cancelled)
                && cancelled.strip_prefix(&*topic).is_some_and(|key| key.starts_with('+'));
            if has_topic { cancelled.into_owned() } else { identity(&topic, &cancelled) }
        });
        Some(Self {
            out_ms,
            due_ms: exact.unwrap_or(end_ms),
            topic,
            key,
            cancels,
            age: Age {
                offset: record.physical_offset().get(),
                born_ms: record.born_timestamp_ms(),
                is_copy: record.properties().find(PROPERTY_ROLLED).is_some(),
            },
        })
    }

    /// Whether an older record has the same message. The offset that a record names can also be one
    /// of another store, from which the record was copied.
    pub(super) fn is_copy_of(&self, older: &RecordView<'_>) -> bool {
        older.topic_bytes() == TIMER_TOPIC.as_bytes()
            && Times::of(older).is_some_and(|older| {
                older.age.offset < self.age.offset
                    && older.age.born_ms == self.age.born_ms
                    && older.identity() == self.identity()
            })
    }

    /// The last slot in which the message can wait that a record cancels. A late message waits in
    /// the slot that was present.
    pub(super) fn last_slot_ms(&self, marker: &RecordView<'_>) -> i64 {
        self.out_ms.max(timer_interval(marker.store_timestamp_ms()))
    }

    /// Topic and key. Distinguishes messages with the same time. Empty without a key.
    pub(super) fn identity(&self) -> String {
        self.key.as_ref().map_or_else(String::new, |key| identity(&self.topic, key))
    }
}

fn identity(topic: &str, key: &str) -> String {
    format!("{topic}+{key}")
}

/// The due time and the identity of a message that RocketMQ delivered from its timer. `None` for
/// other records.
pub(in crate::delivery::delay) fn name_in_timer(
    delivered: &RecordView<'_>,
) -> Option<(i64, String)> {
    let times = Times::of(delivered)?;
    let is_waiting = delivered.topic_bytes() == TIMER_TOPIC.as_bytes();
    let times = Times { topic: delivered.topic(), ..times };
    (!is_waiting && times.key.is_some()).then(|| (times.out_ms, times.identity()))
}
