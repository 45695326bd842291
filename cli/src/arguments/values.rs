//! Sizes, times and durations as people type them.

use std::sync::Once;

use cairnlog::bindings::parse_duration;
use cairnlog::{StartFrom, StoreOptions};
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use crate::failure::report;

/// The new position of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResetTo {
    /// At the first message.
    First,
    /// After the last message.
    Last,
    /// At this queue offset.
    Offset(u64),
    /// At the first message that was stored at this time or later.
    TimeMs(i64),
}

/// A size in bytes, with the same units as the sizes in store options.
pub(super) fn parse_size(text: &str) -> Result<usize, String> {
    let mut options = StoreOptions::default();
    let parsed = options.set("max_total_bytes", text);
    match parsed.map(|()| usize::try_from(options.max_total_bytes)) {
        Ok(Ok(size)) if size > 0 => Ok(size),
        _ => Err("expected a size of at least 1, for example 1024, 4K or 64MiB".to_owned()),
    }
}

/// A delay level. A store option sets the delay of each level.
pub(super) fn parse_delay_level(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| {
        "expected a level, a whole number: 0 is at once, 1 after 1s, 5 after 1m, 18 after 2h"
            .to_owned()
    })
}

/// Seconds, or a duration with a unit.
pub(super) fn parse_seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().or_else(|| Some(parse_duration(text).ok()?.as_secs_f64()));
    match seconds {
        Some(seconds) if seconds > 0.0 && seconds <= 86_400.0 => Ok(seconds),
        _ => Err("expected more than 0 and at most 86400 seconds".to_owned()),
    }
}

/// Milliseconds, or a duration with a unit.
pub(super) fn parse_milliseconds(text: &str) -> Result<u64, String> {
    in_units_of(1, text).ok_or_else(|| {
        "expected milliseconds, or a number with a unit, for example 500ms or 5s".to_owned()
    })
}

/// Hours, or a duration with a unit. Only whole hours, because the store option is in hours.
pub(super) fn parse_hours(text: &str) -> Result<u64, String> {
    let max = StoreOptions::MAX_HOURS;
    in_units_of(3_600_000, text).filter(|hours| *hours <= max).ok_or_else(|| {
        format!("expected whole hours, at most {max}, or days, for example 72, 72h or 3d")
    })
}

/// A number of units, or a duration that is a whole number of them.
fn in_units_of(unit_ms: u64, text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| {
        let ms = u64::try_from(parse_duration(text).ok()?.as_millis()).ok()?;
        ms.is_multiple_of(unit_ms).then_some(ms / unit_ms)
    })
}

/// Parses a time, and returns the first millisecond of its last unit, such as a day or a minute.
pub(crate) fn parse_time(text: &str) -> Result<i64, String> {
    milliseconds_of(text).map(|(first, _)| first)
}

/// Parses a time, and returns the last millisecond of its last unit. The largest number means no
/// end.
pub(crate) fn parse_end_time(text: &str) -> Result<i64, String> {
    if text.parse() == Ok(i64::MAX) {
        return Ok(i64::MAX);
    }
    milliseconds_of(text).map(|(_, last)| last)
}

/// The first and the last millisecond of a time, since the Unix epoch. The time can have an `@`
/// before it, as `--reset-to` needs it before numbers.
fn milliseconds_of(text: &str) -> Result<(i64, i64), String> {
    let text = text.trim();
    let text = text.trim_prefix('@');
    let found = match text.parse() {
        Ok(number) => number_of(number),
        Err(_) => date_of(text).or_else(|| span_of(text)),
    };
    found.ok_or_else(|| {
        "expected a time, for example 2026-12-18, \"2026-12-18 12:00\", \"1h ago\", or the seconds \
         (10 digits) or milliseconds (13 digits) since 1970"
            .to_owned()
    })
}

/// Reads a time that has only digits: 0, a date, a date with a time of day, or the seconds or
/// milliseconds since 1970.
fn number_of(number: u64) -> Option<(i64, i64)> {
    let digits = number.to_string();
    let number = i64::try_from(number).ok()?;
    let as_date_and_time = || {
        let (date, time) = digits.split_at_checked(8).filter(|_| begins_with_year(&digits))?;
        local(format!("{date}T{time}").parse().ok()?)
    };
    match digits.len() {
        _ if number == 0 => Some((0, 0)),
        8 if begins_with_year(&digits) => date_of(&digits),
        // 2026121812 is more likely an hour than a second in 2034.
        10 if number > Timestamp::now().as_second() && as_date_and_time().is_some() => None,
        10 => Some((number * 1000, number * 1000 + 999)),
        13 => Some((number, number)),
        14 => as_date_and_time().map(|time| (time, time + 999)),
        _ => None,
    }
}

