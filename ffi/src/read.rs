//! Reads messages. A batch has views that point into the mapped log files.

use std::ffi::c_char;
use std::sync::Arc;
use std::time::Instant;

use engine::bindings::StoreHandle;
use engine::{
    Batch, MessageView, PROPERTY_KEYS, PROPERTY_TAGS, PhysicalOffset, PropertyIter, Result,
};
#[cfg(not(cairnlog_lite))]
use engine::{Consumer, Delivery};

use crate::arguments::{invalid, physical_offset, wait_limit};
use crate::boundary;
#[cfg(not(cairnlog_lite))]
use crate::delivered::{Delivered, Recipient};
use crate::error::cairn_error;
use crate::open_struct::{self, OpenStruct};
use crate::sanitizer::{self, Order};
use crate::status::{cairn_read_outcome, cairn_status};
use crate::store::cairn_store;
use crate::text::{cairn_bytes, cairn_host, cairn_property, cairn_str, write_text};

/// Returns the name of a read outcome, for example `"FOUND"`, or `"UNKNOWN"`. The text is never
/// freed.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_read_outcome_name(outcome: i32) -> *const c_char {
    let known = cairn_read_outcome::from_code(outcome);
    known.map_or("UNKNOWN\0", cairn_read_outcome::c_name).as_ptr().cast()
}

/// Messages that were read. They point into the mapped log files, and stay valid until you free the
/// batch, also after the store is closed or freed.
pub struct cairn_batch {
    messages: Messages,
    outcome: i32,
    next_offset: i64,
    /// The first offset and the end of the queue or log that was read.
    range: (i64, i64),
}

enum Messages {
    One(MessageView),
    Many(Vec<MessageView>),
    /// Messages that a consumer received.
    #[cfg(not(cairnlog_lite))]
    Delivered(Vec<Delivered>, Recipient),
}

impl cairn_batch {
    /// Messages from a queue. `range` has its first queue offset and its end.
    pub(crate) fn of_queue(
        outcome: i32,
        messages: Vec<MessageView>,
        next_offset: i64,
        range: (i64, i64),
    ) -> Self {
        Self { messages: Messages::Many(messages), outcome, next_offset, range }
    }

    /// Messages that were found by key or id, or are kept from a cursor. There is no next offset to
    /// read.
    pub(crate) fn looked_up(messages: Vec<MessageView>) -> Self {
        let found = !messages.is_empty();
        let outcome =
            if found { cairn_read_outcome::Found } else { cairn_read_outcome::NoMatchedMessage };
        Self::of_queue(outcome as i32, messages, NONE, (NONE, NONE))
    }
}

#[cfg(not(cairnlog_lite))]
impl cairn_batch {
    /// Messages that a consumer received.
    pub(crate) fn of_deliveries(deliveries: Vec<Delivery>, recipient: Recipient) -> Self {
        let found = !deliveries.is_empty();
        let outcome =
            if found { cairn_read_outcome::Found } else { cairn_read_outcome::OffsetOverflowOne };
        let deliveries: Vec<_> = deliveries.into_iter().map(Delivered::new).collect();
        if sanitizer::may_be_present() {
            deliveries.iter().for_each(|given| given.order(&recipient).acquire());
        }
        Self {
            messages: Messages::Delivered(deliveries, recipient),
            outcome: outcome as i32,
            next_offset: NONE,
            range: (NONE, NONE),
        }
    }

    /// Tells ThreadSanitizer that another thread may continue the work on a delivered message.
    pub(crate) fn hand_over(&self, index: usize) {
        if sanitizer::may_be_present()
            && let (Some(given), Some(recipient)) = (self.delivered(index), self.recipient())
        {
            given.order(recipient).release();
        }
    }

    /// `None` if no consumer received the messages.
    pub(crate) fn recipient(&self) -> Option<&Recipient> {
        match &self.messages {
            Messages::Delivered(_, recipient) => Some(recipient),
            _ => None,
        }
    }

    /// Whether this consumer received the messages.
    pub(crate) fn is_of(&self, consumer: &Arc<Consumer>) -> bool {
        let own = self.recipient().and_then(|recipient| recipient.consumer.as_ref());
        own.is_some_and(|own| std::ptr::eq(own.as_ptr(), Arc::as_ptr(consumer)))
    }

