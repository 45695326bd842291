//! `jobs` counts, lists and changes jobs. `pause` and `resume` hold them back for a group.

use std::path::Path;

use cairnlog::bindings::{JobChange, StoreHandle};
use cairnlog::{GroupBacklog, JobInfo, JobSet, Store, StoreOptions, StoreReader};
use serde_json::{Value, json};

use super::filters::{self, Filters};
use super::job_question::Question;
use super::job_selection::JobSelection;
use super::steering::{self, Change};
use super::{job_report, job_row};
use crate::arguments::{Jobs, Pause};
use crate::command_store::with_store;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::sys::interrupt;
use crate::{open, question};

/// The most jobs that are read at once.
const PAGE_JOBS: u64 = 1000;

pub(crate) fn pause(command: &Pause, options: &StoreOptions, pauses: bool) -> Outcome {
    let group = &*command.group;
    let topic = command.topic.as_deref();
    let change = if pauses { Change::Pause(group, topic) } else { Change::Resume(group, topic) };
    let done = with_store(&command.dir, options, |store| {
        // A misspelt name must not look like a pause, or like its end.
        let reader = store.is_log_alone().then(|| store.search().reader()).transpose()?;
        let own = topic.unwrap_or(group);
        let backlog = || {
            reader.as_ref().map_or_else(|| store.backlog(group, own), |it| it.backlog(group, own))
        };
        let was_paused = !pauses && backlog()?.paused;
        if !was_paused {
            let all = reader.as_ref().map_or_else(|| store.backlogs(), StoreReader::backlogs)?;
            topics_of(&all, group, topic)?;
        }
        change.apply(store)
    })?;
    steering::print(false, done)
}

/// The topics of a group, or one of them. Fails if there is none.
fn topics_of(
    all: &[GroupBacklog],
    group: &str,
    topic: Option<&str>,
) -> Result<Vec<String>, Failure> {
    let own = all.iter().filter(|row| row.group.as_deref() == Some(group));
    let mut topics: Vec<_> = own.map(|row| row.topic.clone()).collect();
    if topics.is_empty() {
        let why = "`cairnlog jobs` lists the groups";
        return Err(Failure::Failed(format!("there is no group {group}; {why}")));
    }
    if let Some(topic) = topic {
        let known = topics.join(", ");
        topics.retain(|it| it == topic);
        if topics.is_empty() {
            return Err(Failure::Failed(format!(
                "group {group} has no topic {topic}, but {known}"
            )));
        }
    }
    Ok(topics)
}

/// The topics with jobs that wait for a group, or one of them. Fails if that one has a group or no
/// jobs.
fn topics_without_group(all: &[GroupBacklog], topic: Option<&str>) -> Result<Vec<String>, Failure> {
    let is_meant = |row: &&GroupBacklog| topic.is_none_or(|topic| row.topic == topic);
    let waiting = all.iter().filter(is_meant).filter(|row| row.group.is_none());
    let topics: Vec<_> = waiting.map(|row| row.topic.clone()).collect();
    match (all.iter().find(is_meant), topic) {
        _ if !topics.is_empty() => Ok(topics),
        (None, Some(topic)) => Err(Failure::Failed(format!("topic {topic} has no jobs"))),
        (None, None) => Ok(topics),
        (Some(_), _) => Err(Failure::Usage("wrong usage: these jobs need --group".to_owned())),
    }
}

