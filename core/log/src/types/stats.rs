//! Counters of messages and bytes, by topic and in total, and of the time that appends took.

use std::sync::atomic::{AtomicU64, Ordering};

/// The upper bounds of [`StoreStats::append_latency_counts`], in milliseconds. The last count has
/// none.
pub const APPEND_LATENCY_BOUNDS_MS: [u64; 12] =
    [0, 10, 50, 100, 200, 500, 1000, 2000, 3000, 4000, 5000, 10_000];

/// A counter that threads change one after the other, under a lock of the caller. Any thread can
/// read it.
#[derive(Debug, Default)]
pub struct LockedCounter(AtomicU64);

impl LockedCounter {
    /// Adds to the counter. This is cheaper than an atomic read-modify-write.
    pub fn add(&self, amount: u64) {
        let value = self.0.load(Ordering::Relaxed).wrapping_add(amount);
        self.0.store(value, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// How long append calls took.
#[derive(Debug, Default)]
pub struct Counters {
    latencies: [AtomicU64; APPEND_LATENCY_BOUNDS_MS.len() + 1],
    latency_max_ms: AtomicU64,
    /// Appends that waited for nothing, and were not measured. They count as 0 ms.
    pub(crate) fast_path_appends: LockedCounter,
    /// Messages that consumers skipped because their time was over.
    pub expired: AtomicU64,
}

impl Counters {
    /// Counts append calls that took this long, including their wait for the sync.
    pub(crate) fn appends_took(&self, calls: u64, milliseconds: u64) {
        let slot = APPEND_LATENCY_BOUNDS_MS.iter().position(|&bound| milliseconds <= bound);
        if let Some(counter) = self.latencies.get(slot.unwrap_or(APPEND_LATENCY_BOUNDS_MS.len())) {
            counter.fetch_add(calls, Ordering::Relaxed);
        }
        if milliseconds > self.latency_max_ms.load(Ordering::Relaxed) {
            self.latency_max_ms.fetch_max(milliseconds, Ordering::Relaxed);
        }
    }

    /// Copies the counters. The caller adds those of delayed messages.
    pub fn read(&self, refused: u64, syncs: u64, topics: Vec<TopicStats>) -> StoreStats {
        let mut counts = [0; APPEND_LATENCY_BOUNDS_MS.len() + 1];
        for (count, counter) in counts.iter_mut().zip(&self.latencies) {
            *count = counter.load(Ordering::Relaxed);
        }
        counts[0] += self.fast_path_appends.get();
        StoreStats {
            messages: topics.iter().map(|topic| topic.messages).sum(),
            bytes: topics.iter().map(|topic| topic.bytes).sum(),
            refused,
            syncs,
            append_latency_counts: counts,
            append_latency_max_ms: self.latency_max_ms.load(Ordering::Relaxed),
            delayed_delivered: 0,
            delayed_undeliverable: 0,
            expired: self.expired.load(Ordering::Relaxed),
            topics,
        }
    }
}

/// The counters of a store since it was opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoreStats {
    /// Messages that were appended.
    pub messages: u64,
    /// The bytes of their records.
    pub bytes: u64,
    /// Append calls that stored nothing.
    pub refused: u64,
    /// Syncs of commit log files.
    pub syncs: u64,
    /// Append calls by the time they took, including the wait for a sync. The clock is a few
    /// milliseconds coarse. [`APPEND_LATENCY_BOUNDS_MS`] has the upper bounds; the last count has
    /// none.
    pub append_latency_counts: [u64; APPEND_LATENCY_BOUNDS_MS.len() + 1],
    /// The time of the longest append call, in milliseconds. If a message has only a body and waits
    /// for nothing, one call in 16 is measured, and the others count as 0 ms.
    pub append_latency_max_ms: u64,
    /// Delayed messages that were appended to their queues.
    pub delayed_delivered: u64,
    /// Delayed messages that were due and can never get to a queue, because they name no possible
    /// queue, are damaged, or were removed by retention.
    pub delayed_undeliverable: u64,
    /// Messages that consumers skipped, because their TTL had expired. Each group counts.
    pub expired: u64,
    /// The messages and bytes of each topic, sorted by name.
    pub topics: Vec<TopicStats>,
}

/// The counters of one topic since the store was opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicStats {
    /// The topic.
    pub topic: String,
    /// Messages that were appended.
    pub messages: u64,
    /// The bytes of their records.
    pub bytes: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_fall_between_their_bounds() {
        let counters = Counters::default();
        for milliseconds in [0, 1, 10, 11, 10_000, 10_001] {
            counters.appends_took(1, milliseconds);
        }
        let stats = counters.read(0, 0, Vec::new());
        assert_eq!(stats.append_latency_counts, [1, 2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1]);
        assert_eq!(stats.append_latency_max_ms, 10_001);
    }
}
