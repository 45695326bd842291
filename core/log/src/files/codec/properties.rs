//! Encodes and reads the properties of a record: `name 0x01 value 0x02` for each. The last 0x02 may
//! be missing.
//!
//! Each property that is named here has a row in the [`table`]. The log only stores most of them.
//! They belong to features of the engine and of RocketMQ:
//!
//! * An *inner batch* is one record that contains several messages.
//! * A *light queue* is a further queue in which RocketMQ lists a message.
//! * With *POP*, a broker leases messages to a consumer until a visibility timeout.
//! * An *outbox* is a table in the program's database. A *relay* appends its *rows* as jobs.
//! * A worker *snoozes* a job if it postpones it without a failure.

pub mod table;

use std::borrow::Cow;
use std::fmt::NumBuffer;

use self::table::properties_that_are;
use super::ByteSink;
use super::SECTOR_BYTES;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// Between a name and its value.
pub const NAME_VALUE_SEPARATOR: u8 = 1;
/// After each pair.
pub const PROPERTY_SEPARATOR: u8 = 2;
/// The most bytes that the properties of a record may have, its CRC included.
pub const MAX_PROPERTIES_BYTES: usize = i16::MAX as usize;

/// The property with the tag.
pub const PROPERTY_TAGS: &str = "TAGS";
/// The property with the keys, separated by spaces.
pub const PROPERTY_KEYS: &str = "KEYS";
/// The property with the id that a RocketMQ client gives each message.
pub const PROPERTY_UNIQUE_KEY: &str = "UNIQ_KEY";
/// The property that is `false` if the producer does not wait for the sync.
pub const PROPERTY_WAIT: &str = "WAIT";
/// The property with the number of messages in an inner batch.
pub const PROPERTY_INNER_NUM: &str = "INNER_NUM";
/// The property with the queue offset of the first message in an inner batch.
pub const PROPERTY_INNER_BASE: &str = "INNER_BASE";
/// The property with the delay level, counted from 1. 0 or less means no delay.
pub const PROPERTY_DELAY: &str = "DELAY";
/// The property with the topic to which a delayed message or a half message is finally delivered.
pub const PROPERTY_REAL_TOPIC: &str = "REAL_TOPIC";
/// The property with the queue to which a delayed message or a half message is finally delivered.
pub const PROPERTY_REAL_QUEUE_ID: &str = "REAL_QID";
/// The property that marks a half message. The committed message has it, too.
pub const PROPERTY_TRANSACTION_PREPARED: &str = "TRAN_MSG";
/// The property with a copy of the half message's unique key.
pub(crate) const PROPERTY_TRANSACTION_ID: &str = "__transactionId__";
/// The property that counts how often the store asked about an open transaction.
pub const PROPERTY_TRANSACTION_CHECK_TIMES: &str = "TRANSACTION_CHECK_TIMES";
/// The property with the queue offset of the original half message. RocketMQ sets it when it
/// appends a half message again without asking the producer about it.
pub const PROPERTY_TRANSACTION_PREPARED_QUEUE_OFFSET: &str = "TRAN_PREPARED_QUEUE_OFFSET";
/// The property with the age in seconds at which the store first asks about this transaction.
pub const PROPERTY_CHECK_IMMUNITY_TIME: &str = "CHECK_IMMUNITY_TIME_IN_SECONDS";
/// The property with the time at which a message of RocketMQ's timer is due, in milliseconds since
/// 1970.
pub const PROPERTY_DELIVER_MS: &str = "TIMER_DELIVER_MS";
/// The property with this time as the timer rounds it: down to a multiple of its precision. An
/// exact multiple is lowered by one step.
pub const PROPERTY_DUE: &str = "TIMER_OUT_MS";
/// The property that asks a broker to delay a message by so many milliseconds.
pub const PROPERTY_TIMER_DELAY_MS: &str = "TIMER_DELAY_MS";
/// The same in seconds.
pub const PROPERTY_TIMER_DELAY_SEC: &str = "TIMER_DELAY_SEC";
/// The property with the time at which a broker has taken a message out of its timer.
pub const PROPERTY_DEQUEUED: &str = "TIMER_DEQUEUE_MS";
/// The property with the time at which a broker has put a message into its timer.
pub const PROPERTY_ENQUEUED: &str = "TIMER_ENQUEUE_MS";
/// The property that counts how often a message of the timer was appended again while it waited.
pub const PROPERTY_ROLLED: &str = "TIMER_ROLL_TIMES";
/// The property that cancels a message of the timer. It has the unique key of that message, and in
/// RocketMQ 5.3 the topic and a plus sign before it.
pub const PROPERTY_CANCELS: &str = "TIMER_DEL_UNIQKEY";
/// The property with the time after which consumers skip a message, in milliseconds since 1970.
pub const PROPERTY_EXPIRES: &str = "CAIRN_EXPIRES_MS";
/// The property with the priority of a message. RocketMQ 5.5 knows it.
pub const PROPERTY_PRIORITY: &str = "_SYS_MSG_PRIORITY_";
/// The property with the priority of a message on a cluster. A broker deletes [`PROPERTY_PRIORITY`]
/// from a delayed message, and takes it for the queue of any other.
pub const PROPERTY_OWN_PRIORITY: &str = "CAIRN_PRIORITY";
/// The property with the schedule of a recurring message.
pub const PROPERTY_EVERY: &str = "CAIRN_EVERY";
/// The property with the delay of a waiting message, in milliseconds.
pub const PROPERTY_OWN_DELAY: &str = "CAIRN_DELAY_MS";
/// The property with the time at which the delay of a level began, in milliseconds since 1970.
pub const PROPERTY_BEGIN: &str = "CAIRN_BEGIN_MS";
/// The property of a copy whose delay began before the machine was booted, so that only the wall
/// clock can measure it. It has the physical offset of the original.
pub const PROPERTY_EARLIER_BOOT: &str = "CAIRN_EARLIER_BOOT";
/// The property with the id of a job, in each of its records after the first.
pub const PROPERTY_JOB: &str = "CAIRN_JOB";
/// The property with the `UNIQ_KEY` that a waiting job gets back when it is delivered.
pub const PROPERTY_CALLER_KEY: &str = "CAIRN_KEY";
/// The property of a message with a key for deduplication: the time of its append, a plus sign, and
/// for how long the key counts. Both are in milliseconds.
pub const PROPERTY_UNIQUE: &str = "CAIRN_UNIQUE";
/// The property with the physical offset of the waiting job that a record cancels or replaces.
pub const PROPERTY_ENDS: &str = "CAIRN_ENDS";
/// The property of a copy that retention has appended, with the physical offset of the original.
pub const PROPERTY_MOVED: &str = "CAIRN_MOVED";
/// Says of a moved message that its group had delivered it.
pub const PROPERTY_DELIVERED: &str = "CAIRN_DELIVERED";
/// The property that says what the key of a job is for, such as `debounce`. Its retries have it,
/// too.
pub const PROPERTY_RULE: &str = "CAIRN_RULE";
/// The property of a retry or a dead letter with the topic to which it was first appended.
pub const PROPERTY_RETRY_TOPIC: &str = "RETRY_TOPIC";
/// The property of a retry or a dead letter with the `offsetMsgId` that it had first.
pub const PROPERTY_ORIGIN_MESSAGE_ID: &str = "ORIGIN_MESSAGE_ID";
/// The property that marks a pack, with the value 1. Its content is the items of a batch.
pub const PROPERTY_PACK: &str = "CAIRN_PACK";
/// That value.
pub(super) const PACK_MARK: &str = "1";
/// The property of a pack that tells what its messages can have: `k` for keys, `t` for other tags
/// than that of the pack, `kt` for both, and `-` for neither.
pub const PROPERTY_PACK_HAS: &str = "CAIRN_PACK_HAS";
/// The property of a copy that retention has appended to the same queue, with the time at which
/// the message was first stored, in milliseconds since 1970.
pub const PROPERTY_STORED: &str = "CAIRN_STORED_MS";
/// The property of a copy that retention has appended, with the queue offset that the message first
/// had in its topic.
pub const PROPERTY_FIRST_OFFSET: &str = "CAIRN_FIRST_OFFSET";
/// The property of a copy at the end of its own queue, with the queue offsets up to its original
/// that have all moved there: the first one, `-`, and the one after the last.
pub const PROPERTY_MOVED_SPAN: &str = "CAIRN_MOVED_SPAN";
/// The property of a copy that counts only if the record at this physical offset is consumed.
pub const PROPERTY_REPLACES: &str = "CAIRN_REPLACES";
/// Takes the place of [`PROPERTY_EXPIRES`] in the copies of a job that their group got before that
/// time.
/// The TTL still counts for other groups.
pub const PROPERTY_TTL_END: &str = "CAIRN_TTL_END_MS";
/// The property with the kind of a control record for the job table.
pub const PROPERTY_CONTROL_KIND: &str = "CAIRN_NOTE";
/// The property of a revocation that says whether running attempts must stop.
pub const PROPERTY_STOPS: &str = "CAIRN_STOPS";
/// The property of a purge that also deletes its topic.
pub const PROPERTY_DELETES: &str = "CAIRN_DELETES";
/// The property of a revocation with the attempts that were running.
pub const PROPERTY_RUNNING: &str = "CAIRN_RUNNING";
/// The property of a job from an outbox, with the id of its row.
pub const PROPERTY_OUTBOX_ID: &str = "CAIRN_OUTBOX_ID";
/// The property of such a job with the number of its outbox in this store.
pub const PROPERTY_OUTBOX: &str = "CAIRN_OUTBOX";
/// The property of a row with a number of priorities, which a relay to a cluster gives the topic.
pub const PROPERTY_TOPIC_PRIORITIES: &str = "CAIRN_TOPIC_PRIORITIES";
/// The property with the CRC of the whole record. It is always the last one.
pub const PROPERTY_RECORD_CRC: &str = "__CRC32#";

