//! Times and sizes as text.

use std::time::Duration;

use crate::latency::human;

/// A time with a fitting unit.
pub(super) fn duration(time: Duration) -> String {
    human(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX))
}

/// A number of bytes with a fitting unit.
pub(super) fn size(bytes: u64) -> String {
    indicatif::BinaryBytes(bytes).to_string().replace(".00 ", " ")
}
