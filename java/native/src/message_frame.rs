//! Reads messages that Java has encoded.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, UNIX_EPOCH};

use cairnlog::bindings::BatchEncoder;
use cairnlog::{Compression, Due, Error, Message, Result, Status};
use jni::Env;
use jni::objects::{JByteArray, JClass};

use crate::boundary::Outcome;
use crate::values::queue_or_any;
use crate::wire::{Reader, utf8};

/// The size of the numbers at the beginning of each message.
const HEAD_BYTES: usize = 72;
/// Few messages have more keys, or more properties.
const INLINE_ITEMS: usize = 4;

/// Whether to use the topic of a message. A prepared queue has its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UseTopic {
    Yes,
    No,
}

/// A list that allocates only for more than [`INLINE_ITEMS`]. A `SmallVec` is invariant, so a
/// message could not borrow both the list and the request.
#[derive(Default)]
struct SmallList<T> {
    first: [T; INLINE_ITEMS],
    count: usize,
    /// All items, if there are more than `first` takes.
    all: Vec<T>,
}

impl<T: Copy> SmallList<T> {
    /// Replaces the items with those of a request. Their number comes first.
    #[inline(always)]
    fn read<'a>(
        &mut self,
        reader: &mut Reader<'a>,
        read_item: impl Fn(&mut Reader<'a>) -> Result<T>,
    ) -> Result<()> {
        self.count = reader.length()?;
        if let Some(items) = self.first.get_mut(..self.count) {
            for item in items {
                *item = read_item(reader)?;
            }
        } else {
            self.all = (0..self.count).map(|_| read_item(reader)).collect::<Result<_>>()?;
        }
        Ok(())
    }

    #[inline]
    fn items(&self) -> &[T] {
        self.first.get(..self.count).unwrap_or(&self.all)
    }
}

/// The lists that a message borrows in addition to the request.
#[derive(Default)]
pub(crate) struct Lists<'a> {
    keys: SmallList<&'a str>,
    properties: SmallList<(&'a str, &'a str)>,
}

impl Lists<'_> {
    /// Sets the keys and properties of the message.
    #[inline]
    pub(crate) fn lend<'b>(&'b self, message: &mut Message<'b>) {
        message.keys = self.keys.items();
        message.properties = self.properties.items();
    }
}

/// An empty message, for [`read_message`].
pub(crate) const NO_MESSAGE: Message<'static> = Message::new("", &[]);

/// Reads one message, which `io.cairnlog.Message.write` wrote.
///
/// `message` must be [`NO_MESSAGE`]. The function fills it in place instead of returning it. A copy
/// would have to wait until the processor has finished the small writes that built the message. The
/// caller then sets the lists with [`Lists::lend`].
#[inline]
pub(crate) fn read_message<'a>(
    reader: &mut Reader<'a>,
    use_topic: UseTopic,
    message: &mut Message<'a>,
    lists: &mut Lists<'a>,
) -> Result<()> {
    // Reads all numbers at once, because this runs for every append.
    let head: &[u8; HEAD_BYTES] = reader.chunk()?;
    let i32_at = |at: usize| i32::from_le_bytes(four(head, at));
    let i64_at =
        |at: usize| i64::from(i32_at(at + 4)) << 32 | i64::from(i32_at(at).cast_unsigned());
    [message.queue_id, message.flag, message.sys_flag, message.reconsume_times] =
        [0, 4, 8, 12].map(i32_at);
    message.queue_id = queue_or_any(message.queue_id)?;
    message.wait_store_ok = i32_at(16) != 0;
    message.prepared_transaction_offset = i64_at(20);
    let born_timestamp_ms = i64_at(28);
    message.born_timestamp_ms = (born_timestamp_ms != i64::MIN).then_some(born_timestamp_ms);
    message.delay_level = delay_level(i32_at(36))?;
    let delay_ms = i64_at(40);
    let deliver_at_ms = i64_at(48);
    if delay_ms != 0 || deliver_at_ms != i64::MIN {
        message.due = due(message.delay_level, delay_ms, deliver_at_ms)?;
    }
    let expires_ms = u64::try_from(i64_at(56)).ok();
    message.expires = expires_ms.map(Duration::from_millis);
    message.priority = i32_at(64).cast_unsigned();
    let address = reader.bytes()?;
    if !address.is_empty() {
        message.born_host = Some(host(address, reader.i32()?)?);
    }
    let topic = reader.bytes()?;
    if use_topic == UseTopic::Yes {
        message.topic = utf8(topic)?;
    }
    message.tag = reader.optional_text()?;
    message.unique_key = reader.optional_text()?;
    if i32_at(68) != 0 {
        add_rule_and_compression(message, i32_at(68))?;
    }
    lists.keys.read(reader, Reader::text)?;
    lists.properties.read(reader, |reader| Ok((reader.text()?, reader.text()?)))?;
    message.body = reader.bytes()?;
    Ok(())
}

