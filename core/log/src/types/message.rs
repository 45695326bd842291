//! The messages that a caller appends.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// As the queue id of a [`Message`]: the store chooses the queue.
///
/// Messages with the same first key get to the same queue, and all others go round robin. A batch
/// without keys of its own has the first key of its messages, if all have the same one. A topic
/// without a fixed number of queues has all these messages in queue 0; see `Store::create_topic`.
pub const ANY_QUEUE: i32 = -1;

/// A message to append. It borrows everything, so building one copies nothing.
///
/// ```
/// use cairnlog_log::Message;
///
/// let message = Message::new("orders", b"20 pears").queue_id(3).tag("new").keys(&["42"]);
/// assert_eq!(message.topic, "orders");
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Message<'a> {
    /// The topic: 1 to 255 ASCII letters, digits, `%`, `-`, `_` and `|`. A RocketMQ broker takes at
    /// most 127 from its clients.
    pub topic: &'a str,
    /// The queue of the topic, from 0 on, or [`ANY_QUEUE`].
    pub queue_id: i32,
    /// The payload: from 1 byte to `max_message_size_bytes`.
    pub body: &'a [u8],
    /// The tag, by which consumers can filter (property `TAGS`).
    pub tag: Option<&'a str>,
    /// The keys, by which the message can be found (property `KEYS`). A key has no space, because
    /// spaces separate keys in the file.
    pub keys: &'a [&'a str],
    /// More properties, as names and values. They are not empty and have no byte 0x02, and names
    /// have no 0x01. If a name occurs twice, readers see the last value.
    ///
    /// If you copy the properties of a job to a new message, it inherits neither the id, nor the
    /// unique key, nor the TTL.
    ///
    /// An append refuses the names on which RocketMQ or the store acts, such as `WAIT`, `DELAY` and
    /// `TIMER_DELAY_SEC`, and names the field to use. You can still pass on all properties of a
    /// message that you have read. A message with a born time and a born host is the copy of a
    /// record, and can have any property.
    ///
    /// The prefix `CAIRN_` belongs to the store, which may refuse or drop such a property. `tag`
    /// and `keys`, if set, replace the properties `TAGS` and `KEYS`.
    pub properties: &'a [(&'a str, &'a str)],
    /// A number for the program. The store ignores it.
    pub flag: i32,
    /// RocketMQ's system flag, for example 0x1 for a compressed body or 0x8 for a committed
    /// transaction. The store sets the bits 0x10 and 0x20 from the addresses, and refuses the bits
    /// 0x40 and 0x80.
    ///
    /// An append decompresses a body with the bit 0x1 once, and refuses it unless that gives 1 byte
    /// to `max_message_size_bytes`. The bits 0x700 name the method: 0x100 for LZ4, 0x200 for zstd,
    /// and otherwise zlib.
    pub sys_flag: i32,
    /// When the producer created the message, in milliseconds since the Unix epoch. `None` for the
    /// time of the append.
    pub born_timestamp_ms: Option<i64>,
    /// The address of the producer. `None` for the store's own.
    pub born_host: Option<SocketAddr>,
    /// The number of earlier failed attempts of the message.
    pub reconsume_times: i32,
    /// For a committed transaction, the physical offset of its half message. Else 0.
    pub prepared_transaction_offset: i64,
    /// The delay level, counted from 1. `message_delay_level` says how long messages of this level
    /// wait until they get to their queue. 0 means no delay. A number above the highest level
    /// counts as that level.
    ///
    /// A delayed message waits in the topic `SCHEDULE_TOPIC_XXXX`, and
    /// [`AppendResult`](crate::AppendResult) has its position there. The copy of a record can have
    /// its level in the property `DELAY`.
    ///
    /// The properties of a delivered message do not list `DELAY`, so you can append another message
    /// with them. Asking for this property by its name still finds it.
    pub delay_level: u32,
    /// When consumers get the message. A message of a batch or a transaction, or one with a delay
    /// level, must have [`Due::Now`].
    pub due: Due,
    /// The time to live (TTL): how long consumers can get the message, from the time at which it is
    /// due. After that they skip it (property `CAIRN_EXPIRES_MS`).
    ///
    /// A job that a consumer has taken in time never expires, unless a power failure makes the
    /// group forget that. Reads that belong to no group still return an expired message. A message
    /// of a batch or a transaction can have no TTL.
    pub expires: Option<Duration>,
    /// The priority of the message, in a topic of
    /// `create_priority_topic`. Consumers get messages with
    /// a higher number first. A number above the highest priority of the topic counts as that one.
    ///
    /// If it is not 0, it chooses the queue in place of `queue_id` (property `_SYS_MSG_PRIORITY_`,
    /// and on a cluster `CAIRN_PRIORITY`).
    ///
    /// Each priority is a queue of the topic. For a message of a batch or a transaction, name that
    /// queue instead.
    pub priority: u32,
    /// A deduplication key (property `UNIQ_KEY`). If the topic got a message with this key in the
    /// last `dedup_window_ms`, nothing is appended. The result then has the position of that one.
    ///
    /// The key also counts after its job is finished and deleted, but not after it is cancelled. A
    /// message of a batch or a transaction can have none.
    pub unique_key: Option<&'a str>,
    /// What the message does to an earlier job with its `unique_key`.
    pub key_rule: KeyRule,
    /// Whether a series skips a run while its last one is unfinished; see [`Message::no_overlap`].
    pub no_overlap: bool,
    /// How the append compresses the body; see [`Message::compression`].
    pub compression: Compression,
    /// Whether `append` waits for the sync, in a store with
    /// [`FlushMode::Sync`](crate::FlushMode::Sync) (property `WAIT`).
    pub wait_store_ok: bool,
}

