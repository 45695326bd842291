//! How far the jobs of a store are finished, according to its files.

use super::ReadableStore;
use crate::delivery::read::ReadRequest;
use crate::runtime::error::Result;
use crate::state::ConsumerOffsets;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, is_store_topic};
use crate::types::offset::{PhysicalOffset, QueueOffset};

impl ReadableStore {
    /// The physical offset of the first message that is a dead letter, waits for a group, or is
    /// not before the offset of each group of its topic.
    pub(super) fn first_unfinished(&self) -> Result<PhysicalOffset> {
        let mut first = self.max_offset();
        let offsets = ConsumerOffsets::read(self.path())?;
        let groups = offsets.groups();
        for topic in self.topics()?.iter().filter(|topic| !is_store_topic(topic)) {
            let needs = |group: &&String| {
                offsets.has_begun(group, topic)
                    || offsets.has(group, topic)
                    || topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX) == Some(group)
            };
            for queue_id in self.queues_of(topic)? {
                let Some(range) = self.queue_range(topic, queue_id)? else { continue };
                let next = groups.iter().filter(needs).map(|it| offsets.get(it, topic, queue_id));
                let next = next.min().flatten().unwrap_or_default().max(range.start);
                let waiting =
                    offsets.waiting_for_group(topic, queue_id, range.start.get()..next.get());
                let next = waiting.first().map_or(next, QueueOffset::new);
                let request = ReadRequest::new(topic, queue_id, next.to_i64()).max_messages(1);
                let batch = self.read(&request)?;
                first =
                    batch.messages().iter().map(|it| it.physical_offset()).fold(first, Ord::min);
            }
        }
        Ok(first)
    }
}
