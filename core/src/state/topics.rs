//! `config/topics.json`: the topics that a broker serves from the store.

mod retry_queues;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use cairnlog_log::internals::Deletions;
use serde_json::{Map, Value};

use self::retry_queues::RETRY_QUEUE;
pub(crate) use self::retry_queues::RetryQueue;
use super::{ConsumerOffsets, Content, NOTES, State, file_functions, json};
use crate::collections::{OrderedMap, OrderedSet, Sort, b_tree_of, json_object};
use crate::files::codec::QueueKind;
use crate::files::config::deleted::DeletedTopics;
use crate::runtime::error::{Error, Result};
use crate::types::names::{
    CHECK_MAX_TIME_TOPIC, DEAD_LETTER_TOPIC_PREFIX, HALF_TOPIC, OP_TOPIC, RETRY_TOPIC_PREFIX,
    SCHEDULE_TOPIC, TOPICS_FILE,
};
use crate::types::status::Status;

const TOPIC_CONFIG_TABLE: &str = "topicConfigTable";
/// In cairnlog's own field: the topics that have had a broadcasting consumer.
const BROADCAST: &str = "broadcast";
const QUEUE_TYPE: &str = "queue.type";
const BATCH_QUEUE: &str = "BatchCQ";
/// The number of queues that RocketMQ assumes if the field is missing.
const MISSING_QUEUE_NUMS: i32 = 16;
const SINGLE_TAG: &str = "SINGLE_TAG";
/// The attribute with the number of queues that the program has chosen. A broker keeps it.
const FIXED_QUEUE_COUNT: &str = "cairnlog.queues";
/// The attribute with the type of a topic's messages. RocketMQ 5.5 knows this one.
const MESSAGE_TYPE: &str = "message.type";
const PRIORITY: &str = "PRIORITY";
/// The permissions to read and to write.
const READ_WRITE: i32 = 6;
/// Up to this number of topics, the file is written whole for each new one.
const MAX_WRITTEN_AT_ONCE: usize = 200;
/// The number of queues that a broker gives a topic that it creates itself.
const NEW_TOPIC_QUEUE_NUMS: i32 = 8;

/// The settings of one topic, from `config/topics.json`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicConfig {
    /// The topic.
    pub topic: String,
    /// How many queues consumers read, from queue 0 on.
    pub read_queue_nums: i32,
    /// How many queues producers write to, from queue 0 on.
    pub write_queue_nums: i32,
    /// Permissions, as bits: 1 inherited, 2 write, 4 read, 8 priority.
    pub perm: i32,
    /// Whether the topic is consumed in order across brokers.
    pub order: bool,
    /// `SINGLE_TAG` or `MULTI_TAG`.
    pub topic_filter_type: String,
    /// RocketMQ's bits for topics that span several sites.
    pub topic_sys_flag: i32,
    /// More settings, such as `queue.type` and `cleanup.policy`.
    pub attributes: BTreeMap<String, String>,
    /// Fields that cairnlog does not know.
    other: Map<String, Value>,
}

impl TopicConfig {
    fn new(topic: &str, kind: QueueKind) -> Self {
        let queue_nums = new_queue_nums(topic);
        let mut attributes = BTreeMap::new();
        if kind == QueueKind::Batch {
            attributes.insert(QUEUE_TYPE.to_owned(), BATCH_QUEUE.to_owned());
        }
        Self {
            topic: topic.to_owned(),
            read_queue_nums: queue_nums,
            write_queue_nums: queue_nums,
            perm: READ_WRITE,
            order: false,
            topic_filter_type: SINGLE_TAG.to_owned(),
            topic_sys_flag: 0,
            attributes,
            other: Map::new(),
        }
    }

    /// The kind of the topic's queues.
    #[must_use]
    pub fn queue_kind(&self) -> QueueKind {
        match self.attributes.get(QUEUE_TYPE) {
            Some(kind) if kind == BATCH_QUEUE => QueueKind::Batch,
            _ => QueueKind::Simple,
        }
    }

