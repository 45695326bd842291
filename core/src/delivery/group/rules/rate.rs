//! Rates, and the sliding window that keeps them.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::files::clock::Clock;
use crate::options::values::{self as value, Parsed};

/// A window has about this many entries at most. Messages of one entry count as long as its last
/// one, so a rate is missed by at most one part in this many.
const ENTRIES: u32 = 128;

/// A rate limit: a maximum number of messages in any period of a given length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    pub(in crate::delivery::group) count: usize,
    pub(in crate::delivery::group) period: Duration,
}

impl Rate {
    /// A rate such as 10 in a minute. Joining a group checks its limits.
    #[must_use]
    pub const fn new(count: usize, period: Duration) -> Self {
        Self { count, period }
    }

    /// Reads `10/m` or `5/30s`. An empty text is no rate.
    pub(in crate::delivery::group) fn parse(text: &str) -> Parsed<Option<Self>> {
        let rate = |(count, period): (&str, &str)| {
            let one = if period.trim().starts_with(char::is_alphabetic) { "1" } else { "" };
            let periods = value::durations(&format!("{one}{}", period.trim())).ok()?;
            let [period] = periods[..] else { return None };
            Some(Self::new(value::count(count.trim()).ok()?, period))
        };
        match text.split_once('/').and_then(rate) {
            None if !text.is_empty() => Err("a rate, as in 10/m, 100/h or 5/30s".to_owned()),
            rate => Ok(rate),
        }
    }

    /// When a message no longer counts. A period includes both of its ends.
    fn end_of(self, delivered_at: Instant) -> Instant {
        delivered_at + self.period + Duration::from_millis(1)
    }

    pub(super) fn per_second(self) -> f64 {
        self.count as f64 / self.period.as_secs_f64()
    }
}

/// The present time, and what the wall clock shows, in milliseconds since 1970.
pub(in crate::delivery::group) fn instant_and_wall_ms(clock: &dyn Clock) -> (Instant, u64) {
    (clock.now(), clock.wall_ms().max(0).cast_unsigned())
}

/// The messages that were delivered in the last period of a rate.
#[derive(Debug, Default)]
pub(crate) struct Window {
    /// The time of the last message of each entry, and their number.
    entries: VecDeque<(Instant, usize)>,
    count: usize,
    /// Messages until this time join the newest entry.
    open_until: Option<Instant>,
}

impl Window {
    /// How many more messages the rate allows now.
    pub(crate) fn allowed(&mut self, rate: Rate, now: Instant) -> usize {
        while let Some((_, count)) = self.entries.pop_front_if(|(at, _)| rate.end_of(*at) <= now) {
            self.count -= count;
        }
        rate.count.saturating_sub(self.count)
    }

    /// When the next messages leave the window, if it is full.
    pub(crate) fn allowed_at(&self, rate: Rate) -> Option<Instant> {
        let (at, _) = self.entries.front()?;
        (self.count >= rate.count).then(|| rate.end_of(*at))
    }

    pub(crate) fn add(&mut self, rate: Rate, count: usize, now: Instant) {
        self.count += count;
        match self.entries.back_mut() {
            _ if count == 0 => {}
            Some(last) if self.open_until.is_some_and(|until| now <= until) => {
                *last = (now.max(last.0), last.1 + count);
            }
            _ => {
                self.entries.push_back((now, count));
                self.open_until = Some(now + rate.period / ENTRIES);
            }
        }
    }

    /// Takes back the newest messages, because they were skipped.
    pub(in crate::delivery::group) fn remove(&mut self, mut count: usize) {
        while count > 0
            && let Some((_, last)) = self.entries.back_mut()
        {
            let removed = count.min(*last);
            (*last, count, self.count) = (*last - removed, count - removed, self.count - removed);
            if *last == 0 {
                self.entries.pop_back();
                self.open_until = None;
            }
        }
    }

    /// The entries with times of the wall clock, which shows `wall_ms` now.
    pub(super) fn to_save(&self, now: Instant, wall_ms: u64) -> Vec<(u64, i32)> {
        let entry = |(at, count): &(Instant, usize)| {
            let age_ms = u64::try_from((now - *at).as_millis()).unwrap_or(u64::MAX);
            (wall_ms.saturating_sub(age_ms), i32::try_from(*count).unwrap_or(i32::MAX))
        };
        self.entries.iter().map(entry).collect()
    }

    /// Reads what [`Self::to_save`] has returned. Times in the future count as now.
    pub(in crate::delivery::group) fn resume(
        saved: &[(u64, i32)],
        now: Instant,
        wall_ms: u64,
    ) -> Self {
        let entry = |(at_ms, count): &(u64, i32)| {
            let age = Duration::from_millis(wall_ms.saturating_sub(*at_ms));
            Some((now.checked_sub(age)?, usize::try_from(*count).ok()?))
        };
        let entries: VecDeque<_> = saved.iter().filter_map(entry).collect();
        Self { count: entries.iter().map(|(_, count)| count).sum(), entries, open_until: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_period_has_more_messages_than_allowed() {
        let rate = Rate::new(10, Duration::from_secs(1));
        let mut window = Window::default();
        let begin = Instant::now();
        let mut given = Vec::new();
        for step in 0..50_000 {
            // Steps of 0.1 ms. The messages come at different times of a second.
            let now = begin + Duration::from_micros(step * 100);
            let count = window.allowed(rate, now).min(1 + (step % 3) as usize);
            if count > 0 && (step / 700) % 3 != 1 {
                window.add(rate, count, now);
                given.push((now, count));
            }
        }
        let in_period = |from: Instant| -> usize {
            let times = given.iter().filter(|(at, _)| (from..from + rate.period).contains(at));
            times.map(|(_, count)| count).sum()
        };
        assert!(given.iter().all(|(from, _)| in_period(*from) <= 10));
        let count: usize = given.iter().map(|(_, count)| count).sum();
        assert!((45..=50).contains(&count), "{count} in 5 seconds");
    }

    #[test]
    fn rates_are_understood_as_people_type_them() {
        for text in ["10/m", "10/min", "10 / Minute", "10/60s", "10/1m"] {
            assert_eq!(Rate::parse(text), Ok(Some(Rate::new(10, Duration::from_secs(60)))));
        }
        for text in ["10", "10/", "/m", "10/60", "ten/m", "10/m/s", "-1/s", "10/1s,2s"] {
            assert!(Rate::parse(text).is_err(), "{text}");
        }
    }
}
