//! A *pack* is an ordinary message whose content is the [items of a batch](super::batch). A
//! property marks it, and another one tells whether its messages have keys and tags. `unpack.rs`
//! takes it apart.

use std::borrow::Cow;

use super::batch::{BatchItem, BatchItems, common_key};
use super::compression::MAX_CONTENT_BYTES;
use super::content::content;
use super::properties::{
    MAX_PROPERTIES_BYTES, PACK_MARK, PROPERTY_KEYS, PROPERTY_PACK, PROPERTY_TAGS,
    PROPERTY_UNIQUE_KEY, PropertyIter, split_keys,
};
use super::record::{RecordLayout, sys_flag};
use super::{RecordView, java_hash};
use crate::collections::Sort;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Compression, EncodedBatch, Message};
use crate::types::status::Status;

/// The limit for all records of one pack. Each repeats the properties of the pack, so a small
/// content could otherwise fill the memory.
pub(super) const MAX_UNPACKED_BYTES: usize = MAX_CONTENT_BYTES + MAX_CONTENT_BYTES / 2;
/// What a new pack must leave of that limit for each message: its head and topic, and the
/// properties that the store adds to a job.
const SPARE_BYTES: usize = 1024;
/// No pack that an append takes has more messages.
pub const MAX_PACKED_MESSAGES: u64 = (MAX_UNPACKED_BYTES / SPARE_BYTES) as u64;

impl EncodedBatch<'_> {
    /// Calls `append` with the message that is the pack of this batch.
    #[doc(hidden)]
    pub fn with_pack<T>(
        &self,
        compression: Compression,
        append: impl FnOnce(&Message<'_>) -> Result<T>,
    ) -> Result<T> {
        let others = self.shared.properties.iter().filter(|(name, _)| *name != PROPERTY_PACK);
        let properties: Vec<_> = others.copied().chain([(PROPERTY_PACK, PACK_MARK)]).collect();
        let items = self.items_as_body()?;
        let pack = Message { body: &items, properties: &properties, ..self.shared };
        // The append would take these items for an ordinary body.
        if has_inherited_mark(&pack) {
            check_pack(&items, 0)?;
        }
        append(&pack.compression(compression))
    }
}

#[inline]
pub(crate) fn has_pack_mark(message: &Message<'_>) -> bool {
    message.properties.contains(&(PROPERTY_PACK, PACK_MARK))
}

/// The hash of the key that chooses the queue of a message: its first one. A pack without keys
/// takes the first key of its messages, if all have the same one. Of a compressed pack, this reads
/// at most `max_bytes`, because the append has not yet checked its size.
pub fn queue_key_hash(message: &Message<'_>, max_bytes: u32) -> Option<u32> {
    let hash = |key: &str| java_hash(key).unsigned_abs();
    if !message.keys.is_empty() || !has_pack_mark(message) {
        return message.keys.first().copied().map(hash);
    }
    let prefix_bytes = message.is_compressed().then_some(max_bytes as usize);
    common_key(&content(message.body, message.sys_flag, prefix_bytes).ok()?).map(hash)
}

/// Whether a message has the mark only because a program has passed on the properties of a pack
/// with another body. A body that begins with an item or is compressed is meant as a pack, and so
/// is that of a copied record.
pub(crate) fn has_inherited_mark(message: &Message<'_>) -> bool {
    has_pack_mark(message)
        && !message.is_copy_of_record()
        && !message.is_compressed()
        && !matches!(BatchItems::new(message.body).next(), Some(Ok(_)))
}

/// Refuses a message of a batch that has the mark, because nothing checks that it is a pack.
pub(crate) fn check_unmarked(shared: &Message<'_>, item: &BatchItem<'_>) -> Result<()> {
    let own = PropertyIter::new(item.properties).find(PROPERTY_PACK);
    if has_pack_mark(shared) || own == Some(PACK_MARK.as_bytes()) {
        let what = format!("a message of a batch cannot have the property {PROPERTY_PACK}");
        return Err(Error::new(Status::BatchIllegal, what));
    }
    Ok(())
}

/// What a new pack tells about its messages, so that a read need not unpack it.
#[derive(Debug)]
pub(crate) struct Summary<'a> {
    pub(crate) count: usize,
    has_keys: bool,
    has_tags: bool,
    /// The tag that they all have.
    pub(crate) tag: Option<&'a str>,
}

impl Summary<'_> {
    /// The value of [`PROPERTY_PACK_HAS`](super::properties::PROPERTY_PACK_HAS) for a pack with
    /// this tag.
    pub(crate) fn mark(&self, tag: Option<&str>) -> &'static str {
        match (self.has_keys, self.has_tags && (self.tag.is_none() || self.tag != tag)) {
            (false, false) => "-",
            (false, true) => "t",
            (true, false) => "k",
            (true, true) => "kt",
        }
    }
}

