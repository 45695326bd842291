//! Changes of a shared store. The page asks twice: first what an act will do, and then with the
//! field `sure` and the fields of the first answer. By these, the act changes no other jobs than
//! its question has named.

use std::collections::BTreeSet;

use cairnlog::bindings::{Condition, JobChange};
use cairnlog::{
    ConsumerOffsets, JobSet, JobState, PROPERTY_REAL_TOPIC, Preset, QueueOffset, Store,
    StoreOptions, StoreReader,
};
use serde_json::json;

use super::life;
use super::site::{Answer, Asked, Site, text_of};
use crate::arguments::{ResetTo, parse_reset};
use crate::command_store::{CommandStore, with_store};
use crate::commands::job_question::{self, Question, concerns};
use crate::commands::job_selection::{self, JobSelection};
use crate::commands::steering::{ANY_GROUP, Change};
use crate::commands::{groups, job_row};
use crate::failure::{Failure, Outcome};
use crate::log_search::LogSearch;
use crate::open;
use crate::plural::counted;
use crate::rocketmq::RETRY_TOPIC_PREFIX;

/// Fails if the store allows no act now. The page then has no buttons for them.
pub(super) fn check_store(site: &Site, condition: &Condition) -> Outcome {
    if Store::is_shared(&site.dir) {
        return Ok(());
    }
    let options = Store::options_in_effect(&site.dir, &site.options)?;
    let why = if condition.is_open {
        "its program does not share it"
    } else if options.shared || options.preset == Preset::Jobs {
        return Ok(());
    } else {
        // A program that does not share its store could not open it during an act.
        "no program has it open with `shared`. `cairnlog serve` does that"
    };
    Err(Failure::failed("the store cannot be changed", why))
}

pub(super) fn act(site: &Site, asked: &Asked) -> Answer {
    check_store(site, &site.condition()?)?;
    let act = match asked.needed("act")? {
        "retry" => retry,
        "cancel" => cancel,
        "reset" => reset,
        "retry_selected" | "delete_selected" | "cancel_selected" => change_selected,
        _ => steer,
    };
    if asked.text("sure").is_none() {
        return act(site, asked, None);
    }
    let done = with_store(&site.dir, &sharing(site), |store| act(site, asked, Some(store)));
    // The page shows the change at once. If the counts cannot be read, it shows that as a problem.
    let _ = site.count_jobs();
    done
}

fn sharing(site: &Site) -> StoreOptions {
    let mut options = site.options.clone();
    options.shared = true;
    options
}

fn steer(site: &Site, asked: &Asked, store: Option<&mut CommandStore>) -> Answer {
    let field = |name| asked.needed(name);
    let jobs = || -> Result<_, Failure> {
        let set = field("state")?.parse()?;
        // An empty key must not select all jobs.
        let key = asked.has("key").then(|| field("key")).transpose()?;
        let before = asked.number("before")?;
        let group = asked.has("group").then(|| field("group")).transpose()?;
        let jobs = JobSelection { before, ..JobSelection::new(group, field("topic")?, set, key) };
        Ok(jobs.named_for(&site.dir, &site.options))
    };
    let series;
    let change = match field("act")? {
        "pause" => Change::Pause(field("group")?, asked.text("topic")),
        "resume" => Change::Resume(field("group")?, asked.text("topic")),
        "unsubscribe" => Change::Unsubscribe(field("group")?, field("topic")?),
        "forget_filter" => Change::ForgetFilter(field("group")?, field("topic")?, field("filter")?),
        "retry_jobs" => Change::All(JobChange::Retry, jobs()?),
        "delete_jobs" => Change::All(JobChange::Delete, jobs()?),
        "cancel_jobs" => Change::All(JobChange::Cancel, jobs()?),
        "retry_one" => Change::RetryOne(field("group")?, field("id")?),
        "delete_one" => Change::DeleteDeadLetter(field("group")?, field("id")?),
        "cancel_job" => {
            let id = field("id")?;
            let job = site.queues()?.reader.job(ANY_GROUP, id)?;
            series = job.and_then(|job| Some((job_row::series_key(&job)?, job.topic)));
            match &series {
                Some((key, topic)) => Change::EndSeries(topic, key, id),
                None => Change::Cancel(id, noun(site, asked.has("group"))),
            }
        }
        "skip_run" => Change::SkipRun(field("id")?),
        "end_series" => Change::EndSeries(field("topic")?, field("key")?, field("id")?),
        "run_series" => Change::RunSeries(field("topic")?, field("key")?),
        other => return Err(Failure::failed(other, "there is no such act")),
    };
    let Some(store) = store else { return question(site, asked, change) };
    let number = match change {
        Change::All(_, jobs) => {
            let running = asked.text("running").unwrap_or_default();
            jobs.check_none_is_ready(store, running.split_terminator(','))?;
            None
        }
        _ => Some(job_question::count(change, &site.queues()?.reader, &site.dir, &site.options)?),
    };
    let applied = change.apply(store)?;
    let remark = match number {
        Some(1) if asked.has("id") => String::new(),
        Some(count) => format!(" This has concerned {}.", counted(count, "job")),
        None if asked.number("count")?.is_some_and(|named: u64| applied.count < named) => {
            " The others have changed since the question.".to_owned()
        }
        None => String::new(),
    };
    Ok(json!({ "done": format!("{}.{remark}", capitalized(&applied.text)) }))
}

