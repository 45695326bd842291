//! The positions of the log.

use pyo3::prelude::*;

/// Four physical offsets of the log. Each of them only grows.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct Positions {
    /// The physical offset of the first readable byte.
    pub(crate) min_offset: u64,
    /// The physical offset after the last readable byte.
    pub(crate) max_offset: u64,
    /// Everything before this physical offset survives a crash of the process.
    pub(crate) committed_offset: u64,
    /// Everything before this physical offset survives a power failure.
    pub(crate) durable_offset: u64,
}

#[pymethods]
impl Positions {
    fn __repr__(&self) -> String {
        format!(
            "Positions(min_offset={}, max_offset={}, committed_offset={}, durable_offset={})",
            self.min_offset, self.max_offset, self.committed_offset, self.durable_offset
        )
    }
}
