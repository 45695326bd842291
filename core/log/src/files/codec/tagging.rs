//! What a record tells about the tags of its messages, before or after it is stored.

use super::properties::{
    PACK_MARK, PROPERTY_PACK, PROPERTY_PACK_HAS, PROPERTY_TAGS, PropertyIter, PropertySource,
};

/// The tag of a record, and whether messages inside it can have others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tagging<'a> {
    pub(crate) tag: Option<&'a [u8]>,
    is_pack: bool,
    is_inner_batch: bool,
    /// What a pack says of its messages. An inner batch does not, nor does a pack of version 0.6.
    pack_has: Option<&'a [u8]>,
}

impl<'a> Tagging<'a> {
    #[inline(always)]
    pub(super) fn of_new(properties: &PropertySource<'a>, is_inner_batch: bool) -> Self {
        let mut tagging = Self::of_encoded(properties.raw, is_inner_batch);
        for (name, value) in properties.pairs.iter().filter(|(_, value)| !value.is_empty()) {
            tagging.take_in(name.as_bytes(), value.as_bytes());
        }
        Self { tag: properties.tag.map(str::as_bytes).or(tagging.tag), ..tagging }
    }

    #[inline(always)]
    pub(super) fn of_encoded(properties: &'a [u8], is_inner_batch: bool) -> Self {
        let mut tagging = Self { is_inner_batch, ..Self::default() };
        if !properties.is_empty() {
            PropertyIter::new(properties).for_each(|(name, value)| tagging.take_in(name, value));
        }
        tagging
    }

    /// Of two properties with one name, the later one counts.
    #[inline(always)]
    fn take_in(&mut self, name: &[u8], value: &'a [u8]) {
        if name == PROPERTY_TAGS.as_bytes() {
            self.tag = Some(value);
        } else if name == PROPERTY_PACK.as_bytes() {
            self.is_pack = value == PACK_MARK.as_bytes();
        } else if name == PROPERTY_PACK_HAS.as_bytes() {
            self.pack_has = Some(value);
        }
    }

    /// Whether a message inside the record can have another tag than the record.
    #[inline(always)]
    pub(crate) fn may_have_other_tags(&self) -> bool {
        self.may_have(b't')
    }

    /// Whether the record has messages inside it, and does not deny a letter of
    /// [`PROPERTY_PACK_HAS`] for them.
    #[inline(always)]
    pub(super) fn may_have(&self, letter: u8) -> bool {
        self.is_inner_batch || self.is_pack && self.pack_has.is_none_or(|it| it.contains(&letter))
    }

    /// Whether the content of the record is the items of a batch.
    #[inline(always)]
    pub(crate) fn has_items(&self) -> bool {
        self.is_pack || self.is_inner_batch
    }
}
