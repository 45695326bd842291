//! What is wrong with a store, and what to do about it. The worst comes first.

use cairnlog::{Condition, JobSet, StoreOptions, is_of_program};
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use super::site::{Group, Seen};
use crate::commands::group_jobs::BacklogRow;

/// A group is stalled if its position in a queue has not moved for this long, despite a backlog.
const STILL_MS: i64 = 30_000;
/// The disk counts as nearly full this many per cent before the store refuses appends.
const NEARLY: u32 = 5;
/// From this number on, the retrying jobs of a topic are a problem.
const MANY_RETRYING: u64 = 10;
/// The most problems of groups.
const MAX_OF_GROUPS: usize = 10;

#[derive(Default, Serialize)]
pub(super) struct Problem {
    what: String,
    advice: &'static str,
    group: Option<String>,
    /// With the group, these two name the list of the jobs that have the problem.
    topic: Option<String>,
    state: Option<&'static str>,
}

/// Returns the worst problems, and the number of all.
pub(super) fn find(
    condition: &Condition,
    options: &StoreOptions,
    is_job_queue: bool,
    seen: &Seen,
) -> (Vec<Problem>, usize) {
    let mut found = Vec::new();
    let mut add = |what, advice| found.push(Problem { what, advice, ..Problem::default() });
    if let Some(cause) = condition.metrics.as_ref().and_then(|metrics| metrics.fenced) {
        let what = format!(
            "The store refuses writes, because a write or a sync failed: {}.",
            cause.text()
        );
        add(what, "Check the disk, then start the program again. Its log has the error.");
    }
    let used = condition.used_per_cent;
    let max = options.disk_space_warning_ratio;
    if used + NEARLY > max {
        let what = format!("The disk is {used} % full. Above {max} %, the store refuses appends.");
        add(what, "Free some space, or delete old messages with `cairnlog retain`.");
    }
    let mut failures: Vec<_> = seen.failures.iter().collect();
    failures.sort_by_key(|(_, why)| *why);
    failures.dedup_by_key(|(_, why)| *why);
    for (what, why) in failures {
        add(
            format!("Cannot read {what}: {why}"),
            "`cairnlog verify` checks all files of the store.",
        );
    }
    for damage in seen.survey.iter().flat_map(|survey| &survey.damage) {
        let advice = "`cairnlog verify` lists all damage. The other messages can still be read.";
        add(format!("The log is damaged: {damage}"), advice);
    }
    if condition.has_crashed {
        let advice =
            "The next opening recovers it. `cairnlog recover --dry-run` tells what it does.";
        add(
            "The store was not closed: its program has crashed, or it is a copy.".to_owned(),
            advice,
        );
    }
    let now = Timestamp::now().as_millisecond();
    let ahead_ms = seen.survey.as_ref().map_or(0, |survey| survey.newest_ms.saturating_sub(now));
    let advice = "Check the clock of this machine. The store times of messages can be wrong.";
    if let Some(by_ms) = condition.clock_set_by_ms {
        let to = if by_ms < 0 { "back" } else { "ahead" };
        add(format!("The clock was set {to} by {}.", duration(by_ms.saturating_abs())), advice);
    } else if ahead_ms > 1000 {
        add(format!("The clock is {} behind the newest message.", duration(ahead_ms)), advice);
    }
    let groups = seen.groups.iter().flat_map(|groups| groups.values());
    let mut of_jobs: Vec<_> = groups.flat_map(|group| of_group(group, condition, seen)).collect();
    if condition.is_open && is_job_queue {
        of_jobs.extend(seen.backlogs.iter().flat_map(|rows| rows.iter()).filter_map(without_group));
    }
    // A group that does not work comes before jobs that fail.
    of_jobs.sort_by_key(|problem| problem.state.is_some());
    let count = found.len() + of_jobs.len();
    found.extend(of_jobs.into_iter().take(MAX_OF_GROUPS));
    (found, count)
}

fn has_waited(row: &BacklogRow) -> bool {
    row.oldest_ready_age.as_millis() >= STILL_MS as u128
}

fn without_group(row: &BacklogRow) -> Option<Problem> {
    (row.group.is_none() && has_waited(row)).then(|| Problem {
        what: format!("Topic {} has jobs that wait for a group: {}.", row.topic, row.counts.ready),
        advice: "Start a worker for this topic.",
        ..Problem::default()
    })
}

