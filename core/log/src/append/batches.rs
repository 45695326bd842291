//! Appends of a batch that is stored completely or not at all.

use std::slice;

use super::{Appender, Placement};
use crate::commit_log::{Publish, RecordBuilder};
use crate::files::codec::batch::{check_plain, key_of_batch};
use crate::files::codec::inherited::own_properties;
use crate::files::codec::properties::InnerBatch;
use crate::files::codec::record::LogRecord;
use crate::runtime::error::{Error, Result};
use crate::types::message::{EncodedBatch, Message};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

impl Appender {
    /// Writes the messages of a batch to the log, one record for each.
    pub fn write_batch(
        &self,
        batch: &EncodedBatch<'_>,
        placement: Placement,
    ) -> Result<AppendResult> {
        let (topic, queue_id) = self.queue_of_batch(batch, placement)?;
        check_plain(&batch.shared)?;
        let shared = Message { properties: &own_properties(&batch.shared)?, ..batch.shared };
        let new_records =
            self.builder.batch(&EncodedBatch { shared, ..*batch }, topic, queue_id)?;
        let count = u32::try_from(new_records.len())
            .map_err(|_| Error::new(Status::BatchIllegal, "the batch has too many items"))?;
        let bytes = new_records.iter().map(|record| u64::from(record.size_bytes())).sum();
        self.check_disk_for(&batch.shared, count.into(), bytes)?;
        match placement.queue_offset {
            None => self.write_records(&new_records, topic, queue_id, count),
            Some(offset) => self.write_records_if(&new_records, (topic, queue_id), count, offset),
        }
    }

    /// Like [`Appender::queue_of`], for a batch.
    fn queue_of_batch<'m>(
        &self,
        batch: &EncodedBatch<'m>,
        placement: Placement,
    ) -> Result<(&'m str, i32)> {
        let needs_key = placement.follows_key && self.partitioner.known(&batch.shared).is_none();
        let key = if needs_key { key_of_batch(batch) } else { None };
        let keys = if key.is_some() { key.as_slice() } else { batch.shared.keys };
        let message = Message { keys, ..batch.shared };
        if placement.queue_offset.is_some() {
            self.check_has_queue(&message)?;
        }
        self.queue_of(&message).map(|(_, queue_id)| (batch.shared.topic, queue_id))
    }

    /// Writes a batch to the log as one record.
    pub fn write_inner_batch(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        let (topic, queue_id) = self.queue_of_batch(batch, Placement::BY_KEY)?;
        check_plain(&batch.shared)?;
        let shared = Message { properties: &own_properties(&batch.shared)?, ..batch.shared };
        let batch = EncodedBatch { shared, items: &batch.items_as_body()? };
        self.write_as_inner_batch(&self.builder, &batch, topic, queue_id)
    }

    /// Writes a batch as one record, with all its properties. The caller has checked the queue.
    pub fn write_as_inner_batch(
        &self,
        builder: &RecordBuilder,
        batch: &EncodedBatch<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<AppendResult> {
        let count = builder.inner_batch_count(batch)?;
        let queue = self.topics.queue(topic, queue_id);
        let mut locked = self.commit_log.lock()?;
        // The record contains its queue offset, so it must be built under the lock.
        let numbers = InnerBatch { count, base: queue.next_offset() };
        let new_record = builder.inner_batch(batch, topic, queue_id, numbers)?;
        locked.write(slice::from_ref(&new_record), &queue, count, Publish::AtOnce)
    }
}
