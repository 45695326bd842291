//! Text, bytes and addresses. Each has a pointer and a length, and no terminator.

use std::ffi::{CStr, c_char};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use engine::{Error, Result, Status};

use crate::arguments::{invalid, null_argument, refusal};

/// Text in UTF-8, without a terminator. `CAIRN_STR` and `cairn_str_from` make one.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_str {
    /// The first byte. NULL if there is no text.
    pub data: *const c_char,
    /// The number of bytes.
    pub length: usize,
}

/// Bytes, without a terminator. `CAIRN_BYTES` and `cairn_bytes_from` make them from a text.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_bytes {
    /// The first byte. NULL if there are no bytes.
    pub data: *const u8,
    /// The number of bytes.
    pub length: usize,
}

/// A property of a message. Name and value must not be empty. The name must not contain the bytes
/// 0x01 and 0x02, the value not 0x02.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_property {
    /// The name.
    pub name: cairn_str,
    /// The value.
    pub value: cairn_str,
}

/// The address of a producer or a store.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub struct cairn_host {
    /// The IP address in network byte order. IPv4 uses the first four bytes.
    pub address: [u8; 16],
    /// 4 for IPv4, 16 for IPv6, 0 for no address.
    pub address_length: u32,
    /// The port, from 0 to 65535.
    pub port: u32,
}

/// The address that the caller gets for these bytes. An empty slice can have the address 1, and
/// Go's runtime ends the process if it finds such a pointer on a stack.
#[inline(always)]
fn address_of(bytes: &[u8]) -> *const u8 {
    if bytes.is_empty() { c"".as_ptr().cast() } else { bytes.as_ptr() }
}

impl cairn_str {
    /// A view of text that something else owns.
    pub(crate) fn of(text: &[u8]) -> Self {
        Self { data: address_of(text).cast(), length: text.len() }
    }

    /// A view of a text or a path, if there is one.
    pub(crate) fn of_optional(text: Option<&(impl AsRef<std::ffi::OsStr> + ?Sized)>) -> Self {
        text.map_or(Self::ABSENT, |text| Self::of(text.as_ref().as_encoded_bytes()))
    }

    /// No text.
    pub(crate) const ABSENT: Self = Self { data: std::ptr::null(), length: 0 };

    /// The bytes of the text.
    ///
    /// # Safety
    ///
    /// - `data` is readable for `length` bytes during `'a`.
    pub(crate) unsafe fn bytes<'a>(self, name: &str) -> Result<&'a [u8]> {
        // SAFETY: the caller gives the same guarantee.
        unsafe { array(self.data.cast(), self.length, name) }
    }

    /// The text. An error with the given status if it is not UTF-8.
    ///
    /// # Safety
    ///
    /// - `data` is readable for `length` bytes during `'a`.
    pub(crate) unsafe fn text<'a>(self, name: &str, illegal: Status) -> Result<&'a str> {
        // SAFETY: the caller gives the same guarantee.
        let bytes = unsafe { self.bytes(name) }?;
        // For a short text, this check takes a fraction of the time of the general one.
        if bytes.is_ascii() {
            // SAFETY: ASCII is UTF-8.
            return Ok(unsafe { std::str::from_utf8_unchecked(bytes) });
        }
        std::str::from_utf8(bytes).map_err(|error| {
            Error::new(illegal, format!("{name} is no UTF-8")).at_offset(error.valid_up_to() as u64)
        })
    }

    /// The text. `None` if it is empty.
    ///
    /// # Safety
    ///
    /// - `data` is readable for `length` bytes during `'a`.
    #[inline]
    pub(crate) unsafe fn optional<'a>(
        self,
        name: &str,
        illegal: Status,
    ) -> Result<Option<&'a str>> {
        if self.length == 0 {
            return Ok(None);
        }
        // SAFETY: the caller gives the same guarantee.
        let text = unsafe { self.text(name, illegal) }?;
        Ok((!text.is_empty()).then_some(text))
    }
}

impl cairn_bytes {
    /// A view of bytes that something else owns.
    pub(crate) fn of(bytes: &[u8]) -> Self {
        Self { data: address_of(bytes), length: bytes.len() }
    }

    /// The bytes.
    ///
    /// # Safety
    ///
    /// - `data` is readable for `length` bytes during `'a`.
    #[inline]
    pub(crate) unsafe fn bytes<'a>(self, name: &str) -> Result<&'a [u8]> {
        // SAFETY: the caller gives the same guarantee.
        unsafe { array(self.data, self.length, name) }
    }
}

