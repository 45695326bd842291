//! The statistics of a store and of its topics.

use engine::StoreStats;

use crate::arguments::invalid;
use crate::boundary;
use crate::error::cairn_error;
use crate::log_results::{CAIRN_LATENCY_CLASSES, cairn_store_stats, cairn_topic_stats};
use crate::status::cairn_status;
use crate::store::cairn_store;

const _: () = assert!(CAIRN_LATENCY_CLASSES == engine::APPEND_LATENCY_BOUNDS_MS.len() + 1);

/// The statistics of a store. Later changes of the store do not change them.
pub struct cairn_stats {
    stats: StoreStats,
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
        out_totals.write((&stats.stats).into());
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
        out_topic.write(topic.into());
        Ok(())
    })
}

/// Frees statistics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_stats_free(stats: *mut cairn_stats) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(stats) }
}
