//! RocketMQ's light queues (LMQ): more queues that list a message, besides the queue of its own
//! topic.
//!
//! The producer names these queues in the property `INNER_MULTI_DISPATCH`. The broker adds the
//! message's queue offset in each of them as `INNER_MULTI_QUEUE_OFFSET`. Both properties are lists,
//! separated by commas.

use super::RecordView;
use super::properties::{PROPERTY_LIGHT_QUEUE_OFFSETS, PROPERTY_LIGHT_QUEUES};
use crate::types::names::{
    LIGHT_QUEUE_PREFIX, RETRY_TOPIC_PREFIX, SCHEDULE_TOPIC, SYSTEM_TOPIC_PREFIX,
};
use crate::types::offset::QueueOffset;

/// Topics with these prefixes have no messages in light queues, whatever the properties say.
const WITHOUT: [&str; 3] = [RETRY_TOPIC_PREFIX, SYSTEM_TOPIC_PREFIX, SCHEDULE_TOPIC];

/// The position of a message in a light queue. `index` is its queue offset there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LightPosition<'a> {
    pub topic: &'a str,
    pub queue_id: i32,
    pub index: u64,
}

impl RecordView<'_> {
    /// The queue offset of the message in this queue. `None` if the message is not in it.
    ///
    /// A message can be in more queues than its own: RocketMQ also lists it in the light queues
    /// (LMQ) that its property `INNER_MULTI_DISPATCH` names.
    #[must_use]
    #[inline]
    pub fn queue_offset_in(&self, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        if !self.is_queued() {
            return None;
        }
        if self.queue_id() == queue_id && self.topic_bytes() == topic.as_bytes() {
            return Some(self.queue_offset());
        }
        let positions = light_positions(self);
        let position = positions.iter().find(|at| at.topic == topic && at.queue_id == queue_id)?;
        Some(QueueOffset::new(position.index))
    }
}

/// The positions of a message in its light queues.
pub fn light_positions<'a>(record: &RecordView<'a>) -> Vec<LightPosition<'a>> {
    let list = |name| record.properties().find(name).and_then(|list| str::from_utf8(list).ok());
    let (Some(indexes), Some(topics)) =
        (list(PROPERTY_LIGHT_QUEUE_OFFSETS), list(PROPERTY_LIGHT_QUEUES))
    else {
        return Vec::new();
    };
    let own_topic = record.topic_bytes();
    let without = WITHOUT.iter().any(|prefix| own_topic.starts_with(prefix.as_bytes()));
    if without || topics.split(',').count() != indexes.split(',').count() {
        return Vec::new();
    }
    let position = |(topic, index): (&'a str, &str)| {
        let queue_id = if topic.starts_with(LIGHT_QUEUE_PREFIX) { 0 } else { record.queue_id() };
        let index = index.parse().ok()?;
        (topic.as_bytes() != own_topic).then_some(LightPosition { topic, queue_id, index })
    };
    topics.split(',').zip(indexes.split(',')).filter_map(position).collect()
}