fn begins_with_year(digits: &str) -> bool {
    digits.get(..4).is_some_and(|year| ("1970".."2300").contains(&year))
}

/// A day, from its first millisecond to its last one in the local time zone.
fn date_of(text: &str) -> Option<(i64, i64)> {
    let date = match text {
        "today" => ZonedDateTime::now().date(),
        "yesterday" => ZonedDateTime::now().date().yesterday().ok()?,
        // The year must come first, because 01/02/2026 is 1 February in some countries and 2
        // January in others.
        _ if matches!(text.len(), 8 | 10) => text.replace('/', "-").parse::<Date>().ok()?,
        _ => return None,
    };
    let begin = |date: Date| local(date.at(0, 0, 0, 0));
    Some((begin(date)?, begin(date.tomorrow().ok()?)? - 1))
}

/// Converts a local time to milliseconds since the Unix epoch.
fn local(time: DateTime) -> Option<i64> {
    static CHECK: Once = Once::new();
    CHECK.call_once(|| {
        if let Err(error) = cairnlog::bindings::check_local_time_zone() {
            report(&format!("times are read as UTC: {error}"));
        }
    });
    TimeZone::system().to_timestamp(time).ok().map(Timestamp::as_millisecond)
}

pub(super) fn moment_of(text: &str) -> Option<i64> {
    span_of(text).map(|(first, _)| first)
}

/// The first and the last millisecond of a time that is no day.
fn span_of(text: &str) -> Option<(i64, i64)> {
    let written = text.replace('/', "-");
    let (first, unit_ms) = if text == "now" {
        (Timestamp::now().as_millisecond(), 1)
    } else if let Ok(moment) = written.parse::<Timestamp>() {
        (moment.as_millisecond(), last_unit_ms(text))
    } else if let Ok(time) = written.parse::<DateTime>() {
        (local(time)?, last_unit_ms(text))
    } else if let Ok(time) = written.parse::<Time>() {
        (local(ZonedDateTime::now().date().to_datetime(time))?, last_unit_ms(text))
    } else if text.find('.') == Some(10) {
        // Seconds with a fraction, as Python's time.time() prints them.
        ((text.parse::<f64>().ok()? * 1000.0) as i64, fraction_unit_ms(text.len() - 11))
    } else {
        // Users ask for messages that are already stored, so "1h" means "1h ago".
        let distance = parse_duration(text.trim_suffix(" ago")).ok()?;
        (Timestamp::now().checked_sub(distance).ok()?.as_millisecond(), 1)
    };
    Some((first, first.saturating_add(unit_ms - 1)))
}

/// The length of the last unit of a time of day, which can have a date and a zone.
fn last_unit_ms(text: &str) -> i64 {
    let text = text.split_once('[').map_or(text, |(time, _)| time);
    let time = text.split_once(['T', 't', ' ']).map_or(text, |(_, time)| time);
    let without_zone = time.bytes().take_while(|byte| !b"+-Zz".contains(byte));
    match without_zone.filter(u8::is_ascii_digit).count() {
        0..4 => 3_600_000,
        4..6 => 60_000,
        digits => fraction_unit_ms(digits - 6),
    }
}

/// The same for a second with so many digits after its point.
fn fraction_unit_ms(digits: usize) -> i64 {
    [1000, 100, 10].get(digits).copied().unwrap_or(1)
}

/// Where a new group starts to consume.
pub(super) fn parse_from(text: &str) -> Result<StartFrom, String> {
    match parse_reset(text) {
        Ok(ResetTo::First) => Ok(StartFrom::First),
        Ok(ResetTo::Last) => Ok(StartFrom::Last),
        Ok(ResetTo::TimeMs(time_ms)) => Ok(StartFrom::Timestamp(time_ms)),
        Ok(ResetTo::Offset(_)) | Err(_) => {
            Err("expected first, last, or @ and a time, for example @2026-12-18 or \"@1h ago\""
                .to_owned())
        }
    }
}

