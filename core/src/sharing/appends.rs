//! Messages that a member appends through the writer.

use std::time::{Duration, UNIX_EPOCH};

use super::wire::{Fields, Frame, Wire, choices, malformed, structs};
use crate::files::codec::RecordView;
use crate::files::codec::batch::items_after;
use crate::files::codec::properties::PROPERTY_SENDER;
use crate::log::commit_log::waits;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Due, EncodedBatch, Message, milliseconds};
use crate::types::offset::{AppendResult, PhysicalOffset};

/// What an empty message takes in a frame.
const LEAST_MESSAGE_BYTES: usize = 13;

/// Messages to append, as the calls of [`Store`](crate::Store) take them.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Appends<'a> {
    /// One after the other, up to the first that fails.
    Each(&'a [Message<'a>]),
    Batch(EncodedBatch<'a>),
    InnerBatch(EncodedBatch<'a>),
    /// The message of a new transaction.
    Half(&'a Message<'a>),
}

impl<'a> Appends<'a> {
    pub(crate) fn one(message: &'a Message<'a>) -> Self {
        Self::Each(std::slice::from_ref(message))
    }

    /// How many numbers the messages take in a session.
    pub(crate) fn numbers(&self) -> u64 {
        match self {
            Self::Each(messages) => messages.len() as u64,
            Self::Batch(_) | Self::InnerBatch(_) | Self::Half(_) => 1,
        }
    }

    /// Whether one of the messages waits for its sync.
    pub(crate) fn wait(&self) -> bool {
        match self {
            Self::Each(messages) => messages.iter().any(waits),
            Self::Batch(batch) | Self::InnerBatch(batch) => waits(&batch.shared),
            Self::Half(message) => waits(message),
        }
    }

    /// Leaves out what the last writer has stored, and adds its results. Returns whether nothing is
    /// left.
    pub(crate) fn skip(
        &mut self,
        stored: &[AppendResult],
        results: &mut Vec<AppendResult>,
    ) -> bool {
        results.extend(stored);
        match self {
            Self::Each(messages) => {
                *messages = messages.get(stored.len()..).unwrap_or_default();
                messages.is_empty()
            }
            Self::Batch(batch) => {
                batch.items = items_after(batch.items, stored.len());
                batch.items.is_empty()
            }
            Self::InnerBatch(_) | Self::Half(_) => !stored.is_empty(),
        }
    }

    /// Writes the messages. [`with_appends`] reads them.
    pub(crate) fn put(&self, frame: &mut Frame) {
        let (kind, batch) = match self {
            Self::Each(messages) => {
                frame.reserve(messages.iter().map(|message| message.body.len() + 64).sum());
                frame.put(&0u8);
                frame.put(&(messages.len() as u32));
                messages.iter().for_each(|message| put_message(frame, message));
                return;
            }
            Self::Half(message) => {
                frame.put(&3u8);
                put_message(frame, message);
                return;
            }
            Self::Batch(batch) => (1u8, batch),
            Self::InnerBatch(batch) => (2, batch),
        };
        frame.put(&kind);
        put_message(frame, &Message { body: b"", ..batch.shared });
        frame.put(&batch.items);
    }
}

fn put_message(frame: &mut Frame, message: &Message<'_>) {
    frame.put(&(message.topic, message.queue_id));
    frame.put(&message.body);
    let has_more = has_more(message);
    frame.put(&has_more);
    if !has_more {
        return;
    }
    frame.put(&message.tag);
    frame.list(message.keys);
    frame.list(message.properties);
    frame.put(&(message.flag, message.sys_flag));
    frame.put(&(message.born_timestamp_ms, message.born_host));
    frame.put(&(message.reconsume_times, message.prepared_transaction_offset));
    frame.put(&(message.delay_level, message.wait_store_ok));
    frame.put(&(message.due, message.unique_key));
    frame.put(&(message.expires.map(milliseconds), message.priority));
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
    let expires = expires.map(|ms| Duration::from_millis(ms.unsigned_abs()));
    Ok(Message {
        tag,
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
        wait_store_ok,
        ..message
    })
}

/// A message as the argument of a call. [`with_message`] reads it.
pub(crate) fn encoded_message(message: &Message<'_>) -> Vec<u8> {
    let mut frame = Frame::new();
    put_message(&mut frame, message);
    frame.fields().to_vec()
}

pub(crate) fn with_message<T>(
    encoded: &[u8],
    take: impl FnOnce(&Message<'_>) -> Result<T>,
) -> Result<T> {
    let (mut fields, mut lists) = (Fields(encoded), Lists::default());
    let message = take_message(&mut fields, &mut lists)?;
    fields.end()?;
    take(&message.keys(&lists.keys).properties(&lists.properties))
}

/// Reads the messages at the end of a frame, and appends them with the function. Each gets a
/// property with its sender, with a number from that of `first` on. Fails if the frame is
/// malformed.
pub(crate) fn with_appends<T>(
    mut fields: Fields<'_>,
    first: Sender,
    append: impl FnOnce(Appends<'_>) -> Result<T>,
) -> Result<T> {
    let kind: u8 = fields.take()?;
    let count = if kind == 0 { fields.take::<u32>()? as usize } else { 1 };
    // A wrong count must not take more memory than a right one.
    if count > fields.0.len() / LEAST_MESSAGE_BYTES {
        return Err(malformed());
    }
    let senders = first.values(count);
    // From here on, messages also borrow from `senders`.
    let mut fields = Fields(fields.0);
    let (mut messages, mut sizes) = (Vec::with_capacity(count), Vec::with_capacity(count));
    let mut lists = Lists { keys: Vec::new(), properties: Vec::with_capacity(count) };
    for sender in senders.split_terminator(' ') {
        let (keys, properties) = (lists.keys.len(), lists.properties.len());
        messages.push(take_message(&mut fields, &mut lists)?);
        // A program may have copied all properties of another message.
        let is_sender = |(name, _): &mut (&str, &str)| *name == PROPERTY_SENDER;
        lists.properties.extract_if(properties.., is_sender).for_each(drop);
        lists.properties.push((PROPERTY_SENDER, sender));
        sizes.push((lists.keys.len() - keys, lists.properties.len() - properties));
    }
    let (mut keys, mut properties) = (&*lists.keys, &*lists.properties);
    for (message, sizes) in messages.iter_mut().zip(sizes) {
        (message.keys, keys) = keys.split_at(sizes.0);
        (message.properties, properties) = properties.split_at(sizes.1);
    }
    let appends = match (kind, &*messages) {
        (0, messages) => Appends::Each(messages),
        (1, &[shared]) => Appends::Batch(EncodedBatch { shared, items: fields.take()? }),
        (2, &[shared]) => Appends::InnerBatch(EncodedBatch { shared, items: fields.take()? }),
        (3, [message]) => Appends::Half(message),
        _ => return Err(malformed()),
    };
    fields.end()?;
    append(appends)
}

/// When the writer answers an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AnswerWhen {
    /// As soon as the messages survive a crash of the process.
    Stored,
    /// When they are as safe as the writer's options and the messages say.
    Acknowledged,
    /// When those that wait for their sync are durable, whatever the writer's options are.
    Durable,
}

choices! {
    AnswerWhen { Stored, Acknowledged, Durable }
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

/// The name that a message of a member has in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(crate) session: u64,
    pub(crate) number: u64,
}

impl Sender {
    /// The values of the property for this sender and the next ones, each with a space after it. A
    /// value has both numbers as hexadecimal digits.
    fn values(self, count: usize) -> String {
        let session = format!("{:x}.", self.session);
        let mut text = String::with_capacity(24 * count);
        for number in (0..count as u64).map(|place| self.number.wrapping_add(place)) {
            text.push_str(&session);
            for place in (0..=number.checked_ilog2().unwrap_or(0) / 4).rev() {
                text.push(b"0123456789abcdef"[(number >> (4 * place)) as usize % 16].into());
            }
            text.push(' ');
        }
        text
    }

    /// The sender of a record, if it came from a member.
    pub(crate) fn of(record: &RecordView<'_>) -> Option<Self> {
        let value = std::str::from_utf8(record.properties().find(PROPERTY_SENDER)?).ok()?;
        let (session, number) = value.split_once('.')?;
        let parse = |digits| u64::from_str_radix(digits, 16).ok();
        Some(Self { session: parse(session)?, number: parse(number)? })
    }
}

/// How far the log is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Positions {
    pub(crate) end: PhysicalOffset,
    pub(crate) durable: PhysicalOffset,
    /// Everything before this is in the queues and in the key index. In a store without queues,
    /// the beginning of the log.
    pub(crate) dispatched: PhysicalOffset,
}

structs! {
    Appended { end, results, error }
    Positions { end, durable, dispatched }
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
        Appends::Each(&sent).put(&mut frame);
        let are_right =
            |appends: Appends<'_>| Ok(matches!(appends, Appends::Each(all) if all == arrived));
        assert!(with_appends(Fields(frame.fields()), FIRST, are_right).unwrap());
    }

    #[test]
    fn a_frame_is_refused_only_if_it_has_no_room_for_its_messages() {
        let mut frame = Frame::new();
        Appends::Each(&[Message::new("", b""); 100]).put(&mut frame);
        let mut fields = frame.fields().to_vec();
        let count = |fields: &[u8]| with_appends(Fields(fields), FIRST, |all| Ok(all.numbers()));
        assert_eq!(count(&fields).unwrap(), 100);
        fields[1..5].fill(0xff);
        count(&fields).unwrap_err();
    }
}
