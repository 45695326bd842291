//! Appends the records that end the wait of a job, and tells brokers what waits.
//!
//! A job with a delay or a time waits in queue 0 of the topic `rmq_sys_wheel_timer`, as in the
//! timer of RocketMQ 5. One with a delay level waits in the schedule topic. Each has properties
//! with the queue that it is meant for.

mod batch;
mod cancel;
mod export;
mod keep;
mod level_export;
mod series;
mod timer_export;
mod timer_log;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairnlog_log::internals::read_at;

pub(crate) use cancel::{Cancellation, SeriesBy, cancel};
use export::{Export, Format};
pub(super) use keep::{add_live, keep_before};
pub(crate) use series::{every, skip_run};
pub(crate) use timer_export::{take_timer_state, timer_state};

use super::ScheduleCounts;
use super::append::deliver;
use super::query::{DelayQuery, DelayedList};
use crate::files::codec::RecordView;
use crate::files::codec::properties::table::properties_that_are;
use crate::files::codec::properties::{
    PROPERTY_DELIVER_MS, PROPERTY_DUE, PROPERTY_EXPIRES, PROPERTY_JOB, PROPERTY_SENDER,
    PROPERTY_UNIQUE_KEY, with_values,
};
use crate::jobs::{Job, JobProperties, Table};
use crate::options::RetentionRule;
use crate::options::delay_levels::timer_interval;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::Mutex;
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;
use crate::writer::Writer;

/// The number of jobs that are appended before others get the lock of the table.
const JOBS_PER_BATCH: usize = 256;
/// The time to wait after the first failure. Each further failure doubles it.
const FIRST_PAUSE_MS: u64 = 1000;
const MAX_PAUSE_MS: u64 = 60_000;
const FORMATS: [Format; 2] = [timer_export::FORMAT, level_export::FORMAT];

/// Delivers the jobs of a store.
#[derive(Debug, Default)]
pub(super) struct Timer {
    /// After a failure: the length of the backoff, and the monotonic time at which it ends.
    pause: Mutex<(u64, u64)>,
    exports: Mutex<[Export; 2]>,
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
        let mut pause = self.pause.lock();
        let now = writer.clock.monotonic_ms();
        if now < pause.1 {
            return Some(Duration::from_millis(pause.1 - now));
        }
        let delivered = self.counts().delivered;
        let wait_ms = match writer
            .with_job_table_and_time(|table, now_ms| self.deliver_due(writer, table, now_ms))
        {
            Ok(wait_ms) => wait_ms,
            Err(error) => {
                if error.status() != Status::StoreClosed {
                    tracing::warn!(%error, "a delayed message cannot be delivered yet");
                }
                let doubled = if self.counts().delivered > delivered { 0 } else { pause.0 * 2 };
                let pause_ms = doubled.clamp(FIRST_PAUSE_MS, MAX_PAUSE_MS);
                *pause = (pause_ms, now.saturating_add(pause_ms));
                return Some(Duration::from_millis(pause_ms));
            }
        };
        *pause = (0, 0);
        let mut exports = self.exports.lock();
        let exports = exports.iter_mut().zip(&FORMATS);
        let export_in_ms = exports.filter_map(|(it, format)| it.write_in_time(writer, format));
        export_in_ms.chain(wait_ms).min().map(Duration::from_millis)
    }

    /// Forgets the exports that wait for a sync, because they keep files of the job table open.
    pub(super) fn drop_exports(&self) {
        *self.exports.lock() = Default::default();
    }

    /// Delivers one batch of jobs. Returns the time until the next one is due.
    fn deliver_due(&self, writer: &Writer, table: &mut Table, now_ms: i64) -> Result<Option<u64>> {
        let Some(first_ms) = table.first_due_ms()? else { return Ok(None) };
        if first_ms > now_ms {
            return Ok(Some(first_ms.abs_diff(now_ms)));
        }
        for jobs in batch::split(&table.take_due(now_ms, JOBS_PER_BATCH)?) {
            let count = batch::deliver(writer, table, jobs)?;
            self.delivered.fetch_add(count as u64, Ordering::Relaxed);
            for job in &jobs[count..] {
                self.deliver_or_skip(writer, table, *job, now_ms)?;
            }
        }
        writer.jobs()?.read_new_records(table)?;
        Ok(table.first_due_ms()?.map(|next_ms| next_ms.max(now_ms).abs_diff(now_ms)))
    }

    /// Delivers one job, or skips it if it can never be delivered.
    fn deliver_or_skip(
        &self,
        writer: &Writer,
        table: &mut Table,
        job: Job,
        now_ms: i64,
    ) -> Result<()> {
        match deliver_job(writer, table, job, now_ms, None) {
            Ok(is_delivered) => self.delivered.fetch_add(is_delivered.into(), Ordering::Relaxed),
            Err(error) if can_be_cured(&error) || writer.jobs()?.is_damage(&error) => {
                return Err(error);
            }
            Err(error) => {
                let offset = job.offset;
                tracing::error!(%error, offset, "a delayed message is skipped");
                table.skip(job)?;
                self.undeliverable.fetch_add(1, Ordering::Relaxed)
            }
        };
        Ok(())
    }
}

