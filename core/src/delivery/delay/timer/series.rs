//! Series of recurring jobs. One run of a series waits. Its property `CAIRN_EVERY` has the
//! schedule, and its first key names the series.
//!
//! The next run is appended before the one that is due is delivered. So no crash ends a series.

use std::time::{Duration, UNIX_EPOCH};

use cairnlog_log::internals::{Finish, Limits, find_at};

use super::{deliver_job, moved_times, with_room};
use crate::collections::Sort;
use crate::delivery::delay::every::Recurrence;
use crate::files::codec::RecordView;
use crate::files::codec::inherited::own_properties;
use crate::files::codec::properties::table::properties_that_are;
use crate::files::codec::properties::{PROPERTY_ENDS, PROPERTY_SENDER, PROPERTY_UNIQUE_KEY};
use crate::files::codec::record::{NewRecord, RecordFields};
use crate::jobs::{Job, JobProperties, Rule, Table};
use crate::runtime::error::Result;
use crate::types::message::{Due, Message};
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::AppendResult;
use crate::writer::{Extras, Writer, repeated};

/// Begins or replaces the series of a topic and a key, unless it has this schedule and message.
/// Returns the position of its waiting run. Does not wait for a sync.
pub(crate) fn every(
    writer: &Writer,
    recurrence: &Recurrence,
    key: &str,
    message: &Message<'_>,
) -> Result<AppendResult> {
    let mut keys = vec![key];
    keys.extend(message.keys.iter().filter(|other| **other != key));
    let properties = own_properties(message)?;
    let message = Message { keys: &keys, properties: &properties, ..*message };
    writer.with_job_table_and_time(|table, now_ms| {
        let next_ms = recurrence.next_ms(now_ms, now_ms)?;
        let (mut same, mut others) = runs_of(writer, table, recurrence, &message)?;
        // A run that is due would have come, had the store been open.
        while let Some(due) = others.first().filter(|job| job.due_ms <= now_ms) {
            deliver_job(writer, table, *due, now_ms, None)?;
            writer.jobs()?.read_new_records(table)?;
            (same, others) = runs_of(writer, table, recurrence, &message)?;
        }
        let appended = same.map(Ok).unwrap_or_else(|| {
            let due = Due::At(UNIX_EPOCH + Duration::from_millis(next_ms.unsigned_abs()));
            let replaces = others.last().map(|job| job.offset);
            let schedule = Some(&*recurrence.text);
            let rule = Rule::of_series(&message);
            let extras = Extras { schedule, rule, replaces };
            writer.write_first_run(&Message { due, ..message }, extras, now_ms)
        })?;
        others.into_iter().try_for_each(|job| writer.write_cancellation(table, job, None))?;
        Ok(appended)
    })
}

/// The waiting runs of the series that the first key of a message names: the position of the last
/// one with this schedule and message, and those with others in the order in which they are due.
fn runs_of(
    writer: &Writer,
    table: &Table,
    recurrence: &Recurrence,
    message: &Message<'_>,
) -> Result<(Option<AppendResult>, Vec<Job>)> {
    let key = message.keys.first().map_or(&[][..], |key| key.as_bytes());
    let mut same = None;
    let mut runs = table.of_series(message.topic, key)?;
    runs.order_by(|job| job.due_ms);
    runs.retain(|job| {
        let found = find_at(writer.log.files(), job.offset);
        let found = found.filter(|found| recurrence.has_made(&found.record(), message));
        found.map(|found| same = Some(repeated(&found.record()))).is_none()
    });
    Ok((same, runs))
}

/// Whether a run that is due must be skipped, because the last one is unfinished.
pub(super) fn would_overlap(
    writer: &Writer,
    table: &mut Table,
    run: &JobProperties<'_>,
) -> Result<bool> {
    if run.rule != Some(Rule::NoOverlap) {
        return Ok(false);
    }
    let Some(key) = run.series() else {
        return Ok(false);
    };
    Ok(writer.jobs()?.holder(table, &run.topic(), Rule::NoOverlap, key)?.is_some())
}

