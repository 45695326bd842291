//! Which messages of a queue a group has finished, and which ones its consumers have.

use std::ops::Range;

use super::Contents;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::rules::history::saved_count;
use crate::delivery::group::rules::position::Attempts;
use crate::delivery::group::rules::record::has_failed_jobs_of;
use crate::files::codec::RecordView;
use crate::job_types::jobs::JobState;
use crate::jobs::GroupStates;
use crate::state::ConsumerOffsets;
use crate::state::OffsetSet;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, SYSTEM_GROUP_PREFIX, topics_of_failed};

/// The position of a group in one queue. The lists have queue offsets, and are sorted.
#[derive(Debug)]
pub(crate) struct Consumed {
    pub(crate) done: Vec<Range<u64>>,
    pub(in crate::delivery::group) running: Vec<Range<u64>>,
    /// The messages that have failed in an orderly queue.
    pub(in crate::delivery::group) failed: Vec<u64>,
}

impl Consumed {
    pub(super) const NOTHING: &Self =
        &Self { done: Vec::new(), running: Vec::new(), failed: Vec::new() };

    pub(super) fn without_consumers(done: &OffsetSet) -> Self {
        Self { done: done.runs().collect(), running: Vec::new(), failed: Vec::new() }
    }

    /// Only those messages of a queue are unfinished that wait for the next group.
    pub(super) fn for_next_group(
        offsets: &ConsumerOffsets,
        topic: &str,
        queue_id: i32,
        range: Range<u64>,
    ) -> Self {
        let waiting = offsets.waiting_for_group(topic, queue_id, range.clone());
        Self::without_consumers(&OffsetSet::from(range).difference(&waiting))
    }

    pub(super) fn is_running(&self, offset: u64) -> bool {
        let after = self.running.partition_point(|run| run.end <= offset);
        self.running.get(after).is_some_and(|run| run.start <= offset)
    }
}

/// The positions of one group, by topic and queue id.
pub(super) type GroupPositions = OrderedMap<String, OrderedMap<i32, Consumed>>;

/// The positions of all groups of a store.
pub(crate) trait Positions {
    /// Tells which groups there are, and which topics they consume.
    fn offsets(&self) -> &ConsumerOffsets;
    fn consumed(&self, group: &str, topic: &str, queue_id: i32) -> Consumed;
    fn attempts(&self, group: &str, topic: &str, queue_id: i32, offset: u64) -> Attempts;
}

impl Positions for &Groups {
    fn offsets(&self) -> &ConsumerOffsets {
        self.collect();
        &self.offsets
    }

    fn consumed(&self, group: &str, topic: &str, queue_id: i32) -> Consumed {
        if let Some(finished) = self.offsets.finished_before_start(group, topic, queue_id) {
            return Consumed::without_consumers(&finished);
        }
        self.with_queue(group, topic, queue_id, |queue| Consumed {
            done: std::iter::once(0..queue.next()).chain(queue.done()).collect(),
            running: queue.running(),
            failed: queue.failed(),
        })
    }

    fn attempts(&self, group: &str, topic: &str, queue_id: i32, offset: u64) -> Attempts {
        self.with_queue(group, topic, queue_id, |queue| queue.attempts(offset))
    }
}

/// The positions as a reader finds them in the files.
pub(crate) struct SavedPositions {
    pub(crate) offsets: ConsumerOffsets,
    /// Whether a process has the store open. Otherwise no job runs.
    pub(crate) is_open: bool,
}

impl Positions for SavedPositions {
    fn offsets(&self) -> &ConsumerOffsets {
        &self.offsets
    }

    fn consumed(&self, group: &str, topic: &str, queue_id: i32) -> Consumed {
        if let Some(finished) = self.offsets.finished_before_start(group, topic, queue_id) {
            return Consumed::without_consumers(&finished);
        }
        let next = self.offsets.get(group, topic, queue_id).unwrap_or_default().get();
        let delivery_state = self.offsets.delivery_state(group, topic, queue_id);
        let done = std::iter::once(0..next).chain(delivery_state.done.runs()).collect();
        let running =
            if self.is_open { self.offsets.running(group, topic, queue_id) } else { Vec::new() };
        let failed = delivery_state
            .attempts
            .iter()
            .filter(|(_, failed_attempts)| *failed_attempts > 0)
            .map(|(at, _)| *at);
        Consumed { running, done, failed: failed.collect() }
    }

