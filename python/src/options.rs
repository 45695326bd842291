//! Turns keyword arguments into store options. Their names are those in the engine's table.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use cairnlog::StoreOptions;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::types::{PyBool, PyDelta, PyDict, PyInt, PyString};

use crate::argument::keyword;
use crate::errors::{OrRaise, invalid_argument};
use crate::time::{whole_ms, wrong};

/// The options from keyword arguments. An option that is missing or `None` has its default.
pub(crate) fn from_keywords(
    py: Python<'_>,
    keywords: Option<&Bound<'_, PyDict>>,
) -> PyResult<StoreOptions> {
    let mut options = StoreOptions::default();
    for (name, value) in keywords.into_iter().flatten() {
        if !value.is_none() {
            let name: PyBackedStr = name.extract()?;
            keyword(&name, &value, || set(py, &mut options, &name, &value))?;
        }
    }
    Ok(options)
}

fn set(
    py: Python<'_>,
    options: &mut StoreOptions,
    name: &str,
    value: &Bound<'_, PyAny>,
) -> PyResult<()> {
    let is_text = value.is_instance_of::<PyString>();
    match name {
        "commit_log_paths" | "storePathCommitLog" if !is_text => {
            options.commit_log_paths = paths(value)?;
        }
        "read_only_commit_log_paths" | "readOnlyCommitLogStorePaths" if !is_text => {
            options.read_only_commit_log_paths = paths(value)?;
        }
        // Only `set` tells a shared store that the program has chosen a setting.
        "store_host" if !is_text => {
            options.set(name, &address(py, value)?.to_string()).or_raise(py)?;
        }
        _ => options.set(name, &text_of(name, value)?).or_raise(py)?,
    }
    Ok(())
}

/// The value of an option in the form that the engine reads.
fn text_of(name: &str, value: &Bound<'_, PyAny>) -> PyResult<String> {
    if let Ok(flag) = value.cast::<PyBool>() {
        return Ok(flag.is_true().to_string());
    }
    if value.is_instance_of::<PyInt>() || value.is_instance_of::<PyString>() {
        return Ok(value.str()?.to_str()?.to_owned());
    }
    let option = StoreOptions::NAMES.iter().find(|(ours, theirs)| [*ours, *theirs].contains(&name));
    let Some((option, _)) = option else {
        // The engine reports the unknown name, whatever the value is.
        return Ok(String::new());
    };
    let is_time = option.ends_with("_ms") || option.ends_with("_hours");
    match value.cast::<PyDelta>() {
        Ok(duration) if is_time => Ok(format!("{} ms", whole_ms(duration)?)),
        _ if is_time => Err(wrong(value, "a number, text or a timedelta")),
        _ => Err(wrong(value, "a number, a boolean or text")),
    }
}

/// Reads one path, or several.
fn paths(value: &Bound<'_, PyAny>) -> PyResult<Vec<PathBuf>> {
    match value.extract::<PathBuf>() {
        Ok(path) => Ok(vec![path]),
        Err(_) => value.try_iter()?.map(|path| path?.extract()).collect(),
    }
}

/// Reads an address that was passed as (IP address, port).
pub(crate) fn address(py: Python<'_>, value: &Bound<'_, PyAny>) -> PyResult<SocketAddr> {
    let (ip, port): (String, u16) = value.extract()?;
    let parsed: Result<IpAddr, _> = ip.parse();
    parsed.map(|ip| SocketAddr::new(ip, port)).map_err(|_| {
        invalid_argument(py, format!("an address must be (IP address, port): found {ip:?}"))
    })
}
