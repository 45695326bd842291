//! What the tail of a queue adds to a read: it returns only durable messages.

use cairnlog_log::internals::{FollowLog, SyncingEnd};

use super::{QueueBatch, ReadRequest, Reading, signed};
use crate::runtime::error::Result;

/// What a tail remembers of one queue between its reads.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct TailRules {
    /// Whether it is a tail of the store itself, which has none of these rules.
    is_own: bool,
    /// The physical offset of the message before which the last read has ended, because that one
    /// was not durable.
    unsynced: Option<u64>,
    /// Whether the queue could lack messages at the last read, because they were not durable.
    was_held_back: bool,
}

impl TailRules {
    /// For a tail of the store itself, such as that of results. It saves no offset.
    #[must_use]
    pub fn of_store() -> Self {
        Self { is_own: true, ..Self::default() }
    }

    /// Whether a tail at the end of its queue must read again after a sync.
    #[must_use]
    pub fn awaits_sync(&self) -> bool {
        self.unsynced.is_some() || self.was_held_back
    }

    /// The physical offset of the next message of the queue, if that waits for its sync.
    #[must_use]
    pub fn unsynced(&self) -> Option<u64> {
        self.unsynced
    }

    /// Reads for a tail. If it has an `end`, the batch stops there.
    pub(crate) fn read(
        &mut self,
        reading: &Reading,
        end: Option<&SyncingEnd>,
        request: &ReadRequest<'_>,
    ) -> Result<QueueBatch> {
        let end = end.filter(|_| !self.is_own);
        self.unsynced = None;
        // This comes first, because the sync can end during the read.
        self.was_held_back = end.is_some_and(SyncingEnd::holds_messages_back);
        let mut batch = reading.read(request)?;
        if let Some(end) = end
            && batch.next_offset > request.offset
        {
            self.end_before_unsynced(reading, end, request, &mut batch)?;
        }
        Ok(batch)
    }

    /// Ends a batch before the first message that is not durable. This includes those that the
    /// filter has left out, because the offset of the tail must not pass them either.
    fn end_before_unsynced(
        &mut self,
        reading: &Reading,
        end: &SyncingEnd,
        request: &ReadRequest<'_>,
        batch: &mut QueueBatch,
    ) -> Result<()> {
        let ReadRequest { topic, queue_id, .. } = *request;
        let last = batch.messages.last().filter(|last| {
            last.offset_as_read_from(topic, queue_id).to_i64() + 1 == batch.next_offset
        });
        // A leader can dispatch what this process has not seen in the log yet.
        let needed = last.map_or(u64::MAX, |last| last.physical_offset().get());
        let durable = end.limit(needed.min(reading.log.committed().get().saturating_sub(1)));
        if durable > needed {
            return Ok(());
        }
        let Some(queue) = reading.queue(topic, queue_id)? else { return Ok(()) };
        let passed = request.offset.cast_unsigned().max(batch.range.start);
        let passed = passed..batch.next_offset.cast_unsigned();
        for unit in queue.units(passed.clone()) {
            let unit = unit?;
            if unit.physical_offset >= durable && unit.index < passed.end {
                batch.messages.retain(|message| message.physical_offset().get() < durable);
                batch.next_offset = signed(unit.index.max(passed.start));
                self.unsynced = Some(unit.physical_offset);
                break;
            }
        }
        Ok(())
    }
}
