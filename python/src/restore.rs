//! Copies and pickles results.

use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;

use crate::metrics::{Histogram, Metrics};
use crate::positions::Positions;
use crate::progress::RecoveryProgress;
use crate::read::QueueRange;
use crate::replication::{ReplicationPeer, ReplicationStatus};
use crate::restorer::{Restore, restorers};

const HANDWRITTEN: &[(&str, Restore)] = restorers![
    Histogram,
    Metrics,
    Positions,
    QueueRange,
    RecoveryProgress,
    ReplicationPeer,
    ReplicationStatus
];

pub(crate) fn all() -> impl Iterator<Item = &'static (&'static str, Restore)> {
    HANDWRITTEN.iter().chain(crate::results::RESTORERS)
}

/// Makes a result again from an object with the same attributes, for `copy` and `pickle`.
#[pyfunction]
#[pyo3(signature = (class, fields, /))]
pub(crate) fn _restore<'py>(
    class: &str,
    fields: &Bound<'py, PyAny>,
) -> PyResult<Bound<'py, PyAny>> {
    match all().find(|(name, _)| *name == class) {
        Some((_, restore)) => restore(fields),
        None => Err(PyTypeError::new_err(format!("{class} is not a result"))),
    }
}