/// The property that names RocketMQ's light queues of a message.
pub(crate) const PROPERTY_LIGHT_QUEUES: &str = "INNER_MULTI_DISPATCH";
/// The property with the queue offsets of a message in RocketMQ's light queues.
pub(crate) const PROPERTY_LIGHT_QUEUE_OFFSETS: &str = "INNER_MULTI_QUEUE_OFFSET";
/// The property of a retry or a dead letter that says why the last attempt failed.
pub const PROPERTY_ERROR: &str = "CAIRN_ERROR";
/// The property of a retry or a dead letter with the errors of its last attempts, as JSON.
pub const PROPERTY_ERRORS: &str = "CAIRN_ERRORS";
/// The property of a snoozed job that counts its snoozes since its last failed attempt.
pub const PROPERTY_SNOOZES: &str = "CAIRN_SNOOZES";
/// The property of a copy that has one message of an inner batch: the index of that message.
pub const PROPERTY_ITEM: &str = "CAIRN_ITEM";
/// The property that marks an append as a part of finishing a job, such as its result. Such a
/// message is not refused with [`Status::DiskUsageHigh`]. The value can be any text, and the store
/// does not keep the property.
pub const PROPERTY_FINISHES: &str = "CAIRN_FINISHES";
/// The property that marks a message as a result, and no job. If a topic has no group, and its
/// newest message has this, the counts of jobs leave it out. The value can be any text.
pub const PROPERTY_RESULT: &str = "CAIRN_RESULT";
/// The property by which a process of a shared store finds the messages that it has sent.
pub const PROPERTY_SENDER: &str = "__S";
/// The property with the number of failed attempts in the copy of a job on a cluster. The record's
/// field `reconsume_times` also counts crashes.
pub const PROPERTY_ATTEMPTS: &str = "CAIRN_ATTEMPTS";
/// In such a copy: how often its job was the oldest one of a consumer that closed.
pub const PROPERTY_CLOSES: &str = "CAIRN_CLOSES";
/// The property of a copy on a cluster with the topic from which the group has got the job, unless
/// that is its first topic. They differ if a group consumes the dead letters of another one.
pub const PROPERTY_SUBSCRIBED: &str = "CAIRN_SUBSCRIBED";
/// The property with the group of the producers that a broker asks about a transaction.
pub const PROPERTY_PRODUCER_GROUP: &str = "PGROUP";
/// From RocketMQ 5.5 on, the group for which a broker has copied a message after its lease.
pub const PROPERTY_ORIGIN_GROUP: &str = "ORIGIN_GROUP";
/// The property with the cluster of the broker that has stored a message.
pub const PROPERTY_CLUSTER: &str = "CLUSTER";
/// The property with the handle by which a POP consumer acknowledges a message.
pub const PROPERTY_POP_HANDLE: &str = "POP_CK";
/// The property with the time at which a POP consumer first got the message.
pub(crate) const PROPERTY_FIRST_POP_TIME: &str = "1ST_POP_TIME";