/// The new position of a group.
pub(crate) fn parse_reset(text: &str) -> Result<ResetTo, String> {
    // No queue has as many messages as a number with date and time of day.
    let is_time = matches!(text.len(), 12 | 14) && begins_with_year(text);
    let parsed = match (text, text.strip_prefix('@')) {
        ("first", _) => Some(ResetTo::First),
        ("last", _) => Some(ResetTo::Last),
        (_, Some(time)) => parse_time(time).ok().map(ResetTo::TimeMs),
        (offset, None) if offset.parse::<i64>().is_ok() && !is_time => {
            offset.parse().ok().map(ResetTo::Offset)
        }
        (time, None) => parse_time(time).ok().map(ResetTo::TimeMs),
    };
    parsed.ok_or_else(|| {
        "expected first, last, a queue offset, or @ and a time, for example @2026-12-18 or \
         \"@1h ago\""
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first and last millisecond in UTC.
    fn times(text: &str) -> (String, String) {
        let (first, last) = milliseconds_of(text).unwrap();
        let show = |ms| Timestamp::from_millisecond(ms).unwrap().to_string();
        (show(first), show(last))
    }

    #[test]
    fn numbers_are_seconds_or_milliseconds() {
        assert_eq!(milliseconds_of("1797937282123"), Ok((1_797_937_282_123, 1_797_937_282_123)));
        assert_eq!(milliseconds_of("1797937282"), Ok((1_797_937_282_000, 1_797_937_282_999)));
        assert_eq!(parse_time("1797937282.25"), Ok(1_797_937_282_250));
        assert_eq!(parse_time("0"), Ok(0));
        assert_eq!(parse_end_time(&i64::MAX.to_string()), Ok(i64::MAX));
    }

    #[test]
    fn dates_are_local_unless_they_name_their_zone() {
        let zoned = times("2026-12-18T12:00:00+02:00");
        assert_eq!(zoned.0, "2026-12-18T10:00:00Z");
        assert_eq!(times("2026-12-18 10:00:00Z"), zoned);
        let at =
            |hour, minute| local(jiff::civil::date(2026, 12, 18).at(hour, minute, 0, 0)).unwrap();
        for text in [
            "2026-12-18 12:30",
            "2026-12-18T12:30:00",
            "2026/12/18 12:30",
            "@2026-12-18 12:30",
            "20261218123000",
            "20261218T1230",
        ] {
            assert_eq!(parse_time(text), Ok(at(12, 30)), "{text}");
        }
        assert_eq!(parse_reset("20261218123000"), Ok(ResetTo::TimeMs(at(12, 30))));
        assert!(parse_reset("202612181230").is_err());
        assert_eq!(parse_reset("20261218"), Ok(ResetTo::Offset(20_261_218)));
        for text in ["2026-12-18", "2026/12/18", "20261218"] {
            assert_eq!(parse_time(text), Ok(at(0, 0)), "{text}");
            assert_eq!(parse_end_time(text), Ok(at(0, 0) + 86_400_000 - 1), "{text}");
        }
    }

    #[test]
    fn a_time_includes_all_of_its_last_unit() {
        for (text, unit_ms) in [
            ("2026-12-18T14", 3_600_000),
            ("14:39", 60_000),
            ("14:39:00", 1000),
            ("14:39:00.5", 100),
            ("14:39:00.000", 1),
            ("2026-12-18 14:39", 60_000),
            ("20261218T1439", 60_000),
            ("2026-12-18T14:39+02:00", 60_000),
            ("2026-12-18T14:39:07Z", 1000),
            ("20261218143900", 1000),
            ("1797937282.25", 10),
            ("1h ago", 1),
        ] {
            let (first, last) = milliseconds_of(text).unwrap();
            assert_eq!(last + 1 - first, unit_ms, "{text}");
        }
    }

    #[test]
    fn distances_are_counted_from_now() {
        let now = Timestamp::now().as_millisecond();
        for text in ["1h ago", "1 hour ago", "60 min ago", "1h", "1H ago", "3600s ago"] {
            let distance = now - parse_time(text).unwrap() - 3_600_000;
            assert!(distance.abs() < 10_000, "{text}: {distance}");
        }
        assert!(parse_time("yesterday").unwrap() < parse_time("today").unwrap());
    }

    #[test]
    fn what_could_be_two_times_is_refused() {
        for text in [
            "",
            "soon",
            "01/02/2026",
            "18.12.2026",
            "1M ago",
            "2026-13-01",
            "20261301",
            "2026",
            "1200",
            "-1",
            "2226121812",
            "202612181230",
            "1797937282123456",
            "1797937282123456789",
            "20261218126000",
        ] {
            assert!(parse_time(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_have_units() {
        assert_eq!(parse_hours("72"), Ok(72));
        assert_eq!(parse_hours("3d"), Ok(72));
        assert_eq!(parse_hours("3 days"), Ok(72));
        assert_eq!(parse_hours("1w"), Ok(168));
        assert_eq!(parse_hours("120min"), Ok(2));
        assert_eq!(parse_milliseconds("1500"), Ok(1500));
        assert_eq!(parse_milliseconds("1.5s"), Ok(1500));
        assert_eq!(parse_seconds("2m"), Ok(120.0));
        for text in ["90m", "120M", "1 month", "-3d", "8760001", "x"] {
            assert!(parse_hours(text).is_err(), "{text}");
        }
    }
}
