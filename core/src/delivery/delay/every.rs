//! When recurring jobs are due: at the times of a cron expression, or after an interval.
//!
//! One message of a series waits. Its property `CAIRN_EVERY` has the schedule. Before it is
//! delivered, the next one is appended with the same unique key. So a crash loses no message, and a
//! message whose successor is in the log already appends none.

mod content;
mod cron;
#[cfg(test)]
mod vixie;
mod zone;

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;

pub(crate) use self::content::RunContent;
use self::cron::CronExpression;
pub use self::zone::check_local_time_zone;
use self::zone::{local_zone, zone_named};
use crate::files::codec::RecordView;
use crate::files::codec::properties::{PROPERTY_EVERY, PROPERTY_RULE};
use crate::jobs::Rule;
use crate::options::parse_duration;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Message, milliseconds};
use crate::types::status::Status;

/// The timer distinguishes the messages of a series by their seconds.
const LEAST_INTERVAL_MS: i64 = 1000;
const MAX_SCHEDULE_BYTES: usize = 4096;

/// The schedule of a recurring job. [`Store::every`](crate::Store::every) takes one of these:
///
/// - an interval: a [`Duration`], or a text such as `"10m"`, `"1h30m"` or `"@every 1d"`. At least 1
///   second;
/// - the five fields of a cron expression: minute, hour, day of the month, month and day of the
///   week, as in `"0 9 * * mon-fri"`. With six fields, the first one is the second;
/// - one of `"@hourly"`, `"@daily"`, `"@weekly"`, `"@monthly"` and `"@yearly"`.
///
/// A time zone can follow, as in `"0 9 * * * Europe/Berlin"`, or come first, as in
/// `"CRON_TZ=Europe/Berlin 0 9 * * *"`. Without one, the schedule means the local time zone of the
/// call, also if the machine gets another one later. The text has at most 4096 bytes.
/// A zone can also be a fixed offset with its minutes: `GMT+05:30` is ahead of UTC.
///
/// A day must match either day field, as in `"30 4 1,15 * fri"`. If one of them begins with `*`, it
/// must match both, so `"0 3 1-7 * */7"` means the first Sunday. With six fields, one day field
/// must be `*` or `?`, and days of the week need their names.
///
/// A time that daylight saving skips is due right after the gap, and one that it repeats is due the
/// first time. If the second, minute or hour begins with `*`, the schedule follows the real time
/// instead. An interval keeps its length if the clock is set.
///
/// Time zones need the system's package `tzdata`. The call fails if the machine does not know the
/// zone, also that of `TZ`. If it does not know the zone of a stored schedule, the series follows
/// UTC, and the store logs an error at each run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    text: String,
    local_zone: Option<String>,
}

impl Schedule {
    /// Names the zone that counts as the local one, for a runtime that has its own.
    #[doc(hidden)]
    #[must_use]
    pub fn with_local_zone(self, name: &str) -> Self {
        Self { local_zone: Some(name.to_owned()), ..self }
    }
}

impl From<&str> for Schedule {
    fn from(text: &str) -> Self {
        Self { text: text.to_owned(), local_zone: None }
    }
}

impl From<Duration> for Schedule {
    fn from(interval: Duration) -> Self {
        let ms = milliseconds(interval);
        let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)];
        let unit = units.into_iter().find(|(_, size)| ms > 0 && ms % size == 0);
        let (unit, size) = unit.unwrap_or(("ms", 1));
        Self { text: format!("{}{unit}", ms / size), local_zone: None }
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
    Cron(Box<CronExpression>, TimeZone),
}

impl Recurrence {
    pub(crate) fn new(Schedule { text, local_zone }: &Schedule) -> Result<Self> {
        if text.len() > MAX_SCHEDULE_BYTES {
            return Err(Error::new(Status::InvalidArgument, "the schedule is too long")
                .expected(format!("at most {MAX_SCHEDULE_BYTES} bytes"), text.len()));
        }
        Self::read(text, local_zone.as_deref(), zone_named)
    }