    /// A message that a consumer received.
    pub(crate) fn delivered(&self, index: usize) -> Option<&Delivered> {
        match &self.messages {
            Messages::Delivered(deliveries, _) => deliveries.get(index),
            _ => None,
        }
    }
}

impl cairn_batch {
    fn len(&self) -> usize {
        match &self.messages {
            Messages::One(_) => 1,
            Messages::Many(messages) => messages.len(),
            #[cfg(not(cairnlog_lite))]
            Messages::Delivered(deliveries, _) => deliveries.len(),
        }
    }

    fn message(&self, index: usize) -> Option<&MessageView> {
        match &self.messages {
            Messages::One(message) => (index == 0).then_some(message),
            Messages::Many(messages) => messages.get(index),
            #[cfg(not(cairnlog_lite))]
            Messages::Delivered(deliveries, _) => {
                deliveries.get(index).map(|given| given.delivery.message())
            }
        }
    }
}

/// The value of an offset that a batch does not have.
const NONE: i64 = -1;

/// The readable part of the log.
pub(crate) fn log_range(opened: &StoreHandle) -> (i64, i64) {
    match opened {
        StoreHandle::Store(store) => {
            (store.min_offset().to_i64(), store.committed_offset().to_i64())
        }
        StoreHandle::Reader(reader) => (reader.min_offset().to_i64(), reader.max_offset().to_i64()),
    }
}

/// A message in a batch or cursor, for the functions that take a `cairn_message_view`.
pub struct cairn_record {
    _opaque: [u8; 0],
}

/// A message that was read. Its pointers are valid until `cairn_batch_free`. Those from a cursor
/// are valid until the next `cairn_cursor_next` or `cairn_cursor_free`.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_message_view {
    /// Set by `CAIRN_MESSAGE_VIEW_INIT`.
    pub struct_size: u32,
    /// The queue of the topic.
    pub queue_id: i32,
    /// The message in its batch or cursor. For the library's own use.
    pub record: *const cairn_record,
    /// The stored bytes of the record, `record_length` of them.
    pub record_data: *const u8,
    /// The physical offset of the record.
    pub physical_offset: i64,
    /// The physical offset after the record.
    pub end_offset: i64,
    /// The queue offset of the message.
    pub queue_offset: i64,
    /// The store's clock at the append, in milliseconds since the Unix epoch.
    pub store_timestamp_ms: i64,
    /// The producer's clock, in milliseconds since the Unix epoch.
    pub born_timestamp_ms: i64,
    /// For a committed transaction, the physical offset of its half message. Otherwise 0.
    pub prepared_transaction_offset: i64,
    /// The topic.
    pub topic: cairn_str,
    /// The body that was appended. If it is stored compressed, the call that fills the view
    /// decompresses it. If that fails, `data` is NULL, and the call fills all other fields and
    /// gives `CAIRN_STATUS_CORRUPTION`. The other messages stay readable.
    pub body: cairn_bytes,
    /// The tag. Empty if there is none.
    pub tag: cairn_str,
    /// The keys, separated by spaces. Empty if there are none.
    pub keys: cairn_str,
    /// The properties in their stored form, without the CRC of the record.
    pub properties: cairn_bytes,
    /// The size of the record in bytes.
    pub record_length: u32,
    /// The record's magic number: -626843481 (V1) or -626843477 (V2).
    pub magic: i32,
    /// The stored CRC-32 of the body, without its highest bit.
    pub body_crc: u32,
    /// The producer's own number.
    pub flag: i32,
    /// RocketMQ's system flags, without the bits of a compression. So you can append them with
    /// `body`.
    pub sys_flag: i32,
    /// The number of earlier attempts that failed.
    pub reconsume_times: i32,
    /// The producer's address.
    pub born_host: cairn_host,
    /// The store's address.
    pub store_host: cairn_host,
    /// Set it to 1 before the view is filled, if you may not need the body. A compressed one is
    /// then NULL in `body`, and `cairn_message_view_body` decompresses it.
    pub lazy_body: u32,
    /// Always 0.
    pub reserved: u32,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_message_view {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_message_view, record_data);
}

/// Leaves out a compressed body.
/// Stands for a compressed body that was not decompressed.
pub(crate) const NO_BODY: cairn_bytes = cairn_bytes { data: std::ptr::null(), length: 0 };

