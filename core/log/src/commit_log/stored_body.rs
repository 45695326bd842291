//! The step before an append that compresses a body, and checks a pack or a body that is compressed
//! already. After it, the message is an ordinary one, which each leader and each broker takes.

use std::borrow::Cow;

use super::build_record::{RAISE_SIZE, properties_of};
use crate::files::codec::compression::MAX_CONTENT_BYTES;
use crate::files::codec::content::{compressed, content_of_new};
use crate::files::codec::pack::{check_pack, has_inherited_mark, has_pack_mark};
use crate::files::codec::properties::PROPERTY_PACK;
use crate::files::codec::record::sys_flag::{COMPRESSED, COMPRESSION_METHOD};
use crate::runtime::error::{Error, Result};
use crate::types::message::{Compression, Message};
use crate::types::status::Status;

/// A message with the body that the log gets.
#[derive(Debug)]
pub struct StoredBody<'m> {
    message: Message<'m>,
    body: Cow<'m, [u8]>,
    properties: Cow<'m, [(&'m str, &'m str)]>,
}

impl<'m> StoredBody<'m> {
    /// Whether [`StoredBody::of`] has anything to do.
    #[inline]
    pub fn is_needed(message: &Message<'_>) -> bool {
        message.involves_compression() || has_pack_mark(message)
    }

    /// `max_bytes` limits the content of a body that is compressed, or is to be.
    pub fn of(asking: &Message<'m>, max_bytes: u32) -> Result<Self> {
        let mut message = asking.compression(Compression::None);
        let mut body = Cow::Borrowed(message.body);
        let method = asking.compression.stored_bits();
        let compresses = method != 0 && !message.is_compressed();
        if compresses {
            check_content_size(body.len(), max_bytes)?;
        }
        let content = checked_content(message.body, message.sys_flag, max_bytes)?;
        let mut properties = Cow::Borrowed(message.properties);
        if has_inherited_mark(&message) {
            // After the compression, the mark would count.
            properties.to_mut().retain(|(name, _)| *name != PROPERTY_PACK);
        } else if has_pack_mark(&message) {
            check_pack(&content, properties_of(&message, &[]).length())?;
        }
        if compresses && !body.is_empty() {
            let smaller = compressed(&body, method)?;
            if smaller.len() < body.len() {
                body = Cow::Owned(smaller);
                message.sys_flag = message.sys_flag & !COMPRESSION_METHOD | method;
            }
        }
        Ok(Self { message, body, properties })
    }

    pub fn message(&self) -> Message<'_> {
        Message { body: &self.body, properties: &self.properties, ..self.message }
    }
}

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

fn check_content_size(bytes: usize, max_bytes: u32) -> Result<()> {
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
