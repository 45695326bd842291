//! Reads records for the dispatcher, on the same thread or on another one that reads ahead.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use cairnlog_log::internals::{LogItem, Records};

use super::batch::{DispatchBatch, SeenQueues};
use super::{DispatchParts, Dispatcher};
use crate::files::codec::light_queue::light_positions;
use crate::files::codec::properties::{
    PROPERTY_INNER_NUM, PROPERTY_KEYS, PROPERTY_PACK, PROPERTY_TAGS, PROPERTY_UNIQUE_KEY,
};
use crate::files::codec::record::{CrcCheck, sys_flag};
use crate::files::codec::{MAX_INDEX, PropertyIter, QueueKind, RecordView, continue_java_hash};
use crate::indexes::consume_queue::Unit;
use crate::indexes::index::{IndexRecord, Keyed};
use crate::runtime::error::{Error, Result};
use crate::sys::{usable_cores, without_signals};
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::status::Status;

/// The most batches that are read ahead.
const MAX_BATCHES_AHEAD: usize = 4;
/// The fewest bytes for which a thread is started to read ahead.
const LEAST_BYTES_AHEAD: u64 = 8 << 20;

/// Reads records and collects their units and keys.
#[derive(Debug, Default)]
pub(super) struct Reader {
    /// Records below this offset also go to their light queues. They were in the log when the store
    /// was opened. Only RocketMQ assigns queue offsets in light queues.
    pub(super) light_queues_below: u64,
    seen: SeenQueues,
}

impl Reader {
    /// Reads the next records below `limit` into an empty batch. A damaged record ends the batch.
    /// It is an error only if it is the first record, is not in its queue yet, and recovery has not
    /// passed it.
    pub(super) fn read(
        &mut self,
        parts: &DispatchParts,
        begin: u64,
        limit: u64,
        batch: &mut DispatchBatch,
    ) -> Result<()> {
        (batch.begin, batch.end, batch.timestamp_ms) = (begin, begin, None);
        batch.oldest_ms = None;
        batch.records = 0;
        let limit = match parts.queues.unreadable_after(begin) {
            Some(part) if part.start <= begin => {
                batch.end = part.end.min(limit);
                return Ok(());
            }
            Some(part) => part.start.min(limit),
            None => limit,
        };
        let mut records =
            Records::new(&parts.log, begin..limit, CrcCheck::Skip).durable_to(parts.queued_below);
        while !batch.is_full() {
            let take = |record: &RecordView<'_>| {
                (record.end_offset().get() <= limit).then(|| self.take(parts, record, batch))
            };
            match records.visit(take) {
                Ok(Some(LogItem::Record(None))) => break,
                Ok(Some(LogItem::Record(Some(())) | LogItem::Blank(..))) => {}
                Ok(Some(LogItem::Damaged { range, .. })) => {
                    parts.queues.completeness().mark_index_lacks(range.end);
                    let offset = range.start;
                    tracing::warn!(offset, "the index lacks the keys of a damaged record");
                }
                Ok(None) | Err(_) if batch.end > begin => break,
                Ok(None) => {
                    let missing = Error::new(Status::Corruption, "a record is missing");
                    return Err(records.damage_at_end().unwrap_or(missing.at_offset(begin)));
                }
                Err(error) => return Err(error),
            }
            batch.end = records.offset();
        }
        if batch.end == begin {
            let what = "the log ends inside a record";
            return Err(Error::new(Status::Internal, what).at_offset(limit));
        }
        Ok(())
    }

    #[inline(always)]
    fn take(&mut self, parts: &DispatchParts, record: &RecordView<'_>, batch: &mut DispatchBatch) {
        batch.timestamp_ms = Some(record.store_timestamp_ms());
        batch.oldest_ms = batch.oldest_ms.or(batch.timestamp_ms);
        batch.records += 1;
        // Most records have neither keys nor a tag.
        let encoded = record.own_properties_raw();
        let has_properties = !encoded.is_empty();
        let properties = DispatchedProperties::of(encoded);
        if parts.index.is_some() && has_properties {
            properties.add_keys(record.topic_bytes(), record, &mut batch.keys);
        }
        if !record.is_queued() || record.physical_offset().get() < parts.queued_below {
            return;
        }
        let unit = Unit {
            index: record.queue_offset().get(),
            messages: record.message_count(),
            physical_offset: record.physical_offset().get(),
            size_bytes: record.size_bytes(),
            tags_code: properties.tags_code(parts, record),
            store_timestamp_ms: Some(record.store_timestamp_ms()),
        };
        let name = (record.topic_bytes(), record.queue_id());
        if unit.index > MAX_INDEX
            || self.seen.add(batch, &parts.queues, name, record.queue_kind(), unit).is_none()
        {
            tracing::warn!(
                offset = %record.physical_offset(), topic = ?record.topic(), index = unit.index,
                queue_id = record.queue_id(), "a record names an impossible queue or queue offset"
            );
            parts.queues.completeness().mark_queues_lack(unit.physical_end());
            return;
        }
        if has_properties && unit.physical_offset < self.light_queues_below {
            for position in
                light_positions(record).iter().filter(|position| position.index <= MAX_INDEX)
            {
                let unit = Unit { index: position.index, messages: 1, ..unit };
                let name = (position.topic.as_bytes(), position.queue_id);
                self.seen.add(batch, &parts.queues, name, QueueKind::Simple, unit);
            }
        }
    }
}

