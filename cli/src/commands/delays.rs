//! `delays` counts the delayed messages that wait, by level, or lists them. `cancel` cancels some.

use std::collections::{BTreeMap, BTreeSet};

use cairnlog::{DelayOffsets, DelayQuery, JobInfo, JobState, Store, StoreOptions};
use serde::Serialize;

use super::job_row::local;
use super::steering::ANY_GROUP;
use crate::arguments::{Cancel, Delays};
use crate::command_store::with_store;
use crate::failure::{Failure, Outcome, cannot_read, report};
use crate::formats::consume_queue::{ConsumeQueue, ConsumeQueues, Unit};
use crate::log_search::LogSearch;
use crate::open;
use crate::output::Output;
use crate::plural::counted_as;
use crate::queues::Queues;
use crate::record_json::ListedBody;
use crate::rocketmq::SCHEDULE_TOPIC;
use crate::snapshot::Wanted;

/// How many of the first messages are read to find out when the first one with a time is due.
const SAMPLED_MESSAGES: usize = 1000;

pub(crate) fn run(command: &Delays, options: &StoreOptions) -> Outcome {
    if command.list { list(command, options) } else { count(command, options) }
}

fn count(command: &Delays, options: &StoreOptions) -> Outcome {
    let delays = options.delays()?;
    let delays_ms: BTreeMap<_, _> =
        (1..).zip(delays.iter().map(|delay| delay.as_millis() as i64)).collect();
    let offsets: BTreeMap<_, _> = DelayOffsets::read(&command.dir)?.levels().into_iter().collect();
    let queues = Queues::open(&command.dir, options)?;
    let files = ConsumeQueues::of_topic(&command.dir, SCHEDULE_TOPIC);
    let mut files = files.map_err(cannot_read(&command.dir))?.queues;
    let mut levels: BTreeSet<i32> = delays_ms.keys().chain(offsets.keys()).copied().collect();
    levels.extend(queues.ids_of(SCHEDULE_TOPIC)?.iter().map(|queue_id| queue_id + 1));
    let runs =
        queues.log.as_ref().map(|log| log.waiting_in_levels()).transpose()?.unwrap_or_default();
    let mut output = Output::new();
    let mut with_level = 0;
    output.begin_table(command.json, "level delay_ms next_offset waiting next_due")?;
    for level in levels {
        let queue_id = level - 1;
        let delay_ms = delays_ms.get(&level).copied();
        let next_offset = offsets.get(&level).map(|offset| offset.get());
        let runs = runs.get(&level).map_or(&[][..], Vec::as_slice);
        let waiting: u64 = runs.iter().map(|run| run.end - run.start).sum();
        with_level += waiting;
        let mut next_due = None;
        let level = Some(level);
        if let Some(first) = runs.first() {
            let stored = queues.undispatched_ms(SCHEDULE_TOPIC, queue_id);
            next_due = due_ms(&mut files, queue_id, first.start)?
                .or_else(|| stored?.checked_add(delay_ms?));
        }
        output.row(&LevelRow { level, delay_ms, next_offset, waiting, next_due })?;
    }
    if let Some(log) = &queues.log {
        let all = log.delays(&DelayQuery { limit: SAMPLED_MESSAGES, ..DelayQuery::default() })?;
        let waiting = all.count.saturating_sub(with_level);
        let timed = all.first.iter().find(|delayed| delayed.message.topic() != SCHEDULE_TOPIC);
        let next_due = timed.map(|delayed| delayed.deliver_at_ms);
        if waiting > 0 {
            let level = None;
            let delay_ms = None;
            let next_offset = None;
            output.row(&LevelRow { level, delay_ms, next_offset, waiting, next_due })?;
        }
    }
    output.flush()?;
    queues.check()
}

