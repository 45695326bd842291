//! Encodes a record, and parses and checks a stored one.

use super::SECTOR_BYTES;
use super::pop::is_pop_retry;
use super::properties::{
    MAX_PROPERTIES_BYTES, PROPERTY_SEPARATOR, PropertySource, RECORD_CRC_BYTES,
    appended_record_crc, damaged_record_crc, ends_with_users_pair, fill_record_crc_property,
    zeroed_record_crc,
};
use super::tagging::Tagging;
use super::{ByteSink, read_i16, read_i32, read_i64};
use crate::files::codec::QueueKind;
use crate::runtime::error::{Error, Result};
use crate::sys::crc;
use crate::types::offset::host::{EncodedHost, IPV4_HOST_BYTES, IPV6_HOST_BYTES};
use crate::types::status::Status;

/// The magic number of a record with a one-byte topic length.
pub(crate) const MAGIC_V1: u32 = 0xDAA3_20A7;
/// The magic number of a record with a two-byte topic length.
pub(crate) const MAGIC_V2: u32 = 0xDAA3_20AB;
/// The magic number of the blank that ends a file.
pub const MAGIC_BLANK: u32 = 0xCBD4_3194;
/// The bytes that are written for a blank: its size and its magic number.
pub const BLANK_BYTES: u32 = 8;
/// The longest topic that fits a V1 record.
pub(crate) const MAX_V1_TOPIC_BYTES: usize = 127;

/// The positions of fields that are the same for IPv4 and IPv6 hosts.
pub mod at {
    pub(crate) const MAGIC: usize = 4;
    pub(crate) const BODY_CRC: usize = 8;
    pub const QUEUE_ID: usize = 12;
    pub(crate) const FLAG: usize = 16;
    pub const QUEUE_OFFSET: usize = 20;
    pub const PHYSICAL_OFFSET: usize = 28;
    pub(crate) const SYS_FLAG: usize = 36;
    pub(crate) const BORN_TIMESTAMP: usize = 40;
    pub const BORN_HOST: usize = 48;
}

/// Bits of the system flag.
pub mod sys_flag {
    pub(crate) const COMPRESSED: i32 = 0x1;
    /// The bits that say how the body is compressed. Older clients leave them 0, and use zlib.
    pub(crate) const COMPRESSION_METHOD: i32 = 0x700;
    pub(crate) const LZ4: i32 = 0x100;
    pub(crate) const ZSTD: i32 = 0x200;
    pub const TRANSACTION_TYPE: i32 = 0xC;
    pub const TRANSACTION_NONE: i32 = 0;
    pub const TRANSACTION_COMMIT: i32 = 8;
    pub const TRANSACTION_ROLLBACK: i32 = 0xC;
    pub const BORN_HOST_V6: i32 = 0x10;
    pub const STORE_HOST_V6: i32 = 0x20;
    pub const NEED_UNWRAP: i32 = 0x40;
    pub const INNER_BATCH: i32 = 0x80;
}

/// The kind of queue for a record with this system flag.
pub fn queue_kind(sys_flag: i32) -> QueueKind {
    match sys_flag & sys_flag::INNER_BATCH {
        0 => QueueKind::Simple,
        _ => QueueKind::Batch,
    }
}

/// The batch mark of the record at a physical offset. It takes the place of the prepared
/// transaction offset, because RocketMQ sets that field anew in each copy of a message. It would
/// copy a bit of the system flag. With the physical offset in it, the value is no mark in any other
/// record.
#[inline(always)]
pub(crate) fn batch_mark(physical_offset: u64) -> i64 {
    const LETTERS: i64 = i64::from_be_bytes(*b"CB\0\0\0\0\0\0");
    LETTERS.wrapping_add_unsigned(physical_offset)
}

/// The size of the shortest record: V1, IPv4 hosts, no body, topic or properties.
pub(crate) const MIN_RECORD_BYTES: usize = 91;

/// The bits of a CRC-32 that RocketMQ stores.
pub(super) const CRC_BITS: u32 = 0x7FFF_FFFF;

/// RocketMQ's CRC: CRC-32 with the top bit cleared, 0 for no bytes.
#[inline]
pub fn masked_crc(bytes: &[u8]) -> u32 {
    crc::sum(bytes) & CRC_BITS
}

/// What the log needs to write a record.
pub trait LogRecord {
    fn size_bytes(&self) -> u32;
    /// Whether the record uses up an offset of its queue. The transaction types "prepared" and
    /// "rollback" do not.
    fn takes_queue_offset(&self) -> bool;
    fn queue_kind(&self) -> QueueKind;
    fn tagging(&self) -> Tagging<'_>;
    /// Writes the record: `size_bytes` bytes, in order.
    fn encode(&self, stamp: Stamp, sink: &mut impl ByteSink);
}

