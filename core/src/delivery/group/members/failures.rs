//! Ends the deliveries of a member that are not acknowledged: they fail, time out, are snoozed, or
//! are given back.

use std::time::Duration;

use cairnlog_log::MessageView;

use super::membership::{Membership, PAUSE_AFTER_ERROR, offset_in};
use crate::delivery::group::consumers::delivery::{Delivery, DeliveryOwner, Receipt};
use crate::delivery::group::options::ConsumeMode;
use crate::delivery::group::retries::backoff::{Failure, Outcome};
use crate::delivery::group::retries::retry::Retry;
use crate::delivery::group::rules::errors::Reason;
use crate::delivery::group::rules::history::TIMED_OUT;
use crate::delivery::group::rules::order::ConsumeOrder;
use crate::delivery::group::rules::state::Address;
use crate::delivery::group::warnings::warn_of_blocking_job;
use crate::filter::Filter;
use crate::job_types::jobs::JobError;
use crate::jobs::Identity;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::AttemptEnd;
use crate::types::status::Status;

/// How long a message is postponed if its backoff has no delay of its own.
const POSTPONEMENT: Duration = Duration::from_secs(10);

impl Membership {
    /// Ends failed attempts of messages of one queue. Returns whether the member had the first.
    pub(super) fn fail_all(&self, deliveries: &[Delivery], failure: Failure) -> Result<bool> {
        if self.options.mode == ConsumeMode::Broadcasting {
            let drop = |one: &Delivery| self.finish(one, Some(AttemptEnd::Failed));
            return Ok(deliveries.iter().map(drop).reduce(|first, _| first) == Some(true));
        }
        self.send_all_back(deliveries, &|one| self.backoff.outcome(failure, one.reconsume_times()))
    }

    fn send_all_back(
        &self,
        deliveries: &[Delivery],
        outcome_of: &dyn Fn(&Delivery) -> Outcome,
    ) -> Result<bool> {
        drop(self.lock_as_active());
        if self.options.order == ConsumeOrder::Orderly {
            return self.send_back_in_order(deliveries, outcome_of);
        }
        let send = |one| self.send_back(one, outcome_of(one));
        let sent: Vec<_> = deliveries.iter().map(send).collect();
        self.wake_others();
        sent.into_iter().collect::<Result<Vec<_>>>().map(|sent| sent.first() == Some(&true))
    }

    fn send_back_in_order(
        &self,
        deliveries: &[Delivery],
        outcome_of: &dyn Fn(&Delivery) -> Outcome,
    ) -> Result<bool> {
        let group = &self.group;
        let id = self.id;
        // The listener may have acknowledged some of these messages itself.
        let is_held = |one: &&Delivery| group.state.lock().holds(id, one.address());
        let held: Vec<_> = deliveries.iter().filter(is_held).collect();
        let Some(first) = held.first() else { return Ok(false) };
        let mut failed = Vec::new();
        let mut errors = Vec::new();
        let mut pause = None;
        for delivery in &held {
            if group.state.lock().is_deleted(delivery.address()) {
                self.finish(delivery, Some(AttemptEnd::Failed));
                continue;
            }
            // A revoked job leaves its queue, and no dead letter is appended for it.
            let is_revoked = self.writer.jobs()?.is_revoked(&delivery.message.record())?;
            let outcome = if is_revoked { Outcome::DeadLetter } else { outcome_of(delivery) };
            match outcome {
                Outcome::DeadLetter => drop(self.send_back(delivery, outcome)?),
                Outcome::Retry(_) => {
                    let offset = group.state.lock().present_offset(delivery.address());
                    errors.push((offset, self.error_of(delivery)));
                    if failed.is_empty() {
                        let attempts = delivery.reconsume_times().unsigned_abs() + 1;
                        let topic = delivery.topic();
                        warn_of_blocking_job(&group.name, &topic, &delivery.job_id(), attempts);
                    }
                    failed.push((offset, delivery.failed_attempts));
                }
                Outcome::Snooze(_) => {
                    group.state.lock().change_at(delivery.address(), |position, (_, offset, _)| {
                        position.mark_snoozed(offset);
                    });
                }
            }
            delivery.forget_error();
            pause = pause.or(outcome.delay());
        }
        self.count_attempts(AttemptEnd::Failed, failed.len() as u64);
        // The messages after the first failed one must wait, too.
        let until = pause.map(|pause| self.now() + pause);
        let mut state = group.state.lock();
        let is_delayed = state.change_at(first.address(), |position, (_, offset, _)| {
            position.fail(id, offset, &failed);
            position.remember_errors(errors);
            position.delayed().next().is_some()
        });
        // An operator can have deleted the message meanwhile.
        if let Some(until) = until.filter(|_| is_delayed == Some(true)) {
            state.pause_at(first.address(), until);
        }
        self.unlock(state);
        self.wake_others();
        Ok(true)
    }