/// The length of the record CRC property: name, separator, ten digits, separator.
pub const RECORD_CRC_BYTES: usize = RECORD_CRC_NAME.len() + RECORD_CRC_DIGITS + 1;
const RECORD_CRC_NAME: &[u8] = b"__CRC32#\x01";
pub(super) const RECORD_CRC_DIGITS: usize = 10;

/// The number of messages in an inner batch, and the queue offset of the first.
#[derive(Debug, Clone, Copy)]
pub struct InnerBatch {
    pub count: u32,
    pub(crate) base: u64,
}

/// The destination of a delayed message or a half message, which is first stored in another topic.
#[derive(Debug, Clone, Copy)]
pub struct RealQueue<'a> {
    pub topic: &'a str,
    pub queue_id: i32,
}

/// Marks a half message.
#[derive(Debug, Clone, Copy)]
pub struct HalfMark<'a> {
    /// The unique key of the message, if it has one.
    pub id: Option<&'a str>,
}

/// The properties to encode for a record: first the raw bytes, then the other fields.
#[derive(Debug, Clone, Copy)]
pub struct PropertySource<'a> {
    /// Properties that are already encoded, with or without the last separator.
    pub raw: &'a [u8],
    pub tag: Option<&'a str>,
    pub keys: &'a [&'a str],
    pub pairs: &'a [(&'a str, &'a str)],
    pub wait_store_ok: bool,
    pub inner_batch: Option<InnerBatch>,
    /// 0 for none. Replaces `DELAY` in `pairs`.
    pub delay_level: u32,
    /// Replaces `REAL_TOPIC` and `REAL_QID` in `pairs`.
    pub real_queue: Option<RealQueue<'a>>,
    /// Replaces the marks of a half message in `pairs`. Also leaves out the properties that
    /// transaction checks added to an earlier half message.
    pub half: Option<HalfMark<'a>>,
}

impl<'a> PropertySource<'a> {
    /// Only properties that are already encoded.
    #[inline]
    pub fn raw(raw: &'a [u8]) -> Self {
        Self {
            raw,
            tag: None,
            keys: &[],
            pairs: &[],
            wait_store_ok: true,
            inner_batch: None,
            delay_level: 0,
            real_queue: None,
            half: None,
        }
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.raw.is_empty() && self.pairs.is_empty() && self.has_only_raw_and_pairs()
    }