/// Appends the run after one that is due, unless that is no run, or the next one waits already.
pub(super) fn append_next_run(
    writer: &Writer,
    table: &Table,
    job: Job,
    record: &RecordView<'_>,
    now_ms: i64,
) -> Result<()> {
    let Some(due_ms) = time_of_next_run(table, job, record, now_ms)? else { return Ok(()) };
    let run = NewRun { due_ms, replaces: None, sender: None };
    append_run(writer, table, record, run, now_ms).map(drop)
}

/// Cancels the waiting run with an id, and lets its series continue. Returns false if there is no
/// such run. The first record gets the mark of `sender`. Does not wait for a sync.
pub(crate) fn skip_run(writer: &Writer, id: &str, sender: Option<&str>) -> Result<bool> {
    writer.with_job_table_and_time(|table, now_ms| {
        let Some(message) = table.records_with(id)?.pop() else { return Ok(false) };
        let record = message.record();
        let Some(job) = table.at(record.physical_offset().get())? else { return Ok(false) };
        if JobProperties::of(&record).every.is_none() {
            return Ok(false);
        }
        let Some(due_ms) = time_of_next_run(table, job, &record, now_ms)? else {
            return writer.write_cancellation(table, job, sender).map(|()| true);
        };
        // One record ends this run and begins the next. Only brokers need the markers.
        let run = NewRun { due_ms, replaces: Some(job.offset), sender };
        append_run(writer, table, &record, run, now_ms)?;
        writer.after_change(writer.write_cancellation(table, job, None)).map(|()| true)
    })
}

/// `None` if a job is no run, if the next run waits already, or if the schedule has no later time.
fn time_of_next_run(
    table: &Table,
    job: Job,
    record: &RecordView<'_>,
    now_ms: i64,
) -> Result<Option<i64>> {
    let properties = JobProperties::of(record);
    let Some(schedule) = properties.every.map(String::from_utf8_lossy) else { return Ok(None) };
    let runs = properties.series().map(|key| table.of_series(&properties.topic(), key));
    if runs.transpose()?.into_iter().flatten().any(|other| other.due_ms > job.due_ms) {
        return Ok(None);
    }
    let next_ms = Recurrence::of_property(&schedule).and_then(|it| it.next_ms(job.due_ms, now_ms));
    if let Err(error) = &next_ms {
        tracing::error!(%error, offset = job.offset, "a recurring message ends");
    }
    Ok(next_ms.ok())
}

/// How a run differs from the one before it.
#[derive(Debug, Clone, Copy)]
pub(super) struct NewRun<'a> {
    pub(super) due_ms: i64,
    /// The physical offset of the waiting run that it ends.
    pub(super) replaces: Option<u64>,
    pub(super) sender: Option<&'a str>,
}

/// Appends a run like the one in a record.
pub(super) fn append_run(
    writer: &Writer,
    table: &Table,
    record: &RecordView<'_>,
    NewRun { due_ms, replaces, sender }: NewRun<'_>,
    now_ms: i64,
) -> Result<AppendResult> {
    let key = writer.keys.next(now_ms);
    let times = moved_times(table, record, &JobProperties::of(record), due_ms)?;
    let mut changes: Vec<_> = times.iter().map(|(name, ms)| (*name, Some(ms.as_bytes()))).collect();
    changes.extend(properties_that_are!(NotInNextRun).map(|name| (name, None)));
    let replaces = replaces.map(|offset| offset.to_string());
    changes.push((PROPERTY_ENDS, replaces.as_deref().map(str::as_bytes)));
    changes.push((PROPERTY_SENDER, sender.map(str::as_bytes)));
    changes.push((PROPERTY_UNIQUE_KEY, Some(key.as_bytes())));
    with_room(record, &changes, |properties| {
        let copy = writer.log.builder().copy(record, properties, TIMER_TOPIC, 0)?;
        let fields = RecordFields { born_timestamp_ms: None, ..*copy.fields() };
        writer.log.append_internal(Limits::None, Finish::Commit, |records| {
            records.write_record(&NewRecord::new(fields)?, TIMER_TOPIC, 0)
        })
    })
}