fn list(command: &Delays, options: &StoreOptions) -> Outcome {
    let topic = command.topic.as_deref();
    let key = command.key.as_deref();
    let reader = open::reader(&command.dir, options)?;
    let found = reader.delays(&DelayQuery { topic, key, limit: command.max })?;
    let mut output = Output::new();
    output.begin_table(command.json, "due topic queue_id keys every body")?;
    for delayed in &found.first {
        let record = delayed.message.record();
        output.row(&MessageRow {
            due: local(delayed.deliver_at_ms),
            deliver_at: delayed.deliver_at_ms,
            topic: &delayed.topic,
            queue_id: delayed.queue_id,
            keys: Some(record.keys().join(",")).filter(|keys| !keys.is_empty()),
            every: delayed.every.as_ref().map(|schedule| {
                if command.json {
                    schedule.clone()
                } else {
                    // A column has no spaces.
                    schedule.replace(' ', "_")
                }
            }),
            body: ListedBody::of(&record),
        })?;
    }
    output.flush()?;
    let left_out = found.count.saturating_sub(found.first.len() as u64);
    if left_out > 0 {
        let more = counted_as(left_out, "more message waits", "more messages wait");
        report(&format!("{more}; for more, use --max"));
    }
    Ok(())
}

pub(crate) fn cancel(command: &Cancel, options: &StoreOptions) -> Outcome {
    let cancel = if command.ready { Store::cancel_ready } else { Store::cancel };
    let cancelled = with_store(&command.dir, options, |store| -> Result<_, Failure> {
        if !store.has_queues_if(|log| has_job_to_cancel(command, log))? {
            return Ok(0);
        }
        Ok(cancel(store, &command.topic, &command.key)?)
    })?;
    if cancelled == 0 {
        let what = if command.ready {
            format!("no job with key {} is scheduled or ready", command.key)
        } else {
            format!("no message with key {} waits for its time", command.key)
        };
        return Err(Failure::failed(&command.topic, what));
    }
    report(&format!("{cancelled} cancelled"));
    Ok(())
}

fn has_job_to_cancel(command: &Cancel, log: LogSearch<'_>) -> Result<bool, Failure> {
    let Cancel { topic, key, ready, .. } = command;
    if *ready {
        Store::check_topic(topic)?;
    }
    let can_cancel = |job: JobInfo| {
        let waits = job.state == JobState::Scheduled || *ready && job.state == JobState::Ready;
        job.topic == *topic && (waits || job.schedule.is_some())
    };
    if Store::check_job_id(key).is_ok()
        && log.reader()?.job(ANY_GROUP, key)?.is_some_and(can_cancel)
    {
        return Ok(true);
    }
    let query = DelayQuery { topic: Some(topic), key: Some(key), limit: 0 };
    if let Some(reader) = open::log(log.dir, log.options)?
        && reader.delays(&query)?.count > 0
    {
        return Ok(true);
    }
    let with_key = Wanted { topic: Some(topic), key: Some(key), ..Wanted::default() };
    Ok(*ready && log.snapshot()?.first(&with_key, &mut |it| it.has_own_key(key))?.is_some())
}

/// When the message at a queue offset is due. The library does not say this, but the unit of the
/// message does. `None` if there is no unit yet.
fn due_ms(files: &mut [ConsumeQueue], queue_id: i32, offset: u64) -> Result<Option<i64>, Failure> {
    let Some(queue) = files.iter_mut().find(|queue| queue.queue_id == queue_id) else {
        return Ok(None);
    };
    let unit = queue.unit_at(offset).map_err(cannot_read(&queue.path))?;
    Ok(unit.filter(Unit::is_message).map(|unit| unit.tags_code))
}

#[derive(Serialize)]
struct LevelRow {
    /// `None` for the messages that have a time.
    level: Option<i32>,
    delay_ms: Option<i64>,
    next_offset: Option<u64>,
    waiting: u64,
    next_due: Option<i64>,
}

#[derive(Serialize)]
struct MessageRow<'a> {
    due: Option<String>,
    deliver_at: i64,
    topic: &'a str,
    queue_id: i32,
    keys: Option<String>,
    every: Option<String>,
    #[serde(flatten)]
    body: ListedBody<'a>,
}
