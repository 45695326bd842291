//! Cancels jobs that wait for their time.

use cairnlog_log::MessageView;
use cairnlog_log::internals::find_at;

use crate::collections::Sort;
use crate::jobs::{Identity, Job, JobProperties, Table};
use crate::runtime::error::Result;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC, is_retry_topic};
use crate::writer::Writer;

/// The runs whose ids stand for their series.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SeriesBy {
    /// Each run of which the log has a record.
    AnyRun,
    /// The id of a run that has been delivered stands for this run alone.
    ScheduledRun,
}

/// A call that cancels jobs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cancellation<'a> {
    pub(crate) topic: &'a str,
    /// A key or an id.
    pub(crate) key: &'a str,
    /// One record of each job that counts gets this mark and the flag 0.
    pub(crate) sender: Option<&'a str>,
    /// The jobs that were appended from this physical offset on stay.
    pub(crate) before: u64,
}

impl<'a> Cancellation<'a> {
    pub(crate) fn new(topic: &'a str, key: &'a str, sender: Option<&'a str>) -> Self {
        Self { topic, key, sender, before: u64::MAX }
    }
}

/// Cancels scheduled jobs, and returns their number. Does not wait for a sync.
pub(crate) fn cancel(
    writer: &Writer,
    table: &Table,
    Cancellation { topic, key, sender, before }: Cancellation<'_>,
    series_by: SeriesBy,
) -> Result<u64> {
    let mut named = table.with_key(Some(topic), key)?;
    named.extend(with_id(writer, table, topic, key, series_by)?);
    // A series can be older than its next run.
    let is_run = |job: Job| {
        let message = find_at(writer.log.files(), job.offset);
        message.is_some_and(|it| JobProperties::of(&it.record()).every.is_some())
    };
    let mut found = Vec::new();
    for job in named {
        if table.first_offset(&job)? < before || is_run(job) {
            found.push(job);
        }
    }
    // To revoke a retry would cancel its job in the other groups, too.
    found.retain(|job| !job.is_level || !is_retry_topic(topic));
    found.order_by(|job| job.offset);
    found.dedup();
    writer.check_room(found.len() as u64, 0)?;
    found.iter().try_for_each(|job| writer.write_cancellation(table, *job, sender))?;
    Ok(found.len() as u64)
}

/// The job of a topic that has an id. If it is a run of a series, also a later run that waits.
fn with_id(
    writer: &Writer,
    table: &Table,
    topic: &str,
    id: &str,
    series_by: SeriesBy,
) -> Result<Vec<Job>> {
    let Some((host, offset)) = table.decode_id(id)? else { return Ok(Vec::new()) };
    let waiting = table.with_id(offset.get())?.into_iter();
    let mut records: Vec<_> =
        waiting.filter_map(|job| find_at(writer.log.files(), job.offset)).collect();
    if let SeriesBy::AnyRun = series_by {
        records.extend(table.records_of(offset.get())?);
    }
    let mut found = Vec::new();
    for record in records.iter().map(MessageView::record) {
        let properties = JobProperties::of(&record);
        let is_named = [TIMER_TOPIC, SCHEDULE_TOPIC].contains(&&*record.topic())
            || properties.first_offset() == Some(offset.get());
        if is_named && properties.topic() == topic && Identity::host_at(&record, offset) == host {
            found.extend(table.at(record.physical_offset().get())?);
            let runs = properties.series().map(|key| table.of_series(topic, key));
            found.extend(runs.transpose()?.into_iter().flatten());
        }
    }
    Ok(found)
}
