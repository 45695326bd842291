//! When recurring messages are due: at the times of a cron expression, or after an interval.
//!
//! One message of a series waits. Its property `CAIRN_EVERY` has the schedule. Before it is
//! delivered, the next one is appended with the same unique key. So a crash loses no message, and a
//! message whose successor is in the log already appends none.

use std::time::Duration;

use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::files::codec::RecordView;
use crate::files::codec::properties::{
    PROPERTY_DELIVER_MS, PROPERTY_EVERY, PROPERTY_EXPIRES, PROPERTY_KEYS, PROPERTY_PRIORITY,
    PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PROPERTY_TAGS,
    PROPERTY_UNIQUE_KEY, PROPERTY_WAIT, TIMER_PROPERTIES,
};
use crate::options::parse_duration;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Message, milliseconds};
use crate::types::status::Status;

/// The timer distinguishes the messages of a series by their seconds.
const LEAST_INTERVAL_MS: i64 = 1000;
/// The number of fields of a cron expression. A time zone can follow them.
const CRON_FIELDS: usize = 5;
/// Besides those of the timer, the properties that a message has from its fields.
const OF_FIELDS: [&str; 9] = [
    PROPERTY_TAGS,
    PROPERTY_KEYS,
    PROPERTY_UNIQUE_KEY,
    PROPERTY_WAIT,
    PROPERTY_EXPIRES,
    PROPERTY_PRIORITY,
    PROPERTY_REAL_TOPIC,
    PROPERTY_REAL_QUEUE_ID,
    PROPERTY_RECORD_CRC,
];

/// When a recurring message comes. [`Store::every`](crate::Store::every) takes one of these:
///
/// - an interval: a [`Duration`], or a text such as `"10m"`, `"90s"`, `"2h"` or `"1d"`. At least 1
///   second;
/// - the five fields of a cron expression: minute, hour, day of the month, month and day of the
///   week, as in `"0 9 * * mon-fri"`, or one of `"@hourly"`, `"@daily"`, `"@weekly"`, `"@monthly"`
///   and `"@yearly"`. A time zone can follow, as in `"0 9 * * * Europe/Berlin"`. Without one, the
///   expression means the local time zone of the call, also if the machine gets another one later.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule(String);

impl From<&str> for Schedule {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl From<Duration> for Schedule {
    fn from(interval: Duration) -> Self {
        let ms = milliseconds(interval);
        let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)];
        let unit = units.into_iter().find(|(_, size)| ms > 0 && ms % size == 0);
        let (unit, size) = unit.unwrap_or(("ms", 1));
        Self(format!("{}{unit}", ms / size))
    }
}

/// A schedule that was understood.
#[derive(Debug)]
pub(crate) struct Recurrence {
    /// The schedule as the property has it. It names its time zone.
    pub(crate) text: String,
    times: Times,
}

#[derive(Debug)]
enum Times {
    Interval(i64),
    Cron(Box<Cron>, TimeZone),
}

impl Recurrence {
    pub(crate) fn new(Schedule(text): &Schedule) -> Result<Self> {
        Self::read(text, zone_named)
    }

    /// Reads the property of a waiting message. If this machine does not know the time zone, the
    /// series goes on in UTC.
    pub(super) fn of_property(text: &str) -> Result<Self> {
        Self::read(text, |name| {
            zone_named(name).or_else(|error| {
                tracing::error!(%error, text, "a recurring message comes as if it were in UTC");
                Ok(TimeZone::UTC)
            })
        })
    }

