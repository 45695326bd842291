//! The structs of an append: the message, and the result with its position.

use std::time::{Duration, UNIX_EPOCH};

use engine::{AppendResult, Compression, Due, Message, Result, Status};

use crate::arguments::invalid;
use crate::open_struct::{self, Lent, OpenStruct};
use crate::sanitizer::Order;
use crate::status::cairn_status;
use crate::text::{array, cairn_bytes, cairn_host, cairn_property, cairn_str};

/// Whether an append waits for the sync, with `CAIRN_FLUSH_MODE_SYNC`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_wait_mode {
    /// It waits. When it returns, the message survives a power failure. The default.
    StoreOk = 0,
    /// It does not wait. When it returns, the message survives a crash of the process. RocketMQ's
    /// property `WAIT` with the value `false`.
    None = 1,
}

/// How an append compresses a body.
///
/// RocketMQ's client in Java reads both methods from version 4.9.4 on. Most of its other clients
/// read neither, and some of them give the program the compressed bytes without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_compression {
    /// The body is stored as it is. The default.
    None = 0,
    /// LZ4, which is faster.
    Lz4 = 1,
    /// Zstandard, whose result is smaller.
    Zstd = 2,
}

/// Reads a `cairn_compression`.
#[cold]
pub(crate) fn compression_of(code: i32) -> Result<Compression> {
    match code {
        _ if code == cairn_compression::None as i32 => Ok(Compression::None),
        _ if code == cairn_compression::Lz4 as i32 => Ok(Compression::Lz4),
        _ if code == cairn_compression::Zstd as i32 => Ok(Compression::Zstd),
        _ => Err(invalid("there is no such compression").expected("0, 1 or 2", code)),
    }
}

/// As the queue of a message: the store chooses the queue. Messages with the same first key get to
/// the same queue, and all others take turns. Without `cairn_store_create_topic`, this is queue 0.
pub const CAIRN_ANY_QUEUE: i32 = -1;

