//! The items of a client's batch: RocketMQ's encoding for several messages in one request.
//!
//! An item has its size, 8 bytes that are ignored, the flag, and body and properties with their
//! lengths.

use super::properties::{
    PROPERTY_DELAY, PROPERTY_KEYS, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PROPERTY_SENDER,
    PROPERTY_WAIT, PropertyIter, PropertySource, split_keys,
};
use super::record_view::RecordView;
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
            return Err(self.without_body());
        }
        if !properties.is_empty() && has_record_crc(properties) {
            return Err(illegal("a batch item carries a record CRC of its own"));
        }
        Ok((BatchItem { flag, body, properties }, item.len()))
    }

    #[cold]
    fn without_body(&self) -> Error {
        let index = Self::new(&self.items[..self.position]).count();
        Error::new(Status::BatchIllegal, format!("the message at index {index} is empty"))
            .advise("leave it out, because a body has at least one byte")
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
pub(super) fn common_key(items: &[u8]) -> Option<&str> {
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

/// The bytes of an item beside its body and its properties.
const ITEM_HEAD_BYTES: usize = 22;

/// The properties that all records of a batch get. They come after those of an item, so they would
/// hide one with the same name.
pub(crate) struct SharedProperties(Vec<u8>);

impl SharedProperties {
    pub(crate) fn of(shared: &Message<'_>) -> Self {
        // These two tell how the batch was appended, and belong to none of its messages.
        let mut pairs = shared.properties.to_vec();
        pairs.retain(|(name, _)| ![PROPERTY_SENDER, PROPERTY_WAIT].contains(name));
        let Message { tag, keys, .. } = *shared;
        let mut encoded = Vec::new();
        PropertySource { tag, keys, pairs: &pairs, ..PropertySource::raw(&[]) }
            .encode(&mut encoded);
        Self(encoded)
    }

    /// Refuses an item that has another value for one of them.
    pub(crate) fn check(&self, item: &BatchItem<'_>) -> Result<()> {
        for (name, _) in PropertyIter::new(&self.0) {
            let name = String::from_utf8_lossy(name);
            let find = |encoded| PropertyIter::new(encoded).find(&name);
            if find(item.properties).is_some_and(|own| Some(own) != find(&self.0)) {
                let what = format!("a message has another value of {name} than its batch");
                return Err(Error::new(Status::BatchIllegal, what)
                    .advise("give a tag, keys or a property to the batch or to its messages"));
            }
        }
        Ok(())
    }
}

/// Refuses settings that a message of a batch cannot have. Also for what the messages share.
pub(crate) fn check_plain(message: &Message<'_>) -> Result<()> {
    if message.has_job_options() || message.no_overlap {
        let what = "a message of a batch cannot have delay, deliver_at, expires, priority, \
                    unique_key or no_overlap";
        return Err(Error::new(Status::BatchIllegal, what));
    }
    let property = message.properties.iter().rfind(|(name, _)| *name == PROPERTY_DELAY);
    if message.delay_level > 0 || property.is_some_and(|(_, level)| is_delay(level.as_bytes())) {
        return Err(delayed());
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

/// Encodes a stored message as the only item of an inner batch. Also returns the bits of the
/// compression that the batch gets.
///
/// An item cannot say that it is compressed, so it gets the content. If there is none, it gets the
/// stored body, and the bits make its readers fail as they did before.
pub fn encode_as_only_item(record: &RecordView<'_>, properties: &[u8]) -> Result<(Vec<u8>, i32)> {
    let (body, compression_bits) = match record.content() {
        Ok(content) => (content, 0),
        Err(error) if error.status() == Status::OutOfMemory => return Err(error),
        Err(_) => (record.body().into(), record.sys_flag() & !record.sys_flag_of_content()),
    };
    let mut items = Vec::new();
    encode_batch_item(&mut items, record.flag(), &body, properties)?;
    Ok((items, compression_bits))
}

/// Whether a value of `DELAY` is a level above 0.
fn is_delay(level: &[u8]) -> bool {
    str::from_utf8(level).is_ok_and(|level| level.parse::<i32>().is_ok_and(|level| level > 0))
}

fn delayed() -> Error {
    Error::new(Status::BatchIllegal, "a message of a batch cannot have a delay")
}

/// Adds a message to the items of an [`EncodedBatch`](crate::EncodedBatch). `properties` are
/// encoded: name, 0x01, value, 0x02. [`encode_batch`](crate::encode_batch) takes
/// [messages](Message).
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
    if PropertyIter::new(properties).find(PROPERTY_DELAY).is_some_and(is_delay)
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
    fn an_item_that_asks_for_a_delay_is_refused() {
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
