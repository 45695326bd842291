//! Says what became of a job, from the files alone.

use std::sync::Arc;

use super::StoreReader;
use crate::delivery::group::JobInfo;
use crate::delivery::group::backlog::outcome::{Evidence, Outcomes};
use crate::job_types::item_id::job_id_of;
use crate::job_types::jobs::{JobOutcome, JobState};
use crate::runtime::error::Result;

/// What became of a job in one group.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct JobReport {
    /// The state, as [`Store::job_state`](crate::Store::job_state) has it.
    pub state: JobState,
    /// How the job has ended. `None` while it can still run.
    pub outcome: Option<JobOutcome>,
    /// The job, with the start of its running attempt. `None` if only its result is left.
    pub job: Option<JobInfo>,
    /// The result that its worker has stored, as long as that is kept.
    pub result: Option<Vec<u8>>,
}

impl StoreReader {
    /// Says what became of a job: its state, outcome, start and result. `None` if the store has
    /// neither the job nor its result.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::job`].
    #[doc(hidden)]
    pub fn job_report(&self, group: &str, id: &str) -> Result<Option<JobReport>> {
        let id = job_id_of(id);
        self.with_jobs(true, |source| {
            let positions = Arc::new(self.positions()?);
            source.jobs.set_groups(&positions);
            let job = self.job_in(source, &positions, group, id)?;
            let state = job.as_ref().map_or(JobState::Finished, |job| job.state);
            let clock = &*self.clock;
            let now_ms = clock.wall_ms();
            let outcomes = Outcomes { jobs: source.jobs, groups: &*positions, clock, now_ms };
            let evidence = source.with_table(|table| outcomes.evidence(table, group, id))?;
            let result = match &evidence {
                Evidence::Result(record) => source.read(record.physical_offset())?,
                _ => None,
            };
            let result = result.map(|checked| checked.record().body().to_vec());
            // A job can run again after it has stored a result, and then end in another way.
            let outcome = match (state, outcomes.outcome(&evidence)) {
                (JobState::Dead, _) => Some(JobOutcome::Dead),
                (JobState::Cancelled, _) => Some(JobOutcome::Cancelled),
                (JobState::Finished, outcome) => outcome.or(Some(JobOutcome::MaybeSkipped)),
                (_, outcome) => outcome.filter(|outcome| *outcome == JobOutcome::Expired),
            };
            let is_known = job.is_some() || result.is_some();
            Ok(is_known.then_some(JobReport { state, outcome, job, result }))
        })
    }
}