/// Whether a failed delivery may succeed later. It cannot if the message itself is wrong or
/// damaged.
fn can_be_cured(error: &Error) -> bool {
    // A log file became shorter while the store was open. That is no reason to skip its messages.
    error.status() == Status::WrongFileSize || !matches!(error.status().code(), 1..100 | 300..400)
}

/// Saves the job table, and tells brokers exactly what waits. Call this when the log is durable to
/// its end, and nothing is appended any more.
pub(super) fn close(writer: &Writer) -> Result<()> {
    writer.jobs()?.close(|table| {
        if writer.log.is_copy() {
            return Ok(());
        }
        let clock = writer.clock_steps.hold();
        table.follow_clock_in_memory(&clock)?;
        FORMATS
            .map(|format| format.write_if_stale(writer, table, clock.now_ms))
            .into_iter()
            .collect()
    })
}

/// Appends a job to its queue. A series gets its next run first. Returns false for a run that is
/// skipped instead. The delivery gets the mark of `sender`.
fn deliver_job(
    writer: &Writer,
    table: &mut Table,
    job: Job,
    now_ms: i64,
    sender: Option<&str>,
) -> Result<bool> {
    let message = read_at(writer.log.files(), PhysicalOffset::new(job.offset))?;
    let record = message.record();
    let properties = JobProperties::of(&record);
    series::append_next_run(writer, table, job, &record, now_ms)?;
    if series::would_overlap(writer, table, &properties)? {
        let topic = &*properties.topic();
        tracing::info!(topic, "a run of a series is skipped, because the last one is unfinished");
        return writer.write_cancellation(table, job, None).map(|()| false);
    }
    with_delivery_changes(writer, table, job, &record, &properties, sender, |changes| {
        with_room(&record, changes, |changed| deliver(writer, &record, &properties, changed))
    })??;
    Ok(true)
}

/// Calls `apply` with the properties in which the delivery of a job differs from its record. The
/// delivery gets the mark of `sender`.
fn with_delivery_changes<T>(
    writer: &Writer,
    table: &Table,
    job: Job,
    record: &RecordView<'_>,
    properties: &JobProperties<'_>,
    sender: Option<&str>,
    apply: impl FnOnce(&[(&str, Option<&[u8]>)]) -> T,
) -> Result<T> {
    let id = gets_id(writer, job, record, properties).then(|| table.id_of(job, record, properties));
    let id = id.transpose()?;
    let times = moved_times(table, record, properties, job.due_ms)?;
    let dropped = properties_that_are!(NotDelivered);
    let mut changes = Vec::with_capacity(times.len() + dropped.len() + 3);
    changes.extend(times.iter().map(|(name, ms)| (*name, Some(ms.as_bytes()))));
    changes.extend(dropped.map(|name| (name, None)));
    changes.push((PROPERTY_SENDER, sender.map(str::as_bytes)));
    changes.extend(properties.caller_key.map(|key| (PROPERTY_UNIQUE_KEY, Some(key))));
    changes.extend(id.as_ref().map(|id| (PROPERTY_JOB, Some(id.as_bytes()))));
    Ok(apply(&changes))
}

