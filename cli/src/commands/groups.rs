//! `groups`: shows how far each group has consumed, or sets its offsets. [`group_jobs`] has the
//! options for jobs and dead letters.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::ops::Range;
use std::path::Path;

use cairnlog::{
    ConsumerOffsets, JobSet, LogReader, MessageView, QueueOffset, ReadRequest, ReadableStore,
    Store, StoreOptions, TimeBoundary, Topics,
};
use serde_json::json;

use super::group_row::{GroupRow, QUEUE_COLUMNS};
use super::steering::{self, Change};
use super::{cluster_groups, group_jobs, job_report, jobs};
use crate::arguments::{Groups, ResetTo};
use crate::command_store::{CommandStore, with_store};
use crate::failure::{Failure, Outcome, report};
use crate::log_search::LogSearch;
use crate::output::Output;
use crate::queues::Queues;
use crate::rocketmq::{PROPERTY_STORED, RETRY_TOPIC_PREFIX};
use crate::snapshot::Wanted;
use crate::sys::interrupt;
use crate::{names, open};

pub(crate) fn run(command: &Groups, options: &StoreOptions) -> Outcome {
    if let (Some(to), Some(group), Some(topic)) = (command.reset_to, &command.group, &command.topic)
    {
        with_store(&command.dir, options, |store| {
            store.has_queues_if(|log| {
                targets_in_log(log, topic, command.queue, to)?;
                Ok(Store::check_group(group).map(|()| true)?)
            })?;
            reset(store, command, (group, topic), to)
        })?;
    }
    let only_lists = command.reset_to.is_some() || !command.writes() && command.job.is_none();
    if only_lists && Store::is_cluster(&command.dir) {
        return cluster_groups::print(command, options);
    }
    if command.backlog {
        return group_jobs::print_backlogs(command, options);
    }
    let Some(group) = command.group.as_deref() else { return list(command, options) };
    if let Some(id) = &command.job {
        return job_report::print_state(command, options, group, id);
    }
    if let Some(id) = command.retry_dead_letter.as_ref().or(command.delete_dead_letter.as_ref()) {
        return group_jobs::remove_dead_letter(command, options, group, id);
    }
    if command.unsubscribe
        && let Some(topic) = command.topic.as_deref()
    {
        let change = Change::Unsubscribe(group, topic);
        jobs::confirm(&command.dir, options, change, command.yes)?;
        let done = with_store(&command.dir, options, |store| change.apply(store))?;
        return steering::print(command.json, done);
    }
    if command.dead_letters {
        return group_jobs::print_dead_letters(command, options, group);
    }
    if !command.retry_dead_letters && !command.delete {
        return list(command, options);
    }
    let (object, text) = if command.delete {
        let was_known = with_store(&command.dir, options, |store| -> Result<_, Failure> {
            Ok(store.has_queues_if(|log| log.has_group(group))? && store.delete_group(group)?)
        })?;
        let text = if was_known {
            format!("group {group} is deleted")
        } else {
            format!("there is no group {group}")
        };
        (json!({ "group": group, "deleted": u8::from(was_known) }), text)
    } else {
        let topic = command.topic.as_deref();
        let count = with_store(&command.dir, options, |it| retry_dead_letters(it, group, topic))?;
        let text = format!("group {group} gets {count} dead letters again");
        (json!({ "group": group, "retried": count }), text)
    };
    group_jobs::print_result(command, &object, &text)
}

/// Retries the dead letters of one topic or of all, and returns their number.
pub(super) fn retry_dead_letters(
    store: &mut CommandStore,
    group: &str,
    topic: Option<&str>,
) -> Result<u64, Failure> {
    // The dead-letter topic itself has all of them.
    let topic = topic.filter(|topic| topic.strip_prefix("%DLQ%") != Some(group));
    let has_queues = store.has_queues_if(|log| {
        Store::check_group(group).and(topic.map_or(Ok(()), Store::check_topic))?;
        log.has_dead_letters(group)
    })?;
    Ok(match topic {
        _ if !has_queues => 0,
        Some(topic) => store.retry_jobs(group, topic, JobSet::Dead)?,
        None => store.retry_dead_letters(group)?,
    })
}