/// The properties of a record that go into its unit and into the index.
#[derive(Default)]
struct DispatchedProperties<'a> {
    tag: Option<&'a [u8]>,
    keys: Option<&'a [u8]>,
    unique_key: Option<&'a [u8]>,
    /// Whether a property shows that the record can be a pack or an inner batch.
    may_be_pack: bool,
}

impl<'a> DispatchedProperties<'a> {
    /// Finds them in one pass. If a name occurs several times, the last value counts.
    #[inline(always)]
    fn of(encoded: &'a [u8]) -> Self {
        let mut found = Self::default();
        for (name, value) in PropertyIter::new(encoded) {
            if name == PROPERTY_TAGS.as_bytes() {
                found.tag = Some(value);
            } else if name == PROPERTY_KEYS.as_bytes() {
                found.keys = Some(value);
            } else if name == PROPERTY_UNIQUE_KEY.as_bytes() {
                found.unique_key = Some(value);
            } else if name == PROPERTY_PACK.as_bytes() || name == PROPERTY_INNER_NUM.as_bytes() {
                found.may_be_pack = true;
            }
        }
        found
    }

    /// The tags code of a unit: the hash of the tag. For a delayed message, the time of its
    /// delivery.
    fn tags_code(&self, parts: &DispatchParts, record: &RecordView<'_>) -> i64 {
        if record.topic_bytes() == SCHEDULE_TOPIC.as_bytes()
            && let Some(due_ms) = parts.delays.due_ms(record)
        {
            return due_ms;
        }
        self.tag.map_or(0, |tag| i64::from(continue_java_hash(0, tag)))
    }

    fn add_keys(&self, topic: &[u8], record: &RecordView<'a>, into: &mut Vec<Keyed>) {
        let has_keys = self.keys.is_some() || self.unique_key.is_some() || self.may_be_pack;
        let transaction = record.sys_flag() & sys_flag::TRANSACTION_TYPE;
        if !has_keys || transaction == sys_flag::TRANSACTION_ROLLBACK {
            return;
        }
        let indexed = IndexRecord {
            topic,
            unique_key: self.unique_key,
            keys: self.keys.unwrap_or_default(),
            physical_offset: record.physical_offset().get(),
            store_timestamp_ms: record.store_timestamp_ms(),
        };
        indexed.keyed(into);
        if self.may_be_pack {
            record.for_each_packed_key(&mut |key| {
                IndexRecord { unique_key: Some(key), keys: &[], ..indexed }.keyed(into);
            });
        }
    }
}

/// Adds the keys under which the index finds a record.
pub(crate) fn index_keys(record: &RecordView<'_>, into: &mut Vec<Keyed>) {
    index_keys_in(record.topic_bytes(), record, into);
}

/// Like [`index_keys`], as if the record had another topic.
pub(crate) fn index_keys_in(topic: &[u8], record: &RecordView<'_>, into: &mut Vec<Keyed>) {
    DispatchedProperties::of(record.own_properties_raw()).add_keys(topic, record, into);
}

impl Dispatcher {
    /// Dispatches everything below `limit`. If there is much to read, another thread reads ahead.
    /// After each round, `progress` gets the position, without any lock. No other thread may
    /// dispatch meanwhile.
    pub(crate) fn catch_up(&self, limit: u64, mut progress: impl FnMut(u64)) -> Result<()> {
        let from = {
            let mut work = self.work.lock();
            work.reader.light_queues_below = limit;
            work.position
        };
        let alone = limit.saturating_sub(from) < LEAST_BYTES_AHEAD || usable_cores() == 1;
        std::thread::scope(|scope| {
            let (sender, ahead) = sync_channel(MAX_BATCHES_AHEAD);
            let thread = std::thread::Builder::new().name("cairn-recover".to_owned());
            let reading = if alone {
                drop(sender);
                None
            } else {
                let read = move || self.read_ahead(from, limit, &sender);
                without_signals(|| thread.spawn_scoped(scope, read)).ok()
            };
            let outcome = self.dispatch_read(limit, &ahead, &mut progress);
            // The thread ends when the receiver of its batches is gone.
            drop(ahead);
            if reading.is_some_and(|reading| reading.join().is_err()) {
                tracing::error!("the thread that read the log ahead panicked");
            }
            outcome
        })
    }

    fn read_ahead(&self, from: u64, limit: u64, sender: &SyncSender<Result<DispatchBatch>>) {
        let mut reader = Reader { light_queues_below: limit, ..Reader::default() };
        let mut position = from;
        while position < limit {
            let mut batch = DispatchBatch::default();
            let read = reader.read(&self.parts, position, limit, &mut batch);
            position = batch.end;
            let last = read.is_err();
            if sender.send(read.map(|()| batch)).is_err() || last {
                return;
            }
        }
    }

    fn dispatch_read(
        &self,
        limit: u64,
        ahead: &Receiver<Result<DispatchBatch>>,
        progress: &mut dyn FnMut(u64),
    ) -> Result<()> {
        while self.dispatched.get() < limit {
            // If reading ahead failed, `run` reads the batch again and saves the error.
            let next_batch = || ahead.recv().ok().and_then(Result::ok);
            self.run(self.work.lock(), limit, &next_batch)?;
            progress(self.dispatched.get());
        }
        self.parts.queues.warn_of_skipped();
        Ok(())
    }
}
