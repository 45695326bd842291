//! The delay levels, and when delayed messages are due.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use crate::files::clock::ClockSteps;
use crate::files::codec::RecordView;
use crate::files::codec::properties::{PROPERTY_DELAY, PROPERTY_SEPARATOR};
use crate::runtime::error::{Error, Result};
use crate::types::message::milliseconds;
use crate::types::status::Status;

/// The delay levels of RocketMQ.
pub const DEFAULT_DELAY_LEVELS: &str = "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h";
/// The property with the delay of a waiting message, in milliseconds since it was stored.
///
/// Of the messages with a level, only those have it whose delay differs from
/// [`DEFAULT_DELAY_LEVELS`]. With it they are due at the same time even if the store is opened with
/// other levels. In the timer, it distinguishes a message with a delay from one with a time. It is
/// always the first property, and the delivered message does not have it.
const OWN_DELAY: &str = "CAIRN_DELAY_MS\u{1}";
/// The property with the time at which the delay of a level began, if the store time of its record
/// is later. It follows [`OWN_DELAY`], or else is the first. The delivered message lacks it.
const BEGIN: &str = "CAIRN_BEGIN_MS\u{1}";
/// The precision of RocketMQ's timer. Messages that are due within one such interval wait together.
pub const TIMER_PRECISION_MS: i64 = 1000;

/// The beginning of the interval of the timer that contains a time.
pub fn timer_interval(ms: i64) -> i64 {
    ms - ms.rem_euclid(TIMER_PRECISION_MS)
}

/// The delay of a level that the store does not have.
const UNKNOWN_LEVEL: Duration = Duration::from_secs(1);

/// The delay of each level. Levels are counted from 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DelayLevels(pub(crate) Vec<Duration>);

impl DelayLevels {
    /// Reads a list such as `1s 5s 2m 1h 1d`.
    pub fn parse(text: &str) -> Result<Self> {
        text.split_ascii_whitespace().map(parse_delay).collect::<Result<_>>().map(Self)
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The delay of a level. `None` if there is no such level.
    pub fn find(&self, level: usize) -> Option<Duration> {
        self.0.get(level.checked_sub(1)?).copied()
    }

    /// The delay of a record of the schedule topic. `None` if the record names no level.
    pub fn delay_of(&self, record: &RecordView<'_>) -> Option<Duration> {
        let level = record.property(PROPERTY_DELAY)?.parse().ok().filter(|level| *level > 0)?;
        Some(self.delay_with(record, level))
    }

    /// Like [`Self::delay_of`], for a record that names this level.
    pub fn delay_with(&self, record: &RecordView<'_>, level: usize) -> Duration {
        split_own_delay(record).0.unwrap_or_else(|| self.delay(self.count().min(level)))
    }

    /// The encoded [`OWN_DELAY`] property of a new message of this level. Empty if it needs none.
    pub(crate) fn own_delay_property(&self, level: usize) -> Vec<u8> {
        let rocketmq = Self::parse(DEFAULT_DELAY_LEVELS).ok();
        let delay = self.delay(level);
        match rocketmq.and_then(|levels| levels.find(level)) {
            Some(known) if known == delay => Vec::new(),
            _ => encode_own_delay(delay),
        }
    }

    /// The delay of a level. One second if there is no such level.
    pub fn delay(&self, level: usize) -> Duration {
        self.find(level).unwrap_or(UNKNOWN_LEVEL)
    }
}

/// When delayed messages are due.
#[derive(Debug)]
pub struct DueTimes {
    levels: DelayLevels,
    clock_steps: Arc<ClockSteps>,
}

impl DueTimes {
    /// Takes levels such as `1s 5s 2m 1h 1d`.
    pub fn new(levels: &str, clock_steps: &Arc<ClockSteps>) -> Result<Self> {
        Ok(Self { levels: DelayLevels::parse(levels)?, clock_steps: Arc::clone(clock_steps) })
    }

