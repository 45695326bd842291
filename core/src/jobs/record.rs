//! What the properties of a record say about a job.

use std::borrow::Cow;
use std::net::SocketAddr;

use crate::files::codec::properties::{
    PROPERTY_CALLER_KEY, PROPERTY_CANCELS, PROPERTY_CONTROL_KIND, PROPERTY_DELAY,
    PROPERTY_DELIVER_MS, PROPERTY_DUE, PROPERTY_EARLIER_BOOT, PROPERTY_ENDS, PROPERTY_EVERY,
    PROPERTY_EXPIRES, PROPERTY_JOB, PROPERTY_KEYS, PROPERTY_MOVED, PROPERTY_ORIGIN_MESSAGE_ID,
    PROPERTY_OUTBOX, PROPERTY_OUTBOX_ID, PROPERTY_OWN_DELAY, PROPERTY_REAL_QUEUE_ID,
    PROPERTY_REAL_TOPIC, PROPERTY_RETRY_TOPIC, PROPERTY_ROLLED, PROPERTY_RULE, PROPERTY_UNIQUE,
    PROPERTY_UNIQUE_KEY, split_keys,
};
use crate::files::codec::{PropertyIter, RecordView};
use crate::options::delay_levels::TIMER_PRECISION_MS;
use crate::types::message::{KeyRule, Message};
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC, group_of_failed};
use crate::types::offset::{PhysicalOffset, decode_offset_message_id};

/// The flag of the second of the two markers that cancel a job.
pub(crate) const SECOND_MARKER: i32 = 1;
/// The value of [`PROPERTY_CONTROL_KIND`] in a record that says how far the clock was set.
pub(crate) const KIND_CLOCK: &str = "clock";
/// The same in a record with unique keys whose log files are deleted.
pub(crate) const KIND_KEYS: &str = "keys";
/// The same in a record that revokes a job, or all jobs of a topic.
pub(crate) const KIND_REVOCATION: &str = "withdrawal";
/// The same in a record about the rows of an outbox.
pub(crate) const KIND_OUTBOX: &str = "outbox";
/// The same in a record that names records whose rows of an outbox are deleted.
pub(super) const KIND_CONFIRMATION: &str = "confirmation";
/// The same in a record that only makes a rebuild read its log file.
pub(crate) const KIND_FILE: &str = "file";

/// How a job treats earlier jobs with its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    Debounce,
    UntilFinished,
    NoOverlap,
}

impl Rule {
    /// The rule that a message has with its unique key.
    pub(crate) fn of_key(message: &Message<'_>) -> Option<Self> {
        message.unique_key.and(match message.key_rule {
            KeyRule::Window => None,
            KeyRule::UntilFinished => Some(Self::UntilFinished),
            KeyRule::Debounce => Some(Self::Debounce),
        })
    }

    /// The rule that a message has in a series.
    pub(crate) fn of_series(message: &Message<'_>) -> Option<Self> {
        message.no_overlap.then_some(Self::NoOverlap)
    }

    /// The value of [`PROPERTY_RULE`].
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Debounce => "debounce",
            Self::UntilFinished => "until-finished",
            Self::NoOverlap => "no-overlap",
        }
    }

    fn named(name: &[u8]) -> Option<Self> {
        let all = [Self::Debounce, Self::UntilFinished, Self::NoOverlap];
        all.into_iter().find(|rule| rule.name().as_bytes() == name)
    }
}

/// The job to which a record belongs, and the groups for which it is meant.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Identity<'a> {
    /// The physical offset in the id of the job.
    pub(crate) id: u64,
    /// The store host in that id.
    pub(crate) host: SocketAddr,
    /// The topic to which the job was first appended.
    pub(crate) topic: &'a str,
    /// The group of a retry or a dead letter. `None` if the record is for all groups.
    pub(crate) group: Option<&'a str>,
    pub(crate) is_dead_letter: bool,
}

impl<'a> Identity<'a> {
    pub(crate) fn of(record: &RecordView<'a>) -> Self {
        JobProperties::of(record).identity(record)
    }

    /// Whether a record waits for a time or a delay level, or has waited.
    pub(crate) fn is_delayed(record: &RecordView<'_>) -> bool {
        [TIMER_TOPIC, SCHEDULE_TOPIC].contains(&&*record.topic())
    }

    /// `None` unless the record [is delayed](Self::is_delayed).
    pub(crate) fn of_delayed(record: &RecordView<'a>) -> Option<Self> {
        Self::is_delayed(record).then(|| Self::of(record))
    }

    /// Whether a record is a message of a topic, or waits or has waited to become one.
    pub(crate) fn is_for_topic(record: &RecordView<'a>, topic: &str) -> bool {
        record.topic() == topic || Self::of_delayed(record).is_some_and(|job| job.topic == topic)
    }

