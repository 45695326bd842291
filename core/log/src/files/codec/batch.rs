//! The items of a client's batch: RocketMQ's encoding for several messages in one request.
//!
//! An item has its size, 8 bytes that are ignored, the flag, and body and properties with their
//! lengths.

use super::inherited::own_properties;
use super::properties::{
    PROPERTY_DELAY, PROPERTY_KEYS, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PropertyIter,
    PropertySource, split_keys,
};
use super::{read_i16, read_i32};
use crate::runtime::error::{Error, Result};
use crate::types::message::{Compression, EncodedBatch, Message};
use crate::types::status::Status;

/// One message inside a client's batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchItem<'a> {
    pub flag: i32,
    pub body: &'a [u8],
    pub properties: &'a [u8],
}

/// Iterates over the items of a batch. A malformed item gives an error and ends the iteration.
pub struct BatchItems<'a> {
    items: &'a [u8],
    position: usize,
}

impl<'a> BatchItems<'a> {
    pub fn new(items: &'a [u8]) -> Self {
        Self { items, position: 0 }
    }

    #[inline]
    fn item(&self, rest: &'a [u8]) -> Result<(BatchItem<'a>, usize)> {
        let illegal = |what: &'static str| {
            Error::new(Status::BatchIllegal, what).at_offset(self.position as u64)
        };
        let size = read_i32(rest, 0).and_then(|size| usize::try_from(size).ok());
        let item = size
            .and_then(|size| rest.get(..size))
            .ok_or_else(|| illegal("a batch item's size exceeds the batch"))?;
        let short = || illegal("a batch item's fields exceed the item");
        let flag = read_i32(item, 12).ok_or_else(short)?;
        let body_bytes = read_i32(item, 16).ok_or_else(short)?;
        let body_end = usize::try_from(body_bytes)
            .ok()
            .and_then(|length| length.checked_add(20))
            .ok_or_else(short)?;
        let body = item.get(20..body_end).ok_or_else(short)?;
        let properties_bytes = read_i16(item, body_end).ok_or_else(short)?;
        let properties = usize::try_from(properties_bytes)
            .ok()
            .and_then(|length| item.get(body_end + 2..body_end + 2 + length))
            .ok_or_else(short)?;
        if body_end + 2 + properties.len() != item.len() {
            return Err(illegal("a batch item's size disagrees with its fields"));
        }
        if body.is_empty() {
            return Err(illegal("a batch item has no body"));
        }
        if !properties.is_empty() && has_record_crc(properties) {
            return Err(illegal("a batch item carries a record CRC of its own"));
        }
        Ok((BatchItem { flag, body, properties }, item.len()))
    }
}

fn has_record_crc(properties: &[u8]) -> bool {
    let mut found = memchr::memmem::find_iter(properties, PROPERTY_RECORD_CRC);
    found.any(|at| properties.get(at + PROPERTY_RECORD_CRC.len()) == Some(&1))
}

impl<'a> Iterator for BatchItems<'a> {
    type Item = Result<BatchItem<'a>>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let rest = self.items.get(self.position..).filter(|rest| !rest.is_empty())?;
        match self.item(rest) {
            Ok((item, size)) => {
                self.position += size;
                Some(Ok(item))
            }
            Err(error) => {
                self.position = self.items.len();
                Some(Err(error))
            }
        }
    }
}

/// The first key of the items of a batch, if all have the same one.
fn common_key(items: &[u8]) -> Option<&str> {
    let mut keys = BatchItems::new(items).map(|item| {
        let keys = PropertyIter::new(item.ok()?.properties).find(PROPERTY_KEYS)?;
        split_keys(keys).next()
    });
    let first = keys.next()??;
    keys.all(|key| key == Some(first)).then(|| str::from_utf8(first).ok())?
}

/// The key that chooses the queue of a batch which names neither a queue nor keys.
pub fn key_of_batch<'a>(batch: &EncodedBatch<'a>) -> Option<&'a str> {
    let Message { queue_id, keys, .. } = batch.shared;
    (queue_id < 0 && keys.is_empty()).then(|| common_key(batch.items))?
}

/// The items of a batch without the first ones.
pub fn items_after(mut items: &[u8], count: usize) -> &[u8] {
    for _ in 0..count {
        let size = read_i32(items, 0).and_then(|size| usize::try_from(size).ok());
        items = size.and_then(|size| items.get(size..)).unwrap_or_default();
    }
    items
}

