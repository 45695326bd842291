//! Finds what is at a physical offset, or before it.
//!
//! A record does not tell where the one before it begins, and a search backwards could find the
//! bytes of a record inside a body. So these functions read forwards from a known border.

use std::ops::Range;

use super::block_index::BlockIndex;
use super::message_view::MessageView;
use super::records::{LogItem, Records};
use super::walk::{check_pages, defect_at};
use crate::files::codec::record::{CrcCheck, Parsed, RecordLayout, parse};
use crate::files::mapped::{MappedFileQueue, Pin};
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The message whose record begins at a physical offset, with its CRC not checked. `None` if there
/// is none.
pub fn find_at(log: &MappedFileQueue, offset: u64) -> Option<MessageView> {
    let range = offset..offset.saturating_add(1);
    match Records::new(log, range, CrcCheck::Skip).until_damage().next()? {
        Ok(LogItem::Record(message)) => Some(message),
        _ => None,
    }
}

/// Whether a record or a blank begins at a physical offset, or the readable log ends there.
pub fn is_border(log: &MappedFileQueue, offset: u64) -> bool {
    log.pin(offset).is_none_or(|pin| parse(pin.bytes(), offset, CrcCheck::Skip).is_ok())
}

/// The pack or inner batch that a physical offset is in, with its CRC not checked. `None` at a
/// border.
pub(crate) fn pack_around(log: &MappedFileQueue, offset: u64) -> Option<MessageView> {
    if offset == 0 || is_border(log, offset) {
        return None;
    }
    let start = border_before(log, offset + 1).ok()?;
    find_at(log, start).filter(|stored| stored.record().is_pack())
}

/// Fails if a physical offset is inside a record, a blank or a damaged range.
pub(crate) fn check_is_border(log: &MappedFileQueue, offset: PhysicalOffset) -> Result<()> {
    match log.pin(offset.get()) {
        Some(pin) if border_before(log, offset.get() + 1)? != offset.get() => {
            Err(no_record_begins(&pin, offset))
        }
        _ => Ok(()),
    }
}

/// The layout of the record at the beginning of a pin, which is at `offset`. `None` if that is
/// inside a good record or in a blank. Fails if it is in damage.
#[inline]
pub fn layout_at(
    log: &MappedFileQueue,
    pin: &Pin,
    offset: u64,
    crc: CrcCheck,
) -> Result<Option<RecordLayout>> {
    let parsed = parse(pin.bytes(), offset, crc);
    check_pages(pin, &parsed)?;
    match parsed {
        Ok(Parsed::Record(layout)) => Ok(Some(layout)),
        Err(defect) if defect.is_of_crc() => Err(defect_at(pin, offset, defect)),
        _ => check_undamaged_at(log, offset).map(|()| None),
    }
}

/// Where the record, blank or damaged range begins that has the byte before a physical offset.
/// Checks no CRC. Returns the offset itself if the readable log lacks that byte.
pub fn border_before(log: &MappedFileQueue, offset: u64) -> Result<u64> {
    part_before(log, offset).map(|part| part.start)
}

/// The first border at or after a physical offset. In damage, that is the offset itself.
pub(super) fn border_from(log: &MappedFileQueue, offset: u64) -> Result<u64> {
    if is_border(log, offset) {
        return Ok(offset);
    }
    part_before(log, offset).map(|part| part.end.max(offset))
}

/// The range of what has the byte before a physical offset. Damage ends with that byte.
fn part_before(log: &MappedFileQueue, offset: u64) -> Result<Range<u64>> {
    let Some(mut pin) = offset.checked_sub(1).and_then(|at| log.pin(at)) else {
        return Ok(offset..offset);
    };
    let start = BlockIndex::of(log).near_border_before(&mut pin, offset)?;
    let mut records = Records::new(log, start..offset, CrcCheck::Skip);
    loop {
        let border = records.offset();
        if records.visit(|_| ())?.is_none() || records.offset() >= offset {
            return Ok(border..records.offset());
        }
    }
}

/// The last intact record that begins before a physical offset, in the file of the byte before it.
/// Reads that file from its beginning, because recovery does not trust the block index.
pub(crate) fn record_before(log: &MappedFileQueue, offset: u64) -> Option<MessageView> {
    let start = log.find(offset.checked_sub(1)?)?.start();
    let mut records = Records::new(log, start..offset, CrcCheck::Verify);
    let mut last = None;
    while let Some(item) = records.visit(|record| record.physical_offset()).ok()? {
        if let LogItem::Record(offset) = item {
            last = Some(offset);
        }
    }
    find_at(log, last?.get())
}

/// Fails if a physical offset of the readable log is in damage.
#[cold]
pub(crate) fn check_undamaged_at(log: &MappedFileQueue, offset: u64) -> Result<()> {
    let border = border_before(log, offset + 1)?;
    Records::new(log, border..border + 1, CrcCheck::Verify).next_or_fail().map(drop)
}

/// The error for a physical offset without a good record. It names the damage, if there is any.
pub(super) fn not_a_record(log: &MappedFileQueue, pin: &Pin, offset: PhysicalOffset) -> Error {
    check_undamaged_at(log, offset.get()).err().unwrap_or_else(|| no_record_begins(pin, offset))
}

pub(super) fn no_record_begins(pin: &Pin, offset: PhysicalOffset) -> Error {
    let error = Error::new(Status::NotARecord, "no record begins");
    error.at_path(pin.file().path()).at_offset(offset.get())
}
