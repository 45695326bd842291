//! `groups`: shows how far each group has consumed, or sets its offsets. [`jobs`] has the
//! options for jobs and dead letters.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::ops::Range;
use std::path::Path;

use cairnlog::{
    ConsumerOffsets, LogReader, QueueOffset, ReadableStore, Store, StoreOptions, TimeBoundary,
    Topics,
};
use serde_json::json;

use super::group_row::{GroupRow, QUEUE_COLUMNS};
use super::{cluster_groups, jobs};
use crate::arguments::{Groups, ResetTo};
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::queues::Queues;
use crate::rocketmq::RETRY_TOPIC_PREFIX;
use crate::sys::interrupt;
use crate::{names, open};

pub(crate) fn run(command: &Groups, options: &StoreOptions) -> Outcome {
    if let (Some(to), Some(group), Some(topic)) = (command.reset_to, &command.group, &command.topic)
    {
        let store = open::maintained(&command.dir, options)?;
        reset(&store, command, (group, topic), to)?;
        store.close()?;
    }
    let only_lists = command.reset_to.is_some() || !command.writes() && command.job.is_none();
    if only_lists && Store::is_cluster(&command.dir) {
        return cluster_groups::print(command, options);
    }
    if command.backlog {
        return jobs::print_backlogs(command, options);
    }
    let Some(group) = command.group.as_deref() else { return list(command, options) };
    if let Some(id) = &command.job {
        return jobs::print_state(command, options, group, id);
    }
    if let Some(id) = command.retry_dead_letter.as_ref().or(command.delete_dead_letter.as_ref()) {
        return jobs::remove_dead_letter(command, options, group, id);
    }
    if command.dead_letters {
        return jobs::print_dead_letters(command, options, group);
    }
    if !command.retry_dead_letters && !command.delete {
        return list(command, options);
    }
    let (object, text) = if command.delete {
        let was_known = jobs::with_store(&command.dir, options, |it| it.delete_group(group))?;
        let text = match was_known {
            true => format!("group {group} is deleted"),
            false => format!("there is no group {group}"),
        };
        (json!({ "group": group, "deleted": u8::from(was_known) }), text)
    } else {
        let count = jobs::with_store(&command.dir, options, |it| it.retry_dead_letters(group))?;
        let text = format!("group {group} gets {count} dead letters again");
        (json!({ "group": group, "retried": count }), text)
    };
    jobs::print_result(command, &object, &text)
}

/// Sets a group's offsets. If the offset for one queue is invalid, changes none.
fn reset(store: &Store, command: &Groups, owner: (&str, &str), to: ResetTo) -> Outcome {
    let (group, topic) = owner;
    open::wait_dispatched(store)?;
    let targets = targets(store, &command.dir, topic, command.queue, to)?;
    for (queue_id, target) in &targets {
        store.commit_offset(group, topic, *queue_id, *target)?;
    }
    // A broker decides when it saves offsets.
    if Store::is_cluster(&command.dir) {
        return Ok(());
    }
    if matches!(to, ResetTo::Last) {
        let (settings, retry_topic) =
            (Topics::read(&command.dir)?, format!("{RETRY_TOPIC_PREFIX}{group}"));
        for moved in
            targets.iter().filter_map(|(id, _)| settings.moved_queue(&retry_topic, topic, *id))
        {
            store.commit_offset(
                group,
                &retry_topic,
                moved,
                store.next_queue_offset(&retry_topic, moved),
            )?;
        }
    }
    Ok(store.persist_offsets()?)
}

/// The queue offsets that a position stands for, in one queue of a topic or in all.
pub(crate) fn targets(
    store: &ReadableStore,
    dir: &Path,
    topic: &str,
    queue: Option<i32>,
    to: ResetTo,
) -> Result<Vec<(i32, QueueOffset)>, Failure> {
    let queues = store.queues_of(topic)?;
    if queues.is_empty() {
        return Err(Failure::Failed(names::no_topic(dir, topic)));
    }
    let mut targets = Vec::new();
    for queue_id in queues {
        if queue.is_none_or(|wanted| wanted == queue_id)
            && let Some(range) = store.queue_range(topic, queue_id)?
        {
            let target = match to {
                ResetTo::First => range.start,
                ResetTo::Last => range.end,
                ResetTo::Offset(offset) => QueueOffset::new(offset),
                ResetTo::TimeMs(time) => store
                    .offset_at_time(topic, queue_id, time, TimeBoundary::Lower)?
                    .unwrap_or(range.start),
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
        jobs::write_backlogs(command, &queues, &mut output)?;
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