/// Sets a group's offsets. If the offset for one queue is invalid, changes none.
fn reset(store: &Store, command: &Groups, owner: (&str, &str), to: ResetTo) -> Outcome {
    let (group, topic) = owner;
    open::wait_dispatched(store)?;
    let targets = targets(store, &command.dir, topic, command.queue, to)?;
    // A broker moves no jobs, and decides when it saves offsets.
    let is_cluster = Store::is_cluster(&command.dir);
    for (queue_id, target) in &targets {
        let is_first = store.queue_range(topic, *queue_id)?.is_some_and(|it| it.start == *target);
        if is_first && !is_cluster && matches!(to, ResetTo::First | ResetTo::TimeMs(_)) {
            // This tells the beginning of an empty queue from its end.
            store.commit_offset(group, topic, *queue_id, QueueOffset::new(0))?;
        }
        store.commit_offset(group, topic, *queue_id, *target)?;
    }
    if is_cluster {
        return Ok(());
    }
    let before_ms = match to {
        ResetTo::Last => i64::MAX,
        ResetTo::TimeMs(time_ms) => time_ms,
        ResetTo::First | ResetTo::Offset(_) => return Ok(store.persist_offsets()?),
    };
    open::wait_dispatched(store)?;
    let settings = Topics::read(&command.dir)?;
    let retries = format!("{RETRY_TOPIC_PREFIX}{group}");
    for moved in targets.iter().filter_map(|(id, _)| settings.moved_queue(&retries, topic, *id)) {
        skip_moved(store, group, (&retries, moved), before_ms)?;
    }
    Ok(store.persist_offsets()?)
}

/// Skips the first jobs in a queue of moved jobs, as far as their topic got them before a time.
fn skip_moved(store: &Store, group: &str, queue: (&str, i32), before_ms: i64) -> Outcome {
    let (topic, queue_id) = queue;
    let from = store.consumer_offset(group, topic, queue_id)?.unwrap_or_default();
    let mut next = from.to_i64();
    let end = loop {
        let batch = store.read(&ReadRequest::new(topic, queue_id, next))?;
        let stays = |job: &&MessageView| {
            let stored_ms = job.property(PROPERTY_STORED).and_then(|time| time.parse().ok());
            stored_ms.is_none_or(|stored_ms: i64| stored_ms >= before_ms)
        };
        match batch.messages().iter().find(stays) {
            Some(job) => break job.queue_offset(),
            None if batch.next_offset() > next => next = batch.next_offset(),
            None => break QueueOffset::new(next.unsigned_abs()),
        }
    };
    if end > from {
        store.commit_offset(group, topic, queue_id, end)?;
    }
    Ok(())
}

/// The queue offsets that a position stands for, in one queue of a topic or in all.
pub(crate) fn targets(
    store: &ReadableStore,
    dir: &Path,
    topic: &str,
    queue: Option<i32>,
    to: ResetTo,
) -> Result<Vec<(i32, QueueOffset)>, Failure> {
    let mut ranges = Vec::new();
    for queue_id in store.queues_of(topic)? {
        ranges.extend(store.queue_range(topic, queue_id)?.map(|range| (queue_id, range)));
    }
    choose_targets(dir, topic, ranges, queue, to, &|queue_id, time_ms| {
        Ok(store.offset_at_time(topic, queue_id, time_ms, TimeBoundary::Lower)?)
    })
}

/// Like [`targets`], for a store of the log alone.
pub(crate) fn targets_in_log(
    log: LogSearch<'_>,
    topic: &str,
    queue: Option<i32>,
    to: ResetTo,
) -> Result<Vec<(i32, QueueOffset)>, Failure> {
    let queues = Queues::open(log.dir, log.options)?;
    let mut ranges = ranges_of(&queues, topic)?;
    for (queue_id, end) in Store::queue_ends_at_removal(log.dir, topic) {
        // Retention has removed all messages of such a queue.
        if ranges.iter().all(|(known, _)| *known != queue_id) {
            ranges.push((queue_id, end..end));
        }
    }
    let snapshot = log.snapshot()?;
    choose_targets(log.dir, topic, ranges, queue, to, &|queue_id, time_ms| {
        let wanted = Wanted {
            topic: Some(topic),
            queue_id: Some(queue_id),
            from_time: Some(time_ms),
            ..Wanted::default()
        };
        let first = snapshot.first(&wanted, &mut |_| true)?;
        let end = QueueOffset::new(queues.range(topic, queue_id)?.end);
        Ok(Some(first.map_or(end, |first| first.queue_offset())))
    })
}

