//! Jobs that wait in the timer of RocketMQ 5, as long as their producers like.
//!
//! Their records are in queue 0 of the topic `rmq_sys_wheel_timer`. Each has properties with its
//! due time and the queue that it is meant for. The [job table](crate::log::jobs) says which of
//! them wait. This module appends the records that end a wait, and tells brokers what waits.

mod cancel;
mod export;
mod keep;
mod series;
mod timer_log;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub(crate) use cancel::{SeriesBy, cancel};
use export::Export;
pub(crate) use export::{take_timer_state, timer_state};
pub(super) use keep::{add_live, keep_before};
use parking_lot::Mutex;
pub(crate) use series::every;

use super::append::deliver;
use super::query::{DelayQuery, DelayedList};
use super::{ScheduleCounts, can_be_cured};
use crate::files::codec::RecordView;
use crate::files::codec::properties::{
    PROPERTY_CALLER_KEY, PROPERTY_DELIVER_MS, PROPERTY_DUE, PROPERTY_ENDS, PROPERTY_EXPIRES,
    PROPERTY_JOB, PROPERTY_OWN_DELAY, PROPERTY_SENDER, PROPERTY_UNIQUE_KEY, with_values,
};
use crate::log::commit_log::read_at;
use crate::log::jobs::{Job, JobProperties, Table};
use crate::log::writer::Writer;
use crate::options::delay_levels::timer_interval;
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The number of jobs that are appended before others get the lock of the table.
const JOBS_PER_TURN: usize = 256;
/// The time to wait after the first failure. Each further failure doubles it.
const FIRST_PAUSE_MS: u64 = 1000;
const MAX_PAUSE_MS: u64 = 60_000;

/// Delivers the jobs of a store.
#[derive(Debug, Default)]
pub(super) struct Timer {
    /// After a failure: the length of the backoff, and the monotonic time at which it ends.
    pause: Mutex<(u64, u64)>,
    export: Mutex<Export>,
    delivered: AtomicU64,
    undeliverable: AtomicU64,
}

impl Timer {
    /// How many jobs were delivered or skipped since the store was opened.
    pub(super) fn counts(&self) -> ScheduleCounts {
        ScheduleCounts {
            delivered: self.delivered.load(Ordering::Relaxed),
            undeliverable: self.undeliverable.load(Ordering::Relaxed),
        }
    }

    /// Delivers the jobs that are due. Returns how long there is nothing to do. `None` means until
    /// the next append.
    pub(super) fn round(&self, writer: &Writer) -> Option<Duration> {
        writer.jobs().ok().filter(|jobs| jobs.may_have_jobs())?;
        let (mut pause, now) = (self.pause.lock(), writer.clock.monotonic_ms());
        if now < pause.1 {
            return Some(Duration::from_millis(pause.1 - now));
        }
        let delivered = self.counts().delivered;
        let wait_ms =
            match writer.with_jobs(|table, now_ms| self.deliver_due(writer, table, now_ms)) {
                Ok(wait_ms) => wait_ms,
                Err(error) => {
                    if error.status() != Status::StoreClosed {
                        tracing::warn!(%error, "a message of the timer cannot be delivered yet");
                    }
                    let doubled = if self.counts().delivered > delivered { 0 } else { pause.0 * 2 };
                    let pause_ms = doubled.clamp(FIRST_PAUSE_MS, MAX_PAUSE_MS);
                    *pause = (pause_ms, now.saturating_add(pause_ms));
                    return Some(Duration::from_millis(pause_ms));
                }
            };
        *pause = (0, 0);
        let export_in_ms = self.export.lock().write_in_time(writer);
        wait_ms.into_iter().chain(export_in_ms).min().map(Duration::from_millis)
    }

    /// Delivers one turn of jobs. Returns the time until the next one is due.
    fn deliver_due(&self, writer: &Writer, table: &mut Table, now_ms: i64) -> Result<Option<u64>> {
        let Some(first_ms) = table.first_due_ms()? else { return Ok(None) };
        if first_ms > now_ms {
            return Ok(Some(first_ms.abs_diff(now_ms)));
        }
        let due = table.by_due().take_while(|job| !job.as_ref().is_ok_and(|it| it.due_ms > now_ms));
        for job in due.take(JOBS_PER_TURN).collect::<Result<Vec<_>>>()? {
            match deliver_job(writer, table, job, now_ms) {
                Ok(is_delivered) => {
                    self.delivered.fetch_add(is_delivered.into(), Ordering::Relaxed)
                }
                Err(error) if can_be_cured(&error) || writer.jobs()?.is_damage(&error) => {
                    return Err(error);
                }
                Err(error) => {
                    let offset = job.offset;
                    tracing::error!(%error, offset, "a message of the timer is skipped");
                    table.remove(job)?;
                    self.undeliverable.fetch_add(1, Ordering::Relaxed)
                }
            };
        }
        writer.jobs()?.read_new_records(table)?;
        Ok(table.first_due_ms()?.map(|next_ms| next_ms.max(now_ms).abs_diff(now_ms)))
    }
}

