//! What became of one job, as the commands print it and as the page shows it.

use cairnlog::bindings::{JobOutcome, JobReport};
use cairnlog::{JobInfo, JobState, Store, StoreOptions, StoreReader};
use serde_json::{Value, json};

use super::group_jobs::print_result;
use super::job_row::local;
use crate::arguments::Groups;
use crate::command_store::with_store;
use crate::failure::{self, Failure, Outcome};
use crate::log_search::LogSearch;
use crate::open;

/// Fails if the store has neither the job nor its result.
pub(super) fn read(reader: &StoreReader, group: &str, id: &str) -> Result<JobReport, Failure> {
    reader.job_report(group, id)?.ok_or_else(|| {
        Failure::Failed(format!(
            "group {group} has no job with id {id}; retention may have deleted it"
        ))
    })
}

/// Takes the job as the leader has it, with its process and the errors of an orderly queue.
pub(super) fn add_from_leader(report: &mut JobReport, job: JobInfo) {
    // With `transient_store_pool_enable`, the files can be behind the leader.
    if job.state != report.state {
        report.state = job.state;
        report.outcome = (job.state == JobState::Finished).then_some(JobOutcome::MaybeSkipped);
    }
    report.job = Some(job);
}

pub(super) fn explained(outcome: JobOutcome) -> &'static str {
    match outcome {
        JobOutcome::Acknowledged => "a worker has acknowledged the job",
        JobOutcome::Dead => "the job has failed, and gets no more attempts",
        JobOutcome::Cancelled => "the job was cancelled, replaced, purged or deleted",
        JobOutcome::Expired => "the job has expired before a worker took it",
        JobOutcome::Deleted => "the job was deleted while it waited for a worker",
        JobOutcome::DeadLetterDeleted => "the job has failed, and its dead letter was deleted",
        JobOutcome::MaybeSkipped => "the job may have been skipped; the store cannot tell",
    }
}

/// The fields that `of_job` returns, with the outcome.
pub(super) fn row(report: &JobReport, id: &str, of_job: impl Fn(&JobInfo) -> Value) -> Value {
    let mut row = report.job.as_ref().map_or_else(|| json!({ "id": id }), of_job);
    row["state"] = json!(report.state.name());
    row["outcome"] = json!(report.outcome.map(JobOutcome::name));
    row
}

/// A report with its row, as lines of text.
pub(super) fn described(report: &JobReport, row: &Value) -> String {
    let job = report.job.as_ref();
    let text = |name| row[name].as_str().map(str::to_owned);
    let number = |name| row[name].as_u64().map(|number| number.to_string());
    let keys = job.map(|job| job.message.record().keys().join(" "));
    let errors = job.map(|job| &*job.errors).unwrap_or_default();
    let fields = [
        ("id", text("id")),
        ("topic", text("topic")),
        ("state", text("state")),
        ("outcome", report.outcome.map(|it| format!("{} ({})", it.name(), explained(it)))),
        ("cancelled", (row["cancelled"] == true).then(|| "yes".to_owned())),
        ("waits for the filter", text("waits_for_filter")),
        ("due", text("due")),
        ("next run of the series", text("series")),
        ("schedule", text("schedule")),
        ("process", number("process")),
        ("running since", job.and_then(|job| local(job.running_since_ms?))),
        ("failed attempts", number("attempts")),
        ("crashes", number("crashes").filter(|crashes| crashes != "0")),
        ("keys", keys.filter(|keys| !keys.is_empty())),
        ("body", text("body")),
        ("body in base64", text("body_base64")),
        ("result", text("result")),
        ("result in base64", text("result_base64")),
        ("error", text("error").filter(|_| errors.is_empty())),
    ];
    let line = |(name, value): (_, Option<String>)| Some(format!("{name}: {}", value?));
    let mut lines: Vec<_> = fields.into_iter().filter_map(line).collect();
    for error in errors {
        let time = local(error.time_ms).unwrap_or_default();
        lines.push(format!("attempt {} failed at {time}: {}", error.attempt, error.text));
        lines
            .extend(error.traceback.iter().flat_map(|it| it.lines()).map(|it| format!("    {it}")));
    }
    lines.join("\n")
}

/// Like [`Store::job_state`], for a store of the log alone.
pub(super) fn state_in_log(
    log: LogSearch<'_>,
    group: &str,
    id: &str,
) -> cairnlog::Result<JobState> {
    Store::check_group(group).and(Store::check_job_id(id))?;
    Ok(log.reader()?.job_report(group, id)?.map_or(JobState::Unknown, |report| report.state))
}

/// The answer of `groups --job`.
pub(super) fn print_state(
    command: &Groups,
    options: &StoreOptions,
    group: &str,
    id: &str,
) -> Outcome {
    let state = with_store(&command.dir, options, |store| {
        if store.is_log_alone() {
            state_in_log(store.search(), group, id)
        } else {
            store.job_state(group, id)
        }
    })?;
    let found = open::queues(&command.dir, options)?.job_report(group, id)?;
    let outcome = found.filter(|it| it.state == state).and_then(|it| it.outcome);
    let name = state.name();
    let mut object = json!({ "group": group, "id": id, "state": name });
    object["outcome"] = json!(outcome.map(JobOutcome::name));
    print_result(command, &object, name)?;
    // Scripts compare standard output with the name of a state.
    if let Some(outcome) = outcome.filter(|it| *it != JobOutcome::Acknowledged && it.name() != name)
        && !command.json
    {
        failure::report(explained(outcome));
    }
    Ok(())
}
