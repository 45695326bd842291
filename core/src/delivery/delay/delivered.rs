//! Finds out from the log which messages of delay levels were delivered. This is needed for
//! deliveries that the state files do not report: after a crash, without these files, or with files
//! from another copy of the store.
//!
//! Clocks play no part in this, because they may have been set. cairnlog stores in each delivered
//! message the physical offset of the record that waited, as its prepared transaction offset. Two
//! kinds of records have -1 minus this offset there: waiting messages that were appended again, and
//! messages that were delivered as an inner batch.
//!
//! RocketMQ does not do this. A message of a delay level that RocketMQ delivered is recognised by
//! the content that it shares with the waiting message. RocketMQ delivers the messages of a level
//! in the order of its queue, so all messages before this one were delivered, too.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use super::progress::Progress;
use crate::files::codec::RecordView;
use crate::files::codec::properties::PROPERTY_SENDER;
use crate::files::codec::properties::{
    PROPERTY_DELAY, PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PropertyIter,
};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::log::commit_log::{LogItem, MessageView, Walk, find_at};
use crate::options::delay_levels::without_own_delay;
use crate::runtime::error::Result;
use crate::types::names::SCHEDULE_TOPIC;

/// Reads the log from the physical offset `from` on. Removes the delivered messages from `levels`,
/// which has the progress of each delay level by queue id.
pub(super) fn search(
    log: &MappedFileQueue,
    queues: &ConsumeQueues,
    from: u64,
    levels: &mut BTreeMap<i32, Progress>,
) -> Result<()> {
    let (end, file_bytes) = (log.committed().get(), log.file_size_bytes());
    let mut alike = None;
    let mut walk = Walk::new(log, begin_of_search(log, from), CrcCheck::Skip);
    while walk.position() < end {
        let message = match walk.step() {
            LogItem::Record(message) => message,
            LogItem::Blank(..) => continue,
            LogItem::Free | LogItem::Damaged(_) => {
                // Records after damage cannot be found, except in the next file.
                let next_file = (walk.position() / file_bytes + 1) * file_bytes;
                walk = Walk::new(log, next_file, CrcCheck::Skip);
                continue;
            }
        };
        let record = message.record();
        if let Some(waited) = waited_at(log, &record) {
            let waited = waited.record();
            if let Some(level) = levels.get_mut(&waited.queue_id()) {
                level.runs.remove(waited.queue_offset().get());
            }
        } else if record.prepared_transaction_offset() == 0 && is_delivered(&record) {
            if alike.is_none() {
                alike = Some(Alike::read(log, queues, levels)?);
            }
            if let Some((queue_id, index)) = alike.as_mut().and_then(|alike| alike.take(&record))
                && let Some(level) = levels.get_mut(&queue_id)
            {
                level.runs.forget_before(index + 1);
            }
        }
    }
    Ok(())
}

/// `from`, or the beginning of its file if no record begins at `from`. That offset may come from
/// another copy of the store.
fn begin_of_search(log: &MappedFileQueue, from: u64) -> u64 {
    let from = from.max(log.min_offset());
    match Walk::new(log, from, CrcCheck::Skip).step() {
        LogItem::Damaged(_) => from / log.file_size_bytes() * log.file_size_bytes(),
        _ => from,
    }
}

/// Whether a record is a delayed message that RocketMQ delivered to its queue.
fn is_delivered(record: &RecordView<'_>) -> bool {
    record.properties().find(PROPERTY_DELAY).is_some() && is_at_real_queue(record, record)
}

/// Whether `record` is in the queue to which the message `waited` had to go.
fn is_at_real_queue(record: &RecordView<'_>, waited: &RecordView<'_>) -> bool {
    let has = |name, value: &[u8]| waited.properties().find(name) == Some(value);
    has(PROPERTY_REAL_TOPIC, record.topic_bytes())
        && has(PROPERTY_REAL_QUEUE_ID, record.queue_id().to_string().as_bytes())
}

/// The record that waited, if `record` was made of one and names it. Other records also have a
/// prepared transaction offset, and a program can choose it, so the message must be the same.
fn waited_at(log: &MappedFileQueue, record: &RecordView<'_>) -> Option<MessageView> {
    let named = record.prepared_transaction_offset();
    let offset = named.max(!named).cast_unsigned();
    if named == 0 && !is_at_real_queue(record, record) {
        // Nearly all records have 0 there.
        return None;
    }
    let message = find_at(log, offset).filter(|_| offset < record.physical_offset().get())?;
    let waited = message.record();
    let was_waiting = waited.topic_bytes() == SCHEDULE_TOPIC.as_bytes();
    let waits_again = named < 0 && record.topic_bytes() == waited.topic_bytes();
    let same = was_waiting
        && record.born_timestamp_ms() == waited.born_timestamp_ms()
        && (waits_again || is_at_real_queue(record, &waited))
        && (named != 0 || identity(record) == identity(&waited));
    same.then_some(message)
}

/// The waiting messages, sorted by the hash of their content, then by queue id and queue offset.
struct Alike(BTreeSet<(u64, i32, u64)>);

impl Alike {
    fn read(
        log: &MappedFileQueue,
        queues: &ConsumeQueues,
        levels: &BTreeMap<i32, Progress>,
    ) -> Result<Self> {
        let mut all = BTreeSet::new();
        for (queue_id, level) in levels {
            let Some(queue) = queues.find(SCHEDULE_TOPIC, *queue_id) else { continue };
            for unit in level.runs.all().iter().flat_map(|run| queue.units(run.clone())) {
                let unit = unit?;
                if let Some(waiting) = find_at(log, unit.physical_offset) {
                    all.insert((identity(&waiting.record()), *queue_id, unit.index));
                }
            }
        }
        Ok(Self(all))
    }

    /// Removes the first message with the same content, and returns its queue id and queue offset.
    fn take(&mut self, delivered: &RecordView<'_>) -> Option<(i32, u64)> {
        let hash = identity(delivered);
        let first = *self.0.range((hash, i32::MIN, 0)..=(hash, i32::MAX, u64::MAX)).next()?;
        self.0.remove(&first);
        Some((first.1, first.2))
    }
}

/// A hash of the content that a message keeps when it is delivered.
fn identity(record: &RecordView<'_>) -> u64 {
    let mut properties: Vec<_> = PropertyIter::new(without_own_delay(record)).collect();
    // RocketMQ writes properties in the order of a hash map, and may add `WAIT`. cairnlog leaves
    // out the sender.
    properties.retain(|(name, _)| *name != b"WAIT" && *name != PROPERTY_SENDER.as_bytes());
    properties.sort_unstable();
    let mut hasher = DefaultHasher::new();
    let numbers = (record.born_timestamp_ms(), record.body_crc(), record.reconsume_times());
    (numbers, properties).hash(&mut hasher);
    hasher.finish()
}
