//! Bodies without the compression of RocketMQ's clients.

use std::borrow::Cow;

#[cfg(feature = "compression")]
use super::decompress::decompress;
use super::record::sys_flag;
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// Like [`RecordView::content`](crate::RecordView::content), for the copy of a body.
#[doc(hidden)]
pub fn content_of(body: &[u8], sys_flag: i32, offset: PhysicalOffset) -> Result<Cow<'_, [u8]>> {
    content(body, sys_flag, None).map_err(|error| error.at_offset(offset.get()))
}

/// The content of a body, which is the body itself if it is not compressed. With
/// `prefix_bytes`, at most this many bytes of it.
#[inline]
pub(super) fn content(
    body: &[u8],
    sys_flag: i32,
    prefix_bytes: Option<usize>,
) -> Result<Cow<'_, [u8]>> {
    if sys_flag & sys_flag::COMPRESSED == 0 {
        return Ok(Cow::Borrowed(prefix_bytes.and_then(|bytes| body.get(..bytes)).unwrap_or(body)));
    }
    decompress(body, sys_flag, prefix_bytes).map(Cow::Owned).map_err(|source| {
        Error::io("the body cannot be decompressed", source).with_status(Status::Corruption)
    })
}

#[cfg(not(feature = "compression"))]
fn decompress(
    _body: &[u8],
    _sys_flag: i32,
    _prefix_bytes: Option<usize>,
) -> std::io::Result<Vec<u8>> {
    Err(std::io::Error::other("the crate was built without the feature compression"))
}
