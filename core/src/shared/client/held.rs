//! The messages that a consumer of a shared store has got.

use std::collections::BTreeMap;
use std::thread::ThreadId;
use std::time::Instant;

use crate::collections::OrderedMap;
use crate::delivery::group::Receipt;
use crate::shared::offer::Ticket;

/// A queue and an offset in it.
pub(super) type MessageKey = (String, i32, u64);

pub(super) fn key_of(receipt: &Receipt) -> MessageKey {
    (receipt.topic.clone(), receipt.queue_id, receipt.offset)
}

/// An unacknowledged message.
#[derive(Debug)]
pub(super) struct Held {
    /// Of the present leader.
    pub(super) receipt: Receipt,
    /// Tells this delivery from a redelivery of the same message. It is the id of its
    /// [`Delivery`](crate::Delivery).
    pub(super) number: u64,
    /// The thread that has it.
    pub(super) thread: ThreadId,
    /// When the poll began that returned it.
    pub(super) since: Instant,
    /// The leader has begun its visibility timeout before this time.
    pub(super) received: Instant,
    /// When it times out, if the program has extended its time.
    pub(super) until: Option<Instant>,
    /// Whether it is of a listener, or of the last poll of another consumer.
    pub(super) is_worked_on: bool,
    /// False while the program says that work on it has not started.
    pub(super) is_started: bool,
    /// Whether its orderly queue may have gone back to an earlier message.
    pub(super) is_in_doubt: bool,
    /// `None` unless it was prefetched from the present leader.
    pub(super) ticket: Option<Ticket>,
}

/// What a consumer brings along to the next leader. Never locked during a call.
#[derive(Debug, Default)]
pub(super) struct Messages {
    pub(super) held: BTreeMap<MessageKey, Held>,
    /// The number of the last delivery.
    pub(super) received: u64,
    /// Where a consumer with `broadcasting` is in each queue. `None` for others, and
    /// before it has joined.
    pub(super) next: Option<OrderedMap<(String, i32), u64>>,
    /// Until when orderly queues pause, because a message has failed in this consumer.
    pub(super) pauses: OrderedMap<(String, i32), Instant>,
}

impl Messages {
    /// The delivery with a number, unless it has ended. Its message may have been delivered again.
    pub(super) fn find(&mut self, key: &MessageKey, number: u64) -> Option<&mut Held> {
        self.held.get_mut(key).filter(|held| held.number == number)
    }

    /// Forgets a delivery whose attempt has ended.
    pub(super) fn forget(&mut self, key: &MessageKey, number: u64) -> Option<Held> {
        self.find(key, number)?;
        self.held.remove(key)
    }

    /// Call this before an orderly queue may go back to a message.
    pub(super) fn doubt_from(&mut self, key: &MessageKey) {
        let end = (key.0.clone(), key.1, u64::MAX);
        self.held.range_mut(key..=&end).for_each(|(_, held)| held.is_in_doubt = true);
    }

    /// Call this when it has gone back. The next leader must not get claims for later messages.
    pub(super) fn forget_doubted_from(&mut self, key: &MessageKey) {
        let end = (key.0.clone(), key.1, u64::MAX);
        self.held.extract_if(key.clone()..=end, |_, held| held.is_in_doubt).for_each(drop);
    }
}
