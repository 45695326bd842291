//! Reads the fields of a stored record in place, without a copy.

use std::borrow::Cow;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use super::content::{content, sys_flag_of_content};
use super::origin::Origin;
use super::properties::{
    PROPERTY_CALLER_KEY, PROPERTY_CANCELS, PROPERTY_INNER_NUM, PROPERTY_KEYS, PROPERTY_TAGS,
    PROPERTY_UNIQUE_KEY, PropertyIter, split_keys, without_record_crc,
};
use super::record::{
    CrcCheck, Parsed, RecordLayout, at, batch_mark, has_only_damaged_body, host_bytes, parse,
    queue_kind, sys_flag,
};
use super::tagging::Tagging;
use super::{read_i32, read_i64};
use crate::files::codec::QueueKind;
use crate::runtime::error::Result;
use crate::types::offset::host::decode_host;
use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};

/// An item of a batch with an empty body and no properties.
const MIN_ITEM_BYTES: usize = 22;

/// A record of the log, with its fields as they are stored. The record was checked.
///
/// Its body can be compressed. [`RecordView::content`] gives the bytes that were appended.
#[derive(Debug, Clone, Copy)]
pub struct RecordView<'a> {
    bytes: &'a [u8],
    layout: RecordLayout,
}

impl<'a> RecordView<'a> {
    /// `bytes` must begin with the record from which `layout` was parsed.
    #[inline]
    #[doc(hidden)]
    pub fn new(bytes: &'a [u8], layout: RecordLayout) -> Self {
        Self { bytes: bytes.get(..layout.size as usize).unwrap_or(bytes), layout }
    }

    #[inline(always)]
    pub(super) fn layout(&self) -> RecordLayout {
        self.layout
    }

    /// For a record whose CRC is wrong.
    pub(crate) fn has_only_damaged_body(&self) -> bool {
        has_only_damaged_body(self.bytes, &self.layout)
    }

