//! Lets time pass, and checks each record that the store puts into a queue.

use std::time::Duration;

use super::attempts::ERROR;
use super::failure::{Checked, Failure, ensure};
use super::found::{Found, source_of};
use super::model::{Attempt, Position, Source, State, Wait};
use super::plan::TOPICS;
use super::run::Run;
use super::time::Keeps;
use crate::delivery::group::TIMED_OUT;
use crate::files::codec::properties::PROPERTY_MOVED;
use crate::{MessageView, PROPERTY_ERROR, PhysicalOffset};

/// After this many rounds at one moment, delivery counts as an endless loop.
const MAX_ROUNDS: usize = 10_000;

impl Run {
    /// Runs one round of delivery. Returns how long the store would sleep after it.
    pub(super) fn deliver_once(&mut self) -> Checked<Option<Duration>> {
        self.store().dispatch_all()?;
        let end = self.end();
        let sleep = self.store().deliver_due();
        if self.end() > end {
            self.observe()?;
            self.observe_skipped_runs()?;
            self.learn_ids_of_runs()?;
            self.end_step();
        }
        Ok(sleep)
    }

    pub(super) fn wait(&mut self, ms: i64) -> Checked {
        self.pass(ms);
        for _ in 0..MAX_ROUNDS {
            let end = self.end();
            let sleep = self.deliver_once()?;
            if sleep != Some(Duration::ZERO) && self.end() == end {
                return self.check_rest(sleep);
            }
        }
        Err(Failure::new("delivery never rests", ""))
    }

    pub(super) fn wait_for_next(&mut self) -> Checked {
        let next = self.model.waiting().map(|it| self.model.time.window(it.due).latest_ms).min();
        let left_ms = next.map_or(0, |due_ms| due_ms - self.now_ms());
        if left_ms > 1 {
            self.wait(left_ms - 1)?;
        }
        self.wait(left_ms.clamp(0, 1))
    }

    /// Checks that no job is overdue, and that the store wakes up in time for the next one.
    fn check_rest(&self, sleep: Option<Duration>) -> Checked {
        let model = &self.model;
        let left_ms = |it: &Attempt| model.time.window(it.due).latest_ms - self.now_ms();
        let Some(next) = model.waiting().min_by_key(|it| left_ms(it)) else { return Ok(()) };
        let kind = next.kind();
        let text = || model.describe(next.job);
        ensure!(left_ms(next) > 0, format!("{kind} does not come"), "{}", text());
        let left = Duration::from_millis(left_ms(next).unsigned_abs());
        let wakes = sleep.is_some_and(|sleep| sleep <= left);
        ensure!(wakes, format!("the store sleeps past {kind}"), "{sleep:?}, {left:?}: {}", text());
        Ok(())
    }

    /// Gives the model the jobs, retries and dead letters in the new part of the log.
    pub(super) fn observe(&mut self) -> Checked {
        let start = self.observed.max(self.start());
        let end = self.end();
        if start < end {
            for message in self.store().scan_records(PhysicalOffset::new(start))? {
                let message = message?;
                // The look for a lost id can append a clock record. The next call takes that.
                if message.physical_offset().get() >= end {
                    break;
                }
                self.used_ids.borrow_mut().add(self.store(), &message)?;
                // Audits check what retention has moved.
                let is_moved =
                    || self.setup.keeps_jobs() && message.property(PROPERTY_MOVED).is_some();
                if let Some((source, groups)) = source_of(&message.topic()).filter(|_| !is_moved())
                {
                    self.take_record(&message, source, groups[0])?;
                }
            }
        }
        self.observed = end;
        if let Some(missing) = self.model.waiting().find(|it| it.wait == Wait::Nothing) {
            let kind = format!("{} does not come", missing.kind());
            return Err(Failure::new(kind, self.model.describe(missing.job)));
        }
        Ok(())
    }

