//! `topics`: lists the topics and queues, and what they contain, or purges or deletes a topic.

use std::collections::BTreeSet;
use std::ops::Range;

use cairnlog::{QueueOffset, Store, StoreOptions, Topics};
use serde::Serialize;

use super::group_jobs::{self, BacklogRow};
use super::groups;
use crate::arguments::TopicList;
use crate::command_store::with_store;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::plural::counted;
use crate::queues::Queues;
use crate::sys::interrupt;
use crate::{names, open, question};

pub(crate) fn run(command: &TopicList, options: &StoreOptions) -> Outcome {
    match command.changed() {
        Some(topic) => remove(command, topic, options),
        None => list(command, options),
    }
}

/// Purges or deletes a topic.
fn remove(command: &TopicList, topic: &str, options: &StoreOptions) -> Outcome {
    let backlogs = group_jobs::backlogs(&open::queues(&command.dir, options)?, None, Some(topic))?;
    let deletes = command.delete.is_some();
    if !deletes && backlogs.is_empty() {
        names::check_topic(&command.dir, options, topic, None)?;
    }
    if !command.yes && question::can_ask() {
        backlogs.iter().map(BacklogRow::to_string).for_each(|line| report(&line));
        let counts = backlogs.iter().map(|row| row.counts.unfinished() + row.counts.dead);
        let jobs = counted(counts.sum::<u64>(), "job");
        let what = if deletes { "with all its jobs" } else { "of all its jobs" };
        let verb = if deletes { "Delete" } else { "Purge" };
        if !question::ask(&format!(
            "In all, that is {jobs}. {verb} topic {topic} {what} and dead letters?"
        ))? {
            return Err(Failure::Failed("nothing was deleted".to_owned()));
        }
    }
    let text = with_store(&command.dir, options, |store| -> Result<_, Failure> {
        let has_queues = store.has_queues_if(|log| {
            Store::check_purge(topic)?;
            Ok(Topics::read(log.dir)?.get(topic).is_some() || log.has_topic(topic)?)
        })?;
        if !deletes {
            if has_queues {
                store.purge_topic(topic)?;
            }
            Ok(format!("topic {topic} is purged"))
        } else if has_queues && store.delete_topic(topic)? {
            Ok(format!("topic {topic} is deleted"))
        } else {
            Ok(format!("there is no topic {topic}"))
        }
    })?;
    Output::only_line(text)
}

fn list(command: &TopicList, options: &StoreOptions) -> Outcome {
    let configs = Topics::read(&command.dir)?;
    let queues = Queues::open(&command.dir, options)?;
    let mut output = Output::new();
    output.begin_table(
        command.json,
        "topic queue_id first_offset next_offset messages last_store_timestamp perm read_queues \
         write_queues",
    )?;
    for topic in names(&queues, &configs)? {
        rows(&queues, &configs, &topic)?.iter().try_for_each(|row| output.row(row))?;
    }
    output.flush()?;
    if queues.may_lack_queues {
        report(
            "a broker wrote this store last, so queues without files in consumequeue/ are not \
             shown; `cairnlog verify` finds their messages",
        );
    }
    queues.check()
}

/// All topics, also those that have settings but no queue yet.
pub(crate) fn names(queues: &Queues, configs: &Topics) -> Result<BTreeSet<String>, Failure> {
    let mut names: BTreeSet<_> = configs.names().into_iter().collect();
    for topic in queues.topics()? {
        if !names.contains(&topic) && !is_deleted(queues, configs, &topic)? {
            names.insert(topic);
        }
    }
    Ok(names)
}

/// A deleted topic keeps the files of its queues.
fn is_deleted(queues: &Queues, configs: &Topics, topic: &str) -> Result<bool, Failure> {
    let ranges = groups::ranges_of(queues, topic)?;
    let is_deleted =
        |(id, range): &(i32, Range<QueueOffset>)| configs.is_deleted(topic, *id, range.end.get());
    Ok(!ranges.is_empty() && ranges.iter().all(is_deleted))
}

/// One row for each queue of a topic.
pub(crate) fn rows<'a>(
    queues: &Queues,
    configs: &Topics,
    topic: &'a str,
) -> Result<Vec<QueueRow<'a>>, Failure> {
    let config = configs.get(topic);
    let mut queue_ids: Vec<_> = queues.ids_of(topic)?.into_iter().map(Some).collect();
    if queue_ids.is_empty() && config.is_some() {
        queue_ids.push(None);
    }
    let row = |queue_id: Option<i32>| {
        interrupt::check()?;
        let range = queue_id.map(|queue_id| queues.range(topic, queue_id)).transpose()?;
        let last_store_timestamp = queue_id
            .zip(range.as_ref())
            .and_then(|(queue_id, range)| queues.last_ms(topic, queue_id, range.end));
        Ok(QueueRow {
            topic,
            queue_id,
            first_offset: range.as_ref().map(|range| range.start),
            next_offset: range.as_ref().map(|range| range.end),
            messages: range.map_or(0, |range| range.end - range.start),
            last_store_timestamp,
            perm: config.as_ref().map(|config| config.perm),
            read_queues: config.as_ref().map(|config| config.read_queue_nums),
            write_queues: config.as_ref().map(|config| config.write_queue_nums),
        })
    };
    queue_ids.into_iter().map(row).collect()
}

#[derive(Serialize)]
pub(crate) struct QueueRow<'a> {
    topic: &'a str,
    queue_id: Option<i32>,
    first_offset: Option<u64>,
    next_offset: Option<u64>,
    messages: u64,
    last_store_timestamp: Option<i64>,
    perm: Option<i32>,
    read_queues: Option<i32>,
    write_queues: Option<i32>,
}
