//! The part of a body that the page shows. A small compressed body can hold a GiB, so the rest is
//! not decompressed.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairnlog::RecordView;
use serde_json::{Value, json};

/// The page shows no more of a body or a result.
pub(super) const SHOWN_BYTES: usize = 65_536;
const LISTED_KEYS: usize = 8;

/// The beginning of a decompressed body, or of a result.
pub(super) struct Beginning {
    pub(super) bytes: Vec<u8>,
    /// Whether more bytes follow.
    pub(super) is_cut: bool,
}

/// `None` if the body is not compressed.
pub(super) fn decompressed(
    record: &RecordView<'_>,
    max_bytes: usize,
) -> cairnlog::Result<Option<Beginning>> {
    let Cow::Owned(bytes) = record.content_prefix(max_bytes + 1)? else { return Ok(None) };
    Ok(Some(truncated(bytes, max_bytes)))
}

fn truncated(mut bytes: Vec<u8>, max_bytes: usize) -> Beginning {
    let is_cut = bytes.len() > max_bytes;
    bytes.truncate(max_bytes);
    // Text must not end inside a character.
    if let Some(error) = str::from_utf8(&bytes).err().filter(|error| error.error_len().is_none())
        && is_cut
    {
        bytes.truncate(error.valid_up_to());
    }
    Beginning { bytes, is_cut }
}

/// The part of a result that the page shows.
pub(super) fn beginning(result: Vec<u8>) -> Value {
    let size = result.len();
    let Beginning { bytes, is_cut } = truncated(result, SHOWN_BYTES);
    json!({ "base64": STANDARD.encode(bytes), "size": size, "is_cut": is_cut })
}

/// The keys that a list shows as links. Each is whole, because a part of it could be another key.
pub(super) fn first_keys(record: &RecordView<'_>) -> Value {
    record.keys().into_iter().take(LISTED_KEYS).collect()
}

/// The name of the task, if a body is in the form of Django's or Celery's.
pub(super) fn task(record: &RecordView<'_>) -> Option<String> {
    let body: Value = serde_json::from_slice(&record.content_prefix(SHOWN_BYTES).ok()?).ok()?;
    let of_django = || body.get("kwargs").and(body.get("task"));
    body.pointer("/headers/task").or_else(of_django)?.as_str().map(str::to_owned)
}

/// The beginning of a body as text, or its size if it is no text.
pub(super) fn preview(record: &RecordView<'_>, max_bytes: usize) -> String {
    if let Some(count) = record.packed_count() {
        return format!("(a pack of {count} {})", if count == 1 { "message" } else { "messages" });
    }
    let Ok(found) = decompressed(record, max_bytes) else {
        return format!("({} bytes that cannot be decompressed)", record.body().len());
    };
    let (bytes, is_cut) =
        found.as_ref().map_or((record.body(), false), |it| (&it.bytes, it.is_cut));
    match str::from_utf8(bytes) {
        Ok(text) if text.len() <= max_bytes && !is_cut => text.to_owned(),
        Ok(text) => format!("{} ...", &text[..text.floor_char_boundary(max_bytes)]),
        Err(_) if is_cut => format!("({} bytes, compressed)", record.body().len()),
        Err(_) => format!("({} bytes)", bytes.len()),
    }
}
