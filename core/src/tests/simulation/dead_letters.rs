//! Retries, deletes and consumes dead letters.

use std::time::Duration;

use super::failure::{Checked, ensure};
use super::found::label_of;
use super::model::{Attempt, Between, Done, Job, Source, State, Wait};
use super::plan::{GROUPS, Kind, Set};
use super::run::Run;
use crate::{Consumer, ConsumerOptions, Filter, StartFrom, Status, Store};

/// A consumer of the dead letters of all groups.
pub(super) fn reader_of_dead_letters(store: &Store) -> Checked<Consumer> {
    let topics = GROUPS.into_iter().map(|group| format!("%DLQ%{group}"));
    let mut options =
        topics.fold(ConsumerOptions::default(), |all, topic| all.subscribe(&topic, Filter::all()));
    options.start_from = StartFrom::First;
    options.set("max_crashes", "0")?;
    Ok(store.consumer("alerts", options)?)
}

impl Attempt {
    /// Whether it is a dead letter that the group of alerts must still get.
    pub(super) fn needs_alert(&self) -> bool {
        (self.source, self.alerted) == (Source::DeadLetters, Done::No)
            && matches!(self.state, State::Dead | State::Finished)
            && !self.is_revoked
    }
}

impl Run {
    /// Checks that a group of its own gets each dead letter once.
    pub(super) fn alert(&mut self) -> Checked {
        self.store().dispatch_all()?;
        let consumer = reader_of_dead_letters(self.store())?;
        self.model.has_alerts = true;
        while let Some(delivery) = consumer.poll(1, Duration::ZERO)?.pop() {
            ensure!(consumer.acknowledge(&delivery), "an acknowledgement fails", "of an alert");
            let offset = delivery.message().physical_offset().get();
            let label = label_of(delivery.message());
            let new = self.model.select(|it, job| {
                it.source == Source::DeadLetters
                    && matches!(it.alerted, Done::No | Done::Maybe)
                    && job.is(&label, &delivery.id())
            });
            // A copy does not tell which dead letter of its job it is.
            let letter = new.into_iter().min_by_key(|index| {
                let it = &self.model.attempts[*index];
                let is_there = it.position.is_some_and(|position| position.offset == offset);
                (!is_there, !self.is_owed_alert(it))
            });
            ensure!(letter.is_some(), "a group gets a dead letter again", "{label} at {offset}");
            self.model.attempts[letter.unwrap()].alerted = Done::Unsaved;
        }
        let missed = self.model.attempts.iter().find(|it| self.is_owed_alert(it));
        ensure!(missed.is_none(), "a group does not get a dead letter", "{missed:?}");
        Ok(())
    }

    fn is_owed_alert(&self, letter: &Attempt) -> bool {
        letter.needs_alert() && (letter.state == State::Dead || !letter.is_before(self.start()))
    }

    /// Retries or deletes one dead letter.
    pub(super) fn end_dead_letter(&mut self, nth: usize, retries: bool) -> Checked {
        let dead = self.model.select(|it, job| it.state == State::Dead && job.id.is_some());
        let others = self.model.select(|_, job| job.id.is_some());
        let from = if dead.is_empty() { &others } else { &dead };
        let Some(&index) = from.get(nth % from.len().max(1)) else { return Ok(()) };
        let Attempt { job, group, .. } = self.model.attempts[index];
        let id = self.model.jobs[job].id.as_deref().unwrap_or_default();
        let outcome = if retries {
            self.caller().retry_dead_letter(GROUPS[group], id)
        } else {
            self.caller().delete_dead_letter(GROUPS[group], id)
        };
        if retries && outcome.as_ref().is_err_and(|it| it.status() == Status::InvalidArgument) {
            return self.check_key(job, true);
        }
        let was_there = outcome?;
        let text = self.model.describe(job);
        ensure!(was_there != dead.is_empty(), "a dead letter is not found", "{was_there}: {text}");
        // After a power failure, a job can have several dead letters.
        for index in
            self.model.select(|it, _| (it.job, it.group, it.state) == (job, group, State::Dead))
        {
            if retries {
                self.revive(index)?;
            } else {
                self.model.attempts[index].finish();
            }
            self.model.attempts[index].unsaved = None;
        }
        Ok(())
    }

    pub(super) fn retry_dead_letters(
        &mut self,
        group: usize,
        topic: Option<usize>,
        key: Option<usize>,
    ) -> Checked {
        self.store().dispatch_all()?;
        let dead = self.model.select(|it, job| {
            (it.group, it.state) == (group, State::Dead)
                && topic.is_none_or(|it| it == job.topic)
                && job.is_selected_by(key)
        });
        let count = match topic {
            Some(topic) => self.call_retry_jobs(group, topic, Set::Dead, key)?,
            None => self.caller().retry_dead_letters(GROUPS[group])?,
        };
        let letters = self.store().dead_letters(GROUPS[group])?;
        let mut left = Vec::new();
        for &index in &dead {
            let job = self.model.attempts[index].job;
            match &self.model.jobs[job].id {
                Some(id) if letters.iter().any(|letter| letter.0 == *id) => left.push(job),
                _ => self.revive(index)?,
            }
        }
        let expected = (dead.len() - left.len()) as u64;
        ensure!(count == expected, "retry_dead_letters counts wrong", "{count} for {expected}");
        self.model.save();
        left.into_iter().try_for_each(|job| self.check_key(job, true))
    }

    /// Checks that the dead letter of a job `stays` exactly if another job holds its key.
    fn check_key(&self, job: usize, stays: bool) -> Checked {
        let model = &self.model;
        let own = &self.model.jobs[job];
        let is_rival = |other: &Job| match own.kind {
            Kind::UntilFinished(_) => other.kind == own.kind,
            Kind::NotOverlapping => other.kind.is_run() && other.key == own.key,
            _ => false,
        };
        let mut rivals = model.jobs.iter().enumerate().filter(|(index, other)| {
            let waits = other.kind.is_run() && model.is_scheduled(*index);
            *index != job && other.topic == own.topic && is_rival(other) && !waits
        });
        if stays {
            let has_reason = rivals.any(|(index, _)| model.is_unfinished(index) != Some(false));
            ensure!(has_reason, "a dead letter with a free key stays", "{}", model.describe(job));
        } else {
            // A run of a later series takes over the key from those of an earlier one.
            let is_sure = |other: &Job| !own.kind.is_run() || other.series == own.series;
            let holder = rivals
                .find(|(index, other)| is_sure(other) && model.is_unfinished(*index) == Some(true));
            let holder = holder.map(|(index, _)| model.describe(index)).unwrap_or_default();
            ensure!(holder.is_empty(), "a dead letter is retried beside its twin", "{holder}");
        }
        Ok(())
    }

    /// A dead letter begins again, without failures and crashes.
    fn revive(&mut self, index: usize) -> Checked {
        self.check_key(self.model.attempts[index].job, false)?;
        self.model.attempts[index].crashes = Between::default();
        self.model.retry(index, 0, Wait::Nothing, self.model.due_after(Wait::Nothing));
        self.promised = self.end();
        Ok(())
    }
}