    #[inline]
    fn slice(&self, start: u32, length: u32) -> &'a [u8] {
        let start = start as usize;
        self.bytes.get(start..start + length as usize).unwrap_or_default()
    }

    #[inline]
    fn i32_at(&self, at: usize) -> i32 {
        read_i32(self.bytes, at).unwrap_or_default()
    }

    #[inline]
    fn i64_at(&self, at: usize) -> i64 {
        read_i64(self.bytes, at).unwrap_or_default()
    }

    #[inline]
    fn born_host_bytes(&self) -> usize {
        host_bytes(self.layout.sys_flag, sys_flag::BORN_HOST_V6)
    }

    #[inline]
    fn store_host_bytes(&self) -> usize {
        host_bytes(self.layout.sys_flag, sys_flag::STORE_HOST_V6)
    }

    #[inline]
    fn host_at(&self, at: usize, length: usize) -> SocketAddr {
        self.bytes
            .get(at..at + length)
            .and_then(decode_host)
            .unwrap_or_else(|| SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)))
    }

    /// The whole record as it is in the log.
    #[must_use]
    #[inline]
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The bytes before the body, and those after it.
    #[doc(hidden)]
    #[must_use]
    pub fn around_body(&self) -> (&'a [u8], &'a [u8]) {
        let end = self.layout.body_start + self.layout.body_bytes;
        (self.slice(0, self.layout.body_start), self.slice(end, self.layout.size - end))
    }

    /// The size of the record, in bytes.
    #[must_use]
    #[inline]
    pub fn size_bytes(&self) -> u32 {
        self.layout.size
    }

    /// The magic number: 0xDAA320A7 (V1) or 0xDAA320AB (V2), as the signed number of the file
    /// format.
    #[must_use]
    #[inline]
    pub fn magic(&self) -> i32 {
        self.i32_at(at::MAGIC)
    }

    /// The CRC-32 of the body, as stored. Its top bit is 0.
    #[must_use]
    #[inline]
    pub fn body_crc(&self) -> u32 {
        self.i32_at(at::BODY_CRC).cast_unsigned()
    }

    /// The queue of the topic.
    #[must_use]
    #[inline]
    pub fn queue_id(&self) -> i32 {
        self.i32_at(at::QUEUE_ID)
    }

    /// The number that the program gave to the message.
    #[must_use]
    #[inline]
    pub fn flag(&self) -> i32 {
        self.i32_at(at::FLAG)
    }

    /// The queue offset: the index of the message in its queue.
    #[must_use]
    #[inline]
    pub fn queue_offset(&self) -> QueueOffset {
        QueueOffset::from_i64(self.i64_at(at::QUEUE_OFFSET)).unwrap_or_default()
    }

    /// The physical offset at which the record begins. Message number `i` of a pack has that of the
    /// pack plus `i`.
    #[must_use]
    #[inline]
    pub fn physical_offset(&self) -> PhysicalOffset {
        PhysicalOffset::from_i64(self.i64_at(at::PHYSICAL_OFFSET)).unwrap_or_default()
    }

    /// The physical offset at which a scan continues after this message: that after the last byte
    /// of the record, or that of the next message in its pack.
    #[must_use]
    #[inline]
    pub fn end_offset(&self) -> PhysicalOffset {
        let size = match self.origin() {
            None => self.layout.size,
            Some(Origin { rest_bytes, is_last: true, .. }) => rest_bytes,
            Some(Origin { shares_offset, .. }) => u32::from(!shares_offset),
        };
        PhysicalOffset::new(self.physical_offset().get() + u64::from(size))
    }

    /// The physical offset at which a reverse scan begins that returns this message.
    pub(crate) fn reverse_start(&self) -> PhysicalOffset {
        match self.origin() {
            Some(Origin { rest_bytes, shares_offset: true, .. }) => {
                PhysicalOffset::new(self.physical_offset().get() + u64::from(rest_bytes))
            }
            _ => self.end_offset(),
        }
    }

    #[inline(always)]
    fn origin(&self) -> Option<Origin> {
        Origin::of_field(self.stored_transaction_offset(), self.physical_offset().get())
    }

    /// Whether the record was built in memory from a stored one.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn is_unpacked(&self) -> bool {
        self.origin().is_some()
    }

    /// RocketMQ's system flag as it is stored; see [`Message::sys_flag`](crate::Message::sys_flag).
    #[must_use]
    #[inline]
    pub fn sys_flag(&self) -> i32 {
        self.layout.sys_flag
    }

    /// The system flag without the bits of a compression. It belongs to [`RecordView::content`].
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn sys_flag_of_content(&self) -> i32 {
        sys_flag_of_content(self.layout.sys_flag)
    }

    /// Whether the stored body is compressed.
    #[must_use]
    #[inline]
    pub fn is_compressed(&self) -> bool {
        self.layout.sys_flag & sys_flag::COMPRESSED != 0
    }

    /// When the producer created the message, in milliseconds since the Unix epoch.
    #[must_use]
    #[inline]
    pub fn born_timestamp_ms(&self) -> i64 {
        self.i64_at(at::BORN_TIMESTAMP)
    }

    /// The address of the producer.
    #[must_use]
    #[inline]
    pub fn born_host(&self) -> SocketAddr {
        self.host_at(at::BORN_HOST, self.born_host_bytes())
    }

    /// When the store appended the message, in milliseconds since the Unix epoch.
    #[must_use]
    #[inline]
    pub fn store_timestamp_ms(&self) -> i64 {
        self.i64_at(at::BORN_HOST + self.born_host_bytes())
    }

    /// The address of the store.
    #[must_use]
    #[inline]
    pub fn store_host(&self) -> SocketAddr {
        self.host_at(at::BORN_HOST + self.born_host_bytes() + 8, self.store_host_bytes())
    }

    /// The number of failed attempts that the message had when it was appended.
    #[must_use]
    #[inline]
    pub fn reconsume_times(&self) -> i32 {
        self.i32_at(self.layout.body_start as usize - 16)
    }

    /// For a committed transaction, the physical offset of its half message. Else 0.
    #[must_use]
    #[inline]
    pub fn prepared_transaction_offset(&self) -> i64 {
        if self.has_batch_mark() || self.is_unpacked() {
            0
        } else {
            self.stored_transaction_offset()
        }
    }

    /// Whether the record says that another record of its batch follows.
    #[inline]
    #[doc(hidden)]
    pub fn has_batch_mark(&self) -> bool {
        self.stored_transaction_offset() == batch_mark(self.physical_offset().get())
    }

    #[inline]
    fn stored_transaction_offset(&self) -> i64 {
        self.i64_at(self.layout.body_start as usize - 12)
    }

    /// The body as it is stored. [`RecordView::content`] decompresses it.
    #[must_use]
    #[inline]
    pub fn body(&self) -> &'a [u8] {
        self.slice(self.layout.body_start, self.layout.body_bytes)
    }

    /// The body as its producer meant it. An append can compress it, and RocketMQ's clients do so
    /// above 4 KiB. This decompresses zlib, LZ4 and zstd. Other bodies are not copied.
    ///
    /// # Errors
    ///
    /// - [`Status::Corruption`](crate::Status::Corruption): the body is not what its system flag
    ///   says, or has more than 1 GiB when it is decompressed.
    /// - [`Status::OutOfMemory`](crate::Status::OutOfMemory): there is no memory for the content.
    #[inline]
    pub fn content(&self) -> Result<Cow<'a, [u8]>> {
        let content = content(self.body(), self.sys_flag(), None);
        content.map_err(|error| error.at_offset(self.physical_offset().get()))
    }

    /// The first `max_bytes` of the [content](RecordView::content), or all if it is shorter. The
    /// rest is not decompressed, so a preview needs little memory and time.
    ///
    /// # Errors
    ///
    /// Those of [`RecordView::content`], for this part.
    pub fn content_prefix(&self, max_bytes: usize) -> Result<Cow<'a, [u8]>> {
        let content = content(self.body(), self.sys_flag(), Some(max_bytes));
        content.map_err(|error| error.at_offset(self.physical_offset().get()))
    }

    /// The [content](RecordView::content) as text. Bytes that are not UTF-8 are replaced.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`](crate::Status::InvalidArgument): the record is a whole pack or
    ///   inner batch. [`MessageView::unpack`](crate::MessageView::unpack) gives its messages.
    /// - Those of [`RecordView::content`].
    pub fn text(&self) -> Result<Cow<'a, str>> {
        self.check_is_text()?;
        Ok(match self.content()? {
            Cow::Borrowed(content) => String::from_utf8_lossy(content),
            Cow::Owned(content) => Cow::Owned(String::from_utf8_lossy_owned(content)),
        })
    }

    /// The topic. Bytes that are not UTF-8 are replaced.
    #[must_use]
    pub fn topic(&self) -> Cow<'a, str> {
        String::from_utf8_lossy(self.topic_bytes())
    }

    /// The topic as it is in the record.
    #[must_use]
    #[inline]
    pub fn topic_bytes(&self) -> &'a [u8] {
        self.slice(self.layout.topic_start, u32::from(self.layout.topic_bytes))
    }

    /// The encoded properties, with the CRC of the record.
    #[must_use]
    #[inline]
    pub fn properties_raw(&self) -> &'a [u8] {
        self.slice(self.layout.properties_start, u32::from(self.layout.properties_bytes))
    }

    /// The encoded properties, without the CRC of the record.
    #[must_use]
    #[inline]
    pub fn own_properties_raw(&self) -> &'a [u8] {
        without_record_crc(self.properties_raw())
    }

    /// The properties in stored order, to append a message with the same ones.
    ///
    /// `DELAY`, `WAIT` and `INNER_MULTI_QUEUE_OFFSET` are left out, because they would act on the
    /// new message, too. [`RecordView::property`] finds them. For all properties, pass
    /// [`RecordView::own_properties_raw`] to [`PropertyIter::new`].
    #[must_use]
    pub fn properties(&self) -> PropertyIter<'a> {
        PropertyIter::to_forward(self.own_properties_raw())
    }

    /// The value of a property. Bytes that are not UTF-8 are replaced.
    #[must_use]
    pub fn property(&self, name: &str) -> Option<Cow<'a, str>> {
        self.properties().find(name).map(String::from_utf8_lossy)
    }

    /// The tag.
    #[must_use]
    pub fn tag(&self) -> Option<Cow<'a, str>> {
        self.property(PROPERTY_TAGS)
    }

    #[inline]
    pub(crate) fn tagging(&self) -> Tagging<'a> {
        Tagging::of_encoded(self.own_properties_raw(), self.queue_kind() == QueueKind::Batch)
    }

    /// The keys.
    #[must_use]
    pub fn keys(&self) -> Vec<Cow<'a, str>> {
        self.key_bytes().map(String::from_utf8_lossy).collect()
    }

    #[doc(hidden)]
    pub fn key_bytes(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        split_keys(self.properties().find(PROPERTY_KEYS).unwrap_or_default())
    }

    /// Whether this is one of the keys.
    #[doc(hidden)]
    pub fn has_key(&self, key: &str) -> bool {
        self.key_bytes().any(|one| one == key.as_bytes())
    }

    /// Whether the message has this unique key. A scheduled job has it in another property, and so
    /// does the marker that cancels the job.
    #[doc(hidden)]
    #[must_use]
    pub fn has_unique_key(&self, key: &str) -> bool {
        let value = |name| self.properties().find(name);
        value(PROPERTY_UNIQUE_KEY) == Some(key.as_bytes())
            || value(PROPERTY_CALLER_KEY) == Some(key.as_bytes())
                && value(PROPERTY_CANCELS).is_none()
    }

    /// Whether the record is listed in a queue. The transaction types "prepared" and "rollback" are
    /// not.
    #[inline]
    #[doc(hidden)]
    pub fn is_queued(&self) -> bool {
        let transaction = self.sys_flag() & sys_flag::TRANSACTION_TYPE;
        [sys_flag::TRANSACTION_NONE, sys_flag::TRANSACTION_COMMIT].contains(&transaction)
    }

    #[inline]
    #[doc(hidden)]
    pub fn queue_kind(&self) -> QueueKind {
        queue_kind(self.sys_flag())
    }

    /// The number of messages in the record. Only an inner batch can have more than one.
    #[inline(always)]
    #[doc(hidden)]
    pub fn message_count(&self) -> u32 {
        if self.queue_kind() == QueueKind::Batch { self.inner_batch_count() } else { 1 }
    }

    fn inner_batch_count(&self) -> u32 {
        let count = self.property(PROPERTY_INNER_NUM).and_then(|count| count.parse::<u32>().ok());
        // The property may be wrong, so the length of the body limits the number.
        let max = u32::try_from(self.body().len() / MIN_ITEM_BYTES).unwrap_or(u32::MAX);
        count.unwrap_or(1).clamp(1, max.max(1))
    }

    /// The number of queue offsets that the record takes in a queue of this topic. A light queue
    /// lists an inner batch as one message.
    #[inline]
    #[doc(hidden)]
    pub fn message_count_in(&self, topic: &str) -> u32 {
        let count = self.message_count();
        if count > 1 && self.topic_bytes() != topic.as_bytes() { 1 } else { count }
    }

    /// The result of the append that stored the record.
    #[doc(hidden)]
    pub fn append_result(&self) -> AppendResult {
        AppendResult {
            physical_offset: self.physical_offset(),
            size_bytes: self.size_bytes(),
            queue_offset: self.queue_offset(),
            queue_id: self.queue_id(),
            message_count: self.message_count(),
            store_timestamp_ms: self.store_timestamp_ms(),
            store_host: self.store_host(),
            is_repeated: false,
        }
    }

    /// RocketMQ's `offsetMsgId`: store address and physical offset in hexadecimal digits.
    #[must_use]
    pub fn offset_message_id(&self) -> String {
        crate::types::offset::offset_message_id(self.store_host(), self.physical_offset())
    }
}

/// A copy of a record, which needs no log file.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct CopiedRecord {
    bytes: Arc<[u8]>,
    layout: RecordLayout,
}

impl CopiedRecord {
    /// Takes the bytes of a record, without a check of its CRC. `None` if they are not a record.
    #[must_use]
    pub fn new(bytes: &[u8]) -> Option<Self> {
        let offset = read_i64(bytes, at::PHYSICAL_OFFSET)?.cast_unsigned();
        match parse(bytes, offset, CrcCheck::Skip) {
            Ok(Parsed::Record(layout)) => Some(Self { bytes: bytes.into(), layout }),
            _ => None,
        }
    }

    /// The record, whose fields borrow from this copy.
    #[must_use]
    pub fn record(&self) -> RecordView<'_> {
        RecordView::new(&self.bytes, self.layout)
    }
}
