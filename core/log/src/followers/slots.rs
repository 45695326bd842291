//! The file of a name. It has two slots, each in a sector of its own, and a commit overwrites the
//! older one. So a commit needs no free space, and a torn write or read still finds a position.
//!
//! A slot has the magic, its sequence number, the fields of [`Position`], and the checksum of all
//! that. Then come the [selection](NameSelection) and another checksum. Numbers are big-endian.

use std::path::Path;

use super::selection::NameSelection;
use crate::commit_log::{NAME_AN_OFFSET, Position};
use crate::files::codec::{read_i32, read_i64};
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::types::status::Status;

const MAGIC: &[u8; 8] = b"CAIRNPOS";
const SLOT_BYTES: usize = 512;
pub(super) const FILE_BYTES: usize = 2 * SLOT_BYTES;
/// The part of a slot that its first checksum covers.
const FIELD_BYTES: usize = 52;
const SELECTION_AT: usize = FIELD_BYTES + size_of::<u32>();
const LAST_CHECKSUM_AT: usize = SLOT_BYTES - size_of::<u32>();

/// The newer slot of a file.
#[derive(Debug, Clone, Default)]
pub(super) struct Saved {
    pub(super) sequence: u64,
    /// `None` in a file that has only been created.
    pub(super) position: Option<Position>,
    /// `None` in a name of version 0.7.0, too.
    pub(super) selection: Option<NameSelection>,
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
        let newest = bytes.chunks(SLOT_BYTES).filter_map(decode).reduce(|first, second| {
            let (older, newer) =
                if first.sequence < second.sequence { (first, second) } else { (second, first) };
            Self { selection: newer.selection.or(older.selection), ..newer }
        });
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
        file.write_all_at(
            &encode(sequence, &position, self.selection.as_ref()),
            sequence % 2 * SLOT_BYTES as u64,
        )
        .and_then(|()| file.sync_data())
        .or_fail("cannot write", path)?;
        Ok(Self { sequence, position: Some(position), selection: self.selection.clone() })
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

fn encode(sequence: u64, position: &Position, selection: Option<&NameSelection>) -> Vec<u8> {
    let Position { offset, record, stored_ms, crc } = position;
    let mut bytes = MAGIC.to_vec();
    for number in [sequence, *offset, record.start, record.end, stored_ms.cast_unsigned()] {
        bytes.extend_from_slice(&number.to_be_bytes());
    }
    bytes.extend_from_slice(&crc.to_be_bytes());
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_be_bytes());
    if let Some(selection) = selection {
        selection.encode(&mut bytes);
        bytes.resize(LAST_CHECKSUM_AT, 0);
        bytes.extend_from_slice(&crc32fast::hash(&bytes[SELECTION_AT..]).to_be_bytes());
    }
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
    let rest = slot.get(SELECTION_AT..LAST_CHECKSUM_AT)?;
    let is_intact = read_i32(slot, LAST_CHECKSUM_AT)?.cast_unsigned() == crc32fast::hash(rest);
    let selection = NameSelection::decode(rest).filter(|_| is_intact);
    Some(Saved { sequence: number(0)?, position: Some(position), selection })
}