fn of_group(group: &Group, condition: &Condition, seen: &Seen) -> Vec<Problem> {
    let name = &group.group;
    let all = seen.backlogs.iter().flat_map(|rows| rows.iter());
    let topics: Vec<_> = all.filter(|row| row.group.as_ref() == Some(name)).collect();
    let problem =
        |(what, advice)| Problem { what, advice, group: Some(name.clone()), ..Problem::default() };
    let of_jobs = |row: &BacklogRow, set: JobSet, text| Problem {
        topic: Some(row.topic.clone()),
        state: Some(set.name()),
        ..problem(text)
    };
    let mut found = Vec::new();
    found.extend(group.queues.iter().find_map(|queue| {
        let what = format!("Group {name} cannot read its next message: {}", queue.damage.as_ref()?);
        Some(problem((what, "If the message is damaged, set the position of the group after it.")))
    }));
    if topics.iter().any(|row| row.paused) {
        let advice = "It gets no jobs of a paused topic until you resume it.";
        found.push(problem((format!("Group {name} is paused."), advice)));
    }
    found.extend(stall(group, &topics, condition).map(problem));
    for row in topics {
        let topic = &row.topic;
        if condition.is_open
            && has_waited(row)
            && let Some(filter) = seen.filters.absent(name, topic).next()
        {
            let filter = &filter.filter;
            let what = format!("Group {name} has no worker with its filter {filter} for {topic}.");
            found.push(problem((what, "Start such a worker, or drop the filter.")));
        }
        if row.counts.dead > 0 {
            let what = format!("Group {name} has dead letters in {topic}: {}.", row.counts.dead);
            let advice = "Fix the cause of their errors, then retry them.";
            found.push(of_jobs(row, JobSet::Dead, (what, advice)));
        }
        if row.retrying >= MANY_RETRYING {
            let what = format!("Group {name} has retrying jobs in {topic}: {}.", row.retrying);
            let advice = "If they keep failing, they become dead letters. A pause saves attempts.";
            found.push(of_jobs(row, JobSet::Retrying, (what, advice)));
        }
    }
    found
}

/// Finds the queue in which a group has not moved for the longest time.
fn stall(
    group: &Group,
    topics: &[&BacklogRow],
    condition: &Condition,
) -> Option<(String, &'static str)> {
    // Cancelled jobs stay in their queues until a consumer skips them.
    let has_work = |row: &&BacklogRow| !row.paused && row.counts.ready + row.counts.running > 0;
    if !condition.is_open || !topics.iter().any(has_work) {
        return None;
    }
    // A queue of retries can belong to any topic.
    let is_paused = |topic: &str| {
        topics.iter().any(|row| row.paused && (row.topic == topic || !is_of_program(topic)))
    };
    let name = &group.group;
    let now = Timestamp::now().as_millisecond();
    let waiting = || {
        let unpaused = group.queues.iter().filter(|queue| !is_paused(&queue.row.topic));
        unpaused.filter_map(|queue| Some((queue, queue.oldest?.0)))
    };
    // A broker does not tell its consumers.
    let unattended =
        waiting().filter(|(queue, _)| condition.metrics.is_some() && queue.processes.is_empty());
    if let Some((queue, oldest_ms)) = unattended.min_by_key(|(_, oldest_ms)| *oldest_ms)
        && now - oldest_ms >= STILL_MS
    {
        let topic = &queue.row.topic;
        let time = duration(now - oldest_ms);
        let what = format!("Group {name} has no worker for {topic}, where a job is {time} old.");
        return Some((what, "No process consumes this queue. Start one, or delete the group."));
    }
    let (queue, _) = waiting().min_by_key(|(queue, _)| queue.still_since)?;
    let still_ms = now - queue.still_since;
    let topic = &queue.row.topic;
    let id = queue.row.queue_id;
    let time = duration(still_ms);
    let what = format!("Group {name} has not moved in {topic}, queue {id}, for at least {time}.");
    let advice = "Look at its oldest message, and at the log of the program that has it.";
    (still_ms >= STILL_MS).then_some((what, advice))
}

fn duration(ms: i64) -> String {
    format!("{:#}", SignedDuration::from_secs(ms.saturating_add(500) / 1000))
}
