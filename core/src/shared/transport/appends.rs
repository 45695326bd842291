//! Messages that a client appends through the leader.

use std::time::{Duration, UNIX_EPOCH};

use cairnlog_log::internals::{Appends, Placement};

use super::wire::{Fields, Frame, Wire, choices, malformed, structs};
use crate::backend::Submission;
use crate::backend::Submission::{Half, Messages};
use crate::files::codec::RecordView;
use crate::files::codec::properties::PROPERTY_SENDER;
use crate::files::codec::reserved::is_sender;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Compression, Due, EncodedBatch, KeyRule, Message, milliseconds};
use crate::types::offset::AppendResult;

/// What an empty message takes in a frame.
const LEAST_MESSAGE_BYTES: usize = 13;

/// The kinds of appends in a frame.
const EACH: u8 = 0;
const BATCH: u8 = 1;
const INNER_BATCH: u8 = 2;
const HALF: u8 = 3;
const AT: u8 = 4;

/// Writes the messages. [`with_appends`] reads them.
pub(crate) fn put_appends(frame: &mut Frame, appends: Submission<'_>) {
    let put_batch = |frame: &mut Frame, kind: u8, batch: EncodedBatch<'_>| {
        frame.put(&kind);
        put_message(frame, &Message { body: b"", ..batch.shared });
        frame.put(&batch.items);
    };
    match appends {
        Messages(Appends::Each(messages)) => {
            frame.reserve(messages.iter().map(|message| message.body.len() + 64).sum());
            frame.put(&(EACH, messages.len() as u32));
            messages.iter().for_each(|message| put_message(frame, message));
        }
        Messages(Appends::At(message, queue_offset)) => {
            frame.put(&AT);
            put_message(frame, message);
            frame.put(&queue_offset);
        }
        Messages(Appends::Batch(batch, placement)) => {
            put_batch(frame, BATCH, batch);
            frame.put(&placement);
        }
        Messages(Appends::InnerBatch(batch)) => put_batch(frame, INNER_BATCH, batch),
        Half(message) => {
            frame.put(&HALF);
            put_message(frame, message);
        }
    }
}

fn put_message(frame: &mut Frame, message: &Message<'_>) {
    // The pattern names every field, so that the compiler rejects a new one that is not sent.
    let Message {
        topic,
        queue_id,
        body,
        tag,
        keys,
        properties,
        flag,
        sys_flag,
        born_timestamp_ms,
        born_host,
        reconsume_times,
        prepared_transaction_offset,
        delay_level,
        due,
        expires,
        priority,
        unique_key,
        key_rule,
        no_overlap,
        compression,
        wait_store_ok,
    } = *message;
    frame.put(&(topic, queue_id));
    frame.put(&body);
    let has_more = has_more(message);
    frame.put(&has_more);
    if !has_more {
        return;
    }
    frame.put(&tag);
    frame.list(keys);
    frame.list(properties);
    frame.put(&(flag, sys_flag));
    frame.put(&(born_timestamp_ms, born_host));
    frame.put(&(reconsume_times, prepared_transaction_offset));
    frame.put(&(delay_level, wait_store_ok));
    frame.put(&(due, unique_key));
    frame.put(&(expires.map(milliseconds), priority));
    frame.put(&((key_rule, no_overlap), compression));
}

/// Whether a message has more than a topic, a queue and a body.
fn has_more(message: &Message<'_>) -> bool {
    let plain = Message::new("", b"");
    Message { topic: plain.topic, queue_id: plain.queue_id, body: plain.body, ..*message } != plain
}

impl Wire<'_> for Due {
    fn put(&self, frame: &mut Frame) {
        let kind = match self {
            Self::Now => 0u8,
            Self::After(_) => 1,
            Self::At(_) => 2,
        };
        frame.put(&(kind, self.at_ms(0)));
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        let (kind, ms): (u8, i64) = fields.take()?;
        let since = Duration::from_millis(ms.unsigned_abs());
        match kind {
            0 => Ok(Self::Now),
            1 => Ok(Self::After(since)),
            2 if ms >= 0 => Ok(Self::At(UNIX_EPOCH + since)),
            2 => Ok(Self::At(UNIX_EPOCH)),
            _ => Err(malformed()),
        }
    }
}

/// The keys and the properties of all messages of a frame. With lists of its own, a small message
/// would take longer to allocate than to append.
#[derive(Debug, Default)]
struct Lists<'a> {
    keys: Vec<&'a str>,
    properties: Vec<(&'a str, &'a str)>,
}

