//! Encodes a batch as a client does, one item after the other.

use engine::bindings::{BatchEncoder, Buffer, Input, add_batch_item, note_place};
use engine::{ANY_QUEUE, Message, Result, encode_batch_item};

use crate::boundary;
use crate::error::cairn_error;
use crate::message::{MessageParts, UseTopic, cairn_message};
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_bytes;

/// Messages in the encoding of RocketMQ's clients, for `cairn_store_append_batch` and
/// `cairn_store_append_packed`.
pub struct cairn_batch_items {
    bytes: Buffer,
    /// The topic and the queue that its messages have named.
    place: Option<(String, i32)>,
}

/// Makes an empty batch.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_batch_items_new() -> *mut cairn_batch_items {
    value!(std::ptr::null_mut(), {
        let items = cairn_batch_items { bytes: Buffer::for_items(), place: None };
        Some(Box::into_raw(Box::new(items)))
    })
}

/// Adds a message, with a copy of its body and properties. `properties` has the stored form: name,
/// byte 0x01, value, byte 0x02, and so on. It can be empty. To give a tag and keys through
/// fields, call `cairn_store_add_to_batch` or `cairn_store_add_to_pack`.
///
/// Gives `CAIRN_STATUS_BATCH_ILLEGAL` for more than 2147483647 bytes of body or 32767 bytes of
/// properties, and for properties that ask for a delay: a batch cannot be delayed. You can pass the
/// properties of a stored message that was delayed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_batch_items_add(
    items: *mut cairn_batch_items,
    flag: i32,
    body: cairn_bytes,
    properties: cairn_bytes,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let items = require!(mut items);
        let body = bytes!(body);
        let properties = bytes!(properties);
        encode_batch_item(&mut items.bytes, flag, body, properties)
    })
}

/// Adds a message to a batch for this store: its body, flag, tag, keys and properties. Pass its
/// topic, queue and `wait_mode` to the append, which refuses another topic, and another queue
/// unless that of the message is 0 or `CAIRN_ANY_QUEUE`.
///
/// Gives `CAIRN_STATUS_BATCH_ILLEGAL` if the message has another topic or queue than an earlier
/// one, or any other field, such as a delay or a born time, and soon after the batch has passed
/// `max_message_size_bytes`. After a failure, `items` is as it was.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_add_to_batch(
    store: *mut cairn_store,
    items: *mut cairn_batch_items,
    message: *const cairn_message,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        // SAFETY: the caller gives the same guarantee.
        unsafe { add_message(store, items, message, Input::Batch) }
    })
}

/// Like `cairn_store_add_to_batch`, for `cairn_store_append_packed`. A pack that is too large gives
/// `CAIRN_STATUS_BODY_TOO_LARGE`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_add_to_pack(
    store: *mut cairn_store,
    items: *mut cairn_batch_items,
    message: *const cairn_message,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        // SAFETY: the caller gives the same guarantee.
        unsafe { add_message(store, items, message, Input::Body) }
    })
}

/// # Safety
///
/// - As for [`cairn_store_add_to_batch`].
unsafe fn add_message(
    store: *const cairn_store,
    items: *mut cairn_batch_items,
    message: *const cairn_message,
    input: Input,
) -> Result<()> {
    let store = require!(store);
    let items = require!(mut items);
    // SAFETY: the caller guarantees that this is null, or that the message and its data are
    // readable and do not change.
    let parts = unsafe { MessageParts::read(message, "message") }?;
    let _inside = store.fence.enter_write()?;
    let writer = store.writer()?;
    let before = items.bytes.len();
    let encode = |message: &Message<'_>| {
        writer.check_growth(input, before..before + message.body.len())?;
        let (topic, queue_id) = match &items.place {
            None => (message.topic, message.queue_id),
            Some((topic, ANY_QUEUE)) => (topic.as_str(), message.queue_id),
            Some((topic, queue_id)) => (topic.as_str(), *queue_id),
        };
        BatchEncoder::exact(Message::new(topic, &[]).queue_id(queue_id)).share(message)?;
        add_batch_item(&mut items.bytes, message)?;
        let grown = before..items.bytes.len();
        writer.check_growth(input, grown).inspect_err(|_| items.bytes.truncate(before))?;
        if items.place.as_ref().is_none_or(|(_, noted)| *noted != queue_id) {
            note_place(&mut items.bytes, topic, queue_id);
            items.place = Some((topic.to_owned(), queue_id));
        }
        Ok(())
    };
    // SAFETY: the caller guarantees that the message's data is readable during the call.
    unsafe { parts.with_message(UseTopic::Yes, encode) }
}

/// Returns the encoded batch. It is valid until you add a message or free the batch.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_batch_items_bytes(items: *const cairn_batch_items) -> cairn_bytes {
    value!(cairn_bytes::of(&[]), |items| cairn_bytes::of(&items.bytes))
}

/// Frees a batch.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_batch_items_free(items: *mut cairn_batch_items) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(items) }
}
