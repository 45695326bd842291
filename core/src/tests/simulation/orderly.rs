//! An orderly group. A queue has one poll's jobs at a time, and a failed job stays first in it.

use super::attempts::LATER_BACKOFF;
use super::failure::{Checked, ensure};
use super::model::{Attempt, Model, Source, State};
use super::plan::{Answer, Setup, Span};
use super::run::{Held, Run};
use crate::Delivery;

/// The default of `suspend_queue_ms`.
const SUSPEND: Span = Span::Secs(1);

/// The topic of a queue, or `None` for the retry topic, and its number.
type Queue = (Option<usize>, Option<i32>);

/// The pause of a queue after a failure, in times of [`Time::elapsed_ms`](super::time::Time).
pub(super) struct Pause {
    queue: Queue,
    worker: usize,
    least_until_ms: i64,
    max_until_ms: i64,
}

impl Setup {
    pub(super) fn is_orderly(self, group: usize) -> bool {
        self.has_orderly && group == 0
    }
}

impl Model {
    fn queue_of(&self, attempt: &Attempt) -> Queue {
        let topic = (attempt.source == Source::Topic).then(|| self.jobs[attempt.job].topic);
        (topic, attempt.position.map(|position| position.queue))
    }

    /// Whether the first attempt comes before the second in one queue of one group.
    pub(super) fn is_ahead(&self, one: &Attempt, other: &Attempt) -> bool {
        (one.group, self.queue_of(one)) == (other.group, self.queue_of(other))
            && other.position.is_some_and(|position| one.is_before(position.offset))
    }
}

impl Run {
    /// Whether the queue of an attempt delivers nothing now. Unless this must be `sure`, pauses
    /// count that the store may have forgotten.
    pub(super) fn is_held_up(&self, attempt: &Attempt, sure: bool) -> bool {
        let model = &self.model;
        let queue = self.model.queue_of(attempt);
        let until_ms = |it: &Pause| if sure { it.least_until_ms } else { it.max_until_ms };
        let pauses = |it: &Pause| it.queue == queue && model.time.elapsed_ms < until_ms(it);
        // A pause ends with the job that has caused it.
        let waits = |it: &Attempt| it.is_unfinished() && !it.is_revoked && !it.may_be_expired;
        let is_cause = |it: Attempt| {
            let is_delayed = it.failed_attempts.min > 0 || it.is_snoozed;
            model.queue_of(&it) == queue && is_delayed && waits(&it)
        };
        let has_cause = || !sure || self.polled(attempt.group).any(|(_, it)| is_cause(it));
        let runs = |it: Attempt| it.is_running() && model.queue_of(&it) == queue;
        self.is_paused(attempt.group, model.jobs[attempt.job].topic)
            || self.setup.is_orderly(attempt.group)
                && (self.pauses.iter().any(pauses) && has_cause()
                    || self.polled(attempt.group).any(|(_, it)| runs(it)))
    }

    /// Checks a delivery that is the first of its poll, or a later one.
    pub(super) fn check_order(
        &self,
        worker: usize,
        attempt: &Attempt,
        delivery: &Delivery,
        is_first: bool,
    ) -> Checked {
        let text = || self.model.describe(attempt.job);
        let failed_attempts = (delivery.reconsume_times() - attempt.failures).cast_unsigned();
        ensure!(
            attempt.failed_attempts.contains(failed_attempts.into()),
            "a job has wrong tries",
            "{failed_attempts} {}",
            text()
        );
        if self.setup.is_orderly(attempt.group) {
            let is_early = is_first && self.is_held_up(attempt, true);
            ensure!(!is_early, "an orderly queue does not wait", "{}", text());
            let is_passed = |it: &Attempt| {
                self.is_for(worker, it)
                    && self.model.is_ahead(it, attempt)
                    && !self.is_paused(it.group, self.model.jobs[it.job].topic)
            };
            let passes = self.polled(attempt.group).any(|(_, it)| is_passed(&it));
            ensure!(!passes, "a job overtakes in an orderly queue", "{}", text());
        }
        Ok(())
    }

    /// The worker loses its jobs that come after one that has not succeeded in an orderly queue.
    pub(super) fn release_later(&mut self, held: &Held) {
        let own = self.model.attempts[held.attempt].clone();
        let is_of_worker = |it: &Attempt| match it.state {
            State::Running { worker, .. } => worker == held.worker,
            _ => false,
        };
        if self.setup.is_orderly(own.group) {
            for index in
                self.model.select(|it, _| is_of_worker(it) && self.model.is_ahead(&own, it))
            {
                self.model.attempts[index].release();
            }
        }
    }

    /// Whether a failure or a snooze leaves a job in its orderly queue.
    pub(super) fn stays_in_queue(&self, held: &Held, answer: Answer) -> bool {
        self.setup.is_orderly(self.model.attempts[held.attempt].group)
            && answer != Answer::GiveUp
            && (matches!(answer, Answer::Snooze(_))
                || held.delivery.reconsume_times() < self.setup.retries)
    }

    pub(super) fn fail_in_order(&mut self, held: &Held, answer: Answer) {
        let (delay, jitter) = match (answer, self.setup.backoff, held.delivery.reconsume_times()) {
            (Answer::RetryAfter(delay) | Answer::Snooze(delay), ..) => (delay, 0),
            (_, None, _) => (SUSPEND, self.setup.jitter_percent),
            (_, Some(first), 0) => (first, self.setup.jitter_percent),
            _ => (LATER_BACKOFF, self.setup.jitter_percent),
        };
        self.release_later(held);
        let least_until_ms = self.model.time.elapsed_ms + delay.ms();
        self.pauses.push(Pause {
            queue: self.model.queue_of(&self.model.attempts[held.attempt]),
            worker: held.worker,
            least_until_ms,
            max_until_ms: least_until_ms + (delay.ms() * jitter as i64 + 99) / 100,
        });
        let attempt = &mut self.model.attempts[held.attempt];
        match answer {
            Answer::Snooze(_) => attempt.is_snoozed = true,
            _ => attempt.failed_attempts.add(true),
        }
        attempt.release();
    }

    /// An operator can have ended the pauses.
    pub(super) fn doubt_all_pauses(&mut self) {
        self.pauses.iter_mut().for_each(|pause| pause.least_until_ms = 0);
    }

    /// A pause need last only while its worker lives.
    pub(super) fn doubt_pauses(&mut self, worker: usize) {
        let own = self.pauses.iter_mut().filter(|pause| pause.worker == worker);
        own.for_each(|pause| pause.least_until_ms = 0);
    }
}
