//! The step before an append that compresses a body, and checks a pack or a body that is compressed
//! already. After it, the message is an ordinary one, which each leader and each broker takes.
//!
//! The body of a pack gets at least one byte for each of its messages, so that each of them can
//! have a physical offset inside the record.

use std::borrow::Cow;

use super::build_record::properties_of;
use super::content_size::{check_content_size, checked_content};
use crate::files::codec::content::{compressed, padded};
use crate::files::codec::pack::{check_pack, has_inherited_mark, has_pack_mark};
use crate::files::codec::properties::{PROPERTY_PACK, PROPERTY_PACK_HAS, PROPERTY_TAGS};
use crate::files::codec::record::sys_flag::COMPRESSION_METHOD;
use crate::runtime::error::Result;
use crate::types::message::{Compression, Message};

/// A message with the body that the log gets.
#[derive(Debug)]
pub struct StoredBody<'m> {
    message: Message<'m>,
    body: Cow<'m, [u8]>,
    properties: Cow<'m, [(&'m str, &'m str)]>,
    /// The tag that a pack takes from its messages.
    shared_tag: Option<String>,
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
        let mut shared_tag = None;
        let mut packed_messages = 0;
        if has_inherited_mark(&message) {
            // After the compression, the mark would count.
            properties.to_mut().retain(|(name, _)| *name != PROPERTY_PACK);
        } else if has_pack_mark(&message) {
            let summary = check_pack(&content, properties_of(&message, &[]).length())?;
            let as_property = properties.iter().rfind(|(name, _)| *name == PROPERTY_TAGS);
            let own_tag = message.tag.or(as_property.map(|(_, tag)| *tag));
            shared_tag = summary.tag.filter(|_| own_tag.is_none()).map(str::to_owned);
            properties.to_mut().retain(|(name, _)| *name != PROPERTY_PACK_HAS);
            properties.to_mut().push((PROPERTY_PACK_HAS, summary.mark(own_tag.or(summary.tag))));
            packed_messages = summary.count;
        }
        if compresses && !body.is_empty() {
            let smaller = compressed(&body, method)?;
            if smaller.len() < body.len() {
                body = Cow::Owned(smaller);
                message.sys_flag = message.sys_flag & !COMPRESSION_METHOD | method;
            }
        }
        // Only a compressed body can be so short.
        if body.len() < packed_messages {
            body = Cow::Owned(padded(&body, message.sys_flag, packed_messages)?);
        }
        Ok(Self { message, body, properties, shared_tag })
    }

    pub fn message(&self) -> Message<'_> {
        let tag = self.shared_tag.as_deref().or(self.message.tag);
        Message { tag, body: &self.body, properties: &self.properties, ..self.message }
    }
}
