//! The times and durations that Python code passes.

use std::time::{Duration, UNIX_EPOCH};

use cairnlog::Schedule;
use pyo3::exceptions::{PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyDateTime, PyDelta, PyString};

use crate::argument::keyword;

/// How long to wait, as [`seconds`] reads it. `None` inside if it is too long for a [`Duration`],
/// so that there is no limit.
pub(crate) struct Timeout(Option<Duration>);

impl FromPyObject<'_, '_> for Timeout {
    type Error = PyErr;

    fn extract(given: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        let seconds = seconds(&given)?;
        if seconds.is_nan() || seconds < 0.0 {
            return Err(PyValueError::new_err(format!(
                "a timeout must be a number of seconds, 0 or more: found {seconds}"
            )));
        }
        Ok(Self(Duration::try_from_secs_f64(seconds).ok()))
    }
}

/// The delay or the TTL of a message, like [`Timeout`].
pub(crate) struct Delay(pub(crate) Duration);

impl FromPyObject<'_, '_> for Delay {
    type Error = PyErr;

    fn extract(given: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        let seconds = seconds(&given)?;
        Duration::try_from_secs_f64(seconds).map(Self).map_err(|_| {
            PyValueError::new_err(format!("must be 0 to 1e19 seconds: found {seconds}"))
        })
    }
}

/// The schedule of a recurring job: a text, or an interval like [`Delay`].
pub(crate) struct Every(pub(crate) Schedule);

impl FromPyObject<'_, '_> for Every {
    type Error = PyErr;

    fn extract(given: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        match given.cast::<PyString>() {
            Ok(text) => Ok(Self(Schedule::from(&*text.to_cow()?))),
            Err(_) => Ok(Self(Schedule::from(given.extract::<Delay>()?.0))),
        }
    }
}

/// Returns the seconds of a number, a timedelta, or a text such as "30s".
#[pyfunction]
pub(crate) fn seconds(given: &Bound<'_, PyAny>) -> PyResult<f64> {
    if let Ok(text) = given.cast::<PyString>() {
        return parse(text).map(|duration| duration.as_secs_f64());
    }
    match given.cast::<PyDelta>() {
        Ok(duration) => duration.call_method0("total_seconds")?.extract(),
        Err(_) => given.extract().map_err(|_| wrong(given, "a number of seconds or a timedelta")),
    }
}

/// Returns the seconds of the argument `timeout`, with the errors of the store's methods. A
/// negative time counts as 0.
#[pyfunction]
pub(crate) fn timeout_seconds(given: &Bound<'_, PyAny>) -> PyResult<f64> {
    keyword("timeout", given, || {
        let seconds = seconds(given)?;
        if seconds < 0.0 { Ok(0.0) } else { given.extract::<Timeout>().map(|_| seconds) }
    })
}

/// Other text counts as a wrong type, as it does for a number.
fn parse(text: &Bound<'_, PyString>) -> PyResult<Duration> {
    cairnlog::bindings::parse_duration(&text.to_string_lossy()).map_err(|_| {
        let expected = "a number, a timedelta, or a time with its unit such as \"30s\"";
        PyTypeError::new_err(format!("must be {expected}, not {text:?}"))
    })
}

/// The time limit of a call. `None` means no limit.
pub(crate) fn limit(timeout: Option<Timeout>) -> Option<Duration> {
    timeout.and_then(|timeout| timeout.0)
}

/// A point in time, in milliseconds since the Unix epoch. Python passes this number or a
/// `datetime`. One without a time zone is local time, as for Python itself.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Moment(pub(crate) i64);

/// Becomes a `datetime` in UTC. That type ends with the year 9999.
impl<'py> IntoPyObject<'py> for Moment {
    type Target = PyDateTime;
    type Output = Bound<'py, PyDateTime>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let time_ms = self.0.clamp(0, 253_402_300_799_999).cast_unsigned();
        (UNIX_EPOCH + Duration::from_millis(time_ms)).into_pyobject(py)
    }
}

impl FromPyObject<'_, '_> for Moment {
    type Error = PyErr;

    fn extract(given: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        if let Ok(time) = given.cast::<PyDateTime>() {
            let seconds: f64 = time.call_method0("timestamp")?.extract()?;
            // The fraction of a second is exact only up to microseconds.
            return Ok(Self(((seconds * 1e6).round() / 1e3).floor() as i64));
        }
        let what = "a datetime or an int of milliseconds since the Unix epoch";
        number(&given, what).map(Self)
    }
}

/// Converts a point in time. For arguments whose default is a number.
pub(crate) fn moment_ms(given: &Bound<'_, PyAny>) -> PyResult<i64> {
    given.extract::<Moment>().map(|moment| moment.0)
}

/// Reads a duration in milliseconds: a number, a `timedelta`, or a text such as "30s".
pub(crate) fn duration_ms(given: &Bound<'_, PyAny>) -> PyResult<u64> {
    if let Ok(text) = given.cast::<PyString>() {
        return Ok(parse(text)?.as_millis().try_into().unwrap_or(u64::MAX));
    }
    match given.cast::<PyDelta>() {
        Ok(duration) => whole_ms(duration),
        Err(_) => number(given, "an int of milliseconds or a timedelta"),
    }
}

/// The milliseconds of a `timedelta`, rounded up, so that a short time does not become 0.
pub(crate) fn whole_ms(duration: &Bound<'_, PyDelta>) -> PyResult<u64> {
    let seconds: f64 = duration.call_method0("total_seconds")?.extract()?;
    if seconds < 0.0 {
        let what = format!("a duration must be 0 or more: found {duration}");
        return Err(PyValueError::new_err(what));
    }
    Ok(((seconds * 1e6).round() / 1e3).ceil() as u64)
}

/// Reads the option `retry_delays`: a list of texts such as "30s", numbers of seconds, and
/// `timedelta` objects.
pub(crate) fn retry_delays(given: &Bound<'_, PyAny>) -> PyResult<Vec<Duration>> {
    let expected = || wrong(given, "a list of times, such as [\"30s\", \"5m\", \"1h\"]");
    if given.is_instance_of::<PyString>() {
        return Err(expected());
    }
    let delay = |item: PyResult<Bound<'_, PyAny>>| {
        let item = item?;
        let delay = match item.cast::<PyString>() {
            Ok(text) => cairnlog::bindings::parse_duration(text.to_str()?).ok(),
            Err(_) => Duration::try_from_secs_f64(seconds(&item)?).ok(),
        };
        delay.ok_or_else(|| {
            let expected = "times such as \"30s\", or numbers of seconds, 0 or more";
            PyValueError::new_err(format!("retry_delays must be {expected}: found {item:?}"))
        })
    };
    given.try_iter().map_err(|_| expected())?.map(delay).collect()
}

fn number<T>(given: &Bound<'_, PyAny>, expected: &str) -> PyResult<T>
where
    T: for<'a, 'py> FromPyObject<'a, 'py, Error = PyErr>,
{
    given.extract().map_err(|error: PyErr| {
        let is_type = error.is_instance_of::<PyTypeError>(given.py());
        if is_type { wrong(given, expected) } else { error }
    })
}

pub(crate) fn wrong(given: &Bound<'_, PyAny>, expected: &str) -> PyErr {
    let found = given.get_type().name().map(|name| name.to_string()).unwrap_or_default();
    PyTypeError::new_err(format!("must be {expected}, not {found}"))
}