    /// How many priorities the topic has, each with its queue. `None` for a topic without them.
    fn priorities(&self) -> Option<u32> {
        let has_them = self.attributes.get(MESSAGE_TYPE).is_some_and(|kind| kind == PRIORITY);
        let count = self.attributes.get(FIXED_QUEUE_COUNT).and_then(|count| count.parse().ok());
        let count = count.unwrap_or(self.write_queue_nums.unsigned_abs());
        has_them.then_some(count.clamp(1, i32::MAX.unsigned_abs()))
    }

    fn decode(topic: &str, fields: Value) -> std::result::Result<Self, String> {
        let mut fields = json::object(topic, fields)?;
        let attributes = json::take_object(&mut fields, "attributes")?;
        let attributes = attributes.into_iter().map(|(name, value)| match value {
            Value::String(value) => (name, value),
            // Fastjson reads such values into strings, too.
            other => (name, other.to_string()),
        });
        let nums = MISSING_QUEUE_NUMS;
        // The key in the table is the topic's name, so this field is not needed.
        fields.remove("topicName");
        Ok(Self {
            topic: topic.to_owned(),
            attributes: b_tree_of(attributes),
            order: json::take_bool(&mut fields, "order")?,
            perm: json::take_i32(&mut fields, "perm", READ_WRITE)?,
            read_queue_nums: json::take_i32(&mut fields, "readQueueNums", nums)?,
            topic_filter_type: json::take_string(&mut fields, "topicFilterType", SINGLE_TAG)?,
            topic_sys_flag: json::take_i32(&mut fields, "topicSysFlag", 0)?,
            write_queue_nums: json::take_i32(&mut fields, "writeQueueNums", nums)?,
            other: fields,
        })
    }

    fn encode(&self) -> Value {
        let mut fields = self.other.clone();
        let attributes = self.attributes.iter().map(|(name, value)| (name, value.as_str()));
        let known: [(&str, Value); 8] = [
            ("attributes", json_object(attributes)),
            ("order", self.order.into()),
            ("perm", self.perm.into()),
            ("readQueueNums", self.read_queue_nums.into()),
            ("topicFilterType", self.topic_filter_type.as_str().into()),
            ("topicName", self.topic.as_str().into()),
            ("topicSysFlag", self.topic_sys_flag.into()),
            ("writeQueueNums", self.write_queue_nums.into()),
        ];
        fields.extend(known.map(|(name, value)| (name.to_owned(), value)));
        Value::Object(fields)
    }

    fn has_queue(&self, queue_id: i32) -> bool {
        self.read_queue_nums > queue_id && self.write_queue_nums > queue_id
    }

    /// Lets a broker serve a queue.
    fn serve(&mut self, queue_id: i32) {
        self.read_queue_nums = self.read_queue_nums.max(queue_id.saturating_add(1));
        self.write_queue_nums = self.write_queue_nums.max(queue_id.saturating_add(1));
    }
}

/// The number of queues of a new topic. RocketMQ's own topics get as many as in RocketMQ, because a
/// broker reads all of these queues.
fn new_queue_nums(topic: &str) -> i32 {
    match topic {
        SCHEDULE_TOPIC => 18,
        HALF_TOPIC | OP_TOPIC | CHECK_MAX_TIME_TOPIC => 1,
        _ if topic.starts_with(RETRY_TOPIC_PREFIX) => 1,
        _ if topic.starts_with(DEAD_LETTER_TOPIC_PREFIX) => 1,
        _ => NEW_TOPIC_QUEUE_NUMS,
    }
}

/// The topics of a store, from `config/topics.json`. Any thread can use it.
#[derive(Debug)]
pub struct Topics(State<TopicConfigTable>);

#[derive(Debug, Clone, Default)]
pub(super) struct TopicConfigTable {
    configs: HashMap<String, TopicConfig>,
    deleted: Arc<DeletedTopics>,
    /// The topics that have had a broadcasting consumer.
    broadcast: OrderedSet<String>,
}

