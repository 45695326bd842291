//! `result`: waits for the result of a job.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use cairnlog::{PolledResult, Store, StoreOptions};

use crate::arguments::JobResult;
use crate::failure::{Failure, Outcome};
use crate::output::Output;
use crate::sys::interrupt;
use crate::{open, threads};

/// How often to check for a signal.
const LOOK: Duration = Duration::from_millis(50);
const LEAST_TIME_TO_OPEN: Duration = Duration::from_secs(10);

pub(crate) fn run(command: &JobResult, options: &StoreOptions) -> Outcome {
    let begun = Instant::now();
    let store = open_in_time(command, options)?;
    let result = wait(command, &store, begun);
    let closed = store.close();
    let mut output = Output::new();
    output.bytes(&result?.unwrap_or_default())?;
    output.flush().and(closed.map_err(Failure::from))
}

/// Opening waits for a leader that is stopped.
fn open_in_time(command: &JobResult, options: &StoreOptions) -> Result<Store, Failure> {
    let (sender, opened) = mpsc::channel();
    let dir = command.dir.clone();
    let options = options.clone();
    // If this process leads, it must deliver the jobs that become due meanwhile.
    threads::start(move || drop(sender.send(open::existing(&dir, &options))))?;
    let limit = command.timeout.map_or(Duration::MAX, |timeout| timeout.max(LEAST_TIME_TO_OPEN));
    opened.recv_timeout(limit).map_err(|_| {
        let why = "the time ran out before the store was open; its leader may be stopped";
        Failure::failed(command.dir.display(), why)
    })?
}

fn wait(command: &JobResult, store: &Store, begun: Instant) -> Result<Option<Vec<u8>>, Failure> {
    loop {
        let wait = match store.poll_result(&command.group, &command.id)? {
            PolledResult::Finished(result) => return Ok(result),
            PolledResult::Unfinished(wait) => wait,
        };
        loop {
            let left = command.timeout.map_or(LOOK, |it| it.saturating_sub(begun.elapsed()));
            if interrupt::interrupted() {
                return Err(Failure::Interrupted);
            }
            if left.is_zero() {
                return Err(Store::unfinished_in_time(&command.id).into());
            }
            if wait.wait_for(left.min(LOOK)) {
                break;
            }
        }
    }
}