    /// Reads the property of a waiting message. If this machine does not know the time zone, this
    /// logs an error, and the series continues in UTC. Otherwise it would end for good.
    pub(crate) fn of_property(text: &str) -> Result<Self> {
        let recurrence = Self::read(text, None, |name| {
            zone_named(name).or_else(|error| {
                tracing::error!(%error, text, "a recurring message comes as if it were in UTC");
                Ok(TimeZone::UTC)
            })
        })?;
        // The text keeps its zone, so that the series returns to it when the machine knows it.
        Ok(Self { text: text.to_owned(), ..recurrence })
    }

    fn read(
        text: &str,
        local: Option<&str>,
        zone_named: impl Fn(&str) -> Result<TimeZone>,
    ) -> Result<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let zone_before = words.first().and_then(|word| zone::assigned(word));
        let words = &words[usize::from(zone_before.is_some())..];
        let is_every = words.first().is_some_and(|word| word.eq_ignore_ascii_case("@every"));
        match parse_duration(&words[usize::from(is_every)..].join(" ")) {
            Ok(interval) => return Self::interval(interval, text),
            Err(_) if is_every => return Err(illegal(text, "@every needs a time with its unit")),
            Err(_) => {}
        }
        let (fields, rest) = cron::split_fields(words);
        let cron = CronExpression::parse(fields).map_err(|why| illegal(text, &why))?;
        let zone = match (zone_before, rest) {
            (None, []) => local.map_or_else(local_zone, &zone_named)?,
            (Some(name), []) | (None, &[name]) => zone_named(name)?,
            _ => return Err(illegal(text, "it has more than the fields and one time zone")),
        };
        let text = format!("{} {}", fields.join(" "), zone::name_of(&zone));
        Ok(Self { text, times: Times::Cron(Box::new(cron), zone) })
    }

    fn interval(interval: Duration, text: &str) -> Result<Self> {
        let ms = milliseconds(interval);
        if ms < LEAST_INTERVAL_MS {
            let what = "the interval of a recurring message is too short";
            return Err(Error::new(Status::InvalidArgument, what).expected("at least 1s", text));
        }
        Ok(Self { text: Schedule::from(interval).text, times: Times::Interval(ms) })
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
        cron.next(from, zone).map(Timestamp::as_millisecond).ok_or_else(never)
    }

    /// Whether a run is due so late that the clock must have been set back, or another one was
    /// ahead. The times of a cron expression follow the clock, so none of them is too late.
    pub(crate) fn is_too_late(&self, due_ms: i64, now_ms: i64) -> bool {
        let left_ms = due_ms.saturating_sub(now_ms);
        matches!(self.times, Times::Interval(ms) if left_ms > ms.saturating_add(LEAST_INTERVAL_MS))
    }

    /// Whether a waiting message is `message` with this schedule, apart from its time.
    pub(crate) fn has_made(&self, record: &RecordView<'_>, message: &Message<'_>) -> bool {
        record.property(PROPERTY_EVERY).is_some_and(|found| found == self.text)
            && record.property(PROPERTY_RULE).as_deref() == Rule::of_series(message).map(Rule::name)
            && RunContent::of_record(record) == RunContent::of_message(message)
    }
}

