//! What a store has measured.

use engine::{Metrics, Status};

use crate::arguments::invalid;
use crate::boundary;
use crate::error::cairn_error;
use crate::open_struct::OpenStruct;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::{cairn_bytes, cairn_str};

/// The kinds of values that a store measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_measured {
    /// Messages, by the time that their append took, with the wait for a sync. If a store waits for
    /// no sync, one append in 16 is measured, and counts for those before it.
    Append = 0,
    /// Appends that had to wait for others, by the time they waited.
    LockWait = 1,
    /// Syncs of the log, by the time they took.
    Sync = 2,
    /// Syncs of the log, by the number of messages that they made durable.
    GroupSize = 3,
    /// Messages, by the time from their append until their queue had them.
    DispatchLag = 4,
    /// Messages, by the time from their append until a consumer of a group got them.
    ConsumerLag = 5,
}

/// The metrics of a store since it was opened. Later changes of the store do not change it.
pub struct cairn_metrics {
    metrics: Metrics,
    /// Ends with a NUL byte.
    text: String,
}

/// How values are distributed. Times are in nanoseconds. Except for `count` and `max`, the values
/// can be up to a quarter too high.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_distribution {
    /// Set by `CAIRN_DISTRIBUTION_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// The number of measured values.
    pub count: u64,
    /// The sum of the values.
    pub sum: u64,
    /// The highest value.
    pub max: u64,
    /// The median (p50): half of the values do not exceed this.
    pub p50: u64,
    /// The 90th percentile (p90).
    pub p90: u64,
    /// The 99th percentile (p99).
    pub p99: u64,
    /// The 99.9th percentile (p99.9).
    pub p999: u64,
}

// SAFETY: the struct has only numbers, without padding.
unsafe impl OpenStruct for cairn_distribution {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_distribution, sum);
}

/// Takes what a store has measured. With a store that is open for reading only, it is what the
/// writing process has measured.
///
/// `name` becomes the label `store` in `cairn_metrics_text`.
///
/// Gives `CAIRN_STATUS_STORE_NOT_FOUND` if the store is open for reading only and no process writes
/// to it with cairnlog.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_take_metrics(
    store: *const cairn_store,
    name: cairn_str,
    out_metrics: *mut *mut cairn_metrics,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_metrics = require!(out out_metrics).clear();
        let store = require!(store);
        let name = text!(name, InvalidArgument);
        let _inside = store.fence.enter();
        let metrics = store.opened.metrics()?.ok_or_else(|| {
            engine::Error::new(Status::StoreNotFound, "no process has the store open for writing")
        })?;
        let text = metrics.to_prometheus(name) + "\0";
        out_metrics.give(cairn_metrics { metrics, text });
        Ok(())
    })
}

/// Gives the distribution of one kind of values. `measured` is a `cairn_measured`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_metrics_distribution(
    metrics: *const cairn_metrics,
    measured: i32,
    out_distribution: *mut cairn_distribution,
) -> cairn_status {
    boundary!({
        let metrics = &require!(metrics).metrics;
        let out_distribution = require!(struct out_distribution);
        let histograms = metrics.histograms();
        let known = usize::try_from(measured).ok().and_then(|number| histograms.get(number));
        let histogram = known.ok_or_else(|| invalid(format!("nothing measured is {measured}")))?;
        out_distribution.write(cairn_distribution {
            struct_size: size_of::<cairn_distribution>() as u32,
            reserved: 0,
            count: histogram.count(),
            sum: histogram.sum(),
            max: histogram.max(),
            p50: histogram.quantile(0.5),
            p90: histogram.quantile(0.9),
            p99: histogram.quantile(0.99),
            p999: histogram.quantile(0.999),
        });
        Ok(())
    })
}

/// Returns all metrics in the text format of Prometheus. The text is valid until you free the
/// metrics. It ends with a NUL byte, which the length does not count.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_metrics_text(metrics: *const cairn_metrics) -> cairn_str {
    value!(cairn_str::of(b""), |metrics| cairn_str::of(
        metrics.text.trim_end_matches('\0').as_bytes()
    ))
}

/// Frees metrics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_metrics_free(metrics: *mut cairn_metrics) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(metrics) }
}

/// Gives the counts of `cairn_store_backlog` for all groups and topics in the text format of
/// Prometheus, as the gauges `cairnlog_jobs`, `cairnlog_oldest_ready_job_seconds` and
/// `cairnlog_paused`. You can add the text to that of `cairn_metrics_text`. `name` becomes the
/// label `store`. Free the text with `cairn_bytes_free`.
#[cfg(not(cairnlog_lite))]
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_backlogs_text(
    store: *const cairn_store,
    name: cairn_str,
    out_lines: *mut cairn_bytes,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_lines = require!(out out_lines);
        out_lines.set(cairn_bytes { data: std::ptr::null(), length: 0 });
        let store = require!(store);
        let name = text!(name, InvalidArgument);
        let _inside = store.fence.enter();
        let lines = store.opened.backlogs_to_prometheus(name)?.into_bytes().into_boxed_slice();
        out_lines.set(cairn_bytes::of(Box::leak(lines)));
        Ok(())
    })
}
