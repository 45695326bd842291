//! Finds out which delayed messages were delivered before the store was opened, according to
//! `delayOffset.json` and the log.

use std::collections::btree_map::Entry;

use super::delivered;
use super::progress::{Progress, Rounds, level_of, waiting};
use super::runs::Runs;
use super::service::ScheduleMessageService;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::runtime::error::Result;
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::offset::QueueOffset;

impl ScheduleMessageService {
    /// Finds out how far each level was delivered, and stores it. Call this when everything in the
    /// log is dispatched. `last_timestamp_ms` is the store time of the newest record.
    pub(crate) fn find_progress(&self, last_timestamp_ms: i64) -> Result<()> {
        self.look_for_progress(last_timestamp_ms)?;
        // If the disk is full, the store opens all the same. The next open finds the same in the
        // log.
        self.persist_offsets();
        Ok(())
    }

    /// Finds out which messages were delivered, and writes nothing.
    ///
    /// The stored offsets may be old, missing, or from another copy of the store. So this searches
    /// the part of the log for which they were not stored.
    pub(crate) fn look_for_progress(&self, last_timestamp_ms: i64) -> Result<()> {
        let (log, queues, offsets) = (&self.parts.log, &self.parts.queues, &self.parts.offsets);
        let end = log.committed().get();
        if let Some(noted) = offsets.log_end().filter(|noted| *noted > end) {
            // A slave that is behind has the file of its master, and looks often.
            if self.parts.writer.is_some() {
                let what = "is newer than the log: looking for delivered messages";
                tracing::warn!(noted, end, "config/delayOffset.json {what}");
            }
            offsets.forget();
        }
        let mut rounds = self.rounds.lock();
        let mut oldest = None;
        for queue in queues.of_topic(SCHEDULE_TOPIC) {
            let progress = self.progress_of(&mut rounds, &queue)?;
            if offsets.log_end().is_none() && progress.is_after(&queue, last_timestamp_ms)? {
                *progress = Progress::new(Runs::from(queue.range().start));
                progress.take_in(&queue)?;
            }
            let waiting = progress.runs.first()..queue.range().end;
            let first = queue.units(waiting).next().transpose()?;
            oldest = oldest.into_iter().chain(first.map(|first| first.physical_offset)).min();
        }
        let from_levels = oldest.map(|oldest| oldest.max(offsets.log_end().unwrap_or(0)));
        if let Some(from) = from_levels {
            delivered::search(log, queues, from, &mut rounds.progress)?;
        }
        // If this fails, the messages are listed until they are due. They are not delivered.
        if let Some(from) = from_levels
            && let Err(error) = self.remove_withdrawn_since(&mut rounds, from)
        {
            tracing::warn!(%error, "withdrawn messages may still be listed as delayed");
        }
        for progress in rounds.progress.values_mut() {
            progress.runs.tidy();
        }
        if from_levels.is_some() {
            // So the next open does not search this part of the log again.
            offsets.set_log_end(end);
        }
        for (level, _) in offsets.levels() {
            if !rounds.progress.contains_key(&level.saturating_sub(1)) {
                // The level has no queue any more. Its next queue begins at queue offset 0.
                offsets.set(level, QueueOffset::new(0));
            }
        }
        offsets.set_waiting(&waiting(&rounds.progress), end);
        Ok(())
    }

    /// How far a level was delivered. The first call takes this from the state file.
    pub(super) fn progress_of<'r>(
        &self,
        rounds: &'r mut Rounds,
        queue: &ConsumeQueue,
    ) -> Result<&'r mut Progress> {
        let entry = match rounds.progress.entry(queue.queue_id()) {
            Entry::Occupied(known) => return Ok(known.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let range = queue.range();
        let stored = self.parts.offsets.waiting(level_of(queue.queue_id()));
        // Offsets after the end of the queue are from another copy of the store.
        let stored = stored.filter(|runs| runs.last().is_some_and(|run| run.end <= range.end));
        let end = stored.as_ref().and_then(|runs| runs.last()).map_or(0, |last| last.end);
        let last = queue.units(end.saturating_sub(1)..end).next().transpose()?;
        let last_due_ms = last.map_or(i64::MIN, |unit| unit.tags_code);
        let runs = stored.and_then(|runs| Runs::noted(runs, last_due_ms));
        let mut progress = Progress::new(runs.unwrap_or_else(|| Runs::from(range.start)));
        progress.take_in(queue)?;
        Ok(entry.insert(progress))
    }
}
