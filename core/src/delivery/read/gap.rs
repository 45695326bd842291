//! Gaps in the files of a queue, and whether the missing messages will be added.
//!
//! Some gaps are final, and reading continues after them: RocketMQ's logs may skip queue offsets,
//! and retention removes the first files of a queue. But files of a queue may also have been
//! deleted by mistake, in any order. The next writer builds them again, so the reader waits for it.
//! In that case the log still has the messages.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cairnlog_log::internals::{Records, read_checkpoint_if_possible, read_queue_ends};

use super::{Reading, Source, WatchedStore};
use crate::files::codec::MAX_INDEX;
use crate::files::codec::record::CrcCheck;
use crate::files::lock::is_locked;
use crate::indexes::consume_queue::{ConsumeQueue, DecodedUnit, Units};
use crate::runtime::error::Result;
use crate::sys::sync::Mutex;
use crate::types::offset::QueueOffset;

/// Within this time, a writer commits its buffers. The default of the pool is 200 ms.
const COMMIT_TIME: Duration = Duration::from_millis(500);

/// The queues that lacked a message at their last read, each with that message.
#[derive(Debug, Default)]
pub(super) struct QueueGaps(Mutex<HashMap<(Box<str>, i32), MissingMessage>>);

/// A message that is in the log, but not in its queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct MissingMessage {
    pub(super) index: u64,
    physical_offset: u64,
}

impl QueueGaps {
    pub(super) fn find(&self, topic: &str, queue_id: i32) -> Option<MissingMessage> {
        let lacking = self.0.lock();
        // Usually there are none. This case needs no allocation.
        if lacking.is_empty() { None } else { lacking.get(&(topic.into(), queue_id)).copied() }
    }

    pub(super) fn update(&self, queue: &ConsumeQueue, lacked: Option<MissingMessage>) {
        let key = (queue.topic().into(), queue.queue_id());
        let mut lacking = self.0.lock();
        match lacked {
            Some(lacked) => lacking.insert(key, lacked),
            None => lacking.remove(&key),
        };
    }
}

impl Reading {
    /// The queue offset at which a queue continues after a gap at `index`. `None` if there is no
    /// gap. `units` are the units that were read from `index` on.
    #[inline]
    pub(super) fn index_after_gap(
        &self,
        queue: &ConsumeQueue,
        index: u64,
        units: &Units,
    ) -> Result<Option<u64>> {
        match units.iter().next() {
            None => queue.index_after_file(units.first).map(|next| Some(next.max(index))),
            Some((_, DecodedUnit::Unit(unit))) => Ok(Some(unit.index).filter(|next| *next > index)),
            Some(_) => Ok(None),
        }
    }

    /// Whether a queue will get the messages that it lacks, so that the reader must wait for them.
    /// Fails if the reader has found the queue so, and no writer is there.
    pub(super) fn will_come(&self, queue: &ConsumeQueue, lacked: Range<u64>) -> Result<bool> {
        match &self.source {
            // An open store does not build queue files again.
            Source::Dispatcher(_) => Ok(false),
            Source::WatchedStore(watched) => {
                let will_come = watched.will_come(queue, lacked)?;
                if will_come {
                    self.check_queues(Some(queue.topic()), Some(queue.queue_id()))?;
                }
                Ok(will_come)
            }
        }
    }

    /// Whether another process will write a unit that was free. `rest` has the queue offsets from
    /// that of the unit to the end of the queue.
    #[cold]
    pub(super) fn will_be_written(
        &self,
        queue: &ConsumeQueue,
        number: u64,
        rest: Range<u64>,
    ) -> Result<bool> {
        let Source::WatchedStore(watched) = &self.source else { return Ok(false) };
        // A process that builds the queue again writes this unit before the last one.
        Ok(watched.accepts_lost_queues.load(Ordering::Relaxed)
            || !queue.has(rest.end.saturating_sub(1))?
            || queue.unit(number)? != DecodedUnit::Free
            || !watched.has_leader() && !watched.was_synced(queue, rest.start)?)
    }

    /// Whether a queue has had a message at `index`, which is after its end. Always false for an
    /// open store, which knows these messages from [`Reading::appended_end`].
    pub(super) fn was_appended(&self, topic: &str, queue_id: i32, index: u64) -> Result<bool> {
        let Source::WatchedStore(watched) = &self.source else { return Ok(false) };
        let was_removed = || {
            let ends = read_queue_ends(self.log.shared_disk(), &watched.store_path);
            ends.iter()
                .any(|it| (&*it.topic, it.queue_id) == (topic, queue_id) && it.next_offset > index)
        };
        // Nothing shows another process what the writer has in its buffers.
        let was_in_buffer = || {
            let comes = || self.brings(topic, queue_id, index).unwrap_or(false);
            is_locked(&watched.store_path)
                && watched.wait(Some(Instant::now() + COMMIT_TIME), &comes)
        };
        Ok(self.has_in_log(topic, queue_id, index)? || was_removed() || was_in_buffer())
    }

