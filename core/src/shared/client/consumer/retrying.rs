//! How a consumer sends failed and snoozed messages back, also if the leader's answer is lost.

use std::time::{Duration, Instant};

use super::ClientConsumer;
use crate::delivery::group::{
    Backoff, ConsumeMode, ConsumeOrder, ConsumerOptions, Delivery, Failure, Member, Reason,
    Receipt, RetryInDoubt,
};
use crate::runtime::error::Result;
use crate::shared::client::held::MessageKey;
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::leader::members::MemberEpoch;
use crate::shared::transport::{Limit, milliseconds};

/// The call that sends back one or more messages, each with its error.
type Request<'r> =
    &'r dyn Fn(Asking<'_>, MemberEpoch, Vec<(Receipt, Reason)>) -> Result<Outcome<Option<bool>>>;

impl ClientConsumer {
    /// Sends messages back that failed. Returns whether the consumer still had the first.
    /// `failure` is `None` for the result of a listener.
    pub(super) fn retry(&self, deliveries: &[Delivery], failure: Option<Failure>) -> Result<bool> {
        let pause_of = |one: &Delivery| {
            let failure = failure.unwrap_or(Failure::Retry);
            Backoff::least_pause(&self.options, failure, one.reconsume_times())
        };
        let request = |ask: Asking<'_>, member, failed| ask.retry(member, failed, failure);
        self.send_back(deliveries, &pause_of, &request, failure.is_none())
    }

    pub(super) fn snooze_for(&self, delivery: &Delivery, delay: Duration) -> Result<bool> {
        let request = |ask: Asking<'_>, member, mut one: Vec<(Receipt, Reason)>| {
            ask.snooze(member, one.remove(0).0, milliseconds(delay))
        };
        self.send_back(std::slice::from_ref(delivery), &|_| Some(delay), &request, false)
    }

    /// `pause_of` says for how long an orderly queue pauses at least.
    fn send_back(
        &self,
        deliveries: &[Delivery],
        pause_of: &dyn Fn(&Delivery) -> Option<Duration>,
        request: Request<'_>,
        is_of_listener: bool,
    ) -> Result<bool> {
        let view = &self.context.view;
        let all: Vec<_> = deliveries.iter().map(|one| (one.queue_and_offset(), one)).collect();
        all.iter().for_each(|(key, _)| self.doubt_orderly_from(key));
        let pause = self.pause_after(&all, pause_of);
        let mut was_held = false;
        let mut lost_since = None;
        let retried = self.call(Limit::NONE, |ask, member| {
            loop {
                if let Some(since) = lost_since.take() {
                    was_held |= self.find_retries(since, &all)?;
                }
                let with_error = |(key, one): &(MessageKey, &Delivery)| {
                    Some((self.receipt(key, one.delivery_id())?, one.reason()))
                };
                let failed: Vec<_> = all.iter().filter_map(with_error).collect();
                if failed.is_empty() {
                    return Ok(self.confirm(ask, member)?.map(|()| was_held));
                }
                was_held |= all.iter().any(|(key, one)| self.is_in_time(key, one.delivery_id()));
                let since = view.end_before(Limit::NONE)?;
                match request(ask, member, failed)? {
                    Outcome::Answered(answer) => {
                        if answer == Some(true) && self.options.mode == ConsumeMode::Clustering {
                            let mut messages = self.messages.lock();
                            messages
                                .pauses
                                .extend(pause.map(|(key, until)| ((key.0.clone(), key.1), until)));
                            // An orderly queue also goes back after a dead letter.
                            all.iter().for_each(|(key, _)| messages.forget_doubted_from(key));
                        }
                        return Ok(answer);
                    }
                    Outcome::Lost => lost_since = Some(since),
                }
            }
        });
        // After an error, the group gets the messages of a listener again.
        if retried.is_ok() || is_of_listener {
            let mut messages = self.messages.lock();
            for (key, one) in &all {
                one.forget_error();
                messages.forget(key, one.delivery_id());
            }
        }
        self.forget_finished();
        retried.and_then(|was_held| view.sync_if_wanted().map(|()| was_held))
    }

    /// The message at which an orderly queue pauses if these are sent back now, and until when.
    fn pause_after<'a>(
        &self,
        failed: &'a [(MessageKey, &Delivery)],
        pause_of: &dyn Fn(&Delivery) -> Option<Duration>,
    ) -> Option<(&'a MessageKey, Instant)> {
        let ConsumerOptions { order, mode, .. } = self.options;
        if (order, mode) != (ConsumeOrder::Orderly, ConsumeMode::Clustering) {
            return None;
        }
        failed.iter().find_map(|(key, one)| {
            self.receipt(key, one.delivery_id())?;
            Some((key, self.election().now() + pause_of(one)?))
        })
    }

    /// Takes those messages for done whose retries the last leader has appended. Returns whether
    /// it has appended any.
    fn find_retries(&self, since: u64, failed: &[(MessageKey, &Delivery)]) -> Result<bool> {
        let mut retries: Vec<_> = failed
            .iter()
            .map(|(key, one)| RetryInDoubt::new(self.group(), &key.0, one.message(), since))
            .collect();
        self.context.view.look_up(since, Limit::NONE, &mut |record| {
            retries.iter_mut().for_each(|retry| retry.examine(record));
        })?;
        let mut messages = self.messages.lock();
        for ((key, one), retry) in failed.iter().zip(&retries) {
            if retry.is_stored()
                && let Some(held) = messages.forget(key, one.delivery_id())
            {
                self.unconfirmed().add(self.id, key.clone(), held.receipt);
            }
        }
        Ok(retries.iter().any(RetryInDoubt::has_any_copy))
    }
}
