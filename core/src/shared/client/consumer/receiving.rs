//! How a consumer gets messages: from an offer, or with a poll of the leader.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::ClientConsumer;
use crate::delivery::group::{Delivery, Member, Receipt};
use crate::runtime::error::Result;
use crate::shared::client::held::{Held, key_of};
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, OFFERS};
use crate::shared::leader::members::{Found, MemberEpoch, Polling};
use crate::shared::offer::{OfferWord, Ticket};
use crate::shared::transport::{Frame, milliseconds};

impl ClientConsumer {
    /// Starts a prefetched message, or asks the leader for messages.
    pub(super) fn receive(
        &self,
        ask: Asking<'_>,
        member: MemberEpoch,
        max_messages: usize,
        wait: Duration,
    ) -> Result<Option<Vec<Delivery>>> {
        if self.is_at_end() {
            return Ok(Some(Vec::new()));
        }
        if !self.is_listener && self.keeps_leases() {
            self.messages.lock().held.values_mut().for_each(|held| held.is_worked_on = false);
        }
        let since = self.election().now();
        let mut prefetch = None;
        if self.options.prefetch > 0 && self.election().service().is_none() {
            let started = (max_messages > 0).then(|| self.prefetch.lock().start(since));
            if let Some((receipt, ticket)) = started.flatten() {
                return self.hold(ask, member, vec![receipt], Some(ticket), since).map(Some);
            }
            prefetch = self.begin_asking(member, max_messages);
        }
        let done = self.unconfirmed().of(self.id);
        let polling = Polling {
            done: done.clone(),
            appended: self.context.view.appended(),
            max_messages: max_messages as u64,
            wait_ms: milliseconds(wait),
            prefetch: prefetch.map(|count| count as u32),
        };
        let mut found = ask.poll(member, polling);
        if prefetch.is_some() {
            let found = found.iter_mut().flatten().find(|found| !found.receipts.is_empty());
            let received_at = found.is_some().then(|| self.election().now());
            self.prefetch.lock().end_asking(found.and_then(|it| it.offer.take()), received_at);
        }
        let Some(Found { receipts, is_drained, .. }) = found? else { return Ok(None) };
        self.is_drained.store(is_drained, Ordering::Relaxed);
        self.unconfirmed().confirm(self.id, &done);
        self.hold(ask, member, receipts, None, since).map(Some)
    }

    /// Returns how many messages the next poll asks to prefetch, as [`Prefetch::begin_asking`]
    /// does. Maps the memory for offers before the first one.
    fn begin_asking(&self, member: MemberEpoch, max_messages: usize) -> Option<usize> {
        let is_single = self.options.per_poll(max_messages) == 1;
        let mut prefetch = self.prefetch.lock();
        let count = prefetch.begin_asking(if is_single { self.options.prefetch } else { 0 });
        if count > Some(0) && prefetch.word.is_none() {
            drop(prefetch);
            let memory = self.election().session.ask_for_memory(&mut Frame::of(&(OFFERS, member)));
            self.prefetch.lock().word = Some(memory.and_then(|it| OfferWord::map(&it).ok()));
        }
        count
    }

    /// Reads messages that the consumer has got, and records them as unacknowledged.
    fn hold(
        &self,
        ask: Asking<'_>,
        member: MemberEpoch,
        found: Vec<Receipt>,
        ticket: Option<Ticket>,
        since: Instant,
    ) -> Result<Vec<Delivery>> {
        let view = &self.context.view;
        let read = |receipt: &Receipt| {
            Ok(Delivery::new(view.read_named(receipt.physical_offset)?, &self.receiver, receipt))
        };
        let deliveries: Result<Vec<_>> = found.iter().map(read).collect();
        let mut deliveries = match deliveries {
            Ok(deliveries) => deliveries,
            Err(error) => {
                // If retention has moved a message meanwhile, the next poll gets its copy.
                let is_moved = found.iter().any(|it| it.physical_offset < view.reader.min_offset());
                drop(ask.release(member, found));
                return if is_moved { Ok(Vec::new()) } else { Err(error) };
            }
        };
        let received = if ticket.is_some() { since } else { self.election().now() };
        let thread = std::thread::current().id();
        let mut messages = self.messages.lock();
        for (receipt, delivery) in found.into_iter().zip(&mut deliveries) {
            if let Some(next) = &mut messages.next {
                let count = delivery.message().record().message_count_in(&receipt.topic);
                let next = next.entry((receipt.topic.clone(), receipt.queue_id)).or_default();
                *next = (receipt.offset + u64::from(count)).max(*next);
            }
            let key = key_of(&receipt);
            // After a seek, it can be a message that was done before.
            self.unconfirmed().remove(self.id, &key);
            messages.received += 1;
            let number = messages.received;
            delivery.set_delivery_id(number);
            let held = Held {
                receipt,
                number,
                thread,
                since,
                received,
                until: None,
                is_worked_on: true,
                is_started: true,
                is_in_doubt: false,
                ticket,
            };
            messages.held.insert(key, held);
        }
        Ok(deliveries)
    }
}
