//! A *pack* is an ordinary message whose content is the [items of a batch](super::batch). A
//! property marks it.
//!
//! To *unpack* a pack, an inner batch or a compressed message is to build a record in memory for
//! each of its messages. So views and bindings read these like any others. Such a record has the
//! physical offset of the stored one, and an `Origin` in place of its prepared transaction
//! offset.

use super::batch::{BatchItem, BatchItems, common_key};
use super::compression::MAX_CONTENT_BYTES;
use super::content::{content, content_in};
use super::origin::Origin;
use super::properties::{
    MAX_PROPERTIES_BYTES, NAME_VALUE_SEPARATOR, PACK_MARK, PROPERTY_INNER_BASE, PROPERTY_INNER_NUM,
    PROPERTY_PACK, PROPERTY_SEPARATOR, PropertyIter,
};
use super::record::{RecordLayout, at, masked_crc, sys_flag};
use super::{RecordView, java_hash};
use crate::runtime::error::{Error, Result};
use crate::types::message::{Compression, EncodedBatch, Message};
use crate::types::status::Status;

/// The limit for all records of one pack. Each repeats the properties of the pack, so a small
/// content could otherwise fill the memory.
const MAX_UNPACKED_BYTES: usize = MAX_CONTENT_BYTES + MAX_CONTENT_BYTES / 2;
/// What a new pack must leave of that limit for each message: its head and topic, and the
/// properties that the store adds to a job.
const SPARE_BYTES: usize = 1024;
/// The bits of a system flag that describe the stored body.
const BITS_OF_BODY: i32 = sys_flag::COMPRESSED
    | sys_flag::COMPRESSION_METHOD
    | sys_flag::NEED_UNWRAP
    | sys_flag::INNER_BATCH;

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

/// Fails if a scan could not unpack a new message that has the mark. `items` is its content, and
/// `shared_bytes` the size of its encoded properties. Returns the number of its messages.
pub(crate) fn check_pack(items: &[u8], shared_bytes: usize) -> Result<usize> {
    if items.is_empty() {
        return Err(Error::new(Status::BatchIllegal, "the pack has no messages"));
    }
    let mut count = 0;
    let mut unpacked_bytes = items.len();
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
    }
    if unpacked_bytes > MAX_UNPACKED_BYTES {
        let what = "the pack has too many messages to be unpacked in memory";
        return Err(Error::new(Status::BatchIllegal, what).advise("make several packs"));
    }
    Ok(count)
}

/// The records of the messages in a stored record.
#[derive(Debug)]
pub(crate) struct Unpacked {
    pub(crate) bytes: Vec<u8>,
    /// Where each record begins in the bytes. There is at least one.
    pub(crate) records: Vec<(usize, RecordLayout)>,
}

/// Whether [`unpack`] changes anything.
#[inline]
pub(crate) fn is_packed(record: &RecordView<'_>) -> bool {
    record.is_compressed() || record.tagging().has_items()
}

