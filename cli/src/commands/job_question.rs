//! What the tool and the page ask before a change. What the store would refuse fails here already.

use std::path::Path;

use cairnlog::bindings::JobChange;
use cairnlog::{Backlog, ConsumerOffsets, JobInfo, JobState, StoreOptions, StoreReader};

use super::steering::{ANY_GROUP, Change};
use super::{filters, job_row};
use crate::command_store::with_store;
use crate::failure::Failure;
use crate::open;
use crate::plural::counted;

#[derive(Default)]
pub(super) struct Question {
    pub(super) text: String,
    /// The number of jobs that it names.
    pub(super) count: u64,
    /// These two limit a change of many jobs to the named ones.
    pub(super) log_end: Option<u64>,
    pub(super) running_ids: Vec<String>,
}

impl Question {
    pub(super) fn about(
        mut change: Change<'_>,
        dir: &Path,
        options: &StoreOptions,
    ) -> Result<Self, Failure> {
        let reader = open::queues(dir, options)?;
        let log_end = Some(reader.max_offset().get());
        let mut running_ids = Vec::new();
        let mut noun = if let Change::Cancel(_, noun) = change { noun } else { "job" };
        if let Change::All(how, jobs) = &mut change {
            jobs.before = log_end;
            noun = jobs.noun;
            if *how != JobChange::Retry {
                running_ids = jobs.running_ids(&reader)?;
            }
        }
        check(change, &reader, dir)?;
        let count = count(change, &reader, dir, options)?;
        let later = matches!(change, Change::Unsubscribe(..) | Change::ForgetFilter(..));
        let sentences = [
            Some(change.effect()),
            time(change, &reader)?,
            Some(concerns(count, noun)),
            later.then(|| "It also concerns all later ones.".to_owned()),
        ];
        let text = sentences.into_iter().flatten().collect::<Vec<_>>().join(" ");
        Ok(Self { text, count, log_end, running_ids })
    }
}

/// The sentence with which a question names its number.
pub(super) fn concerns(count: u64, noun: &str) -> String {
    format!("This concerns {} now.", counted(count, noun))
}

pub(super) fn is_paused_as_a_whole(offsets: &ConsumerOffsets, group: &str) -> bool {
    offsets.paused_topics(group).iter().any(|topic| topic == "*")
}

pub(super) fn has_worker(reader: &StoreReader, group: &str, topic: &str) -> Result<bool, Failure> {
    let has_topic = reader.workers(group)?.iter().any(|it| it.topics.iter().any(|it| it == topic));
    Ok(has_topic
        || reader
            .filters()?
            .iter()
            .any(|it| it.has_consumer && it.group == group && it.topic == topic))
}

fn check(change: Change<'_>, reader: &StoreReader, dir: &Path) -> Result<(), Failure> {
    let why = match change {
        Change::Resume(group, Some(_))
            if is_paused_as_a_whole(&ConsumerOffsets::read(dir)?, group) =>
        {
            format!("group {group} is paused with all its topics; resume the group")
        }
        Change::Unsubscribe(group, topic) if has_worker(reader, group, topic)? => {
            format!("group {group} has consumers for topic {topic}; close them first")
        }
        Change::RunSeries(topic, key)
            if reader.busy_series(Some(topic))?.iter().any(|series| series.key == key) =>
        {
            format!("the last run of the series {key} is unfinished, and its runs must not overlap")
        }
        _ => return Ok(()),
    };
    Err(Failure::Failed(why))
}

/// The number of jobs that a change concerns now.
pub(super) fn count(
    change: Change<'_>,
    reader: &StoreReader,
    dir: &Path,
    options: &StoreOptions,
) -> Result<u64, Failure> {
    let sum = |group, topic, count: fn(Backlog) -> u64| {
        let rows = reader.backlogs_of(Some(group), topic);
        rows.map(|rows| rows.iter().map(|row| count(row.counts)).sum())
    };
    Ok(match change {
        Change::Pause(group, topic) | Change::Resume(group, topic) => {
            sum(group, topic, |it| it.ready + it.scheduled)?
        }
        Change::Unsubscribe(group, topic) => sum(group, Some(topic), |it| it.unfinished())?,
        Change::ForgetFilter(group, topic, filter) => {
            let rows = filters::rows(reader, Some(group), Some(topic))?;
            let own = rows.iter().filter(|row| row["filter"] == filter.trim());
            own.filter_map(|row| row["exclusive"].as_u64()).sum()
        }
        Change::All(how, jobs) => with_store(dir, options, |store| {
            if store.is_log_alone() { jobs.count_in_log(reader) } else { jobs.dry_run(store, how) }
        })?,
        // The messages of an inner batch share an id.
        Change::RetryOne(group, id) | Change::DeleteDeadLetter(group, id) => {
            reader.dead_letters(group)?.iter().filter(|it| it.0 == id).count().max(1) as u64
        }
        Change::Cancel(id, _) => {
            let job = reader.job(ANY_GROUP, id)?;
            job.map_or(1, |job| job.message.record().message_count().into())
        }
        Change::SkipRun(_) | Change::RunSeries(..) | Change::EndSeries(..) => 1,
    })
}

/// A sentence with the time of the scheduled job that a change concerns, and with its series.
fn time(change: Change<'_>, reader: &StoreReader) -> Result<Option<String>, Failure> {
    Ok(match change {
        Change::RetryOne(group, id) => reader.job(group, id)?.as_ref().and_then(due),
        Change::Cancel(id, _) | Change::SkipRun(id) => {
            reader.job(ANY_GROUP, id)?.as_ref().and_then(due)
        }
        Change::RunSeries(topic, key) | Change::EndSeries(topic, key, _) => {
            let series = reader.series(Some(topic))?.into_iter().find(|it| it.key == key);
            let missing = || format!("topic {topic} has no series with the key {key}");
            let next_ms = series.ok_or_else(|| Failure::Failed(missing()))?.next_run_ms;
            Some(format!("Its next run is due at {}.", job_row::readable_time(next_ms)))
        }
        _ => None,
    })
}

/// A sentence with the time of a job and with its series, if it is scheduled.
pub(super) fn due(job: &JobInfo) -> Option<String> {
    let time = job_row::readable_time(job.due_ms);
    let topic = &job.topic;
    (job.state == JobState::Scheduled).then(|| match job_row::series_key(job) {
        Some(key) => format!("It is the run of the series {key} of topic {topic} at {time}."),
        None => format!("It is due at {time}."),
    })
}
