//! Appends waiting jobs, unique keys and the rows of outboxes again before retention deletes their
//! log files.

use std::time::Duration;

use super::{JOBS_PER_TURN, is_too_long, moved_times, with_room};
use crate::delivery::delay::LiveBytes;
use crate::delivery::delay::append::append_again;
use crate::files::codec::properties::{
    PROPERTY_BEGIN, PROPERTY_ENDS, PROPERTY_JOB, PROPERTY_OWN_DELAY, PROPERTY_ROLLED, with_values,
};
use crate::log::commit_log::read_at;
use crate::log::jobs::{Job, JobProperties, KEYS_NOTE, OutboxNote, Table};
use crate::log::writer::Writer;
use crate::options::delay_levels::{encode_own_delay, with_begin};
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// What an outbox or one of its rows takes in a note, about.
const OUTBOX_BYTES: u64 = 64;

/// Adds the jobs that wait, the keys that count, and the unconfirmed rows.
pub(in crate::delivery::delay) fn add_live(writer: &Writer, live: &mut LiveBytes) -> Result<()> {
    let before = live.clone();
    if !writer.jobs()?.may_have_before(live.end()) {
        return Ok(());
    }
    writer.with_jobs(|table, now_ms| {
        *live = before.clone();
        for job in table.by_offset(0..live.end()) {
            job.map(|job| live.add_delayed(job.offset, job.size_bytes))?;
        }
        for key in table.live_keys(0..live.end(), now_ms) {
            key.map(|(offset, bytes)| live.add_key(offset, bytes))?;
        }
        for (outbox, note) in table.outboxes()? {
            let records = table.unconfirmed_records(outbox)?.into_iter().chain([note]);
            records.for_each(|offset| live.add_key(offset, OUTBOX_BYTES));
        }
        Ok(())
    })
}

/// Appends again what is live in the records before a physical offset. The copies may not be
/// durable yet.
pub(in crate::delivery::delay) fn keep_before(writer: &Writer, end: u64) -> Result<()> {
    if !writer.jobs()?.may_have_before(end) {
        return Ok(());
    }
    let mut next = Some(0);
    while let Some(from) = next {
        next = writer.with_jobs(|table, now_ms| {
            let jobs: Vec<_> =
                table.by_offset(from..end).take(JOBS_PER_TURN).collect::<Result<_>>()?;
            jobs.iter().try_for_each(|job| copy(writer, table, *job, now_ms))?;
            Ok(jobs.last().map(|last| last.offset + 1))
        })?;
    }
    next = Some(0);
    while let Some(from) = next {
        next = writer.with_jobs(|table, now_ms| {
            let Some((body, next)) = table.keys_note(from..end, now_ms)? else { return Ok(None) };
            writer.write_note(KEYS_NOTE, &body, now_ms).map(|()| Some(next))
        })?;
    }
    writer.with_jobs(|table, now_ms| {
        for (outbox, note) in table.outboxes()? {
            if table.unconfirmed_records(outbox)?.into_iter().chain([note]).any(|at| at < end) {
                // The new notes have all unconfirmed rows, so they replace all earlier records.
                let (confirmed, rows) = (table.summary.position, table.unconfirmed(outbox)?);
                writer.write_outbox_note(&OutboxNote { outbox, confirmed, rows }, now_ms)?;
            }
        }
        Ok(())
    })
}

fn copy(writer: &Writer, table: &Table, job: Job, now_ms: i64) -> Result<()> {
    let message = match read_at(writer.log.queue(), PhysicalOffset::new(job.offset)) {
        Err(error) if [Status::Corruption, Status::NotARecord].contains(&error.status()) => {
            // It could not be delivered either.
            tracing::error!(%error, "a damaged delayed message is removed with its file");
            return Ok(());
        }
        read => read?,
    };
    let record = message.record();
    let properties = JobProperties::of(&record);
    let times = moved_times(table, &record, &properties, job.due_ms)?;
    let mut changes: Vec<_> = times.iter().map(|(name, ms)| (*name, Some(ms.as_bytes()))).collect();
    let id = table.id_of(job, &record, &properties)?;
    changes.extend([(PROPERTY_ENDS, None), (PROPERTY_JOB, Some(id.as_bytes()))]);
    if job.is_level {
        // The copy waits for the rest of the delay. These properties are the first ones.
        let begin_ms = now_ms.min(job.due_ms);
        let delay = encode_own_delay(Duration::from_millis(job.due_ms.abs_diff(begin_ms)));
        let first = with_begin(&delay, Some(begin_ms));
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