/// A message to append. Fields that you leave at 0 have their defaults; topic and body are
/// required.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_message {
    /// Set by `CAIRN_MESSAGE_INIT`.
    pub struct_size: u32,
    /// The queue of the topic, from 0, or `CAIRN_ANY_QUEUE`.
    ///
    /// The default is queue 0. With `CAIRN_ANY_QUEUE`, in a topic with several queues, messages
    /// with the same first key go to the same queue, and all others to the queues in turn.
    pub queue_id: i32,
    /// The topic: 1 to 255 ASCII letters, digits, `%`, `-`, `_` and `|`.
    pub topic: cairn_str,
    /// The body: 1 byte to 4 MiB, unless you raise the option `max_message_size_bytes`.
    pub body: cairn_bytes,
    /// The tag, by which consumers can filter (property `TAGS`). Empty for none.
    pub tag: cairn_str,
    /// The keys, by which the message can be found (property `KEYS`). A key must not be empty or
    /// contain a space.
    pub keys: *const cairn_str,
    /// The number of keys.
    pub key_count: usize,
    /// More properties. With the tag and the keys, they have at most 32767 bytes. An append
    /// refuses the names on which RocketMQ acts, such as `WAIT` and `DELAY`. The prefix `CAIRN_`
    /// belongs to the store. A tag and keys replace the properties `TAGS` and `KEYS`.
    pub properties: *const cairn_property,
    /// The number of these properties.
    pub property_count: usize,
    /// A number for your own use. The store ignores it.
    pub flag: i32,
    /// RocketMQ's system flags. The store sets 0x10 and 0x20 from the addresses, and refuses 0xC0.
    /// With 0x1, an append refuses the body unless it decompresses to at most
    /// `max_message_size_bytes`.
    pub sys_flag: i32,
    /// The producer's clock, in milliseconds since the Unix epoch. 0 for the store's clock.
    pub born_timestamp_ms: i64,
    /// The producer's address. The store's address if `address_length` is 0.
    pub born_host: cairn_host,
    /// The number of earlier attempts that failed.
    pub reconsume_times: i32,
    /// A `cairn_wait_mode`.
    pub wait_mode: i32,
    /// For a committed transaction, the physical offset of its half message. Otherwise 0.
    pub prepared_transaction_offset: i64,
    /// The delay after which consumers get the message: a level of the option
    /// `message_delay_level`, from 1. 0 for no delay. A number above the last level means the last
    /// level. An append refuses a number above 2147483647, because C makes it from a negative one.
    ///
    /// The result of the append then has the position in the topic `SCHEDULE_TOPIC_XXXX`, where the
    /// message waits.
    pub delay_level: u32,
    /// Must be 0.
    pub reserved: u32,
    /// The time to wait before consumers get the message, in milliseconds and as long as you like.
    /// 0 for no delay.
    ///
    /// Set only one of `delay_level`, `delay_ms` and `deliver_at_ms`, and none of them for a batch
    /// or a transaction. The result of the append has the position in the topic
    /// `rmq_sys_wheel_timer`, where the message waits.
    ///
    /// A delay keeps its length if the clock is set, unless this happens while the machine is off
    /// or a RocketMQ broker has the store.
    pub delay_ms: u64,
    /// The time at which consumers get the message, in milliseconds since the Unix epoch. 0 for no
    /// such time. A time in the past means at once.
    ///
    /// The time follows the machine's clock, also if the clock is set.
    pub deliver_at_ms: i64,
    /// A key against duplicates (property `UNIQ_KEY`). Empty for none.
    ///
    /// If the topic got a message with this key within the option `dedup_window_ms`, nothing is
    /// appended. The result then has the position of that message, and its `repeated` is 1.
    /// Messages of a batch or a transaction cannot have such a key.
    ///
    /// By default the key counts for one hour, also after the job is finished and deleted.
    /// Cancelling the job frees the key.
    pub unique_key: cairn_str,
    /// The TTL: how long consumers can get the message, in milliseconds from the time at which it
    /// is due. After that they skip it. 0 for no limit. Messages of a batch or a transaction
    /// cannot have one.
    ///
    /// A job that a consumer has taken in time never expires, unless a power failure makes the
    /// group forget that.
    pub expires_ms: u64,
    /// How urgent the message is, in a topic of `cairn_store_create_priority_topic`. Consumers get
    /// messages with a higher number first. If it is not 0, it takes the place of `queue_id`.
    /// Messages of a batch or a transaction must have 0.
    ///
    /// A retry or a delayed job keeps its priority. Jobs of other topics count as priority 0.
    pub priority: u64,
    /// A key with which this message replaces the scheduled job of the topic that was appended with
    /// the same `debounce_key`. A job that is ready stays. Empty for none. It needs an empty
    /// `unique_key`.
    ///
    /// While new jobs arrive faster than their delay, none of them runs.
    pub debounce_key: cairn_str,
    /// 1 if `unique_key` counts until the job is finished, dead or cancelled, and not for
    /// `dedup_window_ms`. Otherwise 0.
    ///
    /// If you repeat an append whose answer was lost, and its job is finished by then, the job runs
    /// twice. A group that has stopped for good holds the keys of its unfinished jobs until you
    /// delete it.
    pub unique_until_finished: u32,
    /// For `cairn_store_every`: 1 to skip a run while the last one is unfinished. Otherwise 0.
    pub no_overlap: u32,
    /// A `cairn_compression`. A body that does not shrink is stored as it is.
    /// `max_message_size_bytes` applies before the compression. Reads give the original body.
    ///
    /// A batch must have 0. To compress it, call `cairn_store_append_packed`.
    pub compression: i32,
    /// Must be 0.
    pub reserved_2: u32,
}

impl cairn_message {
    #[inline(always)]
    fn due(&self) -> Result<Due> {
        if self.delay_ms == 0 && self.deliver_at_ms == 0 { Ok(Due::Now) } else { self.later() }
    }

    #[cold]
    fn later(&self) -> Result<Due> {
        if self.delay_level != 0 || (self.delay_ms != 0 && self.deliver_at_ms != 0) {
            let fields = "message.delay_level, message.delay_ms and message.deliver_at_ms";
            return Err(invalid(format!("only one of {fields} can be set")));
        }
        not_negative("delay_ms", self.delay_ms.cast_signed())?;
        not_negative("deliver_at_ms", self.deliver_at_ms)?;
        Ok(match self.deliver_at_ms {
            0 => Due::After(Duration::from_millis(self.delay_ms)),
            ms => Due::At(UNIX_EPOCH + Duration::from_millis(ms.cast_unsigned())),
        })
    }