    /// Whether all fields except `raw` and `pairs` have nothing to encode.
    #[inline]
    fn has_only_raw_and_pairs(&self) -> bool {
        self.tag.is_none()
            && self.keys.is_empty()
            && self.wait_store_ok
            && self.inner_batch.is_none()
            && self.delay_level == 0
            && self.real_queue.is_none()
            && self.half.is_none()
    }

    /// Checks the tag, the keys and the pairs.
    #[inline]
    pub fn validate(&self) -> Result<()> {
        if self.is_empty() { Ok(()) } else { self.validate_all() }
    }

    fn validate_all(&self) -> Result<()> {
        if self.tag.is_some_and(|tag| tag.is_empty() || has(tag, PROPERTY_SEPARATOR)) {
            return Err(illegal("the tag is empty or holds 0x02"));
        }
        for key in self.keys {
            if key.is_empty() || has_either(key, [b' ', PROPERTY_SEPARATOR]) {
                return Err(illegal("a key is empty or holds a space or 0x02"));
            }
        }
        for (name, value) in self.pairs {
            if name.is_empty() || has_either(name, [NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR]) {
                return Err(illegal("a property name is empty or holds 0x01 or 0x02"));
            }
            if value.is_empty() || has(value, PROPERTY_SEPARATOR) {
                return Err(illegal_value(name));
            }
        }
        Ok(())
    }

    /// The encoded length in bytes, without a record CRC.
    #[inline]
    pub fn length(&self) -> usize {
        let mut length = Length(0);
        self.encode(&mut length);
        length.0
    }

    /// Whether the encoded properties end without a separator. Another property after them then
    /// needs one in front.
    pub(crate) fn lacks_last_separator(&self) -> bool {
        let raw_only = self.has_only_raw_and_pairs() && self.stored_pairs().next().is_none();
        raw_only && self.raw.last().is_some_and(|&last| last != PROPERTY_SEPARATOR)
    }

    /// Refuses raw properties of a caller that end like a record CRC. If the record had no CRC of
    /// its own, a reader would check this one and report the record as damaged.
    pub(crate) fn check_end(&self) -> Result<()> {
        let last = !self.raw.is_empty() && self.has_only_raw_and_pairs();
        if last
            && self.stored_pairs().next().is_none()
            && (appended_record_crc(self.raw).is_some()
                || damaged_record_crc(self.raw) == Some(None))
        {
            return Err(illegal("the properties end as the CRC of a record does"));
        }
        Ok(())
    }

    /// Whether zeros in the encoded properties look like lost bytes: of a record CRC, of the
    /// record's end, or of a whole sector. Such a record needs a record CRC, so that recovery keeps
    /// it.
    pub(crate) fn seem_torn(&self) -> bool {
        let mut end = LastBytes([PROPERTY_SEPARATOR; _]);
        self.encode(&mut end);
        let length = self.length();
        let mut sector = ZeroSector { is_found: false };
        if length >= SECTOR_BYTES {
            self.encode(&mut sector);
        }
        let has_zeroed_crc = zeroed_record_crc(&end.0).is_some() && length >= RECORD_CRC_BYTES;
        has_zeroed_crc || end.0.last() == Some(&0) || sector.is_found
    }

    /// Writes the properties. Leaves out pairs that other fields replace. It also leaves out a
    /// `__CRC32#` pair, because that is the CRC of the record from which the pairs were copied.
    #[inline(always)]
    pub fn encode(&self, sink: &mut impl ByteSink) {
        if !self.is_empty() {
            self.encode_all(sink);
        }
    }

    fn encode_all(&self, sink: &mut impl ByteSink) {
        sink.put(self.raw);
        if self.raw.last().is_some_and(|&last| last != PROPERTY_SEPARATOR)
            && !self.lacks_last_separator()
        {
            sink.put(&[PROPERTY_SEPARATOR]);
        }
        for (name, value) in self.stored_pairs() {
            put_pair(sink, name, value.as_bytes());
        }
        if let Some(tag) = self.tag {
            put_pair(sink, PROPERTY_TAGS, tag.as_bytes());
        }
        if let Some((first, others)) = self.keys.split_first() {
            sink.put(PROPERTY_KEYS.as_bytes());
            sink.put(&[NAME_VALUE_SEPARATOR]);
            sink.put(first.as_bytes());
            for key in others {
                sink.put(b" ");
                sink.put(key.as_bytes());
            }
            sink.put(&[PROPERTY_SEPARATOR]);
        }
        if !self.wait_store_ok {
            put_pair(sink, PROPERTY_WAIT, b"false");
        }
        if self.delay_level > 0 {
            put_number(sink, PROPERTY_DELAY, u64::from(self.delay_level));
        }
        if let Some(real) = self.real_queue {
            put_pair(sink, PROPERTY_REAL_TOPIC, real.topic.as_bytes());
            // The queue id was checked: it is not negative.
            put_number(sink, PROPERTY_REAL_QUEUE_ID, u64::from(real.queue_id.unsigned_abs()));
        }
        if let Some(half) = self.half {
            put_pair(sink, PROPERTY_TRANSACTION_PREPARED, b"true");
            if let Some(id) = half.id {
                put_pair(sink, PROPERTY_TRANSACTION_ID, id.as_bytes());
            }
        }
        if let Some(inner) = self.inner_batch {
            put_number(sink, PROPERTY_INNER_NUM, u64::from(inner.count));
            put_number(sink, PROPERTY_INNER_BASE, inner.base);
        }
    }

