//! Measures how far a copy of the log is behind, in time.

use std::time::{Duration, Instant};

/// Measures the age of the newest message that a copy of the log has.
#[derive(Debug)]
pub(super) struct Lag {
    /// The copy has everything that the log had at this time.
    level: Instant,
    /// An end of the log that the copy has not reached yet, and when the log ended there.
    mark: Option<(u64, Instant)>,
}

impl Lag {
    pub(super) fn new(now: Instant) -> Self {
        Self { level: now, mark: None }
    }

    /// How old the newest message is that the copy has. 0 if it has them all. Call this each time
    /// that the copy has grown.
    pub(super) fn update(&mut self, log_end: u64, copy_end: u64, now: Instant) -> Duration {
        if let Some((_, since)) = self.mark.take_if(|(end, _)| *end <= copy_end) {
            self.level = since;
        }
        if copy_end >= log_end {
            self.level = now;
        } else {
            self.mark.get_or_insert((log_end, now));
        }
        now.saturating_duration_since(self.level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_the_age_of_what_the_copy_has() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut lag = Lag::new(begin);
        assert_eq!(lag.update(100, 100, at(5)), Duration::ZERO);
        assert_eq!(lag.update(200, 100, at(6)), Duration::from_secs(1));
        assert_eq!(lag.update(300, 150, at(7)), Duration::from_secs(2));
        // At 6 seconds the log ended at 200.
        assert_eq!(lag.update(400, 250, at(8)), Duration::from_secs(2));
        assert_eq!(lag.update(400, 400, at(9)), Duration::ZERO);
    }
}
