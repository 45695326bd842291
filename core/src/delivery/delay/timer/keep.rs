//! Appends waiting jobs, results, unique keys and the rows of outboxes again before retention
//! deletes their log files.

use std::time::Duration;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Limits, read_at};

use super::{JOBS_PER_BATCH, is_too_long, moved_times, with_room};
use crate::delivery::delay::LiveBytes;
use crate::delivery::delay::append::append_again;
use crate::files::clock::HeldClock;
use crate::files::codec::properties::{
    PROPERTY_BEGIN, PROPERTY_EARLIER_BOOT, PROPERTY_ENDS, PROPERTY_JOB, PROPERTY_OWN_DELAY,
    PROPERTY_ROLLED, with_values,
};
use crate::jobs::{Job, JobProperties, KIND_FILE, KIND_KEYS, OutboxRecord, Table};
use crate::options::delay_levels::{encode_own_delay, with_begin};
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;
use crate::writer::Writer;

/// What an outbox or one of its rows takes in a control record, about.
const OUTBOX_BYTES: u64 = 64;

/// Adds the jobs that wait, the keys and results that count, and the unconfirmed rows. Others get
/// the lock of the table in between.
pub(in crate::delivery::delay) fn add_live(writer: &Writer, live: &mut LiveBytes) -> Result<()> {
    let end = live.end();
    if !writer.jobs()?.may_have_before(end) {
        return Ok(());
    }
    let files = loop {
        if let Some(files) = writer.with_job_table_and_time(|table, _| table.rows_by_file(end))? {
            break files;
        }
    };
    files.iter().for_each(|rows| live.add_delayed(rows.start, rows.count, rows.bytes));
    let mut keys = Vec::new();
    let mut next = Some(0);
    while let Some(from) = next {
        next = writer.with_job_table_and_time(|table, now_ms| {
            keys.clear();
            table.visit_live_keys(from..end, now_ms, |offset, bytes| keys.push((offset, bytes)))
        })?;
        keys.iter().for_each(|(offset, bytes)| live.add_key(*offset, *bytes));
    }
    let of_outboxes = writer.with_job_table_and_time(|table, _| {
        let mut records = Vec::new();
        for (outbox, control) in table.outboxes()? {
            records.extend(table.unconfirmed_records(outbox)?.into_iter().chain([control]));
        }
        Ok(records)
    })?;
    of_outboxes.into_iter().for_each(|offset| live.add_key(offset, OUTBOX_BYTES));
    Ok(())
}

/// Appends again what is live in the records before a physical offset. The copies may not be
/// durable yet.
pub(in crate::delivery::delay) fn keep_before(writer: &Writer, end: u64) -> Result<()> {
    if !writer.jobs()?.may_have_before(end) {
        return Ok(());
    }
    let mut next = Some(0);
    while let Some(from) = next {
        next = writer.with_job_table_and_clock(|table, clock| {
            let jobs: Vec<_> =
                table.by_offset(from..end).take(JOBS_PER_BATCH).collect::<Result<_>>()?;
            jobs.iter().try_for_each(|job| copy(writer, table, *job, clock))?;
            Ok(jobs.last().map(|last| last.offset + 1))
        })?;
    }
    writer.with_job_table_and_clock(Table::limit_copies)?;
    keep_results(writer, end)?;
    next = Some(0);
    while let Some(from) = next {
        next = writer.with_job_table_and_time(|table, now_ms| {
            let Some((body, next)) = table.keys_record(from..end, now_ms)? else { return Ok(None) };
            writer.write_control(KIND_KEYS, &body, now_ms).map(|()| Some(next))
        })?;
    }
    writer.with_job_table_and_time(|table, now_ms| {
        for (outbox, control) in table.outboxes()? {
            if table.unconfirmed_records(outbox)?.into_iter().chain([control]).any(|at| at < end) {
                // The new control records have all unconfirmed rows, so they replace all earlier
                // records.
                let confirmed = table.summary.position;
                let rows = table.unconfirmed(outbox)?;
                writer.write_outbox_record(&OutboxRecord { outbox, confirmed, rows }, now_ms)?;
            }
        }
        keep_timer_queue(writer, table, end, now_ms)
    })
}

