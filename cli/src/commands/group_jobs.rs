//! What `groups` says about jobs: their counts, and the dead letters.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::time::Duration;

use cairnlog::{
    Backlog, ConsumerOffsets, GroupBacklog, MessageView, PROPERTY_ERROR, Store, StoreOptions,
    StoreReader, Topics,
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::arguments::Groups;
use crate::command_store::with_store;
use crate::failure::{Failure, Outcome, report};
use crate::open;
use crate::output::Output;
use crate::queues::Queues;
use crate::record_json::ListedBody;
use crate::rocketmq::DEAD_LETTER_TOPIC_PREFIX;
use crate::sys::interrupt;

pub(super) const BACKLOG_COLUMNS: &str = "group topic ready running scheduled dead";

pub(super) fn print_backlogs(command: &Groups, options: &StoreOptions) -> Outcome {
    let offsets = open::offsets(&command.dir)?;
    let queues = Queues::open(&command.dir, options)?;
    let mut output = Output::new();
    write_backlogs(command, &queues, &mut output)?;
    output.flush()?;
    if let Some(group) = &command.group
        && !names(&offsets, &queues)?.contains(group)
    {
        report(&format!("{}: group {group} has had no consumer", command.dir.display()));
    }
    queues.check()
}

/// The groups of a store, and the deleted ones that still have dead letters.
pub(super) fn names(
    offsets: &ConsumerOffsets,
    queues: &Queues,
) -> Result<BTreeSet<String>, Failure> {
    let mut names: BTreeSet<_> = offsets.groups().into_iter().collect();
    for topic in queues.topics()? {
        if let Some(group) = topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX)
            && !names.contains(group)
            && queues.reader.dead_letters(group).is_ok_and(|letters| !letters.is_empty())
        {
            names.insert(group.to_owned());
        }
    }
    Ok(names)
}

pub(super) fn write_backlogs(command: &Groups, queues: &Queues, output: &mut Output) -> Outcome {
    let rows = backlogs(&queues.reader, command.group.as_deref(), command.topic.as_deref())?;
    output.begin_table(command.json, BACKLOG_COLUMNS)?;
    for row in rows.iter().filter(|row| row.paused && !command.json) {
        let group = row.group.as_deref().unwrap_or_default();
        report(&format!("group {group} is paused in topic {}", row.topic));
    }
    rows.iter().try_for_each(|row| output.row(row))
}

/// The counts of one group or of all, in one topic or in all.
pub(crate) fn backlogs(
    reader: &StoreReader,
    group: Option<&str>,
    topic: Option<&str>,
) -> Result<Vec<BacklogRow>, Failure> {
    Ok(reader.backlogs_of(group, topic)?.into_iter().map(Into::into).collect())
}

/// Prints the object with `--json`, and else the text.
pub(super) fn print_result(command: &Groups, object: &Value, text: &str) -> Outcome {
    let mut output = Output::new();
    output.summary(command.json, object, text)?;
    output.flush()
}

pub(super) fn print_dead_letters(command: &Groups, options: &StoreOptions, group: &str) -> Outcome {
    let offsets = open::offsets(&command.dir)?;
    let queues = Queues::open(&command.dir, options)?;
    let mut output = Output::new();
    let letters = queues.reader.dead_letters(group)?;
    write_dead_letters(command, &letters, &mut output)?;
    output.flush()?;
    if letters.is_empty() && !offsets.groups().iter().any(|name| name == group) {
        report(&format!("{}: there is no group {group}", command.dir.display()));
    }
    queues.check()
}

/// Each letter has the id and the first topic of its job.
pub(super) fn write_dead_letters(
    command: &Groups,
    letters: &[(String, String, MessageView)],
    output: &mut Output,
) -> Outcome {
    output.begin_table(command.json, "id topic store_timestamp attempts error")?;
    for (id, topic, message) in letters {
        interrupt::check()?;
        if command.topic.as_ref().is_some_and(|wanted| wanted != topic) {
            continue;
        }
        let record = message.record();
        output.row(&DeadLetterRow {
            id,
            topic,
            store_timestamp: record.store_timestamp_ms(),
            attempts: record.reconsume_times(),
            error: record.property(PROPERTY_ERROR).map(Into::into),
            body: ListedBody::of(&record),
        })?;
    }
    Ok(())
}