/// Reads a message without its keys and properties, which it adds to the lists.
#[inline]
fn take_message<'a>(fields: &mut Fields<'a>, lists: &mut Lists<'a>) -> Result<Message<'a>> {
    let (topic, queue_id) = fields.take()?;
    let message = Message::new(topic, fields.take()?).queue_id(queue_id);
    if !fields.take::<bool>()? {
        return Ok(message);
    }
    let tag = fields.take()?;
    fields.add_list(&mut lists.keys)?;
    fields.add_list(&mut lists.properties)?;
    let (flag, sys_flag) = fields.take()?;
    let (born_timestamp_ms, born_host) = fields.take()?;
    let (reconsume_times, prepared_transaction_offset) = fields.take()?;
    let (delay_level, wait_store_ok) = fields.take()?;
    let (due, unique_key) = fields.take()?;
    let (expires, priority): (Option<i64>, u32) = fields.take()?;
    let ((key_rule, no_overlap), compression) = fields.take()?;
    let expires = expires.map(|ms| Duration::from_millis(ms.unsigned_abs()));
    Ok(Message {
        topic,
        queue_id,
        body: message.body,
        tag,
        keys: &[],
        properties: &[],
        flag,
        sys_flag,
        born_timestamp_ms,
        born_host,
        reconsume_times,
        prepared_transaction_offset,
        delay_level,
        due,
        expires,
        priority,
        unique_key,
        key_rule,
        no_overlap,
        compression,
        wait_store_ok,
    })
}

/// A message as the argument of a call.
#[derive(Debug, Clone)]
pub(crate) struct MessageBytes(Vec<u8>);

impl MessageBytes {
    pub(crate) fn new(message: &Message<'_>) -> Self {
        let mut frame = Frame::new();
        put_message(&mut frame, message);
        Self(frame.fields().to_vec())
    }

    pub(crate) fn read<T>(&self, take: impl FnOnce(&Message<'_>) -> Result<T>) -> Result<T> {
        let mut fields = Fields(&self.0);
        let mut lists = Lists::default();
        let message = take_message(&mut fields, &mut lists)?;
        fields.end()?;
        take(&message.keys(&lists.keys).properties(&lists.properties))
    }
}

impl Wire<'_> for MessageBytes {
    fn put(&self, frame: &mut Frame) {
        frame.put(&&*self.0);
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        fields.take::<&[u8]>().map(|bytes| Self(bytes.to_vec()))
    }
}

/// Reads the messages at the end of a frame, and appends them with the function. Each gets a
/// property with its sender, with a number from that of `first` on. Fails if the frame is
/// malformed.
pub(crate) fn with_appends<T>(
    mut fields: Fields<'_>,
    first: Sender,
    append: impl FnOnce(Submission<'_>) -> Result<T>,
) -> Result<T> {
    let kind: u8 = fields.take()?;
    let count = if kind == EACH { fields.take::<u32>()? as usize } else { 1 };
    // A wrong count must not take more memory than a right one.
    if count > fields.0.len() / LEAST_MESSAGE_BYTES {
        return Err(malformed());
    }
    let senders = first.values(count);
    // From here on, messages also borrow from `senders`.
    let mut fields = Fields(fields.0);
    let mut messages = Vec::with_capacity(count);
    let mut sizes = Vec::with_capacity(count);
    let mut lists = Lists { keys: Vec::new(), properties: Vec::with_capacity(count) };
    for sender in senders.split_terminator(' ') {
        let keys = lists.keys.len();
        let properties = lists.properties.len();
        messages.push(take_message(&mut fields, &mut lists)?);
        // A program may have copied all properties of another message.
        let is_copied = |it: &mut (&str, &str)| it.0 == PROPERTY_SENDER && is_sender(it.1);
        lists.properties.extract_if(properties.., is_copied).for_each(drop);
        lists.properties.push((PROPERTY_SENDER, sender));
        sizes.push((lists.keys.len() - keys, lists.properties.len() - properties));
    }
    let mut keys = &*lists.keys;
    let mut properties = &*lists.properties;
    for (message, sizes) in messages.iter_mut().zip(sizes) {
        (message.keys, keys) = keys.split_at(sizes.0);
        (message.properties, properties) = properties.split_at(sizes.1);
    }
    let appends = match (kind, &*messages) {
        (EACH, messages) => Messages(Appends::Each(messages)),
        (AT, [message]) => Messages(Appends::At(message, fields.take()?)),
        (BATCH, &[shared]) => {
            Messages(Appends::Batch(EncodedBatch { shared, items: fields.take()? }, fields.take()?))
        }
        (INNER_BATCH, &[shared]) => {
            Messages(Appends::InnerBatch(EncodedBatch { shared, items: fields.take()? }))
        }
        (HALF, [message]) => Half(message),
        _ => return Err(malformed()),
    };
    fields.end()?;
    append(appends)
}

/// When the leader answers an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AnswerWhen {
    /// As soon as the messages survive a crash of the process.
    Stored,
    /// When they are durable.
    Durable,
}

