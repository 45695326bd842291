//! Measures an open store: how long appends, syncs and dispatching take, and how often they happen.
//!
//! The counts are in a small mapped file, so that other processes can read them without any work of
//! the store.

mod dispatched;
mod histogram;
mod minutes;
pub mod prometheus;
mod recorder;
mod remote_readers;
pub(crate) mod sync_requests;

pub use dispatched::Dispatched;
pub use histogram::Histogram;
pub use minutes::AttemptEnd;
pub use minutes::JobsInMinute;
pub use recorder::{Measured, Recorder, RemoteWriter, read_file, read_minutes};
pub(crate) use recorder::{is_metrics, read_reserves};
pub use remote_readers::RemoteReaders;
pub(crate) use remote_readers::SIGNAL_INTERVAL;

use crate::types::status::Status;

/// The metrics of a store since it was opened. Times are in nanoseconds.
///
/// ```
/// # let directory = tempfile::tempdir()?;
/// # let mut options = cairnlog_log::StoreOptions::default();
/// # options.segment_size_bytes = 1 << 20;
/// # let store = cairnlog_log::Log::open(directory.path(), &options)?;
/// store.append(&cairnlog_log::Message::new("orders", b"20 pears"))?;
/// let metrics = store.metrics();
/// assert_eq!(metrics.append.count(), 1);
/// println!("p99 of appends: {} ns", metrics.append.quantile(0.99));
/// print!("{}", metrics.to_prometheus("orders"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metrics {
    /// Messages, by the time that their append took, with the wait for a sync. If a store waits for
    /// no sync, one append in 16 is measured, and counts for those before it.
    pub append: Histogram,
    /// Append calls that had to wait for others, by the time they waited.
    pub lock_wait: Histogram,
    /// Syncs of the log, by the time they took.
    pub sync: Histogram,
    /// Syncs of the log, by the number of messages that they made durable.
    pub group_size: Histogram,
    /// Messages, by the time from their append until their queue had them. A store without readers
    /// takes its time.
    pub dispatch_lag: Histogram,
    /// Messages, by the time from their append until a consumer of a group got them.
    pub consumer_lag: Histogram,
    /// Messages that were appended.
    pub messages: u64,
    /// The bytes of their records.
    pub bytes: u64,
    /// Append calls that stored nothing.
    pub refused: u64,
    /// The status of the failure after which the store refuses writes.
    pub fenced: Option<Status>,
    /// The damaged bytes that the scans of this store or reader have skipped. Those of other
    /// processes do not count.
    pub skipped_bytes: u64,
    /// The name of each follower, and the size of the log after its position, in bytes.
    pub follower_lag_bytes: Vec<(String, u64)>,
}

impl Metrics {
    /// All histograms, in the order of the file `metrics` and of C's `cairn_measured`.
    #[doc(hidden)]
    #[must_use]
    pub fn histograms(&self) -> [&Histogram; 6] {
        let Self { append, lock_wait, sync, group_size, dispatch_lag, consumer_lag, .. } = self;
        [append, lock_wait, sync, group_size, dispatch_lag, consumer_lag]
    }

    /// The change in the metrics since `earlier`, which must be from the same store.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let number = |now: u64, before: u64| now.saturating_sub(before);
        Self {
            append: self.append.since(&earlier.append),
            lock_wait: self.lock_wait.since(&earlier.lock_wait),
            sync: self.sync.since(&earlier.sync),
            group_size: self.group_size.since(&earlier.group_size),
            dispatch_lag: self.dispatch_lag.since(&earlier.dispatch_lag),
            consumer_lag: self.consumer_lag.since(&earlier.consumer_lag),
            messages: number(self.messages, earlier.messages),
            bytes: number(self.bytes, earlier.bytes),
            refused: number(self.refused, earlier.refused),
            fenced: self.fenced,
            skipped_bytes: number(self.skipped_bytes, earlier.skipped_bytes),
            follower_lag_bytes: self.follower_lag_bytes.clone(),
        }
    }
}
