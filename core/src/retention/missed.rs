//! Warns about messages that were removed before a group had consumed them, and about removed dead
//! letters.

use crate::collections::OrderedMap;
use crate::delivery::group::{GroupProgress, Groups};
use crate::indexes::consume_queue::ConsumeQueues;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, SYSTEM_GROUP_PREFIX};

/// Calls `remove`, which removes the first messages of queues. Logs a warning for each group
/// that has missed messages or lost dead letters.
pub(super) fn warn_of_missed<T>(
    groups: &Groups,
    queues: &ConsumeQueues,
    remove: impl FnOnce() -> T,
) -> T {
    let names = groups.names().into_iter().filter(|name| !name.starts_with(SYSTEM_GROUP_PREFIX));
    let ranges_of = |topic: &str| Ok::<_, !>(queues.ranges_of(topic));
    let before: Vec<(String, Vec<GroupProgress>)> = names
        .map(|name| {
            let Ok(progress) = groups.offsets.progress(&name, 0, ranges_of);
            (name, progress)
        })
        .collect();
    let removed = warn_of_dead_letters(groups, queues, remove);
    for (group, progress) in before {
        let mut missed = 0;
        let mut missed_queues = Vec::new();
        for GroupProgress { topic, queue_id, committed, min_offset, .. } in progress {
            let first = queues.find(&topic, queue_id).map_or(0, |queue| queue.range().start);
            let removed = first.saturating_sub(committed.max(min_offset).get());
            if removed > 0 && topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX) != Some(&group) {
                missed += removed;
                missed_queues.push((topic, queue_id));
            }
        }
        if let [(topic, queue_id), ..] = &missed_queues[..] {
            let what = "messages were removed that the group had not consumed";
            tracing::warn!(group, queues = missed_queues.len(), topic, queue_id, missed, "{what}");
        }
    }
    removed
}

/// Calls `remove`, and warns of the removed dead letters that their group had not retried.
fn warn_of_dead_letters<T>(
    groups: &Groups,
    queues: &ConsumeQueues,
    remove: impl FnOnce() -> T,
) -> T {
    let topics = queues.topics();
    let mut before = Vec::new();
    for topic in &topics {
        let Some(group) = topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX) else { continue };
        for (queue_id, range) in queues.ranges_of(topic) {
            let tried = groups.with_queue(group, topic, queue_id, |queue| queue.next());
            before.push((group, topic, queue_id, tried.max(range.start.get())));
        }
    }
    let removed = remove();
    let mut counts = OrderedMap::<_, u64>::new();
    for (group, topic, queue_id, next) in before {
        let first = queues.find(topic, queue_id).map_or(0, |queue| queue.range().start);
        *counts.entry(group).or_default() += first.saturating_sub(next);
    }
    for (group, dead_letters) in counts.into_iter().filter(|(_, count)| *count > 0) {
        let what = "dead letters were removed that the group had not tried again";
        tracing::warn!(group, dead_letters, "{what}");
    }
    removed
}
