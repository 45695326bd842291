//! Ends attempts, and checks the retries and dead letters that follow.

use super::audit::Found;
use super::model::State;
use super::plan::{Answer, GROUPS};
use super::run::{Held, Run};
use super::schedule::{id_of, scheduled_in};
use crate::tests::simulation::failure::{Checked, ensure};
use crate::tests::simulation::plan::{How, LEVELS, STOP, Stop};
use crate::tests::simulation::run::label_of;
use crate::{PROPERTY_ERROR, PhysicalOffset};

/// What a worker notes before it fails a job.
const ERROR: &str = "no such address";
/// The most polls of one [`Op::Work`](super::plan::Op::Work).
const MAX_POLLS: usize = 60;

impl Run {
    pub(super) fn work(&mut self, worker: usize, answer: Answer) -> Checked {
        let polls = if answer == Answer::GiveBack { 3 } else { MAX_POLLS };
        for _ in 0..polls {
            if self.poll(worker, 1)? == 0 {
                break;
            }
            self.reply(self.held.len() - 1, answer)?;
        }
        Ok(())
    }

    pub(super) fn reply(&mut self, nth: usize, answer: Answer) -> Checked {
        if self.held.is_empty() {
            return Ok(());
        }
        let held = self.held.remove(nth % self.held.len());
        let (index, elapsed_ms) = (held.attempt, self.model.elapsed_ms);
        let is_taken = self.call(&held, answer)?;
        self.confirm()?;
        let attempt = &self.model.attempts[index];
        let has_job = attempt.is_running() && !held.is_late;
        let text = || format!("{answer:?}: {}", self.model.describe(attempt.job));
        ensure!(has_job || !is_taken, "a worker answers for a job that it has lost", "{}", text());
        let is_overdue = attempt.is_overdue(elapsed_ms);
        ensure!(is_taken || !has_job || is_overdue, "a worker loses its job", "{}", text());
        let attempt = &mut self.model.attempts[index];
        if !is_taken {
            if has_job {
                attempt.crash(true);
            }
            return Ok(());
        }
        match answer {
            Answer::Acknowledge => attempt.finish(),
            Answer::GiveBack => attempt.release(),
            Answer::Extend(time) => {
                let until_ms = self.setup.deadline_ms(held.worker, elapsed_ms, time);
                attempt.state = State::Running { worker: held.worker, until_ms };
                self.held.push(Held { is_extended: true, ..held });
                return Ok(());
            }
            Answer::SetStarted(is_started) => {
                attempt.is_started = is_started;
                self.held.push(held);
                return Ok(());
            }
            _ => self.fail(index, answer)?,
        }
        // The automatic answer at the end of a block must do nothing.
        let is_taken = self.call(&held, Answer::Acknowledge)?;
        ensure!(!is_taken, "a delivery takes a second answer", "after {answer:?}");
        self.end_step();
        Ok(())
    }

    /// After the kill, the store has the job either as it was or as the answer leaves it.
    pub(super) fn kill_in_reply(&mut self, nth: usize, answer: Answer, readings: u32) -> Checked {
        let has_job = |held: &&Held| {
            let attempt = &self.model.attempts[held.attempt];
            let is_open = !attempt.is_withdrawn && !attempt.is_overdue(self.model.elapsed_ms);
            attempt.is_running() && is_open && !held.is_late
        };
        let held: Vec<_> = self.held.iter().filter(has_job).collect();
        let Some(held) = held.get(nth % held.len().max(1)) else { return Ok(()) };
        let is_taken = self.machine.kill_during(readings, || self.call(held, answer))?;
        ensure!(is_taken, "a worker loses its job", "{answer:?}");
        let (index, end) = (held.attempt, self.end());
        self.end_process(Stop { how: How::Kill, ..STOP })?;
        self.open()?;
        if self.store().recovery_report().end_offset.get() >= end {
            self.fail(index, answer)?;
        }
        self.model.end_process(How::Kill);
        self.audit_after("a kill in an answer", |_, _| false).map(drop)
    }