fn illegal(text: &str, why: &str) -> Error {
    Error::new(Status::InvalidArgument, format!("the schedule {text:?} cannot be read: {why}"))
        .advise("write it like \"10m\", \"0 9 * * *\" or \"0 9 * * mon-fri Europe/Berlin\"")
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
    fn lists_of_times_come_once_when_the_clocks_change() {
        let spring = "2026-03-28T23:00Z";
        let autumn = "2026-10-24T22:00Z";
        let twice_a_day = "0 2,14 * * * Europe/Berlin";
        assert_eq!(times(twice_a_day, spring, 2), ["29 03:00 +02:00", "29 14:00 +02:00"]);
        assert_eq!(times(twice_a_day, autumn, 2), ["25 02:00 +02:00", "25 14:00 +01:00"]);
        let in_the_gap = "0,30 2 * * * Europe/Berlin";
        assert_eq!(times(in_the_gap, spring, 2), ["29 03:00 +02:00", "30 02:00 +02:00"]);
        // This gap ends on the next day.
        assert_eq!(times("30 23 * * sat America/Nuuk", spring, 1), ["29 00:00 -01:00"]);
    }

    #[test]
    fn a_star_in_a_day_field_makes_both_fields_count() {
        let days = |schedule| -> Vec<String> {
            let times = times(schedule, "2027-01-01T00:00Z", 3);
            times.iter().map(|time| time[..2].to_owned()).collect()
        };
        assert_eq!(days("0 3 1-7 * */7 UTC"), ["03", "07", "07"]);
        assert_eq!(days("0 16 */2 * sat UTC"), ["09", "23", "13"]);
        assert_eq!(days("30 4 2,15 * 5 UTC"), ["01", "02", "08"]);
    }

    #[test]
    fn six_fields_begin_with_the_second() {
        let friday = "2027-01-01T13:00Z";
        assert_eq!(times("0 0 12 * * ? UTC", friday, 1), ["02 12:00 +00:00"]);
        assert_eq!(times("0 0/5 * * * * UTC", friday, 1), ["01 13:05 +00:00"]);
        assert_eq!(times("0 0 9 ? * MON-FRI UTC", friday, 1), ["04 09:00 +00:00"]);
        assert_eq!(times("0 0 9 8-14 * +MON UTC", friday, 1), ["11 09:00 +00:00"]);
        let near_the_end = ["05 09:00 +00:00", "28 09:00 +00:00"];
        assert_eq!(times("0 0 9 5,L-3 * * UTC", friday, 2), near_the_end);
        assert_eq!(times("* * * L-1 2 * UTC", friday, 1), ["27 00:00 +00:00"]);
        assert_eq!(times("0 0 9 ? * fri#2 UTC", friday, 1), ["08 09:00 +00:00"]);
        let seconds = Recurrence::new(&"*/15 * * * * * UTC".into()).unwrap();
        assert_eq!(seconds.next_ms(15_000, 15_400).unwrap(), 30_000);
    }

    #[test]
    fn a_stored_series_with_an_unknown_zone_continues_with_an_error() {
        let text = "0 9 * * * Europe/Nowhere";
        let (recurrence, warnings) = crate::tests::warnings_of(|| Recurrence::of_property(text));
        assert!(warnings.concat().contains("Europe/Nowhere"), "{warnings:?}");
        let recurrence = recurrence.unwrap();
        assert_eq!(recurrence.text, text);
        assert_eq!(recurrence.next_ms(0, 0).unwrap(), 9 * 3_600_000);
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
            ("1h30m", "90m"),
            ("1 d 2 h 30 min", "1590m"),
            ("@every 5m", "5m"),
            ("CRON_TZ=Asia/Tokyo @every 1h30m", "90m"),
            ("CRON_TZ=Asia/Tokyo 0 9 * * *", "0 9 * * * Asia/Tokyo"),
            ("TZ=\"Asia/Tokyo\" @daily", "@daily Asia/Tokyo"),
            ("TZ=UTC 0 0 12 * * ?", "0 0 12 * * ? UTC"),
            ("0 9 L * +5#2 Etc/GMT-3", "0 9 L * +5#2 Etc/GMT-3"),
        ] {
            assert_eq!(text(given.into()), expected);
            assert_eq!(text(expected.into()), expected);
            assert_eq!(Recurrence::of_property(expected).unwrap().text, expected);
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
            ("0 9 * * * Europe/Bonn", "does not know the time zone \"Europe/Bonn\""),
            ("CRON_TZ=Europe/Bonn 0 9 * * *", "tzdata"),
            ("TZ=UTC 0 9 * * * Asia/Tokyo", "one time zone"),
            ("@reboot", "10m"),
            ("@fortnightly", "@daily"),
            ("@every day", "needs a time"),
            ("0 0 12 * * ? 2027", "no year"),
            ("0 12 * * ? *", "the first one is the second"),
            ("0 0 9 ? * 2", "name the days"),
            ("0 0 9 1 * MON", "one of the two day fields"),
            (&"1s".repeat(3000), "at most 4096 bytes"),
        ] {
            let error = Recurrence::new(&text.into()).unwrap_err();
            assert_eq!(error.status(), Status::InvalidArgument);
            assert!(error.to_string().contains(reason), "{text}: {error}");
        }
        let never = Recurrence::new(&"0 0 30 2 * UTC".into()).unwrap();
        assert!(never.next_ms(0, 0).unwrap_err().to_string().contains("no time"));
    }
}
