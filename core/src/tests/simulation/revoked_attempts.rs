//! A cancellation records what was asked of the attempts that are running.

use super::failure::{Checked, ensure};
use super::model::{Attempt, Model, State};
use super::plan::GROUPS;
use super::run::{Held, Run};
use crate::JobState;

impl Model {
    pub(super) fn free_keys_of_cancelled(&mut self) {
        for job in 0..self.jobs.len() {
            if self.jobs[job].frees_key && !self.attempts_of(job).any(Attempt::is_running) {
                self.free_key(job, true);
            }
        }
    }
}

impl Run {
    /// A worker learns of each cancellation and purge. Only after `cancel_job` must it stop.
    pub(super) fn check_cancelled(&self, held: &Held) -> Checked {
        let attempt = &self.model.attempts[held.attempt];
        if held.is_late
            || !attempt.after_timeout(self.model.time.elapsed_ms).is_running()
            || attempt.is_before(self.dropped_before)
        {
            return Ok(());
        }
        // A client would not wait for a slow leader.
        let receipt = held.delivery.receipt();
        let engine = self.store().engine();
        let is_revoked = engine.is_revoked(receipt.physical_offset, receipt.job)?;
        let must_stop = engine.must_stop(receipt.physical_offset, receipt.job)?;
        let text = || self.model.describe(attempt.job);
        let rule = format!("a worker gets {is_revoked} for `cancelled`");
        ensure!(is_revoked == attempt.is_revoked, rule, "{}", text());
        ensure!(must_stop == attempt.must_stop, "a worker is told wrong to stop", "{}", text());
        Ok(())
    }

    /// Checks the state of a revoked job right after the answer of its worker.
    pub(super) fn check_end_of_revoked(&self, index: usize) -> Checked {
        let attempt = &self.model.attempts[index];
        let Some(id) = &self.model.jobs[attempt.job].id else { return Ok(()) };
        // After a power failure, a job can have several attempts in one group.
        let own = self.model.select(|it, _| (it.job, it.group) == (attempt.job, attempt.group));
        let is_last = own.last() == Some(&index)
            && !own.iter().any(|other| self.model.attempts[*other].is_live());
        if !attempt.is_revoked || !is_last {
            return Ok(());
        }
        let state = self.caller().job_state(GROUPS[attempt.group], id)?;
        let is_right = match state {
            JobState::Finished => attempt.state == State::Finished,
            JobState::Cancelled => attempt.state == State::Cancelled,
            _ => attempt.is_before(self.start()),
        };
        let text = || self.model.describe(attempt.job);
        ensure!(is_right, format!("a revoked attempt ends as {state:?}"), "{}", text());
        Ok(())
    }
}