    fn attempts(&self, group: &str, topic: &str, queue_id: i32, offset: u64) -> Attempts {
        let delivery_state = self.offsets.delivery_state(group, topic, queue_id);
        let of = |list: &[(u64, i32)]| list.iter().find(|it| it.0 == offset).map_or(0, |it| it.1);
        let failed_attempts = of(&delivery_state.attempts);
        let crashes = saved_count(of(&delivery_state.crashes));
        Attempts { failed_attempts, crashes, ..Attempts::default() }
    }
}

impl GroupStates for SavedPositions {
    fn consumer_offsets(&self) -> &ConsumerOffsets {
        &self.offsets
    }

    fn state_of(&self, group: &str, record: &RecordView<'_>) -> JobState {
        let consumed = self.consumed(group, &record.topic(), record.queue_id());
        match record.queue_offset().get() {
            offset if consumed.is_running(offset) => JobState::Running,
            offset if consumed.done.iter().any(|run| run.contains(&offset)) => JobState::Finished,
            _ => JobState::Ready,
        }
    }
}

/// The positions of one group or of all, by name. With a `topic`, a group has only this one, and
/// those of its retries and dead letters. A group that is named has it also before it consumes it.
pub(super) fn read(
    positions: &dyn Positions,
    contents: &Contents<'_>,
    group: Option<&str>,
    topic: Option<&str>,
) -> OrderedMap<String, GroupPositions> {
    let offsets = positions.offsets();
    let of_group = |name: &str| {
        let with_offsets = offsets.queues_of(name).into_iter().map(|(topic, ..)| topic);
        let mut topics: OrderedSet<_> = with_offsets.chain(offsets.begun(name)).collect();
        topics
            .retain(|one| topic.is_none_or(|topic| topic == one) || has_failed_jobs_of(name, one));
        topics.extend(topics_of_failed(name));
        topics.extend(group.and(topic).map(str::to_owned));
        let with_queues = |topic: String| {
            let ids = contents.ranges(&topic).map(|(queue_id, _)| queue_id);
            let queues = ids.map(|id| (id, positions.consumed(name, &topic, id))).collect();
            (topic, queues)
        };
        (name.to_owned(), topics.into_iter().map(with_queues).collect())
    };
    if let Some(name) = group {
        return OrderedMap::from([of_group(name)]);
    }
    // A deleted group still has its dead letters.
    let with_letters = contents.topics().filter_map(|it| it.strip_prefix(DEAD_LETTER_TOPIC_PREFIX));
    let mut names: OrderedSet<_> = with_letters.map(str::to_owned).collect();
    names.extend(offsets.groups());
    let names = names.into_iter().filter(|name| !name.starts_with(SYSTEM_GROUP_PREFIX));
    names.map(|name| of_group(&name)).collect()
}

/// The parts of `ranges` that are in none of `removed`. Both are sorted, and so is the result.
pub(crate) fn without(
    ranges: impl IntoIterator<Item = Range<u64>>,
    removed: &[Range<u64>],
) -> Vec<Range<u64>> {
    let mut left = Vec::new();
    for Range { mut start, end } in ranges {
        let later = removed.iter().skip(removed.partition_point(|gap| gap.end <= start));
        for gap in later.take_while(|gap| gap.start < end) {
            left.extend((start < gap.start).then_some(start..gap.start));
            start = start.max(gap.end);
        }
        left.extend((start < end).then_some(start..end));
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_lose_what_is_removed() {
        assert_eq!(without([0..10, 12..20], &[0..0, 2..3, 8..13, 19..30]), [0..2, 3..8, 13..19]);
        assert_eq!(without([3..3, 4..6], &[0..4, 4..6]), []);
    }
}
