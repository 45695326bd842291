//! Lists the scheduled jobs, in the process that writes a store and in a reader.

use std::sync::Arc;

use super::query::{DelayQuery, DelayedList};
use super::timer;
use crate::files::clock::ClockSteps;
use crate::jobs::Jobs;
use crate::runtime::error::Result;

/// Knows which jobs wait for their time.
pub(crate) trait Scheduled {
    fn list(&self, query: &DelayQuery<'_>) -> Result<DelayedList>;

    /// The due times and physical offsets of the jobs that wait for a topic.
    fn waiting_for(&self, topic: &str) -> Result<Vec<(i64, u64)>> {
        let query = DelayQuery { topic: Some(topic), key: None, limit: usize::MAX };
        Ok(self.list(&query)?.into_first())
    }
}

/// The job table of a store that this process only reads.
#[derive(Debug)]
pub(crate) struct ScheduleReader {
    pub(crate) jobs: Jobs,
    pub(crate) clock_steps: Arc<ClockSteps>,
}

impl Scheduled for ScheduleReader {
    fn list(&self, query: &DelayQuery<'_>) -> Result<DelayedList> {
        if !self.jobs.may_have_jobs() {
            return Ok(DelayedList::default());
        }
        self.jobs.with(|table| {
            // A count does not depend on the clock.
            if query.limit > 0 {
                table.follow_clock_in_memory(&self.clock_steps.hold())?;
            }
            timer::list(table, query)
        })
    }
}