pub(crate) fn run(command: &Jobs, options: &StoreOptions) -> Outcome {
    if let Some(change) = change_of(command, options)? {
        return make(command, options, change);
    }
    let group = || needed(&command.group, "--id and this --state need --group");
    let group = if command.id.is_some() || command.state.is_some_and(needs_group) {
        Some(group()?)
    } else {
        command.state.and(command.group.as_deref())
    };
    let asks_leader = group.is_some() || command.workers;
    let store = source(&command.dir, options, asks_leader)?;
    let mut output = Output::new();
    let filters = || match &store {
        StoreHandle::Reader(reader) => Filters::read(reader),
        _ if Store::is_cluster(&command.dir) => Ok(Filters::default()),
        _ => Filters::read(&open::queues(&command.dir, options)?),
    };
    match (group, &command.id, command.state) {
        (Some(group), Some(id), _) => {
            print_job(command, options, &store, &filters()?, &mut output, group, id)
        }
        (group, _, Some(set)) => print_jobs(command, &store, &filters()?, &mut output, group, set),
        _ if command.filters => print_filters(command, &store, &mut output),
        _ if command.series => print_series(command, &store, &mut output),
        _ if command.workers => print_workers(command, &store, &mut output),
        _ => print_counts(command, &store, &filters()?, &mut output),
    }?;
    output.flush()
}

fn needed<'a>(value: &'a Option<String>, rule: &str) -> Result<&'a str, Failure> {
    value.as_deref().ok_or_else(|| Failure::Usage(format!("wrong usage: {rule}")))
}

/// Whether only a group can have such jobs.
fn needs_group(set: JobSet) -> bool {
    !matches!(set, JobSet::Ready | JobSet::Scheduled)
}

fn change_of<'a>(command: &'a Jobs, options: &StoreOptions) -> Result<Option<Change<'a>>, Failure> {
    let rule = "--retry and --delete need --group with --id, or with --topic and --state";
    let group = || needed(&command.group, rule);
    let topic = || needed(&command.topic, rule);
    if let Some(filter) = &command.forget_filter {
        return Ok(Some(Change::ForgetFilter(group()?, topic()?, filter)));
    }
    Ok(Some(match (&command.run_series, &command.id, command.state) {
        _ if !command.writes() => return Ok(None),
        (Some(key), ..) => Change::RunSeries(topic()?, key),
        (_, Some(id), _) if command.cancel => Change::Cancel(id, "job"),
        (_, Some(id), _) if command.skip => Change::SkipRun(id),
        (_, Some(id), _) if command.retry => Change::RetryOne(group()?, id),
        (_, Some(id), _) => Change::DeleteDeadLetter(group()?, id),
        (.., Some(set)) => {
            let how = match (command.retry, command.cancel) {
                (true, _) => JobChange::Retry,
                (_, false) => JobChange::Delete,
                _ if set == JobSet::Scheduled => JobChange::Cancel,
                _ => {
                    let rule = "wrong usage: --cancel needs --id, or --state scheduled";
                    return Err(Failure::Usage(rule.to_owned()));
                }
            };
            let group = if needs_group(set) { Some(group()?) } else { command.group.as_deref() };
            let jobs = JobSelection::new(group, topic()?, set, command.key.as_deref());
            Change::All(how, jobs.named_for(&command.dir, options))
        }
        _ => return Err(Failure::Usage(format!("wrong usage: {rule}"))),
    }))
}

fn make(command: &Jobs, options: &StoreOptions, mut change: Change<'_>) -> Outcome {
    if let Change::All(_, jobs) = change {
        let all = source(&command.dir, options, false)?.backlogs()?;
        match jobs.group {
            Some(group) => topics_of(&all, group, Some(jobs.topic)),
            None => topics_without_group(&all, Some(jobs.topic)),
        }?;
    }
    if let Change::Cancel(id, _) = change
        && !Store::is_cluster(&command.dir)
        && let Some(run) = look_up(&command.dir, options, id)?
        && let Some(key) = job_row::series_key(&run)
    {
        report("the job is the next run of a series, so this ends the series; --skip would not");
        return make(command, options, Change::EndSeries(&run.topic, &key, id));
    }
    let mut named = Question::default();
    if let Change::ForgetFilter(..)
    | Change::All(JobChange::Delete | JobChange::Cancel, _)
    | Change::EndSeries(..) = change
    {
        named = confirm(&command.dir, options, change, command.yes)?;
    }
    let done = with_store(&command.dir, options, |store| {
        if let Change::All(_, jobs) = &mut change {
            jobs.before = named.log_end;
            jobs.check_none_is_ready(store, &named.running_ids)?;
        }
        change.apply(store)
    });
    steering::print(command.json, done?)
}