/// A record that has no position in the log yet.
#[derive(Debug, Clone)]
pub struct NewRecord<'a> {
    /// After [`measure`](Self::measure), the host bits of the system flag match the hosts.
    fields: RecordFields<'a>,
    body_crc: u32,
    /// The CRC of the bytes between the head and the record CRC, if it is worth keeping.
    rest: Option<crc::Rest>,
    /// Topic and properties, as they were encoded for that CRC.
    behind_body: crc::Pieces,
    properties_bytes: u16,
    size: u32,
    has_batch_mark: bool,
}

/// Some processors are slow at combining the CRCs of two parts. There, the CRC of a record below
/// this size is computed under the append lock, over all of its bytes.
const JOINED_FROM_BYTES: u32 = 4096;

/// The fields of a record that the caller of `NewRecord::unmeasured` sets.
#[derive(Debug, Clone, Copy)]
pub struct RecordFields<'a> {
    pub topic: &'a [u8],
    pub queue_id: i32,
    pub body: &'a [u8],
    pub flag: i32,
    pub sys_flag: i32,
    /// `None` for the current time, [`Stamp::now_ms`].
    pub born_timestamp_ms: Option<i64>,
    pub born_host: EncodedHost,
    pub store_host: EncodedHost,
    pub reconsume_times: i32,
    pub prepared_transaction_offset: i64,
    pub properties: PropertySource<'a>,
    /// Whether the record ends with the CRC property.
    pub record_crc: bool,
}

impl RecordFields<'_> {
    /// The length of the properties, the record's CRC included.
    #[inline(always)]
    fn properties_bytes(&self) -> Result<u16> {
        match (self.properties.is_empty(), self.record_crc) {
            (true, false) => Ok(0),
            (true, true) => Ok(RECORD_CRC_BYTES as u16),
            (false, _) => self.encoded_properties_bytes(),
        }
    }

    fn encoded_properties_bytes(&self) -> Result<u16> {
        let mut bytes = self.properties.length();
        if self.record_crc {
            bytes += RECORD_CRC_BYTES;
            bytes += usize::from(self.properties.lacks_last_separator());
        } else {
            self.properties.check_end()?;
        }
        if bytes > MAX_PROPERTIES_BYTES {
            return Err(too_long(bytes));
        }
        // At most `MAX_PROPERTIES_BYTES`, which fit a u16.
        Ok(bytes as u16)
    }

    /// Writes the topic and the properties. Adds a separator if the record CRC follows and needs
    /// one in front.
    #[inline(always)]
    fn encode_after_body(&self, properties_bytes: u16, sink: &mut impl ByteSink) {
        if self.topic.len() > MAX_V1_TOPIC_BYTES {
            sink.put(&(self.topic.len() as u16).to_be_bytes());
        } else {
            sink.put(&[self.topic.len() as u8]);
        }
        sink.put(self.topic);
        sink.put(&properties_bytes.to_be_bytes());
        if self.properties.is_empty() {
            return;
        }
        self.properties.encode(sink);
        if self.record_crc && self.properties.lacks_last_separator() {
            sink.put(&[PROPERTY_SEPARATOR]);
        }
    }
}

/// The fields that a record gets only under the append lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    pub physical_offset: u64,
    pub queue_offset: u64,
    pub store_timestamp_ms: i64,
    /// The current time, which becomes the born time of a message without one. It is earlier than
    /// the store time if the clock was set back.
    pub now_ms: i64,
}

impl<'a> NewRecord<'a> {
    /// Creates a record whose lengths and CRCs are still missing. Call [`measure`](Self::measure)
    /// on it where it is, and do not move it: copying fields that were written a moment ago stalls
    /// the processor.
    #[inline(always)]
    pub(crate) fn unmeasured(fields: RecordFields<'a>) -> Self {
        Self {
            fields,
            body_crc: 0,
            rest: None,
            behind_body: crc::Pieces::new(),
            properties_bytes: 0,
            size: 0,
            has_batch_mark: false,
        }
    }

    /// Creates a record with its lengths and CRCs.
    pub fn new(fields: RecordFields<'a>) -> Result<Self> {
        let mut record = Self::unmeasured(fields);
        record.measure()?;
        Ok(record)
    }

