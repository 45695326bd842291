//! Tells a tail that messages have only moved to the end of their queue.
//!
//! A queue does not show which of its removed messages retention has appended again, and a copy can
//! move many times. So each copy names a *span*: the queue offsets up to its original that have all
//! moved. The newest copy of a queue has the span that counts.

use std::ops::Range;
use std::path::Path;

use cairnlog_log::internals::{Records, find_at, read_checkpoint_if_possible};

use super::Reading;
use crate::files::codec::RecordView;
use crate::files::codec::properties::PROPERTY_MOVED_SPAN;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::runtime::error::Result;
use crate::types::names::CONFIG_DIRECTORY;

/// The file in `config` that retention saves before it moves a message.
pub(crate) const MOVES_FILE: &str = "retention.json";

/// Whether a store has ever moved a message.
pub(crate) fn has_moved(store_path: &Path) -> bool {
    store_path.join(CONFIG_DIRECTORY).join(MOVES_FILE).exists()
}

/// The value of the property.
pub(crate) fn span_text(span: &Range<u64>) -> String {
    format!("{}-{}", span.start, span.end)
}

/// `None` unless the record is a copy at the end of this queue.
fn span_in(record: &RecordView<'_>, queue: &ConsumeQueue) -> Option<Range<u64>> {
    if record.prepared_transaction_offset() >= 0
        || record.queue_id() != queue.queue_id()
        || record.topic_bytes() != queue.topic().as_bytes()
    {
        return None;
    }
    let text = record.property(PROPERTY_MOVED_SPAN)?;
    let (start, end) = text.split_once('-')?;
    Some(start.parse().ok()?..end.parse().ok()?)
}

/// The span of the newest copy that the files of a queue list. Empty if the log has none.
pub(crate) fn newest_span(log: &MappedFileQueue, queue: &ConsumeQueue) -> Result<Range<u64>> {
    let mut index = queue.range().end;
    while let Some(unit) = queue.unit_before(index)?
        && unit.physical_offset >= log.min_offset()
    {
        let copy = find_at(log, unit.physical_offset);
        if let Some(span) = copy.and_then(|copy| span_in(&copy.record(), queue)) {
            return Ok(span);
        }
        index = unit.index;
    }
    Ok(0..0)
}

impl Reading {
    /// Like [`newest_span`], but also finds a copy that is not in its queue yet.
    pub(super) fn moved_span(&self, queue: &ConsumeQueue) -> Result<Range<u64>> {
        let (disk, path) = self.queues.disk_and_path();
        let known =
            if has_moved(path) { read_checkpoint_if_possible(&**disk, path)? } else { None };
        let Some(notes) = known.and_then(|known| known.notes) else { return Ok(0..0) };
        // In another process, this looks for the ends of the log and of the queue.
        let current = self.queue(queue.topic(), queue.queue_id())?;
        let end = self.log.committed().get();
        let from = notes.dispatched_offset.max(self.log.min_offset()).min(end);
        let mut records = Records::new(&self.log, from..end, CrcCheck::Skip);
        let mut newest = None;
        while let Some(message) = records.next_intact()? {
            newest = span_in(&message.record(), queue).or(newest);
        }
        newest.map_or_else(|| newest_span(&self.log, current.as_deref().unwrap_or(queue)), Ok)
    }
}
