//! To *unpack* a [pack](super::pack), an inner batch or a compressed message is to build a record
//! in memory for each of its messages. So views and bindings read these like any others.
//!
//! Message number `i` has the physical offset of the stored record plus `i`, and the last one ends
//! where that record does. If a record has fewer bytes than messages, they all share its offset.
//! An [`Origin`] takes the place of the prepared transaction offset.

use std::ops::Range;

use super::RecordView;
use super::batch::{BatchItem, BatchItems};
use super::content::content_in;
use super::origin::Origin;
use super::pack::{MAX_UNPACKED_BYTES, keys_in};
use super::properties::{
    NAME_VALUE_SEPARATOR, PROPERTY_INNER_BASE, PROPERTY_INNER_NUM, PROPERTY_KEYS, PROPERTY_PACK,
    PROPERTY_PACK_HAS, PROPERTY_SEPARATOR, PROPERTY_TAGS, PropertyIter,
};
use super::record::{RecordLayout, at, masked_crc, sys_flag};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The bits of a system flag that describe the stored body.
const BITS_OF_BODY: i32 = sys_flag::COMPRESSED
    | sys_flag::COMPRESSION_METHOD
    | sys_flag::NEED_UNWRAP
    | sys_flag::INNER_BATCH;
/// The properties that do so.
const PROPERTIES_OF_BODY: [&str; 4] =
    [PROPERTY_PACK, PROPERTY_PACK_HAS, PROPERTY_INNER_NUM, PROPERTY_INNER_BASE];
/// Records share an allocation of at most this size, unless one is larger. So a message that a
/// program keeps does not keep its pack.
const CHUNK_BYTES: usize = 4 << 10;

/// A stored record that is taken apart. It needs no log file, and can be loaded again, which keeps
/// its memory.
#[derive(Debug, Default)]
pub(crate) struct Pack {
    /// Where the stored record is in the log.
    range: Range<u64>,
    template: Template,
    content: Vec<u8>,
    items: Vec<Item>,
    /// The numbers of the messages that are wanted. They ascend.
    selected: Vec<u32>,
}

/// Where a message is in the content.
#[derive(Debug, Clone)]
struct Item {
    flag: i32,
    body: Range<u32>,
    properties: Range<u32>,
}

impl Item {
    /// The caller has checked that the content has less than 4 GiB.
    #[inline]
    fn within(content: &[u8], item: BatchItem<'_>) -> Self {
        let range_of = |part: &[u8]| {
            let start = part.as_ptr().addr() - content.as_ptr().addr();
            start as u32..(start + part.len()) as u32
        };
        Self { flag: item.flag, body: range_of(item.body), properties: range_of(item.properties) }
    }
}

#[inline(always)]
fn part<'a>(bytes: &'a [u8], range: &Range<u32>) -> &'a [u8] {
    &bytes[range.start as usize..range.end as usize]
}

impl Pack {
    pub(crate) fn of(stored: &RecordView<'_>) -> Result<Self> {
        let mut pack = Self::default();
        pack.load(stored).map(|()| pack)
    }

    /// Takes a record apart, and selects all its messages. After an error, none is selected.
    pub(crate) fn load(&mut self, stored: &RecordView<'_>) -> Result<()> {
        self.selected.clear();
        self.items.clear();
        self.range = stored.physical_offset().get()..stored.end_offset().get();
        self.template.load(stored);
        self.load_items(stored).map_err(|error| error.at_offset(self.range.start))?;
        self.selected.extend(0..self.items.len() as u32);
        Ok(())
    }

    fn load_items(&mut self, stored: &RecordView<'_>) -> Result<()> {
        if !stored.is_compressed() {
            self.content.clear();
            self.content.try_reserve(stored.body().len()).map_err(|_| no_memory())?;
            self.content.extend_from_slice(stored.body());
        } else if cfg!(feature = "compression") {
            content_in(stored.body(), stored.sys_flag(), &mut self.content)?;
        } else {
            let what = "the crate was built without the feature compression";
            return Err(Error::new(Status::Unsupported, what));
        }
        let content = &self.content[..];
        if !stored.tagging().has_items() {
            let whole = BatchItem { flag: stored.flag(), body: content, properties: &content[..0] };
            self.items.push(Item::within(content, whole));
            return Ok(());
        }
        for item in BatchItems::new(content) {
            let item = item.map_err(|error| damaged(&error))?;
            if self.template.properties.len() + item.properties.len() > usize::from(u16::MAX) {
                return Err(damaged(&"a message has too many properties"));
            }
            self.items.try_reserve(1).map_err(|_| no_memory())?;
            self.items.push(Item::within(content, item));
        }
        if self.items.is_empty() { Err(damaged(&"it has no messages")) } else { Ok(()) }
    }

    /// Where the stored record is in the log.
    pub(crate) fn range(&self) -> &Range<u64> {
        &self.range
    }

    pub(crate) fn content_bytes(&self) -> usize {
        self.content.len()
    }

    /// The number of selected messages. Other methods take an index below it.
    pub(crate) fn count(&self) -> usize {
        self.selected.len()
    }

