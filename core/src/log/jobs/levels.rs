//! The rows of messages with a delay level. Their records wait in the queues of the schedule topic,
//! one queue for each level.
//!
//! A broker delivers each of these queues in order, and notes how far it is in `delayOffset.json`.
//! Its deliveries do not name the record that waited, so they are matched by their content.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::apply::ROWS_AT_ONCE;
use super::record::JobProperties;
use super::table::{Job, Table, TableSnapshot, broker_hash, kind, within};
use crate::files::clock::HeldClock;
use crate::files::codec::properties::{
    PROPERTY_BEGIN, PROPERTY_OWN_DELAY, PROPERTY_REAL_QUEUE_ID, PROPERTY_SENDER, PROPERTY_WAIT,
};
use crate::files::codec::{PropertyIter, RecordView};
use crate::files::mapped::MappedFileQueue;
use crate::files::state::DelayOffsets;
use crate::indexes::consume_queue::{ConsumeQueue, ConsumeQueues, Unit};
use crate::indexes::sorted_set::Entry;
use crate::log::commit_log::find_at;
use crate::options::delay_levels::{DelayLevels, begin_ms};
use crate::runtime::error::Result;
use crate::types::message::milliseconds;
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::offset::QueueOffset;

/// The delay levels of a store, and their queues.
#[derive(Debug, Clone)]
pub(crate) struct Levels {
    pub(crate) queues: Arc<ConsumeQueues>,
    pub(crate) delays: Arc<DelayLevels>,
}

/// The delay level of a queue of the schedule topic.
pub(crate) fn level_of(queue_id: i32) -> i32 {
    queue_id.saturating_add(1)
}

fn unit_at(queue: &ConsumeQueue, index: u64) -> Result<Option<Unit>> {
    queue.units(index..queue.range().end.min(index.saturating_add(1))).next().transpose()
}

impl Levels {
    /// The queues that have ever had a message.
    pub(crate) fn used(&self) -> Vec<Arc<ConsumeQueue>> {
        let mut queues = self.queues.of_topic(SCHEDULE_TOPIC);
        queues.retain(|queue| queue.exists());
        queues
    }

    /// When a record is due, by the clock as it was when the record was appended. Its unit comes
    /// first, because a broker may have stored the record while the level had another delay.
    pub(crate) fn due_ms(&self, record: &RecordView<'_>) -> Result<i64> {
        let Some(delay) = self.delays.delay_of(record) else { return Ok(begin_ms(record)) };
        let queue = self.queues.find(SCHEDULE_TOPIC, record.queue_id());
        let unit = queue.map_or(Ok(None), |queue| unit_at(&queue, record.queue_offset().get()))?;
        let unit = unit.filter(|unit| unit.physical_offset == record.physical_offset().get());
        Ok(unit.map_or(begin_ms(record).saturating_add(milliseconds(delay)), |it| it.tags_code))
    }

    /// Reads `delayOffset.json`, without what does not [fit](Self::fit) the log.
    pub(super) fn offsets(&self, log: &MappedFileQueue, newest_ms: i64) -> Result<DelayOffsets> {
        let (disk, store) = self.queues.place();
        let offsets = DelayOffsets::load(Arc::clone(disk), store)?;
        self.fit(&offsets, log, newest_ms).map(|_| offsets)
    }

    /// Forgets the offsets that are from a later copy of the store, whose newest record has the
    /// time `newest_ms`. Returns whether there were any.
    pub(crate) fn fit(
        &self,
        offsets: &DelayOffsets,
        log: &MappedFileQueue,
        newest_ms: i64,
    ) -> Result<bool> {
        let log_end = offsets.log_end();
        if log_end.is_some_and(|noted| noted > log.committed().get()) {
            offsets.forget();
            return Ok(true);
        }
        let mut is_later = false;
        for (level, next) in offsets.levels() {
            let Some(queue) = self.queues.find(SCHEDULE_TOPIC, level.saturating_sub(1)) else {
                // The next queue of this level begins at queue offset 0.
                offsets.set(level, QueueOffset::new(0));
                continue;
            };
            let runs = offsets.waiting(level).unwrap_or_default();
            // A broker does not say to which log its offsets belong.
            let last = next.get().checked_sub(1).filter(|_| log_end.is_none());
            let last = last.map_or(Ok(None), |last| unit_at(&queue, last))?;
            if runs.last().is_some_and(|run| run.end > queue.range().end)
                || last.is_some_and(|last| last.tags_code > newest_ms)
            {
                offsets.set(level, QueueOffset::new(0));
                offsets.forget_log_end();
                is_later = true;
            }
        }
        Ok(is_later)
    }