/// Saves the job table, and tells brokers exactly what waits. Call this when the log is durable to
/// its end, and nothing is appended any more.
pub(super) fn close(writer: &Writer) -> Result<()> {
    writer.jobs()?.close(|table| {
        if writer.log.is_copy() {
            return Ok(());
        }
        let clock = writer.jumps.hold();
        table.follow_clock_in_memory(clock.jumps())?;
        export::write_if_stale(writer, table, clock.now_ms)
    })
}

/// Appends a job to its queue. A series gets its next run first. Returns false for a run that is
/// skipped instead.
fn deliver_job(writer: &Writer, table: &mut Table, job: Job, now_ms: i64) -> Result<bool> {
    let message = read_at(writer.log.queue(), PhysicalOffset::new(job.offset))?;
    let record = message.record();
    let properties = JobProperties::of(&record);
    series::append_next_run(writer, table, job, &record, now_ms)?;
    if series::would_overlap(writer, table, &properties)? {
        let topic = &*properties.topic();
        tracing::info!(topic, "a run of a series is skipped, because the last one is unfinished");
        return writer.write_markers(table, job, None).map(|()| false);
    }
    let id = table.id_of(job, &record, &properties)?;
    let times = moved_times(&record, &properties, job.due_ms);
    let mut changes: Vec<_> = times.iter().map(|(name, ms)| (*name, Some(ms.as_bytes()))).collect();
    let dropped = [PROPERTY_OWN_DELAY, PROPERTY_SENDER, PROPERTY_ENDS, PROPERTY_CALLER_KEY];
    changes.extend(dropped.map(|name| (name, None)));
    changes.extend(properties.caller_key.map(|key| (PROPERTY_UNIQUE_KEY, Some(key))));
    changes.push((PROPERTY_JOB, Some(id.as_bytes())));
    with_room(&record, &changes, |properties| {
        writer.for_jobs(|| deliver(writer, &message, properties))
    })?;
    writer.after_async_append().map(|()| true)
}

/// Calls `append` with the changed properties of a record. If they leave no room for the last
/// changes, these are not made.
fn with_room<T>(
    record: &RecordView<'_>,
    mut changes: &[(&str, Option<&[u8]>)],
    append: impl Fn(&[u8]) -> Result<T>,
) -> Result<T> {
    loop {
        let too_long = [Status::PropertiesTooLarge, Status::MessageTooLarge];
        match (append(&with_values(record.own_properties_raw(), changes)), changes.split_last()) {
            (Err(error), Some((_, fewer))) if too_long.contains(&error.status()) => changes = fewer,
            (appended, _) => return appended,
        }
    }
}

/// The properties with the times of a job that is due at `due_ms`. Empty if its record has them.
fn moved_times(
    record: &RecordView<'_>,
    properties: &JobProperties<'_>,
    due_ms: i64,
) -> Vec<(&'static str, String)> {
    let by_ms = due_ms.saturating_sub(properties.due_ms().unwrap_or(due_ms));
    if by_ms == 0 {
        return Vec::new();
    }
    let end_ms = record.property(PROPERTY_EXPIRES).and_then(|end| end.parse::<i64>().ok());
    let times = [
        (PROPERTY_DELIVER_MS, Some(due_ms)),
        (PROPERTY_DUE, Some(timer_interval(due_ms.saturating_sub(1)))),
        (PROPERTY_EXPIRES, end_ms.map(|end_ms| end_ms.saturating_add(by_ms))),
    ];
    times.into_iter().filter_map(|(name, ms)| Some((name, ms?.to_string()))).collect()
}

/// The number of waiting jobs that a query wants, and the first ones.
pub(super) fn list(table: &Table, query: &DelayQuery<'_>) -> Result<DelayedList> {
    let DelayQuery { topic, key, limit } = *query;
    let mut list = DelayedList::default();
    if let Some(key) = key {
        table.with_key(topic, key)?.iter().for_each(|job| list.add(job.due_ms, job.offset, limit));
        return Ok(list);
    }
    let topics = &table.summary.topics;
    let (count, number) = (topics.count(topic), topic.and_then(|topic| topics.number(topic)));
    let is_other = |job: &Job| number.is_some_and(|number| job.topic != number);
    let wanted = table.by_due().filter(|job| !job.as_ref().is_ok_and(is_other));
    for job in wanted.take(limit.min(usize::try_from(count).unwrap_or(usize::MAX))) {
        let job = job?;
        list.add(job.due_ms, job.offset, limit);
    }
    list.count = count;
    Ok(list)
}