    fn stored_pairs(&self) -> impl Iterator<Item = &'a (&'a str, &'a str)> + use<'a> {
        let delayed = self.delay_level > 0;
        let is_redirected = self.real_queue.is_some();
        let half = self.half.is_some();
        let id = self.half.is_some_and(|half| half.id.is_some());
        let is_replaced = move |name| match name {
            PROPERTY_DELAY => delayed,
            PROPERTY_REAL_TOPIC | PROPERTY_REAL_QUEUE_ID => is_redirected,
            PROPERTY_TRANSACTION_PREPARED
            | PROPERTY_TRANSACTION_CHECK_TIMES
            | PROPERTY_TRANSACTION_PREPARED_QUEUE_OFFSET => half,
            PROPERTY_TRANSACTION_ID => id,
            _ => false,
        };
        let replaces = delayed || is_redirected || half;
        self.pairs.iter().filter(
            #[inline(always)]
            move |(name, _)| *name != PROPERTY_RECORD_CRC && !(replaces && is_replaced(*name)),
        )
    }
}

/// The keys in a value of [`PROPERTY_KEYS`].
#[inline]
pub fn split_keys(keys: &[u8]) -> impl Iterator<Item = &[u8]> {
    keys.split(|byte| *byte == b' ').filter(|key| !key.is_empty())
}

#[cold]
fn illegal_value(name: &str) -> Error {
    let what = format!("the value of the property {name:?} is empty or holds 0x02");
    Error::new(Status::PropertiesIllegal, what)
}

fn illegal(what: &'static str) -> Error {
    Error::new(Status::PropertiesIllegal, what)
}

#[inline(always)]
fn has(text: &str, byte: u8) -> bool {
    position(text.as_bytes(), byte).is_some()
}

#[inline(always)]
fn has_either(text: &str, [one, other]: [u8; 2]) -> bool {
    has(text, one) || has(text, other)
}

/// The first position of a byte. Most names and values are so short that a search with vectors
/// would take longer to begin than one word by word takes to end.
#[inline(always)]
fn position(bytes: &[u8], byte: u8) -> Option<usize> {
    let each = |byte| u64::from_ne_bytes([byte; 8]);
    let (words, _) = bytes.as_chunks();
    let mut at = 0;
    for word in words.iter().take(4) {
        // The lowest lane that is zero gets its highest bit set, and no lane below it does.
        let others = u64::from_le_bytes(*word) ^ each(byte);
        let zeros = others.wrapping_sub(each(1)) & !others & each(0x80);
        if zeros != 0 {
            return Some(at + zeros.trailing_zeros() as usize / 8);
        }
        at += 8;
    }
    let found = match bytes.get(at..)? {
        rest if rest.len() < 8 => rest.iter().position(|other| *other == byte),
        rest => memchr::memchr(byte, rest),
    };
    Some(at + found?)
}

#[inline(always)]
fn put_pair(sink: &mut impl ByteSink, name: &str, value: &[u8]) {
    sink.put(name.as_bytes());
    sink.put(&[NAME_VALUE_SEPARATOR]);
    sink.put(value);
    sink.put(&[PROPERTY_SEPARATOR]);
}

fn put_number(sink: &mut impl ByteSink, name: &str, number: u64) {
    put_pair(sink, name, number.format_into(&mut NumBuffer::new()).as_bytes());
}

/// Counts bytes instead of writing them.
struct Length(usize);

impl ByteSink for Length {
    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }
}

/// Keeps as many of the last bytes as a record CRC and the separator before it have.
struct LastBytes([u8; RECORD_CRC_BYTES + 1]);

impl ByteSink for LastBytes {
    fn put(&mut self, bytes: &[u8]) {
        let count = bytes.len().min(self.0.len());
        let kept = self.0.len() - count;
        self.0.copy_within(count.., 0);
        self.0[kept..].copy_from_slice(&bytes[bytes.len() - count..]);
    }
}

/// Writes the record CRC property for a 31-bit checksum. It has ten digits, the least significant
/// first.
#[inline(always)]
pub(crate) fn fill_record_crc_property(crc: u32, property: &mut [u8; RECORD_CRC_BYTES]) {
    // Eight digits at a time: a number is halved into two of four digits, then into four of two,
    // then into eight of one. Each stands in its own lane of the word, the lower half first. The
    // factors divide by 100 and by 10.
    let high = crc / 100_000_000;
    let low = u64::from(crc % 100_000_000);
    let fours = (low % 10_000) | ((low / 10_000) << 32);
    let hundreds = (fours * 10_486) >> 20 & 0x0000_007F_0000_007F;
    let twos = (fours - hundreds * 100) | hundreds << 16;
    let tens = (twos * 103) >> 10 & 0x000F_000F_000F_000F;
    let ones = (twos - tens * 10) | tens << 8;
    const ZEROS: u64 = u64::from_ne_bytes([b'0'; 8]);
    *property = *b"__CRC32#\x010000000000\x02";
    property[9..17].copy_from_slice(&(ones | ZEROS).to_le_bytes());
    property[17] += (high % 10) as u8;
    property[18] += (high / 10) as u8;
}

