//! Reads the values of options from text, as people type them, and writes them so.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use jiff::{Span, SpanTotal, Unit};

pub use super::choices::choice;
use super::{FlushMode, Role};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The value, or a text that says what was expected.
pub type Parsed<T> = std::result::Result<T, String>;

/// `true` or `false`, in any case.
pub fn switch(text: &str) -> Parsed<bool> {
    text.to_ascii_lowercase().parse().map_err(|_| "true or false".to_owned())
}

/// Splits a number from the unit after it. Ignores underscores between the digits.
fn number_and_unit(text: &str) -> (String, String) {
    let end = text.find(|c: char| !c.is_ascii_digit() && !"._+".contains(c));
    let (number, unit) = text.split_at(end.unwrap_or(text.len()));
    (number.replace('_', ""), unit.trim_start().to_ascii_lowercase())
}

/// A size or a count: `4096`, `1_000_000`, `64M`, `64 MB`, `64MiB` or `1.5G`, in any case. All
/// units are powers of 1024.
pub(crate) fn size(text: &str) -> Parsed<u64> {
    let (number, unit) = number_and_unit(text);
    let shift = match unit.as_str() {
        "" | "b" | "bytes" => 0,
        "k" | "kb" | "kib" => 10,
        "m" | "mb" | "mib" => 20,
        "g" | "gb" | "gib" => 30,
        "t" | "tb" | "tib" => 40,
        _ => return Err("a number, as in 4096 or 64M".to_owned()),
    };
    // A fraction makes sense only before a unit.
    let (whole, fraction) = match number.split_once('.') {
        Some((whole, fraction)) if shift > 0 && (1..=9).contains(&fraction.len()) => {
            (whole, fraction)
        }
        _ => (&*number, ""),
    };
    let digits: u64 = format!("{whole}{fraction}")
        .parse()
        .map_err(|_| "a number, as in 4096 or 64M".to_owned())?;
    let scale = 10u128.pow(fraction.len() as u32);
    u64::try_from((u128::from(digits) << shift) / scale)
        .map_err(|_| "a number below 2^64".to_owned())
}

/// A size or a count of at least 1.
pub(crate) fn positive(text: &str) -> Parsed<u64> {
    not_zero(size(text)?)
}

fn not_zero(number: u64) -> Parsed<u64> {
    if number == 0 { Err("at least 1".to_owned()) } else { Ok(number) }
}

/// A size or a count of at least 1, in a smaller type.
pub(crate) fn small<T: TryFrom<u64>>(text: &str) -> Parsed<T> {
    let limit = (1u128 << (8 * size_of::<T>())) - 1;
    T::try_from(positive(text)?).map_err(|_| format!("1 to {limit}"))
}

/// A count of 0 or more, with the units of `size`.
pub fn count(text: &str) -> Parsed<usize> {
    let count = size(text).ok().and_then(|count| usize::try_from(count).ok());
    count.ok_or_else(|| format!("a number from 0 to {}, as in 1000 or 4K", usize::MAX))
}

/// A count that can be negative. Only a count of 0 or more can have a unit.
pub fn signed(text: &str) -> Parsed<i32> {
    let count = text.parse().ok().or_else(|| i32::try_from(size(text).ok()?).ok());
    count.ok_or_else(|| format!("a number from {} to {}", i32::MIN, i32::MAX))
}

/// A time in milliseconds: `500`, `5s`, `10 min`, `1h30m` or `1d`.
pub fn ms(text: &str) -> Parsed<u64> {
    time(text, 1).ok_or_else(|| "a time in milliseconds, as in 5000, or as in 5s".to_owned())
}

/// A time in milliseconds, at least 1.
pub(crate) fn positive_ms(text: &str) -> Parsed<u64> {
    not_zero(ms(text)?)
}

/// A time in hours: `72`, `72h` or `3d`.
pub(crate) fn hours(text: &str) -> Parsed<u64> {
    time(text, 3_600_000).ok_or_else(|| "whole hours, as in 72, or days, as in 3d".to_owned())
}

