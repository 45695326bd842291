//! Reads by queue, by key and by message id, and waits for new messages.

use engine::{Error, ReadRequest, Result, Status};

use crate::arguments::{invalid, physical_offset, queue_offset, wait_limit};
use crate::error::cairn_error;
use crate::filter::cairn_filter;
use crate::open_struct::{self, OpenStruct};
use crate::read::cairn_batch;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// A request to read from a queue. Only the topic is required.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_read_request {
    /// Set by `CAIRN_READ_REQUEST_INIT`.
    pub struct_size: u32,
    /// The queue of the topic.
    pub queue_id: i32,
    /// The topic.
    pub topic: cairn_str,
    /// The queue offset of the first message to read.
    pub offset: i64,
    /// The largest number of messages. 0 for 32.
    pub max_messages: usize,
    /// The largest size of all records together, in bytes. At least one message is returned. 0 for
    /// 128 MiB.
    pub max_bytes: usize,
    /// A filter, or NULL for all messages.
    pub filter: *const cairn_filter,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_read_request {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_read_request, max_messages);
}

impl cairn_read_request {
    /// The engine's request.
    ///
    /// # Safety
    ///
    /// - `topic` is readable for its length and `filter` null or live, during `'a`.
    unsafe fn engine_request<'a>(&self) -> Result<ReadRequest<'a>> {
        // SAFETY: the caller guarantees that this is readable for its length.
        let topic = unsafe { self.topic.text("topic", Status::TopicIllegal) }?;
        // SAFETY: the caller guarantees that this is null or live.
        let filter = unsafe { self.filter.as_ref() };
        let mut request = ReadRequest::new(topic, self.queue_id, self.offset)
            .filter(cairn_filter::engine_filter(filter));
        if self.max_messages > 0 {
            request.max_messages = self.max_messages;
        }
        if self.max_bytes > 0 {
            request.max_bytes = self.max_bytes;
        }
        Ok(request)
    }
}

/// Reads messages of a queue from a queue offset on. Does not wait. If it finds nothing, the batch
/// is empty: `cairn_batch_outcome` gives the reason, and `cairn_batch_next_offset` where to
/// continue.
///
/// Fewer messages than `max_messages` do not mean the end of the queue. One call looks at no more
/// than 800 messages, or `max_messages` if that is more, and at one file of the queue.
///
/// A store finds every message whose append has returned. With `CAIRN_FLUSH_MODE_SYNC` it must also
/// be durable, unless `read_uncommitted` is set.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` in a store without queues, and `CAIRN_STATUS_CORRUPTION`
/// in a reader of such a store, or if the queue points to something that is not its message.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_read(
    store: *const cairn_store,
    request: *const cairn_read_request,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        let store = require!(store);
        // SAFETY: the caller guarantees that this is null or as long as its `struct_size`.
        let request = unsafe { open_struct::read(request, "request") }?;
        // SAFETY: the caller guarantees that topic and filter are readable and live during the
        // call.
        let request = unsafe { request.engine_request() }?;
        let _inside = store.fence.enter();
        let batch = store.opened.read(&request)?;
        let outcome = batch.outcome().code();
        let next_offset = batch.next_offset();
        let range = (batch.min_offset().to_i64(), batch.max_offset().to_i64());
        let messages = batch.into_messages();
        out_batch.give(cairn_batch::of_queue(outcome, messages, next_offset, range));
        Ok(())
    })
}

/// Finds the newest messages of a topic with a key, at most `max_messages`, in the order of the
/// log. With `SIZE_MAX`, it finds all. The key is one of the message's keys, or the unique key that
/// a RocketMQ client gave it.
///
/// The messages were stored from `begin_ms` to `end_ms`, both included, in milliseconds since the
/// Unix epoch. If there are none, the batch is empty with `CAIRN_READ_OUTCOME_NO_MATCHED_MESSAGE`.
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if `max_messages` is 0, or if the store has no queues or
/// no key index.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_query_key(
    store: *const cairn_store,
    topic: cairn_str,
    key: cairn_str,
    begin_ms: i64,
    end_ms: i64,
    max_messages: usize,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let key = text!(key, InvalidArgument);
        if max_messages == 0 {
            return Err(invalid("max_messages is zero"));
        }
        let _inside = store.fence.enter();
        let messages = store.opened.query_key(topic, key, begin_ms, end_ms, max_messages)?;
        out_batch.give(cairn_batch::looked_up(messages));
        Ok(())
    })
}

/// Finds a message by its id: the one that `cairn_message_view_message_id` and
/// `cairn_append_result_message_id` write, or the unique key that a RocketMQ client gave it.
///
/// If there is none in this topic, the batch is empty with `CAIRN_READ_OUTCOME_NO_MATCHED_MESSAGE`.
/// Fails like `cairn_store_query_key`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_find_by_message_id(
    store: *const cairn_store,
    topic: cairn_str,
    message_id: cairn_str,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let message_id = text!(message_id, InvalidArgument);
        let _inside = store.fence.enter();
        let message = store.opened.find_by_message_id(topic, message_id)?;
        out_batch.give(cairn_batch::looked_up(Vec::from_iter(message)));
        Ok(())
    })
}

/// The result of a wait. An error if the event did not happen.
fn waited(store: &cairn_store, happened: bool) -> Result<()> {
    if happened {
        return Ok(());
    }
    if store.opened.is_closed() {
        return Err(Error::new(Status::StoreClosed, "the store was closed during the wait"));
    }
    Err(Error::new(Status::WaitTimeout, "the time ran out"))
}

/// Waits until there is a message at a queue offset that can be read. The queue need not exist yet.
///
/// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out, and `CAIRN_STATUS_STORE_CLOSED` if
/// another thread closes the store.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_wait_message(
    store: *const cairn_store,
    topic: cairn_str,
    queue_id: i32,
    queue_offset: i64,
    timeout_ms: u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let offset = self::queue_offset(queue_offset, "queue_offset")?;
        let _inside = store.fence.enter();
        let limit = wait_limit(timeout_ms);
        let came = store.opened.wait_message(topic, queue_id, offset, limit)?;
        waited(store, came)
    })
}

/// Waits until everything before a physical offset is in the queues and the key index. Pass the
/// `end_offset` of a `cairn_append_result`.
///
/// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out, and `CAIRN_STATUS_STORE_CLOSED` if
/// another thread closes the store. If it takes long, `cairn_store_check_dispatch` can name a
/// reason.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_wait_dispatched(
    store: *const cairn_store,
    physical_offset: i64,
    timeout_ms: u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let end = self::physical_offset(physical_offset, "physical_offset")?;
        let _inside = store.fence.enter();
        waited(store, store.writer()?.wait_dispatched(end, wait_limit(timeout_ms))?)
    })
}
