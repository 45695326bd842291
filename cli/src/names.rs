//! Reports a topic or queue that does not exist, on standard error. Otherwise a misspelt name would
//! look like a topic without messages.

use std::path::Path;

use cairnlog::{Store, StoreOptions, Topics};

use crate::failure::{Outcome, cannot_read, report};
use crate::formats::consume_queue::ConsumeQueues;
use crate::log_search::has_message_for;
use crate::snapshot::{Snapshot, Wanted};

/// The text for a topic that the store does not have.
pub(crate) fn no_topic(store: &Path, topic: &str) -> String {
    format!("{}: there is no topic {topic}; `cairnlog topics` lists them", store.display())
}

/// Reports if the store does not have this topic, or not this queue of the topic.
pub(crate) fn check_topic(
    store: &Path,
    options: &StoreOptions,
    topic: &str,
    queue_id: Option<i32>,
) -> Outcome {
    let queues = ConsumeQueues::of_topic(store, topic).map_err(cannot_read(store))?.queues;
    let mut has_topic = !queues.is_empty();
    let mut has_queue = queues.iter().any(|queue| Some(queue.queue_id) == queue_id);
    if Store::is_log_alone(store)? {
        let saved = Store::queue_ends_at_removal(store, topic);
        let log = Snapshot::open(store, options)?;
        has_topic = !saved.is_empty() || has_message_for(&log, topic, None)?;
        let of_queue = Wanted { topic: Some(topic), queue_id, ..Wanted::default() };
        has_queue = saved.iter().any(|(id, _)| Some(*id) == queue_id)
            || has_topic && queue_id.is_some() && log.has(&of_queue)?;
    }
    if !has_topic && Topics::read(store)?.get(topic).is_none() {
        report(&no_topic(store, topic));
    } else if let Some(queue_id) = queue_id.filter(|_| !has_queue) {
        let dir = store.display();
        report(&format!("{dir}: queue {queue_id} of topic {topic} never had a message"));
    }
    Ok(())
}