/// Retries or deletes one dead letter.
pub(super) fn remove_dead_letter(
    command: &Groups,
    options: &StoreOptions,
    group: &str,
    id: &str,
) -> Outcome {
    let deletes = command.delete_dead_letter.is_some();
    let remove = if deletes { Store::delete_dead_letter } else { Store::retry_dead_letter };
    let mut waits = None;
    let is_removed = with_store(&command.dir, options, |store| -> Result<_, Failure> {
        if !store.has_queues_if(|log| log.has_dead_letters(group))? {
            return Ok(false);
        }
        waits = waits_for_group(store, group, id);
        Ok(remove(store, group, id)?)
    })?;
    if !is_removed {
        return Err(no_dead_letter(group, id));
    }
    let (done, text) = if deletes {
        ("deleted", "the dead letter is deleted".to_owned())
    } else {
        ("retried", waits.unwrap_or_else(|| format!("group {group} gets the job again")))
    };
    print_result(command, &json!({ "group": group, "id": id, done: 1 }), &text)
}

/// The answer to the retry of a dead letter, if its group has left the topic.
pub(super) fn waits_for_group(store: &Store, group: &str, id: &str) -> Option<String> {
    let topic = store.job(group, id).ok()??.topic;
    let has_left = !ConsumerOffsets::read(store.path()).ok()?.consumes(group, &topic);
    has_left.then(|| format!("the job waits for a group, because group {group} has left {topic}"))
}

fn no_dead_letter(group: &str, id: &str) -> Failure {
    Failure::Failed(format!("group {group} has no dead letter with id {id}"))
}

#[derive(Serialize)]
pub(crate) struct BacklogRow {
    /// `None` for a topic without a group.
    pub(crate) group: Option<String>,
    pub(crate) topic: String,
    #[serde(flatten)]
    pub(crate) counts: Counts,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) paused: bool,
    #[serde(skip)]
    pub(crate) oldest_ready_age: Duration,
    #[serde(skip)]
    pub(crate) retrying: u64,
}

/// The topics of the rows without a group whose messages are broadcasts, and no jobs.
pub(crate) fn broadcasts(dir: &Path, rows: &[BacklogRow]) -> Result<BTreeSet<String>, Failure> {
    let topics: Vec<_> = rows.iter().filter(|it| it.group.is_none()).map(|it| &it.topic).collect();
    if topics.is_empty() {
        return Ok(BTreeSet::new());
    }
    let settings = Topics::read(dir)?;
    let offsets = ConsumerOffsets::read(dir)?;
    Ok(topics
        .into_iter()
        .filter(|it| settings.has_only_broadcasts(it, &offsets))
        .cloned()
        .collect())
}

impl From<GroupBacklog> for BacklogRow {
    fn from(GroupBacklog { group, topic, counts, .. }: GroupBacklog) -> Self {
        let Backlog { ready, running, scheduled, dead, .. } = counts;
        let Backlog { paused, oldest_ready_age, retrying, .. } = counts;
        let counts = Counts { ready, running, scheduled, dead };
        Self { group, topic, counts, paused, oldest_ready_age, retrying }
    }
}

impl fmt::Display for BacklogRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { ready, running, scheduled, dead } = self.counts;
        match &self.group {
            Some(group) => write!(f, "group {group}")?,
            None => write!(f, "topic {}", self.topic)?,
        }
        write!(
            f,
            " has {ready} ready, {running} running, {scheduled} scheduled and {dead} dead jobs"
        )
    }
}

/// The fields of a [`Backlog`].
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct Counts {
    pub(crate) ready: u64,
    pub(crate) running: u64,
    scheduled: u64,
    pub(crate) dead: u64,
}

impl Counts {
    pub(crate) fn unfinished(self) -> u64 {
        self.ready + self.running + self.scheduled
    }

    pub(crate) fn include(&mut self, other: Self) {
        self.ready += other.ready;
        self.running += other.running;
        self.scheduled += other.scheduled;
        self.dead += other.dead;
    }
}

#[derive(Serialize)]
struct DeadLetterRow<'a> {
    id: &'a str,
    topic: &'a str,
    store_timestamp: i64,
    attempts: i32,
    error: Option<String>,
    #[serde(flatten)]
    body: ListedBody<'a>,
}
