//! Offers: messages that a consumer in a client has prefetched, and can start without a call.
//!
//! 1. With the answer to a poll, the leader can offer up to 32 more messages. The group holds them
//!    for the consumer, but they have no timeout and count no crash.
//! 2. One word in shared memory has the state of the offer. The consumer starts and acknowledges
//!    each message with a compare-and-swap.
//! 3. The leader *settles* the offer by clearing the word. So for each message, either the consumer
//!    has started it and the leader learns that, or it is ready again as if nothing had happened.
//! 4. It does so after [`LIFETIME`], for an idle consumer of the group, when the process dies, and
//!    before each call for which it matters whether a job is ready or running.

use std::io;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use super::transport::{Fields, Frame, Wire, structs};
use crate::delivery::group::{MAX_PREFETCH, Receipt, Used};
use crate::runtime::error::Result;
use crate::sys::SharedMemory;
use crate::sys::words::Words;

/// So long a prefetched message can wait behind a slow job, if no other consumer asks for it.
pub(super) const LIFETIME: Duration = Duration::from_millis(10);

/// The word has a bit for each message that is acknowledged, the count of those that are started,
/// and the number of the offer.
const STARTED_SHIFT: usize = MAX_PREFETCH;
const NUMBER_SHIFT: usize = STARTED_SHIFT + 6;
const LAST_NUMBER: u64 = u64::MAX >> NUMBER_SHIFT;

#[derive(Debug, Clone)]
pub(crate) struct Offer {
    /// Never 0, which is the word of no offer.
    pub(super) number: u64,
    /// Of one queue, in their order.
    pub(super) receipts: Vec<Receipt>,
}

structs! {
    Offer { number, receipts }
}

/// A message of an offer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ticket {
    pub(super) number: u64,
    pub(super) index: usize,
}

/// The state of the present offer to one consumer.
#[derive(Debug)]
pub(super) struct OfferWord(Words<1>);

/// The leader's side.
impl OfferWord {
    pub(super) fn new() -> io::Result<(Self, SharedMemory)> {
        Words::new_shared().map(|(words, memory)| (Self(words), memory))
    }

    /// Begins the offer after the one with the number `last`, and returns its number.
    pub(super) fn open(&self, last: u64) -> u64 {
        let number = last % LAST_NUMBER + 1;
        self.0[0].store(number << NUMBER_SHIFT, SeqCst);
        number
    }

    pub(super) fn close(&self) -> Used {
        let word = self.0[0].swap(0, SeqCst);
        Used { started: started(word), acknowledged: word as u32 }
    }
}

/// The consumer's side. Its methods return false if the leader has settled the offer.
impl OfferWord {
    pub(super) fn map(memory: &SharedMemory) -> io::Result<Self> {
        Words::map(memory).map(Self)
    }

    pub(super) fn start(&self, ticket: Ticket) -> bool {
        self.change(ticket, |word| {
            (started(word) == ticket.index).then_some(word + (1 << STARTED_SHIFT))
        })
    }

    pub(super) fn acknowledge(&self, ticket: Ticket) -> bool {
        self.change(ticket, |word| Some(word | 1 << ticket.index))
    }

    fn change(&self, ticket: Ticket, change: impl Fn(u64) -> Option<u64>) -> bool {
        let is_open = |word: &u64| word >> NUMBER_SHIFT == ticket.number && *word != 0;
        let changed = |word| Some(word).filter(is_open).and_then(&change);
        ticket.index < MAX_PREFETCH && self.0[0].try_update(SeqCst, SeqCst, changed).is_ok()
    }
}

fn started(word: u64) -> usize {
    (word >> STARTED_SHIFT) as usize % (1 << (NUMBER_SHIFT - STARTED_SHIFT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(
        any(not(target_os = "linux"), cairnlog_portable),
        ignore = "needs Linux: memory that processes share"
    )]
    fn only_the_open_offer_can_be_used() {
        let (leader, memory) = OfferWord::new().unwrap();
        let consumer = OfferWord::map(&memory).unwrap();
        let old = leader.open(LAST_NUMBER - 1);
        let number = leader.open(old);
        assert_eq!((old, number), (LAST_NUMBER, 1));
        assert!(!consumer.start(Ticket { number: old, index: 0 }));
        assert!((0..MAX_PREFETCH).all(|index| consumer.start(Ticket { number, index })));
        assert!(!consumer.start(Ticket { number, index: MAX_PREFETCH }));
        assert!([1, 31].iter().all(|&index| consumer.acknowledge(Ticket { number, index })));
        assert_eq!(leader.close(), Used { started: 32, acknowledged: 1 << 31 | 2 });
        assert!(!consumer.acknowledge(Ticket { number, index: 0 }));
        assert_eq!(leader.close(), Used { started: 0, acknowledged: 0 });
    }
}
