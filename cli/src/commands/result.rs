//! `result`: waits for the result of a job.

use std::time::{Duration, Instant};

use cairnlog::{PolledResult, Store, StoreOptions};

use crate::arguments::JobResult;
use crate::failure::{Failure, Outcome};
use crate::open;
use crate::output::Output;
use crate::sys::interrupt;

/// How often to check for a signal.
const LOOK: Duration = Duration::from_millis(50);

pub(crate) fn run(command: &JobResult, options: &StoreOptions) -> Outcome {
    // If this process leads, it must deliver the jobs that become due meanwhile.
    let store = open::existing(&command.dir, options)?;
    let result = wait(command, &store);
    let closed = store.close();
    let mut output = Output::new();
    output.bytes(&result?.unwrap_or_default())?;
    output.flush().and(closed.map_err(Failure::from))
}

fn wait(command: &JobResult, store: &Store) -> Result<Option<Vec<u8>>, Failure> {
    let begun = Instant::now();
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
