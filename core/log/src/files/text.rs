//! Decodes the text files that people save.
//!
//! This uses the standard library, because `encoding_rs` would add 156 kB (5.3%) to the small
//! library for C.

use std::borrow::Cow;

/// A file without its byte-order mark. Valid UTF-16 after its mark is converted to UTF-8. All other
/// bytes stay unchanged, so the result need not be UTF-8.
pub fn decode(bytes: &[u8]) -> Cow<'_, [u8]> {
    let decoded = match bytes {
        [0xFF, 0xFE, text @ ..] => String::from_utf16le(text),
        [0xFE, 0xFF, text @ ..] => String::from_utf16be(text),
        [0xEF, 0xBB, 0xBF, text @ ..] | text => return Cow::Borrowed(text),
    };
    decoded.map_or(Cow::Borrowed(bytes), |text| Cow::Owned(text.into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_decides_and_other_bytes_stay() {
        let marked = "\u{feff}a=\u{fc}\u{1f350}";
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [marked.as_bytes(), &little, &big] {
            assert_eq!(decode(bytes), "a=\u{fc}\u{1f350}".as_bytes(), "{bytes:x?}");
        }
        for bytes in [&b"a=\xFC"[..], b"a\0=\0", b"\xFF\xFEa", b"\xFF\xFE\0\xD8a\0"] {
            assert_eq!(decode(bytes), bytes);
        }
    }
}
