//! What is wrong with a store, and what to do about it. The worst comes first.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use cairnlog::bindings::{Condition, LONG_JOB, is_of_program};
use cairnlog::{JobSet, StoreOptions};
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use super::site::{Group, Seen};
use crate::commands::group_jobs::BacklogRow;

/// A group is stalled if it has taken none of the ready jobs of a queue for this long.
const STILL_MS: i64 = 30_000;
/// A job that has timed out is a problem if it still runs after this time.
const OVERDUE: Duration = Duration::from_secs(10);
/// The disk counts as nearly full this many per cent before the store refuses appends.
const NEARLY: u32 = 5;
/// From this number on, the retrying jobs of a topic are a problem.
const MANY_RETRYING: u64 = 10;
/// The most problems of groups.
const MAX_OF_GROUPS: usize = 10;

const START_A_WORKER: &str = "No process has the store open. Start a worker.";

#[derive(Default, Serialize)]
pub(super) struct Problem {
    what: String,
    advice: &'static str,
    group: Option<String>,
    /// With the group, these two name the list of the jobs that have the problem.
    topic: Option<String>,
    state: Option<&'static str>,
    /// With the group, this names the one job that has the problem.
    id: Option<String>,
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
        add(what, "Free some space, or delete old messages with `cairnlog retain --max-age`.");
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
    let late_ms = seen.first_due_ms.map_or(0, |due_ms| now.saturating_sub(due_ms));
    if is_job_queue && !condition.is_open && late_ms >= STILL_MS {
        add(format!("A scheduled job has been due for {}.", duration(late_ms)), START_A_WORKER);
    }
    let groups = seen.groups.iter().flat_map(|groups| groups.values());
    let mut of_jobs: Vec<_> = groups.flat_map(|group| of_group(group, condition, seen)).collect();
    if is_job_queue {
        let rows = seen.backlogs.iter().flat_map(|rows| rows.iter());
        let rows = rows.filter(|row| !seen.broadcasts.contains(&row.topic));
        of_jobs.extend(rows.filter_map(without_group));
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
        topic: Some(row.topic.clone()),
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
    for (_, topic, id) in seen.blocking.iter().filter(|(blocked, ..)| blocked == name) {
        let what = format!("Group {name} is orderly, and job {id} blocks its queue in {topic}.");
        let advice = "It fails, or ends its worker. Fix the cause, or cancel it for all groups. If \
                      it fails, the list of retrying jobs can delete it for this group alone.";
        found.push(Problem { id: Some(id.clone()), ..problem((what, advice)) });
    }
    found.extend(long_job(group).filter(|_| condition.is_open).map(problem));
    found.extend(stall(group, &topics, condition, seen).map(problem));
    found.extend(overdue(group).filter(|_| condition.is_open).map(problem));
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
            let advice = if seen.has_left(row) {
                "It has left this topic. Delete them, or retry them for the next group."
            } else {
                "Fix the cause of their errors, then retry them."
            };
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

/// Finds the ready jobs that a group has not taken for the longest time.
fn stall(
    group: &Group,
    topics: &[&BacklogRow],
    condition: &Condition,
    seen: &Seen,
) -> Option<(String, &'static str)> {
    let name = &group.group;
    // The counts decide, because cancelled jobs stay in their queues until a consumer skips them.
    let waiting: HashMap<_, _> = topics
        .iter()
        .filter(|row| !row.paused && has_waited(row))
        .map(|row| (&*row.topic, *row))
        .collect();
    let without_worker = |is_unattended: &dyn Fn(&str) -> bool| {
        let unattended = waiting.values().filter(|row| is_unattended(&row.topic));
        let row = unattended.max_by_key(|row| (row.oldest_ready_age, &row.topic))?;
        let time = duration(row.oldest_ready_age.as_millis() as i64);
        Some(format!("Group {name} has no worker for {}, where a job is {time} old.", row.topic))
    };
    if !condition.is_open {
        return without_worker(&|_| true).map(|what| (what, START_A_WORKER));
    }
    let attended = group.queues.iter().filter(|queue| !queue.processes.is_empty());
    let attended: HashSet<_> = attended.map(|queue| &*queue.row.topic).collect();
    // A new queue names its processes only after their next poll.
    let is_unattended =
        |topic: &str| !attended.contains(topic) && !seen.filters.has_consumer(name, topic);
    // A broker does not tell its consumers.
    if condition.metrics.is_some()
        && let Some(what) = without_worker(&is_unattended)
    {
        return Some((what, "No process consumes this topic. Start one, or delete the group."));
    }
    // A queue of retries can belong to any topic.
    let retries_wait = !waiting.is_empty() && !topics.iter().any(|row| row.paused);
    let has_waiting = |topic| waiting.contains_key(topic) || retries_wait && !is_of_program(topic);
    let queues = group.queues.iter().filter(|queue| has_waiting(&*queue.row.topic));
    let still = queues.filter_map(|queue| Some((queue, queue.still_since?)));
    let (queue, since_ms) = still.min_by_key(|(_, since_ms)| *since_ms)?;
    let still_ms = Timestamp::now().as_millisecond() - since_ms;
    let topic = &queue.row.topic;
    let id = queue.row.queue_id;
    let time = duration(still_ms);
    let what = format!("Group {name} has not moved in {topic}, queue {id}, for at least {time}.");
    let advice = if topics.iter().any(|row| row.counts.running > 0) {
        "Ready jobs wait while others run. Look at the running jobs, or add workers."
    } else {
        "Look at its oldest message, and at the log of the program that has it."
    };
    (still_ms >= STILL_MS).then_some((what, advice))
}

/// Finds a job that still runs after its visibility timeout, because no worker takes it again.
fn overdue(group: &Group) -> Option<(String, &'static str)> {
    let queue = group.queues.iter().max_by_key(|queue| queue.overdue)?;
    let time = duration(queue.overdue.filter(|time| *time >= OVERDUE)?.as_millis() as i64);
    let name = &group.group;
    let job = job_in(&queue.row.topic);
    let what = format!("Group {name} has {job} that is {time} past its visibility timeout.");
    Some((what, "Its worker may hang, and no other one takes the job. Look at its log."))
}

/// Finds a job that has run for long, and that no timeout will end.
fn long_job(group: &Group) -> Option<(String, &'static str)> {
    let queue = group.queues.iter().max_by_key(|queue| queue.longest_run)?;
    let time = duration(queue.longest_run.filter(|time| *time >= LONG_JOB)?.as_millis() as i64);
    let name = &group.group;
    let what = format!("Group {name} has {} that has run for {time}.", job_in(&queue.row.topic));
    Some((what, "If it hangs, restart its worker, and name `consume_timeout_ms`."))
}

/// A queue of retries can have the jobs of any topic.
fn job_in(topic: &str) -> String {
    if is_of_program(topic) { format!("a job in {topic}") } else { "a job".to_owned() }
}

fn duration(ms: i64) -> String {
    format!("{:#}", SignedDuration::from_secs(ms.saturating_add(500) / 1000))
}
