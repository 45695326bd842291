//! Lists the jobs and groups of this store that will behave differently, with the step to take.

use std::collections::{BTreeMap, BTreeSet};

use cairnlog::Store;
use cairnlog::bindings::Difference;

use super::plan::with_names;
use crate::failure::{Failure, Outcome};
use crate::output::Output;

/// For each difference, the topics, groups or series that it concerns.
pub(super) type Differences = BTreeMap<Difference, BTreeSet<String>>;

pub(super) fn differences_of(store: &Store) -> Result<Differences, Failure> {
    let mut found = Differences::new();
    store.report_differences(&mut |difference, name| {
        found.entry(difference).or_default().insert(name);
    })?;
    Ok(found)
}

pub(super) fn print(output: &mut Output, differences: &Differences) -> Outcome {
    if !differences.is_empty() {
        output.line("These parts of the store need a step from you:")?;
    }
    for (difference, names) in differences {
        let text = text_of(*difference);
        output.line(format!("  * {}.", with_names(text, names).as_deref().unwrap_or(text)))?;
    }
    Ok(())
}

fn text_of(difference: Difference) -> &'static str {
    match difference {
        Difference::Outbox => {
            "the table of an outbox belongs to this directory, so its relay fails on the cluster. \
             Relay its rows to the directory, stop all relays, and run DELETE FROM \
             cairnlog_outbox_store in its database"
        }
        Difference::DjangoSeries => {
            "a cluster refuses Django's option recurring, and its series end. Remove the option, \
             and let a scheduler such as cron enqueue these tasks"
        }
        Difference::SpringSeries => {
            "a series of @CairnRecurring ends after its next run, unless its application declares \
             it on the cluster. Start the applications of these series there"
        }
        Difference::SeriesWithoutOverlap => {
            "on a cluster, runs can overlap, and a call that forbids it is refused. Allow overlap \
             in your program, and take a lock in the jobs of these series"
        }
        Difference::DebouncedJobs => {
            "a cluster refuses debounce, so no append replaces a job that waits. Let your program \
             cancel the debounce key, and append with it as a plain key, in these topics"
        }
        Difference::DelayLevels => {
            "a cluster cannot cancel a job with a delay level. Cancel those that must not run \
             before the broker starts, in these topics"
        }
        Difference::MovedOrderlyJobs => {
            "jobs that retention has moved lose their turn on a cluster. Before the broker starts, \
             let these orderly groups finish their jobs, and repeat this command"
        }
        Difference::InterruptedJobs => {
            "the broker delivers jobs that a worker has left unfinished as if for the first time. \
             If your program looks for redeliveries, first let these groups finish them"
        }
        Difference::Succession => {
            "on a cluster, a new group also gets the jobs that a group has finished before it \
             left. First start the next group in the directory, for these topics"
        }
    }
}
