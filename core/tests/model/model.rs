//! The records that a store must hold, in one list.

use std::collections::{BTreeMap, BTreeSet};

use cairnlog::MessageView;

use crate::operations::{BATCHES, Content, TOPICS};

pub(crate) const SCHEDULE: &str = "SCHEDULE_TOPIC_XXXX";
pub(crate) const HALF: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
pub(crate) const OP: &str = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
/// The delay levels. The messages of all but the second are due at once, those of the second never
/// during a test.
pub(crate) const LEVELS: &str = "0s 2h 0s 0s";
pub(crate) const NEVER: u32 = 2;
pub(crate) const HIGHEST: u32 = 4;

/// A topic and a queue id.
pub(crate) type QueueName = (String, i32);

/// A record of the log as the model knows it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Record {
    pub(crate) queue: QueueName,
    pub(crate) queue_offset: u64,
    /// The number of queue offsets that the record takes.
    pub(crate) messages: u64,
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// `None` if no result had the time and the record cannot be read yet.
    pub(crate) time_ms: Option<i64>,
    pub(crate) content: Content,
    pub(crate) attempts: i32,
    /// The topic in which the message first failed.
    pub(crate) retried_from: Option<String>,
    /// The queue to which a delayed message or a half message is delivered in the end.
    pub(crate) real: Option<QueueName>,
    /// The delay level that a half message gets when it is committed.
    pub(crate) level: u32,
}

impl Record {
    /// A record without a position.
    pub(crate) fn new(topic: &str, queue_id: i32, content: Content) -> Self {
        Self {
            queue: (topic.to_owned(), queue_id),
            queue_offset: 0,
            messages: 1,
            start: 0,
            end: 0,
            time_ms: None,
            content,
            attempts: 0,
            retried_from: None,
            real: None,
            level: 0,
        }
    }

    /// The same message, which first waits in the queue of a delay level.
    pub(crate) fn delayed(mut self, level: u32) -> Self {
        let level = level.min(HIGHEST);
        let waiting = (SCHEDULE.to_owned(), level.cast_signed() - 1);
        self.real = Some(std::mem::replace(&mut self.queue, waiting));
        self
    }

    /// The topic to which the message was first appended.
    pub(crate) fn first_topic(&self) -> &str {
        self.retried_from.as_deref().unwrap_or(&self.queue.0)
    }

    /// The messages of an inner batch, or the only message.
    pub(crate) fn contents(&self) -> Vec<Content> {
        if self.queue.0 != TOPICS[BATCHES] {
            return vec![self.content.clone()];
        }
        let mut contents = Vec::new();
        let mut rest = &self.content.body[..];
        while let Some((head, behind)) = rest.split_at_checked(20) {
            let length = u32::from_be_bytes(head[16..].try_into().unwrap()) as usize;
            contents.push(Content { body: behind[..length].to_vec(), ..self.content.clone() });
            // The items have no properties of their own.
            rest = &behind[length + 2..];
        }
        contents
    }

    /// What a look-up returns of it.
    pub(crate) fn messages_in_it(&self) -> Vec<Self> {
        let message = |(content, number): (Content, u64)| Self {
            queue_offset: self.queue_offset + number,
            messages: 1,
            start: self.start + number,
            end: if number + 1 == self.messages { self.end } else { self.start + number + 1 },
            content,
            ..self.clone()
        };
        self.contents().into_iter().zip(0..).map(message).collect::<Vec<_>>()
    }

    /// The queue offset of its last message.
    pub(crate) fn last(&self) -> u64 {
        self.next() - 1
    }

    /// The queue offset after its last message.
    pub(crate) fn next(&self) -> u64 {
        self.queue_offset + self.messages
    }

    pub(crate) fn is_due(&self) -> bool {
        self.queue.0 == SCHEDULE && self.queue.1 != NEVER.cast_signed() - 1
    }

    /// An op message that ends the half message at this queue offset.
    pub(crate) fn op(index: u64) -> Self {
        let mut content = empty();
        content.body = format!("{index},").into_bytes();
        content.tag = Some("d");
        Self::new(OP, 0, content)
    }

    /// Asserts that this record was read.
    pub(crate) fn assert_is(&self, view: &MessageView) {
        let text = |name: &str| view.property(name).map(|value| value.into_owned());
        assert_eq!(view.physical_offset().get(), self.start, "{self:?}");
        assert_eq!(view.end_offset().get(), self.end, "{self:?}");
        assert_eq!((view.topic().into_owned(), view.queue_id()), self.queue);
        assert_eq!(view.queue_offset().get(), self.queue_offset, "{:?}", self.queue);
        assert_eq!(view.reconsume_times(), self.attempts);
        assert!(self.time_ms.is_none_or(|time| time == view.store_timestamp_ms()));
        assert!(view.body() == self.content.body, "{:?} of {:?}", view.body(), self.content);
        assert_eq!(view.tag().as_deref(), self.content.tag, "{self:?}");
        assert_eq!(view.keys(), Vec::from_iter(self.content.key));
        assert_eq!(text("n"), self.content.number);
        assert_eq!(text("region").as_deref(), self.content.region);
        assert_eq!(text("UNIQ_KEY"), self.content.unique);
        assert_eq!(text("RETRY_TOPIC"), self.retried_from);
        if let Some((topic, queue_id)) = &self.real {
            assert_eq!(text("REAL_TOPIC").as_ref(), Some(topic));
            assert_eq!(text("REAL_QID"), Some(queue_id.to_string()));
        }
    }
}