#[cfg(test)]
pub(super) fn record_crc_property(crc: u32) -> [u8; RECORD_CRC_BYTES] {
    let mut property = [0; RECORD_CRC_BYTES];
    fill_record_crc_property(crc, &mut property);
    property
}

/// The checksum in the record CRC property. `None` if the properties do not end with one.
#[inline(always)]
pub(crate) fn appended_record_crc(properties: &[u8]) -> Option<u32> {
    let start = properties.len().checked_sub(RECORD_CRC_BYTES)?;
    let (before, last) = properties.split_at_checked(start)?;
    if before.last().is_some_and(|&byte| byte != PROPERTY_SEPARATOR) {
        return None;
    }
    number_of(last.strip_circumfix(RECORD_CRC_NAME, &[PROPERTY_SEPARATOR])?)
}

/// Reads the ten digits of a record CRC, of which the least significant comes first.
#[inline(always)]
fn number_of(digits: &[u8]) -> Option<u32> {
    let (low, &[ninth, tenth]) = digits.split_first_chunk()? else { return None };
    // Eight digits at a time, each in its own lane of the word. A byte that is no digit sets the
    // highest bit of its lane in one of the two terms.
    let each = |byte| u64::from_ne_bytes([byte; 8]);
    let text = u64::from_le_bytes(*low);
    let ones = text.wrapping_sub(each(b'0'));
    let is_wrong = (ones | text.wrapping_add(each(0x7F - b'9'))) & each(0x80) != 0;
    if is_wrong || !ninth.is_ascii_digit() || !tenth.is_ascii_digit() {
        return None;
    }
    // With the most significant digit in the lowest lane, one product joins each pair of lanes.
    let join = |lanes: u64, factor: u64, bits: u32| lanes.wrapping_mul(factor << bits | 1) >> bits;
    let twos = join(ones.swap_bytes(), 10, 8) & 0x00FF_00FF_00FF_00FF;
    let fours = join(twos, 100, 16) & 0x0000_FFFF_0000_FFFF;
    let high = u64::from(ninth & 0x0F) + u64::from(tenth & 0x0F) * 10;
    u32::try_from(join(fours, 10_000, 32) + high * 100_000_000).ok()
}

/// Looks for a damaged record CRC at the end of the properties. `Some(Some(checksum))` if exactly
/// one byte of the name or of the separators around the property is wrong. `Some(None)` if only the
/// digits are wrong: they are no number. `None` in all other cases.
#[allow(clippy::option_option, reason = "two questions")]
pub(crate) fn damaged_record_crc(properties: &[u8]) -> Option<Option<u32>> {
    let last = properties.last_chunk::<RECORD_CRC_BYTES>()?;
    let before = properties.len().checked_sub(RECORD_CRC_BYTES + 1);
    let before = before.and_then(|at| properties.get(at)).copied().unwrap_or(PROPERTY_SEPARATOR);
    let (name, rest) = last.split_at(RECORD_CRC_NAME.len());
    let (digits, end) = rest.split_at(RECORD_CRC_DIGITS);
    let wrong = name.iter().zip(RECORD_CRC_NAME).filter(|(found, known)| found != known).count()
        + usize::from(end != [PROPERTY_SEPARATOR])
        + usize::from(before != PROPERTY_SEPARATOR);
    match (wrong, number_of(digits)) {
        (0, None) => Some(None),
        (1, Some(number)) => Some(Some(number)),
        _ => None,
    }
}

/// Finds a record CRC in which some bytes have become zero, while all others fit its form. Returns
/// it with the separator before it, and without the last one.
pub(crate) fn zeroed_record_crc(properties: &[u8]) -> Option<&[u8]> {
    let last = properties.get(properties.len().saturating_sub(RECORD_CRC_BYTES + 1)..)?;
    let mut whole = [0; RECORD_CRC_BYTES];
    fill_record_crc_property(0, &mut whole);
    let whole = whole.into_iter().rev().chain([PROPERTY_SEPARATOR]);
    let fits = |(&found, known): (&u8, u8)| {
        found == 0 || found == known || known == b'0' && found.is_ascii_digit()
    };
    let is_zeroed = last.contains(&0) && last.iter().rev().zip(whole).all(fits);
    if is_zeroed { last.split_last().map(|(_, rest)| rest) } else { None }
}

/// Whether the properties end with a complete pair that a program can have written.
pub(crate) fn ends_with_users_pair(properties: &[u8]) -> bool {
    let Some(pairs) = properties.strip_suffix(&[PROPERTY_SEPARATOR]) else { return false };
    let last = pairs.rsplit(|byte| *byte == PROPERTY_SEPARATOR).next().unwrap_or_default();
    let parts: Vec<_> = last.split(|byte| *byte == NAME_VALUE_SEPARATOR).collect();
    matches!(parts[..], [name, _] if !name.contains(&0) && name != PROPERTY_RECORD_CRC.as_bytes())
}