/// A time in units of `unit_ms` milliseconds. A number without a unit has this one, too.
fn time(text: &str, unit_ms: u64) -> Option<u64> {
    if let Ok(number) = text.replace('_', "").parse() {
        return Some(number);
    }
    let ms = duration_ms(text)?;
    ms.is_multiple_of(unit_ms).then_some(ms / unit_ms)
}

/// The whole milliseconds of a time with units, in any case. A day has 24 hours.
fn duration_ms(text: &str) -> Option<u64> {
    // `5M` could be minutes or months. In ISO 8601, as in `PT5M`, the place of the `M` decides.
    let mut units = text.split(|c: char| !c.is_ascii_alphabetic());
    if !text.trim_start_matches('+').starts_with(['P', 'p']) && units.any(|unit| unit == "M") {
        return None;
    }
    let (number, unit) = number_and_unit(text);
    if let (Ok(number), Some(ms)) = (number.parse::<u64>(), milliseconds_of(&unit)) {
        return number.checked_mul(ms);
    }
    // `1:30` could be hours or minutes.
    if text.contains(':') {
        return None;
    }
    let span: Span = text.to_ascii_lowercase().parse().ok()?;
    let ms = span.total(SpanTotal::from(Unit::Millisecond).days_are_24_hours()).ok()?;
    // The conversion is exact, because a span has far fewer than 2^53 milliseconds.
    (ms >= 0.0 && ms.fract() == 0.0).then_some(ms as u64)
}

fn milliseconds_of(unit: &str) -> Option<u64> {
    Some(match unit {
        "ms" => 1,
        "s" | "sec" | "second" | "seconds" => 1000,
        "m" | "min" | "minute" | "minutes" => 60_000,
        "h" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => 86_400_000,
        _ => return None,
    })
}

/// Reads a time with its units, for example `500ms`, `10 min`, `1h30m`, `1.5h`, `1d` or
/// `PT10M`. A day has 24 hours. The unit `M` is refused, because it could mean months.
///
/// # Errors
///
/// - [`Status::InvalidArgument`]: the text is something else, or has no unit.
pub fn parse_duration(text: &str) -> Result<Duration> {
    duration_ms(text.trim()).map(Duration::from_millis).ok_or_else(|| {
        let what = "a time cannot be read";
        Error::new(Status::InvalidArgument, what).expected("a time such as 30s, 5m or 1h", text)
    })
}

/// Times with their units, separated by commas: `500ms, 30s, 1h`. The unit `ns` works, too, so that
/// every [`Duration`] has a text. An empty text is an empty list.
pub fn durations(text: &str) -> Parsed<Vec<Duration>> {
    const NS_PER_SECOND: u128 = 1_000_000_000;
    let one = |part: &str| {
        let (number, unit) = number_and_unit(part.trim());
        if unit != "ns" {
            return parse_duration(part).ok();
        }
        let ns: u128 = number.parse().ok()?;
        Some(Duration::new(u64::try_from(ns / NS_PER_SECOND).ok()?, (ns % NS_PER_SECOND) as u32))
    };
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let times: Option<_> = text.split(',').map(one).collect();
    times.ok_or_else(|| "times with units, separated by commas, as in 30s,5m,1h".to_owned())
}

/// A percentage, with or without the sign.
pub(crate) fn percent(text: &str) -> Parsed<u32> {
    let number = text.trim_suffix('%').trim_end();
    number.parse().map_err(|_| "a number of per cent, as in 75".to_owned())
}