    fn take_record(&mut self, message: &MessageView, source: Source, group: usize) -> Checked {
        let state = if source == Source::DeadLetters { State::Dead } else { State::Ready };
        let model = &self.model;
        let found = Found::in_record(group, message, state);
        let mut meant = model.select(|it, _| (it.state, it.source) == (State::Scheduled, source));
        meant.retain(|index| found.is(model, *index));
        let first = meant.into_iter().min_by_key(|index| {
            let due = model.attempts[*index].due;
            (!model.time.may_have_come(due), model.time.window(due).latest_ms)
        });
        let index = match (first, source) {
            (_, Source::DeadLetters) => self.check_dead_letter(first, &found, message)?,
            (Some(index), _) => index,
            (None, _) => return Err(found.unexpected(model, "a queue")),
        };
        let model = &self.model;
        let attempt = self.model.attempts[index].clone();
        let job = &model.jobs[attempt.job];
        let text = || model.describe(attempt.job);
        let is_due = model.time.may_have_come(attempt.due);
        ensure!(is_due, format!("{} comes early or twice", attempt.kind()), "{}", text());
        let offset = message.physical_offset().get();
        let end = message.end_offset().get();
        let position = Position { offset, end, queue: message.queue_id() };
        let mut expiry = None;
        let mut indexes = vec![index];
        if source == Source::Topic {
            let is_right = TOPICS[job.topic] == message.topic()
                && job.queue.is_none_or(|it| it == position.queue);
            ensure!(is_right, "a job is in another queue", "{}", text());
            let end = job.expires.map(|span| model.time.window(attempt.due).plus(span.ms()));
            expiry = end.map(|end| model.time.deadline(end, Keeps::Either));
            indexes = model.select(|it, _| (it.job, it.source) == (attempt.job, source));
            self.continue_series(&attempt, true)?;
        }
        for index in indexes {
            let attempt = &mut self.model.attempts[index];
            (attempt.state, attempt.position, attempt.expiry) = (state, Some(position), expiry);
            attempt.since_ms = self.model.time.age_ms;
        }
        Ok(())
    }

    /// Returns the attempt of a dead letter. Unless it is `expected`, only crashes can cause it.
    fn check_dead_letter(
        &mut self,
        expected: Option<usize>,
        letter: &Found,
        message: &MessageView,
    ) -> Checked<usize> {
        let model = &self.model;
        let error = message.property(PROPERTY_ERROR);
        let text = || {
            let job = model.find_job(&letter.label, &letter.id);
            format!("{error:?}: {}", job.map(|job| model.describe(job)).unwrap_or_default())
        };
        if let Some(index) = expected {
            let is_own = |it: &str| it == ERROR || self.setup.has_listeners && it == TIMED_OUT;
            ensure!(
                error.as_deref().is_some_and(is_own),
                "a dead letter lacks its error",
                "{}",
                text()
            );
            let own = model.attempts_of(model.attempts[index].job);
            let mut failed =
                own.filter(|it| (it.group, it.state) == (letter.group, State::Finished));
            let is_counted = failed.any(|it| it.failures + 1 == message.reconsume_times());
            ensure!(is_counted, "a dead letter has a wrong count of attempts", "{}", text());
            return Ok(index);
        }
        let killers = model.select(|attempt, job| {
            let attempt = attempt.after_timeout(model.time.elapsed_ms);
            (attempt.group, attempt.state) == (letter.group, State::Ready)
                && job.is(&letter.label, &letter.id)
                && self.setup.is_killer(attempt.crashes.max)
        });
        ensure!(!killers.is_empty(), "a job is a dead letter without a cause", "{}", text());
        ensure!(error.is_some(), "a dead letter has no reason", "{}", text());
        // After a power failure, an attempt can be ready beside its retry.
        let is_other = |it: &&usize| model.attempts[**it].failures + 1 != message.reconsume_times();
        let killer = *killers.iter().min_by_key(is_other).expect("there is one");
        Ok(self.model.dead_letter(killer))
    }
}
