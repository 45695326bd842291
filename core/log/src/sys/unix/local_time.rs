#![allow(unsafe_code, reason = "the C library knows the time zone")]

/// A date and time of day in the machine's time zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalTime {
    pub year: i32,
    /// From 1.
    pub month: i32,
    /// From 1.
    pub day: i32,
    pub hour: i32,
    pub minute: i32,
    pub second: i32,
}

/// Converts seconds since the Unix epoch to local time. `None` if the machine's calendar does not
/// have this year.
pub fn local_time(epoch_s: i64) -> Option<LocalTime> {
    // SAFETY: tm is a C struct of integers and a pointer, for which zero is a valid value.
    let mut fields: libc::tm = unsafe { std::mem::zeroed() };
    // SAFETY: both pointers are to live values of the right types. The call accesses nothing else.
    let done = unsafe { libc::localtime_r(&raw const epoch_s, &raw mut fields) };
    if done.is_null() {
        return None;
    }
    Some(LocalTime {
        year: fields.tm_year.checked_add(1900)?,
        month: fields.tm_mon + 1,
        day: fields.tm_mday,
        hour: fields.tm_hour,
        minute: fields.tm_min,
        second: fields.tm_sec,
    })
}
