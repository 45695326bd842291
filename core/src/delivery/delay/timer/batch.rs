//! Delivers several jobs under one hold of the append lock. They are published together, so the
//! dispatcher and the consumers are woken once for all of them.
//!
//! A batch is not atomic. Each job has the record that it would get alone, so after a crash the log
//! tells which ones still wait. A batch also decides nothing about a failure: it ends before that
//! job, and the caller delivers the rest one by one.

use std::borrow::Cow;
use std::ops::Range;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Finish, Limits, read_at};

use super::with_delivery_changes;
use crate::delivery::delay::append::destination;
use crate::files::codec::RecordView;
use crate::files::codec::properties::with_values;
use crate::files::codec::record::{LogRecord, NewRecord};
use crate::jobs::{Job, JobProperties, OwnDelivery, Table};
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;
use crate::writer::Writer;

/// The waiting records of a batch have at most this size, unless it is only one. So other threads
/// that append do not wait long.
const BATCH_BYTES: u64 = 32 << 10;

/// Divides jobs into batches, in their order.
pub(super) fn split(mut jobs: &[Job]) -> impl Iterator<Item = &[Job]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = jobs.iter().take_while(|job| {
            bytes += u64::from(job.size_bytes);
            bytes <= BATCH_BYTES
        });
        jobs.split_off(..fitting.count().max(1))
    })
}

/// Delivers the first jobs of a batch, and returns their number. Stops before the run of a series,
/// and before a job whose delivery fails.
pub(super) fn deliver(writer: &Writer, table: &mut Table, jobs: &[Job]) -> Result<usize> {
    let read = |job: &Job| read_at(writer.log.files(), PhysicalOffset::new(job.offset)).ok();
    let messages = collect_while(jobs.iter().map(read));
    let prepare = |(job, message)| Delivery::new(writer, table, job, message);
    let deliveries = collect_while(jobs.iter().copied().zip(&messages).map(prepare));
    let records = collect_while(deliveries.iter().map(|delivery| delivery.record(writer)));
    let mut written = Vec::with_capacity(records.len());
    if let Err(error) = append(writer, &records, &mut written) {
        // A failed commit fences the store.
        writer.log.check_usable()?;
        let written = written.len();
        tracing::debug!(%error, written, "the other jobs of a batch are delivered one by one");
    }
    let own = deliveries.iter().zip(&written).map(|(it, written)| OwnDelivery {
        job: it.job,
        waited: &it.waited,
        stored: &it.stored,
        written,
    });
    writer.jobs()?.apply_own_deliveries(table, &own.collect::<Vec<_>>())?;
    Ok(written.len())
}

/// Appends each record to its topic, up to the first failure. Adds where they are in the log to
/// `written`.
fn append(
    writer: &Writer,
    deliveries: &[(&str, NewRecord<'_>)],
    written: &mut Vec<Range<u64>>,
) -> Result<()> {
    let Some((last, others)) = deliveries.split_last() else { return Ok(()) };
    let bytes = deliveries.iter().map(|(_, record)| u64::from(record.size_bytes())).sum();
    writer.log.append_internal(Limits::OfOutcomes(bytes), Finish::Commit, |records| {
        writer.jobs()?.track_each(|track| {
            records.with_append_lock(|lock| {
                let mut write = |(topic, record): &(&str, NewRecord<'_>)| {
                    let appended = lock.write(record, topic, record.fields().queue_id)?;
                    track(&appended);
                    written.push(appended.physical_offset.get()..appended.end_offset().get());
                    Ok(appended)
                };
                others.iter().try_for_each(|delivery| write(delivery).map(drop))?;
                write(last)
            })
        })
    })?;
    Ok(())
}

/// The items before the first `None`.
fn collect_while<T>(items: impl ExactSizeIterator<Item = Option<T>>) -> Vec<T> {
    let mut collected = Vec::with_capacity(items.len());
    collected.extend(items.map_while(|item| item));
    collected
}

/// The parts of the record that delivers a job.
struct Delivery<'m> {
    job: Job,
    waited: RecordView<'m>,
    stored: JobProperties<'m>,
    topic: Cow<'m, str>,
    queue_id: i32,
    properties: Vec<u8>,
}

impl<'m> Delivery<'m> {
    /// `None` for the run of a series, and after a failure.
    fn new(writer: &Writer, table: &Table, job: Job, message: &'m MessageView) -> Option<Self> {
        let waited = message.record();
        let stored = JobProperties::of(&waited);
        if stored.every.is_some() {
            return None;
        }
        let (topic, queue_id) = destination(&stored).ok()?;
        let properties =
            with_delivery_changes(writer, table, job, &waited, &stored, None, |changes| {
                with_values(waited.own_properties_raw(), changes)
            });
        Some(Self { job, waited, stored, topic, queue_id, properties: properties.ok()? })
    }

    /// The topic and the record. `None` if the record is too long.
    fn record(&self, writer: &Writer) -> Option<(&str, NewRecord<'_>)> {
        let Self { waited, topic, queue_id, properties, .. } = self;
        Some((topic, writer.log.builder().due(waited, properties, topic, *queue_id).ok()?))
    }
}