    #[inline(always)]
    fn expires(&self) -> Result<Option<Duration>> {
        if self.expires_ms == 0 {
            return Ok(None);
        }
        not_negative("expires_ms", self.expires_ms.cast_signed())?;
        Ok(Some(Duration::from_millis(self.expires_ms)))
    }

    /// An empty message with these keys, `compression`, `unique_until_finished` and `no_overlap`.
    #[cold]
    fn rare_fields<'a>(
        &self,
        unique_key: Option<&'a str>,
        debounce_key: Option<&'a str>,
    ) -> Result<Message<'a>> {
        let is_set = |field: &str, value: u32| match value {
            0 | 1 => Ok(value == 1),
            _ => Err(invalid(format!("message.{field} is no boolean")).expected("0 or 1", value)),
        };
        let until_finished = is_set("unique_until_finished", self.unique_until_finished)?;
        let no_overlap = is_set("no_overlap", self.no_overlap)?;
        if self.reserved_2 != 0 {
            return Err(invalid("message.reserved_2 is not zero").expected(0, self.reserved_2));
        }
        let plain = Message::new("", &[]).compression(compression_of(self.compression)?);
        Ok(match (unique_key, until_finished, debounce_key, no_overlap) {
            (_, false, None, false) => Message { unique_key, ..plain },
            (None, true, ..) => {
                return Err(invalid("message.unique_until_finished needs a message.unique_key"));
            }
            (Some(key), true, None, false) => plain.unique_until_finished(key),
            (None, false, Some(key), false) => plain.debounce(key),
            (None, false, None, true) => plain.no_overlap(),
            _ => {
                let fields = "message.unique_key, message.debounce_key and message.no_overlap";
                return Err(invalid(format!("only one of {fields} can be set")));
            }
        })
    }
}

/// Refuses a negative time, which C converts to a large one if the field has no sign.
fn not_negative(field: &str, ms: i64) -> Result<()> {
    if ms < 0 {
        let what = format!("message.{field} is negative");
        return Err(invalid(what).expected("at least 0", ms));
    }
    Ok(())
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_message {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_message, tag);
}

/// The position of an appended message or batch, in the log and in its queue.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_append_result {
    /// Set by `CAIRN_APPEND_RESULT_INIT`.
    pub struct_size: u32,
    /// The size of all records of this call, in bytes.
    pub size_bytes: u32,
    /// The physical offset of the first record.
    pub physical_offset: i64,
    /// The physical offset after the last record. `cairn_store_wait_durable` takes it.
    pub end_offset: i64,
    /// The queue offset of the first message. 0 if `sys_flag` marks the message as a prepared or
    /// rolled back transaction.
    pub queue_offset: i64,
    /// The queue of the topic.
    pub queue_id: i32,
    /// The number of messages.
    pub message_count: u32,
    /// The store's clock at the append, in milliseconds since the Unix epoch. It never decreases
    /// along the log.
    pub store_timestamp_ms: i64,
    /// The store's address in the record.
    pub store_host: cairn_host,
    /// 1 if nothing was appended, because an earlier message has the same `unique_key`. The
    /// position is that of the earlier one. Otherwise 0.
    pub repeated: u32,
    /// Always 0.
    pub reserved: u32,
}

// SAFETY: the struct has only numbers, without padding.
unsafe impl OpenStruct for cairn_append_result {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_append_result, end_offset);
}

impl From<AppendResult> for cairn_append_result {
    #[inline]
    fn from(placed: AppendResult) -> Self {
        Self {
            struct_size: size_of::<Self>() as u32,
            size_bytes: placed.size_bytes,
            physical_offset: placed.physical_offset.to_i64(),
            end_offset: placed.end_offset().to_i64(),
            queue_offset: placed.queue_offset.to_i64(),
            queue_id: placed.queue_id,
            message_count: placed.message_count,
            store_timestamp_ms: placed.store_timestamp_ms,
            store_host: cairn_host::from(placed.store_host),
            repeated: u32::from(placed.is_repeated),
            reserved: 0,
        }
    }
}

/// A message of the caller, with the parts that must be converted before the engine can use them.
pub(crate) struct MessageParts<'a> {
    source: Lent<'a, cairn_message>,
    /// `None` if the message has neither keys nor properties.
    lists: Option<Box<Lists<'a>>>,
}

#[derive(Default)]
struct Lists<'a> {
    keys: ShortList<&'a str>,
    properties: ShortList<(&'a str, &'a str)>,
}