/// Unpacks a record. It leaves out the unwanted messages at both ends, so that the last wanted one
/// ends the record. If none is wanted, one of them stays. `buffer` is for the content.
pub(crate) fn unpack(
    stored: &RecordView<'_>,
    is_wanted: &dyn Fn(&RecordView<'_>) -> bool,
    buffer: &mut Vec<u8>,
) -> Result<Unpacked> {
    if !cfg!(feature = "compression") && stored.is_compressed() {
        let what = "the crate was built without the feature compression";
        return Err(Error::new(Status::Unsupported, what));
    }
    let offset = stored.physical_offset().get();
    let content = content_in(stored.body(), stored.sys_flag(), buffer)
        .map_err(|error| error.at_offset(offset))?;
    let damaged = |why: &dyn std::fmt::Display| {
        Error::new(Status::Corruption, format!("the pack cannot be taken apart ({why})"))
            .at_offset(offset)
    };
    let mut items = Vec::new();
    if stored.tagging().has_items() {
        for item in BatchItems::new(content) {
            items.push(item.map_err(|error| damaged(&error))?);
        }
    } else {
        items.push(BatchItem { flag: stored.flag(), body: content, properties: &[] });
    }
    let template = Template::of(stored);
    let size = items.iter().map(|item| template.size_with(item)).fold(0, usize::saturating_add);
    if items.is_empty() || size > MAX_UNPACKED_BYTES {
        return Err(damaged(&format_args!("it has {} messages in {size} bytes", items.len())));
    }
    if items.iter().any(|item| template.properties_bytes_with(item) > usize::from(u16::MAX)) {
        return Err(damaged(&"a message has too many properties"));
    }
    let mut unpacked = Unpacked { bytes: Vec::new(), records: Vec::with_capacity(items.len()) };
    if unpacked.bytes.try_reserve_exact(size).is_err() {
        return Err(Error::new(Status::OutOfMemory, "there is no memory to unpack a message"));
    }
    items.iter().for_each(|item| template.add(item, &mut unpacked));
    unpacked.trim(is_wanted);
    unpacked.mark_last(stored);
    Ok(unpacked)
}

impl Unpacked {
    fn trim(&mut self, is_wanted: &dyn Fn(&RecordView<'_>) -> bool) {
        let Self { bytes, records } = self;
        let is_wanted = |&(start, layout): &(usize, RecordLayout)| {
            is_wanted(&RecordView::new(&bytes[start..], layout))
        };
        let last = records.iter().rposition(is_wanted).unwrap_or(0);
        records.truncate(last + 1);
        let first = records.iter().position(is_wanted).unwrap_or(0);
        records.drain(..first);
    }

    fn mark_last(&mut self, stored: &RecordView<'_>) {
        if let Some(&(start, layout)) = self.records.last() {
            let head = &mut self.bytes[start..start + layout.body_start as usize];
            set_origin(head, stored, true);
        }
    }
}

fn set_origin(head: &mut [u8], stored: &RecordView<'_>, is_last: bool) {
    let origin = Origin { size: stored.size_bytes(), is_last };
    let field = origin.to_field(stored.physical_offset().get());
    put(head, head.len() - 12, field.to_be_bytes());
}

#[inline(always)]
fn put<const N: usize>(bytes: &mut [u8], at: usize, field: [u8; N]) {
    bytes[at..at + N].copy_from_slice(&field);
}

/// What the records of one pack have in common.
struct Template<'a> {
    /// The bytes before the body.
    head: Vec<u8>,
    /// The topic with its length.
    topic: &'a [u8],
    topic_bytes: u16,
    properties: Vec<u8>,
    sys_flag: i32,
    /// Only the messages of an inner batch have queue offsets of their own.
    first_queue_offset: Option<u64>,
}

impl<'a> Template<'a> {
    fn of(stored: &RecordView<'a>) -> Self {
        let (head, after_body) = stored.around_body();
        let sys_flag = stored.sys_flag() & !BITS_OF_BODY;
        let mut head = head.to_vec();
        put(&mut head, at::SYS_FLAG, sys_flag.to_be_bytes());
        set_origin(&mut head, stored, false);
        let mut properties = Vec::new();
        for (name, value) in PropertyIter::new(stored.own_properties_raw()) {
            let of_body = [PROPERTY_PACK, PROPERTY_INNER_NUM, PROPERTY_INNER_BASE];
            if of_body.iter().all(|left_out| left_out.as_bytes() != name) {
                let pair = [name, &[NAME_VALUE_SEPARATOR], value, &[PROPERTY_SEPARATOR]];
                pair.iter().for_each(|part| properties.extend_from_slice(part));
            }
        }
        let is_inner_batch = stored.sys_flag() & sys_flag::INNER_BATCH != 0;
        Self {
            head,
            topic: &after_body[..after_body.len() - stored.properties_raw().len() - 2],
            topic_bytes: stored.topic_bytes().len() as u16,
            properties,
            sys_flag,
            first_queue_offset: is_inner_batch.then(|| stored.queue_offset().get()),
        }
    }

    #[inline]
    fn properties_bytes_with(&self, item: &BatchItem<'_>) -> usize {
        self.properties.len() + item.properties.len()
    }

    #[inline]
    fn size_with(&self, item: &BatchItem<'_>) -> usize {
        self.head.len() + item.body.len() + self.topic.len() + 2 + self.properties_bytes_with(item)
    }

    /// The caller has checked the sizes, so the casts lose nothing.
    fn add(&self, item: &BatchItem<'_>, Unpacked { bytes, records }: &mut Unpacked) {
        let body_start = self.head.len() as u32;
        let body_bytes = item.body.len() as u32;
        let topic_end = body_start + body_bytes + self.topic.len() as u32;
        let layout = RecordLayout {
            size: self.size_with(item) as u32,
            sys_flag: self.sys_flag,
            body_start,
            body_bytes,
            topic_start: topic_end - u32::from(self.topic_bytes),
            topic_bytes: self.topic_bytes,
            properties_start: topic_end + 2,
            properties_bytes: self.properties_bytes_with(item) as u16,
        };
        let start = bytes.len();
        bytes.extend_from_slice(&self.head);
        let head = &mut bytes[start..];
        put(head, 0, layout.size.to_be_bytes());
        put(head, at::BODY_CRC, masked_crc(item.body).to_be_bytes());
        put(head, at::FLAG, item.flag.to_be_bytes());
        put(head, self.head.len() - 4, body_bytes.to_be_bytes());
        if let Some(first) = self.first_queue_offset {
            put(head, at::QUEUE_OFFSET, first.saturating_add(records.len() as u64).to_be_bytes());
        }
        bytes.extend_from_slice(item.body);
        bytes.extend_from_slice(self.topic);
        bytes.extend_from_slice(&layout.properties_bytes.to_be_bytes());
        if layout.properties_bytes > 0 {
            // Of two properties with one name, the later one counts.
            bytes.extend_from_slice(&self.properties);
            bytes.extend_from_slice(item.properties);
        }
        records.push((start, layout));
    }
}