    /// Returns whether the worker still had the job.
    fn call(&self, Held { worker, delivery, .. }: &Held, answer: Answer) -> Checked<bool> {
        let consumer = self.workers[*worker].as_ref().expect("it has the delivery");
        if matches!(answer, Answer::RetryLater | Answer::RetryAfter(_) | Answer::GiveUp) {
            delivery.note_error(ERROR);
        }
        Ok(match answer {
            Answer::Acknowledge => consumer.acknowledge(delivery),
            Answer::RetryLater => consumer.retry_later(delivery)?,
            Answer::RetryAfter(delay) => delivery.retry_after(delay.duration())?,
            Answer::GiveUp => delivery.give_up()?,
            Answer::GiveBack => delivery.give_back(),
            Answer::Extend(time) => delivery.extend(time.duration()),
            Answer::SetStarted(is_started) => delivery.set_started(is_started),
        })
    }

    /// Adds the retry or the dead letter of an attempt that has failed.
    fn fail(&mut self, index: usize, answer: Answer) -> Checked {
        let attempt = self.model.attempts[index].clone();
        let is_last = answer == Answer::GiveUp || attempt.failures >= self.setup.retries;
        let letters = self.new_dead_letters()?;
        if attempt.is_withdrawn {
            self.model.attempts[index].release();
            ensure!(letters.is_empty(), "a withdrawn job is a dead letter", "{letters:?}");
        } else if is_last {
            let is_right = matches!(&letters[..], [(_, Some(error))] if error == ERROR);
            ensure!(is_right, "a failed job is no dead letter with its error", "{letters:?}");
            self.model.follow(index, 0, State::Dead);
        } else {
            ensure!(letters.is_empty(), "a job is a dead letter too early", "{letters:?}");
            self.model.follow(index, attempt.failures + 1, State::Scheduled);
            self.check_delay(attempt.failures, answer)?;
        }
        Ok(())
    }

    /// Checks the due time of the retry that the model has added last.
    fn check_delay(&self, failures: i32, answer: Answer) -> Checked {
        let (delay, jitter) = match (answer, self.setup.backoff) {
            (Answer::RetryAfter(delay), _) => (delay, 0),
            (_, Some(delay)) => (delay, self.setup.jitter_per_cent),
            (_, None) => (LEVELS[2 + failures as usize], self.setup.jitter_per_cent),
        };
        let allowed = delay.ms()..=delay.ms() + (delay.ms() * jitter as i64 + 99) / 100;
        let mut listed = scheduled_in(self.store())?;
        listed.retain(|(found, _)| found.is(&self.model, self.model.attempts.len() - 1));
        let delays: Vec<_> = listed.iter().map(|(_, due_ms)| due_ms - self.now_ms()).collect();
        let is_right = delays.iter().any(|delay_ms| allowed.contains(delay_ms));
        ensure!(is_right, "a retry has a wrong delay", "{delays:?} is not in {allowed:?}");
        Ok(())
    }

    /// The dead letters in the new part of the log, with their errors.
    fn new_dead_letters(&mut self) -> Checked<Vec<(Found, Option<String>)>> {
        let (start, end) = (self.observed.max(self.start()), self.end());
        self.observed = end;
        let mut letters = Vec::new();
        if start >= end {
            return Ok(letters);
        }
        for message in self.store().scan(PhysicalOffset::new(start))? {
            let message = message?;
            let topic = message.topic();
            let is_its = |group: &&str| topic.strip_prefix("%DLQ%") == Some(group);
            let Some(group) = GROUPS.iter().position(is_its) else { continue };
            let (label, id) = (label_of(&message), id_of(&message));
            let found = Found { group, label, id, failures: 0, state: State::Dead, is_copy: true };
            letters.push((found, message.property(PROPERTY_ERROR).map(String::from)));
        }
        Ok(letters)
    }

    /// Checks the dead letters that no worker has asked for. Only crashes can cause them.
    pub(super) fn observe_crashes(&mut self) -> Checked {
        for (letter, error) in self.new_dead_letters()? {
            let model = &self.model;
            let job = model.find_job(&letter.label, &letter.id);
            let killers = model.select(|attempt, _| {
                let attempt = attempt.after_timeout(model.elapsed_ms);
                (Some(attempt.job), attempt.group, attempt.state)
                    == (job, letter.group, State::Ready)
                    && self.setup.is_killer(attempt.crashes.most)
            });
            let text = job.map(|job| model.describe(job)).unwrap_or_default();
            ensure!(!killers.is_empty(), "a job is blamed for crashes", "{error:?}: {text}");
            ensure!(error.is_some(), "a dead letter has no reason", "{text}");
            self.model.follow(killers[0], 0, State::Dead);
        }
        Ok(())
    }
}
