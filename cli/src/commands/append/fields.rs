//! Looks at the fields of a JSON object without building their values.
//!
//! A parsed list or object takes many times the memory of its text, and so does an error that
//! quotes a long string. So call [`check_sizes`] before you parse a line.

use serde::de::IgnoredAny;
use serde_json::Deserializer;

/// The longest name, and the longest value that is not a body, in bytes of JSON. The keys and
/// properties of a message have at most 32767 bytes, and JSON takes at most six for each.
pub(super) const MAX_FIELD_BYTES: usize = 256 << 10;

/// The fields whose value takes no more memory than its text. A body must be a string, and the
/// other values are ignored.
const OF_ANY_SIZE: [&str; 5] =
    ["body", "body_base64", "physical_offset", "queue_offset", "store_timestamp"];

/// A field as it is written in the line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Field<'a> {
    /// With its quotes.
    name: &'a [u8],
    pub(super) value: &'a [u8],
}

impl Field<'_> {
    pub(super) fn name(&self) -> String {
        serde_json::from_slice(self.name).unwrap_or_default()
    }

    pub(super) fn name_bytes(&self) -> usize {
        self.name.len()
    }

    /// An object that has only this field, with at most so many bytes of its value.
    pub(super) fn alone(&self, max_value_bytes: usize) -> Vec<u8> {
        let value = self.value.get(..max_value_bytes).unwrap_or(self.value);
        [b"{", self.name, b":", value, b"}"].concat()
    }
}

/// Why a long line must not be parsed.
#[derive(Debug)]
pub(super) enum Oversized<'a> {
    Malformed(serde_json::Error),
    NoObject,
    /// A name has this number of bytes.
    Name(usize),
    Value(Field<'a>),
}

/// Fails if parsing the line could take more than a few times its size.
pub(super) fn check_sizes(line: &[u8]) -> Result<(), Oversized<'_>> {
    if line.len() <= MAX_FIELD_BYTES {
        return Ok(());
    }
    serde_json::from_slice::<IgnoredAny>(line).map_err(Oversized::Malformed)?;
    if !line.trim_ascii_start().starts_with(b"{") {
        return Err(Oversized::NoObject);
    }
    for field in of(line) {
        if field.name.len() > MAX_FIELD_BYTES {
            return Err(Oversized::Name(field.name.len()));
        }
        if field.value.len() > MAX_FIELD_BYTES && !OF_ANY_SIZE.contains(&field.name().as_str()) {
            return Err(Oversized::Value(field));
        }
    }
    Ok(())
}

/// The fields of an object, in their order, up to the first one that is malformed.
pub(super) fn of(line: &[u8]) -> impl Iterator<Item = Field<'_>> {
    let mut rest = line;
    let mut separator = b"{";
    std::iter::from_fn(move || {
        let (name, after_name) = value_after(separator, rest)?;
        let (value, after_value) = value_after(b":", after_name)?;
        rest = after_value;
        separator = b",";
        Some(Field { name, value })
    })
}

/// Skips a separator, and splits the text after the value that follows it.
fn value_after<'a>(separator: &[u8], text: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let text = text.trim_ascii_start().strip_prefix(separator)?.trim_ascii_start();
    let mut values = Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    text.split_at_checked(values.byte_offset())
}
