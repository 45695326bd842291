//! `result`: waits for the result of a job.

use std::borrow::Cow;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use cairnlog::bindings::JobOutcome;
use cairnlog::{PolledResult, Store, StoreOptions};

use super::job_report;
use crate::arguments::JobResult;
use crate::command_store::CommandStore;
use crate::failure::{Failure, Outcome};
use crate::log_search::LogSearch;
use crate::output::Output;
use crate::sys::interrupt;
use crate::{open, threads};

/// How often to check for a signal.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const LEAST_TIME_TO_OPEN: Duration = Duration::from_secs(10);

pub(crate) fn run(command: &JobResult, options: &StoreOptions) -> Outcome {
    let begun = Instant::now();
    let mut store = open_in_time(command, options)?;
    let result = wait(command, &mut store, begun);
    let closed = store.close();
    let result = result?.unwrap_or_default();
    if let Some(reason) = reason_in_place_of(&result) {
        let what = format!("the job has finished, but its result was not stored: {reason}");
        return Err(Failure::failed(&command.id, what));
    }
    let mut output = Output::new();
    output.bytes(&result)?;
    output.flush().and(closed.map_err(Failure::from))
}

/// What a task in Python stores if it cannot store the value that it has returned.
fn reason_in_place_of(result: &[u8]) -> Option<Cow<'_, str>> {
    let reason = result.strip_circumfix(b"not stored: ", b" [cairnlog.Tasks]")?;
    Some(String::from_utf8_lossy(reason))
}

/// Opening waits for a leader that is stopped.
fn open_in_time(command: &JobResult, options: &StoreOptions) -> Result<CommandStore, Failure> {
    let (sender, opened) = mpsc::channel();
    let dir = command.dir.clone();
    let options = options.clone();
    // If this process leads, it must deliver the jobs that become due meanwhile.
    threads::start(move || drop(sender.send(CommandStore::open(&dir, &options, open::existing))))?;
    let limit = command.timeout.map_or(Duration::MAX, |timeout| timeout.max(LEAST_TIME_TO_OPEN));
    opened.recv_timeout(limit).map_err(|_| {
        let why = "the time ran out before the store was open; its leader may be stopped";
        Failure::failed(command.dir.display(), why)
    })?
}

fn wait(
    command: &JobResult,
    store: &mut CommandStore,
    begun: Instant,
) -> Result<Option<Vec<u8>>, Failure> {
    if store.is_log_alone() {
        if let Some(result) = result_in_log(command, store.search())? {
            return Ok(Some(result));
        }
        // A worker that finishes the job builds the queues first.
        while !store.has_got_queues()? {
            thread::sleep(next_wait(command, begun)?);
        }
        store.need_queues()?;
    }
    loop {
        let wait = match store.poll_result(&command.group, &command.id)? {
            PolledResult::Finished(result) => return Ok(result),
            PolledResult::Unfinished(wait) => wait,
        };
        while !wait.wait_for(next_wait(command, begun)?) {}
    }
}

/// How long to wait before the next look. Fails if the command must end.
fn next_wait(command: &JobResult, begun: Instant) -> Result<Duration, Failure> {
    let left = command.timeout.map_or(POLL_INTERVAL, |it| it.saturating_sub(begun.elapsed()));
    if interrupt::interrupted() {
        return Err(Failure::Interrupted);
    }
    if left.is_zero() {
        return Err(Store::unfinished_in_time(&command.id).into());
    }
    Ok(left.min(POLL_INTERVAL))
}

/// The result in a store of the log alone. `None` if the job is unfinished.
fn result_in_log(command: &JobResult, log: LogSearch<'_>) -> Result<Option<Vec<u8>>, Failure> {
    let JobResult { group, id, .. } = command;
    Store::check_group(group).and(Store::check_job_id(id))?;
    let Some(report) = log.reader()?.job_report(group, id)? else {
        return Err(Failure::Failed(format!("job {id} is unknown")));
    };
    match (report.result, report.outcome) {
        (Some(result), _) => Ok(Some(result)),
        (None, None) => Ok(None),
        (None, Some(JobOutcome::Acknowledged)) => Ok(Some(Vec::new())),
        (None, Some(outcome)) => Err(Failure::failed(id, job_report::explained(outcome))),
    }
}