    /// The queue offset from which a rebuild makes rows. This is that of the first message that
    /// waits, or of an earlier one whose delivery could be taken for its delivery.
    pub(super) fn first_to_apply(
        queue: &ConsumeQueue,
        offsets: &DelayOffsets,
        log: &MappedFileQueue,
    ) -> Result<u64> {
        let born_ms = |index| -> Result<Option<i64>> {
            let record = unit_at(queue, index)?.and_then(|it| find_at(log, it.physical_offset));
            Ok(record.map(|record| record.born_timestamp_ms()))
        };
        let (start, next) = (queue.range().start, offsets.get(level_of(queue.queue_id())));
        let mut first = next.map_or(0, QueueOffset::get).max(start);
        let waiting_ms = born_ms(first)?;
        while first > start && waiting_ms.is_some() && born_ms(first - 1)? == waiting_ms {
            first -= 1;
        }
        Ok(first)
    }
}

/// The entry that finds the row of a record by its place in the queue of its level.
pub(super) fn level_entry(record: &RecordView<'_>) -> Entry {
    let (queue_id, index) = (record.queue_id().cast_unsigned(), record.queue_offset().get());
    Entry(kind::LEVEL, [queue_id.into(), index, record.physical_offset().get()])
}

/// Whether a record has the content that `waited` has when a broker delivers it.
fn is_delivery_of(record: &RecordView<'_>, waited: &RecordView<'_>) -> bool {
    fn content<'r>(record: &RecordView<'r>) -> impl PartialEq + use<'r> {
        // A broker writes properties in the order of a hash map, and may add `WAIT`.
        let differs = [PROPERTY_WAIT, PROPERTY_SENDER, PROPERTY_OWN_DELAY, PROPERTY_BEGIN];
        let mut properties: Vec<_> = PropertyIter::new(record.own_properties_raw()).collect();
        properties.retain(|(name, _)| !differs.iter().any(|other| other.as_bytes() == *name));
        properties.sort_unstable();
        (record.born_timestamp_ms(), record.body_crc(), record.reconsume_times(), properties)
    }
    let queue_id = waited.property(PROPERTY_REAL_QUEUE_ID).and_then(|id| id.parse().ok());
    queue_id == Some(record.queue_id()) && content(record) == content(waited)
}

impl Table {
    /// Takes in a record of the schedule topic.
    pub(super) fn apply_level(&mut self, record: &RecordView<'_>) -> Result<()> {
        let (properties, offset) = (JobProperties::of(record), record.physical_offset().get());
        let (topic, mut first) = (properties.topic(), properties.identity(record).id);
        self.summary.level_change = self.summary.level_change.max(1);
        self.end_named(record, &properties)?;
        if record.prepared_transaction_offset() >= 0 {
            self.take_key(record, &properties, topic.as_bytes())?;
        } else if let Some(older) = self.ended_by(record, &properties, &topic)? {
            first = self.end(older, record)?;
        }
        if self.track(record, &properties, None)? {
            // The job was withdrawn while its consumer appended this retry.
            self.summary.level_change = record.end_offset().get();
        } else {
            self.insert(record, &properties, self.levels.due_ms(record)?, first.min(offset));
        }
        Ok(())
    }

    /// The row whose message a broker has delivered with this record. Removes the earlier rows of
    /// its level, because the broker has passed them.
    pub(super) fn delivered_by_broker(
        &mut self,
        record: &RecordView<'_>,
        properties: &JobProperties<'_>,
    ) -> Result<Option<Job>> {
        let has_waited = properties.level.is_some()
            && properties.real_topic == Some(record.topic_bytes())
            && record.prepared_transaction_offset() == 0;
        if !has_waited {
            return Ok(None);
        }
        let hash = broker_hash(record, properties);
        for job in self.with_hash(kind::NAME, hash, Some(&record.topic()))? {
            if let Some(waited) = find_at(&self.log, job.offset).filter(|_| job.is_level)
                && is_delivery_of(record, &waited.record())
            {
                self.remove_from_level(waited.queue_id(), 0..waited.queue_offset().get())?;
                return Ok(Some(job));
            }
        }
        Ok(None)
    }