impl TopicConfigTable {
    fn with(configs: impl IntoIterator<Item = (String, TopicConfig)>) -> Self {
        Self { configs: configs.into_iter().collect(), ..Self::default() }
    }
}

impl Content for TopicConfigTable {
    const FILE: &'static str = TOPICS_FILE;

    fn decode(fields: &mut Map<String, Value>) -> std::result::Result<Self, String> {
        let notes = fields.remove(NOTES).unwrap_or_default();
        let deleted = Arc::new(DeletedTopics::decode(&notes));
        let broadcast = notes.get(BROADCAST).cloned().unwrap_or_default();
        let broadcast = serde_json::from_value(broadcast).unwrap_or_default();
        json::take_object(fields, TOPIC_CONFIG_TABLE)?
            .into_iter()
            .map(|(topic, fields)| {
                let config = TopicConfig::decode(&topic, fields)
                    .map_err(|error| format!("{TOPIC_CONFIG_TABLE}.{topic}: {error}"))?;
                Ok((topic, config))
            })
            .collect::<std::result::Result<_, String>>()
            .map(|configs| Self { configs, deleted, broadcast })
    }

    fn encode(&self, fields: &mut Map<String, Value>) {
        let mut notes = Map::new();
        self.deleted.encode(&mut notes);
        if !self.broadcast.is_empty() {
            notes.insert(BROADCAST.to_owned(), serde_json::json!(self.broadcast));
        }
        if !notes.is_empty() {
            fields.insert(NOTES.to_owned(), notes.into());
        }
        let table = self.configs.iter().map(|(topic, config)| (topic, config.encode()));
        fields.insert(TOPIC_CONFIG_TABLE.to_owned(), json_object(table));
    }

    /// Takes in topics that the program has created. The file may have newer settings of them.
    fn add(&mut self, addition: Self) {
        self.broadcast.extend(addition.broadcast);
        for (topic, created) in addition.configs {
            let Some(known) = self.configs.get_mut(&topic) else {
                self.configs.insert(topic, created);
                continue;
            };
            known.read_queue_nums = known.read_queue_nums.max(created.read_queue_nums);
            known.write_queue_nums = known.write_queue_nums.max(created.write_queue_nums);
            let chosen = |(name, _): &(String, String)| {
                [FIXED_QUEUE_COUNT, MESSAGE_TYPE].contains(&name.as_str())
                    || name.starts_with(RETRY_QUEUE)
            };
            known.attributes.extend(created.attributes.into_iter().filter(chosen));
        }
    }
}

file_functions!(Topics);

#[doc(hidden)]
impl Deletions for Topics {
    fn now(&self) -> Arc<DeletedTopics> {
        self.0.read(|table| Arc::clone(&table.deleted))
    }
}

impl Topics {
    /// Takes over the content that another store has.
    pub(crate) fn replace(&self, text: &[u8]) -> Result<()> {
        self.0.replace(text)
    }

    /// The settings of a topic. `None` if the file does not have it.
    #[must_use]
    pub fn get(&self, topic: &str) -> Option<TopicConfig> {
        self.0.read(|table| table.configs.get(topic).cloned())
    }

