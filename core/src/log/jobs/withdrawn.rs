//! The jobs that were cancelled or purged, and that are still in a queue.

use std::ops::Range;

use super::Jobs;
use crate::files::codec::RecordView;
use crate::runtime::error::Result;

impl Jobs {
    /// Removes the items whose records are withdrawn, and returns them. This is quick in a store
    /// without any. The caller has no lock of a group.
    pub(crate) fn take_withdrawn<T>(
        &self,
        _items: &mut Vec<T>,
        _record: impl Fn(&T) -> RecordView<'_>,
    ) -> Result<Vec<T>> {
        Ok(Vec::new()) // TODO
    }

    /// The queue offsets of the withdrawn jobs in a queue of a program's topic, sorted.
    pub(crate) fn withdrawn_in(&self, _topic: &str, _queue_id: i32) -> Result<Vec<Range<u64>>> {
        Ok(Vec::new()) // TODO
    }
}
