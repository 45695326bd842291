//! The damage that a scan and its Arrow streams have left out.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Ranges of physical offsets. Clones share them, and they outlast the scan's `close`.
#[derive(Clone, Default)]
pub(crate) struct Skipped(Arc<Mutex<BTreeSet<(u64, u64)>>>);

impl Skipped {
    /// Adds what a scan has skipped after its first `known` ranges.
    pub(crate) fn add(&self, scan: &cairnlog::Scan, known: usize) {
        for range in &scan.skipped()[known..] {
            self.lock().insert((range.start.get(), range.end.get()));
        }
    }

    /// Adds a message that a table has left out.
    pub(crate) fn add_record(&self, record: &cairnlog::RecordView<'_>) {
        self.lock().insert((record.physical_offset().get(), record.end_offset().get()));
    }

    pub(crate) fn ascending(&self) -> Vec<(u64, u64)> {
        self.lock().iter().copied().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<(u64, u64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