    /// Whether the record has too few bytes to give each message its own physical offset.
    #[inline]
    pub(crate) fn shares_offset(&self) -> bool {
        self.items.len() as u64 > self.range.end - self.range.start
    }

    /// Whether a message has this physical offset as its own.
    pub(crate) fn has_message_at(&self, offset: u64) -> bool {
        let number = offset.checked_sub(self.range.start);
        !self.shares_offset() && number.is_some_and(|number| number < self.items.len() as u64)
    }

    /// The physical offsets of a selected message. If it shares them, those of the record.
    #[inline]
    pub(crate) fn range_of(&self, index: usize) -> Range<u64> {
        if self.shares_offset() {
            return self.range.clone();
        }
        let number = self.selected[index];
        let start = self.range.start + u64::from(number);
        start..if number as usize + 1 == self.items.len() { self.range.end } else { start + 1 }
    }

    /// Leaves selected the messages that begin in a range of physical offsets.
    pub(crate) fn select_offsets(&mut self, offsets: &Range<u64>) {
        let step = u64::from(!self.shares_offset());
        let start = self.range.start;
        self.selected.retain(|number| offsets.contains(&(start + step * u64::from(*number))));
    }

    /// Leaves selected the messages with a key. If none has it, and it `is_of_record`, it selects
    /// all.
    pub(crate) fn select_key(&mut self, key: &str, is_of_record: bool) {
        let Self { template, content, items, selected, .. } = self;
        let has_key = |encoded| keys_in(encoded).any(|one| one == key.as_bytes());
        if is_of_record && !items.iter().any(|item| has_key(part(content, &item.properties))) {
            return;
        }
        let is_inherited = has_key(&template.properties);
        selected.retain(|number| {
            let own = part(content, &items[*number as usize].properties);
            has_key(own) || is_inherited && PropertyIter::new(own).find(PROPERTY_KEYS).is_none()
        });
    }

    /// Leaves selected the messages whose encoded properties match.
    ///
    /// If no message has the record's own tag, a message also matches if it would with that tag,
    /// but not with just any tag. So `TAGS <> 'a'` never gives one with the tag `a`.
    pub(crate) fn select_matching(&mut self, matches: &dyn Fn(&[u8]) -> bool) {
        let Self { template, content, items, selected, .. } = self;
        let tag_of = |encoded| PropertyIter::new(encoded).find(PROPERTY_TAGS);
        let is_only_own = |tag: &&[u8]| {
            items.iter().all(|item| tag_of(part(content, &item.properties)) != Some(tag))
        };
        let own_tag = tag_of(&template.properties).filter(is_only_own);
        let mut encoded = Vec::new();
        selected.retain(|number| {
            encoded.clear();
            template
                .add_properties(part(content, &items[*number as usize].properties), &mut encoded);
            if matches(&encoded) {
                return true;
            }
            let mut matches_with = |tag: &[u8]| {
                // The last pair need not end with a separator.
                encoded.push(PROPERTY_SEPARATOR);
                add_pair(PROPERTY_TAGS.as_bytes(), tag, &mut encoded);
                matches(&encoded)
            };
            own_tag.is_some_and(|tag| matches_with(tag) && !matches_with(b" "))
        });
    }

    /// Fails if the records of the selected messages from an index on would take too much memory.
    pub(crate) fn check_fits_memory(&self, first: usize) -> Result<()> {
        let records = self.selected[first..].iter().map(|number| self.size_of(*number));
        match records.fold(0, usize::saturating_add) {
            ..=MAX_UNPACKED_BYTES => Ok(()),
            size => Err(damaged(&format_args!("it has {} messages in {size} bytes", self.count()))
                .at_offset(self.range.start)),
        }
    }

    #[inline]
    fn size_of(&self, number: u32) -> usize {
        let Item { body, properties, .. } = &self.items[number as usize];
        self.template.size_bytes(part(&self.content, properties)) + body.len() + properties.len()
    }

    /// Builds the records of the first of these selected messages, as far as they fit into a chunk.
    /// Adds where each begins in the chunk to `records`.
    pub(crate) fn build_chunk(
        &self,
        indexes: impl Iterator<Item = usize>,
        records: &mut Vec<(usize, RecordLayout)>,
    ) -> Result<Vec<u8>> {
        let mut chunk = Vec::new();
        let mut indexes = indexes.peekable();
        while let Some(index) = indexes.next() {
            let size = self.size_of(self.selected[index]);
            if chunk.is_empty() {
                let bytes = if indexes.peek().is_some() { size.max(CHUNK_BYTES) } else { size };
                chunk.try_reserve_exact(bytes).map_err(|_| no_memory())?;
            } else if chunk.len() + size > CHUNK_BYTES {
                break;
            }
            records.push((chunk.len(), self.build(index, &mut chunk)));
        }
        Ok(chunk)
    }

