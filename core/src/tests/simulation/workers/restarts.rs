//! Ends the process, opens the store again, and gives the model what has survived.
//!
//! A kill loses nothing. After a power failure, the store has all changes up to the end of its log,
//! but can have forgotten the ends of attempts since the offsets were saved.

use std::rc::Rc;

use super::model::{Attempt, Model, State};
use super::run::Run;
use crate::tests::simulation::failure::{Checked, ensure};
use crate::tests::simulation::plan::{How, Stop};

impl Model {
    /// Takes all jobs from their workers.
    pub(super) fn end_process(&mut self, how: How) {
        for attempt in self.attempts.iter_mut().filter(|attempt| attempt.is_running()) {
            match how {
                How::Close if !attempt.is_overdue(self.elapsed_ms) => attempt.release(),
                How::Close | How::KillInClose(_) => attempt.crash(false),
                _ => attempt.crash(true),
            }
        }
    }
}

impl Run {
    pub(super) fn end_process(&mut self, stop: Stop) -> Checked {
        if matches!(stop.how, How::Close | How::KillInClose(_)) {
            self.close_client()?;
        }
        if stop.cuts_power() || stop.how == How::Restore {
            self.slave = None;
        }
        let workers =
            (std::mem::take(&mut self.held), std::mem::take(&mut self.workers), self.client.take());
        let store = self.store.take().and_then(Rc::into_inner).expect("the store is open");
        Ok(self.machine.stop(store, workers, stop)?)
    }

    pub(super) fn restart(&mut self, stop: Stop) -> Checked {
        let durable = self.promised.max(self.store().durable_offset().get());
        let durable = if stop.cuts_power() { durable } else { self.end() };
        self.end_process(stop)?;
        self.model.end_process(stop.how);
        if stop.is_read && stop.how == How::Close {
            let reader = self.machine.open_store_reader()?;
            self.check_backlogs(|group, topic| reader.backlog(group, topic))?;
        }
        self.machine.pause(stop);
        self.model.pass(stop.pause.ms());
        self.model.age_ms += stop.clock_set_by.ms().abs();
        self.open()?;
        let end = self.store().recovery_report().end_offset.get();
        ensure!(end >= durable, "the log has lost durable records", "{end} is before {durable}");
        (self.promised, self.observed) = (self.promised.min(end), end);
        let in_retention = matches!(stop.how, How::KillInRetention(..));
        if stop.cuts_power() || stop.how == How::Restore {
            self.recover(end, in_retention)?;
        } else if in_retention {
            self.model.doubt_first_deliveries();
            self.audit_after("a kill in retention", Self::may_delete)?;
        } else if stop.how == How::Close {
            self.model.save();
        }
        // The window of a rate is saved with a queue, which a rebuild leaves out if it is empty.
        let loses_queues = stop.deletes_queues && self.store().min_offset().get() > 0;
        if stop.cuts_power() || stop.how == How::Restore || loses_queues {
            self.model.doubt_starts(|_| true);
        }
        Ok(())
    }

    /// The model before and after the call during which the log had this end.
    fn models_around(&self, end: u64) -> (Model, Model) {
        let next = self.history.partition_point(|(at, _)| *at <= end);
        if next == self.history.len() {
            return (self.model.clone(), self.model.clone());
        }
        let (at, before) = &self.history[next - 1];
        (before.clone(), if *at == end { before.clone() } else { self.history[next].1.clone() })
    }

    /// Checks what a power failure has left, and makes it the model.
    fn recover(&mut self, end: u64, in_retention: bool) -> Checked {
        let (before, after) = self.models_around(end);
        let Model { elapsed_ms, age_ms, .. } = self.model;
        let starts = std::mem::take(&mut self.model.starts);
        let mut model = Model { elapsed_ms, age_ms, starts, ..after.clone() };
        let allows = |index: usize, state: State| {
            let both = [&before, &after].into_iter().filter_map(|it| it.attempts.get(index));
            both.flat_map(|attempt| [attempt.audited(), attempt.unsaved])
                .any(|it| it == Some(state))
        };
        // Attempts that surely wait come first, so that they get what the store has.
        let mut missing: Vec<_> = (0..after.attempts.len()).collect();
        missing.sort_by_key(|index| after.attempts[*index].audited().is_none());
        let all = self.find_all()?;
        for found in all.iter().filter(|found| found.is_adopted(&after).is_none()) {
            let is_it = |index: &usize| allows(*index, found.state) && found.is(&after, *index);
            if let Some(at) = missing.iter().position(is_it) {
                model.attempts[missing.remove(at)].state = found.state;
            } else if !found.is_cancelled(&after) {
                return Err(found.unexpected(&after, "after a power failure, the store"));
            }
        }
        for &index in &missing {
            let attempt = &mut model.attempts[index];
            match attempt.state {
                _ if index >= before.attempts.len() => attempt.state = State::Gone,
                _ if attempt.is_withdrawn => attempt.state = State::Gone,
                _ if attempt.is_live() => attempt.state = State::Gone,
                _ => {}
            }
        }
        for (attempt, last) in model.attempts.iter_mut().zip(&self.model.attempts) {
            attempt.deliveries = last.deliveries;
        }
        model.note_adoptable(&all);
        self.model = model;
        self.check_kept(&before, &after, in_retention)?;
        self.forget_details(before.jobs.len());
        Ok(())
    }

    /// Checks that each job is there which had to be, both before and after the call.
    fn check_kept(&self, before: &Model, after: &Model, in_retention: bool) -> Checked {
        let is_owed = |it: &&Attempt| {
            it.audited().is_some() && !it.is_adoptable && !(in_retention && self.may_delete(it))
        };
        for Attempt { job, group, .. } in before.attempts.iter().filter(is_owed) {
            let has = |model: &Model| {
                model.attempts_of(*job).any(|it| it.group == *group && it.audited().is_some())
            };
            let is_lost = has(after) && !has(&self.model);
            ensure!(
                !is_lost,
                "a power failure loses a job",
                "in {group}: {}",
                after.describe(*job)
            );
        }
        Ok(())
    }

    /// Allows the store to forget deliveries and crashes. Frees the ids of new jobs that are lost.
    fn forget_details(&mut self, old_jobs: usize) {
        let model = &mut self.model;
        for job in old_jobs..model.jobs.len() {
            if !model.attempts_of(job).any(Attempt::is_live) {
                (model.jobs[job].id, model.jobs[job].label) = (None, String::new());
            }
        }
        for attempt in &mut model.attempts {
            attempt.deliveries.add(false);
            attempt.crashes.add(false);
            attempt.crashes.least = 0;
            attempt.is_withdrawn &= !attempt.is_live();
        }
        model.save();
        if !self.history.is_empty() {
            self.history = vec![(self.observed, self.model.clone())];
        }
    }
}
