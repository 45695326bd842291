//! Ends attempts, and checks the retries and dead letters that follow.

use super::failure::{Checked, ensure};
use super::model::{State, Wait};
use super::plan::{Answer, How, LEVELS, STOP, Setup, Span, Stop, group_of};
use super::run::{Held, Run};

/// What a worker records before it fails a job.
pub(super) const ERROR: &str = "no such address";
/// The second of the `retry_delays`, which all later retries have, too.
pub(super) const LATER_BACKOFF: Span = Span::Days(3);
/// The most polls of one [`Op::Work`](super::plan::Op::Work).
const MAX_POLLS: usize = 60;

impl Setup {
    /// What a retry waits for after so many earlier failures, and by how much jitter can delay it.
    fn backoff_after(self, failures: i32) -> (Wait, i64) {
        let delay = match (self.backoff, failures) {
            (None, _) => LEVELS[2 + failures as usize],
            (Some(first), 0) => first,
            (Some(_), _) => LATER_BACKOFF,
        };
        let jitter_ms = (delay.ms() * self.jitter_percent as i64 + 99) / 100;
        let has_level = self.backoff.is_none() && jitter_ms == 0;
        (if has_level { Wait::Level(delay) } else { Wait::Delay(delay) }, jitter_ms)
    }
}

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
        let index = held.attempt;
        let elapsed_ms = self.model.time.elapsed_ms;
        self.check_cancelled(&held)?;
        let begin = self.end();
        let is_taken = self.call(&held, answer)?;
        self.confirm()?;
        let attempt = &self.model.attempts[index];
        let has_job = attempt.is_running() && !held.is_late;
        let text = || format!("{answer:?}: {}", self.model.describe(attempt.job));
        ensure!(has_job || !is_taken, "a worker answers for a job that it has lost", "{}", text());
        let is_overdue = attempt.is_overdue(elapsed_ms);
        ensure!(is_taken || !has_job || is_overdue, "a worker loses its job", "{}", text());
        if !is_taken {
            if has_job {
                // A leader can have taken these before its answer was lost.
                let is_sure = !matches!(answer, Answer::SetStarted(false) | Answer::Extend(_));
                self.model.attempts[index].crash(is_sure);
            }
            return Ok(());
        }
        match answer {
            Answer::Acknowledge => self.model.attempts[index].finish(),
            Answer::WithResult(padding_bytes) => {
                let result = self.result_of(&held, padding_bytes);
                self.check_result(result, begin, true)?;
                self.model.attempts[index].finish();
            }
            Answer::GiveBack => {
                self.model.attempts[index].release();
                self.release_later(&held);
            }
            Answer::Extend(time) => {
                self.keeps[held.worker] = false;
                self.end_keeping(held.worker);
                let until_ms = self.setup.deadline_ms(held.worker, elapsed_ms, time);
                self.model.attempts[index].state = State::Running { worker: held.worker, until_ms };
                let fails_at_ms = self.setup.failure_ms(held.worker, elapsed_ms, time);
                self.held.push(Held {
                    is_extended: true,
                    kept_since_ms: None,
                    fails_at_ms,
                    ..held
                });
                return Ok(());
            }
            Answer::SetStarted(is_started) => {
                self.model.attempts[index].is_started = is_started;
                self.held.push(held);
                return Ok(());
            }
            _ if self.stays_in_queue(&held, answer) => self.fail_in_order(&held, answer),
            _ if self.setup.is_orderly(group_of(held.worker)) => {
                self.release_later(&held);
                self.fail(index, Answer::GiveUp);
            }
            _ => self.fail(index, answer),
        }
        self.observe()?;
        self.check_end_of_revoked(index)?;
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
            let is_open = !attempt.is_revoked && !attempt.is_overdue(self.model.time.elapsed_ms);
            attempt.is_running() && is_open && !held.is_late
        };
        let held: Vec<_> = self.held.iter().filter(has_job).collect();
        let Some(held) = held.get(nth % held.len().max(1)) else { return Ok(()) };
        let begin = self.end();
        let is_taken = self.machine.kill_during(readings, || self.call(held, answer))?;
        ensure!(is_taken, "a worker loses its job", "{answer:?}");
        let index = held.attempt;
        let end = self.end();
        if let Answer::WithResult(padding_bytes) = answer {
            return self.kill_with_result(self.result_of(held, padding_bytes), begin);
        }
        let stays = self.stays_in_queue(held, answer);
        let is_orderly = self.setup.is_orderly(group_of(held.worker));
        self.end_process(Stop { how: How::Kill, ..STOP })?;
        self.open()?;
        if is_orderly {
            // The answer can have released this job and those after it.
            let running = self.model.attempts.iter_mut().filter(|it| it.is_running());
            running.filter(|it| !it.is_revoked).for_each(|attempt| attempt.crash(false));
        }
        if stays {
            if !matches!(answer, Answer::Snooze(_)) {
                self.model.attempts[index].failed_attempts.add(false);
            }
        } else if self.store().recovery_report().end_offset.get() >= end {
            self.fail(index, if is_orderly { Answer::GiveUp } else { answer });
            self.observe()?;
        }
        self.model.end_process(How::Kill);
        self.audit_after("a kill in an answer", |_, _| false).map(drop)
    }

    /// Returns whether the worker still had the job.
    fn call(&self, held: &Held, answer: Answer) -> Checked<bool> {
        let Held { worker, delivery, .. } = held;
        let consumer = self.workers[*worker].as_ref().expect("it has the delivery");
        if matches!(answer, Answer::RetryLater | Answer::RetryAfter(_) | Answer::GiveUp) {
            delivery.note_error(ERROR);
        }
        Ok(match answer {
            Answer::Acknowledge => consumer.acknowledge(delivery),
            Answer::WithResult(padding_bytes) => {
                delivery.acknowledge_with_result(&self.result_of(held, padding_bytes).body)?
            }
            Answer::Snooze(delay) => delivery.snooze(delay.duration())?,
            Answer::RetryLater => consumer.retry_later(delivery)?,
            Answer::RetryAfter(delay) => delivery.retry_after(delay.duration())?,
            Answer::GiveUp => delivery.give_up()?,
            Answer::GiveBack => delivery.give_back(),
            Answer::Extend(time) => delivery.extend(time.duration()),
            Answer::SetStarted(is_started) => delivery.set_started(is_started),
        })
    }

    /// Adds the retry or the dead letter of an attempt that has failed or is snoozed.
    pub(super) fn fail(&mut self, index: usize, answer: Answer) {
        let attempt = &mut self.model.attempts[index];
        let retries = self.setup.retries;
        let failures = attempt.failures;
        if attempt.is_revoked {
            attempt.release();
        } else if let Answer::Snooze(delay) = answer {
            let wait = Wait::Delay(delay);
            self.model.retry(index, failures, wait, self.model.due_after(wait));
        } else if answer == Answer::GiveUp || failures >= retries {
            self.model.dead_letter(index);
        } else {
            let (wait, jitter_ms) = match answer {
                Answer::RetryAfter(delay) => (Wait::Delay(delay), 0),
                _ => self.setup.backoff_after(failures),
            };
            let mut due = self.model.due_after(wait);
            due.latest_ms += jitter_ms;
            self.model.retry(index, failures + 1, wait, due);
        }
    }
}
