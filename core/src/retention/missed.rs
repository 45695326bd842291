//! Warns about messages that were removed before a group had consumed them.

use std::convert::Infallible;

use crate::delivery::group::{GroupProgress, Groups};
use crate::indexes::consume_queue::ConsumeQueues;
use crate::types::names::SYSTEM_GROUP_PREFIX;

/// Calls `remove`, which removes the first messages of queues. Logs a warning for each group
/// that has missed messages.
pub(super) fn warn_of_missed<T>(
    groups: &Groups,
    queues: &ConsumeQueues,
    remove: impl FnOnce() -> T,
) -> T {
    let names = groups.names().into_iter().filter(|name| !name.starts_with(SYSTEM_GROUP_PREFIX));
    let ranges_of = |topic: &str| Ok::<_, Infallible>(queues.ranges_of(topic));
    let before: Vec<(String, Vec<GroupProgress>)> = names
        .map(|name| {
            let Ok(progress) = groups.offsets.progress(&name, 0, ranges_of);
            (name, progress)
        })
        .collect();
    let removed = remove();
    for (group, progress) in before {
        let (mut missed, mut places) = (0, Vec::new());
        for GroupProgress { topic, queue_id, committed, min_offset, .. } in progress {
            let first = queues.find(&topic, queue_id).map_or(0, |queue| queue.range().start);
            let removed = first.saturating_sub(committed.max(min_offset).get());
            if removed > 0 {
                missed += removed;
                places.push((topic, queue_id));
            }
        }
        if let [(topic, queue_id), ..] = &places[..] {
            let what = "messages were removed that the group had not consumed";
            tracing::warn!(group, queues = places.len(), topic, queue_id, missed, "{what}");
        }
    }
    removed
}
