//! What `groups` lists of a cluster, which has no files to read.

use cairnlog::{MessageView, ReadRequest, Store, StoreOptions};

use super::group_jobs::{self, BACKLOG_COLUMNS, BacklogRow};
use super::group_row::{GroupRow, QUEUE_COLUMNS};
use crate::arguments::Groups;
use crate::command_store::with_store;
use crate::failure::{Outcome, report};
use crate::output::Output;
use crate::rocketmq::DEAD_LETTER_TOPIC_PREFIX;

pub(super) fn print(command: &Groups, options: &StoreOptions) -> Outcome {
    let mut output = Output::new();
    let is_wanted = |group: &str, topic: &str| {
        command.group.as_ref().is_none_or(|wanted| wanted == group)
            && command.topic.as_ref().is_none_or(|wanted| wanted == topic)
    };
    let (groups, rows) = with_store(&command.dir, options, |store| -> cairnlog::Result<_> {
        let mut groups = store.groups()?;
        groups.retain(|group| command.group.as_ref().is_none_or(|wanted| wanted == group));
        let rows = match (command.backlog, command.dead_letters, &command.group) {
            (true, ..) => Rows::Backlogs(store.backlogs()?.into_iter().map(Into::into).collect()),
            (_, true, Some(group)) => Rows::DeadLetters(dead_letters(store, group)?),
            _ => Rows::Queues(queues(store, &groups)?),
        };
        Ok((groups, rows))
    })?;
    match &rows {
        Rows::Backlogs(rows) => {
            output.begin_table(command.json, BACKLOG_COLUMNS)?;
            let wanted = |it: &&BacklogRow| is_wanted(it.group.as_deref().unwrap_or(""), &it.topic);
            rows.iter().filter(wanted).try_for_each(|row| output.row(row))?;
        }
        Rows::DeadLetters(letters) => {
            group_jobs::write_dead_letters(command, letters, &mut output)?
        }
        Rows::Queues(rows) => {
            output.begin_table(command.json, QUEUE_COLUMNS)?;
            let wanted = |it: &&GroupRow| {
                is_wanted(&it.group, &it.topic) && command.queue.is_none_or(|id| id == it.queue_id)
            };
            rows.iter().filter(wanted).try_for_each(|row| output.row(row))?;
        }
    }
    if groups.is_empty()
        && let Some(group) = command.group.as_ref()
    {
        report(&format!("the cluster has no offsets for group {group}"));
    }
    output.flush()
}

enum Rows {
    Backlogs(Vec<BacklogRow>),
    DeadLetters(Vec<(String, String, MessageView)>),
    Queues(Vec<GroupRow>),
}

fn queues(store: &Store, groups: &[String]) -> cairnlog::Result<Vec<GroupRow>> {
    let mut rows = Vec::new();
    for group in groups {
        rows.extend(store.group_progress(group)?.into_iter().map(|it| GroupRow::new(group, it)));
    }
    Ok(rows)
}

/// Those that were not retried, each with the id and the first topic of its job.
fn dead_letters(
    store: &Store,
    group: &str,
) -> cairnlog::Result<Vec<(String, String, MessageView)>> {
    let topic = format!("{DEAD_LETTER_TOPIC_PREFIX}{group}");
    let mut letters = Vec::new();
    for queue_id in store.queues_of(&topic)? {
        let Some(range) = store.queue_range(&topic, queue_id)? else { continue };
        let retried = store.consumer_offset(group, &topic, queue_id)?.unwrap_or_default();
        let mut next = retried.max(range.start).to_i64();
        while next < range.end.to_i64() {
            let batch = store.read(&ReadRequest::new(&topic, queue_id, next))?;
            next = batch.next_offset().max(next + 1);
            letters.extend(batch.into_messages().into_iter().map(|letter| {
                let text = |name| letter.property(name).unwrap_or_default().into_owned();
                (text("ORIGIN_MESSAGE_ID"), text("RETRY_TOPIC"), letter)
            }));
        }
    }
    Ok(letters)
}
