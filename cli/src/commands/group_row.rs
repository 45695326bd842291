//! The position of a group in one queue, as `groups` and `web` show it.

use cairnlog::GroupProgress;
use serde::Serialize;

pub(super) const QUEUE_COLUMNS: &str =
    "group topic queue_id next_consumed first_offset next_offset lag";

#[derive(Serialize)]
pub(crate) struct GroupRow {
    pub(super) group: String,
    pub(crate) topic: String,
    pub(crate) queue_id: i32,
    pub(crate) next_consumed: u64,
    pub(crate) first_offset: Option<u64>,
    pub(crate) next_offset: Option<u64>,
    pub(crate) lag: Option<u64>,
}

impl GroupRow {
    pub(super) fn new(group: &str, progress: GroupProgress) -> Self {
        // A queue that never had a message does not exist.
        let known = |value: u64| (progress.max_offset.get() > 0).then_some(value);
        Self {
            group: group.to_owned(),
            queue_id: progress.queue_id,
            next_consumed: progress.committed.get(),
            first_offset: known(progress.min_offset.get()),
            next_offset: known(progress.max_offset.get()),
            lag: known(progress.lag()),
            topic: progress.topic,
        }
    }
}
