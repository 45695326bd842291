//! The messages that wait for one queue of a broker, and their requests in flight.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::Entry;

/// The limits of a batch that is made of single messages.
pub(super) const MAX_BATCH_BYTES: usize = 512 << 10;
pub(super) const MAX_BATCH_MESSAGES: usize = 512;
/// The most requests of a lane that are in flight, if their order does not matter.
const MAX_UNORDERED_REQUESTS: usize = 64;
/// A lane lingers for a quarter of its last round trip, and at most this long.
const MAX_LINGER: Duration = Duration::from_millis(25);

/// A queue has one lane for the messages that keep their order, and one for the others.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct LaneKey {
    pub(super) topic: String,
    /// The id of the queue on its broker.
    pub(super) queue_id: i32,
    pub(super) is_ordered: bool,
}

impl LaneKey {
    pub(super) fn of(Entry { message, target, .. }: &Entry) -> Self {
        Self {
            topic: message.topic.clone(),
            queue_id: target.queue.id,
            is_ordered: message.is_ordered(),
        }
    }
}

#[derive(Default)]
pub(super) struct Lane {
    pub(super) queued: VecDeque<Entry>,
    /// The number of requests in flight.
    pub(super) in_flight: usize,
    /// While the broker takes nothing: since when, and when to try again.
    pub(super) refused: Option<(Instant, Instant)>,
    lingers_until: Option<Instant>,
    /// With so many queued messages, it stops lingering.
    expected: usize,
}

impl Lane {
    /// The answer to a batch lets the program append as many messages again. If the lane sent the
    /// first one at once, the others would wait for a whole round trip.
    pub(super) fn linger_after(&mut self, batch: &[Entry], round_trip: Duration, max_bytes: usize) {
        if batch.len() > 1 && size_bytes(batch) < max_bytes / 2 {
            self.expected = (self.queued.len() + batch.len()).min(MAX_BATCH_MESSAGES);
            self.lingers_until = Some(Instant::now() + (round_trip / 4).min(MAX_LINGER));
        }
    }

    /// Ends its lingering if it is time for that.
    pub(super) fn end_lingering_if_due(&mut self, now: Instant) {
        self.lingers_until.take_if(|end| *end <= now || self.queued.len() >= self.expected);
    }

    pub(super) fn has_room(&self, key: &LaneKey) -> bool {
        self.in_flight < if key.is_ordered { 1 } else { MAX_UNORDERED_REQUESTS }
    }

    /// The time before which it sends nothing.
    pub(super) fn paused_until(&self) -> Option<Instant> {
        self.refused.map(|(_, again)| again).max(self.lingers_until)
    }

    pub(super) fn is_in_use(&self) -> bool {
        self.in_flight > 0 || !self.queued.is_empty() || self.lingers_until.is_some()
    }

    /// Lets the messages of a request be the next ones again.
    pub(super) fn put_back(&mut self, sent: Vec<Entry>) {
        sent.into_iter().rev().for_each(|entry| self.queued.push_front(entry));
    }
}

pub(super) fn size_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.message.size_bytes()).sum()
}