/// A list that allocates no memory for a few items.
#[derive(Default)]
struct ShortList<T> {
    count: usize,
    few: [T; 4],
    many: Vec<T>,
}

impl<T: Copy + Default> ShortList<T> {
    /// Sets the number of items, and returns them to be filled.
    fn resize(&mut self, count: usize) -> &mut [T] {
        self.count = count;
        self.few.get_mut(..count).unwrap_or_else(|| {
            self.many.resize(count, T::default());
            &mut self.many
        })
    }

    fn items(&self) -> &[T] {
        self.few.get(..self.count).unwrap_or(&self.many)
    }
}

impl<'a> MessageParts<'a> {
    /// Takes the message of the caller in the argument with this name.
    ///
    /// # Safety
    ///
    /// - `message` is null, or readable for as many bytes as its `struct_size` says, and not
    ///   changed, during `'a`.
    /// - What it points to is readable during `'a`.
    // A call that is not inlined would copy the message, which costs as much as a small append.
    #[inline(always)]
    pub(crate) unsafe fn read(message: *const cairn_message, name: &'static str) -> Result<Self> {
        // SAFETY: the caller guarantees that this is null, or as long as its `struct_size` and not
        // changed.
        let source = unsafe { open_struct::lend(message, name) }?;
        // SAFETY: the caller guarantees that the message's data is readable.
        unsafe { Self::new(source) }
    }

    /// Takes a message whose `struct_size` was checked.
    ///
    /// # Safety
    ///
    /// - What it points to is readable during `'a`.
    #[inline(always)]
    pub(crate) unsafe fn new(source: Lent<'a, cairn_message>) -> Result<Self> {
        if source.key_count == 0 && source.property_count == 0 {
            return Ok(Self { source, lists: None });
        }
        // SAFETY: the caller guarantees that the message's data is readable.
        let lists = unsafe { Self::lists(&source) }?;
        Ok(Self { source, lists: Some(lists) })
    }

