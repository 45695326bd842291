//! The answers for the lists of the page. Their fields have the names of the commands' `--json`.

use std::cmp::Reverse;
use std::time::Instant;

use cairnlog::bindings::is_of_program;
use cairnlog::{DelayQuery, Filter, MessageView, PROPERTY_ERROR, Store, Topics};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::search::{self, Limits, PATIENCE, Page};
use super::site::{Answer, Asked, MAX_ROWS, Site, text_of};
use super::{acts, content, problems};
use crate::arguments::{parse_end_time, parse_time};
use crate::commands::group_jobs::{BacklogRow, Counts};
use crate::commands::{query, topics};
use crate::failure::Failure;
use crate::rocketmq::TIMER_TOPIC;
use crate::snapshot::{Packs, Snapshot, Wanted};
use crate::{open, task_names};

/// The most bytes of a body in a list.
pub(super) const PREVIEW_BYTES: usize = 160;

/// Leaves out the seconds up to the time `after`, which the page has.
pub(super) fn now(site: &Site, asked: &Asked) -> Answer {
    let condition = site.condition()?;
    let after = asked.number::<i64>("after")?;
    let state = match (condition.is_open, &condition.metrics) {
        (false, _) => "closed",
        (true, None) => "open in a broker",
        _ if Store::is_shared(&site.dir) => "shared",
        _ => "open",
    };
    let refusal = acts::check_store(site, &condition).err().map(text_of);
    let time = Timestamp::now();
    let zone = TimeZone::system();
    let is_job_queue = open::is_job_queue(&site.dir, &site.options);
    let seen = site.seen();
    let (problems, problem_count) = problems::find(&condition, &site.options, is_job_queue, &seen);
    let offset = time.to_zoned_datetime(zone.clone()).strftime("%:z").to_string();
    let largest = seen.survey.iter().flat_map(|survey| &survey.topics).map(|(topic, _)| topic);
    let own_topics: Vec<_> = largest.filter(|topic| !is_of_program(topic)).collect();
    let seconds: Vec<_> = seen.seconds.iter().filter(|row| row["time"].as_i64() > after).collect();
    Ok(json!({
        "store": site.dir.to_string_lossy(),
        "state": state,
        "refusal": refusal,
        "is_job_queue": is_job_queue,
        "time": time.as_millisecond(),
        "zone": zone.iana_name().unwrap_or(&offset),
        "problems": problems,
        "problem_count": problem_count,
        "is_checked": seen.groups.is_some() && seen.backlogs.is_some() && seen.survey.is_some(),
        "seconds": seconds,
        "used_per_cent": condition.used_per_cent,
        "available_bytes": condition.available_bytes,
        "survey": seen.survey,
        "own_topics": own_topics,
    }))
}

/// The groups with the most unfinished jobs, and the topics with jobs that have no group.
pub(super) fn groups(site: &Site, asked: &Asked) -> Answer {
    let all = site.groups()?;
    let mut found: Vec<_> = all.values().filter(|group| has(&group.group, asked)).collect();
    found.sort_by_key(|group| Reverse(group.counts.map(Counts::unfinished)));
    let count = found.len();
    found.truncate(MAX_ROWS);
    Ok(json!({ "count": count, "rows": found, "topics": backlogs(site, None, asked) }))
}

pub(super) fn group(site: &Site, asked: &Asked) -> Answer {
    let name = asked.needed("group")?;
    let all = site.groups()?;
    let group = all.get(name).ok_or_else(|| Failure::failed(name, "there is no such group"))?;
    let is_wanted = |topic: &str| has(topic, asked) && asked.shows(topic);
    let found: Vec<_> = group.queues.iter().filter(|queue| is_wanted(&queue.row.topic)).collect();
    let rows = &found[..found.len().min(MAX_ROWS)];
    let topics = backlogs(site, Some(name), asked);
    Ok(json!({ "group": group, "count": found.len(), "rows": rows, "topics": topics }))
}

/// The topics of a group, or those without one, with the most unfinished jobs.
fn backlogs(site: &Site, group: Option<&str>, asked: &Asked) -> Value {
    let all = site.seen().backlogs.clone().unwrap_or_default();
    let is_wanted = |row: &&BacklogRow| row.group.as_deref() == group && has(&row.topic, asked);
    let mut found: Vec<_> = all.iter().filter(is_wanted).collect();
    found.sort_by_key(|row| Reverse(row.counts.unfinished()));
    let rows: Vec<_> =
        found.iter().copied().take(MAX_ROWS).map(|row| site.counts_row(row)).collect();
    json!({ "count": found.len(), "rows": rows })
}

/// The newest dead letters of a group.
pub(super) fn dead_letters(site: &Site, asked: &Asked) -> Answer {
    let letters = site.queues()?.reader.dead_letters(asked.needed("group")?)?;
    let rows = letters.iter().rev().take(MAX_ROWS).map(|(id, topic, message)| {
        let mut row = row(message);
        (row["id"], row["topic"]) = (json!(id), json!(topic));
        row
    });
    Ok(json!({ "count": letters.len(), "rows": rows.collect::<Vec<_>>() }))
}

