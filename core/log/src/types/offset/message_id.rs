//! RocketMQ's `offsetMsgId`: store host, port and physical offset in upper-case hex.

use std::net::SocketAddr;

use super::host::{EncodedHost, decode_host};
use crate::types::offset::PhysicalOffset;

const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
const MAX_ID_DIGITS: usize = 56;

/// Encodes the id: 32 characters for an IPv4 host, 56 for IPv6.
pub fn offset_message_id(store_host: SocketAddr, offset: PhysicalOffset) -> String {
    let host = EncodedHost::new(store_host);
    let mut id = [0; MAX_ID_DIGITS];
    let offset = offset.get().to_be_bytes();
    let (of_host, rest) = id.split_at_mut(2 * host.as_bytes().len());
    for (digits, bytes) in [(of_host, host.as_bytes()), (rest, &offset)] {
        for (pair, byte) in digits.as_chunks_mut().0.iter_mut().zip(bytes) {
            *pair = [byte >> 4, byte & 15].map(|half| DIGITS[usize::from(half)]);
        }
    }
    let id = &id[..2 * (host.as_bytes().len() + offset.len())];
    str::from_utf8(id).unwrap_or_default().to_owned()
}

/// Reads the address of the store and the physical offset from RocketMQ's `offsetMsgId`. `None` if
/// the text is not such an id.
///
/// ```
/// let (host, offset) = cairnlog_log::decode_offset_message_id("0A00000100002A9F0000000000000000")
///     .ok_or("not an id")?;
/// assert_eq!(host.to_string(), "10.0.0.1:10911");
/// assert_eq!(offset.get(), 0);
/// # Ok::<(), &str>(())
/// ```
#[must_use]
pub fn decode_offset_message_id(id: &str) -> Option<(SocketAddr, PhysicalOffset)> {
    if id.len() != 32 && id.len() != MAX_ID_DIGITS {
        return None;
    }
    let mut bytes = [0; MAX_ID_DIGITS / 2];
    let half = |digit: u8| char::from(digit).to_digit(16).map(|value| value as u8);
    for (byte, [high, low]) in bytes.iter_mut().zip(id.as_bytes().as_chunks().0) {
        *byte = half(*high)? << 4 | half(*low)?;
    }
    let (host, offset) = bytes[..id.len() / 2].split_at(id.len() / 2 - 8);
    let offset = i64::from_be_bytes(offset.try_into().ok()?);
    Some((decode_host(host)?, PhysicalOffset::from_i64(offset)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_come_back() {
        for host in ["10.0.0.1:10911", "[2001:db8::7]:10911"] {
            let host: SocketAddr = host.parse().unwrap();
            let offset = PhysicalOffset::new(0x1234_5678_9ABC);
            let id = offset_message_id(host, offset);
            assert_eq!(id.len(), if host.is_ipv4() { 32 } else { 56 });
            assert_eq!(decode_offset_message_id(&id), Some((host, offset)));
        }
        for wrong in
            ["", "0A", "ZA00000100002A9F0000000000000000", "0A00000100002A9FFFFFFFFFFFFFFFFF"]
        {
            assert_eq!(decode_offset_message_id(wrong), None, "{wrong}");
        }
    }
}
