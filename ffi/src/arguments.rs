//! Arguments that many functions have: converts times, offsets and paths, and makes the errors for
//! wrong arguments.

use std::path::PathBuf;
use std::time::Duration;

use engine::{Error, PhysicalOffset, QueueOffset, Result, Status};

/// The error for an argument that must not be null.
pub(crate) fn null_argument(name: &'static str) -> Error {
    invalid(format!("the argument {name} is null"))
}

/// An error for an argument outside its limits.
pub(crate) fn invalid(what: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Status::InvalidArgument, what)
}

/// Makes an error in a function of its own. Otherwise every call would reserve space for the
/// error's text.
#[cold]
#[inline(never)]
pub(crate) fn refusal(error: impl FnOnce() -> Error) -> Error {
    error()
}

/// The element of a list that the caller asks for.
pub(crate) fn element<T>(list: &[T], index: usize) -> Result<&T> {
    list.get(index).ok_or_else(|| invalid(format!("the list has no element {index}")))
}

/// The longest wait that the engine gets. A longer one counts as a wait without limit.
const MAX_WAIT: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// A time in milliseconds, limited so that clocks can add it.
pub(crate) fn wait_limit(timeout_ms: u64) -> Duration {
    Duration::from_millis(timeout_ms).min(MAX_WAIT)
}

/// Checks a physical offset of the caller.
pub(crate) fn physical_offset(offset: i64, name: &str) -> Result<PhysicalOffset> {
    PhysicalOffset::from_i64(offset)
        .ok_or_else(|| invalid(format!("{name} is negative")).expected("at least 0", offset))
}

/// Checks a queue offset of the caller.
pub(crate) fn queue_offset(offset: i64, name: &str) -> Result<QueueOffset> {
    QueueOffset::from_i64(offset)
        .ok_or_else(|| invalid(format!("{name} is negative")).expected("at least 0", offset))
}

/// A path of the caller, as the operating system writes it.
pub(crate) fn path_of(bytes: &[u8]) -> Result<PathBuf> {
    if bytes.is_empty() || bytes.contains(&0) {
        return Err(invalid("path is empty or contains a zero byte"));
    }
    Ok(engine::bindings::path_from_bytes(bytes))
}
