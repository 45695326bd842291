//! Copies stores.

use std::path::PathBuf;

use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::blocking;
use crate::diagnostics;
use crate::errors::OrRaise;
use crate::options::from_keywords;
use crate::results::BackupReport;

/// Copies the store in directory `path` to directory `destination`, also while this or another
/// process writes to it.
///
/// The copy is a store of its own. It has all messages whose append had returned when the call
/// began, with topics and the positions of groups. If `destination` has an older copy of the store,
/// only what is new is copied. If the call fails, or the process is killed, an older copy stays
/// usable. Call it again to resume.
///
/// `options` are those of `Store.open`. You need them if the log has directories of its own
/// (`commit_log_paths`). In the copy, the log is in `commitlog`.
///
/// >>> with cairnlog.Store.open(directory) as store:
/// ...     placed = store.append("orders", b"20 pears")
/// ...     report = cairnlog.backup(directory, f"{directory}-copy")
/// >>> report.end_offset == placed.end_offset
/// True
///
/// Raises InvalidArgumentError if `destination` has other files, another store, or messages that
/// the store does not have, and LockedError if the copy is open.
#[pyfunction(crate = "crate::argument")]
#[pyo3(signature = (path, destination, **options))]
pub(crate) fn backup(
    py: Python<'_>,
    path: PathBuf,
    destination: PathBuf,
    options: Option<&Bound<'_, PyDict>>,
) -> PyResult<BackupReport> {
    let options = from_keywords(py, options)?;
    diagnostics::start(py)?;
    let copy = move || cairnlog::backup(path, destination, &options);
    let report = blocking::run_on_thread(py, copy)?.or_raise(py)?;
    Ok(BackupReport::from(&report))
}