/// Delivers a job before its time. For the run of a series, delivers one more run instead. The
/// first record gets the mark of `sender`. Does not wait for a sync.
pub(crate) fn deliver_now(
    writer: &Writer,
    table: &mut Table,
    job: Job,
    record: &RecordView<'_>,
    now_ms: i64,
    sender: Option<&str>,
) -> Result<()> {
    let properties = JobProperties::of(record);
    if series::would_overlap(writer, table, &properties)? {
        let what = "the last run of the series is unfinished, and its runs must not overlap";
        return Err(Error::new(Status::InvalidArgument, what));
    }
    if properties.every.is_none() {
        let mut job = job;
        job.due_ms = job.due_ms.min(now_ms);
        return deliver_job(writer, table, job, now_ms, sender).map(drop);
    }
    if job.due_ms <= now_ms {
        // This can fail after it has appended the next run. The timer then delivers the due one.
        return writer.after_change(deliver_job(writer, table, job, now_ms, sender).map(drop));
    }
    let run = series::NewRun { due_ms: now_ms, replaces: None, sender };
    let extra = series::append_run(writer, table, record, run, now_ms)?;
    writer.jobs()?.read_new_records(table)?;
    let extra = table.at(extra.physical_offset.get())?;
    let Some(extra) = extra else { return Ok(()) };
    writer.after_change(deliver_job(writer, table, extra, now_ms, None).map(drop))
}

/// Whether the delivery of a job gets its id. In a plain log, that of a delay level has the bytes
/// that RocketMQ gives it, unless a rule needs the id, or only the id can tell its store host.
fn gets_id(
    writer: &Writer,
    job: Job,
    record: &RecordView<'_>,
    properties: &JobProperties<'_>,
) -> bool {
    let is_job_queue = writer.options.retention_rule == RetentionRule::Jobs;
    let changes_host = writer.log.builder().host_of_copy(record) != record.store_host();
    !job.is_level || is_job_queue || properties.rule.is_some() || changes_host
}

/// Calls `append` with the changed properties of a record. If they leave no room for the last
/// changes, these are not made.
fn with_room<T>(
    record: &RecordView<'_>,
    mut changes: &[(&str, Option<&[u8]>)],
    append: impl Fn(&[u8]) -> Result<T>,
) -> Result<T> {
    loop {
        match (append(&with_values(record.own_properties_raw(), changes)), changes.split_last()) {
            (Err(error), Some((_, fewer))) if is_too_long(&error) => changes = fewer,
            (appended, _) => return appended,
        }
    }
}

fn is_too_long(error: &Error) -> bool {
    [Status::PropertiesTooLarge, Status::MessageTooLarge].contains(&error.status())
}

/// The properties with the times of a job that is due at `due_ms`. Empty if its record has them.
fn moved_times(
    table: &Table,
    record: &RecordView<'_>,
    properties: &JobProperties<'_>,
    due_ms: i64,
) -> Result<Vec<(&'static str, String)>> {
    let is_level = record.topic_bytes() == SCHEDULE_TOPIC.as_bytes();
    let end_ms = properties.expires_ms;
    let stored_ms = if is_level {
        end_ms.map(|_| table.levels.due_ms(record)).transpose()?
    } else {
        properties.due_ms()
    };
    let by_ms = due_ms.saturating_sub(stored_ms.unwrap_or(due_ms));
    if by_ms == 0 {
        return Ok(Vec::new());
    }
    let due_ms = (!is_level).then_some(due_ms);
    let times = [
        (PROPERTY_DELIVER_MS, due_ms),
        (PROPERTY_DUE, due_ms.map(|due_ms| timer_interval(due_ms.saturating_sub(1)))),
        (PROPERTY_EXPIRES, end_ms.map(|end_ms| end_ms.saturating_add(by_ms))),
    ];
    Ok(times.into_iter().filter_map(|(name, ms)| Some((name, ms?.to_string()))).collect())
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
    let count = topics.count(topic);
    let number = topic.and_then(|topic| topics.number(topic));
    let is_other = |job: &Job| number.is_some_and(|number| job.topic != number);
    let wanted = table.by_due().filter(|job| !job.as_ref().is_ok_and(is_other));
    for job in wanted.take(limit.min(usize::try_from(count).unwrap_or(usize::MAX))) {
        let job = job?;
        list.add(job.due_ms, job.offset, limit);
    }
    list.count = count;
    Ok(list)
}
