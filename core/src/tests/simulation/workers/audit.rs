//! Finds all jobs of a store, by letting each group finish them in a copy of it.

use std::time::Duration;

use super::model::{Attempt, Model, State};
use super::plan::GROUPS;
use super::polls::subscribed;
use super::run::Run;
use super::schedule::scheduled_in;
use crate::tests::simulation::failure::{Checked, Failure, ensure};
use crate::tests::simulation::run::label_of;
use crate::{Consumer, Delivery, Filter, StartFrom, Store};

/// An attempt that the store has.
#[derive(Debug, Clone)]
pub(super) struct Found {
    pub(super) group: usize,
    pub(super) label: String,
    pub(super) id: String,
    pub(super) failures: i32,
    pub(super) state: State,
    /// Whether it was delivered from a retry topic.
    pub(super) is_copy: bool,
}

impl Found {
    pub(super) fn of(group: usize, delivery: &Delivery, state: State) -> Self {
        let (label, id) = (label_of(delivery.message()), delivery.id());
        let is_copy = delivery.message().topic() != delivery.topic();
        Self { group, label, id, failures: delivery.reconsume_times(), state, is_copy }
    }

    /// Whether this can be an attempt of the model, apart from its state.
    pub(super) fn is(&self, model: &Model, index: usize) -> bool {
        let attempt = &model.attempts[index];
        (attempt.group, attempt.failures) == (self.group, self.failures)
            && model.find_job(&self.label, &self.id) == Some(attempt.job)
    }

    /// Whether it can be a cancelled job that stays in its delay level until it is due.
    pub(super) fn is_cancelled(&self, model: &Model) -> bool {
        let job = model.find_job(&self.label, &self.id);
        self.state == State::Scheduled
            && job.is_some_and(|job| {
                (self.failures > 0 || model.jobs[job].id.is_none())
                    && model.attempts_of(job).any(|it| it.state == State::Cancelled)
            })
    }

    /// The attempt of a group that has not begun, if it gets the job from the other group. It can
    /// have been gone before a dead letter was retried, or before a power failure.
    pub(super) fn is_adopted(&self, model: &Model) -> Option<usize> {
        let open = model
            .select(|it, _| [State::Gone, State::Ready].contains(&it.state) && !model.counts(it));
        let index = open.into_iter().find(|index| self.is(model, *index));
        index.filter(|_| self.state == State::Ready && self.is_copy)
    }

    /// The failure if `source` has this attempt, and the model has not.
    pub(super) fn unexpected(&self, model: &Model, source: &str) -> Failure {
        let job = model.find_job(&self.label, &self.id);
        let attempts = job.into_iter().flat_map(|job| model.attempts_of(job));
        let what = match attempts.filter(|it| it.group == self.group).last().map(|it| it.state) {
            None | Some(State::Gone) => "an unknown job",
            Some(State::Cancelled) => "a cancelled job",
            Some(State::Finished) => "a finished job",
            Some(_) => "a job twice, or in a wrong state",
        };
        let job = job.map(|job| model.describe(job)).unwrap_or_default();
        Failure::new(format!("{source} has {what}"), format!("{self:?}: {job}"))
    }
}

impl Model {
    pub(super) fn note_adoptable(&mut self, all: &[Found]) {
        for found in all {
            let index = found.is_adopted(self).filter(|it| self.has_owner(self.attempts[*it].job));
            if let Some(index) = index {
                (self.attempts[index].state, self.attempts[index].is_adoptable) =
                    (State::Ready, true);
            }
        }
    }
}

impl Attempt {
    /// The state in which an audit finds it.
    pub(super) fn audited(&self) -> Option<State> {
        let mut attempt = self.clone();
        if attempt.is_running() {
            attempt.release();
        }
        attempt.is_live().then_some(attempt.state)
    }
}

/// A consumer that gets all jobs of a group.
pub(super) fn auditor(store: &Store, group: usize) -> Checked<Consumer> {
    let mut options = subscribed(group, &Filter::all());
    options.start_from = StartFrom::First;
    options.set("max_crashes", "0")?;
    Ok(store.consumer(GROUPS[group], options)?)
}

/// Finishes all attempts of a store, and returns them.
pub(super) fn find_in(store: &Store) -> Checked<Vec<Found>> {
    let mut all: Vec<_> = scheduled_in(store)?.into_iter().map(|(found, _)| found).collect();
    let consumers: Vec<_> =
        (0..GROUPS.len()).map(|it| auditor(store, it)).collect::<Checked<_>>()?;
    for (group, (name, consumer)) in GROUPS.into_iter().zip(consumers).enumerate() {
        for state in [State::Ready, State::Dead] {
            store.dispatch_all()?;
            if state == State::Dead {
                store.retry_dead_letters(name)?;
                store.dispatch_all()?;
            }
            while let Some(delivery) = consumer.poll(1, Duration::ZERO)?.pop() {
                all.push(Found::of(group, &delivery, state));
                ensure!(consumer.acknowledge(&delivery), "an acknowledgement fails", "");
            }
        }
        // Other jobs have the unique keys of these.
        for (id, _, letter) in store.dead_letters(name)? {
            let label = label_of(&letter);
            all.push(Found { group, label, id, failures: 0, state: State::Dead, is_copy: true });
        }
    }
    Ok(all)
}

impl Run {
    /// All attempts that the store would have after a kill.
    pub(super) fn find_all(&self) -> Checked<Vec<Found>> {
        find_in(&self.machine.open_copy()?)
    }

    pub(super) fn audit(&mut self) -> Checked {
        self.audit_after("a kill", |_, _| false).map(drop)
    }

    /// Checks that the store has exactly the attempts of the model, except those that `may_go`.
    /// Returns the states that the missing ones had.
    pub(super) fn audit_after(
        &mut self,
        event: &str,
        may_go: impl Fn(&Self, &Attempt) -> bool,
    ) -> Checked<Vec<State>> {
        self.model.forget_unowned();
        let found = self.find_all()?;
        self.model.note_adoptable(&found);
        let missing = self.compare_found(event, found, may_go)?;
        let gone =
            |index: usize| std::mem::replace(&mut self.model.attempts[index].state, State::Gone);
        Ok(missing.into_iter().map(gone).collect())
    }

    /// Returns the attempts that are missing.
    pub(super) fn compare_found(
        &self,
        event: &str,
        all: Vec<Found>,
        may_go: impl Fn(&Self, &Attempt) -> bool,
    ) -> Checked<Vec<usize>> {
        let model = &self.model;
        let mut missing = model.select(|attempt, _| attempt.audited().is_some());
        missing.sort_by_key(|index| may_go(self, &model.attempts[*index]));
        for found in all {
            let is_it = |index: &usize| {
                model.attempts[*index].audited() == Some(found.state) && found.is(model, *index)
            };
            match missing.iter().position(is_it) {
                Some(at) => drop(missing.remove(at)),
                None if found.is_cancelled(model) => {}
                None => return Err(found.unexpected(model, &format!("after {event}, the store"))),
            }
        }
        for attempt in missing.iter().map(|index| &model.attempts[*index]) {
            let kind = format!("{event} loses a job that is {:?}", attempt.audited().unwrap());
            ensure!(may_go(self, attempt), kind, "{}", model.describe(attempt.job));
        }
        Ok(missing)
    }
}