/// The copies take over the keys of the results, so that no keys record gets them.
fn keep_results(writer: &Writer, end: u64) -> Result<()> {
    let mut next = Some(0);
    while let Some(from) = next {
        next = writer.with_job_table_and_time(|table, now_ms| {
            let (results, next) = table.results_in(from..end, now_ms, JOBS_PER_BATCH)?;
            for result in &results {
                let Some(record) = result.kept_at(now_ms) else { continue };
                if let Some(record) = read_unless_damaged(writer, record.physical_offset())? {
                    let times = (result.since_ms, result.ttl_ms);
                    let body = record.record().body();
                    writer.write_result(&result.key, body, times, Limits::None)?;
                }
            }
            Ok(next)
        })?;
    }
    Ok(())
}

/// A damaged record could not be used either, so it must not keep its file.
fn read_unless_damaged(writer: &Writer, offset: PhysicalOffset) -> Result<Option<MessageView>> {
    match read_at(writer.log.files(), offset) {
        Err(error) if [Status::Corruption, Status::NotARecord].contains(&error.status()) => {
            tracing::error!(%error, "a damaged delayed message or result is removed with its file");
            Ok(None)
        }
        read => read.map(Some),
    }
}

/// Appends a control record if the last record of the timer is before `end`, and a delivery is not.
/// Without a record of the timer, a rebuild would not search a plain log for the ids of such
/// deliveries.
fn keep_timer_queue(writer: &Writer, table: &Table, end: u64, now_ms: i64) -> Result<()> {
    let loses_queue = table.summary.newest.is_some_and(|newest| newest.offset < end);
    if loses_queue && table.summary.last_change >= end && !writer.jobs()?.parts.keeps_jobs {
        writer.write_control(KIND_FILE, b"[]", now_ms)?;
    }
    Ok(())
}

fn copy(writer: &Writer, table: &Table, job: Job, clock: &HeldClock<'_>) -> Result<()> {
    let Some(message) = read_unless_damaged(writer, PhysicalOffset::new(job.offset))? else {
        return Ok(());
    };
    let record = message.record();
    let properties = JobProperties::of(&record);
    let is_of_earlier_boot = (job.is_level || properties.is_relative())
        && (properties.is_of_earlier_boot || !clock.since(job.offset).is_of_boot);
    // The copy waits for the rest of the delay, if that is known.
    let mut wait = clock.now_ms.min(job.due_ms)..job.due_ms;
    if job.is_level && is_of_earlier_boot {
        let whole = table.unlimited_wait(job, &record, clock)?;
        wait = whole.due_ms.saturating_sub(whole.delay_ms)..whole.due_ms;
    }
    let times = moved_times(table, &record, &properties, wait.end)?;
    let mut changes: Vec<_> = times.iter().map(|(name, ms)| (*name, Some(ms.as_bytes()))).collect();
    let id = table.id_of(job, &record, &properties)?;
    changes.extend([(PROPERTY_ENDS, None), (PROPERTY_JOB, Some(id.as_bytes()))]);
    let original = is_of_earlier_boot.then(|| job.offset.to_string());
    changes.push((PROPERTY_EARLIER_BOOT, original.as_ref().map(String::as_bytes)));
    if job.is_level {
        // These properties are the first ones.
        let delay = encode_own_delay(Duration::from_millis(wait.end.abs_diff(wait.start)));
        let first = with_begin(&delay, Some(wait.start));
        changes.extend([PROPERTY_OWN_DELAY, PROPERTY_BEGIN].map(|it| (it, None)));
        let rest = with_values(record.own_properties_raw(), &changes);
        return match append_again(writer, &message, &[&first, &rest[..]].concat()) {
            // Its delay begins again, but it is not lost.
            Err(error) if is_too_long(&error) => {
                append_again(writer, &message, record.own_properties_raw())
            }
            appended => appended,
        };
    }
    let rolls = properties.rolls.unwrap_or(0).saturating_add(1).to_string();
    changes.push((PROPERTY_ROLLED, Some(rolls.as_bytes())));
    with_room(&record, &changes, |properties| append_again(writer, &message, properties))
}