/// `at_time` finds the first queue offset of a queue with a store time, or a later one.
fn choose_targets(
    dir: &Path,
    topic: &str,
    ranges: QueueRanges,
    queue: Option<i32>,
    to: ResetTo,
    at_time: &dyn Fn(i32, i64) -> Result<Option<QueueOffset>, Failure>,
) -> Result<Vec<(i32, QueueOffset)>, Failure> {
    if ranges.is_empty() {
        return Err(Failure::Failed(names::no_topic(dir, topic)));
    }
    let mut targets = Vec::new();
    for (queue_id, range) in ranges {
        if queue.is_some_and(|wanted| wanted != queue_id) {
            continue;
        }
        let target = match to {
            ResetTo::First => range.start,
            ResetTo::Last => range.end,
            ResetTo::Offset(offset) => QueueOffset::new(offset),
            ResetTo::TimeMs(time_ms) => at_time(queue_id, time_ms)?.unwrap_or(range.start),
        };
        if !(range.start..=range.end).contains(&target) {
            let what = format!("cannot set the queue offset in {topic} queue {queue_id}");
            let why = format!(
                "expected {} to {}, found {target}; write @ before a time",
                range.start, range.end
            );
            return Err(Failure::failed(what, why));
        }
        targets.push((queue_id, target));
    }
    if targets.is_empty() {
        return Err(Failure::failed(topic, "the topic has no such queue"));
    }
    Ok(targets)
}

fn list(command: &Groups, options: &StoreOptions) -> Outcome {
    // Read the offsets before the queues. Otherwise a group could seem to be past the end of a
    // queue.
    let offsets = open::offsets(&command.dir)?;
    let queues = Queues::open(&command.dir, options)?;
    let retries = queues.log.as_ref().map(LogReader::waiting_retries).transpose()?;
    let retries = retries.unwrap_or_default();
    let mut output = Output::new();
    output.begin_table(command.json, QUEUE_COLUMNS)?;
    let is_wanted =
        |wanted: &Option<String>, name: &str| wanted.as_ref().is_none_or(|wanted| wanted == name);
    let mut is_empty = true;
    for group in offsets.groups() {
        if !is_wanted(&command.group, &group) {
            continue;
        }
        for row in rows(&offsets, &retries, &group, |topic| ranges_of(&queues, topic))? {
            if is_wanted(&command.topic, &row.topic)
                && command.queue.is_none_or(|wanted| wanted == row.queue_id)
            {
                is_empty = false;
                output.row(&row)?;
            }
        }
    }
    // Scripts expect one table.
    if io::stdout().is_terminal() && !command.json && command.queue.is_none() {
        output.line("")?;
        group_jobs::write_backlogs(command, &queues, &mut output)?;
    }
    output.flush()?;
    if is_empty && let Some(name) = command.group.as_ref().or(command.topic.as_ref()) {
        let is_group = command.group.is_some() && !offsets.groups().contains(name);
        let (what, name) = match &command.topic {
            Some(topic) if !is_group => ("topic", topic),
            _ => ("group", name),
        };
        report(&format!("{}: no offsets are stored for {what} {name}", command.dir.display()));
    }
    queues.check()
}

/// One row for each queue of a group. `retries` is from [`LogReader::waiting_retries`].
pub(crate) fn rows(
    offsets: &ConsumerOffsets,
    retries: &BTreeMap<String, u64>,
    group: &str,
    ranges_of: impl FnMut(&str) -> Result<QueueRanges, Failure>,
) -> Result<Vec<GroupRow>, Failure> {
    let waiting = retries.get(&format!("{RETRY_TOPIC_PREFIX}{group}")).unwrap_or(&0);
    let progress = offsets.progress(group, *waiting, ranges_of)?;
    Ok(progress.into_iter().map(|progress| GroupRow::new(group, progress)).collect())
}

/// The queues of a topic, each with its first and its next queue offset.
pub(crate) type QueueRanges = Vec<(i32, Range<QueueOffset>)>;

pub(crate) fn ranges_of(queues: &Queues, topic: &str) -> Result<QueueRanges, Failure> {
    interrupt::check()?;
    let range_of = |queue_id| {
        let Range { start, end } = queues.range(topic, queue_id)?;
        Ok((queue_id, QueueOffset::new(start)..QueueOffset::new(end)))
    };
    queues.ids_of(topic)?.into_iter().map(range_of).collect()
}