    /// Appends a message to the retry topic or to the dead-letter topic. Returns false if the
    /// member does not have it.
    pub(in crate::delivery::group) fn send_back(
        &self,
        delivery: &Delivery,
        outcome: Outcome,
    ) -> Result<bool> {
        let _retrying = self.group.retries.read();
        let mut state = self.group.state.lock();
        let begun =
            state.change_at(delivery.address(), |position, address @ (_, offset, epoch)| {
                position.begin_retry(self.id, offset, epoch).then_some(address)
            });
        drop(state);
        let Some((queue_index, offset, epoch)) = begun.flatten() else { return Ok(false) };
        let error = self.error_of(delivery);
        let sent = self.append_failed(queue_index, offset, &delivery.message, outcome, error);
        self.end_retry(queue_index, offset, epoch, sent.is_ok());
        self.writer.endings.notify(|| Identity::of(&delivery.message.record()).id);
        sent.inspect(|()| delivery.forget_error()).map(|()| true)
    }

    fn error_of(&self, delivery: &Delivery) -> JobError {
        delivery.reason().into_error(delivery.reconsume_times(), self.reading.clock.wall_ms())
    }

    /// Appends nothing for a job that was cancelled or purged while it ran.
    fn append_failed(
        &self,
        queue_index: usize,
        offset: u64,
        job: &MessageView,
        outcome: Outcome,
        error: JobError,
    ) -> Result<()> {
        let mut wanted = vec![job.clone()];
        self.writer.drop_revoked(&self.group.name, &mut wanted, |_| true)?;
        let log_end = Some(self.writer.log.files().published());
        let earlier = self.group.state.lock().change(queue_index, |position| {
            position.set_pending_retry(offset, log_end);
            position.errors_of(offset).to_vec()
        });
        let errors: Vec<_> = earlier.into_iter().flatten().chain([error]).collect();
        let retry = Retry { group: &self.group.name };
        wanted.iter().try_for_each(|job| retry.send_back(&*self.writer, job, outcome, &errors))?;
        if !matches!(outcome, Outcome::Snooze(_)) {
            self.count_attempts(AttemptEnd::Failed, 1);
        }
        Ok(())
    }

    fn end_retry(&self, queue_index: usize, offset: u64, epoch: u32, arrived: bool) {
        let mut state = self.group.state.lock();
        state.change(queue_index, |position| position.end_retry(offset, epoch, arrived));
        self.unlock(state);
    }

    /// Redelivers messages after their backoff, because the store could not end them. This is no
    /// attempt. Other messages pass them, except in an orderly queue.
    pub(in crate::delivery::group) fn postpone(&self, deliveries: &[Delivery]) {
        let mut state = self.group.state.lock();
        let now = self.now();
        for one in deliveries {
            if self.options.order == ConsumeOrder::Orderly {
                state.change_at(one.address(), |at, (_, offset, epoch)| {
                    at.give_back(self.id, offset, epoch);
                });
                state.pause_at(one.address(), now + PAUSE_AFTER_ERROR);
                continue;
            }
            let delay = self.backoff.outcome(Failure::Retry, one.reconsume_times()).delay();
            let delay = delay.map_or(POSTPONEMENT, |delay| delay.max(PAUSE_AFTER_ERROR));
            state.change_at(one.address(), |at, (_, offset, epoch)| {
                at.postpone(self.id, offset, epoch, now + delay);
            });
        }
        self.unlock(state);
        self.wake_others();
    }

    /// Gives a message back for redelivery. Returns whether the member held it.
    pub(super) fn release_at(&self, address: Address) -> bool {
        let mut state = self.lock_as_active();
        let was_held = state.change_at(address, |position, (_, offset, epoch)| {
            let is_held = position.holds(self.id, offset, epoch);
            match self.options.order {
                ConsumeOrder::Orderly if is_held => position.fail(self.id, offset, &[]),
                _ => position.give_back(self.id, offset, epoch),
            }
            is_held
        });
        self.unlock(state);
        self.wake_others();
        was_held == Some(true)
    }

