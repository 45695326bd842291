//! Runs retention, and checks that it keeps all jobs and little else.

use super::model::{Attempt, Model, State};
use super::run::Run;
use crate::tests::scene::SEGMENT;
use crate::tests::simulation::failure::{Checked, ensure};
use crate::tests::simulation::plan::{Rule, Span};
use crate::tests::simulation::retention::remove;
use crate::tests::warnings_of;

/// The most bytes that the store keeps for an attempt, besides its body.
const RECORD_BYTES: u64 = 700;
/// The cleaner looks at all files again within this time.
const PAUSE: Span = Span::Secs(60);

/// The log has at most twice the size of these attempts, plus two files.
pub(super) fn most_bytes(model: &Model, is_kept: impl Fn(&Attempt) -> bool) -> u64 {
    let kept = model.attempts.iter().filter(|attempt| is_kept(attempt));
    2 * kept.map(|it| model.jobs[it.job].size_bytes + RECORD_BYTES).sum::<u64>() + 2 * SEGMENT
}

impl Model {
    /// After a running job has moved, the ready ones that moved before it can be redeliveries.
    pub(super) fn doubt_first_deliveries(&mut self) {
        let was_delivered = |it: &&Attempt| it.is_unfinished() && it.deliveries.most > 0;
        let groups: Vec<_> =
            self.attempts.iter().filter(was_delivered).map(|it| it.group).collect();
        let own = self.attempts.iter_mut().filter(|it| groups.contains(&it.group));
        own.filter(|it| it.state == State::Ready).for_each(|it| it.deliveries.add(false));
    }
}

impl Run {
    /// Whether retention may delete an attempt.
    pub(super) fn may_delete(&self, attempt: &Attempt) -> bool {
        let (model, setup) = (&self.model, self.setup);
        let is_older =
            |hours: u64| model.age_ms - attempt.since_ms >= Span::Hours(hours.cast_signed()).ms();
        match attempt.state {
            State::Dead => is_older(setup.keep_dead_letters_hours),
            State::Ready if !model.has_group(model.jobs[attempt.job].topic) => {
                is_older(setup.keep_unconsumed_hours)
            }
            State::Ready => !model.counts(attempt) && !model.is_in_topic(attempt.job),
            _ => false,
        }
    }

    pub(super) fn retain(&mut self, rule: Rule) -> Checked {
        let before = (self.start(), self.end());
        let (removed, warnings) = warnings_of(|| remove(self.store(), rule));
        removed?;
        if before == (self.start(), self.end()) {
            return Ok(());
        }
        self.observed = self.end();
        self.model.doubt_first_deliveries();
        let gone = self.audit_after("retention", Self::may_delete)?;
        let is_silent = gone.contains(&State::Dead) && !warnings.concat().contains("dead letter");
        ensure!(!is_silent, "retention deletes dead letters without a warning", "{warnings:?}");
        self.end_step();
        Ok(())
    }

    /// Checks that retention keeps the log within its bound.
    pub(super) fn tidy(&mut self) -> Checked {
        self.fill(0)?;
        self.wait(PAUSE.ms())?;
        self.end_step();
        self.retain(Rule::Round)?;
        let model = &self.model;

        // Such a job cannot move.
        if model.attempts.iter().any(|it| it.is_running() && it.is_withdrawn) {
            return Ok(());
        }
        let most = most_bytes(model, |it| it.is_live() && model.counts(it));
        let kept = self.end() - self.start();
        ensure!(kept <= most, "the log does not shrink", "{kept} bytes, and not {most}");
        Ok(())
    }
}
