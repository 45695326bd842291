//! The fields of frames. Numbers are little-endian.

use std::net::{IpAddr, SocketAddr};

use crate::collections::OrderedMap;
use crate::runtime::error::{Error, Result};
use crate::types::offset::{PhysicalOffset, QueueOffset};
use crate::types::status::Status;

/// Most frames are shorter, so they need only one allocation.
const USUAL_BYTES: usize = 128;

/// A frame that is being written. It begins with 4 bytes for its length.
#[derive(Debug, Clone)]
pub(crate) struct Frame(Vec<u8>);

impl Frame {
    pub(crate) fn new() -> Self {
        let mut frame = Self(Vec::with_capacity(USUAL_BYTES));
        frame.put(&0u32);
        frame
    }

    /// A frame that begins with this value.
    pub(crate) fn of<'a>(value: &impl Wire<'a>) -> Self {
        let mut frame = Self::new();
        frame.put(value);
        frame
    }

    /// Makes room for so many more bytes.
    pub(super) fn reserve(&mut self, bytes: usize) {
        self.0.reserve(bytes);
    }

    #[inline]
    pub(crate) fn put<'a>(&mut self, value: &impl Wire<'a>) {
        value.put(self);
    }

    /// The frame with its length.
    pub(super) fn bytes(&mut self) -> &[u8] {
        let size = self.0.len() - 4;
        if let Some(head) = self.0.first_chunk_mut() {
            *head = u32::try_from(size).unwrap_or(u32::MAX).to_le_bytes();
        }
        &self.0
    }

    /// The fields without the length.
    pub(crate) fn fields(&self) -> &[u8] {
        self.0.get(4..).unwrap_or_default()
    }

    #[inline]
    fn extend(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Writes the values as a list.
    pub(super) fn list<'a, T: Wire<'a>>(&mut self, values: &[T]) {
        self.put(&(values.len() as u32));
        values.iter().for_each(|value| value.put(self));
    }
}

/// The fields of a frame that are not read yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fields<'a>(pub(super) &'a [u8]);

impl<'a> Fields<'a> {
    /// The next field. Fails if there is no such value.
    #[inline]
    pub(crate) fn take<T: Wire<'a>>(&mut self) -> Result<T> {
        T::take(self)
    }

    /// Adds the values of the next field, which is a list.
    pub(super) fn add_list<T: Wire<'a>>(&mut self, values: &mut Vec<T>) -> Result<()> {
        // No memory is taken before the values are there, so a wrong number costs nothing.
        for _ in 0..self.take::<u32>()? {
            values.push(self.take()?);
        }
        Ok(())
    }

    #[inline]
    fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count).ok_or_else(malformed)?;
        self.0 = rest;
        Ok(taken)
    }

    /// Fails if there are more fields.
    pub(crate) fn end(self) -> Result<()> {
        if self.0.is_empty() { Ok(()) } else { Err(malformed()) }
    }
}

/// The error for a frame that no version of cairnlog sends.
#[cold]
pub(crate) fn malformed() -> Error {
    Error::new(Status::Corruption, "another process sent something that is no frame of cairnlog")
}

/// A value in a frame. It can borrow from the frame.
pub(crate) trait Wire<'a>: Sized {
    fn put(&self, frame: &mut Frame);
    fn take(fields: &mut Fields<'a>) -> Result<Self>;
}

/// The rest of a frame. Code that only passes an answer on uses it, and so needs no type parameter.
pub(crate) struct EncodedAnswer(Vec<u8>);

impl EncodedAnswer {
    pub(crate) fn decode<T: for<'a> Wire<'a>>(&self) -> Result<T> {
        Fields(&self.0).take()
    }
}

impl Wire<'_> for EncodedAnswer {
    fn put(&self, frame: &mut Frame) {
        frame.extend(&self.0);
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        Ok(Self(std::mem::take(&mut fields.0).to_vec()))
    }
}

macro_rules! numbers {
    ($($type:ty)*) => {$(
        impl Wire<'_> for $type {
            #[inline]
            fn put(&self, frame: &mut Frame) {
                frame.extend(&self.to_le_bytes());
            }

            #[inline]
            fn take(fields: &mut Fields<'_>) -> Result<Self> {
                let (taken, rest) = fields.0.split_first_chunk().ok_or_else(malformed)?;
                fields.0 = rest;
                Ok(Self::from_le_bytes(*taken))
            }
        }
    )*};
}
numbers!(u8 u32 i32 u64 i64);

impl Wire<'_> for () {
    fn put(&self, _: &mut Frame) {}

    fn take(_: &mut Fields<'_>) -> Result<Self> {
        Ok(())
    }
}

impl Wire<'_> for bool {
    fn put(&self, frame: &mut Frame) {
        frame.put(&u8::from(*self));
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        match fields.take::<u8>()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(malformed()),
        }
    }
}