    /// Computes the lengths and CRCs. The record becomes V2 if the topic has more than 127 bytes.
    /// The addresses decide the host bits of the system flag.
    #[inline(always)]
    pub fn measure(&mut self) -> Result<()> {
        let fields = &mut self.fields;
        let born_host = &fields.born_host;
        let store_host = &fields.store_host;
        fields.sys_flag &= !(sys_flag::BORN_HOST_V6 | sys_flag::STORE_HOST_V6);
        if born_host.is_ipv6() {
            fields.sys_flag |= sys_flag::BORN_HOST_V6;
        }
        if store_host.is_ipv6() {
            fields.sys_flag |= sys_flag::STORE_HOST_V6;
        }
        if !fields.record_crc && !fields.properties.is_empty() {
            // Without a CRC of its own, such a record could be read as damaged.
            fields.record_crc = fields.properties.seem_torn();
        }
        let properties_bytes = fields.properties_bytes()?;
        let topic_width = if fields.topic.len() > MAX_V1_TOPIC_BYTES { 2 } else { 1 };
        let size = 74
            + born_host.as_bytes().len()
            + store_host.as_bytes().len()
            + fields.body.len()
            + topic_width
            + fields.topic.len()
            + usize::from(properties_bytes);
        self.size = u32::try_from(size)
            .ok()
            .filter(|&size| i32::try_from(size).is_ok())
            .ok_or_else(|| Error::new(Status::MessageTooLarge, "the record exceeds 2 GiB"))?;
        self.properties_bytes = properties_bytes;
        let body_crc = crc::sum(self.fields.body);
        self.body_crc = body_crc & CRC_BITS;
        if self.fields.record_crc && (crc::is_fast() || self.size >= JOINED_FROM_BYTES) {
            self.rest = Some(self.sum_rest(body_crc));
        }
        Ok(())
    }

    #[inline]
    pub fn fields(&self) -> &RecordFields<'a> {
        &self.fields
    }

    /// Lets the record say that another record of its batch follows.
    pub(crate) fn set_batch_mark(&mut self) {
        debug_assert_eq!(self.fields.prepared_transaction_offset, 0, "the mark takes this field");
        self.has_batch_mark = true;
    }

    /// Computes the CRC of all bytes between the head and the record CRC.
    #[inline(always)]
    fn sum_rest(&mut self, body_crc: u32) -> crc::Rest {
        let fields = &self.fields;
        let hosts = fields.born_host.as_bytes().len() + fields.store_host.as_bytes().len();
        // Both lengths are less than the record's size, so the casts lose nothing.
        let length = self.size - (72 + hosts + RECORD_CRC_BYTES) as u32;
        let behind_body = length - fields.body.len() as u32;
        fields.encode_after_body(self.properties_bytes, &mut self.behind_body);
        let behind_body = crc::Rest::new(self.behind_body.sum(), behind_body);
        crc::Rest::new(behind_body.after(body_crc), length)
    }

    /// Computes the CRC of all bytes before the record CRC. `head` has the size and all fields
    /// before the body.
    #[cold]
    fn sum_all(&self, head: &[&[u8]]) -> u32 {
        let mut sum = crc::Pieces::new();
        head.iter().for_each(|part| sum.put(part));
        if let Some(rest) = self.rest {
            return rest.after(sum.sum());
        }
        sum.put(self.fields.body);
        self.fields.encode_after_body(self.properties_bytes, &mut sum);
        sum.sum()
    }

    /// All fields before the body, with two IPv4 hosts, as little-endian words.
    #[inline(always)]
    fn head(&self, hosts: [[u8; IPV4_HOST_BYTES]; 2], stamp: Stamp) -> [u64; crc::WORDS] {
        let fields = &self.fields;
        let head = Head {
            size: self.size,
            magic: if fields.topic.len() > MAX_V1_TOPIC_BYTES { MAGIC_V2 } else { MAGIC_V1 },
            body_crc: self.body_crc,
            body_bytes: fields.body.len() as u32,
            queue_id: fields.queue_id,
            flag: fields.flag,
            sys_flag: fields.sys_flag,
            born_timestamp_ms: fields.born_timestamp_ms.unwrap_or(stamp.now_ms),
            hosts,
            reconsume_times: fields.reconsume_times,
            prepared_transaction_offset: if self.has_batch_mark {
                batch_mark(stamp.physical_offset)
            } else {
                fields.prepared_transaction_offset
            },
        };
        head.words(stamp)
    }

    /// Writes the fields between size and body for hosts of any address family. Returns the CRC of
    /// all bytes before the record CRC.
    #[cold]
    fn put_any_head(&self, stamp: Stamp, sink: &mut impl ByteSink) -> u32 {
        let head = self.head(Default::default(), stamp);
        let [size, others @ ..] = head.map(u64::to_le_bytes);
        let (size, magic) = size.split_at(4);
        let others = others.as_flattened();
        let hosts = [self.fields.born_host.as_bytes(), self.fields.store_host.as_bytes()];
        let parts =
            [size, magic, &others[..40], hosts[0], &others[48..56], hosts[1], &others[64..]];
        parts[1..].iter().for_each(|part| sink.put(part));
        if self.fields.record_crc { self.sum_all(&parts) } else { 0 }
    }
}