impl<'a> Message<'a> {
    /// Creates a message for queue 0 of a topic, without tag, keys and properties. Its append waits
    /// for the sync if the store has [`FlushMode::Sync`](crate::FlushMode::Sync).
    #[must_use]
    pub const fn new(topic: &'a str, body: &'a [u8]) -> Self {
        Self {
            topic,
            queue_id: 0,
            body,
            tag: None,
            keys: &[],
            properties: &[],
            flag: 0,
            sys_flag: 0,
            born_timestamp_ms: None,
            born_host: None,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            delay_level: 0,
            due: Due::Now,
            expires: None,
            priority: 0,
            unique_key: None,
            key_rule: KeyRule::Window,
            no_overlap: false,
            compression: Compression::None,
            wait_store_ok: true,
        }
    }

    /// Sets the queue.
    #[must_use]
    pub const fn queue_id(mut self, queue_id: i32) -> Self {
        self.queue_id = queue_id;
        self
    }

    /// Sets the tag.
    #[must_use]
    pub const fn tag(mut self, tag: &'a str) -> Self {
        self.tag = Some(tag);
        self
    }

    /// Sets the keys.
    #[must_use]
    pub const fn keys(mut self, keys: &'a [&'a str]) -> Self {
        self.keys = keys;
        self
    }

    /// Sets the other properties.
    #[must_use]
    pub const fn properties(mut self, properties: &'a [(&'a str, &'a str)]) -> Self {
        self.properties = properties;
        self
    }

    /// Sets the delay level.
    #[must_use]
    pub const fn delay_level(mut self, level: u32) -> Self {
        self.delay_level = level;
        self
    }

    /// Delays the delivery of the message by this time.
    #[must_use]
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.due = Due::After(delay);
        self
    }

    /// Schedules the delivery of the message for this time.
    #[must_use]
    pub const fn deliver_at(mut self, time: SystemTime) -> Self {
        self.due = Due::At(time);
        self
    }

    /// Sets the TTL: how long consumers can get the message, from the time at which it is due.
    #[must_use]
    pub const fn expires(mut self, after: Duration) -> Self {
        self.expires = Some(after);
        self
    }

    /// Sets the priority.
    #[must_use]
    pub const fn priority(mut self, priority: u32) -> Self {
        self.priority = priority;
        self
    }

    /// Sets the deduplication key.
    #[must_use]
    pub const fn unique_key(mut self, key: &'a str) -> Self {
        self.unique_key = Some(key);
        self.key_rule = KeyRule::Window;
        self
    }

    /// Whether the message has a due time, a TTL, a priority or a unique key.
    #[inline(always)]
    #[doc(hidden)]
    pub fn has_job_options(&self) -> bool {
        self.due != Due::Now
            || self.expires.is_some()
            || self.priority > 0
            || self.unique_key.is_some()
    }

    /// Whether all fields except topic, queue id and body have their defaults.
    #[inline(always)]
    pub(crate) fn has_only_body(&self) -> bool {
        // Names all fields, so that a new one cannot be forgotten.
        let Self {
            topic: _,
            queue_id: _,
            body: _,
            tag: None,
            keys: [],
            properties: [],
            flag: 0,
            sys_flag: 0,
            born_timestamp_ms: None,
            born_host: None,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            delay_level: 0,
            due: Due::Now,
            expires: None,
            priority: 0,
            unique_key: None,
            key_rule: KeyRule::Window,
            no_overlap: false,
            compression: Compression::None,
            wait_store_ok: true,
        } = self
        else {
            return false;
        };
        true
    }

    /// The message without these settings.
    #[doc(hidden)]
    pub fn without_special(self) -> Self {
        Self { due: Due::Now, expires: None, priority: 0, unique_key: None, ..self }
    }

    /// Sets a deduplication key that counts for as long as its job is unfinished.
    ///
    /// The append is a duplicate, and stores nothing, while an earlier job of the topic with this
    /// key is scheduled, ready or running in any group, or while the topic has no group. A job that
    /// is finished, dead or cancelled frees the key.
    ///
    /// A group that has stopped for good holds the keys of its unfinished jobs until you delete it.
    /// A dead letter is not retried while an unfinished job has its key. Such a key and a
    /// [`Message::unique_key`] with a time limit do not affect each other.
    #[must_use]
    pub const fn unique_until_finished(self, key: &'a str) -> Self {
        Self { unique_key: Some(key), key_rule: KeyRule::UntilFinished, ..self }
    }

    /// Lets the message replace the job of its topic that has this debounce key and is not yet due.
    ///
    /// A job that is ready or running, or waits for a retry, stays. The new job has its own id and
    /// its own time. It cannot have a unique key. `Store::cancel` finds it
    /// by its debounce key, too.
    #[must_use]
    pub const fn debounce(self, key: &'a str) -> Self {
        Self { unique_key: Some(key), key_rule: KeyRule::Debounce, ..self }
    }

    /// For `Store::every`: skips a run while the last one is ready,
    /// running or waits for a retry in any group, or while the topic has no group that takes it.
    ///
    /// A run that is a dead letter counts as finished. It is not retried while another run is
    /// unfinished.
    #[must_use]
    pub const fn no_overlap(mut self) -> Self {
        self.no_overlap = true;
        self
    }

    /// Lets the append compress the body, before it takes the append lock. A body that does not
    /// shrink, or is compressed already, is stored as it is. `max_message_size_bytes` applies
    /// before the compression. [`MessageView::body`](crate::MessageView::body) gives the body back.
    #[must_use]
    pub const fn compression(mut self, compression: Compression) -> Self {
        self.compression = compression;
        self
    }

    /// Sets whether `append` waits for the sync.
    #[must_use]
    pub const fn wait_store_ok(mut self, wait: bool) -> Self {
        self.wait_store_ok = wait;
        self
    }
}

