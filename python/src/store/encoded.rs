//! Appends batches, which are encoded already or are a list of messages.

use cairnlog::bindings::{BatchEncoder, Input};
use cairnlog::{ANY_QUEUE, Compression, EncodedBatch, QueueOffset, Store};
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::types::{PyMapping, PyMemoryView, PyString};

use crate::append_result::AppendResult;
use crate::argument::keyword;
use crate::batch_items::{add_within, shared_of_encoded};
use crate::blocking::acknowledged;
use crate::body::Body;
use crate::body_size::SizeLimit;
use crate::errors::OrRaise;
use crate::message::{Fields, Message};
use crate::threads::share_interpreter;

/// How to store a batch.
#[derive(Clone, Copy)]
pub(super) enum BatchKind {
    /// As one record for each message.
    Plain,
    /// The same, if the first message gets this queue offset.
    At(QueueOffset),
    /// As a single record.
    Inner,
    /// As a single message. Its items can also be bodies.
    Pack(Compression),
}

pub(super) fn append_items(
    py: Python<'_>,
    store: &Store,
    kind: BatchKind,
    topic: &str,
    items: &Bound<'_, PyAny>,
    fields: &Fields,
) -> PyResult<AppendResult> {
    let append = |batch: EncodedBatch<'_>| {
        let placed = acknowledged(py, || match kind {
            BatchKind::Plain => store.begin_append_batch(&batch),
            BatchKind::At(queue_offset) => store.begin_append_batch_if(&batch, queue_offset),
            BatchKind::Inner => store.begin_append_inner_batch(&batch),
            BatchKind::Pack(compression) => {
                batch.with_pack(compression, |pack| store.begin_append_and_wait(pack))
            }
        })?;
        Ok(placed.into())
    };
    let lists = fields.lists();
    let named = fields.message(topic, &[], &lists);
    let is_pack = matches!(kind, BatchKind::Pack(_));
    if items.is_instance_of::<PyString>() || items.cast::<PyMapping>().is_ok() {
        let wanted = if is_pack { "bodies" } else { "messages" };
        let what = format!("items must be a list of {wanted}, and not one body");
        return Err(PyTypeError::new_err(what));
    }
    let limit = SizeLimit::new(store, if is_pack { Input::Body } else { Input::Batch });
    let mut encoder = BatchEncoder::adopting(named);
    if is_encoded(items) {
        if let Some(common) = shared_of_encoded(items)? {
            let lists = common.get().lists();
            encoder.share(&common.get().lend(&lists)).or_raise(py)?;
        }
        let items = Body::within("items", items, limit)?;
        return append(EncodedBatch { items: items.as_bytes(), ..encoder.batch() });
    }
    for (index, item) in keyword("items", items, || items.try_iter())?.enumerate() {
        share_interpreter(py, index);
        let item = keyword("items", items, || item)?;
        if is_pack && !item.is_instance_of::<Message>() {
            let body = Body::within("items", &item, limit)?;
            let message = cairnlog::Message::new(topic, body.as_bytes()).queue_id(ANY_QUEUE);
            add_within(py, &mut encoder, &message, limit)?;
        } else {
            let message = keyword("items", items, || Ok(item.cast_into::<Message>()?))?;
            let lists = message.get().lists();
            add_within(py, &mut encoder, &message.get().lend(&lists), limit)?;
        }
    }
    append(encoder.batch())
}

/// Whether an argument is taken as the bytes of a batch, and not as messages.
fn is_encoded(items: &Bound<'_, PyAny>) -> bool {
    // A buffer with numpy's dates gives no memoryview, but raises another error.
    let is_no_buffer = |error: PyErr| error.is_instance_of::<PyTypeError>(items.py());
    !PyMemoryView::from(items).is_err_and(is_no_buffer)
}
