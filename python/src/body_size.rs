//! Finds out how large a body is at least, without converting it.

use std::ops::Range;

use cairnlog::bindings::Input;
use cairnlog::{Store, StoreOptions};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{
    PyBool, PyDict, PyFloat, PyInt, PyList, PyMapping, PyMemoryView, PyString, PyTuple,
};

use crate::errors::OrRaise;
use crate::{blocking, shutdown};

/// What is nested more deeply is left to the encoder, which also finds a list that contains itself.
const MAX_DEPTH: usize = 32;
/// In a smaller body, it is not worth the time to count the digits of floats.
const SMALL_BYTES: usize = 64 << 10;
/// As in `0.5`.
const MIN_FLOAT_BYTES: usize = 3;

/// The size that is allowed for an input.
#[derive(Clone, Copy)]
pub(crate) struct SizeLimit<'s> {
    /// `None` if the input is for any store.
    store: Option<&'s Store>,
    input: Input,
}

impl<'s> SizeLimit<'s> {
    pub(crate) fn new(store: &'s Store, input: Input) -> Self {
        Self { store: Some(store), input }
    }

    /// The largest limit of the stores that are open, and at least the default one.
    pub(crate) fn of_open_stores(input: Input) -> Self {
        Self { store: None, input }
    }

    /// Fails if the input is too large when it has grown over these sizes.
    #[inline]
    pub(crate) fn check(self, py: Python<'_>, bytes: Range<usize>) -> PyResult<()> {
        match self.store {
            Some(store) => store.check_growth(self.input, bytes).or_raise(py),
            None if Input::is_checked(&bytes) => self.check_for_open_stores(py, bytes.end),
            None => Ok(()),
        }
    }

    fn check_for_open_stores(self, py: Python<'_>, bytes: usize) -> PyResult<()> {
        if bytes <= StoreOptions::default().max_message_size_bytes as usize {
            return Ok(());
        }
        let stores = shutdown::all_stores(py);
        // This can drop the last reference to a store, which then waits for its threads.
        let check = move || {
            let open = stores.into_iter().filter(|store| !store.is_closed());
            let outcomes = open.map(|store| store.check_growth(self.input, 0..bytes));
            let of_any_store = || self.input.check_growth(0..bytes, || Ok(u32::MAX));
            outcomes.reduce(Result::or).unwrap_or_else(of_any_store)
        };
        blocking::run(py, check)?.or_raise(py)
    }
}

/// Fails if the bytes of a buffer, a text, or the JSON of a mapping or list would be too large.
/// Returns whether two keys of a mapping can have the same name in JSON.
pub(crate) fn check_size(body: &Bound<'_, PyAny>, limit: SizeLimit<'_>) -> PyResult<bool> {
    let py = body.py();
    let is_plain = body.is_instance_of::<PyString>()
        || body.is_instance_of::<PyDict>()
        || body.is_instance_of::<PyList>();
    if !is_plain && let Ok(buffer) = PyMemoryView::from(body) {
        limit.check(py, 0..buffer.getattr(intern!(py, "nbytes"))?.extract()?)?;
        return Ok(false);
    }
    let mut count = Count { bytes: 0, limit, is_too_deep: false, may_repeat_names: false };
    count.add(body, 0)?;
    Ok(count.may_repeat_names || count.is_too_deep)
}

/// Counts the bytes of JSON, and one for each character.
struct Count<'s> {
    bytes: usize,
    limit: SizeLimit<'s>,
    is_too_deep: bool,
    may_repeat_names: bool,
}

impl Count<'_> {
    fn grow(&mut self, py: Python<'_>, bytes: usize) -> PyResult<()> {
        let before = self.bytes;
        self.bytes = before.saturating_add(bytes);
        self.limit.check(py, before..self.bytes)
    }

    fn add(&mut self, value: &Bound<'_, PyAny>, depth: usize) -> PyResult<()> {
        let py = value.py();
        self.is_too_deep |= depth > MAX_DEPTH;
        if self.is_too_deep {
            Ok(())
        } else if value.is_instance_of::<PyString>() {
            let length = if value.is_exact_instance_of::<PyString>() { value.len()? } else { 0 };
            self.grow(py, length + if depth > 0 { 2 } else { 0 })
        } else if value.is_none() || value.is_instance_of::<PyBool>() {
            self.grow(py, 4)
        } else if value.is_instance_of::<PyInt>() {
            self.grow(py, digits_of_int(value)?)
        } else if let Ok(float) = value.cast::<PyFloat>() {
            let is_small = self.bytes < SMALL_BYTES;
            self.grow(py, if is_small { MIN_FLOAT_BYTES } else { bytes_of_float(float.value()) })
        } else if let Ok(list) = value.cast::<PyList>() {
            self.grow(py, 1 + list.len())?;
            list.iter().try_for_each(|element| self.add(&element, depth + 1))
        } else if let Ok(tuple) = value.cast::<PyTuple>() {
            self.grow(py, 1 + tuple.len())?;
            tuple.iter().try_for_each(|element| self.add(&element, depth + 1))
        } else if let Ok(mapping) = value.cast::<PyMapping>() {
            self.add_mapping(mapping, depth)
        } else {
            // The program can have taught the encoder to make a mapping of it.
            self.may_repeat_names = true;
            Ok(())
        }
    }

    fn add_mapping(&mut self, mapping: &Bound<'_, PyMapping>, depth: usize) -> PyResult<()> {
        let py = mapping.py();
        // Each entry has a colon, a comma, and a name in quotation marks.
        self.grow(py, mapping.len()?.saturating_mul(4).saturating_add(1))?;
        // These are lists, because another thread could change the mapping meanwhile.
        let keys = mapping.keys()?;
        let values = mapping.values()?;
        let mut texts = 0;
        let mut numbers = 0;
        for key in keys.iter() {
            if key.is_exact_instance_of::<PyString>() {
                texts += 1;
                self.grow(py, key.len()?)?;
            } else if key.is_exact_instance_of::<PyInt>() {
                numbers += 1;
                self.add(&key, depth)?;
            }
        }
        self.may_repeat_names |= texts.max(numbers) < keys.len();
        values.iter().try_for_each(|value| self.add(&value, depth + 1))
    }
}

/// The bytes that a float has at least. Rust and Python both write the fewest digits for it.
fn bytes_of_float(number: f64) -> usize {
    format!("{number:e}").find('e').unwrap_or(0).max(MIN_FLOAT_BYTES)
}

/// The number of digits that an int has at least.
fn digits_of_int(number: &Bound<'_, PyAny>) -> PyResult<usize> {
    if let Ok(small) = number.extract::<i64>() {
        return Ok(small.unsigned_abs().checked_ilog10().unwrap_or(0) as usize + 1);
    }
    let bits: usize = number.call_method0(intern!(number.py(), "bit_length"))?.extract()?;
    Ok(bits / 10 * 3)
}
