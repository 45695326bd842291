//! The units of queue files. A unit says where a message, or a batch of messages, is in the log.

use std::ops::Range;

use crate::files::codec::{BATCH_UNIT_BYTES, MAX_INDEX, QueueKind, read_i16, read_i32, read_i64};
use crate::filter::Filter;

/// The size field of a filler unit, which takes the place of an index without a message.
const FILLER_SIZE: u32 = i32::MAX.cast_unsigned();
const _: () = assert!(MAX_INDEX < i64::MAX as u64 / BATCH_UNIT_BYTES);
/// The size in the unit of a message whose position is unknown. No record is so small.
pub(super) const PLACEHOLDER_BYTES: u32 = 1;
/// The value in a batch unit for a topic that is not compacted.
const NOT_COMPACTED: i32 = -1;

/// Where a record is in the log, its indexes in the queue, and the fields that queue-level filters
/// use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unit {
    /// The index of the record's first message.
    pub(crate) index: u64,
    /// The number of messages, and of indexes, in the record. The unit of a simple queue does not
    /// store it, and is read as 1.
    pub(crate) messages: u32,
    /// Where the record begins in the log.
    pub(crate) physical_offset: u64,
    /// The length of the record.
    pub(crate) size_bytes: u32,
    /// The hash of the tag, or the delivery time of a delayed message.
    pub(crate) tags_code: i64,
    /// When the record was stored. Only units of batch queues have this.
    pub(crate) store_timestamp_ms: Option<i64>,
}

/// The decoded bytes of one unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DecodedUnit {
    /// No unit: the position is after the end of the queue, or the bytes are damaged.
    Free,
    /// An index without a message.
    Filler,
    Unit(Unit),
}

impl DecodedUnit {
    pub(crate) fn unit(self) -> Option<Unit> {
        match self {
            Self::Unit(unit) => Some(unit),
            Self::Free | Self::Filler => None,
        }
    }

    /// Whether the unit passes a test. A filler passes every test, and a free position none.
    pub(super) fn passes(self, test: impl FnOnce(Unit) -> bool) -> bool {
        self.unit().map_or(self == Self::Filler, test)
    }
}

impl Unit {
    /// Appends the unit to `bytes`, in the format of this kind of queue.
    pub(crate) fn encode(&self, kind: QueueKind, bytes: &mut Vec<u8>) {
        put(bytes, self.physical_offset, self.size_bytes, self.tags_code);
        if kind == QueueKind::Batch {
            let messages = i16::try_from(self.messages).unwrap_or(i16::MAX);
            bytes.extend_from_slice(&self.store_timestamp_ms.unwrap_or(0).to_be_bytes());
            bytes.extend_from_slice(&self.index.to_be_bytes());
            bytes.extend_from_slice(&messages.to_be_bytes());
            bytes.extend_from_slice(&NOT_COMPACTED.to_be_bytes());
            bytes.extend_from_slice(&0i32.to_be_bytes());
        }
    }

    /// One past the record's last byte in the log.
    pub(crate) fn physical_end(&self) -> u64 {
        self.physical_offset + u64::from(self.size_bytes)
    }

    /// One past the last index of the record.
    pub(crate) fn index_end(&self) -> u64 {
        self.index.saturating_add(u64::from(self.messages))
    }

    /// False if the tag of the message shows that a filter does not want it.
    #[inline]
    pub(crate) fn may_match(&self, filter: &Filter) -> bool {
        // With `enableConsumeQueueExt`, RocketMQ stores an address here, which says nothing about
        // the tag.
        self.tags_code < i64::from(i32::MIN) || filter.may_match_tags_code(self.tags_code)
    }
}

/// Appends a filler unit of a simple queue to `bytes`.
pub(crate) fn put_filler(bytes: &mut Vec<u8>) {
    put(bytes, 0, FILLER_SIZE, 0);
}

fn put(bytes: &mut Vec<u8>, physical_offset: u64, size_bytes: u32, tags_code: i64) {
    bytes.extend_from_slice(&physical_offset.to_be_bytes());
    bytes.extend_from_slice(&size_bytes.to_be_bytes());
    bytes.extend_from_slice(&tags_code.to_be_bytes());
}

/// Decodes the unit with this number in its queue.
///
/// RocketMQ reads a filler as the end of a record at 2 GiB. If a queue has nothing but fillers,
/// RocketMQ then skips every record below that position. Here fillers are a case of their own.
// Inlined because a call would take a tenth of the time that reading a message takes.
#[inline(always)]
pub(crate) fn decode(kind: QueueKind, number: u64, bytes: &[u8]) -> DecodedUnit {
    let fields = read_i64(bytes, 0).zip(read_i32(bytes, 8)).zip(read_i64(bytes, 12));
    let Some(((offset, size), tags_code)) = fields else {
        return DecodedUnit::Free;
    };
    let (Ok(physical_offset), Ok(size_bytes)) = (u64::try_from(offset), u32::try_from(size)) else {
        return DecodedUnit::Free;
    };
    let batch =
        if kind == QueueKind::Simple { Some((number, 1, None)) } else { decode_batch(bytes) };
    match (batch, physical_offset, size_bytes) {
        (None, ..) | (_, _, 0) => DecodedUnit::Free,
        (_, 0, FILLER_SIZE) => DecodedUnit::Filler,
        (Some((index, messages, store_timestamp_ms)), ..) => DecodedUnit::Unit(Unit {
            index,
            messages,
            physical_offset,
            size_bytes,
            tags_code,
            store_timestamp_ms,
        }),
    }
}