fn look_up(dir: &Path, options: &StoreOptions, id: &str) -> Result<Option<JobInfo>, Failure> {
    Ok(source(dir, options, true)?.job(steering::ANY_GROUP, id)?)
}

/// Asks at a terminal before jobs are lost.
pub(super) fn confirm(
    dir: &Path,
    options: &StoreOptions,
    change: Change<'_>,
    is_sure: bool,
) -> Result<Question, Failure> {
    // A cluster refuses these changes.
    if is_sure || !question::can_ask() || Store::is_cluster(dir) {
        return Ok(Question::default());
    }
    let asked = Question::about(change, dir, options)?;
    if question::ask(&format!("{} Continue?", asked.text))? {
        return Ok(asked);
    }
    Err(Failure::Failed("nothing was deleted".to_owned()))
}

/// The files, or the leader of a shared store, which alone knows who runs a job. A user who may
/// only read cannot ask it.
fn source(dir: &Path, options: &StoreOptions, asks_leader: bool) -> Result<StoreHandle, Failure> {
    if Store::is_cluster(dir) {
        return open::maintained(dir, options).map(StoreHandle::Store);
    }
    let asks_leader = asks_leader && Store::is_shared(dir) && !Store::is_log_alone(dir)?;
    match asks_leader.then(|| open::maintained(dir, options)) {
        Some(Ok(store)) => Ok(StoreHandle::Store(store)),
        _ => Ok(StoreHandle::Reader(open::queues(dir, options)?)),
    }
}

fn print_counts(
    command: &Jobs,
    store: &StoreHandle,
    filters: &Filters,
    output: &mut Output,
) -> Outcome {
    let mut all = store.backlogs()?;
    if let Some(group) = &command.group {
        topics_of(&all, group, command.topic.as_deref())?;
    }
    all.retain(|row| command.group.is_none() || row.group == command.group);
    all.retain(|row| command.topic.as_ref().is_none_or(|topic| *topic == row.topic));
    let columns = "group topic ready running scheduled dead oldest_ready_seconds paused";
    output.begin_table(command.json, columns)?;
    let mut notes = Vec::new();
    for backlog in all {
        let mut row = job_row::counts(&backlog.clone().into());
        let group = backlog.group.unwrap_or_default();
        let topic = backlog.topic;
        for filter in filters.add_to_counts(&mut row) {
            notes.push(format!(
                "group {group} has no worker with its filter \"{filter}\" for topic {topic}; \
                 --filters counts the jobs that wait for it"
            ));
        }
        output.row(&row)?;
    }
    output.flush()?;
    if !command.json {
        notes.iter().for_each(|note| report(note));
    }
    Ok(())
}

fn print_filters(command: &Jobs, store: &StoreHandle, output: &mut Output) -> Outcome {
    let StoreHandle::Reader(reader) = store else {
        return Err(Failure::Failed("a cluster keeps no filters of its groups".to_owned()));
    };
    if let Some(group) = &command.group {
        topics_of(&store.backlogs()?, group, command.topic.as_deref())?;
    }
    let rows = filters::rows(reader, command.group.as_deref(), command.topic.as_deref())?;
    output.begin_table(command.json, "group topic has_worker ready exclusive filter")?;
    rows.into_iter().try_for_each(|row| write_row(command, output, row))
}

