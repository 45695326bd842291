//! Time for the limit of a wait, without the pauses of the waiting process.

use std::time::{Duration, Instant};

/// The time between two readings counts for at most this much.
const LONGEST_STEP: Duration = Duration::from_secs(1);

/// How long a thread has waited while its process was running. If a process, container or machine
/// is paused, the awaited work usually is too, so the wait should not fail afterwards.
///
/// Read it at least once a second.
#[derive(Debug, Clone, Copy)]
pub struct RunningTime {
    last_reading: Instant,
    sum: Duration,
}

impl RunningTime {
    pub fn begin() -> Self {
        Self { last_reading: Instant::now(), sum: Duration::ZERO }
    }

    pub fn elapsed(&mut self) -> Duration {
        self.elapsed_at(Instant::now())
    }

    fn elapsed_at(&mut self, now: Instant) -> Duration {
        self.sum += now.saturating_duration_since(self.last_reading).min(LONGEST_STEP);
        self.last_reading = now;
        self.sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_counts_as_one_step() {
        let mut time = RunningTime::begin();
        let begin = time.last_reading;
        let mut after_ms = |ms| time.elapsed_at(begin + Duration::from_millis(ms)).as_millis();
        assert_eq!(after_ms(300), 300);
        assert_eq!(after_ms(60_300), 1300);
        assert_eq!(after_ms(60_400), 1400);
    }
}
