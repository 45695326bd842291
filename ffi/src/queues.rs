//! The topics and queues of a store, with their first and next queue offsets.

use engine::TimeBoundary;

use crate::arguments::invalid;
use crate::boundary;
use crate::error::cairn_error;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// Which message `cairn_store_offset_at_time` finds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_time_boundary {
    /// The first one stored at or after the time. If there is none, the end of the queue.
    Lower = 0,
    /// The last one stored at or before the time. If there is none, the first message.
    Upper = 1,
}

/// A list of topics. Later changes of the store do not change it.
pub struct cairn_topics {
    names: Vec<String>,
}

/// A list of the queues of a topic. Later changes of the store do not change it.
pub struct cairn_queue_ids {
    ids: Vec<i32>,
}

/// Gives the queue offset of the first message of a queue, and the queue offset after its last
/// message. Both are 0 if the queue has never had a message.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_queue_range(
    store: *const cairn_store,
    topic: cairn_str,
    queue_id: i32,
    out_first: *mut i64,
    out_next: *mut i64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_first = require!(out out_first);
        let out_next = require!(out out_next);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter();
        let range = store.opened.queue_range(topic, queue_id)?.unwrap_or_default();
        out_first.set(range.start.to_i64());
        out_next.set(range.end.to_i64());
        Ok(())
    })
}

/// Gives the queue offset of the message that was stored around a time, in milliseconds since the
/// Unix epoch. `boundary` is a `cairn_time_boundary`. The result is -1 if the queue has never had a
/// message.
///
/// After the clock was set back, new messages get the store time of the newest message, until the
/// clock has reached it. A search finds such a message for each time since its born time.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_offset_at_time(
    store: *const cairn_store,
    topic: cairn_str,
    queue_id: i32,
    timestamp_ms: i64,
    boundary: i32,
    out_offset: *mut i64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_offset = require!(out out_offset);
        let topic = text!(topic, TopicIllegal);
        let boundary = match boundary {
            value if value == cairn_time_boundary::Lower as i32 => TimeBoundary::Lower,
            value if value == cairn_time_boundary::Upper as i32 => TimeBoundary::Upper,
            other => {
                return Err(invalid("there is no such time boundary").expected("0 or 1", other));
            }
        };
        let _inside = store.fence.enter();
        let offset = store.opened.offset_at_time(topic, queue_id, timestamp_ms, boundary)?;
        out_offset.set(offset.map_or(-1, |offset| offset.to_i64()));
        Ok(())
    })
}

/// Lists all topics that have had messages, sorted by name.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_topics(
    store: *const cairn_store,
    out_topics: *mut *mut cairn_topics,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_topics = require!(out out_topics).clear();
        let store = require!(store);
        let _inside = store.fence.enter();
        out_topics.give(cairn_topics { names: store.opened.topics()? });
        Ok(())
    })
}

/// Returns the number of topics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_topics_len(topics: *const cairn_topics) -> usize {
    value!(0, |topics| topics.names.len())
}

/// Returns the name of a topic. `index` counts from 0. After the last topic the result is empty.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_topics_get(topics: *const cairn_topics, index: usize) -> cairn_str {
    value!(cairn_str::ABSENT, |topics| cairn_str::of(topics.names.get(index)?.as_bytes()))
}

/// Frees a list of topics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_topics_free(topics: *mut cairn_topics) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(topics) }
}

/// Lists the queues of a topic that have had messages, in ascending order.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_queues_of(
    store: *const cairn_store,
    topic: cairn_str,
    out_queue_ids: *mut *mut cairn_queue_ids,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_queue_ids = require!(out out_queue_ids).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter();
        out_queue_ids.give(cairn_queue_ids { ids: store.opened.queues_of(topic)? });
        Ok(())
    })
}

/// Returns the number of queues.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_queue_ids_len(queue_ids: *const cairn_queue_ids) -> usize {
    value!(0, |queue_ids| queue_ids.ids.len())
}

/// Returns a queue of the list. `index` counts from 0. After the last queue the result is -1.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_queue_ids_get(
    queue_ids: *const cairn_queue_ids,
    index: usize,
) -> i32 {
    value!(-1, |queue_ids| queue_ids.ids.get(index).copied()?)
}

/// Frees a list of queues.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_queue_ids_free(queue_ids: *mut cairn_queue_ids) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(queue_ids) }
}
