//! Errors in frames. They arrive as they were, so that a caller sees no difference.

use std::borrow::Cow;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::wire::{Fields, Frame, Wire, malformed, structs};
use crate::runtime::error::{Detail, Error, Result};
use crate::sys::path_from_bytes;
use crate::types::status::Status;

structs! {
    Detail { status, what, path, offset, expected, found, appended, os, advice }
}

impl Wire<'_> for Error {
    fn put(&self, frame: &mut Frame) {
        frame.put(&*self.0);
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        Ok(Self(Arc::new(fields.take()?)))
    }
}

impl Wire<'_> for Status {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.code());
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        Self::from_code(fields.take()?).ok_or_else(malformed)
    }
}

impl Wire<'_> for Cow<'static, str> {
    fn put(&self, frame: &mut Frame) {
        frame.put(&&**self);
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        fields.take::<String>().map(Self::Owned)
    }
}

impl Wire<'_> for PathBuf {
    fn put(&self, frame: &mut Frame) {
        frame.put(&self.as_os_str().as_encoded_bytes());
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        fields.take().map(path_from_bytes)
    }
}

/// The error of a system call has a number. Others have a text.
impl Wire<'_> for Arc<io::Error> {
    fn put(&self, frame: &mut Frame) {
        let number = self.raw_os_error();
        frame.put(&number);
        frame.put(&number.map_or_else(|| self.to_string(), |_| String::new()));
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        let (number, text): (Option<i32>, String) = fields.take()?;
        Ok(Self::new(number.map_or_else(|| io::Error::other(text), io::Error::from_raw_os_error)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::Positions;

    #[test]
    fn an_error_arrives_as_it_was() {
        let sent = [
            Error::io("cannot sync", io::Error::from_raw_os_error(5))
                .at_path("a\u{fc}/log")
                .at_offset(7),
            Error::io("cannot read", io::Error::other("odd")).advise("look"),
            Error::new(Status::Corruption, "bad magic").expected(1, 2),
        ];
        for error in sent {
            let mut frame = Frame::new();
            frame.put(&Err::<Positions, _>(error.clone()));
            let mut fields = Fields(&frame.bytes()[4..]);
            let came = fields.take::<Result<Positions>>().unwrap().unwrap_err();
            assert_eq!(format!("{came:?}"), format!("{error:?}"));
            assert_eq!(came.os_code(), error.os_code());
            assert_eq!((came.path(), came.offset()), (error.path(), error.offset()));
        }
    }
}
