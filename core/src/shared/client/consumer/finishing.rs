//! How a consumer acknowledges or releases a message.

use super::ClientConsumer;
use crate::delivery::group::{Delivery, Receipt};
use crate::runtime::error::Result;
use crate::shared::client::held::{Held, MessageKey};
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Call, Calls};
use crate::shared::leader::members::MemberEpoch;
use crate::shared::transport::Limit;
use crate::types::status::Status;

/// The call that ends the work on one message.
type Request<'r> = &'r dyn Fn(Asking<'_>, MemberEpoch, Receipt) -> Result<Option<bool>>;

impl ClientConsumer {
    /// Acknowledges a message without waiting for the leader. Returns false if the leader must
    /// decide, because the message may have timed out, or if it cannot be told at once.
    pub(super) fn acknowledge_early(&self, key: &MessageKey, number: u64) -> bool {
        let Some(epoch) = self.epoch.try_read() else { return false };
        let mut messages = self.messages.lock();
        let Some(Held { receipt, since, until: None, is_in_doubt: false, ticket, .. }) =
            messages.find(key, number)
        else {
            return false;
        };
        let limit = self.options.timeout();
        // A prefetched message cannot time out while its offer is open.
        let mut is_sent = ticket.is_some_and(|ticket| self.prefetch.lock().acknowledge(ticket));
        if !is_sent && (limit.is_zero() || self.election().now() - *since <= limit / 2) {
            let arguments = (MemberEpoch { id: self.id, epoch: *epoch }, vec![receipt.clone()]);
            is_sent = self.context.attachment.notify(Call::acknowledge, &arguments);
        }
        if is_sent && let Some((key, held)) = messages.held.remove_entry(key) {
            self.unconfirmed().add(self.id, key, held.receipt);
        }
        is_sent
    }

    /// Ends the work on one message with a call. Returns whether the consumer still had it.
    pub(super) fn finish(
        &self,
        key: &MessageKey,
        number: u64,
        call: impl Fn(Asking<'_>, MemberEpoch, Vec<Receipt>) -> Result<Option<bool>>,
        is_done: bool,
    ) -> bool {
        let finished = self.try_to_finish(
            key,
            number,
            &|ask, member, it| call(ask, member, vec![it]),
            is_done,
        );
        // A call that has given up on a stalled leader can be repeated.
        let finished = finished.unwrap_or_else(|error| {
            error.status() != Status::WaitTimeout && self.finish_alone(key, number, is_done)
        });
        self.forget_finished();
        finished
    }

    /// Like [`Self::finish`]. Only a leader can store the result, so the message stays
    /// unacknowledged if none answers.
    pub(super) fn finish_with_result(&self, delivery: &Delivery, result: &[u8]) -> Result<bool> {
        let key = delivery.queue_and_offset();
        let call = |ask: Asking<'_>, member, receipt| {
            ask.acknowledge_with_result(member, receipt, delivery.ids(), result)
        };
        let finished = self.try_to_finish(&key, delivery.delivery_id(), &call, true);
        self.forget_finished();
        finished.and_then(|was_held| self.context.view.sync_if_wanted().map(|()| was_held))
    }

    fn try_to_finish(
        &self,
        key: &MessageKey,
        number: u64,
        call: Request<'_>,
        is_done: bool,
    ) -> Result<bool> {
        let mut was_held = false;
        self.call(Limit::NONE, |ask, member| {
            let Some(receipt) = self.receipt(key, number) else {
                return Ok(Some(was_held && is_done));
            };
            was_held |= self.is_in_time(key, number);
            let answer = call(ask, member, receipt)?;
            Ok(answer.inspect(|_| drop(self.messages.lock().forget(key, number))))
        })
    }

    /// Ends the work on one message while no process can lead. The next one learns it from the
    /// claims. Returns whether the consumer still had the message.
    fn finish_alone(&self, key: &MessageKey, number: u64, is_done: bool) -> bool {
        let mut messages = self.messages.lock();
        let Some(held) = messages.forget(key, number) else { return false };
        if !self.is_usable() || self.has_timed_out(&held, self.election().now()) {
            return false;
        }
        if is_done {
            if held.is_in_doubt {
                return false;
            }
            self.unconfirmed().add(self.id, key.clone(), held.receipt);
        }
        true
    }

    /// Tells the leader the unconfirmed acknowledgements. `None` if the consumer must join first.
    pub(super) fn confirm(&self, ask: Asking<'_>, member: MemberEpoch) -> Result<Option<()>> {
        let done = self.unconfirmed().of(self.id);
        if done.is_empty() {
            return Ok(Some(()));
        }
        let known = ask.acknowledge(member, done.clone())?;
        Ok(known.map(|_| self.unconfirmed().confirm(self.id, &done)))
    }

    /// Returns when the leader knows all acknowledgements of this consumer.
    pub(in crate::shared::client) fn confirm_acknowledgements(&self, limit: Limit) -> Result<()> {
        if self.has_left() {
            return Ok(());
        }
        self.call(limit, |ask, member| self.confirm(ask, member))
    }
}