    fn read(text: &str, zone_named: impl Fn(&str) -> Result<TimeZone>) -> Result<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let is_name = words.first().is_some_and(|word| word.starts_with('@'));
        let fields = if is_name { 1 } else { CRON_FIELDS };
        let Some((pattern, zone)) = words.split_at_checked(fields) else {
            return Self::interval(text);
        };
        let pattern = pattern.join(" ");
        let parser = CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed);
        let cron = parser.build().parse(&pattern).map_err(|error| {
            let what = format!("the schedule {text:?} cannot be read: {error}");
            Error::new(Status::InvalidArgument, what)
        })?;
        let zone = match zone {
            [] => local_zone()?,
            [name] => zone_named(name)?,
            _ => return Err(illegal(text)),
        };
        let name = zone.iana_name().unwrap_or(UTC).to_owned();
        let times = Times::Cron(Box::new(cron), zone);
        Ok(Self { text: format!("{pattern} {name}"), times })
    }

    fn interval(text: &str) -> Result<Self> {
        let interval = parse_duration(text).map_err(|_| illegal(text))?;
        let ms = milliseconds(interval);
        if ms < LEAST_INTERVAL_MS {
            let what = "the interval of a recurring message is too short";
            return Err(Error::new(Status::InvalidArgument, what).expected("at least 1s", text));
        }
        Ok(Self { text: Schedule::from(interval).0, times: Times::Interval(ms) })
    }

    /// When the message after the one that was due at `due_ms` is due, in milliseconds since 1970.
    /// Leaves out the times that have passed.
    pub(crate) fn next_ms(&self, due_ms: i64, now_ms: i64) -> Result<i64> {
        let (cron, zone) = match &self.times {
            Times::Interval(ms) => {
                let missed = now_ms.saturating_sub(due_ms).max(0) / ms;
                return Ok(due_ms.saturating_add(ms.saturating_mul(missed + 1)));
            }
            Times::Cron(cron, zone) => (cron, zone),
        };
        let never = || {
            let what = format!("the schedule {:?} names no time in the future", self.text);
            Error::new(Status::InvalidArgument, what)
        };
        let from = Timestamp::from_millisecond(due_ms.max(now_ms)).map_err(|_| never())?;
        let next = cron.find_next_occurrence(&from.to_zoned_datetime(zone.clone()), false);
        next.map(|next| next.timestamp().as_millisecond()).map_err(|_| never())
    }

    /// Whether a waiting message is `message` with this schedule, apart from its time.
    pub(crate) fn has_made(&self, record: &RecordView<'_>, message: &Message<'_>) -> bool {
        let number = |name| record.property(name).and_then(|text| text.parse::<i64>().ok());
        let expires = number(PROPERTY_EXPIRES).zip(number(PROPERTY_DELIVER_MS));
        let is_own = |name: &[u8]| {
            let mut others = TIMER_PROPERTIES.iter().chain(&OF_FIELDS);
            !others.any(|other| other.as_bytes() == name)
        };
        let mut stored: Vec<_> = record.properties().filter(|(name, _)| is_own(name)).collect();
        let given = message.properties.iter();
        let given = given.map(|(name, value)| (name.as_bytes(), value.as_bytes()));
        let mut given: Vec<_> = given.filter(|(name, _)| is_own(name)).collect();
        stored.sort_unstable();
        given.sort_unstable();
        stored == given
            && record.property(PROPERTY_EVERY).is_some_and(|found| found == self.text)
            && record.body() == message.body
            && record.flag() == message.flag
            && record.keys() == message.keys
            && record.property(PROPERTY_TAGS).as_deref() == message.tag
            && number(PROPERTY_PRIORITY).unwrap_or(0) == i64::from(message.priority)
            && expires.map(|(end_ms, due_ms)| end_ms - due_ms) == message.expires.map(milliseconds)
    }
}

const UTC: &str = "UTC";

/// The time zone of this machine or process, if it has a name. A machine without any has UTC.
fn local_zone() -> Result<TimeZone> {
    let zone = TimeZone::system();
    if zone.is_unknown() || zone == TimeZone::UTC {
        return Ok(TimeZone::UTC);
    }
    if zone.iana_name().is_none() {
        let what = "the local time zone has no name: add one to the schedule, as in \"0 9 * * * \
                    Europe/Berlin\"";
        return Err(Error::new(Status::InvalidArgument, what));
    }
    Ok(zone)
}

fn zone_named(name: &str) -> Result<TimeZone> {
    if name.eq_ignore_ascii_case(UTC) {
        return Ok(TimeZone::UTC);
    }
    TimeZone::get(name).map_err(|error| {
        let what = format!("this machine does not know the time zone {name:?}: {error}");
        Error::new(Status::InvalidArgument, what)
    })
}

