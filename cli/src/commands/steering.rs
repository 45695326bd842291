//! The changes of jobs and groups that the commands and the page make, with what they tell the
//! user.

use cairnlog::bindings::JobChange;
use cairnlog::{ConsumerOffsets, JobSet, JobState, Store};
use serde_json::json;

use super::group_jobs::waits_for_group;
use super::job_report;
use super::job_selection::JobSelection;
use crate::command_store::CommandStore;
use crate::failure::{Failure, Outcome};
use crate::log_search::LogSearch;
use crate::output::Output;

/// The first field is the group, if the change has one. Then follows a topic or an id.
#[derive(Debug, Clone, Copy)]
pub(super) enum Change<'a> {
    Pause(&'a str, Option<&'a str>),
    Resume(&'a str, Option<&'a str>),
    Unsubscribe(&'a str, &'a str),
    /// The last field is the text of the filter.
    ForgetFilter(&'a str, &'a str, &'a str),
    All(JobChange, JobSelection<'a>),
    /// A dead letter, a waiting retry or a scheduled job.
    RetryOne(&'a str, &'a str),
    DeleteDeadLetter(&'a str, &'a str),
    /// With the id, and what its job is called.
    Cancel(&'a str, &'static str),
    SkipRun(&'a str),
    /// With the topic and the key.
    RunSeries(&'a str, &'a str),
    /// With the topic, the key, and the id of any run.
    EndSeries(&'a str, &'a str, &'a str),
}

fn jobs_of(topic: Option<&str>) -> String {
    topic.map_or("jobs".to_owned(), |topic| format!("jobs of topic {topic}"))
}

/// A name with which to look up a scheduled job. Each group has it, also one that does not exist.
pub(super) const ANY_GROUP: &str = "any";

/// Ends pauses, and says which.
fn resume(
    store: &Store,
    has_queues: bool,
    group: &str,
    topic: Option<&str>,
) -> Result<String, Failure> {
    let paused = ConsumerOffsets::read(store.path()).map(|offsets| offsets.paused_topics(group));
    if has_queues {
        store.resume(group, topic)?;
    }
    let done = format!("group {group} gets {} again", jobs_of(topic));
    let name = |topic: String| match &*topic {
        "*" => "the whole group".to_owned(),
        _ => format!("topic {topic}"),
    };
    let ended: Vec<_> = paused.unwrap_or_default().into_iter().map(name).collect();
    if topic.is_some() || ended.is_empty() {
        return Ok(done);
    }
    Ok(format!("{done}; pauses that have ended: {}", ended.join(", ")))
}

fn effect_on_all(change: JobChange, jobs: JobSelection<'_>) -> String {
    match (change, jobs.group) {
        (JobChange::Retry, None) => format!("All {jobs} will be ready now."),
        (JobChange::Retry, Some(group)) if jobs.set == JobSet::Scheduled => format!(
            "Group {group} will get all {jobs} now. Other groups will get those that have not run \
             yet."
        ),
        (JobChange::Retry, Some(group)) => format!("Group {group} will get all {jobs} now."),
        (_, None) => {
            format!("No later group will get the {jobs} that wait for one. This cannot be undone.")
        }
        (JobChange::Delete, Some(group)) => {
            format!("Group {group} will lose all {jobs}. This cannot be undone.")
        }
        (JobChange::Cancel, Some(group)) => format!(
            "Group {group} will lose all {jobs}. Other groups will lose those that have not run \
             yet. This cannot be undone."
        ),
    }
}

impl Change<'_> {
    /// What the change will do, in whole sentences.
    pub(super) fn effect(self) -> String {
        match self {
            Self::Pause(group, topic) => format!(
                "Group {group} will get no more {}, until it is resumed. Running jobs finish.",
                jobs_of(topic)
            ),
            Self::Resume(group, None) => {
                format!("Group {group} will get jobs again, also of topics with their own pause.")
            }
            Self::Resume(group, topic) => {
                format!("Group {group} will get {} again.", jobs_of(topic))
            }
            Self::ForgetFilter(group, topic, filter) => format!(
                "Group {group} will forget the filter \"{filter}\", and skip the jobs of topic \
                 {topic} that none of its other filters wants. This cannot be undone."
            ),
            Self::Unsubscribe(group, topic) => format!(
                "Group {group} will forget topic {topic}, and lose its jobs. Its dead letters \
                 stay. In a job queue, jobs that no other group has got wait for the next one."
            ),
            Self::All(change, jobs) => effect_on_all(change, jobs),
            Self::RetryOne(group, id) => format!("Group {group} will get job {id} now."),
            Self::DeleteDeadLetter(group, id) => {
                format!("Group {group} will never retry job {id}.")
            }
            Self::Cancel(id, noun) => format!(
                "No group will get {noun} {id} any more. If it is running, its worker can see that."
            ),
            Self::SkipRun(id) => format!("No group will get run {id}. Its series continues."),
            Self::RunSeries(topic, key) => {
                format!("The series {key} of topic {topic} will have one extra run now.")
            }
            Self::EndSeries(topic, key, _) => {
                format!("The series {key} of topic {topic} will end.")
            }
        }
    }

    pub(super) fn apply(self, store: &mut CommandStore) -> Result<Applied, Failure> {
        let has_queues = store.has_queues_if(|log| self.finds_work(log))?;
        // The message of a failure names it.
        let state = match self {
            Self::RetryOne(group, id) if has_queues => store.job_state(group, id)?,
            Self::RetryOne(group, id) => job_report::state_in_log(store.search(), group, id)?,
            _ => JobState::Unknown,
        };
        let store: &Store = store;
        let one = |change: &dyn Fn() -> cairnlog::Result<bool>, done: String, missing: String| {
            if has_queues && change()? {
                Ok(Applied { count: 1, text: done })
            } else {
                Err(Failure::Failed(missing))
            }
        };
        match self {
            Self::Pause(group, topic) => {
                store.pause(group, topic)?;
                let text = format!("group {group} is paused, and gets no {}", jobs_of(topic));
                Ok(Applied { count: 1, text })
            }
            Self::Resume(group, topic) => {
                Ok(Applied { count: 1, text: resume(store, has_queues, group, topic)? })
            }
            Self::ForgetFilter(group, topic, filter) => one(
                &|| store.forget_filter(group, topic, filter),
                format!("group {group} no longer has the filter \"{filter}\" for topic {topic}"),
                format!("group {group} has no filter \"{filter}\" for topic {topic}"),
            ),
            Self::Unsubscribe(group, topic) => one(
                &|| store.unsubscribe(group, topic),
                format!("group {group} no longer has topic {topic}"),
                format!("group {group} has no topic {topic}"),
            ),
            Self::All(change, jobs) => {
                let count = if has_queues { jobs.change(store, change)? } else { 0 };
                let done = match change {
                    JobChange::Retry => "made ready",
                    JobChange::Delete => "deleted",
                    JobChange::Cancel => "cancelled",
                };
                Ok(Applied { count, text: format!("{jobs} that were {done}: {count}") })
            }
            Self::RetryOne(group, id) => {
                let retry =
                    if state == JobState::Dead { Store::retry_dead_letter } else { Store::run_now };
                let waits = (state == JobState::Dead).then(|| waits_for_group(store, group, id));
                one(
                    &|| retry(store, group, id),
                    waits.flatten().unwrap_or_else(|| format!("group {group} gets the job now")),
                    format!("job {id} does not wait in group {group}: it is {}", state.name()),
                )
            }
            Self::DeleteDeadLetter(group, id) => one(
                &|| store.delete_dead_letter(group, id),
                "the dead letter is deleted".to_owned(),
                format!("group {group} has no dead letter with id {id}"),
            ),
            Self::Cancel(id, noun) => one(
                &|| store.cancel_job(id),
                format!("the {noun} is cancelled"),
                format!("no unfinished {noun} has the id {id}"),
            ),
            Self::SkipRun(id) => one(
                &|| store.skip_run(id),
                "the run is skipped, and its series continues".to_owned(),
                format!("job {id} is not the next run of a series"),
            ),
            Self::RunSeries(topic, key) => one(
                &|| store.run_series_now(topic, key),
                format!("the series {key} has an extra run"),
                format!("topic {topic} has no series with the key {key}"),
            ),
            Self::EndSeries(topic, key, id) => one(
                &|| Ok(store.cancel(topic, id)? > 0),
                format!("the series {key} has ended"),
                format!("the series {key} has changed meanwhile, so look at it again"),
            ),
        }
    }

    /// Whether a store of the log alone has something that the change concerns.
    fn finds_work(self, log: LogSearch<'_>) -> Result<bool, Failure> {
        let check = |group, topic: Option<&str>| {
            Store::check_group(group).and(topic.map_or(Ok(()), Store::check_topic))
        };
        let job = |id| Store::check_job_id(id).and_then(|()| log.reader()?.job(ANY_GROUP, id));
        let is_unfinished = |state| matches!(state, JobState::Ready | JobState::Scheduled);
        Ok(match self {
            // A pause also holds for a group that begins later.
            Self::Pause(group, topic) => check(group, topic).map(|()| true)?,
            Self::Resume(group, topic) => {
                check(group, topic)?;
                !ConsumerOffsets::read(log.dir)?.paused_topics(group).is_empty()
            }
            Self::Unsubscribe(group, topic) | Self::ForgetFilter(group, topic, _) => {
                check(group, Some(topic))?;
                log.has_group(group)?
            }
            Self::All(_, jobs) => {
                let group = jobs.group.filter(|_| jobs.set != JobSet::Scheduled);
                jobs.count_in_log(&log.reader()?)? > 0
                    && group.map_or(Ok(true), |group| log.has_group(group))?
            }
            Self::RetryOne(group, id) => {
                let state = job_report::state_in_log(log, group, id)?;
                matches!(state, JobState::Scheduled | JobState::Dead)
            }
            Self::DeleteDeadLetter(group, _) => log.has_dead_letters(group)?,
            Self::Cancel(id, _) => job(id)?.is_some_and(|job| is_unfinished(job.state)),
            Self::SkipRun(id) | Self::EndSeries(.., id) => {
                job(id)?.is_some_and(|job| job.schedule.is_some())
            }
            Self::RunSeries(topic, key) => {
                Store::check_topic(topic)?;
                log.reader()?.series(Some(topic))?.iter().any(|series| series.key == key)
            }
        })
    }
}

/// The result of [`Change::apply`].
pub(super) struct Applied {
    /// The number of things that were changed.
    pub(super) count: u64,
    /// A sentence that says what was done.
    pub(super) text: String,
}

pub(super) fn print(json: bool, applied: Applied) -> Outcome {
    let mut output = Output::new();
    output.summary(json, &json!({ "changed": applied.count }), applied.text)?;
    output.flush()
}
