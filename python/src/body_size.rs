//! Finds out how large a body is at least, without converting it.

use std::ops::Range;

use cairnlog::{Input, Store};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyFloat, PyInt, PyList, PyMapping, PyMemoryView, PyString, PyTuple};

use crate::errors::OrRaise;

/// What is nested more deeply is left to the encoder, which also finds a list that contains itself.
const MAX_DEPTH: usize = 32;

/// The size that a store allows for an input.
#[derive(Clone, Copy)]
pub(crate) struct SizeLimit<'s> {
    store: &'s Store,
    input: Input,
}

impl<'s> SizeLimit<'s> {
    pub(crate) fn new(store: &'s Store, input: Input) -> Self {
        Self { store, input }
    }

    /// Fails if the input is too large when it has grown over these sizes.
    #[inline]
    pub(crate) fn check(self, py: Python<'_>, bytes: Range<usize>) -> PyResult<()> {
        self.store.check_growth(self.input, bytes).or_raise(py)
    }
}

/// Fails if the bytes of a buffer, a text, or the JSON of a mapping or list would be too large.
pub(crate) fn check_size(body: &Bound<'_, PyAny>, limit: SizeLimit<'_>) -> PyResult<()> {
    let py = body.py();
    let mut count = Count { bytes: 0, limit, is_too_deep: false };
    if body.is_instance_of::<PyString>()
        || body.is_instance_of::<PyDict>()
        || body.is_instance_of::<PyList>()
    {
        return count.add(body, 0);
    }
    match PyMemoryView::from(body) {
        Ok(buffer) => limit.check(py, 0..buffer.getattr(intern!(py, "nbytes"))?.extract()?),
        Err(_) if is_mapping(body) => count.add(body, 0),
        Err(_) => Ok(()),
    }
}

/// Asks `collections.abc` only about rare values, because that is slow.
fn is_mapping(value: &Bound<'_, PyAny>) -> bool {
    let is_scalar = value.is_instance_of::<PyString>()
        || value.is_instance_of::<PyInt>()
        || value.is_instance_of::<PyFloat>()
        || value.is_none();
    !is_scalar && value.is_instance_of::<PyMapping>()
}

/// Counts one byte for each character, and one for each key, value and element.
struct Count<'s> {
    bytes: usize,
    limit: SizeLimit<'s>,
    is_too_deep: bool,
}

impl Count<'_> {
    fn add(&mut self, value: &Bound<'_, PyAny>, depth: usize) -> PyResult<()> {
        self.is_too_deep |= depth > MAX_DEPTH;
        if self.is_too_deep {
            return Ok(());
        }
        let before = self.bytes;
        self.bytes += usize::from(depth > 0);
        if value.is_exact_instance_of::<PyString>() {
            self.bytes += value.len()?;
        }
        self.limit.check(value.py(), before..self.bytes)?;
        let add = |element: Bound<'_, PyAny>| self.add(&element, depth + 1);
        if let Ok(dict) = value.cast::<PyDict>() {
            // These are lists, because another thread could change the dict meanwhile.
            dict.keys().iter().chain(dict.values()).try_for_each(add)
        } else if let Ok(list) = value.cast::<PyList>() {
            list.iter().try_for_each(add)
        } else if let Ok(tuple) = value.cast::<PyTuple>() {
            tuple.iter().try_for_each(add)
        } else if is_mapping(value) {
            let mapping = value.cast::<PyMapping>()?;
            mapping.keys()?.iter().chain(mapping.values()?).try_for_each(add)
        } else {
            Ok(())
        }
    }
}