fn capitalized(text: &str) -> String {
    let (first, rest) = text.split_at(text.ceil_char_boundary(1));
    first.to_uppercase() + rest
}

fn noun(site: &Site, has_group: bool) -> &'static str {
    job_selection::noun(has_group, &site.dir, &site.options)
}

fn question(site: &Site, asked: &Asked, change: Change<'_>) -> Answer {
    if !finds_its_job(&site.queues()?.reader, asked, change)? {
        return Err(Failure::Failed("The job has changed, so look at it again.".to_owned()));
    }
    let others = match change {
        Change::RetryOne(group, id) => {
            warning_of_batches(site, group, &[id])?
                + &warning_of_left_topics(site, group, &|letter, _| letter == id)?
        }
        Change::DeleteDeadLetter(group, id) => warning_of_batches(site, group, &[id])?,
        Change::All(JobChange::Retry, jobs) if jobs.set == JobSet::Dead => {
            let group = asked.needed("group")?;
            warning_of_left_topics(site, group, &|_, topic| topic == jobs.topic)?
        }
        _ => String::new(),
    };
    let Question { text, count, log_end, running_ids } =
        Question::about(change, &site.dir, &sharing(site))?;
    Ok(json!({
        "will": text + &others,
        "count": count,
        "before": log_end.map(|end| end.to_string()),
        "running": running_ids.join(","),
    }))
}

/// Whether a change of one job finds it in a state in which it can be changed.
fn finds_its_job(reader: &StoreReader, asked: &Asked, change: Change<'_>) -> Result<bool, Failure> {
    use JobState::{Dead, Ready, Running, Scheduled};
    let job = |id| reader.job(asked.text("group").unwrap_or(ANY_GROUP), id);
    Ok(match change {
        Change::RetryOne(_, id) => job(id)?.is_some_and(|it| matches!(it.state, Scheduled | Dead)),
        Change::DeleteDeadLetter(group, id) => {
            job(id)?.is_some_and(|it| it.state == Dead)
                || reader.dead_letters(group)?.iter().any(|letter| letter.0 == id)
        }
        Change::Cancel(id, _) => job(id)?.is_some_and(|it| {
            matches!(it.state, Ready | Running | Scheduled)
                && !it.cancelled
                && it.schedule.is_none()
        }),
        Change::SkipRun(id) => job(id)?.is_some_and(|it| it.schedule.is_some()),
        _ => true,
    })
}

/// The field `before` of a question. The reader of the site can lack a log file that is new.
fn log_end(site: &Site) -> Result<String, Failure> {
    Ok(open::queues(&site.dir, &site.options)?.max_offset().to_string())
}

