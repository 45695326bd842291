//! The time zones of schedules.

use std::{env, fs};

use jiff::tz::{Offset, TimeZone};

use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

const UTC: &str = "UTC";
const LOCAL_ZONE_FILE: &str = "/etc/localtime";

/// The zone of a word such as `CRON_TZ=Europe/Berlin`.
pub(super) fn assigned(word: &str) -> Option<&str> {
    let name = word.strip_prefix("CRON_TZ=").or_else(|| word.strip_prefix("TZ="))?;
    Some(name.trim_matches(['"', '\'']))
}

pub(super) fn zone_named(name: &str) -> Result<TimeZone> {
    if name.eq_ignore_ascii_case(UTC) {
        return Ok(TimeZone::UTC);
    }
    if let Some(offset) = offset_named(name) {
        return Ok(TimeZone::fixed(offset));
    }
    TimeZone::get(name).or_else(|_| utc_or_unknown(name, ""))
}

/// Reads a name such as `GMT+05:30`, which is ahead of UTC. The minutes are required, because
/// `GMT+5` is behind UTC in POSIX.
fn offset_named(name: &str) -> Option<Offset> {
    let signed = name.strip_prefix("GMT").or_else(|| name.strip_prefix(UTC)).unwrap_or(name);
    let parts: Vec<_> = signed.strip_prefix(['+', '-'])?.split(':').collect();
    if !(2..=3).contains(&parts.len()) {
        return None;
    }
    let mut seconds = 0;
    for (part, unit) in parts.into_iter().zip([3600, 60, 1]) {
        let &[tens @ b'0'..=b'5', ones @ b'0'..=b'9'] = part.as_bytes() else { return None };
        seconds += unit * i32::from((tens - b'0') * 10 + (ones - b'0'));
    }
    Offset::from_seconds(if signed.starts_with('-') { -seconds } else { seconds }).ok()
}

/// The name by which [`zone_named`] finds a zone.
pub(super) fn name_of(zone: &TimeZone) -> String {
    match (zone.iana_name(), zone.to_fixed_offset()) {
        (None, Ok(offset)) if offset.seconds() % 3600 == 0 => format!("GMT{offset}:00"),
        (None, Ok(offset)) => format!("GMT{offset}"),
        (name, _) => name.unwrap_or(UTC).to_owned(),
    }
}

/// The time zone of this machine or process, if it has a name. A machine without any has UTC.
pub(super) fn local_zone() -> Result<TimeZone> {
    let zone = system_zone()?;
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

/// Checks that this machine knows the time zone that `TZ` or the link `/etc/localtime` names.
///
/// # Errors
///
/// - [`Status::InvalidArgument`]: it does not, so local times would be those of UTC.
pub fn check_local_time_zone() -> Result<()> {
    system_zone().map(drop)
}

fn system_zone() -> Result<TimeZone> {
    TimeZone::try_system().or_else(|_| {
        let variable = env::var_os("TZ").unwrap_or_default();
        let variable = variable.to_string_lossy();
        match (variable.trim_start_matches(':'), fs::read_link(LOCAL_ZONE_FILE)) {
            ("" | LOCAL_ZONE_FILE, Err(_)) => Ok(TimeZone::UTC),
            ("" | LOCAL_ZONE_FILE, Ok(file)) => {
                utc_or_unknown(&file.to_string_lossy(), " of /etc/localtime")
            }
            (name, _) => utc_or_unknown(name, " of the variable TZ"),
        }
    })
}

/// Handles a zone whose file is missing. UTC needs no file, under any of its names.
fn utc_or_unknown(name: &str, origin: &str) -> Result<TimeZone> {
    let name = name.rsplit("zoneinfo/").next().unwrap_or(name);
    let short = name.trim_prefix("Etc/");
    if [UTC, "UCT", "GMT", "Universal", "Zulu"].iter().any(|utc| short.eq_ignore_ascii_case(utc)) {
        return Ok(TimeZone::UTC);
    }
    let what = format!("this machine does not know the time zone {name:?}{origin}");
    Err(Error::new(Status::InvalidArgument, what)
        .advise("use a name such as Europe/Berlin, and install the system's package tzdata"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_is_a_zone() {
        for (given, stored, seconds) in [
            ("GMT+05:30", "GMT+05:30", 19_800),
            ("UTC-03:30", "GMT-03:30", -12_600),
            ("-13:00", "GMT-13:00", -46_800),
            ("+00:19:32", "GMT+00:19:32", 1172),
            ("GMT+00:00", "UTC", 0),
        ] {
            let zone = zone_named(given).unwrap();
            assert_eq!(zone.to_fixed_offset().unwrap().seconds(), seconds);
            assert_eq!(name_of(&zone), stored);
        }
        for wrong in ["GMT+5", "GMT+05:60", "GMT+59:00", "05:30", "+-5:30"] {
            assert!(zone_named(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn only_utc_needs_no_file() {
        for name in ["Etc/UTC", "GMT", "../usr/share/zoneinfo/Etc/UTC"] {
            assert_eq!(utc_or_unknown(name, "").unwrap(), TimeZone::UTC);
        }
        let error = utc_or_unknown("/usr/share/zoneinfo/Etc/GMT-3", "").unwrap_err();
        assert!(error.to_string().contains("\"Etc/GMT-3\""), "{error}");
    }
}