/// The body of a message, unless it is compressed.
#[inline(always)]
pub(crate) fn uncompressed_body(message: &MessageView) -> cairn_bytes {
    let record = message.record();
    if record.is_compressed() { NO_BODY } else { cairn_bytes::of(record.body()) }
}

impl From<&MessageView> for cairn_message_view {
    #[inline]
    fn from(message: &MessageView) -> Self {
        Order::Messages.acquire();
        let record = message.record();
        let properties = record.own_properties_raw();
        let mut tag = cairn_str::ABSENT;
        let mut keys = cairn_str::ABSENT;
        // If a name occurs twice, the last value counts.
        for (name, value) in PropertyIter::new(properties) {
            if name == PROPERTY_TAGS.as_bytes() {
                tag = cairn_str::of(value);
            } else if name == PROPERTY_KEYS.as_bytes() {
                keys = cairn_str::of(value);
            }
        }
        Self {
            struct_size: size_of::<Self>() as u32,
            queue_id: record.queue_id(),
            record: std::ptr::from_ref(message).cast(),
            record_data: record.bytes().as_ptr(),
            physical_offset: record.physical_offset().to_i64(),
            end_offset: record.end_offset().to_i64(),
            queue_offset: record.queue_offset().to_i64(),
            store_timestamp_ms: record.store_timestamp_ms(),
            born_timestamp_ms: record.born_timestamp_ms(),
            prepared_transaction_offset: record.prepared_transaction_offset(),
            topic: cairn_str::of(record.topic_bytes()),
            body: uncompressed_body(message),
            tag,
            keys,
            properties: cairn_bytes::of(properties),
            record_length: record.size_bytes(),
            magic: record.magic(),
            body_crc: record.body_crc(),
            flag: record.flag(),
            sys_flag: record.sys_flag_of_content(),
            reconsume_times: record.reconsume_times(),
            born_host: record.born_host().into(),
            store_host: record.store_host().into(),
            lazy_body: 0,
            reserved: 0,
        }
    }
}

/// Reads the message that has a physical offset, also one in a pack.
///
/// Gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`, `CAIRN_STATUS_NOT_A_RECORD` or
/// `CAIRN_STATUS_CORRUPTION` if there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_read_at(
    store: *const cairn_store,
    physical_offset: i64,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        let store = require!(store);
        let offset = self::physical_offset(physical_offset, "physical_offset")?;
        let _inside = store.fence.enter();
        let message = store.opened.read_at(offset)?;
        out_batch.give(cairn_batch {
            next_offset: message.record().end_offset().to_i64(),
            messages: Messages::One(message),
            outcome: cairn_read_outcome::Found as i32,
            range: log_range(&store.opened),
        });
        Ok(())
    })
}

/// Reads messages in the order of the log, from a physical offset at which a record begins. If
/// there is none yet, waits for the first one.
///
/// Returns at most `max_messages` and at most `max_bytes` of records, but at least one message.
/// Begin with `min_offset` of `cairn_store_positions`, and continue with `cairn_batch_next_offset`.
/// When the time runs out or another thread closes the store, the batch is empty with
/// `CAIRN_READ_OUTCOME_END_OF_LOG`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_read_log(
    store: *const cairn_store,
    from_offset: i64,
    max_messages: usize,
    max_bytes: usize,
    timeout_ms: u64,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        let store = require!(store);
        let from = physical_offset(from_offset, "from_offset")?;
        if max_messages == 0 {
            return Err(invalid("max_messages is zero"));
        }
        let _inside = store.fence.enter();
        let limits = ReadLimits { max_messages, max_bytes, timeout_ms };
        let batch = read_following(&store.opened, from, &limits)?;
        let found = !batch.messages().is_empty();
        let outcome = if found { cairn_read_outcome::Found } else { cairn_read_outcome::EndOfLog };
        out_batch.give(cairn_batch {
            next_offset: batch.next_offset().to_i64(),
            messages: Messages::Many(batch.into_messages()),
            outcome: outcome as i32,
            range: log_range(&store.opened),
        });
        Ok(())
    })
}

struct ReadLimits {
    max_messages: usize,
    max_bytes: usize,
    timeout_ms: u64,
}

