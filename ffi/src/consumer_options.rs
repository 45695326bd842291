//! The options of a consumer: an opaque object with setters.

use engine::{ConsumeMode, ConsumeOrder, ConsumerOptions};

use crate::arguments::{invalid, wait_limit};
use crate::boundary;
use crate::error::cairn_error;
use crate::filter::cairn_filter;
use crate::status::cairn_status;
use crate::text::cairn_str;

/// The options of a consumer. Opening a consumer copies them, so you can free them afterwards or
/// open more consumers with them.
pub struct cairn_consumer_options {
    options: ConsumerOptions,
}

/// Which members of a group get a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_consume_mode {
    /// One of them. The store keeps the group's offsets. The default.
    Clustering = 0,
    /// All of them. Each begins where `cairn_consumer_options_set_start_from` says, because the
    /// store keeps no offsets. Messages that a member cannot process are dropped.
    Broadcasting = 1,
}

/// Whether a consumer gets the next message of a queue before it has acknowledged the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_consume_order {
    /// Yes. The default.
    Concurrent = 0,
    /// No. The messages of a queue are processed in their order.
    Orderly = 1,
}

/// Where a group begins in a queue for which it has no offset yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_start_from {
    /// With the first message that is appended after the consumer has joined.
    Last = 0,
    /// With the first message of the queue.
    First = 1,
    /// With the first message that was stored at or after a time.
    Timestamp = 2,
}

impl cairn_consumer_options {
    pub(crate) fn engine_options(&self) -> ConsumerOptions {
        self.options.clone()
    }
}

/// Limits a time in milliseconds to 100 years, so that clocks can add it.
fn milliseconds(time_ms: u64) -> u64 {
    u64::try_from(wait_limit(time_ms).as_millis()).unwrap_or(time_ms)
}

/// Makes options with all defaults and without a topic.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_consumer_options_new() -> *mut cairn_consumer_options {
    value!(std::ptr::null_mut(), {
        let options = cairn_consumer_options { options: ConsumerOptions::default() };
        Some(Box::into_raw(Box::new(options)))
    })
}

/// Adds a topic, or sets another filter for it. At least one topic is required. `filter` can be
/// NULL for all messages. All consumers of a group should have the same topics and filters.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_subscribe(
    options: *mut cairn_consumer_options,
    topic: cairn_str,
    filter: *const cairn_filter,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let options = require!(mut options);
        let topic = text!(topic, TopicIllegal);
        let filter = cairn_filter::engine_filter(optional!(filter));
        options.options.subscriptions.insert(topic.to_owned(), filter);
        Ok(())
    })
}

/// Sets any option except the topics by its name, from text, for example `max_per_second` to `10`.
/// docs/reference/options.md lists them. Counts and times have the units of `cairn_options_set`.
/// `retry_delays` is the backoff: a list of times with units, as in `30s,5m,1h`, and replaces all
/// earlier delays. `group_rate` is a count and a time, as in `10/m`.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT`, and changes nothing, if the option does not exist or
/// cannot have this value.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set(
    options: *mut cairn_consumer_options,
    name: cairn_str,
    value: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let options = require!(mut options);
        let name = text!(name, InvalidArgument);
        let value = text!(value, InvalidArgument);
        let mut changed = options.engine_options();
        changed.set(name, value)?;
        changed.check_limits()?;
        options.options = changed;
        Ok(())
    })
}

/// Sets which members of a group get a message. A `cairn_consume_mode`; default
/// `CAIRN_CONSUME_MODE_CLUSTERING`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_mode(
    options: *mut cairn_consumer_options,
    mode: i32,
) -> cairn_status {
    boundary!({
        let options = require!(mut options);
        options.options.mode = match mode {
            value if value == cairn_consume_mode::Clustering as i32 => ConsumeMode::Clustering,
            value if value == cairn_consume_mode::Broadcasting as i32 => ConsumeMode::Broadcasting,
            other => return Err(invalid("there is no such consume_mode").expected("0 or 1", other)),
        };
        Ok(())
    })
}

/// Sets whether the messages of a queue are processed in their order. A `cairn_consume_order`;
/// default `CAIRN_CONSUME_ORDER_CONCURRENT`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_order(
    options: *mut cairn_consumer_options,
    order: i32,
) -> cairn_status {
    boundary!({
        let options = require!(mut options);
        options.options.order = match order {
            value if value == cairn_consume_order::Concurrent as i32 => ConsumeOrder::Concurrent,
            value if value == cairn_consume_order::Orderly as i32 => ConsumeOrder::Orderly,
            other => {
                return Err(invalid("there is no such consume_order").expected("0 or 1", other));
            }
        };
        Ok(())
    })
}