/// Paths, separated by commas. A directory's name can have a comma, too, if the directory exists or
/// can be created there. Refuses quotation marks, variables and `~`, because only a shell replaces
/// them. Here they would name a new directory.
pub fn paths(text: &str) -> Parsed<Vec<PathBuf>> {
    let mut paths: Vec<String> = Vec::new();
    for part in text.split(',') {
        match paths.last_mut().filter(|path| is_comma_of_name(path, part)) {
            Some(path) => *path = format!("{path},{part}"),
            None => paths.push(part.to_owned()),
        }
    }
    let paths = paths.iter().map(|path| path.trim()).filter(|path| !path.is_empty());
    if paths.clone().any(|path| path.starts_with(['"', '\'', '$']) || path.starts_with("~/")) {
        return Err("paths without quotation marks, variables and ~".to_owned());
    }
    Ok(paths.map(PathBuf::from).collect())
}

/// Whether the comma between these two texts belongs to the name of a directory.
fn is_comma_of_name(before: &str, behind: &str) -> bool {
    let (name_end, is_last) = match behind.split_once('/') {
        Some((name_end, _)) => (name_end, false),
        None => (behind.trim_end(), true),
    };
    let path = PathBuf::from(format!("{},{name_end}", before.trim_start()));
    let exists = |path: &str| !path.trim().is_empty() && Path::new(path.trim()).exists();
    let can_be_created = || {
        let parent = path.parent().filter(|parent| !parent.is_empty());
        parent.is_some_and(Path::is_dir) && !(exists(before) && exists(behind))
    };
    path.is_dir() || (is_last && !behind.trim().is_empty() && can_be_created())
}

pub(crate) fn port(text: &str) -> Parsed<u32> {
    text.parse::<u16>().map(u32::from).map_err(|_| "a port, as in 10912".to_owned())
}

pub fn text(text: &str) -> Parsed<String> {
    Ok(text.to_owned())
}

/// An IP address with a port.
pub fn address(text: &str) -> Parsed<SocketAddr> {
    text.parse().map_err(|_| "an IP address and a port, as in 127.0.0.1:10911".to_owned())
}

/// Also with RocketMQ's names, such as `SYNC_FLUSH`.
pub(crate) fn flush_mode(text: &str) -> Parsed<FlushMode> {
    let text = text.to_ascii_lowercase();
    choice(text.trim_suffix("_flush"))
}

