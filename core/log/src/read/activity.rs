//! Knows when the log may grow without a signal from its writer.

use std::time::Instant;

use super::WatchedLog;
use crate::runtime::metrics::SIGNAL_INTERVAL;

/// The end of the log, and the number of the writer's signals.
type Seen = (u64, Option<u32>);

/// What waits have seen last, and since when.
#[derive(Debug, Default)]
pub(super) struct Activity(Option<(Seen, Instant)>);

impl Activity {
    fn is_recent(&mut self, seen: Seen, now: Instant) -> bool {
        let (_, since) = match self.0 {
            Some(last) if last.0 == seen => last,
            _ => *self.0.insert((seen, now)),
        };
        now.saturating_duration_since(since) < SIGNAL_INTERVAL
    }
}

impl WatchedLog {
    /// Whether a wait must poll at its shortest interval, because the writer has just signalled or
    /// appended, and so may not signal its next message. `signals` is their present number.
    pub fn may_grow_without_signal(&self, signals: Option<u32>) -> bool {
        self.activity.lock().is_recent((self.log.committed().get(), signals), Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_signal_and_each_record_begins_an_interval() {
        let mut activity = Activity::default();
        let mut now = Instant::now();
        for seen in [(0, None), (0, Some(1)), (100, Some(1)), (100, Some(2))] {
            assert!(activity.is_recent(seen, now));
            assert!(activity.is_recent(seen, now + SIGNAL_INTERVAL * 9 / 10));
            now += SIGNAL_INTERVAL;
            assert!(!activity.is_recent(seen, now));
        }
    }
}