fn illegal(text: &str) -> Error {
    Error::new(Status::InvalidArgument, "a schedule cannot be read")
        .expected("\"10m\", \"0 9 * * *\" or \"0 9 * * * Europe/Berlin\"", format!("{text:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(schedule: &str, from: &str, count: usize) -> Vec<String> {
        let recurrence = Recurrence::new(&schedule.into()).unwrap();
        let zone = zone_named(schedule.split(' ').next_back().unwrap()).unwrap();
        let mut at = from.parse::<Timestamp>().unwrap().as_millisecond();
        let next = |_| {
            at = recurrence.next_ms(at, at).unwrap();
            let time = Timestamp::from_millisecond(at).unwrap().to_zoned_datetime(zone.clone());
            time.strftime("%d %H:%M %:z").to_string()
        };
        (0..count).map(next).collect()
    }

    /// The clocks go forward on 29 March 2026 at 2:00, and back on 25 October at 3:00.
    #[test]
    fn daylight_saving_time_moves_or_skips_nothing_that_has_its_hour() {
        let spring = "2026-03-28T12:00Z";
        let half_past_two = times("30 2 * * * Europe/Berlin", spring, 2);
        assert_eq!(half_past_two, ["29 03:00 +02:00", "30 02:30 +02:00"]);
        let nine = times("0 9 * * * Europe/Berlin", spring, 2);
        assert_eq!(nine, ["29 09:00 +02:00", "30 09:00 +02:00"]);
        let autumn = "2026-10-24T22:00Z";
        let half_past_two = times("30 2 * * * Europe/Berlin", autumn, 2);
        assert_eq!(half_past_two, ["25 02:30 +02:00", "26 02:30 +01:00"]);
        let hourly = times("0 * * * * Europe/Berlin", "2026-10-24T23:30Z", 3);
        assert_eq!(hourly, ["25 02:00 +02:00", "25 02:00 +01:00", "25 03:00 +01:00"]);
    }

    #[test]
    fn a_schedule_has_one_text() {
        let text = |schedule: Schedule| Recurrence::new(&schedule).unwrap().text;
        for (given, expected) in [
            ("10m", "10m"),
            ("600 s", "10m"),
            ("36h", "36h"),
            (" 0  9 * * mon-fri  europe/berlin ", "0 9 * * mon-fri Europe/Berlin"),
            ("@daily UTC", "@daily UTC"),
        ] {
            assert_eq!(text(given.into()), expected);
        }
        assert_eq!(text(Duration::from_secs(90).into()), "90s");
        assert_eq!(text(Duration::from_millis(1500).into()), "1500ms");
        assert!(text("0 9 * * *".into()).len() > "0 9 * * * ".len(), "the zone is named");
    }

    #[test]
    fn missed_times_come_once() {
        let every = Recurrence::new(&"10m".into()).unwrap();
        let minutes = |count: i64| count * 60_000;
        assert_eq!(every.next_ms(minutes(10), minutes(10) + 5).unwrap(), minutes(20));
        assert_eq!(every.next_ms(minutes(10), minutes(47)).unwrap(), minutes(50));
        assert_eq!(every.next_ms(minutes(10), minutes(50)).unwrap(), minutes(60));
    }

    #[test]
    fn nonsense_is_refused_with_a_reason() {
        for (text, reason) in [
            ("", "10m"),
            ("soon", "10m"),
            ("0 9 * *", "10m"),
            ("500ms", "at least 1s"),
            ("0 25 * * *", "cannot be read"),
            ("0 9 * * * Europe/Berlin x", "10m"),
            ("0 9 * * * Europe/Bonn", "does not know the time zone"),
        ] {
            let error = Recurrence::new(&text.into()).unwrap_err();
            assert_eq!(error.status(), Status::InvalidArgument);
            assert!(error.to_string().contains(reason), "{text}: {error}");
        }
        let never = Recurrence::new(&"0 0 30 2 * UTC".into()).unwrap();
        assert!(never.next_ms(0, 0).unwrap_err().to_string().contains("no time"));
    }
}
