//! A prepared topic and queue, for fast appends.

use std::ffi::c_void;
use std::sync::Arc;

use engine::{Message, QueueAppender};

use crate::append::cairn_append_callback;
use crate::boundary;
use crate::callbacks::{self, Callbacks};
use crate::error::cairn_error;
use crate::fence::Fence;
use crate::message::{MessageParts, UseTopic, cairn_append_result, cairn_message};
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// A topic and queue to append to. Appending through it is faster, because the topic is checked
/// only once.
pub struct cairn_queue {
    appender: QueueAppender,
    fence: Fence,
    callbacks: Arc<Callbacks>,
}

/// Prepares a topic and queue for appends.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_queue_open(
    store: *mut cairn_store,
    topic: cairn_str,
    queue_id: i32,
    out_queue: *mut *mut cairn_queue,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_queue = require!(out out_queue).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        out_queue.give(cairn_queue {
            appender: store.writer()?.queue(topic, queue_id)?,
            fence: store.fence.clone(),
            callbacks: Arc::clone(&store.callbacks),
        });
        Ok(())
    })
}

/// Appends a message to the prepared queue, like `cairn_store_append`. Ignores the topic and the
/// queue of the message.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_queue_append(
    queue: *mut cairn_queue,
    message: *const cairn_message,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let queue = require!(queue);
        let out_result = optional!(struct out_result);
        // SAFETY: the caller guarantees that this is null, or that the message and its data are
        // readable and do not change.
        let parts = unsafe { MessageParts::read(message, "message") }?;
        let _inside = queue.fence.enter_write()?;
        let append = |message: &Message<'_>| {
            let placed = queue.appender.append(message)?;
            if let Some(out_result) = out_result {
                out_result.write(placed.into());
            }
            Ok(())
        };
        // SAFETY: the caller guarantees that the message's data is readable during the call.
        unsafe { parts.with_message(UseTopic::No, append) }
    })
}

/// Appends a message to the prepared queue, like `cairn_store_append_async`. Ignores the topic and
/// the queue of the message.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_queue_append_async(
    queue: *mut cairn_queue,
    message: *const cairn_message,
    callback: cairn_append_callback,
    user_data: *mut c_void,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let queue = require!(queue);
        let callback = callbacks::required(callback)?;
        // SAFETY: the caller guarantees that this is null, or that the message and its data are
        // readable and do not change.
        let parts = unsafe { MessageParts::read(message, "message") }?;
        let _inside = queue.fence.enter_write()?;
        let sink = queue.callbacks.sink(callback);
        let token = callbacks::token(user_data);
        let append = |message: &Message<'_>| queue.appender.submit(message, &sink, token);
        // SAFETY: the caller guarantees that the message's data is readable during the call.
        unsafe { parts.with_message(UseTopic::No, append) }?;
        Ok(())
    })
}

/// Frees a prepared queue. The messages stay in the store.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_queue_free(queue: *mut cairn_queue) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(queue) }
}