/// The first index, the number of messages and the store time of a batch.
fn decode_batch(bytes: &[u8]) -> Option<(u64, u32, Option<i64>)> {
    let store_timestamp_ms = read_i64(bytes, 20)?;
    let index = u64::try_from(read_i64(bytes, 28)?).ok().filter(|index| *index <= MAX_INDEX)?;
    let messages = u32::try_from(read_i16(bytes, 36)?).ok().filter(|messages| *messages > 0)?;
    (bytes.len() as u64 >= BATCH_UNIT_BYTES).then_some((index, messages, Some(store_timestamp_ms)))
}

/// Consecutive units of a queue.
#[derive(Debug)]
pub(crate) struct Units {
    pub(super) kind: QueueKind,
    /// The number of the first unit.
    pub(crate) first: u64,
    pub(super) bytes: Vec<u8>,
}

impl Units {
    pub(crate) fn len(&self) -> usize {
        self.bytes.len() / usize::try_from(self.kind.unit_bytes()).unwrap_or(usize::MAX)
    }

    /// The unit with this number, if it is among these and has a message.
    #[inline(always)]
    pub(crate) fn get(&self, number: u64) -> Option<Unit> {
        let start = number.checked_sub(self.first)? * self.kind.unit_bytes();
        decode(self.kind, number, self.bytes.get(usize::try_from(start).ok()?..)?).unit()
    }

    /// The units with their numbers.
    #[inline]
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, DecodedUnit)> + '_ {
        let size = usize::try_from(self.kind.unit_bytes()).unwrap_or(usize::MAX);
        let numbers = self.first..;
        numbers
            .zip(self.bytes.chunks_exact(size))
            .map(|(number, bytes)| (number, decode(self.kind, number, bytes)))
    }
}

/// The first number in the range for which `below` is false, or the end of the range if there is
/// none. Once `below` is false for a number, it must be false for all higher ones.
pub(crate) fn partition_point<E>(
    range: Range<u64>,
    mut below: impl FnMut(u64) -> Result<bool, E>,
) -> Result<u64, E> {
    let mut low = range.start;
    let mut high = range.end;
    while low < high {
        let middle = low + (high - low) / 2;
        if below(middle)? {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::codec::MAX_BATCH_MESSAGES;

    fn encoded(unit: &Unit, kind: QueueKind) -> Vec<u8> {
        let mut bytes = Vec::new();
        unit.encode(kind, &mut bytes);
        assert_eq!(bytes.len() as u64, kind.unit_bytes());
        bytes
    }

    #[test]
    fn units_have_rocketmq_s_bytes() {
        let unit = Unit {
            index: 7,
            messages: 1,
            physical_offset: 0,
            size_bytes: 126,
            tags_code: 2_598_919,
            store_timestamp_ms: None,
        };
        let bytes = encoded(&unit, QueueKind::Simple);
        assert_eq!(bytes[..8], [0; 8]);
        assert_eq!(bytes[8..12], [0, 0, 0, 0x7E]);
        assert_eq!(bytes[12..], [0, 0, 0, 0, 0, 0x27, 0xA8, 0x07]);
        let decode = |bytes: &[u8]| decode(QueueKind::Simple, 7, bytes);
        assert_eq!(decode(&bytes), DecodedUnit::Unit(unit));
        let mut filler = Vec::new();
        put_filler(&mut filler);
        assert_eq!(decode(&filler), DecodedUnit::Filler);
        assert_eq!(decode(&[0; 20]), DecodedUnit::Free);
        assert_eq!(decode(&[0xFF; 20]), DecodedUnit::Free);
        assert_eq!(decode(&bytes[..19]), DecodedUnit::Free);
    }

    #[test]
    fn units_of_batches_have_rocketmq_s_bytes() {
        let unit = Unit {
            index: 0x0102,
            messages: 3,
            physical_offset: 0x0A00_0000,
            size_bytes: 126,
            tags_code: -2,
            store_timestamp_ms: Some(0x0198_0000_0001),
        };
        let bytes = encoded(&unit, QueueKind::Batch);
        assert_eq!(bytes[..12], [0, 0, 0, 0, 0x0A, 0, 0, 0, 0, 0, 0, 0x7E]);
        assert_eq!(bytes[12..20], (-2i64).to_be_bytes());
        assert_eq!(bytes[20..28], [0, 0, 0x01, 0x98, 0, 0, 0, 1]);
        assert_eq!(bytes[28..38], [0, 0, 0, 0, 0, 0, 1, 2, 0, 3]);
        assert_eq!(bytes[38..], [0xFF, 0xFF, 0xFF, 0xFF, 0, 0, 0, 0]);
        let decode = |bytes: &[u8]| decode(QueueKind::Batch, 99, bytes);
        assert_eq!(decode(&bytes), DecodedUnit::Unit(unit));
        assert_eq!(decode(&[0; 46]), DecodedUnit::Free);
        assert_eq!(decode(&[0xFF; 46]), DecodedUnit::Free);
        assert_eq!(decode(&bytes[..45]), DecodedUnit::Free);
        for (at, wrong) in [(28, 0x80), (36, 0x80), (37, 0)] {
            let mut damaged = bytes.clone();
            damaged[at] = wrong;
            assert_eq!(decode(&damaged), DecodedUnit::Free, "byte {at}");
        }
        // The count is limited to what the field can hold.
        let unit = Unit { messages: MAX_BATCH_MESSAGES + 1, ..unit };
        assert_eq!(encoded(&unit, QueueKind::Batch)[36..38], [0x7F, 0xFF]);
    }
}
