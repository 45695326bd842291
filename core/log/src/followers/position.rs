//! The file of a name. It has two slots, each in a sector of its own, and a commit overwrites the
//! older one. So a commit needs no free space, and a torn write or read still finds a position.
//!
//! A slot has the magic, its sequence number, the fields of [`Position`], and the checksum of all
//! that. Numbers are big-endian.

use std::ops::Range;
use std::path::Path;

use crate::commit_log::presence::check_none_lost;
use crate::commit_log::{MessageView, check_undamaged_at, is_border};
use crate::files::codec::{read_i32, read_i64};
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::types::status::Status;

const MAGIC: &[u8; 8] = b"CAIRNPOS";
const SLOT_BYTES: usize = 512;
pub(super) const FILE_BYTES: usize = 2 * SLOT_BYTES;
/// The part of a slot that its checksum covers.
const FIELD_BYTES: usize = 52;

const NAME_AN_OFFSET: &str = "open the scan with an offset, such as 0 for the oldest message";

/// A physical offset, with a fingerprint of the last record that begins before it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: u64,
    /// Where that record is. Empty if it is damaged or was removed.
    record: Range<u64>,
    stored_ms: i64,
    crc: u32,
}

impl Position {
    pub(super) fn after(offset: u64, last: Option<&MessageView>) -> Self {
        let Some(last) = last else { return Self { offset, ..Self::default() } };
        let record = last.physical_offset().get()..last.end_offset().get();
        let crc = crc32fast::hash(last.record().bytes());
        Self { offset, record, stored_ms: last.store_timestamp_ms(), crc }
    }

    /// Whether both records are known, and this one was stored later.
    pub(super) fn is_newer_than(&self, other: &Self) -> bool {
        !other.record.is_empty() && self.stored_ms > other.stored_ms
    }

    /// Fails if the log ends before this position, or has other bytes before it. A caller that
    /// `skips_damage` accepts a record that is only damaged.
    pub(super) fn check(
        &self,
        log: &MappedFileQueue,
        path: &Path,
        skips_damage: bool,
    ) -> Result<()> {
        let refusal = |what, advice| {
            let error = Error::new(Status::Corruption, what).at_path(path).at_offset(self.offset);
            Err(error.advise(advice))
        };
        let is_in_log = self.offset <= log.published();
        if is_in_log && (self.record.is_empty() || !self.has_other_bytes(log)?) {
            return Ok(());
        }
        let is_damaged = is_in_log
            && check_undamaged_at(log, self.record.start).is_err()
            && is_border(log, self.offset.max(self.record.end));
        if !is_damaged {
            let what = "another program has cut or replaced the log since this name has committed";
            return refusal(what, NAME_AN_OFFSET);
        }
        if skips_damage {
            return Ok(());
        }
        let what = "the last message that this name has committed is damaged";
        refusal(what, "open the scan with this offset, or let it skip damage")
    }

    fn has_other_bytes(&self, log: &MappedFileQueue) -> Result<bool> {
        let Some(pin) = log.pin(self.record.start) else { return Ok(false) };
        let length = self.record.end.saturating_sub(self.record.start) as usize;
        let crc = pin.bytes().get(..length).map(crc32fast::hash);
        pin.check(length.min(pin.bytes().len()))?;
        Ok(crc != Some(self.crc))
    }

    /// Like [`Self::check`], but also fails if retention has removed the next message.
    pub(super) fn check_can_continue(
        &self,
        log: &MappedFileQueue,
        path: &Path,
        skips_damage: bool,
    ) -> Result<()> {
        let first = log.min_offset();
        if self.offset >= first || log.after_last_removed(self.offset).is_some() {
            return self.check(log, path, skips_damage);
        }
        check_none_lost(log, self.offset)?;
        let what = "retention has removed messages that this name has not committed";
        Err(Error::new(Status::OffsetOutOfRange, what)
            .at_path(path)
            .expected(format!("{first} or more, where the log begins now"), self.offset)
            .advise(NAME_AN_OFFSET))
    }
}

/// The newer slot of a file.
#[derive(Debug, Clone, Default)]
pub(super) struct Saved {
    pub(super) sequence: u64,
    /// `None` in a file that has only been created.
    pub(super) position: Option<Position>,
}

impl Saved {
    /// `None` if there is no such file.
    pub(super) fn read_at(disk: &dyn Disk, path: &Path) -> Result<Option<Self>> {
        let file = disk.open(path, Access::Read).if_exists().or_fail("cannot open", path)?;
        file.map(|file| Self::read(&*file, path)).transpose()
    }

    pub(super) fn read(file: &dyn DiskFile, path: &Path) -> Result<Self> {
        let mut bytes = [0; FILE_BYTES];
        file.read_full_at(&mut bytes, 0).or_fail("cannot read", path)?;
        if bytes == [0; FILE_BYTES] {
            return Ok(Self::default());
        }
        let newest = bytes.chunks(SLOT_BYTES).filter_map(decode).max_by_key(|slot| slot.sequence);
        newest.ok_or_else(|| {
            let error = Error::new(Status::Corruption, "the position of this name is damaged");
            error.at_path(path).advise(NAME_AN_OFFSET)
        })
    }

    /// Writes the next slot durably, and returns it.
    pub(super) fn write_next(
        &self,
        file: &dyn DiskFile,
        path: &Path,
        position: Position,
    ) -> Result<Self> {
        let sequence = self.sequence.wrapping_add(1);
        file.write_all_at(&encode(sequence, &position), sequence % 2 * SLOT_BYTES as u64)
            .and_then(|()| file.sync_data())
            .or_fail("cannot write", path)?;
        Ok(Self { sequence, position: Some(position) })
    }

    /// Writes both slots, so that damage cannot bring the old position back.
    pub(super) fn overwrite(
        &self,
        file: &dyn DiskFile,
        path: &Path,
        position: Position,
    ) -> Result<Self> {
        self.write_next(file, path, position.clone())?.write_next(file, path, position)
    }
}

fn encode(sequence: u64, position: &Position) -> Vec<u8> {
    let Position { offset, record, stored_ms, crc } = position;
    let mut bytes = MAGIC.to_vec();
    for number in [sequence, *offset, record.start, record.end, stored_ms.cast_unsigned()] {
        bytes.extend_from_slice(&number.to_be_bytes());
    }
    bytes.extend_from_slice(&crc.to_be_bytes());
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_be_bytes());
    bytes.resize(SLOT_BYTES, 0);
    bytes
}

fn decode(slot: &[u8]) -> Option<Saved> {
    let fields = slot.get(..FIELD_BYTES)?;
    let has_checksum = read_i32(slot, FIELD_BYTES)?.cast_unsigned() == crc32fast::hash(fields);
    let numbers = fields.strip_prefix(MAGIC).filter(|_| has_checksum)?;
    let number = |index: usize| read_i64(numbers, 8 * index).map(i64::cast_unsigned);
    let position = Position {
        offset: number(1)?,
        record: number(2)?..number(3)?,
        stored_ms: number(4)?.cast_signed(),
        crc: read_i32(numbers, 40)?.cast_unsigned(),
    };
    Some(Saved { sequence: number(0)?, position: Some(position) })
}
