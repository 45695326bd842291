//! Appends a message again to its own queue, with its id and the time of its first record.

use std::ops::Range;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Finish, Limits, RecordWriter};

use crate::delivery::group::rules::record::{
    first_id, first_queue_offset, first_stored_ms, ttl_end,
};
use crate::delivery::read::{newest_span, span_text};
use crate::files::clock::HeldClock;
use crate::files::codec::batch::encode_as_only_item;
use crate::files::codec::properties::table::properties_that_are;
use crate::files::codec::properties::{
    PROPERTY_EXPIRES, PROPERTY_FIRST_OFFSET, PROPERTY_JOB, PROPERTY_MOVED, PROPERTY_MOVED_SPAN,
    PROPERTY_STORED, with_values,
};
use crate::files::codec::record::{NewRecord, RecordFields, sys_flag};
use crate::files::codec::{PropertyIter, QueueKind};
use crate::runtime::error::Result;
use crate::types::message::{EncodedBatch, Message};
use crate::types::offset::AppendResult;
use crate::types::status::Status;
use crate::writer::Writer;

/// The first queue offset of a retry, which has lost its place in the order. No message has this
/// one.
const NO_OFFSET: u64 = u64::MAX;

/// Appends a copy of a message to the end of its queue. Does not wait for its sync.
pub(crate) fn append_to_own_queue(
    writer: &Writer,
    clock: &HeldClock<'_>,
    message: &MessageView,
) -> Result<AppendResult> {
    let topic = message.topic();
    let queue_id = message.queue_id();
    let first = message.queue_offset().get();
    let before = last_span(writer, &topic, queue_id)?;
    let start = if before.end == first { before.start } else { first };
    let span = start..first + u64::from(message.record().message_count_in(&topic));
    let appended = append_copy(writer, clock, message, &topic, queue_id, Some(&span))?;
    writer.moved_spans.lock().insert((topic.into_owned(), queue_id), span);
    Ok(appended)
}

/// The span in the last copy of a queue. For the first move after an opening, the log has it.
fn last_span(writer: &Writer, topic: &str, queue_id: i32) -> Result<Range<u64>> {
    if let Some(span) = writer.moved_spans.lock().get(&(topic.to_owned(), queue_id)) {
        return Ok(span.clone());
    }
    let queue = writer.jobs()?.parts.queues.find(topic, queue_id);
    // A queue that still has its first entry has never moved one.
    let queue = queue.filter(|queue| queue.range().start > 0);
    queue.map_or(Ok(0..0), |queue| newest_span(writer.log.files(), &queue))
}

/// Like [`append_to_own_queue`], for a job that has gone from this queue to a retry topic. The
/// copy has no failed attempts.
pub(crate) fn return_to_topic(
    writer: &Writer,
    clock: &HeldClock<'_>,
    job: &MessageView,
    topic: &str,
    queue_id: i32,
) -> Result<AppendResult> {
    append_copy(writer, clock, job, topic, queue_id, None)
}

fn append_copy(
    writer: &Writer,
    clock: &HeldClock<'_>,
    message: &MessageView,
    topic: &str,
    queue_id: i32,
    span: Option<&Range<u64>>,
) -> Result<AppendResult> {
    let record = message.record();
    let offset = message.physical_offset();
    // The copy is younger than these changes of the clock, so its time must include them.
    let clock_steps =
        clock.clock_steps().iter().filter(|step| step.records.contains(&offset.get()));
    let set_by_ms = clock_steps.map(|step| step.by_ms).fold(0, i64::saturating_add);
    let mut added = vec![
        (PROPERTY_JOB, first_id(&record.topic(), message)),
        (PROPERTY_MOVED, offset.get().to_string()),
        (PROPERTY_STORED, first_stored_ms(message).saturating_add(set_by_ms.max(0)).to_string()),
        (PROPERTY_FIRST_OFFSET, first_queue_offset(message).unwrap_or(NO_OFFSET).to_string()),
    ];
    added.extend(span.map(|span| (PROPERTY_MOVED_SPAN, span_text(span))));
    let mut left_out: &[&str] = &[];
    let mut reconsume_times = record.reconsume_times();
    if record.topic() != topic {
        left_out = &properties_that_are!(NotReturned);
        reconsume_times = 0;
        added.extend(ttl_end(message).map(|end| (PROPERTY_EXPIRES, end.into_owned())));
    }
    let removed =
        [&properties_that_are!(OfTheTimer)[..], &properties_that_are!(NotMoved), left_out];
    let removed = removed.into_iter().flatten().map(|name| (*name, None));
    let added = added.iter().map(|(name, value)| (*name, Some(value.as_bytes())));
    let changes: Vec<_> = removed.chain(added).collect();
    let properties = with_values(record.own_properties_raw(), &changes);
    let sys_flag = record.sys_flag() & !sys_flag::TRANSACTION_TYPE;
    let prepared_transaction_offset = !offset.to_i64();
    let write_batch = |records: &RecordWriter<'_>, items: &[u8], sys_flag: i32| {
        let text = |bytes| str::from_utf8(bytes).ok();
        let pairs = PropertyIter::new(&properties);
        let pairs: Vec<_> = pairs.filter_map(|(name, value)| text(name).zip(text(value))).collect();
        let shared = Message {
            queue_id,
            flag: record.flag(),
            sys_flag: sys_flag & !(sys_flag::NEED_UNWRAP | sys_flag::INNER_BATCH),
            born_timestamp_ms: Some(record.born_timestamp_ms()),
            born_host: Some(record.born_host()),
            prepared_transaction_offset,
            ..Message::new(topic, b"").properties(&pairs)
        };
        records.write_inner_batch(&EncodedBatch { items, shared }, topic, queue_id)
    };
    let write = |records: &RecordWriter<'_>| {
        if record.queue_kind() != QueueKind::Simple {
            return write_batch(records, record.body(), sys_flag);
        }
        let copy = records.builder().copy(&record, &properties, topic, queue_id)?;
        let fields = RecordFields {
            sys_flag,
            reconsume_times,
            prepared_transaction_offset,
            ..*copy.fields()
        };
        match records.write_record(&NewRecord::new(fields)?, topic, queue_id) {
            // The messages of an inner batch have moved one by one.
            Err(error) if error.status() == Status::BatchIllegal => {
                let (items, compression_bits) = encode_as_only_item(&record, &[])?;
                let of_content = record.sys_flag_of_content() & !sys_flag::TRANSACTION_TYPE;
                write_batch(records, &items, of_content | compression_bits)
            }
            appended => appended,
        }
    };
    writer.log.append_internal(Limits::None, Finish::Commit, |records| {
        writer.track_job_copy(|| write(records))
    })
}