    /// Sends back messages that listeners have held for too long. Returns how long to wait
    /// for the next ones.
    pub(in crate::delivery::group) fn send_back_overdue(&self) -> Result<Option<Duration>> {
        self.writer.log.check_readable()?;
        let _retrying = self.group.retries.read();
        let looked = self.now();
        let mut state = self.group.state.lock();
        state.extend_after_pause(|| self.groups.pauses.has_recent().then_some(looked));
        let overdue = state.begin_overdue_retries(looked);
        drop(state);
        let mut failure = None;
        for message in overdue {
            let batch = self.read_batch(&message.key, message.offset, 1, &Filter::all());
            let mut job = None;
            let sent = batch.and_then(|batch| match batch.messages().first() {
                Some(view) if offset_in(&message.key, view) == message.offset => {
                    job = Some(Identity::of(&view.record()).id);
                    let outcome = self.backoff.outcome(Failure::Retry, view.reconsume_times());
                    let error = Reason::new(TIMED_OUT, "")
                        .into_error(view.reconsume_times(), self.reading.clock.wall_ms());
                    self.append_failed(message.queue_index, message.offset, view, outcome, error)
                }
                // Retention removed it.
                _ => Ok(()),
            });
            self.end_retry(message.queue_index, message.offset, message.epoch, sent.is_ok());
            job.into_iter().for_each(|job| self.writer.endings.notify(|| job));
            failure = failure.or(sent.err());
        }
        self.wake_others();
        // Other messages may have become overdue meanwhile.
        let next = self.group.state.lock().next_due(looked);
        failure.map_or(Ok(next.map(|next| next.saturating_duration_since(self.now()))), Err)
    }
}

impl DeliveryOwner for Membership {
    fn extend(&self, message: &Receipt, time: Duration) -> bool {
        if self.writer.log.check_readable().is_err() {
            return false;
        }
        let due = self.now().checked_add(time);
        let mut state = self.lock_as_active();
        if state.holds(self.id, message.address()) {
            state.stop_keeping(self.id);
        }
        let was_held = state.change_at(message.address(), |position, (_, offset, epoch)| {
            position.extend(self.id, offset, epoch, due)
        });
        self.unlock(state);
        // The new time can be earlier than the one for which these threads wait.
        self.wake_others();
        self.timeouts.wakeup();
        was_held == Some(true)
    }

    fn set_started(&self, message: &Receipt, is_started: bool) -> bool {
        if self.writer.log.check_readable().is_err() {
            return false;
        }
        let mut state = self.lock_as_active();
        let was_held = state.change_at(message.address(), |position, (_, offset, epoch)| {
            position.set_started(self.id, offset, epoch, is_started)
        });
        self.unlock(state);
        was_held == Some(true)
    }

    fn fail(&self, delivery: &Delivery, failure: Failure) -> Result<bool> {
        self.writer.log.check_readable()?;
        self.fail_all(std::slice::from_ref(delivery), failure)
    }

    fn snooze(&self, delivery: &Delivery, delay: Duration) -> Result<bool> {
        self.writer.log.check_readable()?;
        if self.options.mode == ConsumeMode::Broadcasting {
            let what = "a consumer with mode = broadcasting cannot snooze a message";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        self.send_all_back(std::slice::from_ref(delivery), &|_| Outcome::Snooze(delay))
    }

    fn acknowledge_with_result(&self, delivery: &Delivery, result: &[u8]) -> Result<bool> {
        self.finish_with_result(&delivery.receipt(), &delivery.ids(), result)
    }

    fn release(&self, delivery: &Delivery) -> bool {
        self.writer.log.check_readable().is_ok() && self.release_at(delivery.address())
    }

    fn is_revoked(&self, delivery: &Delivery) -> bool {
        let jobs = self.writer.log.check_readable().and_then(|()| self.writer.jobs());
        jobs.and_then(|jobs| jobs.is_revoked(&delivery.message.record())).unwrap_or(false)
    }

    fn must_stop(&self, delivery: &Delivery) -> bool {
        let jobs = self.writer.log.check_readable().and_then(|()| self.writer.jobs());
        jobs.and_then(|jobs| jobs.must_stop(&delivery.message.record())).unwrap_or(false)
    }
}
