//! How far consumer groups have consumed their queues.

use std::ops::Range;

use super::groups::GroupProgress;
use crate::collections::{OrderedMap, OrderedSet};
use crate::state::ConsumerOffsets;
use crate::types::names::{RETRY_TOPIC_PREFIX, retry_topics};
use crate::types::offset::QueueOffset;

impl ConsumerOffsets {
    /// How far a group has consumed each queue, sorted.
    ///
    /// `queues` returns the queues of a topic, each with the queue offset of its first message and
    /// the one after its last. `waiting` is the number of the group's messages that wait for a
    /// retry, as [`LogReader::waiting_retries`](crate::LogReader::waiting_retries) counts them.
    /// They count as messages of the group's retry topic.
    ///
    /// # Errors
    ///
    /// Those of `queues`.
    pub fn progress<E>(
        &self,
        group: &str,
        waiting: u64,
        mut queues: impl FnMut(&str) -> Result<Vec<(i32, Range<QueueOffset>)>, E>,
    ) -> Result<Vec<GroupProgress>, E> {
        let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        let mut committed: OrderedMap<String, OrderedMap<i32, QueueOffset>> = OrderedMap::new();
        for (topic, queue_id, offset) in self.queues_of(group) {
            committed.entry(topic).or_default().insert(queue_id, offset);
        }
        let mut begun: OrderedSet<String> = self.begun(group).into_iter().collect();
        begun.extend(retry_topics(group));
        let topics: OrderedSet<_> = committed.keys().chain(&begun).cloned().collect();
        let mut progress = Vec::new();
        for topic in topics {
            let committed = committed.remove(&topic).unwrap_or_default();
            let mut ranges: OrderedMap<_, _> = queues(&topic)?.into_iter().collect();
            ranges.retain(|queue_id, _| begun.contains(&topic) || committed.contains_key(queue_id));
            for queue_id in committed.keys() {
                ranges.entry(*queue_id).or_default();
            }
            if topic == retry_topic && waiting > 0 {
                let end = &mut ranges.entry(0).or_default().end;
                *end = QueueOffset::new(end.get() + waiting);
            }
            progress.extend(ranges.into_iter().map(|(queue_id, range)| GroupProgress {
                topic: topic.clone(),
                queue_id,
                committed: committed.get(&queue_id).copied().unwrap_or(range.start),
                min_offset: range.start,
                max_offset: range.end,
            }));
        }
        Ok(progress)
    }
}
