//! Encodes the items of a batch without a store.

use cairnlog::ANY_QUEUE;
use cairnlog::bindings::{BatchEncoder, Input};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::PyBytes;

use crate::argument::keyword;
use crate::body_size::SizeLimit;
use crate::errors::OrRaise;
use crate::message::{Message, each_message};

static ENCODED_ITEMS: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

/// The subclass of `bytes` that also has the fields which all messages share.
fn encoded_items(py: Python<'_>) -> PyResult<&Bound<'_, PyAny>> {
    ENCODED_ITEMS.import(py, "cairnlog._bodies", "EncodedItems")
}

/// Encodes `Message` objects for `Store.append_batch`, `append_packed` and `append_inner_batch`.
///
/// The bytes have only body, flag, tag, keys and properties of each message. The append must name
/// their topic. It gets the other fields that all messages have, such as their queue, from the
/// returned object. If you copy or send its bytes, pass these fields to the append.
///
/// Raises InvalidMessageError if the messages differ in such a field, or have a delay, or if they
/// have over 4 MiB and are too large for each open store.
///
/// >>> items = cairnlog.encode_batch(cairnlog.Message("orders", body) for body in (b"a", b"b"))
/// >>> len(items)
/// 46
#[pyfunction(crate = "crate::argument")]
pub(crate) fn encode_batch<'py>(
    py: Python<'py>,
    messages: &Bound<'py, PyAny>,
) -> PyResult<Bound<'py, PyBytes>> {
    let mut all = each_message("messages", messages)?;
    let Some(first) = all.next().transpose()? else { return Ok(PyBytes::new(py, &[])) };
    let unset = cairnlog::Message::new(first.get().topic(), &[]).queue_id(ANY_QUEUE);
    let mut encoder = BatchEncoder::adopting(unset);
    let limit = SizeLimit::of_open_stores(Input::Body);
    for message in [Ok(first.clone())].into_iter().chain(all) {
        let message = message?;
        let lists = message.get().lists();
        add_within(py, &mut encoder, &message.get().lend(&lists), limit)?;
    }
    let batch = encoder.batch();
    // Unlike `PyBytes::new`, this raises MemoryError.
    let bytes = PyBytes::new_with(py, batch.items.len(), |bytes| {
        bytes.copy_from_slice(batch.items);
        Ok(())
    })?;
    let items = encoded_items(py)?.call1((bytes,))?;
    items.setattr(intern!(py, "shared"), first.get().with_only_shared(py, &batch.shared))?;
    Ok(items.cast_into()?)
}

/// Adds a message, unless the batch gets too large. Does not copy a body that is too large itself.
pub(crate) fn add_within(
    py: Python<'_>,
    encoder: &mut BatchEncoder<'_>,
    message: &cairnlog::Message<'_>,
    limit: SizeLimit<'_>,
) -> PyResult<()> {
    let before = encoder.batch().items.len();
    limit.check(py, before..before + message.body.len())?;
    encoder.add(message).or_raise(py)?;
    limit.check(py, before..encoder.batch().items.len())
}

/// The fields that the messages in a result of `encode_batch` have in common.
pub(crate) fn shared_of_encoded<'py>(
    items: &Bound<'py, PyAny>,
) -> PyResult<Option<Bound<'py, Message>>> {
    let py = items.py();
    if !items.is_instance(encoded_items(py)?)? {
        return Ok(None);
    }
    keyword("items", items, || Ok(Some(items.getattr(intern!(py, "shared"))?.cast_into()?)))
}
