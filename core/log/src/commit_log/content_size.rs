//! Limits the content of a body that is compressed, or is to be.

use std::borrow::Cow;

use crate::files::codec::compression::MAX_CONTENT_BYTES;
use crate::files::codec::content::content_of_new;
use crate::files::codec::record::sys_flag::COMPRESSED;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The advice for a message that is too large.
pub const RAISE_SIZE: &str = "set a larger max_message_size_bytes";

/// The content of a new message. If its body is marked as compressed, fails unless each reader can
/// decompress it to at most `max_bytes`.
pub(super) fn checked_content(body: &[u8], sys_flag: i32, max_bytes: u32) -> Result<Cow<'_, [u8]>> {
    if sys_flag & COMPRESSED == 0 || body.is_empty() {
        return Ok(Cow::Borrowed(body));
    }
    let max = MAX_CONTENT_BYTES.min(max_bytes as usize);
    match content_of_new(body, sys_flag, max)? {
        None => Err(too_large("the body is too large when it is decompressed", max, "more")),
        Some(content) if content.is_empty() => {
            Err(Error::new(Status::BodyEmpty, "the compressed body has no content"))
        }
        Some(content) => Ok(Cow::Owned(content)),
    }
}

pub(super) fn check_content_size(bytes: usize, max_bytes: u32) -> Result<()> {
    let max = MAX_CONTENT_BYTES.min(max_bytes as usize);
    if bytes <= max {
        return Ok(());
    }
    Err(too_large("the body is too large before its compression", max, &bytes.to_string()))
}

fn too_large(what: &'static str, max: usize, found: &str) -> Error {
    let error =
        Error::new(Status::BodyTooLarge, what).expected(format!("at most {max} bytes"), found);
    if max < MAX_CONTENT_BYTES { error.advise(RAISE_SIZE) } else { error }
}
