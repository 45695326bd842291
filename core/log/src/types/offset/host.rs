//! Host addresses: 4 or 16 address bytes in network order, then the port as an i32.

use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::SystemTime;

/// Bytes of an IPv4 host.
pub(crate) const IPV4_HOST_BYTES: usize = 8;
/// Bytes of an IPv6 host.
pub(crate) const IPV6_HOST_BYTES: usize = 20;

/// The port on which a broker listens by default.
const BROKER_PORT: u16 = 10911;

/// The value of the option `store_host` with which each opening draws the host.
pub(crate) const UNNAMED_HOST: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// The store host of a store whose program names none. Its address is one of 127.0.0.0/8, so on
/// Linux its ids lead RocketMQ's clients to a broker on their own machine.
pub(crate) fn own_host(address: Ipv4Addr) -> SocketAddr {
    SocketAddr::from((address, BROKER_PORT))
}

/// A random address for [`own_host`], other than `last` and 127.0.0.1, which programs name.
pub(crate) fn draw_address(last: Option<Ipv4Addr>) -> Ipv4Addr {
    loop {
        // Children made by `fork` have the same random state.
        let random = RandomState::new().hash_one((std::process::id(), SystemTime::now()));
        let [second, third, fourth, ..] = random.to_le_bytes();
        let address = Ipv4Addr::new(127, second, third, fourth);
        if Some(address) != last && address != Ipv4Addr::LOCALHOST {
            return address;
        }
    }
}

/// Whether a store host has an address that [`draw_address`] can return.
pub(crate) fn is_drawn(host: SocketAddr) -> bool {
    let IpAddr::V4(address) = host.ip() else { return false };
    host.port() == BROKER_PORT && address.is_loopback() && address != Ipv4Addr::LOCALHOST
}

/// A host address in its stored form: 8 bytes for IPv4, 20 for IPv6.
#[derive(Debug, Clone, Copy)]
pub struct EncodedHost {
    bytes: [u8; IPV6_HOST_BYTES],
    length: u8,
}

impl EncodedHost {
    pub fn new(address: SocketAddr) -> Self {
        let mut bytes = [0; IPV6_HOST_BYTES];
        let split = match address.ip() {
            IpAddr::V4(ip) => {
                bytes[..4].copy_from_slice(&ip.octets());
                4
            }
            IpAddr::V6(ip) => {
                bytes[..16].copy_from_slice(&ip.octets());
                16
            }
        };
        bytes[split..split + 4].copy_from_slice(&u32::from(address.port()).to_be_bytes());
        Self { bytes, length: split as u8 + 4 }
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.length)]
    }

    /// The stored bytes of an IPv4 host. `None` for IPv6.
    #[inline]
    pub(crate) fn as_ipv4(&self) -> Option<[u8; IPV4_HOST_BYTES]> {
        if self.is_ipv6() { None } else { self.bytes.first_chunk().copied() }
    }

    pub(crate) fn is_ipv6(&self) -> bool {
        usize::from(self.length) == IPV6_HOST_BYTES
    }
}

/// Decodes a host of 8 or 20 bytes. `None` for any other length. The stored port has 32 bits, of
/// which only the lower 16 are used.
#[inline]
pub(crate) fn decode_host(bytes: &[u8]) -> Option<SocketAddr> {
    let (address, port) = bytes.split_at_checked(bytes.len().checked_sub(4)?)?;
    let port = u32::from_be_bytes(port.try_into().ok()?);
    let ip = match address.len() {
        4 => IpAddr::V4(Ipv4Addr::from(<[u8; 4]>::try_from(address).ok()?)),
        16 => IpAddr::V6(Ipv6Addr::from(<[u8; 16]>::try_from(address).ok()?)),
        _ => return None,
    };
    Some(SocketAddr::new(ip, (port & 0xFFFF) as u16))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_come_back() {
        for text in ["192.168.1.10:50123", "[2001:db8::1]:65535", "0.0.0.0:0"] {
            let address: SocketAddr = text.parse().unwrap();
            let host = EncodedHost::new(address);
            assert_eq!(host.is_ipv6(), address.is_ipv6());
            assert_eq!(decode_host(host.as_bytes()), Some(address));
        }
        let host = EncodedHost::new("192.168.1.10:50123".parse().unwrap());
        assert_eq!(host.as_bytes(), [0xC0, 0xA8, 1, 10, 0, 0, 0xC3, 0xCB]);
        assert_eq!(decode_host(&[1, 2, 3]), None);
    }
}
