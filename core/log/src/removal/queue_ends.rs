//! `config/queueEnds.json`: the next queue offsets of a store without consume queues.
//!
//! After a crash, such a store counts the messages in its log. If retention has removed all
//! messages of a queue, only this file keeps their queue offsets from being given out again.

use std::path::Path;
use std::sync::Arc;

use serde_json::Value;

use crate::append::{Appender, Caller};
use crate::collections::OrderedMap;
use crate::commit_log::TopicTable;
use crate::files::config;
use crate::runtime::error::Result;
use crate::sys::disk::Disk;

const TARGET: &str = "cairnlog::retention::queue_ends";

const FILE: &str = "queueEnds.json";
const TOPICS: &str = "topics";

/// The next queue offsets, by topic and queue id.
type QueueEnds = OrderedMap<String, OrderedMap<i32, u64>>;

/// Saves the ends of all queues durably. Returns the physical offset up to which they count.
pub(super) fn save(appender: &Appender) -> Result<u64> {
    let log = appender.commit_log.queue();
    let log_end = log.published();
    let mut ends = QueueEnds::new();
    for queue in appender.topics.queues() {
        let of_topic = ends.entry(queue.topic_name().to_owned()).or_default();
        of_topic.insert(queue.queue_id, queue.next_offset());
    }
    // A power failure must not remove messages that they count.
    appender.pending_flush(Caller::WaitsHere)?.wait()?;
    let text = serde_json::json!({ TOPICS: ends }).to_string();
    let store_path = &appender.space.store_path;
    config::replace_file(log.shared_disk(), store_path, FILE, text.as_bytes()).map(|()| log_end)
}

/// Gives each queue its saved end, unless the log has messages of it.
pub(crate) fn restore_queue_ends(disk: &Arc<dyn Disk>, store_path: &Path, topics: &TopicTable) {
    let mut fields = config::read_file(disk, store_path, FILE).unwrap_or_else(|error| {
        tracing::warn!(
            target: TARGET, %error, "queues whose messages were deleted may begin at 0 again"
        );
        Default::default()
    });
    let saved = fields.remove(TOPICS).unwrap_or(Value::Null);
    for (topic, queues) in serde_json::from_value::<QueueEnds>(saved).unwrap_or_default() {
        for (queue_id, end) in queues {
            if topics.find(&topic, queue_id).is_none_or(|queue| queue.next_offset() == 0) {
                topics.queue(&topic, queue_id).raise_next_offset(end);
            }
        }
    }
}