/// Whether a name has the text that was asked for. That can be a part of the name of a task.
pub(super) fn has(name: &str, asked: &Asked) -> bool {
    let has_part = |part: &str| name.to_lowercase().contains(&part.to_lowercase());
    asked.text("name").is_none_or(|part| has_part(part) || has_part(&task_names::escape(part)))
}

/// The first topics after the name `after`.
pub(super) fn topics(site: &Site, asked: &Asked) -> Answer {
    let queues = site.all_queues()?;
    let configs = Topics::read(&site.dir)?;
    let mut names = topics::names(&queues, &configs)?;
    names.retain(|name| has(name, asked) && asked.shows(name));
    let mut later = names.iter().filter(|name| Some(name.as_str()) > asked.text("after"));
    let mut rows = Vec::new();
    let mut last = None;
    while rows.len() < MAX_ROWS
        && let Some(topic) = later.next()
    {
        rows.extend(topics::rows(&queues, &configs, topic)?);
        last = Some(topic);
    }
    Ok(json!({ "count": names.len(), "rows": rows, "after": later.next().and(last) }))
}

pub(super) fn messages(site: &Site, asked: &Asked) -> Answer {
    let mut sql = asked.text("sql").map(Filter::sql).transpose()?;
    // A scan has one filter.
    let filter = asked.text("tag").map(Filter::tags).transpose()?.or_else(|| sql.take());
    let test = |message: &MessageView| sql.as_ref().is_none_or(|sql| sql.matches(message));
    let mut wanted = Wanted {
        topic: asked.text("topic"),
        key: asked.text("key"),
        filter,
        from_time: asked.parsed("from", parse_time)?,
        until_time: asked.parsed("to", parse_end_time)?,
        until_offset: asked.number("before")?,
        only_messages: asked.text("own").is_none(),
        packs: Packs::AsMessages,
        ..Wanted::default()
    };
    let id = asked.text("id");
    if wanted.key.is_some() && wanted.topic.is_none() && id.is_none() {
        return Err(Failure::Failed("A search for a key needs a topic.".to_owned()));
    }
    let log = site.log()?;
    let Page { messages, damage, searched, before } = if let Some(id) = id {
        with_id(&log, id, &wanted, &test)?
    } else {
        let before = wanted.until_offset.map(|it| log.start_from(it, wanted.packs));
        wanted.until_offset = before.transpose()?;
        let limits = Limits { messages: asked.limit()?, deadline: Instant::now() + PATIENCE };
        search::newest(&log, wanted, &test, limits)?
    };
    let rows: Vec<_> = messages.iter().map(row).collect();
    Ok(json!({ "rows": rows, "before": before, "searched": searched, "damage": damage }))
}

/// The message with an id, if it also has the wanted time and tag, and passes a test.
fn with_id(
    log: &Snapshot,
    id: &str,
    wanted: &Wanted<'_>,
    test: &dyn Fn(&MessageView) -> bool,
) -> Result<Page, Failure> {
    let query::Matches { mut messages, mut damage } = query::by_id(log, wanted.topic, id)?;
    let searched = messages.len();
    let from = wanted.from_time.unwrap_or(i64::MIN);
    let until = wanted.until_time.unwrap_or(i64::MAX);
    let now_ms = jiff::Timestamp::now().as_millisecond();
    messages.retain(|message| {
        message.record().may_be_stored_within(from, until, now_ms)
            && wanted.filter.as_ref().is_none_or(|filter| filter.matches(message))
            && test(message)
    });
    damage.extend(log.damage_at_end().iter().map(ToString::to_string));
    damage.truncate(MAX_ROWS);
    Ok(Page { messages, damage, searched, before: None })
}

/// The delayed messages that are due first.
pub(super) fn delayed(site: &Site, asked: &Asked) -> Answer {
    let query = DelayQuery { topic: asked.text("topic"), key: asked.text("key"), limit: MAX_ROWS };
    let Some(log) = open::log(&site.dir, &site.options)? else {
        return Ok(json!({ "count": 0, "rows": [] }));
    };
    let found = log.delays(&query)?;
    let rows = found.first.iter().map(|delayed| {
        let mut row = row(&delayed.message);
        row["can_cancel"] = json!(delayed.message.topic() == TIMER_TOPIC);
        (row["topic"], row["every"]) = (json!(delayed.topic), json!(delayed.every));
        row["deliver_at"] = json!(delayed.deliver_at_ms);
        row
    });
    Ok(json!({ "count": found.count, "rows": rows.collect::<Vec<_>>() }))
}

fn row(message: &MessageView) -> Value {
    let record = message.record();
    let short = |text: &str| text[..text.floor_char_boundary(PREVIEW_BYTES)].to_owned();
    json!({
        "physical_offset": record.physical_offset().get(),
        "store_timestamp": record.store_timestamp_ms(),
        "topic": record.topic(),
        "queue_id": record.queue_id(),
        "tags": record.tag().map(|tag| short(&tag)),
        "keys": short(&record.keys().join(" ")),
        "first_keys": content::first_keys(&record),
        "reconsume_times": record.reconsume_times(),
        "error": record.property(PROPERTY_ERROR).map(|error| short(&error)),
        "body": content::preview(&record, PREVIEW_BYTES),
    })
}
