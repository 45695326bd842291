//! The *content* of a message is its body as it was appended, without compression.

use std::borrow::Cow;

use super::compression::MAX_CONTENT_BYTES;
#[cfg(feature = "compression")]
use super::compressors::{compress, decompress, pad};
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
    let mut content = Vec::new();
    decompress_within_limit(body, sys_flag, prefix_bytes, &mut content)?;
    // A program can keep it for long, and LZ4 makes room for whole blocks.
    content.shrink_to(2 * content.len());
    Ok(Cow::Owned(content))
}

/// Like [`content`], but decompresses into a buffer that the caller can use again.
pub(super) fn content_in<'a>(
    body: &'a [u8],
    sys_flag: i32,
    buffer: &'a mut Vec<u8>,
) -> Result<&'a [u8]> {
    if sys_flag & sys_flag::COMPRESSED == 0 {
        return Ok(body);
    }
    buffer.clear();
    decompress_within_limit(body, sys_flag, None, buffer)?;
    Ok(buffer)
}

/// The system flag that belongs to the content of a record.
#[inline(always)]
pub(super) fn sys_flag_of_content(stored: i32) -> i32 {
    if stored & sys_flag::COMPRESSED == 0 {
        return stored;
    }
    stored & !(sys_flag::COMPRESSED | sys_flag::COMPRESSION_METHOD)
}

fn decompress_within_limit(
    body: &[u8],
    sys_flag: i32,
    prefix_bytes: Option<usize>,
    content: &mut Vec<u8>,
) -> Result<()> {
    let max_bytes = prefix_bytes.unwrap_or(usize::MAX).min(MAX_CONTENT_BYTES + 1);
    decompress(body, sys_flag, max_bytes, content).map_err(not_decompressed)?;
    if content.len() > MAX_CONTENT_BYTES {
        let why = format!("it has more than {MAX_CONTENT_BYTES} bytes");
        return Err(not_decompressed(std::io::Error::other(why)));
    }
    Ok(())
}

/// The content of a body that a program has marked as compressed. Decompresses at most one byte
/// more than `max_bytes`, and returns `None` if the content is that long.
pub(crate) fn content_of_new(
    body: &[u8],
    sys_flag: i32,
    max_bytes: usize,
) -> Result<Option<Vec<u8>>> {
    let mut content = Vec::new();
    decompress(body, sys_flag, max_bytes + 1, &mut content).map_err(|source| {
        let status = match source.kind() {
            std::io::ErrorKind::OutOfMemory => Status::OutOfMemory,
            _ if cfg!(feature = "compression") => Status::InvalidArgument,
            _ => Status::Unsupported,
        };
        let what = format!(
            "sys_flag {sys_flag:#x} marks the body as compressed, but it cannot be decompressed"
        );
        Error::io(what, source).with_status(status)
    })?;
    Ok(Some(content).filter(|content| content.len() <= max_bytes))
}

fn not_decompressed(source: std::io::Error) -> Error {
    // A scan that skips damage must not skip an intact message.
    let status = match source.kind() {
        std::io::ErrorKind::OutOfMemory => Status::OutOfMemory,
        _ => Status::Corruption,
    };
    Error::io("the body cannot be decompressed", source).with_status(status)
}

/// The body for a content, with the method that these bits of a system flag name.
pub(crate) fn compressed(content: &[u8], sys_flag: i32) -> Result<Vec<u8>> {
    compress(content, sys_flag).map_err(not_compressed)
}

/// A compressed body with the same content, and with at least `min_bytes`.
pub(crate) fn padded(body: &[u8], sys_flag: i32, min_bytes: usize) -> Result<Vec<u8>> {
    pad(body, sys_flag, min_bytes).map_err(not_compressed)
}

fn not_compressed(source: std::io::Error) -> Error {
    let status = match source.kind() {
        std::io::ErrorKind::OutOfMemory => Status::OutOfMemory,
        _ if cfg!(feature = "compression") => Status::Internal,
        _ => Status::Unsupported,
    };
    Error::io("the body cannot be compressed", source).with_status(status)
}

#[cfg(not(feature = "compression"))]
fn pad(body: &[u8], sys_flag: i32, _min_bytes: usize) -> std::io::Result<Vec<u8>> {
    compress(body, sys_flag)
}

#[cfg(not(feature = "compression"))]
fn compress(_content: &[u8], _sys_flag: i32) -> std::io::Result<Vec<u8>> {
    Err(std::io::Error::other("the crate was built without the feature compression"))
}

#[cfg(not(feature = "compression"))]
fn decompress(
    body: &[u8],
    sys_flag: i32,
    _max_bytes: usize,
    _content: &mut Vec<u8>,
) -> std::io::Result<()> {
    compress(body, sys_flag).map(drop)
}