impl LogRecord for NewRecord<'_> {
    fn size_bytes(&self) -> u32 {
        self.size
    }

    fn takes_queue_offset(&self) -> bool {
        matches!(
            self.fields.sys_flag & sys_flag::TRANSACTION_TYPE,
            sys_flag::TRANSACTION_NONE | sys_flag::TRANSACTION_COMMIT
        )
    }

    fn queue_kind(&self) -> QueueKind {
        queue_kind(self.fields.sys_flag)
    }

    #[inline(always)]
    fn tagging(&self) -> Tagging<'_> {
        Tagging::of_new(&self.fields.properties, self.queue_kind() == QueueKind::Batch)
    }

    #[inline(always)]
    fn encode(&self, stamp: Stamp, sink: &mut impl ByteSink) {
        let fields = &self.fields;
        sink.put_size(self.size.to_be_bytes());
        let crc = match (fields.born_host.as_ipv4(), fields.store_host.as_ipv4()) {
            (Some(born_host), Some(store_host)) => {
                let head = self.head([born_host, store_host], stamp);
                sink.put_filled(|bytes| fill_head(&head, bytes));
                match self.rest {
                    Some(rest) => rest.after_words(&head),
                    None if fields.record_crc => {
                        self.sum_all(&[head.map(u64::to_le_bytes).as_flattened()])
                    }
                    None => 0,
                }
            }
            _ => self.put_any_head(stamp, sink),
        };
        sink.put(fields.body);
        match self.behind_body.whole() {
            Some(encoded) => sink.put(encoded),
            None => fields.encode_after_body(self.properties_bytes, sink),
        }
        if fields.record_crc {
            sink.put_filled(|property| fill_record_crc_property(crc & CRC_BITS, property));
        }
    }
}

#[cold]
fn too_long(properties_bytes: usize) -> Error {
    Error::new(Status::PropertiesTooLarge, "the properties are too long")
        .expected(format!("at most {MAX_PROPERTIES_BYTES} bytes"), properties_bytes)
}

/// The length of the fields before the body, with two IPv4 hosts.
pub(super) const HEAD_BYTES: usize = 72 + 2 * IPV4_HOST_BYTES;

/// The fields before the body that are not in the [`Stamp`].
#[derive(Debug, Default)]
pub(super) struct Head {
    pub(super) size: u32,
    pub(super) magic: u32,
    pub(super) body_crc: u32,
    pub(super) body_bytes: u32,
    pub(super) queue_id: i32,
    pub(super) flag: i32,
    pub(super) sys_flag: i32,
    pub(super) born_timestamp_ms: i64,
    /// The born host and the store host.
    pub(super) hosts: [[u8; IPV4_HOST_BYTES]; 2],
    pub(super) reconsume_times: i32,
    pub(super) prepared_transaction_offset: i64,
}

impl Head {
    /// The bytes of all fields before the body, as little-endian words.
    #[inline(always)]
    pub(super) fn words(&self, stamp: Stamp) -> [u64; crc::WORDS] {
        let prepared = self.prepared_transaction_offset.cast_unsigned();
        let high = |long: u64| (long >> 32) as u32;
        let low = |long: u64| long as u32;
        let word =
            |first: u32, second: u32| (u64::from(first) << 32 | u64::from(second)).swap_bytes();
        [
            word(self.size, self.magic),
            word(self.body_crc, self.queue_id.cast_unsigned()),
            word(self.flag.cast_unsigned(), high(stamp.queue_offset)),
            word(low(stamp.queue_offset), high(stamp.physical_offset)),
            word(low(stamp.physical_offset), self.sys_flag.cast_unsigned()),
            self.born_timestamp_ms.cast_unsigned().swap_bytes(),
            u64::from_le_bytes(self.hosts[0]),
            stamp.store_timestamp_ms.cast_unsigned().swap_bytes(),
            u64::from_le_bytes(self.hosts[1]),
            word(self.reconsume_times.cast_unsigned(), high(prepared)),
            word(low(prepared), self.body_bytes),
        ]
    }
}