impl Role {
    /// The role with a name, for an argument in another language.
    #[doc(hidden)]
    pub fn named(name: &str) -> Result<Self> {
        choice(name).map_err(|names| {
            Error::new(Status::InvalidArgument, "there is no such role").expected(names, name)
        })
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(name: &str) -> Parsed<Self> {
        choice(name)
    }
}

/// Reads the hours in `delete_when`. Each hour sets one bit.
pub fn delete_hours(text: &str) -> Result<u32> {
    let mut hours = 0;
    for part in text.split(';').map(str::trim).filter(|part| !part.is_empty()) {
        let hour = part.parse::<u32>().ok().filter(|hour| *hour < 24).ok_or_else(|| {
            Error::new(Status::InvalidArgument, "option delete_when is out of its limits")
                .expected("hours from 0 to 23, separated by semicolons", format!("{text:?}"))
        })?;
        hours |= 1 << hour;
    }
    Ok(hours)
}

/// A value as text. The end of an option's name has the unit of its number.
pub fn show(name: &str, value: &dyn Debug) -> String {
    let text = format!("{value:?}");
    let Ok(number) = text.parse::<u64>() else {
        return text.trim_matches(['"', '[', ']']).to_ascii_lowercase();
    };
    match name.rsplit('_').next() {
        Some("bytes") => [("GiB", 30), ("MiB", 20), ("KiB", 10)]
            .into_iter()
            .find(|(_, shift)| number > 0 && number.is_multiple_of(1 << shift))
            .map_or(format!("{number} B"), |(unit, shift)| format!("{} {unit}", number >> shift)),
        Some(unit @ ("ms" | "hours")) => format!("{number} {unit}"),
        Some("ratio") => format!("{number}%"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_understood_as_people_type_them() {
        for text in
            ["1048576", "1_048_576", "1024k", "1M", "1m", "1MB", "1mib", "1 MiB", "1 M", "1.0M"]
        {
            assert_eq!(size(text), Ok(1 << 20), "{text}");
        }
        assert_eq!(size("1.5G"), Ok(3 << 29));
        assert_eq!(size("2T"), Ok(2 << 40));
        assert_eq!(size("512 bytes"), Ok(512));
        assert_eq!(size("18446744073709551615"), Ok(u64::MAX));
        for wrong in ["", "M", "-1", "1.5", "1.000.000", "1,5G", "1 2", "1Mbit", "0x10", "1e6"] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
        assert_eq!(size("16777216T"), Err("a number below 2^64".to_owned()));
        assert!(positive("0").is_err());
        assert_eq!(small::<u32>("4G"), Err("1 to 4294967295".to_owned()));
    }

    #[test]
    fn times_have_units_of_time() {
        assert_eq!(
            (ms("500"), ms("5s"), ms("5m"), ms("2 h")),
            (Ok(500), Ok(5000), Ok(300_000), Ok(7_200_000))
        );
        assert_eq!((hours("72"), hours("3 days"), hours("120 min")), (Ok(72), Ok(72), Ok(2)));
        assert!(hours("90m").is_err());
        assert!(ms("soon").is_err());
        assert!(positive_ms("0s").is_err());
    }

    #[test]
    fn times_can_have_several_units() {
        for text in ["1h30m", "1h 30m", "1H30MIN", "1 hour 30 minutes", "1.5h", "PT1H30M"] {
            assert_eq!(parse_duration(text).unwrap(), Duration::from_mins(90), "{text}");
            assert_eq!(ms(text), Ok(5_400_000), "{text}");
        }
        assert_eq!((hours("1d12h"), hours("1w")), (Ok(36), Ok(168)));
        assert_eq!(durations("1m30s, 2h"), Ok([90, 7200].map(Duration::from_secs).to_vec()));
        for wrong in ["1h30", "-1h30m", "1h ago", "1 month", "P1M", "1:30:00", "1.5ms", "90"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_capital_m_is_neither_minutes_nor_months_nor_a_size() {
        for wrong in ["5M", "5 M", "1H30M", "1.5M", "60M", "5MB", "5K"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
            assert!(ms(wrong).is_err() && hours(wrong).is_err(), "{wrong}");
            assert!(durations(wrong).is_err(), "{wrong}");
        }
        assert_eq!((ms("5MS"), ms("1_000")), (Ok(5), Ok(1000)));
    }

    #[test]
    fn paths_are_not_those_of_a_shell() {
        assert_eq!(paths("/a/b, /c/d ,"), Ok(vec![PathBuf::from("/a/b"), PathBuf::from("/c/d")]));
        for wrong in ["~/log", "\"/a\"", "/a,$HOME/b"] {
            assert!(paths(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_comma_can_be_in_a_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let read = |names: &[&str]| {
            let texts: Vec<_> = names.iter().map(|it| path(it).display().to_string()).collect();
            paths(&texts.join(",")).unwrap()
        };
        for name in ["Smith, John", "log1", "log2"] {
            std::fs::create_dir(path(name)).unwrap();
        }
        for names in [
            &["Smith, John/log"][..],
            &["Smith, John"],
            &["Smith, John/log", "log1/new"],
            &["log1", "Smith, John/log", "log2"],
            &["new/log1", "new/log2"],
            &["a new, one"],
        ] {
            let expected: Vec<_> = names.iter().map(|name| path(name)).collect();
            assert_eq!(read(names), expected);
        }
        assert_eq!(paths("log1,log2"), Ok(vec![PathBuf::from("log1"), PathBuf::from("log2")]));
    }

    #[test]
    fn switches_and_percent() {
        assert_eq!((switch("TRUE"), switch("False")), (Ok(true), Ok(false)));
        assert!(switch("yes").is_err());
        assert_eq!((percent("75"), percent("75 %")), (Ok(75), Ok(75)));
        assert!(percent("0.75").is_err());
    }
}
