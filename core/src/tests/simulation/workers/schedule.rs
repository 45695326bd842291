//! Lets time pass, and follows the store's list of scheduled jobs.

use std::time::Duration;

use super::audit::Found;
use super::model::{Job, State};
use super::plan::{GROUPS, Kind, groups_of};
use super::run::Run;
use crate::files::codec::properties::PROPERTY_JOB;
use crate::tests::simulation::failure::{Checked, Failure, ensure};
use crate::tests::simulation::lists::ALL;
use crate::tests::simulation::plan::{Span, TOPICS};
use crate::tests::simulation::run::label_of;
use crate::{JobState, MessageView, Store};

/// No job of a plan waits for longer than this, with jitter.
const LONGEST_DELAY: Span = Span::Days(800);

/// The id of the job in a record that waits, or in a dead letter.
pub(super) fn id_of(message: &MessageView) -> String {
    let noted = message.property(PROPERTY_JOB).or_else(|| message.property("ORIGIN_MESSAGE_ID"));
    noted.map_or_else(|| message.offset_message_id(), String::from)
}

/// The scheduled jobs and retries, once for each group that will get them, with their due times.
pub(super) fn scheduled_in(store: &Store) -> Checked<Vec<(Found, i64)>> {
    let mut all = Vec::new();
    for listed in store.delays(&ALL)?.first {
        let groups: Vec<_> = match TOPICS.iter().position(|topic| *topic == listed.topic) {
            Some(topic) => groups_of(topic).collect(),
            None => GROUPS.iter().position(|it| listed.topic.ends_with(it)).into_iter().collect(),
        };
        let (label, id) = (label_of(&listed.message), id_of(&listed.message));
        let (failures, state) = (listed.message.reconsume_times(), State::Scheduled);
        let found = |group| Found {
            group,
            label: label.clone(),
            id: id.clone(),
            failures,
            state,
            is_copy: false,
        };
        all.extend(groups.into_iter().map(|group| (found(group), listed.deliver_at_ms)));
    }
    Ok(all)
}

impl Run {
    pub(super) fn wait(&mut self, ms: i64) -> Checked {
        self.pass(ms);
        loop {
            let end = self.end();
            self.store().dispatch_all()?;
            if self.store().deliver_due() != Some(Duration::ZERO) && self.end() == end {
                break;
            }
        }
        self.observe_schedule(true)?;
        let late = self.model.select(|it, job| it.state == State::Scheduled && !job.kind.is_run());
        let is_late = ms > LONGEST_DELAY.ms() && !late.is_empty() && !self.clock_was_set();
        ensure!(!is_late, "a job does not come", "{:?}", self.model.attempts[late[0]]);
        Ok(())
    }

    pub(super) fn clock_was_set(&self) -> bool {
        self.model.age_ms != self.model.elapsed_ms
    }

    pub(super) fn wait_for_next(&mut self) -> Checked {
        let next = scheduled_in(self.store())?.into_iter().map(|(_, due_ms)| due_ms).min();
        self.wait(next.map_or(0, |due_ms| (due_ms - self.now_ms()).max(0)))
    }

    /// Compares the list with the model. If the store `has_delivered`, missing jobs are ready, and
    /// series have new runs.
    pub(super) fn observe_schedule(&mut self, has_delivered: bool) -> Checked {
        let mut missing = self.model.select(|attempt, _| attempt.state == State::Scheduled);
        let known = self.model.jobs.len();
        for (found, _) in scheduled_in(self.store())? {
            let job = self.model.find_job(&found.label, &found.id);
            if let Some(at) = missing.iter().position(|it| found.is(&self.model, *it)) {
                missing.remove(at);
            } else if has_delivered && job.is_none() {
                self.add_run(&found)?;
            } else if job.is_none_or(|job| job < known) && !found.is_cancelled(&self.model) {
                return Err(found.unexpected(&self.model, "the list"));
            }
        }
        let mut jobs: Vec<_> = missing.iter().map(|it| self.model.attempts[*it].job).collect();
        ensure!(
            has_delivered || jobs.is_empty(),
            "a scheduled job is lost",
            "{}",
            self.model.describe(jobs[0])
        );
        jobs.retain(|job| self.model.jobs[*job].kind.is_run() && self.model.is_scheduled(*job));
        jobs.dedup();
        for index in missing {
            let attempt = &mut self.model.attempts[index];
            (attempt.state, attempt.since_ms) = (State::Ready, self.model.age_ms);
        }
        jobs.into_iter().try_for_each(|run| self.check_due_run(run))
    }

    /// Adds the next run of a series whose last run waited until now.
    fn add_run(&mut self, found: &Found) -> Checked {
        let last = self.model.jobs.iter().rposition(|job| job.label == found.label);
        let last = last.filter(|last| self.model.is_scheduled(*last));
        let last = last.ok_or_else(|| found.unexpected(&self.model, "the list"))?;
        let run = Job { id: Some(found.id.clone()), ..self.model.jobs[last].clone() };
        self.model.add_job(run, State::Scheduled);
        Ok(())
    }

    /// Checks that a run which was due has a successor, and whether the store has skipped it.
    fn check_due_run(&mut self, run: usize) -> Checked {
        let (model, job) = (&self.model, &self.model.jobs[run]);
        let mut series = (0..model.jobs.len()).filter(|it| model.jobs[*it].label == job.label);
        let continues = series.clone().any(|next| model.is_scheduled(next));
        ensure!(continues, "a series ends by itself", "{}", model.describe(run));
        if job.kind == Kind::Overlapping {
            return Ok(());
        }
        let group = GROUPS[groups_of(job.topic).next().expect("each topic has a group")];
        let state = self.store().job_state(group, job.id.as_deref().unwrap_or_default())?;
        let is_skipped = state != JobState::Ready;
        let blocker = match is_skipped {
            // The last run of an earlier series with this key may count, too.
            true => (0..run).find(|it| {
                let other = &model.jobs[*it];
                other.kind.is_run()
                    && (other.topic, other.key) == (job.topic, job.key)
                    && model.is_unfinished(*it) != Some(false)
            }),
            false => series.find(|it| *it < run && model.is_unfinished(*it) == Some(true)),
        };
        match (is_skipped, blocker) {
            (true, None) => {
                let details = format!("{state:?}: {}", model.describe(run));
                Err(Failure::new("a run is skipped without a reason", details))
            }
            (false, Some(last)) => Err(Failure::new("runs overlap", model.describe(last))),
            (true, Some(_)) => {
                let attempts = self.model.attempts.iter_mut().filter(|it| it.job == run);
                attempts.for_each(|attempt| attempt.state = State::Gone);
                Ok(())
            }
            (false, None) => Ok(()),
        }
    }
}