/// Changes the jobs in the field `ids`, one by one. A job that cannot be changed stops no other.
/// The question leaves such jobs out.
fn change_selected<'a>(site: &Site, asked: &'a Asked, store: Option<&mut CommandStore>) -> Answer {
    let group = asked.text("group").unwrap_or(ANY_GROUP);
    let ids: Vec<_> = asked.needed("ids")?.split(',').collect();
    let noun = noun(site, asked.has("group"));
    let things = format!("{noun}s");
    let capitalized = capitalized(&things);
    let act = asked.needed("act")?;
    let (will, done) = match act {
        "retry_selected" => (format!("Group {group} will get these jobs now"), "made ready"),
        "delete_selected" => (format!("Group {group} will never retry these jobs"), "deleted"),
        _ => (format!("No group will get these {things} any more"), "cancelled"),
    };
    let change_of = |id: &'a str| match act {
        "retry_selected" => Change::RetryOne(group, id),
        "delete_selected" => Change::DeleteDeadLetter(group, id),
        _ => Change::Cancel(id, noun),
    };
    let reader = &site.queues()?.reader;
    let Some(store) = store else {
        let mut meant = Vec::new();
        for id in &ids {
            meant.extend(finds_its_job(reader, asked, change_of(id))?.then_some(*id));
        }
        if meant.is_empty() {
            return Err(Failure::Failed(format!("None of these {things} can be {done}.")));
        }
        let left_out = if meant.len() < ids.len() { " The others stay as they are." } else { "" };
        let mut warnings = warning_of_batches(site, group, &meant)?;
        if act == "retry_selected" {
            warnings += &warning_of_left_topics(site, group, &|id, _| meant.contains(&id))?;
        }
        let will = format!("{will}. Selected {things}: {}.{left_out}{warnings}", meant.len());
        return Ok(json!({ "will": will, "ids": meant.join(",") }));
    };
    let mut change = |id| match change_of(id) {
        Change::Cancel(id, _) if reader.job(group, id)?.is_some_and(|it| it.schedule.is_some()) => {
            Err(Failure::failed(id, "cancelling this job would end its series"))
        }
        change => change.apply(store),
    };
    let failures: Vec<_> = ids.iter().filter_map(|id| change(id).err()).map(text_of).collect();
    let done = format!("{capitalized} that were {done}: {}.", ids.len() - failures.len());
    let Some(first) = failures.first() else { return Ok(json!({ "done": done })) };
    Err(Failure::Failed(format!(
        "{done} {capitalized} that were not: {}. The first: {first}",
        failures.len()
    )))
}

/// The messages of an inner batch share an id, so a change of one is a change of all.
fn warning_of_batches(site: &Site, group: &str, ids: &[&str]) -> Result<String, Failure> {
    let letters = site.queues()?.reader.dead_letters(group)?;
    let meant: Vec<_> = letters.iter().map(|it| &*it.0).filter(|id| ids.contains(id)).collect();
    if BTreeSet::from_iter(&meant).len() == meant.len() {
        return Ok(String::new());
    }
    Ok(format!(
        " The messages of an inner batch share an id, so this changes {} dead letters, \
         whatever their keys are.",
        meant.len()
    ))
}

/// A group does not get its dead letters of a topic that it has left. `is_meant` selects them by
/// their id and topic.
fn warning_of_left_topics(
    site: &Site,
    group: &str,
    is_meant: &dyn Fn(&str, &str) -> bool,
) -> Result<String, Failure> {
    let letters = site.queues()?.reader.dead_letters(group)?;
    let meant = letters.iter().filter(|(id, topic, _)| is_meant(id, topic));
    let mut topics: BTreeSet<_> = meant.map(|(_, topic, _)| &**topic).collect();
    let offsets = ConsumerOffsets::read(&site.dir)?;
    topics.retain(|topic| !offsets.consumes(group, topic));
    if topics.is_empty() {
        return Ok(String::new());
    }
    let topics = Vec::from_iter(topics).join(", ");
    Ok(format!(" But the group has left {topics}, so the jobs there will wait for the next group."))
}

fn retry(site: &Site, asked: &Asked, store: Option<&mut CommandStore>) -> Answer {
    let group = asked.needed("group")?;
    let reader = &site.queues()?.reader;
    let Some(store) = store else {
        let before = log_end(site)?;
        let count = reader.dead_letters(group)?.len();
        let will = format!(
            "Group {group} will retry its dead letters, each with all retries. Now it has {count}."
        );
        let warning = warning_of_left_topics(site, group, &|_, _| true)?;
        return Ok(json!({ "will": will + &warning, "before": before }));
    };
    let count = match asked.number("before")? {
        None => groups::retry_dead_letters(store, group, None)?,
        before => {
            let letters = reader.dead_letters(group)?;
            let topics = letters.iter().map(|(_, topic, _)| topic);
            let mut count = 0;
            for topic in &BTreeSet::from_iter(topics) {
                let all = JobSelection::new(Some(group), topic, JobSet::Dead, None);
                let jobs = JobSelection { before, ..all };
                count += Change::All(JobChange::Retry, jobs).apply(store)?.count;
            }
            count
        }
    };
    Ok(json!({ "done": format!("Dead letters that group {group} retries: {count}.") }))
}