    /// The topics, sorted.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let mut names: Vec<_> = self.0.read(|table| table.configs.keys().cloned().collect());
        names.order();
        names
    }

    /// The kind of a topic's queues. `None` if the file does not have the topic.
    #[must_use]
    pub fn kind_of(&self, topic: &str) -> Option<QueueKind> {
        self.0.read(|table| table.configs.get(topic).map(TopicConfig::queue_kind))
    }

    /// How many priorities a topic has. `None` for a topic without them.
    pub(crate) fn priorities(&self, topic: &str) -> Option<u32> {
        self.0.read(|table| table.configs.get(topic).and_then(TopicConfig::priorities))
    }

    /// Whether the program has created a topic, and not only appended to it.
    pub(crate) fn is_declared(&self, topic: &str) -> bool {
        let is_declared = |config: &TopicConfig| {
            config.attributes.contains_key(FIXED_QUEUE_COUNT) || config.priorities().is_some()
        };
        self.0.read(|table| table.configs.get(topic).is_some_and(is_declared))
    }

    /// The topics over whose queues the store spreads messages, with the number of queues that the
    /// program has chosen.
    pub(crate) fn fixed_queue_counts(&self) -> Vec<(String, u32)> {
        self.0.read(|table| {
            let of = |config: &TopicConfig| match config.priorities() {
                None => config.attributes.get(FIXED_QUEUE_COUNT)?.parse().ok(),
                Some(_) => None,
            };
            let topics = table.configs.iter();
            topics.filter_map(|(topic, config)| Some((topic.clone(), of(config)?))).collect()
        })
    }

    /// Saves the settings of one topic durably. If there are many topics, this does not write the
    /// whole file: RocketMQ finds the topic there after the next [`Topics::persist`].
    pub(crate) fn save(&self, topic: &str) -> Result<()> {
        if !self.0.is_dirty() {
            return Ok(());
        }
        if self.0.read(|table| table.configs.len()) <= MAX_WRITTEN_AT_ONCE {
            return self.persist().map(|_| ());
        }
        self.0.save_addition(|table| {
            let config = table.configs.get(topic).cloned();
            let mut part = TopicConfigTable::with(config.map(|config| (topic.to_owned(), config)));
            part.broadcast.extend(table.broadcast.contains(topic).then(|| topic.to_owned()));
            part
        })
    }

    /// Records that a topic has a broadcasting consumer. Returns whether it is the first one.
    pub(crate) fn add_broadcast(&self, topic: &str) -> bool {
        self.0.change(|table| table.broadcast.insert(topic.to_owned()))
    }

    /// Whether the messages of a topic without a group are no jobs: it has had a broadcasting
    /// consumer, and no group has left jobs in it.
    #[doc(hidden)]
    #[must_use]
    pub fn has_only_broadcasts(&self, topic: &str, offsets: &ConsumerOffsets) -> bool {
        self.0.read(|table| table.broadcast.contains(topic))
            && !offsets.has_waiting_leftovers(topic)
    }

    /// Removes the settings of a topic, and records where its queues and the log end.
    pub(crate) fn delete(&self, topic: &str, ends: OrderedMap<i32, u64>, log_end: u64) {
        self.0.change(|table| {
            Arc::make_mut(&mut table.deleted).insert(topic, ends, Some(log_end));
            table.broadcast.remove(topic);
            table.configs.remove(topic);
            true
        });
    }

    /// Whether the file was missing or damaged when it was loaded.
    pub(crate) fn may_lack_deletions(&self) -> bool {
        self.0.was_missing || self.damage().is_some()
    }

    /// Records a deletion, unless it or a later one is known. Returns whether it has.
    pub(crate) fn restore_deletion(
        &self,
        topic: &str,
        ends: OrderedMap<i32, u64>,
        log_end: u64,
    ) -> bool {
        self.0.change(|table| {
            let is_new = table.deleted.log_end_of(topic) < Some(log_end);
            if is_new {
                Arc::make_mut(&mut table.deleted).insert(topic, ends, Some(log_end));
            }
            is_new
        })
    }

    /// Whether a record is a message of a topic that was deleted after its append.
    #[doc(hidden)]
    #[must_use]
    pub fn has_deleted(&self, record: &cairnlog_log::RecordView<'_>) -> bool {
        self.0.read(|table| table.deleted.has_record(record))
    }

    /// See [`DeletedTopics::fit`].
    pub(crate) fn fit_deleted(&self, end_of: &dyn Fn(&str, i32) -> u64, log_end: u64) -> bool {
        self.0.change(|table| Arc::make_mut(&mut table.deleted).fit(end_of, log_end))
    }

    /// Whether a queue that ends at this queue offset has had no message since its topic was
    /// deleted.
    #[doc(hidden)]
    #[must_use]
    pub fn is_deleted(&self, topic: &str, queue_id: i32, end: u64) -> bool {
        self.0.read(|table| table.deleted.end_of(topic, queue_id) == Some(end))
    }

    /// Sets the number of queues to which the store spreads the messages of a topic.
    pub(crate) fn fix_queue_count(&self, topic: &str, queue_count: u32) -> Result<()> {
        let kind = self.kind_of(topic).unwrap_or(QueueKind::Simple);
        self.ensure(topic, queue_count.cast_signed() - 1, kind)?;
        self.set_attribute(topic, FIXED_QUEUE_COUNT, Some(queue_count.to_string()));
        Ok(())
    }

    /// Sets or removes an attribute of a topic that exists.
    pub(crate) fn set_attribute(&self, topic: &str, name: &str, value: Option<String>) {
        self.0.change(|table| {
            let Some(config) = table.configs.get_mut(topic) else { return false };
            let before = match &value {
                Some(value) => config.attributes.insert(name.to_owned(), value.clone()),
                None => config.attributes.remove(name),
            };
            before != value
        });
    }

    /// Gives a topic a queue for each of its priorities.
    pub(crate) fn set_priorities(&self, topic: &str, count: u32) -> Result<()> {
        let is_new = self.kind_of(topic).is_none();
        self.fix_queue_count(topic, count)?;
        self.0.change(|table| {
            let Some(config) = table.configs.get_mut(topic) else { return false };
            if is_new {
                // A broker gives the last queue to all higher priorities.
                config.read_queue_nums = count.cast_signed();
                config.write_queue_nums = count.cast_signed();
            }
            let before = config.attributes.insert(MESSAGE_TYPE.to_owned(), PRIORITY.to_owned());
            is_new || before.as_deref() != Some(PRIORITY)
        });
        Ok(())
    }

    /// Makes sure that a broker serves this queue. Returns whether that changed anything.
    ///
    /// A new topic gets 8 queues as in RocketMQ, or more if the queue id needs them. A known topic
    /// gets more queues if necessary.
    ///
    /// # Errors
    ///
    /// - [`Status::QueueIdIllegal`]: the queue id is negative, or 2^31 - 1.
    /// - [`Status::BatchIllegal`]: the topic's queues are of the other kind. Nothing was changed.
    pub(crate) fn ensure(&self, topic: &str, queue_id: i32, kind: QueueKind) -> Result<bool> {
        if !(0..i32::MAX).contains(&queue_id) {
            return Err(Error::new(Status::QueueIdIllegal, "the queue id cannot be served")
                .expected("0 to 2147483646", queue_id));
        }
        let known = self.0.read(|table| {
            table.configs.get(topic).map(|config| (config.queue_kind(), config.has_queue(queue_id)))
        });
        if known == Some((kind, true)) {
            return Ok(false);
        }
        let mut found = kind;
        let changed = self.0.change(|table| {
            let made = !table.configs.contains_key(topic);
            let config = table
                .configs
                .entry(topic.to_owned())
                .or_insert_with(|| TopicConfig::new(topic, kind));
            found = config.queue_kind();
            if found != kind || (!made && config.has_queue(queue_id)) {
                return false;
            }
            config.serve(queue_id);
            true
        });
        if found != kind {
            let what = format!("the queues of topic {topic:?} are of another kind");
            return Err(Error::new(Status::BatchIllegal, what)
                .expected(format!("{kind:?}"), format!("{found:?}")));
        }
        Ok(changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::file::MAX_STATE_FILE_BYTES;

    /// If the file were too large, the store could not save the settings of any topic.
    #[test]
    fn the_file_has_room_for_half_a_million_topics() {
        let topic = "a/topic/for/each/device/of/a/customer";
        let config = TopicConfig::new(topic, QueueKind::Simple);
        let mut fields = Map::new();
        TopicConfigTable::with([(topic.to_owned(), config)]).encode(&mut fields);
        let text = String::from_utf8(json::encode(fields).unwrap()).unwrap();
        assert!(json::count_values(&text) * 500_000 <= json::MAX_VALUES, "{text}");
        assert!(text.len() * 500_000 <= MAX_STATE_FILE_BYTES, "{text}");
    }
}