/// Sets where the group begins with a topic that it never consumed. A `cairn_start_from`. By
/// default, it begins with the first message, or in a job queue where the last group has left the
/// topic. A broadcasting consumer begins at the end.
///
/// `timestamp_ms` is a time in milliseconds since the Unix epoch, and counts only for
/// `CAIRN_START_FROM_TIMESTAMP`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_start_from(
    options: *mut cairn_consumer_options,
    start_from: i32,
    timestamp_ms: i64,
) -> cairn_status {
    boundary!({
        let options = require!(mut options);
        let start_from = match start_from {
            value if value == cairn_start_from::Last as i32 => "last",
            value if value == cairn_start_from::First as i32 => "first",
            value if value == cairn_start_from::Timestamp as i32 => &timestamp_ms.to_string(),
            other => return Err(invalid("there is no such start_from").expected("0 to 2", other)),
        };
        // By name, because a preset replaces a default value that the program did not name.
        options.options.set("start_from", start_from)
    })
}

/// Sets how many unacknowledged messages of one queue the consumer can have. A message counts from
/// the poll until it is acknowledged or sent back, or until its visibility timeout ends. At least
/// 1; default 1000.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_max_in_hand(
    options: *mut cairn_consumer_options,
    messages: usize,
) -> cairn_status {
    boundary!({
        let options = require!(mut options);
        if messages == 0 {
            return Err(invalid("max_in_hand is zero").expected("at least 1", messages));
        }
        options.options.max_in_hand = messages;
        Ok(())
    })
}

/// Sets how many unacknowledged messages the consumer can have in all its queues together. 0 means
/// no limit, which is the default.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_max_in_flight(
    options: *mut cairn_consumer_options,
    messages: usize,
) -> cairn_status {
    boundary!({
        require!(mut options).options.max_in_flight = messages;
        Ok(())
    })
}

/// Sets how many messages the consumer gets in any second at most. It gets the others later. 0
/// means no limit, which is the default.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_max_per_second(
    options: *mut cairn_consumer_options,
    messages: usize,
) -> cairn_status {
    boundary!({
        require!(mut options).options.max_per_second = messages;
        Ok(())
    })
}

/// Sets the visibility timeout: how long a message can stay unacknowledged, in milliseconds. Then
/// the group redelivers it. For a push consumer, this counts as a failed attempt. 0 means no limit.
/// By default it is 15 minutes, and spares the messages of a running listener and of the last poll.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_consume_timeout_ms(
    options: *mut cairn_consumer_options,
    timeout_ms: u64,
) -> cairn_status {
    boundary!({
        require!(mut options).options.consume_timeout_ms = milliseconds(timeout_ms);
        Ok(())
    })
}

/// Sets how many retries a failed message gets before it goes to the dead-letter topic `%DLQ%`
/// followed by the group's name. The default -1 means 16, and with
/// `CAIRN_CONSUME_ORDER_ORDERLY` no limit.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_max_reconsume_times(
    options: *mut cairn_consumer_options,
    times: i32,
) -> cairn_status {
    boundary!({
        let options = require!(mut options);
        if times < -1 {
            let what = "max_reconsume_times is negative";
            return Err(invalid(what).expected("at least -1", times));
        }
        options.options.max_reconsume_times = times;
        Ok(())
    })
}

/// Adds a delay to the backoff, in milliseconds. The first delay follows the first failed attempt,
/// the second one the second, and the last one all later attempts. With
/// `CAIRN_CONSUME_ORDER_ORDERLY`, the queue pauses for so long. Without any, the delays are those
/// of RocketMQ, from 10 seconds to 2 hours.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_add_retry_delay_ms(
    options: *mut cairn_consumer_options,
    delay_ms: u64,
) -> cairn_status {
    boundary!({
        require!(mut options).options.retry_delays.push(wait_limit(delay_ms));
        Ok(())
    })
}

/// Sets how long a queue pauses after a message has failed, with `CAIRN_CONSUME_ORDER_ORDERLY`, in
/// milliseconds. Default 1000.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_options_set_suspend_queue_ms(
    options: *mut cairn_consumer_options,
    pause_ms: u64,
) -> cairn_status {
    boundary!({
        require!(mut options).options.suspend_queue_ms = milliseconds(pause_ms);
        Ok(())
    })
}

/// Frees options.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_consumer_options_free(options: *mut cairn_consumer_options) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(options) }
}
