//! Lets the clients of a broker spread messages over the same queues as the store did. So messages
//! without a queue id keep their order, and a key keeps its queue.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use cairnlog::{Store, TopicConfig, Topics};
use serde_json::Value;

use crate::broker;
use crate::failure::{Failure, Outcome, cannot_read};

/// The topics whose only used queue is the first. Another may be from a broker, and stays as it is.
pub(super) fn in_first_queue(store: &Store) -> Result<BTreeSet<String>, Failure> {
    let mut found = BTreeSet::new();
    for topic in store.topics()? {
        if store.queues_of(&topic)? == [0] && !topic.starts_with('%') {
            found.insert(topic);
        }
    }
    Ok(found)
}

/// Lowers `writeQueueNums` in the file of a closed store. All queues stay readable, and take
/// messages that name them.
pub(super) fn write(dir: &Path, in_first_queue: &BTreeSet<String>) -> Outcome {
    let topics = Topics::read(dir)?;
    let lowered = |config: TopicConfig| {
        let chosen = config.attributes.get("cairnlog.queues").and_then(|it| it.parse().ok());
        let count = chosen.or(in_first_queue.contains(&config.topic).then_some(1))?;
        (count < config.write_queue_nums).then_some((config.topic, count))
    };
    let configs = topics.names().into_iter().filter_map(|name| topics.get(&name));
    let counts: BTreeMap<_, i32> = configs.filter_map(lowered).collect();
    if counts.is_empty() {
        return Ok(());
    }
    let path = dir.join("config/topics.json");
    let bytes = fs::read(&path).map_err(cannot_read(&path))?;
    let mut file: Value =
        serde_json::from_slice(&bytes).map_err(|error| Failure::failed(path.display(), error))?;
    let table = file.get_mut("topicConfigTable").and_then(Value::as_object_mut);
    for (topic, fields) in table.into_iter().flatten() {
        if let (Some(count), Some(fields)) = (counts.get(topic), fields.as_object_mut()) {
            fields.insert("writeQueueNums".to_owned(), (*count).into());
        }
    }
    broker::write(dir, &path, format!("{file:#}").as_bytes())
}