    /// # Safety
    ///
    /// - What `source` points to is readable during `'a`.
    #[inline(never)]
    unsafe fn lists(source: &cairn_message) -> Result<Box<Lists<'a>>> {
        const ILLEGAL: Status = Status::PropertiesIllegal;
        // SAFETY: the caller guarantees that the array is readable for its count.
        let keys = unsafe { array::<cairn_str>(source.keys, source.key_count, "message.keys") }?;
        // SAFETY: the caller guarantees that the array is readable for its count.
        let pairs = unsafe {
            array::<cairn_property>(source.properties, source.property_count, "message.properties")
        }?;
        let mut lists = Box::<Lists<'a>>::default();
        for (item, key) in lists.keys.resize(keys.len()).iter_mut().zip(keys) {
            // SAFETY: the caller guarantees that each key is readable for its length.
            *item = unsafe { key.text("a key", ILLEGAL) }?;
        }
        for (item, pair) in lists.properties.resize(pairs.len()).iter_mut().zip(pairs) {
            // SAFETY: the caller guarantees that this is readable for its length.
            let name = unsafe { pair.name.text("a property's name", ILLEGAL) }?;
            // SAFETY: the caller guarantees that this is readable for its length.
            let value = unsafe { pair.value.text("a property's value", ILLEGAL) }?;
            *item = (name, value);
        }
        Ok(lists)
    }

    /// Calls `take` with the engine's message, which borrows from these parts and from the caller's
    /// memory.
    ///
    /// The message is built where it is used and never copied. A copy would have to wait until the
    /// processor has finished the small writes that built the message.
    ///
    /// # Safety
    ///
    /// - What the message points to is still readable during `'a`.
    #[inline(always)]
    pub(crate) unsafe fn with_message<T>(
        &'a self,
        use_topic: UseTopic,
        take: impl FnOnce(&Message<'a>) -> Result<T>,
    ) -> Result<T> {
        Order::Messages.release();
        let source = &*self.source;
        let topic = match use_topic {
            // SAFETY: the caller guarantees that this is readable for its length.
            UseTopic::Yes => unsafe { source.topic.text("message.topic", Status::TopicIllegal) }?,
            UseTopic::No => "",
        };
        // SAFETY: the caller guarantees that this is readable for its length.
        let body = unsafe { source.body.bytes("message.body") }?;
        // SAFETY: the caller guarantees that this is readable for its length.
        let tag = unsafe { source.tag.optional("message.tag", Status::PropertiesIllegal) }?;
        let wait_store_ok = match source.wait_mode {
            mode if mode == cairn_wait_mode::StoreOk as i32 => true,
            mode if mode == cairn_wait_mode::None as i32 => false,
            other => {
                return Err(invalid("there is no such wait_mode").expected("0 or 1", other));
            }
        };
        if source.reserved != 0 {
            return Err(invalid("message.reserved is not zero").expected(0, source.reserved));
        }
        if source.delay_level > i32::MAX.cast_unsigned() {
            let found = source.delay_level.cast_signed();
            return Err(invalid("message.delay_level is negative").expected("at least 0", found));
        }
        let due = source.due()?;
        let expires = source.expires()?;
        not_negative("priority", source.priority.cast_signed())?;
        // SAFETY: the caller guarantees that this is readable for its length.
        let unique_key =
            unsafe { source.unique_key.optional("message.unique_key", Status::PropertiesIllegal) }?;
        // SAFETY: the caller guarantees that this is readable for its length.
        let debounce_key = unsafe {
            source.debounce_key.optional("message.debounce_key", Status::PropertiesIllegal)
        }?;
        let rules = source.unique_until_finished | source.no_overlap;
        let rare = rules | source.compression.cast_unsigned() | source.reserved_2;
        let Message { unique_key, key_rule, no_overlap, compression, .. } =
            match (debounce_key, rare) {
                (None, 0) => Message { unique_key, ..Message::new("", &[]) },
                _ => source.rare_fields(unique_key, debounce_key)?,
            };
        let born_host = source.born_host.socket_address("message.born_host")?;
        let (keys, properties): (&[_], &[_]) = match &self.lists {
            Some(lists) => (lists.keys.items(), lists.properties.items()),
            None => (&[], &[]),
        };
        take(&Message {
            topic,
            queue_id: source.queue_id,
            body,
            tag,
            keys,
            properties,
            flag: source.flag,
            sys_flag: source.sys_flag,
            born_timestamp_ms: (source.born_timestamp_ms != 0).then_some(source.born_timestamp_ms),
            born_host,
            reconsume_times: source.reconsume_times,
            prepared_transaction_offset: source.prepared_transaction_offset,
            delay_level: source.delay_level,
            due,
            expires,
            priority: u32::try_from(source.priority).unwrap_or(u32::MAX),
            unique_key,
            key_rule,
            no_overlap,
            compression,
            wait_store_ok,
        })
    }
}

/// Whether to use the topic of a message. A prepared queue has its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UseTopic {
    Yes,
    No,
}

/// Writes the message id of the first record to `out_text`, with a terminator. This is RocketMQ's
/// `offsetMsgId`: 32 or 56 upper-case hexadecimal digits.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if `capacity` is less than 57, or if the result has no
/// address.
///
/// # Safety
/// `out_text` has room for `capacity` bytes.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_append_result_message_id(
    result: *const cairn_append_result,
    out_text: *mut std::ffi::c_char,
    capacity: usize,
) -> cairn_status {
    boundary!({
        // SAFETY: the caller guarantees that this is null or as long as its `struct_size`.
        let result = unsafe { open_struct::read(result, "result") }?;
        let host = result.store_host.socket_address("result.store_host")?;
        let offset = engine::PhysicalOffset::from_i64(result.physical_offset);
        let (Some(store_host), Some(physical_offset)) = (host, offset) else {
            return Err(invalid("the result has no address or no offset"));
        };
        let id = AppendResult {
            physical_offset,
            size_bytes: 0,
            queue_offset: engine::QueueOffset::default(),
            queue_id: 0,
            message_count: 0,
            store_timestamp_ms: 0,
            store_host,
            is_repeated: false,
        }
        .offset_message_id();
        // SAFETY: the caller guarantees that this is null or writable for `capacity` bytes.
        unsafe { crate::text::write_text(&id, out_text, capacity) }
    })
}

#[cfg(test)]
mod tests {
    use super::ShortList;

    #[test]
    fn a_short_list_takes_any_number_of_items() {
        for count in 0..10 {
            let items: Vec<usize> = (1..=count).collect();
            let mut list = ShortList::default();
            list.resize(count).copy_from_slice(&items);
            assert_eq!(list.items(), items);
            assert_eq!(list.many.capacity() > 0, count > 4);
        }
    }
}
