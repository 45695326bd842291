//! Messages that a member appends through the writer.

use std::time::{Duration, UNIX_EPOCH};

use super::wire::{Fields, Frame, Wire, choices, malformed, structs};
use crate::codec::RecordView;
use crate::codec::batch::items_after;
use crate::codec::properties::PROPERTY_SENDER;
use crate::commit_log::waits;
use crate::error::{Error, Result};
use crate::message::{Due, EncodedBatch, Message, milliseconds};
use crate::offset::{AppendResult, PhysicalOffset};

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

    /// Writes the messages. [`Arrived`] reads them.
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

/// A message from a frame, with its lists.
#[derive(Debug)]
struct ArrivedMessage<'a> {
    message: Message<'a>,
    keys: Vec<&'a str>,
    properties: Vec<(&'a str, &'a str)>,
}

impl<'a> ArrivedMessage<'a> {
    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        let (topic, queue_id) = fields.take()?;
        let message = Message::new(topic, fields.take()?).queue_id(queue_id);
        if !fields.take::<bool>()? {
            return Ok(Self { message, keys: Vec::new(), properties: Vec::new() });
        }
        let (tag, keys, properties) = (fields.take()?, fields.take()?, fields.take()?);
        let (flag, sys_flag) = fields.take()?;
        let (born_timestamp_ms, born_host) = fields.take()?;
        let (reconsume_times, prepared_transaction_offset) = fields.take()?;
        let (delay_level, wait_store_ok) = fields.take()?;
        let (due, unique_key) = fields.take()?;
        let (expires, priority): (Option<i64>, u32) = fields.take()?;
        let expires = expires.map(|ms| Duration::from_millis(ms.unsigned_abs()));
        let message = Message {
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
        };
        Ok(Self { message, keys, properties })
    }

    fn message(&self) -> Message<'_> {
        self.message.keys(&self.keys).properties(&self.properties)
    }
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
    let mut fields = Fields(encoded);
    let arrived = ArrivedMessage::take(&mut fields)?;
    fields.end()?;
    take(&arrived.message())
}

/// The messages of a frame.
#[derive(Debug)]
pub(crate) struct Arrived<'a> {
    messages: Vec<ArrivedMessage<'a>>,
    is_half: bool,
    /// The items of a batch, and whether it is an inner one.
    batch: Option<(&'a [u8], bool)>,
}

impl<'a> Arrived<'a> {
    pub(crate) fn take(fields: &mut Fields<'a>) -> Result<Self> {
        let kind: u8 = fields.take()?;
        let count = if kind == 0 { fields.take()? } else { 1u32 };
        // A wrong count cannot take much more memory than the frame has.
        let mut messages = Vec::with_capacity((count as usize).min(fields.0.len() / 64));
        for _ in 0..count {
            messages.push(ArrivedMessage::take(fields)?);
        }
        let batch = match kind {
            0 | 3 => None,
            1 | 2 => Some((fields.take()?, kind == 2)),
            _ => return Err(malformed()),
        };
        Ok(Self { messages, is_half: kind == 3, batch })
    }

    /// Appends the messages with the function, after it was noted in them who has sent them: their
    /// session, and a number from `first` on.
    pub(crate) fn append<T>(
        self,
        session: u64,
        first: u64,
        append: impl FnOnce(Appends<'_>) -> T,
    ) -> T {
        // All values share one text, and all properties one list. Otherwise allocating them would
        // take longer than appending a small message.
        let mut senders = String::with_capacity(24 * self.messages.len());
        let mut ends = Vec::with_capacity(self.messages.len());
        for place in 0..self.messages.len() as u64 {
            Sender { session, number: first.wrapping_add(place) }.write(&mut senders);
            ends.push(senders.len());
        }
        let (mut properties, mut begin) = (Vec::with_capacity(ends.len()), 0);
        for (message, end) in self.messages.iter().zip(&mut ends) {
            // A program may have copied all properties of another message.
            let own = message.properties.iter().filter(|(name, _)| *name != PROPERTY_SENDER);
            properties.extend(own.copied().chain([(PROPERTY_SENDER, &senders[begin..*end])]));
            begin = std::mem::replace(end, properties.len());
        }
        let begins = [0].into_iter().chain(ends.iter().copied());
        let lists = begins.zip(&ends).map(|(begin, end)| &properties[begin..*end]);
        let messages = self.messages.iter().zip(lists);
        let messages: Vec<_> = messages.map(|(it, list)| it.message().properties(list)).collect();
        match (self.batch, messages.first()) {
            (Some((items, is_inner)), Some(shared)) => {
                let batch = EncodedBatch { shared: *shared, items };
                append(if is_inner { Appends::InnerBatch(batch) } else { Appends::Batch(batch) })
            }
            (None, Some(message)) if self.is_half => append(Appends::Half(message)),
            _ => append(Appends::Each(&messages)),
        }
    }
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
    /// Adds the value of the property to a text: both numbers as hexadecimal digits.
    fn write(self, text: &mut String) {
        for (number, end) in [(self.session, "."), (self.number, "")] {
            for place in (0..=number.checked_ilog2().unwrap_or(0) / 4).rev() {
                text.push(b"0123456789abcdef"[(number >> (4 * place)) as usize % 16].into());
            }
            text.push_str(end);
        }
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
}
