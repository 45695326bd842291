//! Writes strings and numbers as serde_json does, for output in which its speed is not enough.

use core::fmt::NumBuffer;

const WORD_BYTES: usize = size_of::<u64>();

#[inline]
pub(crate) fn push_unsigned(json: &mut Vec<u8>, number: u64) {
    match u8::try_from(number) {
        Ok(digit @ 0..10) => json.push(b'0' + digit),
        _ => json.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes()),
    }
}

#[inline]
pub(crate) fn push_signed(json: &mut Vec<u8>, number: i64) {
    if number < 0 {
        json.push(b'-');
    }
    push_unsigned(json, number.unsigned_abs());
}

/// Appends a text in quotes.
pub(crate) fn push_string(json: &mut Vec<u8>, text: &str) {
    json.push(b'"');
    let mut rest = text.as_bytes();
    while let Some(word) = rest.first_chunk::<WORD_BYTES>() {
        // To copy a whole word and take back its end is faster than a copy of variable length.
        json.extend_from_slice(word);
        let plain = plain_bytes(*word);
        let Some(byte) = word.get(plain) else {
            rest = &rest[WORD_BYTES..];
            continue;
        };
        json.truncate(json.len() - WORD_BYTES + plain);
        push_byte(json, *byte);
        rest = &rest[plain + 1..];
    }
    rest.iter().for_each(|byte| push_byte(json, *byte));
    json.push(b'"');
}

/// The number of bytes before the first one that needs an escape.
#[inline]
fn plain_bytes(word: [u8; WORD_BYTES]) -> usize {
    let each = |byte| u64::from_le_bytes([byte; WORD_BYTES]);
    // The lowest byte that is below the limit gets its top bit set. Later ones can be wrong.
    let below = |word: u64, limit| word.wrapping_sub(each(limit)) & !word & each(0x80);
    let word = u64::from_le_bytes(word);
    let escaped = below(word, b' ') | below(word ^ each(b'"'), 1) | below(word ^ each(b'\\'), 1);
    (escaped.trailing_zeros() / u8::BITS) as usize
}

#[inline(always)]
fn push_byte(json: &mut Vec<u8>, byte: u8) {
    match byte {
        b'"' | b'\\' => json.extend_from_slice(&[b'\\', byte]),
        ..b' ' => push_control_code(json, byte),
        _ => json.push(byte),
    }
}

fn push_control_code(json: &mut Vec<u8>, code: u8) {
    let digit = |value: u8| b"0123456789abcdef"[usize::from(value % 16)];
    match code {
        0x08 => json.extend_from_slice(b"\\b"),
        b'\t' => json.extend_from_slice(b"\\t"),
        b'\n' => json.extend_from_slice(b"\\n"),
        0x0c => json.extend_from_slice(b"\\f"),
        b'\r' => json.extend_from_slice(b"\\r"),
        _ => json.extend_from_slice(&[b'\\', b'u', b'0', b'0', digit(code / 16), digit(code)]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_character_at_each_place_is_written_as_by_serde_json() {
        let characters = ('\0'..='\u{a2}').chain(['\u{dc}', '\u{2028}', '\u{1f350}']);
        for character in characters {
            for (before, after) in (0..18).flat_map(|before| (0..10).map(move |it| (before, it))) {
                for neighbour in ["a", "\"", "#", "]", " ", "\n", "\u{e9}"] {
                    let [before, after] = [before, after].map(|count| neighbour.repeat(count));
                    let text = format!("{before}{character}{after}");
                    let mut json = Vec::new();
                    push_string(&mut json, &text);
                    assert_eq!(json, serde_json::to_vec(&text).unwrap(), "{text:?}");
                }
            }
        }
    }

    #[test]
    fn numbers_are_decimal() {
        let mut json = Vec::new();
        for number in [0, 9, 10, 255, 256, -1, -10, i64::MAX, i64::MIN] {
            json.clear();
            push_signed(&mut json, number);
            assert_eq!(json, number.to_string().as_bytes());
        }
        json.clear();
        push_unsigned(&mut json, u64::MAX);
        assert_eq!(json, u64::MAX.to_string().as_bytes());
    }
}