/// Writes the fields between size and body directly to their destination. Copying bytes that were
/// written a moment ago would stall the processor, and so would reading them for the CRC.
#[inline(always)]
pub(super) fn fill_head(head: &[u64; crc::WORDS], bytes: &mut [u8; HEAD_BYTES - 4]) {
    bytes[..4].copy_from_slice(&head[0].to_le_bytes()[4..]);
    for at in 1..crc::WORDS {
        bytes[8 * at - 4..8 * at + 4].copy_from_slice(&head[at].to_le_bytes());
    }
}

impl ByteSink for crc::Pieces {
    #[inline(always)]
    fn put(&mut self, bytes: &[u8]) {
        self.put(bytes);
    }
}

/// Writes the blank that ends a file. `room` is the number of bytes up to the end of the file. Only
/// the first 8 of them are written.
pub fn encode_blank(room: u32, sink: &mut impl ByteSink) {
    sink.put_size(room.to_be_bytes());
    sink.put(&MAGIC_BLANK.to_be_bytes());
}

/// The positions of a record's variable parts, counted from its first byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordLayout {
    pub size: u32,
    pub sys_flag: i32,
    pub(crate) body_start: u32,
    pub(crate) body_bytes: u32,
    pub(crate) topic_start: u32,
    pub topic_bytes: u16,
    pub(crate) properties_start: u32,
    pub(crate) properties_bytes: u16,
}

/// A valid item of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parsed {
    Record(RecordLayout),
    /// The blank that ends the file, with its stored size.
    Blank(u32),
}

/// The reason why there is no valid record or blank at a position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Defect {
    /// Free space: zeros, or too few bytes for a record.
    Free,
    /// There is data, but it is damaged.
    Damaged { what: &'static str, expected: String, found: String },
}

impl Defect {
    /// Whether the record is complete and only its CRC is wrong.
    pub fn is_of_crc(&self) -> bool {
        matches!(self, Self::Damaged { what: BAD_RECORD_CRC | BAD_BODY_CRC, .. })
    }
}

const BAD_RECORD_CRC: &str = "bad record CRC";
const BAD_BODY_CRC: &str = "bad body CRC";

/// Whether [`parse`] checks the CRC of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrcCheck {
    /// Checks the record CRC, or the body CRC if the record has no other.
    Verify,
    /// Checks only the structure.
    Skip,
}

fn damaged(what: &'static str, expected: impl ToString, found: impl ToString) -> Defect {
    Defect::Damaged { what, expected: expected.to_string(), found: found.to_string() }
}

/// Parses the record or blank at the beginning of `bytes`, which is at `physical_offset` in the
/// log. `bytes` must reach to the end of the file, or of its readable part.
#[inline(always)]
pub fn parse(
    bytes: &[u8],
    physical_offset: u64,
    crc: CrcCheck,
) -> std::result::Result<Parsed, Defect> {
    let Some(layout) = usual_layout(bytes, physical_offset) else {
        return parse_any(bytes, physical_offset, crc);
    };
    if crc == CrcCheck::Verify {
        verify_crc(bytes, &layout)?;
    }
    Ok(Parsed::Record(layout))
}

/// Like [`parse`] for a usual record that is right. `None` for everything else, which needs
/// [`parse`]. The result stays in registers, whereas the processor waits for that of [`parse`].
#[inline(always)]
pub fn parse_usual(bytes: &[u8], physical_offset: u64, crc: CrcCheck) -> Option<RecordLayout> {
    let layout = usual_layout(bytes, physical_offset)?;
    (crc == CrcCheck::Skip || has_right_crc(bytes, layout)).then_some(layout)
}

/// Whether the usual record at the beginning of `bytes` passes [`CrcCheck::Verify`].
#[inline(always)]
pub(crate) fn has_right_crc(bytes: &[u8], layout: RecordLayout) -> bool {
    let Some(record) = bytes.get(..layout.size as usize) else { return false };
    let Some(properties) = record.get(layout.properties_start as usize..) else { return false };
    match appended_record_crc(properties) {
        Some(stored) => stored == masked_crc(&record[..record.len() - RECORD_CRC_BYTES]),
        None => verify_crc(bytes, &{ layout }).is_ok(),
    }
}

