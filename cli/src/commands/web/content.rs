//! The part of a body that the page shows. A small compressed body can hold a GiB, so the rest is
//! not decompressed.

use std::borrow::Cow;

use cairnlog::RecordView;

/// The beginning of a decompressed body.
pub(super) struct Decompressed {
    pub(super) bytes: Vec<u8>,
    /// Whether more bytes follow.
    pub(super) is_cut: bool,
}

/// `None` if the body is not compressed, or cannot be decompressed.
pub(super) fn decompressed(record: &RecordView<'_>, max_bytes: usize) -> Option<Decompressed> {
    let Ok(Cow::Owned(mut bytes)) = record.content_prefix(max_bytes + 1) else { return None };
    let is_cut = bytes.len() > max_bytes;
    bytes.truncate(max_bytes);
    // Text must not end inside a character.
    if let Some(error) = str::from_utf8(&bytes).err().filter(|error| error.error_len().is_none())
        && is_cut
    {
        bytes.truncate(error.valid_up_to());
    }
    Some(Decompressed { bytes, is_cut })
}

/// The beginning of a body as text, or its size if it is no text.
pub(super) fn preview(record: &RecordView<'_>, max_bytes: usize) -> String {
    let found = decompressed(record, max_bytes);
    let (bytes, is_cut) =
        found.as_ref().map_or((record.body(), false), |it| (&it.bytes, it.is_cut));
    match str::from_utf8(bytes) {
        Ok(text) if text.len() <= max_bytes && !is_cut => text.to_owned(),
        Ok(text) => format!("{} ...", &text[..text.floor_char_boundary(max_bytes)]),
        Err(_) if is_cut => format!("({} bytes, compressed)", record.body().len()),
        Err(_) => format!("({} bytes)", bytes.len()),
    }
}
