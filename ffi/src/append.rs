//! Appending: one message, many, batches, and without waiting.

use std::ffi::c_void;

use engine::{AppendResult, EncodedBatch, Message, QueueOffset, Result, Store};

use crate::arguments::invalid;
use crate::callbacks;
use crate::error::cairn_error;
use crate::message::{MessageParts, UseTopic, cairn_append_result, cairn_message, compression_of};
use crate::open_struct::StructArray;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::{cairn_bytes, cairn_str};

/// Gets the result of an asynchronous append, exactly once. It is not called if the append function
/// itself failed.
///
/// `result` is the position of the message, or NULL if that is not known. `error` is NULL if
/// `status` is `CAIRN_STATUS_OK`.
///
/// All calls for a store run one after the other, on one thread of the store. The callback can
/// read, and can append if it does not wait for the result. It must not wait for durability, call
/// `cairn_store_flush`, or close or free the store.
pub type cairn_append_callback = Option<
    unsafe extern "C" fn(
        status: cairn_status,
        result: *const cairn_append_result,
        error: *const cairn_error,
        user_data: *mut c_void,
    ),
>;

/// Appends a message. Returns when it is as safe as the option `flush_mode` and the message's
/// `wait_mode` ask for.
///
/// `out_result` can be NULL. After a failure the message is not in the log, unless
/// `cairn_error_appended` gives its position, as after `CAIRN_STATUS_FLUSH_TIMEOUT`.
///
/// After `CAIRN_STATUS_FLUSH_TIMEOUT` or `CAIRN_STATUS_REPLICA_TIMEOUT`, do not append the message
/// again. Pass the `end_offset` of that position to `cairn_store_wait_durable`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append(
    store: *mut cairn_store,
    message: *const cairn_message,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_result = optional!(struct out_result);
        // SAFETY: the caller guarantees that this is null, or that the message and its data are
        // readable and do not change.
        let parts = unsafe { MessageParts::read(message, "message") }?;
        let _inside = store.fence.enter_write()?;
        let writer = store.writer()?;
        let append = |message: &Message<'_>| {
            let placed = writer.append(message)?;
            if let Some(out_result) = out_result {
                out_result.write(placed.into());
            }
            Ok(())
        };
        // SAFETY: the caller guarantees that the message's data is readable during the call.
        unsafe { parts.with_message(UseTopic::Yes, append) }
    })
}

/// Appends a message only if it gets `queue_offset`, so only if no other message was appended to
/// its queue since you have read it. An empty queue has the queue offset 0.
///
/// Otherwise this gives `CAIRN_STATUS_CONFLICT` and stores nothing. `cairn_error_offset` then has
/// the next queue offset of the queue.
///
/// The message can have no delay, and cannot belong to a transaction. In a topic with several
/// queues, it needs a queue id or a key. A cluster gives `CAIRN_STATUS_UNSUPPORTED`. The rest is as
/// in `cairn_store_append`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append_if(
    store: *mut cairn_store,
    message: *const cairn_message,
    queue_offset: i64,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_result = optional!(struct out_result);
        let queue_offset = required_offset(queue_offset)?;
        // SAFETY: the caller guarantees that this is null, or that the message and its data are
        // readable and do not change.
        let parts = unsafe { MessageParts::read(message, "message") }?;
        let _inside = store.fence.enter_write()?;
        let writer = store.writer()?;
        let append = |message: &Message<'_>| {
            let placed = writer.append_if(message, queue_offset)?;
            out_result.inspect(|out| out.write(placed.into()));
            Ok(())
        };
        // SAFETY: the caller guarantees that the message's data is readable during the call.
        unsafe { parts.with_message(UseTopic::Yes, append) }
    })
}

fn required_offset(queue_offset: i64) -> Result<QueueOffset> {
    QueueOffset::from_i64(queue_offset).ok_or_else(|| invalid("queue_offset is negative"))
}