/// The layout of a usual record, which is complete, V1, and has IPv4 hosts. Nearly all records are
/// usual. For all others this returns `None`, and the caller uses the slower [`parse_any`].
#[inline(always)]
fn usual_layout(bytes: &[u8], physical_offset: u64) -> Option<RecordLayout> {
    let head = bytes.first_chunk::<HEAD_BYTES>()?;
    let word = |at: usize| u32::from_be_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
    let long = |at: usize| u64::from(word(at)) << 32 | u64::from(word(at + 4));
    // First, because the rest of a head at the end of the log can lie in a page that was never
    // written. A full tmpfs has no room even to read that page.
    if word(at::MAGIC) != MAGIC_V1 {
        return None;
    }
    let size = word(0);
    let sys_flag = word(at::SYS_FLAG).cast_signed();
    let v6 = sys_flag::BORN_HOST_V6 | sys_flag::STORE_HOST_V6;
    if sys_flag & v6 != 0 || long(at::PHYSICAL_OFFSET) != physical_offset {
        return None;
    }
    let record = bytes.get(..size as usize)?;
    if size > i32::MAX.cast_unsigned() {
        return None;
    }
    let body_bytes = word(HEAD_BYTES - 4);
    let topic_at = (body_bytes as usize).checked_add(HEAD_BYTES)?;
    let topic_bytes = *record.get(topic_at)?;
    let properties_at = topic_at + 1 + usize::from(topic_bytes);
    let length = record.get(properties_at..)?.first_chunk::<2>()?;
    let properties_bytes = u16::from_be_bytes(*length);
    let whole = properties_at + 2 + usize::from(properties_bytes) == record.len();
    let legal = (1..=MAX_V1_TOPIC_BYTES).contains(&usize::from(topic_bytes))
        && usize::from(properties_bytes) <= MAX_PROPERTIES_BYTES;
    // All parts are inside a record of at most 2^31 - 1 bytes, so the casts lose nothing.
    (whole && legal).then_some(RecordLayout {
        size,
        sys_flag,
        body_start: HEAD_BYTES as u32,
        body_bytes,
        topic_start: topic_at as u32 + 1,
        topic_bytes: u16::from(topic_bytes),
        properties_start: properties_at as u32 + 2,
        properties_bytes,
    })
}

/// Parses any record or blank, and finds out what is wrong with a damaged one.
#[cold]
fn parse_any(
    bytes: &[u8],
    physical_offset: u64,
    crc: CrcCheck,
) -> std::result::Result<Parsed, Defect> {
    let (Some(size), Some(magic)) = (read_i32(bytes, 0), read_i32(bytes, at::MAGIC)) else {
        return Err(Defect::Free);
    };
    if size == 0 && magic == 0 {
        return Err(Defect::Free);
    }
    let magic = magic.cast_unsigned();
    if magic == MAGIC_BLANK {
        let size = u32::try_from(size).map_err(|_| damaged("bad size of a blank", ">= 8", size))?;
        return Ok(Parsed::Blank(size));
    }
    if magic != MAGIC_V1 && magic != MAGIC_V2 {
        let expected = format!("{MAGIC_V1:08x} or {MAGIC_V2:08x}");
        return Err(damaged("bad magic", expected, format!("{magic:08x}")));
    }
    let layout = parse_layout(bytes, size, magic)?;
    let stored_offset = super::read_i64(bytes, at::PHYSICAL_OFFSET).unwrap_or(-1);
    if u64::try_from(stored_offset) != Ok(physical_offset) {
        return Err(damaged("bad physical offset", physical_offset, stored_offset));
    }
    if crc == CrcCheck::Verify {
        verify_crc(bytes, &layout)?;
    }
    Ok(Parsed::Record(layout))
}

fn parse_layout(bytes: &[u8], size: i32, magic: u32) -> std::result::Result<RecordLayout, Defect> {
    let record = usize::try_from(size)
        .ok()
        .filter(|&size| size >= MIN_RECORD_BYTES)
        .and_then(|size| bytes.get(..size))
        .ok_or_else(|| {
            damaged("bad record size", format!("{MIN_RECORD_BYTES} to {}", bytes.len()), size)
        })?;
    let short = || damaged("record fields exceed the record", "fields inside", record.len());
    let sys_flag = read_i32(record, at::SYS_FLAG).ok_or_else(short)?;
    let body_start = body_start(sys_flag);
    let body_bytes = read_i32(record, body_start - 4).ok_or_else(short)?;
    let body_bytes = usize::try_from(body_bytes)
        .map_err(|_| damaged("bad body length", "0 or more", body_bytes))?;
    let topic_length_at = body_start.checked_add(body_bytes).ok_or_else(short)?;
    let (topic_start, topic_bytes) = if magic == MAGIC_V2 {
        (topic_length_at + 2, read_i16(record, topic_length_at).ok_or_else(short)?)
    } else {
        let length = *record.get(topic_length_at).ok_or_else(short)?;
        (topic_length_at + 1, i16::from(length.cast_signed()))
    };
    let topic_bytes = u16::try_from(topic_bytes)
        .ok()
        .filter(|&length| length > 0)
        .ok_or_else(|| damaged("bad topic length", "1 or more", topic_bytes))?;
    let properties_length_at = topic_start + usize::from(topic_bytes);
    let properties_bytes = read_i16(record, properties_length_at).ok_or_else(short)?;
    let properties_bytes = u16::try_from(properties_bytes)
        .map_err(|_| damaged("bad properties length", "0 or more", properties_bytes))?;
    let properties_start = properties_length_at + 2;
    let computed = properties_start + usize::from(properties_bytes);
    if computed != record.len() {
        return Err(damaged("record size disagrees with its fields", computed, record.len()));
    }
    // All parts are inside a record of at most 2^31 - 1 bytes, so the casts lose nothing.
    Ok(RecordLayout {
        size: record.len() as u32,
        sys_flag,
        body_start: body_start as u32,
        body_bytes: body_bytes as u32,
        topic_start: topic_start as u32,
        topic_bytes,
        properties_start: properties_start as u32,
        properties_bytes,
    })
}

