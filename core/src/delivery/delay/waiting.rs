//! Counts the messages that consumer groups sent back and that wait for their next delivery. They
//! wait in the queues of the delay levels, and each names the retry topic of its group. The job
//! table counts those that wait in the timer.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use super::service::ScheduleMessageService;
use crate::files::codec::RecordView;
use crate::files::codec::properties::PROPERTY_REAL_TOPIC;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::log::commit_log::{LogItem, Walk, find_at};
use crate::runtime::error::Result;
use crate::types::names::{SCHEDULE_TOPIC, is_retry_topic};

/// The messages that wait for their next delivery. The first [`Self::update`] reads the records of
/// all delayed messages. Later calls read only the new ones.
#[derive(Debug, Default)]
pub(crate) struct WaitingRetries {
    /// By queue id of the schedule topic.
    levels: BTreeMap<i32, Level>,
    counts: HashMap<Arc<str>, u64>,
    /// The physical offset up to which the log was searched for messages that were not dispatched
    /// yet.
    searched: u64,
}

#[derive(Debug, Default)]
struct Level {
    /// The queue offset up to which the queue was read.
    next: u64,
    /// The retry topics, by queue offset.
    topics: BTreeMap<u64, Arc<str>>,
}

impl WaitingRetries {
    pub(crate) fn counts(&self) -> &HashMap<Arc<str>, u64> {
        &self.counts
    }

    /// Adds the messages that were sent back since the last call, and removes those that were
    /// delivered. All records before the physical offset `dispatched` are in their queues.
    pub(crate) fn update(
        &mut self,
        schedule: &ScheduleMessageService,
        dispatched: u64,
    ) -> Result<()> {
        let (log, levels) = (&schedule.parts.log, schedule.waiting()?);
        for (queue, runs) in &levels {
            self.read_queue(log, queue, runs)?;
        }
        self.search_log(log, dispatched);
        for (queue, runs) in &levels {
            let mut done = 0;
            for run in runs {
                self.forget(queue.queue_id(), done..run.start);
                done = run.end;
            }
        }
        Ok(())
    }

    /// Reads the units that were added to a level since the last call.
    fn read_queue(
        &mut self,
        log: &MappedFileQueue,
        queue: &ConsumeQueue,
        runs: &[Range<u64>],
    ) -> Result<()> {
        let queue_id = queue.queue_id();
        for run in runs {
            let known = self.levels.get(&queue_id).map_or(0, |level| level.next);
            for unit in queue.units(known.max(run.start)..run.end) {
                let unit = unit?;
                if let Some(message) = find_at(log, unit.physical_offset) {
                    self.add(queue_id, unit.index, &message.record());
                }
            }
            self.levels.entry(queue_id).or_default().next = known.max(run.end);
        }
        Ok(())
    }

    /// Reads the records that are not dispatched yet.
    fn search_log(&mut self, log: &MappedFileQueue, dispatched: u64) {
        let mut walk = Walk::new(log, self.searched.max(dispatched), CrcCheck::Skip);
        loop {
            match walk.step() {
                LogItem::Record(message) => {
                    let record = message.record();
                    if record.topic_bytes() == SCHEDULE_TOPIC.as_bytes() {
                        self.add(record.queue_id(), record.queue_offset().get(), &record);
                    } else if let Some((queue_id, index)) = waited_at(log, &record) {
                        self.forget(queue_id, index..index + 1);
                    }
                }
                LogItem::Blank(..) => {}
                LogItem::Free | LogItem::Damaged(_) => break,
            }
        }
        self.searched = walk.position();
    }

    fn add(&mut self, queue_id: i32, index: u64, record: &RecordView<'_>) {
        let topic = record.property(PROPERTY_REAL_TOPIC);
        let Some(topic) = topic.filter(|topic| is_retry_topic(topic)) else {
            return;
        };
        let known = self.counts.get_key_value(&*topic).map(|(name, _)| Arc::clone(name));
        let topic = known.unwrap_or_else(|| topic.into());
        let level = self.levels.entry(queue_id).or_default();
        if level.topics.insert(index, Arc::clone(&topic)).is_none() {
            *self.counts.entry(topic).or_default() += 1;
        }
    }

    fn forget(&mut self, queue_id: i32, indexes: Range<u64>) {
        let Some(level) = self.levels.get_mut(&queue_id).filter(|_| !indexes.is_empty()) else {
            return;
        };
        for (_, topic) in level.topics.extract_if(indexes, |_, _| true) {
            if let Some(count) = self.counts.get_mut(&topic) {
                *count -= 1;
            }
        }
    }
}

/// The queue of the schedule topic in which a delivered message waited, and its queue offset
/// there.
fn waited_at(log: &MappedFileQueue, delivered: &RecordView<'_>) -> Option<(i32, u64)> {
    let offset = u64::try_from(delivered.prepared_transaction_offset()).ok()?;
    if !delivered.topic_bytes().starts_with(b"%") || !is_retry_topic(&delivered.topic()) {
        return None;
    }
    let waited = find_at(log, offset)?;
    let is_level = waited.topic_bytes() == SCHEDULE_TOPIC.as_bytes();
    is_level.then(|| (waited.queue_id(), waited.queue_offset().get()))
}

/// The queue of a delay level, and the queue offsets that still wait in it.
type WaitingLevel = (Arc<ConsumeQueue>, Vec<Range<u64>>);

impl ScheduleMessageService {
    /// The messages that wait for a delay level. The last run of each ends where its queue does.
    pub(crate) fn waiting(&self) -> Result<Vec<WaitingLevel>> {
        let mut rounds = self.rounds.lock();
        let mut levels = Vec::new();
        for queue in self.parts.queues.of_topic(SCHEDULE_TOPIC) {
            let progress = self.progress_of(&mut rounds, &queue)?;
            progress.take_in(&queue)?;
            levels.push((queue, progress.runs.waiting()));
        }
        Ok(levels)
    }
}