/// Fails if a scan could not unpack a new message that has the mark. `items` is its content, and
/// `shared_bytes` the size of its encoded properties.
pub(crate) fn check_pack(items: &[u8], shared_bytes: usize) -> Result<Summary<'_>> {
    if items.is_empty() {
        return Err(Error::new(Status::BatchIllegal, "the pack has no messages"));
    }
    let mut count = 0;
    let mut unpacked_bytes = items.len();
    let mut has_keys = false;
    let mut has_tags = false;
    let mut tag = None;
    for item in BatchItems::new(items) {
        let item = item.map_err(|error| {
            Error::new(Status::BatchIllegal, format!("the pack is not valid: {error}"))
        })?;
        count += 1;
        if item.properties.len() + shared_bytes > MAX_PROPERTIES_BYTES {
            let what = "with those of its pack, a message has too many properties";
            return Err(Error::new(Status::BatchIllegal, what));
        }
        unpacked_bytes = unpacked_bytes.saturating_add(shared_bytes + SPARE_BYTES);
        let mut own_tag = None;
        if !item.properties.is_empty() {
            has_keys = has_keys || keys_in(item.properties).next().is_some();
            own_tag = PropertyIter::new(item.properties).find(PROPERTY_TAGS);
        }
        has_tags |= own_tag.is_some();
        tag = own_tag.filter(|_| count == 1 || own_tag == tag);
    }
    if unpacked_bytes > MAX_UNPACKED_BYTES {
        let what = "the pack has too many messages to be unpacked in memory";
        return Err(Error::new(Status::BatchIllegal, what).advise("make several packs"));
    }
    Ok(Summary { count, has_keys, has_tags, tag: tag.and_then(|tag| str::from_utf8(tag).ok()) })
}

/// The unique key and the other keys in encoded properties.
pub(super) fn keys_in(encoded: &[u8]) -> impl Iterator<Item = &[u8]> {
    let value = |name| PropertyIter::new(encoded).find(name);
    value(PROPERTY_UNIQUE_KEY).into_iter().chain(split_keys(value(PROPERTY_KEYS).unwrap_or(&[])))
}

/// False for most records that are neither compressed nor a pack or an inner batch. It reads no
/// property: an uncompressed pack begins with the size of an item.
#[inline(always)]
pub(crate) fn may_be_packed(record: &[u8], layout: RecordLayout) -> bool {
    // The lengths of the topic and the properties follow even the shortest body.
    let start = layout.body_start as usize;
    let first = record.get(start..start + 4).and_then(<[u8]>::first_chunk);
    first.is_some_and(|size| u32::from_be_bytes(*size).wrapping_sub(1) < layout.body_bytes)
        || layout.sys_flag & (sys_flag::COMPRESSED | sys_flag::INNER_BATCH) != 0
}

impl RecordView<'_> {
    /// Whether the record is a whole pack or inner batch.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn is_pack(&self) -> bool {
        may_be_packed(self.bytes(), self.layout()) && self.tagging().has_items()
    }

    /// Whether it is one that this build can decompress.
    #[inline]
    pub(crate) fn is_readable_pack(&self) -> bool {
        self.is_pack() && (cfg!(feature = "compression") || !self.is_compressed())
    }

    /// The number of messages in a pack or an inner batch. `None` for any other record, and if it
    /// cannot be taken apart.
    #[doc(hidden)]
    #[must_use]
    pub fn packed_count(&self) -> Option<usize> {
        let content = self.is_pack().then(|| self.content().ok())??;
        BatchItems::new(&content).try_fold(0, |count, item| item.ok().map(|_| count + 1))
    }

    /// Fails for a pack or an inner batch, whose content is no text.
    #[doc(hidden)]
    pub fn check_is_text(&self) -> Result<()> {
        if !self.is_pack() {
            return Ok(());
        }
        let error = Error::new(Status::InvalidArgument, "this is a pack of messages, and no text");
        Err(error.at_offset(self.physical_offset().get()).advise("unpack() gives its messages"))
    }

    /// Shows the keys of the messages in a pack or an inner batch, each once and in the order of
    /// their bytes. Leaves out the record's own keys. A damaged pack has those before its damage.
    #[doc(hidden)]
    #[inline]
    pub fn for_each_packed_key(&self, see: &mut dyn FnMut(&[u8])) {
        let Some(content) = self.keyed_content() else { return };
        let own = keys_in(self.own_properties_raw()).map(|key| (key, false));
        let mut keys: Vec<_> = own.chain(keys_of_items(&content).map(|key| (key, true))).collect();
        keys.order_by(|key| *key);
        keys.dedup_by_key(|(key, _)| *key);
        keys.into_iter().filter(|(_, is_packed)| *is_packed).for_each(|(key, _)| see(key));
    }

    /// Whether this is one of the keys under which the key index has the record: one of its own, or
    /// one of a message in it.
    #[doc(hidden)]
    #[must_use]
    pub fn is_found_by(&self, key: &str) -> bool {
        let has_it = |content: &[u8]| keys_of_items(content).any(|one| one == key.as_bytes());
        self.has_own_key(key) || self.keyed_content().is_some_and(|content| has_it(&content))
    }

    /// Whether this is one of the keys of the record itself, or its unique key.
    #[doc(hidden)]
    #[must_use]
    pub fn has_own_key(&self, key: &str) -> bool {
        keys_in(self.own_properties_raw()).any(|one| one == key.as_bytes())
    }

    #[inline]
    pub(crate) fn may_have_packed_keys(&self) -> bool {
        may_be_packed(self.bytes(), self.layout()) && self.tagging().may_have(b'k')
    }

    #[inline]
    fn keyed_content(&self) -> Option<Cow<'_, [u8]>> {
        self.may_have_packed_keys().then(|| self.content().ok())?
    }
}

fn keys_of_items(items: &[u8]) -> impl Iterator<Item = &[u8]> {
    BatchItems::new(items).map_while(Result::ok).flat_map(|item| keys_in(item.properties))
}