    /// The store host that an id with this physical offset must have to name `record`, which is at
    /// this offset, or a later record of the job there. With another host, it names a lost record.
    pub(crate) fn host_at(record: &RecordView<'a>, offset: PhysicalOffset) -> SocketAddr {
        if record.physical_offset() == offset { record.store_host() } else { Self::of(record).host }
    }
}

/// The properties that concern jobs. They are read in one pass.
#[derive(Debug, Default)]
pub(crate) struct JobProperties<'a> {
    /// The time by which RocketMQ sorts. The job is due in the second after it.
    pub(crate) out_ms: Option<i64>,
    deliver_ms: Option<&'a [u8]>,
    pub(crate) real_topic: Option<&'a [u8]>,
    pub(crate) real_queue_id: Option<i32>,
    /// When the TTL of the job ends.
    pub(crate) expires_ms: Option<i64>,
    /// `UNIQ_KEY`, by which brokers know a job.
    pub(crate) broker_key: Option<&'a [u8]>,
    /// The `UNIQ_KEY` that the job gets back when it is delivered.
    pub(crate) caller_key: Option<&'a [u8]>,
    keys: &'a [u8],
    id: Option<&'a [u8]>,
    pub(crate) every: Option<&'a [u8]>,
    /// When the unique key was first used, and for how long it counts.
    pub(crate) unique: Option<(i64, i64)>,
    pub(super) ends: Option<u64>,
    pub(crate) cancels: Option<&'a [u8]>,
    pub(super) control: Option<&'a [u8]>,
    pub(crate) rolls: Option<u64>,
    has_delay: bool,
    /// Whether the record is the copy of a job whose delay began before the machine was started.
    pub(crate) is_of_earlier_boot: bool,
    pub(crate) rule: Option<Rule>,
    retry_topic: Option<&'a [u8]>,
    origin_id: Option<&'a [u8]>,
    pub(crate) is_moved: bool,
    pub(super) level: Option<&'a [u8]>,
    pub(super) row_id: Option<&'a [u8]>,
    pub(super) outbox: Option<u64>,
}

#[inline]
fn number<T: std::str::FromStr + TryFrom<u64>>(text: &[u8]) -> Option<T> {
    if (1..19).contains(&text.len()) && text.iter().all(u8::is_ascii_digit) {
        return text
            .iter()
            .fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'))
            .try_into()
            .ok();
    }
    str::from_utf8(text).ok()?.parse().ok()
}

impl<'a> JobProperties<'a> {
    pub(crate) fn of(record: &RecordView<'a>) -> Self {
        let mut found = Self::default();
        for (name, value) in PropertyIter::new(record.own_properties_raw()) {
            // To check that a name is text would take as long as all the rest.
            let is = |known: &str| name == known.as_bytes();
            match () {
                () if is(PROPERTY_DUE) => found.out_ms = number(value),
                () if is(PROPERTY_DELIVER_MS) => found.deliver_ms = Some(value),
                () if is(PROPERTY_REAL_TOPIC) => found.real_topic = Some(value),
                () if is(PROPERTY_REAL_QUEUE_ID) => found.real_queue_id = number(value),
                () if is(PROPERTY_EXPIRES) => found.expires_ms = number(value),
                () if is(PROPERTY_UNIQUE_KEY) => found.broker_key = Some(value),
                () if is(PROPERTY_CALLER_KEY) => found.caller_key = Some(value),
                () if is(PROPERTY_KEYS) => found.keys = value,
                () if is(PROPERTY_JOB) => found.id = Some(value),
                () if is(PROPERTY_EVERY) => found.every = Some(value),
                () if is(PROPERTY_UNIQUE) => {
                    let mut parts = value.split(|byte| *byte == b'+').map(number);
                    found.unique = parts.next().flatten().zip(parts.next().flatten());
                }
                () if is(PROPERTY_ENDS) => found.ends = number(value),
                () if is(PROPERTY_CANCELS) => found.cancels = Some(value),
                () if is(PROPERTY_CONTROL_KIND) => found.control = Some(value),
                () if is(PROPERTY_ROLLED) => found.rolls = Some(number(value).unwrap_or(0)),
                () if is(PROPERTY_OWN_DELAY) => found.has_delay = true,
                () if is(PROPERTY_RULE) => found.rule = Rule::named(value),
                () if is(PROPERTY_RETRY_TOPIC) => found.retry_topic = Some(value),
                () if is(PROPERTY_ORIGIN_MESSAGE_ID) => found.origin_id = Some(value),
                () if is(PROPERTY_MOVED) => found.is_moved = true,
                () if is(PROPERTY_DELAY) => found.level = Some(value),
                () if is(PROPERTY_OUTBOX_ID) => found.row_id = Some(value),
                () if is(PROPERTY_OUTBOX) => found.outbox = number(value),
                () if is(PROPERTY_EARLIER_BOOT) => {
                    // Version 0.2.0 passes the property on to other records.
                    found.is_of_earlier_boot =
                        number(value) == Some(!record.prepared_transaction_offset());
                }
                () => {}
            }
        }
        found
    }