    fn has_in_log(&self, topic: &str, queue_id: i32, index: u64) -> Result<bool> {
        let last = |queue: Arc<ConsumeQueue>| queue.physical_offset_before(queue.range().end);
        let last = self.queue(topic, queue_id)?.map(last).transpose()?.flatten();
        let from = last.unwrap_or(0).max(self.log.min_offset());
        let mut records = Records::new(&self.log, from..self.log.committed().get(), CrcCheck::Skip);
        while let Some(message) = records.next_intact()? {
            let record = message.record();
            let end = |first: QueueOffset| first.get() + u64::from(record.message_count_in(topic));
            if record.queue_offset_in(topic, queue_id).is_some_and(|first| end(first) > index) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a wait for a queue offset is over. If the look fails, the next read reports why.
    pub(super) fn ends_wait(&self, topic: &str, queue_id: i32, index: u64) -> bool {
        self.brings(topic, queue_id, index).unwrap_or_else(|error| !error.is_of_lost_queue())
    }

    /// Whether reading a queue at a queue offset returns a message or continues after a gap.
    pub(super) fn brings(&self, topic: &str, queue_id: i32, index: u64) -> Result<bool> {
        let dispatched = self.dispatched_to()?;
        let queue = self.queue(topic, queue_id)?;
        let range = queue.as_ref().map(|queue| queue.range()).unwrap_or_default();
        let Some(queue) = queue.filter(|_| index < range.end) else {
            let Some(dispatched) = dispatched else { return Ok(false) };
            return Ok(index < dispatched.range(topic, queue_id, range)?.end);
        };
        if index < range.start {
            return Ok(!self.will_come(&queue, index..range.start)?);
        }
        if queue.has(index)? {
            return Ok(true);
        }
        match self.index_after_gap(&queue, index, &queue.read(index, 1)?)? {
            Some(next) => Ok(!self.will_come(&queue, index..next)?),
            None => Ok(false),
        }
    }
}

impl WatchedStore {
    /// Whether the log has a message at one of the queue offsets that a queue lacks.
    fn will_come(&self, queue: &ConsumeQueue, lacked: Range<u64>) -> Result<bool> {
        if lacked.end == queue.range().start && queue.begins_after_a_unit()? {
            return Ok(false);
        }
        // Messages that retention has just removed will not be added.
        self.list_now();
        let min = self.log.min_offset();
        if let Some(known) = self.lacking.find(queue.topic(), queue.queue_id())
            && lacked.contains(&known.index)
            && known.physical_offset >= min
        {
            return Ok(true);
        }
        let from = queue.physical_offset_before(lacked.start)?.unwrap_or(min).max(min);
        let found = self.find_in_log(queue, lacked.start, from)?;
        let found = found.filter(|found| found.index < lacked.end);
        if let Some(MissingMessage { index, .. }) = found {
            let what = "a file of the queue is missing: the reader waits until a writer has opened \
                        the store, and has built it again";
            tracing::warn!(topic = queue.topic(), queue_id = queue.queue_id(), index, "{what}");
        }
        self.lacking.update(queue, found);
        Ok(found.is_some())
    }

    /// Whether the checkpoint says that the unit of a queue offset was synced. A power failure can
    /// leave later ones free, and the next writer writes them again.
    fn was_synced(&self, queue: &ConsumeQueue, index: u64) -> Result<bool> {
        let known = read_checkpoint_if_possible(self.log.disk(), &self.store_path)?;
        let Some(notes) = known.and_then(|known| known.notes) else { return Ok(false) };
        let min = self.log.min_offset();
        let from = queue.physical_offset_before(index)?.unwrap_or(min).max(min);
        let found = self.find_in_log(queue, index, from)?;
        Ok(found.is_some_and(|found| found.physical_offset < notes.dispatched_offset))
    }

    /// Searches the log from the position `from` on for the first message of a queue at `index` or
    /// later.
    fn find_in_log(
        &self,
        queue: &ConsumeQueue,
        index: u64,
        from: u64,
    ) -> Result<Option<MissingMessage>> {
        let mut records = Records::new(&self.log, from..self.log.committed().get(), CrcCheck::Skip);
        while let Some(message) = records.next_or_fail()? {
            let record = message.record();
            let first = record.queue_offset().get();
            let is_of_queue = record.is_queued()
                && record.queue_id() == queue.queue_id()
                && record.topic_bytes() == queue.topic().as_bytes()
                && first <= MAX_INDEX;
            if is_of_queue && first + u64::from(record.message_count()) > index {
                let physical_offset = record.physical_offset().get();
                return Ok(Some(MissingMessage { index: first.max(index), physical_offset }));
            }
        }
        Ok(None)
    }
}