    /// `load` has checked the sizes, so the casts lose nothing.
    #[inline(always)]
    fn build(&self, index: usize, chunk: &mut Vec<u8>) -> RecordLayout {
        let Self { template, content, .. } = self;
        let number = self.selected[index];
        let item = &self.items[number as usize];
        let body = part(content, &item.body);
        let start = chunk.len();
        chunk.extend_from_slice(&template.head);
        chunk.extend_from_slice(body);
        chunk.extend_from_slice(&template.topic);
        let topic_end = chunk.len() - start;
        chunk.extend_from_slice(&[0; 2]);
        template.add_properties(part(content, &item.properties), chunk);

        let record = &mut chunk[start..];
        let layout = RecordLayout {
            size: record.len() as u32,
            sys_flag: template.sys_flag,
            body_start: template.head.len() as u32,
            body_bytes: body.len() as u32,
            topic_start: topic_end as u32 - u32::from(template.topic_bytes),
            topic_bytes: template.topic_bytes,
            properties_start: topic_end as u32 + 2,
            properties_bytes: (record.len() - topic_end - 2) as u16,
        };
        let Range { start: offset, end } = self.range_of(index);
        let shares_offset = self.shares_offset();
        let origin = Origin {
            rest_bytes: (self.range.end - offset) as u32,
            is_last: if shares_offset { index + 1 == self.count() } else { end == self.range.end },
            shares_offset,
        };
        put(record, 0, layout.size.to_be_bytes());
        put(record, at::BODY_CRC, masked_crc(body).to_be_bytes());
        put(record, at::FLAG, item.flag.to_be_bytes());
        if let Some(first) = template.first_queue_offset {
            put(record, at::QUEUE_OFFSET, first.saturating_add(number.into()).to_be_bytes());
        }
        put(record, at::PHYSICAL_OFFSET, offset.to_be_bytes());
        put(record, template.head.len() - 12, origin.to_field(offset).to_be_bytes());
        put(record, template.head.len() - 4, layout.body_bytes.to_be_bytes());
        put(record, topic_end, layout.properties_bytes.to_be_bytes());
        layout
    }
}

fn damaged(why: &dyn std::fmt::Display) -> Error {
    Error::new(Status::Corruption, format!("the pack cannot be taken apart ({why})"))
}

fn no_memory() -> Error {
    Error::new(Status::OutOfMemory, "there is no memory to unpack a message")
}

#[inline(always)]
fn put<const N: usize>(bytes: &mut [u8], at: usize, field: [u8; N]) {
    bytes[at..at + N].copy_from_slice(&field);
}

fn add_pair(name: &[u8], value: &[u8], encoded: &mut Vec<u8>) {
    for part in [name, &[NAME_VALUE_SEPARATOR], value, &[PROPERTY_SEPARATOR]] {
        encoded.extend_from_slice(part);
    }
}

/// What the records of one pack have in common.
#[derive(Debug, Default)]
struct Template {
    /// The bytes before the body.
    head: Vec<u8>,
    /// The topic with its length.
    topic: Vec<u8>,
    topic_bytes: u16,
    properties: Vec<u8>,
    /// Where each name is in the properties, and where its pair ends.
    pairs: Vec<(Range<u32>, u32)>,
    sys_flag: i32,
    /// Only the messages of an inner batch have queue offsets of their own.
    first_queue_offset: Option<u64>,
}

impl Template {
    fn load(&mut self, stored: &RecordView<'_>) {
        let (head, after_body) = stored.around_body();
        self.sys_flag = stored.sys_flag() & !BITS_OF_BODY;
        head.clone_into(&mut self.head);
        put(&mut self.head, at::SYS_FLAG, self.sys_flag.to_be_bytes());
        after_body[..after_body.len() - stored.properties_raw().len() - 2]
            .clone_into(&mut self.topic);
        self.topic_bytes = stored.topic_bytes().len() as u16;
        self.properties.clear();
        self.pairs.clear();
        for (name, value) in PropertyIter::new(stored.own_properties_raw()) {
            if PROPERTIES_OF_BODY.iter().all(|left_out| left_out.as_bytes() != name) {
                let start = self.properties.len() as u32;
                add_pair(name, value, &mut self.properties);
                self.pairs.push((start..start + name.len() as u32, self.properties.len() as u32));
            }
        }
        let is_inner_batch = stored.sys_flag() & sys_flag::INNER_BATCH != 0;
        self.first_queue_offset = is_inner_batch.then(|| stored.queue_offset().get());
    }

    /// The size of a record without the body and the properties of its item.
    #[inline]
    fn size_bytes(&self, own: &[u8]) -> usize {
        let inherited: usize = self.inherited(own).map(<[u8]>::len).sum();
        self.head.len() + self.topic.len() + 2 + inherited
    }

    /// The encoded pairs that an item with these properties does not replace.
    #[inline]
    fn inherited(&self, own: &[u8]) -> impl Iterator<Item = &[u8]> {
        self.pairs.iter().filter_map(move |(name, end)| {
            let is_replaced = PropertyIter::new(own).any(|it| it.0 == part(&self.properties, name));
            (!is_replaced).then(|| part(&self.properties, &(name.start..*end)))
        })
    }

    /// Encodes the properties of the record of an item.
    #[inline]
    fn add_properties(&self, own: &[u8], encoded: &mut Vec<u8>) {
        self.inherited(own).for_each(|pair| encoded.extend_from_slice(pair));
        encoded.extend_from_slice(own);
    }
}