/// Appends a recurring message, at the times of a schedule. Topic and `key` name the series. A call
/// for the same ones with another schedule or message replaces it. A call with the same ones
/// changes nothing, and sets `repeated` of the result to 1. So a program can make this call at each
/// start.
///
/// The schedule is an interval of at least 1 second, such as `10m` or `1d`, or a cron expression of
/// five fields, such as `0 9 * * mon-fri`. A time zone can follow the fields, as in
/// `0 9 * * * Europe/Berlin`. Without one, they mean the local time zone of this call.
///
/// The first message is due at the next time of the schedule. If the store is closed at some of
/// these times, it delivers one message for all of them after the next opening.
/// `cairn_store_cancel` with the key ends the series. `out_result` is the position of the scheduled
/// message. It can be NULL.
///
/// With five fields, a day must match either day field, or both if one of them begins with `*`. A
/// cron expression can also have six fields, with the second first, as in Spring and Quartz. One
/// day field must then be `*` or `?`, and days of the week need their names. `@hourly`, `@daily`,
/// `@weekly`, `@monthly` and `@yearly` mean the beginning of each.
///
/// A time that daylight saving skips is due right after the gap, and a time that exists twice is
/// due the first time. If the second, minute or hour begins with `*`, the job follows the real time
/// instead. The call fails if the machine does not know the time zone, which needs the system's
/// package `tzdata`.
#[cfg(not(cairnlog_lite))]
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_every(
    store: *mut cairn_store,
    schedule: cairn_str,
    key: cairn_str,
    message: *const cairn_message,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_result = optional!(struct out_result);
        let schedule = text!(schedule, InvalidArgument);
        let key = text!(key, PropertiesIllegal);
        // SAFETY: the caller guarantees that this is null, or that the message and its data are
        // readable and do not change.
        let parts = unsafe { MessageParts::read(message, "message") }?;
        let _inside = store.fence.enter_write()?;
        let writer = store.writer()?;
        let every = |message: &Message<'_>| {
            let placed = writer.every(schedule, key, message)?;
            out_result.inspect(|out| out.write(placed.into()));
            Ok(())
        };
        // SAFETY: the caller guarantees that the message's data is readable during the call.
        unsafe { parts.with_message(UseTopic::Yes, every) }
    })
}

/// Appends several messages in their order, and waits once for all of them. Stops at the first
/// message that it refuses. The messages before it stay in the log.
///
/// `*out_appended` is their number, also after a failure. As many elements of `out_results` are
/// set; it can be NULL. All elements of an array must have the same `struct_size`.
///
/// # Safety
/// Both arrays have `count` elements.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append_many(
    store: *mut cairn_store,
    messages: *const cairn_message,
    count: usize,
    out_results: *mut cairn_append_result,
    out_appended: *mut usize,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_appended = require!(out out_appended);
        out_appended.set(0);
        let store = require!(store);
        // SAFETY: the caller guarantees that the array is null or readable for its count. Nothing
        // is written to it.
        let messages = unsafe { StructArray::new(messages.cast_mut(), count, "messages") }?;
        let wanted = if out_results.is_null() { 0 } else { count };
        // SAFETY: the caller guarantees that the array is null or writable for its count.
        let out_results = unsafe { StructArray::new(out_results, wanted, "out_results") }?;
        let Some(messages) = messages else {
            return Ok(());
        };
        let _inside = store.fence.enter_write()?;
        let mut results = Vec::with_capacity(messages.count());
        // SAFETY: the caller guarantees that the data of the messages is readable during the call.
        let outcome = unsafe { append_array(store.writer()?, &messages, &mut results) };
        out_appended.set(results.len());
        for (index, placed) in results.into_iter().enumerate() {
            if let Some(out_result) = out_results.and_then(|array| array.out(index)) {
                out_result.write(placed.into());
            }
        }
        outcome
    })
}

/// Appends the messages of an array, up to the first one that cannot be converted or is refused.
///
/// # Safety
///
/// - The elements do not change during the call, and the data that they point to is readable.
unsafe fn append_array(
    store: &Store,
    array: &StructArray<cairn_message>,
    results: &mut Vec<AppendResult>,
) -> Result<()> {
    let mut parts = Vec::with_capacity(array.count());
    let mut refused = Ok(());
    for index in 0..array.count() {
        // SAFETY: the caller guarantees that nothing changes the messages during the call.
        let source = unsafe { array.lend(index) };
        let part = source.and_then(|source| {
            // SAFETY: the caller guarantees that the message's data is readable.
            unsafe { MessageParts::new(source) }
        });
        match part {
            Ok(part) => parts.push(part),
            Err(error) => {
                refused = Err(error);
                break;
            }
        }
    }
    let mut messages: Vec<Message<'_>> = Vec::with_capacity(parts.len());
    for part in &parts {
        // SAFETY: the caller guarantees that the message's data is readable.
        match unsafe { part.with_message(UseTopic::Yes, |message| Ok(*message)) } {
            Ok(message) => messages.push(message),
            Err(error) => {
                refused = Err(error);
                break;
            }
        }
    }
    if !messages.is_empty() {
        store.append_many(&messages, results)?;
    }
    refused
}

/// Appends a message and returns at once. `callback` gets the result.
///
/// If this succeeds, the callback is called exactly once: at the latest during `cairn_store_close`,
/// and possibly before this function returns. You can free the message when this function returns.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append_async(
    store: *mut cairn_store,
    message: *const cairn_message,
    callback: cairn_append_callback,
    user_data: *mut c_void,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let callback = callbacks::required(callback)?;
        // SAFETY: the caller guarantees that this is null, or that the message and its data are
        // readable and do not change.
        let parts = unsafe { MessageParts::read(message, "message") }?;
        let _inside = store.fence.enter_write()?;
        let sink = store.callbacks.sink(callback);
        let token = callbacks::token(user_data);
        let writer = store.writer()?;
        let append = |message: &Message<'_>| writer.submit(message, &sink, token);
        // SAFETY: the caller guarantees that the message's data is readable during the call.
        unsafe { parts.with_message(UseTopic::Yes, append) }?;
        Ok(())
    })
}