/// The properties without the record CRC.
#[inline(always)]
pub fn without_record_crc(properties: &[u8]) -> &[u8] {
    let own = properties.len().saturating_sub(RECORD_CRC_BYTES);
    match appended_record_crc(properties) {
        Some(_) => properties.get(..own).unwrap_or_default(),
        None => properties,
    }
}

/// Encodes properties again with a number added. The number replaces all properties of the same
/// name. The record CRC is left out.
pub fn with_number(properties: &[u8], name: &str, number: u32) -> Vec<u8> {
    with_values(properties, &[(name, Some(number.format_into(&mut NumBuffer::new()).as_bytes()))])
}

/// Like [`with_number`], for several values. A name without a value removes its properties.
pub fn with_values(properties: &[u8], values: &[(&str, Option<&[u8]>)]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(properties.len() + 32 * values.len());
    for (other, value) in PropertyIter::new(without_record_crc(properties)) {
        if !values.iter().any(|(name, _)| other == name.as_bytes()) {
            bytes.extend_from_slice(other);
            bytes.push(NAME_VALUE_SEPARATOR);
            bytes.extend_from_slice(value);
            bytes.push(PROPERTY_SEPARATOR);
        }
    }
    for (name, value) in values {
        if let Some(value) = value {
            put_pair(&mut bytes, name, value);
        }
    }
    bytes
}

/// An iterator over the properties of a record, as names and values in stored order.
///
/// It skips parts that RocketMQ ignores, too: those without 0x01, and those with an empty name or
/// value.
#[derive(Debug, Clone)]
pub struct PropertyIter<'a> {
    rest: &'a [u8],
    /// Whether to leave out the properties that must not be copied to another message.
    to_forward: bool,
}

impl<'a> PropertyIter<'a> {
    /// Creates an iterator over all properties in their stored form: name, 0x01, value, 0x02.
    #[must_use]
    pub fn new(properties: &'a [u8]) -> Self {
        Self { rest: properties, to_forward: false }
    }

    /// Creates an iterator over the properties that may be copied to another message.
    pub(crate) fn to_forward(properties: &'a [u8]) -> Self {
        Self { rest: properties, to_forward: true }
    }

    /// Finds the value of a property, also of one that the iterator leaves out. If the name occurs
    /// several times, this is the last value.
    #[must_use]
    pub fn find(self, name: &str) -> Option<&'a [u8]> {
        let all = Self { to_forward: false, ..self };
        all.filter(|(found, _)| *found == name.as_bytes()).last().map(|(_, value)| value)
    }
}

impl<'a> Iterator for PropertyIter<'a> {
    type Item = (&'a [u8], &'a [u8]);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            let all = self.rest;
            let end = position(all, PROPERTY_SEPARATOR).unwrap_or(all.len());
            self.rest = all.get(end + 1..).unwrap_or_default();
            // The bytes after the pair let the search go by whole words.
            let near = all.get(..end + 8).unwrap_or(all);
            let Some(split) = position(near, NAME_VALUE_SEPARATOR).filter(|at| *at < end) else {
                continue;
            };
            let name = all.get(..split)?;
            let value = all.get(split + 1..end)?;
            let left_out = self.to_forward
                && properties_that_are!(NotForwarded).iter().any(|own| own.as_bytes() == name);
            if !name.is_empty() && !value.is_empty() && !left_out {
                return Some((name, value));
            }
        }
        None
    }
}

/// The properties of a record for a copy of it. They lack [`PROPERTY_SENDER`], which must be only
/// in the record that a process has sent.
pub fn without_sender(properties: &[u8]) -> Cow<'_, [u8]> {
    match memchr::memmem::find(properties, b"__S\x01") {
        Some(_) => Cow::Owned(with_values(properties, &[(PROPERTY_SENDER, None)])),
        None => Cow::Borrowed(properties),
    }
}

/// Looks for as many zeros in one name or value as a sector has.
struct ZeroSector {
    is_found: bool,
}