/// Encodes messages as the items of an [`EncodedBatch`](crate::EncodedBatch).
///
/// Body, flag, tag, keys and properties of each message are encoded. All other fields are the same
/// for the whole batch: pass them in [`EncodedBatch::shared`](crate::EncodedBatch::shared).
///
/// # Errors
///
/// - [`Status::BatchIllegal`]: the messages have different topics, queues or system flags, or one
///   has a delay or is too long.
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
    let mut items = Vec::new();
    for message in messages {
        check_shared(message, &messages[0])?;
        let pairs = own_properties(message);
        let source = item_properties(message, &pairs);
        source.validate()?;
        let mut properties = Vec::with_capacity(source.length());
        source.encode(&mut properties);
        check_plain(message)?;
        if message.delay_level > 0 || asks_for_delay(&properties) {
            return Err(delayed());
        }
        encode_batch_item(&mut items, message.flag, message.body, &properties)?;
    }
    Ok(items)
}

/// The bytes of an item beside its body and its properties.
const ITEM_HEAD_BYTES: usize = 22;

/// The size of what [`encode_batch`] returns.
pub fn encoded_batch_bytes(messages: &[Message<'_>]) -> usize {
    let bytes = |it: &Message<'_>| {
        ITEM_HEAD_BYTES + it.body.len() + item_properties(it, &own_properties(it)).length()
    };
    messages.iter().map(bytes).sum()
}

fn item_properties<'m>(
    message: &Message<'m>,
    pairs: &'m [(&'m str, &'m str)],
) -> PropertySource<'m> {
    PropertySource { tag: message.tag, keys: message.keys, pairs, ..PropertySource::raw(&[]) }
}

/// Refuses settings that a message of a batch cannot have. Also for what the messages share.
pub(crate) fn check_plain(message: &Message<'_>) -> Result<()> {
    if message.has_job_options() {
        let what = "a message of a batch cannot have delay, deliver_at, expires, priority or \
                    unique_key";
        return Err(Error::new(Status::BatchIllegal, what));
    }
    check_uncompressed(message)
}

/// Refuses a message of a batch that asks for compression.
pub fn check_uncompressed(message: &Message<'_>) -> Result<()> {
    if message.compression == Compression::None {
        return Ok(());
    }
    let error = Error::new(Status::BatchIllegal, "a message of a batch cannot be compressed");
    Err(error.advise("compress all together with append_packed"))
}

/// Checks that a message has the topic, queue and system flag of the first one. A batch has only
/// one of each.
fn check_shared(message: &Message<'_>, first: &Message<'_>) -> Result<()> {
    let [one, other] = [first, message].map(|message| (message.topic, message.queue_id.max(0)));
    let queue = |(topic, queue_id): (&str, i32)| format!("{topic}/{queue_id}");
    let (one, other, what) = if one != other {
        (queue(one), queue(other), "go to one queue")
    } else if first.sys_flag != message.sys_flag {
        let flag = |message: &Message<'_>| format!("{:#x}", message.sys_flag);
        (flag(first), flag(message), "have one sys_flag")
    } else {
        return Ok(());
    };
    let what = format!("the messages of a batch {what}, not {one} and {other}");
    Err(Error::new(Status::BatchIllegal, what))
}

/// Whether encoded properties have a delay level above 0.
fn asks_for_delay(properties: &[u8]) -> bool {
    let level = PropertyIter::new(properties).find(PROPERTY_DELAY);
    let level = level.and_then(|level| str::from_utf8(level).ok()?.parse::<i32>().ok());
    level.is_some_and(|level| level > 0)
}

fn delayed() -> Error {
    Error::new(Status::BatchIllegal, "a message of a batch cannot have a delay")
}

