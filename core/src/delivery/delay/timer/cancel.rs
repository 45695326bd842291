//! Cancels jobs that wait for their time.

use std::collections::BTreeMap;

use crate::log::commit_log::find_at;
use crate::log::jobs::{Job, JobProperties, Table};
use crate::log::writer::Writer;
use crate::runtime::error::Result;
use crate::types::offset::decode_offset_message_id;

/// Cancels the jobs of a topic that have a key or an id, and returns their number. The markers get
/// the mark of `sender`. Does not wait for their sync.
pub(crate) fn cancel(
    writer: &Writer,
    table: &Table,
    (topic, key): (&str, &str),
    sender: Option<&str>,
) -> Result<u64> {
    let found = table.with_key(Some(topic), key)?.into_iter();
    let mut found: BTreeMap<_, _> = found.map(|job| (job.offset, job)).collect();
    found.extend(with_id(writer, table, topic, key)?.into_iter().map(|job| (job.offset, job)));
    found.values().try_for_each(|job| writer.write_markers(table, *job, sender))?;
    Ok(found.len() as u64)
}

/// The job of a topic that has an id. If it is a run of a series, also a later run that waits.
fn with_id(writer: &Writer, table: &Table, topic: &str, id: &str) -> Result<Vec<Job>> {
    let Some((host, offset)) = decode_offset_message_id(id) else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for job in table.with_id(offset.get())? {
        let Some(message) = find_at(writer.log.queue(), job.offset) else { continue };
        let properties = JobProperties::of(&message.record());
        if properties.topic() == topic && message.store_host() == host {
            found.push(job);
            let runs = properties.series().map(|key| table.of_series(topic, key));
            found.extend(runs.transpose()?.into_iter().flatten());
        }
    }
    Ok(found)
}
