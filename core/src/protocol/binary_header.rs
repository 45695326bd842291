//! The binary header of RocketMQ's requests and answers. A broker or client that was started with
//! `rocketmq.serialize.type=ROCKETMQ` sends it in place of JSON.
//!
//! Numbers are big-endian: code (2 bytes), language (1), version (2), number of the request (4) and
//! flag (4). The remark and the fields follow, each after its length (4). A field is a name after
//! its length (2), and a value after its length (4).

use serde_json::{Map, Value, json};

/// Returns the header as JSON would have it, or `None` if it is malformed.
pub(super) fn decode(mut bytes: &[u8]) -> Option<Value> {
    let rest = &mut bytes;
    let code = i16::from_be_bytes(take(rest)?);
    let [_language] = take(rest)?;
    let version = i16::from_be_bytes(take(rest)?);
    let opaque = i32::from_be_bytes(take(rest)?);
    let flag = i32::from_be_bytes(take(rest)?);
    let remark = String::from_utf8_lossy(after_length::<4>(rest)?);
    let mut rest = after_length::<4>(rest)?;
    let mut fields = Map::new();
    while !rest.is_empty() {
        let name = String::from_utf8_lossy(after_length::<2>(&mut rest)?);
        let value = String::from_utf8_lossy(after_length::<4>(&mut rest)?);
        fields.insert(name.into_owned(), value.into());
    }
    Some(json!({
        "code": code, "version": version, "opaque": opaque, "flag": flag, "remark": remark,
        "extFields": fields,
    }))
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

/// Takes a length of `N` bytes, and then that many bytes.
fn after_length<'a, const N: usize>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take::<N>(bytes)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
    bytes.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &[u8] = b"\x01\x36\0\x01\xdf\0\0\0\x07\0\0\0\x01\0\0\0\x02no\
                            \0\0\0\x12\0\x01b\0\0\0\x04shop\0\x01e\0\0\0\0";

    #[test]
    fn has_the_fields_of_a_header_in_json() {
        let expected = json!({
            "code": 310, "version": 479, "opaque": 7, "flag": 1, "remark": "no",
            "extFields": { "b": "shop", "e": "" },
        });
        assert_eq!(decode(HEADER), Some(expected));
    }

    #[test]
    fn a_length_beyond_the_end_is_malformed() {
        for length in 0..HEADER.len() {
            assert_eq!(decode(&HEADER[..length]), None, "{length}");
        }
        // The first bytes of the lengths of remark, fields, a name and a value.
        for at in [13, 19, 23, 26] {
            let mut header = HEADER.to_vec();
            header[at] = 0xff;
            assert_eq!(decode(&header), None, "{at}");
        }
    }
}