/// Adds a message to the items of an [`EncodedBatch`](crate::EncodedBatch). `properties` are
/// encoded: name, 0x01, value, 0x02. [`encode_batch`] takes [messages](Message).
///
/// # Errors
///
/// - [`Status::BatchIllegal`]: the item has more than 2^31 - 1 bytes, the properties have more than
///   32767, or they ask for a delay. They do so if they have `DELAY` but not `REAL_TOPIC`. A stored
///   message has both after its delay.
/// - [`Status::OutOfMemory`]: the items cannot grow.
///
/// ```
/// let mut items = Vec::new();
/// cairnlog_log::encode_batch_item(&mut items, 0, b"b0", b"P\x01v0\x02")?;
/// assert_eq!(items.len(), 29);
/// # Ok::<(), cairnlog_log::Error>(())
/// ```
pub fn encode_batch_item(
    items: &mut Vec<u8>,
    flag: i32,
    body: &[u8],
    properties: &[u8],
) -> Result<()> {
    if asks_for_delay(properties)
        && PropertyIter::new(properties).find(PROPERTY_REAL_TOPIC).is_none()
    {
        return Err(delayed());
    }
    let too_long = || Error::new(Status::BatchIllegal, "a batch item is too long");
    let bytes = ITEM_HEAD_BYTES + body.len() + properties.len();
    let size = i32::try_from(bytes).map_err(|_| too_long())?;
    let properties_bytes = i16::try_from(properties.len()).map_err(|_| too_long())?;
    if items.try_reserve(bytes).is_err() {
        return Err(Error::new(Status::OutOfMemory, "there is no memory for the batch"));
    }
    items.extend_from_slice(&size.to_be_bytes());
    items.extend_from_slice(&[0; 8]);
    items.extend_from_slice(&flag.to_be_bytes());
    items.extend_from_slice(&(body.len() as u32).to_be_bytes());
    items.extend_from_slice(body);
    items.extend_from_slice(&properties_bytes.to_be_bytes());
    items.extend_from_slice(properties);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_come_back() {
        let mut items = Vec::new();
        encode_batch_item(&mut items, 7, b"b0", b"P\x01v0\x02").unwrap();
        encode_batch_item(&mut items, -1, b"b1", b"").unwrap();
        assert_eq!(
            items[..29],
            *b"\0\0\0\x1D\0\0\0\0\0\0\0\0\0\0\0\x07\0\0\0\x02b0\0\x05P\x01v0\x02"
        );
        let read: Vec<_> = BatchItems::new(&items).collect::<Result<_>>().unwrap();
        assert_eq!(read[0], BatchItem { flag: 7, body: b"b0", properties: b"P\x01v0\x02" });
        assert_eq!(read[1], BatchItem { flag: -1, body: b"b1", properties: b"" });
    }

    #[test]
    fn a_message_that_would_lose_a_field_is_refused() {
        let first = Message::new("t", b"a");
        let delay = [("DELAY", "3"), ("REAL_TOPIC", "t")];
        let others = [
            ("go to one queue, not t/0 and u/0", Message::new("u", b"b")),
            ("go to one queue, not t/0 and t/1", first.queue_id(1)),
            ("have one sys_flag, not 0x0 and 0x1", Message { sys_flag: 1, ..first }),
            ("cannot have a delay", first.delay_level(1)),
            ("cannot have a delay", first.properties(&delay)),
        ];
        for (text, other) in others {
            let error = encode_batch(&[first, other]).unwrap_err();
            assert_eq!(error.status(), Status::BatchIllegal);
            assert!(error.to_string().contains(text), "{error}");
        }
        encode_batch(&[first.properties(&[("DELAY", "0")]), first.wait_store_ok(false)]).unwrap();

        let mut items = Vec::new();
        let error = encode_batch_item(&mut items, 0, b"b", b"DELAY\x013\x02").unwrap_err();
        assert_eq!((error.status(), items.len()), (Status::BatchIllegal, 0));
        // A stored message has both properties after its delay.
        let stored = b"DELAY\x013\x02REAL_TOPIC\x01t\x02";
        encode_batch_item(&mut items, 0, b"b", stored).unwrap();
    }

    #[test]
    fn every_cut_and_every_wrong_size_is_refused() {
        let mut items = Vec::new();
        encode_batch_item(&mut items, 0, b"body", b"P\x01v\x02").unwrap();
        for cut in 1..items.len() {
            assert!(BatchItems::new(&items[..cut]).any(|item| item.is_err()), "cut at {cut}");
        }
        for at in [3, 19, 25] {
            let mut wrong = items.clone();
            wrong[at] = wrong[at].wrapping_add(1);
            assert!(BatchItems::new(&wrong).any(|item| item.is_err()), "byte {at}");
        }
    }
}