/// Reads the log, and waits if there is no message yet. A wait can end at the end of a file without
/// a message, so it may have to wait again.
fn read_following(
    opened: &StoreHandle,
    from: PhysicalOffset,
    limits: &ReadLimits,
) -> Result<Batch> {
    let limit = wait_limit(limits.timeout_ms);
    let begin = Instant::now();
    let mut from = from;
    loop {
        let max_messages = limits.max_messages;
        let max_bytes = limits.max_bytes;
        let batch = opened.read_log(from, max_messages, max_bytes)?;
        if !batch.messages().is_empty() {
            return Ok(batch);
        }
        from = batch.next_offset();
        let left = limit.saturating_sub(begin.elapsed());
        if left.is_zero() || !opened.wait_readable(from, left)? {
            return Ok(batch);
        }
    }
}

/// Returns what the read found, a `cairn_read_outcome`. NULL gives `CAIRN_READ_OUTCOME_END_OF_LOG`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_batch_outcome(batch: *const cairn_batch) -> i32 {
    value!(cairn_read_outcome::EndOfLog as i32, |batch| batch.outcome)
}

/// Returns the number of messages.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_batch_len(batch: *const cairn_batch) -> usize {
    value!(0, |batch| batch.len())
}

/// Returns where to continue reading: a queue offset, or a physical offset after
/// `cairn_store_read_log` and `cairn_store_read_at`. -1 for messages found by key or id, and for
/// those of a consumer.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_batch_next_offset(batch: *const cairn_batch) -> i64 {
    value!(NONE, |batch| batch.next_offset)
}

/// Returns where the queue began when it was read: the queue offset of its first message. After
/// `cairn_store_read_log` and `cairn_store_read_at`, the physical offset at which the log began. -1
/// for messages found by key or id, and for those of a consumer.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_batch_min_offset(batch: *const cairn_batch) -> i64 {
    value!(NONE, |batch| batch.range.0)
}

/// Returns where the queue ended when it was read: the queue offset after its last message. After
/// `cairn_store_read_log` and `cairn_store_read_at`, the physical offset at which the readable log
/// ended. -1 for messages found by key or id, and for those of a consumer.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_batch_max_offset(batch: *const cairn_batch) -> i64 {
    value!(NONE, |batch| batch.range.1)
}

/// Gives a message of the batch. `index` counts from 0.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last message, and
/// `CAIRN_STATUS_CORRUPTION` if the body of this message cannot be decompressed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_batch_get(
    batch: *const cairn_batch,
    index: usize,
    out_view: *mut cairn_message_view,
) -> cairn_status {
    boundary!({
        let batch = require!(batch);
        let out_view = require!(struct out_view);
        let message = batch
            .message(index)
            .ok_or_else(|| invalid(format!("the batch has no message {index}")))?;
        #[cfg_attr(cairnlog_lite, expect(unused_mut, reason = "it has no consumers"))]
        let mut view = cairn_message_view::from(message);
        #[cfg(not(cairnlog_lite))]
        if let Some(given) = batch.delivered(index) {
            // Attempts that left the message in its queue are not in the record.
            view.reconsume_times = given.delivery.reconsume_times();
        }
        out_view.write_view(view, message)
    })
}

/// The message that a view belongs to. `None` if the view was not filled.
///
/// # Safety
///
/// - `view` is null, or readable as its `struct_size` says.
/// - The library has filled it, or its `record` is null. Its pointers are valid during `'a`.
pub(crate) unsafe fn viewed<'a>(view: *const cairn_message_view) -> Option<&'a MessageView> {
    // SAFETY: the caller guarantees that this is null or as long as its `struct_size`.
    let view = unsafe { open_struct::read(view, "view") }.ok()?;
    // SAFETY: the caller guarantees that `record` is null or points to a live message.
    unsafe { view.record.cast::<MessageView>().as_ref() }
}

/// Finds a property by its name. Returns false, and sets `*out_value` to an empty text, if there is
/// none. If the name occurs twice, the last value counts.
///
/// # Safety
/// The pointers of `view` are still valid.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_message_view_property(
    view: *const cairn_message_view,
    key: cairn_str,
    out_value: *mut cairn_str,
) -> bool {
    value!(false, {
        // SAFETY: the caller guarantees that this is null or writable.
        let out_value = unsafe { boundary::Out::new(out_value, "out_value") }.ok()?;
        out_value.set(cairn_str::ABSENT);
        // SAFETY: the caller gives the same guarantee.
        let message = unsafe { viewed(view) }?;
        // SAFETY: the caller guarantees that this is readable for its length.
        let key = unsafe { key.text("key", engine::Status::InvalidArgument) }.ok()?;
        let value = message.record().properties().find(key)?;
        out_value.set(cairn_str::of(value));
        Some(true)
    })
}

