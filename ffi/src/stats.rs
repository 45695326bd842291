//! The statistics of a store and of its topics.

use engine::StoreStats;

use crate::arguments::invalid;
use crate::boundary;
use crate::error::cairn_error;
use crate::open_struct::OpenStruct;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// The number of elements in `append_latency_counts`.
pub const CAIRN_LATENCY_CLASSES: usize = 13;

const _: () = assert!(CAIRN_LATENCY_CLASSES == engine::APPEND_LATENCY_BOUNDS_MS.len() + 1);

/// The statistics of a store. Later changes of the store do not change them.
pub struct cairn_stats {
    stats: StoreStats,
}

/// Statistics of a store since it was opened.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_store_stats {
    /// Set by `CAIRN_STORE_STATS_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// Appended messages.
    pub messages: u64,
    /// The size of their records in bytes.
    pub bytes: u64,
    /// Calls that appended nothing, because they failed.
    pub refused: u64,
    /// Syncs of log files.
    pub syncs: u64,
    /// The duration of the longest append, in milliseconds. If a message has only a body and waits
    /// for nothing, one append in 16 is measured.
    pub append_latency_max_ms: u64,
    /// The number of appends by duration, including the wait for the sync. The elements stand for
    /// RocketMQ's classes: up to 0, 10, 50, 100, 200, 500 ms, 1, 2, 3, 4, 5, 10 s, and longer.
    pub append_latency_counts: [u64; CAIRN_LATENCY_CLASSES],
    /// Delayed messages that the store has put into their queues.
    pub delayed_delivered: u64,
    /// Delayed messages that the store has given up when they were due: they are damaged, retention
    /// has deleted them, or their topic or queue cannot exist.
    pub delayed_undeliverable: u64,
    /// Messages that consumers skipped, because their TTL (`expires_ms`) had passed. Each group
    /// counts.
    pub expired: u64,
}

// SAFETY: the struct has only numbers, without padding.
unsafe impl OpenStruct for cairn_store_stats {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_store_stats, refused);
}

/// Statistics of a topic since the store was opened.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_topic_stats {
    /// Set by `CAIRN_TOPIC_STATS_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// The topic. Valid until you free the `cairn_stats`.
    pub topic: cairn_str,
    /// Appended messages.
    pub messages: u64,
    /// The size of their records in bytes.
    pub bytes: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_topic_stats {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_topic_stats, messages);
}

/// Takes the statistics of a store.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_take_stats(
    store: *const cairn_store,
    out_stats: *mut *mut cairn_stats,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_stats = require!(out out_stats).clear();
        let store = require!(store);
        let _inside = store.fence.enter();
        out_stats.give(cairn_stats { stats: store.writer()?.stats() });
        Ok(())
    })
}

/// Gives the statistics of the whole store.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_stats_totals(
    stats: *const cairn_stats,
    out_totals: *mut cairn_store_stats,
) -> cairn_status {
    boundary!({
        let stats = require!(stats);
        let out_totals = require!(struct out_totals);
        let stats = &stats.stats;
        out_totals.write(cairn_store_stats {
            struct_size: size_of::<cairn_store_stats>() as u32,
            reserved: 0,
            messages: stats.messages,
            bytes: stats.bytes,
            refused: stats.refused,
            syncs: stats.syncs,
            append_latency_max_ms: stats.append_latency_max_ms,
            append_latency_counts: stats.append_latency_counts,
            delayed_delivered: stats.delayed_delivered,
            delayed_undeliverable: stats.delayed_undeliverable,
            expired: stats.expired,
        });
        Ok(())
    })
}

/// Returns the number of topics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_stats_topic_count(stats: *const cairn_stats) -> usize {
    value!(0, |stats| stats.stats.topics.len())
}

/// Gives the statistics of a topic. `index` counts from 0.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last topic.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_stats_topic(
    stats: *const cairn_stats,
    index: usize,
    out_topic: *mut cairn_topic_stats,
) -> cairn_status {
    boundary!({
        let stats = require!(stats);
        let out_topic = require!(struct out_topic);
        let topic = stats
            .stats
            .topics
            .get(index)
            .ok_or_else(|| invalid(format!("the statistics have no topic {index}")))?;
        out_topic.write(cairn_topic_stats {
            struct_size: size_of::<cairn_topic_stats>() as u32,
            reserved: 0,
            topic: cairn_str::of(topic.topic.as_bytes()),
            messages: topic.messages,
            bytes: topic.bytes,
        });
        Ok(())
    })
}

/// Frees statistics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_stats_free(stats: *mut cairn_stats) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(stats) }
}
