//! Turns messages into the [items of a batch](super::batch), and loses none of their fields.
//!
//! An item has only body, flag, tag, keys and properties. All other fields are the same for the
//! whole batch.

use std::fmt::Debug;

use super::batch::{check_plain, encode_batch_item};
use super::batch_place::note_place;
use super::inherited::own_properties;
use super::kept::Buffer;
use super::properties::PropertySource;
use crate::runtime::error::{Error, Result};
use crate::types::message::{ANY_QUEUE, EncodedBatch, Message};
use crate::types::status::Status;

/// Encodes the messages of a batch one after the other.
#[derive(Debug)]
pub struct BatchEncoder<'a> {
    /// The fields that the caller has named for the whole batch.
    named: Message<'a>,
    /// These fields, and those that the batch has got from its messages.
    shared: Message<'a>,
    /// Whether the batch can get a field from its messages.
    adopts: bool,
    is_first: bool,
    items: Buffer,
}

impl<'a> BatchEncoder<'a> {
    /// A batch with the fields of `named`, and with those that all its messages have in common.
    pub fn adopting(named: Message<'a>) -> Self {
        Self { named, shared: named, adopts: true, is_first: true, items: Buffer::for_items() }
    }

    /// A batch that has only the fields of `named`.
    pub fn exact(named: Message<'a>) -> Self {
        Self { adopts: false, ..Self::adopting(named) }
    }

    /// Adds a message. Fails if the batch cannot keep one of its fields.
    pub fn add(&mut self, message: &Message<'_>) -> Result<()> {
        self.share(message)?;
        add_batch_item(&mut self.items, message)
    }

    /// Takes in the fields of a message that its item does not have.
    pub fn share(&mut self, message: &Message<'_>) -> Result<()> {
        let Self { named, shared, adopts, is_first, .. } = *self;
        if message.topic != shared.topic {
            return Err(differs("topic", &shared.topic, &message.topic));
        }
        let mut queue_id = shared.queue_id;
        if ![ANY_QUEUE, queue_id].contains(&message.queue_id) {
            if !adopts || queue_id != ANY_QUEUE {
                return Err(differs("queue_id", &queue_id, &message.queue_id));
            }
            queue_id = message.queue_id;
        }
        let unset = Message::new("", &[]);
        // A field of the caller also applies to messages that have none. One of a message does not.
        macro_rules! common {
            ($field:ident, $can_adopt:expr) => {
                match message.$field {
                    own if own == shared.$field => own,
                    own if own == unset.$field && named.$field != unset.$field => named.$field,
                    own if named.$field == unset.$field && $can_adopt => own,
                    own => return Err(differs(stringify!($field), &shared.$field, &own)),
                }
            };
        }
        let can_adopt = adopts && is_first;
        let is_awaited = message.wait_store_ok || !is_first && shared.wait_store_ok;
        self.shared = Message {
            queue_id,
            sys_flag: common!(sys_flag, can_adopt),
            born_timestamp_ms: common!(born_timestamp_ms, can_adopt),
            born_host: common!(born_host, can_adopt),
            reconsume_times: common!(reconsume_times, can_adopt),
            // The batch mark takes this field, and so does the origin of an unpacked message.
            prepared_transaction_offset: common!(prepared_transaction_offset, false),
            wait_store_ok: named.wait_store_ok && (is_awaited || !adopts),
            ..shared
        };
        self.is_first = false;
        Ok(())
    }

    /// The batch with the messages so far.
    pub fn batch(&self) -> EncodedBatch<'_> {
        EncodedBatch { shared: self.shared, items: &self.items }
    }
}

#[cold]
fn differs(field: &str, of_batch: &dyn Debug, own: &dyn Debug) -> Error {
    let shown = |value: &dyn Debug| {
        let text = format!("{value:?}");
        text.strip_circumfix("Some(", ')').unwrap_or(&text).to_owned()
    };
    Error::new(Status::BatchIllegal, format!("a message has another {field} than its batch"))
        .expected(shown(of_batch), shown(own))
        .advise("name it once for the whole batch, or append the messages one by one")
}

/// Adds body, flag, tag, keys and properties of a message to the items of a batch.
pub fn add_batch_item(items: &mut Vec<u8>, message: &Message<'_>) -> Result<()> {
    check_plain(message)?;
    let pairs = own_properties(message)?;
    let Message { tag, keys, .. } = *message;
    let source = PropertySource { tag, keys, pairs: &pairs, ..PropertySource::raw(&[]) };
    source.validate()?;
    let mut properties = Vec::with_capacity(source.length());
    source.encode(&mut properties);
    encode_batch_item(items, message.flag, message.body, &properties)
}

