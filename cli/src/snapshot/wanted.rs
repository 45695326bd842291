//! Which messages a command wants, and in which order.

use cairnlog::{Filter, OnDamage, RecordView, ScanOptions, Store};

use crate::rocketmq::{LIGHT_QUEUE_PREFIX, message_count};

/// By default, all records of the log, from the oldest one on. Each `from` is the lower limit and
/// each `until` the upper one, also in reverse.
#[derive(Clone, Default)]
pub(crate) struct Wanted<'a> {
    pub(crate) topic: Option<&'a str>,
    pub(crate) queue_id: Option<i32>,
    pub(crate) key: Option<&'a str>,
    pub(crate) filter: Option<Filter>,
    /// Both store times are included.
    pub(crate) from_time: Option<i64>,
    pub(crate) until_time: Option<i64>,
    /// Each physical offset is that of a message or a border.
    pub(crate) from_offset: Option<u64>,
    pub(crate) until_offset: Option<u64>,
    /// The second queue offset is not included. They need a topic and a queue.
    pub(crate) from_queue_offset: Option<u64>,
    pub(crate) until_queue_offset: Option<u64>,
    /// Whether a search without a topic leaves out what a program's scan does.
    pub(crate) only_messages: bool,
    pub(crate) reverse: bool,
    pub(crate) durable: bool,
    pub(crate) packs: Packs,
}

/// What a search does with packs and inner batches.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Packs {
    #[default]
    Whole,
    /// What a program's scan does by default.
    AsMessages,
    /// What it does if the program names `unpack`.
    Unpacked,
}

impl<'a> Wanted<'a> {
    /// The topic and the id of the only wanted queue. A light queue is a topic of its own.
    pub(super) fn queue(&self) -> Option<(&'a str, i32)> {
        Some((self.topic?, self.queue_id.or(self.is_light_queue().then_some(0))?))
    }

    pub(super) fn is_light_queue(&self) -> bool {
        self.topic.is_some_and(|topic| topic.starts_with(LIGHT_QUEUE_PREFIX))
    }

    /// The topic, if a scan can find it. The records of a light queue belong to other topics, and a
    /// broker's store can have names that a scan refuses.
    fn scanned_topic(&self) -> Option<&'a str> {
        self.topic.filter(|topic| !self.is_light_queue() && Store::check_topic(topic).is_ok())
    }

    /// The key, if a scan can find it. Only a unique key can have a space.
    fn scanned_key(&self) -> Option<&'a str> {
        self.key.filter(|key| Store::check_key(key).is_ok())
    }

    /// Whether the times leave no message. A reverse scan would refuse them.
    pub(super) fn has_crossed_times(&self) -> bool {
        self.from_time.zip(self.until_time).is_some_and(|(from, until)| from > until)
    }

    /// The options of the scan, without its offsets. Its messages must also pass [`Self::test`].
    pub(crate) fn scan_options(&self) -> ScanOptions<'a> {
        let options = ScanOptions::new().on_damage(OnDamage::Skip);
        let mut options = options.reverse(self.reverse).durable(self.durable);
        if self.packs != Packs::AsMessages {
            options = options.unpack(self.packs == Packs::Unpacked);
        }
        options.all_records = self.topic.is_none() && !self.only_messages;
        options.filter.clone_from(&self.filter);
        options.key = self.scanned_key();
        options.from_time = self.from_time;
        options.until_time = self.until_time;
        if let Some(topic) = self.scanned_topic() {
            options.topic = Some(topic);
            options.queue_id = self.queue_id;
        }
        options.tested_later = self.untested_by_scan().join(" ");
        options
    }

    /// Describes the topic, queue and key that only [`Self::test`] selects.
    fn untested_by_scan(&self) -> Vec<String> {
        let topic = self.topic.filter(|_| self.scanned_topic().is_none());
        let queue_id = topic.and(self.queue_id).map(|id| format!("queue={id}"));
        let key = self.key.filter(|_| self.scanned_key().is_none()).map(|key| format!("key={key}"));
        [topic.map(|topic| format!("topic={topic}")), queue_id, key].into_iter().flatten().collect()
    }

    /// Tests what the scan does not.
    pub(crate) fn test(&self) -> impl Fn(&RecordView<'_>) -> bool + use<'a> {
        let is_scanned = self.scanned_topic().is_some();
        let topic = self.topic.filter(|_| !is_scanned);
        let unique_key = self.key.filter(|_| self.scanned_key().is_none());
        let has_queue_offsets = self.from_queue_offset.or(self.until_queue_offset).is_some();
        let queue = self.queue().filter(|_| !is_scanned || has_queue_offsets);
        let from = self.from_queue_offset.unwrap_or(0);
        let until = self.until_queue_offset.unwrap_or(u64::MAX);
        move |record| {
            let is_there = match queue {
                Some((topic, id)) => record.queue_offset_in(topic, id).is_some_and(|first| {
                    first.get() < until && first.get().saturating_add(message_count(record)) > from
                }),
                None => topic.is_none_or(|topic| record.topic_bytes() == topic.as_bytes()),
            };
            is_there && unique_key.is_none_or(|key| record.has_unique_key(key))
        }
    }
}