impl ByteSink for ZeroSector {
    fn put(&mut self, bytes: &[u8]) {
        self.is_found |= bytes.contains(&0)
            && bytes.split(|byte| *byte != 0).any(|zeros| zeros.len() >= SECTOR_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_digits_are_read_as_by_a_loop() {
        let by_loop = |digits: &[u8]| {
            let text: String = digits.iter().rev().map(|byte| char::from(*byte)).collect();
            if digits.iter().all(u8::is_ascii_digit) { text.parse::<u32>().ok() } else { None }
        };
        for start in [*b"0000000000", *b"9999999993", *b"5927694924", *b"1234567890"] {
            for (index, byte) in (0..10).flat_map(|index| (0..=255).map(move |it| (index, it))) {
                let mut digits = start;
                digits[index] = byte;
                assert_eq!(number_of(&digits), by_loop(&digits), "{digits:?}");
            }
        }
    }

    #[test]
    fn a_byte_is_found_at_its_first_position() {
        for (length, filler) in (0..50).flat_map(|length| [0, 3, 0x82].map(|it| (length, it))) {
            let mut bytes = vec![filler; length];
            assert_eq!(position(&bytes, 2), None);
            for at in (0..length).rev() {
                bytes[at] = 2;
                assert_eq!(position(&bytes, 2), Some(at), "{bytes:?}");
            }
        }
    }

    fn encoded(source: &PropertySource<'_>) -> Vec<u8> {
        let mut bytes = Vec::new();
        source.encode(&mut bytes);
        assert_eq!(bytes.len(), source.length());
        bytes
    }

    #[test]
    fn parts_follow_raw_bytes_with_one_separator_between() {
        let mut source = PropertySource::raw(b"a\x01b");
        assert_eq!(encoded(&source), b"a\x01b");
        assert!(source.lacks_last_separator());
        source.tag = Some("t");
        source.keys = &["k1", "k2"];
        source.pairs = &[("__CRC32#", "1"), ("x", "y")];
        source.wait_store_ok = false;
        source.inner_batch = Some(InnerBatch { count: 3, base: 120 });
        assert_eq!(
            encoded(&source),
            b"a\x01b\x02x\x01y\x02TAGS\x01t\x02KEYS\x01k1 k2\x02WAIT\x01false\x02\
              INNER_NUM\x013\x02INNER_BASE\x01120\x02"
        );
        assert!(!source.lacks_last_separator());
    }

    #[test]
    fn a_number_takes_the_place_of_an_older_one_and_the_crc_goes() {
        let crc = record_crc_property(7);
        let raw = [b"n\x019\x02a\x01b\x02n\x018\x02".as_slice(), &crc].concat();
        assert_eq!(with_number(&raw, "n", 10), b"a\x01b\x02n\x0110\x02");
        assert_eq!(with_number(b"a\x01b", "n", 1), b"a\x01b\x02n\x011\x02");
    }

    #[test]
    fn reads_both_separator_habits_and_drops_what_is_no_pair() {
        for raw in [&b"a\x01b\x02c\x01d\x02"[..], b"a\x01b\x02c\x01d"] {
            let pairs: Vec<_> = PropertyIter::new(raw).collect();
            assert_eq!(pairs, [(&b"a"[..], &b"b"[..]), (b"c", b"d")]);
        }
        let odd = b"\x01x\x02name\x01\x02plain\x02a\x011\x02\x02a\x012\x013";
        let pairs: Vec<_> = PropertyIter::new(odd).collect();
        assert_eq!(pairs, [(&b"a"[..], &b"1"[..]), (b"a", b"2\x013")]);
        assert_eq!(PropertyIter::new(odd).find("a"), Some(&b"2\x013"[..]));
    }

    #[test]
    fn what_belongs_to_one_message_is_found_but_not_forwarded() {
        let raw = b"DELAY\x013\x02a\x01b\x02WAIT\x01false\x02DELAYED\x011\x02";
        let listed: Vec<_> = PropertyIter::to_forward(raw).collect();
        assert_eq!(listed, [(&b"a"[..], &b"b"[..]), (b"DELAYED", b"1")]);
        for (name, value) in [("DELAY", &b"3"[..]), ("WAIT", b"false"), ("a", b"b")] {
            assert_eq!(PropertyIter::to_forward(raw).find(name), Some(value));
        }
        assert_eq!(PropertyIter::new(raw).count(), 4);
    }

    #[test]
    fn the_record_crc_has_reversed_digits_and_needs_a_boundary() {
        let property = record_crc_property(437_229_282);
        assert_eq!(&property, b"__CRC32#\x012829227340\x02");
        assert_eq!(appended_record_crc(&property), Some(437_229_282));
        let behind = [b"a\x01b\x02".as_slice(), &property].concat();
        assert_eq!(appended_record_crc(&behind), Some(437_229_282));
        let inside_a_value = [b"a\x01b".as_slice(), &property].concat();
        assert_eq!(appended_record_crc(&inside_a_value), None);
        let some = (0..0x7FFF_FFFF).step_by(99_991);
        for crc in some.chain([9, 10, 99_999_999, 100_000_000, 1_999_999_999, 0x7FFF_FFFF]) {
            let reversed: String = format!("{crc:010}").chars().rev().collect();
            let expected = format!("__CRC32#\x01{reversed}\x02");
            assert_eq!(&record_crc_property(crc), expected.as_bytes());
        }
    }

    #[test]
    fn names_and_values_that_would_be_lost_are_refused() {
        let with = |pairs| PropertySource { pairs, ..PropertySource::raw(&[]) };
        for pair in [("", "v"), ("n", ""), ("n\x01", "v"), ("n\x02", "v"), ("n", "v\x02")] {
            let pairs = [pair];
            let error = PropertySource { pairs: &pairs, ..with(&[]) }.validate().unwrap_err();
            assert_eq!(error.status(), Status::PropertiesIllegal);
        }
        with(&[("n", "v\x01w")]).validate().unwrap();
    }
}