choices! {
    AnswerWhen { Stored, Durable }
    Compression { None, Lz4, Zstd }
    KeyRule { Window, UntilFinished, Debounce }
}

/// What became of appends.
#[derive(Debug)]
pub(crate) struct Appended {
    /// The end of the log.
    pub(crate) end: u64,
    pub(crate) results: Vec<AppendResult>,
    /// The error of the first message that failed, or of the wait.
    pub(crate) error: Option<Error>,
}

/// The mark that a message of a client has in the log. Copies that the store makes lack it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(crate) session: u64,
    pub(crate) number: u64,
}

impl Sender {
    /// The mark of the message that is so many later.
    pub(crate) fn later(self, count: usize) -> Self {
        Self { number: self.number + count as u64, ..self }
    }

    /// Which of `count` messages from this one on a record is, if it is one of them.
    pub(crate) fn index_of(self, record: &RecordView<'_>, count: usize) -> Option<usize> {
        let found = Self::of(record).filter(|found| found.session == self.session)?;
        usize::try_from(found.number.checked_sub(self.number)?).ok().filter(|index| *index < count)
    }

    /// The value of the property.
    pub(crate) fn value(self) -> String {
        self.values(1).trim_end().to_owned()
    }

    /// The values of the property for this sender and the next ones, each with a space after it. A
    /// value has both numbers as hexadecimal digits.
    fn values(self, count: usize) -> String {
        let session = format!("{:x}.", self.session);
        let mut text = String::with_capacity(24 * count);
        for number in (0..count as u64).map(|index| self.number.wrapping_add(index)) {
            text.push_str(&session);
            for index in (0..=number.checked_ilog2().unwrap_or(0) / 4).rev() {
                text.push(b"0123456789abcdef"[(number >> (4 * index)) as usize % 16].into());
            }
            text.push(' ');
        }
        text
    }

    /// The sender of a record, if it came from a client.
    fn of(record: &RecordView<'_>) -> Option<Self> {
        let value = std::str::from_utf8(record.properties().find(PROPERTY_SENDER)?).ok()?;
        let (session, number) = value.split_once('.')?;
        let parse = |digits| u64::from_str_radix(digits, 16).ok();
        Some(Self { session: parse(session)?, number: parse(number)? })
    }
}

structs! {
    Appended { end, results, error }
    Placement { follows_key, queue_offset }
    Sender { session, number }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Sender = Sender { session: 0xab, number: 0xf };

    #[test]
    fn each_message_arrives_with_its_own_lists_and_one_sender() {
        let plain = Message::new("", b"");
        let sent = [
            plain.keys(&["a", "b"]).properties(&[(PROPERTY_SENDER, "1.1"), ("to", "north")]),
            plain,
            plain.keys(&["c"]).tag("new"),
        ];
        let arrived = [
            sent[0].properties(&[("to", "north"), (PROPERTY_SENDER, "ab.f")]),
            sent[1].properties(&[(PROPERTY_SENDER, "ab.10")]),
            sent[2].properties(&[(PROPERTY_SENDER, "ab.11")]),
        ];
        let mut frame = Frame::new();
        put_appends(&mut frame, Messages(Appends::Each(&sent)));
        let are_right = |appends: Submission<'_>| {
            Ok(matches!(appends, Messages(Appends::Each(all)) if all == arrived))
        };
        assert!(with_appends(Fields(frame.fields()), FIRST, are_right).unwrap());
    }

    #[test]
    fn a_frame_is_refused_only_if_it_has_no_room_for_its_messages() {
        let mut frame = Frame::new();
        put_appends(&mut frame, Messages(Appends::Each(&[Message::new("", b""); 100])));
        let mut fields = frame.fields().to_vec();
        let count = |fields: &[u8]| with_appends(Fields(fields), FIRST, |all| Ok(all.count()));
        assert_eq!(count(&fields).unwrap(), 100);
        fields[1..5].fill(0xff);
        count(&fields).unwrap_err();
    }
}
