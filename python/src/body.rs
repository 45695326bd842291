//! The bytes that an argument gives as a body. `cairnlog._bodies` has the rules for the rare kinds.

use cairnlog::Store;
use cairnlog::bindings::Input;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyByteArray, PyBytes, PyMemoryView, PyString};

use crate::argument::keyword;
use crate::body_size::{SizeLimit, check_size};
use crate::view::MappedBytes;

static BYTES_OF: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

/// The bytes of a body. `bytes` are used directly. Any other buffer is copied, because its owner
/// could change it while the engine reads it. Text becomes UTF-8, and a mapping or list becomes
/// JSON.
pub(crate) struct Body<'py>(pub(crate) Bound<'py, PyBytes>);

impl<'py> Body<'py> {
    /// Converts the body of an append to this store.
    #[inline(always)]
    pub(crate) fn for_store(store: &Store, body: &Bound<'py, PyAny>) -> PyResult<Self> {
        Self::within("body", body, SizeLimit::new(store, Input::Body))
    }

    /// Converts an argument. Refuses one that is far too large before it is copied.
    #[inline(always)]
    pub(crate) fn within(
        name: &str,
        body: &Bound<'py, PyAny>,
        limit: SizeLimit<'_>,
    ) -> PyResult<Self> {
        if let Ok(bytes) = body.cast::<PyBytes>() {
            return Ok(Self(bytes.clone()));
        }
        let may_repeat_names = check_size(body, limit)?;
        keyword(name, body, || match body.cast::<PyString>() {
            Ok(text) => text.encode_utf8(),
            Err(_) => convert(body, may_repeat_names),
        })
        .map(Self)
    }

    /// The bytes. They never change.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

#[inline(never)]
fn convert<'py>(
    object: &Bound<'py, PyAny>,
    may_repeat_names: bool,
) -> PyResult<Bound<'py, PyBytes>> {
    let py = object.py();
    let bytes = if has_only_bytes(object) {
        PyMemoryView::from(object)?.call_method0(intern!(py, "tobytes"))?
    } else {
        BYTES_OF.import(py, "cairnlog._bodies", "bytes_of")?.call1((object, may_repeat_names))?
    };
    Ok(bytes.cast_into()?)
}

/// Whether this is one of the usual buffers, which cannot hold objects.
fn has_only_bytes(object: &Bound<'_, PyAny>) -> bool {
    if object.is_instance_of::<PyMemoryView>() {
        let owner = object.getattr(intern!(object.py(), "obj"));
        return owner.is_ok_and(|owner| has_only_bytes(&owner));
    }
    object.is_exact_instance_of::<PyBytes>()
        || object.is_exact_instance_of::<PyByteArray>()
        || object.is_exact_instance_of::<MappedBytes>()
}
