//! The answers about jobs. Their fields have the names of `cairnlog jobs --json`.

use std::cmp::Reverse;

use cairnlog::bindings::{Condition, JobQuery, JobsInMinute};
use cairnlog::{ConsumerOffsets, JobInfo, JobPage};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::site::{Answer, Asked, MAX_ROWS, Site};
use super::views::{PREVIEW_BYTES, has};
use super::{content, life};
use crate::commands::group_jobs::{BacklogRow, Counts};
use crate::commands::{filters, job_question, job_report, job_row};
use crate::failure::Failure;

/// The most pages that one request reads. Jobs of other topics or keys can leave them empty, and
/// the browser then asks for more.
const MAX_PAGES: usize = 5;
/// A page that is not full has passed this many jobs, unless it is the last one or has 8 MiB.
const PASSED_IN_PAGE: usize = 10_000;

/// The counts of each group in each topic. Those that need an operator come first.
pub(super) fn queues(site: &Site, asked: &Asked) -> Answer {
    if site.seen().backlogs.is_none() {
        site.count_jobs()?;
    }
    let all = site.seen().backlogs.clone().unwrap_or_default();
    let is_wanted = |row: &&BacklogRow| {
        has(&row.topic, asked) || row.group.as_ref().is_some_and(|group| has(group, asked))
    };
    let mut found: Vec<_> = all.iter().filter(is_wanted).collect();
    let count = found.len();
    let mut counts = Counts::default();
    found.iter().for_each(|row| counts.include(row.counts));
    let mut totals = json!(counts);
    totals["retrying"] = json!(found.iter().map(|row| row.retrying).sum::<u64>());
    let oldest = found.iter().map(|row| row.oldest_ready_age.as_secs()).max();
    totals["oldest_ready_seconds"] = json!(oldest.unwrap_or(0));
    found.sort_by_key(|row| {
        Reverse((row.paused, row.counts.dead > 0, row.retrying > 0, row.counts.unfinished()))
    });
    found.truncate(MAX_ROWS);
    // A row keeps its place while its counts change.
    found.sort_by_key(|row| (&row.topic, &row.group));
    let rows: Vec<_> = found.into_iter().map(|row| site.counts_row(row)).collect();
    Ok(json!({ "count": count, "rows": rows, "totals": totals, "minutes": minutes(site)? }))
}

/// The jobs that have finished and failed in each minute, if the store has counted them.
fn minutes(site: &Site) -> Result<Option<Vec<Value>>, Failure> {
    let all = Condition::jobs_by_minute(&site.dir, Timestamp::now().as_millisecond())?;
    let row = |minute: JobsInMinute| {
        let JobsInMinute { time_ms, finished, failed, .. } = minute;
        json!({ "time": time_ms, "finished": finished, "failed": failed })
    };
    Ok(all.map(|all| all.into_iter().map(row).collect()))
}

pub(super) fn jobs(site: &Site, asked: &Asked) -> Answer {
    let named = asked.text("group");
    let group = named.unwrap_or(JobQuery::NO_GROUP);
    let topic = asked.needed("topic")?;
    let set = asked.needed("state")?.parse()?;
    let queues = site.queues()?;
    let mut rows = Vec::new();
    let mut cursor = asked.text("cursor").map(str::to_owned);
    let filters = site.seen().filters.clone();
    let max_rows = asked.limit()?;
    let mut searched = 0;
    for _ in 0..MAX_PAGES {
        let limit = (max_rows - rows.len()) as u32;
        let from = cursor.as_deref();
        let JobPage { jobs, cursor: next, .. } = match asked.text("key") {
            Some(key) => queues.reader.job_page_with_key(group, topic, set, key, from, limit),
            None => queues.reader.job_page(group, topic, set, from, limit),
        }?;
        rows.extend(jobs.iter().map(|job| filters.add_to_job(row(job), group, job)));
        cursor = next;
        if cursor.is_none() || rows.len() == max_rows {
            break;
        }
        searched += PASSED_IN_PAGE;
    }
    let all = site.seen().backlogs.clone().unwrap_or_default();
    let own = all.iter().find(|row| row.group.as_deref() == named && row.topic == topic);
    let counts = own.map(|row| site.counts_row(row));
    let offsets = ConsumerOffsets::read(&site.dir)?;
    let is_other = |other: &String| other != group && offsets.consumes(other, topic);
    let has_worker = named.map(|group| job_question::has_worker(&queues.reader, group, topic));
    Ok(json!({
        "rows": rows,
        "cursor": cursor,
        "searched": searched,
        "counts": counts,
        "has_topic": offsets.consumes(group, topic),
        "has_other_groups": offsets.groups().iter().any(is_other),
        "has_worker": has_worker.transpose()?,
        "busy_series": busy_series(site, Some(topic))?,
    }))
}