    /// When a new record of the schedule topic is due, in milliseconds since 1970. `None` if the
    /// record names no level.
    ///
    /// This is the time of the clock that the record was stored with, also if the clock was set
    /// since then.
    pub fn due_ms(&self, record: &RecordView<'_>) -> Option<i64> {
        let delay = self.levels.delay_of(record)?;
        let offset = record.physical_offset().get();
        let stored_ms = || self.clock_steps.stored_ms(offset, record.store_timestamp_ms());
        let begin_ms = split_own_delay(record).1.unwrap_or_else(stored_ms);
        Some(begin_ms.saturating_add(milliseconds(delay)))
    }
}

/// The encoded `OWN_DELAY` property.
pub fn encode_own_delay(delay: Duration) -> Vec<u8> {
    format!("{OWN_DELAY}{}\u{2}", milliseconds(delay)).into_bytes()
}

/// Encoded properties, followed by `BEGIN` if there is a time for it.
pub fn with_begin(own_delay: &[u8], begin_ms: Option<i64>) -> Cow<'_, [u8]> {
    let with = |ms| [own_delay, format!("{BEGIN}{ms}\u{2}").as_bytes()].concat().into();
    begin_ms.map_or(own_delay.into(), with)
}

/// The values of the record's [`OWN_DELAY`] and [`BEGIN`] properties, and its other properties.
fn split_own_delay<'a>(record: &RecordView<'a>) -> (Option<Duration>, Option<i64>, &'a [u8]) {
    let (delay_ms, rest) = split_number(record.own_properties_raw(), OWN_DELAY);
    let (begin_ms, rest) = split_number(rest, BEGIN);
    (delay_ms.map(Duration::from_millis), begin_ms, rest)
}

/// The number in the first property if that begins with `name`, and the other properties.
fn split_number<'a, T: std::str::FromStr>(all: &'a [u8], name: &str) -> (Option<T>, &'a [u8]) {
    let found = all.strip_prefix(name.as_bytes()).and_then(|own| {
        let (value, others) = own.split_at_checked(memchr::memchr(PROPERTY_SEPARATOR, own)?)?;
        Some((Some(std::str::from_utf8(value).ok()?.parse().ok()?), others.get(1..)?))
    });
    found.unwrap_or((None, all))
}

/// Whether a record has the [`OWN_DELAY`] property.
pub(crate) fn has_own_delay(record: &RecordView<'_>) -> bool {
    split_own_delay(record).0.is_some()
}

/// The properties of a record without `OWN_DELAY` and `BEGIN`.
pub fn without_own_delay<'a>(record: &RecordView<'a>) -> &'a [u8] {
    split_own_delay(record).2
}

/// When the delay of a record of the schedule topic began.
pub fn begin_ms(record: &RecordView<'_>) -> i64 {
    split_own_delay(record).1.unwrap_or_else(|| record.store_timestamp_ms())
}

fn parse_delay(text: &str) -> Result<Duration> {
    let illegal = || {
        Error::new(Status::InvalidArgument, "a delay level is malformed")
            .expected("a number and one of s, m, h and d, as in 30s", format!("{text:?}"))
    };
    let unit = text.chars().next_back().ok_or_else(illegal)?;
    let seconds = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3600,
        'd' => 86_400,
        _ => return Err(illegal()),
    };
    let number = text.strip_suffix(unit).unwrap_or_default();
    let number: u32 = number.parse().map_err(|_| illegal())?;
    Ok(Duration::from_secs(u64::from(number) * seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_counted_from_one() {
        let levels = DelayLevels::parse(DEFAULT_DELAY_LEVELS).unwrap();
        assert_eq!(levels.count(), 18);
        assert_eq!(levels.delay(1), Duration::from_secs(1));
        assert_eq!(levels.delay(5), Duration::from_secs(60));
        assert_eq!(levels.delay(18), Duration::from_secs(7200));
        assert_eq!(levels.delay(19), Duration::from_secs(1));
        assert_eq!(levels.delay(0), Duration::from_secs(1));
        assert_eq!(DelayLevels::parse("2d").unwrap().delay(1), Duration::from_secs(172_800));
        for text in ["s", "1", "1x", "-1s", "1.5s", "99999999999s"] {
            let error = DelayLevels::parse(text).unwrap_err();
            assert_eq!(error.status(), Status::InvalidArgument, "{text}");
        }
    }
}
