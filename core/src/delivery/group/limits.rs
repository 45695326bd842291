//! The limits of a consumer for all its queues together: how many messages it has in hand, and how
//! many it gets in a second.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SECOND: Duration = Duration::from_secs(1);
/// Messages that the consumer gets within this time are counted together.
const TOGETHER: Duration = Duration::from_millis(1);

/// The limits of one member, and the messages that count towards them.
#[derive(Debug)]
pub(super) struct Limits {
    /// `usize::MAX` for no limit, as in `max_per_second`.
    max_in_flight: usize,
    max_per_second: usize,
    /// Each message in hand has a clone. So a message counts until its position forgets it, for
    /// whatever reason.
    pub(super) in_flight: Arc<()>,
    /// The messages of the last second: when each group of them no longer counts, and its size.
    recent: VecDeque<(Instant, usize)>,
    recent_count: usize,
    /// Whether a thread of the member reads a queue. Others must wait, because they do not know how
    /// many messages this one will take.
    pub(super) is_reading: bool,
}

impl Limits {
    /// `None` if there is no limit. 0 means no limit.
    pub(super) fn new(max_in_flight: usize, max_per_second: usize) -> Option<Self> {
        let most = |limit| if limit == 0 { usize::MAX } else { limit };
        (max_in_flight > 0 || max_per_second > 0).then(|| Self {
            max_in_flight: most(max_in_flight),
            max_per_second: most(max_per_second),
            in_flight: Arc::default(),
            recent: VecDeque::new(),
            recent_count: 0,
            is_reading: false,
        })
    }

    /// How many more messages the member can take in hand.
    pub(super) fn room(&self) -> usize {
        self.max_in_flight.saturating_sub(Arc::strong_count(&self.in_flight) - 1)
    }

    /// How many more messages the member may get in this second.
    pub(super) fn allowed(&mut self, now: Instant) -> usize {
        while let Some((_, count)) = self.recent.pop_front_if(|(until, _)| *until <= now) {
            self.recent_count -= count;
        }
        self.max_per_second.saturating_sub(self.recent_count)
    }

    /// Notes that the member got messages.
    pub(super) fn took(&mut self, count: usize, now: Instant) {
        if self.max_per_second == usize::MAX || count == 0 {
            return;
        }
        self.recent_count += count;
        match self.recent.back_mut() {
            Some((until, before)) if now + SECOND <= *until => *before += count,
            _ => self.recent.push_back((now + SECOND + TOGETHER, count)),
        }
    }

    /// When the member may get more messages, if it had too many in the last second.
    pub(super) fn allowed_at(&self) -> Option<Instant> {
        let is_over = self.recent_count >= self.max_per_second;
        self.recent.front().filter(|_| is_over).map(|(until, _)| *until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_second_has_more_messages_than_allowed() {
        let mut limits = Limits::new(0, 10).unwrap();
        let (begin, mut given) = (Instant::now(), Vec::new());
        for step in 0..50_000 {
            // Steps of 0.1 ms. The messages come at different times of a second.
            let now = begin + Duration::from_micros(step * 100);
            let count = limits.allowed(now).min(1 + (step % 3) as usize);
            if count > 0 && (step / 700) % 3 != 1 {
                limits.took(count, now);
                given.push((now, count));
            }
        }
        let in_second = |from: Instant| -> usize {
            let times = given.iter().filter(|(at, _)| (from..from + SECOND).contains(at));
            times.map(|(_, count)| count).sum()
        };
        assert!(given.iter().all(|(from, _)| in_second(*from) <= 10));
        let count: usize = given.iter().map(|(_, count)| count).sum();
        assert!((45..=50).contains(&count), "{count} in 5 seconds");
    }
}