/// The content of a message without any fields.
pub(crate) fn empty() -> Content {
    Content { body: Vec::new(), tag: None, key: None, number: None, region: None, unique: None }
}

/// All records that were appended and not lost.
#[derive(Debug, Default)]
pub(crate) struct Model {
    /// In the order of the log. Those before `min` were removed.
    pub(crate) records: Vec<Record>,
    pub(crate) min: u64,
    /// For each queue of the schedule topic, the queue offset of the next message to deliver. The
    /// second map has the offsets that are stored.
    pub(crate) delivered: BTreeMap<i32, u64>,
    pub(crate) delivered_stored: BTreeMap<i32, u64>,
}

impl Model {
    pub(crate) fn end(&self) -> u64 {
        self.records.last().map_or(0, |record| record.end)
    }

    /// The queue offset that the next message of a queue gets.
    pub(crate) fn next(&self, queue: &QueueName) -> u64 {
        self.records.iter().rev().find(|record| record.queue == *queue).map_or(0, Record::next)
    }

    /// Appends a record to the list.
    pub(crate) fn push(&mut self, mut record: Record, start: u64, end: u64) {
        record.queue_offset = self.next(&record.queue);
        record.start = start;
        record.end = end;
        self.records.push(record);
    }

    /// Returns the record of a message that was read, even if it was removed since.
    pub(crate) fn find(&self, view: &MessageView) -> &Record {
        let start = view.physical_offset().get();
        self.records.iter().find(|record| record.start == start).unwrap()
    }

    /// The records that were not removed and end at or before `limit`.
    pub(crate) fn live(&self, limit: u64) -> impl DoubleEndedIterator<Item = &Record> {
        let live = move |record: &&Record| record.start >= self.min && record.end <= limit;
        self.records.iter().filter(live)
    }

    /// The messages of a queue that can be read.
    pub(crate) fn of_queue<'m>(
        &'m self,
        queue: &'m QueueName,
        limit: u64,
    ) -> impl DoubleEndedIterator<Item = &'m Record> {
        self.live(limit).filter(move |record| record.queue == *queue)
    }

    /// The queues whose messages were dispatched, even if they were removed since.
    pub(crate) fn queues(&self, limit: u64) -> BTreeSet<QueueName> {
        let dispatched = self.records.iter().filter(|record| record.end <= limit);
        dispatched.map(|record| record.queue.clone()).collect()
    }

    /// The queue offsets of a queue that has had messages.
    pub(crate) fn range(&self, queue: &QueueName, limit: u64) -> std::ops::Range<u64> {
        let dispatched = self.records.iter().rev().filter(|record| record.end <= limit);
        let end = dispatched.into_iter().find(|record| record.queue == *queue);
        let end = end.map_or(0, Record::next);
        self.of_queue(queue, limit).next().map_or(end, |first| first.queue_offset)..end
    }

    /// The half messages that are not ended, including removed ones.
    pub(crate) fn open_halves(&self) -> Vec<&Record> {
        let mut open: BTreeMap<u64, &Record> = BTreeMap::new();
        for record in &self.records {
            if record.queue.0 == HALF {
                open.insert(record.queue_offset, record);
            } else if record.queue.0 == OP {
                let body = std::str::from_utf8(&record.content.body).unwrap();
                open.remove(&body.trim_end_matches(',').parse().unwrap());
            }
        }
        open.into_values().collect()
    }

    /// The dispatched messages that are due and not yet delivered, by queue.
    pub(crate) fn due(&self, limit: u64) -> BTreeMap<i32, Vec<Record>> {
        let mut due: BTreeMap<i32, Vec<Record>> = BTreeMap::new();
        for record in self.live(limit).filter(|record| record.is_due()) {
            let delivered = self.delivered.get(&record.queue.1).copied().unwrap_or(0);
            if record.queue_offset >= delivered {
                due.entry(record.queue.1).or_default().push(record.clone());
            }
        }
        due
    }

    /// Removes the records that a crash has lost: those that do not end at or before `end`.
    pub(crate) fn cut(&mut self, end: u64) {
        self.records.retain(|record| record.end <= end);
        self.delivered = self.delivered_stored.clone();
        // Delivery continues at the first message that the log does not show as delivered.
        for waiting in self.due(end).into_values() {
            let last = waiting.iter().take_while(|waited| self.has_delivered(waited)).last();
            if let Some((level, next)) = last.map(|waited| (waited.queue.1, waited.next())) {
                self.delivered.insert(level, next);
            }
        }
    }

    fn has_delivered(&self, waited: &Record) -> bool {
        self.records.iter().any(|record| {
            record.start > waited.start
                && Some(&record.queue) == waited.real.as_ref()
                && record.attempts == waited.attempts
                && record.content.body == waited.content.body
        })
    }
}