/// Gives the properties one by one, in their stored order, to append a message with the same ones.
/// Set `*cursor` to 0 first, then call this until it returns false.
///
/// It leaves out `DELAY`, `WAIT` and `INNER_MULTI_QUEUE_OFFSET`, which would act on the new
/// message, too. `cairn_message_view_property` finds them, and the field `properties` has them.
///
/// # Safety
/// The pointers of `view` are still valid.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_message_view_next_property(
    view: *const cairn_message_view,
    cursor: *mut usize,
    out_property: *mut cairn_property,
) -> bool {
    value!(false, {
        // SAFETY: the caller guarantees that this is null, or writable and initialized.
        let cursor = unsafe { cursor.as_mut() }?;
        // SAFETY: the caller guarantees that this is null or writable.
        let out_property = unsafe { boundary::Out::new(out_property, "out_property") }.ok()?;
        // SAFETY: the caller gives the same guarantee.
        let message = unsafe { viewed(view) }?;
        let (name, value) = message.record().properties().nth(*cursor)?;
        *cursor += 1;
        out_property.set(cairn_property { name: cairn_str::of(name), value: cairn_str::of(value) });
        Some(true)
    })
}

/// Like `cairn_message_view_body`, but gives a copy. Free it with `cairn_bytes_free`.
///
/// # Safety
/// The pointers of `view` are still valid.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_message_view_content(
    view: *const cairn_message_view,
    out_content: *mut cairn_bytes,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_content = require!(out out_content);
        out_content.set(cairn_bytes { data: std::ptr::null(), length: 0 });
        // SAFETY: the caller gives the same guarantee.
        let message = unsafe { viewed(view) }
            .ok_or_else(|| invalid("view is null, too small or was not filled"))?;
        out_content.set(cairn_bytes::of(Box::leak(message.try_body()?.into())));
        Ok(())
    })
}

/// Gives the messages in a pack or an inner batch, as a scan returns them. Any other
/// message gives itself, without its compression. The batch has no next offset.
///
/// Gives `CAIRN_STATUS_CORRUPTION` if the message cannot be taken apart.
///
/// # Safety
/// The pointers of `view` are still valid.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_message_view_unpack(
    view: *const cairn_message_view,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        // SAFETY: the caller gives the same guarantee.
        let message = unsafe { viewed(view) }
            .ok_or_else(|| invalid("view is null, too small or was not filled"))?;
        out_batch.give(cairn_batch {
            messages: Messages::Many(message.unpack()?),
            outcome: cairn_read_outcome::Found as i32,
            next_offset: NONE,
            range: (NONE, NONE),
        });
        Ok(())
    })
}

/// Frees the bytes that `cairn_message_view_content`, `cairn_store_result` or
/// `cairn_store_backlogs_text` gave.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_bytes_free(bytes: cairn_bytes) {
    if !bytes.data.is_null() {
        let content = std::ptr::slice_from_raw_parts_mut(bytes.data.cast_mut(), bytes.length);
        // SAFETY: the caller guarantees that these bytes come from one of these functions, which
        // leaked a box of this length. An empty box owns no memory, so its address does not matter.
        drop(unsafe { Box::from_raw(content) });
    }
}

/// Writes the message id to `out_text`, with a terminator. This is RocketMQ's `offsetMsgId`: 32 or
/// 56 upper-case hexadecimal digits.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if `capacity` is less than 57, or if the library has not
/// filled the view.
///
/// # Safety
/// The pointers of `view` are still valid, and `out_text` has room for `capacity` bytes.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_message_view_message_id(
    view: *const cairn_message_view,
    out_text: *mut c_char,
    capacity: usize,
) -> cairn_status {
    boundary!({
        // SAFETY: the caller gives the same guarantee.
        let message = unsafe { viewed(view) }
            .ok_or_else(|| invalid("view is null, too small or was not filled"))?;
        let id = message.record().offset_message_id();
        // SAFETY: the caller guarantees that this is null or writable for `capacity` bytes.
        unsafe { write_text(&id, out_text, capacity) }
    })
}

/// Frees a batch and all that its messages point to.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_batch_free(batch: *mut cairn_batch) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(batch) }
}