/// The ids of the next runs of those series that can have no extra run now.
fn busy_series(site: &Site, topic: Option<&str>) -> Result<Vec<String>, Failure> {
    Ok(site.queues()?.reader.busy_series(topic)?.into_iter().map(|series| series.id).collect())
}

fn row(job: &JobInfo) -> Value {
    let short = |text: &str| json!(text[..text.floor_char_boundary(PREVIEW_BYTES)]);
    let mut row = job_row::job(job);
    let record = job.message.record();
    (row["errors"], row["error"]) = (Value::Null, job.error.as_deref().map_or(Value::Null, short));
    row["physical_offset"] = json!(record.physical_offset().get());
    row["keys"] = short(&record.keys().join(" "));
    row["first_keys"] = content::first_keys(&record);
    row["body"] = json!(content::preview(&record, PREVIEW_BYTES));
    row["task"] = json!(content::task(&record).map(|task| short(&task)));
    row
}

pub(super) fn job(site: &Site, asked: &Asked) -> Answer {
    let group = asked.needed("group")?;
    let id = asked.needed("id")?;
    let report = job_report::read(&site.queues()?.reader, group, id)?;
    let message = report.job.as_ref().map(|job| &job.message);
    let mut answer = message.map_or(json!({}), |it| life::with_history(site, it, Some(group)));
    answer["job"] = job_report::row(&report, id, job_row::job);
    answer["job"]["task"] = json!(message.and_then(|message| content::task(&message.record())));
    answer["explanation"] = json!(report.outcome.map(job_report::explained));
    if let Some(run) = report.job.as_ref().filter(|job| job.schedule.is_some()) {
        answer["busy_series"] = json!(busy_series(site, Some(&run.topic))?);
    }
    if let Some(result) = report.result {
        answer["result"] = content::beginning(result);
    }
    Ok(answer)
}

pub(super) fn series(site: &Site, asked: &Asked) -> Answer {
    let mut all = site.queues()?.reader.series(None)?;
    all.retain(|series| has(&series.topic, asked) || has(&series.key, asked));
    let rows: Vec<_> = all.iter().take(MAX_ROWS).map(job_row::series).collect();
    Ok(json!({ "count": all.len(), "rows": rows, "busy_series": busy_series(site, None)? }))
}

pub(super) fn filters(site: &Site, asked: &Asked) -> Answer {
    let mut rows = filters::rows(&site.queues()?.reader, asked.text("group"), asked.text("topic"))?;
    let count = rows.len();
    rows.truncate(MAX_ROWS);
    Ok(json!({ "count": count, "rows": rows }))
}

pub(super) fn workers(site: &Site, asked: &Asked) -> Answer {
    let group = asked.needed("group")?;
    let all = site.queues()?.reader.workers(group)?;
    let rows: Vec<_> = all.iter().take(MAX_ROWS).map(|it| job_row::worker(group, it)).collect();
    Ok(json!({ "count": all.len(), "rows": rows }))
}
