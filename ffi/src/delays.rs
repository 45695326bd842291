//! The messages that wait for their time.

use engine::{DelayQuery, DelayedMessage, DelayedMessages};

use crate::arguments::invalid;
use crate::boundary;
use crate::error::cairn_error;
use crate::open_struct::OpenStruct;
use crate::read::cairn_message_view;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// Scheduled messages, which wait for their time or their delay level. Later changes of the store
/// do not change it. It keeps the log files of its messages mapped until you free it.
pub struct cairn_delays {
    found: DelayedMessages,
}

/// When and where a message will be delivered.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_delay {
    /// Set by `CAIRN_DELAY_INIT`.
    pub struct_size: u32,
    /// The queue of the topic.
    pub queue_id: i32,
    /// The topic. Valid until you free the `cairn_delays`.
    pub topic: cairn_str,
    /// The time in milliseconds since the Unix epoch.
    pub deliver_at_ms: i64,
    /// The schedule of a message from `cairn_store_every`. Otherwise empty. Valid as long as
    /// `topic`.
    pub every: cairn_str,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_delay {
    const MIN_SIZE: usize = size_of::<cairn_delay>();
}

/// Lists the scheduled messages, sorted by their time: at most `max_messages`, and only those of a
/// topic or with a key, if these are not empty. The key is one of the message's keys or its id
/// (property `UNIQ_KEY`).
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delays(
    store: *const cairn_store,
    topic: cairn_str,
    key: cairn_str,
    max_messages: usize,
    out_delays: *mut *mut cairn_delays,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_delays = require!(out out_delays).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let key = text!(key, InvalidArgument);
        let query = DelayQuery {
            topic: (!topic.is_empty()).then_some(topic),
            key: (!key.is_empty()).then_some(key),
            limit: max_messages,
        };
        let _inside = store.fence.enter();
        out_delays.give(cairn_delays { found: store.opened.delays(&query)? });
        Ok(())
    })
}

/// Returns the number of all messages that match, also of those after `max_messages`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_delays_count(delays: *const cairn_delays) -> u64 {
    value!(0, |delays| delays.found.count)
}

/// Returns the number of messages in the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_delays_len(delays: *const cairn_delays) -> usize {
    value!(0, |delays| delays.found.first.len())
}

/// Gives a message of the list, and when it will be delivered. `index` counts from 0. Both are
/// valid until `cairn_delays_free`.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last message.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delays_get(
    delays: *const cairn_delays,
    index: usize,
    out_delay: *mut cairn_delay,
    out_message: *mut cairn_message_view,
) -> cairn_status {
    boundary!({
        let delays = require!(delays);
        let out_delay = require!(struct out_delay);
        let out_message = require!(struct out_message);
        let missing = || invalid(format!("the list has no message {index}"));
        let DelayedMessage { deliver_at_ms, topic, queue_id, every, message } =
            delays.found.first.get(index).ok_or_else(missing)?;
        out_delay.write(cairn_delay {
            struct_size: size_of::<cairn_delay>() as u32,
            queue_id: *queue_id,
            topic: cairn_str::of(topic.as_bytes()),
            deliver_at_ms: *deliver_at_ms,
            every: cairn_str::of(every.as_deref().unwrap_or_default().as_bytes()),
        });
        out_message.write_message(message)
    })
}

/// Frees a list of scheduled messages.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_delays_free(delays: *mut cairn_delays) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(delays) }
}