/// Calls `take` with the only message of a request.
#[inline]
pub(crate) fn with_message<T>(
    request: &[u8],
    use_topic: UseTopic,
    take: impl FnOnce(&Message<'_>) -> Result<T>,
) -> Result<T> {
    let mut lists = Lists::default();
    let mut message = NO_MESSAGE;
    let mut reader = Reader::new(request);
    read_message(&mut reader, use_topic, &mut message, &mut lists)?;
    reader.finish()?;
    lists.lend(&mut message);
    take(&message)
}

/// Calls `take` with all messages of a request. Their number comes first.
pub(crate) fn with_messages<T>(
    request: &[u8],
    take: impl FnOnce(&[Message<'_>]) -> T,
) -> Result<T> {
    let mut reader = Reader::new(request);
    // Each message has a head, so a wrong number reserves no more than the request can fill.
    let count = reader.length()?;
    let capacity = count.min(request.len() / HEAD_BYTES);
    let mut messages = Vec::with_capacity(capacity);
    let mut lists = Vec::with_capacity(capacity);
    for _ in 0..count {
        let message = messages.push_mut(NO_MESSAGE);
        read_message(&mut reader, UseTopic::Yes, message, lists.push_mut(Lists::default()))?;
    }
    reader.finish()?;
    for (message, own) in messages.iter_mut().zip(&lists) {
        own.lend(message);
    }
    Ok(take(&messages))
}

/// Encodes messages as a client's batch, with flag, body and properties of each. The request begins
/// with what they share.
pub(crate) fn encode_batch_items<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    request: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let request = env.convert_byte_array(&request)?;
    let mut reader = Reader::new(&request);
    let mut lists = Lists::default();
    let mut shared = NO_MESSAGE;
    read_message(&mut reader, UseTopic::Yes, &mut shared, &mut lists)?;
    // The encoder does not look at the keys and properties that all share.
    let mut encoder = BatchEncoder::exact(shared);
    for _ in 0..reader.length()? {
        let mut message = NO_MESSAGE;
        read_message(&mut reader, UseTopic::Yes, &mut message, &mut lists)?;
        let keys = lists.keys.items();
        let properties = lists.properties.items();
        encoder.add(&Message { keys, properties, ..message })?;
    }
    reader.finish()?;
    Ok(env.byte_array_from_slice(encoder.batch().items)?)
}

/// Four bytes of the head. All callers pass constants inside it.
fn four(head: &[u8; HEAD_BYTES], at: usize) -> [u8; 4] {
    head.get(at..).and_then(|rest| rest.first_chunk()).copied().unwrap_or_default()
}

#[inline]
fn delay_level(level: i32) -> Result<u32> {
    u32::try_from(level).map_err(|_| {
        Error::new(Status::InvalidArgument, "delayLevel of a message is negative")
            .expected("at least 0", level)
    })
}

/// When consumers get a message that has a delay or a time.
#[cold]
fn due(delay_level: u32, delay_ms: i64, deliver_at_ms: i64) -> Result<Due> {
    let refused = |what| Error::new(Status::InvalidArgument, what);
    let has_time = deliver_at_ms != i64::MIN;
    if delay_level > 0 || (delay_ms != 0 && has_time) {
        return Err(refused("a message can have only one of delay, deliverAt and delayLevel"));
    }
    if has_time {
        let since = Duration::from_millis(u64::try_from(deliver_at_ms).unwrap_or(0));
        return Ok(Due::At(UNIX_EPOCH + since));
    }
    let delay_ms = u64::try_from(delay_ms)
        .map_err(|_| refused("delay of a message is negative").expected("at least 0", delay_ms))?;
    Ok(Due::After(Duration::from_millis(delay_ms)))
}

/// Reads the ordinal of `io.cairnlog.Compression`.
pub(crate) fn compression_of(ordinal: i32) -> Compression {
    match ordinal {
        1 => Compression::Lz4,
        2 => Compression::Zstd,
        _ => Compression::None,
    }
}

/// The lower 16 bits are the ordinal of `io.cairnlog.Message.JobRule`, and the upper ones that of
/// the compression.
#[cold]
fn add_rule_and_compression(message: &mut Message<'_>, ordinals: i32) -> Result<()> {
    *message = message.compression(compression_of(ordinals >> 16));
    *message = match (ordinals & 0xFFFF, message.unique_key) {
        (0, _) => *message,
        (1, Some(key)) => message.unique_until_finished(key),
        (2, Some(key)) => message.debounce(key),
        (3, None) => message.no_overlap(),
        _ => return Err(Error::new(Status::Internal, "the Java package passed no rule of a job")),
    };
    Ok(())
}

/// Reads an address of 4 or 16 bytes and a port.
fn host(address: &[u8], port: i32) -> Result<SocketAddr> {
    let ip = match *address {
        [a, b, c, d] => IpAddr::V4(Ipv4Addr::new(a, b, c, d)),
        _ => {
            let octets: [u8; 16] = address.try_into().map_err(|_| {
                Error::new(Status::InvalidArgument, "an address has a wrong length")
            })?;
            IpAddr::V6(Ipv6Addr::from(octets))
        }
    };
    let port = u16::try_from(port)
        .map_err(|_| Error::new(Status::InvalidArgument, "a port is above 65535 or negative"))?;
    Ok(SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Writer;

    #[test]
    fn every_field_arrives() {
        let mut writer = Writer::default();
        writer.i32(3).i32(-1).i32(8).i32(2).flag(false).i64(99).i64(i64::MIN).i32(0);
        writer.i64(0).i64(90_000).i64(3_600_000).i32(2).i32(0);
        writer.bytes(&[10, 0, 0, 1]).i32(65_535);
        writer.text("orders").optional_text(Some("new")).optional_text(Some("order-42"));
        writer.i32(2).text("k1").text("k2").i32(1).text("a").text("b");
        writer.bytes(b"body");
        let bytes = writer.as_slice().to_vec();
        let every_field = |message: &Message<'_>| {
            assert_eq!((message.queue_id, message.flag, message.sys_flag), (3, -1, 8));
            assert_eq!(message.reconsume_times, 2);
            assert_eq!(message.prepared_transaction_offset, 99);
            assert_eq!((message.born_timestamp_ms, message.delay_level), (None, 0));
            assert_eq!(message.due, Due::At(UNIX_EPOCH + Duration::from_secs(90)));
            assert_eq!(message.expires, Some(Duration::from_secs(3600)));
            assert_eq!(message.priority, 2);
            assert_eq!(message.unique_key, Some("order-42"));
            assert_eq!(message.born_host, Some("10.0.0.1:65535".parse().unwrap()));
            assert_eq!((message.topic, message.tag), ("orders", Some("new")));
            assert_eq!(message.keys, ["k1", "k2"]);
            assert_eq!(message.properties, [("a", "b")]);
            assert_eq!(message.body, b"body");
            assert!(!message.wait_store_ok);
            Ok(())
        };
        with_message(&bytes, UseTopic::Yes, every_field).unwrap();
        let topic = with_message(&bytes, UseTopic::No, |message| Ok(message.topic.to_owned()));
        assert_eq!(topic.unwrap(), "");
        for cut in 0..bytes.len() {
            let read = with_message(&bytes[..cut], UseTopic::Yes, |_| Ok(()));
            assert!(read.is_err(), "cut at {cut}");
        }
    }
}