fn print_jobs(
    command: &Jobs,
    store: &StoreHandle,
    filters: &Filters,
    output: &mut Output,
    group: Option<&str>,
    set: JobSet,
) -> Outcome {
    let topics = match (group, &command.topic) {
        (None, topic) => topics_without_group(&store.backlogs()?, topic.as_deref())?,
        // A group without a consumer has the jobs that it would get.
        (Some(group), Some(topic))
            if store.job_page(group, topic, set, None, 1)?.jobs.len() == 1 =>
        {
            vec![topic.clone()]
        }
        (Some(group), topic) => topics_of(&store.backlogs()?, group, topic.as_deref())?,
    };
    output.begin_table(command.json, "id topic state attempts due process error")?;
    let mut left = command.max.unwrap_or(u64::MAX);
    for topic in topics {
        let jobs = JobSelection::new(group, &topic, set, command.key.as_deref());
        let mut cursor = None;
        while left > 0 {
            interrupt::check()?;
            let limit = left.min(PAGE_JOBS) as u32;
            let page = jobs.page(store, cursor.as_deref(), limit)?;
            for job in &page.jobs {
                let row = if command.json { job_row::job_with_body(job) } else { marked(job) };
                let row = filters.add_to_job(row, group.unwrap_or_default(), job);
                write_row(command, output, row)?;
            }
            left -= page.jobs.len() as u64;
            cursor = page.cursor;
            if cursor.is_none() {
                break;
            }
        }
    }
    Ok(())
}

/// The next run of a series has no error, so its last column names the series. That column also
/// tells that a running job is cancelled.
fn marked(job: &JobInfo) -> Value {
    let mut row = job_row::job(job);
    if let Some(series) = job_row::series_key(job) {
        row["error"] = json!(format!("- (next run of the series {series})"));
    } else if job.cancelled {
        row["error"] = json!(format!("{} (cancelled)", job.error.as_deref().unwrap_or("-")));
    }
    row
}

/// As text, a list is one column.
fn write_row(command: &Jobs, output: &mut Output, mut row: Value) -> Outcome {
    let fields = if command.json { None } else { row.as_object_mut() };
    for value in fields.into_iter().flat_map(|fields| fields.values_mut()) {
        *value = match value.take() {
            Value::Array(all) if all.is_empty() => Value::Null,
            Value::Array(all) => {
                json!(all.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(","))
            }
            other => other,
        };
    }
    output.row(&row)
}

fn print_job(
    command: &Jobs,
    options: &StoreOptions,
    store: &StoreHandle,
    filters: &Filters,
    output: &mut Output,
    group: &str,
    id: &str,
) -> Outcome {
    let report = match store {
        StoreHandle::Reader(reader) => job_report::read(reader, group, id)?,
        StoreHandle::Store(leader) => {
            let job = leader.job(group, id)?;
            let mut report = job_report::read(&open::queues(&command.dir, options)?, group, id)?;
            job.into_iter().for_each(|job| job_report::add_from_leader(&mut report, job));
            report
        }
    };
    let of_job = |job: &JobInfo| filters.add_to_job(job_row::job_with_body(job), group, job);
    let mut row = job_report::row(&report, id, of_job);
    if let Some(result) = &report.result {
        job_row::add_bytes(&mut row, "result", result);
    }
    output.summary(command.json, &row, job_report::described(&report, &row))
}

fn print_series(command: &Jobs, store: &StoreHandle, output: &mut Output) -> Outcome {
    let all = store.series(command.topic.as_deref())?;
    output.begin_table(command.json, "topic key next_run schedule")?;
    all.iter().try_for_each(|series| write_row(command, output, job_row::series(series)))
}

fn print_workers(command: &Jobs, store: &StoreHandle, output: &mut Output) -> Outcome {
    let mut groups: Vec<_> = store.backlogs()?.into_iter().filter_map(|row| row.group).collect();
    groups.dedup();
    if let Some(group) = &command.group {
        if !groups.contains(group) {
            report(&format!("group {group} has had no consumer"));
        }
        groups = vec![group.clone()];
    }
    output.begin_table(command.json, "group process topics running")?;
    for group in &groups {
        for worker in store.workers(group)? {
            if command.topic.as_ref().is_none_or(|topic| worker.topics.contains(topic)) {
                write_row(command, output, job_row::worker(group, &worker))?;
            }
        }
    }
    Ok(())
}