    /// Removes the rows of the messages that do not wait any more, according to these offsets.
    pub(super) fn take_offsets(&mut self, offsets: &DelayOffsets) -> Result<()> {
        for (level, _) in offsets.levels() {
            let mut done = 0;
            for run in offsets.waiting(level).unwrap_or_default() {
                self.remove_from_level(level.saturating_sub(1), done..run.start)?;
                done = run.end;
            }
        }
        Ok(())
    }

    fn remove_from_level(&mut self, queue_id: i32, mut indexes: Range<u64>) -> Result<()> {
        while !indexes.is_empty() {
            let at = |index| Entry(kind::LEVEL, [queue_id.cast_unsigned().into(), index, 0]);
            let entries = self.set.content().range(at(indexes.start)..=at(indexes.end));
            let entries: Vec<_> = entries.take(ROWS_AT_ONCE).collect::<Result<_>>()?;
            indexes.start = entries.last().map_or(indexes.end, |last| last.1[1] + 1);
            for Entry(_, [_, _, offset]) in entries.into_iter().filter(|it| it.1[1] < indexes.end) {
                self.at(offset)?.map_or(Ok(()), |job| self.remove(job).map(drop))?;
            }
            self.flush_if_full()?;
        }
        Ok(())
    }

    /// Lets no message of a level wait longer than its delay. Its time can be later if the clock
    /// was set back by an unknown amount, for example while the machine was off. The table must
    /// have the known changes of the clock.
    pub(crate) fn limit_waits(&mut self, clock: &HeldClock<'_>) -> Result<()> {
        if self.limited_with.as_deref() == Some(clock.jumps()) {
            return Ok(());
        }
        let newest = self.levels.used().iter().filter_map(|queue| queue.last_offset()).max();
        let newest = newest.and_then(|offset| find_at(&self.log, offset));
        let was_limited = self.summary.has_limited_waits;
        if was_limited || newest.is_some_and(|it| it.store_timestamp_ms() > clock.now_ms) {
            let mut is_limited = false;
            self.summary.has_limited_waits = true;
            self.for_each_row(0..u64::MAX, |table, job| {
                let waiting = job.is_level.then(|| find_at(&table.log, job.offset)).flatten();
                let Some(waiting) = waiting else { return Ok(()) };
                let (record, since) = (waiting.record(), clock.since(job.offset));
                let stored_ms = table.levels.due_ms(&record)?;
                let delay_ms = table.levels.delays.delay_of(&record).map_or(0, milliseconds);
                let delay_ms = delay_ms.max(stored_ms.saturating_sub(begin_ms(&record)));
                let left_ms = delay_ms.saturating_sub_unsigned(since.least_age_ms);
                let latest_ms = clock.now_ms.saturating_add(left_ms);
                // The clock may be right again by now.
                let due_ms = match was_limited {
                    true => stored_ms.saturating_add(since.set_by_ms),
                    false => job.due_ms,
                };
                is_limited |= latest_ms < due_ms;
                if due_ms.min(latest_ms) != job.due_ms {
                    table.set_due(job, due_ms.min(latest_ms));
                }
                Ok(())
            })?;
            self.summary.has_limited_waits = is_limited;
        }
        self.limited_with = Some(clock.jumps().to_vec());
        Ok(())
    }
}

impl TableSnapshot {
    /// By level, the queue offsets that wait. Leaves out the records before `log_min`.
    pub(crate) fn waiting_in_levels(&self, log_min: u64) -> Result<BTreeMap<i32, Vec<Range<u64>>>> {
        let mut levels = BTreeMap::<_, Vec<Range<u64>>>::new();
        for entry in within(&self.content, kind::LEVEL, 0..u64::MAX) {
            let Entry(_, [queue_id, index, offset]) = entry?;
            if offset >= log_min {
                let runs = levels.entry(level_of((queue_id as u32).cast_signed())).or_default();
                match runs.last_mut() {
                    Some(last) if last.end == index => last.end += 1,
                    _ => runs.push(index..index + 1),
                }
            }
        }
        Ok(levels)
    }
}