/// How many bytes belong to a record that cannot be parsed, at least. `head` has its first bytes,
/// and `room` is the most that it can have. `None` if nothing shows that a record begins there.
///
/// Damage that has spared the magic or the physical offset has also spared the size or the length
/// of the body, because these stand on either side of them. So the smaller one is not too large.
pub(crate) fn least_size(head: &[u8], physical_offset: u64, room: usize) -> Option<usize> {
    let magic = read_i32(head, at::MAGIC)?.cast_unsigned();
    let stored_offset = read_i64(head, at::PHYSICAL_OFFSET)?.cast_unsigned();
    if ![MAGIC_V1, MAGIC_V2].contains(&magic) && stored_offset != physical_offset {
        return None;
    }
    let length_at = |index| usize::try_from(read_i32(head, index)?).ok();
    let body_start = body_start(read_i32(head, at::SYS_FLAG)?);
    let body_end = length_at(body_start - 4).map(|body_bytes| body_start + body_bytes);
    [length_at(0), body_end]
        .into_iter()
        .flatten()
        .filter(|it| (HEAD_BYTES..=room).contains(it))
        .min()
}

/// The index of the body in a record with this system flag.
fn body_start(sys_flag: i32) -> usize {
    72 + host_bytes(sys_flag, sys_flag::BORN_HOST_V6)
        + host_bytes(sys_flag, sys_flag::STORE_HOST_V6)
}

/// The length of a host. `bit` is the bit of the system flag that is set if the host is IPv6.
pub fn host_bytes(sys_flag: i32, bit: i32) -> usize {
    if sys_flag & bit == 0 { IPV4_HOST_BYTES } else { IPV6_HOST_BYTES }
}

/// The CRC of a record up to its record CRC. The byte before that CRC counts as a separator, even
/// if it is damaged.
#[cold]
fn crc_with_separator(bytes: &[u8], layout: &RecordLayout) -> u32 {
    let end = layout.size as usize - RECORD_CRC_BYTES;
    // Without another property, this byte is part of the properties' length and not a separator.
    let alone = usize::from(layout.properties_bytes) == RECORD_CRC_BYTES;
    let mut sum = crc::Pieces::new();
    match bytes.get(..end).and_then(|covered| covered.split_last()) {
        Some((_, others)) if !alone => {
            sum.put(others);
            sum.put(&[PROPERTY_SEPARATOR]);
        }
        _ => sum.put(bytes.get(..end).unwrap_or_default()),
    }
    sum.sum() & CRC_BITS
}

fn slice(bytes: &[u8], start: u32, length: u32) -> &[u8] {
    let start = start as usize;
    bytes.get(start..start + length as usize).unwrap_or_default()
}

fn body_crc(bytes: &[u8]) -> u32 {
    read_i32(bytes, at::BODY_CRC).unwrap_or(-1).cast_unsigned()
}

/// Whether the fields around the body of a damaged record can be trusted.
///
/// The record CRC covers them together with the body. The stored CRC of the body takes the place of
/// the original one here. Without a record CRC, they are trusted as in any other such record.
#[cold]
pub(super) fn has_only_damaged_body(bytes: &[u8], layout: &RecordLayout) -> bool {
    let properties = slice(bytes, layout.properties_start, u32::from(layout.properties_bytes));
    let Some(stored) = appended_record_crc(properties) else {
        let checked = verify_crc(bytes, layout);
        return matches!(checked, Err(Defect::Damaged { what: BAD_BODY_CRC, .. }));
    };
    let head = crc::sum(slice(bytes, 0, layout.body_start));
    let body_end = layout.body_start + layout.body_bytes;
    let rest_bytes = layout.size - body_end - RECORD_CRC_BYTES as u32;
    let rest = crc::Rest::new(crc::sum(slice(bytes, body_end, rest_bytes)), rest_bytes);
    // The stored CRC of the body lacks its top bit.
    [0, !CRC_BITS].iter().any(|top_bit| {
        let body = crc::Rest::new(body_crc(bytes) | top_bit, layout.body_bytes);
        rest.after(body.after(head)) & CRC_BITS == stored
    })
}