/// The elements of a caller's array. Empty if `length` is zero.
///
/// # Safety
///
/// - `data` is aligned and readable for `length` elements during `'a`.
#[inline(always)]
pub(crate) unsafe fn array<'a, T>(data: *const T, length: usize, name: &str) -> Result<&'a [T]> {
    if length == 0 {
        return Ok(&[]);
    }
    if data.is_null() {
        return Err(refusal(move || {
            invalid(format!("{name} is null, but its length is {length}"))
        }));
    }
    let max = isize::MAX as usize / size_of::<T>().max(1);
    if length > max {
        return Err(refusal(move || {
            invalid(format!("the length of {name} exceeds the memory"))
                .expected(format!("at most {max}"), length)
        }));
    }
    // SAFETY: the pointer is not null, and the length was checked. The caller guarantees that the
    // array is aligned and readable.
    Ok(unsafe { std::slice::from_raw_parts(data, length) })
}

impl cairn_host {
    /// The address. `None` if there is none.
    #[inline(always)]
    pub(crate) fn socket_address(&self, name: &str) -> Result<Option<SocketAddr>> {
        let [a, b, c, d, ..] = self.address;
        let address = match self.address_length {
            0 => return Ok(None),
            4 => IpAddr::V4(Ipv4Addr::new(a, b, c, d)),
            16 => IpAddr::V6(Ipv6Addr::from(self.address)),
            other => {
                return Err(refusal(move || {
                    invalid(format!("address_length of {name} is wrong"))
                        .expected("0, 4 or 16", other)
                }));
            }
        };
        let given = self.port;
        let port = u16::try_from(given).map_err(|_| {
            refusal(move || {
                invalid(format!("the port of {name} is wrong")).expected("0 to 65535", given)
            })
        })?;
        Ok(Some(SocketAddr::new(address, port)))
    }
}

impl From<SocketAddr> for cairn_host {
    #[inline(always)]
    fn from(host: SocketAddr) -> Self {
        let mut address = [0; 16];
        let address_length = match host.ip() {
            IpAddr::V4(ip) => {
                let octets = ip.octets();
                address[..4].copy_from_slice(&octets);
                4
            }
            IpAddr::V6(ip) => {
                address = ip.octets();
                16
            }
        };
        Self { address, address_length, port: u32::from(host.port()) }
    }
}

/// Makes a `cairn_str` from a text that ends with a zero byte, such as an element of `argv`. NULL
/// gives an empty text.
///
/// # Safety
/// `text` stays valid for as long as you use the result, which points into it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_str_from(text: *const c_char) -> cairn_str {
    value!(cairn_str::ABSENT, {
        if text.is_null() {
            return None;
        }
        // SAFETY: the text is not null, so the caller guarantees that it has a terminator.
        let text = unsafe { CStr::from_ptr(text) };
        Some(cairn_str { data: text.as_ptr(), length: text.count_bytes() })
    })
}

/// Makes a `cairn_bytes` from a text that ends with a zero byte, which is not included. NULL gives
/// no bytes. For binary data, set `data` and `length` yourself.
///
/// # Safety
/// `text` stays valid for as long as you use the result, which points into it. Do not pass the
/// result to `cairn_bytes_free`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_bytes_from(text: *const c_char) -> cairn_bytes {
    // SAFETY: the caller gives the same guarantee.
    let text = unsafe { cairn_str_from(text) };
    cairn_bytes { data: text.data.cast(), length: text.length }
}

/// The size of a message id with its terminator.
const MESSAGE_ID_CAPACITY: usize = 57;

/// Writes a message id and a terminator to the caller's buffer.
///
/// # Safety
///
/// - `out_text` is null or writable for `capacity` bytes.
pub(crate) unsafe fn write_text(id: &str, out_text: *mut c_char, capacity: usize) -> Result<()> {
    if out_text.is_null() {
        return Err(null_argument("out_text"));
    }
    if capacity < MESSAGE_ID_CAPACITY || id.len() >= capacity {
        return Err(invalid("the buffer is too small")
            .expected(format!("at least {MESSAGE_ID_CAPACITY} bytes"), capacity));
    }
    let text = out_text.cast::<u8>();
    // SAFETY: the buffer is longer than the text. It belongs to the caller, so they do not overlap.
    unsafe { std::ptr::copy_nonoverlapping(id.as_ptr(), text, id.len()) };
    let end = text.wrapping_add(id.len());
    // SAFETY: the byte after the text is inside the buffer.
    unsafe { end.write(0) };
    Ok(())
}
