//! `config/queueEnds.json`: the next queue offsets when log files were last removed or lost.
//!
//! Without consume queues, a store counts the messages in its log. If retention has removed all
//! messages of a queue, this file keeps their queue offsets from being given out again.

use std::path::Path;
use std::sync::Arc;

use crate::append::Appender;
use crate::collections::OrderedMap;
use crate::commit_log::TopicTable;
use crate::files::codec::QueueKind;
use crate::files::config;
use crate::runtime::error::Result;
use crate::sys::disk::Disk;

const FILE: &str = "queueEnds.json";
const TOPICS: &str = "topics";
const HAS_BATCHES: &str = "hasInnerBatches";

/// The next queue offsets, by topic and queue id.
type QueueEnds = OrderedMap<String, OrderedMap<i32, u64>>;

/// Whether a topic has inner batches, for each topic whose kind is known.
type Kinds = OrderedMap<String, bool>;

/// The saved end of one queue.
#[derive(Debug)]
pub struct QueueEnd {
    pub topic: String,
    pub queue_id: i32,
    pub next_offset: u64,
    /// `None` if a version before 0.5.0 saved it.
    pub kind: Option<QueueKind>,
}

/// Saves the ends of all queues durably. Returns the physical offset up to which they count.
/// `flush` must make the log durable.
pub(super) fn save(appender: &Appender, flush: &dyn Fn() -> Result<()>) -> Result<u64> {
    let log = appender.commit_log.files();
    let log_end = log.published();
    let text = encode(ends_of(&appender.topics));
    // A power failure must not remove messages that they count.
    flush()?;
    let store_path = &appender.space.store_path;
    config::overwrite_file(log.shared_disk(), store_path, FILE, text.as_bytes()).map(|()| log_end)
}

/// Saves these ends durably, and keeps the saved ones that are higher.
pub(crate) fn add_queue_ends(
    disk: &Arc<dyn Disk>,
    store_path: &Path,
    topics: &TopicTable,
) -> Result<()> {
    let mut ends = read_queue_ends(disk, store_path);
    ends.extend(ends_of(topics));
    config::overwrite_file(disk, store_path, FILE, encode(ends).as_bytes())
}

fn ends_of(topics: &TopicTable) -> Vec<QueueEnd> {
    let queues = topics.queues();
    let ends = queues.iter().map(|queue| QueueEnd {
        topic: queue.topic_name().to_owned(),
        queue_id: queue.queue_id,
        next_offset: queue.next_offset(),
        kind: queue.topic.kind(),
    });
    ends.collect()
}

/// The text of the file, with the highest end of each queue.
fn encode(all: Vec<QueueEnd>) -> String {
    let mut ends = QueueEnds::new();
    let mut kinds = Kinds::new();
    for QueueEnd { topic, queue_id, next_offset, kind } in all {
        if let Some(kind) = kind {
            kinds.insert(topic.clone(), kind == QueueKind::Batch);
        }
        let end = ends.entry(topic).or_default().entry(queue_id).or_default();
        *end = next_offset.max(*end);
    }
    serde_json::json!({ TOPICS: ends, HAS_BATCHES: kinds }).to_string()
}

/// Gives each queue its saved end, unless the log has messages of it.
pub(crate) fn restore_queue_ends(disk: &Arc<dyn Disk>, store_path: &Path, topics: &TopicTable) {
    for saved in read_queue_ends(disk, store_path) {
        let queue = topics.queue(&saved.topic, saved.queue_id);
        if queue.next_offset() == 0 {
            queue.raise_next_offset(saved.next_offset);
        }
        if let Some(kind) = saved.kind.filter(|_| queue.topic.is_new()) {
            queue.topic.set_kind(kind);
        }
    }
}

/// Reads the saved ends. If the file is damaged, warns and returns none.
pub fn read_queue_ends(disk: &Arc<dyn Disk>, store_path: &Path) -> Vec<QueueEnd> {
    let mut fields = config::read_file(disk, store_path, FILE).unwrap_or_else(|error| {
        tracing::warn!(%error, "queues whose messages were deleted may begin at 0 again");
        Default::default()
    });
    let mut take = |name| fields.remove(name).unwrap_or_default();
    let kinds: Kinds = serde_json::from_value(take(HAS_BATCHES)).unwrap_or_default();
    let mut ends = Vec::new();
    for (topic, queues) in serde_json::from_value::<QueueEnds>(take(TOPICS)).unwrap_or_default() {
        let kind =
            kinds.get(&topic).map(|it| if *it { QueueKind::Batch } else { QueueKind::Simple });
        for (queue_id, next_offset) in queues {
            ends.push(QueueEnd { topic: topic.clone(), queue_id, next_offset, kind });
        }
    }
    ends
}