/// Whether the record CRC may belong to another record, from which RocketMQ copied the properties.
/// This happens only in a POP retry, whose body CRC must then be right.
#[cold]
fn has_copied_crc(bytes: &[u8], layout: &RecordLayout) -> bool {
    let topic = slice(bytes, layout.topic_start, u32::from(layout.topic_bytes));
    let properties = slice(bytes, layout.properties_start, u32::from(layout.properties_bytes));
    let body = slice(bytes, layout.body_start, layout.body_bytes);
    is_pop_retry(topic, properties) && body_crc(bytes) == masked_crc(body)
}

/// So many bytes tell a record CRC from other text.
const LEAST_LEFT_OF_CRC_BYTES: usize = 8;

/// Whether properties that do not end with a record CRC have had one.
fn has_damaged_crc(bytes: &[u8], layout: &RecordLayout, properties: &[u8]) -> bool {
    let is_intact_otherwise = |stored| stored == crc_with_separator(bytes, layout);
    // A program may pad a value with zeros. So enough of the property must be left, or the zeros
    // must continue after the record, as those of a lost sector do.
    let is_lost = |left: &[u8]| {
        left.iter().filter(|byte| **byte != 0).count() >= LEAST_LEFT_OF_CRC_BYTES
            && !is_padded_value(bytes, layout, properties)
            || read_i32(bytes, layout.size as usize).is_none_or(|size| size == 0)
                && properties.last() == Some(&0)
    };
    damaged_record_crc(properties).is_some_and(|stored| stored.is_none_or(is_intact_otherwise))
        || zeroed_record_crc(properties).is_some_and(is_lost)
}

/// Whether properties that end like a record CRC with zeros in it can be intact. Their last pair is
/// then well-formed, its digits are not the CRC, and its zeros are not those of a lost sector.
#[cold]
fn is_padded_value(bytes: &[u8], layout: &RecordLayout, properties: &[u8]) -> bool {
    let digits = properties.trim_suffix(&[PROPERTY_SEPARATOR]);
    let mut crc = [0; RECORD_CRC_BYTES];
    fill_record_crc_property(crc_with_separator(bytes, layout), &mut crc);
    let has_crc = digits.last_chunk::<10>() == crc[..RECORD_CRC_BYTES - 1].last_chunk();

    let offset = read_i64(bytes, at::PHYSICAL_OFFSET).unwrap_or(0).cast_unsigned();
    let in_last_sector = (offset + u64::from(layout.size)) as usize % SECTOR_BYTES;
    let before = &properties[..properties.len().saturating_sub(in_last_sector)];
    let has_lost_sector =
        in_last_sector <= RECORD_CRC_BYTES && before.ends_with(&[0; SECTOR_BYTES]);
    ends_with_users_pair(properties) && !has_crc && !has_lost_sector
}

fn verify_crc(bytes: &[u8], layout: &RecordLayout) -> std::result::Result<(), Defect> {
    let properties = slice(bytes, layout.properties_start, u32::from(layout.properties_bytes));
    let of_body = || {
        let body = slice(bytes, layout.body_start, layout.body_bytes);
        (BAD_BODY_CRC, body_crc(bytes), masked_crc(body))
    };
    let (what, expected, found) = if properties.len() < RECORD_CRC_BYTES {
        of_body()
    } else if let Some(stored) = appended_record_crc(properties) {
        let covered = slice(bytes, 0, layout.size - RECORD_CRC_BYTES as u32);
        (BAD_RECORD_CRC, stored, masked_crc(covered))
    } else if has_damaged_crc(bytes, layout, properties) {
        let found =
            String::from_utf8_lossy(properties.last_chunk::<RECORD_CRC_BYTES>().map_or(&[], |b| b));
        return Err(damaged(BAD_RECORD_CRC, "__CRC32# and ten digits", found.escape_debug()));
    } else {
        of_body()
    };
    if expected == found || what == BAD_RECORD_CRC && has_copied_crc(bytes, layout) {
        return Ok(());
    }
    Err(damaged(what, format!("{expected:08x}"), format!("{found:08x}")))
}

#[cfg(test)]
#[path = "record_tests.rs"]
mod tests;