impl<'a> Wire<'a> for &'a [u8] {
    fn put(&self, frame: &mut Frame) {
        frame.put(&(self.len() as u32));
        frame.extend(self);
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        let count: u32 = fields.take()?;
        fields.bytes(count as usize)
    }
}

impl<'a> Wire<'a> for &'a str {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.as_bytes());
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        std::str::from_utf8(fields.take()?).map_err(|_| malformed())
    }
}

impl Wire<'_> for String {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.as_str());
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        fields.take::<&str>().map(str::to_owned)
    }
}

impl Wire<'_> for SocketAddr {
    fn put(&self, frame: &mut Frame) {
        match self.ip() {
            IpAddr::V4(address) => frame.put(&&address.octets()[..]),
            IpAddr::V6(address) => frame.put(&&address.octets()[..]),
        }
        frame.put(&u32::from(self.port()));
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        let (address, port): (&[u8], u32) = fields.take()?;
        let v4 = || Some(IpAddr::from(<[u8; 4]>::try_from(address).ok()?));
        let v6 = || Some(IpAddr::from(<[u8; 16]>::try_from(address).ok()?));
        let address = v4().or_else(v6);
        let port = u16::try_from(port).ok();
        address.zip(port).map(Self::from).ok_or_else(malformed)
    }
}

impl Wire<'_> for PhysicalOffset {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.get());
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        fields.take().map(Self::new)
    }
}

impl Wire<'_> for QueueOffset {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.get());
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        fields.take().map(Self::new)
    }
}

impl<'a, T: Wire<'a>> Wire<'a> for Option<T> {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.is_some());
        if let Some(value) = self {
            frame.put(value);
        }
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        fields.take::<bool>()?.then(|| fields.take()).transpose()
    }
}

impl<'a, T: Wire<'a>> Wire<'a> for Vec<T> {
    fn put(&self, frame: &mut Frame) {
        frame.list(self);
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        let mut values = Self::new();
        fields.add_list(&mut values).map(|()| values)
    }
}

impl<'a, A: Wire<'a>, B: Wire<'a>> Wire<'a> for (A, B) {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.0);
        frame.put(&self.1);
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        Ok((fields.take()?, fields.take()?))
    }
}

/// A struct with these fields, in this order. The caller imports the names that this uses.
macro_rules! structs {
    ($($type:path { $($field:ident),+ $(,)? })*) => {$(
        impl Wire<'_> for $type {
            fn put(&self, frame: &mut Frame) {
                $(frame.put(&self.$field);)+
            }

            fn take(fields: &mut Fields<'_>) -> Result<Self> {
                $(let $field = fields.take()?;)+
                Ok(Self { $($field),+ })
            }
        }
    )*};
}
pub(crate) use structs;

/// An enum with these values, which have no fields.
macro_rules! choices {
    ($($type:path { $($value:ident),+ $(,)? })*) => {$(
        impl Wire<'_> for $type {
            fn put(&self, frame: &mut Frame) {
                frame.put(&(*self as u8));
            }

            fn take(fields: &mut Fields<'_>) -> Result<Self> {
                let number: u8 = fields.take()?;
                let all = [$(Self::$value),+];
                let found = all.into_iter().find(|value| *value as u8 == number);
                found.ok_or_else($crate::shared::transport::malformed)
            }
        }
    )*};
}
pub(crate) use choices;

impl<'a, K: Wire<'a> + Ord, V: Wire<'a>> Wire<'a> for OrderedMap<K, V> {
    fn put(&self, frame: &mut Frame) {
        frame.put(&(self.len() as u32));
        for (key, value) in self {
            frame.put(key);
            frame.put(value);
        }
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        fields.take::<Vec<(K, V)>>().map(Self::from_iter)
    }
}

impl<const N: usize> Wire<'_> for [u64; N] {
    fn put(&self, frame: &mut Frame) {
        frame.list(self);
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        fields.take::<Vec<u64>>()?.try_into().map_err(|_| malformed())
    }
}

impl<'a, T: Wire<'a>> Wire<'a> for Result<T> {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.is_ok());
        match self {
            Ok(value) => frame.put(value),
            Err(error) => frame.put(error),
        }
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        if fields.take()? { Ok(Ok(fields.take()?)) } else { Ok(Err(fields.take()?)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_arrives_as_it_was() {
        for text in ["10.0.0.1:80", "[fe80::1]:65535"] {
            let sent: SocketAddr = text.parse().unwrap();
            let mut frame = Frame::new();
            frame.put(&sent);
            let mut fields = Fields(&frame.bytes()[4..]);
            assert_eq!(fields.take::<SocketAddr>().unwrap(), sent);
            fields.end().unwrap();
        }
        let mut short = Frame::new();
        let mut port = Frame::new();
        short.put(&(&[1u8, 2, 3][..], 80u32));
        port.put(&(&[1u8, 2, 3, 4][..], 1u32 << 16));
        for mut frame in [short, port] {
            assert!(Fields(&frame.bytes()[4..]).take::<SocketAddr>().is_err());
        }
    }
}