/// Encodes messages as the items of an [`EncodedBatch`].
///
/// Body, flag, tag, keys and properties of each message are encoded. All other fields are the same
/// for the whole batch: pass them in [`EncodedBatch::shared`], also the topic and the queue.
///
/// The append refuses another topic than that of the messages, unless theirs is empty. It also
/// refuses another queue, unless theirs is 0 or [`ANY_QUEUE`].
///
/// # Errors
///
/// - [`Status::BatchIllegal`]: the messages have different topics or queues, or one is too long,
///   or has a field that its item cannot keep, such as a delay, a `sys_flag` or a born time.
/// - [`Status::PropertiesIllegal`]: a tag, key or property is illegal.
///
/// ```
/// use cairnlog_log::{Message, encode_batch};
///
/// let items = encode_batch(&[Message::new("t", b"b0").tag("a"), Message::new("t", b"b1")])?;
/// assert_eq!(items.len(), 55);
/// # Ok::<(), cairnlog_log::Error>(())
/// ```
pub fn encode_batch(messages: &[Message<'_>]) -> Result<Vec<u8>> {
    let Some(first) = messages.first() else { return Ok(Vec::new()) };
    let place = Message::new(first.topic, &[]).queue_id(first.queue_id.max(0));
    let mut encoder = BatchEncoder::exact(place);
    messages.iter().try_for_each(|message| encoder.add(message))?;
    let mut items = encoder.items.into_vec();
    note_place(&mut items, place.topic, place.queue_id);
    Ok(items)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: Message<'static> = Message::new("t", b"a").queue_id(ANY_QUEUE);

    /// Messages with one field that a batch has only once, and the name of that field.
    fn with_one_field() -> [(&'static str, Message<'static>); 4] {
        [
            ("sys_flag", Message { sys_flag: 1, ..PLAIN }),
            ("born_timestamp_ms", Message { born_timestamp_ms: Some(7), ..PLAIN }),
            ("born_host", Message { born_host: "10.0.0.1:80".parse().ok(), ..PLAIN }),
            ("reconsume_times", Message { reconsume_times: 2, ..PLAIN }),
        ]
    }

    fn shared_of(named: Message<'static>, messages: &[Message<'_>]) -> Result<Message<'static>> {
        let mut encoder = BatchEncoder::adopting(named);
        messages.iter().try_for_each(|message| encoder.add(message))?;
        Ok(encoder.shared)
    }

    fn assert_refused<T: Debug>(outcome: Result<T>, text: &str) {
        let error = outcome.unwrap_err();
        assert_eq!(error.status(), Status::BatchIllegal);
        assert!(error.to_string().contains(text), "{error}");
    }

    #[test]
    fn a_message_that_would_lose_a_field_is_refused() {
        let delay = [("DELAY", "3"), ("REAL_TOPIC", "t")];
        let others = [
            ("another topic", Message::new("u", b"b")),
            ("another queue_id", PLAIN.queue_id(1)),
            ("prepared_transaction_offset", Message { prepared_transaction_offset: 5, ..PLAIN }),
            ("no_overlap", PLAIN.no_overlap()),
            ("cannot have a delay", PLAIN.delay_level(1)),
            ("cannot have a delay", PLAIN.properties(&delay)),
        ];
        for (text, other) in others.into_iter().chain(with_one_field()) {
            assert_refused(encode_batch(&[PLAIN, other]), text);
        }
        for (field, message) in with_one_field() {
            assert_refused(encode_batch(&[message; 2]), field);
        }
    }

    #[test]
    fn a_batch_gets_a_field_only_if_all_its_messages_have_it() {
        for (field, message) in with_one_field() {
            assert_eq!(shared_of(PLAIN, &[message; 2]).unwrap(), message);
            assert_eq!(shared_of(message, &[PLAIN, message]).unwrap(), message);
            assert_refused(shared_of(PLAIN, &[message, PLAIN]), field);
            assert_refused(shared_of(PLAIN, &[PLAIN, message]), field);
        }
        let born = |ms| Message { born_timestamp_ms: Some(ms), ..PLAIN };
        assert_refused(shared_of(born(1), &[born(2)]), "born_timestamp_ms");
        assert_refused(shared_of(PLAIN, &[born(1), born(2)]), "born_timestamp_ms");
        assert_eq!(shared_of(PLAIN, &[PLAIN, PLAIN.queue_id(2)]).unwrap().queue_id, 2);
    }

    #[test]
    fn a_batch_waits_unless_its_caller_or_all_its_messages_say_no() {
        let waits = |named, messages: &[_]| shared_of(named, messages).unwrap().wait_store_ok;
        let unawaited = PLAIN.wait_store_ok(false);
        assert!(waits(PLAIN, &[unawaited, PLAIN, unawaited]));
        assert!(!waits(PLAIN, &[unawaited; 2]));
        assert!(!waits(unawaited, &[PLAIN]));
    }
}
