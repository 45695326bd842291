//! The consumer's side of [offers](crate::shared::offer): how many messages it asks for, and which
//! one it starts next.

use std::time::{Duration, Instant};

use crate::delivery::group::Receipt;
use crate::shared::offer::{LIFETIME, Offer, OfferWord, Ticket};

/// A poll is quick if it begins so soon after the last message. At this pace, a consumer uses a
/// whole offer within its lifetime.
const QUICK: Duration = Duration::from_micros(250);
/// A consumer asks for one message for every two quick polls, from this score on. Each other poll
/// halves the score. So workers with slow jobs prefetch nothing.
const LEAST_SCORE: usize = 8;
const BEST_SCORE: usize = 128;

/// The state of a consumer with one leader, in one epoch.
#[derive(Debug, Default)]
pub(super) struct Prefetch {
    /// `None` until the consumer has asked for it, and `Some(None)` if the leader has none.
    pub(super) word: Option<Option<OfferWord>>,
    /// The messages that are not started, the ticket of the first, and when they came.
    rest: Option<(std::vec::IntoIter<Receipt>, Ticket, Instant)>,
    /// Whether a thread waits for the next offer. The polls of other threads leave it alone.
    is_asking: bool,
    score: usize,
    /// When the consumer got its last message.
    received_at: Option<Instant>,
}

impl Prefetch {
    fn word(&self) -> Option<&OfferWord> {
        self.word.as_ref()?.as_ref()
    }

    /// Call this when a poll begins. Starts the next message of the offer, if there is one.
    pub(super) fn start(&mut self, now: Instant) -> Option<(Receipt, Ticket)> {
        let is_quick = self.received_at.is_some_and(|last| now - last <= QUICK);
        self.score = if is_quick { BEST_SCORE.min(self.score + 1) } else { self.score / 2 };
        // A leader that is stopped or dead does not settle the offer.
        let (mut rest, ticket, since) = self.rest.take().filter(|rest| now - rest.2 < LIFETIME)?;
        let receipt = rest.next()?;
        if !self.word()?.start(ticket) {
            return None;
        }
        self.rest = Some((rest, Ticket { index: ticket.index + 1, ..ticket }, since));
        self.received_at = Some(now);
        Some((receipt, ticket))
    }

    /// Returns false if the leader must be told.
    pub(super) fn acknowledge(&self, ticket: Ticket) -> bool {
        self.word().is_some_and(|word| word.acknowledge(ticket))
    }

    /// How many messages to ask for, at most `max`. `None` if another thread asks. Otherwise
    /// [`Prefetch::end_asking`] must follow.
    pub(super) fn begin_asking(&mut self, max: usize) -> Option<usize> {
        let is_useful = self.score >= LEAST_SCORE && !matches!(self.word, Some(None));
        let count = if is_useful { max.min(self.score / 2) } else { 0 };
        (!std::mem::replace(&mut self.is_asking, true)).then_some(count)
    }

    /// `received_at` is `None` if the poll has found nothing.
    pub(super) fn end_asking(&mut self, offer: Option<Offer>, received_at: Option<Instant>) {
        self.is_asking = false;
        self.received_at = received_at;
        self.rest = offer.zip(received_at).map(|(Offer { number, receipts }, since)| {
            (receipts.into_iter(), Ticket { number, index: 0 }, since)
        });
    }
}