    /// The identity of the record that has these properties.
    pub(super) fn identity(&self, record: &RecordView<'a>) -> Identity<'a> {
        let text = |bytes| str::from_utf8(bytes).unwrap_or_default();
        let stored_in = record.topic_bytes();
        let waits = stored_in == TIMER_TOPIC.as_bytes() || stored_in == SCHEDULE_TOPIC.as_bytes();
        let goes_to = text(if waits { self.real_topic.unwrap_or_default() } else { stored_in });
        let group = group_of_failed(goes_to);
        let own = record.physical_offset();
        let id = self.original_id(goes_to).map(text).and_then(decode_offset_message_id);
        // A record from another store can name any offset.
        let id = id.filter(|(_, offset)| *offset < own);
        let (host, id) = id.unwrap_or_else(|| (record.store_host(), own));
        let topic = group.and(self.retry_topic).map_or(goes_to, text);
        let is_dead_letter = goes_to.starts_with(DEAD_LETTER_TOPIC_PREFIX);
        Identity { id: id.get(), host, topic, group, is_dead_letter }
    }

    /// The id of the job, if the record is not its first one and goes to `topic`. The retries of
    /// brokers and of version 0.0.3 have it only in `ORIGIN_MESSAGE_ID`.
    pub(super) fn original_id(&self, topic: &str) -> Option<&'a [u8]> {
        self.id.or(group_of_failed(topic).and(self.origin_id))
    }

    /// Whether no other job with its key may be unfinished beside this one.
    pub(crate) fn is_exclusive(&self) -> bool {
        matches!(self.rule, Some(Rule::UntilFinished | Rule::NoOverlap))
    }

    /// The key that the job holds until it is finished. A run of a series holds the key of the
    /// series from its delivery on.
    pub(super) fn held_key(&self, record: &RecordView<'_>) -> Option<(Rule, &'a [u8])> {
        match (self.rule, self.every) {
            (_, Some(_)) if record.topic_bytes() == TIMER_TOPIC.as_bytes() => None,
            (_, Some(_)) | (Some(Rule::NoOverlap), _) => Some((Rule::NoOverlap, self.first_key()?)),
            (Some(Rule::UntilFinished), _) => Some((Rule::UntilFinished, self.unique_key()?)),
            (Some(Rule::Debounce) | None, None) => None,
        }
    }

    /// When the job is due, by the clock as it was when the record was appended.
    pub(crate) fn due_ms(&self) -> Option<i64> {
        let out_ms = self.out_ms?;
        let end_ms = out_ms.saturating_add(TIMER_PRECISION_MS);
        let deliver_ms = self.deliver_ms.and_then(number);
        Some(deliver_ms.filter(|due| (out_ms..=end_ms).contains(due)).unwrap_or(end_ms))
    }

    /// The delay level, counted from 1. `None` if the record names none.
    pub(super) fn level_number(&self) -> Option<usize> {
        self.level.and_then(number).filter(|level| *level > 0)
    }

    /// Whether the job has a delay or an interval. Only cron expressions have a space.
    pub(crate) fn is_relative(&self) -> bool {
        self.has_delay || self.every.is_some_and(|schedule| !schedule.contains(&b' '))
    }

    /// The topic to which a waiting job goes.
    pub(crate) fn topic(&self) -> Cow<'a, str> {
        String::from_utf8_lossy(self.real_topic.unwrap_or_default())
    }

    /// The unique key as the program knows it.
    pub(crate) fn unique_key(&self) -> Option<&'a [u8]> {
        self.caller_key.or(self.broker_key)
    }

    fn keys(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        split_keys(self.keys)
    }

    pub(super) fn first_key(&self) -> Option<&'a [u8]> {
        self.keys().next()
    }

    /// Everything by which a program can find the job, except its id.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.keys().chain(self.broker_key).chain(self.caller_key)
    }

    /// The key of the series to which the job belongs.
    pub(crate) fn series(&self) -> Option<&'a [u8]> {
        self.every.and_then(|_| self.first_key())
    }

    /// The physical offset in the id of the job, if the record is not its first one.
    pub(crate) fn first_offset(&self) -> Option<u64> {
        decode_offset_message_id(str::from_utf8(self.id?).ok()?).map(|(_, offset)| offset.get())
    }

    /// The key of the job that a marker cancels. RocketMQ 5.3 puts the topic before it.
    pub(super) fn cancelled_key(&self) -> Option<&'a [u8]> {
        let named = self.cancels?;
        let topic = self.real_topic.unwrap_or_default();
        let key = named.strip_prefix(topic).and_then(|rest| rest.strip_prefix(b"+"));
        Some(if self.broker_key == Some(named) { named } else { key.unwrap_or(named) })
    }
}
