//! Delays, and times in the future, as people type them.

use std::iter::successors;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use cairnlog::Due;
use cairnlog::bindings::parse_duration;
use clap::Args;
use jiff::ZonedDateTime;
use jiff::civil::Date;

use super::LockTimeout;
use super::values::{moment_of, parse_time};

/// The first delivery time, in 1973. A smaller number was meant as something else.
const FIRST_DELIVERY_MS: i64 = 100_000_000_000;

#[derive(Debug, Args)]
pub(crate) struct Delays {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// List the messages instead: when they are due, topic, queue id, keys,
    /// schedule, body
    ///
    /// In a schedule, _ stands for a space.
    #[arg(short, long)]
    pub(crate) list: bool,
    /// List only messages that will go to this topic
    #[arg(short, long, requires = "list")]
    pub(crate) topic: Option<String>,
    /// List only messages with this key, or unique key of a RocketMQ client
    #[arg(long, requires = "list")]
    pub(crate) key: Option<String>,
    /// List only the first N messages
    #[arg(long, value_name = "N", default_value_t = 100, requires = "list")]
    pub(crate) max: usize,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Cancel {
    /// Directory of the store, or rocketmq://HOST:PORT
    pub(crate) dir: PathBuf,
    /// Topic to which the messages would go
    pub(crate) topic: String,
    /// Key or id of the messages
    pub(crate) key: String,
    /// Also cancel jobs that are ready or wait for a retry, for all groups
    #[arg(long)]
    pub(crate) ready: bool,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

/// The delay of a message.
pub(crate) fn parse_delay(text: &str) -> Result<Due, String> {
    parse_expires(text).map(Due::After)
}

/// The TTL of a message: seconds, or a duration with a unit.
pub(crate) fn parse_expires(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    seconds
        .or_else(|| parse_duration(text).ok())
        .ok_or_else(|| "expected a duration, for example 90s, 15m, \"1h 30m\" or 2d".to_owned())
}

/// When consumers get a message.
pub(crate) fn parse_deliver_at(text: &str) -> Result<Due, String> {
    let ms = delivery_ms(text.trim(), &ZonedDateTime::now());
    let ms = ms.filter(|ms| *ms >= FIRST_DELIVERY_MS).ok_or_else(|| {
        "expected a time, for example 9:00, \"tomorrow 9:00\", \"monday 9:00\", 2026-12-31, \
         \"2026-12-31 18:30\", 2026-12-31T18:30+01:00 or \"in 90s\""
            .to_owned()
    })?;
    Ok(Due::At(UNIX_EPOCH + Duration::from_millis(ms.unsigned_abs())))
}

fn delivery_ms(text: &str, now: &ZonedDateTime) -> Option<i64> {
    // 1:30:00 can be a delay or a time of day.
    let is_ambiguous = text.split(':').filter(|part| part.parse::<f64>().is_ok()).count() == 3;
    if text.is_empty() || is_ambiguous {
        return None;
    }
    if let Ok(delay) = parse_duration(text.trim_prefix("in ")) {
        return Some(now.timestamp().checked_add(delay).ok()?.as_millisecond());
    }
    let begins_with_time = matches!(text.find(':'), Some(1 | 2));
    let day_and_time = if begins_with_time { Some(("", text)) } else { text.split_once(' ') };
    let (day, time) = day_and_time.unwrap_or((text, "0:00"));
    let time = time.replace(' ', "");
    let time = if time.find(':')? == 1 { format!("0{time}") } else { time };
    let at = |date: Date| moment_of(&format!("{date}T{time}"));
    let today = now.date();
    let date = match day.to_lowercase().as_str() {
        "today" => Some(today),
        "tomorrow" => today.tomorrow().ok(),
        // A longer text also has the time, which the parser of dates ignores.
        day if day.len() <= 10 => day.replace('/', "-").parse().ok(),
        _ => None,
    };
    if let Some(date) = date {
        return at(date);
    }
    // The next time that it is this time of day, on any day or on this day of the week.
    let is_named = |date: &Date| {
        let is_name = |form| date.strftime(form).to_string().eq_ignore_ascii_case(day);
        day.is_empty() || is_name("%A") || is_name("%a")
    };
    let mut days = successors(Some(today), |date| date.tomorrow().ok()).take(8).filter(is_named);
    let next = days.find_map(|date| at(date).filter(|ms| *ms > now.timestamp().as_millisecond()));
    next.or_else(|| parse_time(text).ok())
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;
    use jiff::tz::TimeZone;

    use super::*;

    /// A time of day in December 2026, in the local time zone.
    fn december(day: i8, hour: i8, minute: i8) -> ZonedDateTime {
        date(2026, 12, day).at(hour, minute, 0, 0).to_zoned_datetime(TimeZone::system()).unwrap()
    }

    #[test]
    fn people_name_a_time_in_the_future() {
        let wednesday = december(23, 10, 0);
        for (text, expected) in [
            ("10:01", december(23, 10, 1)),
            ("9:00", december(24, 9, 0)),
            ("09:00", december(24, 9, 0)),
            ("today 9:00", december(23, 9, 0)),
            ("tomorrow", december(24, 0, 0)),
            ("Tomorrow 9:00", december(24, 9, 0)),
            ("monday 9:00", december(28, 9, 0)),
            ("Mon 18:30", december(28, 18, 30)),
            ("wednesday 9:00", december(30, 9, 0)),
            ("wednesday 11:00", december(23, 11, 0)),
            ("sunday", december(27, 0, 0)),
            ("2026-12-31", december(31, 0, 0)),
            ("2026/12/31 9:30", december(31, 9, 30)),
            ("2026-12-31 18:30", december(31, 18, 30)),
            ("2026-12-31T18:30", december(31, 18, 30)),
            ("20261231183000", december(31, 18, 30)),
            ("in 90s", december(23, 10, 1).checked_add(Duration::from_secs(30)).unwrap()),
            ("2 days", december(25, 10, 0)),
        ] {
            let found = delivery_ms(text, &wednesday);
            assert_eq!(found, Some(expected.timestamp().as_millisecond()), "{text}");
        }
    }

    #[test]
    fn a_time_can_have_a_zone() {
        let wednesday = december(23, 10, 0);
        let expected = delivery_ms("2026-12-31 18:30Z", &wednesday);
        assert_eq!(expected, Some(1_798_741_800_000));
        for text in ["2026-12-31 19:30 +01:00", "thursday 18:30Z", "2026-12-31T18:30z"] {
            let week = if text.starts_with('t') { december(30, 10, 0) } else { wednesday.clone() };
            assert_eq!(delivery_ms(text, &week), expected, "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "soon",
            "90",
            "5000",
            "1h ago",
            "-5s",
            "25:00",
            "9:00:30",
            "tomorrow x",
            "tomorrow 9",
            "monday at 9:00",
            "in 5M",
            "31.12.2026",
        ] {
            let read = parse_deliver_at(text);
            assert!(read.as_ref().is_err_and(|error| error.contains("9:00")), "{text}: {read:?}");
        }
        for text in ["", "soon", "-1", "5M", "1 month", "9:00"] {
            assert!(parse_delay(text).unwrap_err().contains("90s"), "{text}");
        }
        assert_eq!(parse_delay("90"), Ok(Due::After(Duration::from_secs(90))));
        assert_eq!(parse_delay("1h 30m"), Ok(Due::After(Duration::from_secs(5400))));
    }
}