/// What a message with a [unique key](Message#structfield.unique_key) does to an earlier job of its
/// topic with that key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeyRule {
    /// It is a duplicate for `dedup_window_ms` after that job.
    #[default]
    Window,
    /// It is a duplicate while that job is unfinished; see [`Message::unique_until_finished`].
    UntilFinished,
    /// It replaces that job, if that is not yet due; see [`Message::debounce`].
    Debounce,
}

/// How an append compresses a body.
///
/// RocketMQ's client in Java reads both methods from version 4.9.4 on. Most of its other clients
/// read neither, and some of them give the program the compressed bytes without an error.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compression {
    /// The body is stored as it is.
    #[default]
    None,
    /// LZ4, which is faster.
    Lz4,
    /// Zstandard, whose result is smaller.
    Zstd,
}

/// The due time of a message: when consumers get it. The delay can be as long as you like.
///
/// It waits in the topic `rmq_sys_wheel_timer`, and [`AppendResult`](crate::AppendResult) has its
/// position there. A message that is already due goes to its topic at once.
///
/// A delay keeps its length if the clock is set, unless this happens while the machine is off or
/// while a RocketMQ broker has the store. A time follows the machine's clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Due {
    /// At once.
    #[default]
    Now,
    /// This long after the append.
    After(Duration),
    /// At this time.
    At(SystemTime),
}

impl Due {
    /// The time in milliseconds since 1970, for an append at `now_ms`.
    #[doc(hidden)]
    pub fn at_ms(self, now_ms: i64) -> i64 {
        match self {
            Self::Now => now_ms,
            Self::After(delay) => now_ms.saturating_add(milliseconds(delay)),
            Self::At(time) => match time.duration_since(UNIX_EPOCH) {
                Ok(since) => milliseconds(since),
                Err(before) => -milliseconds(before.duration()),
            },
        }
    }
}

pub fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Messages that a RocketMQ client has encoded. `Store::append_batch`
/// stores them as consecutive records,
/// `Store::append_packed` and `Store::append_inner_batch` as one record.
///
/// [`encode_batch`](crate::encode_batch) makes the items. Each has, with big-endian numbers: an i32
/// size of the item, an i32 magic and an i32 CRC (both ignored), an i32 flag, an i32 body length
/// and the body, an i16 properties length and the properties.
///
/// If `shared` has [`ANY_QUEUE`] and no keys, and all items have the same first key, the batch or
/// pack goes to the queue of this key.
#[derive(Debug, Clone, Copy)]
pub struct EncodedBatch<'a> {
    /// The fields that all messages share: topic, queue, system flag, addresses, tag, keys and
    /// properties. The properties are added to those of each item. The body is ignored.
    ///
    /// A pack or an inner batch gets the flag. `append_batch` refuses one that no item has.
    ///
    /// `append_batch` refuses an item that has another tag, other keys, or another value of a
    /// property than these. In a pack or an inner batch, each item keeps its own.
    pub shared: Message<'a>,
    /// The items, one after the other.
    pub items: &'a [u8],
}
