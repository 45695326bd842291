//! What delays append to the log: messages that are due, and those that wait in a file that
//! retention removes.

use std::borrow::Cow;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Finish, Limits, RecordWriter, check_queue_id, check_topic};

use crate::files::codec::RecordView;
use crate::files::codec::batch::encode_as_only_item;
use crate::files::codec::properties::{
    PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, without_sender,
};
use crate::files::codec::record::{NewRecord, RecordFields};
use crate::jobs::JobProperties;
use crate::runtime::error::{Error, Result};
use crate::types::message::{EncodedBatch, Message};
use crate::types::names::{HALF_TOPIC, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::AppendResult;
use crate::types::status::Status;
use crate::writer::Writer;

/// The topic and the queue id to which a waiting message goes.
pub(crate) fn real_queue(message: &MessageView) -> Result<(String, i32)> {
    let record = message.record();
    let topic = record.property(PROPERTY_REAL_TOPIC).unwrap_or_default().into_owned();
    check_topic(&topic)?;
    let queue_id = record.property(PROPERTY_REAL_QUEUE_ID).and_then(|id| id.parse().ok());
    let queue_id = queue_id.unwrap_or(-1);
    check_queue_id(queue_id)?;
    Ok((topic, queue_id))
}

/// Like [`real_queue`], for a job. Fails if no job can be delivered to this topic.
pub(super) fn destination<'r>(job: &JobProperties<'r>) -> Result<(Cow<'r, str>, i32)> {
    let topic = job.topic();
    check_topic(&topic)?;
    let queue_id = job.real_queue_id.unwrap_or(-1);
    check_queue_id(queue_id)?;
    if [SCHEDULE_TOPIC, HALF_TOPIC, TIMER_TOPIC].contains(&&*topic) {
        // RocketMQ skips these, too, because they would never reach a consumer.
        return Err(Error::new(Status::TopicIllegal, "a delayed message cannot go to its topic"));
    }
    Ok((topic, queue_id))
}

/// Appends a copy of a waiting job to its real queue, with these properties. Does not wait for its
/// sync.
///
/// A status below 100 means that the job can never be delivered.
pub(super) fn deliver(
    writer: &Writer,
    record: &RecordView<'_>,
    job: &JobProperties<'_>,
    properties: &[u8],
) -> Result<AppendResult> {
    let limits = Limits::OfOutcome(record.body().len() as u64);
    writer.log.append_internal(limits, Finish::Commit, |records| {
        let (topic, queue_id) = destination(job)?;
        let new_record = records.builder().due(record, properties, &topic, queue_id)?;
        writer.track_job_record(|| match records.write_record(&new_record, &topic, queue_id) {
            // The topic got inner batches while the message waited.
            Err(error) if error.status() == Status::BatchIllegal => {
                write_as_batch(records, record, properties, &topic, queue_id)
            }
            appended => appended,
        })
    })
}

/// Appends a waiting message again to the same queue, with these properties. Does not wait for its
/// sync.
pub(super) fn append_again(
    writer: &Writer,
    message: &MessageView,
    properties: &[u8],
) -> Result<()> {
    let record = message.record();
    let topic = record.topic();
    let queue_id = record.queue_id();
    let properties = without_sender(properties);
    let new_record = writer.log.builder().copy(&record, &properties, &topic, queue_id)?;
    // After a crash, this tells the next open that only the new record waits.
    let prepared_transaction_offset = !message.physical_offset().to_i64();
    let fields = RecordFields { prepared_transaction_offset, ..*new_record.fields() };
    writer.log.append_internal(Limits::None, Finish::Commit, |records| {
        records.write_record(&NewRecord::new(fields)?, &topic, queue_id)
    })?;
    Ok(())
}

/// Writes a stored message to the log again, as an inner batch with one item.
#[cold]
fn write_as_batch(
    records: &RecordWriter<'_>,
    record: &RecordView<'_>,
    properties: &[u8],
    topic: &str,
    queue_id: i32,
) -> Result<AppendResult> {
    let (items, sys_flag) = encode_as_only_item(record, properties)?;
    let shared = Message {
        queue_id,
        sys_flag,
        born_timestamp_ms: Some(record.born_timestamp_ms()),
        born_host: Some(record.born_host()),
        prepared_transaction_offset: !record.physical_offset().to_i64(),
        ..Message::new(topic, b"")
    };
    let batch = EncodedBatch { items: &items, shared };
    records.write_inner_batch(&batch, topic, queue_id)
}