/// Appends an encoded batch as consecutive records: all of them or none.
///
/// This also holds for readers in other processes, and after a crash of this one or a power
/// failure.
///
/// `items` comes from `cairn_batch_items_bytes` or a RocketMQ client. `shared` has what all
/// messages have in common: topic, queue, system flags, addresses, tag, keys and properties. Its
/// body is ignored. Its flag must be 0, or that of an item. An item must not have another tag,
/// other keys or another value of a property than `shared`, and no reserved property such as
/// `TIMER_DELAY_SEC`. `out_result` can be NULL.
///
/// If `shared` has `CAIRN_ANY_QUEUE` and no keys, and all items have the same first key, the batch
/// goes to the queue of this key.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append_batch(
    store: *mut cairn_store,
    shared: *const cairn_message,
    items: cairn_bytes,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        // SAFETY: the caller gives the same guarantee.
        unsafe { append_encoded(store, shared, items, out_result, Store::append_batch) }
    })
}

/// Like `cairn_store_append_batch`, but the keys of the items do not choose the queue.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append_batch_in_turn(
    store: *mut cairn_store,
    shared: *const cairn_message,
    items: cairn_bytes,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        // SAFETY: the caller gives the same guarantee.
        unsafe { append_encoded(store, shared, items, out_result, Store::append_batch_in_turn) }
    })
}

/// Like `cairn_store_append_batch`, but only if the first message gets `queue_offset`. Otherwise it
/// fails as `cairn_store_append_if` does.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append_batch_if(
    store: *mut cairn_store,
    shared: *const cairn_message,
    items: cairn_bytes,
    queue_offset: i64,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let append = |store: &Store, batch: &EncodedBatch<'_>| {
            store.append_batch_if(batch, required_offset(queue_offset)?)
        };
        // SAFETY: the caller gives the same guarantee.
        unsafe { append_encoded(store, shared, items, out_result, append) }
    })
}

/// Appends an encoded batch as one compressed message: a pack. Any topic takes it. `compression` is
/// a `cairn_compression`. The other arguments are those of `cairn_store_append_batch`.
///
/// The pack has the fields of `shared`, also a delay or a unique key. Scans and look-ups return
/// the messages in it one by one. Queues, consumers and RocketMQ see one message with these fields,
/// which `cairn_message_view_unpack` takes apart.
///
/// Gives `CAIRN_STATUS_BODY_TOO_LARGE` if `items` has more than `max_message_size_bytes`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append_packed(
    store: *mut cairn_store,
    shared: *const cairn_message,
    items: cairn_bytes,
    compression: i32,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let append = |store: &Store, batch: &EncodedBatch<'_>| {
            store.append_packed(batch, compression_of(compression)?)
        };
        // SAFETY: the caller gives the same guarantee.
        unsafe { append_encoded(store, shared, items, out_result, append) }
    })
}

/// Appends an encoded batch as one record that contains all messages (RocketMQ's inner batch). The
/// arguments are those of `cairn_store_append_batch`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_append_inner_batch(
    store: *mut cairn_store,
    shared: *const cairn_message,
    items: cairn_bytes,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        // SAFETY: the caller gives the same guarantee.
        unsafe { append_encoded(store, shared, items, out_result, Store::append_inner_batch) }
    })
}

/// # Safety
///
/// - As for [`cairn_store_append_batch`].
unsafe fn append_encoded(
    store: *const cairn_store,
    shared: *const cairn_message,
    items: cairn_bytes,
    out_result: *mut cairn_append_result,
    append: impl FnOnce(&Store, &EncodedBatch<'_>) -> Result<AppendResult>,
) -> Result<()> {
    let store = require!(store);
    let out_result = optional!(struct out_result);
    // SAFETY: the caller guarantees that this is null, or that the message and its data are
    // readable and do not change.
    let parts = unsafe { MessageParts::read(shared, "shared") }?;
    let items = bytes!(items);
    let _inside = store.fence.enter_write()?;
    let writer = store.writer()?;
    let append = |shared: &Message<'_>| append(writer, &EncodedBatch { shared: *shared, items });
    // SAFETY: the caller guarantees that the message's data is readable during the call.
    let placed = unsafe { parts.with_message(UseTopic::Yes, append) }?;
    if let Some(out_result) = out_result {
        out_result.write(placed.into());
    }
    Ok(())
}
