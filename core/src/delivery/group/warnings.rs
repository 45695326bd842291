//! The warnings of jobs that no limit ends, for stores and clusters.

use std::time::Duration;

use crate::runtime::diagnostics::CRASHING_JOB;

/// The log and the page warn of a job without a time limit that has run for so long.
#[doc(hidden)]
pub const LONG_JOB: Duration = Duration::from_mins(15);

/// `count` jobs of a topic have run for [`LONG_JOB`]. `id` and `process` are those of the first.
pub(crate) fn warn_of_long_job(
    group: &str,
    topic: &str,
    id: &str,
    process: Option<u32>,
    count: usize,
) {
    let what = "a job has run for 15 minutes, and keeps its lease; if it hangs, restart its worker \
                and name consume_timeout_ms";
    tracing::warn!(group, topic, id, process, count, "{what}");
}

/// A message of an orderly queue has had so many attempts without success. Warns ever more rarely.
pub(crate) fn warn_of_blocking_job(group: &str, topic: &str, id: &str, attempts: u32) {
    if attempts.is_power_of_two() {
        let what = "a message blocks its orderly queue until it succeeds, reaches a limit that you \
                    name, or is deleted";
        tracing::warn!(group, topic, id, attempts, "{what}");
    }
}

/// A message of an orderly queue is delivered again, after its worker has ended so many times.
pub(crate) fn warn_of_crashing_job(group: &str, topic: &str, id: &str, crashes: u32) {
    let what = "a message ends its worker, and blocks its orderly queue until it succeeds, reaches \
                a max_crashes that you name, or is cancelled";
    tracing::warn!(name: CRASHING_JOB, group, topic, id, crashes, "{what}");
}