fn cancel(site: &Site, asked: &Asked, store: Option<&mut CommandStore>) -> Answer {
    let message = life::asked_for(site, asked)?;
    let topic = message.property(PROPERTY_REAL_TOPIC).unwrap_or_default();
    let id = message.offset_message_id();
    let is_gone = || Failure::failed(&topic, "the message is no longer scheduled");
    let Some(store) = store else {
        let keys = message.record().keys().join(" ");
        let keys = if keys.is_empty() { keys } else { format!(" with the keys {keys}") };
        let owner = topic.strip_prefix(RETRY_TOPIC_PREFIX);
        let job = site.queues()?.reader.job(owner.unwrap_or(ANY_GROUP), &id)?;
        let due = job.as_ref().and_then(job_question::due).ok_or_else(is_gone)?;
        let series = message.property("CAIRN_EVERY").map_or("", |_| " The series will end.");
        let count = concerns(1, noun(site, owner.is_some()));
        let will = format!("This message{keys} will never be delivered to {topic}.");
        return Ok(json!({ "will": format!("{will} {due}{series} {count}") }));
    };
    let has_queues = store.has_queues_if(|log| {
        Ok(log.reader()?.job(ANY_GROUP, &id)?.is_some_and(|job| job.state == JobState::Scheduled))
    })?;
    if has_queues && store.cancel(&topic, &id)? > 0 {
        return Ok(json!({ "done": "The message is cancelled." }));
    }
    Err(is_gone())
}

/// The second request names the queue offsets that the first one has found. Otherwise `last` would
/// skip more messages than the user was told.
fn reset(site: &Site, asked: &Asked, store: Option<&mut CommandStore>) -> Answer {
    let group = asked.needed("group")?;
    let topic = asked.needed("topic")?;
    if let Some(store) = store {
        let targets = asked.parsed("targets", |text| {
            serde_json::from_str::<Vec<(i32, u64)>>(text).map_err(|error| error.to_string())
        })?;
        let targets = targets.unwrap_or_default();
        let has_queues = store.has_queues_if(|log| {
            Store::check_group(group)?;
            for (queue_id, offset) in &targets {
                groups::targets_in_log(log, topic, Some(*queue_id), ResetTo::Offset(*offset))?;
            }
            Ok(!targets.is_empty())
        })?;
        if has_queues {
            for (queue_id, offset) in targets {
                store.commit_offset(group, topic, queue_id, QueueOffset::new(offset))?;
            }
            store.persist_offsets()?;
        }
        return Ok(json!({ "done": format!("The position of group {group} is set.") }));
    }
    let to =
        parse_reset(asked.needed("position")?).map_err(|why| Failure::failed("position", why))?;
    let offsets = ConsumerOffsets::read(&site.dir)?;
    let queues = site.all_queues()?;
    let queue = asked.number("queue")?;
    let found = if Store::is_log_alone(&site.dir)? {
        let log = LogSearch { dir: &site.dir, options: &site.options };
        groups::targets_in_log(log, topic, queue, to)?
    } else {
        groups::targets(&queues.reader, &site.dir, topic, queue, to)?
    };
    let mut skipped = 0;
    let mut again = 0;
    let mut targets = Vec::new();
    for (queue_id, target) in found {
        let next = offsets.get(group, topic, queue_id).unwrap_or_default().get();
        let next = next.max(queues.range(topic, queue_id)?.start);
        let target = target.get();
        skipped += target.saturating_sub(next);
        again += next.saturating_sub(target);
        targets.push((queue_id, target));
    }
    let time = match to {
        ResetTo::TimeMs(time_ms) => format!(", at {}", job_row::readable_time(time_ms)),
        _ => String::new(),
    };
    let will = format!(
        "Group {group} will get a new position in {topic}{time}. Messages that it skips: \
         {skipped}. Messages that are redelivered: {again}."
    );
    Ok(json!({ "will": will, "targets": json!(targets).to_string() }))
}
